//! The inline route: records become durable in the Raft log, and are moved into objects.

use anyhow::{Result, ensure};
use kafka_protocol::messages::ProduceRequest;
use ottla_tests::cluster::Cluster;
use ottla_tests::killed::until_moved;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::real_clients::{IDEMPOTENT, RealClients};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, remote_store, topic};

use super::{ZONES, new_cluster, write_and_read};

const ENABLE: &str = "ottla.inline.enable";
const CLASS: &str = "ottla.write.class";

/// The bytes that brokers have written by a route since their start.
async fn routed(brokers: &[Ottla], route: Route) -> Result<f64> {
    let label = match route {
        Route::Inline => "inline",
        Route::Object => "object",
    };
    let mut bytes = 0.0;
    for broker in brokers {
        bytes += broker.scrape().await?.sum("ottla_produce_route_bytes_total", &[("route", label)]);
    }
    Ok(bytes)
}

/// Waits until brokers have written some more batches by a route.
pub(super) async fn until_routed(brokers: &[Ottla], route: Route) -> Result<()> {
    let (before, wait) = (routed(brokers, route).await?, Wait::new("batches on the route", SOON));
    while routed(brokers, route).await? < before + 5_000.0 {
        wait.pause().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_or_doubled_while_routes_change_and_nodes_are_killed() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-inline")?;
    let (_store, cluster) = new_cluster(&scratch, &ZONES).await?;
    let mut cluster = cluster.objects_only("the test turns the route on under load");
    cluster.start().await?;
    let bootstrap = cluster.bootstrap();
    let clients = RealClients::start(&bootstrap).await?;
    until_routed(&cluster.brokers, Route::Object).await?;
    ensure!(
        routed(&cluster.brokers, Route::Inline).await? == 0.0,
        "the route is off until it is turned on"
    );

    topic::set_config(&bootstrap, None, ENABLE, "true").await?;
    until_routed(&cluster.brokers, Route::Inline).await?;
    topic::set_config(&bootstrap, Some(IDEMPOTENT), CLASS, "bulk").await?;
    until_routed(&cluster.brokers, Route::Object).await?;
    topic::set_config(&bootstrap, Some(IDEMPOTENT), CLASS, "low-latency").await?;
    cluster.kill_leader().await?;
    until_routed(&cluster.brokers, Route::Inline).await?;
    for node in cluster.nodes().filter(|node| node.is_running()) {
        node.kill().await?;
    }
    cluster.start().await?;
    until_routed(&cluster.brokers, Route::Inline).await?;
    println!("{:?}", clients.stop().await?);

    until_moved(&cluster.controllers[cluster.leader().await?]).await?;
    let cost = cluster.ask("cluster cost").await?;
    ensure!(cost.contains("inline records"), "{cost}");
    let (status, table, complaints) = cluster.brokers[0].run_beside("fsck").await?;
    ensure!(status.success(), "{table}{complaints}");
    scratch.done();
    Ok(())
}

/// Writes three batches to an empty partition.
async fn produce_small(node: &Ottla, name: &str) -> Result<()> {
    for offset in 0..3 {
        let batch = topic::batch(&[format!("record {offset}")], 1_000, None)?;
        let request = topic::produce_request(name, 0, batch);
        ensure!(topic::produce_one(&node.bootstrap(), &request).await? == (0, offset));
    }
    Ok(())
}

#[tokio::test]
async fn a_new_cluster_writes_inline_from_its_first_record_on() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-new-inline")?;
    let mut cluster = Cluster::new(&scratch, 3, &ZONES, None)?;
    cluster.start().await?;
    topic::create(&cluster.brokers[0].bootstrap(), "small", 1).await?;
    produce_small(&cluster.brokers[0], "small").await?;
    let [inline, objects] =
        [Route::Inline, Route::Object].map(|route| routed(&cluster.brokers, route));
    ensure!(inline.await? > 0.0 && objects.await? == 0.0);
    scratch.done();
    Ok(())
}

/// The early replies that brokers have taken since their start.
async fn early_replies(brokers: &[Ottla]) -> Result<f64> {
    let mut replies = 0.0;
    for broker in brokers {
        replies += broker.scrape().await?.sum("ottla_rpc_early_replies_total", &[]);
    }
    Ok(replies)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_that_a_follower_has_acknowledged_outlast_the_leader() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-early-replies")?;
    let (_store, mut cluster) = new_cluster(&scratch, &ZONES).await?;
    cluster.start().await?;
    let of_clients = 1;
    let clients = RealClients::start_in_zone(&cluster.bootstrap(), ZONES[of_clients]).await?;
    for is_killed in [true, false] {
        // The controller in the clients' zone must be a follower.
        if cluster.leader().await? == of_clients {
            cluster.controllers[of_clients].stop().await?;
            cluster.start().await?;
        }
        let before = early_replies(&cluster.brokers).await?;
        let wait = Wait::new("replies of a follower", SOON);
        while early_replies(&cluster.brokers).await? == before {
            wait.pause().await?;
        }
        let leader = cluster.leader().await?;
        match is_killed {
            true => cluster.controllers[leader].kill().await?,
            false => drop(cluster.controllers[leader].stop().await?),
        }
        cluster.start().await?;
        until_routed(&cluster.brokers, Route::Inline).await?;
    }
    println!("{:?}", clients.stop().await?);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn inline_records_cost_no_traffic_in_a_cluster_of_one_zone() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-one-zone")?;
    let mut cluster = Cluster::new(&scratch, 3, &[ZONES[0]; 3], None)?;
    cluster.start().await?;
    topic::create(&cluster.brokers[0].bootstrap(), "small", 1).await?;
    produce_small(&cluster.brokers[0], "small").await?;
    let cost = cluster.ask("cluster cost").await?;
    let inline = cost.lines().find(|line| line.contains("inline records"));
    ensure!(inline.is_some_and(|line| line.contains(" 0 B ")), "{cost}");
    scratch.done();
    Ok(())
}

/// Sends so many records of 200 KB at a time, and waits for their responses.
async fn produce_long(client: &mut RawClient, name: &str, at_once: usize) -> Result<()> {
    let batch = topic::batch(&["x".repeat(200_000)], 1_000, None)?;
    let request = topic::produce_request(name, 0, batch);
    for _ in 0..at_once {
        client.send(version::PRODUCE, &request).await?;
    }
    for _ in 0..at_once {
        let response = client.receive::<ProduceRequest>().await?;
        ensure!(response.responses[0].partition_responses[0].error_code == 0, "{response:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_batches_go_inline_only_for_a_producer_that_waits() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("cluster-long-inline")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let store = remote_store::start(&s3, 1).await?;
    let mut cluster = Cluster::new(&scratch, 3, &ZONES[..2], Some(&s3))?
        .env("OTTLA__OBJECT_STORE__ENDPOINT", &store.endpoint());
    cluster.start().await?;
    let address = cluster.brokers[0].bootstrap();
    topic::create(&address, "long", 1).await?;
    let mut streaming = RawClient::connect(&address).await?.in_zone(ZONES[0]);
    for _ in 0..3 {
        produce_long(&mut streaming, "long", 20).await?;
    }
    ensure!(routed(&cluster.brokers, Route::Inline).await? < 200_000.0);

    let mut waiting = RawClient::connect(&address).await?.in_zone(ZONES[0]);
    let mut sent = 60;
    let wait = Wait::new("long inline batches", SOON);
    while routed(&cluster.brokers, Route::Inline).await? < 2e6 {
        produce_long(&mut waiting, "long", 1).await?;
        sent += 1;
        wait.pause().await?;
    }
    let leader = cluster.leader().await?;
    cluster.controllers[leader].stop().await?;
    until_moved(&cluster.controllers[cluster.leader().await?]).await?;
    let read = topic::read(&cluster.brokers[1].bootstrap(), "long", 0).await?;
    ensure!(read.records.len() == sent, "{} of {sent} records", read.records.len());
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_single_node_on_a_directory_writes_inline_from_feature_level_11_on() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    const LEVEL_MAX: &str = "OTTLA__NODE__FEATURE_LEVEL_MAX";
    let scratch = Scratch::new("node-inline")?;
    let mut node = Ottla::new(&scratch, "node")?.env(LEVEL_MAX, "10");
    node.start().await?;
    let refused = topic::set_config(&node.bootstrap(), None, ENABLE, "true").await;
    let refused = format!("{refused:?}");
    ensure!(refused.contains("ottla cluster upgrade finalize"), "{refused}");
    node.stop().await?;
    node.remove_env(LEVEL_MAX);
    node.set_env("OTTLA__CONTROLLER__RAISE_FEATURE_LEVEL_TO", "11");
    node.start().await?;
    node.until_logged(&["the cluster has a new feature level"]).await?;
    topic::create(&node.bootstrap(), "before", 1).await?;
    produce_small(&node, "before").await?;
    let inline = routed(std::slice::from_ref(&node), Route::Inline).await?;
    ensure!(inline == 0.0, "an upgrade has turned the route on");
    node.stop().await?;
    node.start().await?;

    topic::set_config(&node.bootstrap(), None, ENABLE, "true").await?;
    topic::create(&node.bootstrap(), "small", 1).await?;
    produce_small(&node, "small").await?;
    let alone = std::slice::from_ref(&node);
    ensure!(
        routed(alone, Route::Inline).await? > 0.0 && routed(alone, Route::Object).await? == 0.0
    );
    let inline = topic::read(&node.bootstrap(), "small", 0).await?;
    write_and_read(&node, &node, "libraries").await?;
    until_moved(&node).await?;
    node.kill().await?;
    node.start().await?;
    let moved = topic::read(&node.bootstrap(), "small", 0).await?;
    ensure!(moved.records.len() == 3 && moved.bytes == inline.bytes, "{:?}", moved.records);
    scratch.done();
    Ok(())
}

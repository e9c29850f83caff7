//! Brokers that cannot renew their sessions.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::HeartbeatRequest;
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::member::{Member, coordinator};
use ottla_tests::node_network::{Cut, NodeNetwork};
use ottla_tests::raw::{RawClient, version};
use ottla_tests::{Scratch, topic};

use super::{TOPIC, expect_values, fetch, produce, produce_until, until_fault_is, until_shown};

/// Joins a group that the second broker coordinates.
async fn join_at_second_broker(client: &mut RawClient) -> Result<Member> {
    let mut number = 0;
    while coordinator(client, &format!("g{number}")).await? != FIRST_BROKER as i32 + 1 {
        number += 1;
        ensure!(number < 100, "the second broker coordinates no group");
    }
    Member::join(client, &format!("g{number}")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_reaches_only_other_brokers_sends_its_clients_to_them() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("half-broken-session")?;
    let store = format!("file://{}", scratch.path().join("objects").display());
    let mut network = NodeNetwork::default();
    let mut cluster = Cluster::with_nodes(&scratch, 1, &["a", "a"], |_, node| {
        let address = network.forward_to(node.rpc_address().parse()?)?;
        Ok(node.reached_at(address).flag("--object-store", &store))
    })?;
    cluster.start().await?;
    let controller = BTreeSet::from([cluster.controllers[0].process()?.id()?]);
    let cut = Cut::between(controller, BTreeSet::from([cluster.brokers[1].process()?.id()?]));
    let broken = &cluster.brokers[1];
    topic::create(&broken.bootstrap(), TOPIC, 1).await?;
    until_shown(broken, 2).await?;
    let mut client = RawClient::connect(&broken.bootstrap()).await?;
    let member = join_at_second_broker(&mut client).await?;

    network.set(cut);
    until_shown(broken, 1).await?;
    until_fault_is(broken, "no_session", true).await?;
    let heartbeat = HeartbeatRequest::default()
        .with_group_id(member.group)
        .with_generation_id(member.generation)
        .with_member_id(member.id);
    let code = client.call(version::HEARTBEAT, &heartbeat).await?.error_code;
    ensure!(code == Kafka::NotCoordinator.code(), "a heartbeat got {code}");
    let (code, _) = fetch(&mut client).await?;
    ensure!(code == Kafka::NotLeaderOrFollower.code(), "a fetch got {code}");

    network.set(Vec::new());
    until_fault_is(broken, "no_session", false).await?;
    produce_until(broken, "back", 0).await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_that_timed_out_without_controllers_are_not_stored_later() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("half-broken-timed-out")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a"], None)?;
    cluster.start().await?;
    topic::create(&cluster.bootstrap(), TOPIC, 1).await?;
    produce_until(&cluster.brokers[0], "before", 0).await?;

    cluster.controllers[0].kill().await?;
    let code = produce(&cluster.brokers[0], "timed out").await?;
    ensure!(code == Kafka::RequestTimedOut.code(), "a produce got {code}");
    produce_until(&cluster.brokers[0], "refused", Kafka::NotEnoughReplicas.code()).await?;

    cluster.controllers[0].start().await?;
    produce_until(&cluster.brokers[0], "after", 0).await?;
    expect_values(&cluster.brokers[0], &["after", "before"]).await?;
    scratch.done();
    Ok(())
}

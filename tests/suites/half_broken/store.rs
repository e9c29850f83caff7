//! One broker loses the object store, or the only controller does.

use anyhow::{Result, ensure};
use kafka_protocol::ResponseError as Kafka;
use ottla_tests::cluster::Cluster;
use ottla_tests::fault_proxy::{FaultProxy, ProxyFaults};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, topic};

use super::{TOPIC, expect_values, produce, produce_until, until_fault_is, until_shown};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_without_the_store_leaves_the_metadata_and_returns() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("half-broken-store")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let proxy = FaultProxy::start(s3.address(), 1).await?;
    // The controller is at place 0.
    let mut cluster = Cluster::with_nodes(&scratch, 1, &["a", "a"], |place, node| {
        Ok(if place == 1 { node.on_s3_at(&proxy.endpoint()) } else { node.on_s3(&s3) })
    })?;
    cluster.start().await?;
    let (sound, broken) = (&cluster.brokers[0], &cluster.brokers[1]);
    topic::create(&broken.bootstrap(), TOPIC, 1).await?;
    until_shown(sound, 2).await?;

    proxy.set(ProxyFaults { unreachable: true, ..ProxyFaults::default() });
    ensure!(produce(broken, "lost").await? != 0, "a record was stored without a store");
    until_shown(sound, 1).await?;
    produce_until(broken, "refused", Kafka::NotLeaderOrFollower.code()).await?;
    until_fault_is(broken, "stepped_aside", true).await?;
    produce_until(sound, "elsewhere", 0).await?;

    proxy.set(ProxyFaults::default());
    until_shown(sound, 2).await?;
    until_fault_is(broken, "stepped_aside", false).await?;
    produce_until(broken, "back", 0).await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_that_timed_out_while_the_leader_had_no_store_are_not_stored_later() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("half-broken-leader")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let proxy = FaultProxy::start(s3.address(), 1).await?;
    let mut endpoint = Some(proxy.endpoint());
    // The controller is prepared first.
    let mut cluster = Cluster::with_nodes(&scratch, 1, &["a"], |_, node| {
        Ok(match endpoint.take() {
            Some(endpoint) => node.on_s3_at(&endpoint),
            None => node.on_s3(&s3),
        })
    })?;
    cluster.start().await?;
    let broker = &cluster.brokers[0];
    topic::create(&broker.bootstrap(), TOPIC, 1).await?;
    produce_until(broker, "before", 0).await?;

    proxy.set(ProxyFaults { denied: 1.0, ..ProxyFaults::default() });
    // Commits pass until the leader's lease ends.
    produce_until(broker, "before", Kafka::RequestTimedOut.code()).await?;
    produce_until(broker, "late", Kafka::NotEnoughReplicas.code()).await?;
    until_fault_is(&cluster.controllers[0], "bucket_unproven", true).await?;
    // A commit that waits at the leader is applied if the store returns before the epoch ends.
    broker.until_logged(&["registering again"]).await?;

    proxy.set(ProxyFaults::default());
    produce_until(broker, "after", 0).await?;
    until_fault_is(&cluster.controllers[0], "bucket_unproven", false).await?;
    expect_values(broker, &["after", "before"]).await?;
    scratch.done();
    Ok(())
}

//! Java's consumer ignores a cluster whose leader epoch is below one that it remembers.

use anyhow::{Result, ensure};
use kafka_protocol::messages::MetadataRequest;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::{Scratch, topic};

use super::moving::resume;
use super::traffic::{self, numbered};
use super::{link, two_clusters, until_copied};

/// The leader epoch of a node's first partition.
async fn leader_epoch(node: &Ottla) -> Result<i32> {
    let mut client = RawClient::connect(&node.bootstrap()).await?;
    let request = MetadataRequest::default().with_topics(None);
    Ok(client.call(version::METADATA, &request).await?.topics[0].partitions[0].leader_epoch)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_that_remembers_a_higher_leader_epoch_continues() -> Result<()> {
    ottla_tests::isolate!(Light, "java");
    let scratch = Scratch::new("links-epochs")?;
    let (mut east, west) = two_clusters(&scratch).await?;
    topic::create(&west.bootstrap(), "own", 1).await?;
    topic::create(&east.bootstrap(), "orders", 1).await?;
    traffic::write(&east.bootstrap(), "orders", 0, &numbered("east", 0..10))?;
    for _ in 0..2 {
        east.stop().await?;
        east.start().await?;
    }
    let remembered = leader_epoch(&east).await?;
    ensure!(remembered > leader_epoch(&west).await?, "the source's epoch is only {remembered}");

    link(&west, &format!("create standby --source {}", east.bootstrap())).await?;
    until_copied(&west, "standby").await?;
    east.kill().await?;
    link(&west, "failover standby --yes").await?;
    traffic::write(&west.bootstrap(), "orders", 0, &numbered("west", 0..10))?;
    let read = resume(&west.bootstrap(), 5, remembered).await?;
    assert_eq!(Vec::from_iter(read.iter().map(|(offset, _)| *offset)), Vec::from_iter(5..20));
    drop(west);
    scratch.done();
    Ok(())
}

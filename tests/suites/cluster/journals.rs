//! Staged records: two controllers hold them in their journals until their broker has uploaded them.

use std::fs;

use anyhow::{Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::fault_proxy::FaultProxy;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, remote_store, topic};

const ZONES: [&str; 3] = ["a", "b", "c"];
const TOPIC: &str = "staged";

/// One such record is worth its staging, however slowly the next one follows.
const RECORD_BYTES: usize = 200_000;

async fn staged_bytes(broker: &Ottla) -> Result<f64> {
    Ok(broker.scrape().await?.sum("ottla_inline_staged_bytes_total", &[]))
}

/// Produces in a zone, and waits for each acknowledgement, until the last one is of a staged record. Adds the values to `written`.
async fn produce_until_staged(
    cluster: &Cluster,
    zone: usize,
    written: &mut Vec<String>,
) -> Result<()> {
    let broker = &cluster.brokers[zone];
    let mut client = RawClient::connect(&broker.bootstrap()).await?.in_zone(ZONES[zone]);
    let wait = Wait::new("a staged record", 2 * SOON);
    let before = staged_bytes(broker).await?;
    while staged_bytes(broker).await? == before {
        wait.pause().await?;
        let offset = written.len();
        written.push(format!("{offset}{}", "x".repeat(RECORD_BYTES)));
        let request =
            topic::produce_request(TOPIC, 0, topic::batch(&written[offset..], 1_000, None)?);
        let response = client.call(version::PRODUCE, &request).await?;
        let stored = &response.responses[0].partition_responses[0];
        ensure!(stored.error_code == 0 && stored.base_offset == offset as i64, "{stored:?}");
    }
    Ok(())
}

async fn check_records(broker: &Ottla, written: &[String]) -> Result<()> {
    let read = topic::read(&broker.bootstrap(), TOPIC, 0).await?;
    let values = read.records.iter().map(|(_, _, value)| value);
    let is_equal = values.eq(written);
    ensure!(is_equal, "{} records of {}, or other ones", read.records.len(), written.len());
    Ok(())
}

/// A change of a config is confirmed once the archive has it, and so all earlier records.
async fn until_archived(broker: &Ottla) -> Result<()> {
    topic::set_config(&broker.bootstrap(), Some(TOPIC), "retention.ms", "-1").await
}

/// A cluster with the topic, on a store for which a producer has to wait.
async fn start_cluster(scratch: &Scratch) -> Result<(Cluster, (Versitygw, FaultProxy))> {
    let s3 = Versitygw::start_new(scratch).await?;
    let store = remote_store::start(&s3, 1).await?;
    let mut cluster = Cluster::new(scratch, 3, &ZONES, Some(&s3))?
        .env("OTTLA__OBJECT_STORE__ENDPOINT", &store.endpoint());
    cluster.start().await?;
    topic::create(&cluster.brokers[0].bootstrap(), TOPIC, 1).await?;
    Ok((cluster, (s3, store)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn staged_records_outlast_the_loss_of_their_zone() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("cluster-journals-zone")?;
    let (mut cluster, _store) = start_cluster(&scratch).await?;
    let mut written = Vec::new();
    produce_until_staged(&cluster, 0, &mut written).await?;
    for broker in &cluster.brokers {
        check_records(broker, &written).await?;
    }
    let cost = cluster.ask("cluster cost").await?;
    ensure!(cost.contains("staged records"), "{cost}");

    produce_until_staged(&cluster, 0, &mut written).await?;
    cluster.brokers[0].kill().await?;
    cluster.controllers[0].kill().await?;
    fs::remove_dir_all(cluster.controllers[0].data())?;
    cluster.leader().await?;
    check_records(&cluster.brokers[2], &written).await?;
    // The two other controllers hold the new flushes.
    produce_until_staged(&cluster, 1, &mut written).await?;
    until_archived(&cluster.brokers[1]).await?;
    check_records(&cluster.brokers[2], &written).await?;
    let (status, table, complaints) = cluster.brokers[1].run_beside("fsck --deep").await?;
    ensure!(status.success(), "{table}{complaints}");
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_needs_no_journal() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("cluster-journals-restore")?;
    let (mut cluster, _store) = start_cluster(&scratch).await?;
    let mut written = Vec::new();
    produce_until_staged(&cluster, 0, &mut written).await?;
    until_archived(&cluster.brokers[1]).await?;
    for node in cluster.nodes() {
        node.kill().await?;
    }
    for controller in &cluster.controllers {
        fs::remove_dir_all(controller.data().join("controller"))?;
    }
    cluster.controllers[0].succeed("controller restore").await?;
    cluster.controllers[0].start().await?;
    cluster.brokers[1].start().await?;
    check_records(&cluster.brokers[1], &written).await?;
    scratch.done();
    Ok(())
}

//! A source that loses its records never changes their copies.

use std::fs;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, process, topic};
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::Value;
use tokio::process::Command;

use super::traffic::{self, numbered};
use super::{link, two_clusters, until_copied, until_status};

const LINK: &str = "standby";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recreated_topic_stops_and_a_deleted_one_stays() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-recreated")?;
    let (source, mirror) = two_clusters(&scratch).await?;
    let east = &source.bootstrap();
    let west = &mirror.bootstrap();
    let producer = traffic::producer(east, &[])?;
    let first = numbered("first", 0..10);
    for name in ["deleted", "kept", "recreated"] {
        topic::create(east, name, 1).await?;
        traffic::send(&producer, name, 0, &first)?;
    }
    link(&mirror, &format!("create {LINK} --source {east}")).await?;
    until_copied(&mirror, LINK).await?;

    topic::delete(east, "deleted").await?;
    topic::delete(east, "recreated").await?;
    topic::create(east, "recreated", 1).await?;
    traffic::write(east, "recreated", 0, &numbered("second", 0..30))?;
    traffic::send(&producer, "kept", 0, &numbered("first", 10..20))?;
    let reason = until_stopped(&mirror, "recreated").await?;
    ensure!(reason.contains("created it again"), "{reason}");
    until_status(&mirror, LINK, |status| status["problems"].to_string().contains("topic deleted"))
        .await?;
    until_copied(&mirror, LINK).await?;
    assert_eq!(traffic::values(west, "deleted")?, first);
    assert_eq!(traffic::values(west, "recreated")?, first);
    assert_eq!(traffic::values(west, "kept")?, numbered("first", 0..20));
    drop((source, mirror));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_that_went_back_and_has_grown_again_stops_its_topic() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-rewound")?;
    let (mut source, mirror) = two_clusters(&scratch).await?;
    let east = &source.bootstrap();
    let copied = numbered("first", 0..20);
    topic::create(east, "orders", 1).await?;
    traffic::write(east, "orders", 0, &copied[..10])?;
    source.stop().await?;
    let snapshot = scratch.path().join("snapshot");
    let mut copy = Command::new("cp");
    copy.arg("-a").arg(source.data()).arg(&snapshot);
    process::run(copy, SOON).await?;
    source.start().await?;
    traffic::write(east, "orders", 0, &copied[10..])?;
    link(&mirror, &format!("create {LINK} --source {east}")).await?;
    until_copied(&mirror, LINK).await?;

    // The link never sees the shorter log, and the new batch ends where the copied one does.
    mirror.ask(&format!("link pause {LINK}")).await?;
    source.kill().await?;
    let intact = scratch.path().join("intact");
    fs::rename(source.data(), &intact)?;
    fs::rename(snapshot, source.data())?;
    source.start().await?;
    traffic::write(east, "orders", 0, &numbered("other", 10..20))?;
    traffic::write(east, "orders", 0, &numbered("other", 20..30))?;
    mirror.ask(&format!("link resume {LINK}")).await?;
    let reason = until_stopped(&mirror, "orders").await?;
    ensure!(reason.contains("truncated"), "{reason}");
    assert_eq!(traffic::values(&mirror.bootstrap(), "orders")?, copied);

    // The mirror continues when the source has its records again.
    source.kill().await?;
    fs::remove_dir_all(source.data())?;
    fs::rename(intact, source.data())?;
    source.start().await?;
    traffic::write(east, "orders", 0, &numbered("first", 20..25))?;
    until_status(&mirror, LINK, |status| status["topics"][0]["state"] == "mirroring").await?;
    until_copied(&mirror, LINK).await?;
    assert_eq!(traffic::values(&mirror.bootstrap(), "orders")?, numbered("first", 0..25));
    drop((source, mirror));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tombstone_that_was_never_copied_stops_its_topic_and_other_gaps_do_not() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-tombstones")?;
    let (source, mirror) = quickly_purged_source(&scratch).await?;
    let east = &source.bootstrap();
    let producer = traffic::producer(east, &[])?;
    let write = |topic: &str, key: &str, value: Option<&str>| {
        let record = BaseRecord { payload: value, ..BaseRecord::to(topic).key(key) };
        producer.send(record).map_err(|(error, _)| error)?;
        producer.flush(SOON)
    };
    let changes = [("deleted", None), ("updated", Some("second"))];
    for (name, _) in changes {
        let configs = [("cleanup.policy", "compact"), ("delete.retention.ms", "0")];
        topic::create_with(east, name, 1, &configs).await?;
        write(name, "key", Some("first"))?;
    }
    link(&mirror, &format!("create {LINK} --source {east}")).await?;
    until_copied(&mirror, LINK).await?;

    mirror.ask(&format!("link pause {LINK}")).await?;
    for (name, value) in changes {
        write(name, "key", value)?;
    }
    write("updated", "key", Some("third"))?;
    write("deleted", "other", Some("last"))?;
    let wait = Wait::new("the source's key compaction", SOON);
    while traffic::values(east, "deleted")? != ["last"]
        || traffic::values(east, "updated")? != ["third"]
    {
        source.run_beside("topic purge").await?;
        wait.pause().await?;
    }
    mirror.ask(&format!("link resume {LINK}")).await?;
    let reason = until_stopped(&mirror, "deleted").await?;
    ensure!(reason.contains("the key of offset 0"), "{reason}");
    for command in ["verify standby", "promote standby --yes"] {
        let refusal = link(&mirror, command).await.err().context(command)?;
        ensure!(format!("{refusal:#}").contains("tombstone"), "{refusal:#}");
    }
    let promoted = link(&mirror, &format!("promote {LINK} --topic updated --yes")).await?;
    assert_eq!(promoted["switched"][0], "updated");
    drop((source, mirror));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_commit_does_not_decide_a_transaction_whose_marker_is_compacted() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-markers")?;
    let (source, mirror) = quickly_purged_source(&scratch).await?;
    let east = &source.bootstrap();
    let configs = [("cleanup.policy", "compact"), ("delete.retention.ms", "0")];
    topic::create_with(east, "balances", 1, &configs).await?;
    traffic::write(east, "balances", 0, &["committed".to_owned()])?;
    let shop = traffic::transactional(east)?;
    shop.begin_transaction()?;
    traffic::send(&shop, "balances", 0, &["aborted".to_owned()])?;
    link(&mirror, &format!("create {LINK} --source {east}")).await?;
    until_copied(&mirror, LINK).await?;

    mirror.ask(&format!("link pause {LINK}")).await?;
    shop.abort_transaction(SOON)?;
    shop.begin_transaction()?;
    let later = BaseRecord::to("balances").key("other").payload("later");
    shop.send(later).map_err(|(error, _)| error)?;
    shop.commit_transaction(SOON)?;
    let wait = Wait::new("the removal of the abort marker", SOON);
    while has_marker_at(east, "balances", 2).await? {
        source.run_beside("topic purge").await?;
        wait.pause().await?;
    }
    mirror.ask(&format!("link resume {LINK}")).await?;
    link(&mirror, &format!("promote {LINK} --yes")).await?;
    assert_eq!(
        traffic::same_values(east, &mirror.bootstrap(), "balances")?,
        ["committed", "later"]
    );

    link(&mirror, &format!("verify {LINK}")).await?;
    traffic::write(east, "balances", 0, &["forgotten".to_owned()])?;
    let verdict = link(&mirror, &format!("verify {LINK}")).await.err().context("it passes")?;
    ensure!(format!("{verdict:#}").contains("since the switch"), "{verdict:#}");
    drop((source, mirror));
    scratch.done();
    Ok(())
}

/// Two clusters. The first has short delays, so that its purges end soon.
pub(super) async fn quickly_purged_source(scratch: &Scratch) -> Result<(Ottla, Ottla)> {
    let mut source = Ottla::new(scratch, "east")?
        .env("OTTLA__MERGE__INTERVAL", "100ms")
        .env("OTTLA__SWEEP__INTERVAL", "200ms")
        .env("OTTLA__SWEEP__CONDEMNED_DELAY", "500ms")
        .env("OTTLA__SWEEP__ORPHAN_AGE", "1s");
    let mut mirror = Ottla::new(scratch, "west")?;
    tokio::try_join!(source.start(), mirror.start())?;
    Ok((source, mirror))
}

async fn has_marker_at(bootstrap: &str, name: &str, offset: i64) -> Result<bool> {
    let request = topic::fetch_request(name, 0, offset);
    let response = RawClient::connect(bootstrap).await?.call(version::FETCH, &request).await?;
    let records = response.responses[0].partitions[0].records.clone().unwrap_or_default();
    let first = ottla_wire::batch::parse(&records)?;
    Ok(first.base_offset == offset && first.is_control() && first.record_count == 1)
}

/// Waits until the link stops a topic, and returns the reason.
async fn until_stopped(node: &Ottla, name: &str) -> Result<String> {
    let reason = |status: &Value| {
        let mut topics = status["topics"].as_array()?.iter();
        let stopped = topics.find(|topic| topic["name"] == name && topic["state"] == "stopped")?;
        stopped["reason"].as_str().map(str::to_owned)
    };
    let status = until_status(node, LINK, |status| reason(status).is_some()).await?;
    reason(&status).context("no reason")
}

//! Faults of the object store.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::fault_proxy::{FaultProxy, ProxyFaults};
use ottla_tests::killed::files_below;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::SOON;
use ottla_tests::{Route, Scratch, topic};

use super::{readiness, run, until_found, until_healthy};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_broker_whose_store_fails_is_named_with_the_kind_of_failure() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("health-one-store")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let proxy = FaultProxy::start(s3.address(), 1).await?;
    let mut cluster = Cluster::with_nodes(&scratch, 1, &["a", "a"], |place, node| {
        Ok(if place == 1 { node.on_s3_at(&proxy.endpoint()) } else { node.on_s3(&s3) })
    })?;
    cluster.start().await?;
    let (asked, odd) = (&cluster.brokers[0], &cluster.brokers[1]);
    let none = ProxyFaults::default();
    for (faults, id, words) in [
        (ProxyFaults { denied: 1.0, ..none }, "store_denied", "AccessDenied"),
        (ProxyFaults { unreachable: true, ..none }, "store_unreachable", "is unreachable"),
        (ProxyFaults { latency: Duration::from_secs(2), ..none }, "store_slow", "is slow"),
    ] {
        proxy.set(faults);
        let line = until_found(asked, id, Some(FIRST_BROKER + 1)).await?;
        ensure!(line.starts_with("broker 12, for ") && line.contains(words), "{line}");
        proxy.set(none);
        until_healthy(asked).await?;
    }
    odd.until_logged(&["WARN", "fault began", "store_denied", "AccessDenied"]).await?;
    odd.until_logged(&["INFO", "fault ended after", "store_denied"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_of_the_store_delays_the_archive_and_leaves_all_nodes_ready() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("health-outage")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let proxy = FaultProxy::start(s3.address(), 1).await?;
    let mut cluster = Cluster::with_nodes(&scratch, 1, &["a", "a"], |_, node| {
        Ok(node.on_s3_at(&proxy.endpoint()))
    })?;
    cluster.start().await?;
    let asked = &cluster.brokers[0];
    proxy.set(ProxyFaults { unreachable: true, ..ProxyFaults::default() });
    let created = run(asked, "topic create unarchived").await?;
    ensure!(created.code == Some(0), "{created:?}");
    for node in [1, FIRST_BROKER, FIRST_BROKER + 1] {
        until_found(asked, "store_unreachable", Some(node)).await?;
    }
    until_found(asked, "archive_behind", Some(1)).await?;
    for node in cluster.controllers.iter().chain(&cluster.brokers) {
        let ready = readiness(node).await?;
        ensure!(ready.0 == 200, "{ready:?}");
    }
    proxy.set(ProxyFaults::default());
    until_healthy(asked).await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_object_is_reported_until_it_is_back() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("health-missing")?;
    // The sweep notices that the object is back.
    let mut node = Ottla::new(&scratch, "ottla")?.env("OTTLA__SWEEP__INTERVAL", "200ms");
    node.start().await?;
    // The record must be in an object when the node stops.
    topic::create_with(&node.bootstrap(), "t", 1, &[("ottla.write.class", "bulk")]).await?;
    let request = topic::produce_request("t", 0, topic::batch(&["one".to_owned()], 1, None)?);
    let mut client = RawClient::connect(&node.bootstrap()).await?;
    client.call(version::PRODUCE, &request).await?;
    // The next start has nothing in its cache.
    node.stop().await?;
    let mut files = Vec::new();
    files_below(&node.data().join("objects"), &mut files)?;
    let object =
        files.iter().find(|file| file.iter().any(|part| part == "wal")).context("no object")?;
    let aside = scratch.path().join("aside");
    std::fs::rename(object, &aside)?;
    node.start().await?;
    let mut client = RawClient::connect(&node.bootstrap()).await?;
    client.call(version::FETCH, &topic::fetch_request("t", 0, 0)).await?;
    let line = until_found(&node, "missing_objects", Some(1)).await?;
    ensure!(line.contains("ottla fsck"), "{line}");
    std::fs::rename(&aside, object)?;
    until_healthy(&node).await?;
    scratch.done();
    Ok(())
}

ottla_tests::on_both_routes!(
    a_node_whose_bucket_another_history_has_taken_reports_that_and_exits,
    flavor = "multi_thread",
    worker_threads = 2
);
async fn a_node_whose_bucket_another_history_has_taken_reports_that_and_exits(
    route: Route,
) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("health-diverged")?;
    let store = format!("file://{}", scratch.path().join("objects").display());
    let node = |name| anyhow::Ok(Ottla::new(&scratch, name)?.flag("--object-store", &store));
    let mut old = node("old")?.on_route(route);
    let restored = node("restored")?;
    old.start_within(SOON).await?;
    topic::create(&old.bootstrap(), "t", 1).await?;
    // An acknowledged record shows that the archive has begun.
    let request = topic::produce_request("t", 0, topic::batch(&["one".to_owned()], 1, None)?);
    ensure!(topic::produce_one(&old.bootstrap(), &request).await?.0 == 0);
    old.process()?.signal("STOP").await?;
    restored.succeed("controller restore").await?;
    old.process()?.signal("CONT").await?;
    // An idle node looks at the bucket with its next commit.
    let written = topic::produce_one(&old.bootstrap(), &request).await;
    ensure!(!matches!(written, Ok((0, _))), "a record is acknowledged after the restore");
    old.until_logged(&["fault began", "history_diverged"]).await?;
    ensure!(!old.wait_for_exit().await?.success());
    scratch.done();
    Ok(())
}

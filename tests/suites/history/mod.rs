//! One history owns a bucket (I-OWNER): copies of data directories and of buckets are refused, and lose no record.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::killed::{copy, files_below, until_archived, until_moved};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, topic};

const TOPIC: &str = "events";

fn bucket(scratch: &Scratch) -> PathBuf {
    scratch.path().join("bucket")
}

fn on(folder: &Path, node: Ottla) -> Ottla {
    node.flag("--object-store", &format!("file://{}", folder.display()))
}

/// A node on the shared bucket that is not started yet.
fn node(scratch: &Scratch, name: &str) -> Result<Ottla> {
    Ok(on(&bucket(scratch), Ottla::new(scratch, name)?))
}

fn files(node: &Ottla) -> PathBuf {
    node.data().join("controller")
}

/// Writes records, each in a batch of its own. Fails when one is not acknowledged.
async fn write(node: &Ottla, records: usize) -> Result<()> {
    let mut client = RawClient::connect(&node.bootstrap()).await?;
    for _ in 0..records {
        let batch = topic::batch(&["record".to_owned()], 0, None)?;
        let request = topic::produce_request(TOPIC, 0, batch);
        let response = client.call(version::PRODUCE, &request).await?;
        let partition = &response.responses[0].partition_responses[0];
        ensure!(partition.error_code == 0, "{partition:?}");
    }
    Ok(())
}

/// Starts a new cluster, and writes records.
async fn start_with(mut node: Ottla, records: usize) -> Result<Ottla> {
    node.start().await?;
    topic::create(&node.bootstrap(), TOPIC, 1).await?;
    write(&node, records).await?;
    Ok(node)
}

async fn expect_records(node: &Ottla, records: i64) -> Result<()> {
    let end = topic::read(&node.bootstrap(), TOPIC, 0).await?.end;
    ensure!(end == records, "{end} records instead of {records}");
    Ok(())
}

/// Expects a start to be refused with these words, in this order. Returns its line.
async fn expect_refusal(node: &mut Ottla, words: &[&str]) -> Result<String> {
    let (status, output) = node.start_refused().await?;
    let line = output.lines().find(|line| line.starts_with("ottla: "));
    let line = line.filter(|_| !status.success()).with_context(|| format!("{status}: {output}"))?;
    let mut rest = line;
    for word in words {
        rest = rest.split_once(word).with_context(|| format!("no '{word}' in: {line}"))?.1;
    }
    Ok(line.to_owned())
}

async fn restore(node: &Ottla) -> Result<()> {
    let (status, _, complaints) = node.run("controller restore").await?;
    ensure!(status.success(), "{complaints}");
    Ok(())
}

async fn a_clone_of_a_running_node_is_refused(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("history-clone")?;
    let mut original = start_with(node(&scratch, "original")?.on_route(route), 3).await?;
    let mut clone = node(&scratch, "clone")?;
    original.process()?.signal("STOP").await?;
    copy(&files(&original), &files(&clone))?;
    original.process()?.signal("CONT").await?;
    // Busy, so that the clone loses even when the original is too slow to answer it.
    let writing = async {
        loop {
            write(&original, 1).await?;
        }
    };
    tokio::select! {
        biased;
        refused = expect_refusal(&mut clone, &["copy", "controller restore"]) => drop(refused?),
        failed = writing => return failed,
    }
    write(&original, 1).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_clone_of_a_running_node_is_refused);

async fn a_node_that_wakes_after_a_restore_acknowledges_nothing(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("history-wakes")?;
    let mut old = node(&scratch, "old")?.on_route(route);
    if route == Route::Object {
        // Only the creation of the topic is archived: its records wait for that.
        old.set_env("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "1h");
    }
    let mut old = start_with(old, 3).await?;
    if route == Route::Inline {
        until_archived(&old).await?;
    }
    old.process()?.signal("STOP").await?;
    let mut new = node(&scratch, "new")?;
    restore(&new).await?;
    new.start().await?;
    expect_records(&new, 3).await?;
    old.process()?.signal("CONT").await?;
    ensure!(write(&old, 1).await.is_err(), "the old node acknowledged a record");
    let status = old.wait_for_exit().await?;
    ensure!(!status.success() && old.output().contains("controller restore"), "{}", old.output());
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_node_that_wakes_after_a_restore_acknowledges_nothing);

async fn an_older_bucket_is_refused_and_restores_its_own_state(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("history-bucket")?;
    let mut server = start_with(node(&scratch, "ottla")?.on_route(route), 3).await?;
    until_moved(&server).await?;
    server.stop().await?;
    let kept = scratch.path().join("kept");
    copy(&bucket(&scratch), &kept)?;
    server.start().await?;
    write(&server, 2).await?;
    until_moved(&server).await?;
    server.stop().await?;

    copy(&kept, &bucket(&scratch))?;
    let words = ["object store is an older copy", "controller restore", "loses 2 of its own"];
    expect_refusal(&mut server, &words).await?;
    fs::remove_dir_all(files(&server))?;
    restore(&server).await?;
    server.start().await?;
    expect_records(&server, 3).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(an_older_bucket_is_refused_and_restores_its_own_state);

async fn the_refusal_of_an_older_copy_counts_the_records_before_and_after_it(
    route: Route,
) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("history-cost")?;
    let mut server = start_with(node(&scratch, "ottla")?.on_route(route), 3).await?;
    until_moved(&server).await?;
    server.stop().await?;
    let (kept, mut objects) = (scratch.path().join("kept"), Vec::new());
    copy(&files(&server), &kept)?;
    files_below(&bucket(&scratch), &mut objects)?;
    server.start().await?;
    write(&server, 5).await?;
    server.stop().await?;
    // As a merge and the sweep do.
    objects.retain(|file| file.iter().any(|part| part == "wal" || part == "merged"));
    objects.iter().try_for_each(fs::remove_file)?;

    copy(&kept, &files(&server))?;
    let words =
        ["controller restore", "loses 3 of its own", "5 later records", "accept_loss_up_to"];
    expect_refusal(&mut server, &words).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(the_refusal_of_an_older_copy_counts_the_records_before_and_after_it);

/// The log that was given up is the longer one, and there is no archive to tell the two apart.
async fn the_history_that_a_loss_gave_up_does_not_return(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("history-loss")?;
    let unarchived =
        |name| anyhow::Ok(node(&scratch, name)?.env("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "0ms"));
    let mut longer = start_with(unarchived("longer")?.on_route(route), 1).await?;
    longer.stop().await?;
    let mut older = unarchived("older")?;
    copy(&files(&longer), &files(&older))?;
    longer.start().await?;
    write(&longer, 20).await?;
    longer.stop().await?;

    let refusal = expect_refusal(&mut older, &["older copy", "accept_loss_up_to = "]).await?;
    let height = refusal.rsplit(' ').next().unwrap_or_default();
    older.set_env("OTTLA__CONTROLLER__ACCEPT_LOSS_UP_TO", height);
    older.start().await?;
    write(&older, 1).await?;
    older.stop().await?;
    expect_refusal(&mut longer, &["older copy", "controller restore"]).await?;
    older.start().await?;
    expect_records(&older, 2).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(the_history_that_a_loss_gave_up_does_not_return);

#[tokio::test]
async fn a_broker_with_another_store_or_a_copy_does_not_join() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("history-store")?;
    let other = scratch.path().join("other");
    let mut cluster = Cluster::with_nodes(&scratch, 1, &["a", "b"], |zone, node| {
        Ok(if zone == 0 { on(&bucket(&scratch), node) } else { on(&other, node) })
    })?;
    let mut odd = cluster.brokers.pop().context("a second broker")?;
    cluster.start().await?;
    expect_refusal(&mut odd, &["is not the one that cluster"]).await?;
    // A claim can be deleted while it is copied.
    let wait = Wait::new("a copy of the bucket", SOON);
    while copy(&bucket(&scratch), &other).is_err() {
        wait.pause().await?;
    }
    expect_refusal(&mut odd, &["is not the one that cluster"]).await?;
    let (status, _, complaints) = odd.run("sweep pause").await?;
    ensure!(!status.success() && complaints.contains("or a copy"), "{status}: {complaints}");
    scratch.done();
    Ok(())
}

async fn a_bucket_without_its_marker_stays_its_clusters(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("history-marker")?;
    let mut server = start_with(node(&scratch, "ottla")?.on_route(route), 3).await?;
    server.stop().await?;
    let marker = bucket(&scratch).join("ottla-cluster");
    let content = fs::read(&marker)?;
    fs::remove_file(&marker)?;
    expect_refusal(&mut node(&scratch, "empty")?, &["belongs to another cluster"]).await?;
    server.start().await?;
    expect_records(&server, 3).await?;
    ensure!(fs::read(&marker)? == content, "another marker");
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_bucket_without_its_marker_stays_its_clusters);

//! Starts after an unclean end and after damage on the disk. Every recovery leads to the same
//! state, and a torn tail loses nothing that was acknowledged. A start on damaged files or on an
//! older copy (F55) is refused with its reason.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::{InitProducerIdRequest, ProducerId};
use ottla_tests::killed::{
    BATCHES, KilledServer, PARTITIONS, TOPIC, copy, files_below, overwrite, read_all,
    record_objects, segments, snapshots, start_load, until_moved, until_route_is_used,
};
use ottla_tests::member::{Member, coordinator};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::topic::ProducerSequence;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, topic};
use tokio::time::Instant;

async fn every_way_to_the_state_gives_the_same_state(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("restart-ways")?;
    let mut killed = KilledServer::after_load(Ottla::new(&scratch, "ottla")?, route).await?;
    let kept = scratch.path().join("kept");
    copy(&killed.controller(), &kept)?;
    let checkpoint = killed.controller().join("checkpoint");
    let with_checkpoint = killed.check().await.context("checkpoint and log")?;

    killed.restore_files(&kept)?;
    fs::remove_dir_all(&checkpoint)?;
    let log_only = killed.check().await.context("log only")?;
    ensure!(log_only == with_checkpoint, "{log_only:?} instead of {with_checkpoint:?}");

    killed.restore_files(&kept)?;
    let mut files = Vec::new();
    files_below(&checkpoint, &mut files)?;
    ensure!(!files.is_empty(), "no checkpoint was written");
    for file in &files {
        let length = fs::metadata(file)?.len();
        if length > 64 {
            overwrite(file, length / 2, &[0x5a; 16])?;
        }
    }
    let damaged = killed.check().await.context("damaged checkpoint")?;
    ensure!(damaged == with_checkpoint, "{damaged:?} instead of {with_checkpoint:?}");

    killed.restore_files(&kept)?;
    for file in &files {
        fs::write(file, b"")?;
    }
    let emptied = killed.check().await.context("emptied checkpoint")?;
    ensure!(emptied == with_checkpoint, "{emptied:?} instead of {with_checkpoint:?}");
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(every_way_to_the_state_gives_the_same_state);

async fn bytes_of_an_unfinished_write_at_the_end_of_the_log_are_dropped(
    route: Route,
) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("restart-torn")?;
    let mut killed = KilledServer::after_load(Ottla::new(&scratch, "ottla")?, route).await?;
    let segment = segments(&killed.controller())?.pop().context("no segment")?;
    for torn in [&[0x17_u8][..], &[0; 40], &[0xff; 300]] {
        OpenOptions::new().append(true).open(&segment)?.write_all(torn)?;
        killed.check().await.with_context(|| format!("{} torn bytes", torn.len()))?;
    }
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(bytes_of_an_unfinished_write_at_the_end_of_the_log_are_dropped);

/// One history is recovered from different files. This works because the first snapshot does not
/// purge the log yet.
async fn log_alone_checkpoint_and_snapshot_make_the_same_state(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("restart-snapshot")?;
    let mut killed = with_snapshots(&scratch, route, 1).await?;
    let kept = scratch.path().join("kept");
    copy(&killed.controller(), &kept)?;
    ensure!(snapshots(&kept)?.len() == 1, "{:?}", snapshots(&kept)?);
    let first = fs::metadata(kept.join("raft").join(format!("{:016x}.log", 0)));
    ensure!(first.is_ok(), "the first file of the log is gone already");
    let mut seen = Vec::new();
    for (way, missing) in [
        ("all of it", &[][..]),
        ("checkpoint and log", &["snapshots"]),
        ("snapshot and log", &["checkpoint"]),
        ("log only", &["snapshots", "checkpoint"]),
    ] {
        killed.restore_files(&kept)?;
        for folder in missing {
            fs::remove_dir_all(killed.controller().join(folder))?;
        }
        seen.push((way, killed.check().await.context(way)?));
    }
    let (_, first) = &seen[0];
    ensure!(seen.iter().all(|(_, state)| state == first), "{seen:?}");
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(log_alone_checkpoint_and_snapshot_make_the_same_state);

/// After two snapshots the log begins behind the first entry; it still reaches back far enough
/// after damage to the newest one.
async fn a_purged_log_goes_on_from_the_newest_snapshot_or_the_one_before(
    route: Route,
) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("restart-purged")?;
    let mut killed = with_snapshots(&scratch, route, 3).await?;
    let kept = scratch.path().join("kept");
    copy(&killed.controller(), &kept)?;
    let sizes = |folder: &str| -> Result<u64> {
        let mut files = Vec::new();
        files_below(&kept.join(folder), &mut files)?;
        files.iter().map(|file| Ok(fs::metadata(file)?.len())).sum()
    };
    println!(
        "log {} bytes, checkpoint {} bytes, snapshots {} bytes",
        sizes("raft")?,
        sizes("checkpoint")?,
        sizes("snapshots")?
    );
    // Three files, and the overshoot of the last commits.
    ensure!(sizes("raft")? < 5 * 64 * 1024, "the log takes {} bytes", sizes("raft")?);
    let with_checkpoint = killed.check().await.context("checkpoint and log")?;
    for damage in ["none", "newest cut", "newest flipped", "newest gone"] {
        killed.restore_files(&kept)?;
        fs::remove_dir_all(killed.controller().join("checkpoint"))?;
        let newest = snapshots(&killed.controller())?.pop().context("no snapshot")?;
        let length = fs::metadata(&newest)?.len();
        match damage {
            "newest cut" => OpenOptions::new().write(true).open(&newest)?.set_len(length / 2)?,
            "newest flipped" => ottla_tests::killed::flip(&newest, length / 3, 5)?,
            "newest gone" => fs::remove_file(&newest)?,
            _ => {}
        }
        let seen = killed.check().await.context(damage)?;
        ensure!(seen == with_checkpoint, "{damage}: {seen:?} instead of {with_checkpoint:?}");
    }
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_purged_log_goes_on_from_the_newest_snapshot_or_the_one_before);

/// Fills this many files of the log, each of which causes a snapshot. Then kills the server.
async fn with_snapshots(scratch: &Scratch, route: Route, count: u64) -> Result<KilledServer> {
    let server = Ottla::new(scratch, "ottla")?.on_route(route);
    let mut server = server.env("OTTLA__CONTROLLER__LOG_FILE_SIZE", "64KiB");
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let controller = server.data().join("controller");
    let wait = Wait::new("the snapshots and the purge of the log", 3 * SOON);
    for seed in 0..count {
        let segment = segments(&controller)?.pop();
        let snapshot = snapshots(&controller)?.pop();
        // The load shares this thread, so it cannot fill a second file between two checks.
        let load = start_load(&bootstrap, seed);
        while segments(&controller)?.pop() == segment {
            wait.pause().await?;
        }
        load.stop().await?;
        while snapshots(&controller)?.pop() == snapshot {
            wait.pause().await?;
        }
    }
    let first_segment = controller.join("raft").join(format!("{:016x}.log", 0));
    while count > 1 && (first_segment.exists() || snapshots(&controller)?.len() > 2) {
        wait.pause().await?;
    }
    let log = read_all(&bootstrap).await?;
    server.kill().await?;
    Ok(KilledServer { server, log })
}

async fn a_retried_batch_is_answered_with_its_first_offset_after_a_restart(
    route: Route,
) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("restart-idempotent")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    let identity = client.call(version::INIT_PRODUCER_ID, &request).await?;
    let mut requests = Vec::new();
    for sequence in 0..5 {
        let from = ProducerSequence {
            producer_id: identity.producer_id.0,
            epoch: identity.producer_epoch,
            sequence,
        };
        let batch = topic::batch(&[format!("value {sequence}")], 0, Some(from))?;
        requests.push(topic::produce_request(TOPIC, 0, batch));
    }
    for restart in 0..3 {
        for (offset, request) in (0..).zip(&requests) {
            let response = client.call(version::PRODUCE, request).await?;
            let partition = &response.responses[0].partition_responses[0];
            ensure!(
                partition.error_code == 0 && partition.base_offset == offset,
                "after {restart} restarts: {partition:?} instead of offset {offset}"
            );
        }
        server.kill().await?;
        server.start().await?;
        client = RawClient::connect(&bootstrap).await?;
    }
    ensure!(topic::read(&bootstrap, TOPIC, 0).await?.end == 5);
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_retried_batch_is_answered_with_its_first_offset_after_a_restart);

async fn a_signal_drains_and_nothing_is_lost(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("restart-drain")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let load = start_load(&bootstrap, 5);
    for _ in 0..3 {
        until_route_is_used(&server, route).await?;
        load.until_acknowledged(BATCHES).await?;
        server.stop().await?;
        server.start().await?;
    }
    let history = load.stop().await?;
    let found = ottla_tests::history::anomalies(&history, &read_all(&bootstrap).await?);
    ensure!(found.is_empty(), "{} anomalies, first: {:?}", found.len(), found.first());
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_signal_drains_and_nothing_is_lost);

#[tokio::test]
async fn a_second_process_on_one_data_folder_is_refused() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("restart-lock")?;
    let mut first = Ottla::start_new(&scratch).await?;
    // Its own ports, the same folder.
    let mut second = Ottla::new(&scratch, "ottla")?;
    let (status, output) = second.start_refused().await?;
    ensure!(!status.success(), "it started");
    let owner = first.process()?.id()?.to_string();
    ensure!(output.contains(&owner), "the owner's pid {owner} is not named:\n{output}");
    scratch.done();
    Ok(())
}

/// Sets the sweep to its shortest delays: it deletes at once, and no object is too young for it.
fn eager_sweep(server: Ottla) -> Ottla {
    server
        .env("OTTLA__SWEEP__INTERVAL", "100ms")
        .env("OTTLA__SWEEP__ORPHAN_AGE", "0ms")
        .env("OTTLA__SWEEP__SHARE_PERCENT", "100")
}

/// Writes a record with a new producer; returns the producer id.
async fn produce_with_a_new_id(bootstrap: &str) -> Result<i64> {
    let mut client = RawClient::connect(bootstrap).await?;
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    let identity = client.call(version::INIT_PRODUCER_ID, &request).await?;
    ensure!(identity.error_code == 0, "{identity:?}");
    let (producer_id, epoch) = (identity.producer_id.0, identity.producer_epoch);
    let from = ProducerSequence { producer_id, epoch, sequence: 0 };
    let batch = topic::batch(&[format!("of {producer_id}")], 0, Some(from))?;
    let response = client.call(version::PRODUCE, &topic::produce_request(TOPIC, 0, batch)).await?;
    let partition = &response.responses[0].partition_responses[0];
    ensure!(partition.error_code == 0, "{partition:?}");
    Ok(producer_id)
}

/// Waits until the bucket has a height that covers everything up to now. It creates a topic for
/// this, because ticks alone leave no height.
async fn height_follows(server: &Ottla) -> Result<()> {
    static TOPICS: AtomicU32 = AtomicU32::new(0);
    let applied = server.metric("ottla_raft_applied_index").await?.context("no applied index")?;
    let applied = applied as u64;
    let name = format!("height-{}", TOPICS.fetch_add(1, Ordering::Relaxed));
    topic::create(&server.bootstrap(), &name, 1).await?;
    let is_later = |file: &PathBuf| {
        let name = file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let is_height = file.iter().any(|part| part == "height");
        is_height && name.parse::<u64>().is_ok_and(|height| height > applied)
    };
    let wait = Wait::new("a later height in the bucket", SOON);
    loop {
        let mut files = Vec::new();
        files_below(&server.data().join("objects"), &mut files)?;
        if files.iter().any(is_later) {
            return Ok(());
        }
        wait.pause().await?;
    }
}

/// Restores the files at `kept` into the folder of a stopped server. The server refuses to start
/// and names the setting that accepts the loss. With that setting it starts, deletes nothing and
/// assigns no producer id twice.
async fn an_older_copy(
    mut server: Ottla,
    route: Route,
    kept: &Path,
    lost_ids: &[i64],
) -> Result<()> {
    let objects = record_objects(&server)?;
    copy(kept, &server.data().join("controller"))?;
    let mut killed = KilledServer { server, log: BTreeMap::new() };
    for _ in 0..2 {
        killed.expect_refused_start(&["older copy", "accept_loss_up_to = "]).await?;
    }
    let (status, _, complaints) = killed.server.run("fsck").await?;
    ensure!(!status.success() && complaints.contains("older copy"), "{complaints}");
    server = killed.server;

    let height = complaints.rsplit("accept_loss_up_to = ").next().unwrap_or_default().trim();
    ensure!(height.parse::<u64>().is_ok(), "no number in: {complaints}");
    server = server.env("OTTLA__CONTROLLER__ACCEPT_LOSS_UP_TO", height);
    server.start().await?;
    let id = produce_with_a_new_id(&server.bootstrap()).await?;
    ensure!(lost_ids.iter().all(|lost| id > lost + 1_000_000), "{id} after {lost_ids:?}");
    // One move can write all lost records.
    let foreign = if route == Route::Inline { 1 } else { lost_ids.len() };
    let wait = Wait::new("the sweep to count the foreign objects", SOON);
    while server.metric("ottla_sweep_foreign_objects").await? < Some(foreign as f64) {
        wait.pause().await?;
    }
    // The setting may stay: it concerns that one copy.
    for _ in 0..2 {
        server.stop().await?;
        server.start().await?;
        height_follows(&server).await?;
    }
    let gone: Vec<_> = objects.iter().filter(|object| !object.exists()).collect();
    ensure!(gone.is_empty(), "{} of {} objects were deleted", gone.len(), objects.len());
    let end = topic::read(&server.bootstrap(), TOPIC, 0).await?.end;
    ensure!(end == 2, "{end} records instead of the first and the last");
    server.stop().await?;
    Ok(())
}

/// No request names the group after the restart. Its members must time out all the same, and its
/// offsets expire.
#[tokio::test]
async fn a_group_whose_members_died_with_the_server_is_forgotten() -> Result<()> {
    ottla_tests::isolate!(Light);
    const SESSION: Duration = Duration::from_secs(6);
    let scratch = Scratch::new("restart-group")?;
    let server = Ottla::new(&scratch, "ottla")?;
    let mut server = server.env("OTTLA__KAFKA__OFFSETS_RETENTION", "1s");
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, PARTITIONS).await?;
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    coordinator(&mut client, "dead").await?;
    let member = Member::join_for(&mut client, "dead", SESSION).await?;
    member.commit(&mut client, TOPIC, 7).await?;
    server.kill().await?;
    let killed = Instant::now();
    server.start().await?;
    let groups = async || -> Result<f64> {
        Ok(server.scrape().await?.sum("ottla_state_entries", &[("kind", "group")]))
    };
    let wait = Wait::new("the expiry of the group", SOON);
    while groups().await? > 0.0 {
        wait.pause().await?;
    }
    ensure!(killed.elapsed() > SESSION / 2, "the group was lost, or its members had no session");
    server.stop().await?;
    scratch.done();
    Ok(())
}

async fn f55_an_older_copy_is_refused_until_its_loss_is_accepted(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("restart-older")?;
    let mut server = eager_sweep(Ottla::new(&scratch, "ottla")?.on_route(route));
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, PARTITIONS).await?;
    produce_with_a_new_id(&server.bootstrap()).await?;
    server.stop().await?;
    let kept = scratch.path().join("kept");
    copy(&server.data().join("controller"), &kept)?;

    server.start().await?;
    let lost = produce_with_a_new_id(&server.bootstrap()).await?;
    until_moved(&server).await?;
    server.kill().await?;
    an_older_copy(server, route, &kept, &[lost]).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(f55_an_older_copy_is_refused_until_its_loss_is_accepted);

/// A copy as a snapshot of the volume makes it: the broker epoch in it continued after the copy.
async fn f55_a_copy_of_a_running_node_is_refused_until_its_loss_is_accepted(
    route: Route,
) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("restart-volume")?;
    let mut server = eager_sweep(Ottla::new(&scratch, "ottla")?.on_route(route));
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, PARTITIONS).await?;
    produce_with_a_new_id(&server.bootstrap()).await?;
    height_follows(&server).await?;
    server.process()?.signal("STOP").await?;
    let kept = scratch.path().join("kept");
    copy(&server.data().join("controller"), &kept)?;
    server.process()?.signal("CONT").await?;

    let mut lost = Vec::new();
    for _ in 0..5 {
        lost.push(produce_with_a_new_id(&server.bootstrap()).await?);
    }
    height_follows(&server).await?;
    until_moved(&server).await?;
    server.kill().await?;
    an_older_copy(server, route, &kept, &lost).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(f55_a_copy_of_a_running_node_is_refused_until_its_loss_is_accepted);

//! A control plane whose disk is lost is rebuilt from the bucket: only inline records that the archive lacks are
//! missing, and whatever is left of the old one is refused.

mod foreign_objects;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::{Clock, Random, delay};
use ottla_model::TimestampMs;
use ottla_tests::cluster::Cluster;
use ottla_tests::history::{Attempt, ProducerKind, anomalies};
use ottla_tests::killed::{
    BATCHES, KilledServer, PARTITIONS, TOPIC, copy, files_below, read_all, record_objects,
    until_archived, until_moved, until_route_is_used, write_batches,
};
use ottla_tests::load::{Load, LoadOptions};
use ottla_tests::ottla::Ottla;
use ottla_tests::topic::PartitionContent;
use ottla_tests::versitygw::{BUCKET, Versitygw};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, short_or, topic};

/// Chooses the records, and the moments of the kills.
const SEED: u64 = 71;
/// The topic of the broker that freezes.
const FROZEN: &str = "frozen";
/// Longer than a broker is frozen while its cluster is rebuilt.
const LONGER_THAN_A_REBUILD: Duration = Duration::from_secs(240);
/// Longer than a step of the clock by which a store dates its objects.
const STORE_CLOCK_STEP: Duration = Duration::from_millis(1_100);

/// Producers that outlast a rebuild, which waits for the bucket's lease.
fn patient() -> LoadOptions {
    LoadOptions { response_timeout: LONGER_THAN_A_REBUILD, ..LoadOptions::small() }
}

/// Runs `ottla controller restore` with the settings of a server that does not run; returns what it prints.
async fn restore(server: &Ottla, arguments: &str) -> Result<String> {
    let command = format!("controller restore{arguments}");
    let (status, found, complaints) = server.run(&command).await?;
    ensure!(status.success(), "{status}: {complaints}");
    Ok(found)
}

/// The value of a line of its output.
fn value(found: &str, name: &str) -> Result<u64> {
    let line = found.lines().find(|line| line.starts_with(name));
    let value = line.and_then(|line| line.rsplit(' ').next());
    value.with_context(|| format!("no '{name}' in:\n{found}"))?.parse().context(found.to_owned())
}

/// Producers that continue after a restore. An idempotent one cannot follow the gap of a lost inline batch.
fn producers(route: Route) -> [ProducerKind; PARTITIONS as usize] {
    match route {
        Route::Inline => [ProducerKind::Retrying, ProducerKind::Once, ProducerKind::Retrying],
        Route::Object => {
            [ProducerKind::Idempotent, ProducerKind::Retrying, ProducerKind::Idempotent]
        }
    }
}

/// Restores after a kill under load. A move that outran the archive makes the restore ask for consent.
async fn restore_after_kill(server: &Ottla, route: Route) -> Result<String> {
    restore(server, if route == Route::Inline { " --without-missing" } else { "" }).await
}

/// Checks that the records which the archive had are unchanged.
async fn check_archived(bootstrap: &str, archived: &BTreeMap<i32, PartitionContent>) -> Result<()> {
    for (partition, content) in read_all(bootstrap).await? {
        let is_kept = content.bytes.starts_with(&archived[&partition].bytes);
        ensure!(is_kept, "partition {partition} lacks archived records");
    }
    Ok(())
}

/// Checks a history against the topic. The last inline records may be lost, which shifts the offsets of later ones.
async fn check_history(bootstrap: &str, history: &[Attempt], route: Route) -> Result<()> {
    let mut found = anomalies(history, &read_all(bootstrap).await?);
    if route == Route::Inline {
        found.retain(|anomaly| {
            !anomaly.starts_with("lost-write") && !anomaly.starts_with("inconsistent-offset")
        });
    }
    ensure!(found.is_empty(), "{} anomalies, first: {:?}", found.len(), found.first());
    Ok(())
}

/// Kills a server under load again and again, each time with the loss of the control plane's disk.
async fn lose_the_disk_under_load(server: Ottla, route: Route, rounds: u32) -> Result<()> {
    let random = Random::seeded(SEED);
    let mut server = server.on_route(route);
    server.start().await?;
    let bootstrap = server.bootstrap();
    // On a bucket, one node writes only this class inline.
    topic::create_in_class(&bootstrap, TOPIC, PARTITIONS, "low-latency").await?;
    let load = Load::start_with(&bootstrap, TOPIC, &producers(route), random.u64(), patient());
    let mut recommitted = 0;
    for round in 1.. {
        until_route_is_used(&server, route).await?;
        load.until_acknowledged(BATCHES).await?;
        let archived = read_all(&bootstrap).await?;
        if route == Route::Inline {
            until_archived(&server).await?;
        }
        delay(Duration::from_millis(random.below(short_or(750, 3_000)))).await;
        server.kill().await?;
        fs::remove_dir_all(server.data().join("controller"))?;
        let found =
            restore_after_kill(&server, route).await.with_context(|| format!("round {round}"))?;
        ensure!(value(&found, "left out")? == 0, "round {round}: {found}");
        recommitted += value(&found, "objects after it")?;
        server.start().await.with_context(|| format!("round {round}: {found}"))?;
        check_archived(&bootstrap, &archived).await?;
        if round >= rounds && (route == Route::Inline || recommitted > 0) {
            break;
        }
        ensure!(round < rounds + 10, "the archive was complete at every kill");
    }
    load.until_acknowledged(BATCHES).await?;
    check_history(&bootstrap, &load.stop().await?, route).await?;
    server.stop().await?;
    let (status, _, complaints) = server.run("fsck").await?;
    ensure!(status.success(), "{complaints}");
    Ok(())
}

async fn records_in_the_bucket_survive_the_loss_of_the_control_planes_disk(
    route: Route,
) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-lost")?;
    lose_the_disk_under_load(Ottla::new(&scratch, "ottla")?, route, short_or(2, 40)).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(records_in_the_bucket_survive_the_loss_of_the_control_planes_disk);

async fn the_same_holds_for_a_bucket(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("archive-lost-s3")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    lose_the_disk_under_load(Ottla::new(&scratch, "ottla")?.on_s3(&s3), route, short_or(1, 40))
        .await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(the_same_holds_for_a_bucket);

fn archived(server: &Ottla) -> Result<Vec<PathBuf>> {
    let (objects, mut files) = (server.data().join("objects"), Vec::new());
    files_below(&objects, &mut files)?;
    files.retain(|file| {
        file.strip_prefix(&objects).is_ok_and(|key| key.iter().any(|part| part == "archive"))
    });
    files.sort();
    Ok(files)
}

fn controller(server: &Ottla) -> PathBuf {
    server.data().join("controller")
}

async fn the_old_data_directory_is_refused_after_a_restore(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-old")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, PARTITIONS).await?;
    write_batches(&server, route, 1).await?;
    let log = read_all(&server.bootstrap()).await?;
    until_archived(&server).await?;
    server.kill().await?;
    let mut killed = KilledServer { server, log };
    let kept: &Path = &scratch.path().join("kept");
    copy(&controller(&killed.server), kept)?;

    let (status, _, complaints) = killed.server.run("controller restore").await?;
    ensure!(!status.success() && complaints.contains("choose an empty"), "{complaints}");
    fs::remove_dir_all(controller(&killed.server))?;
    let before = archived(&killed.server)?;
    let found = restore(&killed.server, " --dry-run").await?;
    ensure!(
        found.contains("Nothing was written") && archived(&killed.server)? == before,
        "{found}"
    );
    ensure!(!controller(&killed.server).exists(), "a dry run made a directory");

    restore(&killed.server, "").await?;
    let restored = scratch.path().join("restored");
    copy(&controller(&killed.server), &restored)?;
    copy(kept, &controller(&killed.server))?;
    killed.expect_refused_start(&["older copy"]).await?;
    copy(&restored, &controller(&killed.server))?;
    killed.check().await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(the_old_data_directory_is_refused_after_a_restore);

/// The controller's tests bound the lag and the writes under load, in virtual time.
#[tokio::test]
#[ignore = "make test-long"]
async fn the_archive_costs_nothing_while_idle() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-lag")?;
    // The first pass of the sweep takes a lease, which is a command.
    let mut server = Ottla::new(&scratch, "ottla")?.env("OTTLA__SWEEP__INTERVAL", "1h");
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    write_batches(&server, Route::Inline, 1).await?;
    let wait = Wait::new("two ticks without a request of the archive", 2 * SOON);
    let mut at_last_request = server.scrape().await?;
    loop {
        let now = server.scrape().await?;
        if now.since(&at_last_request, "ottla_objectstore_requests_total", &[("cause", "archive")])
            > 0.0
        {
            at_last_request = now;
        } else if now.since(&at_last_request, "ottla_raft_commands_total", &[("type", "tick")])
            >= 2.0
        {
            break;
        }
        delay(Duration::from_millis(500)).await;
        wait.pause().await?;
    }
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// Lets a frozen broker of the old cluster continue beside the rebuilt one: it ends, and says why. Requests of its
/// clients are in its sockets. Their history shows whether it acknowledges a record that is not stored.
async fn expect_end_of_old_broker(broker: &mut Ottla) -> Result<()> {
    broker.process()?.signal("CONT").await?;
    // It finds the new leader first. Then a stop takes up to fifteen seconds.
    broker.process()?.wait(2 * SOON).await.context("of the old cluster")?;
    let status = broker.wait_for_exit().await?;
    let output = broker.output();
    let is_explained = output.contains("continues from an older copy of its state");
    ensure!(!status.success() && is_explained, "{status}: {output}");
    Ok(())
}

/// One broker freezes, all other nodes are killed, and all controllers lose their disks. One of them is rebuilt, and
/// the others join it.
async fn a_cluster_is_rebuilt_from_its_bucket(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-cluster")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a", "b"], None)?.on_route(route);
    cluster.start().await?;
    let bootstrap = cluster.brokers[0].bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let load = Load::start_with(&bootstrap, TOPIC, &producers(route), 7, patient());
    until_route_is_used(&cluster.brokers[0], route).await?;
    load.until_acknowledged(BATCHES).await?;
    let archived = read_all(&bootstrap).await?;
    // This class loses no acknowledged record. Its first one waits until the archive has everything up to here.
    topic::create_in_class(&bootstrap, FROZEN, 1, "bulk").await?;
    let mut frozen = cluster.brokers.pop().context("a second broker")?;
    let both = format!("{},{bootstrap}", frozen.bootstrap());
    let waiting = Load::start_with(&both, FROZEN, &[ProducerKind::Idempotent], 8, patient());
    waiting.until_acknowledged(BATCHES).await?;
    frozen.process()?.signal("STOP").await?;
    for node in cluster.nodes() {
        node.kill().await?;
    }
    for controller in &cluster.controllers {
        fs::remove_dir_all(controller.data())?;
    }
    restore_after_kill(&cluster.controllers[0], route).await?;
    cluster.start().await?;
    expect_end_of_old_broker(&mut frozen).await?;
    cluster.brokers.push(frozen);
    cluster.start().await?;
    for node in 2..=3 {
        // It joins in its own time.
        let wait = Wait::new("the promotion of a controller", SOON);
        while let Err(error) = cluster.promote(node).await {
            wait.pause().await.context(error)?;
        }
    }
    cluster.kill_leader().await?;
    cluster.leader().await?;
    let (history, of_frozen) = (load.stop().await?, waiting.stop().await?);
    check_archived(&bootstrap, &archived).await?;
    check_history(&bootstrap, &history, route).await?;
    let log = BTreeMap::from([(0, topic::read(&bootstrap, FROZEN, 0).await?)]);
    let found = anomalies(&of_frozen, &log);
    ensure!(found.is_empty(), "{} anomalies, first: {:?}", found.len(), found.first());
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_cluster_is_rebuilt_from_its_bucket);

/// A server that makes a new cluster of an old one's state, with its store beside it.
struct SecondCluster<'a> {
    server: Ottla,
    /// The old cluster's store.
    from: &'a str,
    /// The moment whose state it gets. How long ago it was would count from when the command has started.
    moment: TimestampMs,
}

impl SecondCluster<'_> {
    async fn restore(&self, more: &str) -> Result<(bool, String)> {
        let (from, at) = (self.from, ottla::utc(self.moment));
        let command = format!("controller restore --from {from} --at {at}{more}");
        let (status, found, complaints) = self.server.run(&command).await?;
        Ok((status.success(), found + &complaints))
    }
}

/// Deletes a topic and makes a new cluster of the state before that, while the old one runs. Both go on.
async fn have_a_topic_back(mut old: Ottla, new: Ottla, from: &str, route: Route) -> Result<String> {
    old.start().await?;
    let bootstrap = old.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    write_batches(&old, route, 1).await?;
    let log = read_all(&bootstrap).await?;
    until_archived(&old).await?;
    delay(STORE_CLOCK_STEP).await;
    let mut second = SecondCluster { server: new, from, moment: Clock::system().now() };
    delay(STORE_CLOCK_STEP).await;
    topic::delete(&bootstrap, TOPIC).await?;
    topic::create(&bootstrap, "kept", 1).await?;
    until_archived(&old).await?;

    let (is_found, found) = second.restore(" --dry-run").await?;
    ensure!(is_found && found.contains("Nothing was written"), "{found}");
    ensure!(value(&found, "topics")? == 1, "{found}");
    let (is_restored, found) = second.restore("").await?;
    ensure!(is_restored, "{found}");
    let server = &mut second.server;
    server.start().await.with_context(|| found.clone())?;
    ensure!(read_all(&server.bootstrap()).await? == log, "other records than at that time");
    write_batches(server, route, 2).await?;
    ensure!(topic::read(&bootstrap, "kept", 0).await?.end == 0, "the old cluster does not serve");
    for server in [&mut old, server] {
        server.stop().await?;
        let (status, _, complaints) = server.run("fsck").await?;
        ensure!(status.success(), "{complaints}");
    }
    Ok(found)
}

async fn a_deleted_topic_is_had_back_in_a_new_cluster(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-time")?;
    let (old, new) = (Ottla::new(&scratch, "old")?.on_route(route), Ottla::new(&scratch, "new")?);
    let from = format!("file://{}", old.data().join("objects").display());
    have_a_topic_back(old, new, &from, route).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_deleted_topic_is_had_back_in_a_new_cluster);

#[tokio::test]
async fn a_bucket_copies_the_objects_of_a_new_cluster_by_itself() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("archive-time-s3")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let old = Ottla::new(&scratch, "old")?.on_s3(&s3);
    let url = format!("s3://{BUCKET}/copy");
    let new = Ottla::new(&scratch, "new")?.on_s3(&s3).flag("--object-store", &url);
    // One node on a bucket writes only objects by default.
    let found =
        have_a_topic_back(old, new, &format!("s3://{BUCKET}/records"), Route::Object).await?;
    ensure!(value(&found, "copied by the store")? == value(&found, "objects")?, "{found}");
    scratch.done();
    Ok(())
}

/// The archive in the bucket is lost, and so are some records: a backup has the state, and the restore says what is
/// gone.
async fn a_backup_makes_a_new_cluster_and_lost_records_are_named(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-backup")?;
    let mut old =
        Ottla::new(&scratch, "old")?.on_route(route).env("OTTLA__SWEEP__CONDEMNED_DELAY", "0ms");
    old.start().await?;
    let bootstrap = old.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    write_batches(&old, route, 1).await?;
    let log = read_all(&bootstrap).await?;
    // The backup would keep inline records itself.
    until_moved(&old).await?;
    until_archived(&old).await?;
    let backups = scratch.path().join("backups");
    let command = format!("controller backup {}", backups.display());
    let printed = old.succeed(&command).await?;
    ensure!(printed.contains(" were written to "), "{printed}");
    // A background job can change the state between two backups.
    let wait = Wait::new("a backup of an unchanged state", SOON);
    while !old.succeed(&command).await?.contains(" already has a backup of this state") {
        wait.pause().await?;
    }
    delay(STORE_CLOCK_STEP).await;
    let moment = Clock::system().now();
    let from = format!("file://{}", old.data().join("objects").display());
    let server = Ottla::new(&scratch, "new")?;
    let mut second = SecondCluster { server, from: &from, moment };
    let from_backup = format!(" --backup {}", backups.display());
    archived(&old)?.iter().try_for_each(fs::remove_file)?;
    let (is_restored, found) = second.restore(&from_backup).await?;
    ensure!(is_restored, "{found}");
    second.server.start().await?;
    ensure!(read_all(&second.server.bootstrap()).await? == log, "other records than at that time");
    second.server.stop().await?;

    let objects = record_objects(&old)?.len();
    topic::delete(&bootstrap, TOPIC).await?;
    // The delay of condemned objects counts from when the leader sees them.
    let wait = Wait::new("the sweep of the deleted records", SOON);
    while record_objects(&old)?.len() >= objects {
        old.succeed("sweep run").await?;
        wait.pause().await?;
        delay(Duration::from_millis(200)).await;
    }
    second.server = Ottla::new(&scratch, "third")?;
    let (is_restored, found) = second.restore(&from_backup).await?;
    ensure!(!is_restored && found.contains(&format!("of {TOPIC}-0 in ")), "{found}");
    old.stop().await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_backup_makes_a_new_cluster_and_lost_records_are_named);

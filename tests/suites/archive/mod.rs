//! A control plane whose disk is lost is rebuilt from the bucket: nothing that was acknowledged is missing,
//! and whatever is left of the old one is refused.

mod foreign_objects;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::{Clock, Random, delay};
use ottla_model::TimestampMs;
use ottla_tests::cluster::Cluster;
use ottla_tests::history::{ProducerKind, anomalies};
use ottla_tests::killed::{KilledServer, PARTITIONS, TOPIC, copy, files_below, load_for, read_all};
use ottla_tests::load::{Load, LoadOptions};
use ottla_tests::ottla::Ottla;
use ottla_tests::versitygw::{BUCKET, Versitygw};
use ottla_tests::{Scratch, short_or, topic};
use tokio::time::{Instant, timeout};

/// Chooses the records, and the moments of the kills.
const SEED: u64 = 71;
/// The topic of the broker that freezes.
const FROZEN: &str = "frozen";
/// Longer than a broker is frozen while its cluster is rebuilt.
const LONGER_THAN_A_REBUILD: Duration = Duration::from_secs(90);

/// Producers that outlast a rebuild, which waits for the bucket's lease.
fn patient() -> LoadOptions {
    LoadOptions { response_timeout: LONGER_THAN_A_REBUILD, ..LoadOptions::default() }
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

/// Kills a server under load again and again, each time with the loss of the control plane's disk.
#[expect(clippy::print_stdout, reason = "the figures are for people")]
async fn lose_the_disk_under_load(mut server: Ottla) -> Result<()> {
    let random = Random::seeded(SEED);
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    // A topic without records is one of the changes that the last second can lose.
    delay(Duration::from_secs(3)).await;
    let kinds = [ProducerKind::Idempotent, ProducerKind::Retrying, ProducerKind::Idempotent];
    let load = Load::start_with(&bootstrap, TOPIC, &kinds, random.u64(), patient());
    let (mut objects, mut records) = (0, 0);
    for round in 0..short_or(5, 40) {
        delay(Duration::from_millis(random.u64() % 3_000)).await;
        server.kill().await?;
        fs::remove_dir_all(server.data().join("controller"))?;
        let found = restore(&server, "").await.with_context(|| format!("round {round}"))?;
        ensure!(value(&found, "left out")? == 0, "round {round}: {found}");
        objects += value(&found, "objects after it")?;
        records += value(&found, "records in them")?;
        server.start().await.with_context(|| format!("round {round}: {found}"))?;
    }
    let history = load.stop().await?;
    let found = anomalies(&history, &read_all(&bootstrap).await?);
    ensure!(found.is_empty(), "{} anomalies, first: {:?}", found.len(), found.first());
    println!("{} attempts; committed again: {objects} objects, {records} records", history.len());
    ensure!(objects > 0, "every kill came at a moment when the archive was complete");
    server.stop().await?;
    let (status, _, complaints) = server.run("fsck").await?;
    ensure!(status.success(), "{complaints}");
    Ok(())
}

#[tokio::test]
async fn every_acknowledged_record_is_there_after_the_control_planes_disk_was_lost() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-lost")?;
    lose_the_disk_under_load(Ottla::new(&scratch, "ottla")?).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_same_holds_for_a_bucket() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("archive-lost-s3")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    lose_the_disk_under_load(Ottla::new(&scratch, "ottla")?.on_s3(&s3)).await?;
    scratch.done();
    Ok(())
}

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

#[tokio::test]
async fn the_old_data_directory_is_refused_after_a_restore() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-old")?;
    let mut killed = KilledServer::after_load(Ottla::new(&scratch, "ottla")?).await?;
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

/// The seconds that the oldest entry of each write to the archive has waited, until `work` ends.
async fn archive_lags(server: &Ottla, work: impl Future<Output = Result<()>>) -> Result<Vec<f64>> {
    let mut work = pin!(work);
    let (mut lags, mut last) = (Vec::new(), server.scrape().await?);
    loop {
        // A fraction of the time between two writes.
        let ended = timeout(Duration::from_millis(200), work.as_mut()).await;
        let now = server.scrape().await?;
        let writes = now.since(&last, "ottla_archive_lag_seconds_count", &[]);
        if writes > 0.0 {
            lags.push(now.since(&last, "ottla_archive_lag_seconds_sum", &[]) / writes);
        }
        if let Ok(ended) = ended {
            return ended.map(|()| lags);
        }
        last = now;
    }
}

/// The figures of the archive, and its silence while nothing happens.
#[tokio::test]
async fn the_archive_is_a_second_behind_at_most_and_costs_nothing_while_idle() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-lag")?;
    // The first pass of the sweep takes a lease, which is a command.
    let mut server = Ottla::new(&scratch, "ottla")?.env("OTTLA__SWEEP__INTERVAL", "1h");
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let requests = async |server: &Ottla| -> Result<f64> {
        Ok(server.scrape().await?.sum("ottla_objectstore_requests_total", &[("cause", "archive")]))
    };
    let before = requests(&server).await?;
    let lags = archive_lags(&server, load_for(Duration::from_secs(10), &bootstrap, 1)).await?;
    let after = requests(&server).await?;
    let mean = lags.iter().sum::<f64>() / lags.len() as f64;
    let longest = lags.iter().copied().fold(0.0, f64::max);
    println!(
        "{} requests in 10 s of load; behind by {mean:.3} s on average, {longest:.3} s at most",
        after - before
    );
    // Four writes in three seconds, and a few others.
    ensure!(after - before <= 17.0, "{} requests in 10 s", after - before);
    ensure!(mean <= 1.0, "it is behind by {lags:?} s");
    // The last piece, and the broker's own.
    delay(Duration::from_secs(3)).await;
    let idle = requests(&server).await?;
    // Longer than the time between two ticks.
    delay(Duration::from_secs(22)).await;
    let later = requests(&server).await?;
    ensure!(later == idle, "{} requests of an idle node", later - idle);
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// Lets a frozen broker of the old cluster continue beside the rebuilt one: it ends, and says why. Requests of its
/// clients are in its sockets. Their history shows whether it acknowledges a record that is not stored.
async fn expect_end_of_old_broker(broker: &mut Ottla) -> Result<()> {
    broker.process()?.signal("CONT").await?;
    // It finds the new leader first. Then a stop takes up to fifteen seconds.
    broker.process()?.wait(Duration::from_secs(40)).await.context("of the old cluster")?;
    let status = broker.wait_for_exit().await?;
    let output = broker.output();
    let is_explained = output.contains("continues from an older copy of its state");
    ensure!(!status.success() && is_explained, "{status}: {output}");
    Ok(())
}

/// One broker freezes, all other nodes are killed, and all controllers lose their disks. One of them is rebuilt, and
/// the others join it.
#[tokio::test]
async fn a_cluster_is_rebuilt_from_its_bucket() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-cluster")?;
    let mut cluster = Cluster::start_new(&scratch, &["a", "b"]).await?;
    let bootstrap = cluster.brokers[0].bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    topic::create(&bootstrap, FROZEN, 1).await?;
    delay(Duration::from_secs(3)).await;
    let load = Load::start_with(&bootstrap, TOPIC, &[ProducerKind::Idempotent; 3], 7, patient());
    let mut frozen = cluster.brokers.pop().context("a second broker")?;
    let both = format!("{},{bootstrap}", frozen.bootstrap());
    let waiting = Load::start_with(&both, FROZEN, &[ProducerKind::Idempotent], 8, patient());
    delay(Duration::from_millis(1_500)).await;
    frozen.process()?.signal("STOP").await?;
    for node in cluster.nodes() {
        node.kill().await?;
    }
    for controller in &cluster.controllers {
        fs::remove_dir_all(controller.data())?;
    }
    let found = restore(&cluster.controllers[0], "").await?;
    println!("{found}");
    cluster.start().await?;
    expect_end_of_old_broker(&mut frozen).await?;
    cluster.brokers.push(frozen);
    cluster.start().await?;
    for node in 2..=3 {
        // It joins in its own time.
        let begin = Instant::now();
        while let Err(error) = cluster.promote(node).await {
            ensure!(begin.elapsed() < Duration::from_secs(20), "{error:#}");
            delay(Duration::from_millis(200)).await;
        }
    }
    cluster.kill_leader().await?;
    cluster.leader().await?;
    let (history, of_frozen) = (load.stop().await?, waiting.stop().await?);
    let mut found = anomalies(&history, &read_all(&bootstrap).await?);
    let log = BTreeMap::from([(0, topic::read(&bootstrap, FROZEN, 0).await?)]);
    found.extend(anomalies(&of_frozen, &log));
    ensure!(found.is_empty(), "{} anomalies, first: {:?}", found.len(), found.first());
    scratch.done();
    Ok(())
}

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
async fn have_a_topic_back(mut old: Ottla, new: Ottla, from: &str) -> Result<String> {
    old.start().await?;
    let bootstrap = old.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    load_for(Duration::from_secs(2), &bootstrap, 1).await?;
    let log = read_all(&bootstrap).await?;
    // The archive is a second behind, and times in a listing may have seconds.
    delay(Duration::from_secs(3)).await;
    let mut second = SecondCluster { server: new, from, moment: Clock::system().now() };
    delay(Duration::from_secs(2)).await;
    topic::delete(&bootstrap, TOPIC).await?;
    topic::create(&bootstrap, "kept", 1).await?;
    delay(Duration::from_secs(2)).await;

    let (is_found, found) = second.restore(" --dry-run").await?;
    ensure!(is_found && found.contains("Nothing was written"), "{found}");
    ensure!(value(&found, "topics")? == 1, "{found}");
    let (is_restored, found) = second.restore("").await?;
    ensure!(is_restored, "{found}");
    let server = &mut second.server;
    server.start().await.with_context(|| found.clone())?;
    ensure!(read_all(&server.bootstrap()).await? == log, "other records than at that time");
    load_for(Duration::from_secs(1), &server.bootstrap(), 2).await?;
    ensure!(topic::read(&bootstrap, "kept", 0).await?.end == 0, "the old cluster does not serve");
    for server in [&mut old, server] {
        server.stop().await?;
        let (status, _, complaints) = server.run("fsck").await?;
        ensure!(status.success(), "{complaints}");
    }
    Ok(found)
}

#[tokio::test]
async fn a_deleted_topic_is_had_back_in_a_new_cluster() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-time")?;
    let (old, new) = (Ottla::new(&scratch, "old")?, Ottla::new(&scratch, "new")?);
    let from = format!("file://{}", old.data().join("objects").display());
    have_a_topic_back(old, new, &from).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_bucket_copies_the_objects_of_a_new_cluster_by_itself() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("archive-time-s3")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let old = Ottla::new(&scratch, "old")?.on_s3(&s3);
    let url = format!("s3://{BUCKET}/copy");
    let new = Ottla::new(&scratch, "new")?.on_s3(&s3).flag("--object-store", &url);
    let found = have_a_topic_back(old, new, &format!("s3://{BUCKET}/records")).await?;
    ensure!(value(&found, "copied by the store")? == value(&found, "objects")?, "{found}");
    scratch.done();
    Ok(())
}

/// The archive in the bucket is lost, and so are some records: a backup has the state, and the restore says what is
/// gone.
#[tokio::test]
async fn a_backup_makes_a_new_cluster_and_lost_records_are_named() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("archive-backup")?;
    let mut old = Ottla::new(&scratch, "old")?.env("OTTLA__SWEEP__CONDEMNED_DELAY", "0ms");
    old.start().await?;
    let bootstrap = old.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    load_for(Duration::from_secs(1), &bootstrap, 1).await?;
    let log = read_all(&bootstrap).await?;
    delay(Duration::from_secs(3)).await;
    let backups = scratch.path().join("backups");
    let command = format!("controller backup {}", backups.display());
    for said in [" were written to ", " already has a backup of this state"] {
        let (status, printed, complaints) = old.run_beside(&command).await?;
        ensure!(status.success() && printed.contains(said), "{printed}{complaints}");
    }
    let moment = Clock::system().now();
    let from = format!("file://{}", old.data().join("objects").display());
    let server = Ottla::new(&scratch, "new")?;
    let mut second = SecondCluster { server, from: &from, moment };
    delay(Duration::from_secs(1)).await;
    let from_backup = format!(" --backup {}", backups.display());
    archived(&old)?.iter().try_for_each(fs::remove_file)?;
    let (is_restored, found) = second.restore(&from_backup).await?;
    ensure!(is_restored, "{found}");
    second.server.start().await?;
    ensure!(read_all(&second.server.bootstrap()).await? == log, "other records than at that time");
    second.server.stop().await?;

    topic::delete(&bootstrap, TOPIC).await?;
    // The delay of condemned objects counts from when the leader sees them.
    let due = Instant::now() + Duration::from_secs(20);
    loop {
        let (status, swept, complaints) = old.run_beside("sweep run").await?;
        ensure!(status.success() && Instant::now() < due, "{swept}{complaints}");
        if !swept.starts_with("0 condemned") {
            break;
        }
        delay(Duration::from_millis(200)).await;
    }
    second.server = Ottla::new(&scratch, "third")?;
    let (is_restored, found) = second.restore(&from_backup).await?;
    ensure!(!is_restored && found.contains(&format!("of {TOPIC}-0 in ")), "{found}");
    old.stop().await?;
    scratch.done();
    Ok(())
}

//! The life of objects under load: merged, trimmed and swept, while every record that is kept stays as it
//! was (I-ONE).

mod key_compaction;
mod merges;
mod object_commands;
mod purge;

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::{Random, delay};
use ottla_format::object::OBJECT_HEADER_BYTES;
use ottla_tests::driver::{Client, Read};
use ottla_tests::history::{self, AttemptOutcome, ProducerKind};
use ottla_tests::killed::{PARTITIONS, TOPIC, files_below, read_all};
use ottla_tests::load::Load;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::records::Report;
use ottla_tests::topic::{delete_records, log_start};
use ottla_tests::{Scratch, kcat, short_or, topic};
use tokio::time::Instant;

const SEED: u64 = 20_261_222;
const KILLS: usize = 8;
/// Time until the bucket has only what is needed, after the load.
const SETTLED_WITHIN: Duration = Duration::from_secs(30);
/// Fewer objects than 32 of a level are not worth a merge, and the load leaves two levels.
const UNMERGED_MAX: usize = 2 * 32;

/// A server that merges and deletes at once what others leave alone for minutes.
fn hasty(scratch: &Scratch) -> Result<Ottla> {
    let settings = [
        ("OTTLA__MERGE__AGE", "0ms"),
        ("OTTLA__MERGE__INTERVAL", "100ms"),
        ("OTTLA__SWEEP__INTERVAL", "200ms"),
        ("OTTLA__SWEEP__CONDEMNED_DELAY", "500ms"),
        ("OTTLA__SWEEP__ORPHAN_AGE", "1s"),
    ];
    let server = Ottla::new(scratch, "ottla")?;
    Ok(settings.into_iter().fold(server, |server, (name, value)| server.env(name, value)))
}

/// The objects in the server's directory.
fn objects(server: &Ottla) -> Result<usize> {
    let mut files = Vec::new();
    files_below(&server.data().join("objects"), &mut files)?;
    let is_object = |path: &std::path::PathBuf| {
        let path = path.to_string_lossy();
        path.contains("/wal/") || path.contains("/merged/")
    };
    Ok(files.iter().filter(|path| is_object(path)).count())
}

#[tokio::test]
async fn merged_records_keep_every_byte_while_the_server_is_killed() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("objects-merged")?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let random = Random::seeded(SEED);
    let load =
        Load::start(&bootstrap, TOPIC, &[ProducerKind::Idempotent; PARTITIONS as usize], SEED);
    let (mut merged, mut seen) = (0.0, Vec::new());
    for kill in 0..KILLS {
        delay(Duration::from_millis(300 + random.below(1_200))).await;
        merged += server.scrape().await?.sum("ottla_merge_objects_total", &[("direction", "read")]);
        server.kill().await?;
        server.start().await?;
        let partition = kill as i32 % PARTITIONS;
        seen.push((partition, topic::read(&bootstrap, TOPIC, partition).await?));
    }
    let history = load.stop().await?;
    ensure!(merged > 500.0, "only {merged} objects were merged");

    let settled = Instant::now() + SETTLED_WITHIN;
    while objects(&server)? >= UNMERGED_MAX {
        ensure!(Instant::now() < settled, "{} objects are left", objects(&server)?);
        delay(Duration::from_millis(200)).await;
    }
    let log = read_all(&bootstrap).await?;
    let found = history::anomalies(&history, &log);
    ensure!(found.is_empty(), "{} anomalies, first: {:?}", found.len(), found.first());
    for (partition, before) in seen {
        let now = &log[&partition].bytes;
        ensure!(now.starts_with(&before.bytes), "partition {partition} had other bytes before");
    }
    println!("{merged} objects merged, {} are left", objects(&server)?);
    server.stop().await?;
    let (status, table, complaints) = server.run("fsck").await?;
    ensure!(status.success(), "fsck: {table}{complaints}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn expired_records_leave_the_bucket_and_producers_do_not_notice() -> Result<()> {
    ottla_tests::isolate!(Light);
    const NAME: &str = "expiring";
    let scratch = Scratch::new("objects-expired")?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create_with(&bootstrap, NAME, 4, &[("retention.ms", "1000")]).await?;
    let load = Load::start(&bootstrap, NAME, &[ProducerKind::Idempotent; 4], SEED);
    let mut client = RawClient::connect(&bootstrap).await?;
    let (mut starts, mut most) = (vec![0], 0);
    for _ in 0..40 {
        delay(Duration::from_millis(250)).await;
        starts.push(log_start(&mut client, NAME, 0).await?);
        most = most.max(objects(&server)?);
    }
    let history = load.stop().await?;
    ensure!(
        history.iter().all(|one| matches!(one.outcome, AttemptOutcome::Acknowledged(_))),
        "a producer saw an error"
    );
    ensure!(starts.is_sorted(), "the log start went back: {starts:?}");
    let end = topic::end(&mut client, NAME, 0).await?;
    let last = starts.last().copied().unwrap_or_default();
    ensure!(last > end / 2, "the log starts at {last} and ends at {end}");

    // The clock of an idle cluster moves on every ten seconds.
    let settled = Instant::now() + SETTLED_WITHIN;
    while objects(&server)? > 0 {
        ensure!(Instant::now() < settled, "{} objects are left", objects(&server)?);
        delay(Duration::from_millis(200)).await;
    }
    ensure!(log_start(&mut client, NAME, 0).await? == end);
    println!("{} attempts, at most {most} objects", history.len());
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn deleted_records_are_gone_for_all_readers_and_after_a_restart() -> Result<()> {
    ottla_tests::isolate!(Light);
    const OUT_OF_RANGE: i16 = 1;
    const UNKNOWN: i16 = 3;
    const POLICY: i16 = 44;
    let scratch = Scratch::new("objects-deleted")?;
    let mut server = Ottla::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, 1).await?;
    topic::create_with(&bootstrap, "compacted", 1, &[("cleanup.policy", "compact")]).await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    for _ in 0..3 {
        let values: Vec<String> = (0..10).map(|at| at.to_string()).collect();
        let request = topic::produce_request(TOPIC, 0, topic::batch(&values, 0, None)?);
        client.call(version::PRODUCE, &request).await?;
    }
    ensure!(delete_records(&mut client, TOPIC, 15).await? == (15, 0));
    ensure!(log_start(&mut client, TOPIC, 0).await? == 15);
    ensure!(delete_records(&mut client, TOPIC, 3).await? == (15, 0), "never back");
    ensure!(delete_records(&mut client, TOPIC, 31).await? == (-1, OUT_OF_RANGE));
    ensure!(delete_records(&mut client, TOPIC, -2).await? == (-1, OUT_OF_RANGE));
    ensure!(delete_records(&mut client, "missing", 0).await? == (-1, UNKNOWN));
    ensure!(delete_records(&mut client, "compacted", 0).await? == (-1, POLICY));
    server.kill().await?;
    server.start().await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    ensure!(log_start(&mut client, TOPIC, 0).await? == 15);
    let gone = client.call(version::FETCH, &topic::fetch_request(TOPIC, 0, 14)).await?;
    ensure!(gone.responses[0].partitions[0].error_code == OUT_OF_RANGE);
    ensure!(delete_records(&mut client, TOPIC, -1).await? == (30, 0));
    ensure!(topic::end(&mut client, TOPIC, 0).await? == 30);
    scratch.done();
    Ok(())
}

/// The objects in the server's directory, in the order in which the broker wrote them.
fn written_objects(server: &Ottla) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    files_below(&server.data().join("objects"), &mut files)?;
    files.retain(|path| path.to_string_lossy().contains("/wal/"));
    let written = |path: &PathBuf| {
        let name = path.file_stem()?.to_string_lossy().into_owned();
        name.rsplit('-').next()?.parse::<u64>().ok()
    };
    files.sort_by_key(written);
    Ok(files)
}

#[tokio::test]
async fn lost_records_are_named_and_given_up_while_the_server_runs() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "python", "java", "go");
    let scratch = Scratch::new("objects-lost")?;
    let mut server = Ottla::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, 2).await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    for partition in [0, 0, 0, 0, 1, 1] {
        let values: Vec<String> = (0..10).map(|at| at.to_string()).collect();
        let request = topic::produce_request(TOPIC, partition, topic::batch(&values, 0, None)?);
        client.call(version::PRODUCE, &request).await?;
    }
    let objects = written_objects(&server)?;
    ensure!(objects.len() == 6, "{objects:?}");
    // The caches know them until the process ends.
    server.kill().await?;
    fs::remove_file(&objects[2])?;
    fs::remove_file(&objects[4])?;
    server.start().await?;

    let (status, table, complaints) = server.run_beside("fsck").await?;
    ensure!(!status.success() && table.contains("lost-records  20\n"), "{table}{complaints}");
    for (range, partition) in [("20 to 29", 0), ("0 to 9", 1)] {
        let expected = format!("the records {range} of {TOPIC}-{partition} are lost: ");
        ensure!(complaints.contains(&expected), "{complaints}");
    }
    let mut client = RawClient::connect(&bootstrap).await?;
    let lost = client.call(version::FETCH, &topic::fetch_request(TOPIC, 0, 20)).await?;
    ensure!(lost.responses[0].partitions[0].error_code != 0);
    let others = client.call(version::FETCH, &topic::fetch_request(TOPIC, 0, 10)).await?;
    ensure!(others.responses[0].partitions[0].error_code == 0, "only the lost range is affected");

    let (status, table, complaints) = server.run_beside("fsck --repair --yes").await?;
    ensure!(status.success(), "{table}{complaints}");
    let (status, table, complaints) = server.run_beside("fsck --deep").await?;
    ensure!(status.success() && complaints.is_empty(), "{table}{complaints}");
    ensure!(log_start(&mut client, TOPIC, 0).await? == 0);
    ensure!(log_start(&mut client, TOPIC, 1).await? == 10, "it begins behind its lost records");
    let read = Read { bootstrap: &bootstrap, topic: TOPIC, partitions: 1, count: 30 };
    let mut lines = kcat::lines(&Read { count: 40, ..read }).await?;
    lines.retain(|(partition, _), _| *partition == 0);
    let offsets: Vec<i64> = lines.keys().map(|(_, offset)| *offset).collect();
    ensure!(offsets == (0..20).chain(30..40).collect::<Vec<_>>(), "{offsets:?}");
    // kcat reads all partitions.
    for client in Client::ALL.into_iter().filter(|client| *client != Client::Kcat) {
        let report = client.consume(&read).await.with_context(|| client.name())?;
        ensure!(report == Report::of(&lines), "{} reads something else", client.name());
    }
    scratch.done();
    Ok(())
}

/// Changes the bytes of an object.
type Damage = fn(&mut Vec<u8>);

/// Damage to the file of an object, in the order in which the objects were written.
const DAMAGE: [(&str, Damage); 9] = [
    ("empty", Vec::clear),
    ("cut off in its records", |bytes| bytes.truncate(100)),
    ("cut off in its index", |bytes| bytes.truncate(bytes.len() - 9)),
    ("longer", |bytes| bytes.push(0)),
    ("zeros", |bytes| bytes.fill(0)),
    ("another header", |bytes| bytes[9] ^= 1),
    ("another checksum of a batch", |bytes| bytes[OBJECT_HEADER_BYTES + 17] ^= 1),
    ("another record", |bytes| bytes[OBJECT_HEADER_BYTES + 70] ^= 1),
    ("another index", |bytes| {
        let at = bytes.len() - 20;
        bytes[at] ^= 1;
    }),
];

#[tokio::test]
async fn fsck_names_every_kind_of_damage() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-damaged")?;
    let mut server = Ottla::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    // Two more: one object is gone, and one has the content of another.
    let count = DAMAGE.len() as i32 + 2;
    topic::create(&bootstrap, TOPIC, count).await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    for partition in 0..count {
        let values = [format!("only record of {partition}")];
        let request = topic::produce_request(TOPIC, partition, topic::batch(&values, 0, None)?);
        client.call(version::PRODUCE, &request).await?;
    }
    server.stop().await?;
    let objects = written_objects(&server)?;
    ensure!(objects.len() == count as usize, "{objects:?}");
    for (path, (_, damage)) in objects.iter().zip(DAMAGE) {
        let mut bytes = fs::read(path)?;
        damage(&mut bytes);
        fs::write(path, bytes)?;
    }
    let (gone, swapped) = (&objects[DAMAGE.len()], &objects[DAMAGE.len() + 1]);
    fs::rename(gone, swapped)?;

    let (status, table, complaints) = server.run("fsck --deep").await?;
    ensure!(status.code() == Some(10), "{status}: {table}{complaints}");
    let kinds = DAMAGE.iter().map(|(kind, _)| *kind).chain(["gone", "swapped"]);
    let unnoticed: Vec<&str> = kinds
        .enumerate()
        .filter(|(at, _)| {
            // Its records are lost, or only its length or its own index is wrong.
            let lost = format!("of {TOPIC}-{at} are lost");
            let name = objects[*at].file_name().unwrap_or_default().to_string_lossy();
            !complaints.contains(&lost) && !complaints.contains(&*name)
        })
        .map(|(_, kind)| kind)
        .collect();
    ensure!(unnoticed.is_empty(), "not found: {unnoticed:?} in\n{complaints}");
    // Some records are lost; the other objects are written anew.
    let (status, table, complaints) = server.run("fsck --deep --repair --yes").await?;
    ensure!(status.success() && table.contains(" 3 objects were rewritten"), "{table}{complaints}");
    let (status, table, complaints) = server.run("fsck --deep").await?;
    ensure!(status.success() && complaints.is_empty(), "{table}{complaints}");
    scratch.done();
    Ok(())
}

/// Runs a command of the binary that must succeed, and returns what it prints.
async fn operate(server: &Ottla, command: &str) -> Result<String> {
    let (status, output, complaints) = server.run_beside(command).await?;
    ensure!(status.success(), "{command}: {output}{complaints}");
    Ok(output)
}

#[tokio::test]
async fn operators_pause_the_compactor_and_do_its_work_themselves() -> Result<()> {
    ottla_tests::isolate!(Light);
    const OBJECTS: usize = 40;
    let scratch = Scratch::new("objects-paused")?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    operate(&server, "merge pause").await?;
    operate(&server, "sweep pause").await?;
    ensure!(operate(&server, "merge status").await?.contains("(paused)"));
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, 1).await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    for at in 0..OBJECTS {
        let request = topic::produce_request(TOPIC, 0, topic::batch(&[at.to_string()], 0, None)?);
        client.call(version::PRODUCE, &request).await?;
    }
    delay(Duration::from_secs(2)).await;
    ensure!(objects(&server)? == OBJECTS, "{} objects", objects(&server)?);

    let plan = operate(&server, "merge plan").await?;
    ensure!(plan.lines().count() == 1 + OBJECTS, "{plan}");
    let merged = operate(&server, "merge run").await?;
    ensure!(merged.starts_with("40 objects were merged into 1, "), "{merged}");
    let stored = operate(&server, &format!("topic describe {TOPIC} --storage -o json")).await?;
    ensure!(stored.contains("\"level\": 1") && stored.contains("\"objects\": 1"), "{stored}");
    // The delay of condemned objects counts from when the leader sees them.
    let due = Instant::now() + SETTLED_WITHIN;
    while operate(&server, "sweep plan").await?.lines().count() < 1 + OBJECTS {
        ensure!(Instant::now() < due, "{}", operate(&server, "sweep status").await?);
        delay(Duration::from_millis(200)).await;
    }
    ensure!(objects(&server)? == 1 + OBJECTS, "the sweep is paused");
    let (status, swept, named) = server.run_beside("sweep run").await?;
    ensure!(status.success() && swept.starts_with("40 condemned objects "), "{swept}{named}");
    // The run of the broker that wrote them.
    let writer = plan.lines().nth(1).and_then(|line| line.split('-').nth(2)).context("no name")?;
    ensure!(named.contains("reason=\"condemned\"") && named.contains(writer), "{named}");
    ensure!(objects(&server)? == 1);
    operate(&server, "merge resume").await?;
    operate(&server, "sweep resume").await?;
    ensure!(!operate(&server, "sweep status").await?.contains("paused"));
    ensure!(topic::read(&bootstrap, TOPIC, 0).await?.end == OBJECTS as i64);

    let cost = format!("cluster cost --admin 127.0.0.1:{}", server.admin_port());
    let cost = operate(&server, &cost).await?;
    for item in ["put", "upload", "storage", &format!("topic {TOPIC}"), "in a month at the rates"] {
        ensure!(cost.contains(item), "no {item}: {cost}");
    }

    server.stop().await?;
    // A list with this node alone says the same as none.
    let store = server.data().join("objects");
    let with_list = format!(" --controllers 1@127.0.0.1:9 --object-store {}", store.display());
    for list in ["", &with_list] {
        let (status, table, complaints) = server.run(&format!("fsck{list}")).await?;
        ensure!(status.success() && table.contains("applied"), "{list}: {table}{complaints}");
    }
    scratch.done();
    Ok(())
}

/// Bytes of the objects in the server's directory. Some vanish meanwhile.
fn stored_bytes(server: &Ottla) -> Result<u64> {
    let mut files = Vec::new();
    files_below(&server.data().join("objects"), &mut files)?;
    Ok(files.iter().filter_map(|file| Some(file.metadata().ok()?.len())).sum())
}

/// Produces until the sum is no longer wanted: with `OTTLA_LONG=1` as fast as one connection can, otherwise so that
/// other tests find room.
async fn produce_steadily(bootstrap: String, sum: Weak<AtomicU64>) -> Result<()> {
    let values = vec!["x".repeat(100_000); 9];
    let request = topic::produce_request(TOPIC, 0, topic::batch(&values, 0, None)?);
    let mut client = RawClient::connect(&bootstrap).await?;
    while let Some(sum) = sum.upgrade() {
        client.call(version::PRODUCE, &request).await?;
        sum.fetch_add(900_000, Ordering::Relaxed);
        delay(Duration::from_millis(short_or(100, 0))).await;
    }
    Ok(())
}

/// With `OTTLA_LONG=1` the settings are the defaults, but for the time that deleted objects stay on purpose. The
/// bucket gets several gigabytes then.
#[tokio::test]
async fn a_short_retention_bounds_the_bucket() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (retention, sweep) = short_or(("12000", "2s"), ("60000", "20s"));
    let scratch = Scratch::new("objects-short-retention")?;
    let server = Ottla::new(&scratch, "ottla")?;
    let server = server.env("OTTLA__SWEEP__CONDEMNED_DELAY", "0ms");
    let mut server = server.env("OTTLA__SWEEP__INTERVAL", sweep);
    server.start().await?;
    let bootstrap = server.bootstrap();
    let configs = [("retention.ms", retention), ("message.timestamp.type", "LogAppendTime")];
    topic::create_with(&bootstrap, TOPIC, 1, &configs).await?;
    let written = Arc::new(AtomicU64::new(0));
    let producer = tokio::spawn(produce_steadily(bootstrap, Arc::downgrade(&written)));
    // Twelve samples make a retention.
    let step = Duration::from_millis(retention.parse()?) / 12;
    let (mut sums, mut worst) = (vec![0], 0.0);
    for sample in 1..=short_or(36, 72) {
        delay(step).await;
        sums.push(written.load(Ordering::Relaxed));
        if sample >= 24 {
            // After a stall of the producer, the bucket still has what was written before.
            let retentions = sums.iter().zip(&sums[12..]).map(|(begin, end)| end - begin);
            let most = retentions.max().unwrap_or_default();
            worst = f64::max(worst, stored_bytes(&server)? as f64 / most as f64);
        }
    }
    let rate = sums[sums.len() - 1] as f64 / (step * sums.len() as u32).as_secs_f64() / 1e6;
    println!("{rate:.0} MB/s; the bucket had at most {worst:.2} times what the retention keeps");
    drop(written);
    producer.await??;
    ensure!(worst <= 1.5, "{worst} times");
    server.stop().await?;
    scratch.done();
    Ok(())
}

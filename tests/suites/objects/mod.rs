//! The life of objects under load: merged, trimmed and swept, while every record that is kept stays as it
//! was (I-ONE).

mod compacted_shapes;
mod index_objects;
mod key_compaction;
mod merges;
mod object_commands;
mod purge;
mod purge_verdicts;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::{Random, delay};
use ottla_format::object::OBJECT_HEADER_BYTES;
use ottla_tests::driver::{Client, Read};
use ottla_tests::history::{self, AttemptOutcome, ProducerKind};
use ottla_tests::killed::{
    PARTITIONS, TOPIC, files_below, read_all, record_objects, until_route_is_used,
};
use ottla_tests::load::{Load, LoadOptions};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::records::Report;
use ottla_tests::topic::{delete_records, log_start};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, kcat, short_or, topic};

const SEED: u64 = 20_261_222;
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
    Ok(record_objects(server)?.len())
}

async fn merged_records_keep_every_byte_while_the_server_is_killed(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-merged")?;
    let mut server = hasty(&scratch)?.on_route(route);
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let random = Random::seeded(SEED);
    let kinds = [ProducerKind::Idempotent; PARTITIONS as usize];
    let load = Load::start_with(&bootstrap, TOPIC, &kinds, SEED, LoadOptions::mixed());
    let mut seen = Vec::new();
    for kill in 0..short_or(3, 16) {
        until_route_is_used(&server, route).await?;
        let wait = Wait::new("a merge", SOON);
        while server.scrape().await?.sum("ottla_merge_objects_total", &[("direction", "read")])
            == 0.0
        {
            wait.pause().await?;
        }
        delay(Duration::from_millis(random.below(1_000))).await;
        server.kill().await?;
        server.start().await?;
        let partition = kill % PARTITIONS;
        seen.push((partition, topic::read(&bootstrap, TOPIC, partition).await?));
    }
    let history = load.stop().await?;

    let wait = Wait::new("the sweep", SOON);
    while objects(&server)? >= UNMERGED_MAX {
        wait.pause().await.context("objects are left")?;
        delay(Duration::from_millis(200)).await;
    }
    let log = read_all(&bootstrap).await?;
    let found = history::anomalies(&history, &log);
    ensure!(found.is_empty(), "{} anomalies, first: {:?}", found.len(), found.first());
    for (partition, before) in seen {
        let now = &log[&partition].bytes;
        ensure!(now.starts_with(&before.bytes), "partition {partition} had other bytes before");
    }
    server.stop().await?;
    let (status, table, complaints) = server.run("fsck").await?;
    ensure!(status.success(), "fsck: {table}{complaints}");
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(merged_records_keep_every_byte_while_the_server_is_killed);

#[tokio::test]
async fn expired_records_leave_the_bucket_and_producers_do_not_notice() -> Result<()> {
    ottla_tests::isolate!(Light);
    const NAME: &str = "expiring";
    let scratch = Scratch::new("objects-expired")?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create_with(&bootstrap, NAME, 4, &[("retention.ms", "1000")]).await?;
    let load = Load::start_with(
        &bootstrap,
        NAME,
        &[ProducerKind::Idempotent; 4],
        SEED,
        LoadOptions::mixed(),
    );
    let mut client = RawClient::connect(&bootstrap).await?;
    until_route_is_used(&server, Route::Object).await?;
    let mut start = 0;
    for _ in 0..short_or(2, 8) {
        let end = topic::end(&mut client, NAME, 0).await?;
        let wait = Wait::new("the expiry of records under load", SOON);
        while start <= end {
            wait.pause().await?;
            let next = log_start(&mut client, NAME, 0).await?;
            ensure!(next >= start, "the log start went back from {start} to {next}");
            start = next;
        }
    }
    let history = load.stop().await?;
    ensure!(
        history.iter().all(|one| matches!(one.outcome, AttemptOutcome::Acknowledged(_))),
        "a producer saw an error"
    );
    let end = topic::end(&mut client, NAME, 0).await?;

    // The clock of an idle cluster moves on every ten seconds.
    let wait = Wait::new("the sweep", SOON);
    while log_start(&mut client, NAME, 0).await? != end || objects(&server)? > 0 {
        wait.pause().await.context("objects are left")?;
        delay(Duration::from_millis(200)).await;
    }
    scratch.done();
    Ok(())
}

async fn deleted_records_are_gone_for_all_readers_and_after_a_restart(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    const OUT_OF_RANGE: i16 = 1;
    const UNKNOWN: i16 = 3;
    const POLICY: i16 = 44;
    let scratch = Scratch::new("objects-deleted")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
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
ottla_tests::on_both_routes!(deleted_records_are_gone_for_all_readers_and_after_a_restart);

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
    let mut server = Ottla::new(&scratch, "ottla")?.objects_only("each batch needs an object");
    server.start().await?;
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
    ensure!(status.success() && ottla_tests::is_only_progress(&complaints), "{table}{complaints}");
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
    let mut server = Ottla::new(&scratch, "ottla")?.objects_only("each batch needs an object");
    server.start().await?;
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
    ensure!(status.success() && ottla_tests::is_only_progress(&complaints), "{table}{complaints}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn operators_pause_the_compactor_and_do_its_work_themselves() -> Result<()> {
    ottla_tests::isolate!(Light);
    const OBJECTS: usize = 40;
    let scratch = Scratch::new("objects-paused")?;
    let mut server = hasty(&scratch)?.objects_only("each batch needs an object");
    server.start().await?;
    server.succeed("merge pause").await?;
    server.succeed("sweep pause").await?;
    ensure!(server.succeed("merge status").await?.contains("(paused)"));
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, 1).await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    for at in 0..OBJECTS {
        let request = topic::produce_request(TOPIC, 0, topic::batch(&[at.to_string()], 0, None)?);
        client.call(version::PRODUCE, &request).await?;
    }
    delay(Duration::from_secs(2)).await;
    ensure!(objects(&server)? == OBJECTS, "{} objects", objects(&server)?);

    let plan = server.succeed("merge plan").await?;
    ensure!(plan.lines().count() == 1 + OBJECTS, "{plan}");
    let merged = server.succeed("merge run").await?;
    ensure!(merged.starts_with("40 objects were merged into 1, "), "{merged}");
    let stored = server.succeed(&format!("topic describe {TOPIC} --storage -o json")).await?;
    ensure!(stored.contains("\"level\": 1") && stored.contains("\"objects\": 1"), "{stored}");
    // The delay of condemned objects counts from when the leader sees them.
    let wait = Wait::new("the sweep", SOON);
    while server.succeed("sweep plan").await?.lines().count() < 1 + OBJECTS {
        wait.pause().await?;
        delay(Duration::from_millis(200)).await;
    }
    ensure!(objects(&server)? == 1 + OBJECTS, "the sweep is paused");
    let (status, swept, named) = server.run_beside("sweep run").await?;
    ensure!(status.success() && swept.starts_with("40 condemned objects "), "{swept}{named}");
    // The run of the broker that wrote them.
    let writer = plan.lines().nth(1).and_then(|line| line.split('-').nth(2)).context("no name")?;
    ensure!(named.contains("reason=\"condemned\"") && named.contains(writer), "{named}");
    ensure!(objects(&server)? == 1);
    server.succeed("merge resume").await?;
    server.succeed("sweep resume").await?;
    ensure!(!server.succeed("sweep status").await?.contains("paused"));
    ensure!(topic::read(&bootstrap, TOPIC, 0).await?.end == OBJECTS as i64);

    let cost = format!("cluster cost --admin 127.0.0.1:{}", server.admin_port());
    let cost = server.succeed(&cost).await?;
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

/// The case `bucket` of `ottla-scale` measures the bound.
#[tokio::test]
async fn a_short_retention_bounds_the_bucket() -> Result<()> {
    ottla_tests::isolate!(Light);
    const BATCH_BYTES: u64 = 100_000;
    let scratch = Scratch::new("objects-short-retention")?;
    // By default, deleted objects stay for ten minutes on purpose.
    let server = Ottla::new(&scratch, "ottla")?.env("OTTLA__SWEEP__CONDEMNED_DELAY", "0ms");
    let mut server = server.env("OTTLA__SWEEP__INTERVAL", "200ms");
    server.start().await?;
    let bootstrap = server.bootstrap();
    let configs = [("retention.ms", "1000"), ("message.timestamp.type", "LogAppendTime")];
    topic::create_with(&bootstrap, TOPIC, 1, &configs).await?;
    let batch = topic::batch(&["x".repeat(BATCH_BYTES as usize)], 0, None)?;
    let request = topic::produce_request(TOPIC, 0, batch);
    let mut written = 0;
    let wait = Wait::new("a bucket with less than half of the written bytes", 2 * SOON);
    while stored_bytes(&server)? >= written / 2 {
        let (error, _) = topic::produce_one(&bootstrap, &request).await?;
        ensure!(error == 0, "error {error}");
        written += BATCH_BYTES;
        wait.pause().await?;
    }
    server.stop().await?;
    scratch.done();
    Ok(())
}

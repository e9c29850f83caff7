//! A purge that leaves deleted bytes names their place, and a missed deadline is a finding.

use ottla_env::Clock;
use ottla_model::{ArchiveLine, Attempt, ClusterId, JobId, JobOutput, LeaseNonce, ObjectName};
use ottla_object_io::keys;
use ottla_test_kit::batch::changed;
use ottla_test_kit::keyed::{self, KeyedRecord};
use ottla_wire::batch::{BATCH_HEADER_BYTES, Compression};
use ottla_wire::compress::compress;
use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::purge::holders;
use super::*;

fn record(key: &str, value: Option<&str>) -> KeyedRecord {
    let time = Clock::system().now().0;
    KeyedRecord { time, key: Some(key.into()), value: value.map(Into::into), headers: Vec::new() }
}

async fn write(server: &Ottla, name: &str, batch: bytes::Bytes) -> Result<()> {
    let request = topic::produce_request(name, 0, batch);
    let (code, _) = topic::produce_one(&server.bootstrap(), &request).await?;
    ensure!(code == 0, "{name}: error {code}");
    Ok(())
}

/// Runs a purge that must be incomplete. Returns the places that it names.
async fn incomplete_purge(server: &Ottla, names: &str) -> Result<String> {
    let (status, output, errors) = server.run_beside(format!("topic purge {names}").trim()).await?;
    ensure!(status.code() == Some(3) && !output.contains("are gone"), "{output}{errors}");
    Ok(errors)
}

fn names_place(errors: &str, place: &str, reason: &str) -> bool {
    errors.lines().any(|line| line.contains(place) && line.contains(reason))
}

/// Puts an object into the bucket. `key` gets the cluster's id.
fn plant(server: &Ottla, key: impl Fn(ClusterId) -> String) -> Result<PathBuf> {
    let objects = server.data().join("objects");
    let mut folders = fs::read_dir(&objects)?.flatten();
    let cluster = folders.find_map(|folder| ClusterId::parse(folder.file_name().to_str()?));
    let file = objects.join(key(cluster.context("no cluster")?));
    fs::create_dir_all(file.parent().context("no folder")?)?;
    fs::write(&file, "secret")?;
    Ok(file)
}

#[tokio::test]
async fn a_purge_names_each_partition_that_keeps_an_erased_value() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-purge-partitions")?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    let bootstrap = server.bootstrap();
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", &bootstrap).set("transactional.id", "writer");
    let producer: BaseProducer = config.set("transaction.timeout.ms", "600000").create()?;
    producer.init_transactions(2 * SOON)?;
    for (name, config) in [
        ("plain", ("min.compaction.lag.ms", "0")),
        ("lagged", ("min.compaction.lag.ms", "86400000")),
        ("unstable", ("min.compaction.lag.ms", "0")),
        ("tail", ("delete.retention.ms", "0")),
    ] {
        topic::create_with(&bootstrap, name, 1, &[("cleanup.policy", "compact"), config]).await?;
        let key = if name == "tail" { "secret key" } else { "key" };
        write(&server, name, keyed::encode(&[record(key, Some(&format!("secret of {name}")))]))
            .await?;
        if name == "unstable" {
            producer.begin_transaction()?;
            let sent = BaseRecord::to(name).key("other").payload("value");
            producer.send(sent).map_err(|(error, _)| error)?;
            producer.flush(SOON)?;
        }
        write(&server, name, keyed::encode(&[record(key, None)])).await?;
    }
    let errors = incomplete_purge(&server, "").await?;
    for (place, reason) in [
        ("lagged/0 at offset 0", "min.compaction.lag.ms"),
        ("unstable/0 at offset 1", "an open transaction holds"),
        ("tail/0 at offset 1", "expired tombstone"),
    ] {
        ensure!(names_place(&errors, place, reason), "{place}: {errors}");
    }
    ensure!(
        !errors.contains("plain/") && holders(&server, "secret of plain")?.is_empty(),
        "{errors}"
    );

    producer.commit_transaction(SOON)?;
    topic::set_config(&bootstrap, Some("lagged"), "min.compaction.lag.ms", "0").await?;
    write(&server, "tail", keyed::encode(&[record("other", Some("value"))])).await?;
    let report = server.succeed("topic purge").await?;
    let left = holders(&server, "secret")?;
    ensure!(
        left.is_empty() && report.contains("3 tombstones keep their keys"),
        "{left:?} {report}"
    );
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn every_purge_names_a_batch_that_cannot_be_rewritten_and_another_line_of_the_archive()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-purge-opaque")?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    topic::create_with(&server.bootstrap(), TOPIC, 1, &[("cleanup.policy", "compact")]).await?;
    let plain = keyed::encode(&[record("key", Some(&"0".repeat(33 << 20)))]);
    let body = compress(Compression::Zstd, None, plain[BATCH_HEADER_BYTES..].to_vec())?;
    let huge = changed(&plain, |bytes| {
        bytes.truncate(BATCH_HEADER_BYTES);
        bytes.extend(body);
        bytes[22] |= Compression::Zstd as u8;
    });
    write(&server, TOPIC, huge).await?;
    write(&server, TOPIC, keyed::encode(&[record("key", None)])).await?;
    incomplete_purge(&server, TOPIC).await?;
    let piece = plant(&server, |cluster| keys::archived_log(cluster, ArchiveLine(7), 1))?;
    let errors = incomplete_purge(&server, TOPIC).await?;
    ensure!(names_place(&errors, "/0 at offset 0", "too large to rewrite"), "{errors}");
    let name = piece.file_name().context("no name")?.to_string_lossy();
    ensure!(names_place(&errors, &name, "metadata archive"), "{errors}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_foreign_object_beyond_the_deadline_is_a_finding_until_it_is_deleted() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-purge-overdue")?;
    let mut server = hasty(&scratch)?.env("OTTLA__MONITORING__INTERVAL", "1s");
    server.start().await?;
    let name = ObjectName::merged(JobId::MERGE, LeaseNonce(7), JobOutput(0), Attempt(0));
    let foreign = plant(&server, |cluster| keys::object(cluster, &name))?;
    let two_days_ago = fs::metadata(&foreign)?.modified()? - Duration::from_secs(2 * 86_400);
    fs::File::options().write(true).open(&foreign)?.set_modified(two_days_ago)?;
    for is_reported in [true, false] {
        let wait = Wait::new("the change of the finding", SOON);
        while let metrics = server.scrape().await?
            && (metrics.sum("ottla_findings", &[("id", "purge_overdue")]) > 0.0) != is_reported
        {
            wait.pause().await?;
        }
        server.succeed("sweep run --foreign --yes").await?;
    }
    ensure!(!foreign.exists());
    scratch.done();
    Ok(())
}

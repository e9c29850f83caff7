//! Kafka Streams: a count by key, with a repartition topic and a store that is restored from its changelog.
//! With `OTTLA_TESTS_AGAINST=kafka` the same program runs against Apache Kafka.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, ensure};
use ottla_tests::process::Process;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::server::Server;
use ottla_tests::{Scratch, jvm, topic};
use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::{WITHIN, compact, until};

const PARTITIONS: i32 = 2;
/// Records of one round.
const RECORDS: u64 = 20_000;
/// The topic between the choice of the key and the count.
const REPARTITION: &str = "count-by-word-repartition";
const CHANGELOG: &str = "count-store-changelog";

/// How often each word came.
type Counts = BTreeMap<String, u64>;

#[tokio::test]
async fn streams_count_and_restore_their_state() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java");
    let scratch = Scratch::new("ecosystem-streams")?;
    let server = Server::start(&scratch).await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, "words", PARTITIONS).await?;
    topic::create(&bootstrap, "counts", PARTITIONS).await?;
    let mut wanted = Counts::new();

    let program = start(&scratch, &bootstrap)?;
    for _ in 0..2 {
        produce(&bootstrap, &mut wanted).await?;
        until(async || counts(&bootstrap).await, |counts| *counts == wanted).await?;
    }
    until_purged(&bootstrap).await?;
    stop(program).await?;

    if let Server::Ottla(node) = &server {
        compact(node, CHANGELOG, PARTITIONS).await?;
    }
    fs::remove_dir_all(scratch.path().join("state"))?;
    let program = start(&scratch, &bootstrap)?;
    produce(&bootstrap, &mut wanted).await?;
    until(async || counts(&bootstrap).await, |counts| *counts == wanted).await?;
    let restored = program.output();
    ensure!(restored.contains(&format!(" from {CHANGELOG}-1")), "not restored: {restored}");
    stop(program).await?;
    scratch.done();
    Ok(())
}

/// Starts `tests/clients/java/Count.java`.
fn start(scratch: &Scratch, bootstrap: &str) -> Result<Process> {
    let mut command = jvm::command("java/jars")?;
    command.args(["-Xmx256m", "Count", bootstrap]).arg(scratch.path().join("state"));
    Process::start("streams", command, &scratch.path().join("streams.log"))
}

async fn stop(mut program: Process) -> Result<()> {
    program.signal("TERM").await?;
    program.wait(WITHIN).await?;
    Ok(())
}

/// Writes one round of words, some of them more often than others, and counts them.
async fn produce(bootstrap: &str, counts: &mut Counts) -> Result<()> {
    let words: Vec<String> = (0..RECORDS).map(|at| format!("word-{}", at * at % 997)).collect();
    for word in &words {
        *counts.entry(word.clone()).or_default() += 1;
    }
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("enable.idempotence", "true");
    let producer: BaseProducer = config.create()?;
    ottla_env::spawn_blocking(move || {
        for word in &words {
            let record = BaseRecord::<(), String>::to("words").payload(word);
            producer.send(record).map_err(|(error, _)| error)?;
        }
        Ok(producer.flush(WITHIN)?)
    })
    .await?
}

/// The last count of each word.
async fn counts(bootstrap: &str) -> Result<Counts> {
    let mut counts = Counts::new();
    for partition in 0..PARTITIONS {
        for (_, _, change) in topic::read(bootstrap, "counts", partition).await?.records {
            let (word, count) = change.split_once('=').context("no count")?;
            counts.insert(word.to_owned(), count.parse()?);
        }
    }
    Ok(counts)
}

/// Waits until Streams has deleted what it has counted from the topic in between.
async fn until_purged(bootstrap: &str) -> Result<()> {
    for partition in 0..PARTITIONS {
        let left = async || {
            let mut client = RawClient::connect(bootstrap).await?;
            let end = topic::end(&mut client, REPARTITION, partition).await?;
            let request = topic::fetch_request(REPARTITION, partition, end);
            let response = client.call(version::FETCH, &request).await?;
            Ok(end - response.responses[0].partitions[0].log_start_offset)
        };
        until(left, |left| *left == 0).await?;
    }
    Ok(())
}

//! MirrorMaker 2 from one node to another, and from Apache Kafka: topics with their configs, records, and the offsets
//! of groups.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::kafka::Kafka;
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::ottla::Ottla;
use ottla_tests::process::Process;
use ottla_tests::raw::RawClient;
use ottla_tests::{Scratch, jvm, topic};

use super::until;

const PARTITIONS: u64 = 2;
/// Records of one round.
const RECORDS: u64 = 2_000;

/// Besides the clusters and the directions, only what makes it faster: a test has no time for the default intervals.
/// Copies from Kafka keep their names, as docs/compatibility.md says for those who leave Kafka. Nothing is written
/// there.
const SETTINGS: &str = "\
    clusters=east, kafka, west\n\
    east->west.enabled=true\n\
    kafka->west.enabled=true\n\
    kafka->west.offset-syncs.topic.location=target\n\
    kafka->west.replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy\n\
    east->kafka.emit.heartbeats.enabled=false\n\
    west->kafka.emit.heartbeats.enabled=false\n\
    kafka->east.emit.heartbeats.enabled=false\n\
    west->east.emit.heartbeats.enabled=false\n\
    topics=orders\n\
    sync.group.offsets.enabled=true\n\
    refresh.topics.interval.seconds=1\n\
    refresh.groups.interval.seconds=1\n\
    sync.topic.configs.interval.seconds=1\n\
    sync.group.offsets.interval.seconds=1\n\
    emit.checkpoints.interval.seconds=1\n\
    east->west.offset.flush.interval.ms=500\n\
    east->west.plugin.discovery=service_load\n\
    kafka->west.offset.flush.interval.ms=500\n\
    kafka->west.plugin.discovery=service_load\n";

#[tokio::test]
#[ignore = "make test-long"]
async fn mirror_maker_copies_topics_and_groups() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("ecosystem-mirror-maker")?;
    let kafka = Kafka::start_new(&scratch).await?;
    let mut nodes = [Ottla::new(&scratch, "east")?, Ottla::new(&scratch, "west")?];
    for node in &mut nodes {
        node.start().await?;
    }
    let [east, west] = nodes.each_ref().map(Ottla::bootstrap);
    let sources = [("east", east), ("kafka", kafka.bootstrap())];
    for (name, source) in &sources {
        let configs = [("retention.ms", "-1"), ("max.message.bytes", "2000000")];
        topic::create_with(source, "orders", PARTITIONS as i32, &configs).await?;
        Client::Rdkafka.produce(&write(source, 1)).await?;
        Client::Rdkafka.group(&read(source, "orders"), &group_of(name)).await?;
    }
    let mirror_maker = start(&scratch, &sources, &west)?;
    for (name, source) in &sources {
        is_copied(name, source, &west).await.with_context(|| format!("from {name}"))?;
    }
    // It writes into both nodes, and those into the folder.
    drop((mirror_maker, nodes));
    scratch.done();
    Ok(())
}

/// The group that reads the topic of a source, and continues with the copy.
fn group_of(source: &str) -> String {
    format!("readers-{source}")
}

/// The name in the west of the topic of a source.
fn copy_of(source: &str) -> String {
    if source == "kafka" { "orders".to_owned() } else { format!("{source}.orders") }
}

/// The topic of a source is in the west, with its records, and follows it.
async fn is_copied(name: &str, source: &str, west: &str) -> Result<()> {
    let copy = copy_of(name);
    until(async || copied(west, &copy).await, |records| *records == RECORDS as i64).await?;
    let report = Client::Rdkafka.consume(&read(west, &copy)).await?;
    ensure!(report == write(source, 1).report(), "other records: {report:?}");

    follows_changes(name, source, west).await?;
    Client::Rdkafka.produce(&write(source, 2)).await?;
    let report = Client::Rdkafka.group(&read(west, &copy), &group_of(name)).await?;
    let second = BTreeMap::from([(0, (1_000, 2_000)), (1, (1_000, 2_000))]);
    ensure!(report.ranges == second, "the group begins elsewhere: {report:?}");
    Ok(())
}

fn write(bootstrap: &str, seed: u64) -> Write<'_> {
    Write {
        bootstrap,
        topic: "orders",
        partitions: PARTITIONS,
        count: RECORDS,
        seed,
        codec: "zstd",
        idempotent: true,
        pause: Duration::ZERO,
    }
}

fn read<'a>(bootstrap: &'a str, topic: &'a str) -> Read<'a> {
    Read { bootstrap, topic, partitions: PARTITIONS, count: RECORDS }
}

fn start(scratch: &Scratch, sources: &[(&str, String)], west: &str) -> Result<Process> {
    let settings = scratch.path().join("mirror-maker.properties");
    let mut clusters = format!("west.bootstrap.servers={west}\n");
    for (name, source) in sources {
        clusters.push_str(&format!("{name}.bootstrap.servers={source}\n"));
    }
    fs::write(&settings, format!("{SETTINGS}{clusters}"))?;
    let mut command = jvm::command("kafka/connect")?;
    command.args(["-Xmx256m", "-Dlog4j2.level=WARN"]);
    command.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(settings);
    Process::start("mirror-maker", command, &scratch.path().join("mirror-maker.log"))
}

/// The number of records in a copy.
async fn copied(bootstrap: &str, copy: &str) -> Result<i64> {
    let mut client = RawClient::connect(bootstrap).await?;
    let mut records = 0;
    for partition in 0..PARTITIONS as i32 {
        records += topic::end(&mut client, copy, partition).await?;
    }
    Ok(records)
}

/// A topic that changes in the source changes in the west, and so do the offsets of the group.
async fn follows_changes(name: &str, source: &str, west: &str) -> Result<()> {
    let (mut source, mut west) = (KafkaTools::start(source)?, KafkaTools::start(west)?);
    let (group, copy) = (group_of(name), copy_of(name));
    let topic = format!("--describe --topic {copy}");
    west.expect("topics", &topic, &["PartitionCount: 2", "max.message.bytes=2000000"]).await?;
    source.expect("topics", "--alter --topic orders --partitions 3", &[]).await?;
    let alter = "--entity-type topics --entity-name orders --alter --add-config";
    source.expect("configs", &format!("{alter} max.message.bytes=3000000"), &[]).await?;
    let altered = ["PartitionCount: 3", "max.message.bytes=3000000"];
    until(async || west.expect("topics", &topic, &altered).await, |()| true).await?;

    let offset = |partition| format!("{group} {copy} {partition} 1000 1000 0");
    let (first, second) = (offset(0), offset(1));
    let describe = format!("--describe --group {group}");
    let offsets = [first.as_str(), second.as_str()];
    until(async || west.expect("consumer-groups", &describe, &offsets).await, |()| true).await?;
    Ok(())
}

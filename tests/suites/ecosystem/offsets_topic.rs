//! Tools that use `__consumer_offsets`: kcat, and Kafka's own.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::spawn_blocking;
use ottla_tests::driver::{Client, WITHIN, Write};
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::ottla::Ottla;
use ottla_tests::process::run;
use ottla_tests::wait::{SOON, within};
use ottla_tests::{Scratch, kcat, topic};
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};

use super::until;

const RECORDS: u64 = 100;
const TOPIC: &str = "--topic __consumer_offsets";
/// The option for a formatter, up to the name of its class.
const FORMATTER: &str = "--formatter org.apache.kafka.tools.consumer";

/// Commits offsets of the group `readers` in the two partitions of `orders`.
async fn commit(bootstrap: &str, offsets: [i64; 2]) -> Result<()> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("group.id", "readers");
    let consumer: BaseConsumer = config.create()?;
    let commit = spawn_blocking(move || {
        let mut committed = TopicPartitionList::new();
        for (partition, offset) in (0..).zip(offsets) {
            committed.add_partition_offset("orders", partition, Offset::Offset(offset))?;
        }
        consumer.commit(&committed, CommitMode::Sync)
    });
    within("the commit", SOON, commit).await???;
    Ok(())
}

/// The records of the topic as kcat decodes them: partition of the topic, key and value.
async fn read_with_kcat(bootstrap: &str) -> Result<Vec<String>> {
    let mut command = kcat::command()?;
    command.args([
        "-C",
        "-q",
        "-b",
        bootstrap,
        "-t",
        "__consumer_offsets",
        "-o",
        "beginning",
        "-e",
    ]);
    // Version, "readers" and "orders" with their lengths, partition; version, offset, metadata, two times.
    let key = format!("key=>hh{}h{}i$", "c".repeat("readers".len()), "c".repeat("orders".len()));
    command.args(["-s", &key, "-s", "value=>hqhqq$", "-f", r"%p %k %s\n"]);
    Ok(run(command, WITHIN).await?.lines().map(str::to_owned).collect())
}

/// Whether the last records are those of the group `readers` with its two offsets. The time of the commit follows.
/// Older commits may stand before them, as in any compacted topic.
fn end_with(records: &[String], offsets: [i64; 2]) -> bool {
    // The group's id has hash code 1080410128 in Java.
    let begin = |index| format!("28 17readers6orders{index} 1{}0", offsets[index]);
    let last = &records[records.len().saturating_sub(2)..];
    last.len() == 2 && (0..2).all(|index| last[index].starts_with(&begin(index)))
}

#[tokio::test]
async fn tools_find_committed_offsets_in_their_topic() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "java", "kafka");
    let scratch = Scratch::new("ecosystem-offsets")?;
    let server = Ottla::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, "orders", 2).await?;
    let write = Write {
        bootstrap: &bootstrap,
        topic: "orders",
        partitions: 2,
        count: RECORDS,
        seed: 1,
        codec: "none",
        idempotent: true,
        pause: Duration::ZERO,
    };
    Client::Rdkafka.produce(&write).await?;
    for offsets in [[30, 40], [50, 45]] {
        commit(&bootstrap, offsets).await?;
        until(async || read_with_kcat(&bootstrap).await, |records| end_with(records, offsets))
            .await?;
    }

    let mut tools = KafkaTools::start(&bootstrap)?;
    // A random group id could fall into a partition whose records are counted.
    let decoded = "--topic __consumer_offsets --group decoders --from-beginning --max-messages 2 \
                   --formatter org.apache.kafka.tools.consumer.OffsetsMessageFormatter";
    let shown = [r#""group":"readers","topic":"orders","partition":0"#, r#""offset":50"#];
    tools.expect("console-consumer", decoded, &shown).await?;
    // A subscription by pattern leaves internal topics out.
    let all = "--include .* --group patterns --from-beginning --max-messages 100";
    let consumed = tools.run("console-consumer", all).await?.text;
    ensure!(consumed.contains("Processed a total of 100 messages"), "{consumed}");
    let assigned = tools.output("consumer-groups", "--describe --group patterns").await?;
    ensure!(assigned.contains("orders") && !assigned.contains("__consumer_offsets"), "{assigned}");
    follow_as_a_group(&mut tools).await?;
    see_a_deletion(&mut tools).await?;
    administer(&mut tools, &scratch).await?;
    scratch.done();
    Ok(())
}

/// A group reads the topic and commits in it. Its own metadata is among the records.
async fn follow_as_a_group(tools: &mut KafkaTools) -> Result<()> {
    let follow = format!(
        "{TOPIC} --group watchers --from-beginning --max-messages 1 {FORMATTER}.OffsetsMessageFormatter"
    );
    tools.output("console-consumer", &follow).await?;
    let lags = tools.output("consumer-groups", "--describe --group watchers").await?;
    let commits = lags.matches("__consumer_offsets").count();
    ensure!(commits > 0, "{lags}");
    // The partition of the group's id has its commits and its metadata.
    let all = format!("--partition 17 --offset earliest --max-messages {}", commits + 1);
    let metadata = format!("{TOPIC} {all} {FORMATTER}.GroupMetadataMessageFormatter");
    let shown = [r#""group":"watchers""#, r#""protocolType":"consumer""#];
    tools.expect("console-consumer", &metadata, &shown).await
}

/// The deletion of `readers` appends three tombstones behind the end of its partition.
async fn see_a_deletion(tools: &mut KafkaTools) -> Result<()> {
    let before = offset_at(tools, "latest").await?;
    ensure!(offset_at(tools, "1").await? == before - 2, "the first record is not found by time");
    tools.expect("consumer-groups", "--delete --group readers", &["successful"]).await?;
    ensure!(offset_at(tools, "latest").await? > before, "the end has not moved on");
    let behind = format!("{TOPIC} --partition 28 --offset {before} --max-messages 3 {FORMATTER}");
    let offsets = [0, 1].map(|index| format!(r#""partition":{index}}}}},"value":null"#));
    let formatted = format!("{behind}.OffsetsMessageFormatter");
    tools.expect("console-consumer", &formatted, &[&offsets[0], &offsets[1]]).await?;
    let formatted = format!("{behind}.GroupMetadataMessageFormatter");
    tools.expect("console-consumer", &formatted, &[r#""group":"readers"}},"value":null"#]).await
}

/// An offset of the partition with the group `readers`.
async fn offset_at(tools: &mut KafkaTools, time: &str) -> Result<i64> {
    let found =
        tools.output("get-offsets", &format!("{TOPIC} --partitions 28 --time {time}")).await?;
    let offset = found.trim().rsplit(':').next().unwrap_or_default();
    offset.parse().with_context(|| format!("at {time}: {found}"))
}

/// Scripts that go through all topics meet this one, too.
async fn administer(tools: &mut KafkaTools, scratch: &Scratch) -> Result<()> {
    tools.output("configs", &format!("{TOPIC} --alter --add-config segment.ms=3600000")).await?;
    let configs = ["cleanup.policy=compact", "segment.ms=3600000"];
    tools.expect("configs", &format!("{TOPIC} --describe"), &configs).await?;
    let plan = scratch.path().join("plan.json");
    let moves = r#"{"topic":"__consumer_offsets","partition":7,"replicas":[1]}"#;
    std::fs::write(&plan, format!(r#"{{"version":1,"partitions":[{moves}]}}"#))?;
    let plan = format!("--reassignment-json-file {}", plan.display());
    tools.output("reassign-partitions", &format!("--execute {plan}")).await?;
    tools.expect("reassign-partitions", &format!("--verify {plan}"), &["is completed"]).await?;
    let sizes = "--describe --topic-list __consumer_offsets";
    tools.expect("log-dirs", sizes, &["__consumer_offsets-49"]).await
}

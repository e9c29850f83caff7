//! A link beside MirrorMaker 2. Each copies from the same Apache Kafka into a fresh node; MirrorMaker is the side `Kafka`.
//!
//! MirrorMaker has the settings of `docs/migrating.md`, with the source's codec. Its JVM is measured after its start and the
//! first quarter of the backlog. The link is measured from its creation.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest};
use ottla_benches::produce::{Load, PARTITIONS, RECORD_BYTES, Values};
use ottla_env::{Clock, delay};
use ottla_tests::kafka::Kafka;
use ottla_tests::ottla::Ottla;
use ottla_tests::paced::Latencies;
use ottla_tests::process::Process;
use ottla_tests::raw::{RawClient, topic_name, version};
use ottla_tests::wait::{Wait, within};
use ottla_tests::{Scratch, root, tool, topic};
use tokio::process::Command;
use tokio::task::block_in_place;
use tokio::time::Instant;

use crate::Bench;
use crate::side::{Side, Timed};
use crate::targets::link::{COPY, COPY_BESIDE_JVM, LAG, WIDE_MEMORY};

const CODEC: &str = "zstd";
const BACKLOG: &str = "backlog";
const COPY_TIME_MAX: Duration = Duration::from_secs(180);

/// The steady load: batches of 20 KiB for 15 seconds.
const STEADY_BATCHES: u32 = 1_500;
const STEADY_PERIOD: Duration = Duration::from_millis(10);
const STEADY_BATCH_RECORDS: usize = 20;

/// Kafka creates fewer than 10,000 partitions in one request.
const WIDE_TOPICS: usize = 10;
const WIDE_PARTITIONS: i32 = 1_000;
/// The records of each of those topics: 400 MB in all, which fill the link's buffers.
const WIDE_RECORDS: u64 = 40_000;

/// A fresh node, and the copy into it.
struct CopyTarget {
    node: Ottla,
    mirror_maker: Option<Process>,
    scratch: Scratch,
}

/// The state of a copy at one time.
#[derive(Clone, Copy)]
struct CopiedSoFar {
    time: Instant,
    records: u64,
    node_cpu_seconds: f64,
    jvm_cpu_seconds: f64,
}

pub async fn run(bench: &mut Bench) -> Result<()> {
    let scratch = Scratch::new("bench-link-source")?;
    let kafka = Kafka::start_with(&scratch, "").await?;
    let source = &kafka.bootstrap();
    let settings = [("linger.ms", "100"), ("compression.type", CODEC)];
    let load =
        Load { values: Values::Text, settings: &settings, ..Load::of(BACKLOG, bench.records) };
    topic::create(source, BACKLOG, PARTITIONS).await?;
    block_in_place(|| load.run(source))?;
    let bytes = backlog_bytes(&scratch)?;
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("link, run {run} of {}", bench.runs);
            Box::pin(measure_copy(bench, side, source, bytes)).await?;
        }
    }
    // Last, because so many partitions slow the source down.
    let wide = fill_wide_topics(source).await?;
    for side in bench.binaries_in(1) {
        let mut target = CopyTarget::start(side).await?;
        target.copy(side, source, "wide-.*").await?;
        for name in &wide {
            target.until_copied(name, WIDE_PARTITIONS, WIDE_RECORDS).await?;
        }
        let peak = target.node.process()?.peak_resident_bytes()?;
        bench.report.add(WIDE_MEMORY, side, peak as f64 / f64::from(1 << 20));
        target.end();
    }
    drop(kafka);
    scratch.done();
    Ok(())
}

/// Measures the copy of the backlog, which has so many bytes, and then the lag.
async fn measure_copy(bench: &mut Bench, side: Side, source: &str, bytes: u64) -> Result<()> {
    let steady = &format!("steady-{}", Clock::system().now().0);
    topic::create(source, steady, 1).await?;
    let records = copied_records(source, BACKLOG, PARTITIONS).await?;
    let mut target = CopyTarget::start(side).await?;
    let mut first = target.progress(0)?;
    target.copy(side, source, &format!("{BACKLOG}|{steady}")).await?;
    if side == Side::Kafka {
        first = target.until_copied(BACKLOG, PARTITIONS, records / 4).await?;
    }
    let last = target.until_copied(BACKLOG, PARTITIONS, records).await?;
    let bytes = bytes * (last.records - first.records) / records;
    let node = last.node_cpu_seconds - first.node_cpu_seconds;
    let jvm = last.jvm_cpu_seconds - first.jvm_cpu_seconds;
    let timed = Timed { seconds: (last.time - first.time).as_secs_f64(), cpu_seconds: node + jvm };
    bench.add_throughput(COPY, side, bytes, &timed);
    let copier = if side == Side::Kafka { jvm } else { node };
    bench.report.add(COPY_BESIDE_JVM, side, bytes as f64 / 1e6 / copier);

    target.until_copied(steady, 1, 0).await?;
    let mirror = &target.node.bootstrap();
    let both = async { tokio::try_join!(write_steadily(source, steady), follow(mirror, steady)) };
    let (acknowledged, readable) = within("the steady load", COPY_TIME_MAX, both).await??;
    let mut lags = Latencies::default();
    for (acknowledged, readable) in acknowledged.into_iter().zip(readable) {
        lags.push(readable.saturating_duration_since(acknowledged));
    }
    bench.add_latencies(LAG, side, &lags);
    target.end();
    Ok(())
}

impl CopyTarget {
    async fn start(side: Side) -> Result<Self> {
        let scratch = Scratch::new("bench-link-target")?;
        let mut node = if side == Side::Kafka { Side::Ottla } else { side }.node(&scratch)?;
        node.start().await?;
        Ok(Self { node, mirror_maker: None, scratch })
    }

    /// Begins to copy the topics of a pattern.
    async fn copy(&mut self, side: Side, source: &str, topics: &str) -> Result<()> {
        if side != Side::Kafka {
            self.node.ask(&format!("link create bench --source {source} --topic {topics}")).await?;
            return Ok(());
        }
        let page = fs::read_to_string(root().join("docs/migrating.md"))?;
        let block = page.split("```properties\n").nth(1).and_then(|rest| rest.split("```").next());
        let recommended = block
            .context("the page has no settings of MirrorMaker")?
            .replace("kafka-1:9092", source)
            .replace("ottla-1:9092", &self.node.bootstrap());
        let own =
            format!("kafka->ottla.topics={topics}\nottla.producer.compression.type={CODEC}\n");
        let settings = self.scratch.path().join("mirror.properties");
        fs::write(&settings, recommended + &own)?;
        let mut command = Command::new("java");
        command.args(["-Xmx1G", "-XX:+UseG1GC", "-Dlog4j2.level=WARN", "-cp"]);
        command.arg(format!("{}/*", tool("kafka/connect")?.display()));
        command.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(settings);
        let log = self.scratch.path().join("mirror-maker.log");
        self.mirror_maker = Some(Process::start("mirror-maker", command, &log)?);
        Ok(())
    }

    fn progress(&mut self, records: u64) -> Result<CopiedSoFar> {
        Ok(CopiedSoFar {
            time: Instant::now(),
            records,
            node_cpu_seconds: self.node.process()?.cpu_seconds()?,
            jvm_cpu_seconds: self.mirror_maker.as_ref().map_or(Ok(0.0), Process::cpu_seconds)?,
        })
    }

    /// Waits until a topic exists, with at least so many records.
    async fn until_copied(
        &mut self,
        topic: &str,
        partitions: i32,
        records: u64,
    ) -> Result<CopiedSoFar> {
        let wait = Wait::new("the copy of a backlog", COPY_TIME_MAX);
        loop {
            match copied_records(&self.node.bootstrap(), topic, partitions).await {
                Ok(copied) if copied >= records => return self.progress(copied),
                other => wait.pause().await.with_context(|| format!("{topic} has {other:?}"))?,
            }
        }
    }

    fn end(self) {
        drop((self.mirror_maker, self.node));
        self.scratch.done();
    }
}

/// The sum of a topic's log ends. Fails while a partition does not exist.
async fn copied_records(bootstrap: &str, topic: &str, partitions: i32) -> Result<u64> {
    /// Kafka's number for the latest offset.
    const LATEST: i64 = -1;
    let partition =
        |index| ListOffsetsPartition::default().with_partition_index(index).with_timestamp(LATEST);
    let asked = ListOffsetsTopic::default()
        .with_name(topic_name(topic))
        .with_partitions((0..partitions).map(partition).collect());
    let request =
        ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![asked]);
    let response =
        RawClient::connect(bootstrap).await?.call(version::LIST_OFFSETS, &request).await?;
    let ends = response.topics.iter().flat_map(|topic| &topic.partitions);
    ensure!(ends.clone().all(|end| end.error_code == 0), "a partition has an error");
    Ok(ends.map(|end| end.offset.unsigned_abs()).sum())
}

/// The size of the backlog's segments in Kafka's data folder.
fn backlog_bytes(scratch: &Scratch) -> Result<u64> {
    let mut bytes = 0;
    for partition in 0..PARTITIONS {
        for file in
            fs::read_dir(scratch.path().join(format!("kafka-data-1/{BACKLOG}-{partition}")))?
        {
            let file = file?;
            if file.path().extension().is_some_and(|extension| extension == "log") {
                bytes += file.metadata()?.len();
            }
        }
    }
    Ok(bytes)
}

/// Returns their names.
async fn fill_wide_topics(source: &str) -> Result<Vec<String>> {
    let names: Vec<String> = (0..WIDE_TOPICS).map(|number| format!("wide-{number}")).collect();
    for name in &names {
        topic::create(source, name, WIDE_PARTITIONS).await?;
        let load = Load {
            partitions: WIDE_PARTITIONS,
            producers: 1,
            settings: &[("linger.ms", "200")],
            ..Load::of(name, WIDE_RECORDS)
        };
        block_in_place(|| load.run(source))?;
    }
    Ok(names)
}

/// Returns the time of each batch's acknowledgement.
async fn write_steadily(source: &str, name: &str) -> Result<Vec<Instant>> {
    let values = vec!["x".repeat(RECORD_BYTES); STEADY_BATCH_RECORDS];
    let mut client = RawClient::connect(source).await?;
    let mut acknowledged = Vec::new();
    let begin = Instant::now();
    for number in 0..STEADY_BATCHES {
        delay((begin + STEADY_PERIOD * number).saturating_duration_since(Instant::now())).await;
        let batch = topic::batch(&values, Clock::system().now().0, None)?;
        let response =
            client.call(version::PRODUCE, &topic::produce_request(name, 0, batch)).await?;
        let result = &response.responses[0].partition_responses[0];
        ensure!(result.error_code == 0, "{result:?}");
        acknowledged.push(Instant::now());
    }
    Ok(acknowledged)
}

/// Returns the time at which a fetch first shows each batch below its high watermark.
async fn follow(mirror: &str, name: &str) -> Result<Vec<Instant>> {
    let mut client = RawClient::connect(mirror).await?;
    let mut readable = Vec::new();
    let mut offset = 0;
    while readable.len() < STEADY_BATCHES as usize {
        let request = topic::fetch_request(name, 0, offset).with_min_bytes(1).with_max_wait_ms(500);
        let response = client.call(version::FETCH, &request).await?;
        let part = &response.responses[0].partitions[0];
        ensure!(part.error_code == 0, "fetch of {name}: error {}", part.error_code);
        offset = part.high_watermark;
        readable.resize(offset as usize / STEADY_BATCH_RECORDS, Instant::now());
    }
    Ok(readable)
}

//! The move of `docs/migrating.md`, with the commands of the page, from an Apache Kafka that applications use meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ottla_env::{Clock, delay};
use ottla_tests::connect::ConnectWorker;
use ottla_tests::kafka::Kafka;
use ottla_tests::ottla::Ottla;
use ottla_tests::process::{self, Process};
use ottla_tests::raw::RawClient;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, jvm, topic};
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::json;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::task::JoinSet;

use super::traffic::{self, numbered};
use super::{link, until_status};
use crate::ecosystem::migration::{blocks, shell};

/// The name of the link in the page.
const LINK: &str = "kafka";
const DAY_MS: i64 = 86_400_000;
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
/// The records of each codec.
const PER_CODEC: usize = 50;
/// The first offset of `orders`, in the middle of a batch.
const LOG_START: usize = 7;
const GROUP_OFFSET: i64 = 123;
/// The keys of `table`.
const KEYS: usize = 100;
const FEED_PAUSE: Duration = Duration::from_millis(10);
/// The time in which applications recover from a kill of Kafka, at most.
const RECOVERY: Duration = Duration::from_secs(180);

/// A retention of 90 days. The others only save time.
const KAFKA: &str = "\
    log.retention.hours=2160\n\
    log.initial.task.delay.ms=0\n\
    log.flush.start.offset.checkpoint.interval.ms=500\n\
    log.cleaner.backoff.ms=200\n\
    broker.session.timeout.ms=6000\n\
    broker.heartbeat.interval.ms=500\n\
    group.initial.rebalance.delay.ms=0\n\
    offsets.topic.num.partitions=1\n\
    transaction.state.log.num.partitions=1\n";

/// Both clusters of a move.
struct ClusterMove {
    kafka: Kafka,
    ottla: Ottla,
    /// The committed values of `orders`.
    orders: Vec<String>,
    scratch: Scratch,
}

/// A producer that keeps writing a number to `events`, and its word to `words`.
struct LiveFeed {
    stop: oneshot::Sender<()>,
    task: JoinSet<Result<usize>>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn a_live_kafka_moves_with_its_offsets_through_kills() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let mut both = ClusterMove::start("links-moving").await?;
    let feed = LiveFeed::start(&both.kafka.bootstrap(), 0)?;
    both.begin_copy().await?;
    both.kill_both().await?;
    let events = feed.stop().await?;
    both.switch(events).await?;
    both.check_clients().await?;
    both.end();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn streams_and_connect_continue_exactly_after_a_move_through_a_restore() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let mut both = ClusterMove::start("links-applications").await?;
    let kafka = &both.kafka.bootstrap();
    let ottla = &both.ottla.bootstrap();
    let sink = &both.scratch.path().join("sink.txt");
    topic::create_with(kafka, "counts", 1, &[]).await?;
    let feed = LiveFeed::start(kafka, 0)?;
    let mut streams = start_streams(&both.scratch, kafka)?;
    let mut connect = ConnectWorker::spawn_alone(&both.scratch, kafka)?;
    connect.until_ready().await?;
    let connector =
        json!({"connector.class": "FileStreamSinkConnector", "topics": "events", "file": sink});
    connect.call("PUT", "/connectors/sink/config", &connector).await?;
    until_processed(kafka, sink, 1).await?;

    both.begin_copy().await?;
    both.kill_both().await?;
    both.ottla.kill().await?;
    fs::remove_dir_all(both.ottla.data().join("controller"))?;
    both.ottla.succeed("controller restore").await?;
    both.ottla.start().await?;
    until_processed(kafka, sink, traffic::read(kafka, "events")?.len()).await?;

    // The feed stops last, so both applications leave a backlog.
    streams.signal("TERM").await?;
    streams.wait(RECOVERY).await?;
    connect.stop().await?;
    let events = feed.stop().await?;
    let sunk_before: BTreeSet<String> = lines(sink).into_iter().collect();
    ensure!(sunk_before.len() < events && counts(kafka)?.values().sum::<usize>() < events);
    both.switch(events).await?;
    traffic::same_values(kafka, ottla, "counts")?;
    both.check_clients().await?;

    fs::remove_file(sink)?;
    let feed = LiveFeed::start(ottla, events)?;
    let streams = start_streams(&both.scratch, ottla)?;
    let mut connect = ConnectWorker::spawn_alone(&both.scratch, ottla)?;
    connect.until_ready().await?;
    let events = feed.stop().await?;
    until_processed(ottla, sink, events).await?;
    let mut unsunk = numbered("event", 0..events);
    unsunk.retain(|event| !sunk_before.contains(event));
    ensure!(lines(sink) == unsunk, "the sink has skipped or repeated records");
    let mut words = BTreeMap::new();
    (0..events).for_each(|number| *words.entry(word(number)).or_default() += 1);
    assert_eq!(counts(ottla)?, words);
    drop((streams, connect));
    both.end();
    Ok(())
}

impl ClusterMove {
    /// Starts both, and gives Kafka a history.
    async fn start(test: &str) -> Result<Self> {
        let scratch = Scratch::new(test)?;
        let (kafka, ottla) = tokio::try_join!(
            Kafka::start_short_lived(&scratch, &[], KAFKA),
            Ottla::start_new(&scratch)
        )?;
        let source = &kafka.bootstrap();
        for name in ["orders", "events", "words"] {
            topic::create_with(source, name, 1, &[]).await?;
        }
        let mut orders = write_each_codec(source)?;
        let mut client = RawClient::connect(source).await?;
        let deleted = topic::delete_records(&mut client, "orders", LOG_START as i64).await?;
        assert_eq!(deleted, (LOG_START as i64, 0));
        orders.drain(..LOG_START);
        traffic::commit(source, "orders", GROUP_OFFSET)?;
        fill_table(source).await?;
        // A killed Kafka returns to the log start of its last checkpoint.
        let checkpoint = scratch.path().join("kafka-data-1/log-start-offset-checkpoint");
        let wait = Wait::new("Kafka's checkpoint of the log start", SOON);
        while !lines(&checkpoint).contains(&format!("orders 0 {LOG_START}")) {
            wait.pause().await?;
        }
        Ok(Self { kafka, ottla, orders, scratch })
    }

    /// Runs one of the page's first two blocks of commands.
    async fn run_block(&self, number: usize) -> Result<String> {
        let blocks = blocks("sh", &self.kafka.bootstrap(), &self.ottla.bootstrap())?;
        let admin = format!("127.0.0.1:{}", self.ottla.admin_port());
        shell(self.scratch.path(), &blocks[number].replace("ottla-1:9094", &admin)).await
    }

    async fn begin_copy(&self) -> Result<()> {
        self.run_block(0).await?;
        self.until_topic_is_copied("table").await?;
        traffic::same_values(&self.kafka.bootstrap(), &self.ottla.bootstrap(), "table").map(drop)
    }

    /// Kills each side while a transaction is open and copied. The first aborts, and the second commits.
    async fn kill_both(&mut self) -> Result<()> {
        let shop = traffic::transactional(&self.kafka.bootstrap())?;
        shop.begin_transaction()?;
        traffic::send(&shop, "orders", 0, &numbered("aborted", 0..20))?;
        self.until_topic_is_copied("orders").await?;
        self.ottla.kill().await?;
        shop.abort_transaction(SOON)?;
        self.ottla.start().await?;

        let committed = numbered("committed", 0..20);
        shop.begin_transaction()?;
        traffic::send(&shop, "orders", 0, &committed[..10])?;
        self.until_topic_is_copied("orders").await?;
        self.kafka.kill_and_restart(&self.scratch).await?;
        traffic::send(&shop, "orders", 0, &committed[10..])?;
        shop.commit_transaction(SOON)?;
        self.orders.extend(committed);
        Ok(())
    }

    async fn until_topic_is_copied(&self, name: &str) -> Result<()> {
        let copied = until_status(&self.ottla, LINK, |status| {
            let mut topics = status["topics"].as_array().into_iter().flatten();
            topics.any(|topic| topic["name"] == name && topic["lag_records"] == 0)
        });
        copied.await.map(drop)
    }

    /// Promotes the link after so many events, and compares both sides.
    async fn switch(&self, events: usize) -> Result<()> {
        let kafka = &self.kafka.bootstrap();
        let ottla = &self.ottla.bootstrap();
        self.run_block(1).await?;
        assert_eq!(link(&self.ottla, &format!("status {LINK}")).await?["state"], "switched");
        assert_eq!(traffic::same_values(kafka, ottla, "orders")?, self.orders);
        assert_eq!(traffic::same_values(kafka, ottla, "events")?, numbered("event", 0..events));
        assert_eq!(traffic::same_values(kafka, ottla, "table")?.len(), KEYS + 1);
        let mut client = RawClient::connect(ottla).await?;
        assert_eq!(topic::log_start(&mut client, "orders", 0).await?, LOG_START as i64);
        assert_eq!(codecs(ottla).await?, codecs(kafka).await?);
        assert_eq!(traffic::committed(ottla, "orders")?, Some(GROUP_OFFSET));
        assert_eq!(traffic::retention_ms(ottla, "orders").await?, 90 * DAY_MS);
        Ok(())
    }

    /// New producers repeat the sequence numbers of Kafka's. A consumer continues from a position that it got in Kafka.
    async fn check_clients(&mut self) -> Result<()> {
        let ottla = &self.ottla.bootstrap();
        let in_kafka = resume(&self.kafka.bootstrap(), GROUP_OFFSET, -1).await?;
        let (last, epoch) = *in_kafka.last().context("Kafka has no records")?;
        ensure!(epoch > 1, "the restart has left Kafka's leader epoch at {epoch}");

        self.orders.extend(write_each_codec(ottla)?);
        let shop = traffic::transactional(ottla)?;
        let committed = numbered("committed", 0..10);
        shop.begin_transaction()?;
        traffic::send(&shop, "orders", 0, &committed)?;
        shop.commit_transaction(SOON)?;
        self.orders.extend(committed);
        let records = traffic::read(ottla, "orders")?;
        assert_eq!(Vec::from_iter(records.iter().map(|record| &*record.value)), self.orders);

        let offsets = records.iter().map(|record| record.offset);
        let unread: Vec<i64> = offsets.filter(|offset| *offset > last).collect();
        let in_ottla = resume(ottla, last + 1, epoch).await?;
        assert_eq!(Vec::from_iter(in_ottla.into_iter().map(|(offset, _)| offset)), unread);
        self.ottla.succeed("fsck --deep").await.map(drop)
    }

    fn end(self) {
        drop((self.kafka, self.ottla));
        self.scratch.done();
    }
}

/// Writes to `orders` with a new producer for each codec, and returns the values.
fn write_each_codec(bootstrap: &str) -> Result<Vec<String>> {
    let producers =
        CODECS.map(|codec| traffic::producer(bootstrap, &[("compression.type", codec)]));
    let mut written = Vec::new();
    for (codec, producer) in CODECS.into_iter().zip(producers) {
        let values = numbered(codec, 0..PER_CODEC);
        traffic::send(&producer?, "orders", 0, &values)?;
        written.extend(values);
    }
    Ok(written)
}

/// The codec of the batches of `orders`, by their base offsets.
async fn codecs(bootstrap: &str) -> Result<BTreeMap<i64, u8>> {
    /// The byte of a batch whose last three bits are its codec.
    const ATTRIBUTES: usize = 22;
    let content = topic::read_from(bootstrap, "orders", 0, LOG_START as i64).await?;
    let mut codecs = BTreeMap::new();
    let mut rest = &content.bytes[..];
    while !rest.is_empty() {
        let base = i64::from_be_bytes(rest[..8].try_into()?);
        let length = u32::from_be_bytes(rest[8..12].try_into()?) as usize;
        codecs.insert(base, rest[ATTRIBUTES] & 7);
        rest = &rest[12 + length..];
    }
    ensure!(BTreeSet::from_iter(codecs.values()).len() == CODECS.len(), "{codecs:?}");
    Ok(codecs)
}

/// Makes a compacted topic with a gap at every other offset. Its records are a month old, beyond Ottla's default retention.
async fn fill_table(kafka: &str) -> Result<()> {
    let configs = [("cleanup.policy", "compact,delete"), ("segment.ms", "1000")];
    topic::create_with(kafka, "table", 1, &configs).await?;
    let producer = traffic::producer(kafka, &[])?;
    let old = Clock::system().now().0 - 30 * DAY_MS;
    let keys = (0..KEYS).chain((1..KEYS).step_by(2));
    // The later timestamp closes the segment, which Kafka then compacts once.
    for (keys, timestamp) in [(keys.collect(), old), (vec![KEYS], old + DAY_MS)] {
        for key in keys.iter().map(usize::to_string) {
            let record = BaseRecord::to("table").key(&key).payload(&key).timestamp(timestamp);
            producer.send(record).map_err(|(error, _)| error)?;
        }
        producer.flush(SOON)?;
    }
    let wait = Wait::new("Kafka's compaction", SOON);
    while traffic::read(kafka, "table")?.len() != KEYS + 1 {
        wait.pause().await?;
    }
    Ok(())
}

/// The offsets and leader epochs that `tests/clients/java/Resume.java` reads in `orders` from a position on.
pub async fn resume(bootstrap: &str, offset: i64, epoch: i32) -> Result<Vec<(i64, i32)>> {
    let mut command = jvm::command("java/jars")?;
    command.args(["Resume", bootstrap, "orders", &offset.to_string(), &epoch.to_string()]);
    let printed = process::run(command, RECOVERY).await?;
    let records = printed.lines().filter_map(|line| line.strip_prefix("record ")?.split_once(' '));
    records.map(|(offset, epoch)| Ok((offset.parse()?, epoch.parse()?))).collect()
}

impl LiveFeed {
    fn start(bootstrap: &str, first: usize) -> Result<Self> {
        let producer = traffic::producer(bootstrap, &[])?;
        let (stop, mut stopped) = oneshot::channel();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut next = first;
            while stopped.try_recv() == Err(TryRecvError::Empty) {
                for (topic, value) in [("events", format!("event-{next}")), ("words", word(next))] {
                    let record = BaseRecord::<(), String>::to(topic).payload(&value);
                    producer.send(record).map_err(|(error, _)| error)?;
                }
                next += 1;
                producer.poll(Duration::ZERO);
                delay(FEED_PAUSE).await;
            }
            producer.flush(SOON)?;
            Ok(next)
        });
        Ok(Self { stop, task })
    }

    /// Returns the next number.
    async fn stop(mut self) -> Result<usize> {
        drop(self.stop);
        self.task.join_next().await.context("the feed has no task")??
    }
}

fn word(number: usize) -> String {
    format!("word-{}", number * number % 97)
}

/// Starts `tests/clients/java/Count.java`, always with the same folder for its state.
fn start_streams(scratch: &Scratch, bootstrap: &str) -> Result<Process> {
    let mut command = jvm::command("java/jars")?;
    command.args(["-Xmx256m", "Count", bootstrap]).arg(scratch.path().join("state"));
    command.arg("processing.guarantee=exactly_once_v2");
    Process::start("streams", command, &scratch.path().join("streams.log"))
}

/// The last count of each word. Counts only rise.
fn counts(bootstrap: &str) -> Result<BTreeMap<String, usize>> {
    let mut counts = BTreeMap::new();
    for change in traffic::values(bootstrap, "counts")? {
        let Some((word, count)) = change.split_once('=') else { bail!("{change} is no count") };
        let count = count.parse()?;
        ensure!(counts.insert(word.to_owned(), count) < Some(count), "{change} is there twice");
    }
    Ok(counts)
}

fn lines(file: &Path) -> Vec<String> {
    fs::read_to_string(file).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Waits until Streams and the sink have reached this number of events.
async fn until_processed(bootstrap: &str, sink: &Path, events: usize) -> Result<()> {
    let last = format!("event-{}", events - 1);
    let wait = Wait::new("the sink", RECOVERY);
    while !lines(sink).contains(&last) {
        wait.pause().await?;
    }
    let wait = Wait::new("the counts of Streams", RECOVERY);
    while counts(bootstrap)?.values().sum::<usize>() < events {
        wait.pause().await?;
    }
    Ok(())
}

//! librdkafka as applications use it: an idempotent producer, a plain one, and a consumer group of
//! two that reads the records of both. The clients run until the test stops them.
//!
//! Checks after the stop: each acknowledged record of the idempotent producer is stored once, at
//! its acknowledged offset. Each one of the plain producer is stored at least once. The group saw
//! every record of the log, each as it is in the log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ottla_env::{delay, spawn_blocking};
use parking_lot::{Mutex, MutexGuard};
use rdkafka::client::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{DeliveryResult, Message};
use rdkafka::producer::{BaseRecord, Producer, ProducerContext, ThreadedProducer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::progress::{Progress, StopOnDrop};
use crate::short_or;
use crate::topic::{self, PartitionContent};
use crate::wait::{SOON, Wait, within};

/// Topic of the idempotent producer; one partition.
pub const IDEMPOTENT: &str = "written-once";
/// Topic of the plain producer; one partition.
pub const PLAIN: &str = "written-plainly";
/// The consumer group.
pub const GROUP: &str = "readers";
/// Its members.
pub const MEMBERS: usize = 2;
/// Time between two records of a producer, independent of their delivery.
const PACE: Duration = Duration::from_millis(10);
/// `linger.ms` of idempotent producers. While such a producer waits for an acknowledgement, librdkafka polls without
/// a pause as soon as a message is older than this: with the default of 5 ms that takes most of a processor.
pub const IDEMPOTENT_LINGER: Duration = Duration::from_millis(300);
/// Records of a burst of [`Sending::InBursts`].
const BURST: usize = 30;
/// Bytes of a value, about and at most.
const VALUE_MAX: usize = 500;
/// Offset that librdkafka reports for an idempotent record without a response of its own. The
/// response to a later record proves that it is stored.
const OFFSET_UNKNOWN: i64 = -1001;
/// One wait of a consumer for a record.
const POLL: Duration = Duration::from_millis(200);
/// Time for the delivery of everything after the last fault.
const FLUSH: Duration = Duration::from_secs(60);
/// Time for the group to read everything after the producers have stopped.
const SEEN_WITHIN: Duration = Duration::from_secs(90);
/// Time for a consumer to commit and close. librdkafka waits up to a session of 45 s for each.
pub const CLOSED_WITHIN: Duration = Duration::from_secs(120);

/// The way in which an application hands records to a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sending {
    /// At its pace, whether or not they are delivered.
    Steadily,
    /// The next burst follows the delivery of the last. No record waits behind others, so librdkafka does not poll.
    InBursts,
}

impl Sending {
    /// Waits until the next burst may follow, or `stop` is set.
    pub async fn until_next_burst<C: ProducerContext + 'static>(
        self,
        producer: &ThreadedProducer<C>,
        stop: &AtomicBool,
    ) {
        while self == Self::InBursts
            && producer.in_flight_count() > 0
            && !stop.load(Ordering::SeqCst)
        {
            delay(POLL).await;
        }
    }
}

/// Delivery reports of a producer.
#[derive(Clone, Default)]
struct Deliveries(Arc<Mutex<DeliveriesState>>);

#[derive(Debug, Default)]
struct DeliveriesState {
    /// Value and offset, in the order of the responses.
    stored: Vec<(String, i64)>,
    /// Why records were not stored.
    failed: Vec<String>,
    /// When the last record was stored.
    last: Option<Instant>,
    /// The longest time between two responses.
    longest_silence: Duration,
    progress: Progress,
}

impl Deliveries {
    fn lock(&self) -> MutexGuard<'_, DeliveriesState> {
        self.0.lock()
    }
}

impl ClientContext for Deliveries {}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let mut delivered = self.lock();
        match result {
            Ok(message) => {
                delivered.stored.push((value_of(message), message.offset()));
                delivered.progress.note();
                let now = Instant::now();
                if let Some(last) = delivered.last.replace(now) {
                    let silence = now.saturating_duration_since(last);
                    delivered.longest_silence = delivered.longest_silence.max(silence);
                }
            }
            Err((error, _)) => delivered.failed.push(error.to_string()),
        }
    }
}

/// Records as a member saw them: topic, offset, value.
type Seen = Arc<Mutex<BTreeMap<(String, i64), String>>>;

/// Running clients. They end when they are dropped.
pub struct RealClients {
    bootstrap: String,
    began: Instant,
    producing: StopOnDrop,
    producers: Vec<(&'static str, Deliveries, JoinHandle<Result<()>>)>,
    consuming: StopOnDrop,
    seen: Seen,
    consumed: Progress,
    /// Threads, not tasks: closing a consumer waits for its server, which ends together with a
    /// failing test.
    consumers: Vec<thread::JoinHandle<Result<()>>>,
}

/// Summary of the deliveries.
#[derive(Clone, Copy, Debug)]
pub struct DeliverySummary {
    /// Acknowledged records of both producers.
    pub stored: usize,
    /// The longest time without an acknowledged record of the idempotent producer, beyond its linger.
    pub longest_silence: Duration,
}

impl RealClients {
    /// Creates the topics and starts the clients, with librdkafka's defaults except `linger.ms`.
    pub async fn start(bootstrap: &str) -> Result<Self> {
        Self::start_sending(bootstrap, Sending::Steadily).await
    }

    /// The same with another way of sending. [`RealClients::until_progress`] needs the steady one.
    pub async fn start_sending(bootstrap: &str, sending: Sending) -> Result<Self> {
        Self::start_with(bootstrap, &client(bootstrap), sending).await
    }

    /// The same for clients that name their zone in the client id.
    pub async fn start_in_zone(bootstrap: &str, zone: &str) -> Result<Self> {
        let mut config = client(bootstrap);
        config.set("client.id", format!("real-clients,zone={zone}"));
        Self::start_with(bootstrap, &config, Sending::Steadily).await
    }

    async fn start_with(bootstrap: &str, common: &ClientConfig, sending: Sending) -> Result<Self> {
        let began = Instant::now();
        let producing = StopOnDrop::default();
        let mut producers = Vec::new();
        for (topic, idempotent) in [(IDEMPOTENT, true), (PLAIN, false)] {
            topic::create(bootstrap, topic, 1).await?;
            let deliveries = Deliveries::default();
            let mut config = common.clone();
            if idempotent {
                let linger_ms = IDEMPOTENT_LINGER.as_millis().to_string();
                config.set("enable.idempotence", "true").set("linger.ms", linger_ms);
            } else {
                // With the default of 5 ms each record is a commit, which keeps a core busy.
                config.set("linger.ms", short_or("100", "5"));
            }
            let producer: ThreadedProducer<Deliveries> =
                config.create_with_context(deliveries.clone())?;
            let task = tokio::spawn(produce(producer, topic, sending, producing.flag()));
            producers.push((topic, deliveries, task));
        }
        let consuming = StopOnDrop::default();
        let seen = Seen::default();
        let consumed = Progress::default();
        let mut consumers = Vec::new();
        for _ in 0..MEMBERS {
            let consumer: BaseConsumer = common
                .clone()
                .set("group.id", GROUP)
                .set("auto.offset.reset", "earliest")
                .create()?;
            consumer.subscribe(&[IDEMPOTENT, PLAIN])?;
            let stop = consuming.flag();
            let seen = Arc::clone(&seen);
            let consumed = consumed.clone();
            consumers.push(thread::spawn(move || consume(&consumer, &stop, &seen, &consumed)));
        }
        let bootstrap = bootstrap.to_owned();
        Ok(Self { bootstrap, began, producing, producers, consuming, seen, consumed, consumers })
    }

    /// The acknowledged records of each producer, with its topic.
    pub fn produced(&self) -> Vec<(&'static str, Progress)> {
        let producers = self.producers.iter();
        producers
            .map(|(topic, deliveries, _)| (*topic, deliveries.lock().progress.clone()))
            .collect()
    }

    /// The records that the group has received.
    pub fn consumed(&self) -> &Progress {
        &self.consumed
    }

    /// Records acknowledged so far.
    pub fn stored(&self) -> usize {
        self.producers.iter().map(|(_, deliveries, _)| deliveries.lock().stored.len()).sum()
    }

    /// Waits until each producer has an acknowledgement for a record that it sent after this call.
    pub async fn until_progress(&self) -> Result<()> {
        // No record is sent before it is due.
        let sent_max = self.began.elapsed().div_duration_f64(PACE) as usize + 1;
        // librdkafka waits a minute for a broker that does not answer.
        let wait = Wait::new("a newly acknowledged record", 2 * SOON);
        for (topic, deliveries, _) in &self.producers {
            while deliveries.lock().stored.len() <= sent_max {
                let failure = deliveries.lock().failed.first().cloned();
                ensure!(failure.is_none(), "a record of {topic} failed: {failure:?}");
                wait.pause().await.context(*topic)?;
            }
        }
        Ok(())
    }

    /// Reads all records acknowledged so far from the beginning, and compares them with those that
    /// the group saw.
    pub async fn read_again(&self) -> Result<()> {
        let consumer: BaseConsumer = client(&self.bootstrap)
            .set("group.id", "reads-again")
            .set("enable.auto.commit", "false")
            .create()?;
        let mut from_the_beginning = TopicPartitionList::new();
        for topic in [IDEMPOTENT, PLAIN] {
            from_the_beginning.add_partition_offset(topic, 0, Offset::Beginning)?;
        }
        consumer.assign(&from_the_beginning)?;
        let (mut wanted, seen) = (self.stored(), Arc::clone(&self.seen));
        spawn_blocking(move || {
            let begin = Instant::now();
            while wanted > 0 {
                ensure!(begin.elapsed() < SEEN_WITHIN, "{wanted} records were not read again");
                wanted = wanted.saturating_sub(poll(&consumer, &seen)?);
            }
            Ok(())
        })
        .await?
    }

    /// Waits until everything is delivered and read, and checks it. No delivery may have failed.
    pub async fn stop(self) -> Result<DeliverySummary> {
        drop(self.producing);
        let mut report = DeliverySummary { stored: 0, longest_silence: Duration::ZERO };
        let mut logs = BTreeMap::new();
        for (topic, deliveries, task) in self.producers {
            let ended = within("its end", FLUSH + SOON, task).await;
            ended.and_then(|ended| ended?).with_context(|| format!("the producer of {topic}"))?;
            let DeliveriesState { stored, failed, longest_silence, .. } =
                std::mem::take(&mut *deliveries.lock());
            if let Some(error) = failed.first() {
                bail!("{} records of {topic} failed: {error}", failed.len());
            }
            report.stored += stored.len();
            if topic == IDEMPOTENT {
                report.longest_silence = longest_silence.saturating_sub(IDEMPOTENT_LINGER);
            }
            let log = topic::read(&self.bootstrap, topic, 0).await?;
            check(topic, &stored, &log)?;
            logs.insert(topic, log);
        }
        let seen = wait_until_seen(&self.seen, &logs).await;
        drop(self.consuming);
        let wait = Wait::new("the consumers to leave their group", CLOSED_WITHIN);
        for consumer in self.consumers {
            while !consumer.is_finished() {
                wait.pause().await.with_context(|| format!("after reading: {seen:?}"))?;
            }
            consumer.join().map_err(|_| anyhow!("a consumer panicked"))??;
        }
        seen?;
        Ok(report)
    }
}

fn client(bootstrap: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap);
    config
}

async fn produce(
    producer: ThreadedProducer<Deliveries>,
    topic: &'static str,
    sending: Sending,
    stop: Arc<AtomicBool>,
) -> Result<()> {
    let begin = Instant::now();
    let mut next = 0_usize;
    while !stop.load(Ordering::SeqCst) {
        if sending == Sending::Steadily {
            let due = begin + PACE * next as u32;
            delay(due.saturating_duration_since(Instant::now())).await;
        } else if next.is_multiple_of(BURST) {
            delay(PACE * BURST as u32).await;
            sending.until_next_burst(&producer, &stop).await;
        }
        let value = format!("{topic}/{next} {}", "x".repeat(next * 37 % VALUE_MAX));
        match producer.send(BaseRecord::<str, str>::to(topic).payload(&value)) {
            Ok(()) => next += 1,
            Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), _)) => {
                delay(PACE).await;
            }
            Err((error, _)) => return Err(error.into()),
        }
    }
    spawn_blocking(move || producer.flush(FLUSH)).await??;
    Ok(())
}

fn value_of(message: &impl Message) -> String {
    message.payload().map(String::from_utf8_lossy).unwrap_or_default().into_owned()
}

fn consume(
    consumer: &BaseConsumer,
    stop: &AtomicBool,
    seen: &Seen,
    consumed: &Progress,
) -> Result<()> {
    while !stop.load(Ordering::SeqCst) {
        if poll(consumer, seen)? > 0 {
            consumed.note();
        }
    }
    Ok(())
}

/// Waits for a record; returns the number of records received.
fn poll(consumer: &BaseConsumer, seen: &Seen) -> Result<usize> {
    let message = match consumer.poll(POLL) {
        None => return Ok(0),
        Some(Ok(message)) => message,
        // librdkafka also reports errors from which it recovers by itself.
        Some(Err(error)) => {
            let fatal = matches!(error.rdkafka_error_code(), Some(RDKafkaErrorCode::Fatal));
            ensure!(!fatal, "a consumer failed: {error}");
            return Ok(0);
        }
    };
    let (at, value) = ((message.topic().to_owned(), message.offset()), value_of(&message));
    let mut seen = seen.lock();
    if let Some(before) = seen.insert(at.clone(), value.clone()) {
        ensure!(before == value, "I-ONE: two values at {at:?}: {before:?}, {value:?}");
    }
    Ok(1)
}

/// Compares the acknowledged records of a producer with the log.
fn check(topic: &str, stored: &[(String, i64)], log: &PartitionContent) -> Result<()> {
    let mut at: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
    for (expected, (offset, _, value)) in (0..).zip(&log.records) {
        ensure!(*offset == expected, "I-DENSE: {topic} has {offset} where {expected} is due");
        at.entry(value).or_default().push(*offset);
    }
    for (value, offset) in stored {
        let found = at.get(value.as_str()).map(Vec::as_slice).unwrap_or_default();
        let unknown = topic == IDEMPOTENT && *offset == OFFSET_UNKNOWN && !found.is_empty();
        ensure!(
            unknown || found.contains(offset),
            "I-ACK: {} was acknowledged at {offset}, is at {found:?}",
            &value[..value.len().min(40)]
        );
    }
    if topic == IDEMPOTENT {
        let twice = at.iter().find(|(_, offsets)| offsets.len() > 1);
        ensure!(twice.is_none(), "I-IDEM: {twice:?}");
        ensure!(at.len() == stored.len(), "{} stored, {} told", at.len(), stored.len());
        let mut order: Vec<(i64, u64)> = Vec::new();
        for (value, _) in stored {
            let number = value.split(['/', ' ']).nth(1).context("a strange value")?.parse()?;
            let stored_at = at.get(value.as_str()).and_then(|found| found.first());
            order.push((*stored_at.context("not in the log")?, number));
        }
        order.sort_unstable();
        ensure!(order.is_sorted_by_key(|(_, number)| *number), "I-ORDER: {topic} is out of order");
    }
    Ok(())
}

/// Waits until the group has seen all of the logs.
async fn wait_until_seen(
    seen: &Seen,
    logs: &BTreeMap<&'static str, PartitionContent>,
) -> Result<()> {
    let begin = Instant::now();
    for (topic, log) in logs {
        for (offset, _, value) in &log.records {
            loop {
                let at = (String::from(*topic), *offset);
                let found = seen.lock().get(&at).cloned();
                if let Some(found) = found {
                    ensure!(found == *value, "I-ONE: the group saw {found:?} at {at:?}");
                    break;
                }
                ensure!(begin.elapsed() < SEEN_WITHIN, "the group has not seen {at:?}");
                delay(POLL).await;
            }
        }
    }
    Ok(())
}

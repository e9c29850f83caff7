//! Producers of librdkafka, which batches, compresses and retries by itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use ottla_env::{Random, delay};
use parking_lot::Mutex;
use rdkafka::client::ClientContext;
use rdkafka::config::{ClientConfig, RDKafkaLogLevel};
use rdkafka::error::KafkaError;
use rdkafka::message::{DeliveryResult, Message};
use rdkafka::producer::{BaseRecord, Producer, ProducerContext, ThreadedProducer};

use super::plan::Intensity;
use crate::history::{Attempt, AttemptOutcome, ProducerKind};
use crate::payload;
use crate::progress::Progress;
use crate::real_clients::IDEMPOTENT_LINGER;
use crate::wait::{SOON, within};

/// Pause between two bursts.
const PACE: Duration = Duration::from_millis(30);
/// Records of a burst, at most.
const BURST_MAX: u64 = 8;
/// Bytes of a burst, at most. The bound keeps rounds with large records as cheap as others.
const BURST_BYTES: u64 = 60_000;
/// `linger.ms` of a producer that is not idempotent: librdkafka's default.
const LINGER: Duration = Duration::from_millis(5);
/// Time for the delivery of everything after the last record.
const FINISH_WITHIN: Duration = Duration::from_secs(60);

/// A producer and its records.
#[derive(Clone, Debug)]
pub struct LibrdkafkaProducer {
    /// Address of the broker.
    pub bootstrap: String,
    /// Name of the topic.
    pub topic: String,
    /// Partitions of the topic.
    pub partitions: i32,
    /// Number of the producer.
    pub producer: u32,
    /// [`ProducerKind::Idempotent`] or [`ProducerKind::Resending`].
    pub kind: ProducerKind,
    /// Compression codec.
    pub codec: &'static str,
    /// Bytes that pad a record, at most.
    pub padding_max: u64,
    /// Its pace.
    pub intensity: Intensity,
    /// Seed of its random choices.
    pub seed: u64,
    /// Set when the producer has to end.
    pub stop: Arc<AtomicBool>,
    /// Counts its acknowledged records.
    pub progress: Progress,
}

/// The history of a producer.
#[derive(Debug, Default)]
pub struct ProducerHistory {
    /// One attempt per record.
    pub history: Vec<Attempt>,
    /// Errors that no producer may see.
    pub complaints: Vec<String>,
}

/// Records by number, with their partitions: those without a delivery report, and the outcomes of
/// the others.
#[derive(Debug, Default)]
struct DeliveriesState {
    outstanding: BTreeMap<u64, i32>,
    outcomes: BTreeMap<u64, (i32, AttemptOutcome)>,
    complaints: Vec<String>,
}

#[derive(Clone)]
struct Deliveries {
    state: Arc<Mutex<DeliveriesState>>,
    progress: Progress,
}

impl Deliveries {
    fn with<T>(&self, change: impl FnOnce(&mut DeliveriesState) -> T) -> T {
        change(&mut self.state.lock())
    }
}

impl ClientContext for Deliveries {
    /// The log stays silent: connections break all the time, and each would be a line.
    fn log(&self, _: RDKafkaLogLevel, _: &str, _: &str) {}

    fn error(&self, _: KafkaError, reason: &str) {
        self.progress.note_error(reason.to_owned());
    }
}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = Box<u64>;

    fn delivery(&self, result: &DeliveryResult<'_>, number: Box<u64>) {
        let outcome = match result {
            // A negative offset: stored by an earlier attempt.
            Ok(message) => AttemptOutcome::Acknowledged(message.offset().max(-1)),
            // The library may have sent the record before its time-out.
            Err(_) => AttemptOutcome::Unknown,
        };
        if result.is_ok() {
            self.progress.note();
        }
        self.with(|state| {
            if let Some(partition) = state.outstanding.remove(&number) {
                state.outcomes.insert(*number, (partition, outcome));
            }
        });
    }
}

impl LibrdkafkaProducer {
    /// Writes until `stop` is set, then waits until everything is delivered.
    pub async fn write(self) -> Result<ProducerHistory> {
        let deliveries = Deliveries { state: Arc::default(), progress: self.progress.clone() };
        let is_idempotent = self.kind == ProducerKind::Idempotent;
        let linger = if is_idempotent { IDEMPOTENT_LINGER } else { LINGER };
        let producer: ThreadedProducer<Deliveries> = ClientConfig::new()
            .set("bootstrap.servers", &self.bootstrap)
            .set("enable.idempotence", is_idempotent.to_string())
            .set("linger.ms", linger.as_millis().to_string())
            .set("compression.type", self.codec)
            .set("reconnect.backoff.max.ms", "500")
            .create_with_context(deliveries.clone())
            .context("a librdkafka producer")?;
        let random = Random::seeded(self.seed);
        let mut number = 0;
        while !self.stop.load(Ordering::SeqCst) {
            delay(random.jitter(self.intensity.pace(PACE))).await;
            self.intensity.sending().until_next_burst(&producer, &self.stop).await;
            let burst = (1 + random.below(BURST_MAX)).min(1 + BURST_BYTES / self.padding_max);
            for _ in 0..burst {
                self.send(&producer, &deliveries, &random, number);
                number += 1;
            }
        }
        let finished = ottla_env::spawn_blocking(move || {
            let finished = producer.flush(FINISH_WITHIN);
            (finished, producer.client().fatal_error())
        });
        let (finished, fatal) =
            within("a producer to close", FINISH_WITHIN + SOON, finished).await??;
        let mut written = ProducerHistory::default();
        let who =
            format!("librdkafka producer {} ({:?}) of {}", self.producer, self.kind, self.topic);
        if let Some((code, reason)) = fatal {
            written.complaints.push(format!("producer-fatal: {who}: {code:?}: {reason}"));
        }
        let state = deliveries.with(std::mem::take);
        if let Err(error) = finished {
            let left = state.outstanding.len();
            written.complaints.push(format!("stuck: {who}: {left} records left: {error}"));
        }
        written.complaints.extend(state.complaints);
        let unknown = state.outstanding.iter().map(|(n, p)| (*n, (*p, AttemptOutcome::Unknown)));
        let outcomes: BTreeMap<u64, (i32, AttemptOutcome)> =
            unknown.chain(state.outcomes).collect();
        written.history =
            outcomes.into_iter().map(|(n, outcome)| self.attempt(n, outcome)).collect();
        Ok(written)
    }

    fn id(&self, number: u64) -> String {
        format!("{}/{}/{number}", self.topic, self.producer)
    }

    fn attempt(&self, number: u64, (partition, outcome): (i32, AttemptOutcome)) -> Attempt {
        let values = vec![self.id(number)];
        let (producer, kind) = (self.producer, self.kind);
        Attempt { producer, kind, partition, batch: number, values, outcome }
    }

    fn send(
        &self,
        producer: &ThreadedProducer<Deliveries>,
        deliveries: &Deliveries,
        random: &Random,
        number: u64,
    ) {
        let partition = random.below(self.partitions as u64) as i32;
        let value = payload::value(&self.id(number), random.below(self.padding_max) as usize);
        deliveries.with(|state| state.outstanding.insert(number, partition));
        let record =
            BaseRecord::<str, str, Box<u64>>::with_opaque_to(&self.topic, Box::new(number))
                .partition(partition)
                .payload(&value);
        if let Err((error, _)) = producer.send(record) {
            // The record never entered the library, so it was never sent.
            deliveries.with(|state| {
                state.outstanding.remove(&number);
                state.complaints.push(format!("send-refused: {number}: {error}"));
            });
        }
    }
}

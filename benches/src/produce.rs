//! The producers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use ottla_env::Random;
use rdkafka::client::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer, ProducerContext};
use tokio::time::Instant;

/// Bytes of a record's value.
pub const RECORD_BYTES: usize = 1024;
/// Partitions of a topic, unless a case says otherwise.
pub const PARTITIONS: i32 = 16;
/// Producers, unless a case says otherwise.
pub const PRODUCERS: u64 = 4;

/// Values are slices of a pool of this many bytes, so that a new value costs nothing.
const POOL_BYTES: usize = 1 << 20;
/// Different words of a text.
const WORDS: u64 = 2_000;
/// A producer with a full queue serves its deliveries for this long before it tries again.
const QUEUE_FULL_PAUSE: Duration = Duration::from_millis(5);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(120);
/// A producer that keeps a rate looks at the clock this often, in records.
const PACE_RECORDS: u64 = 16;

/// The content of values.
#[derive(Clone, Copy, Debug)]
pub enum Values {
    /// Random bytes: nothing compresses.
    Noise,
    /// Words in random order, which compress to about a third.
    Text,
}

/// The load of producers on one topic.
#[derive(Clone, Copy, Debug)]
pub struct Load<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The number of its partitions; records go to each in turn.
    pub partitions: i32,
    /// The number of producers, each with a thread and a connection of its own.
    pub producers: u64,
    /// The records of all producers together.
    pub records: u64,
    /// The rate of all producers together; `None`: as fast as possible.
    pub records_per_second: Option<f64>,
    /// The content of the values.
    pub values: Values,
    /// Additional settings of the client.
    pub settings: &'a [(&'a str, &'a str)],
}

#[derive(Clone, Default)]
struct DeliveryCounts {
    succeeded: Arc<AtomicU64>,
    failed: Arc<AtomicU64>,
}

impl ClientContext for DeliveryCounts {}

impl ProducerContext for DeliveryCounts {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let counter = if result.is_ok() { &self.succeeded } else { &self.failed };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

impl Values {
    pub(crate) fn pool(self, random: &Random) -> Vec<u8> {
        let noise = |bytes: usize| -> Vec<u8> {
            (0..bytes.div_ceil(8)).flat_map(|_| random.u64().to_le_bytes()).collect()
        };
        match self {
            Self::Noise => noise(POOL_BYTES),
            Self::Text => {
                let letters: Vec<u8> =
                    noise(WORDS as usize * 8).iter().map(|byte| b'a' + byte % 26).collect();
                let mut pool = Vec::with_capacity(POOL_BYTES + 8);
                while pool.len() < POOL_BYTES {
                    let word = random.below(WORDS) as usize;
                    pool.extend_from_slice(&letters[word * 8..][..3 + word % 6]);
                    pool.push(b' ');
                }
                pool
            }
        }
    }
}

impl<'a> Load<'a> {
    /// The usual load: [`PRODUCERS`] write to [`PARTITIONS`] as fast as possible.
    pub fn of(topic: &'a str, records: u64) -> Self {
        Self {
            topic,
            partitions: PARTITIONS,
            producers: PRODUCERS,
            records,
            records_per_second: None,
            values: Values::Noise,
            settings: &[("linger.ms", "5")],
        }
    }

    /// Bytes of all values.
    pub fn bytes(&self) -> u64 {
        self.records * RECORD_BYTES as u64
    }

    /// Writes everything; returns when all is acknowledged.
    pub fn run(&self, bootstrap: &str) -> Result<()> {
        thread::scope(|scope| {
            let producers: Vec<_> = (0..self.producers)
                .map(|producer| scope.spawn(move || self.run_producer(bootstrap, producer)))
                .collect();
            for producer in producers {
                producer.join().map_err(|_| anyhow!("a producer panicked"))??;
            }
            Ok(())
        })
    }

    fn run_producer(&self, bootstrap: &str, number: u64) -> Result<()> {
        let records = self.records / self.producers;
        let delivered = DeliveryCounts::default();
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", bootstrap).set("enable.idempotence", "true");
        for (name, value) in self.settings {
            config.set(*name, *value);
        }
        let producer: BaseProducer<DeliveryCounts> =
            config.create_with_context(delivered.clone())?;
        let pool = self.values.pool(&Random::seeded(number));
        let begin = Instant::now();
        for record in 0..records {
            if record % PACE_RECORDS == 0
                && let Some(rate) = self.records_per_second
            {
                let due = record as f64 * self.producers as f64 / rate;
                pace(&producer, begin + Duration::from_secs_f64(due));
            }
            let from = (record as usize * 4093) % (POOL_BYTES - RECORD_BYTES);
            let mut message = BaseRecord::<(), [u8]>::to(self.topic)
                .partition((record % self.partitions as u64) as i32)
                .payload(&pool[from..from + RECORD_BYTES]);
            while let Err((error, back)) = producer.send(message) {
                if error != KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull) {
                    bail!(error);
                }
                producer.poll(QUEUE_FULL_PAUSE);
                message = back;
            }
        }
        producer.flush(FLUSH_TIMEOUT)?;
        let (succeeded, failed) =
            (delivered.succeeded.load(Ordering::Relaxed), delivered.failed.load(Ordering::Relaxed));
        ensure!(
            succeeded == records,
            "{succeeded} of {records} records delivered, {failed} failed"
        );
        Ok(())
    }
}

/// Serves deliveries until it is time for the next record.
pub fn pace<C: ProducerContext>(producer: &BaseProducer<C>, due: Instant) {
    loop {
        let left = due.saturating_duration_since(Instant::now());
        producer.poll(left);
        if left.is_zero() {
            return;
        }
    }
}

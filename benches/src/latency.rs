//! The latency of single records.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use ottla_env::Random;
use ottla_tests::paced::Latencies;
use parking_lot::Mutex;
use rdkafka::Message;
use rdkafka::client::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaResult;
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer, ProducerContext, ThreadedProducer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use tokio::time::Instant;

use crate::produce::{PARTITIONS, RECORD_BYTES, Values, pace};

/// A record counts as lost after this time.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Synchronous records before the measured ones: they open connections and send first requests.
const WARM_UP: u64 = 50;

fn settings(bootstrap: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("enable.idempotence", "true");
    config.set("linger.ms", "0");
    config
}

/// Sends the result of every delivery as soon as it is known.
pub struct DeliverySender(pub Sender<KafkaResult<()>>);

impl ClientContext for DeliverySender {}

impl ProducerContext for DeliverySender {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let outcome = result.as_ref().map(|_| ()).map_err(|(error, _)| error.clone());
        // The receiver is gone when the measurement has failed.
        let _ = self.0.send(outcome);
    }
}

/// A producer that waits for the acknowledgement of each record.
pub struct SynchronousProducer {
    // Its own thread reports deliveries at once. Without one, `poll` returns only after its whole timeout.
    producer: ThreadedProducer<DeliverySender>,
    deliveries: Receiver<KafkaResult<()>>,
    topic: String,
    noise: Vec<u8>,
}

impl SynchronousProducer {
    /// One for the first partition of a topic.
    pub fn new(bootstrap: &str, topic: &str, client_id: &str) -> Result<Self> {
        let (sender, deliveries) = channel();
        let producer = settings(bootstrap)
            .set("client.id", client_id)
            .create_with_context(DeliverySender(sender))?;
        Ok(Self {
            producer,
            deliveries,
            topic: topic.to_owned(),
            noise: Values::Noise.pool(&Random::seeded(1)),
        })
    }

    /// Sends a record of up to a MiB, and returns its latency.
    pub fn send(&self, bytes: usize) -> Result<Duration> {
        let begin = Instant::now();
        let record =
            BaseRecord::<(), [u8]>::to(&self.topic).partition(0).payload(&self.noise[..bytes]);
        self.producer.send(record).map_err(|(error, _)| error)?;
        self.deliveries.recv_timeout(TIMEOUT).context("no acknowledgement")??;
        Ok(begin.elapsed())
    }

    /// The latencies of so many records, after a warm-up.
    pub fn measure(&self, bytes: usize, records: u64) -> Result<Latencies> {
        let mut latencies = Latencies::default();
        for record in 0..WARM_UP + records {
            let latency = self.send(bytes)?;
            if record >= WARM_UP {
                latencies.push(latency);
            }
        }
        Ok(latencies)
    }
}

/// Measures so many records of 100 bytes with a new [`SynchronousProducer`].
pub fn synchronous(bootstrap: &str, topic: &str, records: u64) -> Result<Latencies> {
    SynchronousProducer::new(bootstrap, topic, "synchronous")?.measure(100, records)
}

/// Records at a fixed rate over all partitions, each timed on its way to a consumer.
#[derive(Clone, Copy, Debug)]
pub struct Stream<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The number of its partitions.
    pub partitions: i32,
    /// The length of a value; 16 at least.
    pub record_bytes: usize,
    /// Whether the producer keeps its default `linger.ms`. Otherwise it sends at once.
    pub has_default_linger: bool,
    /// The number of records, with those of the warm-up.
    pub records: u64,
    /// The rate.
    pub records_per_second: f64,
    /// The time at the beginning whose records are not measured: they open connections and send first requests.
    pub warm_up_for: Duration,
    /// The client ids of the producer and of the consumer; they can name zones.
    pub client_ids: [&'a str; 2],
}

/// The latencies of a stream's records, counted from the call of produce.
#[derive(Clone, Debug, Default)]
pub struct StreamLatencies {
    /// Until the acknowledgement.
    pub acknowledged: Latencies,
    /// Until the arrival at the consumer.
    pub consumed: Latencies,
}

impl<'a> Stream<'a> {
    /// A stream whose clients name no zone.
    pub fn of(topic: &'a str, records: u64, records_per_second: f64) -> Self {
        let warm_up_for = Duration::from_secs(1);
        Self {
            topic,
            partitions: PARTITIONS,
            record_bytes: RECORD_BYTES,
            has_default_linger: false,
            records,
            records_per_second,
            warm_up_for,
            client_ids: ["producer", "consumer"],
        }
    }

    /// The number of records that are not measured.
    fn warm_up(&self) -> u64 {
        (self.records_per_second * self.warm_up_for.as_secs_f64()) as u64
    }

    /// Sends everything; returns when every record has arrived.
    pub fn run(&self, bootstrap: &str) -> Result<StreamLatencies> {
        self.run_between(bootstrap, bootstrap)
    }

    /// The same with other addresses for the consumer.
    pub fn run_between(&self, bootstrap: &str, of_consumer: &str) -> Result<StreamLatencies> {
        let consumer: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", of_consumer)
            .set("client.id", self.client_ids[1])
            .set("group.id", "latency")
            .set("enable.auto.commit", "false")
            .create()?;
        let mut assignment = TopicPartitionList::new();
        for partition in 0..self.partitions {
            assignment.add_partition_offset(self.topic, partition, Offset::Beginning)?;
        }
        consumer.assign(&assignment)?;
        let begin = Instant::now();
        thread::scope(|scope| {
            let sender = scope.spawn(move || self.send(bootstrap, begin));
            let mut consumed = Latencies::default();
            for _ in 0..self.records {
                let message = consumer.poll(TIMEOUT).context("nothing more comes")??;
                add_latency(&mut consumed, &message, begin, self.warm_up())?;
            }
            let acknowledged = sender.join().map_err(|_| anyhow!("the producer panicked"))??;
            for latencies in [&acknowledged, &consumed] {
                let count = latencies.count() as u64;
                ensure!(count == self.records - self.warm_up(), "{count} records");
            }
            Ok(StreamLatencies { acknowledged, consumed })
        })
    }

    /// Sends the records; returns the latencies of their acknowledgements.
    fn send(&self, bootstrap: &str, begin: Instant) -> Result<Latencies> {
        let latencies = Arc::new(Mutex::default());
        let acknowledged =
            Acknowledged { begin, warm_up: self.warm_up(), latencies: latencies.clone() };
        let mut settings = settings(bootstrap);
        settings.set("client.id", self.client_ids[0]);
        if self.has_default_linger {
            settings.remove("linger.ms");
        }
        let producer: BaseProducer<Acknowledged> = settings.create_with_context(acknowledged)?;
        let first = begin.elapsed().as_secs_f64();
        let mut value = Values::Noise.pool(&Random::seeded(1))[..self.record_bytes].to_vec();
        for record in 0..self.records {
            let due = first + record as f64 / self.records_per_second;
            pace(&producer, begin + Duration::from_secs_f64(due));
            value[..8].copy_from_slice(&record.to_le_bytes());
            value[8..16].copy_from_slice(&(begin.elapsed().as_nanos() as u64).to_le_bytes());
            let partition = (record % self.partitions as u64) as i32;
            producer
                .send(BaseRecord::<(), [u8]>::to(self.topic).partition(partition).payload(&value))
                .map_err(|(error, _)| error)?;
        }
        producer.flush(TIMEOUT)?;
        let latencies = latencies.lock();
        Ok(latencies.clone())
    }
}

/// Collects the latencies of acknowledged records.
struct Acknowledged {
    begin: Instant,
    warm_up: u64,
    latencies: Arc<Mutex<Latencies>>,
}

impl ClientContext for Acknowledged {}

impl ProducerContext for Acknowledged {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        if let Ok(message) = result {
            let mut latencies = self.latencies.lock();
            // The count shows that one is missing.
            let _ = add_latency(&mut latencies, message, self.begin, self.warm_up);
        }
    }
}

/// Adds the time since a record was sent. Its value begins with its number and its time; those below
/// `first` do not count.
fn add_latency(
    latencies: &mut Latencies,
    message: &impl Message,
    begin: Instant,
    first: u64,
) -> Result<()> {
    let now = begin.elapsed();
    let value = message.payload().and_then(|value| value.split_at_checked(16));
    let (number, sent) = value.context("a short record")?.0.split_at(8);
    if u64::from_le_bytes(number.try_into()?) >= first {
        let sent = Duration::from_nanos(u64::from_le_bytes(sent.try_into()?));
        latencies.push(now.saturating_sub(sent));
    }
    Ok(())
}

/// The middle figure, or the average of the two in the middle.
pub fn median(sorted: &[f64]) -> Option<f64> {
    let upper = *sorted.get(sorted.len() / 2)?;
    let lower = sorted[(sorted.len() - 1) / 2];
    Some(f64::midpoint(lower, upper))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_count_is_the_average_of_the_middle_two() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[7.0]), Some(7.0));
        assert_eq!(median(&[1.0, 2.0, 9.0]), Some(2.0));
        assert_eq!(median(&[1.0, 2.0, 4.0, 9.0]), Some(3.0));
    }
}

//! The librdkafka clients of both chains, with the same settings.

use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use ottla_benches::latency::DeliverySender;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaResult;
use rdkafka::producer::{BaseRecord, Producer, ThreadedProducer};

/// The bound of every call that waits for the server.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// An idle stage checks this often whether it must stop.
pub const IDLE_POLL: Duration = Duration::from_millis(100);

/// A producer that notices its last acknowledgement at once. The crate's own `flush` waits in steps of 100 ms.
pub struct Writer {
    pub producer: ThreadedProducer<DeliverySender>,
    deliveries: Receiver<KafkaResult<()>>,
    in_flight: usize,
}

impl Writer {
    /// An idempotent producer without a linger, unless `settings` say otherwise.
    pub fn new(bootstrap: &str, settings: &[(&str, &str)]) -> Result<Self> {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", bootstrap);
        config.set("enable.idempotence", "true");
        config.set("linger.ms", "0");
        config.set("queue.buffering.max.messages", "0");
        for (name, value) in settings {
            config.set(*name, *value);
        }
        let (sender, deliveries) = channel();
        let producer = config.create_with_context(DeliverySender(sender))?;
        Ok(Self { producer, deliveries, in_flight: 0 })
    }

    pub fn send(&mut self, record: BaseRecord<'_, [u8], [u8]>) -> Result<()> {
        self.producer.send(record).map_err(|(error, _)| error)?;
        self.in_flight += 1;
        Ok(())
    }

    /// Waits until all records are acknowledged.
    pub fn flush(&mut self) -> Result<()> {
        while self.in_flight > 0 {
            self.deliveries.recv_timeout(TIMEOUT).context("no acknowledgement")??;
            self.in_flight -= 1;
        }
        // A record counts as in flight until its callback has returned.
        while self.producer.in_flight_count() > 0 {
            thread::yield_now();
        }
        Ok(())
    }
}

/// The only member of a group, which reads committed records from the beginning.
pub fn subscribe(
    bootstrap: &str,
    group: &str,
    topic: &str,
    settings: &[(&str, &str)],
) -> Result<BaseConsumer> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap);
    config.set("group.id", group);
    config.set("group.protocol", "consumer");
    config.set("auto.offset.reset", "earliest");
    config.set("isolation.level", "read_committed");
    config.set("enable.auto.commit", "false");
    // The default pauses for a second whenever the consumer's queue is full.
    config.set("fetch.queue.backoff.ms", "10");
    for (name, value) in settings {
        config.set(*name, *value);
    }
    let consumer: BaseConsumer = config.create()?;
    consumer.subscribe(&[topic])?;
    Ok(consumer)
}

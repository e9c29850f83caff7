//! A stage that reads, transforms and writes in transactions, with its offsets in each.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use rdkafka::Message;
use rdkafka::consumer::Consumer;
use rdkafka::producer::{BaseRecord, Producer};
use tokio::time::Instant;

use super::clients::{IDLE_POLL, TIMEOUT, Writer, subscribe};
use super::load::Order;

/// A transaction ends after this time even if more input is waiting.
const TRANSACTION_TIME_MAX: Duration = Duration::from_millis(100);

/// The batching of a stage.
#[derive(Clone, Copy, Debug)]
pub struct Batching {
    /// A transaction waits this long for more input.
    pub commit_interval: Duration,
    pub linger_ms: &'static str,
}

/// From the least latency to the fewest commits. The last interval is that of Kafka Streams with exactly-once.
pub const BATCHINGS: [Batching; 3] = [
    Batching { commit_interval: Duration::ZERO, linger_ms: "0" },
    Batching { commit_interval: Duration::from_millis(10), linger_ms: "2" },
    Batching { commit_interval: TRANSACTION_TIME_MAX, linger_ms: "5" },
];

/// Copies `input` to `output` until `stop` is set.
pub fn run_stage(
    bootstrap: &str,
    input: &str,
    output: &str,
    batching: Batching,
    stop: &AtomicBool,
) -> Result<()> {
    let consumer = subscribe(bootstrap, input, input, &[])?;
    let settings = [("transactional.id", output), ("linger.ms", batching.linger_ms)];
    let mut writer = Writer::new(bootstrap, &settings)?;
    writer.producer.init_transactions(TIMEOUT)?;
    while !stop.load(Ordering::Relaxed) {
        let mut polled = consumer.poll(IDLE_POLL);
        if polled.is_none() {
            continue;
        }
        let begin = Instant::now();
        writer.producer.begin_transaction()?;
        while let Some(message) = polled {
            let message = message?;
            let order: Order<'_> = serde_json::from_slice(message.payload().context("no value")?)?;
            let value = serde_json::to_vec(&order.processed())?;
            let record = BaseRecord::to(output).partition(message.partition());
            writer.send(record.key(message.key().context("no key")?).payload(&value[..]))?;
            let elapsed = begin.elapsed();
            if elapsed >= TRANSACTION_TIME_MAX {
                break;
            }
            polled = consumer.poll(batching.commit_interval.saturating_sub(elapsed));
        }
        // The offsets travel while the last records are in flight.
        let group = consumer.group_metadata().context("no group")?;
        writer.producer.send_offsets_to_transaction(&consumer.position()?, &group, TIMEOUT)?;
        writer.flush()?;
        writer.producer.commit_transaction(TIMEOUT)?;
    }
    Ok(())
}

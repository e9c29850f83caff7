//! A reader of committed records: librdkafka, which skips aborted transactions by itself.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use rdkafka::config::{ClientConfig, RDKafkaLogLevel};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::{Message, Offset, TopicPartitionList};
use tokio::time::Instant;

/// Time for a read to the end.
const END_WITHIN: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(20);

/// The settings of a client that outlasts the faults of a test in silence.
pub fn client_config(bootstrap: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("reconnect.backoff.max.ms", "500");
    config.set_log_level(RDKafkaLogLevel::Emerg);
    config
}

/// Follows a topic from its begin.
pub struct CommittedReader {
    consumer: BaseConsumer,
    /// The values of each partition so far.
    pub values: Vec<Vec<String>>,
    is_at_end: Vec<bool>,
}

impl CommittedReader {
    /// Begins to read.
    pub fn start(bootstrap: &str, topic: &str, partitions: i32) -> Result<Self> {
        let consumer: BaseConsumer = client_config(bootstrap)
            .set("group.id", "committed-reader")
            .set("enable.auto.commit", "false")
            .set("enable.partition.eof", "true")
            .set("check.crcs", "true")
            .set("isolation.level", "read_committed")
            .create()?;
        let mut assigned = TopicPartitionList::new();
        for partition in 0..partitions {
            assigned.add_partition_offset(topic, partition, Offset::Offset(0))?;
        }
        consumer.assign(&assigned)?;
        let count = partitions as usize;
        Ok(Self { consumer, values: vec![Vec::new(); count], is_at_end: vec![false; count] })
    }

    /// Takes the records that have arrived, and returns the number of all so far.
    pub fn poll(&mut self) -> Result<usize> {
        while let Some(polled) = self.consumer.poll(Duration::ZERO) {
            match polled {
                Ok(record) => {
                    let value = record.payload().context("a record without a value")?;
                    self.values[record.partition() as usize].push(String::from_utf8(value.into())?);
                    self.is_at_end[record.partition() as usize] = false;
                }
                Err(KafkaError::PartitionEOF(partition)) => {
                    self.is_at_end[partition as usize] = true
                }
                // The library recovers from the errors of connections.
                Err(_) => {}
            }
        }
        Ok(self.values.iter().map(Vec::len).sum())
    }
}

/// The committed values of each partition, up to its last stable offset.
pub async fn read(bootstrap: &str, topic: &str, partitions: i32) -> Result<Vec<Vec<String>>> {
    let (mut reader, begin) =
        (CommittedReader::start(bootstrap, topic, partitions)?, Instant::now());
    while reader.is_at_end.contains(&false) {
        ensure!(begin.elapsed() < END_WITHIN, "{topic} is not read after {END_WITHIN:?}");
        delay(POLL).await;
        reader.poll()?;
    }
    Ok(reader.values)
}

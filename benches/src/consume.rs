//! The consumers.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};

use crate::produce::{PARTITIONS, RECORD_BYTES};

/// A consumer that receives no record for this long has failed.
const RECORD_TIMEOUT: Duration = Duration::from_secs(20);

/// The load of consumers on one topic.
#[derive(Clone, Copy, Debug)]
pub struct ReadLoad<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The number of its partitions.
    pub partitions: i32,
    /// The number of consumers. Each reads partitions that follow each other, as Kafka's range assignor gives
    /// them.
    pub consumers: i32,
    /// The number of reads from the beginning to the end.
    pub rounds: u64,
    /// The records of a round; `None`: those that exist at the start.
    pub records: Option<u64>,
    /// The consumers' `max.partition.fetch.bytes`.
    pub partition_fetch_bytes: usize,
    /// Additional settings of the client.
    pub settings: &'a [(&'a str, &'a str)],
}

impl<'a> ReadLoad<'a> {
    /// Reads everything in a topic with [`PARTITIONS`] once, with four consumers.
    pub fn of(topic: &'a str) -> Self {
        Self {
            topic,
            partitions: PARTITIONS,
            consumers: 4,
            rounds: 1,
            records: None,
            partition_fetch_bytes: 1 << 20,
            settings: &[],
        }
    }

    /// Reads; returns when every record has arrived.
    pub fn run(&self, bootstrap: &str) -> Result<()> {
        thread::scope(|scope| {
            let consumers: Vec<_> = (0..self.consumers)
                .map(|number| scope.spawn(move || self.run_consumer(bootstrap, number)))
                .collect();
            for consumer in consumers {
                consumer.join().map_err(|_| anyhow!("a consumer panicked"))??;
            }
            Ok(())
        })
    }

    fn run_consumer(&self, bootstrap: &str, number: i32) -> Result<()> {
        let mut config = ClientConfig::new();
        for (name, value) in self.settings {
            config.set(*name, *value);
        }
        let consumer: BaseConsumer = config
            .set("bootstrap.servers", bootstrap)
            .set("group.id", "bench")
            .set("enable.auto.commit", "false")
            // A fetch that waits at the end delays the next round.
            .set("fetch.wait.max.ms", "10")
            .set("max.partition.fetch.bytes", self.partition_fetch_bytes.to_string())
            .create()?;
        let mut assignment = TopicPartitionList::new();
        let mut wanted = 0;
        let first = |consumer| self.partitions * consumer / self.consumers;
        for partition in first(number)..first(number + 1) {
            wanted += match self.records {
                Some(records) => records / self.partitions as u64,
                None => consumer.fetch_watermarks(self.topic, partition, RECORD_TIMEOUT)?.1 as u64,
            };
            assignment.add_partition_offset(self.topic, partition, Offset::Beginning)?;
        }
        for _ in 0..self.rounds {
            consumer.assign(&assignment)?;
            for _ in 0..wanted {
                let message = consumer.poll(RECORD_TIMEOUT).context("nothing more comes")??;
                ensure!(message.payload_len() == RECORD_BYTES, "{} bytes", message.payload_len());
            }
        }
        Ok(())
    }
}

/// A consumer that follows all partitions of a topic.
#[derive(Debug)]
pub struct TailConsumer {
    stop: mpsc::SyncSender<()>,
    records: thread::JoinHandle<Result<u64>>,
}

impl TailConsumer {
    /// Starts it with a client id, which may name its zone.
    pub fn start(bootstrap: &str, topic: &str, partitions: i32, client_id: &str) -> Result<Self> {
        let consumer: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", bootstrap)
            .set("group.id", "bench-tail")
            .set("client.id", client_id)
            .create()?;
        let mut assignment = TopicPartitionList::new();
        for partition in 0..partitions {
            assignment.add_partition_offset(topic, partition, Offset::Beginning)?;
        }
        consumer.assign(&assignment)?;
        let (stop, stopped) = mpsc::sync_channel(0);
        let records = thread::spawn(move || {
            let mut records = 0;
            while stopped.try_recv() == Err(mpsc::TryRecvError::Empty) {
                let message = consumer.poll(Duration::from_millis(100)).transpose()?;
                records += u64::from(message.is_some());
            }
            Ok(records)
        });
        Ok(Self { stop, records })
    }

    /// Returns the number of records that it has read.
    pub fn stop(self) -> Result<u64> {
        drop(self.stop);
        self.records.join().map_err(|_| anyhow!("a consumer panicked"))?
    }
}

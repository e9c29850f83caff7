//! A reader of the ledger's committed records. It skips aborted ones by the rule of Kafka's clients.

use std::collections::BTreeSet;
use std::io;

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use ottla_wire::batch::walk;
use uuid::Uuid;

use super::history::{History, Visible};
use super::{LEDGER, Ledger};
use crate::nodes::client::{Client, PARTITIONS};
use crate::nodes::leaders::{LeaderConnection, connect_to_leaders};
use crate::nodes::lock;
use crate::protocol::batch::read;
use crate::protocol::checker::Violation;

/// The share of rounds after which it reads from the begin again, where merges have been.
const RESTARTS: f64 = 0.03;

/// See the module.
pub(super) struct Auditor {
    client: Client,
    ledger: Ledger,
    /// The number of losses before this read.
    losses: usize,
    positions: [i64; PARTITIONS as usize],
    visible: [Visible; PARTITIONS as usize],
}

impl Auditor {
    pub fn new(client: Client, ledger: Ledger) -> Self {
        let losses = lock(&ledger.0).losses.len();
        Self { client, ledger, losses, positions: Default::default(), visible: Default::default() }
    }

    /// Reads until producers must stop.
    pub async fn run(mut self) {
        let _running = self.client.count();
        while !self.client.may_producers_stop() {
            let is_outdated = lock(&self.ledger.0).losses.len() != self.losses;
            if is_outdated || self.client.random.chance(10.0 * RESTARTS) {
                self = Self::new(self.client, self.ledger);
            }
            let is_done =
                |client: &Client, _| client.may_producers_stop() || client.random.chance(RESTARTS);
            self.read_until(is_done).await;
        }
    }

    /// Reads until no transaction is open, and checks that each is whole.
    pub async fn run_to_end(mut self) {
        while !self.read_until(|_, is_at_end| is_at_end).await {}
        self.check(|history| history.check_whole(&self.visible));
        lock(&self.ledger.0).is_audited = true;
    }

    /// Returns `false` after an error.
    async fn read_until(&mut self, is_done: fn(&Client, bool) -> bool) -> bool {
        let read = async {
            let mut bootstrap = self.client.connect().await?;
            let topic = self.client.topic(&mut bootstrap, LEDGER).await?;
            let mut leaders =
                connect_to_leaders(&self.client, bootstrap, topic, 0..PARTITIONS).await?;
            loop {
                let mut is_at_end = true;
                for leader in &mut leaders {
                    is_at_end &= self.fetch(leader, topic).await?;
                }
                if is_done(&self.client, is_at_end) {
                    return io::Result::Ok(());
                }
                self.client.rest(100).await;
            }
        };
        let Err(error) = read.await else { return true };
        self.client.trace.note(format_args!("auditor: {error}"));
        self.client.pause(500).await;
        false
    }

    /// Returns whether its partitions are read to their high watermarks.
    async fn fetch(
        &mut self,
        leader: &mut LeaderConnection,
        topic: ottla_model::TopicId,
    ) -> io::Result<bool> {
        // Small responses end inside of transactions.
        let bytes_max = if self.client.random.chance(0.3) { 300 } else { 1 << 20 };
        let partition = |index: &i32| {
            FetchPartition::default()
                .with_partition(*index)
                .with_fetch_offset(self.positions[*index as usize])
                .with_partition_max_bytes(bytes_max)
        };
        let requested = FetchTopic::default()
            .with_topic_id(Uuid::from_u128(topic.0))
            .with_partitions(leader.partitions.iter().map(partition).collect());
        let request = FetchRequest::default()
            .with_isolation_level(1)
            .with_max_wait_ms(200)
            .with_min_bytes(1)
            .with_max_bytes(1 << 20)
            .with_topics(vec![requested]);
        let response = leader.connection.call(13, &request).await?;
        self.client.check("fetch", topic, response.error_code)?;
        let mut at_end = 0;
        for found in response.responses.iter().flat_map(|topic| &topic.partitions) {
            self.client.check("fetch", topic, found.error_code)?;
            if found.preferred_read_replica.0 >= 0 {
                return Err(io::Error::other("turns to its own zone"));
            }
            let at = found.partition_index as usize;
            let before = self.visible[at].len();
            self.consume(found)?;
            if self.visible[at].len() > before {
                self.check(|history| history.check_read(found.partition_index, &self.visible[at]));
            }
            at_end += usize::from(self.positions[at] == found.high_watermark);
        }
        Ok(at_end == leader.partitions.len())
    }

    fn consume(&mut self, found: &PartitionData) -> io::Result<()> {
        let at = found.partition_index as usize;
        let mut listed: Vec<_> = found.aborted_transactions.iter().flatten().collect();
        let mut aborted = BTreeSet::new();
        for batch in walk(found.records.as_deref().unwrap_or_default()) {
            let (header, bytes) = batch.map_err(io::Error::other)?;
            let offset = header.base_offset;
            assert_eq!(offset, self.positions[at], "D3: the offsets of the ledger are dense");
            assert!(
                offset < found.last_stable_offset,
                "T1: {offset} is behind the last stable offset"
            );
            assert_eq!(
                crc32c::crc32c(&bytes[21..]),
                header.crc,
                "I-ONE: the batch at {offset} is damaged"
            );
            self.positions[at] += 1;
            let begun = listed.extract_if(.., |listed| listed.first_offset <= offset);
            aborted.extend(begun.map(|listed| listed.producer_id.0));
            if header.is_control() {
                aborted.remove(&header.producer_id);
            } else if !aborted.contains(&header.producer_id) {
                self.visible[at]
                    .push((offset, read(bytes).map_err(io::Error::other)?.send as usize));
            }
        }
        Ok(())
    }

    /// Notes the first broken promise. A read from before a loss proves nothing.
    fn check(&self, promise: impl FnOnce(&mut History) -> Result<(), Violation>) {
        let mut history = lock(&self.ledger.0);
        if history.violation.is_none() && history.losses.len() == self.losses {
            history.violation = promise(&mut history).err();
        }
    }
}

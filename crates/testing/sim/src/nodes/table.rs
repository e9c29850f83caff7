//! Key compaction and purges as actors: a client writes a compacted partition, and reads all of it now and then.
//!
//! K1: each read has the last value of every key, and no deleted one. K2: at rest, no replaced value is read,
//! and the last offset has its record.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use ottla_control_api::MergeConfigs;
use ottla_model::TopicId;
use ottla_test_kit::key_history::KeyHistory;
use ottla_test_kit::keyed;
use tokio::time::Instant;
use uuid::Uuid;

use super::client::{Client, topic_name};
use super::client_zone::ClientZone;
use super::connection::Connection;
use super::leaders::connect_to_leaders;
use super::lock;
use super::world::World;
use crate::protocol::checker::Violation;

const TABLE: &str = "table";
/// A slower read may miss a tombstone. Replicated time can run at twice real speed.
const READ_TIME_MAX: Duration = Duration::from_secs(2);
/// `ottla.purge.deadline.ms` while faults last.
const PURGE_DEADLINE_MS: i64 = 40_000;
/// K2 holds after this time without faults. A compactor skips an object that it could not read for ten minutes.
const COMPACTED_MS_MAX: u64 = 660_000;

/// The history of the client.
#[derive(Debug, Default)]
pub struct TableHistory {
    pub keys: KeyHistory,
    violation: Option<Violation>,
    /// The last read had no replaced value and no tombstone before its last record, which had the last offset.
    is_compacted: bool,
}

pub type SharedTable = Arc<Mutex<TableHistory>>;

/// The configs of a topic, if it is the table. Its records are old, so no clock delays their key compaction.
pub(super) fn configs(topic: &str) -> impl Iterator<Item = (&'static str, String)> {
    let all = [
        ("cleanup.policy", "compact"),
        ("max.compaction.lag.ms", "1000"),
        ("delete.retention.ms", "6000"),
    ];
    all.into_iter().filter(move |_| topic == TABLE).map(|(name, value)| (name, value.to_owned()))
}

impl World {
    /// The step of this second, in a run that has the table.
    pub(super) fn run_table(&mut self) {
        let (Some(from), second) = (self.operator.table_from, self.now_ms / 1_000) else { return };
        if second == from {
            self.start_table();
        }
        if second % 60 == 10 {
            self.set_config(MergeConfigs::PURGE_DEADLINE, PURGE_DEADLINE_MS);
        }
    }

    pub(super) fn start_table(&mut self) -> SharedTable {
        let table = self.operator.table.insert(SharedTable::default());
        let ClientZone { process, client } = &self.zones[0];
        process.spawn(TableClient { client: client.clone(), table: table.clone() }.run(false));
        table.clone()
    }

    pub(super) fn check_table(&self) -> Result<(), Violation> {
        self.operator
            .table
            .as_ref()
            .and_then(|table| lock(table).violation.clone())
            .map_or(Ok(()), Err)
    }

    /// Reads until K2 holds, after the writer has stopped. A random run then ends its purges, so that the bucket rests.
    pub(super) fn audit_table(&mut self) -> Result<(), Violation> {
        if self.operator.table_from.is_some() {
            self.set_config(MergeConfigs::PURGE_DEADLINE, i64::MAX);
        }
        let Some(table) = self.operator.table.clone() else { return Ok(()) };
        lock(&table).is_compacted = false;
        let ClientZone { process, client } = &self.zones[0];
        process.spawn(TableClient { client: client.clone(), table: table.clone() }.run(true));
        self.within(COMPACTED_MS_MAX, "K2: the table is not compacted", |_| {
            lock(&table).is_compacted
        })?;
        self.fault_counts.add("values compacted away", lock(&table).keys.replaced().len() as u64);
        ["K1", "K2"].into_iter().for_each(|promise| self.checker.count(promise));
        Ok(())
    }
}

struct TableClient {
    client: Client,
    table: SharedTable,
}

impl TableClient {
    async fn run(self, is_audit: bool) {
        let _running = self.client.count();
        while if is_audit {
            !lock(&self.table).is_compacted
        } else {
            !self.client.may_producers_stop()
        } {
            if let Err(error) = self.round(if is_audit { 0 } else { 12 }).await {
                self.client.trace.note(format_args!("table: {error}"));
            }
            self.client.pause(1_000).await;
        }
    }

    async fn round(&self, writes: u32) -> io::Result<()> {
        let mut bootstrap = self.client.connect().await?;
        let topic = self.client.topic(&mut bootstrap, TABLE).await?;
        let mut leaders = connect_to_leaders(&self.client, bootstrap, topic, 0..1).await?;
        let connection = &mut leaders.first_mut().ok_or(io::ErrorKind::NotConnected)?.connection;
        for _ in (0..writes).take_while(|_| !self.client.may_producers_stop()) {
            let records = lock(&self.table).keys.draw(&self.client.random, 1_000);
            let written = self.write(connection, topic, keyed::encode(&records)).await;
            lock(&self.table).keys.sent(records, written.as_ref().ok().copied());
            written?;
            self.client.rest(300).await;
        }
        self.read(connection, topic).await
    }

    async fn write(
        &self,
        connection: &mut Connection,
        topic: TopicId,
        batch: bytes::Bytes,
    ) -> io::Result<i64> {
        let partition = PartitionProduceData::default().with_records(Some(batch));
        let data = TopicProduceData::default()
            .with_name(topic_name(TABLE))
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![data]);
        let response = &connection.call(9, &request).await?.responses[0].partition_responses[0];
        self.client.check("produce", topic, response.error_code).map(|()| response.base_offset)
    }

    async fn read(&self, connection: &mut Connection, topic: TopicId) -> io::Result<()> {
        let (began, mut end) = (Instant::now(), lock(&self.table).keys.end());
        let (mut position, mut read) = (0, Vec::new());
        while position < end {
            let bytes_max = 512 << self.client.random.below(10);
            let partition = FetchPartition::default()
                .with_fetch_offset(position)
                .with_partition_max_bytes(bytes_max);
            let requested = FetchTopic::default()
                .with_topic_id(Uuid::from_u128(topic.0))
                .with_partitions(vec![partition]);
            let request = FetchRequest::default()
                .with_max_wait_ms(200)
                .with_min_bytes(1)
                .with_topics(vec![requested]);
            let response = connection.call(13, &request).await?;
            let found =
                &response.responses.first().ok_or(io::ErrorKind::InvalidData)?.partitions[0];
            self.client.check("fetch", topic, found.error_code)?;
            if found.preferred_read_replica.0 >= 0 || began.elapsed() > READ_TIME_MAX {
                return Err(io::Error::other("gives up its read"));
            }
            end = end.max(found.high_watermark);
            read.extend(keyed::decode(found.records.as_deref().unwrap_or_default(), &mut position));
        }
        let mut table = lock(&self.table);
        let replaced = table.keys.replaced();
        let has_tail = read.last().map_or(0, |(offset, _)| offset + 1) == position;
        table.is_compacted = has_tail
            && read.iter().all(|(offset, one)| match &one.value {
                Some(value) => !replaced.contains(value),
                None => offset + 1 == position,
            });
        table.violation = table.violation.take().or(table.keys.check(&read).err());
        Ok(())
    }
}

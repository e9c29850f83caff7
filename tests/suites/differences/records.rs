//! Questions about records.

use bytes::Bytes;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::{
    BrokerId, DeleteRecordsRequest, InitProducerIdRequest, ListOffsetsRequest,
    OffsetForLeaderEpochRequest, ProducerId, TransactionalId,
};
use ottla_tests::raw::topic_name;
use ottla_tests::topic::batch;

use super::case::{COMPACTED, Case, TOPIC, WRITTEN, case, fetch, produce, text};

/// All questions of this file.
pub fn cases() -> Vec<Case> {
    [refused(), copied(), read(), offsets()].into_iter().flatten().collect()
}

/// None of them stores a record: the other questions see the same log in all versions.
fn refused() -> Vec<Case> {
    let good = || batch(&["4".to_owned()], 1_000, None).unwrap_or_default();
    let damaged = || {
        let mut bytes = good().to_vec();
        if let Some(last) = bytes.last_mut() {
            *last ^= 1;
        }
        Bytes::from(bytes)
    };
    let init = |id: Option<&str>| {
        let id = id.map(|id| TransactionalId(text(id)));
        InitProducerIdRequest::default()
            .with_transactional_id(id)
            .with_transaction_timeout_ms(60_000)
    };
    vec![
        case("to a missing topic", produce("missing", 0, good())),
        case("to a missing partition", produce(TOPIC, 9, good())),
        case("with a wrong checksum", produce(TOPIC, 0, damaged())),
        case("with half a batch", produce(TOPIC, 0, good().slice(..40))),
        case("with unknown acks", produce(TOPIC, 0, good()).with_acks(2)),
        case("without keys in a compacted topic", produce(COMPACTED, 0, good())),
        case("a new id", init(None)).varied(),
        case("an epoch without an id", init(None).with_producer_epoch(3)),
        case("an id without an epoch", init(None).with_producer_id(ProducerId(3))),
        case("an empty transactional id", init(Some(""))),
    ]
}

/// Batches as tools send them that copy the bytes of another cluster. Some are stored.
fn copied() -> Vec<Case> {
    /// Places in the header of a batch.
    const LEADER_EPOCH: usize = 12;
    const CHECKSUM: usize = 17;
    const ATTRIBUTES: usize = 21;
    let changed = |change: &dyn Fn(&mut [u8])| {
        let mut batch = batch(&["4".to_owned()], 1_000, None).unwrap_or_default().to_vec();
        change(&mut batch);
        let checksum = crc32c::crc32c(&batch[ATTRIBUTES..]);
        batch[CHECKSUM..ATTRIBUTES].copy_from_slice(&checksum.to_be_bytes());
        produce(WRITTEN, 0, Bytes::from(batch))
    };
    let with_bits = |bits: u16| {
        changed(&|batch| batch[ATTRIBUTES..ATTRIBUTES + 2].copy_from_slice(&bits.to_be_bytes()))
    };
    let elsewhere = changed(&|batch| {
        batch[..8].copy_from_slice(&1_000_u64.to_be_bytes());
        batch[LEADER_EPOCH..LEADER_EPOCH + 4].copy_from_slice(&7_u32.to_be_bytes());
    });
    vec![
        case("a batch", changed(&|_| {})).varied(),
        case("a batch with the offset and epoch of another log", elsewhere),
        case("a batch with an unknown codec", with_bits(0x07)),
        case("a batch with the time of a broker", with_bits(0x08)),
        case("a batch of a transaction without a producer", with_bits(0x10)),
        case("a control batch", with_bits(0x20)),
        case("a batch with a delete horizon", with_bits(0x40)),
        case("a batch with unknown attributes", with_bits(0x80)),
    ]
}

fn read() -> Vec<Case> {
    let at_once = |partition, offset| fetch(TOPIC, partition, offset);
    vec![
        case("all records", at_once(0, 0)).varied(),
        case("records from the middle of a batch", at_once(0, 1)),
        case("the end", at_once(0, 3)),
        case("committed records", at_once(0, 3).with_isolation_level(1)),
        case("behind the end", at_once(0, 4)),
        case("before the beginning", at_once(0, -1)),
        case("a missing partition", at_once(9, 0)),
        case("a missing topic", fetch("missing", 0, 0)),
    ]
}

/// Looks up an offset in one partition.
pub fn list(name: &str, partition: i32, timestamp: i64) -> ListOffsetsRequest {
    let partition =
        ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(timestamp);
    let topic =
        ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(vec![partition]);
    ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic])
}

fn offsets() -> Vec<Case> {
    let of_epoch = |partition, epoch| {
        let partition = OffsetForLeaderPartition::default()
            .with_partition(partition)
            .with_current_leader_epoch(-1)
            .with_leader_epoch(epoch);
        let topic = OffsetForLeaderTopic::default()
            .with_topic(topic_name(TOPIC))
            .with_partitions(vec![partition]);
        OffsetForLeaderEpochRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_topics(vec![topic])
    };
    let delete = |name: &str, partition, offset| {
        let partition =
            DeleteRecordsPartition::default().with_partition_index(partition).with_offset(offset);
        let topic = DeleteRecordsTopic::default()
            .with_name(topic_name(name))
            .with_partitions(vec![partition]);
        DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(50_000)
    };
    vec![
        case("the last", list(TOPIC, 0, -1)).varied(),
        case("the first", list(TOPIC, 0, -2)),
        case("the newest", list(TOPIC, 0, -3)),
        case("the first local one", list(TOPIC, 0, -4)),
        case("the last tiered one", list(TOPIC, 0, -5)),
        case("by time", list(TOPIC, 0, 500)),
        case("by a later time", list(TOPIC, 0, i64::MAX)),
        case("an unknown kind", list(TOPIC, 0, -99)),
        case("of a missing partition", list(TOPIC, 9, -1)),
        case("of a missing topic", list("missing", 0, -1)),
        case("of an epoch", of_epoch(0, 0)).varied(),
        case("of a later epoch", of_epoch(0, 99)),
        case("of a missing partition", of_epoch(9, 0)),
        case("behind the end", delete(TOPIC, 0, 9)),
        case("before the beginning", delete(TOPIC, 0, -2)),
        case("none", delete(TOPIC, 0, 0)),
        case("of a missing partition", delete(TOPIC, 9, 0)),
        case("some", delete(TOPIC, 1, 2)).varied(),
    ]
}

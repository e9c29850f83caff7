//! Committed offsets, group metadata and tombstones as record batches.
//!
//! Key and value of an offset have version 1, which every tool reads. Kafka itself writes version 3 of the value since
//! 2.1 and version 4 since 4.1: they say no more about the offset than its leader epoch, and older tools fail at them.
//! The value of a group has version 3, the first with instance ids. A tombstone has no value.
//!
//! ```text
//! offset  key    version i16 = 1 · group string · topic string · partition i32
//!         value  version i16 = 1 · offset i64 · metadata string · commit time i64 · expiry time i64
//! group   key    version i16 = 2 · group string
//!         value  version i16 = 3 · protocol type string · generation i32 · protocol string · leader string
//!                · time i64 · count i32 · members
//! member  id string · instance id string · client id string · host string · rebalance timeout i32
//!         · session timeout i32 · subscription bytes · assignment bytes
//! string  length i16, −1 for none · bytes            bytes  length i32 · bytes
//! ```
//!
//! Sources: Kafka's `OffsetCommitKey.json`, `OffsetCommitValue.json`, `GroupMetadataKey.json`,
//! `GroupMetadataValue.json`.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::records::{
    Compression, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, Record, RecordBatchEncoder,
    RecordEncodeOptions, TimestampType,
};
use ottla_control_api::{OffsetRecord, OffsetRecordContent, time_of_offset};
use ottla_format::command::{CommittedOffset, GroupMetadata};
use ottla_model::{LEADER_EPOCH, Offset};

pub(super) const OFFSET_VERSION: i16 = 1;
const GROUP_KEY_VERSION: i16 = 2;
const GROUP_VALUE_VERSION: i16 = 3;
/// The expiry time of an offset that has none of its own.
const NO_EXPIRY: i64 = -1;

/// Records of one millisecond.
#[derive(Clone, Debug)]
pub(super) struct OffsetsBatch {
    /// The record batch as clients receive it.
    pub bytes: Bytes,
    /// The offset of its first record.
    pub first: Offset,
    /// The offset behind its last record.
    pub next: Offset,
}

/// Encodes records in offset order: one batch for each millisecond.
pub(super) fn encode(records: &[OffsetRecord], wall_offset_ms: i64) -> Vec<OffsetsBatch> {
    let same_time = |one: &OffsetRecord, next: &OffsetRecord| {
        time_of_offset(one.offset) == time_of_offset(next.offset)
    };
    records.chunk_by(same_time).filter_map(|same| batch(same, wall_offset_ms)).collect()
}

fn batch(records: &[OffsetRecord], wall_offset_ms: i64) -> Option<OffsetsBatch> {
    let (first, last) = (records.first()?.offset, records.last()?.offset);
    // The encoder begins another batch where offsets and sequences diverge. The first sequence is "none".
    let records: Vec<Record> =
        (-1..).zip(records).map(|(at, record)| encoded(record, at, wall_offset_ms)).collect();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    let mut bytes = BytesMut::new();
    RecordBatchEncoder::encode(&mut bytes, &records, &options)
        .expect("a page of the topic is shorter than the longest batch");
    Some(OffsetsBatch { bytes: bytes.freeze(), first, next: last.plus(1) })
}

fn encoded(record: &OffsetRecord, sequence: i32, wall_offset_ms: i64) -> Record {
    let committed_at = time_of_offset(record.offset).0.saturating_add(wall_offset_ms);
    let mut key = BytesMut::new();
    let value = match &record.content {
        OffsetRecordContent::Offset(topic, partition, committed) => {
            key.put_i16(OFFSET_VERSION);
            put_string(&mut key, record.group.as_str());
            put_string(&mut key, topic.as_str());
            key.put_i32(partition.0);
            committed.as_ref().map(|committed| offset_value(committed, committed_at))
        }
        OffsetRecordContent::Group(metadata) => {
            key.put_i16(GROUP_KEY_VERSION);
            put_string(&mut key, record.group.as_str());
            metadata.as_ref().map(|metadata| group_value(metadata, committed_at))
        }
    };
    Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: LEADER_EPOCH.0,
        producer_id: NO_PRODUCER_ID,
        producer_epoch: NO_PRODUCER_EPOCH,
        timestamp_type: TimestampType::Creation,
        offset: record.offset.0,
        sequence,
        timestamp: committed_at,
        key: Some(key.freeze()),
        value,
        headers: Default::default(),
    }
}

fn offset_value(committed: &CommittedOffset, committed_at: i64) -> Bytes {
    let mut value = BytesMut::new();
    value.put_i16(OFFSET_VERSION);
    value.put_i64(committed.offset.0);
    put_string(&mut value, &committed.metadata);
    value.put_i64(committed_at);
    value.put_i64(NO_EXPIRY);
    value.freeze()
}

fn group_value(metadata: &GroupMetadata, written_at: i64) -> Bytes {
    let mut value = BytesMut::new();
    value.put_i16(GROUP_VALUE_VERSION);
    put_string(&mut value, &metadata.protocol_type);
    value.put_i32(metadata.generation);
    put_optional(&mut value, metadata.protocol.as_deref());
    put_optional(&mut value, metadata.leader.as_deref());
    value.put_i64(written_at);
    put_length(&mut value, metadata.members.len());
    for member in &metadata.members {
        put_string(&mut value, &member.member_id);
        put_optional(&mut value, member.instance_id.as_deref());
        put_string(&mut value, &member.client_id);
        put_string(&mut value, &member.client_host);
        value.put_i32(member.rebalance_timeout_ms);
        value.put_i32(member.session_timeout_ms);
        let chosen =
            member.protocols.iter().find(|(name, _)| Some(name) == metadata.protocol.as_ref());
        for bytes in [chosen.map_or(&[][..], |(_, subscription)| subscription), &member.assignment]
        {
            put_length(&mut value, bytes.len());
            value.put_slice(bytes);
        }
    }
    value.freeze()
}

fn put_length(out: &mut BytesMut, length: usize) {
    out.put_i32(i32::try_from(length).expect("a group is shorter than a command"));
}

fn put_optional(out: &mut BytesMut, text: Option<&str>) {
    match text {
        Some(text) => put_string(out, text),
        None => out.put_i16(-1),
    }
}

fn put_string(out: &mut BytesMut, text: &str) {
    out.put_i16(i16::try_from(text.len()).expect("the control plane keeps no longer text"));
    out.put_slice(text.as_bytes());
}

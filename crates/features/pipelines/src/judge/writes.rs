//! The topics that a pipeline writes, and the records of one round.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_model::TopicId;
use ottla_service::records::NewRecord;

use super::ResultPlace;
use crate::limits::{RECORD_BYTES_MAX, RECORD_OVERHEAD_BYTES};
use crate::stored::{
    self, InstanceId, InstanceRecord, LateResult, PAYLOAD_PARTITION, PipelineVersion, payload_key,
};

/// The positions of the state topic and of the history topic among the targets.
pub(crate) const STATE_TARGET: usize = 0;
pub(crate) const HISTORY_TARGET: usize = 1;

/// The longest key of a payload.
const PAYLOAD_KEY_BYTES_MAX: usize = 40;

/// A topic that a pipeline writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TargetTopic {
    pub name: String,
    /// As the writer sees it.
    pub id: TopicId,
    pub partitions: i32,
    /// Its `max.message.bytes`.
    pub bytes_max: usize,
    pub needs_keys: bool,
    /// Whether it checks records against schemas, so that only a write shows whether it accepts one.
    pub is_validated: bool,
}

/// All topics that the stored versions write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TargetTopics {
    pub topics: Vec<TargetTopic>,
    /// The task topic of each slot.
    pub tasks: BTreeMap<usize, usize>,
    /// The topic of each output, by version, stage and output; `None` for an internal one.
    pub outputs: BTreeMap<u32, Vec<Vec<Option<usize>>>>,
}

impl TargetTopic {
    /// The part of its id that a task's place has.
    pub fn tag(&self) -> u32 {
        self.id.0 as u32
    }

    /// Whether it accepts a record of this size.
    pub fn fits(&self, record_bytes: usize) -> bool {
        record_bytes + RECORD_OVERHEAD_BYTES <= self.bytes_max
    }
}

impl TargetTopics {
    /// Whether the state topic can keep a payload of this size.
    pub fn fits_state(&self, payload_bytes: usize) -> bool {
        payload_bytes <= RECORD_BYTES_MAX
            && self.topics[STATE_TARGET].fits(payload_bytes + PAYLOAD_KEY_BYTES_MAX)
    }
}

/// A partition of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TargetPartition {
    pub target: usize,
    pub partition: i32,
}

impl TargetPartition {
    pub const fn of_state(partition: i32) -> Self {
        Self { target: STATE_TARGET, partition }
    }
}

/// The records of one transaction.
#[derive(Debug, Default)]
pub(crate) struct RoundWrites {
    pub records: BTreeMap<TargetPartition, Vec<NewRecord>>,
    /// For each output, the result that it comes from.
    pub origins: BTreeMap<TargetPartition, Vec<ResultPlace>>,
    /// The offset that the first record of a partition gets, unless another producer writes there.
    pub ends: BTreeMap<TargetPartition, i64>,
    bytes: usize,
}

/// The bytes of a record's key, value and headers, with the lengths of the headers.
pub(crate) fn record_bytes(record: &NewRecord) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers: usize =
        record.headers.iter().map(|(name, value)| name.len() + length(value) + 4).sum();
    length(&record.key) + length(&record.value) + headers
}

impl RoundWrites {
    pub fn after(ends: BTreeMap<TargetPartition, i64>) -> Self {
        Self { ends, ..Self::default() }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The offset that the next record of a partition should get.
    pub fn next_offset(&self, place: TargetPartition) -> i64 {
        let written = self.records.get(&place).map_or(0, Vec::len);
        self.ends.get(&place).copied().unwrap_or(0) + written as i64
    }

    /// Adds a record, and returns the offset that it should get.
    pub fn push(&mut self, place: TargetPartition, record: NewRecord) -> i64 {
        let offset = self.next_offset(place);
        self.bytes += record_bytes(&record) + 16;
        self.records.entry(place).or_default().push(record);
        offset
    }

    pub fn push_state(&mut self, partition: i32, key: Bytes, value: Option<Bytes>) -> i64 {
        let record = NewRecord { key: Some(key), value, ..NewRecord::default() };
        self.push(TargetPartition::of_state(partition), record)
    }

    pub fn push_history(&mut self, key: InstanceId, record: &InstanceRecord) {
        let value = Some(stored::encode(record));
        let record = NewRecord { key: Some(key.encode()), value, ..NewRecord::default() };
        self.push(TargetPartition { target: HISTORY_TARGET, partition: 0 }, record);
    }

    /// Adds a note about a result whose instance neither runs nor has failed.
    pub fn push_late_result(&mut self, instance: InstanceId, slot: usize, late: LateResult) {
        let key = Some(payload_key(instance, Some(slot)));
        let record = NewRecord { key, value: Some(stored::encode(&late)), ..NewRecord::default() };
        self.push(TargetPartition { target: HISTORY_TARGET, partition: 0 }, record);
    }

    /// Adds a tombstone for each payload that an instance can have.
    pub fn remove_payloads(&mut self, instance: InstanceId, version: &PipelineVersion) {
        self.push_state(PAYLOAD_PARTITION, payload_key(instance, None), None);
        for (edges, slot) in version.graph.stages.iter().zip(&version.slots) {
            if !edges.needed_outputs.is_empty() {
                self.push_state(PAYLOAD_PARTITION, payload_key(instance, Some(*slot)), None);
            }
        }
    }

    /// Removes the records, and returns them with the expected offsets of the payloads. The next records follow their marker.
    pub fn take(&mut self) -> Self {
        let payloads = TargetPartition::of_state(PAYLOAD_PARTITION);
        let ends = self.ends.get(&payloads).map(|end| (payloads, *end)).into_iter().collect();
        for (place, records) in &self.records {
            *self.ends.entry(*place).or_default() += records.len() as i64 + 1;
        }
        Self {
            records: std::mem::take(&mut self.records),
            origins: std::mem::take(&mut self.origins),
            ends,
            bytes: std::mem::take(&mut self.bytes),
        }
    }
}

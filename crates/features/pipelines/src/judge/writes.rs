//! The topics that a pipeline writes, and the records of one round.

use std::collections::BTreeMap;

use ottla_model::TopicId;
use ottla_wire::batch::builder::BatchBuilder;
use ottla_wire::fetched::FetchedRecord;

use super::ResultPlace;
use crate::limits::{BATCH_BYTES, RECORD_BYTES_MAX, RECORD_OVERHEAD_BYTES};
use crate::stored::{
    self, InstanceId, InstanceRecord, LateResult, PAYLOAD_PARTITION, PipelineVersion, payload_key,
};

/// The positions of the state topic and of the history topic among the targets.
pub(crate) const STATE_TARGET: usize = 0;
pub(crate) const HISTORY_TARGET: usize = 1;

const HISTORY: TargetPartition = TargetPartition { target: HISTORY_TARGET, partition: 0 };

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

/// The records of one transaction. Each is packed at once, while its bytes are in the processor's cache.
pub(crate) struct RoundWrites {
    pub partitions: BTreeMap<TargetPartition, PartitionWrites>,
    /// The bound of a batch, by target.
    batch_bytes: Vec<usize>,
    bytes: usize,
}

/// The records for one partition.
#[derive(Default)]
pub(crate) struct PartitionWrites {
    pub batches: Vec<OpenBatch>,
    /// For each output, the result that it comes from.
    pub origins: Vec<ResultPlace>,
    /// The offset that the first record gets, unless another producer writes there.
    first_offset: i64,
    /// Whether that offset follows from a look at the partition.
    is_end_known: bool,
    records: usize,
    /// The bytes of the last round that the batches have not reached yet. A buffer that grows would be copied.
    expected_bytes: usize,
}

/// A batch without its producer and its time.
pub(crate) struct OpenBatch {
    pub builder: BatchBuilder,
    pub records: usize,
}

/// The bytes of a record's key, value and headers, with the lengths of the headers.
pub(crate) fn record_bytes(record: &FetchedRecord<'_>) -> usize {
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers: usize =
        record.headers.iter().map(|(name, value)| name.len() + length(*value) + 4).sum();
    length(record.key) + length(record.value) + headers
}

/// A record without headers.
pub(crate) fn keyed<'a>(key: &'a [u8], value: Option<&'a [u8]>) -> FetchedRecord<'a> {
    FetchedRecord { key: Some(key), value, ..FetchedRecord::default() }
}

impl PartitionWrites {
    fn push(&mut self, record: &FetchedRecord<'_>, batch_bytes: usize) {
        self.records += 1;
        if let Some(last) = self.batches.last_mut()
            && last.builder.push(record, batch_bytes)
        {
            last.records += 1;
            return;
        }
        let capacity = self.expected_bytes.min(batch_bytes);
        self.expected_bytes -= capacity;
        let mut builder = BatchBuilder::with_capacity(capacity);
        // A broker refuses a record that is too large by itself.
        builder.push(record, usize::MAX);
        self.batches.push(OpenBatch { builder, records: 1 });
    }

    /// The same partition in the next round, whose records follow the marker of these.
    fn successor(&self) -> Self {
        let markers = i64::from(self.records > 0);
        Self {
            first_offset: self.first_offset + self.records as i64 + markers,
            is_end_known: self.is_end_known,
            expected_bytes: self.batches.iter().map(|batch| batch.builder.bytes()).sum(),
            ..Self::default()
        }
    }
}

impl RoundWrites {
    /// For targets with these values of `max.message.bytes`.
    pub fn new(bytes_max: impl IntoIterator<Item = usize>) -> Self {
        let batch_bytes = bytes_max.into_iter().map(|bytes| bytes.min(BATCH_BYTES)).collect();
        Self { partitions: BTreeMap::new(), batch_bytes, bytes: 0 }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Notes the offset behind the committed records of a partition.
    pub fn set_end(&mut self, place: TargetPartition, end: i64) {
        let writes = self.partitions.entry(place).or_default();
        writes.first_offset = end;
        writes.is_end_known = true;
    }

    /// The offset that the first record of a partition should get, if its end is known.
    pub fn first_offset(&self, place: TargetPartition) -> Option<i64> {
        let writes = self.partitions.get(&place)?;
        writes.is_end_known.then_some(writes.first_offset)
    }

    /// The offset that the next record of a partition should get.
    pub fn next_offset(&self, place: TargetPartition) -> i64 {
        self.partitions.get(&place).map_or(0, |writes| writes.first_offset + writes.records as i64)
    }

    /// Adds a record, and returns the offset that it should get.
    pub fn push(&mut self, place: TargetPartition, record: &FetchedRecord<'_>) -> i64 {
        self.bytes += record_bytes(record) + 16;
        let writes = self.partitions.entry(place).or_default();
        let offset = writes.first_offset + writes.records as i64;
        writes.push(record, self.batch_bytes[place.target]);
        offset
    }

    pub fn push_output(
        &mut self,
        place: TargetPartition,
        record: &FetchedRecord<'_>,
        origin: ResultPlace,
    ) {
        self.push(place, record);
        self.partitions.entry(place).or_default().origins.push(origin);
    }

    pub fn push_state(&mut self, partition: i32, key: &[u8], value: Option<&[u8]>) -> i64 {
        self.push(TargetPartition::of_state(partition), &keyed(key, value))
    }

    pub fn push_history(&mut self, key: InstanceId, record: &InstanceRecord) {
        self.push(HISTORY, &keyed(&key.encode(), Some(&stored::encode(record))));
    }

    /// Adds a note about a result whose instance neither runs nor has failed.
    pub fn push_late_result(&mut self, instance: InstanceId, slot: usize, late: LateResult) {
        self.push(
            HISTORY,
            &keyed(&payload_key(instance, Some(slot)), Some(&stored::encode(&late))),
        );
    }

    /// Adds a tombstone for each payload that an instance can have.
    pub fn remove_payloads(&mut self, instance: InstanceId, version: &PipelineVersion) {
        self.push_state(PAYLOAD_PARTITION, &payload_key(instance, None), None);
        for (edges, slot) in version.graph.stages.iter().zip(&version.slots) {
            if !edges.needed_outputs.is_empty() {
                self.push_state(PAYLOAD_PARTITION, &payload_key(instance, Some(*slot)), None);
            }
        }
    }

    /// Returns the records, and begins the next round.
    pub fn take(&mut self) -> Self {
        let partitions = self.partitions.iter().map(|(place, writes)| (*place, writes.successor()));
        let next = Self {
            partitions: partitions.collect(),
            batch_bytes: self.batch_bytes.clone(),
            bytes: 0,
        };
        let mut taken = std::mem::replace(self, next);
        taken.partitions.retain(|_, writes| writes.records > 0);
        taken
    }
}

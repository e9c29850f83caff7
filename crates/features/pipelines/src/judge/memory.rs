//! The parts of a judge that grow with the running instances.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::{MissingPayload, RoundWrites, TargetPartition};
use crate::limits::{INSTANCE_OVERHEAD_BYTES, RECOVERY_OFFSETS_MIN, RECOVERY_OFFSETS_PER_INSTANCE};
use crate::stored::{self, InstanceId, InstanceRecord, RUNNING_PARTITION};

/// The memory of a cached payload besides its bytes.
const PAYLOAD_OVERHEAD_BYTES: usize = 128;

/// The running and the queued instances. Between rounds they are encoded, which needs a fifth of the memory.
#[derive(Default)]
pub(super) struct RunningInstances {
    written: BTreeMap<InstanceId, WrittenInstance>,
    /// The same, by the offsets of their last records.
    by_offset: BTreeMap<i64, InstanceId>,
    /// The changes of this round. `None`: it has ended.
    changed: BTreeMap<InstanceId, Option<InstanceRecord>>,
    written_bytes: usize,
    changed_bytes: usize,
}

struct WrittenInstance {
    offset: i64,
    value: Bytes,
}

impl RunningInstances {
    pub fn bytes(&self) -> usize {
        self.written_bytes + self.written.len() * INSTANCE_OVERHEAD_BYTES
    }

    /// About the bytes that the changes of this round write.
    pub fn changed_bytes(&self) -> usize {
        self.changed_bytes
    }

    pub fn is_empty(&self) -> bool {
        self.written.is_empty() && self.changed.is_empty()
    }

    pub fn contains(&self, key: InstanceId) -> bool {
        self.changed.get(&key).map_or_else(|| self.written.contains_key(&key), Option::is_some)
    }

    pub fn get(&self, key: InstanceId) -> Option<InstanceRecord> {
        if let Some(changed) = self.changed.get(&key) {
            return changed.clone();
        }
        let value = &self.written.get(&key)?.value;
        Some(stored::decode(value, "instance").expect("the recovery has checked each record"))
    }

    pub fn put(&mut self, key: InstanceId, record: InstanceRecord) {
        let errors = record.stages.iter().flat_map(|stage| &stage.error);
        let details = record.events.iter().flat_map(|event| &event.detail);
        let texts: usize = errors.chain(details).map(String::len).sum();
        let bytes = 64 + 16 * (record.stages.len() + record.events.len()) + texts;
        if self.changed.insert(key, Some(record)).is_none() {
            self.changed_bytes += bytes;
        }
    }

    pub fn remove(&mut self, key: InstanceId) {
        self.changed.insert(key, None);
    }

    /// The last records, the oldest first.
    pub fn in_order(&self) -> impl Iterator<Item = (InstanceId, &Bytes)> {
        self.by_offset.values().map(|key| (*key, &self.written[key].value))
    }

    /// Notes a record of the running partition. `None` is a tombstone.
    pub fn note_written(&mut self, key: InstanceId, offset: i64, value: Option<Bytes>) {
        let replaced = match value {
            Some(value) => {
                self.written_bytes += value.len();
                self.by_offset.insert(offset, key);
                self.written.insert(key, WrittenInstance { offset, value })
            }
            None => self.written.remove(&key),
        };
        if let Some(replaced) = replaced {
            self.written_bytes -= replaced.value.len();
            self.by_offset.remove(&replaced.offset);
        }
    }

    /// Writes the changes of this round, and returns the offset from which a recovery then reads.
    pub fn write_changes(&mut self, writes: &mut RoundWrites) -> i64 {
        let changed = std::mem::take(&mut self.changed);
        let mut copies = 2 * changed.len();
        self.changed_bytes = 0;
        for (key, record) in changed {
            self.write(key, record.as_ref().map(stored::encode), writes);
        }
        let window =
            RECOVERY_OFFSETS_MIN + RECOVERY_OFFSETS_PER_INSTANCE * self.written.len() as i64;
        loop {
            let end = writes.next_offset(TargetPartition::of_state(RUNNING_PARTITION));
            let Some((&oldest, &key)) = self.by_offset.first_key_value() else { return end };
            if end - oldest <= window || copies == 0 {
                return oldest;
            }
            // One slow instance would otherwise make a recovery read all that has happened since its last change.
            copies -= 1;
            self.write(key, Some(self.written[&key].value.clone()), writes);
        }
    }

    fn write(&mut self, key: InstanceId, value: Option<Bytes>, writes: &mut RoundWrites) {
        let offset = writes.push_state(RUNNING_PARTITION, key.encode(), value.clone());
        self.note_written(key, offset, value);
    }
}

/// The payloads that were last written or read, by their offsets. Those of the present round are nowhere else.
#[derive(Default)]
pub(crate) struct PayloadCache {
    /// `None`: the state topic has lost it.
    values: BTreeMap<i64, Option<Bytes>>,
    order: VecDeque<i64>,
    bytes: usize,
}

impl PayloadCache {
    pub fn insert(&mut self, offset: i64, value: Option<Bytes>) {
        if !self.values.contains_key(&offset) {
            self.bytes += weight(value.as_ref());
            self.order.push_back(offset);
            self.values.insert(offset, value);
        }
    }

    pub(super) fn get(&self, offset: i64) -> Result<Option<&Bytes>, MissingPayload> {
        self.values.get(&offset).map(Option::as_ref).ok_or(MissingPayload(offset))
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Drops the oldest payloads beyond a bound. Only between two rounds.
    pub fn trim(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && let Some(offset) = self.order.pop_front()
        {
            self.bytes -= weight(self.values.remove(&offset).flatten().as_ref());
        }
    }
}

fn weight(payload: Option<&Bytes>) -> usize {
    PAYLOAD_OVERHEAD_BYTES + payload.map_or(0, Bytes::len)
}

/// One stage of one instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TaskRef {
    pub instance: InstanceId,
    pub slot: usize,
}

/// At most one timer for each task, in steady time.
#[derive(Default)]
pub(super) struct TaskTimers {
    by_task: BTreeMap<TaskRef, i64>,
    by_time: BTreeSet<(i64, TaskRef)>,
}

impl TaskTimers {
    pub fn set(&mut self, task: TaskRef, due: i64) {
        self.cancel(task);
        self.by_task.insert(task, due);
        self.by_time.insert((due, task));
    }

    pub fn cancel(&mut self, task: TaskRef) {
        if let Some(due) = self.by_task.remove(&task) {
            self.by_time.remove(&(due, task));
        }
    }

    pub fn next_due(&self) -> Option<i64> {
        self.by_time.first().map(|(due, _)| *due)
    }

    pub fn pop_due(&mut self, time: i64) -> Option<TaskRef> {
        let (_, task) = self.by_time.first().copied().filter(|(due, _)| *due <= time)?;
        self.cancel(task);
        Some(task)
    }
}

//! The running instances of a judge.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{RoundWrites, TargetPartition};
use crate::limits::{INSTANCE_OVERHEAD_BYTES, RECOVERY_OFFSETS_MIN, RECOVERY_OFFSETS_PER_INSTANCE};
use crate::stored::{self, InstanceId, InstanceRecord, RUNNING_PARTITION};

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

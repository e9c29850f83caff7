//! The running instances of a judge.

use std::collections::BTreeMap;

use super::{RoundWrites, TargetPartition};
use crate::limits::{INSTANCE_OVERHEAD_BYTES, RECOVERY_OFFSETS_MIN, RECOVERY_OFFSETS_PER_INSTANCE};
use crate::stored::{self, InstanceId, InstanceRecord, RUNNING_PARTITION};

/// The running and the queued instances. They are encoded, which needs a fifth of the memory.
#[derive(Default)]
pub(super) struct RunningInstances {
    written: BTreeMap<InstanceId, WrittenInstance>,
    /// The same, by the offsets of their last records.
    by_offset: BTreeMap<i64, InstanceId>,
    /// The last change, which is not written yet. The next decision usually changes the same instance again.
    latest: Option<(InstanceId, InstanceRecord)>,
    written_bytes: usize,
    /// The records of this round.
    changes: usize,
    buffer: Vec<u8>,
}

struct WrittenInstance {
    offset: i64,
    value: Box<[u8]>,
}

impl RunningInstances {
    pub fn bytes(&self) -> usize {
        self.written_bytes + self.written.len() * INSTANCE_OVERHEAD_BYTES
    }

    pub fn is_empty(&self) -> bool {
        self.written.is_empty() && self.latest.is_none()
    }

    pub fn contains(&self, key: InstanceId) -> bool {
        self.latest_of(key).is_some() || self.written.contains_key(&key)
    }

    pub fn get(&self, key: InstanceId) -> Option<InstanceRecord> {
        if let Some(record) = self.latest_of(key) {
            return Some(record.clone());
        }
        let value = &self.written.get(&key)?.value;
        Some(stored::decode(value, "instance").expect("the recovery has checked each record"))
    }

    pub fn put(&mut self, key: InstanceId, record: InstanceRecord, writes: &mut RoundWrites) {
        if self.latest_of(key).is_none() {
            self.write_latest(writes);
        }
        self.latest = Some((key, record));
    }

    pub fn remove(&mut self, key: InstanceId, writes: &mut RoundWrites) {
        self.latest.take_if(|(latest, _)| *latest == key);
        self.changes += 1;
        self.write(key, None, writes);
    }

    /// The last records, the oldest first.
    pub fn in_order(&self) -> impl Iterator<Item = (InstanceId, &[u8])> {
        self.by_offset.values().map(|key| (*key, &*self.written[key].value))
    }

    /// Notes a record of the running partition. `None` is a tombstone.
    pub fn note_written(&mut self, key: InstanceId, offset: i64, value: Option<&[u8]>) {
        let replaced = match value {
            Some(value) => {
                self.written_bytes += value.len();
                self.by_offset.insert(offset, key);
                self.written.insert(key, WrittenInstance { offset, value: value.into() })
            }
            None => self.written.remove(&key),
        };
        if let Some(replaced) = replaced {
            self.written_bytes -= replaced.value.len();
            self.by_offset.remove(&replaced.offset);
        }
    }

    /// Writes the rest of a round, and returns the offset from which a recovery then reads.
    pub fn end_round(&mut self, writes: &mut RoundWrites) -> i64 {
        self.write_latest(writes);
        let mut copies = 2 * std::mem::take(&mut self.changes);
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
            let value = self.written[&key].value.clone();
            self.write(key, Some(&value), writes);
        }
    }

    fn latest_of(&self, key: InstanceId) -> Option<&InstanceRecord> {
        self.latest.as_ref().filter(|(latest, _)| *latest == key).map(|(_, record)| record)
    }

    fn write_latest(&mut self, writes: &mut RoundWrites) {
        let Some((key, record)) = self.latest.take() else { return };
        let mut buffer = std::mem::take(&mut self.buffer);
        stored::encode_into(&record, &mut buffer);
        self.changes += 1;
        self.write(key, Some(&buffer), writes);
        self.buffer = buffer;
    }

    fn write(&mut self, key: InstanceId, value: Option<&[u8]>, writes: &mut RoundWrites) {
        let offset = writes.push_state(RUNNING_PARTITION, &key.encode(), value);
        self.note_written(key, offset, value);
    }
}

//! The payloads that a judge has in memory, by their offsets. Those of the present round are nowhere else.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::MissingState;
use crate::limits::{CACHED_KEY_BYTES_MAX, READ_PAYLOAD_BYTES};
use crate::stored::KeptSource;

/// The memory of a cached payload or key besides its bytes.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// `None` is a payload that the state topic has lost, or a source record without a key.
type CachedBytes = Option<Bytes>;

#[derive(Default)]
pub(crate) struct PayloadCache {
    written: BTreeMap<i64, WrittenPayload>,
    written_bytes: usize,
    /// Apart from the written ones, so that a read does not displace those.
    read: CachedEntries,
    /// The offsets of `read`, the oldest first.
    read_order: VecDeque<i64>,
    /// The keys of the source records that `written` lacks. A result needs nothing else, so results in any order cause no read.
    keys: CachedEntries,
}

struct WrittenPayload {
    value: Vec<u8>,
    is_source: bool,
}

impl WrittenPayload {
    fn weight(&self) -> usize {
        ENTRY_OVERHEAD_BYTES + self.value.len()
    }
}

#[derive(Default)]
struct CachedEntries {
    values: BTreeMap<i64, CachedBytes>,
    bytes: usize,
}

impl CachedEntries {
    fn insert(&mut self, offset: i64, value: CachedBytes) {
        self.remove(offset);
        self.bytes += weight(&value);
        self.values.insert(offset, value);
    }

    fn remove(&mut self, offset: i64) {
        self.bytes -= self.values.remove(&offset).as_ref().map_or(0, weight);
    }

    /// Drops the first entries beyond a bound.
    fn trim(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && let Some((_, value)) = self.values.pop_first()
        {
            self.bytes -= weight(&value);
        }
    }
}

impl PayloadCache {
    pub(super) fn insert_written(&mut self, offset: i64, value: Vec<u8>, is_source: bool) {
        let payload = WrittenPayload { value, is_source };
        self.written_bytes += payload.weight();
        let replaced = self.written.insert(offset, payload);
        assert!(replaced.is_none(), "each payload has an offset of its own");
    }

    /// Without an effect if it has that payload.
    pub(super) fn insert_read(&mut self, offset: i64, value: Option<&[u8]>) {
        if self.get(offset).is_err() {
            // A slice would keep its whole batch in memory.
            self.read.insert(offset, value.map(Bytes::copy_from_slice));
            self.read_order.push_back(offset);
        }
    }

    pub(super) fn insert_key(&mut self, offset: i64, key: Option<&[u8]>) {
        if key.is_none_or(|key| key.len() <= CACHED_KEY_BYTES_MAX) {
            self.keys.insert(offset, key.map(Bytes::copy_from_slice));
        }
    }

    pub(super) fn get(&self, offset: i64) -> Result<Option<&[u8]>, MissingState> {
        if let Some(written) = self.written.get(&offset) {
            return Ok(Some(&written.value));
        }
        self.read.values.get(&offset).map(Option::as_deref).ok_or(MissingState::Payload(offset))
    }

    /// The key of the source record in a payload, if it is cached.
    pub(super) fn key(&self, offset: i64) -> Option<CachedBytes> {
        self.keys.values.get(&offset).cloned()
    }

    /// Drops a payload of a completed instance.
    pub(super) fn remove(&mut self, offset: i64) {
        self.written_bytes -= self.written.remove(&offset).map_or(0, |payload| payload.weight());
        self.keys.remove(offset);
    }

    pub fn bytes(&self) -> usize {
        self.written_bytes + self.read.bytes + self.keys.bytes
    }

    /// Drops the oldest payloads beyond a bound, and then keys. Only between two rounds.
    pub fn trim(&mut self, bytes_max: usize) {
        self.keys.trim(bytes_max);
        let left = bytes_max - self.keys.bytes;
        let read_max = left.saturating_sub(self.written_bytes).max(READ_PAYLOAD_BYTES.min(left));
        while self.read.bytes > read_max
            && let Some(offset) = self.read_order.pop_front()
        {
            self.read.remove(offset);
        }
        while self.bytes() > bytes_max
            && let Some((offset, payload)) = self.written.pop_first()
        {
            self.written_bytes -= payload.weight();
            if payload.is_source
                && let Some(source) = KeptSource::decode(&payload.value)
            {
                self.insert_key(offset, source.key);
            }
        }
        self.keys.trim(bytes_max - self.read.bytes);
    }
}

fn weight(value: &CachedBytes) -> usize {
    ENTRY_OVERHEAD_BYTES + value.as_ref().map_or(0, Bytes::len)
}

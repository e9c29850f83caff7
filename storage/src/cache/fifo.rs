//! A map that counts the bytes of its values and evicts the oldest first.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

#[derive(Debug)]
pub(crate) struct Fifo<K, V> {
    entries: BTreeMap<K, FifoEntry<V>>,
    /// The first is evicted first.
    order: BTreeMap<u64, K>,
    next: u64,
    next_demoted: u64,
    bytes: usize,
    demoted_bytes: usize,
}

/// The order of the first value. Demoted values come before it.
const FIRST: u64 = 1 << 63;

#[derive(Debug)]
struct FifoEntry<V> {
    value: V,
    bytes: usize,
    order: u64,
    pushed: Instant,
}

impl<K: Ord + Copy, V> Fifo<K, V> {
    pub(crate) fn new() -> Self {
        Self {
            entries: BTreeMap::new(),
            order: BTreeMap::new(),
            next: FIRST,
            next_demoted: 0,
            bytes: 0,
            demoted_bytes: 0,
        }
    }

    /// Bytes of all values.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes of the values that were added within this time. No value may be demoted.
    pub(crate) fn bytes_added_within(&self, time: Duration) -> usize {
        let newest_first = self.order.values().rev().map(|key| &self.entries[key]);
        newest_first
            .take_while(|entry| entry.pushed.elapsed() < time)
            .map(|entry| entry.bytes)
            .sum()
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    /// The last entry whose key is not above `key`.
    pub(crate) fn last_up_to(&self, key: &K) -> Option<(&K, &V)> {
        self.entries.range(..=key).next_back().map(|(key, entry)| (key, &entry.value))
    }

    /// Adds a value as the newest, in place of the key's present one.
    pub(crate) fn push(&mut self, key: K, value: V, bytes: usize) {
        self.remove(&key);
        let order = self.next;
        self.next += 1;
        self.entries.insert(key, FifoEntry { value, bytes, order, pushed: Instant::now() });
        self.order.insert(order, key);
        self.bytes += bytes;
    }

    /// Makes a value the next to be evicted, behind those demoted before it.
    pub(crate) fn demote(&mut self, key: &K) {
        if let Some(entry) = self.entries.get_mut(key)
            && entry.order >= FIRST
        {
            self.order.remove(&entry.order);
            entry.order = self.next_demoted;
            self.next_demoted += 1;
            self.demoted_bytes += entry.bytes;
            self.order.insert(entry.order, *key);
        }
    }

    /// Evicts a demoted value, or else the oldest, and returns when it was added.
    pub(crate) fn pop(&mut self) -> Option<Instant> {
        let key = *self.order.first_key_value()?.1;
        self.take(&key).map(|entry| entry.pushed)
    }

    /// When the value was added that [`Self::pop`] would evict.
    pub(crate) fn next_evicted(&self) -> Option<Instant> {
        Some(self.entries.get(self.order.first_key_value()?.1)?.pushed)
    }

    pub(crate) fn has_demoted(&self) -> bool {
        self.demoted_bytes > 0
    }

    /// Evicts demoted values until they have at most so many bytes.
    pub(crate) fn keep_demoted(&mut self, bytes_max: usize) {
        while self.demoted_bytes > bytes_max && self.pop().is_some() {}
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.take(key).map(|entry| entry.value)
    }

    fn take(&mut self, key: &K) -> Option<FifoEntry<V>> {
        let entry = self.entries.remove(key)?;
        self.order.remove(&entry.order);
        self.bytes -= entry.bytes;
        self.demoted_bytes -= if entry.order < FIRST { entry.bytes } else { 0 };
        Some(entry)
    }
}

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
    /// The bytes of all values that were ever added.
    added: u64,
}

/// The order of the first value. Demoted values come before it.
const FIRST: u64 = 1 << 63;

#[derive(Debug)]
struct FifoEntry<V> {
    value: V,
    bytes: usize,
    order: u64,
    pushed: Instant,
    added_before: u64,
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
            added: 0,
        }
    }

    /// Bytes of all values.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes of the values that were added within this time, not less. No value may be demoted.
    pub(crate) fn bytes_added_within(&self, time: Duration) -> usize {
        let first_from =
            |order| self.order.range(order..).next().map(|(_, key)| &self.entries[key]);
        // There can be very many values, so this bisects their order.
        let mut candidates = FIRST..self.next;
        while !candidates.is_empty() {
            let middle = candidates.start.midpoint(candidates.end);
            match first_from(middle) {
                Some(entry) if entry.pushed.elapsed() >= time => candidates.start = middle + 1,
                _ => candidates.end = middle,
            }
        }
        let added = first_from(candidates.start).map_or(0, |first| self.added - first.added_before);
        added.min(self.bytes as u64) as usize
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
        let entry =
            FifoEntry { value, bytes, order, pushed: Instant::now(), added_before: self.added };
        self.added += bytes as u64;
        self.entries.insert(key, entry);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_bytes_of_recent_values_are_found_among_evicted_and_older_ones() {
        let mut fifo = Fifo::new();
        let within = |fifo: &Fifo<u32, ()>, ms| fifo.bytes_added_within(Duration::from_millis(ms));
        assert_eq!(within(&fifo, 1_000), 0);
        for key in 0..100 {
            fifo.push(key, (), 10);
            ottla_env::delay(Duration::from_secs(1)).await;
        }
        fifo.pop();
        fifo.remove(&50);
        assert_eq!([500, 1_500, 30_500, 200_000].map(|ms| within(&fifo, ms)), [0, 10, 300, 980]);
    }
}

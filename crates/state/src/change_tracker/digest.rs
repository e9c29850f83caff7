//! The state digest: a sum of hashes, which single entries adjust in any order.
//!
//! The digest covers content, not encoding. An entry is hashed in the lowest version that can
//! express it, whatever version its stored record has (see `ottla_format::state::StoredValue`).
//! Therefore nodes of two versions of Ottla have equal digests of equal states, also when one of
//! them loaded records that an older version wrote.

use ottla_format::state::StateKey;
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// Never changes: nodes compare digests with each other and with those in snapshots.
const SEED: u64 = 0x6f74_746c_615f_3031;

/// The sum (mod 2^128) of the hashes of all entries.
#[derive(Debug, Default)]
pub(crate) struct StateDigest {
    sum: u128,
    /// Reused, so that a change allocates nothing.
    scratch: Vec<u8>,
}

impl Clone for StateDigest {
    fn clone(&self) -> Self {
        Self { sum: self.sum, scratch: Vec::new() }
    }
}

impl StateDigest {
    pub(crate) fn sum(&self) -> u128 {
        self.sum
    }

    /// Replaces the sum by one that was computed from all entries.
    pub(crate) fn set(&mut self, sum: u128) {
        self.sum = sum;
    }

    /// Adds an entry and returns its hash. For extents and objects, `key` carries the entry's own
    /// offset or number in place of its chunk's.
    pub(crate) fn add(&mut self, key: &StateKey, put_value: impl FnOnce(&mut Vec<u8>)) -> u128 {
        let hash = self.hash(key, put_value);
        self.sum = self.sum.wrapping_add(hash);
        hash
    }

    /// Adds an entry by the bytes of its key and its value.
    pub(crate) fn add_bytes(&mut self, key: &[u8], value: &[u8]) {
        self.scratch.clear();
        self.scratch.extend_from_slice(key);
        let hash = self.hash_behind_key(|out| out.extend_from_slice(value));
        self.add_hashes(hash);
    }

    /// Removes an entry, given as it was when it was added.
    pub(crate) fn remove(&mut self, key: &StateKey, put_value: impl FnOnce(&mut Vec<u8>)) {
        let hash = self.hash(key, put_value);
        self.sum = self.sum.wrapping_sub(hash);
    }

    /// Adds many entries by the sum of their hashes.
    pub(crate) fn add_hashes(&mut self, sum: u128) {
        self.sum = self.sum.wrapping_add(sum);
    }

    /// Removes many entries by the sum of their hashes.
    pub(crate) fn remove_hashes(&mut self, sum: u128) {
        self.sum = self.sum.wrapping_sub(sum);
    }

    /// The hash of an entry. The sum does not change.
    pub(crate) fn hash(&mut self, key: &StateKey, put_value: impl FnOnce(&mut Vec<u8>)) -> u128 {
        self.scratch.clear();
        key.put(&mut self.scratch);
        self.hash_behind_key(put_value)
    }

    fn hash_behind_key(&mut self, put_value: impl FnOnce(&mut Vec<u8>)) -> u128 {
        // Marks the end of the key, so that no two pairs of key and value are the same bytes.
        let key_length = self.scratch.len() as u32;
        put_value(&mut self.scratch);
        self.scratch.extend_from_slice(&key_length.to_le_bytes());
        xxh3_128_with_seed(&self.scratch, SEED)
    }
}

#[cfg(test)]
mod tests {
    use ottla_format::codec::{ByteReader, Result, put_varint};
    use ottla_format::state::{StoredValue, put_chunk, put_value};
    use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId};

    use super::*;

    /// An entry of chunks, to which version 2 added something.
    struct Sample {
        at: u64,
        /// Absent in version 1.
        more: u64,
    }

    impl StoredValue for Sample {
        fn version(&self) -> u8 {
            if self.more == 0 { 1 } else { 2 }
        }

        fn put_body(&self, version: u8, out: &mut Vec<u8>) {
            put_varint(out, self.at);
            if version >= 2 {
                put_varint(out, self.more);
            }
        }

        fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
            let at = r.varint("at")?;
            Ok(Self { at, more: if version >= 2 { r.varint("more")? } else { 0 } })
        }
    }

    /// The versions of these chunks when they are stored, and the digest of the state that is
    /// loaded from them.
    fn stored_and_loaded(chunks: &[&[(u64, u64)]]) -> (Vec<u8>, u128) {
        let topic = TopicId(1);
        let partition = PartitionId { topic, index: PartitionIndex(0) };
        let (mut versions, mut digest) = (Vec::new(), StateDigest::default());
        for chunk in chunks {
            let entries: Vec<Sample> =
                chunk.iter().map(|&(at, more)| Sample { at, more }).collect();
            let mut stored = Vec::new();
            put_chunk(&mut stored, &entries);
            let mut r = ByteReader::new(&stored);
            let version = r.u8("version").unwrap();
            versions.push(version);
            for _ in 0..r.count(1, "count").unwrap() {
                let entry = Sample::read_body(version, &mut r).unwrap();
                let key = StateKey::Extents(partition, Offset(entry.at as i64));
                digest.add(&key, |out| put_value(out, &entry));
            }
        }
        (versions, digest.sum())
    }

    #[test]
    fn equal_states_have_equal_digests_in_whatever_versions_they_are_stored() {
        let (old, of_old) = stored_and_loaded(&[&[(1, 0), (2, 0)], &[(3, 7)]]);
        let (new, of_new) = stored_and_loaded(&[&[(1, 0), (2, 0), (3, 7)]]);
        assert_eq!((old.as_slice(), new.as_slice()), (&[1, 2][..], &[2][..]));
        assert_eq!(of_old, of_new);
        assert_ne!(of_old, stored_and_loaded(&[&[(1, 0), (2, 7), (3, 0)]]).1);
    }
}

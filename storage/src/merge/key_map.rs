//! The last position of each key in the dirty records of a key compaction, in bounded memory.
//!
//! A slot has 96 bits of a key's hash, and 32 bits of position. Two keys with one hash would lose a record. With a full
//! map and 10^12 records the chance is 10^-10. The hash has a secret, new for each map, so nobody can construct such keys.

use ottla_env::Random;
use ottla_model::PartitionId;
use siphasher::sip128::SipHasher13;

const POSITION_BITS: u128 = u32::MAX as u128;

/// A table with linear probing. An empty slot is 0.
pub(super) struct KeyMap {
    slots: Vec<u128>,
    /// The keys that still fit.
    room: usize,
    secret: SipHasher13,
}

/// The hash function of one partition's keys.
#[derive(Clone, Copy)]
pub(super) struct KeyHasher(SipHasher13);

impl KeyMap {
    /// A map for this many keys, if they fit into `bytes_max`. At least one does.
    pub fn new(keys: u64, bytes_max: usize, random: &Random) -> Self {
        let length =
            (keys.saturating_mul(2).min((bytes_max / size_of::<u128>()) as u64) as usize).max(2);
        let secret = SipHasher13::new_with_keys(random.u64(), random.u64());
        Self { slots: vec![0; length], room: length * 4 / 5, secret }
    }

    /// Removes all keys.
    pub fn clear(&mut self) {
        self.slots.fill(0);
        self.room = self.slots.len() * 4 / 5;
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&self.slots[..])
    }

    pub fn hasher(&self, PartitionId { topic, index }: PartitionId) -> KeyHasher {
        let derived =
            self.secret.hash(&[&topic.0.to_le_bytes()[..], &index.0.to_le_bytes()].concat());
        KeyHasher(SipHasher13::new_with_keys(derived.h1, derived.h2))
    }

    /// Sets the position of a key. `false`: it is new, and the map is full.
    pub fn insert(&mut self, hasher: KeyHasher, key: &[u8], position: u32) -> bool {
        let (at, hash) = self.find(hasher, key);
        let Some(room) = self.room.checked_sub(usize::from(self.slots[at] == 0)) else {
            return false;
        };
        (self.slots[at], self.room) = (hash | u128::from(position), room);
        true
    }

    pub fn get(&self, hasher: KeyHasher, key: &[u8]) -> Option<u32> {
        let slot = self.slots[self.find(hasher, key).0];
        (slot != 0).then_some(slot as u32)
    }

    /// The slot of a key, or the empty one that it would get, and its hash.
    fn find(&self, hasher: KeyHasher, key: &[u8]) -> (usize, u128) {
        let hash = hasher.0.hash(key).as_u128();
        let mut at = (((hash & POSITION_BITS) * self.slots.len() as u128) >> u32::BITS) as usize;
        let hash = (hash & !POSITION_BITS).max(POSITION_BITS + 1);
        while self.slots[at] != 0 && self.slots[at] & !POSITION_BITS != hash {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        (at, hash)
    }
}

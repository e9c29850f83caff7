//! Positions of records in partitions, of bytes in objects, and of entries in the Raft log.

use std::fmt;

/// The position of a record in its partition. Offsets are assigned at commit, without gaps
/// (I-DENSE).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Offset(pub i64);

impl Offset {
    /// The first offset of every partition.
    pub const ZERO: Self = Self(0);

    /// The offset after `records` more records.
    pub fn plus(self, records: i64) -> Self {
        Self(self.0 + records)
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The position of a byte in an object, counted from the first byte.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BytePosition(pub u64);

impl fmt::Display for BytePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Kafka's leader epoch. A cluster has one for all partitions, which rises whenever leaders can move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderEpoch(pub i32);

/// The first leader epoch: that of every record batch, and of a cluster below feature level 9. It is not 0:
/// clients treat 0 or an absent epoch as unknown, and refresh their metadata without end.
pub const LEADER_EPOCH: LeaderEpoch = LeaderEpoch(1);

impl LeaderEpoch {
    /// Kafka's value for an unknown epoch.
    pub const NONE: Self = Self(-1);
}

impl Default for LeaderEpoch {
    fn default() -> Self {
        LEADER_EPOCH
    }
}

/// The index of the last log entry that a state has applied; 0 for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AppliedIndex(pub u64);

impl fmt::Display for AppliedIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

//! Identities of background jobs. The names of the objects that they write contain them.

use std::fmt;

use crate::AppliedIndex;

/// The control plane's number of a job. It is assigned once, unless the control plane was rolled
/// back to an older copy: then the numbers after the copy are assigned again, with other leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub u64);

impl JobId {
    /// The sweep. There is one per cluster, and its job never ends.
    pub const SWEEP: Self = Self(0);
    /// The merge. There is one per cluster, and its job never ends.
    pub const MERGE: Self = Self(1);
    /// The move of inline records into objects. There is one per cluster, and its job never ends.
    pub const MOVE: Self = Self(2);

    /// The numbers of stored jobs begin here. Those below are built in.
    const STORED_FROM: u64 = 1 << 32;

    /// The job whose definition this log entry stores.
    pub fn stored_at(entry: AppliedIndex) -> Self {
        Self(Self::STORED_FROM.saturating_add(entry.0))
    }

    /// Whether the job has a stored definition, and ends with it.
    pub fn is_stored(self) -> bool {
        self.0 >= Self::STORED_FROM
    }

    /// The jobs of the further compactors that merge while the holder of [`Self::MERGE`] is busy.
    pub fn assistants() -> impl Iterator<Item = Self> {
        (101..164).map(Self)
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The epoch of one lease of a job. A later lease has a higher one, whichever its job. Every command
/// of the job carries it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaseEpoch(pub u64);

impl fmt::Display for LeaseEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// 64 random bits of one lease of a job. A compactor draws them for every lease, also for a
/// repeated one of the same job. Therefore two leases never write the same key, even when the
/// control plane was rolled back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseNonce(pub u64);

impl fmt::Display for LeaseNonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for LeaseNonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LeaseNonce({self})")
    }
}

/// The index of an object among the outputs of its job: 0, 1, 2, …
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobOutput(pub u32);

impl fmt::Display for JobOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

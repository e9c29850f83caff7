//! Identities of background jobs. The names of the objects that they write contain them.

use std::fmt;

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

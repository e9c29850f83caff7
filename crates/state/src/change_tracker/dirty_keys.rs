//! The keys of records that changed since the last checkpoint.
//!
//! They are a set, not a queue. A key that changes a thousand times is in it once, and the
//! checkpoint reads its value from the state when it is written. Partitions and producers change
//! all the time, so they remember the checkpoint period in which they were last marked: a second
//! mark costs one comparison. Keys are short and of fixed length. Their number bounds the set:
//! beyond [`DIRTY_KEYS_MAX`], everything counts as changed.

use std::collections::BTreeSet;

use ottla_format::state::{StateKey, StateKeyKind};

use crate::limits::DIRTY_KEYS_MAX;

// The set holds up to `DIRTY_KEYS_MAX` keys, and a kind with a longer key would enlarge all of them.
const _: () = assert!(size_of::<StateKey>() <= 48);

/// Keys that changed. Their present values, or their absence, are in the copy of the state that was
/// cut with them. The counters always count as changed.
#[derive(Clone, Debug)]
pub struct DirtyKeys {
    /// Every record of the state changed; the other fields are empty.
    pub(crate) everything: bool,
    /// One set per kind, so that many keys of one kind do not slow the marks of another.
    by_kind: [BTreeSet<StateKey>; StateKeyKind::ALL.len()],
    /// Keys whose owners mark them once per period.
    unique: Vec<StateKey>,
}

impl Default for DirtyKeys {
    fn default() -> Self {
        Self { everything: false, by_kind: [const { BTreeSet::new() }; _], unique: Vec::new() }
    }
}

impl DirtyKeys {
    fn everything() -> Self {
        Self { everything: true, ..Self::default() }
    }

    /// How many keys are in the set.
    pub fn len(&self) -> usize {
        self.by_kind.iter().map(BTreeSet::len).sum::<usize>() + self.unique.len()
    }

    /// Whether nothing changed but the counters.
    pub fn is_empty(&self) -> bool {
        !self.everything && self.len() == 0
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &StateKey> {
        self.by_kind.iter().flatten().chain(&self.unique)
    }
}

/// The number of the time between two checkpoints. Partitions and producers keep the period in
/// which they were last marked.
pub(crate) type CheckpointPeriod = u32;

/// The set of the present checkpoint period.
#[derive(Debug)]
pub(crate) struct DirtyTracker {
    period: CheckpointPeriod,
    keys: DirtyKeys,
}

impl Default for DirtyTracker {
    /// No checkpoint holds anything of a new state.
    fn default() -> Self {
        Self { period: 1, keys: DirtyKeys::everything() }
    }
}

impl Clone for DirtyTracker {
    /// No checkpoint belongs to a copy of the state.
    fn clone(&self) -> Self {
        Self { period: self.period, keys: DirtyKeys::everything() }
    }
}

impl DirtyTracker {
    /// Begins the next period and returns the keys of this one.
    pub(crate) fn next_period(&mut self) -> DirtyKeys {
        self.period = self.period.wrapping_add(1);
        std::mem::take(&mut self.keys)
    }

    /// The checkpoint holds exactly this state.
    pub(crate) fn mark_nothing(&mut self) {
        self.keys = DirtyKeys::default();
    }

    /// The checkpoint holds nothing of this state.
    pub(crate) fn mark_everything(&mut self) {
        self.keys = DirtyKeys::everything();
    }

    /// Called after each command; a command marks at most a few thousand keys.
    pub(crate) fn enforce_bound(&mut self) {
        if self.keys.len() > DIRTY_KEYS_MAX {
            self.keys = DirtyKeys::everything();
        }
    }

    pub(crate) fn period(&self) -> CheckpointPeriod {
        self.period
    }

    /// Marks a record as changed, or as removed.
    pub(crate) fn mark(&mut self, key: StateKey) {
        if !self.keys.everything {
            self.keys.by_kind[key.kind() as usize - 1].insert(key);
        }
    }

    /// The same without a search, for a caller that marks a key about once per period.
    pub(crate) fn mark_once(&mut self, key: StateKey) {
        if !self.keys.everything {
            self.keys.unique.push(key);
        }
    }
}

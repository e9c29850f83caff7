//! The changes of the last log entries: those of a bounded time, in a bounded number of bytes.

use std::collections::{BTreeSet, VecDeque};

use ottla_control_api::view::Change;
use ottla_control_api::watch::WatchScope;
use ottla_model::{AppliedIndex, PartitionId};
use tokio::time::Instant;

use crate::limits::{
    RECENT_CHANGES_BYTES_MAX, RECENT_CHANGES_TIME_MAX, RECENT_ENTRY_BYTES, WATCH_EVENT_BYTES,
};

/// See the module.
#[derive(Debug)]
pub(super) struct RecentChanges {
    entries: VecDeque<ChangedEntry>,
    bytes: usize,
    /// All changes of later entries are here.
    since: AppliedIndex,
    applied: AppliedIndex,
}

/// A log entry with changes.
#[derive(Debug)]
struct ChangedEntry {
    at: AppliedIndex,
    published: Instant,
    changes: Box<[Change]>,
    bytes: usize,
}

impl RecentChanges {
    /// There are none; the state has applied the entries up to `applied`.
    pub fn new(applied: AppliedIndex) -> Self {
        Self { entries: VecDeque::new(), bytes: 0, since: applied, applied }
    }

    /// The last published entry, with or without changes.
    pub fn applied(&self) -> AppliedIndex {
        self.applied
    }

    pub fn advance(&mut self, applied: AppliedIndex) {
        self.applied = applied;
    }

    /// Adds an entry, and forgets those that are too old, or too many.
    pub fn push(&mut self, at: AppliedIndex, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        let (published, changes) = (Instant::now(), changes.into_boxed_slice());
        let bytes = RECENT_ENTRY_BYTES + changes.iter().map(Change::memory).sum::<usize>();
        self.bytes += bytes;
        self.entries.push_back(ChangedEntry { at, published, changes, bytes });
        let is_kept = |bytes: usize, oldest: &ChangedEntry| {
            bytes <= RECENT_CHANGES_BYTES_MAX
                && published - oldest.published <= RECENT_CHANGES_TIME_MAX
        };
        while let Some(oldest) = self.entries.pop_front_if(|entry| !is_kept(self.bytes, entry)) {
            self.bytes -= oldest.bytes;
            self.since = oldest.at;
        }
    }

    /// The next changes after an entry for a reader with this scope and interest, and the last entry that they
    /// include. They end at [`WATCH_EVENT_BYTES`]. `None` when some of them are forgotten.
    pub fn after(
        &self,
        position: AppliedIndex,
        scope: WatchScope,
        interest: &BTreeSet<PartitionId>,
    ) -> Option<(AppliedIndex, Vec<Change>)> {
        if position < self.since {
            return None;
        }
        let (mut found, mut bytes) = (Vec::new(), 0);
        let first = self.entries.partition_point(|entry| entry.at <= position);
        for entry in self.entries.range(first..) {
            for change in &entry.changes {
                if change.is_for(scope, interest) {
                    bytes += change.memory();
                    found.push(change.clone());
                }
            }
            if bytes >= WATCH_EVENT_BYTES {
                return Some((entry.at, found));
            }
        }
        Some((self.applied, found))
    }
}

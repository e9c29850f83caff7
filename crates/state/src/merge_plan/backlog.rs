//! The work that waits for compactors.

use ottla_format::state::ObjectEntry;
use ottla_model::{ObjectId, TimestampMs};

use super::INPUTS_MIN;
use super::dead_bytes::TRACKED;
use crate::State;
use crate::tables::object_index::MergeReason;

/// See the module. Ages are 0 below feature level 13.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MergeBacklog {
    /// The live bytes in brokers' objects.
    pub bytes: u64,
    /// The time since there are enough of these objects for a pass. `None`: there are not.
    pub age_ms: Option<i64>,
    /// The age of the oldest dead records in live objects.
    pub purge_age_ms: i64,
}

impl State {
    /// The backlog of merges.
    pub fn merge_backlog(&self) -> MergeBacklog {
        let index = self.objects.index();
        let age_ms = |since: TimestampMs| {
            if since < TRACKED { 0 } else { self.time().0.saturating_sub(since.0) }
        };
        let completing =
            index.candidates(MergeReason::Unfinished, 0, ObjectId(u64::MAX)).nth(INPUTS_MIN - 1);
        MergeBacklog {
            bytes: index.levels[0].live_bytes,
            // At level 0 that is the time of the commit.
            age_ms: completing
                .and_then(|id| self.objects.get(id))
                .map(|object| age_ms(object.dead_since)),
            purge_age_ms: index
                .dead(TRACKED..=ObjectEntry::ALL_LIVE)
                .next()
                .map_or(0, |(since, _)| age_ms(since)),
        }
    }
}

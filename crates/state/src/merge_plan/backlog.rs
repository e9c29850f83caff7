//! The work that waits for compactors.

use std::collections::BTreeMap;

use ottla_control_api::topic_configs::TopicDefaults;
use ottla_control_api::{PartitionCleanup, PurgeBacklog};
use ottla_format::state::ObjectEntry;
use ottla_model::{ObjectId, TimestampMs, TopicId};

use super::INPUTS_MIN;
use super::dead_bytes::TRACKED;
use super::expiring::ExpiringRecords;
use crate::State;
use crate::ages::ClockObservations;
use crate::tables::object_index::MergeReason;

/// The condemned objects that are examined for the age of their deletions. The sweep deletes these first.
const CONDEMNED_EXAMINED_MAX: usize = 1_024;

/// See the module. Ages are 0 below feature level 13.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MergeBacklog {
    /// The live bytes in brokers' objects.
    pub bytes: u64,
    /// The time since there are enough of these objects for a pass, without those that expire soon. `None`: there are not.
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
        let unmerged = || index.candidates(MergeReason::Unfinished, 0, ObjectId(u64::MAX));
        let completing = unmerged().nth(INPUTS_MIN - 1).and_then(|_| {
            let expiring = ExpiringRecords::of(self);
            unmerged().filter(|id| !expiring.has_object(*id)).nth(INPUTS_MIN - 1)
        });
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

    /// The ages of the oldest deletions that are not purged.
    pub fn purge_backlog(&self) -> PurgeBacklog {
        let condemned = self.objects.condemned().iter().take(CONDEMNED_EXAMINED_MAX);
        let deletions = condemned.map(|(condemned_at, id)| {
            let dead_since = self.objects.get(*id).map(|object| object.dead_since);
            dead_since.filter(|since| *since >= TRACKED).unwrap_or(*condemned_at).min(*condemned_at)
        });
        let condemned_ms = deletions.min().map_or(0, |since| self.time().0.saturating_sub(since.0));
        PurgeBacklog {
            deadline_ms: self.merge_configs().purge_deadline_ms.unsigned_abs(),
            live_ms: self.merge_backlog().purge_age_ms.max(0).unsigned_abs(),
            condemned_ms: condemned_ms.max(0).unsigned_abs(),
        }
    }

    /// The progress of retention and key compaction in each partition of a topic, when the clocks are right.
    pub fn topic_cleanup(&self, topic: TopicId) -> Vec<PartitionCleanup> {
        let Some(topic) = self.topics.get(topic) else { return Vec::new() };
        let defaults = self.entity_configs.entry().map(TopicDefaults::new).unwrap_or_default();
        let settings = defaults.settings(topic.info());
        let mut trims = BTreeMap::new();
        if settings.retention.is_some() {
            let first = topic.partitions().next().map(|(id, _)| id);
            let expired = self.expired_records(first, topic.partitions().count());
            trims.extend(expired.trims.iter().map(|trim| (trim.partition, trim.log_start)));
        }
        let clocks = ClockObservations::default();
        let partitions = topic.partitions().map(|(id, partition)| PartitionCleanup {
            bounds: partition.bounds(),
            retained_from: trims.get(&id).copied().unwrap_or(partition.log_start),
            clean_until: settings
                .keys_required
                .then(|| self.compactions.get(id).clean_until.max(partition.log_start)),
            expired_until: self.tombstones_expired_until(id, &settings, &clocks),
        });
        partitions.collect()
    }
}

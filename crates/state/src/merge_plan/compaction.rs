//! The partitions whose key compaction is due.
//!
//! A partition has a *clean* part, in which no key has two records, and a *dirty* part after it. The dirty extents are
//! *cleanable* up to the first one that is inline, young, within `min.compaction.lag.ms` or not stable. A key
//! compaction rewrites both parts, whatever the levels of their objects, and its outputs are finished.
//!
//! | It is due when | As in Kafka |
//! | --- | --- |
//! | the cleanable part has `min.cleanable.dirty.ratio`, and `segment.bytes` or the age `segment.ms` | the active segment is not cleaned |
//! | the first cleanable record reaches `max.compaction.lag.ms` | KIP-354 |
//! | tombstones have been clean for `delete.retention.ms` | KIP-534 |

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::topic_configs::{TopicDefaults, TopicSettings};
use ottla_control_api::{MergeAssignment, MergeMode, PlannedCompaction};
use ottla_format::state::ExtentEntry;
use ottla_model::{ExtentFlags, Offset, PartitionId};

use super::range::LOOK_UPS_MAX;
use super::{BYTES_MAX, INPUTS_MAX, MergePlanner};
use crate::ages::ClockObservations;
use crate::limits::PLANNED_RANGES_MAX;
use crate::tables::object_index::LEVEL_MAX;
use crate::tables::partition::Partition;

/// The most partitions of one key compaction: one command reports them all.
const COMPACTED_PARTITIONS_MAX: usize = 4_096;

/// A plan is full with so many ranges of transactions, and one partition adds about as many at most.
const COMPACTED_RANGES_MAX: usize = PLANNED_RANGES_MAX / 4;

/// A joined extent spans this part of `max.compaction.lag.ms` at most. The state knows only the time of its last record.
pub(super) const SEGMENTS_PER_LAG: i64 = 4;

/// One step of the walk over the compacted topics.
pub(super) struct CompactionSurvey<'a> {
    planner: MergePlanner<'a>,
    mode: &'a MergeMode,
    clocks: &'a ClockObservations,
    /// The extents that it has visited.
    pub visited: usize,
    /// The partition at which the next step continues.
    pub next: Option<PartitionId>,
}

impl<'a> CompactionSurvey<'a> {
    pub fn new(
        planner: MergePlanner<'a>,
        mode: &'a MergeMode,
        clocks: &'a ClockObservations,
    ) -> Self {
        Self { planner, mode, clocks, visited: 0, next: None }
    }

    /// The key compaction of the next partitions that are due, from this one on.
    pub fn plan(&mut self, from: PartitionId) -> Option<MergeAssignment> {
        let (state, mode) = (self.planner.state, self.mode);
        let defaults = state.entity_configs.entry().map(TopicDefaults::new).unwrap_or_default();
        let topics =
            state.topics.from(from.topic).map(|topic| (topic, defaults.settings(topic.info())));
        let compacted = topics.filter(|(topic, settings)| {
            settings.keys_required
                && !matches!(mode, MergeMode::Compact(named) if !named.contains(&topic.info().id))
        });
        let partitions = compacted
            .flat_map(|(topic, settings)| topic.partitions().map(move |one| (one, settings)));
        let (mut extents, mut compactions, mut inputs) =
            (Vec::new(), BTreeMap::new(), BTreeSet::new());
        let (mut bytes, mut ranges) = (0, 0);
        for ((id, partition), settings) in partitions.skip_while(|((id, _), _)| *id < from) {
            let is_full = extents.len() >= self.planner.extents_max
                || compactions.len() >= COMPACTED_PARTITIONS_MAX
                || inputs.len() >= INPUTS_MAX
                || bytes >= 4 * BYTES_MAX
                || ranges >= COMPACTED_RANGES_MAX;
            if is_full || self.visited >= LOOK_UPS_MAX {
                self.next = Some(id);
                break;
            }
            let Some((compaction, own)) = self.examine(id, partition, &settings) else { continue };
            compactions.insert(id, compaction);
            bytes += own.iter().map(|extent| extent.length()).sum::<u64>();
            ranges += partition.ranges.aborted_count() + partition.ranges.open().count();
            inputs.extend(own.iter().filter_map(|extent| extent.object()));
            extents.extend(own.into_iter().map(|extent| (id, extent)));
        }
        (!extents.is_empty()).then(|| MergeAssignment {
            compactions,
            ..state.assignment(state.plan_of(LEVEL_MAX, &extents), true)
        })
    }

    /// The key compaction of a partition with its extents, if it is due.
    fn examine(
        &mut self,
        id: PartitionId,
        partition: &'a Partition,
        settings: &TopicSettings,
    ) -> Option<(PlannedCompaction, Vec<&'a ExtentEntry>)> {
        let MergePlanner { state, request, claims, extents_max } = self.planner;
        let (progress, claimed) = (state.compactions.get(id), claims.of(id));
        let is_free = |extent: &ExtentEntry| {
            extent.object().is_some_and(|object| !request.skips(object)) && !claimed.has(extent)
        };
        let dirty_from = progress.clean_until.max(partition.log_start);
        let waited_ms = self.clocks.replicated_ms(settings.compaction.delete_retention_ms);
        let expired = progress
            .waiting
            .iter()
            .rfind(|(_, at)| at.0.saturating_add(waited_ms) <= state.time().0);
        let expired = expired.map(|(until, _)| *until).filter(|until| *until > partition.log_start);

        let end = cleanable_end(partition, dirty_from);
        let dirty = || partition.extents().from_offset(dirty_from);
        let is_cleanable = |extent: &&ExtentEntry| {
            let is_young =
                |object| object >= request.before && self.planner.object(object).level == 0;
            let is_old = self.has_age(extent, settings.compaction.lag_min_ms)
                && !extent.object().is_some_and(is_young);
            is_free(extent) && is_old && extent.last_offset() < end
        };
        let cleanable: Vec<&ExtentEntry> = dirty().take_while(is_cleanable).collect();
        let dirty_bytes: u64 =
            dirty().inspect(|_| self.visited += 1).map(ExtentEntry::length).sum();
        if expired.is_none()
            && !self.is_due(&cleanable, partition.extents().bytes() - dirty_bytes, settings)
        {
            return None;
        }
        let until = cleanable
            .iter()
            .take(extents_max)
            .next_back()
            .map_or(dirty_from, |last| last.last_offset().plus(1));
        let own: Vec<&ExtentEntry> =
            partition.extents().iter().take_while(|extent| extent.base_offset < until).collect();
        self.visited += own.len();
        let compaction = PlannedCompaction {
            dirty_from,
            expired_until: expired.unwrap_or(progress.expired_until),
        };
        own.iter()
            .all(|extent| is_free(extent) && extent.last_offset() < until)
            .then_some((compaction, own))
    }

    fn is_due(
        &self,
        cleanable: &[&ExtentEntry],
        clean_bytes: u64,
        settings: &TopicSettings,
    ) -> bool {
        let Some(first) = cleanable.first() else { return false };
        let bytes: u64 = cleanable.iter().map(|extent| extent.length()).sum();
        let has_ratio = u128::from(bytes) * 1_000_000
            >= u128::from(bytes + clean_bytes) * u128::from(settings.compaction.dirty_ppm_min);
        let has_rolled = *self.mode == MergeMode::Now
            || bytes >= settings.segment_bytes
            || self.has_age(first, settings.segment_ms);
        let lag_ms = settings.compaction.lag_max_ms;
        matches!(self.mode, MergeMode::Compact(_))
            || (has_ratio && has_rolled)
            || self.has_age(first, lag_ms - lag_ms / SEGMENTS_PER_LAG)
    }

    /// Whether all records of an extent have this age.
    fn has_age(&self, extent: &ExtentEntry, age_ms: i64) -> bool {
        let oldest = self.planner.state.oldest_kept(Some(age_ms), self.clocks);
        let has_append_time = extent.flags.contains(ExtentFlags::LOG_APPEND_TIME);
        age_ms == 0
            || extent.max_timestamp
                <= if has_append_time { oldest.append_time } else { oldest.create_time }
    }
}

/// The last stable offset, or an earlier one if a plan has no room for the aborted ranges below it.
fn cleanable_end(partition: &Partition, dirty_from: Offset) -> Offset {
    let stable = partition.bounds().last_stable;
    let surplus = partition.ranges.aborted(dirty_from..=stable).nth(COMPACTED_RANGES_MAX);
    surplus.map_or(stable, |range| range.last.min(stable))
}

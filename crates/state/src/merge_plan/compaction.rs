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
//!
//! # Bounds on rewrites
//!
//! An age makes a partition due once in its period, whatever the timestamps (`pace`). The exception is a dirty part as
//! large as the clean one, whose rewrite costs at most twice the new bytes. Expired tombstones cause a rewrite of the
//! clean part alone: that cleans no new tombstones, so it causes no further rewrite.
//!
//! # The tail
//!
//! The last stable record never expires, be it a tombstone or a marker. Several clients advance their position only
//! over records, and would never reach the end offset. Kafka keeps it in its active segment.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::topic_configs::{HOLD_MAX, TopicDefaults, TopicSettings, number};
use ottla_control_api::{MergeAssignment, MergeMode, PlannedCompaction};
use ottla_format::state::ExtentEntry;
use ottla_model::{ExtentFlags, Offset, PartitionId, TimestampMs};

use super::pace::{CompactionPace, CompactionPaces};
use super::range::LOOK_UPS_MAX;
use super::{BYTES_MAX, INPUTS_MAX, MergePlanner};
use crate::State;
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

/// Key compactions for `max.compaction.lag.ms` are this part of it apart, however close `min.compaction.lag.ms` is.
const COMPACTIONS_PER_LAG_MAX: i64 = 8;

/// One step of the walk over the compacted topics.
pub(super) struct CompactionSurvey<'a> {
    planner: MergePlanner<'a>,
    mode: &'a MergeMode,
    clocks: &'a ClockObservations,
    /// The leader's replicated time.
    now: TimestampMs,
    paces: &'a mut CompactionPaces,
    /// The extents that it has visited.
    pub visited: usize,
    /// The partition at which the next step continues.
    pub next: Option<PartitionId>,
}

impl<'a> CompactionSurvey<'a> {
    pub fn new(
        planner: MergePlanner<'a>,
        mode: &'a MergeMode,
        (clocks, now): (&'a ClockObservations, TimestampMs),
        paces: &'a mut CompactionPaces,
    ) -> Self {
        Self { planner, mode, clocks, now, paces, visited: 0, next: None }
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
            let own: Vec<_> = own.into_iter().map(|extent| (id, extent)).collect();
            if let Some(opening) = state.opening_of(&own) {
                // The survey returns to this partition.
                self.next = Some(id);
                if extents.is_empty() {
                    return Some(opening.into());
                }
                break;
            }
            compactions.insert(id, compaction);
            bytes += own.iter().map(|(_, extent)| extent.length()).sum::<u64>();
            ranges += partition.ranges.aborted_count() + partition.ranges.open().count();
            inputs.extend(own.iter().filter_map(|(_, extent)| extent.object()));
            extents.extend(own);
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
        let MergePlanner { state, request, claims, extents_max, .. } = self.planner;
        let (progress, claimed) = (state.compactions.get(id), claims.of(id));
        let is_free = |extent: &ExtentEntry| {
            extent.object().is_some_and(|object| !request.skips(object)) && !claimed.has(extent)
        };
        let dirty_from = progress.clean_until.max(partition.log_start);
        let tail = partition.bounds().last_stable.plus(-1);
        let topic = state.topics.get(id.topic)?;
        let holds = state.holds_of(topic, self.clocks);
        let firm_start = holds.firm_uncompacted_start(id);
        let hold_max_ms = number(&topic.info().configs, HOLD_MAX);
        let waited_until = state.waited_until(id, hold_max_ms, self.clocks);
        let has_waited = |extent: &ExtentEntry| match waited_until {
            Some(until) => extent.last_offset() < until,
            None => self.has_age(extent, hold_max_ms),
        };
        let first_held = holds.uncompacted_start(id).and_then(|start| {
            let mut held = partition.extents().from_offset(start);
            Some(held.find(|extent| !has_waited(extent))?.base_offset.max(start))
        });
        let expired_until = state.tombstones_expired_until(id, settings, self.clocks);
        let expired_until = expired_until.min(first_held.unwrap_or(tail)).min(tail).min(firm_start);
        let has_expired = expired_until > progress.expired_until.max(partition.log_start);

        let end = cleanable_end(partition, dirty_from).min(firm_start);
        let held_from = holds.uncompacted_start(id).unwrap_or(end);
        let dirty = || partition.extents().from_offset(dirty_from);
        let is_cleanable = |extent: &&ExtentEntry| {
            let is_young =
                |object| object >= request.before && self.planner.object(object).level == 0;
            let is_old = self.has_age(extent, settings.compaction.lag_min_ms)
                && !extent.object().is_some_and(is_young);
            let is_held = extent.last_offset() >= held_from && !has_waited(extent);
            is_free(extent) && is_old && !is_held && extent.last_offset() < end
        };
        let mut cleanable: Vec<&ExtentEntry> = dirty().take_while(is_cleanable).collect();
        let dirty_bytes: u64 =
            dirty().inspect(|_| self.visited += 1).map(ExtentEntry::length).sum();
        let clean_bytes = partition.extents().bytes() - dirty_bytes;
        let pace = (dirty_bytes > 0).then(|| self.paces.observe(id, dirty_from, self.now));
        let is_due = pace.is_some_and(|pace| self.is_due(&cleanable, clean_bytes, settings, pace));
        if !is_due && !has_expired {
            return None;
        }
        if !is_due {
            // An extent can have the end of the clean part and the start of the dirty one.
            cleanable.retain(|extent| extent.base_offset < dirty_from);
        }
        let until = cleanable
            .iter()
            .take(extents_max)
            .next_back()
            .map_or(dirty_from, |last| last.last_offset().plus(1));
        let own: Vec<&ExtentEntry> =
            partition.extents().iter().take_while(|extent| extent.base_offset < until).collect();
        self.visited += own.len();
        if !own.iter().all(|extent| is_free(extent) && extent.last_offset() < until) {
            return None;
        }
        let is_open = !own.iter().any(|extent| extent.is_indexed());
        if let Some(last) = cleanable.last().filter(|_| is_due && is_open) {
            self.paces.assigned(id, last.last_offset().plus(1), self.now);
        }
        let expired_until = expired_until.max(progress.expired_until);
        Some((PlannedCompaction { dirty_from, expired_until }, own))
    }

    fn is_due(
        &self,
        cleanable: &[&ExtentEntry],
        clean_bytes: u64,
        settings: &TopicSettings,
        pace: CompactionPace,
    ) -> bool {
        let Some(first) = cleanable.first() else { return false };
        let bytes: u64 = cleanable.iter().map(|extent| extent.length()).sum();
        let has_ratio = u128::from(bytes) * 1_000_000
            >= u128::from(bytes + clean_bytes) * u128::from(settings.compaction.dirty_ppm_min);
        let has_passed = |since: TimestampMs, ms: i64| {
            since.0.saturating_add(self.clocks.replicated_ms(ms)) <= self.now.0
        };
        let is_exempt = *self.mode == MergeMode::Now || bytes >= clean_bytes;
        let is_due_by_age = |age_ms: i64, pause_ms: i64| {
            let is_old = self.has_age(first, age_ms)
                || pace.dirty_since.is_some_and(|since| has_passed(since, age_ms));
            is_old && (is_exempt || pace.compacted_at.is_none_or(|at| has_passed(at, pause_ms)))
        };
        let has_rolled = *self.mode == MergeMode::Now
            || bytes >= settings.segment_bytes
            || is_due_by_age(settings.segment_ms, settings.segment_ms);
        let lag_ms = settings.compaction.lag_max_ms;
        let due_ms = lag_ms - lag_ms / SEGMENTS_PER_LAG;
        // The last key compaction has left records up to the age of `min.compaction.lag.ms`.
        let leeway_ms = lag_ms.saturating_sub(settings.compaction.lag_min_ms);
        let pause_ms =
            (leeway_ms - leeway_ms / SEGMENTS_PER_LAG).max(lag_ms / COMPACTIONS_PER_LAG_MAX);
        matches!(self.mode, MergeMode::Compact(_))
            || (has_ratio && has_rolled)
            || is_due_by_age(due_ms, pause_ms)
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

impl State {
    /// The offset below which a partition's tombstones and markers have stayed for `delete.retention.ms`.
    pub(super) fn tombstones_expired_until(
        &self,
        id: PartitionId,
        settings: &TopicSettings,
        clocks: &ClockObservations,
    ) -> Offset {
        let progress = self.compactions.get(id);
        let waited_ms = clocks.replicated_ms(settings.compaction.delete_retention_ms);
        let expired = progress
            .waiting
            .iter()
            .rfind(|(_, at)| at.0.saturating_add(waited_ms) <= self.time().0);
        expired.map_or(progress.expired_until, |(until, _)| *until)
    }
}

/// The last stable offset, or an earlier one if a plan has no room for the aborted ranges below it.
fn cleanable_end(partition: &Partition, dirty_from: Offset) -> Offset {
    let stable = partition.bounds().last_stable;
    let surplus = partition.ranges.aborted(dirty_from..=stable).nth(COMPACTED_RANGES_MAX);
    surplus.map_or(stable, |range| range.last.min(stable))
}

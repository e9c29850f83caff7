//! The content of a plan: everything that a compactor needs to know about the chosen extents.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::topic_configs::{StoragePolicy, TopicDefaults, TopicSettings};
use ottla_control_api::{
    LARGE_OBJECT_BYTES, MERGED_EXTENT_BYTES, MERGED_OBJECT_BYTES, MergeAssignment, MergePlan,
    PlannedExtent, PlannedTransactions, TopicLayout,
};
use ottla_format::state::{ExtentEntry, ExtentLocation};
use ottla_model::{ObjectId, Offset, PartitionId};

use super::compaction::SEGMENTS_PER_LAG;
use super::goal::ExtentGoal;
use crate::State;
use crate::limits::PLANNED_RANGES_MAX;
use crate::semantics::REWRITES_FROM;
use crate::tables::object_index::LEVEL_MAX;
use crate::tables::transaction_ranges::transactional_span;

/// The most segments within `retention.ms`. A tiny `segment.ms` would otherwise keep merges from joining any extents.
const SEGMENTS_MAX: i64 = 10_000;

/// The shortest segment without `retention.ms`, which can be set later: Kafka's default.
const UNLIMITED_SEGMENT_MS_MIN: i64 = 7 * DAY_MS;

/// A long extent has this part of `retention.bytes` at most, because retention removes whole extents.
const EXTENTS_PER_RETENTION_MIN: u64 = 16;

const DAY_MS: i64 = 86_400_000;

/// Above every result of [`retention_class`].
const RETENTION_CLASSES: u8 = 16;

/// Above every retention class in every [`TrimStage`].
const MOVING_CLASSES_FROM: u8 = 4 * RETENTION_CLASSES;

/// How close the trims of a topic have come to its planned extents. Topics in different stages share no output, so the
/// next trim of one causes no rewrite of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TrimStage {
    /// No trim has reached them.
    Untouched,
    /// They begin at a log start that has moved, perhaps long ago.
    Reached,
    /// A trim has cut one of them since it was written.
    Cut,
}

impl State {
    /// The live extents in these objects, which may be in any order. Visits the partitions' extents in them.
    pub fn extents_in(&self, objects: &[ObjectId]) -> MergePlan {
        let level_of = |id: &ObjectId| {
            let object = self.objects.get(*id).filter(|object| object.references > 0)?;
            Some((*id, object.level.min(LEVEL_MAX)))
        };
        let levels: BTreeMap<ObjectId, u8> = objects.iter().filter_map(level_of).collect();
        let Some((first, last)) = levels.keys().next().zip(levels.keys().next_back()) else {
            return self.plan_of(0, &[]);
        };
        let near = self.topics.partitions().flat_map(|(id, partition)| {
            partition.extents().near_objects(*first, *last).map(move |extent| (id, extent))
        });
        let extents =
            near.filter(|(_, extent)| extent.object().is_some_and(|id| levels.contains_key(&id)));
        self.plan_of(
            levels.values().copied().max().unwrap_or_default(),
            &extents.collect::<Vec<_>>(),
        )
    }

    /// The same, with the indexed extents of all index objects that pin one of these objects.
    pub fn extents_and_indexes_in(&self, objects: &[ObjectId]) -> MergePlan {
        let indexes = self.objects.index_objects().pinning(objects).into_values().flatten();
        self.extents_in(&objects.iter().copied().chain(indexes).collect::<Vec<_>>())
    }

    /// The plan that opens those of these extents that are in the first index object among them.
    pub(super) fn opening_of(&self, extents: &[(PartitionId, &ExtentEntry)]) -> Option<MergePlan> {
        let indexed = extents.iter().filter(|(_, extent)| extent.is_indexed());
        let index = indexed.clone().filter_map(|(_, extent)| extent.object()).min()?;
        let own = indexed.filter(|(_, extent)| extent.object() == Some(index));
        Some(self.plan_of(LEVEL_MAX, &own.copied().collect::<Vec<_>>()))
    }

    /// The plan that merges these extents, which are in objects and in order.
    pub(super) fn plan_of(&self, level: u8, extents: &[(PartitionId, &ExtentEntry)]) -> MergePlan {
        let numbers: BTreeSet<ObjectId> =
            extents.iter().filter_map(|(_, extent)| extent.object()).collect();
        let numbers: Vec<ObjectId> = numbers.into_iter().collect();
        let extents: Vec<PlannedExtent> =
            extents.iter().filter_map(|(id, extent)| planned(*id, extent, &numbers)).collect();
        let transactions = self.planned_transactions(&extents);
        let input = |id| self.objects.reference(id).expect("I-LIVE: an extent's object is known");
        let inputs = numbers.into_iter().map(input).collect();
        let next_object = self.tracker.counters.next_object;
        MergePlan { level, inputs, extents, next_object, transactions }
    }

    /// Adds the layouts and the log starts to a plan.
    pub(super) fn assignment(&self, plan: MergePlan, is_compaction: bool) -> MergeAssignment {
        let defaults = self.entity_configs.entry().map(TopicDefaults::new).unwrap_or_default();
        let may_rewrite = self.feature_level() >= REWRITES_FROM;
        let runs = plan.extents.chunk_by(|a, b| a.partition == b.partition).count() as u64;
        let run_bytes = if is_compaction { 0 } else { bytes_of(&plan.extents) / runs.max(1) };
        let is_large = ExtentGoal::of(self).is_large(plan.level, run_bytes);
        let of_topic = |same: &[PlannedExtent]| {
            let topic = same.first()?.partition.topic;
            let info = self.topics.get(topic)?.info();
            let settings = defaults.settings(info);
            // A later transition then leaves no dead bytes among the records of topics that stay.
            let may_be_last = plan.level > 1 || bytes_of(same) >= MERGED_OBJECT_BYTES / 2;
            let moves_later = may_be_last && StoragePolicy::of(&info.configs).is_some();
            let layout = TopicLayout {
                segment_ms: segment_ms(
                    &settings,
                    settings.keys_required && may_rewrite && !is_compaction,
                ),
                extent_bytes: if is_large {
                    long_extent_bytes(&settings, LARGE_OBJECT_BYTES)
                } else {
                    MERGED_EXTENT_BYTES
                },
                retention_class: retention_class(&settings, may_be_last)
                    + RETENTION_CLASSES * self.trim_stage(same) as u8
                    + MOVING_CLASSES_FROM * u8::from(moves_later),
                codec: settings.codec.filter(|_| may_rewrite),
                batch_bytes_max: settings.batch_bytes_max,
            };
            Some((topic, layout))
        };
        let log_start = |same: &[PlannedExtent]| {
            let first = same.first().filter(|_| may_rewrite)?;
            let log_start = self.topics.partition(first.partition)?.log_start;
            (first.base_offset < log_start).then_some((first.partition, log_start))
        };
        let topics = plan
            .extents
            .chunk_by(|a, b| a.partition.topic == b.partition.topic)
            .filter_map(of_topic)
            .collect();
        let log_starts = plan
            .extents
            .chunk_by(|a, b| a.partition == b.partition)
            .filter_map(log_start)
            .collect();
        MergeAssignment { topics, log_starts, is_large, ..plan.into() }
    }

    /// The stage of one topic's planned extents: the furthest among its partitions.
    fn trim_stage(&self, extents: &[PlannedExtent]) -> TrimStage {
        let of_partition = |same: &[PlannedExtent]| {
            let first = same.first()?;
            let log_start = self.topics.partition(first.partition)?.log_start;
            Some(match first.base_offset.cmp(&log_start) {
                Ordering::Less => TrimStage::Cut,
                Ordering::Equal if log_start > Offset::ZERO => TrimStage::Reached,
                _ => TrimStage::Untouched,
            })
        };
        let stages = extents.chunk_by(|a, b| a.partition == b.partition).filter_map(of_partition);
        stages.max().unwrap_or(TrimStage::Untouched)
    }

    /// The transactions in planned extents, for as many partitions as fit.
    fn planned_transactions(&self, extents: &[PlannedExtent]) -> Vec<PlannedTransactions> {
        let mut left = PLANNED_RANGES_MAX;
        let of_partition = |same: &[PlannedExtent]| {
            let offsets =
                transactional_span(same.iter().map(|e| (e.flags, e.base_offset, e.last_offset)))?;
            let partition = same.first()?.partition;
            let ranges = &self.topics.partition(partition)?.ranges;
            let mut open: Vec<_> =
                ranges.open().filter(|(_, first)| first <= offsets.end()).collect();
            let mut aborted: Vec<_> = ranges.aborted(offsets).take(left + 1).collect();
            left = left.checked_sub(1 + open.len() + aborted.len())?;
            open.sort_unstable();
            aborted.sort_unstable_by_key(|range| (range.producer, range.first));
            Some(PlannedTransactions { partition, aborted, open })
        };
        extents.chunk_by(|a, b| a.partition == b.partition).filter_map(of_partition).collect()
    }
}

fn bytes_of(extents: &[PlannedExtent]) -> u64 {
    extents.iter().map(|extent| u64::from(extent.length)).sum()
}

/// The length of a topic's segments. `is_dirty`: the records wait for key compaction.
pub(super) fn segment_ms(settings: &TopicSettings, is_dirty: bool) -> i64 {
    let retention_ms = settings.retention.and_then(|retention| retention.time_ms);
    let shortest = retention_ms.map_or(UNLIMITED_SEGMENT_MS_MIN, |ms| ms / SEGMENTS_MAX);
    let of_lag =
        if is_dirty { settings.compaction.lag_max_ms / SEGMENTS_PER_LAG } else { i64::MAX };
    settings.segment_ms.max(shortest.min(UNLIMITED_SEGMENT_MS_MIN)).min(of_lag.max(1))
}

/// The length of a topic's long or indexed extents, which is `bytes_max` without `retention.bytes`.
pub(super) fn long_extent_bytes(settings: &TopicSettings, bytes_max: u64) -> u64 {
    let retained = settings.retention.and_then(|retention| retention.bytes).unwrap_or(u64::MAX);
    (retained / EXTENTS_PER_RETENTION_MIN).clamp(MERGED_EXTENT_BYTES, bytes_max)
}

/// Retentions of one class are within a factor of two, or below a day. A topic whose outputs will be merged again has
/// fewer classes, because each costs a request.
pub(super) fn retention_class(settings: &TopicSettings, may_be_last: bool) -> u8 {
    let days = settings.retention.and_then(|retention| retention.time_ms).map(|ms| ms / DAY_MS);
    match days {
        _ if settings.keys_required => 0,
        None | Some(4_096..) => 1,
        Some(..=0) => 2,
        Some(_) if !may_be_last => 3,
        Some(days) => 4 + days.ilog2() as u8,
    }
}

/// An extent in one of these objects, which are in order.
fn planned(
    partition: PartitionId,
    extent: &ExtentEntry,
    objects: &[ObjectId],
) -> Option<PlannedExtent> {
    let ExtentLocation::Object { object, position, length } = extent.location else {
        return None;
    };
    let input = objects.binary_search(&object).ok()?;
    Some(PlannedExtent {
        partition,
        base_offset: extent.base_offset,
        last_offset: extent.last_offset(),
        max_timestamp: extent.max_timestamp,
        flags: extent.flags,
        input: u32::try_from(input).ok()?,
        position,
        length,
    })
}

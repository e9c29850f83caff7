//! The extents of a partition that an index object may list.
//!
//! No extent is listed that any merge wants now. A merge opens the index objects in its way, so the two would otherwise
//! undo each other's work for ever.

use std::rc::Rc;

use ottla_control_api::topic_configs::{StoragePolicy, TopicDefaults, TopicSettings};
use ottla_control_api::{INDEXED_EXTENT_BYTES, TopicLayout};
use ottla_format::command::MergedExtent;
use ottla_format::state::ExtentEntry;
use ottla_model::{BytePosition, PartitionId, StorageClass};

use super::PINNED_PER_DEAD_BYTE;
use crate::ages::ClockObservations;
use crate::merge_plan::MergePlanner;
use crate::merge_plan::content::{long_extent_bytes, retention_class, segment_ms};
use crate::merge_plan::transitions::TransitionTerms;
use crate::tables::indexed_extents::can_be_listed;
use crate::tables::object_index::MergeReason;
use crate::tables::partition::Partition;

/// An indexed extent spans this part of `retention.ms` at most. Retention removes it as a whole.
const SPANS_PER_RETENTION: i64 = 32;

/// The same in a topic with a storage class. A transition begins with the age of the extent's last record.
const SPAN_BEFORE_TRANSITION_MS: i64 = StoragePolicy::LEEWAY_MS / 4;

/// Extents of different classes share no index object: they expire at different times, or only some have moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IndexClass {
    retention: u8,
    /// The level of a cheaper storage class.
    storage: Option<u8>,
}

/// The rules of one topic at one time.
struct ListingRules<'a> {
    planner: MergePlanner<'a>,
    layout: TopicLayout,
    transition: Option<TransitionTerms<'a>>,
    purge_deadline_ms: i64,
}

/// A partition of a topic without key compaction.
pub(super) struct ListablePartition<'a> {
    pub id: PartitionId,
    pub partition: &'a Partition,
    rules: Rc<ListingRules<'a>>,
}

/// The partitions from this one on. Key compaction would open every index object of its topics again.
pub(super) fn listable_partitions<'a>(
    planner: MergePlanner<'a>,
    clocks: &ClockObservations,
    from: PartitionId,
) -> impl Iterator<Item = ListablePartition<'a>> {
    let state = planner.state;
    let defaults = state.entity_configs.entry().map(TopicDefaults::new).unwrap_or_default();
    let purge_deadline_ms = state.merge_configs().purge_deadline_ms;
    let topics = state.topics.from(from.topic).filter_map(move |topic| {
        let settings =
            Some(defaults.settings(topic.info())).filter(|found| !found.keys_required)?;
        let transition = TransitionTerms::of(planner, topic, &defaults, clocks);
        let layout = index_layout(&settings, transition.is_some());
        Some((topic, Rc::new(ListingRules { planner, layout, transition, purge_deadline_ms })))
    });
    let partitions = topics.flat_map(|(topic, rules)| {
        topic.partitions().map(move |(id, partition)| ListablePartition {
            id,
            partition,
            rules: Rc::clone(&rules),
        })
    });
    partitions.skip_while(move |listable| listable.id < from)
}

fn index_layout(settings: &TopicSettings, has_transitions: bool) -> TopicLayout {
    let retention_ms = settings.retention.and_then(|retention| retention.time_ms);
    let spans = [
        retention_ms.map(|ms| (ms / SPANS_PER_RETENTION).max(1)),
        has_transitions.then_some(SPAN_BEFORE_TRANSITION_MS),
    ];
    TopicLayout {
        segment_ms: spans.into_iter().flatten().fold(segment_ms(settings, false), i64::min),
        extent_bytes: long_extent_bytes(settings, INDEXED_EXTENT_BYTES),
        retention_class: retention_class(settings, true),
        ..TopicLayout::default()
    }
}

impl<'a> ListablePartition<'a> {
    /// The layout by which the compactor finds the same lists.
    pub fn layout(&self) -> TopicLayout {
        self.rules.layout
    }

    pub fn may_have(&self, class: IndexClass) -> bool {
        self.rules.layout.retention_class == class.retention
    }

    /// The first extent, if it is indexed and keeps too much from going. Either a trim has cut a good part of it, or the
    /// topic's retention has become too short for its list.
    pub fn blocking_front(&self) -> Option<&'a ExtentEntry> {
        let planner = self.rules.planner;
        let front = self.partition.extents().iter().next().filter(|front| front.is_indexed())?;
        let index = front.object().filter(|index| planner.is_free(*index))?;
        let span_ms = planner.state.objects.index_objects().get(index)?.span_ms(self.id.topic);
        let trimmed = self.partition.log_start.0.abs_diff(front.base_offset.0);
        let is_blocking = trimmed > u64::from(front.last_offset_delta) / PINNED_PER_DEAD_BYTE
            || span_ms > self.rules.layout.segment_ms.unsigned_abs()
            || front.length() > self.rules.layout.extent_bytes;
        is_blocking.then_some(front)
    }

    /// The lists that would save an extent or more, in the order of their offsets.
    pub fn lists(&self) -> Vec<(IndexClass, Vec<&'a ExtentEntry>)> {
        let claimed = self.rules.planner.claims.of(self.id);
        let free = self.partition.extents().iter().filter(|extent| {
            can_be_listed(extent)
                && extent.base_offset >= self.partition.log_start
                && !claimed.has(extent)
        });
        let listable: Vec<(IndexClass, &ExtentEntry)> =
            free.filter_map(|extent| Some((self.rules.class_of(extent)?, extent))).collect();
        let mut lists = Vec::new();
        for mut rest in listable.chunk_by(|a, b| a.0 == b.0) {
            let class = rest[0].0;
            let merged = rest.iter().map(|(_, extent)| self.as_merged(extent));
            for run in self.rules.layout.indexed_runs(merged) {
                if let Some(list) = rest.split_off(..run.listed).filter(|list| list.len() > 1) {
                    lists.push((class, list.iter().map(|(_, extent)| *extent).collect()));
                }
            }
        }
        lists
    }

    fn as_merged(&self, extent: &ExtentEntry) -> MergedExtent {
        MergedExtent {
            partition: self.id,
            base_offset: extent.base_offset,
            last_offset_delta: extent.last_offset_delta,
            max_timestamp: extent.max_timestamp,
            flags: extent.flags,
            position: BytePosition(0),
            length: extent.length() as u32,
        }
    }
}

impl ListingRules<'_> {
    /// `None`: a merge wants the extent.
    fn class_of(&self, extent: &ExtentEntry) -> Option<IndexClass> {
        let id = extent.object()?;
        let object = self.planner.object(id);
        let is_wanted = MergeReason::Unfinished.applies_to(object)
            || self.planner.awaits_rewrite(object, self.purge_deadline_ms)
            || self.planner.request.skips(id)
            || self.transition.as_ref().is_some_and(|terms| terms.awaits(extent));
        (object.can_be_pinned() && !is_wanted).then(|| IndexClass {
            retention: self.layout.retention_class,
            storage: StorageClass::of_level(object.level).level(),
        })
    }
}

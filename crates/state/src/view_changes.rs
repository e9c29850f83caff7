//! The changes of a command that brokers see in their metadata view.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::PartitionBounds;
use ottla_control_api::view::{Change, Extent, ExtentBytes, MovedCursor, ObjectRange, ObjectRef};
use ottla_format::state::{ExtentEntry, ExtentLocation};
use ottla_model::{GroupId, ObjectId, PartitionId, TopicId};

use super::assertions::assert_invariant;

/// Collects the changes of one command. It reports a partition once, however many objects of the
/// command touch it.
#[derive(Debug, Default)]
pub(crate) struct ViewChanges {
    /// Changes of topics and brokers, in order.
    list: Vec<Change>,
    partitions: Vec<(PartitionId, PartitionBounds, Vec<Arc<Extent>>)>,
    cursors: BTreeMap<(PartitionId, GroupId), MovedCursor>,
}

impl ViewChanges {
    pub(super) fn push(&mut self, change: Change) {
        self.list.push(change);
    }

    /// The changes of topics, brokers and security entries so far.
    pub(super) fn listed(&self) -> &[Change] {
        &self.list
    }

    /// Adds the cursor of a share partition. Only its last one is shown.
    pub(super) fn push_cursor(&mut self, moved: MovedCursor) {
        self.cursors.insert((moved.partition, moved.group.clone()), moved);
    }

    /// Adds new extents of a partition, whose bounds include them.
    pub(super) fn push_extents(
        &mut self,
        partition: PartitionId,
        bounds: PartitionBounds,
        extents: Vec<Arc<Extent>>,
    ) {
        let follow = extents.is_sorted_by(|a, b| a.last_offset.plus(1) == b.base_offset);
        let end = extents.last().map(|extent| extent.last_offset.plus(1));
        let is_forward = follow && end.is_none_or(|end| end == bounds.high_watermark);
        assert_invariant("I-FWD", is_forward, || {
            format!("{partition} is shown with {bounds:?} and {extents:?}")
        });
        self.partitions.push((partition, bounds, extents));
    }

    /// Drops the changes of a topic's partitions, because the same command deletes it.
    pub(super) fn forget_partitions_of(&mut self, topic: TopicId) {
        self.list.retain(|change| change.partition().is_none_or(|one| one.topic != topic));
        self.partitions.retain(|(partition, ..)| partition.topic != topic);
    }

    /// All changes; those of partitions are in order of partition.
    pub(super) fn finish(mut self) -> Vec<Change> {
        let ascending = self.partitions.is_sorted_by(|(a, ..), (b, ..)| a < b);
        if !ascending {
            // Stable: the extents of one partition keep their order.
            self.partitions.sort_by_key(|(partition, ..)| *partition);
            self.partitions.dedup_by(|(later, bounds, added), (earlier, latest, extents)| {
                let same = later == earlier;
                if same {
                    *latest = *bounds;
                    extents.append(added);
                }
                same
            });
        }
        self.list.extend(
            self.partitions.into_iter().map(|(partition, bounds, extents)| Change::Partition {
                partition,
                bounds,
                extents,
            }),
        );
        self.list.extend(self.cursors.into_values().map(|moved| Change::Cursor(Arc::new(moved))));
        self.list
    }
}

/// An extent as brokers see it; `None` when `find` does not know its object. Bytes by value are
/// shared, not copied.
pub(super) fn view_extent(
    extent: &ExtentEntry,
    find: impl FnOnce(ObjectId) -> Option<Arc<ObjectRef>>,
) -> Option<Extent> {
    let bytes = match &extent.location {
        ExtentLocation::Object { object, position, length } => ExtentBytes::Object(ObjectRange {
            object: find(*object)?,
            position: *position,
            length: *length,
        }),
        ExtentLocation::Inline(bytes) => ExtentBytes::Inline(Bytes::from_owner(Arc::clone(bytes))),
        ExtentLocation::Staged(batch) => ExtentBytes::Staged(Arc::clone(batch)),
    };
    Some(Extent {
        base_offset: extent.base_offset,
        last_offset: extent.last_offset(),
        max_timestamp: extent.max_timestamp,
        flags: extent.flags,
        bytes,
    })
}

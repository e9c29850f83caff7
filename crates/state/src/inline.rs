//! Queries about the inline route.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::{InlineConfigs, InlineExtent, InlinePage};
use ottla_format::state::ExtentLocation;
use ottla_model::{BrokerEpoch, Offset, PartitionId};

use super::State;
use crate::limits::MOVE_PAGE_BYTES_MAX;
use crate::semantics::EXTENT_INLINE_OVERHEAD_BYTES;

impl State {
    /// Whether no broker has ever registered, and no config is set.
    pub fn is_unused(&self) -> bool {
        self.next_broker_epoch() == BrokerEpoch(1)
            && self.entity_configs.entry().is_none_or(|configs| configs.is_empty())
    }

    /// Whether the inline route is on.
    pub fn is_inline_enabled(&self) -> bool {
        self.inline_configs().is_enabled
    }

    /// The configs of the inline route.
    pub fn inline_configs(&self) -> InlineConfigs {
        self.entity_configs.entry().map_or(InlineConfigs::DEFAULT, InlineConfigs::new)
    }

    /// The bytes of all inline extents, each with its overhead.
    pub fn inline_weight(&self) -> u64 {
        self.tracker.inline_weight()
    }

    /// The partition and base offset of the inline extent that a move would reach last.
    pub fn last_inline_extent(&self) -> Option<(PartitionId, Offset)> {
        self.tracker.inline.last()
    }

    /// Whether an inline extent has this partition and base offset.
    pub fn has_inline_extent(&self, place: (PartitionId, Offset)) -> bool {
        self.tracker.inline.hash(place).is_some()
    }

    /// The inline extents behind a partition and base offset. The page ends with the one that reaches `bytes_max` or
    /// [`MOVE_PAGE_BYTES_MAX`]. Visits no other extent.
    pub fn inline_extents(
        &self,
        after: Option<(PartitionId, Offset)>,
        bytes_max: u64,
    ) -> InlinePage {
        let mut left = bytes_max.min(MOVE_PAGE_BYTES_MAX);
        let mut page = InlinePage::default();
        for (partition, offset) in self.tracker.inline.after(after) {
            if left == 0 {
                page.has_more = true;
                break;
            }
            let extent = self.inline_extent(partition, offset);
            let extent = extent.expect("the index has the places of inline extents only");
            left = left.saturating_sub((extent.bytes.len() + EXTENT_INLINE_OVERHEAD_BYTES) as u64);
            page.extents.push(extent);
        }
        page
    }

    fn inline_extent(&self, partition: PartitionId, offset: Offset) -> Option<InlineExtent> {
        let extent = self.topics.partition(partition)?.extents().from_offset(offset).next()?;
        let ExtentLocation::Inline(bytes) = &extent.location else { return None };
        Some(InlineExtent {
            partition,
            base_offset: extent.base_offset,
            last_offset: extent.last_offset(),
            max_timestamp: extent.max_timestamp,
            flags: extent.flags,
            bytes: Bytes::from_owner(Arc::clone(bytes)),
        })
    }
}

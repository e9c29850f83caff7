//! The answers to the queries of the read path: pages of a partition's extents.

use std::sync::Arc;

use ottla_control_api::view::{Extent, ObjectRef};
use ottla_control_api::{ExtentPage, ExtentPages, FindExtents, TimestampQuery};
use ottla_format::state::ExtentEntry;
use ottla_model::{ObjectId, PartitionId};

use crate::State;
use crate::limits::{
    EXTENT_PAGE_INLINE_BYTES_MAX, EXTENT_PAGE_MAX, LOCATED_EXTENTS_MAX, LOCATED_INLINE_BYTES_MAX,
    LOCATED_PAGE_MIN,
};
use crate::tables::objects::Objects;
use crate::tables::transaction_ranges::transactional_span;
use crate::view_changes::view_extent;

const UNKNOWN_PARTITION: ExtentPage =
    ExtentPage { bounds: None, extents: Vec::new(), aborted: Vec::new() };

/// Looks up the objects of extents, and remembers the last one: neighbours often share theirs.
struct ObjectLookup<'a> {
    objects: &'a Objects,
    last: Option<Arc<ObjectRef>>,
}

impl ObjectLookup<'_> {
    /// An extent with its object. Never `None` while I-LIVE holds: every referenced object exists.
    fn view_extent(&mut self, extent: &ExtentEntry) -> Option<Arc<Extent>> {
        view_extent(extent, |object| self.object(object)).map(Arc::new)
    }

    fn object(&mut self, id: ObjectId) -> Option<Arc<ObjectRef>> {
        if let Some(last) = self.last.as_ref().filter(|last| last.id == id) {
            return Some(Arc::clone(last));
        }
        self.last = self.objects.reference(id);
        self.last.clone()
    }
}

impl State {
    /// Extents from an offset on: at least one, if there is one, and at most [`EXTENT_PAGE_MAX`].
    /// The page ends with the extent whose bytes by value reach [`EXTENT_PAGE_INLINE_BYTES_MAX`].
    pub fn find_extents(&self, find: &FindExtents) -> ExtentPage {
        self.extent_page(find, EXTENT_PAGE_MAX)
    }

    /// A page for each find. They are filled in their order, until the answer has [`LOCATED_EXTENTS_MAX`] extents and
    /// aborted ranges, or [`LOCATED_INLINE_BYTES_MAX`] by value.
    ///
    /// Many partitions get short pages. A fetch then reads a little of each, and so uses more of each object.
    pub fn locate_extents(&self, finds: &[FindExtents]) -> ExtentPages {
        let share = LOCATED_EXTENTS_MAX / finds.len().max(1);
        let extents_max = share.clamp(LOCATED_PAGE_MIN, EXTENT_PAGE_MAX);
        let mut located = ExtentPages { pages: Vec::with_capacity(finds.len()), filled: 0 };
        let mut entries = 0;
        let mut inline_bytes = 0;
        for find in finds {
            let has_room = entries < LOCATED_EXTENTS_MAX && inline_bytes < LOCATED_INLINE_BYTES_MAX;
            let page = self.extent_page(find, if has_room { extents_max } else { 0 });
            entries += page.extents.len() + page.aborted.len();
            let by_value = page.extents.iter().filter(|extent| extent.object().is_none());
            inline_bytes += by_value.map(|extent| extent.length() as usize).sum::<usize>();
            located.filled += usize::from(has_room);
            located.pages.push(page);
        }
        located
    }

    fn extent_page(&self, find: &FindExtents, extents_max: usize) -> ExtentPage {
        let Some(partition) = self.topics.partition(find.partition) else {
            return UNKNOWN_PARTITION;
        };
        let mut lookup = ObjectLookup { objects: &self.objects, last: None };
        let mut found = Vec::new();
        let mut bytes = 0u64;
        let mut inline = 0u64;
        for extent in partition.extents().from_offset(find.from).take(extents_max) {
            found.extend(lookup.view_extent(extent));
            bytes = bytes.saturating_add(extent.length());
            // A staged extent gets its bytes before the page is sent.
            inline += if extent.object().is_none() { extent.length() } else { 0 };
            if bytes >= find.max_bytes || inline >= EXTENT_PAGE_INLINE_BYTES_MAX {
                break;
            }
        }
        let offsets =
            transactional_span(found.iter().map(|e| (e.flags, e.base_offset, e.last_offset)));
        let aborted = offsets.into_iter().flat_map(|offsets| partition.ranges.aborted(offsets));
        ExtentPage { bounds: Some(partition.bounds()), aborted: aborted.collect(), extents: found }
    }

    /// The first extent that can hold the record in question; at most one.
    pub fn find_timestamp(&self, partition: PartitionId, query: TimestampQuery) -> ExtentPage {
        let Some(partition) = self.topics.partition(partition) else {
            return UNKNOWN_PARTITION;
        };
        let extents = partition.extents();
        let found = match query {
            TimestampQuery::AtOrAfter(time) => extents.find_timestamp(time),
            TimestampQuery::Max => extents.find_max_timestamp(),
        };
        let mut lookup = ObjectLookup { objects: &self.objects, last: None };
        let extent = found.and_then(|extent| lookup.view_extent(extent));
        let extents = extent.into_iter().collect();
        ExtentPage { bounds: Some(partition.bounds()), extents, aborted: Vec::new() }
    }
}

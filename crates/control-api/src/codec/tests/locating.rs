//! Samples of the query for the extents of several partitions, and of those about index objects.

use super::*;
use crate::view::ObjectRange;
use crate::{ExtentPages, LocateExtents};

pub(super) fn queries() -> [Query; 4] {
    let find = FindExtents { partition: PARTITION, from: Offset(7), max_bytes: 1 << 20 };
    let locate = |applied| Query::LocateExtents(LocateExtents { applied, finds: vec![find; 2] });
    [
        locate(None),
        locate(Some(AppliedIndex(300))),
        Query::ExtentsAndIndexesIn(vec![ObjectId(300), ObjectId(7)]),
        Query::PinnedObjects(ObjectId(300)),
    ]
}

/// Two pages with extents of the same object, an unknown partition, and a page that was not filled.
pub(super) fn result() -> QueryResult {
    let range = ObjectRange { object: object(5), position: BytePosition(64), length: 900 };
    let extent = Extent {
        base_offset: Offset(7),
        last_offset: Offset(9),
        max_timestamp: TimestampMs(5),
        flags: ExtentFlags::TRANSACTIONAL,
        bytes: ExtentBytes::Object(range),
    };
    let aborted =
        ottla_model::AbortedRange { producer: ProducerId(3), first: Offset(7), last: Offset(9) };
    let full =
        ExtentPage { bounds: Some(BOUNDS), extents: vec![extent.into()], aborted: vec![aborted] };
    let empty = |bounds| ExtentPage { bounds, extents: Vec::new(), aborted: Vec::new() };
    let pages = vec![full.clone(), full, empty(None), empty(Some(BOUNDS))];
    QueryResult::ExtentPages(ExtentPages { pages, filled: 3 })
}

//! The requests with which a merge reads its extents.
//!
//! Each request costs money and the time of a round trip, so the windows are as large as the memory allows. An input has
//! one window in memory from its first extent to its last.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_control_api::PlannedExtent;

use crate::budget::MemoryScale;
use crate::limits::{MERGE_READS_AHEAD, MERGE_WINDOW_FLOOR, MERGE_WINDOW_MAX, MERGE_WINDOWS_BYTES};

/// A range of an input.
#[derive(Clone, Debug)]
pub(super) struct ReadWindow {
    pub input: u32,
    pub range: Range<u64>,
    /// It is the first of its input, whose header is verified with it.
    pub is_first: bool,
}

pub(super) fn range_of(planned: &PlannedExtent) -> Range<u64> {
    planned.position.0..planned.position.0 + u64::from(planned.length)
}

/// The windows that cover these extents, in the order in which they are needed.
pub(super) fn windows_of(extents: &[PlannedExtent], memory: MemoryScale) -> Vec<ReadWindow> {
    let ends: BTreeMap<u32, u64> =
        extents.iter().map(|planned| (planned.input, range_of(planned).end)).collect();
    let smallest = MERGE_WINDOW_FLOOR.at(memory) as u64;
    let largest =
        MERGE_WINDOWS_BYTES.at(memory) / (side_by_side(extents, &ends) + MERGE_READS_AHEAD);
    let largest = (largest as u64).clamp(smallest, MERGE_WINDOW_MAX);
    let (mut windows, mut last_of) = (Vec::<ReadWindow>::new(), BTreeMap::<u32, usize>::new());
    for planned in extents {
        let (input, mut rest) = (planned.input, range_of(planned));
        // All of the same size: no request for a small rest.
        let bytes = ends[&input].div_ceil(ends[&input].div_ceil(largest).max(1)).max(smallest);
        while !rest.is_empty() {
            let last = last_of.get(&input).map(|at| &mut windows[*at].range);
            let is_first = last.is_none();
            match last.filter(|last| (last.end..last.start + bytes).contains(&rest.start)) {
                Some(last) => {
                    last.end = rest.end.min(last.start + bytes);
                    rest.start = last.end;
                }
                None => {
                    // The first window has the header, if that is near.
                    let start = if is_first && rest.start < bytes { 0 } else { rest.start };
                    last_of.insert(input, windows.len());
                    windows.push(ReadWindow { input, range: start..start, is_first });
                }
            }
        }
    }
    windows
}

/// The most inputs that are between their first and their last extent at one time.
fn side_by_side(extents: &[PlannedExtent], ends: &BTreeMap<u32, u64>) -> usize {
    let (mut open, mut most) = (std::collections::BTreeSet::new(), 0);
    for planned in extents {
        open.insert(planned.input);
        most = open.len().max(most);
        if range_of(planned).end == ends[&planned.input] {
            open.remove(&planned.input);
        }
    }
    most
}

//! The length of extents that merges aim at, and the fewest merges that reach it.
//!
//! | The cluster stores, in multiples of `ottla.merge.large.from.bytes` | An object is finished with | Merges aim at |
//! | --- | --- | --- |
//! | less than a sixteenth | full extents | full extents |
//! | less than one | full extents | long extents, where those take no further merge |
//! | less than four | long extents | long extents |
//! | more | one or two extents in a large object | one extent in a large object |
//!
//! The second row spares a growing cluster the rewrite of all that it has when it reaches the third. A cluster with
//! [index objects](super::indexes) never leaves the second row, and writes large objects as soon as their extents are full.

use ottla_control_api::{LARGE_OBJECT_BYTES, MERGED_EXTENT_BYTES, MERGED_OBJECT_BYTES};

use super::{DEPTH_MAX, INPUTS_MIN};
use crate::State;
use crate::semantics::{INDEX_OBJECTS_FROM, REWRITES_FROM};
use crate::tables::object_index::{FULL_EXTENT_BYTES, LEVEL_MAX, LONG_EXTENT_BYTES, MergeReason};

/// A first pass that has this share of the bytes that its compactor can read still reads them in long requests.
const CHEAP_PASS_DIVISOR: u64 = 4;

/// The goal of a cluster's merges.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExtentGoal {
    /// Selects the unfinished objects.
    pub reason: MergeReason,
    /// The lengths that finish an object, the longest first.
    lengths: &'static [u64],
    /// A merge with so many bytes of each partition writes large objects.
    large_run_bytes: u64,
    /// So does any merge into a level above 2.
    is_large_cluster: bool,
    /// Long extents then save no later merge.
    has_index_objects: bool,
}

/// The conditions on which a merge of merged objects is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MergeDepth {
    /// It joins so many objects in one partition.
    pub objects: usize,
    /// Or it has so many bytes of each partition.
    pub bytes: u64,
}

/// Partitions are uneven, so each step aims an eighth higher than it must.
fn with_margin(bytes: u64) -> u64 {
    bytes.saturating_add(bytes / 8)
}

impl ExtentGoal {
    pub fn of(state: &State) -> Self {
        let large_from = state.merge_configs().large_from_bytes;
        let stored = state.objects.index().bytes;
        if state.feature_level() < REWRITES_FROM || stored < large_from / 16 {
            return Self {
                reason: MergeReason::Unfinished,
                lengths: &[FULL_EXTENT_BYTES],
                large_run_bytes: u64::MAX,
                is_large_cluster: false,
                has_index_objects: false,
            };
        }
        let growing = Self {
            reason: MergeReason::Unfinished,
            lengths: &[LONG_EXTENT_BYTES, FULL_EXTENT_BYTES],
            large_run_bytes: LONG_EXTENT_BYTES,
            is_large_cluster: stored >= large_from,
            has_index_objects: state.feature_level() >= INDEX_OBJECTS_FROM,
        };
        if growing.has_index_objects {
            Self { large_run_bytes: FULL_EXTENT_BYTES, ..growing }
        } else if stored < large_from {
            growing
        } else if stored / 4 < large_from {
            Self { reason: MergeReason::NotLong, lengths: &[LONG_EXTENT_BYTES], ..growing }
        } else {
            Self { reason: MergeReason::NotLarge, lengths: &[LARGE_OBJECT_BYTES / 2], ..growing }
        }
    }

    /// Whether a merge into this level writes large objects. It has `run_bytes` of each partition on average.
    pub fn is_large(self, level: u8, run_bytes: u64) -> bool {
        run_bytes >= self.large_run_bytes || (self.is_large_cluster && level > 2)
    }

    /// The bytes of a first pass over so many partitions that leaves the fewest further merges. 0: none up to `bytes_max`
    /// has an advantage.
    pub fn first_pass_bytes(self, partitions: u64, bytes_max: u64) -> u64 {
        let if_it_fits = |(merges, length): (u32, u64)| {
            let bytes = with_margin(length).saturating_mul(partitions);
            let bytes = bytes / (DEPTH_MAX as u64).pow(merges - 1);
            let bytes = if merges == 1 { bytes.max(MERGED_OBJECT_BYTES) } else { bytes };
            // The largest pass takes four times the GETs, which only a saved merge is worth.
            let is_optional = self.has_index_objects && length >= LONG_EXTENT_BYTES;
            let allowed = if is_optional { bytes_max / CHEAP_PASS_DIVISOR } else { bytes_max };
            (bytes <= allowed).then_some(bytes)
        };
        self.ways().find_map(if_it_fits).unwrap_or(0)
    }

    /// The depth of the next merge of objects that have `run_bytes` of a partition each. The remaining merges get equal
    /// depths.
    pub fn depth(self, run_bytes: u64) -> MergeDepth {
        let reaches = |(merges, length): &(u32, u64)| {
            run_bytes.saturating_mul((DEPTH_MAX as u64).pow(*merges)) >= *length
        };
        let full_bytes = match self.reason {
            MergeReason::NotLarge => LARGE_OBJECT_BYTES,
            _ => MERGED_EXTENT_BYTES,
        };
        let Some((merges, length)) = self.ways().find(reaches) else {
            return MergeDepth { objects: INPUTS_MIN, bytes: full_bytes.max(self.lengths[0]) };
        };
        let is_enough =
            |objects: &usize| run_bytes.saturating_mul((*objects as u64).pow(merges)) >= length;
        let objects = (INPUTS_MIN..DEPTH_MAX).find(is_enough).unwrap_or(DEPTH_MAX);
        MergeDepth { objects, bytes: full_bytes.max(length) }
    }

    /// Each number of merges with each length to aim at, the best first.
    fn ways(self) -> impl Iterator<Item = (u32, u64)> {
        (1..=u32::from(LEVEL_MAX)).flat_map(move |merges| {
            self.lengths.iter().map(move |length| (merges, with_margin(*length)))
        })
    }
}

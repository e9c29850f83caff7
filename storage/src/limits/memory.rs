//! The bounds of this crate that follow the memory of a node, each with the reason for its smallest size.

use ottla_control_api::{MERGED_OBJECT_BYTES, OUTPUT_EXCESS_BYTES};
use ottla_wire::limits::FRAME_BYTES_MAX;

use super::{
    BLOCK_BYTES, BUDGET_BYTES_DEFAULT, CATCH_UP_BLOCKS_MAX, DEEP_READ_AHEAD_BLOCKS_MAX,
    FETCH_BLOCKS_MAX, MERGE_READ_BYTES, MERGE_WINDOW_MIN, PEER_BLOCKS_MAX, PEERS_BLOCKS_MAX,
    PINNED_SHARE_MIN, TAIL_BLOCKS_MAX, TIMESTAMP_BLOCKS_MAX,
};
use crate::budget::{MemoryScale, ScaledBound};

/// The smallest budget that accepts the longest frame. The rest of it is for the frames that arrive meanwhile: 28 of
/// the usual megabyte.
pub const LONGEST_FRAME_BUDGET_MIN: usize = 128 << 20;

/// The default of the write path's budget. The longest frame fits.
pub const PRODUCE_BYTES: ScaledBound =
    ScaledBound::new(LONGEST_FRAME_BUDGET_MIN, BUDGET_BYTES_DEFAULT)
        .growing_to(4 * BUDGET_BYTES_DEFAULT);

/// Blocks that fetches of recent data hold. One whole fetch fits.
pub const TAIL_BLOCKS: ScaledBound =
    ScaledBound::new(FETCH_BLOCKS_MAX, TAIL_BLOCKS_MAX).growing_to(4 * TAIL_BLOCKS_MAX);

/// Blocks that fetches of older data hold. One whole fetch fits.
pub const CATCH_UP_BLOCKS: ScaledBound =
    ScaledBound::new(FETCH_BLOCKS_MAX, CATCH_UP_BLOCKS_MAX).growing_to(4 * CATCH_UP_BLOCKS_MAX);

/// Blocks in flight for deep read-aheads. The cache of a small node has no room for those.
pub const DEEP_READ_AHEAD_BLOCKS: ScaledBound =
    ScaledBound::new(0, DEEP_READ_AHEAD_BLOCKS_MAX).growing_to(4 * DEEP_READ_AHEAD_BLOCKS_MAX);

/// Blocks that look-ups by timestamp hold. An extent of the default object size fits.
pub const TIMESTAMP_BLOCKS: ScaledBound = ScaledBound::new(16, TIMESTAMP_BLOCKS_MAX);

/// Blocks of each read class for other brokers. The share of one broker fits.
pub const PEERS_BLOCKS: ScaledBound =
    ScaledBound::new(PEER_BLOCKS_MAX, PEERS_BLOCKS_MAX).growing_to(4 * PEERS_BLOCKS_MAX);

/// The index objects that a broker remembers. A reader of 10,000 partitions needs about 15 of them, of 2 MB each.
pub const REMEMBERED_INDEX_BYTES: ScaledBound =
    ScaledBound::new(4 << 20, 32 << 20).growing_to(128 << 20);

/// The multiple of its size that a response may keep in memory. More responses are copied at the small end.
pub const PINNED_SHARE: ScaledBound = ScaledBound::new(2, PINNED_SHARE_MIN as usize);

/// The windows of a merge. At the small end, an object of the default size takes 12 requests instead of 3. At
/// the large end, one merge gives 10,000 partitions a full extent each.
pub const MERGE_WINDOWS_BYTES: ScaledBound =
    ScaledBound::new(33 << 20, MERGE_READ_BYTES as usize).growing_to(1_280 << 20);

/// The smallest window. A merge with the most inputs stays within [`MERGE_WINDOWS_BYTES`].
pub const MERGE_WINDOW_FLOOR: ScaledBound = ScaledBound::new(32 << 10, MERGE_WINDOW_MIN as usize);

/// The output of a merge, which ends with the extent that passes its size.
pub const MERGE_OUTPUT_BYTES: usize = (MERGED_OBJECT_BYTES + OUTPUT_EXCESS_BYTES) as usize;

/// The outputs of a merge: one that grows, and those in flight. At the small end, only small outputs overlap.
pub const MERGE_OUTPUTS_BYTES: ScaledBound =
    ScaledBound::new(MERGE_OUTPUT_BYTES, 5 * MERGE_OUTPUT_BYTES);

/// The keys of one key compaction, out of [`MERGE_OUTPUTS_BYTES`]: 0.8 to 6.7 million. More keys take more passes, whose
/// marks of replaced records have as many bytes again at most.
pub const KEY_MAP_BYTES: ScaledBound = ScaledBound::new(16 << 20, 128 << 20);

/// The outputs of a key compaction. Its CPU is slower than one upload.
pub const COMPACTION_OUTPUTS_BYTES_MAX: usize = 2 * MERGE_OUTPUT_BYTES;

/// The bytes of the blocks that all fetches hold.
pub const fn fetch_blocks_bytes(scale: MemoryScale) -> usize {
    (TAIL_BLOCKS.at(scale) + CATCH_UP_BLOCKS.at(scale)) * BLOCK_BYTES as usize
}

/// The bytes of the blocks for look-ups and for other brokers.
pub const fn other_blocks_bytes(scale: MemoryScale) -> usize {
    (TIMESTAMP_BLOCKS.at(scale) + 2 * PEERS_BLOCKS.at(scale)) * BLOCK_BYTES as usize
}

/// The bytes of a running merge.
pub const fn merge_bytes(scale: MemoryScale) -> usize {
    MERGE_WINDOWS_BYTES.at(scale) + MERGE_OUTPUTS_BYTES.at(scale)
}

const _: () = assert!(FRAME_BYTES_MAX < LONGEST_FRAME_BUDGET_MIN);

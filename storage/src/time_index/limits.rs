//! The bounds of time indexes, each with its reason.

use crate::limits::BLOCK_BYTES;

/// A part of an extent ends when it has this many bytes. A look-up by timestamp scans one part. The index of a full
/// merged object has some 2,000 of them at the most, with 16 bytes each.
pub const PART_BYTES_MIN: u64 = 64 << 10;

/// The same in a large object, which has about as many parts.
pub const LARGE_PART_BYTES_MIN: u64 = 4 * PART_BYTES_MIN;

/// The remembered slices of long extents, 16 MiB: those of 8,000 extents of the full length.
pub const REMEMBERED_SLICES_MAX: usize = 1 << 19;

/// Look-ups by timestamp read shorter extents whole: three blocks at the most. The index would save one or two of
/// them, for one more request.
pub const INDEXED_EXTENT_BYTES_MIN: u64 = 2 * BLOCK_BYTES;

/// The last bytes of a merged object, which are read for its time index. Index and footer are rarely longer together.
pub const OBJECT_END_BYTES: u64 = 128 << 10;

/// A longer footer is not read for the time index before it. It names some 50,000 producers.
pub const FOOTER_BYTES_MAX: u64 = 1 << 20;

/// The longest time index that is read: twice that of a full large object.
pub const TIME_INDEX_BYTES_MAX: u64 = 128 << 10;

/// Objects whose time index is remembered: 13 MiB when all of them are full.
pub const TIME_INDEXES_MAX: usize = 256;

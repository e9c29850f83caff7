//! The bounds of this crate.

use std::time::Duration;

/// The nodes that are asked at a time. Each reply is at most one message between nodes.
pub(crate) const NODES_AT_ONCE: usize = 16;

/// The namespaces that are written at a time. Their batches share objects, so a thousand need four uploads.
pub(crate) const NAMESPACES_AT_ONCE: usize = 256;

/// The bytes of a batch before its compression: half of what clients fetch from a partition by default.
pub(crate) const BATCH_BYTES_MAX: usize = 512 << 10;

/// A slower round is cancelled, so that a hanging store delays the next one by no more.
pub(crate) const ROUND_TIME_MAX: Duration = Duration::from_secs(60);

/// The shortest interval. Each round writes an object.
pub const INTERVAL_MIN: Duration = Duration::from_millis(500);

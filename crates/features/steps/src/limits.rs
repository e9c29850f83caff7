//! The bounds of endpoints, each with its reason.

use std::time::Duration;

/// The unexpired steps of one endpoint. Every controller has them in memory, and one change expires them all.
pub const STEPS_MAX: usize = 10_000;

/// The memory of an input's recorded steps in a controller. An id owns 8 MiB; the rest is for one more step, topics and holds.
pub const STEPS_BYTES_MAX: usize = 7 << 20;

/// The runs of one step. With [`PARTITIONS_MAX`] ends, its document stays below 300 KiB.
pub const RUNS_MAX: usize = 4_096;

/// A run of this size takes no further records. A replay has a whole run in memory while it verifies it.
pub const RUN_BYTES: u64 = 1 << 20;

/// The partitions of all topics of one input. One fetch names them all.
pub const PARTITIONS_MAX: usize = 10_000;

/// The partitions that one fetch of a replay reads. Many small ones share the latency of the bucket.
pub const REPLAY_PARTITIONS: usize = 64;

/// A replay drops the records that it has fetched ahead once they exceed this.
pub const REPLAY_AHEAD_BYTES: u64 = 64 << 20;

/// A replay fetches this much beyond the records that it expects, for markers and aborted batches.
pub const REPLAY_SLACK_BYTES: u64 = 64 << 10;

/// The fetches without progress after which a replay fails. Each waits for half a second.
pub const STALLED_FETCHES_MAX: usize = 120;

/// The attempts at one change. One fails after a lost response, an expired producer, or beside another endpoint that opens.
pub const ATTEMPTS_MAX: usize = 8;

/// A waiting reader asks this often whether its input is fenced, deleted or restored. Each time costs a query of the leader.
pub const OWNER_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Kafka's default for the time of a transaction. After a crash without a successor, readers wait this long.
pub const TRANSACTION_TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);

/// A failed write is blamed on a quota whose pauses, times this, cover its time. A broker reports at most 30 seconds of each.
pub const THROTTLE_BLAME_FACTOR: u32 = 4;

/// The highest number of a step. Other languages have signed numbers.
pub const STEP_NUMBER_MAX: u64 = i64::MAX as u64 - 1;

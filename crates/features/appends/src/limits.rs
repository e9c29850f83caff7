//! The bounds of ordered appends, each with its reason.

use std::time::Duration;

/// The longest position. Every controller keeps one for each source.
pub const POSITION_BYTES_MAX: usize = 256;

/// The longest note of a source. Each commit writes it again.
pub const NOTE_BYTES_MAX: usize = 8 << 10;

/// The bytes of a batch, unless one record has more, or the topic accepts less. Kafka's default limit is a little higher.
pub const BATCH_BYTES: usize = 1_000_000;

/// The longest record. With the batches before it, it fits into the longest request that a broker reads.
pub const RECORD_BYTES_MAX: usize = 64 << 20;

/// The shortest range of the random pause before a repetition. It doubles up to [`PAUSE_MAX`].
pub const PAUSE_MIN: Duration = Duration::from_millis(10);

/// The longest pause. Writers that abort each other's transactions need a gap in which one can upload and commit.
pub const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The end of a transaction's time that is kept for its commit.
pub const COMMIT_RESERVE: Duration = Duration::from_secs(5);

/// A quota is the cause of a late transaction if its pauses have a quarter of the time. An outage can follow shorter ones.
pub const THROTTLED_SHARE: u32 = 4;

/// The bytes of batches that a writer within a broker has in flight, unless one has more.
pub const SERVICE_ROUND_BYTES: usize = 2 << 20;

/// The time-out of such a writer's transaction. After its broker's crash, readers of committed records wait this long.
pub const SERVICE_TRANSACTION_TIMEOUT_MS: i32 = 30_000;

/// The time in which such a writer repeats its steps. It covers an election.
pub const SERVICE_RETRY_TIME: Duration = Duration::from_secs(20);

/// The time without a report after which an outbox relay counts as gone. It reports every ten seconds.
pub const RELAY_SILENCE_MAX: Duration = Duration::from_secs(25);

/// The time for which the engine of a step input may leave its step open while records wait.
pub const STEP_INPUT_DELAY: Duration = Duration::from_secs(60);

//! The numbers that decided what a command did in 0.1.0, and the bounds of the migration.
//!
//! The former never change, whatever later versions make of them.

/// The extents or object slots of one record.
pub const CHUNK_LENGTH: usize = 256;

/// The partitions of all topics.
pub const PARTITIONS_MAX: usize = 200_000;

/// The deleted topics whose ids are remembered.
pub const DELETED_TOPICS_KEPT_MAX: usize = 1_000;

/// The time after which a tick forgets an unused producer.
pub const PRODUCER_EXPIRY_MS: i64 = 86_400_000;

/// The producers that one command forgets.
pub const PRODUCERS_EXPIRED_MAX: usize = 10_000;

/// The groups that one command forgets.
pub const GROUPS_EXPIRED_MAX: usize = 1_000;

/// The producer ids that an accepted loss skips.
pub const PRODUCER_IDS_SKIPPED: i64 = 1 << 32;

/// The decided objects beyond a broker's frontier, after which no further one is decided.
pub const OUTCOMES_KEPT_MAX: u64 = 1_024;

/// The replaced processes that a broker id remembers.
pub const REPLACED_NONCES_MAX: usize = 64;

/// Concurrent listings of the bucket. Each holds a 256th of the objects' names in memory.
pub const LISTINGS_AT_ONCE: usize = 8;

/// Folders of the bucket between two log lines about their check.
pub const FOLDERS_PER_LOG_LINE: usize = 64;

//! The bounds of snapshots, the archive and claims, each with its reason.

/// Snapshots that are kept: the newest, and the one before it in case the newest is damaged. The log is
/// purged only up to the older one.
pub const SNAPSHOTS_KEPT: usize = 2;

/// Bytes of one part of an archived snapshot: written within the time of a request, and few enough for the
/// memory of a controller.
pub const ARCHIVE_PART_BYTES: usize = 16 * 1024 * 1024;

/// The same in bytes. So a busy cluster archives a snapshot about as often as it fills a file of its log.
pub const ARCHIVE_TAIL_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The tail of a large state has up to so many times as many pieces.
pub const ARCHIVE_TAIL_SCALE_MAX: u64 = 8;

/// Snapshots that the archive keeps, with the log behind the older one: the newest may be damaged.
pub const ARCHIVE_SNAPSHOTS_KEPT: usize = 2;

/// Snapshots in that time, about. A restore of an earlier state reads one of them, and the log up to the next.
pub const ARCHIVE_OLDER_SNAPSHOTS: u32 = 24;

/// Pieces that a restore reads at the same time.
pub const ARCHIVE_READS_AT_ONCE: usize = 16;

/// Old objects of the archive that are deleted at the same time.
pub const ARCHIVE_DELETES_AT_ONCE: usize = 8;

/// The shortest lease of a claim. A busy leader writes a claim after half of it, and a restore waits for all of it.
pub const CLAIM_LEASE: std::time::Duration = std::time::Duration::from_secs(5);

/// The longest lease. Other releases rely on it, as on the shortest one.
pub const CLAIM_LEASE_MAX: std::time::Duration = std::time::Duration::from_secs(60);

/// The next owner waits this much longer than a lease, in percent: clocks run at different speeds.
pub const CLAIM_LEASE_MARGIN_PERCENT: u32 = 10;

/// The interval at which the next owner looks for a renewal meanwhile.
pub const CLAIM_WATCH_STEP: std::time::Duration = std::time::Duration::from_millis(500);

/// A request for a claim with its hedges.
pub const CLAIM_REQUESTS_AT_ONCE: usize = 3;

/// Claims that stay in the bucket. A listing may be stale by as many, which is 20 seconds of a busy leader.
pub const CLAIMS_KEPT: u64 = 8;

/// Attempts to write a fence. A leader that falls idle overtakes one, and another writer of a fence one more.
pub const FENCE_ATTEMPTS_MAX: u32 = 4;

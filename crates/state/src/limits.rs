//! Every bound of this crate, with its reason. Bounds that decide what a command does are in
//! [`crate::semantics`]: those are the same on every node.

/// Partitions that a leader looks through for expired records at a time, twice a second or more often: all
/// of 100,000 in ten seconds, at some 2 ms a look. Also the most partitions that one command trims.
pub const RETENTION_PARTITIONS: usize = 5_000;

/// The most old offsets in a reply: 200 KB. The rest is in the next one.
pub const OLD_OFFSETS_MAX: usize = 10_000;

/// The most topics in a reply that says where their records are: 3 MB, if all have the longest names.
pub const TOPIC_STORAGE_MAX: usize = 10_000;

/// Bytes of records in a page of the offsets topic, shared by its reads; each has one record at least. Every
/// second, a new reader receives some 60,000 records.
pub const OFFSETS_TOPIC_BYTES_MAX: usize = 4 << 20;

/// The most extents in one answer, whatever bytes were asked for: about 100 KiB of them.
pub const EXTENT_PAGE_MAX: usize = 1_024;

/// An answer with extents ends with the one that brings the bytes they hold by value to this: they are
/// in the answer, whatever a reader wants of them.
pub const EXTENT_PAGE_INLINE_BYTES_MAX: u64 = 1 << 20;

/// An answer about several partitions ends with the page that reaches this many extents: a few milliseconds of work.
pub const LOCATED_EXTENTS_MAX: usize = 16_384;

/// It also ends with the page that reaches this many bytes by value.
pub const LOCATED_INLINE_BYTES_MAX: usize = 4 << 20;

/// The extents that each of its pages may have at least. A fetch reads from fewer objects.
pub const LOCATED_PAGE_MIN: usize = 64;

/// A page of a move ends with the extent that brings its bytes to this.
pub const MOVE_PAGE_BYTES_MAX: u64 = 2 << 20;

/// How many changed keys the state remembers for the checkpoint before it gives up on telling
/// them apart and has the whole checkpoint rewritten: a checkpoint that stalls never grows memory.
pub const DIRTY_KEYS_MAX: usize = 1_000_000;

/// How long an automatic id is remembered after its broker left, in milliseconds. A restart at the same address
/// within this time keeps the id.
pub const LEFT_AUTOMATIC_KEPT_MS: u64 = 10_000;

/// The same after its broker vanished: health reports it for this long, unless it is replaced.
pub const VANISHED_AUTOMATIC_KEPT_MS: u64 = 600_000;

/// How long any other id is remembered after its broker left or vanished, in milliseconds.
pub const ABSENT_KEPT_MS: u64 = 86_400_000;

/// The most absent ids that are remembered, and the most that one command forgets. A crash loop with changing
/// addresses adds one per start.
pub const ABSENT_BROKERS_MAX: usize = 1_024;

/// How long retention leaves a record alone after its commit, in milliseconds, unless `retention.ms` is shorter:
/// Kafka's default of `log.retention.check.interval.ms`.
pub const RETENTION_GRACE_MS: i64 = 300_000;

// Replicated time passes at twice real speed at most.
const _: () = assert!(2 * RETENTION_GRACE_MS <= crate::semantics::SETTLED_AFTER_MS);

/// The ends of a partition that a leader remembers for each grace period: some 300 bytes of a partition that is
/// written. A record stays longer by one of these steps at most.
pub const RETENTION_GRACE_STEPS: i64 = 10;

/// The entries of the security tables in one event of a watch: some 100 KB, and 4 MB with the longest texts.
pub const SECURITY_PIECE_ENTRIES_MAX: usize = 1_024;

/// The most transactions that one command aborts for their time-out.
pub const TRANSACTIONS_ABORTED_MAX: usize = 1_000;

/// How long an unused transactional id is kept while the ids take more than half of their room, in milliseconds. Some
/// sinks use a new id for each checkpoint.
pub const TRANSACTIONAL_IDS_CROWDED_MS: i64 = 3_600_000;

/// The most open and aborted ranges in the plan of a merge: 5 MB of a message.
pub const PLANNED_RANGES_MAX: usize = 200_000;

/// The share partitions in one expiry of locks.
pub const LOCKS_EXPIRED_MAX: usize = 1_000;

/// The share partitions in one page of dead letters.
pub const LETTER_PARTITIONS: usize = 64;

/// The ranges of each of them.
pub const LETTER_RANGES: usize = 2_000;

/// The part of a table's bound, in percent, from which operators are warned.
pub const CROWDED_PERCENT: u64 = 80;

/// The names that the search for a table's main user keeps in memory.
pub const USERS_COUNTED_MAX: usize = 1_024;

/// A page of documents ends with the one that reaches this size. It has about 4,000 small ones.
pub const DOCUMENT_PAGE_BYTES: usize = 1 << 20;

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

/// A value of this length can always replace another one, also in a namespace that is beyond its share of memory. It
/// has room for the positions of sources and for the metadata that Kafka Streams commits beside an offset.
pub const SHORT_VALUE_BYTES: usize = 256;

/// A change that adds at most this to the documents of an id counts as its next position: the offsets of some
/// thousand partitions.
pub const POSITION_GROWTH_BYTES: u64 = 64 << 10;

/// The configs of a topic can always grow to this weight: about fifteen ordinary ones.
pub const SHORT_CONFIGS_BYTES: u64 = 2_048;

/// The schemas of `default`, unless it has the limit `schema.bytes`: about 60,000.
pub const DEFAULT_SCHEMAS_BYTES: u64 = 192 << 20;

/// The schemas of all namespaces. They leave the documents of transactional ids all their room.
pub const SCHEMAS_BYTES_MAX: u64 = 320 << 20;

/// The size up to which tenants fill the documents. Operators then still have room for two of the largest cuts.
pub const TENANT_DOCUMENTS_BYTES_MAX: u64 = 464 << 20;

/// The size up to which cuts and links fill the documents. The rest is for the positions and holds of running jobs.
pub const OPERATOR_DOCUMENTS_BYTES_MAX: u64 = 496 << 20;

const _: () = {
    use ottla_format::limits::{CUT_BYTES_MAX, DOCUMENTS_BYTES_MAX, OWNED_BYTES_MAX};
    assert!(SCHEMAS_BYTES_MAX + (OWNED_BYTES_MAX as u64) < TENANT_DOCUMENTS_BYTES_MAX);
    assert!(TENANT_DOCUMENTS_BYTES_MAX + 2 * (CUT_BYTES_MAX as u64) < OPERATOR_DOCUMENTS_BYTES_MAX);
    assert!(OPERATOR_DOCUMENTS_BYTES_MAX < DOCUMENTS_BYTES_MAX as u64);
};

/// The stored jobs that have an owner. The rest of the table is for the cluster's own, of which 32 are lanes of tables.
pub const JOBS_WITH_OWNER_MAX: usize = crate::semantics::STORED_JOBS_MAX - 64;

/// The jobs of transactional ids, of all kinds. A namespace holds at most as many as it leaves free, and the rest is
/// for links.
pub const JOBS_OF_IDS_MAX: usize = 750;

//! The bounds of share groups in a broker.

use std::time::Duration;

/// Operations that wait for a command. Without room, the records of a closed session wait for their locks.
pub const OPERATIONS_WAITING: usize = 16_384;

/// The ranges and partitions after which a command takes no further operation: some milliseconds of apply.
pub const COMMAND_ITEMS: usize = 10_000;

/// The ranges in the acknowledgements of one request. Neighbours of one type are one range.
pub const ACKNOWLEDGED_RANGES_MAX: usize = 200_000;

/// The memory of a session, or of one of its partitions while a fetch waits.
pub const SESSION_PART_BYTES: usize = 1_024;

/// The age at which a cursor is queried again. The watch shows neither trims nor configs as cursors.
pub const CURSOR_AGE_MAX: Duration = Duration::from_secs(2);

/// The bytes of one read.
pub const READ_BYTES: usize = 1 << 20;

/// The bytes that one fetch offers, and so the most that it delivers. A first batch may exceed them.
pub const OFFER_BYTES_MAX: usize = 8 << 20;

/// The partitions that one fetch offers. They are read concurrently, each with its part of those bytes.
pub const OFFER_PARTITIONS_MAX: usize = 32;

/// The offsets that an offer has beyond twice its demand. Other brokers may acquire its first ones meanwhile.
pub const OFFER_SPARE_RECORDS: i64 = 32;

/// Batches between fetches take at most one of this many parts of the memory for responses.
pub const KEPT_SHARE: usize = 4;

/// The time for which unused batches stay.
pub const KEPT_TIME: Duration = Duration::from_secs(2);

/// The time that acknowledgements wait for an offer, so that both share an operation.
pub const OFFER_WAIT: Duration = Duration::from_millis(10);

/// The pause after an attempt that has changed nothing, and before a response with only errors.
pub const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A consumer in another zone is redirected at the begin of each period. One that cannot follow is served for the rest.
pub const REDIRECT_PERIOD: Duration = Duration::from_secs(60);

/// The length of that begin.
pub const REDIRECT_TIME: Duration = Duration::from_secs(2);

/// The interval at which a coordinator looks for dead letters.
pub const LETTERS_INTERVAL: Duration = Duration::from_millis(250);

/// The dead letters in one batch.
pub const LETTERS_MAX: usize = 2_000;

/// The bytes of that batch, unless it has one letter.
pub const LETTERS_BYTES: usize = 1 << 20;

/// The partitions whose dead letters are written concurrently.
pub const LETTER_WRITES: usize = 8;

/// The partitions of one namespace in a round of dead letters. Other namespaces wait for that many writes at most.
pub const LETTER_PARTITIONS_PER_TURN: usize = 8 * LETTER_WRITES;

/// The longest decompressed batch whose records are copied into dead letters. One is in memory at a time.
pub const LETTER_SOURCE_BYTES_MAX: usize = ottla_wire::limits::DECOMPRESSED_BYTES_ANY_RATIO;

/// The level of gzip and zstd for a large letter. It is high, because the letter should be as short as its record.
pub const LETTER_COMPRESSION_LEVEL: i32 = 9;

/// A letter whose record its topic would accept may have this many times the topic's `max.message.bytes`.
pub const LETTER_GROWTH_MAX: usize = 2;

/// The most bytes of the headers that a letter adds to its record. They do not count against `max.message.bytes`.
pub const LETTER_ORIGIN_BYTES_MAX: usize = 1_024;

/// The headers of a record that its dead letter keeps.
pub const LETTER_HEADERS_MAX: usize = 10_000;

/// The groups of one query for due dead letters. Their ids have a quarter of a megabyte at most.
pub const LETTER_GROUPS_PER_QUERY: usize = 1_000;

/// The work in one fetch of a pipeline's tasks: a third of the shortest lock, and far more than a worker's flush.
pub const TASK_FETCH_TIME: Duration = Duration::from_secs(5);

/// Such a fetch is at most this many times as large as an earlier one, because a few tasks say little about the next.
pub const TASK_FETCH_GROWTH: u64 = 8;

/// The users and hosts of workers without a connection whose pace is known. A forgotten one begins with one task again.
pub const WORKER_PACES_MAX: usize = 1_024;

/// The last deliveries of each whose verdicts are timed: one for each worker of a large host, in about 6 KiB.
pub const TIMED_DELIVERIES_MAX: usize = 64;

//! The measures and their targets. No other place defines a target.
//!
//! Targets are for developers: the console shows them, the published tables do not. A name must be
//! clear without the row above it, because the README shows single rows.

pub mod embedded;
pub mod http;
pub mod iceberg;
pub mod link;
pub mod outbox;
pub mod pipeline;
pub mod zones;

use serde::{Deserialize, Serialize};

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Measure {
    /// The label in the table.
    pub name: &'static str,
    /// The unit of its figures.
    pub unit: &'static str,
    /// The target for Ottla.
    pub target: Target,
}

/// The target of a figure.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Target {
    /// At least this many times Kafka's.
    TimesKafka(f64),
    /// At most this many times Kafka's.
    WithinKafka(f64),
    /// At least this.
    AtLeast(f64),
    /// At most this.
    AtMost(f64),
    /// No target: the figure is for orientation.
    None,
}

use Target::{AtLeast, AtMost, TimesKafka};

const fn measure(name: &'static str, unit: &'static str, target: Target) -> Measure {
    Measure { name, unit, target }
}

const WALL: &str = "MB/s";
const CPU: &str = "MB per CPU second";

/// Whether a greater figure is the better one: true of rates, false of times and sizes.
pub fn is_rate(unit: &str) -> bool {
    unit.ends_with("/s") || unit.ends_with("per CPU second")
}

/// Four idempotent producers, 16 partitions, acks=all.
pub const PRODUCE: [Measure; 2] = [
    measure("Produce, 4 producers", WALL, Target::None),
    measure("Produce, 4 producers", CPU, TimesKafka(2.0)),
];
/// The same with text and each codec, by the bytes before compression.
pub const CODECS: [(&str, [Measure; 2]); 5] = [
    ("none", codec("Produce text, not compressed")),
    ("gzip", codec("Produce text, gzip")),
    ("snappy", codec("Produce text, snappy")),
    ("lz4", codec("Produce text, lz4")),
    ("zstd", codec("Produce text, zstd")),
];

const fn codec(name: &'static str) -> [Measure; 2] {
    [measure(name, WALL, Target::None), measure(name, CPU, TimesKafka(1.0))]
}

/// Repeated reads of a topic that fits into Ottla's cache.
pub const TAIL: [Measure; 2] = [
    measure("Consume the tail", WALL, Target::None),
    measure("Consume the tail", CPU, TimesKafka(1.5)),
];
/// [`PRODUCE`] over TLS.
pub const TLS_PRODUCE: [Measure; 2] = [
    measure("Produce over TLS, 4 producers", WALL, Target::None),
    measure("Produce over TLS, 4 producers", CPU, TimesKafka(2.5)),
];
/// [`TAIL`] over TLS.
pub const TLS_TAIL: [Measure; 2] = [
    measure("Consume the tail over TLS", WALL, Target::None),
    measure("Consume the tail over TLS", CPU, TimesKafka(2.5)),
];
/// After a restart, with the page cache dropped.
pub const CATCH_UP: [Measure; 2] = [
    measure("Catch up, cold page cache", WALL, Target::None),
    measure("Catch up, cold page cache", CPU, TimesKafka(1.2)),
];
/// The same with the page cache as the producers left it.
pub const CATCH_UP_WARM: [Measure; 2] = [
    measure("Catch up, warm page cache", WALL, Target::None),
    measure("Catch up, warm page cache", CPU, TimesKafka(1.2)),
];
/// Small pieces of 1,000 partitions, as brokers wrote them.
pub const CATCH_UP_UNMERGED: [Measure; 2] = [
    measure("Catch up, 1,000 partitions, unmerged", WALL, Target::None),
    measure("Catch up, 1,000 partitions, unmerged", CPU, Target::None),
];
/// The same when nothing is left to merge.
pub const CATCH_UP_MERGED: [Measure; 2] = [
    measure("Catch up, 1,000 partitions, merged", WALL, Target::None),
    measure("Catch up, 1,000 partitions, merged", CPU, TimesKafka(1.2)),
];
/// One idempotent producer, one partition.
pub const ONE: [Measure; 2] = [
    measure("Produce, 1 producer", WALL, TimesKafka(1.0)),
    measure("Produce, 1 producer", CPU, TimesKafka(1.0)),
];
/// 100 ms added to every PUT, batches of 8 MiB.
pub const DELAYED_LARGE: Measure =
    measure("1 producer, 100 ms added to every PUT, 8 MiB batches", WALL, AtLeast(65.0));
/// 100 ms added to every PUT, the client's defaults. librdkafka's idempotent producer has one request
/// per partition in flight (its `waitresp_cnt` shows it): 1 MB ÷ 100 ms are 10 MB/s.
pub const DELAYED_DEFAULT: Measure = measure(
    "1 producer, 100 ms added to every PUT, client defaults",
    WALL,
    AtLeast(0.8 * 1.0 / 0.1),
);
/// 100 ms added to every PUT, five requests in flight, like Java's producer: 5 × 1 MB ÷ 100 ms are
/// 50 MB/s. Not idempotent, because librdkafka has five requests in flight only then.
pub const DELAYED_FIVE: Measure = measure(
    "1 producer, 100 ms added to every PUT, 5 requests under way",
    WALL,
    AtLeast(0.8 * 5.0 * 1.0 / 0.1),
);
/// The library that is furthest behind after eight seconds.
pub const ADVICE_BACKLOG: Measure =
    measure("Backlog with the recommended settings, 200 records/s", "s", AtMost(2.0));
/// The library with the smallest batches. The target is half of the 1 MB that the settings aim at.
pub const ADVICE_BATCH: Measure =
    measure("Largest batch with the recommended settings", "records of 1 KiB", AtLeast(500.0));
/// The node does not wait for its own dead session.
pub const RECOVERY_READY: Measure = measure("Ready after kill -9 under load", "s", AtMost(1.0));
/// From its kill.
pub const RECOVERY_MISSED: Measure =
    measure("The health report misses a controller", "s", AtMost(10.0));
/// From the start of `ottla node drain`.
pub const RECOVERY_DRAIN: Measure = measure("Producers leave a drained broker", "s", AtMost(10.0));
/// Far below the time-out of a request to the store.
pub const RECOVERY_METADATA: Measure =
    measure("Metadata while the store is away", "s", AtMost(5.0));
/// From the store's return, while producers keep their rate.
pub const RECOVERY_BACKLOG: Measure =
    measure("Backlog stored after an outage of the store", "s", AtMost(60.0));
/// A batch of 72 bytes.
pub const EDGE_HEADERS: Measure =
    measure("Refusal of a record that claims a billion headers", "s", AtMost(0.75));
/// The slowest of the four codecs.
pub const EDGE_DECOMPRESSION: Measure =
    measure("Refusal of a batch that decompresses to 512 MiB", "s", AtMost(5.0));
/// A comparison of each partition with each other one misses the target.
pub const EDGE_REPEATED: Measure =
    measure("Refusal of a produce that names 50,000 partitions twice", "s", AtMost(0.5));
/// Each fetch names 1,000 partitions.
pub const EDGE_BESIDE_POLLS: Measure = measure("Fetch beside 1,000 long polls", "s", AtMost(5.0));
/// The latency without flush wait and upload, with clients that compete for the server's processors.
pub const OVERHEAD: Measure =
    measure("Produce p99 without flush wait and upload, half load", "ms", AtMost(10.0));
/// The same with clients of low priority.
pub const OVERHEAD_ALONE: Measure = measure(
    "The same, clients take only what processor time the server leaves (nice 10)",
    "ms",
    AtMost(10.0),
);
/// From the call of produce to the record's arrival at a consumer.
pub const END_TO_END: [Measure; 2] = [
    measure("Produce to poll, p50", "ms", Target::None),
    measure("Produce to poll, p99", "ms", AtMost(20.0)),
];
/// One record at a time, each after the acknowledgement of the last.
pub const SYNCHRONOUS: Measure = measure("Synchronous produce, p50", "ms", AtMost(1.5));
/// 1,600 batches in one command.
pub const APPLY_RATE: Measure = measure("Commit apply, one core", "batches/s", AtLeast(500_000.0));
/// The time of one command.
pub const APPLY: Measure = measure("1,600 batches over 1,600 partitions", "ms", AtMost(5.0));
/// The same while another thread writes snapshots.
pub const APPLY_WRITING: Measure =
    measure("The same while a snapshot is being written", "ms", AtMost(5.0));
/// Ten seconds after the start.
pub const IDLE: Measure = measure("Memory, idle", "MiB", AtMost(60.0));
/// Largest resident memory. Byte budget and cache have 256 MiB each by default.
pub const LOADED: Measure = measure("Memory, full load", "MiB", AtMost(256.0 + 256.0 + 200.0));
/// Without any data.
pub const START_EMPTY: Measure = measure("Start, empty", "s", AtMost(0.3));
/// After a clean stop.
pub const START_STOPPED: Measure =
    measure("Start, 10,000 partitions, after SIGTERM", "s", AtMost(3.0));
/// After a crash.
pub const START_KILLED: Measure =
    measure("Start, 10,000 partitions, after kill -9", "s", AtMost(3.0));

/// From a record's acknowledgement by a broker to its arrival at a consumer that waits at another one.
pub const REMOTE_WAKE_UP: [Measure; 2] = [
    measure("Slow store: acknowledgement to fetch, p50", "ms", Target::None),
    measure("Slow store: acknowledgement to fetch, p99", "ms", AtMost(20.0)),
];

/// The latency of the slow store's writes, as the brokers measure it.
pub const REMOTE_STORE: [Measure; 2] = [
    measure("Slow store: PUT, p50", "ms", Target::None),
    measure("Slow store: PUT, p99", "ms", Target::None),
];
/// Requests at a fixed rate, each for one of 100 partitions.
pub const REMOTE_PRODUCE: [Measure; 2] = [
    measure("Slow store: produce, p50", "ms", AtMost(260.0)),
    measure("Slow store: produce, p99", "ms", AtMost(500.0)),
];
/// From the proposal of an object's commit to its outcome, over three voters.
pub const REMOTE_COMMIT: Measure = measure("Slow store: commit, p99", "ms", AtMost(10.0));
/// Four records per second.
pub const REMOTE_LONE: Measure = measure("Slow store: lone producer, p50", "ms", Target::None);
/// One record at a time without a pause.
pub const REMOTE_SYNCHRONOUS: Measure =
    measure("Slow store: synchronous produce, p50", "ms", AtMost(80.0));
/// From the call of produce to the record's arrival at a consumer in another zone.
pub const REMOTE_POLL: [Measure; 2] = [
    measure("Slow store: produce to poll, p50", "ms", Target::None),
    measure("Slow store: produce to poll, p99", "ms", AtMost(600.0)),
];
/// The objects of all brokers under the same load, by the number of partitions.
pub const REMOTE_PUTS: [Measure; 3] = [
    measure("Slow store: objects, 1 partition", "PUT/s", Target::None),
    measure("Slow store: objects, 100 partitions", "PUT/s", Target::None),
    measure("Slow store: objects, 1,000 partitions", "PUT/s", Target::None),
];

/// Commits of one offset from 16 connections, to one group and to 1,000 groups in turn.
pub const COMMITS: [(usize, [Measure; 3]); 2] = [
    (
        1,
        [
            measure("Offset commits, 1 group", "commits/s", Target::None),
            measure("Offset commits, 1 group, p99", "ms", Target::None),
            measure("Offset commits, 1 group", "CPU µs per commit", Target::None),
        ],
    ),
    (
        1_000,
        [
            measure("Offset commits, 1,000 groups", "commits/s", Target::None),
            measure("Offset commits, 1,000 groups, p99", "ms", Target::None),
            measure("Offset commits, 1,000 groups", "CPU µs per commit", Target::None),
        ],
    ),
];
/// From subscribe to the first record of the only member of a new group. Both servers wait 3 s for
/// more members by default.
pub const FIRST_RECORD: Measure = measure("First record of a new group", "ms", AtMost(3_300.0));
/// The same when the server does not wait for more members.
pub const FIRST_RECORD_AT_ONCE: Measure =
    measure("The same, initial rebalance delay 0", "ms", AtMost(300.0));
/// From the first join until all members of one group have their part, with the wait of 3 s.
pub const LARGE_GROUP: [Measure; 2] = [
    measure("1,000 members join one group", "ms", Target::None),
    measure("1,000 members join one group", "CPU µs per member", Target::None),
];
/// The same with a group for each member.
pub const MANY_GROUPS: [Measure; 2] = [
    measure("5,000 groups get their first member", "ms", Target::None),
    measure("5,000 groups get their first member", "CPU µs per group", Target::None),
];
/// From the death of 30 of 100 members until the others have all partitions, with the session timeout.
pub const DEAD_MEMBERS: [(&str, Measure); 2] = [
    ("classic", measure("30 of 100 members die, classic, session of 6 s", "ms", Target::None)),
    ("consumer", measure("30 of 100 members die, KIP-848, session of 45 s", "ms", Target::None)),
];

/// The slowest of ten topics.
pub const CREATE: Measure = measure("Create a topic of 1,000 partitions", "ms", AtMost(2_000.0));
/// Metadata of all topics.
pub const METADATA: [Measure; 3] = [
    measure("Metadata of 10,000 partitions, p99", "ms", Target::None),
    measure("Metadata of 10,000 partitions", "kB", Target::None),
    measure("Metadata of 10,000 partitions", "CPU ms per request", Target::None),
];
/// All configs of each topic, in one request.
pub const DESCRIBE_CONFIGS: [Measure; 2] = [
    measure("DescribeConfigs of 1,000 topics", "ms", Target::None),
    measure("DescribeConfigs of 1,000 topics", "CPU ms per request", Target::None),
];

/// A million records after their merges: without transactions, and each in its own.
pub const TRANSACTION_STATE: [[Measure; 2]; 2] = [
    [
        measure("State without transactions", "MB", Target::None),
        measure("Extents without transactions", "extents", Target::None),
    ],
    [
        measure("State after a million transactions", "MB", AtMost(50.0)),
        measure("Extents after a million transactions", "extents", Target::None),
    ],
];
/// Of the 100,000 aborted transactions among them.
pub const ABORTED_RANGES: Measure =
    measure("Aborted ranges left in the state", "ranges", Target::None);

//! The measures of the cases in [three zones](crate::three_zones).

use super::Target::{AtLeast, AtMost, TimesKafka, WithinKafka};
use super::{CPU, Measure, Target, WALL, measure};

const STAGE: &str = "CPU seconds per GB";
const CROSSINGS: &str = "bytes per byte";

const FLOORS: &str = "times the floor";

/// The measures of a byte's life with one kind of store.
pub struct LifeMeasures {
    /// The processor time of all nodes.
    pub whole: Measure,
    /// The same with that of the S3 server.
    pub with_store: Measure,
    /// Six producers, 64 partitions.
    pub produce: Measure,
    pub merge: Measure,
    /// Four consumers in one zone.
    pub read: Measure,
    pub deletion: Measure,
}

/// With an HTTPS store, and TLS between Kafka's nodes.
pub const LIFE: LifeMeasures = LifeMeasures {
    whole: measure("Whole life of a byte, with TLS", CPU, TimesKafka(3.0)),
    with_store: measure("Whole life of a byte, with TLS and the S3 server", CPU, Target::None),
    produce: measure("Produce, with TLS", STAGE, Target::None),
    merge: measure("One merge, with TLS", STAGE, Target::None),
    read: measure("One read, with TLS", STAGE, Target::None),
    deletion: measure("Deletion, with TLS", STAGE, Target::None),
};

/// Without any TLS.
pub const PLAIN_LIFE: LifeMeasures = LifeMeasures {
    whole: measure("Whole life of a byte, without TLS", CPU, TimesKafka(3.0)),
    with_store: measure("Whole life of a byte, without TLS, with the S3 server", CPU, Target::None),
    produce: measure("Produce, without TLS", STAGE, Target::None),
    merge: measure("One merge, without TLS", STAGE, Target::None),
    read: measure("One read, without TLS", STAGE, Target::None),
    deletion: measure("Deletion, without TLS", STAGE, Target::None),
};

/// The [floor](crate::floor) of a produce or a read, and that of a merge.
pub const FLOOR_SECONDS: [Measure; 2] = [
    measure("Floor with one pass of the cipher", STAGE, Target::None),
    measure("Floor with two passes of the cipher", STAGE, Target::None),
];

/// The processor time of the brokers, with an HTTPS store.
pub const PRODUCE_FLOORS: Measure = measure("Brokers: produce", FLOORS, AtMost(2.0));

/// The same for a merge.
pub const MERGE_FLOORS: Measure = measure("Brokers: merge", FLOORS, AtMost(2.0));

/// The same for the broker of consumers that follow producers in another zone.
pub const TAIL_FLOORS: Measure = measure("Broker: tail read in another zone", FLOORS, AtMost(2.0));

/// The processor time of all nodes for merged records, by the number of partitions.
pub const CATCH_UPS: [(i32, Measure); 2] = [
    (16, measure("Catch-up on 16 partitions", STAGE, Target::None)),
    (2_000, measure("Catch-up on 2,000 partitions", STAGE, Target::None)),
];

/// The second of these, divided by the first.
pub const WIDE_CATCH_UP: Measure =
    measure("Catch-up on 2,000 partitions ÷ on 16", "times", AtMost(2.0));

/// On a standard topic.
pub const BULK_INLINE: Measure = measure("Bulk producers: bytes that go inline", "%", AtMost(2.0));

/// At full speed.
pub const BULK_RATE: Measure = measure("Bulk producers", WALL, Target::None);

/// While they produce.
pub const BULK_CROSSINGS: Measure =
    measure("Bulk producers: traffic between zones", CROSSINGS, AtMost(0.05));

/// Six partitions.
pub const JAVA_RATE: Measure =
    measure("Default Java producer, offered 20 MB/s", WALL, AtLeast(19.5));

/// The processor time of all nodes.
pub const JAVA_CPU: Measure =
    measure("Default Java producer, offered 20 MB/s", CPU, TimesKafka(3.0));

/// Until the acknowledgement.
pub const JAVA_LATENCY: Measure =
    measure("Default Java producer, offered 20 MB/s: p50", "ms", Target::None);

/// Until the acknowledgement, by the offered MB/s.
pub const JAVA_TAILS: [(f64, Measure); 3] = [
    (0.1, measure("Default Java producer, offered 0.1 MB/s: p99", "ms", WithinKafka(1.5))),
    (1.0, measure("Default Java producer, offered 1 MB/s: p99", "ms", WithinKafka(1.5))),
    (5.0, measure("Default Java producer, offered 5 MB/s: p99", "ms", WithinKafka(1.5))),
];

/// The inline route against three replicas.
pub const JAVA_CROSSINGS: Measure =
    measure("Default Java producer: traffic between zones", CROSSINGS, AtMost(1.15));

/// The same with a consumer in another zone. Kafka's is taken to read from a follower in its zone.
pub const JAVA_READ_CROSSINGS: Measure =
    measure("Default Java producer and a consumer: traffic between zones", CROSSINGS, AtMost(1.15));

/// The others are staged, or go into objects.
pub const JAVA_IN_LOG: Measure =
    measure("Default Java producer: bytes in the Raft log", "%", AtMost(5.0));

/// Of store requests, and of bytes between zones.
pub const JAVA_DOLLARS: Measure =
    measure("Default Java producer, offered 5 MB/s", "$ a month", WithinKafka(0.55));

/// Until the acknowledgement.
pub const JAVA_STEADY_LATENCY: Measure =
    measure("Default Java producer, offered 5 MB/s: p50", "ms", WithinKafka(1.5));

/// Offered more than the machine takes.
pub const JAVA_FULL_SPEED: Measure =
    measure("Default Java producer, full speed", WALL, TimesKafka(2.0));

/// One record at a time, by its bytes.
pub const SYNCHRONOUS_SIZES: [(usize, Measure); 3] = [
    (1_000, measure("Synchronous produce of 1 KB, p50", "ms", WithinKafka(1.0))),
    (20_000, measure("Synchronous produce of 20 KB, p50", "ms", WithinKafka(1.0))),
    (200_000, measure("Synchronous produce of 200 KB, p50", "ms", WithinKafka(2.0))),
];

/// Kafka's best case, and the only one without an early reply on Ottla.
pub const IN_LEADERS_ZONE_P50: Measure =
    measure("Synchronous produce of 1 KB in the leader's zone, p50", "ms", Target::None);

/// Of all nodes, beyond what they use when idle.
pub const SYNCHRONOUS_CPU: Measure =
    measure("Synchronous produce of 1 KB: CPU time", "ms", Target::None);

/// With 10 ms between zones: one synchronous producer, three at one broker, and produce to poll.
pub const ROUND_TRIPS: [Measure; 3] = [
    measure("10 ms between zones: one producer, p50", "round trips", WithinKafka(1.0)),
    measure("10 ms between zones: three producers, p50", "round trips", AtMost(1.3)),
    measure("10 ms between zones: produce to poll, p50", "round trips", WithinKafka(1.0)),
];

/// 200 records a second in 16 partitions, to a consumer in another zone.
pub const ZONES_POLL: [Measure; 2] = [
    measure("Produce to poll in another zone, p50", "ms", WithinKafka(1.0)),
    measure("Produce to poll in another zone, p99", "ms", AtMost(100.0)),
];

/// One sample in each run.
pub const AFTER_PAUSE: Measure =
    measure("First record after nine idle seconds", "ms", AtMost(20.0));

/// Of a synchronous producer.
pub const DURING_RESTART: Measure =
    measure("Longest write while the leading controller restarts", "ms", AtMost(100.0));

/// Beside records in objects.
pub const MARKER_RATE: Measure =
    measure("Transaction markers, offered 32,000 a second", "markers/s", AtLeast(30_000.0));

/// It would grow if the move fell behind.
pub const MARKER_BACKLOG: Measure =
    measure("Longest wait of a marker for its move", "s", AtMost(10.0));

/// A load of `TransactionLoad.java`.
pub struct TransactionLoad {
    /// A number of producers, or `streams`.
    pub argument: &'static str,
    pub partitions: i32,
    pub measures: [Measure; 2],
}

/// The loads of the case `transactions`.
pub const TRANSACTIONS: [TransactionLoad; 3] = [
    TransactionLoad {
        argument: "50",
        partitions: 4,
        measures: [
            measure("Transactions of 50 producers", "commits/s", TimesKafka(1.0)),
            measure("Commit of 50 producers, p50", "ms", Target::None),
        ],
    },
    TransactionLoad {
        argument: "1",
        partitions: 4,
        measures: [
            measure("Transactions of 1 producer", "commits/s", TimesKafka(1.0)),
            measure("Commit of 1 producer, p50", "ms", AtMost(20.0)),
        ],
    },
    TransactionLoad {
        argument: "streams",
        partitions: 4,
        measures: [
            measure("Streams, 4 partitions", "records/s", AtLeast(980.0)),
            measure("Streams, 4 partitions: end to end, p99", "ms", AtMost(400.0)),
        ],
    },
];

/// The load of the case `wide-streams`.
pub const WIDE_STREAMS: TransactionLoad = TransactionLoad {
    argument: "streams",
    partitions: 1_000,
    measures: [
        measure("Streams, 1,000 partitions", "records/s", AtLeast(980.0)),
        measure("Streams, 1,000 partitions: end to end, p99", "ms", Target::None),
    ],
};

/// Idempotent librdkafka with its defaults at 200 records a second, by the number of partitions.
pub const UNTUNED_POLL: [(i32, [Measure; 2]); 3] = [
    (
        1,
        [
            measure("Untuned librdkafka, 1 partition: produce to poll, p50", "ms", AtMost(20.0)),
            measure("Untuned librdkafka, 1 partition: produce to poll, p99", "ms", AtMost(100.0)),
        ],
    ),
    (
        16,
        [
            measure("Untuned librdkafka, 16 partitions: produce to poll, p50", "ms", AtMost(20.0)),
            measure("Untuned librdkafka, 16 partitions: produce to poll, p99", "ms", AtMost(100.0)),
        ],
    ),
    (
        256,
        [
            measure("Untuned librdkafka, 256 partitions: produce to poll, p50", "ms", AtMost(30.0)),
            measure(
                "Untuned librdkafka, 256 partitions: produce to poll, p99",
                "ms",
                AtMost(100.0),
            ),
        ],
    ),
];
/// The PUTs of all nodes during the first of these.
pub const UNTUNED_PUTS: Measure =
    measure("Untuned librdkafka, 1 partition: PUTs", "per second", Target::None);
/// The same streams on the object route, by their partitions.
pub const BULK_POLL: [(i32, Measure); 3] = [
    (1, measure("Untuned librdkafka, bulk, 1 partition: p99", "ms", AtMost(2_000.0))),
    (16, measure("Untuned librdkafka, bulk, 16 partitions: p99", "ms", AtMost(2_000.0))),
    (256, measure("Untuned librdkafka, bulk, 256 partitions: p99", "ms", AtMost(2_000.0))),
];
/// `kafka-producer-perf-test`, asked for 10,000 records a second. Its p99 should be Kafka's at most.
pub const UNTUNED_JAVA: [Measure; 2] = [
    measure("Untuned Java, asked for 10,000 records/s", "records/s", AtLeast(9_900.0)),
    measure("Untuned Java: produce latency, p99", "ms", Target::None),
];
/// One synchronous producer on three nodes.
pub const LOW_LATENCY: Measure =
    measure("Synchronous produce, low-latency topic, p99", "ms", AtMost(15.0));
/// The groups of the case `share`.
pub const SHARE: [(&str, [Measure; 2]); 2] = [
    ("implicit", shared("Share group, implicit acknowledgements")),
    ("explicit", shared("Share group, explicit acknowledgements")),
];

const fn shared(name: &'static str) -> [Measure; 2] {
    [
        measure(name, "records/s", TimesKafka(1.2)),
        measure(name, "records per CPU second", TimesKafka(2.0)),
    ]
}

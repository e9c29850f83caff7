//! Every bound of this crate with its reason, and those of the service layer.

use std::time::Duration;

pub use ottla_service::limits::*;

// ---- Connections -------------------------------------------------------------------------------

/// The shortest time between two lines in the log about connections above these limits. Clients may connect again at
/// once, thousands of times per second; a metric counts all.
pub const CONNECTION_REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(1);

/// Connections that may be accepted at once after a quiet time, in seconds of the rate.
pub const CONNECTIONS_BURST_SECONDS: u32 = 2;

/// Files reserved for the log, the object store and the admin listener: connections stop that far
/// below the process's limit on open files. The server adds up its needs (`ottla_node::limits`).
pub const FILES_KEPT: u64 = 384;

/// The longest pause within a frame while others wait for its memory. A few lost packets are sent
/// again within this time. While nobody waits, only the idle time counts, as in Kafka: a frame that
/// fits the read-ahead costs no more than an idle connection.
pub const FRAME_STALL_PRESSED: Duration = Duration::from_secs(3);

/// The longest time for the bytes of one frame while others wait for its memory. The time that the
/// frame itself waits for memory is not counted. Kafka's own clients give up a request after 30 s,
/// librdkafka's sockets after 60.
pub const FRAME_TIME_PRESSED: Duration = Duration::from_secs(60);

/// The time that requests of a client that has closed its side still wait for records, for other
/// members, or for memory. Such a client may still read responses, or may be gone: only a write
/// finds out. The join of a first member is answered after three seconds, a fetch of a common
/// client after half a second.
pub const HALF_CLOSED_WAIT_MAX: Duration = Duration::from_secs(5);

/// The first step in which a frame reserves memory of its budget, once its read-ahead is full. Each
/// further step is as long as what has arrived.
pub const FRAME_STEP_BYTES: usize = 64 * 1024;

/// The longest time in which a client reads nothing of its responses while there is memory for
/// others. A consumer may process its records for its whole `max.poll.interval.ms` (default five
/// minutes) before it reads the next response.
pub const WRITE_STALL_MAX: Duration = Duration::from_secs(360);

/// The same while others wait for the memory that its responses hold.
pub const WRITE_STALL_PRESSED: Duration = Duration::from_secs(10);

/// The bytes of a response that a client must read within those times: a byte now and then is no
/// progress.
pub const WRITE_PROGRESS_BYTES: usize = 64 * 1024;

/// Responses of one connection that are ready and not written. No further request is read above it.
pub const UNWRITTEN_BYTES_MAX: usize = 256 * 1024;

/// Requests of one connection that were read and not answered; reading pauses at this number.
/// Kafka's own clients keep five in flight, librdkafka more when its idempotence is off.
pub const IN_FLIGHT_MAX: usize = 64;

/// Fetches of one connection in flight. Kafka handles one request of a connection at a time. And a
/// response that has its memory must not stand behind one that waits for some.
pub const FETCHES_IN_FLIGHT_MAX: usize = 1;

/// One client address has one part in this many of the sessions and of their bytes. A proxy may speak
/// for many consumers, and it must not leave the others without.
pub const FETCH_SESSION_CLIENT_SHARE: usize = 2;

/// The time after which a new fetch session may replace an unused one, or a smaller one that began
/// before it: Kafka's default of `min.incremental.fetch.session.eviction.ms`.
pub const FETCH_SESSION_EVICTION_MIN: Duration = Duration::from_secs(120);

/// The bytes of a topic in a fetch session, without its name.
pub const FETCH_SESSION_TOPIC_BYTES: usize = 96;

/// Frames up to this length hold nothing of the budgets above: they are part of the connection's
/// read-ahead.
pub const SMALL_FRAME_BYTES: usize = ottla_wire::limits::READ_AHEAD_BYTES;

/// Elements of a request that are not worth counting: frequent requests have fewer.
pub const FEW_ELEMENTS: usize = 256;

/// Elements of a request in a small frame that are not counted either. Requests of clients have
/// fewer: an element with a name has sixteen bytes and more.
pub const SMALL_FRAME_ELEMENTS: usize = 1_024;

/// The pause after an accept that failed, for example without a free file descriptor.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

// ---- Requests ----------------------------------------------------------------------------------

/// Topics whose configs are described before the thread serves others: about a millisecond.
pub const DESCRIBED_AT_ONCE: usize = 64;

/// Keys of one FindCoordinator that are looked up before the thread serves others: less than a
/// millisecond.
pub const KEYS_AT_ONCE: usize = 1_000;

/// The most partitions of one DescribeTopicPartitions response; the next one has the rest. Kafka's
/// default of `max.request.partition.size.limit`.
pub const DESCRIBED_PARTITIONS_MAX: i32 = 2_000;

// ---- Life of the broker ------------------------------------------------------------------------

/// The pause after which it closes a connection that may be KafkaJS's. A client that was waiting for this broker alone
/// has sent its next request by then.
pub const FAREWELL_PAUSE: Duration = Duration::from_millis(100);

/// The same for a connection without a request since the other brokers hold their responses. It is longer than a held
/// `send` to them.
pub const FAREWELL_IDLE: Duration = Duration::from_millis(1_500);

/// The time that other brokers hold their responses to such a client, so that it pauses.
pub const FAREWELL_HOLD: Duration = Duration::from_millis(500);
const _: () = assert!(
    FAREWELL_HOLD_WINDOW.as_millis() + FAREWELL_HOLD.as_millis() <= FAREWELL_MAX.as_millis(),
    "KafkaJS sends a held request again when another part of its send fails"
);

/// The silence after which such a connection has no more requests under way.
pub const PARTING_SILENCE: Duration = Duration::from_millis(250);
const _: () = assert!(SMALL_FRAME_BYTES < OTHER_FRAME_BYTES_MAX);
const _: () = assert!(FRAME_STALL_PRESSED.as_secs() < FRAME_TIME_PRESSED.as_secs());

/// The parts of one response whose errors are noted for operators. A response may have a million.
pub const REPORTED_PARTS_MAX: usize = 64;

/// A longer change of a transactional id's documents counts as produced bytes. A position is shorter, so the commit of
/// its records does not wait for that quota again.
pub const FREE_OWNED_CALL_BYTES: usize = 4_096;

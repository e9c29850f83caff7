//! The bounds of the control plane's transport.

use std::time::Duration;

/// A query has its result after this time, or an error. An election is over by then.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// One attempt of a query: a leader that hangs leaves time for its successor.
pub const QUERY_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// A renewal of a session without a reply after this time also goes to the other controllers, and again at this interval.
pub const RENEWAL_HEDGE_AFTER: Duration = Duration::from_millis(250);

/// A leader replies to a command within milliseconds. One that is silent for this long hangs, or was cut off
/// from the other controllers and does not know it: they have another leader by then.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// The leader refuses a command that was under way for longer. Clients can give up after a few seconds.
pub const COMMAND_DELAY_MAX: Duration = Duration::from_secs(1);

/// The monotonic clocks of two nodes differ by at most one part in this many: twice the most that NTP slews.
pub const CLOCK_DRIFT_PARTS: i64 = 1_000;

/// A stream without a command for this long is replaced. The allowance for drift would hide a delay on it.
pub const STREAM_IDLE_MAX: Duration = Duration::from_secs(100);

/// A stream is open after this time, or another controller is tried.
pub const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

/// Bytes of commands that wait to be sent or are in flight. Commits of a busy broker have some 40 bytes per
/// batch, and four of them are in flight.
pub const COMMANDS_BYTES_MAX: usize = 64 << 20;

/// The least bytes that a command counts for. Bounds their number to 16,384.
pub const COMMAND_BYTES_MIN: usize = 4 << 10;

/// Commands of one stream that a controller has read and not replied to.
pub const COMMANDS_IN_FLIGHT_MAX: usize = 1_024;

/// A timer that is later than this tells of a process that was frozen.
pub const WATCH_LATE: Duration = Duration::from_secs(1);

/// A controller that follows a leader has something to say at least every ten seconds: the leader writes a
/// tick. One that is silent for longer than this is cut off, and its state is old.
pub const WATCH_SILENCE_MAX: Duration = Duration::from_secs(25);

/// The pause between two questions of a watch for the leader's applied index. Each costs a round of heartbeats.
pub const WATCH_LAG_POLL: Duration = Duration::from_secs(1);

/// The time that the watched controller has to show that index. A follower needs milliseconds.
pub const WATCH_LAG_MAX: Duration = Duration::from_millis(700);

const _: () = assert!(
    WATCH_LAG_POLL.as_millis() + WATCH_LAG_MAX.as_millis() < 2_000,
    "a watch that has fallen behind is left within two seconds"
);

/// The size of the pieces of an event. The whole state of a large cluster is some ten MB.
pub const WATCH_PIECE_BYTES: usize = 1 << 20;

/// The largest event that a client puts together.
pub const WATCH_EVENT_BYTES_MAX: usize = 1 << 30;

/// The interval at which a node asks the controllers for their zones.
pub const NEAR_SEARCH_INTERVAL: Duration = Duration::from_secs(10);

/// A watch that has left a controller returns to its own zone after this time at the earliest.
pub const NEAR_RETURN_AFTER: Duration = Duration::from_secs(30);

/// The time that the controller in this node's zone has for a query that any controller answers.
pub const NEAR_QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// The bytes of its last inline flushes that a node keeps: a fifth of a second at the default budget of a new cluster.
pub const SENT_BYTES_MAX: usize = 8 << 20;

/// The number of those flushes. A watch is a few behind.
pub const SENT_FLUSHES_MAX: usize = 256;

/// The pause before a broker looks again for a controller with early replies.
pub const EARLY_REPLIES_RETRY: Duration = Duration::from_secs(1);

/// The flushes that a broker has sent to one journal without a receipt.
pub const STAGED_IN_FLIGHT_MAX: usize = 16;

/// A flush without all receipts after this time goes into the Raft log, which needs no particular follower.
pub const RECEIPT_TIMEOUT: Duration = Duration::from_millis(100);

/// A holder gets no flush for this time after a failure. The pause doubles with each further one in a row.
pub const HOLDER_PAUSE_FIRST: Duration = Duration::from_millis(50);

/// The longest such pause.
pub const HOLDER_PAUSE_MAX: Duration = Duration::from_secs(10);

/// The interval at which a broker asks the holders for their status, and the time that they have for it.
pub const HOLDER_POLL: Duration = Duration::from_secs(1);

/// A broker that has had nothing to stage for this long stops asking.
pub const STAGER_IDLE: Duration = Duration::from_secs(60);

/// The partitions whose readers a broker remembers.
pub const READ_PARTITIONS_MAX: usize = 100_000;

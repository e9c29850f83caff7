//! The bounds of pauses and of the requests that have waited through them, each with its reason.

use std::time::Duration;

/// A broker notes at this interval that it runs.
pub const PULSE_INTERVAL: Duration = Duration::from_millis(250);

/// A broker that has not run for this long was paused. No client gives up a request earlier.
pub const PAUSE_MIN: Duration = Duration::from_secs(1);

/// A request that is found within this time after a pause may have arrived during it.
pub const PAUSE_BACKLOG: Duration = Duration::from_millis(250);

/// A gap in the pulse of this length is a *stall*, in which no backlog was read. It exceeds [`PULSE_INTERVAL`].
pub const STALL_MIN: Duration = Duration::from_millis(300);

/// The stalls that extend the backlog of one pause. A throttled process stalls for ever, but runs between its stalls.
pub const BACKLOG_STALLS_MAX: u32 = 3;

/// The pauses that a broker remembers. Together they are longer than a session.
pub const PAUSES_KEPT_MAX: usize = 16;

/// Within this time after a pause, the runtime has polled its sockets, and the connections know of their closes.
pub const CLOSES_NOTICED_WITHIN: Duration = Duration::from_millis(25);

/// The time that a handler has after a pause which has used up its deadline: one more call to the leader.
pub const DEADLINE_GRACE: Duration = Duration::from_secs(3);

/// A close can hide behind a full socket only if the requests have waited this long. Clients wait longer.
pub const HIDDEN_CLOSE_AFTER: Duration = Duration::from_secs(2);

/// A socket with fewer bytes was not full. Linux gives it 128 KiB, of which the overhead of tiny packets can take most.
pub const FULL_SOCKET_BYTES_MIN: usize = 8 << 10;

/// The sender behind a full socket continues within a round trip, also from another continent.
pub const BACKLOG_ROUND: Duration = Duration::from_millis(250);

/// A closed socket has delivered its rest within these rounds. A client that still sends then is alive.
pub const BACKLOG_ROUNDS_MAX: u32 = 4;

/// The bytes of one read of a backlog.
pub const BACKLOG_CHUNK_BYTES: usize = 32 << 10;

/// The least wait of a client for an administrative request. Sarama names a time-out of 3 s and KafkaJS one of 5 s, which
/// they mean for the controller. Both wait for 30 s.
pub const CLIENT_WAIT_MIN: Duration = Duration::from_secs(10);

/// The time over which refusals are counted. Clients repeat a refused request within it.
pub const REFUSAL_WINDOW: Duration = Duration::from_secs(5);

/// Refusals through these windows are a fault. An election, or the loss of the store, has its own effect earlier.
pub const BAD_WINDOWS_MIN: u32 = 4;

/// The clients that a window counts apart: a sample that is large enough for "most".
pub const METERED_CLIENTS_MAX: usize = 256;

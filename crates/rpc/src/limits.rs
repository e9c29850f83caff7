//! The bounds of this crate.

use std::time::Duration;

/// The largest message, without its envelope. Larger values travel in pieces.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// What protobuf adds to a value: a tag and a length.
pub(crate) const ENVELOPE_BYTES_MAX: usize = 16;

/// The longest version of a peer's software that is remembered.
pub(crate) const VERSION_BYTES_MAX: usize = 64;

/// The longest zone of a peer that is remembered: as long as a broker's.
pub(crate) const ZONE_CHARS_MAX: usize = 255;

/// The longest frame of HTTP/2. Its default of 16 KiB takes a system call for each part of a long message.
pub(crate) const FRAME_BYTES_MAX: u32 = 256 << 10;

/// Calls and streams at a time on one connection. More of them wait, within their deadlines.
pub(crate) const CALLS_PER_CONNECTION_MAX: u32 = 256;

/// The same for requests about groups, and the most that a server accepts. All members of a group wait at once.
pub(crate) const WAITING_CALLS_PER_CONNECTION_MAX: u32 = 16_384;

/// Connections to a server at a time: some for each node of a large cluster.
pub(crate) const CONNECTIONS_MAX: usize = 4096;

/// Those of them that have not finished the TLS handshake. A node needs milliseconds for it.
pub(crate) const PENDING_CALLERS_MAX: usize = 512;

/// Messages of a stream that its caller has sent and the connection has not.
pub(crate) const STREAM_MESSAGES_MAX: usize = 16;

/// Unread bytes of one stream at its receiver. A reader that stops stops its sender here.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 1 << 20;

/// The same for a connection. Several readers that stopped do not stop the others.
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;

/// A connection is open, and both nodes know each other, after this time, or not at all.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The same through a tunnel, which adds a login and a second connection.
pub(crate) const TUNNEL_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The bytes of a plaintext peer that a port with TLS discards before it closes.
pub(crate) const REFUSED_BYTES_MAX: u64 = 4 << 10;

/// The least time between two warnings about refused callers. A refused node retries every second.
pub(crate) const REFUSAL_LOGGED_EVERY: Duration = Duration::from_secs(1);

/// Time without a byte from a peer after which it is pinged, as long as it owes an answer.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// A peer that does not answer a ping for this long is gone.
pub(crate) const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// A connection without a call for this long is closed.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause after the first failed attempt to connect. It doubles with each further one.
pub(crate) const RECONNECT_PAUSE_FIRST: Duration = Duration::from_millis(20);

/// The longest such pause: a peer that is back is found within a second.
pub(crate) const RECONNECT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// A doubted connection is replaced at this age: a peer that refuses every call costs one connection a second.
pub(crate) const DOUBTED_LINK_KEPT: Duration = Duration::from_secs(1);

/// An address at which a wrong node has answered is reported for this long after the last time. Callers try again
/// within [`RECONNECT_PAUSE_MAX`] or an election timeout, as long as they need the expected node.
pub(crate) const WRONG_NODE_REPORTED: Duration = Duration::from_secs(10);

/// The pause after an error of `accept`, such as a lack of file descriptors.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Calls in flight at the stop of a server have this long to end.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

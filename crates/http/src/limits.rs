//! The bounds of the admin listener.

use std::time::Duration;

/// Concurrent connections to the admin listener. A scraper and a few probes need one each. Beyond
/// the limit the oldest connection is closed, so idle connections keep no probe out.
pub const ADMIN_CONNECTIONS_MAX: usize = 64;

/// The life of a connection to the admin listener, which carries one request. The default timeout
/// of a Prometheus scrape is 10 s.
pub const ADMIN_CONNECTION_TIME_MAX: Duration = Duration::from_secs(10);

/// The request line and the headers of a request. A bearer token has a few KiB.
pub const ADMIN_HEAD_BYTES_MAX: usize = 32 << 10;

/// The characters of the cluster id in a challenge: 36 of its 128 bits.
pub const REALM_CHARS: usize = 6;

/// Concurrent tunnels to controllers. A command needs two for each controller.
pub const TUNNELS_MAX: usize = 64;

/// The life of a tunnel. A command that runs longer connects again, and so presents its credential again.
pub const TUNNEL_TIME_MAX: Duration = Duration::from_secs(3_600);

/// The pause after a failed accept on the admin listener.
pub const ADMIN_ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The time for the leader's answers to one request. An election is over by then.
pub const LEADER_ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// The time for a node's report about itself, with its probe of the store.
pub const NODE_REPORT_TIME_MAX: Duration = Duration::from_secs(3);

/// The time for a controller to say who it is, after a call has found no leader.
pub const ROLL_CALL_TIME_MAX: Duration = Duration::from_secs(2);

// A request without a leader and with a hanging node still gets its response.
const _: () = assert!(
    LEADER_ANSWER_TIME_MAX.as_secs() + NODE_REPORT_TIME_MAX.as_secs()
        < ADMIN_CONNECTION_TIME_MAX.as_secs()
        && ROLL_CALL_TIME_MAX.as_secs() <= NODE_REPORT_TIME_MAX.as_secs()
);

/// Entries that a voter may lack while it keeps up: those in flight under load.
pub const MISSING_ENTRIES_MAX: u64 = 10_000;

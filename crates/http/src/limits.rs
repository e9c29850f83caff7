//! The bounds of the admin listener.

use std::time::Duration;

use ottla_monitor::limits::{LEADER_ANSWER_TIME_MAX, NODE_REPORT_TIME_MAX, ROLL_CALL_TIME_MAX};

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

// A request without a leader and with a hanging node still gets its response.
const _: () = assert!(
    LEADER_ANSWER_TIME_MAX.as_secs() + NODE_REPORT_TIME_MAX.as_secs()
        < ADMIN_CONNECTION_TIME_MAX.as_secs()
        && ROLL_CALL_TIME_MAX.as_secs() <= NODE_REPORT_TIME_MAX.as_secs()
);

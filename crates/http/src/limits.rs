//! The bounds of the admin listener.

use std::time::Duration;

/// Concurrent connections to the admin listener. A scraper and a few probes need one each. Beyond
/// the limit the oldest connection is closed, so idle connections keep no probe out.
pub const ADMIN_CONNECTIONS_MAX: usize = 64;

/// The life of a connection to the admin listener, which carries one request. The default timeout
/// of a Prometheus scrape is 10 s.
pub const ADMIN_CONNECTION_TIME_MAX: Duration = Duration::from_secs(10);

/// The pause after a failed accept on the admin listener.
pub const ADMIN_ACCEPT_PAUSE: Duration = Duration::from_millis(100);

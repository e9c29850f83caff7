//! The bounds on connections that have not authenticated.

use std::time::Duration;

/// The time from accepting a connection to the end of its login. A client needs four round trips.
pub(super) const LOGIN_TIME_MAX: Duration = Duration::from_secs(10);

/// A draining broker gives a login this long to finish. Clients report a login that is cut as a failed authentication.
pub(super) const LOGIN_DRAIN_MAX: Duration = Duration::from_secs(1);

/// The length of a frame of a login. Real ones have some hundred bytes.
pub(super) const LOGIN_FRAME_BYTES_MAX: usize = 8 << 10;

/// The same once the client has chosen OAUTHBEARER: a token, and room for the header and extensions.
pub(super) const BEARER_FRAME_BYTES_MAX: usize = ottla_sasl::limits::BEARER_BYTES_MAX + (4 << 10);

/// The frames of a login. ApiVersions twice, the handshake and two rounds make five.
pub(super) const LOGIN_FRAMES_MAX: usize = 8;

/// Connections that have not authenticated: eight seconds of the default rate of new connections.
pub(super) const LOBBY_PLACES: usize = 4_096;

/// The time from one login of a connection to its next. No quota counts the requests of a login.
pub(super) const REAUTHENTICATION_PAUSE: Duration = Duration::from_millis(100);

//! The bounds of [`crate::limits`] that shrink on a node with little memory, each with the reason for its smallest size.

use ottla_storage::budget::{MemoryScale, ScaledBound};

use crate::limits::{
    CALLS_BYTES_MAX, CONNECTIONS_MAX_DEFAULT, DECODED_CALLS_BYTES_MAX, FETCH_PASSES_BYTES_MAX,
    FETCH_PLANS_BYTES_MAX, FETCH_PLANS_CLIENT_BYTES_MAX, FETCH_POSITIONS_BYTES_MAX,
    FETCH_SESSIONS_BYTES_MAX, OTHER_FRAME_BYTES_MAX, REQUESTS_BYTES_MAX, RESPONSES_BYTES_DEFAULT,
    RESPONSES_BYTES_MIN,
};

/// The default of open connections. One address cannot use up the smallest number.
pub const CONNECTIONS: ScaledBound = ScaledBound::new(2_500, CONNECTIONS_MAX_DEFAULT as usize);

/// The default for unread responses. The longest response to a Fetch fits.
pub const RESPONSES_BYTES: ScaledBound =
    ScaledBound::new(RESPONSES_BYTES_MIN, RESPONSES_BYTES_DEFAULT)
        .growing_to(4 * RESPONSES_BYTES_DEFAULT);

/// Fetch, JoinGroup and SyncGroup requests. A budget accepts a frame of half its size.
pub const REQUESTS_BYTES: ScaledBound =
    ScaledBound::new(2 * OTHER_FRAME_BYTES_MAX, REQUESTS_BYTES_MAX);

/// Other requests, in the same way.
pub const CALLS_BYTES: ScaledBound = ScaledBound::new(2 * OTHER_FRAME_BYTES_MAX, CALLS_BYTES_MAX);

/// Decoded requests: 65,000 elements. A larger request runs alone.
pub const DECODED_CALLS_BYTES: ScaledBound = ScaledBound::new(16 << 20, DECODED_CALLS_BYTES_MAX);

/// Waiting fetches. One with the most partitions fits.
pub const FETCH_PLANS_BYTES: ScaledBound = ScaledBound::new(16 << 20, FETCH_PLANS_BYTES_MAX);

/// The part of them for one address.
pub const FETCH_PLANS_CLIENT_BYTES: ScaledBound =
    ScaledBound::new(8 << 20, FETCH_PLANS_CLIENT_BYTES_MAX);

/// Running fetches: 32,000 partitions. A larger fetch runs alone.
pub const FETCH_PASSES_BYTES: ScaledBound = ScaledBound::new(16 << 20, FETCH_PASSES_BYTES_MAX);

/// Fetch sessions. A consumer without one sends full requests.
pub const FETCH_SESSIONS_BYTES: ScaledBound = ScaledBound::new(8 << 20, FETCH_SESSIONS_BYTES_MAX);

/// Positions of consumers. A forgotten one costs a query.
pub const FETCH_POSITIONS_BYTES: ScaledBound = ScaledBound::new(4 << 20, FETCH_POSITIONS_BYTES_MAX);

/// Bytes that are read ahead after a pause. They last for seconds, so they are part of a node's reserve. A default producer
/// has at most five requests of a megabyte in flight.
pub const BACKLOGS_BYTES: ScaledBound = ScaledBound::new(16 << 20, 128 << 20);

/// The sum of the budgets that have no setting.
pub fn request_budgets_bytes(scale: MemoryScale) -> usize {
    let budgets = [
        REQUESTS_BYTES,
        CALLS_BYTES,
        DECODED_CALLS_BYTES,
        FETCH_PLANS_BYTES,
        FETCH_PASSES_BYTES,
        FETCH_SESSIONS_BYTES,
        FETCH_POSITIONS_BYTES,
    ];
    budgets.iter().map(|budget| budget.at(scale)).sum()
}

//! Bounds of the probes of the store, and of the questions to other brokers.

use std::time::Duration;

/// A broker doubts its access to the store when no PUT has succeeded for this time after one began. An upload has
/// had retries or a hedge by then.
pub const STORE_DOUBT_AFTER: Duration = Duration::from_secs(3);

/// A probe that takes longer has failed.
pub const PROBE_TIME_MAX: Duration = Duration::from_secs(3);

/// The size of a probe: several packets, so that a link that drops full ones fails it.
pub const PROBE_BYTES: usize = 16 << 10;

/// A witness vouches for the store only with a PUT that took at most this long.
pub const WITNESS_PUT_TIME_MAX: Duration = Duration::from_millis(1_500);

/// The age up to which a witness answers from its last result. It bounds its probes, however many brokers ask.
pub const WITNESS_RESULT_AGE_MAX: Duration = Duration::from_secs(1);

/// The time for the answer of a witness that may have to probe.
pub const WITNESS_ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

const _: () = assert!(WITNESS_PUT_TIME_MAX.as_millis() < WITNESS_ANSWER_TIME_MAX.as_millis());
const _: () = assert!(
    2 * WITNESS_PUT_TIME_MAX.as_millis() <= PROBE_TIME_MAX.as_millis(),
    "a store that is equally slow for all brokers fails the witness before it fails the probe"
);

//! The read cache that the brokers of a zone form together.

use super::define::group;
use super::handle::CounterVec;

group! {
    /// The read cache shared by the brokers of a zone.
    pub struct ZoneMetrics {
        /// Block reads sent to the broker in this zone that owns the blocks, by outcome: ok, or why
        /// the store was read instead (refused: the owner was at capacity or waiting for the store;
        /// failed; late; damaged).
        reads: CounterVec<1> = "ottla_zone_reads_total", labels ["outcome"];
        /// Block reads served to other brokers in this zone, by source: memory or the store.
        served: CounterVec<1> = "ottla_zone_served_total", labels ["source"];
        /// Block bytes exchanged with other brokers in this zone, by direction (in: received, out:
        /// sent).
        bytes: CounterVec<1> = "ottla_zone_bytes_total", labels ["dir"];
    }
}

//! The lasting faults of the process.

use super::define::group;
use super::handle::GaugeVec;

group! {
    /// The gauges of `Faults`.
    pub struct FaultMetrics {
        /// 1 while this node has a fault of the kind, else 0. `ottla cluster health` prints the
        /// detail and the remedy.
        active: GaugeVec<1> = "ottla_fault_active", labels ["kind"];
    }
}

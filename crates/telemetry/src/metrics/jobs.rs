//! Background jobs.

use super::define::group;
use super::handle::{CounterVec, GaugeVec};

group! {
    /// Background jobs, by kind.
    pub struct JobMetrics {
        /// Leases of background jobs that this node holds, by kind of job: merge, move, sweep.
        leases: GaugeVec<1> = "ottla_job_leases", labels ["kind"];
        /// Steps of background jobs that this node has finished.
        steps: CounterVec<1> = "ottla_job_steps_total", labels ["kind"];
        /// Failures of background jobs, by reason: error (a step failed, and is retried), stall (a
        /// worker made no progress, and was replaced), panic (it failed with an internal error).
        failures: CounterVec<2> = "ottla_job_failures_total", labels ["kind", "reason"];
    }
}

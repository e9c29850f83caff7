//! Background jobs.

use super::define::group;
use super::handle::{CounterVec, GaugeVec, SecondsCounter};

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
        /// Running jobs that this node has released so that a node with fewer jobs runs them.
        hand_overs: CounterVec<1> = "ottla_job_hand_overs_total", labels ["kind"];
        /// Time that the workers of stored jobs have waited for the node's memory budget for jobs.
        memory_wait: SecondsCounter = "ottla_job_memory_wait_seconds_total";
        /// Offsets that a link has not copied, as of its worker's last measurement. The series is absent instead of
        /// 0 while the lag is unknown. Only the leader reports links.
        link_lag: GaugeVec<1> = "ottla_link_lag_records", labels ["link"];
        /// The time for which the oldest of them has been known, or for which the link has not reached its source.
        link_lag_seconds: GaugeVec<1> = "ottla_link_lag_seconds", labels ["link"];
        /// 1 while a link is paused, else 0.
        link_paused: GaugeVec<1> = "ottla_link_paused", labels ["link"];
        /// The errors, stopped topics and other problems of a link.
        link_problems: GaugeVec<1> = "ottla_link_problems", labels ["link"];
    }
}

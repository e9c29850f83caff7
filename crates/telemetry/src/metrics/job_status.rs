//! The status of each background job.

use super::define::group;
use super::handle::GaugeVec;

group! {
    /// Background jobs, by name.
    pub struct JobStatusMetrics {
        /// Always 1; the label has the state that `ottla job list` shows.
        state: GaugeVec<4> = "ottla_job_state", labels ["namespace", "kind", "name", "state"];
        /// The input that a job has not processed, by unit: records, bytes. An unknown lag has no series.
        lag: GaugeVec<4> = "ottla_job_lag", labels ["namespace", "kind", "name", "unit"];
        /// The time for which the oldest of that input has been known. An unknown lag has no series.
        lag_seconds: GaugeVec<3> = "ottla_job_lag_seconds", labels ["namespace", "kind", "name"];
        /// The time of a job's last progress, in seconds since 1970.
        last_progress: GaugeVec<3> = "ottla_job_last_progress_timestamp_seconds", labels ["namespace", "kind", "name"];
        /// Records that a job has lost, with the acknowledged ones.
        lost: GaugeVec<3> = "ottla_job_lost_records", labels ["namespace", "kind", "name"];
        /// Lost records that no operator has acknowledged.
        unacknowledged_lost: GaugeVec<3> = "ottla_job_unacknowledged_lost_records", labels ["namespace", "kind", "name"];
        /// Records that a job has put aside: error rows, dead letters and failed instances.
        rejected: GaugeVec<3> = "ottla_job_rejected_records", labels ["namespace", "kind", "name"];
    }
}

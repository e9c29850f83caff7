//! The series of jobs in `/metrics/cluster`.

use ottla_telemetry::metrics::ClusterMetrics;

use super::{JobState, ObservedJobs, TrackedJob};
use crate::limits::JOB_LABEL_BYTES_MAX;

impl ObservedJobs {
    /// At most `max` jobs have series, those in trouble first.
    pub fn add_series(&self, metrics: &ClusterMetrics, max: usize) {
        let has_label = |job: &&TrackedJob| job.facts.stored_name.len() <= JOB_LABEL_BYTES_MAX;
        let mut jobs: Vec<&TrackedJob> = self.by_key.values().filter(has_label).collect();
        jobs.sort_by_key(|job| {
            job.state == JobState::Running && !job.ledger.has_unacknowledged_loss()
        });
        jobs.truncate(max);
        metrics.own.omitted.with(["job"]).set((self.by_key.len() - jobs.len()) as i64);
        let metrics = &metrics.jobs;
        let gauge = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        for job in jobs.into_iter().map(TrackedJob::figures) {
            let labels @ [namespace, kind, name] = [&*job.namespace, &*job.kind, &*job.name];
            metrics.state.with([namespace, kind, name, job.state.name()]).set(1);
            if let Some(lag) = job.progress.lag {
                metrics.lag.with([namespace, kind, name, &job.progress.unit]).set(gauge(lag));
            }
            if let Some(seconds) = job.progress.lag_seconds {
                metrics.lag_seconds.with(labels).set(gauge(seconds));
            }
            if let Some(time_ms) = job.progress.last_progress_ms {
                metrics.last_progress.with(labels).set(time_ms / 1_000);
            }
            metrics.lost.with(labels).set(gauge(job.losses.lost));
            metrics.unacknowledged_lost.with(labels).set(gauge(job.losses.unacknowledged_lost));
            metrics.rejected.with(labels).set(gauge(job.losses.rejected));
        }
    }
}

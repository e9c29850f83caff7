//! Pipelines.

use super::define::group;
use super::handle::{Counter, CounterVec, GaugeVec};

group! {
    /// Pipelines, by name.
    pub struct PipelineGauges {
        /// Instances of a pipeline, by state: running, queued (retried, and waiting for room), failed, completed.
        instances: GaugeVec<3> = "ottla_pipeline_instances", labels ["namespace", "pipeline", "state"];
        /// Instances at a stage, by state: waiting (for a worker), working, retrying, failed.
        tasks: GaugeVec<4> = "ottla_pipeline_tasks", labels ["namespace", "pipeline", "stage", "state"];
        /// Offsets of its source that a pipeline has not read.
        source_lag: GaugeVec<2> = "ottla_pipeline_source_lag_records", labels ["namespace", "pipeline"];
        /// Offsets of its source that were deleted before a pipeline had read them.
        lost: GaugeVec<2> = "ottla_pipeline_lost_records", labels ["namespace", "pipeline"];
        /// 1 while a pipeline is paused, else 0.
        paused: GaugeVec<2> = "ottla_pipeline_paused", labels ["namespace", "pipeline"];
        /// 1 while the engine of a pipeline cannot work or cannot read its source, else 0.
        failing: GaugeVec<2> = "ottla_pipeline_failing", labels ["namespace", "pipeline"];
        /// The time for which a stage has had tasks, and no sign of a worker.
        unserved_seconds: GaugeVec<3> = "ottla_pipeline_stage_unserved_seconds", labels ["namespace", "pipeline", "stage"];
    }
}

group! {
    /// The engines of pipelines at this broker.
    pub struct PipelineMetrics {
        /// Results and time-outs that this broker's engines have committed, by outcome: completed, error, refused,
        /// timed_out, ignored (a duplicate, or too late).
        attempts: CounterVec<1> = "ottla_pipeline_attempts_total", labels ["outcome"];
        /// Transactions that this broker's engines have committed.
        commits: Counter = "ottla_pipeline_commits_total";
    }
}

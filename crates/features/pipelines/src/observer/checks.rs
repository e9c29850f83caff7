//! The checks of pipelines beyond those of every job. A paused one has no findings.

use ottla_model::{counted, printable};
use ottla_monitor::health::Finding;
use ottla_monitor::observer::{ObserverOptions, seconds_since};

use super::{ObservedPipeline, ObservedPipelines};
use crate::PipelineNames;
use crate::limits::REPORTED_LOST_MEMBERS;

pub(super) fn blocked_stages(
    seen: &ObservedPipelines,
    options: &ObserverOptions,
    now_ms: i64,
) -> Vec<Finding> {
    let mut found = Vec::new();
    for pipeline in unpaused(seen).filter(|pipeline| pipeline.outage.is_none()) {
        for stage in &pipeline.figures.stages {
            let seconds = seconds_since(stage.overdue_since, now_ms).unsigned_abs();
            let cause = if stage.lost_workers >= REPORTED_LOST_MEMBERS {
                format!("{} workers have crashed or left with its tasks", stage.lost_workers)
            } else if stage.overdue_since.is_some() && seconds >= options.stall_time.as_secs() {
                format!(
                    "a worker has been silent for {seconds} s after a time-out, and tasks wait for it"
                )
            } else {
                continue;
            };
            let name = printable(&stage.name);
            let message = format!("stage {name} of {} is blocked: {cause}", title(pipeline));
            let suspect = stage
                .suspect
                .iter()
                .map(|id| format!("the likely cause is instance {}", printable(id)));
            let remedy = "read the log of its workers, and repair or restart them";
            found.push(
                Finding::new("stage_blocked", None, message, remedy)
                    .with_evidence(suspect)
                    .with_command(format!("{} --stage {name}", command("instances", pipeline))),
            );
        }
    }
    found
}

pub(super) fn stages_without_workers(
    seen: &ObservedPipelines,
    options: &ObserverOptions,
    now_ms: i64,
) -> Vec<Finding> {
    let mut found = Vec::new();
    for pipeline in unpaused(seen) {
        for stage in &pipeline.figures.stages {
            let seconds = pipeline.unserved_seconds(stage, now_ms);
            if seconds.unsigned_abs() < options.stall_time.as_secs() {
                continue;
            }
            let name = printable(&stage.name);
            let message = format!("stage {name} of {} has tasks and no workers", title(pipeline));
            let evidence = format!(
                "{} in topic {}, and no sign of a worker for {seconds} s",
                counted(stage.waiting.saturating_add(stage.working), "task"),
                PipelineNames(&pipeline.name).task_topic(&name)
            );
            let remedy = "start its workers, or pause the pipeline; the tasks wait for them";
            found.push(
                Finding::new("stage_without_workers", None, message, remedy)
                    .with_evidence([evidence])
                    .with_command(command("describe", pipeline)),
            );
        }
    }
    found
}

pub(super) fn with_failed_instances(seen: &ObservedPipelines) -> Vec<Finding> {
    let affected = unpaused(seen).filter(|pipeline| pipeline.figures.counts.failed > 0);
    let found = affected.map(|pipeline| {
        let failed = counted(pipeline.figures.counts.failed, "failed instance");
        let stages = pipeline.figures.stages.iter().filter(|stage| stage.failed > 0);
        let evidence =
            stages.map(|stage| format!("stage {}: {}", printable(&stage.name), stage.failed));
        let message = format!("{} has {failed}", title(pipeline));
        let remedy = "remove the cause and retry them, or discard them";
        Finding::new("pipeline_instances_failed", None, message, remedy)
            .with_evidence(evidence)
            .with_command(command("instances", pipeline) + " --state failed")
    });
    found.collect()
}

fn unpaused(seen: &ObservedPipelines) -> impl Iterator<Item = &ObservedPipeline> {
    seen.0.values().filter(|pipeline| !pipeline.is_paused)
}

fn title(ObservedPipeline { namespace, name, .. }: &ObservedPipeline) -> String {
    match namespace.is_default() {
        true => format!("pipeline {name}"),
        false => format!("pipeline {name} in namespace {namespace}"),
    }
}

/// The names of pipelines and namespaces need no quotes.
pub(super) fn command(
    verb: &str,
    ObservedPipeline { namespace, name, .. }: &ObservedPipeline,
) -> String {
    match namespace.is_default() {
        true => format!("ottla pipeline {verb} {name}"),
        false => format!("ottla pipeline {verb} {name} --namespace {namespace}"),
    }
}

//! The facts of the jobs that no feature reports.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::{CallError, ControlPlane, TypedCalls as _, queries};
use ottla_model::JobId;

use super::{JobActivity, JobFacts, JobRules};
use crate::limits::JOB_UNASSIGNED_TIME;
use crate::observer::{FeatureSurvey, ObservedFeature};

/// The stored jobs of the kinds that no feature observes.
pub(super) async fn unreported(
    survey: FeatureSurvey<'_>,
    features: &[Arc<dyn ObservedFeature>],
) -> Result<Vec<JobFacts>, CallError> {
    let observed: Vec<&str> = features.iter().filter_map(|feature| feature.stored_kind()).collect();
    let mut facts = Vec::new();
    for listed in survey.jobs.iter().filter(|listed| !observed.contains(&&*listed.kind)) {
        let Some(status) = survey.control.ask(queries::job(listed.job)).await? else { continue };
        let rules = JobRules {
            unassigned_time: JOB_UNASSIGNED_TIME,
            ..JobRules::new(listed.kind.to_string())
        };
        facts.push(JobFacts::of_stored(rules, &listed.name, &status));
    }
    Ok(facts)
}

/// The merge, the move and the sweep. The checks of storage report their backlogs, and a missing compactor.
pub(super) async fn built_in(control: &dyn ControlPlane) -> Result<Vec<JobFacts>, CallError> {
    let mut facts = Vec::new();
    // After a start, the merge and the sweep ask for their leases only when they are first due. The move asks at once.
    let has_compactor = control.held_lease(JobId::MOVE).await?.is_some();
    for (job, kind, command) in [
        (JobId::MERGE, "merge", "ottla merge status"),
        (JobId::MOVE, "move", "ottla cluster health"),
        (JobId::SWEEP, "sweep", "ottla sweep status"),
    ] {
        let lease = control.held_lease(job).await?;
        let activity = match lease {
            _ if control.is_paused(job).await? => JobActivity::Paused,
            Some(_) => JobActivity::Working,
            None if has_compactor => JobActivity::Working,
            None => JobActivity::Unassigned,
        };
        let rules = JobRules { unassigned_time: Duration::MAX, ..JobRules::new(kind) };
        facts.push(JobFacts {
            command: command.to_owned(),
            node: lease.map(|lease| lease.holder.broker.0),
            activity,
            ..JobFacts::new(rules, kind)
        });
    }
    Ok(facts)
}

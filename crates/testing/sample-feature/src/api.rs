//! The admin API for timers.

use ottla_admin::api::AdminRight::{Alter, Describe};
use ottla_admin::api::ApiRight::Cluster;
use ottla_admin::api::{ApiCall, ApiError, ApiList, ApiResult, ListQuery, NoFields, StatusCode};
use ottla_admin::api_operations;
use ottla_control_api::JobSummary;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::job::TIMER_KIND;

api_operations! {
    /// The timers. Needs DESCRIBE on the cluster.
    "GET /v1/timers", WholeCluster, Cluster(Describe) => self::list_timers
        as LIST_TIMERS: ListQuery => ApiList<NamedTimer>;
    /// Starts a timer. Needs ALTER on the cluster.
    "POST /v1/timer", WholeCluster, Cluster(Alter("CreateTimer")) => self::create_timer
        as CREATE_TIMER: NamedTimer => NoFields;
    /// Deletes a timer. Needs ALTER on the cluster.
    "DELETE /v1/timer", WholeCluster, Cluster(Alter("DeleteTimer")) => self::delete_timer
        as DELETE_TIMER: NamedTimer => NoFields;
}

/// One timer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NamedTimer {
    /// Its name.
    pub name: String,
}

async fn list_timers(call: &ApiCall, query: ListQuery) -> ApiResult<ApiList<NamedTimer>> {
    let timers = jobs(call).await?.into_iter().map(|job| NamedTimer { name: job.name.to_string() });
    Ok(query.page(timers, |timer| [&timer.name]))
}

async fn create_timer(call: &ApiCall, timer: NamedTimer) -> ApiResult<NoFields> {
    let (service, caller) = call.caller()?;
    service.create_job(&caller, TIMER_KIND, &timer.name, Default::default()).await?;
    Ok(NoFields {})
}

async fn delete_timer(call: &ApiCall, timer: NamedTimer) -> ApiResult<NoFields> {
    let (service, caller) = call.caller()?;
    let found = jobs(call).await?.into_iter().find(|job| *job.name == timer.name);
    let missing = || ApiError::new(StatusCode::NOT_FOUND, "no such timer; see `ottla export`");
    service.delete_job(&caller, found.ok_or_else(missing)?.job).await?;
    Ok(NoFields {})
}

async fn jobs(call: &ApiCall) -> ApiResult<Vec<JobSummary>> {
    let (service, caller) = call.caller()?;
    let mut jobs = service.list_jobs(&caller).await?;
    jobs.retain(|job| *job.kind == *TIMER_KIND);
    Ok(jobs)
}

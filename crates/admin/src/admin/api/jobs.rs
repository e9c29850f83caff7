//! All background jobs, as the leader's observer has last seen them, and the acknowledgement of their losses.

use axum::http::StatusCode;
use ottla_model::{AclOperation, NamespaceName, ResourceType, quoted};
use ottla_monitor::inspection::ObservedPart;
use ottla_monitor::observer::{GuardedJob, JobFigures, JobGuard, LossLedger};
use ottla_service::{Access, Caller, DocumentCommitError, Service, ServiceError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::list::{ApiList, ListQuery};
use super::{ApiCall, ApiError, ApiResult};
use crate::limits::ACKNOWLEDGEMENT_ATTEMPTS_MAX;

/// One job.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NamedJob {
    /// Its kind, as the list of jobs shows it.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// Its namespace, if that is not the request's. Another one needs an operator of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// The records that an acknowledgement has covered.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AcknowledgedRecords {
    /// Lost records.
    pub lost: u64,
    /// Whether there was also a loss of unknown size.
    pub has_uncounted_loss: bool,
    /// Rejected records.
    pub rejected: u64,
}

pub(super) async fn list_jobs(call: &ApiCall, query: ListQuery) -> ApiResult<ApiList<JobFigures>> {
    let (service, caller) = call.caller()?;
    let access = service.access(&caller).quiet();
    let mut jobs = observed_jobs(call).await?;
    jobs.retain(|job| is_shown(access, job));
    let mut jobs: Vec<JobFigures> = jobs.into_iter().map(|job| job.figures).collect();
    jobs.sort_by_key(|job| job.namespace != NamespaceName::default().as_str());
    Ok(query.page(jobs, |job| [&job.kind, &job.name, &job.namespace, job.state.name()]))
}

pub(super) async fn acknowledge_job(
    call: &ApiCall,
    named: NamedJob,
) -> ApiResult<AcknowledgedRecords> {
    let (service, mut caller) = call.caller()?;
    if let Some(other) =
        named.namespace.as_ref().filter(|name| *name != caller.namespace().as_str())
    {
        caller = service.enter_namespace(&caller, other)?;
    }
    let access = service.access(&caller);
    access.namespace(AclOperation::Alter).map_err(ServiceError::explained)?;
    let namespace = caller.namespace();
    let is_named = |GuardedJob { figures, .. }: &GuardedJob| {
        figures.kind == named.kind
            && figures.name == named.name
            && figures.namespace == namespace.as_str()
    };
    let Some(job) = observed_jobs(call).await?.into_iter().find(is_named) else {
        let message = format!(
            "namespace {namespace} has no job of the kind {} with the name {}; see `ottla job list`",
            quoted(&named.kind),
            quoted(&named.name)
        );
        return Err(ApiError::new(StatusCode::NOT_FOUND, message));
    };
    let acknowledged = Box::pin(acknowledge(&service, &caller, &job)).await?;
    if acknowledged != AcknowledgedRecords::default() {
        // Without it, the findings would end with the next regular observation.
        let _renewed: Result<(), String> =
            call.reporter().await?.observed(ObservedPart::Renewal).await;
    }
    Ok(acknowledged)
}

async fn observed_jobs(call: &ApiCall) -> ApiResult<Vec<GuardedJob>> {
    let listed = call.reporter().await?.observed_list(ObservedPart::Jobs).await;
    listed.map_err(|reason| match reason.contains("unknown variant") {
        true => "the leader runs an earlier release, which does not list jobs: upgrade it"
            .to_owned()
            .into(),
        false => reason.into(),
    })
}

/// The findings name every job, so a user who may read those sees the jobs of other namespaces too.
fn is_shown(access: Access<'_>, job: &GuardedJob) -> bool {
    let (kind, stored) = match &job.guard {
        JobGuard::Cluster => return sees_cluster(access),
        JobGuard::Topic(name) => (ResourceType::Topic, name),
        JobGuard::TransactionalId(id) => (ResourceType::TransactionalId, id),
    };
    match access.scope().shown(kind, stored) {
        Some(name) => {
            access.permits(AclOperation::Describe, kind, name)
                || access.namespace(AclOperation::Alter).is_ok()
        }
        None => sees_cluster(access),
    }
}

fn sees_cluster(access: Access<'_>) -> bool {
    access.scope().is_root() && access.cluster(AclOperation::Describe).is_ok()
}

/// The observer writes the same document, so the change is repeated after a conflict.
async fn acknowledge(
    service: &Service,
    caller: &Caller,
    job: &GuardedJob,
) -> ApiResult<AcknowledgedRecords> {
    for _ in 0..ACKNOWLEDGEMENT_ATTEMPTS_MAX {
        let mut documents = service.documents(caller);
        let stored = documents.read(vec![LossLedger::at(&job.key)]).await?.concat();
        let Some(mut ledger) = stored.first().and_then(|entry| LossLedger::decode(&entry.value))
        else {
            let losses = &job.figures.losses;
            if losses.unacknowledged_lost == 0
                && losses.unacknowledged_rejected == 0
                && !losses.has_uncounted_loss
            {
                return Ok(AcknowledgedRecords::default());
            }
            let message = "the loss is not stored yet: repeat this in a moment. If that persists, \
                           acknowledge the losses of deleted jobs, and see `ottla doctor`";
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        };
        let acknowledged = AcknowledgedRecords {
            lost: ledger.unacknowledged_lost(),
            has_uncounted_loss: ledger.has_uncounted_loss(),
            rejected: ledger.unacknowledged_rejected(),
        };
        if acknowledged == AcknowledgedRecords::default() {
            return Ok(acknowledged);
        }
        ledger.acknowledge();
        documents.write(job.key.as_str().into(), Some(ledger.encode()));
        match documents.commit().await {
            Ok(_) => return Ok(acknowledged),
            Err(DocumentCommitError::Refused(_)) => {}
            Err(DocumentCommitError::Failed(error)) => return Err(error.into()),
        }
    }
    let message = "the job's counts keep changing, or the documents are full: repeat this, and see `ottla doctor`";
    Err(ApiError::new(StatusCode::CONFLICT, message))
}

//! The admin API for the sources of ordered appends, and the endpoints of steps: the transactional ids that own documents.

use std::ops::Range;

use ottla_admin::api::ApiRight::{Administer, ByAcl};
use ottla_admin::api::{ApiCall, ApiError, ApiResult, NoFields, StatusCode};
use ottla_admin::api_operations;
use ottla_model::varint;
use ottla_service::owned::{OwnerQuery, OwnerSummary};
use ottla_service::owned::{PIPELINE_KIND, STEP_HEAD_KEY, STEP_INPUT_KIND};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{SOURCE_KEY, SOURCE_KIND, listed_summary};

api_operations! {
    /// The sources of ordered appends and the endpoints of steps that the user may describe. Repeat it while `next` is set.
    "GET /v1/sources", Namespace, ByAcl => self::list_sources
        as LIST_SOURCES: SourceCursor => SourceReportPage;
    /// One of them. Needs DESCRIBE on the transactional id of its name.
    "GET /v1/source", Namespace, ByAcl => self::get_source
        as GET_SOURCE: NamedSource => SourceReport;
    /// Forgets its position or its steps, and ends its holds. Needs WRITE on that id, or ALTER on the cluster.
    "DELETE /v1/source", Namespace, Administer => self::delete_source
        as DELETE_SOURCE: NamedSource => NoFields;
}

/// The first byte of an endpoint's head (`docs/formats/steps.md`).
const STEP_HEAD_VERSION: u8 = 1;

/// A source of ordered appends, or an endpoint of steps.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SourceReport {
    /// Its name, which is also its transactional id.
    pub name: String,
    /// `source`, `step input` or `step output`.
    pub kind: String,
    /// The last position of a source: a number, a pair such as `7:2`, or bytes such as `0xab`.
    pub position: Option<String>,
    /// The time of its last change, in milliseconds since 1970.
    pub changed_ms: i64,
    /// Its share of the controllers' memory.
    pub bytes: usize,
    /// The topics whose records it keeps from retention and key compaction.
    pub held_topics: Vec<String>,
    /// The first unexpired step of an endpoint. A list omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_step: Option<u64>,
    /// The step of an input that is just beyond the recorded ones. A list omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_step: Option<u64>,
}

/// A page of sources and endpoints.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SourceReportPage {
    /// In the order of their names.
    pub items: Vec<SourceReport>,
    /// The `after` of the next page, which may be empty. Not set after the last one.
    pub next: Option<String>,
}

/// The start of a page of sources.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SourceCursor {
    /// The `next` of the page before.
    pub after: String,
}

/// One source or endpoint.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NamedSource {
    /// The name of a source or an endpoint.
    pub source: String,
}

impl From<OwnerSummary> for SourceReport {
    fn from(owner: OwnerSummary) -> Self {
        let value = owner.value.as_deref().filter(|_| *owner.kind == *SOURCE_KIND);
        let position = listed_summary(&owner.id, value).and_then(|summary| summary.position);
        Self {
            name: owner.id,
            kind: owner.kind.to_string(),
            position: position.map(|position| position.to_string()),
            changed_ms: owner.changed.0,
            bytes: owner.bytes,
            held_topics: owner.held_topics,
            first_step: None,
            open_step: None,
        }
    }
}

async fn list_sources(call: &ApiCall, cursor: SourceCursor) -> ApiResult<SourceReportPage> {
    let owners = owners_after(call, cursor.after).await?;
    let next = owners.last().map(|last| last.id.clone());
    let sources = owners.into_iter().filter(|owner| *owner.kind != *PIPELINE_KIND);
    Ok(SourceReportPage { items: sources.map(SourceReport::from).collect(), next })
}

async fn get_source(call: &ApiCall, named: NamedSource) -> ApiResult<SourceReport> {
    let missing = || {
        let message = "no such source or endpoint that you may describe; see `ottla source list`";
        ApiError::new(StatusCode::NOT_FOUND, message)
    };
    let mut report = SourceReport::from(find(call, &named.source).await?.ok_or_else(missing)?);
    if report.kind != SOURCE_KIND {
        let (service, caller) = call.caller()?;
        let owned = Box::pin(service.read_owned(&caller, &named.source, STEP_HEAD_KEY)).await?;
        let steps = owned.get(STEP_HEAD_KEY).and_then(|head| steps_of_head(head));
        report.first_step = steps.as_ref().map(|steps| steps.start);
        report.open_step = steps.filter(|_| report.kind == STEP_INPUT_KIND).map(|steps| steps.end);
    }
    Ok(report)
}

/// The epoch in the head of an endpoint.
pub(crate) fn epoch_of_head(head: &[u8]) -> Option<u64> {
    head.strip_prefix(&[STEP_HEAD_VERSION])?.first_chunk().copied().map(u64::from_be_bytes)
}

/// The unexpired steps in the head of an endpoint, which follow its version and its epoch.
fn steps_of_head(head: &[u8]) -> Option<Range<u64>> {
    let mut rest = head.strip_prefix(&[STEP_HEAD_VERSION])?.get(size_of::<u64>()..)?;
    let first = varint::take(&mut rest)?;
    Some(first..first.checked_add(varint::take(&mut rest)?)?)
}

async fn delete_source(call: &ApiCall, named: NamedSource) -> ApiResult<NoFields> {
    // Refuses the id of a pipeline.
    find(call, &named.source).await?;
    let (service, caller) = call.caller()?;
    Box::pin(service.delete_owned(&caller, &named.source)).await?;
    Ok(NoFields {})
}

async fn owners_after(call: &ApiCall, after: String) -> ApiResult<Vec<OwnerSummary>> {
    let (service, caller) = call.caller()?;
    let query = OwnerQuery { after, key: SOURCE_KEY.to_owned(), ..OwnerQuery::default() };
    Ok(Box::pin(service.list_owners(&caller, &query)).await?)
}

/// The owner of this name, if the user may describe it. The engine of a pipeline is an error.
async fn find(call: &ApiCall, name: &str) -> ApiResult<Option<OwnerSummary>> {
    let mut after = name.to_owned();
    after.pop();
    loop {
        let mut page = owners_after(call, after).await?;
        let Some(last) = page.last() else { return Ok(None) };
        if last.id.as_str() < name {
            after = last.id.clone();
            continue;
        }
        page.retain(|owner| owner.id == name);
        if page.iter().any(|owner| *owner.kind == *PIPELINE_KIND) {
            let message = "this id belongs to a pipeline; use `ottla pipeline`";
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        }
        return Ok(page.pop());
    }
}

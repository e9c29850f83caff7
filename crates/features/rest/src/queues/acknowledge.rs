//! The verdicts of a worker. Each has its own result.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use futures_util::{StreamExt as _, stream};
use ottla_groups::GroupError;
use ottla_http_server::{HttpError, HttpRequest, HttpResponse, HttpResult};
use ottla_service::records::AcknowledgeType;
use ottla_service::{Caller, Service, ServiceError, ServiceErrorKind as Kind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::receipt::QueueReceipt;
use crate::RestState;
use crate::errors::{LOCK_LOST, UNPROCESSABLE, failure, of_service};
use crate::json_text::BoundedList;
use crate::limits::{ACKNOWLEDGEMENTS_AT_ONCE, ACKNOWLEDGEMENTS_MAX, REQUEST_BYTES_MAX};

/// Verdicts on locked records.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QueueVerdicts {
    acknowledgements: BoundedList<QueueVerdict, ACKNOWLEDGEMENTS_MAX>,
}

/// The verdict on one record.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct QueueVerdict {
    /// From the fetch.
    receipt: String,
    /// accept by default.
    #[serde(rename = "type", default)]
    kind: QueueVerdictKind,
}

/// The fate of a record.
#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum QueueVerdictKind {
    /// It is processed.
    #[default]
    Accept,
    /// It is delivered again, up to the group's limit.
    Release,
    /// It is not delivered again. A group with dead letters writes one.
    Reject,
    /// Its lock begins again.
    Renew,
}

/// The result of each verdict, in the order of the request. If none is stored, the status is that of the first error.
#[derive(Serialize, JsonSchema)]
pub struct VerdictResults {
    results: Vec<VerdictResult>,
    /// The first error, if no verdict is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
}

/// Both are null for a durable verdict.
#[derive(Serialize, JsonSchema)]
struct VerdictResult {
    error_code: Option<u32>,
    error: Option<String>,
}

/// A verdict with its place in the request.
#[derive(Clone, Copy)]
struct PlacedVerdict<'a> {
    place: usize,
    receipt: QueueReceipt<'a>,
    kind: AcknowledgeType,
}

/// Stores the verdicts of one caller in one group.
struct VerdictWriter<'a> {
    service: &'a Service,
    caller: &'a Caller,
    group: &'a str,
}

pub async fn acknowledge(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let sent: QueueVerdicts = request.read_json(REQUEST_BYTES_MAX).await?;
    let mut results: Vec<HttpResult<()>> = Vec::new();
    let mut by_receipt = BTreeMap::new();
    for (place, verdict) in sent.acknowledgements.0.iter().enumerate() {
        let kind = match verdict.kind {
            QueueVerdictKind::Accept => AcknowledgeType::Accept,
            QueueVerdictKind::Release => AcknowledgeType::Release,
            QueueVerdictKind::Reject => AcknowledgeType::Reject,
            QueueVerdictKind::Renew => AcknowledgeType::Renew,
        };
        results.push(match QueueReceipt::parse(&verdict.receipt) {
            None => Err(failure(UNPROCESSABLE, "this is no receipt of a fetch")),
            Some(receipt) if by_receipt.contains_key(&receipt) => {
                Err(failure(UNPROCESSABLE, "the request has this receipt twice"))
            }
            Some(receipt) => {
                by_receipt.insert(receipt, PlacedVerdict { place, receipt, kind });
                Ok(())
            }
        });
    }
    let verdicts: Vec<PlacedVerdict<'_>> = by_receipt.into_values().collect();
    let writer = VerdictWriter {
        service: &state.backend.service,
        caller: request.caller(),
        group: request.parameter("group"),
    };
    let of_one_lock = |left: &PlacedVerdict<'_>, right: &PlacedVerdict<'_>| {
        left.receipt.member == right.receipt.member
            && left.receipt.partition == right.receipt.partition
    };
    let mut singles = Vec::new();
    for (run, error) in writer.store_all(verdicts.chunk_by(of_one_lock).collect()).await {
        // The verdicts of a run fail together. A repeated one must not fail the others.
        if run.len() > 1 && matches!(error.kind, Kind::InvalidRecordState | Kind::InvalidRequest) {
            singles.extend(run.chunks(1));
            continue;
        }
        run.iter().for_each(|verdict| results[verdict.place] = Err(of_verdict(error.clone())));
    }
    for (run, error) in writer.store_all(singles).await {
        run.iter().for_each(|verdict| results[verdict.place] = Err(of_verdict(error.clone())));
    }
    Ok(respond(&request, results))
}

impl<'a> VerdictWriter<'a> {
    /// Stores runs of verdicts, each of one fetch and one partition. Returns those that have failed.
    async fn store_all(
        &self,
        runs: Vec<&'a [PlacedVerdict<'a>]>,
    ) -> Vec<(&'a [PlacedVerdict<'a>], ServiceError)> {
        let storing: Vec<_> = runs.iter().map(|run| Box::pin(self.store(run))).collect();
        let results: Vec<_> =
            stream::iter(storing).buffered(ACKNOWLEDGEMENTS_AT_ONCE).collect().await;
        runs.into_iter()
            .zip(results)
            .filter_map(|(run, result)| Some((run, result.err()?)))
            .collect()
    }

    async fn store(&self, run: &[PlacedVerdict<'_>]) -> Result<(), ServiceError> {
        let Some(first) = run.first() else { return Ok(()) };
        let QueueReceipt { member, partition, .. } = first.receipt;
        let verdicts = run
            .iter()
            .map(|verdict| (verdict.receipt.offset..verdict.receipt.offset.plus(1), verdict.kind));
        let verdicts = verdicts.collect();
        self.service
            .acknowledge_records(self.caller, self.group.into(), member, partition, verdicts)
            .await
    }
}

fn of_verdict(error: ServiceError) -> HttpError {
    match error.kind {
        Kind::InvalidRecordState => {
            failure(LOCK_LOST, format!("the verdict is not stored: {error}"))
        }
        Kind::Group(GroupError::GroupNotFound) | Kind::UnknownTopic | Kind::UnknownTopicId => {
            failure(LOCK_LOST, "the verdict is not stored: this group has not delivered the record")
        }
        _ => of_service(error),
    }
}

fn respond(request: &HttpRequest, results: Vec<HttpResult<()>>) -> HttpResponse {
    let has_failed = results.iter().all(Result::is_err);
    let failure = results.first().filter(|_| has_failed).and_then(|first| first.clone().err());
    let status = failure.as_ref().map_or(StatusCode::OK, |error| error.status);
    let shown = |result: HttpResult<()>| {
        let (error_code, error) = result.err().map(|error| (error.code, error.message)).unzip();
        VerdictResult { error_code, error }
    };
    let (error_code, message) = failure.map(|error| (error.code, error.message)).unzip();
    let results = results.into_iter().map(shown).collect();
    request.json_with(status, &VerdictResults { results, error_code, message })
}

//! The answers to requests that have passed the gate.

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ottla_control_api::quorum::{QuorumReply, QuorumRequest};
use ottla_model::BrokerId;
use ottla_monitor::health::{HealthReport, NodeQuestion, unready_reason};
use ottla_monitor::{BrokerOrder, ClusterReporter};
use ottla_telemetry::metrics::ClusterMetrics;
use serde::Serialize;

use super::connections::AdminClient;
use super::user::AdminUser;
use super::{HttpRefusal, Phase, Shared};

const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The beginning of the only samples of `/metrics` with names: client ids, and attributes such as topics (KIP-714).
const NAMED_SAMPLES: &str = "ottla_client_metric{";

pub(super) async fn readyz(State(shared): State<Shared>) -> (StatusCode, String) {
    let phase = *shared.phase.borrow();
    let reason = match phase {
        Phase::Starting => Some("starting"),
        Phase::Ready => unready_reason(&shared.metrics.faults),
        Phase::Draining => Some("draining"),
    };
    match reason {
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
        None => (StatusCode::OK, "ready\n".to_owned()),
    }
}

pub(super) async fn reporter(
    Shared { sources, .. }: &Shared,
) -> Result<&ClusterReporter, HttpRefusal> {
    if let Some(reporter) = sources.reporter.get() {
        return Ok(reporter);
    }
    let silent = match sources.roll.get() {
        Some(roll) => roll.silent().await,
        None => None,
    };
    let silent = silent.map(|silent| format!(", and {silent}")).unwrap_or_default();
    Err((
        StatusCode::SERVICE_UNAVAILABLE,
        format!("this node is starting{silent}; retry shortly\n"),
    ))
}

pub(super) async fn cluster(State(shared): State<Shared>) -> Result<Response, HttpRefusal> {
    let report = reporter(&shared).await?.report().await;
    json(&report.map_err(|reason| (StatusCode::SERVICE_UNAVAILABLE, reason + "\n"))?)
}

/// Succeeds in an unhealthy cluster too: this is no probe of one node.
pub(super) async fn health(
    State(shared): State<Shared>,
    Extension(client): Extension<AdminClient>,
    Extension(user): Extension<AdminUser>,
) -> Result<Response, HttpRefusal> {
    let question = NodeQuestion { probes_store: true, ..NodeQuestion::default() };
    let facts = reporter(&shared).await?.facts(question).await;
    let mut report = HealthReport::of(&facts);
    shared.gate.redact(&user, &client, &mut report.warnings);
    json(&report)
}

pub(super) async fn usage(State(shared): State<Shared>) -> Result<Response, HttpRefusal> {
    let usage = reporter(&shared).await?.usage().await;
    json(&usage.map_err(|reason| (StatusCode::SERVICE_UNAVAILABLE, reason + "\n"))?)
}

pub(super) async fn absent(State(shared): State<Shared>) -> Result<Response, HttpRefusal> {
    let nodes = reporter(&shared).await?.absent().await;
    json(&nodes.map_err(|reason| (StatusCode::SERVICE_UNAVAILABLE, reason + "\n"))?)
}

fn json(value: &impl Serialize) -> Result<Response, HttpRefusal> {
    let body = serde_json::to_string(value)
        .map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
}

fn unknown_action(action: &str, expected: &str) -> HttpRefusal {
    (StatusCode::NOT_FOUND, format!("unknown action {action}; expected {expected}\n"))
}

pub(super) async fn node(
    State(shared): State<Shared>,
    Path((order, node)): Path<(String, i32)>,
) -> Result<&'static str, HttpRefusal> {
    let order = match order.as_str() {
        "drain" => BrokerOrder::Drain,
        "undrain" => BrokerOrder::Undrain,
        "forget" => BrokerOrder::Forget,
        _ => return Err(unknown_action(&order, "drain, undrain or forget")),
    };
    match reporter(&shared).await?.order_broker(BrokerId(node), order).await {
        Ok(true) => Ok("done\n"),
        Ok(false) => Err((
            StatusCode::NOT_FOUND,
            format!("broker {node} is not registered; see `ottla cluster nodes`\n"),
        )),
        Err(reason) => Err((StatusCode::SERVICE_UNAVAILABLE, reason + "\n")),
    }
}

pub(super) async fn quorum(
    State(shared): State<Shared>,
    Path((order, raft_id)): Path<(String, u64)>,
) -> Result<&'static str, HttpRefusal> {
    let request = match order.as_str() {
        "promote" => QuorumRequest::Promote(raft_id),
        "remove" => QuorumRequest::Remove(raft_id),
        "transfer-leader" => QuorumRequest::TransferLeadership(raft_id),
        _ => return Err(unknown_action(&order, "promote, remove or transfer-leader")),
    };
    let reporter = reporter(&shared).await?;
    match reporter.ask_leader(request).await {
        Ok(QuorumReply::Done) => Ok("done\n"),
        Ok(QuorumReply::Refused(reason)) => {
            Err((refusal_status(reporter, raft_id).await, reason + "\n"))
        }
        Ok(_) => {
            let reason = "the leader's reply does not fit the request; see `ottla quorum status`\n";
            Err((StatusCode::INTERNAL_SERVER_ERROR, reason.to_owned()))
        }
        Err(reason) => Err((StatusCode::SERVICE_UNAVAILABLE, reason + "\n")),
    }
}

/// The status of a refused order about a controller: there may be no such member.
async fn refusal_status(reporter: &ClusterReporter, raft_id: u64) -> StatusCode {
    match reporter.control.quorum().await {
        Ok(status) if status.members.iter().all(|member| member.raft_id != raft_id) => {
            StatusCode::NOT_FOUND
        }
        _ => StatusCode::CONFLICT,
    }
}

pub(super) async fn metrics(
    State(shared): State<Shared>,
    Extension(client): Extension<AdminClient>,
    headers: HeaderMap,
) -> impl IntoResponse {
    let shows_names = shared.gate.shows_names(&client, &headers).await;
    let mut text = shared.metrics.render();
    if !shows_names {
        text = text.split_inclusive('\n').filter(|line| !line.starts_with(NAMED_SAMPLES)).collect();
    }
    ([(header::CONTENT_TYPE, METRICS_TYPE)], text)
}

/// Empty on all nodes but the leader, so that a scraper of all nodes gets each series once.
pub(super) async fn cluster_metrics(State(shared): State<Shared>) -> impl IntoResponse {
    let text = match shared.sources.observer.get() {
        Some(observer) => observer.series(ClusterMetrics::render).await,
        None => None,
    };
    ([(header::CONTENT_TYPE, METRICS_TYPE)], text.unwrap_or_default())
}

//! Operations on the cluster and its nodes. They need no broker, and those on nodes need no leader.

use axum::http::StatusCode;
use futures_util::future::join_all;
use ottla_monitor::activity::ConnectedClient;
use ottla_monitor::client_failure::ClientFailure;
use ottla_monitor::health::{Diagnosis, NodeAnswer, NodeQuestion, ProcessReport};
use ottla_monitor::inspection::{NodeDiagnostics, NodeRequest, ObservedPart};
use ottla_monitor::observer::{HistoryPoint, StorageFigures};
use ottla_telemetry::limits::FILTER_TIME_MAX;
use ottla_telemetry::logs::check_override;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::list::{ApiList, ListQuery};
use super::operation::{NoFields, integer};
use super::{ApiCall, ApiError, ApiResult};

/// The depth of a diagnosis.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FindingsQuery {
    /// Whether every node probes its object store first, which costs it four requests, and its advertised addresses.
    pub probe: bool,
}

/// The nodes of a cluster. Without a leader, only the controllers and the node that was asked.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeList {
    /// The cluster's id.
    pub cluster: String,
    /// The Raft term of the leader, if one answers.
    pub term: Option<u64>,
    /// By node id.
    pub items: Vec<NodeSummary>,
}

/// One node.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeSummary {
    /// Its id, if it is known.
    pub node: Option<i32>,
    /// Its address for other nodes.
    pub address: String,
    /// Its zone; empty if it has none, or that is unknown.
    pub zone: String,
    /// `leader`, `voter` or `learner` for a member of the quorum, and `unknown` without a leader.
    pub quorum_role: Option<String>,
    /// The entries of the log that such a member lacks, if it answers the leader.
    pub missing_entries: Option<u64>,
    /// `serving` or `draining`, for a broker.
    pub broker_state: Option<String>,
    /// A broker's addresses for clients.
    #[serde(default)]
    pub endpoints: Vec<String>,
    /// Its own report.
    pub process: Option<Box<ProcessReport>>,
    /// The reason why there is no such report.
    pub error: Option<String>,
}

/// Clients of all brokers.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClientList {
    /// The clients of this page.
    pub items: Vec<ConnectedClient>,
    /// The number of clients on all pages.
    pub total: usize,
    /// The errors and throttles that clients keep getting, also clients that cannot connect. `skip` does not apply.
    #[serde(default)]
    pub failures: Vec<ClientFailure>,
    /// A line for each node that has not answered.
    pub errors: Vec<String>,
}

/// One node.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DiagnosticsQuery {
    /// A node's address, from `/v1/nodes`.
    pub address: String,
}

/// An override of the log filter.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LogFilterChange {
    /// Levels and `module=level`, comma-separated, on top of `log.filter`. Empty: the override ends.
    pub filter: String,
    /// Its life.
    #[schemars(range(min = 1, max = 86_400))]
    #[serde(deserialize_with = "integer")]
    pub seconds: u64,
    /// The node that gets it. Not set: all nodes.
    pub node: Option<i32>,
}

/// The nodes that have a new log filter.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LogFilterOutcome {
    /// Their ids.
    pub nodes: Vec<i32>,
    /// A line for each node that has not answered.
    pub errors: Vec<String>,
}

pub(super) async fn get_findings(call: &ApiCall, query: FindingsQuery) -> ApiResult<Diagnosis> {
    let question = NodeQuestion {
        probes_store: query.probe,
        probes_addresses: query.probe,
        ..NodeQuestion::default()
    };
    let mut diagnosis = Diagnosis::of(&call.reporter().await?.facts(question).await);
    call.shared.gate.redact(&call.user, &call.client, &mut diagnosis.findings);
    Ok(diagnosis)
}

pub(super) async fn list_nodes(call: &ApiCall, _: NoFields) -> ApiResult<NodeList> {
    let reporter = call.reporter().await?;
    let facts = reporter.facts(NodeQuestion::default()).await;
    let (cluster, mut items) = (facts.leader.ok().map(|leader| leader.cluster), Vec::new());
    for (address, answer) in facts.answers {
        let member =
            cluster.iter().flat_map(|all| &all.controllers).find(|one| one.address == address);
        let broker = cluster.iter().flat_map(|all| &all.brokers).find(|one| one.address == address);
        // A retired address, or a second one of a node.
        if cluster.is_some() && member.is_none() && broker.is_none() {
            continue;
        }
        let (node, process, silence) = match answer {
            NodeAnswer::Report(report) => (Some(report.node), report.process, None),
            NodeAnswer::EarlierRelease => (None, None, None),
            NodeAnswer::Silent(reason) => (None, None, Some(reason)),
        };
        let is_listed = cluster.is_none() && facts.known_controllers.contains(&address);
        items.push(NodeSummary {
            node: broker.map(|one| one.node).or(member.and_then(|one| one.node)).or(node),
            zone: broker
                .map(|one| &one.zone)
                .or(process.as_ref().map(|one| &one.zone))
                .cloned()
                .unwrap_or_default(),
            quorum_role: member
                .map(|one| &*one.role)
                .or(is_listed.then_some("unknown"))
                .map(str::to_owned),
            missing_entries: member.and_then(|one| one.missing_entries),
            broker_state: broker
                .filter(|one| !one.endpoints.is_empty())
                .map(|one| one.state.clone()),
            endpoints: broker.map(|one| one.endpoints.clone()).unwrap_or_default(),
            error: silence
                .or_else(|| process.is_none().then(|| "it runs an earlier release".to_owned())),
            process,
            address,
        });
    }
    items.sort_by_key(|one| one.node);
    Ok(NodeList { cluster: reporter.cluster.to_string(), term: cluster.map(|all| all.term), items })
}

pub(super) async fn get_history(call: &ApiCall, _: NoFields) -> ApiResult<ApiList<HistoryPoint>> {
    let items: Vec<_> = call.reporter().await?.observed(ObservedPart::History).await?;
    Ok(ApiList { total: items.len(), items })
}

pub(super) async fn get_storage(call: &ApiCall, _: NoFields) -> ApiResult<StorageFigures> {
    Ok(call.reporter().await?.observed(ObservedPart::Storage).await?)
}

pub(super) async fn list_clients(call: &ApiCall, query: ListQuery) -> ApiResult<ClientList> {
    let _turn = call.shared.turns.lists.acquire(call.key()).await;
    let (lists, errors) = ask_all::<Vec<ConnectedClient>>(call, &NodeRequest::Clients).await?;
    let mut all: Vec<ConnectedClient> = lists.into_iter().flatten().collect();
    all.sort_by(|one, other| other.bytes_per_second().total_cmp(&one.bytes_per_second()));
    let failures = client_failures(call, &query).await?;
    let ApiList { items, total } =
        query.page(all, |one| [&one.client_id, &one.user, &one.host, &one.library, &one.zone]);
    Ok(ClientList { items, total, failures, errors })
}

async fn client_failures(call: &ApiCall, query: &ListQuery) -> ApiResult<Vec<ClientFailure>> {
    // A node of an earlier release refuses, and the list of clients names each node that is silent.
    let (lists, _) = ask_all::<Vec<ClientFailure>>(call, &NodeRequest::ClientFailures).await?;
    let all: Vec<ClientFailure> = lists.into_iter().flatten().collect();
    let first_page = ListQuery { search: query.search.clone(), skip: 0, limit: query.limit };
    let found = first_page
        .page(all, |one| [&one.client_id, &one.user, &one.host, &one.resource, &one.error]);
    Ok(found.items)
}

pub(super) async fn get_diagnostics(
    call: &ApiCall,
    query: DiagnosticsQuery,
) -> ApiResult<NodeDiagnostics> {
    let reporter = call.reporter().await?;
    // A request cannot make this node connect anywhere else.
    let Some(node) = reporter.nodes().await.0.remove(&query.address) else {
        return Err(ApiError::new(
            StatusCode::NOT_FOUND,
            "no node has this address; see /v1/nodes",
        ));
    };
    Ok(reporter.inspect((&query.address, node), &NodeRequest::Diagnostics).await?)
}

pub(super) async fn set_log_filter(
    call: &ApiCall,
    change: LogFilterChange,
) -> ApiResult<LogFilterOutcome> {
    let LogFilterChange { filter, seconds, node } = change;
    check_override(&filter).map_err(|error| ApiError::invalid(error.to_string()))?;
    if !(1..=FILTER_TIME_MAX.as_secs()).contains(&seconds) {
        return Err(ApiError::invalid(
            "a log filter lasts from a second to a day; log.filter sets one for good",
        ));
    }
    let (replies, mut errors) =
        ask_all::<Option<i32>>(call, &NodeRequest::LogFilter { node, filter, seconds }).await?;
    let mut nodes: Vec<i32> = replies.into_iter().flatten().collect();
    nodes.sort_unstable();
    match node {
        Some(node) if nodes.is_empty() && errors.is_empty() => {
            return Err(ApiError::new(
                StatusCode::NOT_FOUND,
                format!("no node has the id {node}; see `ottla cluster status`"),
            ));
        }
        Some(_) if !nodes.is_empty() => errors.clear(),
        _ => {}
    }
    Ok(LogFilterOutcome { nodes, errors })
}

/// The replies of all nodes, and a line for each that has none.
async fn ask_all<T: DeserializeOwned>(
    call: &ApiCall,
    request: &NodeRequest,
) -> ApiResult<(Vec<T>, Vec<String>)> {
    let reporter = call.reporter().await?;
    let ((nodes, is_whole), mut replies) = (reporter.nodes().await, Vec::new());
    let mut errors = Vec::from_iter(
        (!is_whole).then(|| "no leader lists the brokers; ask each of them".to_owned()),
    );
    let asked =
        join_all(nodes.iter().map(|(address, node)| reporter.inspect((address, *node), request)))
            .await;
    for (address, reply) in nodes.keys().zip(asked) {
        match reply {
            Ok(reply) => replies.push(reply),
            Err(reason) => errors.push(format!("no answer from {address}: {reason}")),
        }
    }
    Ok((replies, errors))
}

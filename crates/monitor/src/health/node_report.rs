//! A node's report about itself, and its way between nodes.
//!
//! Question and report are JSON. A reader ignores unknown keys, and a fault carries its own words,
//! so a node reports the faults of a later release too.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_model::{BrokerId, HostPort};
use ottla_rpc::{HealthService, Method, Peers, RpcError};
use ottla_telemetry::ActiveFault;
use serde::{Deserialize, Serialize};

use super::facts::NodeAnswer;
use super::finding::Finding;
use super::remedies::remedy;
use crate::activity::NodeActivity;
use crate::inspection::{InspectionReply, NodeRequest, is_of_earlier_release};
use crate::limits::NODE_REPORT_TIME_MAX;

/// A request for a [`NodeReport`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeQuestion {
    /// The node probes its object store first.
    pub probes_store: bool,
    /// The node connects to its advertised addresses first.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub probes_addresses: bool,
    /// The report has the node's usage.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub with_usage: bool,
    /// The report has the node's activity since the previous such question. Only the observer asks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub takes_activity: bool,
}

/// A node's own view of its health.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeReport {
    /// Its node id.
    pub node: i32,
    /// Its roles, by their names in `node.roles`.
    pub roles: Vec<String>,
    /// Its lasting faults.
    pub faults: Vec<FaultReport>,
    /// Its risks that are no fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Finding>,
    /// The settings of its roles that must be equal on all nodes, by name.
    pub settings: BTreeMap<String, String>,
    /// The settings of its authorization, by name. They differ while a rolling restart secures a cluster.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub authorization: BTreeMap<String, String>,
    /// The samples of its usage, if they were asked for and its release has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<String>,
    /// `None` from an earlier release.
    pub process: Option<Box<ProcessReport>>,
    /// Its activity, if it was asked for and its release has it.
    pub activity: Option<Box<NodeActivity>>,
}

/// The process of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProcessReport {
    /// Version and commit.
    pub version: String,
    /// The setting `node.zone`.
    pub zone: String,
    /// Open connections of Kafka clients.
    pub connections: i64,
    /// The log filter in force.
    pub log_filter: Option<String>,
    /// The time until the configured filter returns.
    pub log_filter_seconds: Option<u64>,
}

impl NodeReport {
    /// Whether the node has the role of this name.
    pub fn has_role(&self, role: &str) -> bool {
        self.roles.iter().any(|own| own == role)
    }
}

/// A lasting fault of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultReport {
    /// The id of its kind.
    pub id: String,
    /// Summary and detail.
    pub message: String,
    /// The operator's next step.
    pub remedy: String,
    /// The time since it began.
    pub seconds: u64,
}

impl From<&ActiveFault> for FaultReport {
    fn from(ActiveFault { kind, detail, lasted }: &ActiveFault) -> Self {
        Self {
            id: kind.id().to_owned(),
            message: format!("{}: {detail}", kind.summary()),
            remedy: remedy(*kind).to_owned(),
            seconds: lasted.as_secs(),
        }
    }
}

/// Makes the reports of this node.
pub trait NodeReporter: Send + Sync + 'static {
    /// Answers well within [`NODE_REPORT_TIME_MAX`], whatever the state of the store.
    fn report(&self, question: NodeQuestion) -> BoxFuture<'_, NodeReport>;

    /// Answers an operator's request, within the same time.
    fn inspect(&self, request: NodeRequest) -> BoxFuture<'_, InspectionReply>;
}

/// Offers the reports of this node to other nodes.
pub struct NodeReportService(pub Arc<dyn NodeReporter>);

#[async_trait]
impl HealthService for NodeReportService {
    async fn report(&self, request: Bytes) -> Result<Bytes, RpcError> {
        let refused = |error: serde_json::Error| RpcError::Refused(error.to_string());
        let report = self.0.report(serde_json::from_slice(&request).map_err(refused)?).await;
        serde_json::to_vec(&report).map(Bytes::from).map_err(refused)
    }

    async fn inspect(&self, request: Bytes) -> Result<Bytes, RpcError> {
        let request =
            serde_json::from_slice(&request).map_err(|error| RpcError::Refused(error.to_string()));
        self.0.inspect(request?).await.map_err(RpcError::Refused)
    }
}

/// Asks the node at an address for its report, for at most [`NODE_REPORT_TIME_MAX`]. With a
/// node id, a name that leads to another node is resolved again.
pub async fn ask_node(
    peers: &Peers,
    (node, address): (Option<BrokerId>, &HostPort),
    question: NodeQuestion,
) -> NodeAnswer {
    let peers = node.map_or_else(|| peers.clone(), |node| peers.expecting(node));
    let request = serde_json::to_vec(&question).expect("a struct of flags is valid JSON");
    answer_of(peers.call(address, Method::Report, request.into(), NODE_REPORT_TIME_MAX).await)
}

fn answer_of(reply: Result<Bytes, RpcError>) -> NodeAnswer {
    match reply.map(|reply| serde_json::from_slice(&reply)) {
        Ok(Ok(report)) => NodeAnswer::Report(report),
        Ok(Err(error)) => NodeAnswer::Silent(format!("its report is damaged: {error}")),
        Err(error) if is_of_earlier_release(&error) => NodeAnswer::EarlierRelease,
        Err(error) => NodeAnswer::Silent(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_of_earlier_and_later_releases_are_understood() {
        let refused = |reason: &str| answer_of(Err(RpcError::Refused(reason.to_owned())));
        let earlier = refused("a:1: unknown method /ottla.v1.Health/Report");
        assert_eq!(earlier, NodeAnswer::EarlierRelease);
        assert!(matches!(refused("a:1: node 1 belongs to cluster x"), NodeAnswer::Silent(_)));
        let later = br#"{"node":7,"roles":[],"faults":[],"settings":{},"more":1}"#;
        let report = NodeReport { node: 7, ..NodeReport::default() };
        assert_eq!(answer_of(Ok(Bytes::from_static(later))), NodeAnswer::Report(report));
        assert!(matches!(answer_of(Ok(Bytes::from_static(b"\xff{"))), NodeAnswer::Silent(_)));
    }
}

//! Requests that a node relays for an operator: to one node, to all, or to the leader's observer.
//!
//! Requests and replies are JSON, and each request names the type of its reply. The relaying node has checked the
//! operator's rights.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_env::compiled_once;
use ottla_model::{BrokerId, HostPort};
use ottla_rpc::{Method, RpcError};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::limits::{NODE_LIST_TIME_MAX, NODE_REPORT_TIME_MAX};
use crate::{ClusterReport, ClusterReporter};

/// A request to one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeRequest {
    /// A list of [`ConnectedClient`](crate::activity::ConnectedClient).
    Clients,
    /// A list of [`ClientFailure`](crate::client_failure::ClientFailure). An earlier release refuses it.
    ClientFailures,
    /// [`NodeDiagnostics`].
    Diagnostics,
    /// Its series for `__ottla_metrics`, on the leader with those of topics and groups. An earlier release refuses it.
    Metrics,
    /// Overrides the log filter. The reply has the node's id, or none if another node is meant.
    LogFilter {
        /// `None`: every node.
        node: Option<i32>,
        /// Empty: the configured one.
        filter: String,
        /// The life of the override.
        seconds: u64,
    },
    /// A part of the last observation. Only the leader answers.
    Observed(ObservedPart),
}

/// A part of an observation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObservedPart {
    /// A list of [`Finding`](crate::health::Finding).
    Findings,
    /// A list of [`HistoryPoint`](crate::observer::HistoryPoint).
    History,
    /// [`StorageFigures`](crate::observer::StorageFigures).
    Storage,
    /// A page of [`TopicFigures`](crate::observer::TopicFigures), from a name on.
    Topics(String),
    /// Those of one topic, or none.
    Topic(String),
    /// A page of [`GroupFigures`](crate::observer::GroupFigures), from an id on.
    Groups(String),
    /// The [`GroupPast`](crate::observer::GroupPast) of one group.
    Group(String),
    /// A page of [`GuardedJob`](crate::observer::GuardedJob), from a key on. An earlier release refuses it.
    Jobs(String),
    /// Nothing, after a new observation. An earlier release refuses it.
    Renewal,
    /// A page of [`NamespaceFigures`](crate::observer::NamespaceFigures), from a name on.
    Namespaces(String),
    /// Those of one namespace, or none.
    Namespace {
        /// Its name.
        name: String,
        /// Its id as a decimal number. The last observation may be that of an earlier namespace of this name.
        id: String,
    },
}

/// JSON, or the reason for a refusal.
pub type InspectionReply = Result<Bytes, String>;

/// Some items, and the key from which the next page begins.
pub(crate) type ObservedPage<T> = (Vec<T>, Option<String>);

/// A node's part of a debug bundle. It has no secret and no record.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeDiagnostics {
    /// Its settings in force, as TOML.
    pub settings: String,
    /// Its metrics, in Prometheus' text format.
    pub metrics: String,
    /// Its latest log lines at `info` and above, without the audit log.
    pub log: String,
}

/// Encodes a reply.
pub fn reply(value: &impl Serialize) -> InspectionReply {
    serde_json::to_vec(value).map(Bytes::from).map_err(|error| error.to_string())
}

/// Whether an error has the wording of the releases that lack a method.
pub(crate) fn is_of_earlier_release(error: &RpcError) -> bool {
    matches!(error, RpcError::Refused(reason) if reason.contains("unknown method"))
}

impl ClusterReporter {
    /// The RPC addresses of all nodes with the ids that are certain, and whether a leader has listed them. Otherwise
    /// they are this node and the controllers.
    #[compiled_once]
    pub async fn nodes(&self) -> (BTreeMap<String, Option<i32>>, bool) {
        let Ok(Ok(leader)) = timeout(NODE_LIST_TIME_MAX, self.leader_facts()).await else {
            return (self.addresses(None), false);
        };
        let (mut nodes, members) =
            (self.addresses(Some(&leader.cluster)), &leader.cluster.controllers);
        nodes.retain(|at, node| node.is_some() || members.iter().any(|one| one.address == *at));
        (nodes, true)
    }

    /// Sends a request to one of [`nodes`](Self::nodes).
    pub async fn inspect<T: DeserializeOwned>(
        &self,
        node: (&str, Option<i32>),
        request: &NodeRequest,
    ) -> Result<T, String> {
        let reply = self.call(node, request).await?;
        serde_json::from_slice(&reply).map_err(|error| format!("its reply is damaged: {error}"))
    }

    async fn call(
        &self,
        (address, node): (&str, Option<i32>),
        request: &NodeRequest,
    ) -> InspectionReply {
        let address: HostPort = address.parse().map_err(|_| "its address is invalid")?;
        if address == self.own.0 {
            return self.own.1.inspect(request.clone()).await;
        }
        let peers = &self.roll.peers;
        let peers = node.map_or_else(|| peers.clone(), |node| peers.expecting(BrokerId(node)));
        let called = peers.call(&address, Method::Inspect, reply(request)?, NODE_REPORT_TIME_MAX);
        Box::pin(called).await.map_err(|error| match is_of_earlier_release(&error) {
            true => format!("the node at {address} runs an earlier release"),
            false => error.to_string(),
        })
    }

    /// Asks the observer.
    pub async fn observed<T: DeserializeOwned>(&self, part: ObservedPart) -> Result<T, String> {
        self.observed_in(&self.report().await?, part).await
    }

    /// Asks the observer for all pages of a list.
    pub async fn observed_list<T: DeserializeOwned>(
        &self,
        part: fn(String) -> ObservedPart,
    ) -> Result<Vec<T>, String> {
        let (cluster, mut all, mut next) = (self.report().await?, Vec::new(), Some(String::new()));
        while let Some(from) = next {
            let page: ObservedPage<T> = self.observed_in(&cluster, part(from.clone())).await?;
            all.extend(page.0);
            next = page.1.filter(|next| *next > from);
        }
        Ok(all)
    }

    pub(crate) async fn observed_in<T: DeserializeOwned>(
        &self,
        cluster: &ClusterReport,
        part: ObservedPart,
    ) -> Result<T, String> {
        let leader = cluster.controllers.iter().find(|one| one.role == "leader");
        let leader = leader.ok_or("the leader is changing")?;
        self.inspect((&leader.address, leader.node), &NodeRequest::Observed(part)).await
    }
}

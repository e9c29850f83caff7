//! The counters of every node that a cloud bills, for `ottla cluster cost`.
//!
//! Each node counts only its own requests, and the admin addresses of the others are unknown. So the asked node
//! collects the counters over RPC, in the nodes' reports about themselves.

use ottla_telemetry::Metrics;
use serde::{Deserialize, Serialize};

use super::NodeQuestion;
use super::facts::{ClusterFacts, NodeAnswer};
use crate::ClusterReporter;
use crate::inspection::ObservedPart;
use crate::observer::NamespaceFigures;

/// The metrics of a node's usage, by the beginning of their names.
const USAGE_METRICS: [&str; 13] = [
    "process_start_time_seconds",
    "ottla_node_info",
    "ottla_objectstore_requests_total",
    "ottla_objectstore_bytes_total",
    "ottla_objectstore_class_requests_total",
    "ottla_objectstore_retrieved_bytes_total",
    "ottla_objectstore_surcharge_dollars",
    "ottla_kafka_sent_bytes_total",
    "ottla_kafka_received_bytes_total",
    "ottla_produce_route_bytes_total",
    "ottla_inline_staged_bytes_total",
    "ottla_journal_pulled_bytes_total",
    "ottla_journal_unstaged_bytes_total",
];

/// The usage of all nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClusterUsage {
    /// Each controller, broker and compactor once, and the brokers that have vanished.
    pub nodes: Vec<NodeUsage>,
    /// The traffic of namespaces and tags; empty unless the leader has observed it.
    #[serde(default)]
    pub namespaces: Vec<NamespaceFigures>,
}

/// The usage of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeUsage {
    /// Its node id, if it is known.
    pub node: Option<i32>,
    /// Its counters, or the reason why there are none.
    pub answer: UsageAnswer,
}

/// A node's answer about its usage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UsageAnswer {
    /// Samples in Prometheus's text format.
    Metrics(String),
    /// Its release has them only on its admin listener.
    EarlierRelease,
    /// No answer, with the reason.
    Silent(String),
}

/// The samples of this node's usage.
pub fn own_usage(metrics: &Metrics) -> String {
    let text = metrics.render();
    let is_usage = |line: &&str| USAGE_METRICS.iter().any(|name| line.starts_with(name));
    text.split_inclusive('\n').filter(is_usage).collect()
}

impl ClusterUsage {
    /// The usage in the nodes' reports. A node that was not asked counts as one of an earlier release.
    ///
    /// # Errors
    /// The reason why no leader has listed the nodes.
    pub fn of(facts: &ClusterFacts) -> Result<Self, String> {
        let leader = facts.leader.as_ref().map_err(String::clone)?;
        let reported = facts.reports().into_iter().map(|(node, report)| NodeUsage {
            node: Some(node),
            answer: report.usage.clone().map_or(UsageAnswer::EarlierRelease, UsageAnswer::Metrics),
        });
        let mut nodes: Vec<NodeUsage> = reported.collect();
        let controllers = leader.cluster.controllers.iter().map(|one| (one.node, &one.address));
        let brokers = leader.cluster.brokers.iter().map(|one| (Some(one.node), &one.address));
        let listed = controllers.chain(brokers).filter_map(|(node, address)| {
            let answer = match facts.answers.get(address) {
                None | Some(NodeAnswer::EarlierRelease) => UsageAnswer::EarlierRelease,
                Some(NodeAnswer::Silent(reason)) => UsageAnswer::Silent(reason.clone()),
                Some(NodeAnswer::Report(_)) if node.is_none() => return None,
                Some(NodeAnswer::Report(other)) => {
                    UsageAnswer::Silent(format!("node {} has its address", other.node))
                }
            };
            Some(NodeUsage { node, answer })
        });
        let vanished = leader.vanished.iter().map(|one| NodeUsage {
            node: Some(one.node),
            answer: UsageAnswer::Silent("its session has expired".to_owned()),
        });
        for usage in listed.chain(vanished) {
            if usage.node.is_none() || nodes.iter().all(|present| present.node != usage.node) {
                nodes.push(usage);
            }
        }
        nodes.sort_by_key(|usage| usage.node);
        Ok(Self { nodes, namespaces: Vec::new() })
    }
}

impl ClusterReporter {
    /// Collects the usage of all nodes, and that of namespaces from the observer.
    ///
    /// # Errors
    /// The reason why no leader has listed the nodes.
    pub async fn usage(&self) -> Result<ClusterUsage, String> {
        let question = NodeQuestion { with_usage: true, ..NodeQuestion::default() };
        let usage = ClusterUsage::of(&self.facts(question).await)?;
        // A leader of an earlier release has none.
        let namespaces = self.observed_list(ObservedPart::Namespaces).await.unwrap_or_default();
        Ok(ClusterUsage { namespaces, ..usage })
    }
}

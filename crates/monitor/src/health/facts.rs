//! The facts about a cluster, and their collection.
//!
//! The leader is asked first, and then all nodes at once. Each step has one bound, so any number of
//! hanging nodes delays the result by `NODE_REPORT_TIME_MAX`.

use std::collections::BTreeMap;

use futures_util::future::{join, join_all, try_join3};
use ottla_control_api::CallError;
use ottla_env::compiled_once;
use ottla_model::{BrokerId, HostPort, JobId};

use super::finding::Finding;
use super::node_report::{NodeQuestion, NodeReport, ask_node};
use crate::cluster_report::{
    BrokerReport, ClusterReport, ClusterReporter, ControllerReport, broker, in_time,
};
use crate::inspection::ObservedPart;

/// The jobs that an operator can pause, by the names of their commands.
const JOBS: [(JobId, &str); 2] = [(JobId::MERGE, "merge"), (JobId::SWEEP, "sweep")];

/// All that is known about a cluster at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterFacts {
    /// The leader's answers, or the reason why there are none.
    pub leader: Result<LeaderFacts, String>,
    /// The RPC addresses of the controllers that the collecting node knows.
    pub known_controllers: Vec<String>,
    /// The answers of the nodes, by RPC address. A node that was not asked has no entry.
    pub answers: BTreeMap<String, NodeAnswer>,
    /// The findings of the leader's observer.
    pub observed: Vec<Finding>,
}

/// The facts that only the leader has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderFacts {
    /// Controllers and registered brokers.
    pub cluster: ClusterReport,
    /// The brokers whose registration ended although they did not leave.
    pub vanished: Vec<BrokerReport>,
    /// The paused jobs, by the names of their commands.
    pub paused_jobs: Vec<&'static str>,
}

impl LeaderFacts {
    /// Leaves out commands such as `ottla sweep run`, which register without a host to hold a lease.
    pub fn new(
        mut cluster: ClusterReport,
        mut vanished: Vec<BrokerReport>,
        paused_jobs: Vec<&'static str>,
    ) -> Self {
        let is_node = |one: &BrokerReport| !one.address.starts_with(':');
        cluster.brokers.retain(is_node);
        vanished.retain(is_node);
        Self { cluster, vanished, paused_jobs }
    }
}

/// A node's answer to a [`NodeQuestion`].
#[derive(Clone, Debug, PartialEq)]
pub enum NodeAnswer {
    /// Its report.
    Report(NodeReport),
    /// It runs a release without reports.
    EarlierRelease,
    /// No answer, with the reason.
    Silent(String),
}

impl From<ClusterReport> for ClusterFacts {
    /// The facts that a node of an earlier release has.
    fn from(cluster: ClusterReport) -> Self {
        let leader = LeaderFacts::new(cluster, Vec::new(), Vec::new());
        Self {
            leader: Ok(leader),
            known_controllers: Vec::new(),
            answers: BTreeMap::new(),
            observed: Vec::new(),
        }
    }
}

impl ClusterFacts {
    /// The reports by node id. A node with two addresses counts once.
    pub fn reports(&self) -> BTreeMap<i32, &NodeReport> {
        let reports = self.answers.values().filter_map(|answer| match answer {
            NodeAnswer::Report(report) => Some((report.node, report)),
            NodeAnswer::EarlierRelease | NodeAnswer::Silent(_) => None,
        });
        reports.collect()
    }
}

impl ClusterReporter {
    /// Collects the facts, with every node's answer to the question.
    #[compiled_once]
    pub async fn facts(&self, question: NodeQuestion) -> ClusterFacts {
        let leader = in_time(self.leader_facts()).await.map_err(|error| error.to_string());
        let cluster = leader.as_ref().ok().map(|leader| &leader.cluster);
        let (answers, observed) =
            join(self.answers(self.addresses(cluster), question), self.observed_findings(cluster))
                .await;
        ClusterFacts { leader, known_controllers: self.known_controllers(), answers, observed }
    }

    /// The facts for the observer. It asks all the time, so it spares the addresses that may have been given away.
    pub(crate) async fn facts_with_activity(&self) -> Result<ClusterFacts, CallError> {
        let leader = in_time(self.leader_facts()).await?;
        let mut nodes = self.addresses(Some(&leader.cluster));
        nodes.retain(|address, node| node.is_some() || *address == self.own.0.to_string());
        let question = NodeQuestion { takes_activity: true, ..NodeQuestion::default() };
        let answers = self.answers(nodes, question).await;
        Ok(ClusterFacts {
            leader: Ok(leader),
            known_controllers: Vec::new(),
            answers,
            observed: Vec::new(),
        })
    }

    fn known_controllers(&self) -> Vec<String> {
        self.roll.controllers.all().iter().map(HostPort::to_string).collect()
    }

    /// The RPC addresses of all nodes, with the ids that are certain.
    pub(crate) fn addresses(
        &self,
        cluster: Option<&ClusterReport>,
    ) -> BTreeMap<String, Option<i32>> {
        let listed = self.known_controllers().into_iter().chain([self.own.0.to_string()]);
        let mut nodes: BTreeMap<String, Option<i32>> = listed.map(|at| (at, None)).collect();
        if let Some(cluster) = cluster {
            // The address of a controller that the leader misses may be another node's by now.
            let id = |one: &ControllerReport| one.missing_entries.and(one.node);
            for one in &cluster.controllers {
                let node = nodes.entry(one.address.clone()).or_default();
                *node = node.or(id(one));
            }
            nodes.extend(cluster.brokers.iter().map(|one| (one.address.clone(), Some(one.node))));
        }
        nodes
    }

    async fn answers(
        &self,
        nodes: BTreeMap<String, Option<i32>>,
        question: NodeQuestion,
    ) -> BTreeMap<String, NodeAnswer> {
        let answers =
            join_all(nodes.iter().map(|(at, node)| self.answer_at(at, *node, question))).await;
        nodes.into_keys().zip(answers).collect()
    }

    async fn observed_findings(&self, cluster: Option<&ClusterReport>) -> Vec<Finding> {
        let Some(cluster) = cluster else { return Vec::new() };
        self.observed_in(cluster, ObservedPart::Findings).await.unwrap_or_else(|reason| {
            let message = format!("consumers, clients and merges were not checked: {reason}");
            vec![Finding::new("not_observed", None, message, "retry, or upgrade the controllers")]
        })
    }

    async fn answer_at(
        &self,
        address: &str,
        node: Option<i32>,
        question: NodeQuestion,
    ) -> NodeAnswer {
        let (own_address, own) = &self.own;
        // A node need not reach the address that it advertises.
        if address == own_address.to_string() {
            return NodeAnswer::Report(own.report(question).await);
        }
        match address.parse() {
            Ok(address) => {
                ask_node(&self.roll.peers, (node.map(BrokerId), &address), question).await
            }
            Err(_) => NodeAnswer::Silent("its address is invalid".to_owned()),
        }
    }

    pub(crate) async fn leader_facts(&self) -> Result<LeaderFacts, CallError> {
        let (cluster, vanished, paused_jobs) =
            try_join3(self.leader_report(), self.vanished(), self.paused_jobs()).await?;
        Ok(LeaderFacts::new(cluster, vanished.iter().map(broker).collect(), paused_jobs))
    }

    async fn paused_jobs(&self) -> Result<Vec<&'static str>, CallError> {
        let mut paused = Vec::new();
        for (job, name) in JOBS {
            if self.control.is_paused(job).await? {
                paused.push(name);
            }
        }
        Ok(paused)
    }
}

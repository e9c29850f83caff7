//! The cluster as its operators see it. Any node makes the report, and `ottla cluster` prints it.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::quorum::{MEMBER_SILENT, QuorumReply, QuorumRequest, ask_leader};
use ottla_control_api::{
    Absence, AbsentBroker, BrokerInfo, CallError, ControlPlane, MemberRole, MemberStatus,
    QuorumStatus,
};
use ottla_env::compiled_once;
use ottla_model::{BrokerId, ClusterId, HostPort};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::controller_roll::ControllerRoll;
use crate::health::NodeReporter;
use crate::limits::LEADER_ANSWER_TIME_MAX;

/// The state of a cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterReport {
    /// The cluster's id.
    pub cluster: String,
    /// The Raft term of the leader.
    pub term: u64,
    /// The members of the control plane.
    pub controllers: Vec<ControllerReport>,
    /// The registered brokers.
    pub brokers: Vec<BrokerReport>,
}

/// A controller, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControllerReport {
    /// Its node id, if it is known.
    pub node: Option<i32>,
    /// Its Raft id, which `ottla quorum` takes. A text: JSON numbers are not that exact.
    pub raft_id: String,
    /// Its address for other nodes.
    pub address: String,
    /// `leader`, `voter` or `learner`.
    pub role: String,
    /// The entries of the log that it lacks. Not set: it does not answer the leader.
    pub missing_entries: Option<u64>,
}

/// A broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerReport {
    /// Its node id.
    pub node: i32,
    /// Its zone.
    pub zone: String,
    /// Its addresses for clients.
    pub endpoints: Vec<String>,
    /// Its address for other nodes.
    pub address: String,
    /// The version of Ottla that it runs.
    pub version: String,
    /// `serving`, or `draining` while it leaves.
    pub state: String,
}

/// An order about a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerOrder {
    /// Its clients use other brokers from now on.
    Drain,
    /// It serves clients again.
    Undrain,
    /// Its session ends. An absent one leaves the lists of replicas, and does not count as vanished.
    Forget,
}

/// Makes reports. It asks the leader, wherever that is.
#[derive(Clone)]
pub struct ClusterReporter {
    /// The cluster.
    pub cluster: ClusterId,
    /// The control plane.
    pub control: Arc<dyn ControlPlane>,
    /// The controllers, and the way to all other nodes.
    pub roll: ControllerRoll,
    /// This node's address for other nodes, and its own reports.
    pub own: (HostPort, Arc<dyn NodeReporter>),
}

impl ClusterReporter {
    /// Makes a report.
    ///
    /// # Errors
    /// When no leader answers, with the reason.
    #[compiled_once]
    pub async fn report(&self) -> Result<ClusterReport, String> {
        self.explained(self.leader_report()).await
    }

    /// Bounds calls to the leader, and names the silent controllers if they fail.
    async fn explained<T>(
        &self,
        calls: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, String> {
        match in_time(calls).await {
            Ok(answer) => Ok(answer),
            Err(error) => Err(self.roll.explain(error.to_string()).await),
        }
    }

    pub(crate) async fn leader_report(&self) -> Result<ClusterReport, CallError> {
        let QuorumStatus { term, last_entry, members, .. } = self.control.quorum().await?;
        let brokers = self.control.registered_brokers().await?;
        Ok(ClusterReport {
            cluster: self.cluster.to_string(),
            term,
            controllers: members.into_iter().map(|one| controller(one, last_entry)).collect(),
            brokers: brokers.iter().map(broker).collect(),
        })
    }

    /// The brokers whose registration ended although they did not leave.
    pub(crate) async fn vanished(&self) -> Result<Vec<BrokerInfo>, CallError> {
        let absent = self.control.absent_brokers().await?.into_iter();
        let vanished = absent.filter(|one| one.reason == Absence::Vanished);
        let info =
            |AbsentBroker { author, profile, .. }| BrokerInfo { author, profile, draining: false };
        Ok(vanished.map(info).collect())
    }

    /// The node ids of the brokers that have stopped or vanished, and are not forgotten.
    #[compiled_once]
    pub async fn absent(&self) -> Result<Vec<i32>, String> {
        let absent = self.explained(self.control.absent_brokers()).await?;
        Ok(absent.iter().map(|one| one.author.broker.0).collect())
    }

    /// Gives an order about a broker; `false` when none is registered with this id.
    ///
    /// # Errors
    /// When no leader answers, with the reason. The order may have been executed then.
    #[compiled_once]
    pub async fn order_broker(&self, node: BrokerId, order: BrokerOrder) -> Result<bool, String> {
        let brokers = self.explained(self.control.registered_brokers()).await?;
        let Some(broker) = brokers.iter().find(|broker| broker.author.broker == node) else {
            return if order == BrokerOrder::Forget { self.forget(node).await } else { Ok(false) };
        };
        let (control, author) = (&self.control, broker.author);
        let done = match order {
            BrokerOrder::Drain => control.drain_broker(author).await,
            BrokerOrder::Undrain => control.undrain_broker(author).await,
            BrokerOrder::Forget => control.fence_broker(author).await,
        };
        done.map(|()| true).map_err(|error| error.to_string())
    }

    /// Forgets an absent broker; `false` when there is none with this id.
    async fn forget(&self, node: BrokerId) -> Result<bool, String> {
        let absent = self.explained(self.control.absent_brokers()).await?;
        let Some(broker) = absent.iter().find(|broker| broker.author.broker == node) else {
            return Ok(false);
        };
        match self.control.forget_broker(broker.author).await {
            Ok(()) => Ok(true),
            // This cluster remembers every id.
            Err(CallError::FeatureLevel { .. }) => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Gives the leader an order about the members of the control plane.
    ///
    /// # Errors
    /// When no leader answers, with the reason. An order may have been executed then.
    #[compiled_once]
    pub async fn ask_leader(&self, request: QuorumRequest) -> Result<QuorumReply, String> {
        match ask_leader(&self.roll.peers, self.roll.controllers.all(), &request).await {
            Ok(reply) => Ok(reply),
            Err(reason) => Err(self.roll.explain(reason).await),
        }
    }
}

/// Applies [`LEADER_ANSWER_TIME_MAX`] to queries.
pub async fn in_time<T>(
    queries: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    timeout(LEADER_ANSWER_TIME_MAX, queries).await.unwrap_or_else(|_| {
        let seconds = LEADER_ANSWER_TIME_MAX.as_secs();
        Err(CallError::Unavailable(format!("no majority confirmed a leader within {seconds} s")))
    })
}

fn controller(member: MemberStatus, last_entry: u64) -> ControllerReport {
    let MemberStatus { raft_id, node, address, role, last_entry: known, silent_ms } = member;
    // The leader remembers what a dead member had.
    let answers = silent_ms.is_some_and(|ms| Duration::from_millis(ms) < MEMBER_SILENT);
    let role = match role {
        MemberRole::Leader => "leader",
        MemberRole::Voter => "voter",
        MemberRole::Learner => "learner",
    };
    ControllerReport {
        node: node.map(|node| node.0),
        raft_id: raft_id.to_string(),
        address: address.to_string(),
        role: role.to_owned(),
        missing_entries: known.filter(|_| answers).map(|known| last_entry.saturating_sub(known)),
    }
}

pub(crate) fn broker(info: &BrokerInfo) -> BrokerReport {
    let profile = &info.profile;
    BrokerReport {
        node: info.author.broker.0,
        zone: profile.az.to_string(),
        endpoints: profile.endpoints.iter().map(|one| one.address.to_string()).collect(),
        address: profile.internal.to_string(),
        version: profile.software.clone(),
        state: if info.draining { "draining" } else { "serving" }.to_owned(),
    }
}

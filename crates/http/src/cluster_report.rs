//! The cluster as its operators see it. Any node makes the report, and `ottla cluster` prints it.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::remote::KnownControllers;
use ottla_control_api::{
    BrokerInfo, CallError, ControlPlane, MemberRole, MemberStatus, Query, QueryResult, QuorumStatus,
};
use ottla_control_plane::limits::MEMBER_SILENT;
use ottla_control_plane::raft::ask_leader;
use ottla_control_plane::raft::messages::quorum::{QuorumReply, QuorumRequest};
use ottla_model::{BrokerId, ClusterId};
use ottla_rpc::Peers;
use serde::{Deserialize, Serialize};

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
    /// Its session ends.
    Forget,
}

/// Makes reports. It asks the leader, wherever that is.
#[derive(Clone)]
pub struct ClusterReporter {
    /// The cluster.
    pub cluster: ClusterId,
    /// The control plane.
    pub control: Arc<dyn ControlPlane>,
    /// The way to the controllers.
    pub peers: Peers,
    /// Their addresses.
    pub controllers: KnownControllers,
}

impl ClusterReporter {
    /// Makes a report.
    ///
    /// # Errors
    /// When no leader answers, with the reason.
    pub async fn report(&self) -> Result<ClusterReport, String> {
        let QuorumStatus { term, last_entry, members, .. } =
            self.control.quorum().await.map_err(|error| error.to_string())?;
        let brokers = self.brokers().await?;
        Ok(ClusterReport {
            cluster: self.cluster.to_string(),
            term,
            controllers: members.into_iter().map(|one| controller(one, last_entry)).collect(),
            brokers: brokers.iter().map(broker).collect(),
        })
    }

    async fn brokers(&self) -> Result<Vec<BrokerInfo>, String> {
        match self.control.query(Query::Brokers).await {
            Ok(QueryResult::Brokers(brokers)) => Ok(brokers),
            Ok(other) => Err(CallError::unexpected(&other).to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Gives an order about a broker; `false` when none is registered with this id.
    ///
    /// # Errors
    /// When no leader answers, with the reason. The order may have been executed then.
    pub async fn order_broker(&self, node: BrokerId, order: BrokerOrder) -> Result<bool, String> {
        let brokers = self.brokers().await?;
        let Some(broker) = brokers.iter().find(|broker| broker.author.broker == node) else {
            return Ok(false);
        };
        let (control, author) = (&self.control, broker.author);
        let done = match order {
            BrokerOrder::Drain => control.drain_broker(author).await,
            BrokerOrder::Undrain => control.undrain_broker(author).await,
            BrokerOrder::Forget => control.fence_broker(author).await,
        };
        done.map(|()| true).map_err(|error| error.to_string())
    }

    /// Gives the leader an order about the members of the control plane.
    ///
    /// # Errors
    /// When no leader answers, with the reason. An order may have been executed then.
    pub async fn ask_leader(&self, request: QuorumRequest) -> Result<QuorumReply, String> {
        ask_leader(&self.peers, self.controllers.all(), &request).await
    }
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

fn broker(info: &BrokerInfo) -> BrokerReport {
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

//! The versions of a cluster's nodes, the [plan](UpgradePlan) of an upgrade, and the raise of the feature level.
//!
//! The state knows the levels of brokers and compactors, which register, and refuses a raise that one of them does not
//! know. Controllers do not register, so each is asked. One that does not answer blocks the raise: it may run an older
//! version, and could never start again.

mod checklist;
mod manual;
mod observation;
mod plan;
#[cfg(test)]
mod plan_tests;
mod rewrites;

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ottla_client::ports::node_at;
use ottla_control_api::{CallError, NotArchived, TypedCalls as _, commands, confirm_archived};
use ottla_format::command::LevelRefusal;
use ottla_format::feature_level::{FeatureLevel, NEWEST};
use serde::Serialize;

use crate::access::RunningControllers;

pub use checklist::{ChecklistFinding, ChecklistItem};
pub use manual::LevelFact;
pub use plan::{UpgradePlan, UpgradeVerdict};
pub use rewrites::PlannedRewrite;

/// The reason why the feature level is not raised.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    /// No leader answers.
    #[error(transparent)]
    Control(#[from] CallError),
    /// The level is raised, and a restore would undo that.
    #[error(transparent)]
    NotArchived(#[from] NotArchived),
    /// The cluster has a higher level.
    #[error("the cluster has feature level {current}, which cannot be lowered to {asked}")]
    Lower {
        /// The cluster's level.
        current: u16,
        /// The level that was asked for.
        asked: u16,
    },
    /// Nodes stand in the way, each with its reason.
    #[error("the feature level stays unchanged: {}", .0.join("; "))]
    Blocked(Vec<String>),
}

/// The state of an upgrade.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeStatus {
    /// The cluster's id.
    pub cluster: String,
    /// Its feature level.
    pub feature_level: u16,
    /// The newest level that one of its nodes or this program supports.
    pub newest_level: u16,
    /// Its controllers and its registered brokers and compactors, by node id.
    pub nodes: Vec<NodeVersion>,
}

/// The software of a node.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeVersion {
    /// Its node id, if it is known.
    pub node: Option<i32>,
    /// `controller`, and `broker` or else `compactor`.
    pub roles: Vec<&'static str>,
    /// Its address for other nodes.
    pub address: String,
    /// The version of Ottla. Not set: it does not answer.
    pub version: Option<String>,
    /// The newest feature level that it supports. Not set: it does not answer.
    pub feature_level_max: Option<u16>,
}

impl UpgradeStatus {
    /// Asks the leader and each controller.
    ///
    /// # Errors
    /// When no leader answers.
    pub async fn read(running: &RunningControllers) -> Result<Self, UpgradeError> {
        let feature_level = running.control.feature_level().await?.0;
        let members = running.control.quorum().await?.members;
        let answers =
            join_all(members.iter().map(|member| node_at(&member.address, &running.transport)))
                .await;
        let mut nodes = BTreeMap::new();
        for (member, peer) in members.iter().zip(answers) {
            let peer = peer.filter(|peer| {
                peer.cluster == Some(running.cluster) && member.node.is_none_or(|id| id == peer.id)
            });
            let node = member.node.or(peer.as_ref().map(|peer| peer.id)).map(|node| node.0);
            let address = member.address.to_string();
            let version = NodeVersion {
                node,
                roles: vec!["controller"],
                address: address.clone(),
                feature_level_max: peer.as_ref().map(|peer| peer.feature_level.0),
                version: peer.map(|peer| peer.version),
            };
            nodes.insert((node, address), version);
        }
        // A command that does a compactor's work registers too, without a version.
        for broker in running.brokers().await?.iter().filter(|one| !one.profile.software.is_empty())
        {
            let (node, profile) = (Some(broker.author.broker.0), &broker.profile);
            let address = profile.internal.to_string();
            let known = nodes.entry((node, address.clone())).or_insert_with(|| NodeVersion {
                node,
                roles: Vec::new(),
                address,
                version: Some(profile.software.clone()),
                feature_level_max: Some(profile.feature_level.0),
            });
            known.roles.push(if profile.serves_clients() { "broker" } else { "compactor" });
        }
        let nodes: Vec<NodeVersion> = nodes.into_values().collect();
        let newest_level =
            nodes.iter().filter_map(|one| one.feature_level_max).fold(NEWEST.0, u16::max);
        Ok(Self { cluster: running.cluster.to_string(), feature_level, newest_level, nodes })
    }

    /// Checks that the cluster can have this level.
    ///
    /// # Errors
    /// When the level is lower than the cluster's, or a node may not support it.
    pub fn check(&self, level: u16) -> Result<(), UpgradeError> {
        if level < self.feature_level {
            return Err(UpgradeError::Lower { current: self.feature_level, asked: level });
        }
        let reasons: Vec<String> =
            self.nodes.iter().filter_map(|node| node.blocks(level)).collect();
        if level == self.feature_level || reasons.is_empty() {
            return Ok(());
        }
        Err(UpgradeError::Blocked(reasons))
    }
}

impl NodeVersion {
    /// The reason why this node blocks a level.
    fn blocks(&self, level: u16) -> Option<String> {
        let name = self.node.map_or("?".to_owned(), |node| node.to_string());
        match self.feature_level_max {
            Some(known) if known >= level => None,
            Some(known) => Some(too_old(&name, known, level)),
            None => Some(format!(
                "controller {name} at {} does not answer, so its version is unknown: start it, or \
                 remove it with `ottla quorum remove`",
                self.address
            )),
        }
    }
}

fn too_old(node: &str, known: u16, level: u16) -> String {
    format!(
        "node {node} supports feature level {known}, not {level}: upgrade it, or unset its \
         node.feature_level_max"
    )
}

/// Raises the feature level, if every node supports it at this moment. It can be repeated.
///
/// # Errors
/// Those of [`UpgradeStatus::check`], or when no leader answers or the archive is late.
pub async fn finalize(running: &RunningControllers, level: u16) -> Result<(), UpgradeError> {
    UpgradeStatus::read(running).await?.check(level)?;
    let raise = commands::raise_feature_level(FeatureLevel(level));
    match running.control.apply(raise).await?.reply {
        Ok(()) => Ok(confirm_archived(&*running.control, &running.random, None).await?),
        Err(LevelRefusal::Lower { current }) => {
            Err(UpgradeError::Lower { current: current.0, asked: level })
        }
        Err(LevelRefusal::Unknown { broker, knows }) => {
            Err(UpgradeError::Blocked(vec![too_old(&broker.to_string(), knows.0, level)]))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The refusal of a level by a cluster at level 5, whose nodes support these.
    fn refusal(levels: [Option<u16>; 2], asked: u16) -> Option<String> {
        let node = |(node, feature_level_max)| NodeVersion {
            node: Some(node),
            feature_level_max,
            ..NodeVersion::default()
        };
        let nodes = (1..).zip(levels).map(node).collect();
        let status =
            UpgradeStatus { cluster: String::new(), feature_level: 5, newest_level: 7, nodes };
        status.check(asked).err().map(|error| error.to_string())
    }

    #[test]
    fn a_level_rises_only_as_far_as_every_node_is_known_to_support() {
        assert_eq!(refusal([Some(7), Some(6)], 6), None);
        let old = refusal([Some(7), Some(6)], 7).unwrap();
        assert!(old.contains("node 2 supports feature level 6, not 7") && !old.contains("node 1"));
        assert!(refusal([None, Some(7)], 6).unwrap().contains("controller 1 at  does not answer"));
        assert!(refusal([Some(7), Some(7)], 4).unwrap().contains("cannot be lowered"));
        assert_eq!(refusal([None, Some(7)], 5), None, "the present level changes nothing");
    }
}

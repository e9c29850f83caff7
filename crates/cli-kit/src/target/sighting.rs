//! What one part of a target says about its cluster, and whether two parts mean the same one.
//!
//! A running copy of a cluster has the same id. It has other addresses, though, so those are compared too.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::address::ListenerSet;
use ottla_client::admin::NodeClient;
use ottla_client::failure::Failure;
use ottla_client::kafka::{KafkaClient, host_port};
use ottla_config::Config;
use ottla_model::{HostPort, is_loopback};
use ottla_operations::RunningControllers;
use tokio::time::timeout;

use crate::connection::context;

/// The time for an answer that only serves a comparison. A part that is silent for longer contradicts nothing.
const SIGHTING_WITHIN: Duration = Duration::from_secs(3);

/// See the module.
#[derive(Clone, Debug)]
pub struct Sighting {
    /// The part that was asked, for people.
    pub asked: String,
    /// The id of its cluster.
    pub cluster: String,
    /// The addresses of the controllers. Empty: not known.
    pub controllers: BTreeSet<HostPort>,
    /// The addresses of the brokers for clients. Empty: not known.
    pub brokers: BTreeSet<HostPort>,
}

impl Sighting {
    /// Asks an admin listener, for as long as it may wait for an election.
    pub async fn by_admin(node: &NodeClient) -> Result<Self, Failure> {
        let report = node.cluster().await?;
        let controllers = report.controllers.iter().map(|one| &one.address);
        let brokers = report.brokers.iter().flat_map(|one| &one.endpoints);
        Ok(Self {
            asked: format!("the admin listener {}", node.address),
            controllers: controllers.filter_map(|address| address.parse().ok()).collect(),
            brokers: brokers.filter_map(|address| address.parse().ok()).collect(),
            cluster: report.cluster,
        })
    }

    async fn by_broker(bootstrap: &[HostPort]) -> Result<Self, Failure> {
        let mut client = KafkaClient::connect_within(&context(), bootstrap, None).await?;
        let metadata = client.brokers().await?;
        let brokers = metadata.brokers.iter().filter_map(|one| host_port(&one.host, one.port).ok());
        Ok(Self {
            asked: format!("the broker {}", client.address()),
            controllers: BTreeSet::new(),
            brokers: brokers.collect(),
            cluster: metadata.cluster_id.unwrap_or_default().to_string(),
        })
    }

    /// Asks the controllers. Without a leader they know only their cluster's id.
    pub async fn by_controllers(running: &RunningControllers, asked: String) -> Self {
        let both = async { tokio::try_join!(running.control.quorum(), running.brokers()) };
        let mut seen = Self {
            asked,
            cluster: running.cluster.to_string(),
            controllers: BTreeSet::new(),
            brokers: BTreeSet::new(),
        };
        if let Ok(Ok((quorum, brokers))) = timeout(SIGHTING_WITHIN, both).await {
            seen.controllers.extend(quorum.members.into_iter().map(|member| member.address));
            let endpoints = brokers.iter().flat_map(|broker| broker.profile.endpoints.iter());
            seen.brokers.extend(endpoints.map(|endpoint| endpoint.address.clone()));
        }
        seen
    }

    /// Asks each admin listener and one broker. `None`: none answers.
    ///
    /// # Errors
    /// When they are not of one cluster.
    pub async fn by_listeners(listeners: &ListenerSet) -> Result<Option<Self>, Failure> {
        let by_admins = async {
            let mut seen = Vec::new();
            for node in
                listeners.admin.iter().cloned().map(|address| NodeClient::new(&context(), address))
            {
                seen.extend(
                    timeout(SIGHTING_WITHIN, Self::by_admin(&node)).await.into_iter().flatten(),
                );
            }
            seen
        };
        let by_broker = timeout(SIGHTING_WITHIN, Self::by_broker(&listeners.bootstrap));
        let (mut all, by_broker) = tokio::join!(by_admins, by_broker);
        all.extend(by_broker.into_iter().flatten());
        all.iter().try_for_each(|other| all[0].check_same(other))?;
        Ok(all.into_iter().next())
    }

    /// Whether an admin listener of this machine names this cluster, which it also does without a login.
    pub async fn is_named_by(&self, admin: Option<&HostPort>) -> bool {
        let Some(node) =
            admin.cloned().filter(is_loopback).map(|address| NodeClient::new(&context(), address))
        else {
            return false;
        };
        let named = timeout(SIGHTING_WITHIN, Box::pin(node.cluster_id())).await;
        matches!(named, Ok(Ok(cluster)) if cluster == self.cluster)
    }

    /// Fails unless both are of one cluster.
    pub fn check_same(&self, other: &Self) -> Result<(), Failure> {
        let differ = |ours: &BTreeSet<HostPort>, theirs: &BTreeSet<HostPort>| {
            !ours.is_empty() && !theirs.is_empty() && ours.is_disjoint(theirs)
        };
        // Brokers come and go, so they count only where the controllers do not tell machines apart.
        let is_vague = |one: &Self| one.controllers.iter().all(is_loopback);
        let is_copy = differ(&self.controllers, &other.controllers)
            || ((is_vague(self) || is_vague(other)) && differ(&self.brokers, &other.brokers));
        if self.cluster != other.cluster {
            Err(self.contradicted_by(&format!("{} to cluster {}", other.asked, other.cluster)))
        } else if is_copy {
            Err(self.contradicted_by(&format!("{} to a copy of it with other nodes", other.asked)))
        } else {
            Ok(())
        }
    }

    /// Whether the settings list controllers, and this cluster is known to have none of them.
    pub fn has_other_controllers(&self, config: &Config) -> bool {
        let listed = &config.node.controllers.0;
        let are_known = !listed.is_empty() && !self.controllers.is_empty();
        are_known && listed.iter().all(|one| !self.controllers.contains(&one.address))
    }

    /// The error about another part of the target, which `other` describes.
    pub fn contradicted_by(&self, other: &str) -> Failure {
        Failure::new(format!(
            "two targets: {} belongs to cluster {}, but {other}; name only one (OTTLA_ADMIN and \
             OTTLA_BOOTSTRAP count too)",
            self.asked, self.cluster
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(cluster: &str, controllers: &[u16], brokers: &[u16]) -> Sighting {
        let addresses =
            |ports: &[u16]| ports.iter().map(|port| HostPort::new("n", *port)).collect();
        Sighting {
            asked: "a part".to_owned(),
            cluster: cluster.to_owned(),
            controllers: addresses(controllers),
            brokers: addresses(brokers),
        }
    }

    #[test]
    fn two_parts_agree_by_their_id_and_a_common_node() {
        let ours = seen("a", &[1, 2], &[11, 12]);
        for (theirs, agrees) in [
            (seen("a", &[2, 3], &[13]), true),
            (seen("a", &[], &[12]), true),
            (seen("a", &[], &[]), true),
            (seen("b", &[1, 2], &[11, 12]), false),
            (seen("a", &[3], &[11]), false),
            (seen("a", &[], &[13]), false),
        ] {
            assert_eq!(ours.check_same(&theirs).is_ok(), agrees, "{theirs:?}");
        }
    }

    #[test]
    fn single_nodes_on_two_machines_differ_by_their_brokers() {
        let controllers = BTreeSet::from([HostPort::new("127.0.0.1", 9093)]);
        let single =
            |port| Sighting { controllers: controllers.clone(), ..seen("a", &[], &[port]) };
        assert!(single(11).check_same(&single(11)).is_ok());
        assert!(single(11).check_same(&single(12)).is_err());
    }
}

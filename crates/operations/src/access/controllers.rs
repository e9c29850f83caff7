//! The connection of a command with the running controllers of a cluster.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_client::ports::PortKind;
use ottla_control_api::remote::{ClusterControlPlane, ControlPlaneClients, KnownControllers};
use ottla_control_api::{BrokerInfo, CallError, ControlPlane, TypedCalls as _, queries};
use ottla_env::{Random, VitalTasks, compiled_once};
use ottla_model::{ClusterId, HostPort};
use ottla_rpc::{COMMAND_NODE_ID, LocalNode, NodeTransport, Peers};
use ottla_telemetry::Metrics;
use tokio::time::Instant;

use super::error::AccessError;
use super::leader_calls::LeaderCalls;

/// The controllers of a running cluster.
pub struct RunningControllers {
    /// The cluster.
    pub cluster: ClusterId,
    /// The addresses that were given. Those that answer come first.
    pub addresses: Vec<HostPort>,
    /// Their control plane. Its calls follow the leader.
    pub control: Arc<dyn ControlPlane>,
    pub(crate) transport: NodeTransport,
    pub(crate) random: Random,
    pub(crate) metrics: Arc<Metrics>,
}

impl RunningControllers {
    /// Connects to the controllers at these addresses.
    ///
    /// # Errors
    /// When none answers, or those that answer belong to different clusters.
    #[compiled_once]
    pub async fn connect(
        given: &[HostPort],
        transport: NodeTransport,
    ) -> Result<Self, AccessError> {
        let (random, metrics, tasks) = (Random::system(), Metrics::new(), VitalTasks::default());
        let node = LocalNode::new(COMMAND_NODE_ID, None).with_transport(transport.clone());
        let peers = Peers::new(node.clone(), Arc::clone(&metrics), tasks.clone(), random.clone());
        let answers = join_all(given.iter().map(|address| identify(&peers, address))).await;
        let (cluster, addresses) = one_cluster(given.iter().cloned().zip(answers))?;
        assert_eq!(node.join(cluster), Ok(()), "a new node belongs to no cluster");
        let plane = Arc::new(ClusterControlPlane::new(ControlPlaneClients {
            controllers: KnownControllers::new(addresses.clone()),
            local: None,
            peers,
            random: random.clone(),
            tasks,
        }));
        let control = Arc::new(LeaderCalls { plane, random: random.clone() });
        Ok(Self { cluster, addresses, control, transport, random, metrics })
    }

    /// The registered brokers and compactors.
    ///
    /// # Errors
    /// When no leader answers.
    pub async fn brokers(&self) -> Result<Vec<BrokerInfo>, CallError> {
        self.control.ask(queries::brokers()).await
    }
}

/// The cluster of a controller, or the reason why it names none.
async fn identify(peers: &Peers, address: &HostPort) -> Result<ClusterId, String> {
    let (began, transport) = (Instant::now(), peers.local().transport());
    let within = transport.connect_timeout();
    let peer = match peers.identify(address, within).await {
        Ok(peer) => peer,
        // A wrong port refuses at once. A probe of a silent one would only add to the wait.
        Err(error) if began.elapsed() >= within => return Err(error.to_string()),
        Err(error) => {
            let has_credential = !matches!(transport, NodeTransport::Plaintext);
            return Err(match PortKind::probe(address, PortKind::Node).await {
                None | Some(PortKind::Node) => error.to_string(),
                // The error has the reason why the handshake or the tunnel has failed.
                Some(PortKind::Tls) if has_credential => error.to_string(),
                Some(found) => found.instead_of(PortKind::Node, address),
            });
        }
    };
    peer.cluster.ok_or_else(|| format!("{address} belongs to no cluster yet"))
}

/// The cluster that all answers name, and the addresses with the silent ones last.
fn one_cluster(
    answers: impl Iterator<Item = (HostPort, Result<ClusterId, String>)>,
) -> Result<(ClusterId, Vec<HostPort>), AccessError> {
    let (mut answering, mut silent, mut reasons) = (Vec::new(), Vec::new(), Vec::new());
    for (address, answer) in answers {
        match answer {
            Ok(cluster) => answering.push((address, cluster)),
            Err(reason) => {
                silent.push(address);
                reasons.push(reason);
            }
        }
    }
    let (first, cluster) = answering.first().cloned().ok_or(AccessError::NoController(reasons))?;
    if let Some((address, other)) = answering.iter().find(|(_, other)| *other != cluster).cloned() {
        let first = format!("the controller at {first}");
        return Err(AccessError::TwoClusters { first, cluster, address, other });
    }
    Ok((cluster, answering.into_iter().map(|(address, _)| address).chain(silent).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(clusters: [Option<u128>; 3]) -> Result<(ClusterId, Vec<u16>), String> {
        let answer = |(port, cluster): (u16, Option<u128>)| {
            (HostPort::new("c", port), cluster.map(ClusterId).ok_or(format!("{port} is down")))
        };
        let found = one_cluster((1..).zip(clusters).map(answer));
        let (cluster, addresses) = found.map_err(|error| error.to_string())?;
        Ok((cluster, addresses.iter().map(|address| address.port).collect()))
    }

    #[test]
    fn silent_controllers_are_tried_last_and_foreign_ones_refused() {
        assert_eq!(of([None, Some(7), Some(7)]), Ok((ClusterId(7), vec![2, 3, 1])));
        assert!(of([None; 3]).unwrap_err().ends_with("1 is down; 2 is down; 3 is down"));
        let mixed = of([Some(7), None, Some(8)]).unwrap_err();
        assert!(mixed.contains("at c:1 belongs") && mixed.contains("at c:3 to"), "{mixed}");
    }
}

//! Signs that the cluster of a bucket still runs.
//!
//! An idle cluster writes nothing, so the bucket cannot show it. A restore therefore asks every address that the bucket
//! knows for a leader of that cluster. Brokers without controllers, and controllers without a quorum, acknowledge nothing:
//! they are what a disaster leaves, and do not count.
//!
//! A controller that requires TLS tells a command without a node's certificate nothing, and counts as a sign.
//!
//! A cluster that this machine cannot reach shows itself only while it writes. An idle one is then indistinguishable from
//! a lost one. The restore fences it, and it loses no acknowledged record.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_control_api::remote::{ClusterControlPlane, ControlPlaneClients, KnownControllers};
use ottla_control_api::{ControlPlane, Query};
use ottla_control_plane::archive::{ArchiveListing, ArchivedState, newest_claim};
use ottla_env::{Random, VitalTasks, delay};
use ottla_format::claim::ClaimKind;
use ottla_model::{ClusterId, HostPort};
use ottla_object_io::Store;
use ottla_rpc::{COMMAND_NODE_ID, LocalNode, NodeTransport, Peers};
use ottla_telemetry::Metrics;
use tokio::time::timeout;

use super::error::RestoreError;

/// The time that a node has to name its cluster.
const IDENTIFY_WITHIN: Duration = Duration::from_secs(2);

/// The time that a node of the cluster has to find its leader: more than an election takes.
const LEADER_WITHIN: Duration = Duration::from_secs(5);

/// The time for which the archive is watched: two default intervals.
const WATCH_TIME: Duration = Duration::from_millis(1_500);

/// Addresses that are asked. Those of the controllers come first.
const ADDRESSES_MAX: usize = 64;

/// The evidence that a cluster runs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LifeSign {
    /// A leader answered a query through this address.
    #[error("its control plane answers at {0}")]
    Answers(HostPort),
    /// A port at a controller's address requires TLS, and the restore has no certificate.
    #[error("{0} requires TLS, and only a node's tls.* settings let this command ask it")]
    RequiresTls(HostPort),
    /// It wrote to the bucket during the restore.
    #[error("it writes to the bucket")]
    Writes,
}

/// Looks for a sign of life. `known` are addresses from the operator.
///
/// # Errors
/// When the store does not answer.
pub async fn find_life_sign(
    store: &dyn Store,
    archived: &ArchivedState,
    (known, transport): (&[HostPort], &NodeTransport),
    random: &Random,
) -> Result<Option<LifeSign>, RestoreError> {
    let cluster = archived.state.cluster();
    let brokers = archived.state.living_brokers().map(|broker| broker.profile.internal.clone());
    let claim = newest_claim(store, cluster).await?;
    let leader: Option<HostPort> = claim.as_ref().and_then(|claim| claim.address.parse().ok());
    let controllers = leader.iter().chain(known).chain(&archived.controllers);
    let controllers: Vec<HostPort> = controllers.cloned().collect();
    let mut addresses: Vec<HostPort> = Vec::new();
    for address in controllers.iter().cloned().chain(brokers) {
        if address.port != 0 && addresses.len() < ADDRESSES_MAX && !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    if let Some(sign) = find_leader(cluster, (&addresses, &controllers), transport, random).await {
        return Ok(Some(sign));
    }
    // The fence watches a lease for longer.
    if claim.is_some_and(|claim| claim.kind == ClaimKind::Held) {
        return Ok(None);
    }
    Ok(is_archive_growing(store, archived).await?.then_some(LifeSign::Writes))
}

/// The first of these addresses through which a leader of the cluster answers.
async fn find_leader(
    cluster: ClusterId,
    (addresses, controllers): (&[HostPort], &[HostPort]),
    transport: &NodeTransport,
    random: &Random,
) -> Option<LifeSign> {
    let node = LocalNode::new(COMMAND_NODE_ID, Some(cluster)).with_transport(transport.clone());
    let tasks = VitalTasks::default();
    let peers = Peers::new(node, Metrics::new(), tasks.clone(), random.clone());
    let ask = async |address: &HostPort| {
        let peer = match peers.identify(address, IDENTIFY_WITHIN).await {
            Err(error) if error.is_tls_required() && controllers.contains(address) => {
                return Some(LifeSign::RequiresTls(address.clone()));
            }
            answer => answer.ok()?,
        };
        if peer.cluster != Some(cluster) {
            return None;
        }
        let control = Arc::new(ClusterControlPlane::new(ControlPlaneClients {
            controllers: KnownControllers::new([address.clone()]),
            local: None,
            peers: peers.clone(),
            random: random.clone(),
            tasks: tasks.clone(),
        }));
        timeout(LEADER_WITHIN, control.query(Query::Applied)).await.ok()?.ok()?;
        Some(LifeSign::Answers(address.clone()))
    };
    let mut answers = FuturesUnordered::new();
    for address in addresses {
        answers.push(ask(address));
    }
    while let Some(answer) = answers.next().await {
        if answer.is_some() {
            return answer;
        }
    }
    None
}

/// Whether a leader adds to the archive for a moment.
async fn is_archive_growing(
    store: &dyn Store,
    archived: &ArchivedState,
) -> Result<bool, RestoreError> {
    let last_piece = async || {
        let listing = ArchiveListing::read(store, archived.state.cluster()).await;
        let listing = listing.map_err(|error| RestoreError::Store("list the archive", error))?;
        Ok::<_, RestoreError>(listing.last_piece(archived.line))
    };
    let before = last_piece().await?;
    delay(WATCH_TIME).await;
    Ok(last_piece().await? > before)
}

//! Signs that the cluster of a bucket still runs.
//!
//! An idle cluster writes nothing, so the bucket cannot show it. A restore therefore asks every address that the bucket
//! knows for a leader of that cluster. Brokers without controllers, and controllers without a quorum, acknowledge nothing:
//! they are what a disaster leaves, and do not count.
//!
//! A copy of the bucket names the same addresses. A leader that answers is therefore asked for a new claim. A store that
//! lacks the claim is a copy: its restore cannot reach that cluster, and is a drill.
//!
//! A controller that requires TLS tells a command without a node's certificate nothing, and counts as a sign.
//!
//! A cluster that this machine cannot reach shows itself only while it writes. An idle one is then indistinguishable from
//! a lost one. The restore fences it, and it loses no acknowledged record.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_archive::{ArchiveListing, ArchivedState, newest_claim};
use ottla_control_api::remote::{ClusterControlPlane, ControlPlaneClients, KnownControllers};
use ottla_control_api::{ControlPlane, Query};
use ottla_env::{Random, VitalTasks, delay};
use ottla_format::claim::ClaimKind;
use ottla_model::{ClusterId, HostPort};
use ottla_node::{StoreProofError, prove_store};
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

/// The clusters that run with the id of a store.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Liveness {
    /// The evidence of one that uses this store.
    pub sign: Option<LifeSign>,
    /// The address of one that has proved to use another store, of which this one is a copy.
    pub original: Option<HostPort>,
}

/// Looks for a sign of life. `known` are addresses from the operator.
///
/// # Errors
/// When the store does not answer.
pub async fn check_liveness(
    store: &dyn Store,
    archived: &ArchivedState,
    (known, transport): (&[HostPort], &NodeTransport),
    random: &Random,
) -> Result<Liveness, RestoreError> {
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
    let mut found =
        ask_leaders((store, cluster), (&addresses, &controllers), transport, random).await;
    // The fence watches a lease for longer.
    let is_held = claim.is_some_and(|claim| claim.kind == ClaimKind::Held);
    if found.sign.is_none() && !is_held && is_archive_growing(store, archived).await? {
        found.sign = Some(LifeSign::Writes);
    }
    Ok(found)
}

/// Asks every address for a leader of the cluster, until one may use this store. Production and an earlier drill can
/// both answer.
async fn ask_leaders(
    (store, cluster): (&dyn Store, ClusterId),
    (addresses, controllers): (&[HostPort], &[HostPort]),
    transport: &NodeTransport,
    random: &Random,
) -> Liveness {
    let node = LocalNode::new(COMMAND_NODE_ID, Some(cluster)).with_transport(transport.clone());
    let tasks = VitalTasks::default();
    let peers = Peers::new(node, Metrics::new(), tasks.clone(), random.clone());
    let ask = async |address: &HostPort| {
        let peer = match peers.identify(address, IDENTIFY_WITHIN).await {
            Err(error) if error.is_tls_required() && controllers.contains(address) => {
                let sign = Some(LifeSign::RequiresTls(address.clone()));
                return Some(Liveness { sign, original: None });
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
        // Only the kind of the error counts, so it needs no URL.
        let proof = Box::pin(prove_store(store, "", &*control, cluster, random)).await;
        Some(match proof {
            Err(StoreProofError::OtherStore { .. }) => {
                Liveness { sign: None, original: Some(address.clone()) }
            }
            _ => Liveness { sign: Some(LifeSign::Answers(address.clone())), original: None },
        })
    };
    let mut answers = FuturesUnordered::new();
    for address in addresses {
        answers.push(ask(address));
    }
    let mut found = Liveness::default();
    while let Some(answer) = answers.next().await {
        match answer {
            Some(answer) if answer.sign.is_some() => return answer,
            Some(answer) => found = answer,
            None => {}
        }
    }
    found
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

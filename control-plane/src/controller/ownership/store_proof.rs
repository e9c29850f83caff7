//! The proof that a store is the one that a running cluster uses.
//!
//! A copy of a bucket has the marker and every older object. It lacks a claim that the leader writes on request.
//! The proof only reads the store.

use ottla_control_api::remote::{ClusterControlPlane, ControlPlaneClients, KnownControllers};
use ottla_control_api::{CallError, ControlPlane, TypedCalls as _, queries, retry};
use ottla_env::{Random, VitalTasks};
use ottla_model::{ClusterId, HostPort};
use ottla_object_io::{Store, StoreError, keys};
use ottla_rpc::{LocalNode, NodeTransport, PeerNode, Peers};
use ottla_telemetry::Metrics;
use tokio::time::Instant;

use crate::archive::has_claim;
use crate::limits::STORE_PROOF_WAIT_MAX;

/// A failed proof.
#[derive(Debug, thiserror::Error)]
pub enum StoreProofError {
    /// The store lacks the leader's claim.
    #[error(
        "the object store {url} is not the one that cluster {cluster} uses: it lacks an object that \
         the leader has just written, so it is another bucket or prefix, or a copy. Set \
         object_store.url (--object-store) to the same store on all nodes"
    )]
    OtherStore {
        /// The store.
        url: String,
        /// The cluster.
        cluster: ClusterId,
    },
    /// The store does not answer.
    #[error("cannot read the leader's claim from the object store")]
    Read(#[source] StoreError),
    /// The leader wrote no claim in time.
    #[error("cannot check that the object store is the cluster's own: {0}")]
    Leader(CallError),
}

/// Proves that `store` is the leader's. `false`: the leader cannot tell, because its release writes no claims.
///
/// # Errors
/// When it is another store, or the store or the leader does not answer.
pub async fn prove_store(
    store: &dyn Store,
    url: &str,
    control: &dyn ControlPlane,
    cluster: ClusterId,
    random: &Random,
) -> Result<bool, StoreProofError> {
    let deadline = Instant::now() + STORE_PROOF_WAIT_MAX;
    let claim = match retry(random, Some(deadline), || control.ask(queries::prove_store())).await {
        Ok(Some(claim)) => claim,
        Ok(None) | Err(CallError::Internal(_)) => return Ok(false),

        Err(error) => return Err(StoreProofError::Leader(error)),
    };
    match has_claim(store, cluster, claim).await {
        Ok(true) => Ok(true),
        Ok(false) => Err(StoreProofError::OtherStore { url: url.to_owned(), cluster }),
        Err(error) => {
            Err(StoreProofError::Read(error.into_store_error(keys::claim(cluster, claim.0))))
        }
    }
}

/// Whether the leader at an address proves that `store` is not its own.
pub(crate) async fn uses_another_store(
    transport: &NodeTransport,
    address: &HostPort,
    leader: &PeerNode,
    store: &dyn Store,
    random: &Random,
) -> bool {
    let Some(cluster) = leader.cluster else { return false };
    let caller = LocalNode::new(leader.id, Some(cluster)).with_transport(transport.clone());
    let tasks = VitalTasks::default();
    let control = ClusterControlPlane::new(ControlPlaneClients {
        controllers: KnownControllers::new([address.clone()]),
        local: None,
        peers: Peers::new(caller, Metrics::new(), tasks.clone(), random.clone()),
        random: random.clone(),
        tasks,
    });
    // Only the kind of the error counts, so it needs no URL.
    let proof = Box::pin(prove_store(store, "", &control, cluster, random)).await;
    matches!(proof, Err(StoreProofError::OtherStore { .. }))
}

//! How a node without files learns which cluster it belongs to: it asks the listed controllers.
//!
//! The first answer counts, so that a controller that is down delays no start. Controllers of
//! another cluster refuse the node later, and so does the bucket.

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_env::delay;
use ottla_model::{BrokerId, ClusterId, HostPort};
use ottla_rpc::Peers;
use tokio::time::Instant;

use crate::limits::{FIND_CLUSTER_PAUSE, FIND_CLUSTER_REPORTED, IDENTIFY_DEADLINE};

/// The name by which `log.filter` selects these lines.
const LOG_TARGET: &str = "ottla::server::find_cluster";

/// Waits until one of the controllers belongs to a cluster, and returns it.
pub async fn find_cluster(peers: &Peers, controllers: &[(BrokerId, HostPort)]) -> ClusterId {
    let mut reported: Option<Instant> = None;
    loop {
        let asked =
            controllers.iter().map(|(_, address)| peers.identify(address, IDENTIFY_DEADLINE));
        let mut answers: FuturesUnordered<_> = asked.collect();
        let mut reason = "the controllers have not formed a cluster yet".to_owned();
        while let Some(answer) = answers.next().await {
            match answer.map(|peer| peer.cluster) {
                Ok(Some(cluster)) => return cluster,
                Ok(None) => {}
                Err(error) => reason = error.to_string(),
            }
        }
        if reported.is_none_or(|reported| reported.elapsed() >= FIND_CLUSTER_REPORTED) {
            tracing::info!(target: LOG_TARGET, %reason, "waiting for the controllers");
            reported = Some(Instant::now());
        }
        delay(FIND_CLUSTER_PAUSE).await;
    }
}

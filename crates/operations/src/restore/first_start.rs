//! What a controller's next start will find: its files, a cluster to join, or a bucket whose controllers are lost.

use std::time::Duration;

use ottla_control_plane::controller::{StartError, cluster_of_controller};
use ottla_env::{Random, VitalTasks, delay};
use ottla_model::{BrokerId, ClusterId, HostPort};
use ottla_object_io::{Store, bucket_cluster};
use ottla_rpc::{COMMAND_NODE_ID, LocalNode, NodeTransport, Peers};
use ottla_telemetry::Metrics;

use super::{RestoreError, RestoredDirectory};
use crate::progress;

/// The pause before silent controllers are asked again.
const ROUND_PAUSE: Duration = Duration::from_millis(500);

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextStart {
    /// The data directory has a controller's files.
    Resumes,
    /// Another controller founds the cluster, or belongs to one.
    Joins,
    /// The bucket has no cluster, and this controller founds one.
    Founds,
    /// The bucket has this cluster, and no listed controller has any.
    Lost(ClusterId),
}

impl NextStart {
    /// Finds it out. As in the founding of a cluster, only the controller with the lowest id acts, and it waits without
    /// a bound until *all* others have answered: a silent one may have the cluster.
    ///
    /// # Errors
    /// When the directory cannot be used, or the store does not answer.
    pub async fn find(
        directory: &RestoredDirectory,
        (controllers, transport): (&[(BrokerId, HostPort)], &NodeTransport),
        store: &dyn Store,
        random: &Random,
    ) -> Result<Self, RestoreError> {
        match directory.check().await {
            Err(RestoreError::Directory(StartError::NotEmpty { .. })) => return Ok(Self::Resumes),
            checked => checked?,
        }
        if controllers.iter().any(|(node, _)| *node < directory.node) {
            return Ok(Self::Joins);
        }
        let Some(cluster) = bucket_cluster(store).await? else { return Ok(Self::Founds) };
        let node = LocalNode::new(COMMAND_NODE_ID, None).with_transport(transport.clone());
        let peers = Peers::new(node, Metrics::new(), VitalTasks::default(), random.clone());
        loop {
            let mut silent = None;
            for (node, address) in controllers.iter().filter(|(node, _)| *node != directory.node) {
                match cluster_of_controller(&peers, *node, address).await {
                    Ok(Some(_)) => return Ok(Self::Joins),
                    Ok(None) => {}
                    Err(error) => silent = Some(format!("waiting for controller {node}: {error}")),
                }
            }
            let Some(reason) = silent else { return Ok(Self::Lost(cluster)) };
            progress::begin(reason);
            delay(ROUND_PAUSE).await;
        }
    }
}

//! The listener for other nodes on a node that has none, and whose address is not free.
//!
//! Ottla 0.1.0 never opened that listener. Several such nodes ran on one machine with the default
//! address, and their settings keep working.

use std::sync::Arc;

use ottla_env::Random;
use ottla_model::Az;
use ottla_rpc::NodeTransport;
use ottla_telemetry::Metrics;

use crate::cluster_options::ClusterOptions;
use crate::node_rpc::NodeRpc;
use crate::start_error::NodeStartError;

/// A way to open the listener.
pub type StartRpc = fn(
    (&ClusterOptions, &Az),
    &NodeTransport,
    &Random,
    &Arc<Metrics>,
) -> Result<NodeRpc, NodeStartError>;

/// Opens the listener, for a single node on another port if it must. The caller knows that no earlier
/// process of this node still has the address.
pub fn start_rpc_anywhere(
    (options, zone): (&ClusterOptions, &Az),
    transport: &NodeTransport,
    random: &Random,
    metrics: &Arc<Metrics>,
) -> Result<NodeRpc, NodeStartError> {
    let started = NodeRpc::start((options, zone), transport, random, metrics);
    let Err(NodeStartError::RpcListen { address, source }) = &started else { return started };
    let Some(moved) = options.on_any_port(source.kind()) else { return started };
    tracing::warn!(
        %address,
        error = %source,
        "cannot listen for other nodes, and continuing on a free loopback port; to let nodes and \
         commands reach this node, choose an address with --rpc-listen"
    );
    NodeRpc::start((&moved, zone), transport, random, metrics)
}

//! The connections with other nodes: one listener for all roles of this node, and its own calls.

use std::sync::Arc;

use ottla_control_api::ControlPlane;
use ottla_control_api::remote::{
    ClusterControlPlane, ControlPlaneClients, KnownControllers, LocalController,
};
use ottla_env::net::{Bound, Listener};
use ottla_env::{Random, VitalTasks};
use ottla_model::{Az, ClusterId, HostPort};
use ottla_monitor::health::NodeReporter;
use ottla_monitor::{ClusterReporter, ControllerRoll};
use ottla_rpc::{LocalNode, NodeTransport, Peers, RpcServer, Services};
use ottla_storage::zone::ZoneMember;
use ottla_telemetry::Metrics;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::cluster_options::ClusterOptions;
use crate::start_error::NodeStartError;

/// The listener for other nodes, and the calls to them.
#[derive(Debug)]
pub struct NodeRpc {
    /// This node as its peers know it.
    pub local: LocalNode,
    /// Answers other nodes. Each role offers its own service when it can answer.
    pub services: Services,
    /// Calls other nodes.
    pub peers: Peers,
    /// The address that other nodes connect to.
    pub address: HostPort,
    /// The controllers of the cluster.
    controllers: KnownControllers,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
    /// Notices a panic of the listener or of a handler.
    vital: VitalTasks,
}

impl NodeRpc {
    /// Opens the listener. Until the node [joins](Self::join) a cluster, it answers only who it is.
    pub fn start(
        (options, zone): (&ClusterOptions, &Az),
        transport: &NodeTransport,
        random: &Random,
        metrics: &Arc<Metrics>,
    ) -> Result<Self, NodeStartError> {
        let listen = options.listen;
        let failed = |source| NodeStartError::RpcListen { address: listen, source };
        let listener = Bound::new(listen).and_then(Bound::listen).map_err(failed)?;
        let mut address = options.advertise.clone();
        if address.port == 0 {
            address.port = listener.local_addr().map_err(failed)?.port();
        }
        Ok(Self::new((options, zone), Some(listener), address, transport, random, metrics))
    }

    /// The same without a socket, for a cluster of one node. Nothing can connect to its address, whose port is 0.
    pub fn without_listener(
        (options, zone): (&ClusterOptions, &Az),
        transport: &NodeTransport,
        random: &Random,
        metrics: &Arc<Metrics>,
    ) -> Result<Self, NodeStartError> {
        if !options.controllers.is_empty() {
            let source = std::io::Error::other("a node with a list of controllers needs this port");
            return Err(NodeStartError::RpcListen { address: options.listen, source });
        }
        let address = HostPort { port: 0, ..options.advertise.clone() };
        Ok(Self::new((options, zone), None, address, transport, random, metrics))
    }

    fn new(
        (options, zone): (&ClusterOptions, &Az),
        listener: Option<Listener>,
        address: HostPort,
        transport: &NodeTransport,
        random: &Random,
        metrics: &Arc<Metrics>,
    ) -> Self {
        let listed = options.controllers.iter().map(|(_, address)| address.clone());
        // A node without a list is its own controller.
        let own = options.controllers.is_empty().then(|| address.clone());
        let controllers = KnownControllers::new(listed.chain(own));
        let (vital, services) = (VitalTasks::default(), Services::default());
        let local = LocalNode::new(options.node_id, None).with_process(random.u64());
        let local = local.with_feature_level(options.feature_level_max);
        let local = local.with_transport(transport.clone()).with_zone(&zone.0);
        let server = RpcServer {
            local: local.clone(),
            services: services.clone(),
            metrics: Arc::clone(metrics),
            tasks: vital.clone(),
        };
        let (stop, stopped) = oneshot::channel();
        let serving = async move {
            let Some(listener) = listener else { return };
            // An error means that the node is gone.
            server.serve(listener, async { drop(stopped.await) }).await;
        };
        let task = vital.spawn("the listener for other nodes", serving);
        let peers = Peers::new(local.clone(), Arc::clone(metrics), vital.clone(), random.clone());
        peers.list_controllers(&options.controllers);
        Self { local, services, peers, address, controllers, stop, task, vital }
    }

    /// Serves and calls the nodes of this cluster, and refuses those of others.
    pub fn join(&self, cluster: ClusterId) {
        let joined = self.local.join(cluster);
        assert_eq!(joined, Ok(()), "a process belongs to one cluster");
    }

    /// The node's cluster.
    ///
    /// # Panics
    /// Before it has joined one.
    pub fn cluster_id(&self) -> ClusterId {
        self.local.cluster().expect("a node joins its cluster before its roles start")
    }

    /// The control plane of all controllers, the one in this process among them.
    pub fn control_plane(
        &self,
        local: Option<Arc<dyn ControlPlane>>,
        random: &Random,
    ) -> ClusterControlPlane {
        let address = self.address.clone();
        ClusterControlPlane::new(ControlPlaneClients {
            controllers: self.controllers.clone(),
            local: local.map(|plane| LocalController { address, plane }),
            peers: self.peers.clone(),
            random: random.clone(),
            tasks: self.vital.clone(),
        })
    }

    /// The broker of this node as a part of its zone's cache.
    pub fn zone_member(&self, az: Az) -> ZoneMember {
        let (peers, services) = (self.peers.clone(), self.services.clone());
        ZoneMember { broker: self.local.id(), az, peers, services }
    }

    /// Reports about the cluster, for its operators.
    pub fn reporter(
        &self,
        control: Arc<dyn ControlPlane>,
        own: Arc<dyn NodeReporter>,
    ) -> ClusterReporter {
        let own = (self.address.clone(), own);
        ClusterReporter { cluster: self.cluster_id(), control, roll: self.roll(), own }
    }

    /// The controllers, to ask which of them answer.
    pub fn roll(&self) -> ControllerRoll {
        ControllerRoll { peers: self.peers.clone(), controllers: self.controllers.clone() }
    }

    /// Waits until a task has panicked, and returns its name. Never returns otherwise.
    pub async fn failed(&self) -> &'static str {
        self.vital.failed().await
    }

    /// Closes the listener when the calls in flight are answered, within a bound.
    pub async fn stop(self) {
        // An error means that it has ended already.
        let _ = self.stop.send(());
        let _ = self.task.await;
    }
}

//! The way of commands to the control plane and the objects of a cluster.
//!
//! While the cluster runs, a command asks the controllers, as a broker does. The state of a stopped node
//! that is a cluster of its own is in its files: its controller then starts in the command's process, as
//! in a server. It locks the data directory, drops a torn end of the log, and elects itself. No broker
//! registers, so the state stays as the last run left it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::Config;
use ottla_control_api::remote::{ClusterControlPlane, ControlPlaneClients, KnownControllers};
use ottla_control_api::{
    CallError, ControlPlane, KnownObject, MergePlan, ObjectStanding, Query, QueryResult,
    TopicStorage,
};
use ottla_control_plane::controller::{
    Controller, ControllerOptions, OpenedController, StartError,
};
use ottla_env::{Clock, Random, VitalTasks};
use ottla_model::{BrokerId, ClusterId, HostPort, ObjectId, ObjectName};
use ottla_node::{NodeOptions, OptionsError, StaleCopyCheck, StaleCopyError, object_store};
use ottla_object_io::{
    ClaimError, ListedObject, OpenError, Store, StoreOptions, StoreUrl, bucket_owner, keys,
};
use ottla_rpc::{LocalNode, Peers};
use ottla_storage::merge::{MergeParts, Merger};
use ottla_telemetry::Metrics;

use crate::error::OperationError;

/// The time that a controller has to say which cluster it belongs to.
const IDENTIFY_WITHIN: Duration = Duration::from_secs(2);

/// Objects in one answer of the control plane.
const OBJECT_PAGE: usize = 10_000;

/// Extents in one answer of the control plane, unless a single object or topic has more.
const EXTENT_PAGE: u64 = 100_000;

/// The reason why a cluster cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The settings are invalid.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// The settings name neither controllers nor the data directory of a node.
    #[error(
        "no node data found in {}: pass a node's --data-dir, or --controllers for a running \
         cluster",
        .0.display()
    )]
    NoData(PathBuf),
    /// The object store cannot be opened.
    #[error("cannot open the object store (set it with --object-store)")]
    OpenStore(#[source] OpenError),
    /// The marker that names the store's cluster cannot be read.
    #[error(transparent)]
    Marker(#[from] ClaimError),
    /// The object store belongs to no cluster.
    #[error("{0} holds no Ottla cluster: check --object-store")]
    NoCluster(StoreUrl),
    /// No controller is reachable, each with its reason.
    #[error("no controller is reachable (check --controllers): {}", .0.join("; "))]
    NoController(Vec<String>),
    /// The object store and the controllers belong to different clusters.
    #[error(
        "{url} belongs to cluster {cluster}, but the controllers belong to cluster {running}: \
         correct --object-store or --controllers"
    )]
    OtherCluster {
        /// The store.
        url: StoreUrl,
        /// The store's cluster.
        cluster: ClusterId,
        /// The controllers' cluster.
        running: ClusterId,
    },
    /// The controller of a stopped node cannot start.
    #[error(transparent)]
    Controller(#[from] StartError),
    /// Its log cannot be compared with the object store.
    #[error(transparent)]
    StaleCopy(#[from] StaleCopyError),
    /// The settings accept a loss, which only a server applies.
    #[error("start the node once first, so that it applies controller.accept_loss_up_to")]
    LossNotApplied,
}

/// A cluster, as far as a command needs it.
pub struct ClusterAccess {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its control plane.
    pub control: Arc<dyn ControlPlane>,
    /// Its objects.
    pub store: Arc<dyn Store>,
    /// Draws pauses and nonces.
    pub random: Random,
    /// Counts the requests of this process.
    pub metrics: Arc<Metrics>,
    /// The controller of a stopped node, which runs in this process.
    pub stopped: Option<Controller>,
}

impl ClusterAccess {
    /// Finds the cluster of these settings, which are those of any of its nodes.
    ///
    /// # Errors
    /// When the settings name no cluster, or its controllers or its store are unreachable.
    pub async fn open(config: &Config) -> Result<Self, AccessError> {
        let listed = &config.node.controllers.0;
        let mut controllers: Vec<HostPort> = listed.iter().map(|one| one.address.clone()).collect();
        let data_dir = &config.node.data_dir;
        let has_data = data_dir.join("controller/identity").exists();
        if !has_data && listed.is_empty() {
            return Err(AccessError::NoData(data_dir.clone()));
        }
        let is_alone = listed.iter().all(|one| one.node_id == config.node.id);
        let lone_node = if has_data && is_alone { Some(NodeOptions::new(config)?) } else { None };
        if let Some(node) = lone_node.as_ref().filter(|_| listed.is_empty()) {
            controllers.push(node.cluster.advertise.clone());
        }
        let (random, metrics) = (Random::system(), Metrics::new());
        let (url, options) = object_store(config, None)?;
        // A directory that is created now would be empty, and every object missing.
        let options = StoreOptions { read_only: true, ..options };
        let draws = random.clone();
        let store = ottla_object_io::open(&url.to_string(), &options, draws, Arc::clone(&metrics))
            .map_err(AccessError::OpenStore)?;
        let cluster = bucket_owner(&*store).await?;
        let cluster = cluster.ok_or_else(|| AccessError::NoCluster(url.clone()))?;

        let node = LocalNode::new(BrokerId(config.node.id), None);
        let tasks = VitalTasks::default();
        let peers = Peers::new(node.clone(), Arc::clone(&metrics), tasks.clone(), random.clone());
        let running = running_cluster(&peers, &controllers).await;
        let (control, stopped) = match (running, lone_node) {
            (Ok(running), _) if running == cluster => {
                let joined = node.join(cluster);
                assert_eq!(joined, Ok(()), "this process belongs to no cluster yet");
                let controllers = KnownControllers::new(controllers);
                let random = random.clone();
                let clients =
                    ControlPlaneClients { controllers, local: None, peers, random, tasks };
                (Arc::new(ClusterControlPlane::new(clients)) as Arc<dyn ControlPlane>, None)
            }
            // At its address is nobody, or another node.
            (_, Some(node)) => {
                let controller = start_controller(&node, &*store, &random, &metrics).await?;
                (controller.api(), Some(controller))
            }
            (Ok(running), None) => return Err(AccessError::OtherCluster { url, cluster, running }),
            (Err(error), None) => return Err(error),
        };
        Ok(Self { cluster, control, store, random, metrics, stopped })
    }

    /// Ends the controller that runs in this process.
    pub async fn close(self) {
        if let Some(controller) = self.stopped {
            controller.stop().await;
        }
    }

    /// All objects that the control plane knows, in the order of their numbers.
    ///
    /// # Errors
    /// When no leader answers.
    pub async fn objects(&self) -> Result<Vec<KnownObject>, OperationError> {
        let mut all: Vec<KnownObject> = Vec::new();
        loop {
            let after = all.last().map(|last| last.id);
            match self.control.query(Query::Objects { after, max: OBJECT_PAGE }).await? {
                QueryResult::Objects(page) if page.is_empty() => return Ok(all),
                QueryResult::Objects(page) => all.extend(page),
                other => return Err(CallError::unexpected(&other).into()),
            }
        }
    }

    /// All topics with the places of their records, in the order of their ids.
    ///
    /// # Errors
    /// When no leader answers.
    pub async fn topics(&self) -> Result<Vec<TopicStorage>, OperationError> {
        let mut all: Vec<TopicStorage> = Vec::new();
        loop {
            let after = all.last().map(|last| last.topic);
            let query = Query::TopicStorage { after, extents_max: EXTENT_PAGE };
            match self.control.query(query).await? {
                QueryResult::TopicStorage(page) if page.is_empty() => return Ok(all),
                QueryResult::TopicStorage(page) => all.extend(page),
                other => return Err(CallError::unexpected(&other).into()),
            }
        }
    }

    /// How each of these objects stands, in their order.
    ///
    /// # Errors
    /// When no leader answers.
    pub async fn standings(
        &self,
        names: &[ObjectName],
    ) -> Result<Vec<ObjectStanding>, OperationError> {
        let mut standings = Vec::with_capacity(names.len());
        for names in names.chunks(OBJECT_PAGE) {
            standings.extend(self.control.standings(names.to_vec()).await?);
        }
        Ok(standings)
    }

    /// The live extents in an object, or in several that have few.
    ///
    /// # Errors
    /// When no leader answers.
    pub async fn extents_in(&self, objects: &[KnownObject]) -> Result<MergePlan, OperationError> {
        let numbers: Vec<ObjectId> = objects.iter().map(|object| object.id).collect();
        match self.control.query(Query::ExtentsIn(numbers)).await? {
            QueryResult::MergePlan(plan) => Ok(plan),
            other => Err(CallError::unexpected(&other).into()),
        }
    }

    /// All objects in the bucket.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn list(&self) -> Result<Vec<ListedObject>, OperationError> {
        let mut listed = Vec::new();
        for folder in keys::object_folders(self.cluster) {
            let entries = self.store.list(&folder).await;
            listed.extend(
                entries.map_err(|error| OperationError::Store(format!("list {folder}"), error))?,
            );
        }
        Ok(listed)
    }

    /// Reads and replaces extents.
    pub fn merger(&self) -> Merger {
        Merger::new(MergeParts {
            cluster: self.cluster,
            store: Arc::clone(&self.store),
            control: Arc::clone(&self.control) as Arc<_>,
            random: self.random.clone(),
            metrics: Arc::clone(&self.metrics),
        })
    }
}

/// Groups of objects whose extents fit into one answer.
pub fn pages(objects: &[KnownObject]) -> impl Iterator<Item = &[KnownObject]> {
    let mut extents = 0;
    objects.chunk_by(move |_, next| {
        extents += u64::from(next.extents);
        let fits = extents <= EXTENT_PAGE;
        if !fits {
            extents = 0;
        }
        fits
    })
}

/// The cluster of the first controller that answers.
async fn running_cluster(
    peers: &Peers,
    controllers: &[HostPort],
) -> Result<ClusterId, AccessError> {
    let mut reasons = Vec::new();
    for controller in controllers {
        match peers.identify(controller, IDENTIFY_WITHIN).await.map(|peer| peer.cluster) {
            Ok(Some(cluster)) => return Ok(cluster),
            Ok(None) => reasons.push(format!("{controller} belongs to no cluster yet")),
            Err(error) => reasons.push(error.to_string()),
        }
    }
    Err(AccessError::NoController(reasons))
}

/// Starts the controller of a stopped node.
async fn start_controller(
    node: &NodeOptions,
    store: &dyn Store,
    random: &Random,
    metrics: &Arc<Metrics>,
) -> Result<Controller, AccessError> {
    let mut controller = ControllerOptions::new(&node.data_dir, node.cluster.node_id);
    // This process writes no archive, so it only deletes what the last one has confirmed.
    controller.condemned_delay.after_archive = true;
    let opened = OpenedController::open(controller, random, Arc::clone(metrics)).await?;
    let accepted = node.accept_loss_up_to();
    let compared = StaleCopyCheck::read(store, opened.cluster_id(), accepted).await;
    let compared = compared.map_err(AccessError::from).and_then(|mut copy| {
        copy.compare(opened.last_entry())?;
        // Only a server gives up the lost time. This command would hide it.
        if copy.is_loss_accepted() {
            return Err(AccessError::LossNotApplied);
        }
        Ok(())
    });
    if let Err(error) = compared {
        opened.close().await;
        return Err(error);
    }
    Ok(opened.start(Clock::system()).await?)
}

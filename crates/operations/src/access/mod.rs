//! The way of commands to the control plane and the objects of a cluster.
//!
//! | Step | Where |
//! | --- | --- |
//! | the settings, and which of them were given | [`TargetSettings`] |
//! | the running controllers or the stopped node that they name | [`FoundCluster`] |
//! | its control plane, and its object store if the command needs it | [`ControlAccess`], [`ClusterAccess`] |
//!
//! While the cluster runs, a command asks the leader of the controllers, as a broker does. The state of a stopped node
//! that is a cluster of its own is in its files: its controller then starts in the command's process, with the node's
//! settings. No broker registers.
//!
//! A cluster id does not identify a target, because every copy has it too. The lock of a data directory decides
//! whether its node runs.

mod controllers;
mod directory;
mod error;
mod last_start;
mod leader_calls;
mod stopped;
mod target;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use ottla_client::failure::Failure;
use ottla_config::Config;
use ottla_control_api::security::{SecuritySnapshot, SecurityStore};
use ottla_control_api::{
    CallError, ControlPlane, KnownObject, MergePlan, ObjectStanding, PlannedWork, TopicStorage,
    TypedCalls as _, queries,
};
use ottla_env::{Random, compiled_once};
use ottla_model::{ClusterId, NamespaceName, ObjectId, ObjectName};
use ottla_node::{StoreProofError, object_store, prove_store};
use ottla_object_io::{
    FolderListing, ListedObject, Store, StoreAt, StoreOptions, bucket_cluster, keys,
};
use ottla_storage::merge::{MergeParts, Merger};
use ottla_telemetry::Metrics;
use tokio::time::timeout;

use crate::error::OperationError;
use crate::limits::{LEADER_WITHIN, UNUSED_STORE_PROOF_WITHIN};
use crate::progress::{self, StepUnit};

pub use controllers::RunningControllers;

pub use error::AccessError;
pub use last_start::record_start;
pub use stopped::{StoppedDirectory, StoppedNode};
pub use target::{ClusterPlace, FoundCluster, TargetSettings, on_this_machine};

/// Objects in one answer of the control plane.
const OBJECT_PAGE: usize = 10_000;

/// Extents in one answer of the control plane, unless a single object or topic has more.
const EXTENT_PAGE: u64 = 100_000;

/// A cluster, as far as a command needs it.
pub struct ClusterAccess<S = Arc<dyn Store>> {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its control plane.
    pub control: Arc<dyn ControlPlane>,
    /// Its objects.
    pub store: S,
    /// Draws pauses and nonces.
    pub random: Random,
    /// Counts the requests of this process.
    pub metrics: Arc<Metrics>,
    /// The controller of a stopped node, which runs in this process.
    pub stopped: Option<StoppedNode>,
}

/// What a command does to its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// It changes no byte of a stopped node, whose controller therefore runs on a copy of its files in memory.
    Preview,
    /// It changes nothing. The log of a stopped node gets an election.
    Read,
    /// It changes metadata or objects.
    Change,
}

/// A cluster for a command that reads and writes no object.
pub type ControlAccess = ClusterAccess<()>;

impl ControlAccess {
    /// Connects to the control plane. An object store that the settings name must be the cluster's all the same.
    ///
    /// # Errors
    /// As for [`ClusterAccess::with_store`].
    pub async fn without_store(found: FoundCluster, intent: Intent) -> Result<Self, AccessError> {
        match found.place {
            ClusterPlace::Running(running) => {
                check_unused_store(&found.config, &running).await?;
                let RunningControllers { cluster, control, random, metrics, .. } = running;
                Ok(Self { cluster, control, store: (), random, metrics, stopped: None })
            }
            place => {
                let access =
                    Box::pin(ClusterAccess::with_store(FoundCluster { place, ..found }, intent))
                        .await?;
                let ClusterAccess { cluster, control, random, metrics, stopped, .. } = access;
                Ok(Self { cluster, control, store: (), random, metrics, stopped })
            }
        }
    }
}

impl<S> ClusterAccess<S> {
    /// Ends the controller that runs in this process.
    pub async fn close(self) {
        if let Some(node) = self.stopped {
            Box::pin(node.stop()).await;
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
            match self.control.ask(queries::objects(after, OBJECT_PAGE)).await? {
                page if page.is_empty() => return Ok(all),
                page => all.extend(page),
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
            let query = queries::topic_storage(after, EXTENT_PAGE);
            match self.control.ask(query).await? {
                page if page.is_empty() => return Ok(all),
                page => all.extend(page),
            }
        }
    }

    /// The security tables, which have the aliases.
    pub async fn security_tables(&self) -> Result<Arc<SecuritySnapshot>, CallError> {
        let store = SecurityStore::default();
        let following = Box::pin(store.follow(Arc::clone(&self.control), Random::system()));
        tokio::select! {
            biased;
            tables = store.current() => tables,
            () = following => Err(CallError::ShuttingDown),
        }
    }

    /// These stored names, with the name of its topic in place of each alias. `topics` are those of [`Self::topics`].
    ///
    /// # Errors
    /// When no leader answers, or an alias is of another namespace's topic.
    pub async fn without_aliases(
        &self,
        names: Vec<String>,
        topics: &[TopicStorage],
    ) -> Result<Vec<String>, OperationError> {
        let is_topic = |name: &String| topics.iter().any(|topic| topic.name.as_str() == name);
        if names.iter().all(is_topic) {
            return Ok(names);
        }
        let tables = self.security_tables().await?;
        let behind = |name: &str| {
            let alias = tables.aliases().find(|alias| alias.name.as_str() == name)?;
            let topic = topics.iter().find(|topic| topic.topic == alias.topic)?;
            Some(topic.name.as_str().to_owned())
        };
        let resolve = |name: String| match behind(&name) {
            Some(topic) if NamespaceName::prefix_in(&topic) != NamespaceName::prefix_in(&name) => {
                Err(OperationError::Refused(format!(
                    "{} is an alias of a topic of another namespace, which owns its storage; name \
                     that topic with its --namespace, which `ottla alias list` shows",
                    NamespaceName::split(&name).1
                )))
            }
            topic => Ok(topic.unwrap_or(name)),
        };
        names.into_iter().map(resolve).collect()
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
        Ok(self.control.ask(queries::extents_in(numbers)).await?)
    }
}

impl ClusterAccess {
    /// Connects to the control plane, and opens the object store, which must be the cluster's own and no copy.
    ///
    /// # Errors
    /// When the store is unreachable or not the cluster's, or the files of a stopped node cannot be used.
    #[compiled_once]
    pub async fn with_store(found: FoundCluster, intent: Intent) -> Result<Self, AccessError> {
        if !found.names_store() {
            return Err(AccessError::NoStore);
        }
        match found.place {
            ClusterPlace::Running(RunningControllers {
                cluster, control, random, metrics, ..
            }) => {
                let at = open_store(&found.config, &random, &metrics)?;
                check_owner(&at, cluster).await?;
                prove_store(&*at.store, &at.url.to_string(), &*control, cluster, &random).await?;
                Ok(Self { cluster, control, store: at.store, random, metrics, stopped: None })
            }
            ClusterPlace::Stopped(directory) => {
                let (random, metrics) = (Random::system(), Metrics::new());
                let at = open_store(&found.config, &random, &metrics)?;
                let node = Box::pin(directory.start(&found.config, &at, intent, &random, &metrics))
                    .await?;
                let (cluster, control) = (node.cluster_id(), node.api());
                Ok(Self { cluster, control, store: at.store, random, metrics, stopped: Some(node) })
            }
        }
    }

    /// All objects in the bucket.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn list(&self) -> Result<Vec<ListedObject>, OperationError> {
        let listed = list_objects(&*self.store, self.cluster).await?;
        progress::begin("reading the cluster metadata");
        Ok(listed)
    }

    /// Reads and replaces extents.
    pub fn merger(&self) -> Merger {
        Merger::new(MergeParts {
            cluster: self.cluster,
            store: Arc::clone(&self.store),
            control: Arc::clone(&self.control) as Arc<_>,
            random: self.random.clone(),
            memory: ottla_storage::budget::MemoryScale::FULL,
            metrics: Arc::clone(&self.metrics),
        })
    }
}

async fn list_objects(
    store: &dyn Store,
    cluster: ClusterId,
) -> Result<Vec<ListedObject>, OperationError> {
    let mut listed = Vec::new();
    let folders = keys::object_folders(cluster);
    progress::begin_counted("listing the bucket", StepUnit::Folders, folders.len() as u64);
    for folder in folders {
        let entries = FolderListing::new(store, [folder.clone()]).collect::<_, Vec<_>>(Some).await;
        listed.extend(
            entries.map_err(|error| OperationError::Store(format!("list {folder}"), error))?,
        );
        progress::advance(1);
    }
    Ok(listed)
}

/// The cluster in the object store of the settings, and its objects. This needs no control plane.
pub async fn objects_in_store(config: &Config) -> Result<(ClusterId, Vec<ListedObject>), Failure> {
    let at = open_store(config, &Random::system(), &Metrics::new())?;
    let cluster = bucket_cluster(&*at.store).await.map_err(AccessError::from)?;
    let cluster = cluster.ok_or(AccessError::NoCluster(at.url))?;
    Ok((cluster, list_objects(&*at.store, cluster).await?))
}

/// The bytes of a plan's extents.
pub fn bytes_of_plan(plan: &MergePlan) -> u64 {
    match plan.work() {
        PlannedWork::Merge => plan.extents.iter().map(|extent| u64::from(extent.length)).sum(),
        PlannedWork::WriteIndex | PlannedWork::OpenIndex => 0,
    }
}

/// The extents of a large object, if they are just long enough for an index object.
const PINNED_EXTENTS_USUAL: u64 = 160;

/// Groups of objects whose extents fit into one answer.
pub fn pages(objects: &[KnownObject]) -> impl Iterator<Item = &[KnownObject]> {
    let mut extents = 0;
    objects.chunk_by(move |_, next| {
        // The extents that index objects list are not in its count.
        let hidden = if next.level > 0 { PINNED_EXTENTS_USUAL } else { 0 };
        extents += u64::from(next.extents).max(hidden);
        let fits = extents <= EXTENT_PAGE;
        if !fits {
            extents = 0;
        }
        fits
    })
}

/// Fails unless the object store of the settings has the cluster's marker.
///
/// # Errors
/// Also when the store is unreachable.
pub async fn check_marker(config: &Config, cluster: ClusterId) -> Result<(), AccessError> {
    check_owner(&open_store(config, &Random::system(), &Metrics::new())?, cluster).await
}

/// Fails when the object store of the settings is not the one that these controllers use. A leader that does not answer
/// in time proves nothing: the commands that only read the store must work while the cluster does not.
///
/// # Errors
/// Also when the store is unreachable.
pub async fn refuse_other_store(
    config: &Config,
    running: &RunningControllers,
) -> Result<(), AccessError> {
    refuse_other_store_within(config, running, LEADER_WITHIN).await
}

/// The same for a command that does not use the store, if the settings name one. Its own calls wait for a leader.
///
/// # Errors
/// As for [`refuse_other_store`].
pub async fn check_unused_store(
    config: &Config,
    running: &RunningControllers,
) -> Result<(), AccessError> {
    if config.object_store.url.is_none() {
        return Ok(());
    }
    refuse_other_store_within(config, running, UNUSED_STORE_PROOF_WITHIN).await
}

async fn refuse_other_store_within(
    config: &Config,
    running: &RunningControllers,
    patience: Duration,
) -> Result<(), AccessError> {
    let RunningControllers { cluster, control, random, metrics, .. } = running;
    let at = open_store(config, random, metrics)?;
    check_owner(&at, *cluster).await?;
    let url = at.url.to_string();
    match timeout(patience, prove_store(&*at.store, &url, &**control, *cluster, random)).await {
        Ok(Ok(_) | Err(StoreProofError::Leader(_))) | Err(_) => Ok(()),
        Ok(Err(error)) => Err(error.into()),
    }
}

fn open_store(
    config: &Config,
    random: &Random,
    metrics: &Arc<Metrics>,
) -> Result<StoreAt, AccessError> {
    let (url, options) = object_store(config, None)?;
    // A directory that is created now would be empty, and every object missing.
    let options = StoreOptions { read_only: true, ..options };
    let store =
        ottla_object_io::open(&url.to_string(), &options, random.clone(), Arc::clone(metrics));
    Ok(StoreAt { url, store: store.map_err(AccessError::OpenStore)? })
}

/// Fails unless the store's marker names the cluster. Its objects stand in for a lost marker.
async fn check_owner(at: &StoreAt, cluster: ClusterId) -> Result<(), AccessError> {
    let url = at.url.clone();
    match bucket_cluster(&*at.store).await? {
        None => Err(AccessError::NoCluster(url)),
        Some(owner) if owner == cluster => Ok(()),
        Some(owner) => Err(AccessError::OtherCluster { url, owner, cluster }),
    }
}

//! The error of a node's start.

use std::io;
use std::net::SocketAddr;

use ottla_broker::BrokerStartError;
use ottla_control_api::CallError;
use ottla_control_plane::archive::bucket_log::OwnershipError;
use ottla_control_plane::controller::{StaleCopyError, StartError, StoreProofError};
use ottla_model::{BrokerId, ClusterId, HostPort, TimestampMs};
use ottla_object_io::{ClaimError, OpenError, StoreError, known_remedy};
use tokio::task::JoinError;

use crate::feature::HttpApiKind;
use crate::node_end::NodeEnd;
use crate::options_error::OptionsError;
use crate::time_text::utc;
use crate::unfinished_copy::UnfinishedCopyError;

/// A failed start. Nothing is left running, and the start can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum NodeStartError {
    /// The admin listener cannot bind its address.
    #[error(
        "cannot listen on {address} for admin HTTP (choose another address with --admin-listen)"
    )]
    AdminListen {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// The listener for probes and metrics cannot bind its address.
    #[error("cannot listen on {address} for monitoring (change admin.monitoring_listen)")]
    MonitoringListen {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// The schema registry or the REST API cannot bind its address.
    #[error(
        "cannot listen on {address} for {} (choose another address with --{}-listen)",
        api.title(),
        api.section()
    )]
    HttpListen {
        /// The API.
        api: HttpApiKind,
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// A file of a certificate or a secret cannot be used.
    #[error("{0}")]
    Security(OptionsError),
    /// The listener for other nodes cannot bind its address.
    #[error(
        "cannot listen on {address} for other nodes (choose another address with --rpc-listen)"
    )]
    RpcListen {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// A Kafka listener cannot bind its address.
    #[error("{0} (choose another address with --kafka-listen)")]
    KafkaListen(BrokerStartError),
    /// The data directory cannot be used.
    #[error("{0} (choose another directory with --data-dir)")]
    DataDirectory(StartError),
    /// The controller refuses its files or its settings.
    #[error("{0}")]
    Controller(StartError),
    /// The data directory has format 1, and cannot be migrated.
    #[error("cannot migrate {}, a data directory of ottla 0.1.0: {error}", data_dir.display())]
    Migration {
        /// The directory.
        data_dir: std::path::PathBuf,
        /// The reason.
        error: Box<ottla_legacy_format::MigrationError>,
    },
    /// The controller failed before it had caught up with the others.
    #[error("{0}")]
    CatchUp(String),
    /// A part that had started failed while the others were starting.
    #[error(transparent)]
    Ended(NodeEnd),
    /// The object store cannot be opened.
    #[error(transparent)]
    OpenStore(#[from] OpenError),
    /// The marker that names the owner of the object store cannot be read.
    #[error("cannot read the object store's cluster marker{}", remedy_of(.0))]
    ReadMarker(#[source] StoreError),
    /// A node with only a bucket has not become its owner.
    #[error("cannot take over {url}")]
    Ownership {
        /// The store's URL.
        url: String,
        /// The reason.
        source: OwnershipError,
    },
    /// The bucket has lost the cluster that this process had before a hand-over.
    #[error("{url} no longer has cluster {cluster}: put its objects back, or open the bucket anew")]
    BucketReplaced {
        /// The store's URL.
        url: String,
        /// The cluster that it had.
        cluster: ClusterId,
    },
    /// A lifecycle rule would delete topics, offsets and users.
    #[error(
        "the lifecycle rule '{rule}' would delete the state with the records: replace it by one \
         rule for the prefix {root}/wal/ and one for {root}/merged/"
    )]
    StateExpires {
        /// The rule's id.
        rule: String,
        /// The folder of the cluster in the bucket.
        root: String,
    },
    /// The object store cannot be claimed for this cluster.
    #[error("{url}")]
    Claim {
        /// The store.
        url: String,
        /// The reason.
        source: ClaimError,
    },
    /// A new cluster's store lacks a property on which claims rely.
    #[error(
        "the object store {url} cannot keep a second copy of the cluster out: {defect}. Two \
         controllers could give the same offsets to different records. Use another store, or a \
         newer version of it; or accept that risk with controller.accept_unfenced_store = true"
    )]
    Unfenced {
        /// The store.
        url: String,
        /// The missing property.
        defect: String,
    },
    /// A request of the test of those properties failed.
    #[error(
        "cannot write to the object store {url} with a conditional create{}",
        remedy_of(source)
    )]
    FenceProbe {
        /// The store.
        url: String,
        /// The store's error.
        source: StoreError,
    },
    /// The cluster has records, and they are in another object store.
    #[error(
        "the object store {url} is new, but cluster {cluster} has records in {partitions} \
         partitions: set object_store.url (--object-store) to the store that holds them, or \
         choose an empty --data-dir"
    )]
    WrongStore {
        /// The store.
        url: String,
        /// This node's cluster.
        cluster: ClusterId,
        /// The number of partitions with records.
        partitions: u64,
    },
    /// A restore has not finished copying objects into the store.
    #[error(
        "the object store {url} holds an unfinished copy of cluster {of}: rerun `ottla \
         controller restore --at {}` to complete it, or choose another bucket or prefix. To \
         abandon the copy, delete all objects there",
        utc(*at)
    )]
    UnfinishedCopy {
        /// The store.
        url: String,
        /// The cluster that is being copied.
        of: ClusterId,
        /// The time of the copied state.
        at: TimestampMs,
    },
    /// The note of an unfinished restore cannot be read.
    #[error(transparent)]
    RestoreNote(#[from] UnfinishedCopyError),
    /// The controller's log cannot be compared with the object store.
    #[error(transparent)]
    StaleCopy(#[from] StaleCopyError),
    /// The object store is not the leader's, or that cannot be checked.
    #[error(transparent)]
    StoreProof(#[from] StoreProofError),
    /// A call to the control plane failed for good.
    #[error(transparent)]
    Control(#[from] CallError),
    /// Another living process has this node's id.
    #[error(
        "node id {id} is in use by a running node at {address}: stop that node, or set node.id \
         (--node-id) to an unused id, or to auto on a node that is no controller"
    )]
    NodeIdInUse {
        /// The id.
        id: BrokerId,
        /// The other process's address for other nodes.
        address: HostPort,
    },
    /// The broker or the compactor cannot join the cluster.
    #[error("{0}")]
    Broker(BrokerStartError),
    /// A blocking task panicked, or the runtime is shutting down.
    #[error("a task failed during startup")]
    Task(#[from] JoinError),
}

impl From<StartError> for NodeStartError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Directory { .. } => Self::DataDirectory(error),
            other => Self::Controller(other),
        }
    }
}

impl From<BrokerStartError> for NodeStartError {
    fn from(error: BrokerStartError) -> Self {
        match error {
            BrokerStartError::Listen { .. } => Self::KafkaListen(error),
            other => Self::Broker(other),
        }
    }
}

/// The remedy for a store's error in parentheses, if one is known.
fn remedy_of(error: &StoreError) -> String {
    let remedy = known_remedy(&error.to_string());
    remedy.map(|remedy| format!(" (to fix it: {remedy})")).unwrap_or_default()
}

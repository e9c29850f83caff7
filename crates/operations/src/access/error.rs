//! The error of a command that cannot reach its cluster, or refuses it.

use std::io;
use std::path::PathBuf;

use ottla_control_plane::controller::StartError;
use ottla_model::{BrokerId, ClusterId, HostPort};
use ottla_node::{OptionsError, StaleCopyError, StoreProofError};
use ottla_object_io::{ClaimError, OpenError, StoreUrl};

/// The reason why a cluster cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The settings are invalid.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// The data directory has no controller's files.
    #[error(
        "no node data found in {}: pass a node's --data-dir, or name a running cluster with \
         --admin or --controllers instead",
        .0.display()
    )]
    NoData(PathBuf),
    /// A file of the data directory cannot be read or locked.
    #[error("cannot use {}", .0.display())]
    Directory(PathBuf, #[source] io::Error),
    /// The record of the node's last start is damaged.
    #[error(
        "{} is damaged ({}): delete it, and pass the node's settings with --config",
        .0.display(), .1
    )]
    LastStart(PathBuf, String),
    /// Another command works on the stopped node.
    #[error("another ottla command is working on {}: wait until it ends", .0.display())]
    Busy(PathBuf),
    /// Nothing names a target, and both defaults exist.
    #[error(
        "two targets: the stopped node in {}, and the node that runs at {address}; choose one \
         with --data-dir, or with --admin", directory.display()
    )]
    TwoDefaults {
        /// The default data directory.
        directory: PathBuf,
        /// The address of the running node.
        address: HostPort,
    },
    /// The settings have another port than the node that runs on their data directory.
    #[error(
        "two targets: the node that runs on {} has its {listener} listener on port {running}, but \
         the settings have port {given}; pass that node's settings, or --data-dir alone",
        directory.display()
    )]
    OtherPort {
        /// The data directory.
        directory: PathBuf,
        /// The kind of listener.
        listener: &'static str,
        /// The port of the running node.
        running: u16,
        /// The port in the settings.
        given: u16,
    },
    /// A controller belongs to another cluster than the rest of the target.
    #[error(
        "two targets: {first} belongs to cluster {cluster}, but the controller at {address} to \
         cluster {other}; correct one of them"
    )]
    TwoClusters {
        /// The data directory, or another controller.
        first: String,
        /// Its cluster.
        cluster: ClusterId,
        /// The controller.
        address: HostPort,
        /// Its cluster.
        other: ClusterId,
    },
    /// The directory is a copy of one of several controllers.
    #[error(
        "{} is a copy of the data directory of controller {node}, whose cluster has further \
         controllers, so no command can work on it alone; for the running cluster, omit \
         --data-dir or pass --admin instead", directory.display()
    )]
    CopyOfMember {
        /// The copy.
        directory: PathBuf,
        /// The controller.
        node: BrokerId,
    },
    /// The directory is a copy, and the store is that of the original.
    #[error(
        "{} is a copy of {original}, and {url} holds the original's records; pass the original's \
         --data-dir, or a copy of the store as --object-store", directory.display()
    )]
    CopyOnOriginalStore {
        /// The copy.
        directory: PathBuf,
        /// The original, for people.
        original: String,
        /// The store.
        url: StoreUrl,
    },
    /// Only an address names the cluster.
    #[error(
        "this command uses the cluster's object store, which the target does not name: add a \
         node's settings with --config, or pass --object-store or --data-dir"
    )]
    NoStore,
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
        "{url} belongs to cluster {owner}, but the controllers belong to cluster {cluster}: \
         correct --object-store, or the rest of the target"
    )]
    OtherCluster {
        /// The store.
        url: StoreUrl,
        /// The store's cluster.
        owner: ClusterId,
        /// The controllers' cluster.
        cluster: ClusterId,
    },
    /// The store is a copy of the running cluster's, or that cannot be ruled out.
    #[error(transparent)]
    StoreProof(#[from] StoreProofError),
    /// A stopped node would be changed on another store than it ran on.
    #[error(
        "the node last ran on {recorded}, and {url} may be a copy of it: correct --object-store, \
         or start the node once if its store has moved"
    )]
    StoreOfOtherStart {
        /// The store of the last start.
        recorded: StoreUrl,
        /// The store in the settings.
        url: StoreUrl,
    },
    /// The controller of a stopped node has ended by itself.
    #[error("{0}")]
    ControllerFailed(String),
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

//! A node: all parts of a server, built from settings.
//!
//! [`Node::start`] starts the parts in order, and [`Node::stop`] stops them. The binary adds
//! command line, logs, signals and exit codes. Tests and simulations start nodes in their own
//! process, with a [`NodeEnvironment`] that injects failures.
//!
//! # Order
//!
//! 1. Certificates are read (`security`). The listeners for operators and for other nodes open. The node is alive and not ready.
//! 2. A controller opens its files, which locks the data directory; those of 0.1.0 it migrates first. At the first start of a cluster it
//!    waits for the other controllers. A node without files asks them for its cluster.
//! 3. The object store is opened, and compared with a controller's files (`stale_copy`).
//! 4. The controller replays its log and catches up with the others.
//! 5. The controller serves other nodes. It may lead since it takes part in elections.
//! 6. The leader claims the object store; other nodes prove that theirs is the same (`bucket`). It gets a height of this start (`stale_copy`).
//! 7. The broker claims its id (`node_id`), registers, catches up with the metadata, and opens its listener.
//!    The schema registry and the REST API follow (`http_listeners`).
//! 8. The jobs start (`jobs`), and the node is ready.
//!
//! A node with only a bucket takes that over in place of steps 2 to 6 (`bucket_only`).
//!
//! Each [`Feature`] can add to steps 1, 7 and 8.
//!
//! A node skips the steps of roles that it does not have. One with all of them is the smallest cluster.
//!
//! Settings always give a node its listeners. A program that embeds one can remove each from its [`NodeOptions`], and
//! use [`Node::service`]. A node changes nothing in its process: no limit, no signal and no log.
//!
//! A stop begins with those two and the broker, which drains while the controller still commits for it. The other
//! parts follow, the listeners last.
//!
//! # Failure
//!
//! A part ends by itself when the node is fenced or has a defect. The node does not restart the
//! part: [`Node::ended`] reports it, and the process ends. A restart is safe at any moment.
//! The worker of a background job is the exception: its supervisor replaces it.

mod advertised_address;
mod bucket;
mod bucket_only;
mod checked_settings;
mod cluster_options;
mod controller;
mod environment;
mod feature;
mod fence_check;
mod find_cluster;
mod health;
mod http_listeners;
mod jobs;
mod limits;
mod listener_options;
mod listener_security;
mod lone_rpc;

mod memory;
mod migration;
mod node;
mod node_end;
mod node_id;
mod node_rpc;
mod offsets_retention;
mod operator_options;
mod options;
mod options_error;
mod security;

mod start_context;
mod start_error;

#[cfg(test)]
mod tests;
mod time_text;
mod unfinished_copy;

pub use advertised_address::unusable_addresses;
pub use bucket_only::{BucketReader, BucketReaderError, BucketTurn, ReadOnlyFetch};
pub use checked_settings::{CheckedSettings, fit_to_memory};
pub use cluster_options::ClusterOptions;
pub use controller::controller_settings;
pub use environment::{ControllerObserver, NodeEnvironment, Wrapper};
pub use feature::{
    Feature, FeatureListener, FeatureMaker, HttpApiKind, HttpSources, JobSurroundings,
    ListenerTasks, NodeFeatures,
};
pub use fence_check::require_fence;
pub use http_listeners::HttpListenerOptions;
pub use jobs::JobOptions;
pub use limits::DRAIN_MAX;
pub use memory::{MachineMemory, MemoryPlan};
pub use node::Node;
pub use node_end::NodeEnd;
pub use operator_options::OperatorOptions;
pub use options::{ControllerBounds, NodeOptions, WriteSettings, object_store, sweep_options};
pub use options_error::OptionsError;
pub use ottla_control_plane::controller::{
    StaleCopyCheck, StaleCopyError, StoreProofError, prove_store,
};
pub use security::{SecurityOptions, node_transport};
pub use start_error::NodeStartError;

pub use time_text::{parse_time, utc};
pub use unfinished_copy::{UnfinishedCopy, UnfinishedCopyError};

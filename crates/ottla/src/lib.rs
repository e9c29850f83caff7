//! A node: all parts of a server, built from settings.
//!
//! [`Node::start`] starts the parts in order, and [`Node::stop`] stops them. The binary adds
//! command line, logs, signals and exit codes. Tests and simulations start nodes in their own
//! process, with an [`NodeEnvironment`] that injects failures.

pub use ottla_http::{BrokerReport, COMMAND_HEADER, ClusterReport, ControllerReport};
pub use ottla_node::{
    ClusterOptions, DRAIN_MAX, Node, NodeEnd, NodeEnvironment, NodeOptions, StaleCopyCheck,
    WriteSettings, object_store, parse_time, utc,
};
pub use ottla_operations::{
    BackupReport, CopyProgress, OldCluster, OldState, Recommitted, RestoreReport,
    RestoredDirectory, back_up, restore,
};

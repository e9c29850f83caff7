//! An operator's work on a cluster, as functions that return reports.
//!
//! | Work | Where |
//! | --- | --- |
//! | back up or rebuild the control plane | [`back_up`], [`restore()`], [`OldCluster`] |
//! | check and repair objects | [`fsck`] |
//! | list, inspect and verify objects | [`objects`] |
//! | show, run and pause merge and sweep | [`jobs`] |
//! | show the lag of groups, reset their offsets | [`groups`], [`positions`] |
//! | export and apply topics, users, ACLs, quotas, schemas and the lists of features | [`apply`], [`rule_flaws`] |
//! | create, describe and delete cuts | [`cuts`] |
//! | list, register, delete and import schemas | [`schemas`] |
//! | estimate the cost of a month | [`cost`] |
//! | show versions, plan an upgrade, raise the feature level | [`upgrade`] |
//! | check that a topic can be written | [`topic_rights`] |
//! | check an object store | [`store_check`] |
//! | reach the controllers through an admin listener | [`tunnel`] |
//!
//! Most of them work on a [`ClusterAccess`]: the control plane and the bucket of a running cluster, or
//! of a stopped node. The serialized names of the reports are the JSON keys of the command line.
//!
//! # Absent knowledge
//!
//! This crate prints nothing, asks nothing, and knows no argument, signal or exit code. Work that needs
//! a confirmation has two steps, and the caller asks between them. Long work reports its [`progress`].

mod access;
pub mod apply;
mod bucket_settings;
pub mod cost;
pub mod cuts;
mod error;
mod failures;
pub mod fsck;
pub mod groups;
pub mod jobs;
mod lease;
mod limits;
mod lost_extents;
mod object_copies;
mod object_extents;
pub mod objects;
mod offset_gaps;

pub mod positions;
pub mod progress;
mod restore;
pub mod schemas;
pub mod store_check;
pub mod topic_rights;
pub mod tunnel;
pub mod upgrade;

pub use ottla_client::rule_flaws;

pub use access::{
    AccessError, ClusterAccess, ClusterPlace, ControlAccess, FoundCluster, Intent,
    RunningControllers, StoppedDirectory, StoppedNode, TargetSettings, check_marker,
    check_unused_store, on_this_machine, record_start, refuse_other_store,
};
pub use bucket_settings::BucketSettings;
pub use error::OperationError;
pub use ottla_archive::LostChange;
pub use ottla_node::node_transport;
pub use ottla_rpc::{NodeStream, NodeTransport, NodeTunnel};

pub use restore::{
    ArchiveGaps, BackupReport, CopyProgress, LifeSign, NextStart, OldCluster, OldState,
    Recommitted, RestoreError, RestoreOutcome, RestorePlan, RestoreReport, RestoredDirectory,
    back_up, expire_backups, open_transactions, restore, restore_without_missing,
};

const _: () =
    assert!(rule_flaws::CLIENT_ID_BYTES_MAX == ottla_service::limits::CLIENT_ID_BYTES_MAX);

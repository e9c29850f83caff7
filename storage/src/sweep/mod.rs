//! The sweep: deleting objects that are not needed any more.
//!
//! # Objects to delete
//!
//! | Objects | Decided by | Deleted |
//! | --- | --- | --- |
//! | condemned: committed, and the last reference is gone | a command, long ago | after a delay longer than the life of any cached reference |
//! | orphans: unused attempts, abandoned objects, objects of a broker epoch that is over | replicated state, by the object's name | when the store says that they are old enough |
//! | foreign: of a history that was given up | an operator (`ottla sweep run --foreign`) | at once, when they are as old: see `foreign` |
//!
//! The control plane decides ([`SweepControl`]); the sweep asks, deletes and reports. No decision
//! rests on a listing alone (I-LIVE). A listing only provides names to ask about. One that is stale
//! or incomplete provides too few, or some that are gone already.
//!
//! # Lease
//!
//! One process of the cluster sweeps: the holder of a lease. Its commands carry the lease, and are
//! refused when it is over. Below feature level 2 there are no leases, and every process sweeps.
//!
//! # Order
//!
//! Delete, then forget. A crash between the two leaves an object that is condemned and gone. It is
//! deleted once more, which is a success, and forgotten then. Deletes have a result for each key:
//! deleted objects are forgotten although others failed. The next pass tries those again, behind
//! the rest.
//!
//! Deleted objects are in the log, with the reason: see `deletion_log`.
//!
//! # Late attempts
//!
//! An upload that was given up can still arrive, after its sequence was decided and after a listing
//! that did not show it. So another listing follows each pass that deleted something. Listings stop
//! when one finds nothing that began long enough after the last decision: by then every late
//! attempt has arrived and grown old. An idle cluster therefore makes no requests.
//!
//! # Height
//!
//! Each pass also leaves the applied index in the bucket when it has moved by more than ticks
//! ([`write_height`](ottla_object_io::write_height)). The height protects the bucket from a state
//! that is older than its content. A pass that cannot leave it deletes no orphans.
//!
//! # A full bucket
//!
//! Condemned objects that are due are deleted as ever. Later ones never become due, because the archive cannot record
//! their condemnation. `ottla sweep run --force` deletes those whose records were deleted ([`Sweeper::sweep_early`]).
//!
//! # Missing objects
//!
//! An object with records can vanish by another hand. The sweep then keeps the unused objects that may hold the same
//! records (`inventory`). After a day, partitions begin behind the lost records (`missing`).
//!
//! # Bounds
//!
//! A pass deletes at most a share of all objects, and in an hour the bucket shrinks by at most the same
//! share of its bytes (`shrinkage`). For condemned objects both are a pace: the rest follows later. An
//! operator can have them deleted at once (`ottla sweep run --force`). Orphans are few by nature. More of them than the share mean that
//! bucket and control plane do not belong together. Then none of them is deleted, and an error says
//! so until an operator looks.
//!
//! # Stop and crash
//!
//! Every step may be repeated, so a pass may end anywhere. A stop of the node ends it where it
//! waits.
//!
//! # Not here
//!
//! Unfinished files of the `file:` store are removed when it is opened: no listing shows them.

mod deletion_log;
mod error;
mod foreign;
mod inventory;

mod missing;
mod pass;
mod plan;
mod shrinkage;
mod task;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::SweepControl;
use ottla_env::Clock;
use ottla_model::ClusterId;
use ottla_object_io::Store;
use ottla_telemetry::Metrics;

use crate::limits::{
    MISSING_AGE_DEFAULT, ORPHAN_AGE_DEFAULT, SWEEP_INTERVAL_DEFAULT, SWEEP_SHARE_PERCENT_DEFAULT,
};

pub use error::SweepError;
pub use foreign::{ForeignObjects, ForeignPass};
pub use pass::{CondemnedPass, OrphanPass, Sweeper};
pub use task::sweep_job;

/// The settings of the sweep.
#[derive(Clone, Copy, Debug)]
pub struct SweepOptions {
    /// The interval of passes.
    pub interval: Duration,
    /// An object that no commit refers to is left alone until the store says that it is this old.
    /// Not needed for correctness: it keeps the sweep away from objects that are being written.
    pub orphan_age: Duration,
    /// How long an object with records has to be missing in the store, before partitions that begin with
    /// them begin behind them. Until then it can be put back.
    pub missing_age: Duration,
    /// The part of all objects that one pass may delete, and by which the bucket may shrink within an
    /// hour, in percent.
    pub share_percent: u32,
}

impl Default for SweepOptions {
    fn default() -> Self {
        Self {
            interval: SWEEP_INTERVAL_DEFAULT,
            orphan_age: ORPHAN_AGE_DEFAULT,
            missing_age: MISSING_AGE_DEFAULT,
            share_percent: SWEEP_SHARE_PERCENT_DEFAULT,
        }
    }
}

/// The parts that a sweep works with.
#[derive(Clone)]
pub struct SweepParts {
    /// The cluster of the objects.
    pub cluster: ClusterId,
    /// Holds the objects.
    pub store: Arc<dyn Store>,
    /// Decides which of them are needed.
    pub control: Arc<dyn SweepControl>,
    /// Measures the age of objects.
    pub clock: Clock,
    /// The metrics.
    pub metrics: Arc<Metrics>,
}

impl std::fmt::Debug for SweepParts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the sweep of cluster {} in {:?}", self.cluster, self.store)
    }
}

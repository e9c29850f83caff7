//! Commands that show and check what a cluster stores: `ottla fsck`, `ottla object`, `ottla merge`, `ottla sweep`,
//! `ottla topic describe --storage`.
//!
//! They compare two things: the objects that the control plane knows, and those that are in the bucket. They
//! need the settings of any node of the cluster, and work while it runs.

mod check;
mod cost;
mod foreign;
mod inspect;
mod job_runs;
mod jobs;
mod objects;
mod topic_storage;

pub use check::{CheckArgs, FSCK_EXAMPLES, run_fsck};
pub use cost::{CostArgs, run_cost};
pub use jobs::{MERGE_EXAMPLES, MergeCommand, SWEEP_EXAMPLES, SweepCommand, run_merge, run_sweep};
pub use objects::{OBJECT_EXAMPLES, StoredObjectCommand, run_object};
pub use topic_storage::describe_storage;

//! Background jobs: work that one node of the cluster does at a time.
//!
//! A job implements [`Job`], which does one step, and states its [`JobTerms`]. The runner does the rest. Every compactor
//! runs a *worker* for each job. One worker holds the lease, and the others ask for it in every interval.
//!
//! | Job | Definition | Started by |
//! | --- | --- | --- |
//! | built in: merge, move and sweep | a constant [`JobId`](ottla_model::JobId) and settings | [`JobHost::start`] |
//! | stored | kind, name, specification and owner in the replicated state, with a checkpoint | [`JobHost::start_stored`] |
//! | on demand | a stored one that nodes create while they need it | [`JobKind::on_demand`] |
//!
//! # The end of a lease
//!
//! Every command of a job carries its lease, and the control plane refuses it once that is over (I-FENCE). An effect
//! outside the control plane needs a fence of its own, or has to be repeatable.
//!
//! | Event | The lease ends |
//! | --- | --- |
//! | the node stops or dies | with its session |
//! | a step fails | at once, but not before [`JobTerms::lease_min`]. The worker backs off |
//! | no progress for [`JobTerms::stall_max`], or a panic | at once. A new worker replaces the old one; the node continues |
//! | the node's broker steps aside | within a second |
//! | an operator pauses or deletes the job | with that command |
//! | a node with fewer stored jobs of the kind is up | by a hand-over, which cancels the worker as a stop does |
//!
//! # Memory
//!
//! All stored jobs of a node share one [`JobMemory`]. The runner reserves [`JobTerms::step_bytes`] for each step. A worker
//! whose need follows its records reserves by itself, from [`JobRun::memory`].
//!
//! # Modules
//!
//! In reading order:
//!
//! | Module | Task |
//! | --- | --- |
//! | `host` | the node's part in all jobs; workers for the stored ones |
//! | `supervisor` | replaces a worker that hangs or panics; releases leases |
//! | `worker` | the loop of steps and failures |
//! | `job` | the trait, its terms and its errors |
//! | `run` | a worker's lease and checkpoint |
//! | `placement` | the spread of stored jobs over the nodes |
//! | `memory` | the budget of all stored jobs |
//! | `lease`, `progress` | a lease; the signs of life that the supervisor watches |

mod host;
mod job;
mod lease;
mod limits;
mod memory;
mod placement;
mod progress;
mod run;
mod supervisor;
mod worker;

pub use host::JobHost;
pub use job::{Job, JobError, JobKind, JobStep, JobTerms};
pub use lease::{JobLease, LeaseAnswer};
pub use memory::{JobMemory, JobMemoryAccount, JobReservation, JobTenant};
pub use progress::JobProgress;
pub use run::JobRun;

//! The error of an operation on an open cluster.

use ottla_control_api::{CallError, NotArchived, OpError};
use ottla_format::command::{LeaseRefusal, TextTooLong};
use ottla_model::AppliedIndex;
use ottla_object_io::{ClaimError, StoreError};
use ottla_service::ServiceStartError;
use ottla_storage::merge::MergeError;
use ottla_storage::sweep::SweepError;

/// A failed operation. Its finished steps stay, and it can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum OperationError {
    /// A call to the control plane failed.
    #[error(transparent)]
    Control(#[from] CallError),
    /// A change is in force, and a restore would undo it.
    #[error(transparent)]
    NotArchived(#[from] NotArchived),
    /// The control plane refused a command.
    #[error("{0}")]
    Refused(String),
    /// This process cannot register as a compactor.
    #[error(transparent)]
    Register(ServiceStartError),
    /// A compactor acquired the job's lease again each time that it was released.
    #[error("cannot acquire the job's lease from the compactor: try again")]
    LeaseHeld,
    /// The job has no config that pauses it.
    #[error("this job cannot be paused")]
    NotPausable,
    /// A request to the object store failed.
    #[error("cannot {0}")]
    Store(String, #[source] StoreError),
    /// The marker that names the store's cluster cannot be read.
    #[error(transparent)]
    Marker(#[from] ClaimError),
    /// The marker is gone, so a missing object proves nothing.
    #[error(
        "the object store's cluster marker is missing or names another cluster, so the records \
         may not be lost: check the bucket and the credentials"
    )]
    MarkerLost,
    /// A merge failed.
    #[error(transparent)]
    Merge(#[from] MergeError),
    /// A sweep failed.
    #[error(transparent)]
    Sweep(#[from] SweepError),
    /// So many objects are orphans that the bucket may be the wrong one.
    #[error(
        "{orphans} of {listed} objects in the bucket are not in the cluster metadata, so none \
         was deleted: check that this is the right bucket, then pass --force to delete them"
    )]
    TooManyOrphans {
        /// The number of orphans.
        orphans: u64,
        /// The number of objects in the bucket.
        listed: u64,
    },
    /// A restore has replaced this control plane.
    #[error(
        "this control plane's Raft log ends at entry {applied}, but the object store has seen \
         entry {highest}: a restored control plane has replaced it. Select that one with \
         --controllers"
    )]
    Replaced {
        /// The last entry of this control plane.
        applied: AppliedIndex,
        /// The highest height in the bucket.
        highest: AppliedIndex,
    },
}

impl From<OpError<LeaseRefusal>> for OperationError {
    fn from(error: OpError<LeaseRefusal>) -> Self {
        match error {
            OpError::Call(error) => Self::Control(error),
            OpError::Refused(LeaseRefusal::Held(_)) => Self::LeaseHeld,
            OpError::Refused(LeaseRefusal::Fenced | LeaseRefusal::Stopped) => Self::Refused(
                "this command has lost its session, or another one has taken over its job: try again"
                    .to_owned(),
            ),
        }
    }
}

impl From<OpError<TextTooLong>> for OperationError {
    fn from(error: OpError<TextTooLong>) -> Self {
        match error {
            OpError::Call(error) => Self::Control(error),
            OpError::Refused(TextTooLong { bytes, max, .. }) => {
                Self::Refused(format!("a config has {bytes} bytes, and the limit is {max}"))
            }
        }
    }
}

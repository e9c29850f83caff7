//! The errors of a pass.

use ottla_control_api::{CallError, OpError};
use ottla_format::command::Fenced;
use ottla_object_io::StoreError;
use thiserror::Error;

/// A pass ended early. The next one starts anew; nothing has to be undone.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SweepError {
    /// The control plane did not answer.
    #[error("cannot ask the control plane which objects to delete: {0}")]
    Control(#[from] CallError),
    /// Another process sweeps now, or will.
    #[error("this node has lost the sweep lease")]
    LeaseOver,
    /// The store did not list its objects.
    #[error("cannot list objects: {0}")]
    List(#[from] StoreError),
    /// The bucket lacks objects that hold records.
    #[error(
        "{0} live objects are missing from the bucket, and unused objects may hold the only copy \
         of their records, so those are kept: restore the objects that `ottla fsck` names, or skip \
         their records with `ottla fsck --repair`"
    )]
    ObjectsMissing(u64),
    /// The store did not take a height.
    #[error("cannot record the applied Raft index in the bucket: {0}")]
    Height(#[source] StoreError),
}

impl From<OpError<Fenced>> for SweepError {
    fn from(error: OpError<Fenced>) -> Self {
        match error {
            OpError::Refused(Fenced) => Self::LeaseOver,
            OpError::Call(error) => Self::Control(error),
        }
    }
}

//! The error of a migration.

use std::fmt::Display;
use std::io;

use ottla_control_plane::controller::StartError;
use ottla_env::disk::Directory;
use ottla_model::{BrokerId, ClusterId};
use ottla_object_io::StoreError;
use tokio::task::JoinError;

/// A failed migration. Nothing is lost, and the next start repeats or completes it.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// A file or directory cannot be used.
    #[error("cannot {action} {path}: {error}; correct that and start again")]
    Disk {
        /// The failed operation.
        action: &'static str,
        /// The file or directory.
        path: String,
        /// The system's error.
        error: io::Error,
    },
    /// The old files are damaged or incomplete.
    #[error(
        "{path} is damaged: {reason}. Nothing was changed; restore the directory from a backup"
    )]
    Damaged {
        /// The file or directory.
        path: String,
        /// The defect.
        reason: String,
    },
    /// The directory is that of another node id.
    #[error("it belongs to node {found}, but node.id is {expected}: start with --node-id {found}")]
    OtherNode {
        /// The directory's node.
        found: u64,
        /// The node of the settings.
        expected: BrokerId,
    },
    /// The store has the marker of another cluster.
    #[error(
        "the object store belongs to cluster {owner}, not to cluster {cluster}: set \
         object_store.url (--object-store) to the store that 0.1.0 used"
    )]
    ForeignStore {
        /// The store's cluster.
        owner: ClusterId,
        /// The directory's cluster.
        cluster: ClusterId,
    },
    /// The store has neither the cluster's marker nor its objects.
    #[error(
        "the object store does not hold the records of cluster {0}: set object_store.url \
         (--object-store) to the store that 0.1.0 used"
    )]
    WrongStore(ClusterId),
    /// The log ends below a height in the store.
    #[error(
        "it is an older copy: its log ends at entry {last}, and the object store has seen entry \
         {height}. If a version after 0.1.0 has run on this store, run `ottla controller restore` \
         with an empty data directory. Otherwise put the newest files back, or give up everything \
         that was acknowledged since this copy with controller.accept_loss_up_to = {height}"
    )]
    OlderCopy {
        /// The last entry of the log.
        last: u64,
        /// The highest entry that the store knows.
        height: u64,
    },
    /// Objects with records are not in the store, or not whole.
    #[error(
        "{count} objects with records are missing from the object store or have another length, \
         among them '{example}'. Copy them back, or set object_store.url (--object-store) to the \
         complete store. To migrate without their records, set controller.accept_loss_up_to = \
         {last}"
    )]
    MissingObjects {
        /// Their number.
        count: usize,
        /// The key of one of them.
        example: String,
        /// The last entry of the log.
        last: u64,
    },
    /// The store does not answer.
    #[error("cannot check the object store: {0}")]
    Store(StoreError),
    /// The new files cannot be written.
    #[error("cannot write the new files: {0}")]
    Write(StartError),
    /// The new state or its files fail a check.
    #[error("the result fails its verification: {0}. The earlier files are kept")]
    Unverified(String),
    /// A blocking task panicked, or the runtime is shutting down.
    #[error("a task failed")]
    Task(#[from] JoinError),
}

impl MigrationError {
    /// Converts the error of an operation on the file `name`; empty for the directory itself.
    pub(crate) fn disk(
        action: &'static str,
        directory: &dyn Directory,
        name: &str,
    ) -> impl Fn(io::Error) -> Self + use<> {
        let path = directory.describe(name);
        move |error| Self::Disk { action, path: path.clone(), error }
    }

    /// The file `name` has a defect.
    pub(crate) fn damaged(directory: &dyn Directory, name: &str, reason: impl Display) -> Self {
        Self::Damaged { path: directory.describe(name), reason: reason.to_string() }
    }
}

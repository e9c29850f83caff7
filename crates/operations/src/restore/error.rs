//! The error of a backup or a restore.

use ottla_archive::ArchiveError;
use ottla_control_plane::controller::StartError;
use ottla_model::{ClusterId, HostPort, ObjectName, TimestampMs};
use ottla_node::{UnfinishedCopy, UnfinishedCopyError, utc};
use ottla_object_io::{ClaimError, StoreError, StoreUrl};
use tokio::task::JoinError;

use super::gaps::ArchiveGaps;
use super::liveness::LifeSign;

/// A failed backup or restore. Both can be repeated once the cause is fixed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The data directory is not empty, or cannot be written.
    #[error(transparent)]
    Directory(#[from] StartError),
    /// The marker that names a store's cluster cannot be read or written.
    #[error(transparent)]
    Marker(#[from] ClaimError),
    /// The archive cannot be read or written.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The note of an unfinished copy cannot be read or written.
    #[error(transparent)]
    RestoreNote(#[from] UnfinishedCopyError),
    /// A blocking task panicked, or the runtime is shutting down.
    #[error(transparent)]
    Task(#[from] JoinError),
    /// A request to a store failed.
    #[error("cannot {0}")]
    Store(&'static str, #[source] StoreError),
    /// An object that is newer than the archive cannot be read.
    #[error(
        "cannot read object {0}, which may hold acknowledged records; rerun the restore when it \
         is readable, or delete it to continue without them"
    )]
    LateObject(ObjectName, #[source] StoreError),
    /// The store, by its URL if that is known, belongs to no cluster.
    #[error("{} holds no Ottla cluster: check the URL", .0.as_deref().unwrap_or("the object store"))]
    NoCluster(Option<String>),
    /// The store has no archive. An empty state in its place would pass for a restored cluster.
    #[error(
        "{0}. Restore a backup if there is one (--backup URL --at TIME), or start a new cluster \
         in another bucket or prefix"
    )]
    NoArchive(ArchiveError),
    /// The newest snapshots are damaged, each with its reason.
    #[error(
        "the newest state in the metadata archive cannot be read: {}. Delete these objects to \
         restore the previous state",
        .0.join("; ")
    )]
    DamagedArchive(Vec<String>),
    /// The old cluster is still running.
    #[error(
        "the cluster is still running ({0}), and a restore would end it for good. Stop all its \
         nodes first, or pass --at TIME and another --object-store to make a copy of it"
    )]
    StillRunning(LifeSign),
    /// The store is a copy of a running cluster's bucket, and it changes.
    #[error(
        "this copy of the bucket is still being written, which would overwrite the restored \
         cluster: let the copy finish or stop it, and repeat the restore. The cluster at {0} can \
         keep running"
    )]
    CopyInProgress(HostPort),
    /// The restored cluster would lack acknowledged records.
    #[error(
        "the bucket cannot restore all records, so nothing was changed: {}. Put the objects back, \
         or start from newer controller files if there are any; --without-missing continues \
         without these records",
        .0.losses().join("; ")
    )]
    Incomplete(ArchiveGaps),
    /// The archive begins after the requested time.
    #[error("the metadata archive does not reach back to {}: its first state is from {}; choose a \
         later time", utc(*at), utc(*begin))]
    TooOld {
        /// The requested time.
        at: TimestampMs,
        /// The time of the first state.
        begin: TimestampMs,
    },
    /// The last snapshots before the requested time are damaged.
    #[error(
        "the last state before {} cannot be read: {}. Choose an earlier time to restore the \
         previous state",
        utc(*at),
        damaged.join("; ")
    )]
    DamagedState {
        /// The requested time.
        at: TimestampMs,
        /// The snapshots, each with its reason.
        damaged: Vec<String>,
    },
    /// Objects of the requested state are deleted.
    #[error(
        "{objects} objects with records from that time are missing from {url}: {}. Choose a \
         later time, restore the objects, or pass --without-missing to continue without them",
        records.join("; ")
    )]
    MissingObjects {
        /// The old cluster's store.
        url: StoreUrl,
        /// The number of missing objects.
        objects: usize,
        /// The first ranges of records in them.
        records: Vec<String>,
    },
    /// The store for the new cluster belongs to a cluster.
    #[error("{0} belongs to cluster {1}: choose another bucket or prefix for the new cluster")]
    StoreInUse(StoreUrl, ClusterId),
    /// The store for the new cluster has an unfinished copy of another state.
    #[error(
        "{url} holds an unfinished copy of cluster {}: continue it with --at {}, or choose \
         another bucket or prefix",
        copy.of,
        utc(copy.at)
    )]
    OtherCopy {
        /// The store.
        url: StoreUrl,
        /// The copy in it.
        copy: UnfinishedCopy,
    },
    /// The backup would be lost together with the cluster's store.
    #[error(
        "the backup destination is the cluster's own object store: choose another bucket or prefix"
    )]
    BackupInOwnStore,
    /// The backup was written, and cannot be read.
    #[error("the backup was written but cannot be read back")]
    BackupUnreadable(#[source] ArchiveError),
    /// Another process wrote a newer backup to the same place.
    #[error(
        "another process wrote a newer backup to the same destination: use one destination for \
         each backup job"
    )]
    BackupOvertaken,
}

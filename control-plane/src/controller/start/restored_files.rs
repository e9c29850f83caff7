//! The files of a controller whose state was restored from the bucket.
//!
//! # Order
//!
//! snapshot · vote · log, which begins behind the snapshot · whatever the caller writes to the bucket ·
//! identity. Files without an identity start no controller: a restore that was cut off begins again in an
//! empty directory.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use ottla_env::disk::Disk;
use ottla_format::node_identity::NodeIdentity;
use ottla_format::raft_entry::{AppliedPosition, LogId, Membership};
use ottla_format::vote::VoteRecord;
use ottla_model::BrokerId;

use crate::archive::line_of;
use crate::controller::data_dir::DataDirectory;
use crate::controller::error::StartError;
use crate::raft_log::{AppliedIndexes, LogIdentity, LogOptions, LogWrite, open};
use crate::snapshot::{SnapshotInfo, Snapshots};
use crate::state::State;

/// An empty data directory, locked.
#[derive(Debug)]
pub struct EmptyDirectory(DataDirectory);

/// The files of a controller, but for its identity.
#[derive(Debug)]
pub struct RestoredFiles {
    directory: DataDirectory,
    identity: NodeIdentity,
    /// The snapshots of the directory.
    pub snapshots: Snapshots,
    /// The one with the restored state.
    pub snapshot: SnapshotInfo,
}

impl EmptyDirectory {
    /// Opens and locks a data directory, which is made when it is missing. Blocks.
    ///
    /// # Errors
    /// When it has a controller's files already, or cannot be used.
    pub fn open(disk: &dyn Disk, data_dir: &Path, node: BrokerId) -> Result<Self, StartError> {
        let directory = DataDirectory::open(disk, data_dir)?;
        match directory.identity(node)? {
            Some(identity) => Err(StartError::NotEmpty {
                path: data_dir.join("controller"),
                cluster: identity.cluster,
            }),
            None => Ok(Self(directory)),
        }
    }

    /// Writes the files of a controller that is the only voter of its cluster, and whose log continues with
    /// the entry behind the state. Blocks.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn write(
        self,
        (node, raft_id): (BrokerId, u64),
        state: &State,
    ) -> Result<RestoredFiles, StartError> {
        let Self(directory) = self;
        let identity = NodeIdentity { cluster: state.cluster(), node, raft_id };
        // Above the terms of every controller of the lost cluster.
        let term = u64::from(line_of(state).0) << 32;
        let last = LogId { term, node: raft_id, index: state.applied().0 };
        let membership = Membership {
            voters: vec![BTreeSet::from([raft_id])],
            // The first start writes the address.
            members: BTreeMap::from([(raft_id, String::new())]),
        };
        let position = AppliedPosition {
            last: Some(last),
            membership_id: Some(last),
            membership,
            installed: Some(last),
        };
        let snapshots = Snapshots::new(directory.snapshots()?, identity.cluster);
        let snapshot = snapshots.write(state, &position.encode())?;

        let files = directory.raft()?;
        let failed = |source: io::Error| {
            let path = files.describe("").into();
            StartError::Directory { action: "write", path, source }
        };
        let owner = LogIdentity { cluster: identity.cluster, node: raft_id };
        let empty = AppliedIndexes::default();
        let mut log = open(files.clone(), owner, LogOptions::default(), empty)?.journal;
        let vote = VoteRecord {
            cluster: identity.cluster,
            node: raft_id,
            term,
            candidate: raft_id,
            committed: false,
        };
        log.write(&[LogWrite::Vote(vote), LogWrite::Purge(last)]).map_err(failed)?;
        Ok(RestoredFiles { directory, identity, snapshots, snapshot })
    }
}

impl RestoredFiles {
    /// Writes the identity: from now on a controller starts from these files. Blocks.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn finish(self) -> Result<(), StartError> {
        self.directory.write_identity(&self.identity)
    }
}

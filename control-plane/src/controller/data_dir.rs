//! A controller's data directory.
//!
//! ```text
//! <data-dir>/controller/
//!   lock          held by the process that uses the directory; contains its process id
//!   identity      the owner of the data: cluster, node and Raft id (written once, before all data)
//!   draft         the same without a cluster; deleted when the other controllers know this one as a member
//!   claim         the last claim of the bucket that this node wrote; it shows an older copy of the bucket
//!   raft/         the Raft log and the vote
//!   journal/      staged records that are not in the bucket yet; made for the first of them
//!   snapshots/    the snapshots
//!   incoming/     a snapshot that another controller sends; emptied at a start
//!   checkpoint/   sled; can be deleted while the process is down
//! ```

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_env::Random;
use ottla_env::disk::{Directory, Disk};
use ottla_format::claim::Claim;
use ottla_format::node_identity::NodeIdentity;
use ottla_model::{BrokerId, ClusterId};

use super::error::StartError;
use crate::flush_journal::JournalPlace;

const LOCK: &str = "lock";
const IDENTITY: &str = "identity";
const DRAFT: &str = "draft";
const CLAIM: &str = "claim";
const RAFT: &str = "raft";
const SNAPSHOTS: &str = "snapshots";
const INCOMING: &str = "incoming";
const CHECKPOINT: &str = "checkpoint";

/// An open data directory, locked until this, its clones and all files in it are closed.
#[derive(Clone, Debug)]
pub struct DataDirectory {
    root: Arc<dyn Directory>,
}

impl DataDirectory {
    /// Opens the directory, which is made when it is missing, and locks it.
    pub fn open(disk: &dyn Disk, data_dir: &Path) -> Result<Self, StartError> {
        let path = data_dir.join("controller");
        let root = match disk.open_directory(&path) {
            Ok(root) => root,
            Err(source) => return Err(StartError::Directory { action: "open", path, source }),
        };
        match root.lock(LOCK) {
            Ok(()) => Ok(Self { root }),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let pid = root.read(LOCK).ok();
                let pid = pid.and_then(|pid| String::from_utf8(pid).ok()?.trim().parse().ok());
                Err(StartError::Locked { path, pid })
            }
            Err(source) => Err(failed(&*root, "lock", LOCK)(source)),
        }
    }

    /// The owner of the data; `None` for an empty directory.
    pub fn identity(&self, node: BrokerId) -> Result<Option<NodeIdentity>, StartError> {
        let identity = self.read_identity(IDENTITY, node)?;
        if identity.is_none() && (self.has_files(RAFT)? || self.has_files(SNAPSHOTS)?) {
            return Err(StartError::IdentityMissing { path: self.root.describe(IDENTITY).into() });
        }
        Ok(identity)
    }

    /// Makes an empty directory that of a node. Durable when this returns.
    pub fn write_identity(&self, identity: &NodeIdentity) -> Result<(), StartError> {
        self.write(IDENTITY, identity)
    }

    /// The identity that an empty directory will have, without its cluster yet. The Raft id is drawn at the
    /// first call. It is durable when this returns: other controllers may rely on it.
    pub fn draft(&self, node: BrokerId, random: &Random) -> Result<NodeIdentity, StartError> {
        if let Some(draft) = self.read_identity(DRAFT, node)? {
            return Ok(draft);
        }
        let draft = NodeIdentity { cluster: ClusterId(0), node, raft_id: random.u64().max(1) };
        self.write(DRAFT, &draft)?;
        Ok(draft)
    }

    /// Whether this is a new controller, which the others may not know as a member yet.
    pub fn has_draft(&self) -> Result<bool, StartError> {
        self.has(DRAFT)
    }

    /// Deletes the draft. Durable when this returns.
    pub fn delete_draft(&self) -> Result<(), StartError> {
        let deleted = self.root.remove(DRAFT).and_then(|()| self.root.sync());
        deleted.map_err(failed(&*self.root, "delete", DRAFT))
    }

    /// The last claim that this node wrote. A file that cannot be read counts as none: the bucket has the claims.
    pub(super) fn last_claim(&self, cluster: ClusterId) -> Option<Claim> {
        let claim = Claim::decode(&self.root.read(CLAIM).ok()?).ok();
        claim.filter(|claim| claim.cluster == cluster)
    }

    /// Replaces it. Durable when this returns.
    pub(super) fn write_claim(&self, claim: &Claim) -> Result<(), StartError> {
        self.root.replace(CLAIM, &claim.encode()).map_err(failed(&*self.root, "write", CLAIM))
    }

    /// See [`Directory::lock_identity`].
    pub(super) fn lock_identity(&self) -> Option<u128> {
        self.root.lock_identity()
    }

    fn write(&self, name: &str, identity: &NodeIdentity) -> Result<(), StartError> {
        let written = self.root.replace(name, &identity.encode());
        written.map_err(failed(&*self.root, "write", name))
    }

    fn read_identity(
        &self,
        name: &str,
        node: BrokerId,
    ) -> Result<Option<NodeIdentity>, StartError> {
        let bytes = match self.root.read(name) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(failed(&*self.root, "read", name)(source)),
        };
        let path = PathBuf::from(self.root.describe(name));
        let identity =
            NodeIdentity::decode(&bytes).map_err(|source| StartError::Identity { path, source })?;
        if identity.node != node {
            return Err(StartError::OtherNode {
                path: self.root.describe("").into(),
                found: identity.node,
                cluster: identity.cluster,
                expected: node,
            });
        }
        Ok(Some(identity))
    }

    /// The directory of the Raft log.
    pub fn raft(&self) -> Result<Arc<dyn Directory>, StartError> {
        self.open_directory(RAFT)
    }

    /// The directory of the snapshots.
    pub fn snapshots(&self) -> Result<Arc<dyn Directory>, StartError> {
        self.open_directory(SNAPSHOTS)
    }

    /// The directory in which the journal has its own.
    pub(super) fn journal_parent(&self) -> Arc<dyn Directory> {
        Arc::clone(&self.root)
    }

    /// Whether this controller has ever held staged records.
    pub(super) fn has_journal(&self) -> Result<bool, StartError> {
        JournalPlace::exists_in(&*self.root).map_err(failed(&*self.root, "list", ""))
    }

    /// The directory for a snapshot of another controller.
    pub fn incoming(&self) -> Result<Arc<dyn Directory>, StartError> {
        self.open_directory(INCOMING)
    }

    /// The path of the checkpoint; `None` on a disk in memory, where sled cannot open files.
    pub fn checkpoint(&self) -> Option<PathBuf> {
        Some(self.root.system_path()?.join(CHECKPOINT))
    }

    fn open_directory(&self, name: &str) -> Result<Arc<dyn Directory>, StartError> {
        self.root.open_directory(name).map_err(failed(&*self.root, "open", name))
    }

    /// Whether there is a file or a directory with this name.
    fn has(&self, name: &str) -> Result<bool, StartError> {
        let names = self.root.list().map_err(failed(&*self.root, "list", ""))?;
        Ok(names.iter().any(|found| found == name))
    }

    /// Whether a directory exists and is not empty. Makes none.
    fn has_files(&self, name: &str) -> Result<bool, StartError> {
        if !self.has(name)? {
            return Ok(false);
        }
        let names = self.open_directory(name)?.list().map_err(failed(&*self.root, "list", name))?;
        Ok(!names.is_empty())
    }
}

fn failed(
    root: &dyn Directory,
    action: &'static str,
    name: &str,
) -> impl Fn(io::Error) -> StartError {
    let path = PathBuf::from(root.describe(name));
    move |source| StartError::Directory { action, path: path.clone(), source }
}

#[cfg(test)]
mod tests {
    use ottla_env::disk::{DiskFault, MemoryDisk};

    use super::*;

    const NODE: BrokerId = BrokerId(1);

    /// The identity of a start that makes one when there is none.
    fn open(disk: &MemoryDisk, seed: u64) -> Result<NodeIdentity, StartError> {
        let directory = DataDirectory::open(disk, Path::new("data"))?;
        if let Some(identity) = directory.identity(NODE)? {
            return Ok(identity);
        }
        let random = Random::seeded(seed);
        let cluster = ClusterId(random.u128());
        let identity = NodeIdentity { cluster, ..directory.draft(NODE, &random)? };
        directory.write_identity(&identity)?;
        assert!(directory.has_draft()?);
        directory.delete_draft()?;
        Ok(identity)
    }

    /// The identity that a start has returned is the one that every later start finds.
    #[test]
    fn a_power_loss_at_every_operation_leaves_the_whole_identity_or_none() {
        let operations = {
            let disk = MemoryDisk::default();
            open(&disk, 1).unwrap();
            disk.operations()
        };
        for at in 0..=operations {
            let disk = MemoryDisk::with_fault(at, DiskFault::PowerLoss);
            let first = open(&disk, 1);
            assert_eq!(first.is_ok(), at == operations);
            for loss in disk.power_losses(10) {
                let left = disk.after(loss);
                let second = open(&left, 2).unwrap();
                if let Ok(first) = &first {
                    assert_eq!(second, *first, "{loss:?}");
                }
                assert_eq!(open(&left, 3).unwrap(), second, "operation {at}, {loss:?}");
            }
        }
    }
}

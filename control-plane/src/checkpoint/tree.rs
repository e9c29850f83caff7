//! The sled tree.

use std::fs::{self, File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use ottla_format::checkpoint::{CHECKPOINT_HEAD_KEY, CheckpointHead};
use ottla_format::software_version::SoftwareVersion;
use ottla_format::state::StateRecord;
use ottla_model::ClusterId;

use super::batches::SledBatches;
use super::{CheckpointError, LoadedCheckpoint};
use crate::limits::{CHECKPOINT_CACHE_BYTES, CHECKPOINT_CLOSE_MS_MAX};
use crate::state::State;
use crate::state::change_tracker::DirtyKeys;
use crate::state::changed_records::RecordChange;
use crate::state::load::{StateIdentity, StateLoader};

/// An open tree.
#[derive(Debug)]
pub(super) struct SledTree(pub(super) sled::Db);

/// Calls sled and turns its panics into errors. The caller deletes the tree after any error, so
/// nothing half-changed is seen again.
fn catch_panic<T>(call: impl FnOnce() -> Result<T, CheckpointError>) -> Result<T, CheckpointError> {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(CheckpointError::Panicked(text.unwrap_or("it panicked").to_owned()))
    })
}

/// Waits until sled's threads have released the file of a tree that this process has closed. When
/// they take too long, opening fails at the same lock. (The lock of the data directory keeps a second
/// process away.)
fn wait_until_closed(file: &Path) {
    let Ok(file) = File::open(file) else { return };
    // Closing would not release the lock while a child process that is being spawned shares the file.
    if file.try_lock().and_then(|()| file.unlock().map_err(TryLockError::Error)).is_ok() {
        return;
    }
    let (unlocked, wait) = mpsc::channel();
    let waiter = thread::Builder::new().name("checkpoint-lock".to_owned()).spawn(move || {
        let locked = file.lock().and_then(|()| file.unlock());
        // Fails when the caller has given up waiting.
        let _ = unlocked.send(locked.is_ok());
    });
    if waiter.is_ok() {
        let _ = wait.recv_timeout(Duration::from_millis(CHECKPOINT_CLOSE_MS_MAX));
    }
}

/// The tree holds the keys of users, and sled has no option for modes. The directory's mode covers its later files.
fn make_private(directory: &Path) -> io::Result<()> {
    fs::set_permissions(directory, Permissions::from_mode(0o700))?;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let mode = if entry.file_type()?.is_dir() { 0o700 } else { 0o600 };
        fs::set_permissions(entry.path(), Permissions::from_mode(mode))?;
    }
    Ok(())
}

impl SledTree {
    pub(super) fn open(path: &Path) -> Result<Self, CheckpointError> {
        wait_until_closed(&path.join("db"));
        catch_panic(|| {
            let config = sled::Config::new()
                .path(path)
                .cache_capacity(CHECKPOINT_CACHE_BYTES)
                // Flushed after each write instead: between writes there is nothing to flush.
                .flush_every_ms(None);
            let tree = Self(config.open()?);
            if let Err(error) = make_private(path) {
                tracing::warn!(%error, path = %path.display(), "cannot make the checkpoint private");
            }
            Ok(tree)
        })
    }

    /// The state it holds; `None` when it is empty.
    pub(super) fn load(
        &self,
        cluster: ClusterId,
    ) -> Result<Option<LoadedCheckpoint>, CheckpointError> {
        catch_panic(|| self.load_state(cluster))
    }

    fn load_state(&self, cluster: ClusterId) -> Result<Option<LoadedCheckpoint>, CheckpointError> {
        let Some(head) = self.0.get(CHECKPOINT_HEAD_KEY)? else {
            return if self.0.is_empty() { Ok(None) } else { Err(CheckpointError::NoHead) };
        };
        let head = CheckpointHead::decode(&head)?;
        if head.cluster != cluster {
            return Err(CheckpointError::ForeignCluster(head.cluster));
        }
        let CheckpointHead { applied, digest, meta, .. } = head;
        let mut loader = StateLoader::new(StateIdentity { cluster, applied, digest });
        for entry in &*self.0 {
            let (key, value) = entry?;
            if *key != CHECKPOINT_HEAD_KEY {
                loader.load(StateRecord::decode(&key, &value)?)?;
            }
        }
        let mut state = loader.finish()?;
        state.loaded_from_checkpoint();
        Ok(Some(LoadedCheckpoint { state, meta }))
    }

    /// The size of its files.
    pub(super) fn bytes_on_disk(&self) -> Result<u64, CheckpointError> {
        catch_panic(|| Ok(self.0.size_on_disk()?))
    }

    pub(super) fn write(
        &self,
        copy: &State,
        dirty: &DirtyKeys,
        meta: &[u8],
    ) -> Result<(), CheckpointError> {
        catch_panic(|| {
            let mut batches = SledBatches::new(&self.0);
            let mut added = Ok(());
            copy.changed_records(dirty, &mut |change| {
                if added.is_ok() {
                    added = batches.add(change);
                }
            });
            added?;
            let StateIdentity { cluster, applied, digest } = copy.identity();
            let (feature_level, software) = (copy.feature_level(), SoftwareVersion::THIS);
            let meta = meta.to_vec();
            let head = CheckpointHead { feature_level, software, cluster, applied, digest, meta };
            batches.add(RecordChange::Put((CHECKPOINT_HEAD_KEY.to_vec(), head.encode())))?;
            batches.finish()?;
            self.0.flush()?;
            Ok(())
        })
    }
}

//! The data sets of `tests/fixtures/releases`, unpacked.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use ottla_control_plane::controller::data_dir::DataDirectory;
use ottla_control_plane::snapshot::Snapshots;
use ottla_control_plane::state::State;
use ottla_env::disk::{Disk, LocalDisk, MemoryDisk};
use ottla_format::feature_level::NEWEST;
use ottla_model::BrokerId;
use ottla_object_io::{Store, memory};
use tempfile::TempDir;

use crate::directory::V1Directory;
use crate::state::V1State;
use crate::{Migration, MigrationError};

pub const ENDINGS: [&str; 2] = ["stopped", "killed"];
pub const LOG: &str = "controller/raft/0000000000000000.log";

pub struct Fixture(TempDir);

impl Fixture {
    pub fn new(ending: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures/releases");
        let mut tar = Command::new("tar");
        tar.arg("-xzf")
            .arg(all.join(format!("0.1.0-{ending}.tar.gz")))
            .arg("-C")
            .arg(folder.path());
        assert!(tar.status().unwrap().success());
        Self(folder)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn edit(&self, name: &str, edit: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = fs::read(self.path(name)).unwrap();
        edit(&mut bytes);
        fs::write(self.path(name), bytes).unwrap();
    }

    /// The files below a folder, by their paths in it. The lock only holds a process id.
    pub fn files(&self, folder: &str) -> BTreeMap<String, Vec<u8>> {
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(self.path(folder)).unwrap().map(Result::unwrap) {
            let name = entry.file_name().into_string().unwrap();
            if entry.path().is_dir() {
                let below = self.files(&format!("{folder}/{name}")).into_iter();
                files.extend(below.map(|(path, bytes)| (format!("{name}/{path}"), bytes)));
            } else if name != "lock" {
                files.insert(name, fs::read(entry.path()).unwrap());
            }
        }
        files
    }

    /// The snapshots, the oldest first.
    pub fn snapshots(&self) -> Vec<String> {
        let names = self.files("controller/snapshots").into_keys();
        names.map(|name| format!("controller/snapshots/{name}")).collect()
    }

    pub fn remove_checkpoint(&self) {
        fs::remove_dir_all(self.path("controller/checkpoint")).unwrap();
    }

    pub async fn store(&self) -> Arc<dyn Store> {
        let store = memory();
        for (key, bytes) in self.files("objects") {
            assert!(store.put_if_absent(&key, bytes.into()).await.unwrap());
        }
        store
    }

    /// The controller's files without the checkpoint, in the directory `data` of a disk in memory.
    pub fn in_memory(&self) -> MemoryDisk {
        let disk = MemoryDisk::default();
        for (path, bytes) in self.files("controller") {
            let path = format!("data/controller/{path}");
            let (folder, name) = path.rsplit_once('/').unwrap();
            if !folder.contains("checkpoint") {
                disk.directory(folder).replace(name, &bytes).unwrap();
            }
        }
        disk
    }

    pub fn migration(&self) -> Migration {
        migration(LocalDisk::default(), self.0.path())
    }

    pub fn recover(&self) -> Result<V1State, MigrationError> {
        V1Directory::open(Arc::new(LocalDisk::default()), self.0.path())?.unwrap().recover()
    }
}

pub fn migration(disk: impl Disk, data_dir: impl Into<PathBuf>) -> Migration {
    Migration {
        disk: Arc::new(disk),
        data_dir: data_dir.into(),
        node: BrokerId(1),
        raft_id: 7,
        feature_level: NEWEST,
        accept_loss_up_to: None,
    }
}

/// The state in the directory of a finished migration.
pub fn migrated_state(migration: &Migration) -> State {
    let directory = DataDirectory::open(&*migration.disk, &migration.data_dir).unwrap();
    let identity = directory.identity(migration.node).unwrap().unwrap();
    let snapshots = Snapshots::new(directory.snapshots().unwrap(), identity.cluster);
    snapshots.open().unwrap().newest.unwrap().1
}

//! The operator's work on a machine's disk: copies, replacements and restores.

use std::sync::{Arc, Mutex};

use ottla_control_plane::limits::SNAPSHOTS_KEPT;
use ottla_env::Random;
use ottla_env::disk::{MemoryDisk, PowerLoss};
use ottla_operations::{RestoredDirectory, restore};
use ottla_telemetry::Metrics;

use super::{Server, with_causes};
use crate::nodes::disaster::Restore;
use crate::nodes::lock;
use crate::nodes::process::Process;

const JOURNAL: &str = "/data/controller/journal";

impl Server {
    /// A snapshot of the volume, also while the node runs.
    pub fn copy_disk(&self) -> MemoryDisk {
        self.disk.after(PowerLoss::LosesNothing)
    }

    /// Puts another disk in the place of the old one.
    pub fn set_disk(&mut self, disk: MemoryDisk) {
        assert!(self.running.is_none(), "the node runs");
        self.disk = disk;
        self.set_sync_time();
    }

    /// Puts an empty disk in the place of the old one.
    pub fn replace_disk(&mut self) {
        self.set_disk(MemoryDisk::default());
    }

    /// Removes all snapshots but the newest ones, also those that are being sent.
    pub fn remove_old_snapshots(&self) {
        let directory = self.disk.directory("/data/controller/snapshots");
        let mut names = directory.list().expect("the disk works");
        names.sort();
        for name in names.iter().rev().skip(SNAPSHOTS_KEPT) {
            directory.remove(name).expect("the disk works");
        }
    }

    /// The number of the journal's files.
    pub fn journal_files(&self) -> usize {
        self.disk.directory(JOURNAL).list().map_or(0, |names| names.len())
    }

    /// Empties the journal of a node that does not run.
    pub fn empty_journal(&self) {
        let directory = self.disk.directory(JOURNAL);
        for name in directory.list().unwrap_or_default() {
            directory.remove(&name).expect("the disk works");
        }
    }

    /// Runs `ottla controller restore` on this machine.
    pub fn start_restore(&self, now_ms: u64) -> Restore {
        let process = Process::new(self.address(), &self.shared.network, now_ms);
        let outcome = Arc::<Mutex<Option<Result<(), String>>>>::default();
        let random = Random::seeded(self.random.u64());
        let (store, options) = (self.store.clone(), &self.options);
        let store =
            ottla_object_io::reliable(store, &options.store, random.clone(), Metrics::new());
        let directory = RestoredDirectory {
            node: options.cluster.node_id,
            disk: Arc::new(self.disk.clone()),
            data_dir: options.data_dir.clone(),
        };
        let (shown, trace) = (outcome.clone(), self.shared.trace.clone());
        process.spawn(async move {
            let report = restore(&store, Some(directory), &random).await;
            if let Ok(report) = &report {
                trace.note(format_args!("restored: {:?}", report.recommitted));
            }
            *lock(&shown) = Some(report.map(drop).map_err(with_causes));
        });
        Restore { process, outcome }
    }
}

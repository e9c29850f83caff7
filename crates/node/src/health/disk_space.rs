//! The free space of a controller's disk.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::disk::{Disk, DiskSpace};
use ottla_env::{delay, spawn_blocking};
use ottla_model::human_bytes;
use ottla_monitor::health::Finding;
use ottla_telemetry::Metrics;
use tokio::sync::watch;

/// A disk is nearly full below this part of its size. A large one is not while it has room for many snapshots.
const FREE_PARTS: u64 = 6;
const AMPLE_BYTES: u64 = 4 << 30;

/// See the module.
pub struct DiskSpaceWatch {
    directory: PathBuf,
    warning: watch::Sender<Option<Finding>>,
}

impl DiskSpaceWatch {
    pub fn new(directory: PathBuf) -> Self {
        Self { directory, warning: watch::Sender::new(None) }
    }

    /// The warning of the last measurement. A report never waits for a disk that hangs.
    pub fn warning(&self) -> Option<Finding> {
        self.warning.borrow().clone()
    }

    /// Measures after each interval. Never returns.
    pub async fn run(&self, disk: Arc<dyn Disk>, interval: Duration, metrics: &Metrics) {
        loop {
            let (disk, directory) = (Arc::clone(&disk), self.directory.clone());
            if let Ok(Some(space)) = spawn_blocking(move || disk.space(&directory)).await {
                self.note(space, metrics);
            }
            delay(interval).await;
        }
    }

    fn note(&self, DiskSpace { available, size }: DiskSpace, metrics: &Metrics) {
        metrics.monitor().disk_bytes.with(["available"]).set(available.cast_signed());
        metrics.monitor().disk_bytes.with(["size"]).set(size.cast_signed());
        let state_bytes = metrics.memory.bytes.with(["state"]).get().unsigned_abs();
        let warning =
            (available < (size / FREE_PARTS).min(AMPLE_BYTES.max(4 * state_bytes))).then(|| {
                let (place, available, size) =
                    (self.directory.display(), human_bytes(available), human_bytes(size));
                let message = format!("the disk of {place} has {available} of {size} free");
                Finding::new(
                    "disk_nearly_full",
                    None,
                    message,
                    "grow the volume, or remove files that are not Ottla's",
                )
            });
        if let (None, Some(Finding { id, message, remedy, .. })) =
            (self.warning.send_replace(warning.clone()), warning)
        {
            tracing::warn!(warning = id, "{message}; {remedy}");
        }
    }
}

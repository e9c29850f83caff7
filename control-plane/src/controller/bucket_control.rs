//! The bucket that a controller claims, and the values that the keepers of all its terms share.

use std::sync::Arc;

use ottla_env::{Random, spawn_blocking};
use ottla_format::claim::Claim;
use ottla_object_io::Store;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::data_dir::DataDirectory;
use crate::limits::HAND_OVER_INTERVAL_MIN;

/// The clock that dates the objects of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreClock {
    /// That of a service, which is independent of the nodes.
    Service,
    /// That of a directory, which is usually this machine's.
    FileSystem,
}

/// The bucket against which a leader proves its history.
#[derive(Clone, Debug)]
pub struct BucketOptions {
    /// The cluster's bucket.
    pub store: Arc<dyn Store>,
    /// The cluster has an archive: a commit waits until its partitions are in it.
    pub has_archive: bool,
    /// `controller.accept_loss_up_to`: the number in a refusal for missing objects that the operator accepts.
    pub accepted_loss: Option<u64>,
    /// The clock that dates its objects. `None`: the leader has no gap in its time confirmed.
    pub clock: Option<StoreClock>,
    /// Names holders, and spreads retries.
    pub random: Random,
}

impl BucketOptions {
    /// A bucket to which this process writes no archive.
    pub fn new(store: Arc<dyn Store>, random: Random) -> Self {
        Self { store, has_archive: false, accepted_loss: None, clock: None, random }
    }
}

/// See the module. Cheap to clone; it keeps the data directory locked.
#[derive(Clone, Debug)]
pub(crate) struct BucketControl {
    pub options: watch::Sender<Option<BucketOptions>>,
    pub directory: DataDirectory,
    /// The last entry of the files when this process opened them.
    pub last_at_open: u64,
    /// The last claim that the files had then.
    pub claim_at_open: Option<Claim>,
    last_claim: Arc<Mutex<Option<Claim>>>,
    handed_over: Arc<Mutex<Option<Instant>>>,
}

impl BucketControl {
    pub fn new(directory: DataDirectory, last_at_open: u64, last_claim: Option<Claim>) -> Self {
        Self {
            options: watch::Sender::default(),
            directory,
            last_at_open,
            claim_at_open: last_claim.clone(),
            last_claim: Arc::new(Mutex::new(last_claim)),
            handed_over: Arc::default(),
        }
    }

    /// The last claim that this node wrote.
    pub fn last_claim(&self) -> Option<Claim> {
        self.last_claim.lock().clone()
    }

    /// Records a claim that is in the bucket. A file that lags only weakens the check for an older bucket.
    pub async fn record(&self, claim: &Claim) {
        let before = self.last_claim.lock().replace(claim.clone());
        if before.is_some_and(|before| before.entry == claim.entry) {
            return;
        }
        let (directory, claim) = (self.directory.clone(), claim.clone());
        if let Ok(Err(error)) = spawn_blocking(move || directory.write_claim(&claim)).await {
            tracing::warn!(%error, "cannot record the claim of the object store on disk");
        }
    }

    /// Whether this node may hand leadership over for lack of a proof; if so, it counts as done.
    pub fn reserve_hand_over(&self) -> bool {
        let mut last = self.handed_over.lock();
        let is_due = last.is_none_or(|last| last.elapsed() >= HAND_OVER_INTERVAL_MIN);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

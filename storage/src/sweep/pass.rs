//! One pass over condemned objects, and one over the bucket's listing.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_control_api::{CondemnedObject, KnownObject, ObjectStanding, SweepMark};
use ottla_env::delay;
use ottla_format::command::ForgetObjects;
use ottla_jobs::JobProgress;
use ottla_model::{AppliedIndex, LeaseEpoch, ObjectId, ObjectName};
use ottla_object_io::{FolderListing, StoreError, keys, read_heights, write_height};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::deletion_log::DeletionLog;
use super::inventory::Inventory;
use super::plan::{BucketListing, deletes_max, note_time};
use super::shrinkage::Shrinkage;
use super::{SweepError, SweepOptions, SweepParts};
use crate::limits::{
    SWEEP_BATCH, SWEEP_CONDEMNED_KEPT_MAX, SWEEP_DELETES_PER_SECOND, SWEEP_NAMES_AT_ONCE,
    SWEEP_ORPHANS_MAX,
};

/// Makes passes. See the module's essay.
#[derive(Debug)]
pub struct Sweeper {
    pub(super) parts: SweepParts,
    pub(super) options: SweepOptions,
    shrinkage: Mutex<Shrinkage>,
    pub(super) inventory: Mutex<Inventory>,
    pub(super) progress: JobProgress,
}

/// The result of a pass over condemned objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CondemnedPass {
    /// Deleted and forgotten.
    pub deleted: u64,
    /// Could not be deleted.
    pub failed: u64,
    /// More objects are due, and wait because the bucket has shrunk enough for now.
    pub is_held_back: bool,
    /// The control plane's mark: while it stays the same, no new orphans are expected.
    pub mark: SweepMark,
    /// The applied index of the state.
    pub applied: AppliedIndex,
}

/// The result of a pass over the bucket's listing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OrphanPass {
    /// Objects in the listing.
    pub listed: u64,
    /// Objects that were skipped because they were too young.
    pub young: u64,
    /// Objects of nobody that the state knows. Only an operator deletes them: see `foreign`.
    pub foreign: u64,
    /// Orphans that were found.
    pub orphans: u64,
    /// Orphans that were deleted.
    pub deleted: u64,
    /// Orphans that could not be deleted.
    pub failed: u64,
    /// No orphan was deleted because they are too large a part of the bucket.
    pub refused: bool,
    /// Live objects that the listing lacks. While there are any, no orphan is deleted.
    pub missing: u64,
}

impl OrphanPass {
    /// Whether there was nothing to delete, and no object that still has to grow old.
    pub(super) fn found_nothing(&self) -> bool {
        self.young == 0 && self.orphans == 0
    }
}

impl Sweeper {
    /// A sweeper; nothing runs until a pass is called.
    pub fn new(parts: SweepParts, options: SweepOptions) -> Self {
        let shrinkage = Mutex::new(Shrinkage::new(options.share_percent));
        Self {
            parts,
            options,
            shrinkage,
            inventory: Mutex::default(),
            progress: JobProgress::default(),
        }
    }

    /// The lease is a new one: another process may have swept before.
    pub(super) fn begin_lease(&self) {
        self.shrinkage.lock().forget_size();
        self.inventory().forget_listing();
    }

    /// Deletes and forgets condemned objects that are due, as many as one pass may. `lease` is that of
    /// the sweep; `None` where the cluster's feature level allows none.
    ///
    /// # Errors
    /// When the control plane does not answer, or the lease is over. An object that was deleted and
    /// not forgotten is deleted again.
    pub async fn sweep_condemned(
        &self,
        lease: Option<LeaseEpoch>,
    ) -> Result<CondemnedPass, SweepError> {
        let metrics = &self.parts.metrics.sweep;
        let mut pass = CondemnedPass::default();
        let mut failed: BTreeSet<ObjectId> = BTreeSet::new();
        let mut log = DeletionLog::new("condemned");
        let (mut left, mut kept) = (None, 0);
        loop {
            // Failed and kept objects come first again; the others are behind them.
            let max = SWEEP_BATCH + failed.len() + kept;
            let page = self.parts.control.condemned(max).await?;
            metrics.condemned.set(i64::try_from(page.condemned).unwrap_or(i64::MAX));
            (pass.mark, pass.applied) = (page.mark, page.applied);
            let left =
                left.get_or_insert_with(|| deletes_max(page.objects, self.options.share_percent));
            let (mut due, is_full) = (page.due.clone(), page.due.len() >= max);
            if !due.is_empty() {
                let kept_below = self.condemned_kept_below().await?;
                due.retain(|object| kept_below.is_none_or(|below| object.id > below));
            }
            kept = page.due.len() - due.len();
            if due.is_empty() && is_full && kept < SWEEP_CONDEMNED_KEPT_MAX {
                // Twice as many next time, so that few queries pass them all.
                kept *= 2;
                continue;
            }
            due.retain(|object| !failed.contains(&object.id));
            due.truncate(usize::try_from(*left).unwrap_or(usize::MAX).min(SWEEP_BATCH));
            let found = due.len();
            let due = self.within_share(due).await?;
            pass.is_held_back = due.len() < found;
            if due.is_empty() || failed.len() > SWEEP_BATCH {
                return Ok(pass);
            }
            let names: Vec<ObjectName> = due.iter().map(|object| object.name).collect();
            let results = self.delete(&names, &mut log).await;
            let mut gone = Vec::with_capacity(due.len());
            for (object, deleted) in due.iter().zip(results) {
                if deleted {
                    gone.push(object.id);
                } else {
                    failed.insert(object.id);
                }
            }
            pass.failed = failed.len() as u64;
            let deleted = gone.len() as u64;
            *left = left.saturating_sub(due.len() as u64);
            if !gone.is_empty() {
                let forget = ForgetObjects { objects: gone, lease };
                self.parts.control.forget_objects(forget).await?;
                pass.deleted += deleted;
                metrics.objects.with(["condemned"]).add(deleted);
                metrics.condemned.sub(i64::try_from(deleted).unwrap_or(i64::MAX));
            }
            if pass.is_held_back {
                // New objects of brokers make room for more deletes, and a pass has to end.
                return Ok(pass);
            }
        }
    }

    /// Deletes and forgets condemned objects that are not due, to make room in a full bucket. The caller knows that no
    /// reader and no restore needs them. Those that may hold the records of a missing object stay.
    ///
    /// # Errors
    /// As [`Self::sweep_condemned`].
    ///
    /// # Panics
    /// When an object is not condemned.
    pub async fn sweep_early(
        &self,
        objects: &[KnownObject],
        lease: LeaseEpoch,
    ) -> Result<CondemnedPass, SweepError> {
        assert!(objects.iter().all(|object| object.condemned_at.is_some()), "I-LIVE: {objects:?}");
        let kept_below = self.condemned_kept_below().await?;
        let is_free = |object: &&KnownObject| kept_below.is_none_or(|below| object.id > below);
        let objects: Vec<&KnownObject> = objects.iter().filter(is_free).collect();
        let mut pass = CondemnedPass::default();
        let mut log = DeletionLog::new("condemned");
        for batch in objects.chunks(SWEEP_BATCH) {
            let names: Vec<ObjectName> = batch.iter().map(|object| object.name).collect();
            let results = batch.iter().zip(self.delete(&names, &mut log).await);
            let gone: Vec<ObjectId> =
                results.filter_map(|(object, is_gone)| is_gone.then_some(object.id)).collect();
            pass.deleted += gone.len() as u64;
            pass.failed += (batch.len() - gone.len()) as u64;
            let forget = ForgetObjects { objects: gone, lease: Some(lease) };
            self.parts.control.forget_objects(forget).await?;
        }
        Ok(pass)
    }

    /// The first of these objects, as many as the bucket may lose now.
    async fn within_share(
        &self,
        mut due: Vec<CondemnedObject>,
    ) -> Result<Vec<CondemnedObject>, SweepError> {
        let shrinkage = || self.shrinkage.lock();
        let (bytes, now) = (due.iter().map(|object| object.size).sum(), Instant::now());
        let needs_size = !due.is_empty() && shrinkage().needs_size(bytes, now);
        if needs_size {
            let size = self.parts.control.object_bytes().await?;
            let hour = self.parts.control.bucket_hour().await?;
            shrinkage().set_size(size, hour, now);
        }
        let mut shrinkage = shrinkage();
        let within = due.iter().take_while(|object| shrinkage.reserve(object.size)).count();
        due.truncate(within);
        Ok(due)
    }

    /// The same without a delete: while the sweep is paused, heights are still written.
    ///
    /// # Errors
    /// When the control plane does not answer.
    pub(super) async fn look_at_condemned(&self) -> Result<CondemnedPass, SweepError> {
        let page = self.parts.control.condemned(0).await?;
        let condemned = i64::try_from(page.condemned).unwrap_or(i64::MAX);
        self.parts.metrics.sweep.condemned.set(condemned);
        Ok(CondemnedPass { mark: page.mark, applied: page.applied, ..CondemnedPass::default() })
    }

    /// Leaves the state's height in the bucket and removes the previous one. `None`: another process
    /// may have left any.
    ///
    /// # Errors
    /// When the store does not accept it.
    pub async fn write_height(
        &self,
        height: AppliedIndex,
        previous: Option<AppliedIndex>,
    ) -> Result<(), StoreError> {
        let SweepParts { cluster, store, .. } = &self.parts;
        let previous = match previous {
            Some(previous) => vec![previous],
            None => read_heights(&**store, *cluster).await?,
        };
        write_height(&**store, *cluster, height, &previous).await
    }

    /// Lists the bucket and deletes the orphans in it, as many as one pass may. It deletes none while the listing
    /// lacks live objects.
    ///
    /// # Errors
    /// When the listing is not complete or the control plane does not answer. Nothing was deleted.
    pub async fn sweep_orphans(&self) -> Result<OrphanPass, SweepError> {
        let SweepParts { cluster, store, clock, metrics, .. } = &self.parts;
        let mut listing = BucketListing::default();
        let mut pass = OrphanPass::default();
        let mut orphans = Vec::new();
        let mut unlisted = self.live_objects().await?;
        let mut folders = FolderListing::new(&**store, keys::object_folders(*cluster));
        while let Some(entries) = folders.next().await? {
            self.progress.note();
            unlisted.remove_listed(*cluster, &entries);
            listing.add(*cluster, &entries, clock.now(), self.options.orphan_age);
            if listing.names.len() >= SWEEP_NAMES_AT_ONCE {
                self.find_orphans(&mut listing, &mut pass, &mut orphans).await?;
            }
        }
        self.find_orphans(&mut listing, &mut pass, &mut orphans).await?;
        pass.listed = listing.objects;
        pass.young = listing.young;
        pass.foreign += listing.foreign;
        metrics.sweep.orphans.set(i64::try_from(pass.orphans).unwrap_or(i64::MAX));
        metrics.sweep.foreign.set(i64::try_from(pass.foreign).unwrap_or(i64::MAX));
        self.report_leftover(
            listing.oldest_left_ms.into_iter().chain(listing.oldest_orphan_ms).min(),
        );

        pass.missing = self.note_listing(unlisted).await?;
        if pass.missing > 0 {
            return Ok(pass);
        }
        if pass.orphans > deletes_max(pass.listed, self.options.share_percent) {
            pass.refused = true;
            metrics.sweep.refused.inc();
            tracing::error!(
                orphans = pass.orphans,
                objects = pass.listed,
                share_percent = self.options.share_percent,
                "too many objects in the bucket are unknown to this cluster's metadata, so none of \
                 them is deleted: check that the bucket and the data directory belong to the same \
                 cluster; if they do, `ottla sweep run --force` deletes them"
            );
            return Ok(pass);
        }
        let mut log = DeletionLog::new("orphan");
        for batch in orphans.chunks(SWEEP_BATCH) {
            let deleted =
                self.delete(batch, &mut log).await.into_iter().filter(|deleted| *deleted).count();
            pass.deleted += deleted as u64;
            pass.failed += (batch.len() - deleted) as u64;
            metrics.sweep.objects.with(["orphan"]).add(deleted as u64);
            metrics.sweep.orphans.sub(deleted as i64);
        }
        if pass.deleted == pass.orphans {
            self.report_leftover(listing.oldest_left_ms);
        }
        Ok(pass)
    }

    /// Publishes the upload time of the oldest object that stays although nothing refers to it.
    pub(super) fn report_leftover(&self, oldest_ms: Option<i64>) {
        let seconds = oldest_ms.map_or(0, |ms| (ms / 1_000).max(1));
        self.parts.metrics.sweep.oldest_leftover.set(seconds);
    }

    /// Asks the control plane about a listing's new names, and adds the orphans among them.
    async fn find_orphans(
        &self,
        listing: &mut BucketListing,
        pass: &mut OrphanPass,
        orphans: &mut Vec<ObjectName>,
    ) -> Result<(), SweepError> {
        for page in std::mem::take(&mut listing.names).chunks(SWEEP_NAMES_AT_ONCE) {
            let names = page.iter().map(|listed| listed.name).collect();
            for (listed, standing) in page.iter().zip(self.parts.control.standings(names).await?) {
                match standing {
                    ObjectStanding::Orphan if !listed.is_young => {
                        pass.orphans += 1;
                        note_time(&mut listing.oldest_orphan_ms, listed.modified_ms);
                        if orphans.len() < SWEEP_ORPHANS_MAX {
                            orphans.push(listed.name);
                        }
                    }
                    ObjectStanding::Orphan | ObjectStanding::Foreign => {
                        pass.foreign += u64::from(!listed.is_young);
                        note_time(&mut listing.oldest_left_ms, listed.modified_ms);
                    }
                    ObjectStanding::Committed | ObjectStanding::Undecided => {}
                }
            }
        }
        Ok(())
    }

    /// Deletes objects, at a pace that leaves the store to others. Returns for each, in order, whether it is
    /// gone. Those that are gone go into the log.
    pub(super) async fn delete(&self, names: &[ObjectName], log: &mut DeletionLog) -> Vec<bool> {
        let SweepParts { cluster, store, metrics, .. } = &self.parts;
        self.progress.note();
        let began = Instant::now();
        let keys: Vec<String> = names.iter().map(|name| keys::object(*cluster, name)).collect();
        let (gone, error) = match store.delete_many(&keys).await {
            Ok(results) => {
                let gone = results.iter().map(Result::is_ok).collect();
                (gone, results.into_iter().find_map(Result::err))
            }
            Err(error) => (vec![false; names.len()], Some(error)),
        };
        if let Some(error) = error {
            let objects = gone.iter().filter(|is_gone| !**is_gone).count() as u64;
            metrics.sweep.failures.add(objects);
            tracing::warn!(
                objects, %error,
                "some objects could not be deleted; a later pass retries"
            );
        }
        for (object, _) in names.iter().zip(&gone).filter(|(_, is_gone)| **is_gone) {
            log.add(*object);
        }
        // Fewer objects are the last ones for now.
        if names.len() >= SWEEP_BATCH {
            let pace = Duration::from_secs(names.len() as u64) / SWEEP_DELETES_PER_SECOND;
            delay(pace.saturating_sub(began.elapsed())).await;
        }
        gone
    }
}

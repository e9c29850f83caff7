//! `ottla fsck --repair`: writes damaged objects anew, and gives up the records that are lost, so that consumers get
//! past them.
//!
//! Every batch with a right checksum is saved (`salvage`). Each damaged object is copied to `<cluster>/damaged/` before
//! anything changes, because the sweep deletes it once it is replaced.
//!
//! A partition whose first records are lost begins behind them. Anywhere else, a batch without records takes
//! their place: it covers the same offsets, and every client continues behind it. Kafka's log cleaner leaves
//! such batches, too.
//!
//! A replacement is a merge. So it needs the lease of the merge, which this process
//! takes from the compactor for a moment. The state machine checks it like any other: what changed since the
//! check stays as it is.
//!
//! A later log start has no such condition. The repair therefore reads the records once more before it, and asks the
//! leader where they are: a person may have put an object back since the check, and a merge may have moved its
//! records. The moment between that answer and the trim is harmless. A merge moves only what it has read, so records
//! that nobody can read stay where the leader has just seen them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::view::ObjectRef;
use ottla_control_api::{
    KnownObject, MergeAssignment, MergePlan, PlannedExtent, PlannedWork, trims_behind,
};
use ottla_env::Clock;
use ottla_model::{BrokerAuthor, ClusterId, JobId, ObjectId, Offset, PartitionId, TimestampMs};
use ottla_object_io::{BucketRules, HiddenRules, StoreOptions, StoreUrl, repair_marker};
use ottla_storage::merge::{MergeLease, SalvagedPart};

use super::damaged_object::{DamagedObject, by_object};
use crate::access::{ClusterAccess, bytes_of_plan, pages};
use crate::error::OperationError;
use crate::lease::{as_compactor, take_lease};
use crate::lost_extents::retain_lost;
use crate::object_extents::{extents_and_indexes_in, retain_unmoved};
use crate::progress::{self, StepUnit};

/// An unfinished upload of this age is nobody's any more.
const UPLOAD_AGE_MS: i64 = 86_400_000;

/// The index objects of so many objects are found with one query.
const OPENED_OBJECTS_MAX: usize = 64;

/// The result of a repair.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// Partitions that begin later.
    pub trimmed: usize,
    /// Ranges of lost records that were replaced.
    pub replaced: u64,
    /// Objects that were written anew although all their remaining extents were readable.
    pub rewritten: u64,
    /// Records that were saved from damaged extents.
    pub saved: i64,
    /// The marker was lost or damaged, and is written again.
    pub has_new_marker: bool,
    /// The keys of the copies of damaged objects.
    pub kept: Vec<String>,
}

/// A repair between its steps.
struct RepairRun<'a> {
    access: &'a ClusterAccess,
    done: Repaired,
    /// The log starts that it has moved.
    starts: BTreeMap<PartitionId, Offset>,
    /// The objects with damaged extents that still hold intact batches.
    salvageable: BTreeSet<ObjectId>,
}

/// Saves the intact batches of the extents that are still damaged, gives up their other records, and writes unsound
/// objects and a damaged marker anew.
///
/// # Errors
/// When the control plane or the store does not answer. What was done stays, and the command can be repeated.
pub async fn repair(
    access: &ClusterAccess,
    mut damaged: Vec<MergePlan>,
    unsound: &[KnownObject],
) -> Result<Repaired, OperationError> {
    let (starts, salvageable) = (BTreeMap::new(), BTreeSet::new());
    let mut run = RepairRun { access, done: Repaired::default(), starts, salvageable };
    progress::begin("keeping copies of damaged objects");
    run.done.has_new_marker = repair_marker(&*access.store, access.cluster, &access.random).await?;
    let (mut lost, mut present) = (Vec::new(), BTreeSet::new());
    for plan in &mut damaged {
        retain_lost(access, plan).await?;
        lost.extend(run.examine(plan, &mut present).await?);
    }
    for KnownObject { id, name, size, .. } in unsound.iter().copied() {
        run.keep(&Arc::new(ObjectRef { id, name, size })).await?;
    }
    run.trim(lost).await?;
    let is_left = |extent: &PlannedExtent| {
        run.starts.get(&extent.partition).is_none_or(|start| extent.last_offset >= *start)
    };
    damaged.iter_mut().for_each(|plan| plan.extents.retain(is_left));
    damaged.retain(|plan| !plan.extents.is_empty());
    // The readable extents of a damaged object move, too, so that the object goes.
    let mut to_rewrite = unsound.to_vec();
    if !present.is_empty() {
        let known = access.objects().await?.into_iter();
        to_rewrite
            .extend(known.filter(|object| object.extents > 0 && present.contains(&object.id)));
    }
    if !damaged.is_empty() || !to_rewrite.is_empty() {
        let replace = async |author| run.replace(author, &damaged, &to_rewrite).await;
        as_compactor(access, JobId::MERGE, replace).await?;
    }
    Ok(Repaired { trimmed: run.starts.len(), ..run.done })
}

impl RepairRun<'_> {
    /// Reads a damaged object, and keeps a copy of it. Also returns whether there was anything to copy.
    async fn keep(
        &mut self,
        object: &Arc<ObjectRef>,
    ) -> Result<(DamagedObject, bool), OperationError> {
        let damaged = DamagedObject::read(self.access, object).await?;
        let kept = damaged.keep(self.access).await?;
        let is_present = kept.is_some();
        self.done.kept.extend(kept);
        Ok((damaged, is_present))
    }

    /// Keeps copies of the objects of damaged extents, and adds those to `present`. Returns the lost offsets.
    async fn examine(
        &mut self,
        plan: &MergePlan,
        present: &mut BTreeSet<ObjectId>,
    ) -> Result<Vec<PlannedExtent>, OperationError> {
        let mut lost_parts = Vec::new();
        for (object, extents) in by_object(plan) {
            let (damaged, is_present) = self.keep(&object).await?;
            present.extend(is_present.then_some(object.id));
            for extent in extents {
                for part in damaged.salvage(&extent) {
                    match part.batch {
                        Some(_) => drop(self.salvageable.insert(object.id)),
                        None if part.is_gap => {}
                        None => lost_parts.push((extent, part.extent)),
                    }
                }
            }
        }
        // These reads took time, and a trim has no condition.
        let mut lost = plan.clone();
        retain_unmoved(self.access, &mut lost).await?;
        let place = |extent: &PlannedExtent| (extent.partition, extent.base_offset);
        let unmoved: BTreeSet<_> = lost.extents.iter().map(place).collect();
        lost_parts.retain(|(whole, _)| unmoved.contains(&place(whole)));
        Ok(lost_parts.into_iter().map(|(_, part)| part).collect())
    }

    /// Moves the log starts of the partitions that begin with lost offsets.
    async fn trim(&mut self, mut lost: Vec<PlannedExtent>) -> Result<(), OperationError> {
        lost.sort_by_key(|extent| (extent.partition, extent.base_offset));
        let trims = trims_behind(&*self.access.control, &lost).await?;
        self.starts.extend(trims.iter().map(|trim| (trim.partition, trim.log_start)));
        if !trims.is_empty() {
            self.access.control.trim_partitions(trims).await?;
        }
        Ok(())
    }

    /// Replaces the damaged extents, and then merges the remaining extents of each group of objects.
    async fn replace(
        &mut self,
        author: BrokerAuthor,
        damaged: &[MergePlan],
        to_rewrite: &[KnownObject],
    ) -> Result<(), OperationError> {
        let access = self.access;
        let acquire =
            async || Ok(MergeLease::acquire(&*access.control, author, &access.random).await?);
        let mut lease = take_lease(access, JobId::MERGE, acquire).await?;
        let merger = access.merger();
        progress::begin("replacing damaged records");
        let of_damage = damaged.iter().flat_map(by_object).map(|(object, _)| object.id);
        let objects: Vec<ObjectId> =
            of_damage.chain(to_rewrite.iter().map(|object| object.id)).collect();
        // Only extents in the state can be replaced.
        for objects in objects.chunks(OPENED_OBJECTS_MAX) {
            let plan = extents_and_indexes_in(access, &objects.iter().copied().collect()).await?;
            if plan.work() == PlannedWork::OpenIndex {
                Box::pin(merger.merge(&plan.into(), &mut lease)).await?;
            }
        }
        for plan in damaged {
            let mut lost = MergePlan { extents: Vec::new(), ..plan.clone() };
            for (object, extents) in by_object(plan) {
                if !self.salvageable.contains(&object.id) {
                    lost.extents.extend(extents);
                    continue;
                }
                // One object at a time is in memory.
                let damaged = DamagedObject::read(access, &object).await?;
                let parts: Vec<_> = extents.iter().map(|extent| damaged.salvage(extent)).collect();
                merger.replace(plan, &parts, &mut lease).await?;
                parts.iter().flatten().for_each(|part| self.count(part));
            }
            lost.extents.sort_by_key(|extent| (extent.partition, extent.base_offset));
            self.done.replaced += merger.give_up(&lost, &mut lease).await?.replaced;
        }
        let bytes = to_rewrite.iter().map(|object| object.live_bytes).sum();
        progress::begin_counted("rewriting objects", StepUnit::Bytes, bytes);
        for objects in pages(to_rewrite) {
            let step = MergeAssignment::from(access.extents_in(objects).await?);
            let merging = Box::pin(merger.merge(&step, &mut lease));
            let merged =
                progress::reading(&access.metrics, bytes_of_plan(&step.plan), merging).await?;
            self.done.rewritten += merged.inputs;
        }
        Ok(())
    }

    fn count(&mut self, SalvagedPart { extent, batch, is_gap }: &SalvagedPart) {
        let is_trimmed =
            self.starts.get(&extent.partition).is_some_and(|start| extent.last_offset < *start);
        match batch {
            Some(_) => self.done.saved += extent.last_offset.0 - extent.base_offset.0 + 1,
            None => self.done.replaced += u64::from(!is_trimmed && !is_gap),
        }
    }
}

/// Aborts the cluster's multipart uploads that are older than a day, and returns their number.
///
/// # Errors
/// When the bucket refuses to list or abort them.
pub async fn abort_old_uploads(
    url: &StoreUrl,
    options: &StoreOptions,
    cluster: ClusterId,
) -> Result<usize, HiddenRules> {
    let before = TimestampMs(Clock::system().now().0 - UPLOAD_AGE_MS);
    BucketRules::abort_uploads(url, options, (&cluster.to_string(), before)).await
}

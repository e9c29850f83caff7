//! The extents in objects, those that index objects list included.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::view::{Extent, ObjectRef};
use ottla_control_api::{CallError, MergePlan, PlannedExtent, TypedCalls as _, queries};
use ottla_model::{ExtentFlags, ObjectId, Offset, PartitionId};
use ottla_object_io::{ReadCause, StoreError, StoreErrorKind};
use ottla_storage::index_object::IndexObject;

use crate::access::ClusterAccess;
use crate::error::OperationError;

/// Reads of an index object that looks damaged. Bytes can change on their way.
const READS_MAX: usize = 3;

/// An index object that is missing or damaged, and has extents.
#[derive(Clone, Debug)]
pub struct BrokenIndex {
    /// The index object.
    pub object: Arc<ObjectRef>,
    /// The error of its read.
    pub reason: String,
}

/// Extents with records, of which none is indexed.
#[derive(Debug)]
pub struct ObjectExtents {
    /// The extents. Listed ones can end before their log start.
    pub plan: MergePlan,
    /// The index objects whose lists are not among them.
    pub broken: Vec<BrokenIndex>,
}

/// The extents in objects, and the indexed extents of the index objects that pin them.
///
/// # Errors
/// When no leader answers.
pub async fn extents_and_indexes_in(
    access: &ClusterAccess,
    objects: &BTreeSet<ObjectId>,
) -> Result<MergePlan, CallError> {
    let objects: Vec<ObjectId> = objects.iter().copied().collect();
    match access.control.ask(queries::extents_and_indexes_in(objects.clone())).await {
        // A leader of an earlier version lacks the query, and has no index object.
        Err(CallError::Internal(_)) => access.control.ask(queries::extents_in(objects)).await,
        found => found,
    }
}

/// The extents in these objects. An index object among them is only verified.
///
/// # Errors
/// When the control plane or the store does not answer.
pub async fn find_object_extents(
    access: &ClusterAccess,
    objects: &BTreeSet<ObjectId>,
) -> Result<ObjectExtents, OperationError> {
    let plan = extents_and_indexes_in(access, objects).await?;
    with_lists(access, plan, |object| objects.contains(&object)).await
}

/// Replaces the indexed extents of a plan by their listed extents in the wanted objects.
///
/// # Errors
/// When the control plane or the store does not answer.
pub async fn with_lists(
    access: &ClusterAccess,
    plan: MergePlan,
    is_wanted: impl Fn(ObjectId) -> bool,
) -> Result<ObjectExtents, OperationError> {
    if !plan.extents.iter().any(PlannedExtent::is_indexed) {
        return Ok(ObjectExtents { plan, broken: Vec::new() });
    }
    let mut extents = Vec::new();
    let mut indexed: BTreeMap<u32, Vec<(PartitionId, Extent)>> = BTreeMap::new();
    for planned in &plan.extents {
        let Some(extent) = plan.extent(planned) else { continue };
        let is_indexed = extent.flags.contains(ExtentFlags::INDEXED);
        let found =
            if is_indexed { indexed.entry(planned.input).or_default() } else { &mut extents };
        found.push((planned.partition, extent));
    }
    let mut broken = Vec::new();
    for (input, indexed) in indexed {
        let object = &plan.inputs[input as usize];
        match read_lists(access, object, &indexed).await {
            Ok(listed) => {
                extents.extend(listed.into_iter().filter(|(_, extent)| {
                    extent.object().is_some_and(|object| is_wanted(object.id))
                }))
            }
            Err(error) => broken.extend(confirm_broken(access, object, error).await?),
        }
    }
    extents.sort_by_key(|(partition, extent)| (*partition, extent.base_offset));
    let MergePlan { inputs, extents, .. } = MergePlan::of_extents(&extents);
    Ok(ObjectExtents { plan: MergePlan { inputs, extents, ..plan }, broken })
}

async fn read_lists(
    access: &ClusterAccess,
    object: &ObjectRef,
    indexed: &[(PartitionId, Extent)],
) -> Result<Vec<(PartitionId, Extent)>, StoreError> {
    let read = || IndexObject::read(&*access.store, access.cluster, object, ReadCause::Inspect);
    let mut index = read().await;
    for _ in 1..READS_MAX {
        if matches!(index, Err(StoreError::Corrupt { .. })) {
            index = read().await;
        }
    }
    let index = index?;
    let mut listed = Vec::new();
    for (partition, extent) in indexed {
        listed.extend(index.extents(extent)?.into_iter().map(|extent| (*partition, extent)));
    }
    Ok(listed)
}

/// `None`: the index object was opened or has expired since the leader named it.
async fn confirm_broken(
    access: &ClusterAccess,
    object: &Arc<ObjectRef>,
    error: StoreError,
) -> Result<Option<BrokenIndex>, OperationError> {
    if !matches!(error.kind(), StoreErrorKind::NotFound | StoreErrorKind::Corrupt) {
        return Err(OperationError::Store(format!("read the index object {}", object.name), error));
    }
    let present = access.control.ask(queries::extents_in(vec![object.id])).await?;
    let broken = BrokenIndex { object: Arc::clone(object), reason: error.to_string() };
    Ok((!present.extents.is_empty()).then_some(broken))
}

/// Removes the extents from a plan that have left their objects since it was made.
///
/// Merges and retention take extents out of an object, and the sweep deletes it some minutes later. So records that a
/// process cannot read are lost only when the leader, asked **after** the read, still has their extent in the same
/// object. No record returns to an object that it has left.
///
/// # Errors
/// When the control plane or the store does not answer. The plan is unchanged then.
pub async fn retain_unmoved(
    access: &ClusterAccess,
    plan: &mut MergePlan,
) -> Result<(), OperationError> {
    let inputs = &plan.inputs;
    let places = plan.extents.iter().filter_map(|extent| place(inputs, extent));
    let objects: BTreeSet<ObjectId> = places.map(|(object, ..)| object).collect();
    if objects.is_empty() {
        return Ok(());
    }
    let in_state = extents_and_indexes_in(access, &objects).await?;
    let log_starts = indexed_log_starts(access, &in_state, plan).await?;
    let present = with_lists(access, in_state, |object| objects.contains(&object)).await?.plan;
    let live = present.extents.iter().filter(|extent| {
        log_starts.get(&extent.partition).is_none_or(|start| extent.last_offset >= *start)
    });
    let live: BTreeSet<_> = live.filter_map(|extent| place(&present.inputs, extent)).collect();
    plan.extents.retain(|extent| place(inputs, extent).is_some_and(|at| live.contains(&at)));
    Ok(())
}

/// The log starts of the partitions that have indexed extents in one plan, and any extent in another. A list keeps the
/// extents that a trim has passed.
async fn indexed_log_starts(
    access: &ClusterAccess,
    with_indexed: &MergePlan,
    wanted: &MergePlan,
) -> Result<BTreeMap<PartitionId, Offset>, CallError> {
    let indexed = with_indexed.extents.iter().filter(|extent| extent.is_indexed());
    let indexed: BTreeSet<PartitionId> = indexed.map(|extent| extent.partition).collect();
    let wanted: BTreeSet<PartitionId> =
        wanted.extents.iter().map(|extent| extent.partition).collect();
    let mut log_starts = BTreeMap::new();
    for partition in indexed.intersection(&wanted) {
        let bounds = access.control.ask(queries::partition_bounds(*partition)).await?;
        log_starts.insert(*partition, bounds.map_or(Offset(i64::MAX), |bounds| bounds.log_start));
    }
    Ok(log_starts)
}

/// The object of a planned extent, and its first record.
fn place(
    inputs: &[Arc<ObjectRef>],
    extent: &PlannedExtent,
) -> Option<(ObjectId, PartitionId, Offset)> {
    let object = inputs.get(extent.input as usize)?;
    Some((object.id, extent.partition, extent.base_offset))
}

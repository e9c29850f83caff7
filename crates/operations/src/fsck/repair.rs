//! `ottla fsck --repair`: gives up records that are lost, so that consumers get past them, and writes objects anew that
//! are damaged elsewhere.
//!
//! A partition whose first records are lost begins behind them. Anywhere else, a batch without records takes
//! their place: it covers the same offsets, and every client continues behind it. Kafka's log cleaner leaves
//! such batches, too.
//!
//! A replacement is a merge whose inputs are not read. So it needs the lease of the merge, which this process
//! takes from the compactor for a moment. The state machine checks it like any other: what changed since the
//! check stays as it is.
//!
//! A later log start has no such condition. The repair therefore reads the records once more before it, and asks the
//! leader where they are: a person may have put an object back since the check, and a merge may have moved its
//! records. The moment between that answer and the trim is harmless. A merge moves only what it has read, so records
//! that nobody can read stay where the leader has just seen them.

use std::collections::BTreeMap;

use ottla_control_api::{KnownObject, MergePlan, PlannedExtent, trims_behind};
use ottla_env::Clock;
use ottla_model::{BrokerAuthor, ClusterId, JobId, Offset, PartitionId, TimestampMs};
use ottla_object_io::{BucketRules, HiddenRules, StoreOptions, StoreUrl};
use ottla_storage::merge::MergeLease;

use crate::access::{ClusterAccess, pages};
use crate::error::OperationError;
use crate::lease::{as_compactor, take_lease};
use crate::lost_extents::retain_lost;

/// An unfinished upload of this age is nobody's any more.
const UPLOAD_AGE_MS: i64 = 86_400_000;

/// The result of a repair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// Partitions that begin later.
    pub trimmed: usize,
    /// Extents that were replaced.
    pub replaced: u64,
    /// Objects that were written anew.
    pub rewritten: u64,
}

/// Gives up the records in the damaged extents that are still lost, and writes unsound objects anew.
///
/// # Errors
/// When the control plane or the store does not answer. What was done stays, and the command can be repeated.
pub async fn repair(
    access: &ClusterAccess,
    mut damaged: Vec<MergePlan>,
    unsound: &[KnownObject],
) -> Result<Repaired, OperationError> {
    for plan in &mut damaged {
        retain_lost(access, plan).await?;
    }
    let mut extents: Vec<PlannedExtent> =
        damaged.iter().flat_map(|plan| plan.extents.clone()).collect();
    extents.sort_by_key(|extent| (extent.partition, extent.base_offset));
    let trims = trims_behind(&*access.control, &extents).await?;
    let starts: BTreeMap<PartitionId, Offset> =
        trims.iter().map(|trim| (trim.partition, trim.log_start)).collect();
    if !trims.is_empty() {
        access.control.trim_partitions(trims).await?;
    }
    let is_left = |extent: &PlannedExtent| {
        starts.get(&extent.partition).is_none_or(|start| extent.base_offset >= *start)
    };
    damaged.iter_mut().for_each(|plan| plan.extents.retain(is_left));
    damaged.retain(|plan| !plan.extents.is_empty());
    let mut repaired = Repaired { trimmed: starts.len(), ..Repaired::default() };
    if damaged.is_empty() && unsound.is_empty() {
        return Ok(repaired);
    }
    (repaired.replaced, repaired.rewritten) = as_compactor(access, JobId::MERGE, async |author| {
        replace(access, author, (&damaged, unsound)).await
    })
    .await?;
    Ok(repaired)
}

/// Replaces extents by batches without records, and merges each group of unsound objects. Returns the number of extents
/// and of objects.
async fn replace(
    access: &ClusterAccess,
    author: BrokerAuthor,
    (damaged, unsound): (&[MergePlan], &[KnownObject]),
) -> Result<(u64, u64), OperationError> {
    let acquire = async || Ok(MergeLease::acquire(&*access.control, author, &access.random).await?);
    let mut lease = take_lease(access, JobId::MERGE, acquire).await?;
    let merger = access.merger();
    let mut replaced = 0;
    for plan in damaged {
        replaced += merger.give_up(plan, &mut lease).await?.replaced;
    }
    let mut rewritten = 0;
    for objects in pages(unsound) {
        let plan = access.extents_in(objects).await?;
        rewritten += merger.merge(&plan, &mut lease).await?.inputs;
    }
    Ok((replaced, rewritten))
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

//! The move: inline records go from the controllers into objects.
//!
//! It is a merge whose inputs come from the state. Its objects have level 0, so the next merge joins their extents with
//! their neighbours in brokers' objects. It is a job of its own, without a pause: a merge can take minutes,
//! and the controllers hold few inline bytes.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::{
    InlineExtent, MERGED_OBJECT_BYTES, MoveControl, OutputLimit, PlannedExtent, retry,
};
use ottla_jobs::{Job, JobError, JobKind, JobRun, JobStep, JobTerms};
use ottla_model::BytePosition;
use tokio::time::Instant;

use super::output::MergedObject;
use super::uploads::upload_output;
use super::{MergeError, MergeLease, MergeParts, Merger};
use crate::limits::{JOB_STALL_MAX, MERGE_COMMIT_TIME, MOVE_INTERVAL, MOVE_LEASE_MIN};

/// The move. Without it on any node, the controllers fill with inline records, and then decline further ones.
pub fn move_job(parts: MergeParts, control: Arc<dyn MoveControl>) -> JobKind {
    let terms = JobTerms {
        back_off_max: 2 * MOVE_INTERVAL,
        stall_max: JOB_STALL_MAX,
        lease_min: MOVE_LEASE_MIN,
        writes_objects: true,
        ..JobTerms::new("move", MOVE_INTERVAL)
    };
    JobKind::new(terms, move |progress| MoveJob {
        merger: Merger { progress, ..Merger::new(parts.clone()) },
        control: Arc::clone(&control),
        lease: None,
        has_failed: false,
    })
}

struct MoveJob {
    merger: Merger,
    control: Arc<dyn MoveControl>,
    lease: Option<MergeLease>,
    /// The last move failed, and may have left an upload.
    has_failed: bool,
}

#[async_trait]
impl Job for MoveJob {
    /// Takes no lease while there are no inline records.
    async fn acquire(&mut self, run: &mut JobRun) -> Result<bool, JobError> {
        match self.control.inline_extents(None, 0).await {
            Ok(page) if page.has_more => {
                return Ok(run.acquire(run.job()).await?.lease().is_some());
            }
            // No further move decides the upload of the failed one. The sweep can delete it once the lease is over.
            Ok(_) if self.has_failed => self.has_failed = run.release().await.is_err(),
            Ok(_) => {}
            // A leader of an earlier version has no such query, and the session reports one that is away.
            Err(error) => tracing::debug!(%error, "cannot look for inline records"),
        }
        Ok(false)
    }

    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let lease = MergeLease::of_run(run, &mut self.lease).ok_or(JobError::LeaseOver)?;
        let moved = move_all(&self.merger, &*self.control, lease).await;
        self.has_failed = moved.is_err();
        Ok(moved.map(|()| JobStep::Idle)?)
    }

    fn failed(&mut self, _: &JobRun, error: &JobError) {
        self.merger.parts.metrics.inline().move_failures.inc();
        tracing::warn!(%error, "cannot move inline records into an object; retrying");
    }
}

/// Moves the inline records that exist now. Passes once over all partitions, so that none waits for busier ones.
///
/// # Errors
/// When it ended early. What was committed before stays.
pub async fn move_all(
    merger: &Merger,
    control: &dyn MoveControl,
    lease: &mut MergeLease,
) -> Result<(), MergeError> {
    let mut output: Option<MergedObject> = None;
    let (mut after, mut has_more) = (None, true);
    while has_more {
        let page = control.inline_extents(after, u64::MAX).await?;
        has_more = page.has_more && !page.extents.is_empty();
        for extent in page.extents {
            after = Some((extent.partition, extent.base_offset));
            let (planned, limit) = (planned(&extent), OutputLimit(MERGED_OBJECT_BYTES));
            if let Some(full) =
                output.take_if(|object| limit.ends_before(object.content(), &planned))
            {
                commit(merger, control, lease, full).await?;
            }
            let object = output.get_or_insert_with(|| MergedObject::new(false));
            if let Err(reason) = object.push(&planned, &extent.bytes) {
                let (partition, offset) = (extent.partition, extent.base_offset);
                tracing::error!(%partition, %offset, reason, "inline records are damaged, and stay inline");
            }
        }
    }
    match output.filter(|object| !object.is_empty()) {
        Some(last) => commit(merger, control, lease, last).await,
        None => Ok(()),
    }
}

fn planned(extent: &InlineExtent) -> PlannedExtent {
    let InlineExtent { partition, base_offset, last_offset, max_timestamp, flags, .. } = *extent;
    let (input, position, length) = (0, BytePosition(0), extent.bytes.len() as u32);
    PlannedExtent {
        partition,
        base_offset,
        last_offset,
        max_timestamp,
        flags,
        input,
        position,
        length,
    }
}

/// Uploads an object and has the state refer to it.
async fn commit(
    merger: &Merger,
    control: &dyn MoveControl,
    lease: &mut MergeLease,
    object: MergedObject,
) -> Result<(), MergeError> {
    let bytes = object.bytes();
    control.await_archive().await?;
    let name = (*lease, lease.take_output());
    let command = upload_output(&merger.parts, &merger.progress, name, object, None).await?;
    let deadline = Instant::now() + MERGE_COMMIT_TIME;
    retry(&merger.parts.random, Some(deadline), || control.commit_move(command.clone())).await?;
    merger.parts.metrics.inline().moved_bytes.add(bytes);
    merger.progress.note();
    Ok(())
}

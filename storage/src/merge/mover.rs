//! The move: inline records go from the controllers into objects.
//!
//! It is a merge whose inputs come from the state. Its objects have level 0, so the next merge joins their extents with
//! their neighbours in brokers' objects. It has a lease and a task of its own, and no pause: a merge can take minutes,
//! and the controllers hold few inline bytes.

use std::sync::Arc;

use ottla_control_api::{
    InlineExtent, MERGED_OBJECT_BYTES, MoveControl, OutputLimit, PlannedExtent, retry,
};
use ottla_env::{StoppableTask, delay};
use ottla_format::command::ReleaseLease;
use ottla_model::{BrokerAuthor, BytePosition, JobId};
use tokio::sync::watch;
use tokio::time::Instant;

use super::output::MergedObject;
use super::uploads::upload_output;
use super::{MergeError, MergeLease, MergeParts, Merger};
use crate::limits::{MERGE_COMMIT_TIME, MOVE_INTERVAL, MOVE_LEASE_MIN};

/// Starts the task that moves. `author` is this process's present registration, which holds the lease.
///
/// Without the task in any process, the controllers fill with inline records, and then decline further ones.
pub fn start_moving(
    parts: MergeParts,
    control: Arc<dyn MoveControl>,
    author: watch::Receiver<BrokerAuthor>,
) -> StoppableTask {
    let mut mover = Mover { merger: Merger::new(parts), control, lease: None, has_failed: false };
    let moves = async move {
        loop {
            delay(MOVE_INTERVAL).await;
            let author = *author.borrow();
            mover.step(author).await;
        }
    };
    StoppableTask::start("the move of inline records", |stopped| async move {
        tokio::select! {
            biased;
            // Also when the sender was dropped.
            _ = stopped => {}
            () = moves => {}
        }
    })
}

struct Mover {
    merger: Merger,
    control: Arc<dyn MoveControl>,
    /// With the time at which it was acquired.
    lease: Option<(MergeLease, Instant)>,
    /// The last move failed, and may have left an upload.
    has_failed: bool,
}

impl Mover {
    /// Moves all inline records, unless there are none or another process holds the lease.
    async fn step(&mut self, author: BrokerAuthor) {
        match self.control.inline_extents(None, 0).await {
            Ok(page) if page.has_more => {}
            Ok(_) => return self.release_after_failure().await,
            // A leader of an earlier version has no such query, and the session reports one that is away.
            Err(error) => return tracing::debug!(%error, "cannot look for inline records"),
        }
        let moved = self.move_under_lease(author).await;
        self.has_failed = moved.is_err();
        let Err(error) = moved else { return };
        self.merger.parts.metrics.inline().move_failures.inc();
        tracing::warn!(%error, "cannot move inline records into an object; retrying");
        if error == MergeError::LeaseOver {
            self.lease = None;
        } else if let Some((lease, _)) =
            self.lease.take_if(|(_, at)| at.elapsed() >= MOVE_LEASE_MIN)
        {
            lease.release(&*self.control).await;
            // Another process gets its turn.
            delay(MOVE_INTERVAL).await;
        }
    }

    /// Ends the lease when no further move decides the upload of a failed one. The sweep can then delete that.
    async fn release_after_failure(&mut self) {
        let Some((lease, _)) = self.lease.filter(|_| self.has_failed) else { return };
        let release = ReleaseLease { job: lease.job, lease: lease.epoch };
        if self.control.release_lease(release).await.is_ok() {
            (self.lease, self.has_failed) = (None, false);
        }
    }

    async fn move_under_lease(&mut self, author: BrokerAuthor) -> Result<(), MergeError> {
        let Self { merger, control, lease, .. } = self;
        if lease.is_none_or(|(lease, _)| lease.author != author) {
            let random = &merger.parts.random;
            let acquired = MergeLease::acquire_of(JobId::MOVE, &**control, author, random).await?;
            *lease = acquired.map(|lease| (lease, Instant::now()));
        }
        match lease {
            Some((lease, _)) => move_all(merger, &**control, lease).await,
            None => Ok(()),
        }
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
    let command = upload_output(&merger.parts, (*lease, lease.take_output()), object, None).await?;
    let deadline = Instant::now() + MERGE_COMMIT_TIME;
    retry(&merger.parts.random, Some(deadline), || control.commit_move(command.clone())).await?;
    merger.parts.metrics.inline().moved_bytes.add(bytes);
    Ok(())
}

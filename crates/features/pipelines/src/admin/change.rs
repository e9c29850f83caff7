//! An administrator's change of instances. It is one transaction, and also works during a pause.

use ottla_model::{AclOperation, ResourceType};

use super::failed::{self, FailedAction};
use super::{give_up, overrule, take_over, topics};
use crate::error::{PipelineError, PipelineResult};
use crate::judge::RoundWrites;
use crate::limits::{BATCH_BYTES, QUEUED_MAX, TAKEOVER_ATTEMPTS_MAX};
use crate::log::{PipelineAccess, PipelineWriter};
use crate::reports::{FailedHandled, FailedSelection};
use crate::stored::{self, PROGRESS_KEY, PipelineDocuments, WRITER_KEY, version_key};

/// A request, with the id of an instance as the user has typed it.
#[derive(Clone, Copy)]
pub(super) enum InstanceChange<'a> {
    OfFailed(&'a FailedSelection, FailedAction),
    Fail { id: &'a str, reason: Option<&'a str> },
    Rerun { id: &'a str },
}

/// The effects of a change, before they are written.
pub(super) struct InstancePlan {
    pub documents: PipelineDocuments,
    pub writes: RoundWrites,
    pub handled: FailedHandled,
}

impl InstancePlan {
    /// `bytes_max` is `max.message.bytes` of the state topic.
    fn new(documents: PipelineDocuments, bytes_max: usize) -> Self {
        Self { documents, writes: RoundWrites::new([bytes_max]), handled: FailedHandled::default() }
    }

    /// Checks that further instances may wait for room.
    pub fn check_queue(&self) -> PipelineResult<()> {
        if self.documents.progress.counts.queued < QUEUED_MAX {
            return Ok(());
        }
        Err(PipelineError::conflict(format!(
            "{QUEUED_MAX} retried instances wait for room: try again when they run, or raise maxRunning"
        )))
    }
}

pub(super) async fn perform(
    access: PipelineAccess<'_>,
    change: InstanceChange<'_>,
) -> PipelineResult<FailedHandled> {
    let id = access.names.transactional_id();
    topics::require(access, AclOperation::Write, ResourceType::TransactionalId, &id)?;
    // A request that changes nothing leaves the engine alone.
    let preview =
        plan(access, InstancePlan::new(access.documents().await?, BATCH_BYTES), change).await?;
    if preview.handled.instances == 0 {
        return Ok(preview.handled);
    }
    drop(preview);
    topics::require(access, AclOperation::Write, ResourceType::Topic, &access.names.state_topic())?;
    let mut attempts = 1;
    loop {
        let (mut writer, documents) = take_over(access).await?;
        let handled = Box::pin(commit(access, &mut writer, documents, change)).await;
        let error = match handled {
            Ok(handled) => return Ok(handled),
            Err(error) => error,
        };
        // An engine that starts can fence this producer before it sees the administrator's mark.
        let may_repeat = error.is_fenced() && attempts < TAKEOVER_ATTEMPTS_MAX;
        let error = give_up(writer, error).await;
        if !may_repeat {
            return Err(error);
        }
        attempts += 1;
    }
}

async fn plan(
    access: PipelineAccess<'_>,
    empty: InstancePlan,
    change: InstanceChange<'_>,
) -> PipelineResult<InstancePlan> {
    match change {
        InstanceChange::OfFailed(selection, action) => {
            Box::pin(failed::plan(access, empty, selection, action)).await
        }
        InstanceChange::Fail { id, reason } => {
            Box::pin(overrule::plan_failure(access, empty, id, reason)).await
        }
        InstanceChange::Rerun { id } => Box::pin(overrule::plan_rerun(access, empty, id)).await,
    }
}

async fn commit(
    access: PipelineAccess<'_>,
    writer: &mut PipelineWriter<'_>,
    documents: PipelineDocuments,
    change: InstanceChange<'_>,
) -> PipelineResult<FailedHandled> {
    let (state, _) = access.state(&documents).await?;
    let state = access.target(&state).await?;
    let empty = InstancePlan::new(documents, state.bytes_max);
    let InstancePlan { mut documents, writes, handled } = plan(access, empty, change).await?;
    writer.write(&[state], writes).await.map_err(|failure| failure.error)?;
    let mut change = writer.next_change().remove(WRITER_KEY);
    for version in documents.progress.remove_unused_versions() {
        change = change.remove(&version_key(version));
    }
    writer.commit(change.put(PROGRESS_KEY, stored::encode(&documents.progress))).await?;
    Ok(handled)
}

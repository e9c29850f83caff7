//! The retry and the discard of failed instances. Each is one transaction of the administrator, also during a pause.

use ottla_env::compiled_once;
use ottla_model::{AclOperation, ResourceType};
use ottla_service::Caller;

use super::instances::{InstanceFilter, InstanceScan, find_slot, invalid_cursor, parse_id};
use super::{Pipelines, give_up, take_over, topics};
use crate::error::{PipelineError, PipelineResult};
use crate::judge::RoundWrites;
use crate::limits::{HANDLED_INSTANCES_MAX, QUEUED_MAX, TAKEOVER_ATTEMPTS_MAX};
use crate::log::{PipelineAccess, PipelineWriter};
use crate::reports::{FailedHandled, FailedSelection};
use crate::stored::{
    self, FAILED_PARTITION, InstanceId, InstanceRecord, PROGRESS_KEY, PipelineDocuments,
    RUNNING_PARTITION, StagePhase, WRITER_KEY, version_key,
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum FailedAction {
    Retry,
    Discard,
}

/// The effects of an action, before they are written.
struct FailedPlan {
    documents: PipelineDocuments,
    writes: RoundWrites,
    handled: FailedHandled,
}

impl Pipelines {
    /// Runs failed instances again, in the version that they began with. Published outputs stay, and a stage that runs
    /// again publishes new ones. Needs READ and WRITE on the state topic.
    #[compiled_once]
    pub async fn retry(
        &self,
        caller: &Caller,
        name: &str,
        selection: &FailedSelection,
    ) -> Result<FailedHandled, PipelineError> {
        Box::pin(handle(self.access(caller, name)?, selection, FailedAction::Retry)).await
    }

    /// Forgets failed instances. It needs the same rights.
    #[compiled_once]
    pub async fn discard(
        &self,
        caller: &Caller,
        name: &str,
        selection: &FailedSelection,
    ) -> Result<FailedHandled, PipelineError> {
        if selection.from_stage.is_some() {
            return Err(PipelineError::invalid("only a retry begins from a stage"));
        }
        Box::pin(handle(self.access(caller, name)?, selection, FailedAction::Discard)).await
    }
}

async fn handle(
    access: PipelineAccess<'_>,
    selection: &FailedSelection,
    action: FailedAction,
) -> PipelineResult<FailedHandled> {
    let id = access.names.transactional_id();
    topics::require(access, AclOperation::Write, ResourceType::TransactionalId, &id)?;
    // A request that changes nothing leaves the engine alone.
    let preview = plan(access, access.documents().await?, selection, action).await?;
    if preview.handled.instances == 0 {
        return Ok(preview.handled);
    }
    drop(preview);
    topics::require(access, AclOperation::Write, ResourceType::Topic, &access.names.state_topic())?;
    let mut attempts = 1;
    loop {
        let (mut writer, documents) = take_over(access).await?;
        let handled = match plan(access, documents, selection, action).await {
            Ok(plan) => Box::pin(commit(access, &mut writer, plan)).await,
            Err(error) => Err(error),
        };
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

async fn commit(
    access: PipelineAccess<'_>,
    writer: &mut PipelineWriter<'_>,
    plan: FailedPlan,
) -> PipelineResult<FailedHandled> {
    let FailedPlan { mut documents, writes, handled } = plan;
    let (state, _) = access.state(&documents).await?;
    writer
        .write(&[access.target(&state).await?], &writes)
        .await
        .map_err(|failure| failure.error)?;
    let mut change = writer.next_change().remove(WRITER_KEY);
    for version in documents.progress.remove_unused_versions() {
        change = change.remove(&version_key(version));
    }
    writer.commit(change.put(PROGRESS_KEY, stored::encode(&documents.progress))).await?;
    Ok(handled)
}

async fn plan(
    access: PipelineAccess<'_>,
    documents: PipelineDocuments,
    selection: &FailedSelection,
    action: FailedAction,
) -> PipelineResult<FailedPlan> {
    let only = selection.instance.as_deref().map(|id| parse_id(&documents, id)).transpose()?;
    let cursor = selection
        .cursor
        .as_deref()
        .map(|id| InstanceId::parse(id, None).ok_or_else(invalid_cursor));
    let slot =
        selection.from_stage.as_deref().map(|stage| find_slot(&documents, stage)).transpose()?;
    if action == FailedAction::Retry && documents.progress.counts.queued >= QUEUED_MAX {
        return Err(PipelineError::conflict(format!(
            "{QUEUED_MAX} retried instances wait for room: try again when they run, or raise maxRunning"
        )));
    }
    let filter = InstanceFilter { only, from: cursor.transpose()?, slot: None };
    let mut scan = Box::pin(InstanceScan::of(access, &documents, FAILED_PARTITION, filter)).await?;
    if let Some(key) = only.filter(|_| scan.found.is_empty()) {
        let message =
            format!("no failed instance has the id {key}: see `ottla pipeline instances`");
        return Err(PipelineError::not_found(message));
    }
    let next = scan.truncate(HANDLED_INSTANCES_MAX).map(|key| key.to_string());
    let handled = FailedHandled { instances: 0, skipped: 0, next };
    let mut plan = FailedPlan { documents, writes: RoundWrites::default(), handled };
    let now = access.service.now().0;
    for (key, value) in scan.found {
        match plan.add(key, stored::decode(&value, "instance")?, action, slot, now) {
            Ok(()) => plan.handled.instances += 1,
            Err(reason) if only.is_some() => {
                return Err(PipelineError::invalid(format!(
                    "instance {key} cannot run again: {reason}"
                )));
            }
            Err(_) => plan.handled.skipped += 1,
        }
    }
    Ok(plan)
}

impl FailedPlan {
    fn add(
        &mut self,
        key: InstanceId,
        mut record: InstanceRecord,
        action: FailedAction,
        slot: Option<usize>,
        now: i64,
    ) -> Result<(), &'static str> {
        let version =
            self.documents.versions.get(&record.version).filter(|version| record.fits(version));
        let version = version.ok_or("its version is unknown")?;
        let position_of = |slot| version.slots.iter().position(|known| *known == slot);
        let from =
            slot.map(|slot| position_of(slot).ok_or("its version lacks that stage")).transpose()?;
        if action == FailedAction::Retry && record.source.is_none() {
            return Err("its source record was too large to keep; discard it");
        }
        let progress = &mut self.documents.progress;
        progress.counts.failed = progress.counts.failed.saturating_sub(1);
        for stage in record.stages.iter().filter(|stage| stage.phase == StagePhase::Failed) {
            let failed = &mut progress.stages[stage.slot].failed;
            *failed = failed.saturating_sub(1);
        }
        self.writes.push_state(FAILED_PARTITION, key.encode(), None);
        if action == FailedAction::Retry {
            record.retry(version, from, now);
            progress.counts.queued += 1;
            self.writes.push_state(RUNNING_PARTITION, key.encode(), Some(stored::encode(&record)));
        } else {
            progress.release_version(record.version);
            self.writes.remove_payloads(key, version);
        }
        Ok(())
    }
}

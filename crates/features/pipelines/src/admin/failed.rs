//! The retry and the discard of failed instances.

use ottla_env::compiled_once;
use ottla_service::Caller;

use super::Pipelines;
use super::change::{InstanceChange, InstancePlan, perform};
use super::instances::{InstanceFilter, InstanceScan, find_slot, invalid_cursor, parse_id};
use crate::error::{PipelineError, PipelineResult};
use crate::limits::HANDLED_INSTANCES_MAX;
use crate::log::PipelineAccess;
use crate::reports::{FailedHandled, FailedSelection};
use crate::stored::{
    self, FAILED_PARTITION, InstanceId, InstanceRecord, RUNNING_PARTITION, StagePhase, payload_key,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FailedAction {
    Retry,
    Discard,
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
        let change = InstanceChange::OfFailed(selection, FailedAction::Retry);
        Box::pin(perform(self.access(caller, name)?, change)).await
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
        let change = InstanceChange::OfFailed(selection, FailedAction::Discard);
        Box::pin(perform(self.access(caller, name)?, change)).await
    }
}

pub(super) async fn plan(
    access: PipelineAccess<'_>,
    mut plan: InstancePlan,
    selection: &FailedSelection,
    action: FailedAction,
) -> PipelineResult<InstancePlan> {
    let only = selection.instance.as_deref().map(|id| parse_id(&plan.documents, id)).transpose()?;
    let cursor = selection
        .cursor
        .as_deref()
        .map(|id| InstanceId::parse(id, None).ok_or_else(invalid_cursor));
    let slot = selection
        .from_stage
        .as_deref()
        .map(|stage| find_slot(&plan.documents, stage))
        .transpose()?;
    if action == FailedAction::Retry {
        plan.check_queue()?;
    }
    let filter = InstanceFilter { only, from: cursor.transpose()?, slot: None };
    let mut scan =
        Box::pin(InstanceScan::of(access, &plan.documents, FAILED_PARTITION, filter)).await?;
    if let Some(key) = only.filter(|_| scan.found.is_empty()) {
        let message =
            format!("no failed instance has the id {key}: see `ottla pipeline instances`");
        return Err(PipelineError::not_found(message));
    }
    plan.handled.next = scan.truncate(HANDLED_INSTANCES_MAX).map(|key| key.to_string());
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

impl InstancePlan {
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
        self.writes.push_state(FAILED_PARTITION, &key.encode(), None);
        if action == FailedAction::Retry {
            record.retry(version, from, now);
            progress.counts.queued += 1;
            self.writes.push_state(
                RUNNING_PARTITION,
                &key.encode(),
                Some(&stored::encode(&record)),
            );
        } else {
            progress.release_version(record.version);
            self.writes.remove_payloads(key, version);
            if record.run > 1 {
                // If an earlier run has completed, a rerun must not give the number of this one to other outputs.
                let run = stored::encode(&record.run);
                self.writes.push_state(FAILED_PARTITION, &payload_key(key, None), Some(&run));
            }
        }
        Ok(())
    }
}

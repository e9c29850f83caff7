//! An operator overrules the course of one instance: a running one fails, or a completed one runs again.

use ottla_env::compiled_once;
use ottla_service::Caller;

use super::Pipelines;
use super::change::{InstanceChange, InstancePlan, perform};
use super::instances::{InstanceScan, find_completed, parse_id};
use crate::error::{PipelineError, PipelineResult};
use crate::judge::{TargetPartition, TargetTopics};
use crate::log::{LogReader, PipelineAccess};
use crate::messages::{LogRecord, source_json};
use crate::reports::InstanceEventKind;
use crate::stored::{
    self, FAILED_PARTITION, InstanceId, InstanceRecord, KeptSource, PAYLOAD_PARTITION,
    PipelineDocuments, RUNNING_PARTITION, StagePhase, payload_key, shortened,
};

const FAILED_BY_OPERATOR: &str = "an operator has failed the instance";

impl Pipelines {
    /// Fails a running instance. The results of its present tasks no longer count. It needs the rights of a retry.
    #[compiled_once]
    pub async fn fail(
        &self,
        caller: &Caller,
        name: &str,
        id: &str,
        reason: Option<&str>,
    ) -> Result<(), PipelineError> {
        let change = InstanceChange::Fail { id, reason };
        Box::pin(perform(self.access(caller, name)?, change)).await.map(drop)
    }

    /// Runs all stages of a completed instance again, in the present version. They publish their outputs again.
    ///
    /// The source must still have its record. It needs the rights of a retry, and READ on the source and on the history.
    #[compiled_once]
    pub async fn rerun(&self, caller: &Caller, name: &str, id: &str) -> Result<(), PipelineError> {
        Box::pin(perform(self.access(caller, name)?, InstanceChange::Rerun { id })).await.map(drop)
    }
}

pub(super) async fn plan_failure(
    access: PipelineAccess<'_>,
    mut plan: InstancePlan,
    id: &str,
    reason: Option<&str>,
) -> PipelineResult<InstancePlan> {
    let documents = &plan.documents;
    let key = parse_id(documents, id)?;
    let found = InstanceScan::find(access, documents, RUNNING_PARTITION, key).await?;
    let mut record = found.ok_or_else(|| {
        PipelineError::not_found(format!(
            "no running instance has the id {key}: see `ottla pipeline instances`"
        ))
    })?;
    let version = documents.versions.get(&record.version).filter(|version| record.fits(version));
    let unfit =
        || PipelineError::conflict(format!("the stored instance {key} does not fit its version"));
    let version = version.cloned().ok_or_else(unfit)?;
    let reason = reason
        .map_or(FAILED_BY_OPERATOR.to_owned(), |reason| format!("{FAILED_BY_OPERATOR}: {reason}"));
    let progress = &mut plan.documents.progress;
    for (position, edges) in version.graph.stages.iter().enumerate() {
        let is_due = edges.predecessors.iter().all(|before| record.stages[*before].is_completed());
        let stage = &mut record.stages[position];
        if !is_due || stage.is_completed() {
            continue;
        }
        // Without its nonce, no late result revives the instance.
        stage.nonce = 0;
        let counts = &mut progress.stages[stage.slot];
        match std::mem::replace(&mut stage.phase, StagePhase::Failed) {
            StagePhase::Failed => continue,
            StagePhase::Backoff(_) => counts.retrying = counts.retrying.saturating_sub(1),
            phase if phase.task().is_some() => counts.issued = counts.issued.saturating_sub(1),
            _ => {}
        }
        counts.failed += 1;
        stage.error = Some(shortened(&reason));
        record.note(position, InstanceEventKind::Failed, Some(&reason), access.service.now().0);
    }
    let counts = &mut progress.counts;
    let left = if std::mem::take(&mut record.is_queued) {
        &mut counts.queued
    } else {
        &mut counts.running
    };
    *left = left.saturating_sub(1);
    counts.failed += 1;
    plan.writes.push_state(RUNNING_PARTITION, &key.encode(), None);
    plan.writes.push_state(FAILED_PARTITION, &key.encode(), Some(&stored::encode(&record)));
    plan.handled.instances = 1;
    Ok(plan)
}

pub(super) async fn plan_rerun(
    access: PipelineAccess<'_>,
    mut plan: InstancePlan,
    id: &str,
) -> PipelineResult<InstancePlan> {
    let documents = &plan.documents;
    let key = parse_id(documents, id)?;
    for (partition, state) in
        [(RUNNING_PARTITION, "is running"), (FAILED_PARTITION, "has failed: retry it")]
    {
        if InstanceScan::find(access, documents, partition, key).await?.is_some() {
            return Err(PipelineError::conflict(format!("instance {key} {state}")));
        }
    }
    let completed = Box::pin(find_completed(access, key)).await?.map_err(|_| {
        PipelineError::not_found(format!(
            "no completed instance has the id {key}: see `ottla pipeline instances`"
        ))
    })?;
    let version = documents.present().clone();
    let source = Box::pin(source_record(access, &version.definition.source, key)).await?;
    let json = source_json(&version.definition, key.partition, &source);
    let payload = KeptSource { key: source.key.as_deref(), json: &json }.encode();
    let (state, bounds) = access.state(documents).await?;
    let targets =
        TargetTopics { topics: vec![access.target(&state).await?], ..TargetTopics::default() };
    if !targets.fits_state(payload.len()) {
        return Err(PipelineError::invalid(format!(
            "the source record of instance {key} is too large"
        )));
    }
    plan.check_queue()?;
    let last_run = completed.run.max(Box::pin(discarded_run(access, documents, key)).await?);
    let end = bounds[PAYLOAD_PARTITION as usize].high_watermark.0;
    plan.writes.set_end(TargetPartition::of_state(PAYLOAD_PARTITION), end);
    let progress = &mut plan.documents.progress;
    let mut record = InstanceRecord {
        run: last_run.saturating_add(1),
        is_queued: true,
        source: Some(plan.writes.push_state(
            PAYLOAD_PARTITION,
            &payload_key(key, None),
            Some(&payload),
        )),
        events: completed.events,
        ..InstanceRecord::new(progress.version, &version, completed.started)
    };
    for (position, edges) in version.graph.stages.iter().enumerate() {
        if edges.predecessors.is_empty() {
            record.note(position, InstanceEventKind::Retried, None, access.service.now().0);
        }
    }
    progress.counts.queued += 1;
    *progress.versions.entry(progress.version).or_default() += 1;
    plan.writes.push_state(RUNNING_PARTITION, &key.encode(), Some(&stored::encode(&record)));
    plan.handled.instances = 1;
    Ok(plan)
}

/// The last run of an instance that was discarded after its first one; else 0.
async fn discarded_run(
    access: PipelineAccess<'_>,
    documents: &PipelineDocuments,
    key: InstanceId,
) -> PipelineResult<u32> {
    let (state, bounds) = access.state(documents).await?;
    let bounds = bounds[FAILED_PARTITION as usize];
    let wanted = payload_key(key, None);
    let mut found = None;
    let mut visit = |record: LogRecord| {
        if record.key.as_deref() == Some(&wanted) {
            found = record.value;
        }
    };
    let offsets = bounds.log_start.0..bounds.last_stable.0;
    LogReader::new(access).scan(&state, FAILED_PARTITION, offsets, &mut visit).await?;
    found.map_or(Ok(0), |value| stored::decode(&value, "run"))
}

/// The record of an instance in the source. A completed instance keeps no copy.
async fn source_record(
    access: PipelineAccess<'_>,
    source: &str,
    key: InstanceId,
) -> PipelineResult<LogRecord> {
    let (topic, bounds) = access.bounds(source).await?;
    let bounds = usize::try_from(key.partition).ok().and_then(|index| bounds.get(index));
    let is_kept = bounds
        .is_some_and(|bounds| (bounds.log_start.0..bounds.last_stable.0).contains(&key.offset));
    let mut found = None;
    if topic.id == key.topic && is_kept {
        let offsets = key.offset..key.offset + 1;
        LogReader::new(access)
            .scan(&topic, key.partition, offsets, &mut |record| found = Some(record))
            .await?;
    }
    found.ok_or_else(|| {
        PipelineError::not_found(format!(
            "the topic {source} no longer has the record of instance {key}: produce it again"
        ))
    })
}

//! The verdict on a record of a result topic.
//!
//! | The record | Verdict |
//! | --- | --- |
//! | names no task, or one of another stage | refused, without an effect on any instance |
//! | names a stage or a run that has ended, or has never been committed | see `late` |
//! | has the declared outputs | counts, whichever attempt it answers |
//! | answers an earlier attempt otherwise | ignored |
//! | has an error, or is refused | ends the attempt |

use std::borrow::Cow;

use bytes::Bytes;
use ottla_model::printable;
use ottla_service::records::Partitioner;
use ottla_wire::fetched::FetchedRecord;

use super::lane::LaneTask;
use super::tasks::PayloadObstacle;
use super::timers::TaskRef;
use super::writes::record_bytes;
use super::{MissingState, OpenInstance, PipelineJudge, TargetPartition};
use crate::messages::{LogRecord, ReportedOutput, TaskToken, WorkerReport, WorkerResult};
use crate::reports::{InstanceEventKind, PipelineNotice};
use crate::stored::{KeptOutput, StagePhase, TaskPlace, shortened};

const INSTANCE_HEADER: &[u8] = b"ottla.instance";
const RUN_HEADER: &[u8] = b"ottla.run";

/// The record of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ResultPlace {
    pub slot: usize,
    pub partition: i32,
    pub offset: i64,
}

/// The outputs of a result, which their topics accept as far as that is known.
pub(super) struct CheckedOutputs<'a> {
    published: Vec<(TargetPartition, PublishedOutput<'a>)>,
    /// The payload, if another stage needs one.
    kept: Option<Vec<u8>>,
}

struct PublishedOutput<'a> {
    key: Option<Bytes>,
    value: Cow<'a, [u8]>,
    instance: String,
    run: String,
}

impl PublishedOutput<'_> {
    fn record(&self) -> FetchedRecord<'_> {
        FetchedRecord {
            key: self.key.as_deref(),
            value: Some(&self.value),
            headers: vec![
                (INSTANCE_HEADER, Some(self.instance.as_bytes())),
                (RUN_HEADER, Some(self.run.as_bytes())),
            ],
            ..FetchedRecord::default()
        }
    }
}

/// The effect of a result on an active stage.
pub(super) enum ResultVerdict<'a> {
    Completes(CheckedOutputs<'a>),
    Started,
    Error { reason: String, may_retry: bool },
    Refused(String),
}

impl PipelineJudge {
    /// Judges a result. `rejection` is the reason for which a topic has rejected one of its outputs in an aborted round.
    pub fn judge(
        &mut self,
        place: ResultPlace,
        record: &LogRecord,
        rejection: Option<&str>,
    ) -> Result<(), MissingState> {
        let slot = place.slot;
        self.stages[slot].note_record();
        let result = WorkerResult::read(record);
        let Some(token) = TaskToken::parse(&result.token) else {
            self.refuse(place, "it names no task: copy the task's key, or its field `task`");
            return Ok(());
        };
        if token.stage != self.documents.progress.stages[slot].name {
            let other = printable(&shortened(token.stage));
            self.refuse(
                place,
                &format!("it answers a task of the stage {other:.60}, which has its own topic"),
            );
            return Ok(());
        }
        let opened = self.open_task(TaskRef { instance: token.instance, slot }).filter(
            |(instance, position)| {
                let stage = &instance.record.stages[*position];
                stage.is_active() && stage.nonce == token.nonce
            },
        );
        let Some((instance, position)) = opened else {
            self.judge_late(place, token, &result, rejection)?;
            let (stage, mut timers) = self.stage_with_timers(slot);
            stage.note_repeat(token.instance, token.attempt, !result.is_start(), &mut timers);
            return Ok(());
        };
        let verdict = self.verdict(&instance, position, &result, rejection)?;
        self.apply_verdict(instance, position, place, token.attempt, verdict);
        Ok(())
    }

    pub(super) fn verdict<'a>(
        &self,
        instance: &OpenInstance,
        position: usize,
        result: &WorkerResult<'a>,
        rejection: Option<&str>,
    ) -> Result<ResultVerdict<'a>, MissingState> {
        if let Some(reason) = rejection {
            return Ok(ResultVerdict::Refused(reason.to_owned()));
        }
        Ok(match result.report(&instance.version.definition.stages[position].outputs) {
            Err(reason) => ResultVerdict::Refused(reason),
            Ok(WorkerReport::Started) => ResultVerdict::Started,
            Ok(WorkerReport::Error { reason, may_retry }) => {
                ResultVerdict::Error { reason, may_retry }
            }
            Ok(WorkerReport::Outputs(outputs)) => {
                match self.check_outputs(instance, position, outputs) {
                    Ok(checked) => ResultVerdict::Completes(checked),
                    Err(PayloadObstacle::Unusable(reason)) => ResultVerdict::Refused(reason),
                    Err(PayloadObstacle::Missing(missing)) => return Err(missing),
                }
            }
        })
    }

    fn apply_verdict(
        &mut self,
        mut instance: OpenInstance,
        position: usize,
        place: ResultPlace,
        attempt: u32,
        verdict: ResultVerdict<'_>,
    ) {
        let stage = &instance.record.stages[position];
        let task = stage.phase.task().filter(|_| stage.attempt == attempt);
        let is_final = !matches!(verdict, ResultVerdict::Started);
        let (tasks, mut timers) = self.stage_with_timers(place.slot);
        match task {
            Some(task) if is_final => tasks.note_answer(task, &mut timers),
            Some(task) => {
                let timed = TaskRef { instance: instance.key, slot: place.slot };
                let timeout_ms = instance.version.definition.stages[position].timeout_ms;
                tasks.note_start(task, LaneTask::new(timed, stage, timeout_ms), &mut timers);
            }
            None => tasks.note_repeat(instance.key, attempt, is_final, &mut timers),
        }
        let now = self.now.wall;
        match (verdict, task) {
            (ResultVerdict::Completes(outputs), _) => {
                self.complete(&mut instance, position, place, outputs)
            }
            (ResultVerdict::Started, Some(task)) if task.is_started => return,
            (ResultVerdict::Started, Some(task)) => {
                instance.record.stages[position].phase =
                    StagePhase::Issued(TaskPlace { is_started: true, ..task });
                instance.record.note(position, InstanceEventKind::Started, None, now);
            }
            (ResultVerdict::Error { reason, may_retry }, Some(_)) => {
                self.attempts.errors += 1;
                instance.record.note(position, InstanceEventKind::Error, Some(&reason), now);
                self.fail_attempt(&mut instance, position, &reason, may_retry);
            }
            (ResultVerdict::Refused(reason), task) => {
                self.refuse(place, &format!("instance {}: {reason}", instance.key));
                if task.is_none() {
                    return;
                }
                instance.record.note(position, InstanceEventKind::Refused, Some(&reason), now);
                self.fail_attempt(&mut instance, position, &reason, true);
            }
            (ResultVerdict::Started | ResultVerdict::Error { .. }, None) => {
                return self.ignore(place.slot);
            }
        }
        self.settle(instance);
    }

    fn check_outputs<'a>(
        &self,
        instance: &OpenInstance,
        position: usize,
        outputs: Vec<ReportedOutput<'a>>,
    ) -> Result<CheckedOutputs<'a>, PayloadObstacle> {
        let OpenInstance { key, record, version } = instance;
        let targets = &self.targets.outputs[&record.version][position];
        let needed = &version.graph.stages[position].needed_outputs;
        let kept_output = |index: &usize| {
            let ReportedOutput { is_json, value, .. } = &outputs[*index];
            KeptOutput { index: *index, is_json: *is_json, value }
        };
        let kept: Vec<_> = needed.iter().map(kept_output).collect();
        let kept = (!kept.is_empty()).then(|| KeptOutput::encode_all(&kept));
        let mut published = Vec::new();
        for (index, ReportedOutput { value, key: output_key, .. }) in
            outputs.into_iter().enumerate()
        {
            let Some(target) = targets[index] else { continue };
            let output = PublishedOutput {
                key: match output_key {
                    Some(key) => key,
                    None => self.source_key(instance)?,
                },
                value,
                instance: key.to_string(),
                run: record.run.to_string(),
            };
            let topic = &self.targets.topics[target];
            let name = &version.definition.stages[position].outputs[index].name;
            let refused = |reason: &str| {
                PayloadObstacle::Unusable(format!("the output {name} {reason} {}", topic.name))
            };
            if !topic.fits(record_bytes(&output.record())) {
                return Err(refused("exceeds max.message.bytes of the topic"));
            }
            if topic.needs_keys && output.key.is_none() {
                return Err(refused("needs an entry in `keys` for the compacted topic"));
            }
            let turn = (key.offset as u32).wrapping_add(key.partition.cast_unsigned());
            let partition =
                Partitioner::Java.partition(output.key.as_deref(), topic.partitions, turn);
            published.push((TargetPartition { target, partition }, output));
        }
        if kept.as_ref().is_some_and(|payload| !self.targets.fits_state(payload.len())) {
            return Err(PayloadObstacle::Unusable(
                "the outputs are too large for a task".to_owned(),
            ));
        }
        Ok(CheckedOutputs { published, kept })
    }

    pub(super) fn complete(
        &mut self,
        instance: &mut OpenInstance,
        position: usize,
        origin: ResultPlace,
        outputs: CheckedOutputs<'_>,
    ) {
        let stage = &mut instance.record.stages[position];
        assert!(!stage.is_completed(), "exactly one result of a run counts");
        if stage.phase == StagePhase::Failed {
            let failed = &mut self.documents.progress.stages[stage.slot].failed;
            *failed = failed.saturating_sub(1);
        }
        self.withdraw(instance.key, stage);
        for (place, output) in &outputs.published {
            self.writes.push_output(*place, &output.record(), origin);
        }
        let kept =
            outputs.kept.map(|payload| self.keep_payload(instance.key, Some(stage.slot), payload));
        stage.phase = StagePhase::Completed(kept);
        stage.error = None;
        self.documents.progress.stages[stage.slot].completed += 1;
        self.attempts.completed += 1;
        instance.record.note(position, InstanceEventKind::Completed, None, self.now.wall);
    }

    /// Counts a refusal, and keeps its reason for operators.
    pub fn refuse(&mut self, place: ResultPlace, reason: &str) {
        let ResultPlace { slot, partition, offset } = place;
        let message = shortened(&format!("partition {partition}, offset {offset}: {reason}"));
        let stage = &mut self.documents.progress.stages[slot];
        stage.refused += 1;
        stage.last_refusal = Some(PipelineNotice { time: self.now.wall, message });
        self.attempts.refused += 1;
    }

    pub(super) fn ignore(&mut self, slot: usize) {
        self.documents.progress.stages[slot].ignored += 1;
        self.attempts.ignored += 1;
    }
}

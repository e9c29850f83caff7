//! The task of a stage whose conditions are met.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use ottla_model::TopicId;

use super::crashes::WORKER_LOST;
use super::lane::LaneTask;
use super::timers::TaskRef;
use super::writes::keyed;
use super::{MissingState, OpenInstance, PipelineJudge, ReadyTask, TargetPartition};
use crate::limits::RECORD_BYTES_MAX;
use crate::messages::{LogRecord, TaskInput, TaskMessage, TaskToken};
use crate::reports::InstanceEventKind;
use crate::stored::{self, InstanceId, KeptOutput, KeptSource, StagePhase, StageRun, TaskPlace};

/// Why a decision cannot use the payloads or the outputs that it needs.
pub(super) enum PayloadObstacle {
    Missing(MissingState),
    /// For this reason.
    Unusable(String),
}

impl From<MissingState> for PayloadObstacle {
    fn from(missing: MissingState) -> Self {
        Self::Missing(missing)
    }
}

/// The record of a task.
struct TaskRecord {
    key: String,
    value: Vec<u8>,
}

/// The tasks to write.
#[derive(Default)]
pub(super) struct ReadyTasks {
    fresh: VecDeque<ReadyTask>,
    /// Those that lack a payload, by its offset. In this order one read serves many, whatever the order of the results.
    deferred: BTreeMap<(i64, TaskRef), ReadyTask>,
    /// The offset of the last deferred one. The next has at least this one, so that none waits for ever.
    cursor: i64,
}

impl ReadyTasks {
    pub fn push_back(&mut self, task: ReadyTask) {
        self.fresh.push_back(task);
    }

    pub fn is_empty(&self) -> bool {
        self.fresh.is_empty() && self.deferred.is_empty()
    }

    fn next_deferred(&self) -> Option<((i64, TaskRef), ReadyTask)> {
        let instance = InstanceId { partition: i32::MIN, offset: 0, topic: TopicId::ZERO };
        let first = TaskRef { instance, slot: 0 };
        let next = self.deferred.range((self.cursor, first)..).chain(&self.deferred).next();
        next.map(|(key, task)| (*key, *task))
    }
}

impl PipelineJudge {
    /// Writes the next task, or defers it if that needs a read. Returns whether one was ready.
    pub fn issue_next(&mut self) -> bool {
        let Some(ready) = self.ready.fresh.pop_front() else { return false };
        if let Err(MissingState::Payload(offset)) = self.issue_or_withhold(ready) {
            self.ready.deferred.insert((offset, ready.task), ready);
        }
        true
    }

    /// Writes the next deferred or withheld task. Returns whether there was one.
    pub fn issue_deferred(&mut self) -> Result<bool, MissingState> {
        if let Some(ready) = self.next_withheld() {
            let is_suspect = self.is_suspect(ready.task);
            if let Some((instance, position)) = self.open_ready(ready) {
                self.issue_or_fail(instance, position)?;
            }
            self.stages[ready.task.slot].pop_withheld(is_suspect);
            return Ok(true);
        }
        let Some((key, ready)) = self.ready.next_deferred() else { return Ok(false) };
        self.issue_or_withhold(ready)?;
        self.ready.deferred.remove(&key);
        self.ready.cursor = key.0;
        Ok(true)
    }

    /// Takes the records that a read of the payload at `wanted` has returned.
    pub fn add_payloads(&mut self, wanted: i64, records: &[LogRecord]) {
        for record in records {
            let owner = record.key.as_deref().and_then(stored::payload_owner);
            let Some(((instance, slot), value)) = owner.zip(record.value.as_deref()) else {
                continue;
            };
            if record.offset != wanted && !self.instances.contains(instance) {
                continue;
            }
            self.payloads.insert_read(record.offset, Some(value));
            if slot.is_none()
                && self.payloads.key(record.offset).is_none()
                && let Some(source) = KeptSource::decode(value)
            {
                self.payloads.insert_key(record.offset, source.key);
            }
        }
        // Without an effect if it was among them.
        self.payloads.insert_read(wanted, None);
    }

    /// A task that an isolated stage has room for.
    pub(super) fn next_withheld(&self) -> Option<ReadyTask> {
        self.stages.iter().find_map(|stage| stage.next_withheld(|task| self.is_suspect(task)))
    }

    fn is_suspect(&self, task: TaskRef) -> bool {
        let opened = self.open_task(task);
        opened
            .is_some_and(|(instance, position)| has_lost_worker(&instance.record.stages[position]))
    }

    /// `None` if the result of an earlier attempt has counted since.
    fn open_ready(&self, ReadyTask { task, replaces }: ReadyTask) -> Option<(OpenInstance, usize)> {
        self.open_task(task).filter(|(instance, position)| {
            let phase = instance.record.stages[*position].phase;
            phase == StagePhase::Ready
                || phase.task().is_some_and(|place| replaces == Some(place.offset))
        })
    }

    fn issue_or_withhold(&mut self, ready: ReadyTask) -> Result<(), MissingState> {
        let Some((instance, position)) = self.open_ready(ready) else { return Ok(()) };
        let is_suspect = has_lost_worker(&instance.record.stages[position]);
        match self.stages[ready.task.slot].crashes.withhold(ready, is_suspect) {
            true => Ok(()),
            false => self.issue_or_fail(instance, position),
        }
    }

    fn issue_or_fail(
        &mut self,
        mut instance: OpenInstance,
        position: usize,
    ) -> Result<(), MissingState> {
        match self.task_record(&instance, position) {
            Ok(record) => self.issue(&mut instance, position, &record),
            Err(PayloadObstacle::Missing(missing)) => return Err(missing),
            Err(PayloadObstacle::Unusable(reason)) => {
                let now = self.now.wall;
                instance.record.note(position, InstanceEventKind::Error, Some(&reason), now);
                self.fail_attempt(&mut instance, position, &reason, false);
            }
        }
        self.settle(instance);
        Ok(())
    }

    /// The key of an instance's source record.
    pub(super) fn source_key(
        &self,
        instance: &OpenInstance,
    ) -> Result<Option<Bytes>, PayloadObstacle> {
        match instance.record.source.and_then(|offset| self.payloads.key(offset)) {
            Some(key) => Ok(key),
            None => Ok(self.source_of(instance)?.key.map(Bytes::copy_from_slice)),
        }
    }

    /// The source record of an instance.
    fn source_of(&self, instance: &OpenInstance) -> Result<KeptSource<'_>, PayloadObstacle> {
        let offset = instance.record.source.ok_or_else(|| {
            let megabytes = RECORD_BYTES_MAX >> 20;
            let reason =
                format!("the source record is too large: as JSON it must fit {megabytes} MiB");
            PayloadObstacle::Unusable(reason)
        })?;
        self.payload(offset, KeptSource::decode)
    }

    fn payload<'a, T>(
        &'a self,
        offset: i64,
        decode: impl FnOnce(&'a [u8]) -> Option<T>,
    ) -> Result<T, PayloadObstacle> {
        let payload = self.payloads.get(offset)?.and_then(decode);
        payload.ok_or_else(|| {
            PayloadObstacle::Unusable(format!(
                "the state topic has lost the payload at offset {offset}"
            ))
        })
    }

    fn issue(&mut self, instance: &mut OpenInstance, position: usize, record: &TaskRecord) {
        let stage = &mut instance.record.stages[position];
        self.withdraw(instance.key, stage);
        let target = self.targets.tasks[&stage.slot];
        let partition = self.stages[stage.slot].next_partition();
        let record = keyed(record.key.as_bytes(), Some(&record.value));
        let offset = self.writes.push(TargetPartition { target, partition }, &record);
        let topic = self.targets.topics[target].tag();
        let place = TaskPlace { topic, partition, offset, is_started: false };
        let timeout_ms = instance.version.definition.stages[position].timeout_ms;
        let task = TaskRef { instance: instance.key, slot: stage.slot };
        let is_rewritten = stage.phase.task().is_some();
        let added = LaneTask { is_rewritten, ..LaneTask::new(task, stage, timeout_ms) };
        self.stages[stage.slot].add(place, added);
        self.documents.progress.stages[stage.slot].issued += 1;
        stage.phase = StagePhase::Issued(place);
        instance.record.note(position, InstanceEventKind::Issued, None, self.now.wall);
    }

    fn task_record(
        &self,
        instance: &OpenInstance,
        position: usize,
    ) -> Result<TaskRecord, PayloadObstacle> {
        let OpenInstance { key, record, version } = instance;
        let stage = &record.stages[position];
        let topic = &self.targets.topics[self.targets.tasks[&stage.slot]];
        let too_large = |bytes: usize| {
            PayloadObstacle::Unusable(format!(
                "the task has at least {bytes} bytes: raise max.message.bytes of {} from {}, and retry",
                topic.name, topic.bytes_max
            ))
        };
        let source = self.source_of(instance)?;
        let mut bytes = source.json.len();
        let mut inputs = Vec::new();
        for (giver, wanted) in &version.graph.stages[position].inputs {
            let StagePhase::Completed(Some(offset)) = record.stages[*giver].phase else {
                return Err(PayloadObstacle::Unusable(
                    "the instance lacks a dependency".to_owned(),
                ));
            };
            let declared = &version.definition.stages[*giver];
            let outputs = self.payload(offset, KeptOutput::decode_all)?;
            for output in outputs.into_iter().filter(|output| wanted.contains(&output.index)) {
                bytes += output.value.len();
                let name = &declared.outputs[output.index].name;
                inputs.push(TaskInput { stage: &declared.name, name, output });
            }
            if !topic.fits(bytes) {
                return Err(too_large(bytes));
            }
        }
        let name = &version.definition.stages[position].name;
        let message = TaskMessage {
            token: TaskToken {
                stage: name,
                attempt: stage.attempt,
                nonce: stage.nonce,
                instance: *key,
            },
            pipeline: &version.definition.name,
            version: record.version,
            run: record.run,
            last_error: stage.error.as_deref(),
            source: source.json,
            inputs: &inputs,
        };
        let key = message.key();
        let value = message.value(&key);
        match key.len() + value.len() {
            bytes if topic.fits(bytes) => Ok(TaskRecord { key, value }),
            bytes => Err(too_large(bytes)),
        }
    }
}

fn has_lost_worker(stage: &StageRun) -> bool {
    stage.error.as_ref().is_some_and(|reason| reason.ends_with(WORKER_LOST))
}

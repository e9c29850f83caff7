//! The task of a stage whose conditions are met.

use ottla_format::wire_value::WireValue;
use ottla_service::records::NewRecord;

use super::writes::record_bytes;
use super::{MissingPayload, OpenInstance, PipelineJudge, ReadyTask, TargetPartition};
use crate::limits::RECORD_BYTES_MAX;
use crate::messages::{TaskInput, TaskMessage, TaskToken};
use crate::reports::InstanceEventKind;
use crate::stored::{self, KeptOutput, KeptSource, StagePhase, TaskPlace};

/// Why a decision cannot use the payloads or the outputs that it needs.
pub(super) enum PayloadObstacle {
    Missing(MissingPayload),
    /// For this reason.
    Unusable(String),
}

impl From<MissingPayload> for PayloadObstacle {
    fn from(missing: MissingPayload) -> Self {
        Self::Missing(missing)
    }
}

impl PipelineJudge {
    /// Writes the next task. Returns whether one was ready.
    pub fn issue_next(&mut self) -> Result<bool, MissingPayload> {
        let Some(&ReadyTask { task, replaces }) = self.ready.front() else { return Ok(false) };
        // The result of an earlier attempt may have counted since.
        let opened = self.open_task(task).filter(|(instance, position)| {
            match instance.record.stages[*position].phase {
                StagePhase::Ready => true,
                StagePhase::Issued(place) => replaces == Some(place.offset),
                _ => false,
            }
        });
        if let Some((mut instance, position)) = opened {
            match self.task_record(&instance, position) {
                Ok(record) => self.issue(&mut instance, position, record),
                Err(PayloadObstacle::Missing(missing)) => return Err(missing),
                Err(PayloadObstacle::Unusable(reason)) => {
                    instance.record.note(
                        position,
                        InstanceEventKind::Error,
                        Some(&reason),
                        self.now.wall,
                    );
                    self.fail_attempt(&mut instance, position, &reason, false);
                }
            }
            self.settle(instance);
        }
        self.ready.pop_front();
        Ok(true)
    }

    /// The source record of an instance.
    pub(super) fn source_of(&self, instance: &OpenInstance) -> Result<KeptSource, PayloadObstacle> {
        self.payload(instance.record.source.ok_or_else(|| {
            let megabytes = RECORD_BYTES_MAX >> 20;
            let reason =
                format!("the source record is too large: as JSON it must fit {megabytes} MiB");
            PayloadObstacle::Unusable(reason)
        })?)
    }

    fn payload<T: WireValue>(&self, offset: i64) -> Result<T, PayloadObstacle> {
        let payload =
            self.payloads.get(offset)?.and_then(|bytes| stored::decode(bytes, "payload").ok());
        payload.ok_or_else(|| {
            PayloadObstacle::Unusable(format!(
                "the state topic has lost the payload at offset {offset}"
            ))
        })
    }

    fn issue(&mut self, instance: &mut OpenInstance, position: usize, record: NewRecord) {
        let stage = &mut instance.record.stages[position];
        self.withdraw(instance.key, stage);
        let target = self.targets.tasks[&stage.slot];
        let partition = self.stages[stage.slot].next_partition();
        let offset = self.writes.push(TargetPartition { target, partition }, record);
        let topic = self.targets.topics[target].tag();
        let place = TaskPlace { topic, partition, offset, is_started: false };
        let timeout_ms = instance.version.definition.stages[position].timeout_ms;
        self.stages[stage.slot].add(place, instance.key, timeout_ms);
        self.documents.progress.stages[stage.slot].issued += 1;
        stage.phase = StagePhase::Issued(place);
        instance.record.note(position, InstanceEventKind::Issued, None, self.now.wall);
    }

    fn task_record(
        &self,
        instance: &OpenInstance,
        position: usize,
    ) -> Result<NewRecord, PayloadObstacle> {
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
            let outputs: Vec<KeptOutput> = self.payload(offset)?;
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
            source: &source.json,
            inputs: &inputs,
        };
        let key = message.key();
        let value = Some(message.value(&key).into());
        let task = NewRecord { key: Some(key.into()), value, ..NewRecord::default() };
        match record_bytes(&task) {
            bytes if topic.fits(bytes) => Ok(task),
            bytes => Err(too_large(bytes)),
        }
    }
}

//! The state of a new judge, from the records of the running partition.
//!
//! Back-offs continue, and so do the time-outs that `clocks` has stored.

use std::collections::{BTreeMap, VecDeque};

use super::failed::FailedInstances;
use super::memory::RunningInstances;
use super::payloads::PayloadCache;
use super::tasks::ReadyTasks;
use super::timers::{TaskRef, TaskTimers};
use super::workers::StageTasks;
use super::{
    AttemptCounts, JudgeTime, PipelineJudge, ReadyTask, RoundWrites, TargetPartition, TargetTopics,
};
use crate::error::{PipelineError, PipelineResult};
use crate::messages::LogRecord;
use crate::stored::{self, InstanceId, InstanceRecord, PipelineDocuments, StagePhase, TaskClock};

/// The last record of each instance so far.
#[derive(Default)]
pub(crate) struct RecoveredInstances(RunningInstances);

impl RecoveredInstances {
    pub fn add(&mut self, record: &LogRecord) {
        if let Some(key) = record.key.as_deref().and_then(InstanceId::decode) {
            self.0.note_written(key, record.offset, record.value.as_deref());
        }
    }
}

impl PipelineJudge {
    /// A judge without instances. `ends` are those of the state topic and of the task topics.
    pub fn new(
        mut documents: PipelineDocuments,
        targets: TargetTopics,
        ends: BTreeMap<TargetPartition, i64>,
        nonce: u64,
    ) -> Self {
        let progress = &mut documents.progress;
        progress.counts.running = 0;
        progress.counts.queued = 0;
        let mut stages = Vec::new();
        for (slot, stage) in progress.stages.iter_mut().enumerate() {
            stage.issued = 0;
            stage.retrying = 0;
            let topic = targets.tasks.get(&slot).map(|target| &targets.topics[*target]);
            let tasks = topic.map(|topic| StageTasks::new(topic.tag(), topic.partitions));
            stages.push(tasks.unwrap_or_default());
        }
        let mut writes = RoundWrites::new(targets.topics.iter().map(|topic| topic.bytes_max));
        ends.into_iter().for_each(|(place, end)| writes.set_end(place, end));
        Self {
            documents,
            targets,
            now: JudgeTime::default(),
            payloads: PayloadCache::default(),
            attempts: AttemptCounts::default(),
            stores_clocks: false,
            instances: RunningInstances::default(),
            failed: FailedInstances::default(),
            stages,
            timers: TaskTimers::default(),
            ready: ReadyTasks::default(),
            queued: VecDeque::new(),
            writes,
            nonce,
        }
    }

    /// Continues with the instances of an earlier judge.
    pub fn recover(
        &mut self,
        RecoveredInstances(instances): RecoveredInstances,
    ) -> PipelineResult<()> {
        for (key, value) in instances.in_order() {
            self.recover_instance(key, &stored::decode(value, "instance")?)?;
        }
        self.instances = instances;
        Ok(())
    }

    fn recover_instance(
        &mut self,
        instance: InstanceId,
        record: &InstanceRecord,
    ) -> PipelineResult<()> {
        let version =
            self.documents.versions.get(&record.version).filter(|version| record.fits(version));
        let Some(version) = version.cloned() else {
            let message = format!("the stored instance {instance} does not fit its version");
            return Err(PipelineError::conflict(message));
        };
        let progress = &mut self.documents.progress;
        if record.is_queued {
            progress.counts.queued += 1;
            self.queued.push_back(instance);
            return Ok(());
        }
        progress.counts.running += 1;
        for (stage, declared) in record.stages.iter().zip(&version.definition.stages) {
            let task = TaskRef { instance, slot: stage.slot };
            let progress = &mut self.documents.progress;
            match stage.phase {
                StagePhase::Ready => self.ready.push_back(ReadyTask { task, replaces: None }),
                StagePhase::Issued(place) | StagePhase::Timed(TaskClock { place, .. }) => {
                    progress.stages[stage.slot].issued += 1;
                    self.recover_task(task, stage, place, declared.timeout_ms);
                }
                StagePhase::Backoff(until) => {
                    progress.stages[stage.slot].retrying += 1;
                    let longest = declared.backoff_after_ms(stage.attempt).cast_signed();
                    let left = until.saturating_sub(self.now.wall).clamp(0, longest);
                    self.timers.set(task, self.now.steady + left);
                }
                StagePhase::Pending | StagePhase::Completed(_) | StagePhase::Failed => {}
            }
        }
        Ok(())
    }
}

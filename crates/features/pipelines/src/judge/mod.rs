//! All decisions of an engine, as a function of its inputs. It reads no clock and does no I/O.
//!
//! A *round* is a series of decisions. [`PipelineJudge::end_round`] returns their records, which the caller commits with
//! the judge's progress. The next round may begin before that commit. A judge whose round has failed is dropped.
//!
//! # Aborted rounds
//!
//! A worker that reads uncommitted records can get the task of an aborted round. That task is never early: it follows
//! from durable results, and the next judge accepts the same ones. Three rules ensure this:
//!
//! * The results of a stage are judged in the order of their topic, and the first valid one counts.
//! * A timer fires only after all results that were stored before its time.
//! * A failed stage blocks only its successors, so the order between stages does not matter.
//!
//! The result of such a task has a nonce that no instance has, and is ignored.
//!
//! | Module | Task |
//! | --- | --- |
//! | this one | the start and the end of instances; timers |
//! | `results`, `tasks` | the verdict on a result; the next task |
//! | `late`, `failed` | results that no stage waits for; the failed instances that they name |
//! | `recovery`, `clocks` | the state of a new judge; the time-outs that it continues |
//! | `workers`, `lane` | which tasks workers have; those of one partition |
//! | `crashes` | the search for a task that crashes its workers |
//! | `memory`, `payloads`, `timers` | the running instances, their payloads and their timers |
//! | `writes` | the topics, and the records of a round |

mod clocks;
mod crashes;
mod failed;
mod lane;
mod late;
mod memory;
mod payloads;
mod recovery;
mod results;
mod tasks;
#[cfg(test)]
mod tests;
mod timers;
mod workers;
mod writes;

use std::collections::VecDeque;
use std::sync::Arc;

pub(crate) use self::crashes::SkippedTasks;
use self::crashes::WORKER_LOST;
use self::failed::FailedInstances;
pub(crate) use self::failed::FailedScan;
use self::lane::LaneTimers;
pub(crate) use self::lane::{LaneSighting, TaskHolder};
use self::memory::RunningInstances;
use self::payloads::PayloadCache;
pub(crate) use self::recovery::RecoveredInstances;
pub(crate) use self::results::ResultPlace;
use self::tasks::ReadyTasks;
use self::timers::{TaskRef, TaskTimers};
pub(crate) use self::workers::StageSighting;
use self::workers::StageTasks;
pub(crate) use self::writes::{
    HISTORY_TARGET, RoundWrites, STATE_TARGET, TargetPartition, TargetTopic, TargetTopics,
};
use crate::limits::RUNNING_GUARANTEED;
use crate::messages::{LogRecord, is_of_type, source_json};
use crate::reports::{InstanceEventKind, StageHealth};
use crate::stored::{
    FAILED_PARTITION, InstanceId, InstanceRecord, KeptSource, PAYLOAD_PARTITION, PipelineDocuments,
    PipelineVersion, StagePhase, StageRun, TaskClock, payload_key, shortened,
};

/// The present time, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct JudgeTime {
    /// Since 1970, for all that is stored.
    pub wall: i64,
    /// On the monotonic clock, for timers.
    pub steady: i64,
}

/// A decision needs a record of the state topic. Nothing has changed: load it, and repeat the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingState {
    /// The payload at this offset.
    Payload(i64),
    /// The record of this instance, if it has failed.
    Failed(InstanceId),
}

/// The ends of attempts in one round, for the metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AttemptCounts {
    pub completed: u64,
    pub errors: u64,
    pub refused: u64,
    pub timed_out: u64,
    pub ignored: u64,
}

/// The state of a pipeline.
pub(crate) struct PipelineJudge {
    pub documents: PipelineDocuments,
    pub targets: TargetTopics,
    pub now: JudgeTime,
    pub payloads: PayloadCache,
    pub attempts: AttemptCounts,
    /// Whether the feature level allows time-outs in the records of instances.
    pub stores_clocks: bool,
    instances: RunningInstances,
    failed: FailedInstances,
    /// By slot.
    stages: Vec<StageTasks>,
    /// The back-offs, and the time-outs of the tasks that workers have.
    timers: TaskTimers,
    /// The tasks to write.
    ready: ReadyTasks,
    /// The retried and the revived instances that wait for room.
    queued: VecDeque<InstanceId>,
    writes: RoundWrites,
    /// The last nonce. The first one is random.
    nonce: u64,
}

#[derive(Clone, Copy, Debug)]
struct ReadyTask {
    task: TaskRef,
    /// The offset of its earlier record, which its topic has lost.
    replaces: Option<i64>,
}

/// An instance during one decision.
struct OpenInstance {
    key: InstanceId,
    record: InstanceRecord,
    version: Arc<PipelineVersion>,
}

impl PipelineJudge {
    /// About the bytes that the round writes so far.
    pub fn round_bytes(&self) -> usize {
        self.writes.bytes()
    }

    /// Whether another instance may run. `is_memory_short`: its instances have all the memory that it may keep.
    pub fn has_room(&self, is_memory_short: bool) -> bool {
        let running = self.documents.progress.counts.running;
        running < u64::from(self.documents.present().definition.max_running)
            && (!is_memory_short || running < RUNNING_GUARANTEED)
    }

    /// Whether it can decide something without any input.
    pub fn has_work(&self, is_memory_short: bool) -> bool {
        !self.ready.is_empty()
            || (self.stores_clocks && !self.timers.unstored.is_empty())
            || self.stages.iter().any(StageTasks::has_skips)
            || self.next_withheld().is_some()
            || (!self.queued.is_empty() && self.has_room(is_memory_short))
    }

    /// About the bytes that it keeps.
    pub fn memory_bytes(&self) -> usize {
        self.instances.bytes() + self.failed.bytes() + self.payloads.bytes()
    }

    /// Starts the instance of a source record, unless the filter drops it.
    pub fn start(&mut self, partition: i32, source: &LogRecord) {
        let version = Arc::clone(self.documents.present());
        let progress = &mut self.documents.progress;
        let key = InstanceId { partition, offset: source.offset, topic: progress.source.topic };
        // No instance replaces one that still runs.
        if !is_of_type(source, &version.definition.event_types) || self.instances.contains(key) {
            progress.counts.filtered += 1;
            return;
        }
        progress.counts.running += 1;
        *progress.versions.entry(progress.version).or_default() += 1;
        let mut record = InstanceRecord::new(progress.version, &version, self.now.wall);
        let json = source_json(&version.definition, partition, source);
        let payload = KeptSource { key: source.key.as_deref(), json: &json }.encode();
        if self.targets.fits_state(payload.len()) {
            record.source = Some(self.keep_payload(key, None, payload));
        }
        self.settle(OpenInstance { key, record, version });
    }

    /// Lets the next retried instance run. Returns whether one has waited.
    pub fn admit_queued(&mut self) -> bool {
        let Some(key) = self.queued.pop_front() else { return false };
        let mut instance = self.open(key).expect("a queued instance does not end");
        instance.record.is_queued = false;
        self.documents.progress.counts.queued -= 1;
        self.documents.progress.counts.running += 1;
        self.settle(instance);
        true
    }

    /// The steady time of the next timer.
    pub fn next_timer(&self) -> Option<i64> {
        self.timers.next_due()
    }

    /// Fires a timer that is due at `heard_until`, before which all stored results are judged. Returns whether one was.
    pub fn fire_timer(&mut self, heard_until: i64) -> bool {
        let Some(task) = self.timers.pop_due(heard_until) else { return false };
        let (mut instance, position) = self.open_task(task).expect("a timer ends with its stage");
        let stage = &instance.record.stages[position];
        if matches!(stage.phase, StagePhase::Backoff(_)) {
            self.withdraw(instance.key, stage);
            instance.record.stages[position].attempt += 1;
            instance.record.stages[position].phase = StagePhase::Ready;
            self.ready.push_back(ReadyTask { task, replaces: None });
        } else if let Some(place) = stage.phase.task()
            && self.stages[task.slot].take_if_returned(place)
        {
            self.ready.push_back(ReadyTask { task, replaces: Some(place.offset) });
        } else {
            let timeout_ms = instance.version.definition.stages[position].timeout_ms;
            let place = stage.phase.task().expect("only a task has a time-out");
            let reason = match self.stages[task.slot].note_timeout(place) {
                true => format!("no result within {timeout_ms} ms: {WORKER_LOST}"),
                false => format!("a worker has had the task for {timeout_ms} ms without a result"),
            };
            self.attempts.timed_out += 1;
            instance.record.note(
                position,
                InstanceEventKind::TimedOut,
                Some(&reason),
                self.now.wall,
            );
            self.fail_attempt(&mut instance, position, &reason, true);
        }
        self.settle(instance);
        true
    }

    /// Applies a look at the task topic and the groups of a stage.
    pub fn observe(&mut self, slot: usize, sighting: &StageSighting) {
        let has_tasks = self.documents.progress.stages[slot].issued > 0;
        self.stages[slot].note_workers(sighting, has_tasks, self.now.wall);
        if sighting.lanes.is_empty() {
            return;
        }
        self.observe_crashes(slot, sighting);
        let (stage, mut timers) = self.stage_with_timers(slot);
        for (offset, instance) in stage.observe(sighting, &mut timers) {
            self.ready
                .push_back(ReadyTask { task: TaskRef { instance, slot }, replaces: Some(offset) });
        }
    }

    /// The slot and the figures of each stage that a stored version has.
    pub fn stage_health(&self) -> Vec<(usize, StageHealth)> {
        let stages = self.documents.progress.stages.iter().zip(&self.stages).enumerate();
        let used = stages.filter(|(slot, _)| self.documents.uses(*slot));
        used.map(|(slot, (progress, tasks))| (slot, tasks.health(progress))).collect()
    }

    /// The records of the decisions since the last call.
    pub fn end_round(&mut self) -> RoundWrites {
        self.documents.progress.floor = self.instances.end_round(&mut self.writes);
        self.failed.end_round();
        self.writes.take()
    }

    /// Notes the commit of a round, with the offset behind its marker in each partition.
    pub fn committed(&mut self, ends: impl IntoIterator<Item = (TargetPartition, i64)>) {
        ends.into_iter().for_each(|(place, end)| self.writes.set_end(place, end));
        if self.instances.is_empty() {
            self.payloads.trim(0);
        }
    }

    /// The offset behind the committed records of the failed partition.
    pub fn failed_end(&self) -> i64 {
        self.writes.first_offset(TargetPartition::of_state(FAILED_PARTITION)).unwrap_or(0)
    }

    fn stage_with_timers(&mut self, slot: usize) -> (&mut StageTasks, LaneTimers<'_>) {
        (
            &mut self.stages[slot],
            LaneTimers { slot, timers: &mut self.timers, now: self.now.steady },
        )
    }

    fn open(&self, key: InstanceId) -> Option<OpenInstance> {
        let record = self.instances.get(key)?;
        let version = Arc::clone(&self.documents.versions[&record.version]);
        Some(OpenInstance { key, record, version })
    }

    /// The instance of a task, and the position of its stage.
    fn open_task(&self, task: TaskRef) -> Option<(OpenInstance, usize)> {
        let instance = self.open(task.instance)?;
        let position = instance.version.slots.iter().position(|slot| *slot == task.slot)?;
        Some((instance, position))
    }

    fn keep_payload(&mut self, instance: InstanceId, slot: Option<usize>, payload: Vec<u8>) -> i64 {
        let key = payload_key(instance, slot);
        let offset = self.writes.push_state(PAYLOAD_PARTITION, &key, Some(&payload));
        self.payloads.insert_written(offset, payload, slot.is_none());
        offset
    }

    /// Removes the task or the back-off of a stage whose phase is about to change.
    fn withdraw(&mut self, instance: InstanceId, stage: &StageRun) {
        let counts = &mut self.documents.progress.stages[stage.slot];
        match stage.phase {
            StagePhase::Issued(place) | StagePhase::Timed(TaskClock { place, .. }) => {
                counts.issued -= 1;
                self.stages[stage.slot].abandon(place);
            }
            StagePhase::Backoff(_) => counts.retrying -= 1,
            _ => return,
        }
        self.timers.cancel(TaskRef { instance, slot: stage.slot });
    }

    /// Ends the present attempt of a stage. The next one follows after the back-off, or the stage fails.
    fn fail_attempt(
        &mut self,
        instance: &mut OpenInstance,
        position: usize,
        reason: &str,
        may_retry: bool,
    ) {
        let declared = &instance.version.definition.stages[position];
        let stage = &mut instance.record.stages[position];
        self.withdraw(instance.key, stage);
        stage.error = Some(shortened(reason));
        let counts = &mut self.documents.progress.stages[stage.slot];
        if may_retry && stage.attempt <= declared.retries {
            let pause_ms = declared.backoff_after_ms(stage.attempt).cast_signed();
            stage.phase = StagePhase::Backoff(self.now.wall + pause_ms);
            counts.retrying += 1;
            let task = TaskRef { instance: instance.key, slot: stage.slot };
            self.timers.set(task, self.now.steady + pause_ms);
        } else {
            stage.phase = StagePhase::Failed;
            counts.failed += 1;
            instance.record.note(position, InstanceEventKind::Failed, None, self.now.wall);
        }
    }

    /// Ends a decision: stages whose conditions are met become ready, and an instance without an active stage ends.
    fn settle(&mut self, instance: OpenInstance) {
        let OpenInstance { key, mut record, version } = instance;
        if record.is_queued {
            return self.instances.put(key, record, &mut self.writes);
        }
        for (position, edges) in version.graph.stages.iter().enumerate() {
            let is_met =
                edges.predecessors.iter().all(|before| record.stages[*before].is_completed());
            let stage = &mut record.stages[position];
            if stage.phase == StagePhase::Pending && is_met {
                self.nonce = self.nonce.wrapping_add(1);
                stage.phase = StagePhase::Ready;
                stage.attempt = 1;
                stage.nonce = self.nonce;
                let task = TaskRef { instance: key, slot: stage.slot };
                self.ready.push_back(ReadyTask { task, replaces: None });
            }
        }
        if record.stages.iter().any(StageRun::is_active) {
            return self.instances.put(key, record, &mut self.writes);
        }
        self.instances.remove(key, &mut self.writes);
        let progress = &mut self.documents.progress;
        progress.counts.running -= 1;
        if record.stages.iter().all(StageRun::is_completed) {
            progress.counts.completed += 1;
            progress.release_version(record.version);
            // No token of it is valid any more, and these bytes would stay for long.
            record.stages.iter_mut().for_each(|stage| stage.nonce = 0);
            record.payloads().for_each(|offset| self.payloads.remove(offset));
            self.writes.push_history(key, &record);
            self.writes.remove_payloads(key, &version);
        } else {
            progress.counts.failed += 1;
            self.write_failed(key, Some(&record));
        }
    }
}

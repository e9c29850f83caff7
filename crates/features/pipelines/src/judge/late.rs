//! The verdict on a result for a stage that waits for none. Its worker has done the work, so a valid one leaves a trace.
//!
//! | The stage | A valid result |
//! | --- | --- |
//! | has failed in the run of the result | counts, and a failed instance continues |
//! | was failed by an operator, is in a later run, or has completed after a retry | becomes an event |
//! | is of an instance that has completed, or is unknown | becomes a note in the history topic |
//! | has had only this task, or another nonce in its first run | is a duplicate, or answers an aborted task |

use super::results::ResultVerdict;
use super::{FailedScan, MissingState, OpenInstance, PipelineJudge, ResultPlace};
use crate::messages::{TaskToken, WorkerReport, WorkerResult};
use crate::stored::{
    self, FAILED_PARTITION, InstanceId, InstanceRecord, LateResult, StagePhase, StageRun,
};

impl PipelineJudge {
    pub(super) fn judge_late(
        &mut self,
        place: ResultPlace,
        token: TaskToken<'_>,
        result: &WorkerResult<'_>,
        rejection: Option<&str>,
    ) -> Result<(), MissingState> {
        let slot = place.slot;
        if !self.has_declared_outputs(slot, result) {
            self.ignore(slot);
            return Ok(());
        }
        let late = LateResult { time: self.now.wall, attempt: token.attempt };
        let running = self.open(token.instance);
        let is_running = running.is_some();
        let found = if is_running { running } else { self.open_failed(token.instance)? };
        let Some(mut instance) = found else {
            self.writes.push_late_result(token.instance, slot, late);
            self.ignore(slot);
            return Ok(());
        };
        let Some(position) = instance.version.slots.iter().position(|known| *known == slot) else {
            self.ignore(slot);
            return Ok(());
        };
        let StageRun { phase, nonce, attempt, .. } = instance.record.stages[position];
        let is_of_run = nonce != 0 && nonce == token.nonce;
        if phase == StagePhase::Failed && is_of_run {
            match self.verdict(&instance, position, result, rejection)? {
                ResultVerdict::Completes(outputs) => {
                    self.complete(&mut instance, position, place, outputs);
                    if !is_running {
                        self.revive(&mut instance);
                    }
                    self.settle(instance);
                }
                ResultVerdict::Refused(reason) => {
                    self.refuse(place, &format!("instance {}: {reason}", instance.key));
                }
                ResultVerdict::Started | ResultVerdict::Error { .. } => self.ignore(slot),
            }
            return Ok(());
        }
        self.ignore(slot);
        let is_notable = instance.record.run > 1
            || (phase == StagePhase::Failed && nonce == 0)
            || (is_of_run && attempt > 1);
        if is_notable && instance.record.note_late(slot, late) {
            match is_running {
                true => self.instances.put(instance.key, instance.record, &mut self.writes),
                false => self.write_failed(instance.key, Some(&instance.record)),
            }
        }
        Ok(())
    }

    /// Whether an instance runs, or waits for room.
    pub fn is_running(&self, key: InstanceId) -> bool {
        self.instances.contains(key)
    }

    /// Takes the result of the scan that [`MissingState::Failed`] has asked for.
    pub fn add_failed(&mut self, scan: FailedScan) {
        self.failed.note_scan(scan);
    }

    /// Writes the record of a failed instance, or its tombstone.
    pub(super) fn write_failed(&mut self, key: InstanceId, record: Option<&InstanceRecord>) {
        let value = record.map(stored::encode);
        self.writes.push_state(FAILED_PARTITION, &key.encode(), value.as_deref());
        self.failed.note_written(key, value);
    }

    /// Whether a result would complete a stage in any stored version.
    fn has_declared_outputs(&self, slot: usize, result: &WorkerResult<'_>) -> bool {
        self.documents.versions.values().rev().any(|version| {
            let mut stages = version.slots.iter().zip(&version.definition.stages);
            stages.find(|(known, _)| **known == slot).is_some_and(|(_, stage)| {
                matches!(result.report(&stage.outputs), Ok(WorkerReport::Outputs(_)))
            })
        })
    }

    fn open_failed(&self, key: InstanceId) -> Result<Option<OpenInstance>, MissingState> {
        if self.documents.progress.counts.failed == 0 {
            return Ok(None);
        }
        let record = self.failed.get(key)?.and_then(|value| stored::decode(value, "instance").ok());
        Ok(record.and_then(|record: InstanceRecord| {
            let version = self.documents.versions.get(&record.version)?.clone();
            record.fits(&version).then_some(OpenInstance { key, record, version })
        }))
    }

    /// Lets a failed instance run again, or wait for room.
    fn revive(&mut self, instance: &mut OpenInstance) {
        self.write_failed(instance.key, None);
        let is_done = instance.record.stages.iter().all(StageRun::is_completed);
        instance.record.is_queued = !is_done && !self.has_room(false);
        let counts = &mut self.documents.progress.counts;
        counts.failed -= 1;
        if instance.record.is_queued {
            counts.queued += 1;
            self.queued.push_back(instance.key);
        } else {
            counts.running += 1;
        }
    }
}

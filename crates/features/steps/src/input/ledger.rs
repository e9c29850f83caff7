//! The steps of an input in memory: the recorded ones, and the open one.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use ottla_format::limits::DOCUMENT_OVERHEAD_BYTES;
use ottla_library::owned::OwnedHold;
use ottla_library::{Error, ErrorKind, Result, StoredRecord};
use ottla_model::{Offset, PartitionId, PartitionIndex};

use crate::documents::{InputTopics, RecordedStep, StepDocument, StepRun, step_key};
use crate::limits::{RUN_BYTES, RUNS_MAX, STEPS_BYTES_MAX, STEPS_MAX};
use crate::store::EndpointName;
use crate::tally::{RecordTally, fetched_bytes};

/// The stages of a step, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepPhase {
    Feeding,
    Full,
    /// Its content is final. It may or may not be stored.
    Ended,
    Recorded,
}

pub(super) struct StepLedger {
    endpoint: EndpointName,
    /// With the offsets before the first unexpired step.
    pub topics: InputTopics,
    first: u64,
    recorded: VecDeque<Arc<RecordedStep>>,
    /// The memory of `recorded` in a controller.
    recorded_bytes: usize,
    /// The steps before this one are known to be durable.
    pub durable_until: u64,
    /// The fence or the restore that has ended this input. Only the [kept steps](Self::kept_steps) can still be read.
    pub stale: Option<Error>,
    pub open: Arc<RecordedStep>,
    phase: StepPhase,
    has_reader: bool,
    /// The records that the open step still takes.
    pub room: u64,
    records_max: u64,
    /// The next offset of each partition, behind the open step.
    pub positions: BTreeMap<PartitionId, i64>,
    /// The deleted offsets that the input has passed so far, with those of the open step.
    pub skipped: u64,
}

impl StepLedger {
    pub fn new(
        endpoint: EndpointName,
        topics: InputTopics,
        first: u64,
        recorded: Vec<RecordedStep>,
        records_max: u64,
    ) -> Self {
        let mut ledger = Self {
            endpoint,
            topics,
            first,
            recorded: VecDeque::new(),
            recorded_bytes: 0,
            durable_until: 0,
            stale: None,
            open: Arc::default(),
            phase: StepPhase::Feeding,
            has_reader: false,
            room: records_max,
            records_max,
            positions: BTreeMap::new(),
            skipped: 0,
        };
        recorded.into_iter().for_each(|step| ledger.push(Arc::new(step)));
        for (topic, known) in ledger.topics_at(ledger.steps().end) {
            let partitions = (0..).map(|index| PartitionId { topic, index: PartitionIndex(index) });
            ledger.positions.extend(partitions.zip(known.starts));
        }
        ledger
    }

    pub fn steps(&self) -> Range<u64> {
        self.first..self.first + self.recorded.len() as u64
    }

    /// The sum of the positions in all partitions.
    pub fn position_sum(&self) -> u64 {
        self.positions.values().map(|offset| offset.unsigned_abs()).fold(0, u64::saturating_add)
    }

    /// The steps without those that a restore may have undone.
    pub fn kept_steps(&self) -> Range<u64> {
        match &self.stale {
            Some(error) if error.kind() == ErrorKind::Conflict => {
                self.first..self.durable_until.max(self.first)
            }
            _ => self.steps(),
        }
    }

    /// The content of a step so far, for a reader.
    pub fn look(&self, step: u64) -> Result<(Arc<RecordedStep>, StepPhase)> {
        self.check_reached(step)?;
        let place = step.checked_sub(self.first);
        let place = place.ok_or_else(|| self.endpoint.expired(step, self.first))?;
        match self.recorded.get(place as usize) {
            Some(recorded) => Ok((Arc::clone(recorded), StepPhase::Recorded)),
            // The open step feeds nothing unless its commit has room.
            None => self.check_room().map(|()| (Arc::clone(&self.open), self.phase)),
        }
    }

    /// Whether the step is open, and its commit is waiting for the cluster.
    pub fn is_ending(&self, step: u64) -> bool {
        step == self.steps().end && self.phase == StepPhase::Ended
    }

    pub fn is_feeding(&self, step: u64) -> bool {
        step == self.steps().end && self.phase == StepPhase::Feeding
    }

    /// Whether a step takes records, and lacks some before these offsets.
    pub fn is_short_of(&self, step: u64, ends: &[(PartitionId, i64)]) -> bool {
        let position = |partition| self.positions.get(partition).copied().unwrap_or(0);
        self.is_feeding(step) && ends.iter().any(|(partition, end)| position(partition) < *end)
    }

    pub fn check_reached(&self, step: u64) -> Result<()> {
        if let Some(error) = self.stale.as_ref().filter(|_| step >= self.kept_steps().end) {
            return Err(error.clone());
        }
        let open = self.steps().end;
        if step <= open {
            return Ok(());
        }
        Err(self.endpoint.invalid(format_args!(
            "step {step} is beyond the open step {open}: commit that first. If the engine has seen \
             later steps, a restore or a deletion has removed them"
        )))
    }

    /// Returns whether the commit has to fill the step, because nobody reads it.
    pub fn check_commit(&self, step: u64) -> Result<bool> {
        self.check_reached(step)?;
        if step == self.steps().end {
            self.check_room()?;
        }
        Ok(self.is_feeding(step) && !self.has_reader)
    }

    /// A reader that the bound refuses does not count.
    pub fn note_reader(&mut self, step: u64) {
        self.has_reader |= step == self.steps().end && self.check_room().is_ok();
    }

    /// Adds the next records of a partition to the open step. It continues at `next`.
    pub fn append(&mut self, partition: PartitionId, records: &[StoredRecord], next: i64) {
        assert_eq!(self.phase, StepPhase::Feeding, "a full or ended step takes no records");
        self.positions.insert(partition, next);
        let open = Arc::make_mut(&mut self.open);
        open.ends.insert(partition, next);
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return };
        let continues = |run: &mut StepRun| run.partition == partition && run.bytes < RUN_BYTES;
        let mut run = open.runs.pop_if(continues).unwrap_or(StepRun {
            partition,
            offsets: first.offset..first.offset,
            bytes: 0,
            tally: RecordTally::default(),
        });
        run.offsets.end = last.offset + 1;
        run.bytes += fetched_bytes(records);
        records.iter().for_each(|record| run.tally.add_read(record));
        open.runs.push(run);
        self.room -= records.len() as u64;
        if self.room == 0 || open.runs.len() >= RUNS_MAX {
            self.phase = StepPhase::Full;
        }
    }

    pub fn end(&mut self, step: u64) {
        if step == self.steps().end {
            self.phase = StepPhase::Ended;
        }
    }

    /// Follows the steps that the cluster has under this input's epoch. They differ only by its own changes.
    pub fn adopt(&mut self, stored: Range<u64>) -> Result<()> {
        let known = self.steps();
        let has_open = stored.end == known.end + 1 && self.phase == StepPhase::Ended;
        if stored.start < known.start || (stored.end != known.end && !has_open) {
            return Err(self.endpoint.restored());
        }
        if has_open {
            let ended = std::mem::take(&mut self.open);
            self.push(ended);
            self.phase = StepPhase::Feeding;
            self.has_reader = false;
            self.room = self.records_max;
        }
        if stored.start > known.start {
            self.topics = self.topics_at(stored.start);
            for step in self.recorded.drain(..(stored.start - known.start) as usize) {
                self.recorded_bytes -= stored_bytes(&self.endpoint, &step);
            }
            self.first = stored.start;
        }
        Ok(())
    }

    /// The topics with their offsets before a step.
    pub fn topics_at(&self, step: u64) -> InputTopics {
        let mut topics = self.topics.clone();
        let earlier = self.recorded.iter().take((step - self.first) as usize);
        for (partition, end) in earlier.flat_map(|step| &step.ends) {
            let Some(topic) = topics.get_mut(&partition.topic) else { continue };
            let index = partition.index.0 as usize;
            topic.starts.resize(topic.starts.len().max(index + 1), 0);
            topic.starts[index] = *end;
        }
        topics
    }

    fn push(&mut self, step: Arc<RecordedStep>) {
        self.recorded_bytes += stored_bytes(&self.endpoint, &step);
        self.recorded.push_back(step);
    }

    fn check_room(&self) -> Result<()> {
        self.endpoint.check_number(self.steps().end)?;
        if self.recorded.len() < STEPS_MAX && self.recorded_bytes < STEPS_BYTES_MAX {
            return Ok(());
        }
        Err(self.endpoint.invalid(format_args!(
            "its {} unexpired steps have {} bytes of positions, and the bounds are {STEPS_MAX} and \
             {STEPS_BYTES_MAX}: make a checkpoint, and call `expire`",
            self.recorded.len(),
            self.recorded_bytes
        )))
    }
}

fn stored_bytes(endpoint: &EndpointName, step: &RecordedStep) -> usize {
    DOCUMENT_OVERHEAD_BYTES + endpoint.name.len() + step_key(0).len() + step.encode().len()
}

/// The holds that keep all records from these offsets on.
pub(super) fn holds_of(topics: &InputTopics) -> Vec<OwnedHold> {
    let holds = topics.values().map(|topic| OwnedHold {
        topic: topic.client_id,
        offsets: topic.starts.iter().copied().map(Offset).collect(),
    });
    holds.collect()
}

#[cfg(test)]
mod tests {
    use ottla_library::ErrorKind;

    use super::*;
    use crate::store::INPUT_KIND;

    fn ledger_of(steps: usize) -> StepLedger {
        let endpoint = EndpointName::new(INPUT_KIND, "in").unwrap();
        StepLedger::new(endpoint, InputTopics::new(), 5, vec![RecordedStep::default(); steps], 9)
    }

    #[test]
    fn a_commit_and_an_expiry_with_lost_responses_are_adopted() {
        let mut ledger = ledger_of(2);
        ledger.end(7);
        ledger.adopt(6..8).unwrap();
        assert_eq!(ledger.steps(), 6..8);
        assert!(ledger.is_feeding(8));
    }

    #[test]
    fn steps_that_this_input_has_not_written_are_a_restore() {
        for stored in [5..6, 4..7, 5..8] {
            let error = ledger_of(2).adopt(stored).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Conflict, "{error}");
        }
    }

    #[test]
    fn at_the_bound_the_open_step_is_refused_until_an_expiry() {
        let mut ledger = ledger_of(STEPS_MAX);
        let open = ledger.steps().end;
        assert!(ledger.look(open - 1).is_ok());
        assert!(ledger.look(open).unwrap_err().to_string().contains("call `expire`"));
        assert!(ledger.check_commit(open).is_err());
        ledger.adopt(6..open).unwrap();
        assert!(ledger.check_commit(open).unwrap());
    }
}

//! The stored steps of an output, and the fate of the records that an engine writes again.

use std::collections::BTreeMap;

use ottla_library::owned::OwnedDocuments;
use ottla_library::{Record, Result};

use super::{CurrentStep, StepReceipt, StepWarning};
use crate::documents::{EndpointHead, HEAD_KEY, step_key};
use crate::store::{EndpointName, steps_in};
use crate::tally::RecordTally;

/// The stored steps of an output.
#[derive(Default)]
pub(super) struct WrittenSteps {
    pub first: u64,
    /// Only steps with records.
    pub tallies: BTreeMap<u64, RecordTally>,
    /// For each step with dropped records, the most records that the engine has written. A repetition drops no new ones.
    pub offered: BTreeMap<u64, u64>,
}

/// The key of the document with [`WrittenSteps::offered`]: pairs of big-endian numbers.
pub(super) const OFFERED_KEY: &str = "offered";

impl WrittenSteps {
    pub fn decode(endpoint: &EndpointName, documents: &OwnedDocuments) -> Result<Self> {
        let head: EndpointHead = endpoint.decode(documents, HEAD_KEY)?;
        let mut tallies = BTreeMap::new();
        for step in steps_in(documents) {
            tallies.insert(step, endpoint.decode(documents, &step_key(step))?);
        }
        let stored = documents.get(OFFERED_KEY).map_or(&[][..], |value| &value[..]);
        let pairs = stored.as_chunks::<8>().0.as_chunks::<2>().0;
        let mut offered: BTreeMap<u64, u64> =
            pairs.iter().map(|pair| pair.map(u64::from_be_bytes).into()).collect();
        offered.retain(|step, _| *step >= head.steps.start);
        Ok(Self { first: head.steps.start, tallies, offered })
    }

    /// Notes a step with more records than are stored. Returns the dropped records that were not noted before.
    pub fn note_dropped(&mut self, current: CurrentStep) -> u64 {
        let stored = self.tally(current.step).count;
        let known = self.offered.entry(current.step).or_insert(stored);
        let new = current.tally.count.saturating_sub(*known);
        *known += new;
        new
    }

    pub fn encode_offered(&self) -> Vec<u8> {
        self.offered
            .iter()
            .flat_map(|(step, count)| [*step, *count])
            .flat_map(u64::to_be_bytes)
            .collect()
    }

    pub fn tally(&self, step: u64) -> RecordTally {
        self.tallies.get(&step).copied().unwrap_or_default()
    }

    /// The step behind the last one with records.
    pub fn end(&self) -> u64 {
        self.tallies.last_key_value().map_or(self.first, |(step, _)| step + 1)
    }

    /// Whether these steps lack nothing of earlier ones.
    pub fn follow(&self, earlier: &Self) -> bool {
        let mut kept = earlier.tallies.range(self.first..);
        self.first >= earlier.first && kept.all(|(step, had)| self.tally(*step).count >= had.count)
    }

    /// Decides the fate of the next records of a step, and adds them to its tally.
    pub fn judge(&self, current: &mut CurrentStep, records: &[Record]) -> StepReceipt {
        let stored = self.tally(current.step);
        let mut receipt = StepReceipt::default();
        let mut surplus = 0;
        for record in records {
            current.tally.add_written(record);
            surplus += usize::from(current.tally.count > stored.count);
            if current.tally.count == stored.count && current.tally != stored {
                receipt.warnings.push(StepWarning::Differs(current.step));
            }
        }
        match self.tallies.range(current.step + 1..).next() {
            None => receipt.appended = surplus,
            Some(_) if surplus > 0 => receipt.warnings.push(StepWarning::Dropped(current.step)),
            Some(_) => {}
        }
        receipt.discarded = records.len() - receipt.appended;
        receipt
    }
}

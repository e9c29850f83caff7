//! The sequences of idempotent batches whose callers had no right to write them. See `service::produce::skipped`.

use std::collections::{BTreeMap, VecDeque};

use ottla_model::{ClientKey, ProducerEpoch, ProducerId, Sequence};
use parking_lot::Mutex;

use crate::limits::DENIED_PRODUCERS_MAX;

/// A producer on one partition. The client is part of it, so that nobody speaks for another's producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DeniedProducer {
    pub client: ClientKey,
    /// A hash of its name, which may be very long.
    pub topic: u64,
    pub index: i32,
    pub producer: ProducerId,
    pub epoch: ProducerEpoch,
}

/// The sequences of consecutive batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SequenceRun {
    pub first: Sequence,
    /// The one behind the last.
    pub next: Sequence,
}

/// The last denied run of each producer. The oldest producer is forgotten first.
#[derive(Debug, Default)]
pub(crate) struct DeniedSequences(Mutex<DeniedRuns>);

#[derive(Debug, Default)]
struct DeniedRuns {
    runs: BTreeMap<DeniedProducer, SequenceRun>,
    ages: VecDeque<DeniedProducer>,
}

impl DeniedSequences {
    /// Records a denied batch.
    pub fn record(&self, producer: DeniedProducer, batch: SequenceRun) {
        let DeniedRuns { runs, ages } = &mut *self.0.lock();
        let continued = runs.get(&producer).filter(|run| run.next == batch.first);
        let first = continued.map_or(batch.first, |run| run.first);
        if runs.insert(producer, SequenceRun { first, next: batch.next }).is_none() {
            ages.push_back(producer);
        }
        if ages.len() > DENIED_PRODUCERS_MAX
            && let Some(oldest) = ages.pop_front()
        {
            runs.remove(&oldest);
        }
    }

    /// The denied run that a batch with this sequence follows. `producer` is called only if anybody was denied.
    pub fn before(
        &self,
        producer: impl FnOnce() -> DeniedProducer,
        sequence: Sequence,
    ) -> Option<SequenceRun> {
        let denied = self.0.lock();
        if denied.runs.is_empty() {
            return None;
        }
        denied.runs.get(&producer()).copied().filter(|run| run.next == sequence)
    }
}

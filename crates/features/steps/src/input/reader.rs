//! The events of one step.
//!
//! A reader replays the runs that it has not seen, whether the step is recorded or open. Only a reader that has seen all
//! of the open step adds new records to it. So any number of readers, at any time, see the same order.

use std::pin::Pin;

use ottla_library::{Error, Result, StoredRecord};

use super::ledger::StepPhase;
use super::replay::StepReplay;
use super::{StepConsumer, StepInput};
use crate::documents::RecordedStep;

/// An event of a step. Each is a method of [`StepConsumer`], which has its meaning.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StepEvent {
    /// The next records, at least one.
    Records(Vec<StoredRecord>),
    /// The open step takes no more records.
    Full,
    /// The step is complete and recorded.
    End,
    /// A restore keeps the step.
    Durable,
}

impl StepEvent {
    pub(crate) fn deliver(self, step: u64, consumer: &mut (impl StepConsumer + ?Sized)) {
        match self {
            Self::Records(records) => consumer.records(step, records),
            Self::Full => consumer.full(step),
            Self::End => consumer.end(step),
            Self::Durable => consumer.durable(step),
        }
    }
}

/// The place behind the records that a reader has returned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct RunPlace {
    run: usize,
    /// The records of that run. The last run of the open step can still grow.
    taken: u64,
}

impl RunPlace {
    fn end_of(step: &RecordedStep) -> Self {
        let last = step.runs.last();
        last.map_or(Self::default(), |run| Self {
            run: step.runs.len() - 1,
            taken: run.tally.count,
        })
    }
}

/// The last signal that a reader has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LastSignal {
    None,
    Full,
    End,
    Durable,
}

/// Reads one step, from its first record on.
pub struct StepReader {
    input: StepInput,
    step: u64,
    place: RunPlace,
    signalled: LastSignal,
    replay: StepReplay,
    /// It outlives each wait for records, which would otherwise cancel every check.
    stale: Pin<Box<dyn Future<Output = Error> + Send>>,
}

impl StepReader {
    pub(super) fn new(input: StepInput, step: u64) -> Self {
        let replay = StepReplay::new(step);
        let stale = Box::pin(input.clone().until_stale());
        Self { input, step, place: RunPlace::default(), signalled: LastSignal::None, replay, stale }
    }

    /// Waits for the next event, and returns `None` after the last. A call that fails or is cancelled skips none.
    ///
    /// # Errors
    /// As [`StepInput::read`].
    pub async fn next_event(&mut self) -> Result<Option<StepEvent>> {
        match self.signalled {
            LastSignal::None | LastSignal::Full => loop {
                match Box::pin(self.advance()).await {
                    Ok(Some(event)) => return Ok(Some(event)),
                    Ok(None) => {}
                    Err(error) => {
                        // The error may be the result of this future.
                        self.stale = Box::pin(self.input.clone().until_stale());
                        return Err(self.input.explain(error).await);
                    }
                }
            },
            LastSignal::End => {
                Box::pin(self.input.until_durable(self.step)).await?;
                self.signalled = LastSignal::Durable;
                Ok(Some(StepEvent::Durable))
            }
            LastSignal::Durable => Ok(None),
        }
    }

    /// Does the next piece of work before the end of the step, which may yield an event.
    async fn advance(&mut self) -> Result<Option<StepEvent>> {
        if let Some(before) = self.step.checked_sub(1)
            && self.input.0.ledger.borrow().is_ending(before)
        {
            self.input.record(before).await?;
        }
        let (content, phase) = self.input.0.ledger.borrow().look(self.step)?;
        if self.place != RunPlace::end_of(&content) {
            return self.replay_run(&content).await.map(Some);
        }
        // Otherwise the ledger would copy the open step for each change.
        drop(content);
        match phase {
            StepPhase::Feeding => return self.follow().await,
            StepPhase::Full if self.signalled == LastSignal::None => {
                self.signalled = LastSignal::Full;
                return Ok(Some(StepEvent::Full));
            }
            StepPhase::Full => tokio::select! {
                biased;
                () = self.until_change(phase) => {}
                error = &mut self.stale => return Err(error),
            },
            StepPhase::Ended => self.input.record(self.step).await?,
            StepPhase::Recorded => {
                self.input.confirm_step(self.step).await?;
                self.signalled = LastSignal::End;
                return Ok(Some(StepEvent::End));
            }
        }
        Ok(None)
    }

    async fn replay_run(&mut self, content: &RecordedStep) -> Result<StepEvent> {
        let mut place = self.place;
        if place.taken == content.runs[place.run].tally.count {
            place = RunPlace { run: place.run + 1, taken: 0 };
        }
        let mut records = self.replay.read(&self.input.0, &content.runs[place.run..]).await?;
        self.place = RunPlace { run: place.run, taken: records.len() as u64 };
        records.drain(..place.taken as usize);
        Ok(StepEvent::Records(records))
    }

    /// Adds new records to the open step, unless another reader or a commit changes it first.
    async fn follow(&mut self) -> Result<Option<StepEvent>> {
        let input = self.input.clone();
        let ledger = &input.0.ledger;
        ledger.send_if_modified(|ledger| {
            ledger.note_reader(self.step);
            false
        });
        let fetch = async {
            let mut tail = input.0.tail.lock().await;
            tail.fetch().await.map(|()| tail)
        };
        let mut tail = tokio::select! {
            biased;
            () = self.until_change(StepPhase::Feeding) => return Ok(None),
            error = &mut self.stale => return Err(error),
            tail = fetch => tail?,
        };
        let mut records = Vec::new();
        ledger.send_modify(|ledger| {
            if ledger.is_feeding(self.step) && self.place == RunPlace::end_of(&ledger.open) {
                records = tail.take(ledger);
                self.place = RunPlace::end_of(&ledger.open);
            }
        });
        Ok((!records.is_empty()).then_some(StepEvent::Records(records)))
    }

    /// Waits until the step has another phase, or records that this reader lacks.
    fn until_change(&self, phase: StepPhase) -> impl Future<Output = ()> + use<> {
        let mut ledger = self.input.0.ledger.subscribe();
        let step = self.step;
        let place = self.place;
        async move {
            let changed = ledger.wait_for(|ledger| match ledger.look(step) {
                Ok((content, now)) => now != phase || RunPlace::end_of(&content) != place,
                Err(_) => true,
            });
            drop(changed.await);
        }
    }
}

//! An input: it feeds the open step as records arrive, records their order, and feeds recorded steps again.
//!
//! Records join the open step *before* a reader sees them, and an ended step takes no more. So a commit records all that
//! was fed, and needs nothing from a reader: a consumer may call it. A commit with an unknown outcome is repeated with
//! the same content. The hold moves in the change that expires steps.
//!
//! | Module | Task |
//! | --- | --- |
//! | `opening` | compares the config with the stored topics, and takes the documents over |
//! | `staleness` | notices a fence, a deletion or a restore without a change |
//! | `reader` | the events of one step |
//! | `replay`, `tail` | fetch the records of a step again; fetch new ones |
//! | `ledger` | the steps in memory, without I/O |

mod ledger;
mod opening;
mod reader;
mod replay;
mod staleness;
mod tail;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use ottla_library::owned::{OwnedClient, OwnedVersion};
use ottla_library::ranges::RangeFetcher;
use ottla_library::{Ottla, Result, Start, StoredRecord};
use tokio::sync::{Mutex, watch};

use self::ledger::{StepLedger, holds_of};
pub use self::reader::{StepEvent, StepReader};
use self::tail::InputTail;
use crate::documents::{EndpointHead, HEAD_KEY, StepDocument, TOPICS_KEY, step_key};
use crate::limits::ATTEMPTS_MAX;
use crate::store::{EndpointName, EndpointStore};

/// Receives the events of [`StepInput::read`], in the order of these methods.
pub trait StepConsumer {
    /// The next records of the step. Another read may divide the same records differently.
    fn records(&mut self, step: u64, records: Vec<StoredRecord>);

    /// The open step takes no more records, and waits for its commit.
    fn full(&mut self, _step: u64) {}

    /// The step is complete and recorded. Results may go to a step output of the same cluster now.
    fn end(&mut self, _step: u64) {}

    /// A restore keeps the step. Results may leave the cluster now, for example in a checkpoint.
    fn durable(&mut self, _step: u64) {}
}

/// Collects the records.
impl StepConsumer for Vec<StoredRecord> {
    fn records(&mut self, _: u64, records: Vec<StoredRecord>) {
        self.extend(records);
    }
}

/// Divides topics into numbered steps. Clones share the endpoint, and any operation may be cancelled and repeated.
#[derive(Clone)]
pub struct StepInput(Arc<SharedInput>);

struct SharedInput {
    endpoint: EndpointName,
    changes: Vec<String>,
    /// The restores of the cluster before the opening.
    losses: u32,
    /// That of `store`, for checks without its lock.
    epoch: u64,
    /// The connection of those checks.
    checker: Mutex<OwnedClient>,
    ledger: watch::Sender<StepLedger>,
    /// Its holder alone changes the recorded steps of the ledger.
    store: Mutex<EndpointStore>,
    tail: Mutex<InputTail>,
    /// Waits for the archive, beside commits.
    archive: Mutex<OwnedClient>,
    /// The connection of replays and look-ups.
    fetcher: Mutex<RangeFetcher>,
    ottla: Ottla,
}

impl StepInput {
    /// Feeds a step from its first record on, signals its end, and returns once it is durable.
    ///
    /// A recorded step has the same records in the same order every time. The step just beyond the recorded ones is
    /// *open*: it is fed as records arrive, until another task or thread calls [`commit`](Self::commit).
    ///
    /// # Errors
    /// [`NotFound`](ottla_library::ErrorKind::NotFound) when the step has expired or can no longer be replayed. The
    /// consumer has then seen a true beginning of the step, and no end.
    pub async fn read(&self, step: u64, consumer: &mut (impl StepConsumer + ?Sized)) -> Result<()> {
        let mut reader = self.reader(step);
        while let Some(event) = reader.next_event().await? {
            event.deliver(step, consumer);
        }
        Ok(())
    }

    /// The events of [`read`](Self::read), for an engine that asks for them. It may stop before the step is durable.
    pub fn reader(&self, step: u64) -> StepReader {
        self.0.ledger.send_modify(|ledger| ledger.note_reader(step));
        StepReader::new(self.clone(), step)
    }

    /// Ends and records the open step. For a recorded step it has no effect.
    ///
    /// The step has the records that were fed. If nobody has begun to read it, it has those that the topics have now.
    ///
    /// # Errors
    /// When the step is beyond the open one, too many steps are unexpired, the input is fenced, or the cluster was restored.
    pub async fn commit(&self, step: u64) -> Result<()> {
        if step < self.recorded().end {
            return self.confirm_step(step).await;
        }
        if self.0.ledger.borrow().check_commit(step)? {
            Box::pin(self.fill_unread(step)).await?;
        }
        self.0.ledger.send_modify(|ledger| ledger.end(step));
        self.record(step).await
    }

    /// The recorded, unexpired steps, which can be read without waiting. The end of the range is the open step.
    ///
    /// It sends no request. Once another call has noticed a restore, it has only the steps that were durable.
    pub fn steps(&self) -> Range<u64> {
        self.0.ledger.borrow().kept_steps()
    }

    /// Forgets the steps before this one, and releases their records to retention and key compaction.
    ///
    /// # Errors
    /// When the step is beyond the open one, or the input is fenced.
    pub async fn expire(&self, step: u64) -> Result<()> {
        let mut store = self.0.store.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            self.0.ledger.borrow().check_reached(step)?;
            let steps = self.recorded();
            if step <= steps.start {
                return Ok(());
            }
            let topics = self.0.ledger.borrow().topics_at(step);
            let change = store.change_with_head(step..steps.end).put(TOPICS_KEY, topics.encode());
            let expired = (steps.start..step).map(step_key);
            let change = expired.fold(change, |change, key| change.remove(&key));
            if store.apply(&change.holding(holds_of(&topics))).await? {
                return self.adopt(step..steps.end);
            }
            self.catch_up(&mut store).await?;
        }
        Err(self.0.endpoint.contended())
    }

    /// The differences that the opening has found, each with the reason why it is compatible.
    pub fn changes(&self) -> &[String] {
        &self.0.changes
    }

    fn recorded(&self) -> Range<u64> {
        self.0.ledger.borrow().steps()
    }

    /// Adds the records that the topics have now to the open step.
    async fn fill_unread(&self, step: u64) -> Result<()> {
        let topics = self.0.ledger.borrow().topics.clone();
        let mut ends = Vec::new();
        for (id, known) in topics {
            let mut fetcher = self.0.fetcher.lock().await;
            let topic = tail::same_topic(&self.0.endpoint, &mut fetcher, id, &known).await?;
            ends.extend(topic.partition_ids().zip(fetcher.offsets(&topic, Start::Latest).await?));
        }
        while self.0.ledger.borrow().is_short_of(step, &ends) {
            let mut tail = self.0.tail.lock().await;
            tail.fetch().await?;
            self.0.ledger.send_modify(|ledger| {
                if ledger.is_feeding(step) {
                    drop(tail.take(ledger));
                }
            });
        }
        Ok(())
    }

    /// Stores a step that has ended, unless it is stored.
    async fn record(&self, step: u64) -> Result<()> {
        let mut store = self.0.store.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let steps = self.recorded();
            if step < steps.end {
                return Ok(());
            }
            self.check_history(store.version)?;
            let document = self.0.ledger.borrow().open.encode();
            let recorded = steps.start..step + 1;
            let change = store.change_with_head(recorded.clone()).put(&step_key(step), document);
            store.report.lost = self.0.ledger.borrow().skipped;
            let position = self.0.ledger.borrow().position_sum();
            let change = store.reporting(change, position);
            if !store.apply(&change).await? {
                self.catch_up(&mut store).await?;
            } else if self.check_history(store.version).is_ok() {
                return self.adopt(recorded);
            } else {
                // Nobody has seen its end, and it might never replay.
                let undo = store.change_with_head(steps).remove(&step_key(step));
                store.apply(&undo).await?;
                return Err(self.0.endpoint.restored());
            }
        }
        Err(self.0.endpoint.contended())
    }

    /// Waits until a restore keeps a recorded step. One wait covers all steps that are recorded at its start.
    async fn until_durable(&self, step: u64) -> Result<()> {
        let mut archive = self.0.archive.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            if step < self.0.ledger.borrow().durable_until {
                return Ok(());
            }
            let store = self.0.store.lock().await;
            let version = store.version;
            let recorded_until = self.recorded().end;
            drop(store);
            if archive.await_archive(&self.0.endpoint.name, version).await? {
                self.0.ledger.send_modify(|ledger| ledger.durable_until = recorded_until);
                return Ok(());
            }
            self.catch_up(&mut *self.0.store.lock().await).await?;
        }
        Err(self.0.endpoint.contended())
    }

    /// Learns the outcome of its own changes after a conflict.
    async fn catch_up(&self, store: &mut EndpointStore) -> Result<()> {
        let documents = self.noting(store.read_own(HEAD_KEY).await)?;
        let head: EndpointHead = self.0.endpoint.decode(&documents, HEAD_KEY)?;
        self.check_history(documents.version)?;
        self.adopt(head.steps)?;
        store.version = documents.version;
        Ok(())
    }

    /// A restore can give the offsets of fetched records to others, even if it keeps all documents.
    fn check_history(&self, version: OwnedVersion) -> Result<()> {
        match version.losses == self.0.losses {
            true => Ok(()),
            false => self.noting(Err(self.0.endpoint.restored())),
        }
    }

    fn adopt(&self, stored: Range<u64>) -> Result<()> {
        let mut adopted = Ok(());
        self.0.ledger.send_modify(|ledger| adopted = ledger.adopt(stored));
        self.noting(adopted)
    }
}

impl fmt::Debug for StepInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("StepInput").field(&self.0.endpoint.name).field(&self.steps()).finish()
    }
}

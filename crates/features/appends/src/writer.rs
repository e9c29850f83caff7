//! The writer of a source: its epoch, its transactions, and its recovery.
//!
//! # Order
//!
//! An append is one transaction, whose commit replaces the document if that is unchanged. The document is the only
//! truth. A refused producer says nothing about the source: its transaction may have timed out, its id expired, or a
//! concurrent retry replaced it. So after any failure the writer reads the document, and continues if the epoch is its own.
//!
//! It reads before it starts a producer, so that a fenced writer aborts nothing of its successor. It reads again
//! afterwards: no earlier commit can apply from then on.
//!
//! # Cancellation
//!
//! The writer gives up its producer and the version of the document before it changes anything, and regains both with the
//! response. The next append therefore recovers from a cancelled one as from a failed one.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_env::Random;
use ottla_format::owned::{OwnedOutcome, OwnedVersion};
use ottla_model::ProducerIdAndEpoch;

use crate::batches::UnsentRecords;
use crate::document::SourceDocument;
use crate::error::{SourceError, SourceRefusal};
use crate::limits::NOTE_BYTES_MAX;
use crate::pace::TransactionPace;
use crate::port::{PortReaction, SourcePort};
use crate::position::SourcePosition;
use crate::request::{AppendCondition, AppendReceipt, OrderedAppend, PositionedRecord};
use crate::retries::{FailedAttempt, SourceRetries};

type Attempted<T, P> = Result<T, FailedAttempt<<P as SourcePort>::Error>>;

/// The surroundings of a writer.
#[derive(Clone)]
pub struct WriterSurroundings {
    /// For pauses, partitions and the ids of appends.
    pub random: Random,
    /// The time in which an operation repeats its steps.
    pub timeout: Duration,
}

/// Appends to one source under one epoch.
pub struct SourceWriter<P> {
    port: P,
    surroundings: WriterSurroundings,
    /// As last read or written. Its epoch is the writer's own.
    document: SourceDocument,
    /// Whether it has seen the source with that epoch.
    has_seen_epoch: bool,
    /// The version of `document`; `None` if that has to be read.
    version: Option<OwnedVersion>,
    /// The note for all later changes; `None` keeps the stored one.
    note: Option<Bytes>,
    /// A producer without an open transaction.
    producer: Option<ProducerIdAndEpoch>,
    /// The reason why it writes no more.
    end: Option<SourceRefusal>,
}

/// One call of [`SourceWriter::append`], through all its attempts.
struct RunningAppend<'a> {
    append: OrderedAppend<'a>,
    id: u64,
    retries: SourceRetries,
    /// The outcome of its last attempt, should that have succeeded.
    sent: Option<AppendReceipt>,
    /// Whether a commit may have applied without a response.
    is_in_doubt: bool,
}

/// One attempt to store records.
struct PlannedTransaction {
    producer: ProducerIdAndEpoch,
    /// The indexes of its records.
    new: Vec<usize>,
    /// The version that `next` replaces.
    version: OwnedVersion,
    next: SourceDocument,
}

impl<P: SourcePort> SourceWriter<P> {
    /// The writer of an epoch that an earlier opening has returned. With the epoch 0, it writes to a source that was never
    /// opened, and creates a missing one.
    pub fn resume(port: P, surroundings: WriterSurroundings, epoch: u64) -> Self {
        let document = SourceDocument { epoch, ..SourceDocument::default() };
        Self {
            port,
            surroundings,
            document,
            has_seen_epoch: false,
            version: None,
            note: None,
            producer: None,
            end: None,
        }
    }

    /// Creates the source or raises its epoch, which fences all earlier writers. Their open transaction is aborted.
    ///
    /// # Errors
    /// When the cluster refuses or stays away.
    pub async fn open(
        port: P,
        surroundings: WriterSurroundings,
    ) -> Result<Self, SourceError<P::Error>> {
        let mut writer = Self::resume(port, surroundings, 0);
        let mut retries = writer.retries();
        while let Err(failed) = writer.raise_epoch().await {
            retries.pause(failed).await.map_err(|failed| failed.error)?;
        }
        Ok(writer)
    }

    async fn raise_epoch(&mut self) -> Attempted<(), P> {
        // The producer of an id of another kind must not be fenced.
        SourceDocument::among(&self.port.read().await?)?;
        // This stops a busy predecessor, whose commits would keep changing the version.
        let producer = self.port.start_producer().await?;
        let owned = self.port.read().await?;
        let mut document = SourceDocument::among(&owned)?.unwrap_or_default();
        // The time keeps an epoch from returning after a deletion or a restore.
        let now_ms = u64::try_from(self.port.now().0).unwrap_or(0);
        document.epoch = document.epoch.saturating_add(1).max(now_ms);
        self.store(document, owned.version).await?;
        self.has_seen_epoch = true;
        self.producer = Some(producer);
        Ok(())
    }

    /// Its port.
    pub fn port(&mut self) -> &mut P {
        &mut self.port
    }

    /// Its epoch.
    pub fn epoch(&self) -> u64 {
        self.document.epoch
    }

    /// The position of the source, as of the last response.
    pub fn position(&self) -> Option<&SourcePosition> {
        self.document.position.as_ref()
    }

    /// The stored note, as of the last response.
    pub fn note(&self) -> &[u8] {
        &self.document.note
    }

    /// Sets the note that the next append stores, even one without records.
    pub fn set_note(&mut self, note: Bytes) {
        assert!(note.len() <= NOTE_BYTES_MAX, "the front end checks the length of a note");
        self.note = Some(note);
    }

    /// Discards the note of [`Self::set_note`], so that later appends keep the stored one.
    pub fn keep_stored_note(&mut self) {
        self.note = None;
    }

    /// Stores the records that the source lacks, with their last position. Cancel safe.
    ///
    /// # Errors
    /// With [`SourceError::record`], nothing is committed. After a time-out the outcome is unknown.
    pub async fn append(
        &mut self,
        append: OrderedAppend<'_>,
    ) -> Result<AppendReceipt, SourceError<P::Error>> {
        let id = self.surroundings.random.u64().max(1);
        let retries = self.retries();
        let mut running = RunningAppend { append, id, retries, sent: None, is_in_doubt: false };
        loop {
            match self.attempt(&mut running).await {
                Ok(receipt) => return Ok(receipt),
                Err(failed) => {
                    running.retries.pause(failed).await.map_err(|failed| failed.error)?
                }
            }
        }
    }

    async fn attempt(&mut self, running: &mut RunningAppend<'_>) -> Attempted<AppendReceipt, P> {
        // Only a change proves that the known document still holds. Any other answer needs a read.
        let mut has_read = false;
        loop {
            if let Some(end) = &self.end {
                return Err(end.clone().into());
            }
            let Some(version) = self.version.take() else {
                has_read = true;
                if let Some(receipt) = self.refresh(running).await? {
                    return Ok(receipt);
                }
                continue;
            };
            let new = match self.new_records(running) {
                Ok(new) => new,
                Err(failed) if has_read => return Err(failed),
                Err(_) => continue,
            };
            let receipt = running.append.receipt(self.position(), &new);
            let next = SourceDocument {
                epoch: self.epoch(),
                append_id: running.id,
                position: receipt.position.clone(),
                note: self.note.as_ref().unwrap_or(&self.document.note).clone(),
            };
            assert!(next.position >= self.document.position, "a position never falls");
            if next.position == self.document.position && next.note == self.document.note {
                if has_read {
                    self.version = Some(version);
                    return Ok(receipt);
                }
            } else if new.is_empty() {
                running.sent = Some(receipt.clone());
                return self.store(next, version).await.map(|()| receipt);
            } else if let Some(producer) = self.producer {
                running.sent = Some(receipt.clone());
                let transaction = PlannedTransaction { producer, new, version, next };
                return self.transact(running, transaction).await.map(|()| receipt);
            } else if has_read {
                self.producer = Some(self.port.start_producer().await?);
            }
        }
    }

    /// Reads the document. Returns the outcome of the running append if the document has it.
    async fn refresh(
        &mut self,
        running: &RunningAppend<'_>,
    ) -> Attempted<Option<AppendReceipt>, P> {
        let owned = self.port.read().await?;
        let found = SourceDocument::among(&owned)?;
        let is_missing = found.is_none();
        let found = found.unwrap_or_default();
        let outcome = running.sent.clone().filter(|_| found.append_id == running.id);
        if found.epoch > self.epoch() {
            self.end = Some(SourceRefusal::Fenced);
        } else if is_missing && self.epoch() > 0 {
            self.end = Some(SourceRefusal::Missing);
        } else if found.epoch < self.epoch() && !self.has_seen_epoch {
            self.end = Some(SourceRefusal::UnknownEpoch(found.position));
        } else if found.epoch < self.epoch() || found.position < self.document.position {
            // The next records would leave a gap.
            self.end = Some(SourceRefusal::MovedBack(found.position));
        } else {
            self.document = found;
            self.has_seen_epoch = true;
            self.version = Some(owned.version);
        }
        Ok(outcome)
    }

    fn new_records(&self, running: &RunningAppend<'_>) -> Attempted<Vec<usize>, P> {
        if let AppendCondition::At(expected) = running.append.condition
            && expected != self.position()
        {
            let own = running.sent.as_ref().filter(|_| running.is_in_doubt);
            return Err(match own.is_some_and(|own| own.position < self.document.position) {
                true => SourceRefusal::Undecided.into(),
                false => SourceRefusal::Unexpected(self.document.position.clone()).into(),
            });
        }
        if let Some(position) = running.append.advance_to {
            running.append.check_kind(position, self.position())?;
        }
        Ok(running.append.new_records(self.position())?)
    }

    /// Replaces the document without a transaction.
    async fn store(&mut self, next: SourceDocument, version: OwnedVersion) -> Attempted<(), P> {
        match self.port.change(&next.replacing(version)).await? {
            OwnedOutcome::Applied(version) => self.version = Some(version),
            OwnedOutcome::Conflict => return Err(SourceRefusal::Contended.into()),
        }
        self.document = next;
        Ok(())
    }

    async fn transact(
        &mut self,
        running: &mut RunningAppend<'_>,
        transaction: PlannedTransaction,
    ) -> Attempted<(), P> {
        let producer = transaction.producer;
        let unsent = self.place(running.append.records, &transaction.new).await?;
        self.producer = None;
        let mut stored = self.produce(unsent, producer, &mut running.retries).await;
        if stored.is_ok() {
            stored = self.commit(running, transaction).await;
        }
        if stored.is_err() {
            // Readers of committed records wait for the end. If this fails, the next producer or the time-out aborts.
            self.producer = self.port.abort(producer).await.ok();
        }
        stored
    }

    /// Finds the partitions of all records before any is sent.
    async fn place<'a>(
        &mut self,
        records: &'a [PositionedRecord<'a>],
        new: &[usize],
    ) -> Attempted<UnsentRecords<'a>, P> {
        let mut by_topic: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for index in new {
            by_topic.entry(records[*index].topic).or_default().push(*index);
        }
        let mut topics = BTreeMap::new();
        for (name, indexes) in by_topic {
            let highest = indexes.iter().filter_map(|index| records[*index].partition).max();
            let topic = self.port.find_topic(name, highest.unwrap_or(0)).await;
            let topic = topic.map_err(|failure| FailedAttempt::of_record(indexes[0], failure))?;
            topics.insert(name, topic);
        }
        // Two names of a topic can be of different ages. Its keys need one number of partitions.
        let mut partitions = BTreeMap::new();
        for topic in topics.values() {
            let most = partitions.entry(topic.id).or_insert(topic.partitions);
            *most = topic.partitions.max(*most);
        }
        for topic in topics.values_mut() {
            topic.partitions = partitions[&topic.id];
        }
        let mut unsent = UnsentRecords::new(records, self.port.now());
        let turn = self.surroundings.random.u64() as u32;
        for &index in new {
            unsent.add(index, topics[records[index].topic], turn)?;
        }
        Ok(unsent)
    }

    async fn produce(
        &mut self,
        mut unsent: UnsentRecords<'_>,
        producer: ProducerIdAndEpoch,
        retries: &mut SourceRetries,
    ) -> Attempted<(), P> {
        let timeout = self.surroundings.timeout;
        let mut pace = TransactionPace::new(P::TRANSACTION_TIMEOUT, timeout, retries.deadline());
        loop {
            let round = Box::pin(self.send_round(&mut unsent, producer, retries));
            let has_stored = pace.bound(round).await??;
            if unsent.is_empty() {
                return Ok(());
            }
            if has_stored {
                pace.wait(self.port.quota_pause()).await?;
            }
        }
    }

    /// Returns whether a batch is stored.
    async fn send_round(
        &mut self,
        unsent: &mut UnsentRecords<'_>,
        producer: ProducerIdAndEpoch,
        retries: &mut SourceRetries,
    ) -> Attempted<bool, P> {
        let round = unsent.next_round(producer, P::ROUND_BYTES);
        let outcomes = match self.port.produce(&round).await {
            Ok(outcomes) => outcomes,
            Err(failure) if failure.reaction == PortReaction::Repeat => {
                return retries.pause(failure.into()).await.map(|()| false);
            }
            Err(failure) => return Err(failure.into()),
        };
        assert_eq!(outcomes.len(), round.len(), "each batch has an outcome");
        let has_stored = outcomes.iter().any(Result::is_ok);
        let mut repeated = None;
        for (batch, outcome) in round.iter().zip(outcomes) {
            let Err(failure) = outcome else {
                unsent.note_stored(batch);
                continue;
            };
            match failure.reaction {
                PortReaction::Repeat => repeated = Some(failure),
                PortReaction::RefuseRecord(Some(at)) if at < batch.count => {
                    return Err(FailedAttempt::of_record(unsent.index_of(batch, at), failure));
                }
                PortReaction::RefuseRecord(_) if batch.count > 1 => unsent.divide(batch),
                _ => return Err(FailedAttempt::of_record(unsent.index_of(batch, 0), failure)),
            }
        }
        if let Some(failure) = repeated {
            retries.pause(failure.into()).await?;
        }
        Ok(has_stored)
    }

    async fn commit(
        &mut self,
        running: &mut RunningAppend<'_>,
        PlannedTransaction { producer, version, next, .. }: PlannedTransaction,
    ) -> Attempted<(), P> {
        let committed = self.port.commit(producer, &next.replacing(version)).await;
        running.is_in_doubt |= committed.is_err();
        let committed = committed?.ok_or(SourceRefusal::Contended)?;
        self.producer = Some(committed.producer);
        self.version = Some(committed.version);
        self.document = next;
        Ok(())
    }

    fn retries(&self) -> SourceRetries {
        SourceRetries::new(&self.surroundings.random, self.surroundings.timeout)
    }
}

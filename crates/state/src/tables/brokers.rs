//! Broker ids, each with its newest broker epoch and the outcomes of its objects (I-FENCE).
//!
//! No epoch is assigned twice, and only the newest one of an id can be unfenced. Therefore one
//! entry per id is enough: a command is refused unless it carries exactly the epoch of an unfenced
//! entry.

use std::sync::Arc;

use imbl::OrdMap;
use ottla_control_api::BrokerInfo;
use ottla_format::command::ObjectOutcome;
use ottla_format::state::{
    BrokerEntry, BrokerStatus, InlineFlushEntry, StateKey, StateKeyKind, StateRecord, put_value,
};
use ottla_model::{BrokerAuthor, BrokerId, ObjectSeq};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::assertions::assert_invariant;
use crate::change_tracker::ChangeTracker;
use crate::change_tracker::digest::StateDigest;
use crate::semantics::{DRAINING_KEPT, OUTCOMES_KEPT_MAX};

/// A broker id with its newest broker epoch. Cheap to clone.
#[derive(Clone, Debug)]
pub struct RegisteredBroker {
    pub(crate) entry: BrokerEntry,
    /// Outcomes of the sequences from the frontier up to the next undecided one, without a gap.
    pub(crate) outcomes: OrdMap<ObjectSeq, ObjectOutcome>,
    pub(crate) inline_flush: Option<InlineFlushEntry>,
}

impl RegisteredBroker {
    fn new(entry: BrokerEntry) -> Self {
        Self { entry, outcomes: OrdMap::new(), inline_flush: None }
    }

    /// The newest broker epoch.
    pub fn entry(&self) -> &BrokerEntry {
        &self.entry
    }

    /// The outcomes that are kept.
    pub fn outcomes(&self) -> &OrdMap<ObjectSeq, ObjectOutcome> {
        &self.outcomes
    }

    fn outcome_records(&self, id: BrokerId) -> impl Iterator<Item = RecordBytes> {
        let outcomes = self.outcomes.iter();
        outcomes.map(move |(seq, outcome)| record(&StateKey::Outcome(id, *seq), outcome))
    }

    fn is_fenced(&self) -> bool {
        self.entry.status.is_fenced()
    }

    fn info(&self, broker: BrokerId) -> BrokerInfo {
        BrokerInfo {
            author: BrokerAuthor { broker, epoch: self.entry.epoch },
            profile: Arc::clone(&self.entry.profile),
            draining: matches!(self.entry.status, BrokerStatus::Draining | BrokerStatus::Aside),
        }
    }

    /// The outcome to reply with, without a change; `None` when the object is the next to be
    /// decided.
    pub(crate) fn known_outcome(&self, seq: ObjectSeq) -> Option<ObjectOutcome> {
        let next = self.entry.next;
        if seq == next && self.outcomes.len() < OUTCOMES_KEPT_MAX {
            return None;
        }
        if seq < self.entry.frontier {
            return Some(ObjectOutcome::BelowFrontier);
        }
        let kept = self.outcomes.get(&seq).cloned();
        Some(kept.unwrap_or(ObjectOutcome::NotYet { next }))
    }

    /// Keeps the outcome of the next object.
    pub(crate) fn decide(
        &mut self,
        broker: BrokerId,
        seq: ObjectSeq,
        outcome: ObjectOutcome,
        tracker: &mut ChangeTracker,
    ) {
        assert_invariant("I-ORDER", seq == self.entry.next, || {
            format!("broker {broker} had object {seq} decided and {} is next", self.entry.next)
        });
        tracker.digest.add(&StateKey::Outcome(broker, seq), |out| put_value(out, &outcome));
        self.outcomes.insert(seq, outcome);
        self.entry.next = seq.next();
    }

    /// Forgets the outcomes below `frontier`, which the writer holds. A frontier beyond the decided
    /// objects is invalid and counts up to the next undecided one.
    pub(crate) fn advance_frontier(
        &mut self,
        broker: BrokerId,
        frontier: ObjectSeq,
        tracker: &mut ChangeTracker,
    ) {
        self.entry.frontier = self.entry.frontier.max(frontier.min(self.entry.next));
        while let Some((seq, outcome)) = self.outcomes.get_min().cloned() {
            if seq >= self.entry.frontier {
                break;
            }
            tracker.digest.remove(&StateKey::Outcome(broker, seq), |out| {
                put_value(out, &outcome);
            });
            self.outcomes.remove(&seq);
        }
    }

    fn forget_outcomes(&mut self, broker: BrokerId, tracker: &mut ChangeTracker) {
        if let Some(flush) = self.inline_flush.take() {
            tracker.removed(StateKey::InlineFlush(broker), &flush);
        }
        for (seq, outcome) in std::mem::take(&mut self.outcomes) {
            tracker.digest.remove(&StateKey::Outcome(broker, seq), |out| {
                put_value(out, &outcome);
            });
        }
    }

    fn begin_change(&self, broker: BrokerId, tracker: &mut ChangeTracker) {
        tracker.digest.remove(&StateKey::Broker(broker), |out| self.entry.put(out));
    }

    /// Records the changed entry; the counterpart of [`Brokers::begin_change`].
    pub(crate) fn finish_change(&self, broker: BrokerId, tracker: &mut ChangeTracker) {
        let BrokerEntry { status, frontier, next, epoch, .. } = self.entry;
        let kept = match status {
            BrokerStatus::Fenced | BrokerStatus::FencedDraining => 0,
            BrokerStatus::Live | BrokerStatus::Draining | BrokerStatus::Aside => {
                next.0.saturating_sub(frontier.0)
            }
        };
        let is_sound = self.outcomes.len() as u64 == kept
            && frontier <= next
            && epoch < tracker.counters.next_broker_epoch;
        assert_invariant("I-FENCE", is_sound, || {
            format!("broker {broker} keeps {} outcomes: {:?}", self.outcomes.len(), self.entry)
        });
        tracker.digest.add(&StateKey::Broker(broker), |out| self.entry.put(out));
        tracker.dirty.mark(StateKey::Broker(broker));
    }
}

/// All broker ids. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Brokers(OrdMap<BrokerId, Arc<RegisteredBroker>>);

impl Brokers {
    /// All brokers, by id.
    pub fn iter(&self) -> impl Iterator<Item = (BrokerId, &RegisteredBroker)> {
        self.0.iter().map(|(id, broker)| (*id, &**broker))
    }

    /// The broker with this id.
    pub fn get(&self, broker: BrokerId) -> Option<&RegisteredBroker> {
        self.0.get(&broker).map(|broker| &**broker)
    }

    /// The author's broker; `None` when the author's broker epoch is fenced or unknown.
    pub fn unfenced(&self, author: BrokerAuthor) -> Option<&RegisteredBroker> {
        let broker = self.get(author.broker)?;
        (broker.entry.epoch == author.epoch && !broker.is_fenced()).then_some(broker)
    }

    /// The author's broker, when the author's broker epoch is its newest one and fenced.
    pub fn fenced(&self, author: BrokerAuthor) -> Option<&RegisteredBroker> {
        self.get(author.broker).filter(|one| one.entry.epoch == author.epoch && one.is_fenced())
    }

    /// The unfenced brokers, as the metadata view has them.
    pub fn infos(&self) -> impl Iterator<Item = BrokerInfo> {
        self.iter().filter(|(_, broker)| !broker.is_fenced()).map(|(id, broker)| broker.info(id))
    }

    /// The fenced brokers, in the same form.
    pub(crate) fn fenced_infos(&self) -> impl Iterator<Item = BrokerInfo> {
        self.iter().filter(|(_, broker)| broker.is_fenced()).map(|(id, broker)| broker.info(id))
    }

    /// Opens the author's entry for a change; `None` when its broker epoch is fenced or unknown.
    /// The caller ends the change with [`RegisteredBroker::finish_change`].
    pub(crate) fn begin_change(
        &mut self,
        author: BrokerAuthor,
        tracker: &mut ChangeTracker,
    ) -> Option<&mut RegisteredBroker> {
        self.unfenced(author)?;
        let broker = self.broker_mut(author.broker)?;
        broker.begin_change(author.broker, tracker);
        Some(broker)
    }

    /// Replaces the last inline flush of a broker that is not fenced.
    pub(crate) fn keep_inline_flush(
        &mut self,
        id: BrokerId,
        flush: InlineFlushEntry,
        tracker: &mut ChangeTracker,
    ) {
        let broker = self.broker_mut(id).filter(|broker| !broker.is_fenced());
        let last = &mut broker.expect("I-FENCE: the caller has checked the author").inline_flush;
        tracker.replaced(StateKey::InlineFlush(id), last.as_ref(), &flush);
        *last = Some(flush);
    }

    /// Replaces the entry of a broker id, which fences its older epochs.
    pub(crate) fn register(
        &mut self,
        id: BrokerId,
        entry: BrokerEntry,
        tracker: &mut ChangeTracker,
    ) -> BrokerInfo {
        if let Some(replaced) = self.broker_mut(id) {
            replaced.begin_change(id, tracker);
            replaced.forget_outcomes(id, tracker);
        }
        let broker = RegisteredBroker::new(entry);
        broker.finish_change(id, tracker);
        let info = broker.info(id);
        self.0.insert(id, Arc::new(broker));
        info
    }

    /// Ends a broker epoch: none of its undecided objects can be decided any more. Returns whether
    /// the epoch was unfenced.
    pub(crate) fn fence(&mut self, author: BrokerAuthor, tracker: &mut ChangeTracker) -> bool {
        let keeps_draining = tracker.counters.feature_level >= DRAINING_KEPT;
        let Some(broker) = self.begin_change(author, tracker) else { return false };
        broker.forget_outcomes(author.broker, tracker);
        broker.entry.status = match broker.entry.status {
            BrokerStatus::Draining if keeps_draining => BrokerStatus::FencedDraining,
            _ => BrokerStatus::Fenced,
        };
        broker.finish_change(author.broker, tracker);
        true
    }

    /// Changes an unfenced broker between live, draining and aside. Returns its new info; `None` when nothing
    /// changed.
    pub(crate) fn set_status(
        &mut self,
        author: BrokerAuthor,
        status: BrokerStatus,
        tracker: &mut ChangeTracker,
    ) -> Option<BrokerInfo> {
        self.unfenced(author).filter(|broker| broker.entry.status != status)?;
        let broker = self.begin_change(author, tracker)?;
        broker.entry.status = status;
        broker.finish_change(author.broker, tracker);
        Some(broker.info(author.broker))
    }

    /// Forgets an id whose newest epoch is this fenced one. Returns its entry; `None` when nothing changed.
    pub(crate) fn forget(
        &mut self,
        author: BrokerAuthor,
        tracker: &mut ChangeTracker,
    ) -> Option<BrokerEntry> {
        self.fenced(author)?;
        let broker = Arc::unwrap_or_clone(self.0.remove(&author.broker)?);
        broker.begin_change(author.broker, tracker);
        tracker.dirty.mark(StateKey::Broker(author.broker));
        Some(broker.entry)
    }

    /// Forgets every broker id. Returns those that were unfenced.
    pub(crate) fn forget_all(&mut self, tracker: &mut ChangeTracker) -> Vec<BrokerId> {
        let mut unfenced = Vec::new();
        for (id, mut broker) in std::mem::take(&mut self.0) {
            let broker = Arc::make_mut(&mut broker);
            broker.begin_change(id, tracker);
            broker.forget_outcomes(id, tracker);
            tracker.dirty.mark(StateKey::Broker(id));
            if !broker.is_fenced() {
                unfenced.push(id);
            }
        }
        unfenced
    }

    pub(crate) fn broker_mut(&mut self, broker: BrokerId) -> Option<&mut RegisteredBroker> {
        self.0.get_mut(&broker).map(Arc::make_mut)
    }
}

impl Table for Brokers {
    const KINDS: &[StateKeyKind] =
        &[StateKeyKind::Broker, StateKeyKind::Outcome, StateKeyKind::InlineFlush];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        match record {
            StateRecord::Broker(id, entry) => {
                self.0.insert(id, Arc::new(RegisteredBroker::new(entry)));
            }
            StateRecord::Outcome(id, seq, outcome) => {
                let broker = self.broker_mut(id).ok_or("an outcome without its broker")?;
                broker.outcomes.insert(seq, outcome);
            }
            StateRecord::InlineFlush(id, flush) => {
                let broker = self.broker_mut(id).ok_or("an inline flush without its broker")?;
                broker.inline_flush = Some(flush);
            }
            _ => return Err(FOREIGN_RECORD),
        }
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        let brokers = self.iter().map(|(id, broker)| record(&StateKey::Broker(id), &broker.entry));
        let outcomes = self.iter().flat_map(|(id, broker)| broker.outcome_records(id));
        let flushes = self.iter().filter_map(|(id, broker)| {
            Some(record(&StateKey::InlineFlush(id), broker.inline_flush.as_ref()?))
        });
        brokers.chain(outcomes).chain(flushes)
    }

    /// A broker's key stands for all of its kept outcomes, too. They are few, and most of those in the
    /// last checkpoint are below the frontier by now.
    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        if let StateKey::InlineFlush(id) = *key {
            let flush = self.get(id).and_then(|broker| broker.inline_flush.as_ref());
            return write(put_or_remove(key, flush));
        }
        let StateKey::Broker(id) = *key else { return };
        write(RecordChange::RemovePrefix(StateKeyKind::Outcome.prefix(id)));
        let broker = self.get(id);
        write(put_or_remove(key, broker.map(RegisteredBroker::entry)));
        if let Some(broker) = broker {
            broker.outcome_records(id).map(RecordChange::Put).for_each(write);
        }
    }

    fn digest(&self, digest: &mut StateDigest) {
        for (id, broker) in self.iter() {
            digest.add(&StateKey::Broker(id), |out| broker.entry.put(out));
            for (seq, outcome) in &broker.outcomes {
                digest.add(&StateKey::Outcome(id, *seq), |out| put_value(out, outcome));
            }
            if let Some(flush) = &broker.inline_flush {
                digest.add(&StateKey::InlineFlush(id), |out| put_value(out, flush));
            }
        }
    }
}

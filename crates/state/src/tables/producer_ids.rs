//! The times at which producer ids were assigned, to tell *new producers* from others.
//!
//! A partition that does not know a producer cannot check its sequence. Kafka accepts any, because
//! the producer's state may have expired. With several brokers that breaks the order: the first
//! batch of a producer is in flight at one broker, and the second reaches another one first. The
//! second would be stored, and the first be refused for good.
//!
//! Therefore a new producer must begin with sequence 0. It has no state anywhere that was
//! forgotten, for both reasons that there are:
//!
//! * **Expiry.** A command forgets producers that were last used at a time or earlier. A producer is
//!   new while its id was assigned after the latest of these times.
//! * **Deletion.** Clients continue with their sequences when a topic is created again. A producer is
//!   new in a topic if no topic was deleted between the assignment of its id and the creation of the
//!   topic. (No name is kept for that.)
//!
//! The table does not know each id. It has one time per [`PRODUCER_IDS_STEP_MS`], so some new
//! producers count as old. These, and all ids from before feature level 2, may begin anywhere.

use ottla_format::state::{ProducerIdsEntry, StateKey, StateKeyKind, StateRecord};
use ottla_model::{ProducerId, TimestampMs};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::{PRODUCER_IDS_STEP_MS, PRODUCER_IDS_TIMES_MAX};

/// The ids of new producers in a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewProducers {
    first: ProducerId,
    /// The first id that is not assigned. A higher one is of another cluster, or of a lost time.
    end: ProducerId,
}

impl NewProducers {
    /// No producer is new.
    pub const NONE: Self = Self { first: ProducerId(0), end: ProducerId(0) };

    /// Whether the producer with this id is new.
    pub fn contain(self, id: ProducerId) -> bool {
        self.first <= id && id < self.end
    }

    /// Those with `first` or a higher id.
    pub(crate) fn starting_at(self, first: ProducerId) -> Self {
        Self { first: self.first.max(first), ..self }
    }
}

/// See the module. `None` until the first assignment at feature level 2.
#[derive(Clone, Debug, Default)]
pub struct ProducerIdTimes(Option<ProducerIdsEntry>);

impl ProducerIdTimes {
    /// The value of the record, if there is one.
    pub fn entry(&self) -> Option<&ProducerIdsEntry> {
        self.0.as_ref()
    }

    /// The new producers, before any topic is considered. `end` is the first id that is not
    /// assigned.
    pub(crate) fn new_producers(&self, end: ProducerId) -> NewProducers {
        let first = self.0.as_ref().and_then(|entry| entry.assigned.first());
        first.map_or(NewProducers::NONE, |(first, _)| NewProducers { first: *first, end })
    }

    /// The first id that was assigned after the last deletion of a topic.
    pub(crate) fn first_after_deletion(&self) -> ProducerId {
        self.0.as_ref().map_or(ProducerId(0), |entry| entry.next_at_deletion)
    }

    /// Ids from `first` on are assigned now.
    pub(crate) fn assigned(&mut self, first: ProducerId, tracker: &mut ChangeTracker) {
        let now = tracker.counters.time;
        let last = self.0.as_ref().and_then(|entry| entry.assigned.last());
        if last.is_some_and(|(_, at)| now.0.saturating_sub(at.0) < PRODUCER_IDS_STEP_MS) {
            return;
        }
        self.0.get_or_insert_with(|| {
            let entry = ProducerIdsEntry { assigned: Vec::new(), next_at_deletion: ProducerId(0) };
            tracker.added(StateKey::ProducerIds, &entry);
            entry
        });
        self.change(tracker, |entry| {
            entry.assigned.push((first, now));
            let surplus = entry.assigned.len().saturating_sub(PRODUCER_IDS_TIMES_MAX);
            entry.assigned.drain(..surplus);
        });
    }

    /// Producers that were last used at `until` or earlier may be forgotten now.
    pub(crate) fn producers_expired(&mut self, until: TimestampMs, tracker: &mut ChangeTracker) {
        let first = self.0.as_ref().and_then(|entry| entry.assigned.first());
        if first.is_some_and(|(_, at)| *at <= until) {
            self.change(tracker, |entry| entry.assigned.retain(|(_, at)| *at > until));
        }
    }

    /// A topic was deleted, with all that it knew of producers.
    pub(crate) fn topic_deleted(&mut self, tracker: &mut ChangeTracker) {
        let next = tracker.counters.next_producer_id;
        if self.0.as_ref().is_some_and(|entry| entry.next_at_deletion != next) {
            self.change(tracker, |entry| entry.next_at_deletion = next);
        }
    }

    /// Producers may have written in a time that was lost: none of them is new.
    pub(crate) fn time_lost(&mut self, tracker: &mut ChangeTracker) {
        self.producers_expired(TimestampMs(i64::MAX), tracker);
    }

    fn change(&mut self, tracker: &mut ChangeTracker, change: impl FnOnce(&mut ProducerIdsEntry)) {
        let Some(entry) = &mut self.0 else { return };
        tracker.removed(StateKey::ProducerIds, entry);
        change(entry);
        tracker.added(StateKey::ProducerIds, entry);
    }
}

impl Table for ProducerIdTimes {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::ProducerIds];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::ProducerIds(entry) = record else { return Err(FOREIGN_RECORD) };
        self.0 = Some(entry);
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.entry().map(|entry| record(&StateKey::ProducerIds, entry)).into_iter()
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        write(put_or_remove(key, self.entry()));
    }
}

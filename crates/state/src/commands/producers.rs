//! Producer ids, and the expiry of producers.

use ottla_format::command::{AllocateProducerIds, Fenced, SkipSequences};
use ottla_model::{ProducerId, TimestampMs};

use crate::State;
use crate::semantics::{PRODUCER_EXPIRY_MS, REAL_AGES_FROM};
use crate::view_changes::ViewChanges;

impl State {
    /// Assigns a block of producer ids to a broker and returns the first one.
    pub(super) fn allocate_producer_ids(
        &mut self,
        allocate: &AllocateProducerIds,
        _: &mut ViewChanges,
    ) -> Result<ProducerId, Fenced> {
        self.check_not_fenced(allocate.author)?;
        let first = self.tracker.counters.next_producer_id;
        let next = first.0.saturating_add(i64::from(allocate.count));
        self.tracker.counters.next_producer_id = ProducerId(next);
        if self.has_feature_level(allocate.author) {
            self.producer_ids.assigned(first, &mut self.tracker);
        }
        Ok(first)
    }

    /// Lets new producers continue behind their refused first batches.
    pub(super) fn skip_sequences(
        &mut self,
        skip: &SkipSequences,
        _: &mut ViewChanges,
    ) -> Result<(), Fenced> {
        self.check_not_fenced(skip.author)?;
        let Self { tracker, topics, producer_ids, .. } = self;
        let new_producers = producer_ids.new_producers(tracker.counters.next_producer_id);
        for skipped in &skip.skipped {
            let Some((topic, expiry)) = topics.topic_mut(skipped.partition.topic) else { continue };
            let new_producers = new_producers.starting_at(topic.first_new_producer());
            let Some(partition) = topic.partition_mut(skipped.partition.index) else { continue };
            partition.producers.skip(skipped, new_producers, tracker);
            expiry.insert_if_new(skipped.partition, partition);
        }
        Ok(())
    }

    /// Expires the producers without a batch for [`PRODUCER_EXPIRY_MS`]. From [`REAL_AGES_FROM`] on it waits
    /// twice as long: replicated time may have passed at twice real speed, which only the leader knows.
    /// Also settles objects and drops old tombstones and tokens, as commits do in a busy cluster.
    pub(super) fn tick(&mut self, changes: &mut ViewChanges) {
        self.settled_objects.advance(&mut self.tracker);
        self.tombstones.expire(&mut self.tracker);
        self.expire_tokens(changes);
        let speed = if self.feature_level() >= REAL_AGES_FROM { 2 } else { 1 };
        let until = self.time().0.saturating_sub(speed * PRODUCER_EXPIRY_MS);
        self.expire_producers(&TimestampMs(until), changes);
    }

    pub(super) fn expire_producers(&mut self, &until: &TimestampMs, _: &mut ViewChanges) {
        self.topics.expire_producers(until, &mut self.tracker);
        self.producer_ids.producers_expired(until, &mut self.tracker);
    }
}

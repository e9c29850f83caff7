//! Inline flushes: batches whose bytes stay in the state until a move puts them into an object.
//!
//! A broker's flushes are decided [in order](super::window). A repeated flush gets its first outcome, whatever its
//! batches. A flush is stored or *declined* as a whole. Either is final, so the broker may write the batches of a declined
//! one into an object. The flushes that were in flight behind a declined one are declined too, because their batches
//! would otherwise pass that object (I-ORDER).
//!
//! A batch that is [staged](super::staged) has only a reference in the state.
//!
//! Copies of the state, replies and watchers share the bytes. The log, snapshots and the digest include them.

use std::sync::Arc;

use ottla_format::command::{
    BatchBytes, BatchOutcome, BatchRefusal, CommitInline, InlineBatch, ObjectOutcome,
};
use ottla_format::staged::{FlushPlace, StagedBatch};
use ottla_format::state::{ExtentLocation, InlineFlushEntry};
use ottla_model::ObjectSeq;

use super::window::{KeptReplies, SequenceTurn, turn_of};
use crate::State;
use crate::semantics::{
    EXTENT_INLINE_OVERHEAD_BYTES, INLINE_BYTES_MAX, STAGED_EXTENTS_MAX, inline_bytes_added,
    inline_length_max,
};
use crate::tables::partition::AppendTerms;
use crate::view_changes::{ViewChanges, view_extent};

impl State {
    pub(super) fn commit_inline(
        &mut self,
        commit: &CommitInline,
        changes: &mut ViewChanges,
    ) -> Vec<ObjectOutcome> {
        let CommitInline { author, seq, follows, ref batches, .. } = *commit;
        let Some(broker) = self.brokers.unfenced(author) else {
            return vec![ObjectOutcome::Fenced];
        };
        let kept = broker.inline_flush.as_ref().map(|last| KeptReplies {
            sequence: last.seq.0,
            last: &last.outcome,
            earlier: &last.earlier,
        });
        let earlier = match turn_of(kept, seq.0, follows) {
            SequenceTurn::Next { earlier } => earlier,
            SequenceTurn::Repeated(outcome) => return vec![outcome],
            SequenceTurn::Forgotten => return vec![ObjectOutcome::BelowFrontier],
            SequenceTurn::Early { next } => {
                return vec![ObjectOutcome::NotYet { next: ObjectSeq(next) }];
            }
        };
        let follows_declined = earlier.last() == Some(&ObjectOutcome::Abandoned);
        let outcome = if !follows_declined && self.accepts_inline(commit) {
            let stamps = self.entity_configs.has_log_append_time();
            let outcomes = batches.iter().zip(0..).map(|(batch, index)| {
                self.append_inline((batch, FlushPlace { author, seq, index }), stamps, changes)
            });
            ObjectOutcome::Committed(outcomes.collect())
        } else {
            ObjectOutcome::Abandoned
        };
        let flush = InlineFlushEntry { seq, outcome: outcome.clone(), earlier };
        self.brokers.keep_inline_flush(author.broker, flush, &mut self.tracker);
        self.expire_tokens(changes);
        vec![outcome]
    }

    /// Whether the route is on, and the batches fit into extents and into the state (I-BOUND).
    fn accepts_inline(&self, flush: &CommitInline) -> bool {
        let lengths = 1..=inline_length_max(self.feature_level());
        let staged = flush.staged_batches();
        let carried = flush.batches.len() - staged;
        !flush.batches.is_empty()
            && flush.batches.iter().all(|batch| lengths.contains(&batch.bytes.length()))
            && self.has_inline_room(carried, flush.carried_bytes())
            && self.tracker.staged.count() + staged <= STAGED_EXTENTS_MAX
            && self.is_inline_enabled()
    }

    /// Whether so many further inline extents with so many bytes fit into the state.
    pub fn has_inline_room(&self, extents: usize, bytes: usize) -> bool {
        let weight = (bytes + extents * EXTENT_INLINE_OVERHEAD_BYTES) as u64;
        self.inline_weight() + weight <= INLINE_BYTES_MAX + inline_bytes_added(self.feature_level())
    }

    /// `stamps`: topics without a `message.timestamp.type` have log-append time.
    fn append_inline(
        &mut self,
        (batch, place): (&InlineBatch, FlushPlace),
        stamps: bool,
        changes: &mut ViewChanges,
    ) -> BatchOutcome {
        const UNKNOWN: BatchOutcome = BatchOutcome::Refused(BatchRefusal::UnknownPartition);
        let location = match batch.bytes {
            BatchBytes::Carried(ref bytes) => ExtentLocation::Inline(Arc::clone(bytes)),
            BatchBytes::Staged { length, checksum } => {
                let entry = self.applied;
                ExtentLocation::Staged(Arc::new(StagedBatch { place, entry, length, checksum }))
            }
        };
        let Self { tracker, topics, producer_ids, transactions, .. } = self;
        let id = batch.partition;
        let Some((topic, producer_expiry)) = topics.topic_for_producers(id.topic) else {
            return UNKNOWN;
        };
        let new_producers = producer_ids.new_producers(tracker.counters.next_producer_id);
        let terms = AppendTerms {
            partition: id,
            has_log_append_time: topic.has_log_append_time().unwrap_or(stamps),
            new_producers: new_producers.starting_at(topic.first_new_producer()),
        };
        let Some(partition) = topic.partition_mut(id.index) else { return UNKNOWN };
        let outcome = partition.append_inline(
            terms,
            (batch, location),
            &mut transactions.admission(),
            tracker,
        );
        producer_expiry.insert_if_new(id, partition);
        if matches!(outcome, BatchOutcome::Appended { .. }) {
            let added = partition.extents.last().and_then(|extent| view_extent(extent, |_| None));
            let added = added.map(|extent| extent.flushed_at(place));
            changes.push_extents(id, partition.bounds(), added.map(Arc::new).into_iter().collect());
        }
        outcome
    }
}

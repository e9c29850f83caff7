//! Commit and abandon: every object is decided once, in the seal order of its writer.
//!
//! The objects of a broker epoch are decided in sequence: only the one with number `next` can be. A
//! lower one is answered with its kept outcome, whatever the command and whatever attempt it names.
//! Below the frontier it is refused. A higher one must wait. Therefore commands may be repeated,
//! reordered, delayed and answered twice without effect, and no commit succeeds after an abandon.

use std::sync::Arc;

use ottla_control_api::view::{Extent, ObjectRef};
use ottla_format::command::{
    AbandonObject, BatchOutcome, BatchRefusal, CommitBatch, CommitObject, CommitObjects, Fenced,
    ForgetObjects, ObjectOutcome,
};
use ottla_format::state::{ObjectEntry, ObjectStatus};
use ottla_model::{BrokerAuthor, JobId, ObjectId, ObjectName, ProcessNonce, TimestampMs};

use crate::State;
use crate::change_tracker::ChangeTracker;
use crate::semantics::TIMESTAMP_DEFAULT_FROM;
use crate::tables::objects::{Objects, dead_since};
use crate::tables::partition::{AppendTerms, CommitRun};
use crate::tables::producer_ids::NewProducers;
use crate::tables::topics::Topics;
use crate::tables::transactions::Transactions;
use crate::view_changes::{ViewChanges, view_extent};

impl State {
    pub(super) fn commit_objects(
        &mut self,
        commit: &CommitObjects,
        changes: &mut ViewChanges,
    ) -> Vec<ObjectOutcome> {
        let has_log_append_time = self.tracker.counters.feature_level >= TIMESTAMP_DEFAULT_FROM
            && self.entity_configs.has_log_append_time();
        let Self {
            tracker,
            topics,
            objects,
            brokers,
            producer_ids,
            settled_objects,
            transactions,
            ..
        } = self;
        let CommitObjects { author, frontier, .. } = *commit;
        let Some(broker) = brokers.begin_change(author, tracker) else {
            return vec![ObjectOutcome::Fenced; commit.objects.len()];
        };
        settled_objects.advance(tracker);
        broker.advance_frontier(author.broker, frontier, tracker);
        let nonce = broker.entry().nonce;
        let new_producers = producer_ids.new_producers(tracker.counters.next_producer_id);
        let mut committer = ObjectCommitter {
            author,
            nonce,
            new_producers,
            has_log_append_time,
            topics,
            objects,
            transactions,
            changes,
        };
        let outcomes = commit.objects.iter().map(|object| {
            broker.known_outcome(object.seq).unwrap_or_else(|| {
                let outcome = committer.commit(object, tracker);
                broker.decide(author.broker, object.seq, outcome.clone(), tracker);
                outcome
            })
        });
        let outcomes = outcomes.collect();
        broker.finish_change(author.broker, tracker);
        self.expire_tokens(changes);
        outcomes
    }

    pub(super) fn abandon_object(
        &mut self,
        abandon: &AbandonObject,
        _: &mut ViewChanges,
    ) -> Vec<ObjectOutcome> {
        let Self { tracker, brokers, .. } = self;
        let AbandonObject { author, frontier, seq } = *abandon;
        let Some(broker) = brokers.begin_change(author, tracker) else {
            return vec![ObjectOutcome::Fenced];
        };
        broker.advance_frontier(author.broker, frontier, tracker);
        let outcome = broker.known_outcome(seq).unwrap_or_else(|| {
            broker.decide(author.broker, seq, ObjectOutcome::Abandoned, tracker);
            ObjectOutcome::Abandoned
        });
        broker.finish_change(author.broker, tracker);
        vec![outcome]
    }

    pub(super) fn confirm_condemned(&mut self, &before: &TimestampMs, _: &mut ViewChanges) {
        self.sweep_times.confirm(before, &mut self.tracker);
    }

    pub(super) fn forget_objects(
        &mut self,
        forget: &ForgetObjects,
        _: &mut ViewChanges,
    ) -> Result<(), Fenced> {
        forget.lease.map_or(Ok(()), |lease| self.check_lease(JobId::SWEEP, lease))?;
        let Self { tracker, objects, sweep_times, .. } = self;
        sweep_times.deleted(objects.index().bytes, tracker);
        objects.forget(&forget.objects, tracker);
        Ok(())
    }
}

/// Commits objects of one command to the tables.
struct ObjectCommitter<'a> {
    author: BrokerAuthor,
    nonce: ProcessNonce,
    new_producers: NewProducers,
    /// Of topics that have no `message.timestamp.type`.
    has_log_append_time: bool,
    topics: &'a mut Topics,
    objects: &'a mut Objects,
    transactions: &'a mut Transactions,
    changes: &'a mut ViewChanges,
}

impl ObjectCommitter<'_> {
    fn commit(&mut self, object: &CommitObject, tracker: &mut ChangeTracker) -> ObjectOutcome {
        let id = tracker.counters.next_object;
        tracker.counters.next_object = ObjectId(id.0 + 1);
        let CommitObject { seq, attempt, size, ref batches } = *object;
        let name = ObjectName::wal(self.author, self.nonce, seq, attempt);
        let reference = Arc::new(ObjectRef { id, name, size });

        let mut outcomes = Vec::with_capacity(batches.len());
        // Batches that the broker has left out of the commit are unknown here.
        let (status, dead_since) = (ObjectStatus::Live, dead_since(true, tracker));
        let mut entry =
            ObjectEntry { name, size, live_bytes: 0, references: 0, status, level: 0, dead_since };
        for batches in batches.chunk_by(|a, b| a.partition.topic == b.partition.topic) {
            self.append_to_topic(batches, &reference, &mut entry, tracker, &mut outcomes);
        }
        if entry.references == 0 {
            entry.status = ObjectStatus::Condemned { at: tracker.counters.time };
        }
        self.objects.insert(id, entry, tracker);
        ObjectOutcome::Committed(Arc::from(outcomes))
    }

    /// Appends batches of one topic, and counts the new extents in the object's `entry`.
    fn append_to_topic(
        &mut self,
        batches: &[CommitBatch],
        object: &Arc<ObjectRef>,
        entry: &mut ObjectEntry,
        tracker: &mut ChangeTracker,
        outcomes: &mut Vec<BatchOutcome>,
    ) {
        const UNKNOWN: BatchOutcome = BatchOutcome::Refused(BatchRefusal::UnknownPartition);
        let topic = batches
            .first()
            .and_then(|first| self.topics.topic_for_producers(first.partition.topic));
        let Some((topic, producer_expiry)) = topic else {
            outcomes.extend(batches.iter().map(|_| UNKNOWN));
            return;
        };
        let has_log_append_time = topic.has_log_append_time().unwrap_or(self.has_log_append_time);
        let new_producers = self.new_producers.starting_at(topic.first_new_producer());
        for batches in batches.chunk_by(|a, b| a.partition.index == b.partition.index) {
            let Some(partition_id) = batches.first().map(|batch| batch.partition) else { continue };
            let Some(partition) = topic.partition_mut(partition_id.index) else {
                outcomes.extend(batches.iter().map(|_| UNKNOWN));
                continue;
            };
            let next_before = partition.next_offset;
            let terms = AppendTerms { partition: partition_id, has_log_append_time, new_producers };
            let run = CommitRun { terms, object: object.id, batches };
            partition.append(run, &mut self.transactions.admission(), tracker, outcomes);
            producer_expiry.insert_if_new(partition_id, partition);

            let added: Vec<Arc<Extent>> = partition
                .extents
                .from_offset(next_before)
                .filter_map(|extent| {
                    entry.references += 1;
                    entry.live_bytes += extent.length();
                    view_extent(extent, |_| Some(Arc::clone(object))).map(Arc::new)
                })
                .collect();
            if !added.is_empty() {
                self.changes.push_extents(partition_id, partition.bounds(), added);
            }
        }
    }
}

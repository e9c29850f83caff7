//! The calls that arrived, and their replies, as far as tests inspect them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::{GroupState, Query};
use ottla_format::command::{
    BatchOutcome, CommandBody, CommandReply, CommitObject, Fenced, GroupFence, ObjectOutcome,
    PutGroup,
};
use ottla_model::{
    Attempt, BatchProducer, BrokerAuthor, GroupId, ObjectId, ObjectSeq, Offset, PartitionId,
    TopicId,
};

use super::MemoryControl;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct History {
    group_writes: Vec<String>,
    group_fences: Vec<Option<GroupFence>>,
    object_commands: Vec<CommandBody>,
    objects: Arc<DecidedObjects>,
    group_reads: usize,
    offset_reads: usize,
    applied_queries: usize,
    extent_queries: usize,
    missing_objects: Vec<ObjectId>,
    sized_topics: Vec<TopicId>,
}

impl History {
    /// Records a query, whether it is answered or not.
    pub fn record_query(&mut self, query: &Query) {
        match query {
            Query::FindExtents(_) | Query::LocateExtents(_) => self.extent_queries += 1,
            Query::ReportMissing(object) => self.missing_objects.push(*object),
            Query::TopicSizes(topics) => self.sized_topics.extend(topics),
            Query::Applied => self.applied_queries += 1,
            Query::Group(_) | Query::GroupMetadata(_) => self.group_reads += 1,
            Query::GroupOffsets { .. } | Query::GroupOffsetPage { .. } => self.offset_reads += 1,
            _ => {}
        }
    }

    /// Records a command, whether it is applied or not.
    pub fn record_arrival(&mut self, command: &CommandBody) {
        if let CommandBody::CommitObjects(_) | CommandBody::AbandonObject(_) = command {
            self.object_commands.push(command.clone());
        }
    }

    /// Records the reply of the state machine to a command.
    pub fn record_reply(&mut self, command: &CommandBody, reply: &CommandReply) {
        match reply {
            CommandReply::ObjectOutcomes(outcomes) => {
                Arc::make_mut(&mut self.objects).record(command, outcomes);
            }
            CommandReply::GroupStored(Err(Fenced))
            | CommandReply::OffsetsCommitted(Err(Fenced)) => {}
            _ => {
                if let Some((write, fence)) = group_write(command) {
                    self.group_writes.push(write);
                    self.group_fences.push(fence);
                }
            }
        }
    }
}

/// A write to a group as [`MemoryControl::group_writes`] shows it, and its fence.
fn group_write(command: &CommandBody) -> Option<(String, Option<GroupFence>)> {
    match command {
        CommandBody::CommitOffsets(commit) => {
            Some((format!("offsets {}", commit.offsets.len()), commit.fence))
        }
        CommandBody::PutGroup(PutGroup { metadata, fence, .. }) => {
            let (generation, members) = (metadata.generation, metadata.members.len());
            Some((format!("generation {generation} of {members}"), *fence))
        }
        CommandBody::DeleteOffsets(delete) => {
            Some((format!("deletion of {} offsets", delete.partitions.len()), Some(delete.fence)))
        }
        CommandBody::DeleteGroup(delete) => Some(("deletion".to_owned(), Some(delete.fence))),
        _ => None,
    }
}

/// The outcomes of objects, as the state machine replied them.
#[derive(Clone, Debug, Default)]
pub struct DecidedObjects {
    /// The attempt of each committed object.
    pub attempts: BTreeMap<ObjectSeq, Attempt>,
    /// The objects that were abandoned.
    pub abandoned: Vec<ObjectSeq>,
    /// Only the first commit of an object counts: later ones may name another attempt, or other batches.
    committed: BTreeSet<(BrokerAuthor, ObjectSeq)>,
    batches: BTreeMap<PartitionId, BTreeMap<Offset, Option<BatchProducer>>>,
}

impl DecidedObjects {
    /// The producers of a partition's batches, in offset order.
    #[must_use]
    pub fn producers(&self, partition: PartitionId) -> Vec<Option<BatchProducer>> {
        self.batches.get(&partition).into_iter().flat_map(|log| log.values().copied()).collect()
    }

    /// The producer of the batch that begins at an offset; `None` when none does.
    #[must_use]
    pub fn producer_at(&self, partition: PartitionId, at: Offset) -> Option<Option<BatchProducer>> {
        self.batches.get(&partition)?.get(&at).copied()
    }

    fn record(&mut self, command: &CommandBody, outcomes: &[ObjectOutcome]) {
        match (command, outcomes) {
            (CommandBody::CommitObjects(commit), _) => {
                for (object, outcome) in commit.objects.iter().zip(outcomes) {
                    if let ObjectOutcome::Committed(batches) = outcome
                        && self.committed.insert((commit.author, object.seq))
                    {
                        self.record_commit(object, batches);
                    }
                }
            }
            (CommandBody::AbandonObject(abandon), [ObjectOutcome::Abandoned]) => {
                let is_first = !self.abandoned.contains(&abandon.seq);
                self.abandoned.extend(is_first.then_some(abandon.seq));
            }
            _ => {}
        }
    }

    fn record_commit(&mut self, object: &CommitObject, outcomes: &[BatchOutcome]) {
        self.attempts.insert(object.seq, object.attempt);
        for (batch, outcome) in object.batches.iter().zip(outcomes) {
            if let BatchOutcome::Appended { base_offset, .. } = outcome {
                let log = self.batches.entry(batch.partition).or_default();
                log.insert(*base_offset, batch.producer);
            }
        }
    }
}

/// The values that tests can observe.
impl MemoryControl {
    /// A group as it is stored; the empty one when it is not.
    #[must_use]
    pub fn stored_group(&self, group: &str) -> GroupState {
        self.machine().state.group(&GroupId::from(group)).unwrap_or_default()
    }

    /// The writes to groups that took effect, in order: "generation 3 of 2", "offsets 5".
    #[must_use]
    pub fn group_writes(&self) -> Vec<String> {
        self.history().group_writes.clone()
    }

    /// The fences of these writes.
    #[must_use]
    pub fn fenced_writes(&self) -> Vec<Option<GroupFence>> {
        self.history().group_fences.clone()
    }

    /// The decisions about objects, and the producers of all batches.
    #[must_use]
    pub fn objects(&self) -> Arc<DecidedObjects> {
        self.history().objects.clone()
    }

    /// The commits and abandonments of objects that arrived, in order.
    #[must_use]
    pub fn object_commands(&self) -> Vec<CommandBody> {
        self.history().object_commands.clone()
    }

    /// How many queries for a group there were.
    #[must_use]
    pub fn group_reads(&self) -> usize {
        self.history().group_reads
    }

    /// How many queries for a group's offsets there were.
    #[must_use]
    pub fn offset_reads(&self) -> usize {
        self.history().offset_reads
    }

    /// How many queries for the applied index there were.
    #[must_use]
    pub fn applied_queries(&self) -> usize {
        self.history().applied_queries
    }

    /// The objects that brokers did not find in the store.
    pub fn missing_objects(&self) -> Vec<ObjectId> {
        self.history().missing_objects.clone()
    }

    /// The topics whose sizes were asked for, as often as they were.
    #[must_use]
    pub fn sized_topics(&self) -> Vec<TopicId> {
        self.history().sized_topics.clone()
    }

    /// How many queries for extents from an offset on there were.
    #[must_use]
    pub fn extent_queries(&self) -> usize {
        self.history().extent_queries
    }
}

//! The state machine implemented a second time, as naively as possible: plain maps, full histories, scans.

mod brokers;
mod groups;
mod inline;
mod leases;
mod partitions;
mod security;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_format::command::*;
use ottla_model::*;

use crate::semantics::{
    OLD_DUPLICATES_FROM, PRODUCER_EXPIRY_MS, PRODUCER_IDS_SKIPPED, PRODUCER_IDS_STEP_MS,
    PRODUCER_IDS_TIMES_MAX,
};

use self::groups::ModelGroups;

/// The object of inline batches.
pub(super) const INLINE: u64 = u64::MAX;

/// A stored batch. The model forgets none.
#[derive(Clone, Debug)]
pub(super) struct StoredBatch {
    pub(super) base: i64,
    pub(super) object: u64,
    pub(super) position: u64,
    pub(super) length: u64,
    pub(super) records: i64,
    append_time: Option<TimestampMs>,
    /// It is an extent of its own, whatever its neighbours.
    is_merged: bool,
}

/// A stored batch of a producer.
#[derive(Clone, Debug)]
struct SentBatch {
    producer: BatchProducer,
    records: i32,
    base: i64,
    append_time: Option<TimestampMs>,
    at: i64,
    level: FeatureLevel,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Partition {
    pub(super) batches: Vec<StoredBatch>,
    pub(super) log_start: i64,
    pub(super) end: i64,
    sent: BTreeMap<i64, Vec<SentBatch>>,
}

#[derive(Clone, Debug)]
pub(super) struct Topic {
    name: TopicName,
    /// Its config `message.timestamp.type`.
    timestamps: Option<String>,
    /// The next producer id when a topic was deleted last before this one was created.
    first_new_producer: i64,
    pub(super) partitions: Vec<Partition>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Epoch {
    pub(super) decided: Vec<ObjectOutcome>,
    pub(super) frontier: u64,
    /// The outcomes of inline flushes, by their numbers.
    pub(super) flushes: BTreeMap<u64, ObjectOutcome>,
    is_fenced: bool,
    /// The feature level of the process; 0 when it did not say.
    knows: FeatureLevel,
}

#[derive(Clone, Copy, Debug)]
struct Lease {
    epoch: LeaseEpoch,
    holder: BrokerAuthor,
    nonce: Option<LeaseNonce>,
    /// The next output.
    next: u32,
}

#[derive(Clone, Debug, Default)]
struct ModelProducerIds {
    next: i64,
    /// Their times: from which id on, and when.
    times: Vec<(i64, i64)>,
    /// The next one at the last deletion of a topic; `None` before the first such time.
    at_deletion: Option<i64>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) time: i64,
    /// Every requested feature level.
    levels: Vec<FeatureLevel>,
    /// The difference from replicated time to the timestamps of records.
    wall_offset: i64,
    /// Every broker epoch so far. One of nobody stands for those that an accepted loss skipped.
    epochs: BTreeMap<u64, (BrokerId, ProcessNonce, Epoch)>,
    pub(super) topics: BTreeMap<u128, Topic>,
    pub(super) objects: u64,
    producer_ids: ModelProducerIds,
    /// The last lease of each job.
    leases: BTreeMap<JobId, Lease>,
    pub(super) deleted: BTreeSet<u128>,
    pub(super) forgotten: BTreeSet<u64>,
    pub(super) groups: ModelGroups,
    pub(super) entity_configs: EntityConfigs,
    /// By key.
    pub(super) security: Vec<SecurityEntry>,
    /// Without empty ones.
    pub(super) assignments: BTreeMap<TopicId, ReplicaAssignment>,
    /// The number of commands so far.
    applied: u64,
}

impl Model {
    pub(super) fn partition(&self, id: PartitionId) -> Option<&Partition> {
        let index = usize::try_from(id.index.0).ok()?;
        self.topics.get(&id.topic.0)?.partitions.get(index)
    }

    /// Whether any stored batch that still exists is in the object.
    pub(super) fn is_referenced(&self, object: u64) -> bool {
        let partitions = self.topics.values().flat_map(|topic| &topic.partitions);
        partitions.flat_map(|partition| &partition.batches).any(|batch| batch.object == object)
    }

    #[expect(clippy::too_many_lines, reason = "one arm per command")]
    pub(super) fn apply(&mut self, command: &Command) -> CommandReply {
        self.time = self.time.max(command.time.0);
        self.applied += 1;
        if let Err(too_long) = command.body.check_texts() {
            return CommandReply::TextTooLong(too_long);
        }
        if let CommandBody::FromBroker(envelope) = &command.body
            && self.unfenced(envelope.sender.author).is_none()
        {
            return CommandReply::AuthorFenced;
        }
        match command.body.content() {
            CommandBody::FromBroker(_) => unreachable!("envelopes do not nest"),
            CommandBody::RegisterBroker(register) => {
                CommandReply::Registered(self.register(register))
            }
            CommandBody::ForgetBrokers(authors) => {
                authors.iter().for_each(|author| self.forget_broker(*author));
                CommandReply::Done
            }
            CommandBody::FenceBroker(author) | CommandBody::ExpireSession { author, .. } => {
                if let Some(epoch) = self.unfenced(*author) {
                    epoch.is_fenced = true;
                }
                CommandReply::Done
            }
            CommandBody::EndSession(end) => {
                let is_in_time = self.time <= end.until.0;
                if let Some(epoch) = self.unfenced(end.author).filter(|_| is_in_time) {
                    epoch.is_fenced = true;
                }
                CommandReply::Done
            }
            CommandBody::DrainBroker(_)
            | CommandBody::UndrainBroker(_)
            | CommandBody::StepAside(_)
            | CommandBody::StepBackIn(_)
            | CommandBody::DeclareOffsetsRetention { .. }
            | CommandBody::RecordCatchUp { .. }
            | CommandBody::RaiseLeaderEpoch { .. }
            | CommandBody::ConfirmCondemned { .. } => CommandReply::Done,
            CommandBody::AcquireLease(acquire) => CommandReply::LeaseGranted(self.lease(acquire)),
            CommandBody::ReleaseLease(release) => {
                if self.holds_lease(release.job, release.lease) {
                    self.leases.remove(&release.job);
                }
                CommandReply::Done
            }
            CommandBody::TrimPartitions(trims) => {
                CommandReply::PartitionsTrimmed(trims.iter().map(|t| self.trim(t)).collect())
            }
            CommandBody::CommitMerge(merge) => {
                CommandReply::MergeCommitted(self.merge(JobId::MERGE, merge, &merge.inputs))
            }
            CommandBody::CommitOutput(CommitOutput { job, output }) => {
                CommandReply::MergeCommitted(self.merge(*job, output, &output.inputs))
            }
            CommandBody::CommitMove(merge) => {
                CommandReply::MergeCommitted(self.merge(JobId::MOVE, merge, &[ObjectId(INLINE)]))
            }
            CommandBody::CommitInline(flush) => {
                CommandReply::ObjectOutcomes(vec![self.flush(flush)])
            }
            CommandBody::ChangeTopicConfigs(change) => self.configure(change),
            CommandBody::AssignReplicas(assign) => {
                CommandReply::ReplicasAssigned(self.assign(assign))
            }
            CommandBody::CommitObjects(commit) => {
                if self.unfenced(commit.author).is_some() {
                    self.expire_tokens();
                }
                self.advance(commit.author, commit.frontier);
                let decide =
                    |object: &CommitObject| self.decide(commit.author, object.seq, Some(object));
                CommandReply::ObjectOutcomes(commit.objects.iter().map(decide).collect())
            }
            CommandBody::AbandonObject(abandon) => {
                let AbandonObject { author, frontier, seq } = *abandon;
                self.advance(author, frontier);
                CommandReply::ObjectOutcomes(vec![self.decide(author, seq, None)])
            }
            CommandBody::CreateTopic(create) => CommandReply::TopicCreated(self.create(create)),
            CommandBody::DeleteTopic(id) => CommandReply::TopicDeleted(self.delete(*id)),
            CommandBody::CreatePartitions(create) => {
                CommandReply::PartitionsCreated(self.grow(create))
            }
            CommandBody::AllocateProducerIds(allocate) => {
                CommandReply::ProducerIds(self.allocate(allocate))
            }
            CommandBody::CommitOffsets(commit) => {
                CommandReply::OffsetsCommitted(self.commit_offsets(commit))
            }
            CommandBody::PutGroup(put) => CommandReply::GroupStored(self.put_group(put)),
            CommandBody::TakeGroup(take) => CommandReply::GroupTaken(self.take_group(take)),
            CommandBody::DeleteOffsets(delete) => {
                let author = self.unfenced(delete.author).map(|_| ()).ok_or(Fenced);
                CommandReply::GroupStored(author.and_then(|()| self.groups.delete_offsets(delete)))
            }
            CommandBody::DeleteGroup(delete) => {
                let author = self.unfenced(delete.author).map(|_| ()).ok_or(Fenced);
                let now = self.time;
                CommandReply::GroupStored(author.and_then(|()| self.groups.delete(delete, now)))
            }
            CommandBody::ChangeEntityConfigs(change) => self.configure_entity(change),
            CommandBody::ChangeSecurity(changes) => self.change_security(changes),
            CommandBody::InitTransactions(_)
            | CommandBody::AddToTransaction(_)
            | CommandBody::CommitPendingOffsets(_)
            | CommandBody::EndTransaction(_)
            | CommandBody::AbortTransactions(_)
            | CommandBody::ExpireTransactionalIds { .. }
            | CommandBody::ChangeOwned(_) => unreachable!("transactions have models of their own"),
            CommandBody::SkipSequences(_)
            | CommandBody::CountDowntime { .. }
            | CommandBody::ChangeDocuments(_)
            | CommandBody::AppendCopies(_)
            | CommandBody::CopyPoint(_)
            | CommandBody::ChangeMirror(_)
            | CommandBody::ChangeJob(_)
            | CommandBody::FinishMerge(_)
            | CommandBody::CommitIndex(_)
            | CommandBody::OpenIndex(_)
            | CommandBody::MarkArrivals(_)
            | CommandBody::CommitUpload(_)
            | CommandBody::UnstageBatches(_)
            | CommandBody::ReportJob(_) => {
                unreachable!("these commands have directed tests")
            }
            CommandBody::ChangeDeliveries(_) | CommandBody::ExpireLocks(_) => {
                unreachable!("share groups have a model of their own")
            }
            CommandBody::Tick => {
                self.expire_tokens();
                let days = if self.level() >= FeatureLevel(8) { 2 } else { 1 };
                self.expire_producers(self.time - days * PRODUCER_EXPIRY_MS);
                CommandReply::Done
            }
            CommandBody::ExpireProducers { until } => {
                self.expire_producers(until.0);
                CommandReply::Done
            }
            CommandBody::ExpireGroups { until } => {
                self.groups.expire(until.0);
                CommandReply::Done
            }
            CommandBody::RaiseFeatureLevel { to } => CommandReply::FeatureLevel(self.raise(*to)),
            CommandBody::StepTime(step) => {
                let is_empty = self.topics.is_empty()
                    && self.forgotten.len() as u64 == self.objects
                    && !self.groups.numbers.iter().any(|group| self.groups.exists(group));
                if step.is_accepted || is_empty {
                    self.wall_offset = step.wall.0 - self.time;
                }
                CommandReply::TimeStepped(step.is_accepted || is_empty)
            }
            CommandBody::AcceptLoss => {
                self.producer_ids.next += PRODUCER_IDS_SKIPPED;
                self.producer_ids.times.clear();
                self.forget_brokers();
                if self.level() >= FeatureLevel(13) {
                    self.groups.remove_members(self.time);
                }
                CommandReply::Done
            }
            CommandBody::ForgetObjects(ForgetObjects { objects, lease }) => {
                if lease.is_some_and(|lease| !self.holds_lease(JobId::SWEEP, lease)) {
                    return CommandReply::ObjectsForgotten(Err(Fenced));
                }
                for id in objects.iter().filter(|id| id.0 < self.objects) {
                    if !self.is_referenced(id.0) {
                        self.forgotten.insert(id.0);
                    }
                }
                CommandReply::ObjectsForgotten(Ok(()))
            }
        }
    }

    fn delete(&mut self, id: TopicId) -> bool {
        let existed = self.topics.remove(&id.0).is_some();
        if existed {
            self.deleted.insert(id.0);
            self.assignments.remove(&id);
            self.producer_ids.at_deletion =
                self.producer_ids.at_deletion.map(|_| self.producer_ids.next);
            self.groups.forget_topic(id);
        }
        existed
    }

    fn allocate(&mut self, allocate: &AllocateProducerIds) -> Result<ProducerId, Fenced> {
        let knows = self.unfenced(allocate.author).ok_or(Fenced)?.knows;
        let first = ProducerId(self.producer_ids.next);
        self.producer_ids.next += i64::from(allocate.count);
        let last = self.producer_ids.times.last().map_or(i64::MIN / 2, |(_, at)| *at);
        if knows != FeatureLevel::NONE && self.time - last >= PRODUCER_IDS_STEP_MS {
            self.producer_ids.times.push((first.0, self.time));
            if self.producer_ids.times.len() > PRODUCER_IDS_TIMES_MAX {
                self.producer_ids.times.remove(0);
            }
            self.producer_ids.at_deletion.get_or_insert(0);
        }
        Ok(first)
    }

    fn take_group(&mut self, take: &TakeGroup) -> Result<GroupEpoch, Fenced> {
        self.unfenced(take.author).ok_or(Fenced)?;
        let level = self.level();
        self.groups.take(&take.group, self.applied, (self.time, level));
        Ok(GroupEpoch(self.applied))
    }

    fn commit_offsets(&mut self, commit: &CommitOffsets) -> Result<Vec<PartitionId>, Fenced> {
        self.unfenced(commit.author).ok_or(Fenced)?;
        let (known, unknown): (Vec<_>, _) =
            commit.offsets.iter().cloned().partition(|(id, _)| self.has_partition(*id));
        let level = self.level();
        self.groups.commit(&commit.group, commit.fence, known, (self.time, level))?;
        Ok(unknown.into_iter().map(|(id, _)| id).collect())
    }

    fn put_group(&mut self, put: &PutGroup) -> Result<(), Fenced> {
        self.unfenced(put.author).ok_or(Fenced)?;
        self.groups.put(put, self.time)
    }

    fn expire_producers(&mut self, until: i64) {
        self.producer_ids.times.retain(|(_, at)| *at > until);
        for partition in self.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
            partition.sent.retain(|_, sent| sent.last().is_some_and(|last| last.at > until));
        }
    }

    fn advance(&mut self, author: BrokerAuthor, frontier: ObjectSeq) {
        if let Some(epoch) = self.unfenced(author) {
            epoch.frontier = epoch.frontier.max(frontier.0.min(epoch.decided.len() as u64));
        }
    }

    fn decide(
        &mut self,
        author: BrokerAuthor,
        seq: ObjectSeq,
        object: Option<&CommitObject>,
    ) -> ObjectOutcome {
        let Some(epoch) = self.unfenced(author) else {
            return ObjectOutcome::Fenced;
        };
        let next = epoch.decided.len() as u64;
        if seq.0 < epoch.frontier {
            return ObjectOutcome::BelowFrontier;
        }
        if let Some(outcome) = epoch.decided.get(seq.0 as usize) {
            return outcome.clone();
        }
        if seq.0 > next {
            return ObjectOutcome::NotYet { next: ObjectSeq(next) };
        }
        let outcome = match object {
            None => ObjectOutcome::Abandoned,
            Some(object) => {
                let id = self.objects;
                self.objects += 1;
                let batches = object.batches.iter().map(|batch| self.append(id, batch));
                ObjectOutcome::Committed(Arc::from_iter(batches.collect::<Vec<_>>()))
            }
        };
        if let Some(epoch) = self.unfenced(author) {
            epoch.decided.push(outcome.clone());
        }
        outcome
    }

    fn append(&mut self, object: u64, batch: &CommitBatch) -> BatchOutcome {
        use BatchOutcome::{Appended, Duplicate, Refused};
        let (now, level) = (self.time, self.level());
        let stamp = TimestampMs(now + self.wall_offset);
        let unknown = Refused(BatchRefusal::UnknownPartition);
        let first_new = self.producer_ids.times.first().map_or(i64::MAX, |(first, _)| *first);
        let assigned = self.producer_ids.next;
        let Some(topic) = self.topics.get_mut(&batch.partition.topic.0) else { return unknown };
        let first_new = first_new.max(topic.first_new_producer);
        let append_time = (topic.timestamps.as_deref() == Some("LogAppendTime")).then_some(stamp);
        let index = batch.partition.index.0 as usize;
        let Some(partition) = topic.partitions.get_mut(index) else { return unknown };
        let records = batch.last_offset_delta + 1;
        let base = partition.end;
        let log_start = Offset(partition.log_start);
        if let Some(producer) = batch.producer {
            let sent = partition.sent.entry(producer.id.0).or_default();
            if let Some(last) = sent.last() {
                let epoch = last.producer.epoch;
                if producer.epoch < epoch {
                    return Refused(BatchRefusal::StaleProducerEpoch);
                }
                let in_epoch: Vec<&SentBatch> =
                    sent.iter().filter(|s| s.producer.epoch == producer.epoch).collect();
                let same = |s: &&&SentBatch| s.producer == producer && s.records == records;
                if let Some(first) = in_epoch.iter().rev().take(5).find(same) {
                    let (base_offset, append_time) = (Offset(first.base), first.append_time);
                    return Duplicate { base_offset, append_time, log_start };
                }
                let last_sequence = producer.base_sequence.plus(records - 1);
                let is_old = |s: &&SentBatch| {
                    let first = s.producer.base_sequence;
                    last_sequence.precedes(first) && last_sequence.0 < first.0
                };
                let begins_with_zero = |s: &&SentBatch| {
                    s.producer.base_sequence.0 == 0 && s.level >= OLD_DUPLICATES_FROM
                };
                if in_epoch.first().is_some_and(begins_with_zero)
                    && in_epoch.iter().rev().nth(4.min(in_epoch.len() - 1)).is_some_and(is_old)
                {
                    return Refused(BatchRefusal::DuplicateSequence);
                }
                let wanted = match in_epoch.last() {
                    Some(s) => {
                        (i64::from(s.producer.base_sequence.0) + i64::from(s.records)) % (1 << 31)
                    }
                    None => 0,
                };
                if i64::from(producer.base_sequence.0) != wanted {
                    return Refused(BatchRefusal::OutOfOrderSequence);
                }
            } else if (first_new..assigned).contains(&producer.id.0)
                && producer.base_sequence.0 != 0
            {
                return Refused(BatchRefusal::OutOfOrderSequence);
            }
            sent.push(SentBatch { producer, records, base, append_time, at: now, level });
        }
        partition.end += i64::from(records);
        partition.batches.push(StoredBatch {
            base,
            object,
            position: batch.position.0,
            length: u64::from(batch.length),
            records: i64::from(records),
            append_time,
            is_merged: false,
        });
        Appended { base_offset: Offset(base), append_time, log_start }
    }
}

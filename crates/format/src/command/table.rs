//! Every command and every reply, declared once.
//!
//! ```text
//! number Variant(name: Variant { field: Type, … }) as method -> Reply, levels [first];
//! number Variant(name: Type) as method -> Reply, levels [first, second];
//! number Variant { field: Type } as method -> Reply, levels [first];
//! ```
//!
//! | Part | Says |
//! | --- | --- |
//! | number | the kind in the log; never assigned to another one |
//! | fields | the body, in order. Each type is a `CommandField`, which has its bytes and the limits of its texts |
//! | method | the name in metrics, and the method of the state machine that applies the command |
//! | `-> Reply` | the reply that holds the method's result, and so the type that a proposer gets. `Any`: the method returns a whole reply |
//! | levels | the [feature level](crate::feature_level) that each version needs, from version 1 on |
//!
//! The first form defines the command's struct, too. A struct with bytes or versions of its own is in the
//! file of its family, and its row has the second form.
//!
//! A released row never changes, except that a new version adds a level.

use ottla_model::{
    BrokerAuthor, BrokerEpoch, FeatureLevel, GroupEpoch, GroupId, JobId, JobOutput, LeaderEpoch,
    LeaseEpoch, ObjectId, Offset, PartitionId, ProducerId, ProducerIdAndEpoch, TimestampMs,
    TopicId,
};

use super::declare::{command_struct, commands};
use super::field::CommandField;
use super::{
    AbandonObject, AcquireLease, AddToTransaction, AllocateProducerIds, AssignRefusal,
    AssignReplicas, ChangeDeliveries, ChangeEntityConfigs, ChangeOwned, ChangeTopicConfigs,
    CommitInline, CommitMerge, CommitObjects, CommitOffsets, CommitPendingOffsets, CommitUpload,
    CompactedPartition, CopiedPartition, CopyPoint, CreatePartitions, CreatePartitionsRefusal,
    CreateTopic, CreateTopicRefusal, DeleteGroup, DeleteOffsets, DocumentChange, DocumentRefusal,
    EndSession, EndTransaction, ExpiredLocks, Fenced, ForgetObjects, FromBroker, InitTransactions,
    JobChange, JobRefusal, JobUpdate, LeaseRefusal, LevelRefusal, MergeOutcome, MirrorChange,
    MirrorRefusal, ObjectOutcome, OpenedList, OwnedReceipt, OwnedRefusal, PartitionTrim, PutGroup,
    RegisterBroker, RegisterRefusal, ReleaseLease, SecurityChange, SecurityRefusal, ShareResult,
    SkippedSequences, StepTime, TextTooLong, TransactionRef, TransactionRefusal, TrimRefusal,
    UnstagedBatch,
};
use crate::codec::{ByteReader, DecodeError};
use crate::wire_value::{ReplyKind, TypedRequest, wire_replies};

commands! {
    /// Assigns a broker epoch, and fences the older epochs of the same broker id.
    1 RegisterBroker(register: RegisterBroker) as register_broker -> Registered, levels [1, 2];

    /// Fences a broker epoch whose broker left, or that the operator ends: its later commands are
    /// refused. A broker that had vanished counts as one that left. Below feature level 8, leaders also
    /// end sessions with it.
    2 FenceBroker(author: BrokerAuthor) as fence_broker -> Done, levels [1];

    /// Removes a broker from the metadata view of clients. It still commits its buffered batches.
    3 DrainBroker(author: BrokerAuthor) as drain_broker -> Done, levels [1];

    /// Adds the batches of objects to their partitions.
    4 CommitObjects(commit: CommitObjects) as commit_objects -> ObjectOutcomes, levels [1, 12, 15];

    /// Decides that an object is never committed.
    5 AbandonObject(abandon: AbandonObject) as abandon_object -> ObjectOutcomes, levels [1];

    /// Creates a topic.
    6 CreateTopic(create: CreateTopic) as create_topic -> TopicCreated, levels [1, 9];

    /// Deletes a topic with its data, immediately and for ever.
    7 DeleteTopic(topic: TopicId) as delete_topic -> TopicDeleted, levels [1];

    /// Adds partitions to a topic.
    8 CreatePartitions(create: CreatePartitions)
        as create_partitions -> PartitionsCreated, levels [1];

    /// Assigns a block of producer ids to a broker.
    9 AllocateProducerIds(allocate: AllocateProducerIds)
        as allocate_producer_ids -> ProducerIds, levels [1];

    /// Stores offsets of a consumer group.
    10 CommitOffsets(commit: CommitOffsets) as commit_offsets -> OffsetsCommitted, levels [1, 2];

    /// Replaces a group's durable metadata.
    11 PutGroup(put: PutGroup) as put_group -> GroupStored, levels [1, 2, 5, 14, 15];

    /// Advances replicated time and expires producers without a batch for a day; from feature level 8
    /// on, for two days. Their number is bounded, as with [`CommandBody::ExpireProducers`].
    12 Tick as tick -> Done, levels [1];

    /// Forgets condemned objects, which were deleted from the bucket.
    13 ForgetObjects(forget: ForgetObjects) as forget_objects -> ObjectsForgotten, levels [1, 2];

    /// Continues from an older copy of the state; the operator gives up everything after the copy.
    /// Broker epochs and producer ids of the lost time are never confused with new ones.
    14 AcceptLoss as accept_loss -> Done, levels [1];

    /// Forgets groups without members and without a commit since `until` or longer, with their
    /// offsets. Their number is bounded; the longest idle go first.
    15 ExpireGroups {
        /// In replicated time.
        until: TimestampMs,
    } as expire_groups -> Done, levels [1];

    /// Expires producers that were last used at `until` or earlier: earlier than a tick does, when
    /// there are too many. Their number is bounded; the partition with the oldest one comes first.
    16 ExpireProducers {
        /// In replicated time.
        until: TimestampMs,
    } as expire_producers -> Done, levels [1];

    /// Corrects the time that records are stamped with, after the clock was wrong.
    17 StepTime(step: StepTime) as step_time -> TimeStepped, levels [1];

    /// Raises the cluster's feature level; see [`crate::feature_level`]. This command sets the first
    /// level, so it cannot need one.
    18 RaiseFeatureLevel {
        /// The level; refused when it is lower than the present one.
        to: FeatureLevel,
    } as raise_feature_level -> FeatureLevel, levels [0];

    /// Assigns a group epoch to a coordinator that loads a group, and fences the earlier ones.
    19 TakeGroup(take: TakeGroup {
        /// The coordinator.
        author: BrokerAuthor,
        /// The group. It need not exist.
        group: GroupId,
    }) as take_group -> GroupTaken, levels [2];

    /// Returns a draining broker to the metadata view of clients.
    20 UndrainBroker(author: BrokerAuthor) as undrain_broker -> Done, levels [2];

    /// Fences a broker epoch whose session ended, unless the command comes too late.
    21 EndSession(end: EndSession) as end_session -> Done, levels [2];

    /// Grants the lease of a background job, if no other process holds it.
    22 AcquireLease(acquire: AcquireLease) as acquire_lease -> LeaseGranted, levels [2, 3];

    /// Ends a lease before its holder's broker epoch ends. A lease that is over is left alone.
    23 ReleaseLease(release: ReleaseLease) as release_lease -> Done, levels [2];

    /// Moves the log starts of partitions forward: the records before them are gone.
    24 TrimPartitions(trims: Vec<PartitionTrim>)
        as trim_partitions -> PartitionsTrimmed, levels [3];

    /// Replaces extents by those of a merged object, which hold the same records.
    25 CommitMerge(commit: CommitMerge) as commit_merge -> MergeCommitted, levels [3];

    /// Sets and removes configs of a topic. The reply is [`CommandReply::TopicConfigsChanged`],
    /// [`CommandReply::ConfigsDiffer`] or [`CommandReply::TextTooLong`].
    26 ChangeTopicConfigs(change: ChangeTopicConfigs) as change_topic_configs -> Any, levels [3, 6, 9];

    /// Deletes offsets of a consumer group.
    27 DeleteOffsets(delete: DeleteOffsets) as delete_offsets -> GroupStored, levels [4, 6];

    /// Deletes a consumer group without members: its offsets and its metadata.
    28 DeleteGroup(delete: DeleteGroup) as delete_group -> GroupStored, levels [4];

    /// Sets and removes configs of brokers or clients. The reply is [`CommandReply::Done`],
    /// [`CommandReply::ConfigsDiffer`] or [`CommandReply::TextTooLong`].
    29 ChangeEntityConfigs(change: ChangeEntityConfigs) as change_entity_configs -> Any, levels [4, 5, 15];

    /// Begins the delay of condemned objects: every command of an earlier time than `before` was
    /// applied, and archived if the cluster has an archive, when this one was proposed. The next
    /// leader counts the delay from here, too.
    30 ConfirmCondemned {
        /// In replicated time.
        before: TimestampMs,
    } as confirm_condemned -> Done, levels [6];

    /// Fences a broker epoch whose session ended: its broker vanished without leaving.
    31 ExpireSession {
        /// The broker.
        author: BrokerAuthor,
        /// The newest broker epoch of the cluster when it last renewed its session. A later one may be its
        /// replacement.
        newest_epoch: BrokerEpoch,
    } as expire_session -> Done, levels [8];

    /// Forgets broker ids, each if this is its newest broker epoch and that is fenced.
    32 ForgetBrokers(authors: Vec<BrokerAuthor>) as forget_brokers -> Done, levels [8];

    /// Records how long a broker keeps committed offsets. The longest time of all nodes applies.
    33 DeclareOffsetsRetention {
        /// The broker. The command of a fenced one changes nothing.
        author: BrokerAuthor,
        /// Its `kafka.offsets_retention`.
        retention_ms: i64,
    } as declare_offsets_retention -> Done, levels [8];

    /// Removes a live broker that cannot do its work from the metadata view of clients, unless no other
    /// live one serves clients.
    34 StepAside(author: BrokerAuthor) as step_aside -> Done, levels [8];

    /// Returns a broker that stepped aside to the metadata view of clients. One that drains stays out.
    35 StepBackIn(author: BrokerAuthor) as step_back_in -> Done, levels [8];

    /// Records how much replicated time has gained in a catch-up that is not over, for the next leader.
    36 RecordCatchUp {
        /// 0: the catch-up is over.
        gained_ms: i64,
    } as record_catch_up -> Done, levels [8];

    /// Assigns partitions of a topic to brokers.
    37 AssignReplicas(assign: AssignReplicas) as assign_replicas -> ReplicasAssigned, levels [9];

    /// Raises the leader epoch by one step, because clients have seen leaders that no change of the state shows.
    38 RaiseLeaderEpoch {
        /// Nothing changes when the epoch is above this one.
        seen: LeaderEpoch,
    } as raise_leader_epoch -> Done, levels [9];

    /// Changes SCRAM credentials, ACLs, quotas, delegation tokens, revocations and configs of groups, in order.
    39 ChangeSecurity(changes: Vec<SecurityChange>) as change_security -> SecurityChanged, levels [10, 15, 16];

    /// Adds batches to their partitions, each as an inline or staged extent, or declines all of them.
    40 CommitInline(commit: CommitInline) as commit_inline -> ObjectOutcomes, levels [11, 12, 15, 16, 16];

    /// Replaces inline extents by those of an object, which hold the same records. The lease is that of the move, and
    /// the inputs are ignored.
    41 CommitMove(commit: CommitMerge) as commit_move -> MergeCommitted, levels [11];

    /// Assigns the next epoch of a transactional id, and aborts its open transaction.
    42 InitTransactions(init: InitTransactions) as init_transactions -> TransactionChanged, levels [12];

    /// Adds partitions or a group to a transaction, and begins it unless it is open.
    43 AddToTransaction(add: AddToTransaction) as add_to_transaction -> TransactionChanged, levels [12];

    /// Stores offsets of a consumer group that take effect if their transaction commits.
    44 CommitPendingOffsets(commit: CommitPendingOffsets)
        as commit_pending_offsets -> PendingOffsetsStored, levels [12];

    /// Commits or aborts a transaction: appends its markers, and applies or drops its offsets.
    45 EndTransaction(end: EndTransaction) as end_transaction -> TransactionChanged, levels [12];

    /// Aborts those of the transactions that are still open, and fences their producers.
    46 AbortTransactions(open: Vec<TransactionRef>) as abort_transactions -> Done, levels [12];

    /// Forgets transactional ids that have been unused since `until` or longer. Their number is bounded.
    47 ExpireTransactionalIds {
        /// In replicated time.
        until: TimestampMs,
    } as expire_transactional_ids -> Done, levels [12];

    /// [`CommandBody::CommitMerge`] under the lease of any job, and with long extents.
    48 CommitOutput(commit: CommitOutput {
        /// The merge, or one of its assistants.
        job: JobId,
        /// The object.
        output: CommitMerge,
    }) as commit_output -> MergeCommitted, levels [13];

    /// Abandons the outputs of a lease that have no commit, and records the progress of key compaction.
    49 FinishMerge(finish: FinishMerge {
        /// The merge, or one of its assistants.
        job: JobId,
        /// Its lease.
        lease: LeaseEpoch,
        /// The first output of the key compaction.
        first: JobOutput,
        /// The last output so far.
        last: JobOutput,
        /// Each counts only if all its clean records are in these outputs.
        compacted: Vec<CompactedPartition>,
    }) as finish_merge -> MergeFinished, levels [13];

    /// Acquires, acknowledges and releases records of share groups. A repetition gets the first reply.
    50 ChangeDeliveries(change: ChangeDeliveries) as change_deliveries -> DeliveriesChanged, levels [14, 16];

    /// Releases records whose locks have ended, and finishes those whose dead letters are stored.
    51 ExpireLocks(expired: Vec<ExpiredLocks>) as expire_locks -> Done, levels [14];

    /// Applies a command without an author of its own, unless the broker that proposes it is fenced. The reply is that
    /// of the command, or [`CommandReply::AuthorFenced`].
    52 FromBroker(envelope: FromBroker) as open_envelope -> Any, levels [15];

    /// Lets new producers continue behind first batches that a broker has refused for good.
    53 SkipSequences(skip: SkipSequences {
        /// The broker.
        author: BrokerAuthor,
        /// The sequences of those batches.
        skipped: Vec<SkippedSequences>,
    }) as skip_sequences -> SequencesSkipped, levels [15];

    /// Steps the wall offset forward by time that has really passed. Unlike [`CommandBody::StepTime`], it makes
    /// records older.
    54 CountDowntime {
        /// The wall-clock time at the command's replicated time.
        wall: TimestampMs,
    } as count_downtime -> Done, levels [15];

    /// Creates, pauses, resumes or deletes a stored job.
    55 ChangeJob(change: JobChange) as change_job -> JobChanged, levels [15];

    /// Stores the checkpoint or the failure of a stored job.
    56 ReportJob(report: ReportJob {
        /// The job.
        job: JobId,
        /// Its lease.
        lease: LeaseEpoch,
        /// The news.
        update: JobUpdate,
    }) as report_job -> JobReported, levels [15];

    /// Writes and removes documents, if others are unchanged.
    57 ChangeDocuments(change: DocumentChange) as change_documents -> DocumentsChanged, levels [15];

    /// Appends the extents of an object to mirrored partitions, at the offsets of their source.
    58 AppendCopies(append: AppendCopies {
        /// The link.
        job: JobId,
        /// The object. It has no inputs.
        output: CommitMerge,
        /// The partitions of its extents, in order.
        partitions: Vec<CopiedPartition>,
    }) as append_copies -> CopiesAppended, levels [15];

    /// Copies offsets of groups or the leader epoch, or begins or ends the mirroring of a topic.
    59 ChangeMirror(change: MirrorChange) as change_mirror -> MirrorChanged, levels [15];

    /// Changes the documents and holds of a transactional id, and may commit its transaction: all of it, or nothing.
    60 ChangeOwned(command: ChangeOwned) as change_owned -> OwnedChanged, levels [15];

    /// Commits an index object. Each of its extents is indexed, and replaces the extents of the inputs that it lists.
    61 CommitIndex(commit: CommitOutput) as commit_index -> MergeCommitted, levels [16];

    /// Replaces indexed extents by those that they list. A repetition changes nothing.
    62 OpenIndex(open: OpenIndex {
        /// The merge, or one of its assistants.
        job: JobId,
        /// Its lease.
        lease: LeaseEpoch,
        /// The index object.
        index: ObjectId,
        /// A list whose indexed extent is gone is ignored.
        lists: Vec<OpenedList>,
    }) as open_index -> MergeFinished, levels [16];

    /// Notes that all present records of these partitions have arrived by now. A repetition without new records changes
    /// nothing.
    63 MarkArrivals(partitions: Vec<PartitionId>) as mark_arrivals -> Done, levels [16];

    /// Stores the offsets of groups and the documents of a link, together with the records that complete a point of its source.
    64 CopyPoint(command: CopyPoint) as copy_point -> CopiesAppended, levels [16];

    /// Replaces staged extents of a broker by ranges of an object. Batches that are not staged any more are ignored, and an
    /// object without any other is not committed.
    65 CommitUpload(upload: CommitUpload) as commit_upload -> Done, levels [16];

    /// Replaces staged extents by inline ones, as far as the state has room for those.
    66 UnstageBatches(batches: Vec<UnstagedBatch>) as unstage_batches -> Done, levels [16];
}

wire_replies! {
    /// The state machine's reply to a command. It travels between nodes, and no log holds it.
    pub enum CommandReply as "reply" in mod reply_variants;

    /// The new broker epoch.
    1 Registered(registration: Result<BrokerEpoch, RegisterRefusal>);
    /// One outcome per object, in order.
    2 ObjectOutcomes(outcomes: Vec<ObjectOutcome>);
    /// The topic exists.
    3 TopicCreated(creation: Result<(), CreateTopicRefusal>);
    /// Whether the topic existed.
    4 TopicDeleted(existed: bool);
    /// The topic has the new total.
    5 PartitionsCreated(creation: Result<(), CreatePartitionsRefusal>);
    /// The first id of the block.
    6 ProducerIds(first: Result<ProducerId, Fenced>);
    /// The partitions that do not exist.
    7 OffsetsCommitted(partitions: Result<Vec<PartitionId>, Fenced>);
    /// The write to the group is stored.
    8 GroupStored(write: Result<(), Fenced>);
    /// Whether the step was taken.
    9 TimeStepped(was_taken: bool);
    /// The cluster has the level.
    10 FeatureLevel(raise: Result<(), LevelRefusal>);
    /// To commands that cannot fail.
    11 Done;
    /// To a command with a text above its limit. Nothing was changed.
    12 TextTooLong(length: TextTooLong);
    /// The new group epoch.
    13 GroupTaken(epoch: Result<GroupEpoch, Fenced>);
    /// The objects are forgotten.
    14 ObjectsForgotten(forgotten: Result<(), Fenced>);
    /// The epoch of the lease.
    15 LeaseGranted(lease: Result<LeaseEpoch, LeaseRefusal>);
    /// The log start of each partition, in order.
    16 PartitionsTrimmed(log_starts: Vec<Result<Offset, TrimRefusal>>);
    /// The outcome of the merged object.
    17 MergeCommitted(outcome: Result<MergeOutcome, Fenced>);
    /// Whether the topic exists.
    18 TopicConfigsChanged(exists: bool);
    /// The topic or entity has other values than expected. Nothing was changed.
    19 ConfigsDiffer;
    /// The partitions have the new replicas.
    20 ReplicasAssigned(assignment: Result<(), AssignRefusal>);
    /// Whether each change changed anything, in order.
    21 SecurityChanged(results: Vec<Result<bool, SecurityRefusal>>);
    /// The producer of the transactional id after the command.
    22 TransactionChanged(producer: Result<ProducerIdAndEpoch, TransactionRefusal>);
    /// The partitions that do not exist.
    23 PendingOffsetsStored(partitions: Result<Vec<PartitionId>, TransactionRefusal>);
    /// The outputs are decided.
    24 MergeFinished(finished: Result<(), Fenced>);
    /// One result per operation. A command that has overtaken its predecessor, or whose reply is forgotten, counts as
    /// fenced.
    25 DeliveriesChanged(results: Result<Vec<ShareResult>, Fenced>);
    /// To a command in the envelope of a fenced broker. Nothing was changed.
    26 AuthorFenced;
    /// The sequences are skipped where a new producer has stored nothing.
    27 SequencesSkipped(skipped: Result<(), Fenced>);
    /// The number of the job.
    28 JobChanged(job: Result<JobId, JobRefusal>);
    /// The report is stored, or a newer checkpoint is.
    29 JobReported(stored: Result<(), Fenced>);
    /// The documents have the new values.
    30 DocumentsChanged(changed: Result<(), DocumentRefusal>);
    /// Whether this command has appended to all its partitions.
    31 CopiesAppended(is_whole: Result<bool, Fenced>);
    /// The change is in force.
    32 MirrorChanged(changed: Result<(), MirrorRefusal>);
    /// The transactional id has the change.
    33 OwnedChanged(changed: Result<OwnedReceipt, OwnedRefusal>);
}

/// The replies that rows name.
pub mod replies {
    pub use super::reply_variants::*;

    /// One of several, which the command names.
    pub enum Any {}
}

impl ReplyKind<CommandReply> for replies::Any {
    type Value = CommandReply;

    fn reply(value: CommandReply) -> CommandReply {
        value
    }

    fn value(reply: CommandReply) -> Result<CommandReply, CommandReply> {
        Ok(reply)
    }
}

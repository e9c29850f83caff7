//! Commands of the state machine, and its replies.
//!
//! Only commands change replicated state. A command carries its author with the author's epoch
//! (I-FENCE), its content, and the time that the leader stamped on it. The state machine reads no
//! clock and draws no random number: the proposer puts such values into the command (I-PURE).

mod consumers;
mod entities;
mod groups;
mod jobs;
mod merge;
mod partitions;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::{
    Attempt, BatchProducer, BrokerAuthor, BrokerEpoch, BrokerId, BrokerProfile, BytePosition,
    GroupEpoch, LeaseEpoch, ObjectSeq, Offset, PartitionId, ProcessNonce, ProducerId, TimestampMs,
    TopicId, TopicName,
};
use thiserror::Error;

use crate::command_kind::CommandKind;
use crate::feature_level::FeatureLevel;
pub use consumers::{ConsumerAssignment, ConsumerSubscription};
pub use entities::{ChangeEntityConfigs, ConfigEntity, EntityConfigs, EntityKind, entity_version};
pub use groups::{
    CommitOffsets, CommittedOffset, DeleteGroup, DeleteOffsets, GroupFence, GroupKind, GroupMember,
    GroupMetadata, PutGroup, TakeGroup,
};
pub use jobs::{AcquireLease, ForgetObjects, LeaseRefusal, ReleaseLease};
pub use merge::{CommitMerge, MergeOutcome, MergedExtent};
pub use partitions::{ChangeTopicConfigs, PartitionTrim, TrimRefusal};

/// A command, as one entry of the Raft log holds it.
#[derive(Clone, Debug, PartialEq)]
pub struct Command {
    /// The leader's replicated clock at the proposal. The state machine ignores a time below its
    /// own.
    pub time: TimestampMs,
    /// The change.
    pub body: CommandBody,
}

/// The change that a command makes.
#[derive(Clone, Debug, PartialEq)]
pub enum CommandBody {
    /// Assigns a broker epoch, and fences the older epochs of the same broker id.
    RegisterBroker(RegisterBroker),
    /// Fences a broker epoch whose session ended or whose broker left: its later commands are
    /// refused.
    FenceBroker(BrokerAuthor),
    /// Removes a broker from the metadata view of clients. It still commits its buffered batches.
    DrainBroker(BrokerAuthor),
    /// Adds the batches of objects to their partitions.
    CommitObjects(CommitObjects),
    /// Decides that an object is never committed.
    AbandonObject(AbandonObject),
    /// Creates a topic.
    CreateTopic(CreateTopic),
    /// Deletes a topic with its data, immediately and for ever.
    DeleteTopic(TopicId),
    /// Adds partitions to a topic.
    CreatePartitions(CreatePartitions),
    /// Assigns a block of producer ids to a broker.
    AllocateProducerIds(AllocateProducerIds),
    /// Stores offsets of a consumer group.
    CommitOffsets(CommitOffsets),
    /// Replaces a group's durable metadata.
    PutGroup(PutGroup),
    /// Advances replicated time and expires producers without a batch for a day. Their number is
    /// bounded, as with [`CommandBody::ExpireProducers`].
    Tick,
    /// Forgets condemned objects, which were deleted from the bucket.
    ForgetObjects(ForgetObjects),
    /// Continues from an older copy of the state; the operator gives up everything after the copy.
    /// Broker epochs and producer ids of the lost time are never confused with new ones.
    AcceptLoss,
    /// Forgets groups without members and without a commit since `until` or longer, with their
    /// offsets. Their number is bounded; the longest idle go first.
    ExpireGroups {
        /// In replicated time.
        until: TimestampMs,
    },
    /// Expires producers that were last used at `until` or earlier: earlier than a tick does, when
    /// there are too many. Their number is bounded; the partition with the oldest one comes first.
    ExpireProducers {
        /// In replicated time.
        until: TimestampMs,
    },
    /// Corrects the time that records are stamped with, after the clock was wrong.
    StepTime(StepTime),
    /// Raises the cluster's feature level; see [`crate::feature_level`]. The reply is
    /// [`CommandReply::FeatureLevel`].
    RaiseFeatureLevel {
        /// The level; refused when it is lower than the present one.
        to: FeatureLevel,
    },
    /// Assigns a group epoch to a coordinator that loads a group, and fences the earlier ones.
    TakeGroup(TakeGroup),
    /// Returns a draining broker to the metadata view of clients.
    UndrainBroker(BrokerAuthor),
    /// Fences a broker epoch whose session ended, unless the command comes too late.
    EndSession(EndSession),
    /// Grants the lease of a background job, if no other process holds it.
    AcquireLease(AcquireLease),
    /// Ends a lease before its holder's broker epoch ends. A lease that is over is left alone.
    ReleaseLease(ReleaseLease),
    /// Moves the log starts of partitions forward: the records before them are gone. The reply is
    /// [`CommandReply::PartitionsTrimmed`].
    TrimPartitions(Vec<PartitionTrim>),
    /// Replaces extents by those of a merged object, which hold the same records.
    CommitMerge(CommitMerge),
    /// Sets and removes configs of a topic.
    ChangeTopicConfigs(ChangeTopicConfigs),
    /// Deletes offsets of a consumer group.
    DeleteOffsets(DeleteOffsets),
    /// Deletes a consumer group without members: its offsets and its metadata.
    DeleteGroup(DeleteGroup),
    /// Sets and removes configs of brokers or clients.
    ChangeEntityConfigs(ChangeEntityConfigs),
    /// Begins the delay of condemned objects: every command of an earlier time than `before` was
    /// applied, and archived if the cluster has an archive, when this one was proposed. The next
    /// leader counts the delay from here, too.
    ConfirmCondemned {
        /// In replicated time.
        before: TimestampMs,
    },
}

impl CommandBody {
    /// Its kind.
    pub fn kind(&self) -> CommandKind {
        match self {
            Self::RegisterBroker(_) => CommandKind::RegisterBroker,
            Self::FenceBroker(_) => CommandKind::FenceBroker,
            Self::DrainBroker(_) => CommandKind::DrainBroker,
            Self::CommitObjects(_) => CommandKind::CommitObjects,
            Self::AbandonObject(_) => CommandKind::AbandonObject,
            Self::CreateTopic(_) => CommandKind::CreateTopic,
            Self::DeleteTopic(_) => CommandKind::DeleteTopic,
            Self::CreatePartitions(_) => CommandKind::CreatePartitions,
            Self::AllocateProducerIds(_) => CommandKind::AllocateProducerIds,
            Self::CommitOffsets(_) => CommandKind::CommitOffsets,
            Self::PutGroup(_) => CommandKind::PutGroup,
            Self::Tick => CommandKind::Tick,
            Self::ForgetObjects(_) => CommandKind::ForgetObjects,
            Self::AcceptLoss => CommandKind::AcceptLoss,
            Self::ExpireGroups { .. } => CommandKind::ExpireGroups,
            Self::ExpireProducers { .. } => CommandKind::ExpireProducers,
            Self::StepTime(_) => CommandKind::StepTime,
            Self::RaiseFeatureLevel { .. } => CommandKind::RaiseFeatureLevel,
            Self::TakeGroup(_) => CommandKind::TakeGroup,
            Self::UndrainBroker(_) => CommandKind::UndrainBroker,
            Self::EndSession(_) => CommandKind::EndSession,
            Self::AcquireLease(_) => CommandKind::AcquireLease,
            Self::ReleaseLease(_) => CommandKind::ReleaseLease,
            Self::TrimPartitions(_) => CommandKind::TrimPartitions,
            Self::CommitMerge(_) => CommandKind::CommitMerge,
            Self::ChangeTopicConfigs(_) => CommandKind::ChangeTopicConfigs,
            Self::DeleteOffsets(_) => CommandKind::DeleteOffsets,
            Self::DeleteGroup(_) => CommandKind::DeleteGroup,
            Self::ChangeEntityConfigs(_) => CommandKind::ChangeEntityConfigs,
            Self::ConfirmCondemned { .. } => CommandKind::ConfirmCondemned,
        }
    }
}

/// See [`CommandBody::RegisterBroker`]. The reply is [`CommandReply::Registered`].
#[derive(Clone, Debug, PartialEq)]
pub struct RegisterBroker {
    /// The broker's id.
    pub broker: BrokerId,
    /// A random number of the broker's process. A repeated registration with the newest nonce of
    /// the id gets the same epoch, because the first reply was lost.
    pub nonce: ProcessNonce,
    /// Its zone, addresses and software.
    pub profile: Arc<BrokerProfile>,
}

/// See [`CommandBody::EndSession`].
///
/// It says until when the decision of its leader stands, in case that another one has renewed the session
/// since. That cannot happen: an entry of an earlier leader is applied before its successor renews any session, or
/// never. Leaders therefore propose [`CommandBody::FenceBroker`], and no version of Ottla proposes this command.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct EndSession {
    /// The broker whose session ended.
    pub author: BrokerAuthor,
    /// The replicated time after which the command has no effect.
    pub until: TimestampMs,
}

/// See [`CommandBody::CommitObjects`]. The reply is [`CommandReply::ObjectOutcomes`] with one
/// outcome per object.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitObjects {
    /// The writer.
    pub author: BrokerAuthor,
    /// The writer knows the outcomes of all lower sequences, so that the state can forget them.
    pub frontier: ObjectSeq,
    /// The objects, in ascending sequence.
    pub objects: Vec<CommitObject>,
}

/// One uploaded and verified object.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitObject {
    /// Its place in the writer's seal order.
    pub seq: ObjectSeq,
    /// The verified upload, which is part of the object's key.
    pub attempt: Attempt,
    /// Its length in bytes, header and footer included.
    pub size: u64,
    /// Its batches in ascending byte position. A batch whose predecessor failed is left out, and is
    /// dead bytes in the object.
    pub batches: Vec<CommitBatch>,
}

/// One record batch inside an object.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitBatch {
    /// Its partition. The topic id was resolved when the batch entered the buffer.
    pub partition: PartitionId,
    /// Its first byte in the object.
    pub position: BytePosition,
    /// Its length in bytes.
    pub length: u32,
    /// Its number of records less one, as in its header; never negative.
    pub last_offset_delta: i32,
    /// The largest timestamp of its records. Its header may claim another one.
    pub max_timestamp: TimestampMs,
    /// Its producer, when it is idempotent.
    pub producer: Option<BatchProducer>,
}

/// See [`CommandBody::AbandonObject`]. The reply is [`CommandReply::ObjectOutcomes`] with one
/// outcome: [`ObjectOutcome::Abandoned`], or that of an earlier commit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct AbandonObject {
    /// The writer.
    pub author: BrokerAuthor,
    /// As in [`CommitObjects`].
    pub frontier: ObjectSeq,
    /// The object.
    pub seq: ObjectSeq,
}

/// The outcome of an object. The state machine keeps it until the writer's frontier passes the
/// object, and replies with it to every later commit or abandon.
#[derive(Clone, Debug, PartialEq)]
pub enum ObjectOutcome {
    /// Committed; one outcome per batch of the commit, in its order.
    Committed(Arc<[BatchOutcome]>),
    /// Never committed.
    Abandoned,
    /// Not decided: a lower sequence is undecided. The writer repeats the command after that one.
    NotYet {
        /// The lowest undecided sequence.
        next: ObjectSeq,
    },
    /// Not decided: the author's epoch is fenced, and none of its undecided objects is ever
    /// committed.
    Fenced,
    /// Decided earlier, and forgotten: the writer's frontier says that it knows the outcome.
    BelowFrontier,
}

/// The outcome of one batch of a committed object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchOutcome {
    /// Stored.
    Appended {
        /// Offset of its first record.
        base_offset: Offset,
        /// The time of all its records, when the topic has log-append time.
        append_time: Option<TimestampMs>,
        /// The partition's log start at the commit.
        log_start: Offset,
    },
    /// Not stored again: an earlier send of the same batch was stored.
    Duplicate {
        /// Offset of the stored batch's first record.
        base_offset: Offset,
        /// As in `Appended`.
        append_time: Option<TimestampMs>,
        /// As in `Appended`.
        log_start: Offset,
    },
    /// Not stored.
    Refused(BatchRefusal),
}

/// Why a batch was not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BatchRefusal {
    /// The topic was deleted, or never had this partition.
    UnknownPartition,
    /// The sequence does not follow the producer's last one.
    OutOfOrderSequence,
    /// The producer's epoch is older than the newest one seen.
    StaleProducerEpoch,
    /// It was stored before, and nobody remembers where. Kafka's clients take this for a success.
    DuplicateSequence,
}

/// See [`CommandBody::CreateTopic`]. The reply is [`CommandReply::TopicCreated`].
#[derive(Clone, Debug, PartialEq)]
pub struct CreateTopic {
    /// A random number of the proposer. A repeated command with the same id gets the first reply.
    pub id: TopicId,
    /// Its name. Refused when an existing topic has the same or a colliding one.
    pub name: TopicName,
    /// The number of partitions, 1 or more.
    pub partitions: i32,
    /// The replication factor that clients see. The object store replicates, whatever it is.
    pub replication_factor: i16,
    /// Configs by name, already validated.
    pub configs: BTreeMap<String, String>,
}

/// See [`CommandBody::CreatePartitions`]. The reply is [`CommandReply::PartitionsCreated`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CreatePartitions {
    /// The topic.
    pub topic: TopicId,
    /// The new total. The present one changes nothing; a lower one is refused.
    pub total: i32,
}

/// See [`CommandBody::AllocateProducerIds`]. The reply is [`CommandReply::ProducerIds`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct AllocateProducerIds {
    /// The broker that uses the block.
    pub author: BrokerAuthor,
    /// The number of ids, 1 or more.
    pub count: u32,
}

/// See [`CommandBody::StepTime`]. The reply is [`CommandReply::TimeStepped`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct StepTime {
    /// The wall-clock time at the command's replicated time.
    pub wall: TimestampMs,
    /// The operator accepts the step. Otherwise it is refused once there is a topic, an
    /// object or a group.
    pub is_accepted: bool,
}

/// The state machine's reply to a command.
#[derive(Clone, Debug, PartialEq)]
pub enum CommandReply {
    /// To [`CommandBody::RegisterBroker`].
    Registered(std::result::Result<BrokerEpoch, RegisterRefusal>),
    /// To [`CommandBody::CommitObjects`] and [`CommandBody::AbandonObject`].
    ObjectOutcomes(Vec<ObjectOutcome>),
    /// To [`CommandBody::CreateTopic`].
    TopicCreated(std::result::Result<(), CreateTopicRefusal>),
    /// To [`CommandBody::DeleteTopic`]: whether it existed.
    TopicDeleted(bool),
    /// To [`CommandBody::CreatePartitions`].
    PartitionsCreated(std::result::Result<(), CreatePartitionsRefusal>),
    /// To [`CommandBody::AllocateProducerIds`]: the first of the block.
    ProducerIds(std::result::Result<ProducerId, Fenced>),
    /// To [`CommandBody::CommitOffsets`]: the partitions that do not exist.
    OffsetsCommitted(std::result::Result<Vec<PartitionId>, Fenced>),
    /// To [`CommandBody::PutGroup`], [`CommandBody::DeleteOffsets`] and [`CommandBody::DeleteGroup`].
    GroupStored(std::result::Result<(), Fenced>),
    /// To [`CommandBody::TakeGroup`].
    GroupTaken(std::result::Result<GroupEpoch, Fenced>),
    /// To [`CommandBody::StepTime`]: whether the step was taken.
    TimeStepped(bool),
    /// To [`CommandBody::RaiseFeatureLevel`].
    FeatureLevel(std::result::Result<(), LevelRefusal>),
    /// To [`CommandBody::ForgetObjects`].
    ObjectsForgotten(std::result::Result<(), Fenced>),
    /// To [`CommandBody::AcquireLease`].
    LeaseGranted(std::result::Result<LeaseEpoch, LeaseRefusal>),
    /// To [`CommandBody::TrimPartitions`]: the log start of each partition, in order.
    PartitionsTrimmed(Vec<std::result::Result<Offset, TrimRefusal>>),
    /// To [`CommandBody::CommitMerge`].
    MergeCommitted(std::result::Result<MergeOutcome, Fenced>),
    /// To [`CommandBody::ChangeTopicConfigs`]: whether the topic exists.
    TopicConfigsChanged(bool),
    /// To [`CommandBody::ChangeTopicConfigs`]: the topic has other values than expected. Nothing was
    /// changed.
    TopicConfigsDiffer,
    /// To commands that cannot fail.
    Done,
    /// To a command with a text above its limit. Nothing was changed.
    TextTooLong(TextTooLong),
}

/// A text above its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{what} has {bytes} bytes; at most {max} are kept")]
pub struct TextTooLong {
    /// The text, by name.
    pub what: &'static str,
    /// Its length in bytes.
    pub bytes: usize,
    /// Its limit in bytes.
    pub max: usize,
}

/// The author's broker epoch is fenced, or the group epoch of a write to a group, or the lease of a
/// job is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fenced;

/// Why the feature level was not set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LevelRefusal {
    /// The new level is lower, and the log and the state may need the present one.
    Lower {
        /// The present level.
        current: FeatureLevel,
    },
    /// A registered process runs a version that does not know the level.
    Unknown {
        /// The process, by its node id.
        broker: BrokerId,
        /// The newest level that it knows.
        knows: FeatureLevel,
    },
}

/// Why a registration was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterRefusal {
    /// A newer process of the same broker id has fenced this one.
    ReplacedByNewer,
    /// The process runs a version that does not know the cluster's feature level.
    UnknownFeatureLevel {
        /// The cluster's level.
        level: FeatureLevel,
    },
}

/// Why a topic was not created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CreateTopicRefusal {
    /// An existing topic has the name.
    Exists(TopicId),
    /// An existing topic's name differs only by `.` and `_`.
    Collides(TopicName),
    /// The cluster's number of partitions is at its limit.
    TooManyPartitions,
}

/// Why partitions were not added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreatePartitionsRefusal {
    /// No such topic.
    UnknownTopic,
    /// The topic already has more.
    Fewer {
        /// The present number.
        current: i32,
    },
    /// The cluster's number of partitions is at its limit.
    TooManyPartitions,
}

//! Requests to a group, as the coordinator receives them from the API handlers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_format::command::OffsetsTransaction;
use ottla_format::command::{CommittedOffset, GroupKind};
use ottla_model::{ClientKey, ClientName, PartitionId, TimestampMs};

use super::consumer::Assignor;
use super::streams::{StreamsHeartbeat, StreamsLeave};
use super::topic_catalog::TopicViewer;
use super::{GroupError, GroupResponse, JoinGroupError};

/// Identifies one request of a group until its response. A group's task uses each id once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(pub u64);

/// A request to a group.
#[derive(Clone, Debug)]
pub enum GroupRequest {
    /// A member joins the next generation.
    JoinGroup(JoinGroup),
    /// A member asks for its assignment.
    SyncGroup(SyncGroup),
    /// A member is alive.
    Heartbeat(Heartbeat),
    /// Members leave.
    LeaveGroup(LeaveGroup),
    /// A member of a consumer group joins or is alive.
    ConsumerHeartbeat(ConsumerHeartbeat),
    /// A member of a consumer group leaves.
    ConsumerLeave(ConsumerLeave),
    /// A member of a consumer group reads offsets.
    CheckConsumer(ConsumerEpoch),
    /// A client stores offsets.
    OffsetCommit(OffsetCommit),
    /// An operator looks at the group.
    Describe,
    /// An operator looks at the group, which is a consumer group.
    DescribeConsumers,
    /// An operator deletes offsets, or the group.
    Delete(GroupDeletion),
    /// A heartbeat, leave or description of the consumer protocol, for a share group.
    Share(Box<GroupRequest>),
    /// A member of a Streams group joins or is alive.
    StreamsHeartbeat(Box<StreamsHeartbeat>),
    /// A member of a Streams group leaves. The response is that to [`GroupRequest::ConsumerLeave`].
    StreamsLeave(StreamsLeave),
    /// An operator looks at the group, which is a Streams group.
    DescribeStreams,
}

/// A member joins the next generation.
#[derive(Clone, Debug)]
pub struct JoinGroup {
    /// The member's id; empty if it has none yet.
    pub member_id: Arc<str>,
    /// The member's name across restarts, for static membership.
    pub instance_id: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's notation.
    pub client_host: Arc<str>,
    /// The client address that is charged for the memory.
    pub client: ClientKey,
    /// The session timeout in milliseconds, as received.
    pub session_timeout_ms: i32,
    /// The time that a rebalance waits for the member, in milliseconds; negative: the session
    /// timeout.
    pub rebalance_timeout_ms: i32,
    /// `consumer`, `connect`, …; opaque.
    pub protocol_type: Arc<str>,
    /// The supported protocols, the preferred one first, each with opaque metadata.
    pub protocols: Vec<(Arc<str>, Bytes)>,
    /// A new member receives its id first and joins again with it (KIP-394, version 4).
    pub requires_known_member_id: bool,
    /// The client understands that a leader can skip the assignment (KIP-814, version 9).
    pub supports_skipping_assignment: bool,
    /// The client's reason to join (KIP-800); for the log.
    pub reason: Option<Arc<str>>,
    /// The id that a member without one receives. The coordinator draws it, not the state machine.
    pub new_member_id: Arc<str>,
    /// The member's right to see topics; `None` without an authorizer. The service sets it.
    pub viewer: Option<TopicViewer>,
}

/// A member asks for its assignment. The leader's request has those of all members.
#[derive(Clone, Debug)]
pub struct SyncGroup {
    /// The member's id.
    pub member_id: Arc<str>,
    /// The member's instance id.
    pub instance_id: Option<Arc<str>>,
    /// The generation that the member joined.
    pub generation: i32,
    /// The protocol type that the member expects, from version 5 on.
    pub protocol_type: Option<Arc<str>>,
    /// The protocol that the member expects, from version 5 on.
    pub protocol: Option<Arc<str>>,
    /// The leader's assignment by member id.
    pub assignments: BTreeMap<Arc<str>, Bytes>,
    /// The client address that is charged for the memory.
    pub client: ClientKey,
}

/// A member is alive.
#[derive(Clone, Debug)]
pub struct Heartbeat {
    /// The member's id.
    pub member_id: Arc<str>,
    /// The member's instance id.
    pub instance_id: Option<Arc<str>>,
    /// The member's generation.
    pub generation: i32,
}

/// Members leave, or an operator removes them.
#[derive(Clone, Debug)]
pub struct LeaveGroup {
    /// The members. Each has a result of its own.
    pub members: Vec<LeavingMember>,
    /// The client address that is charged for the memory.
    pub client: ClientKey,
}

/// A member of a [`LeaveGroup`].
#[derive(Clone, Debug)]
pub struct LeavingMember {
    /// The member's id; empty when an operator removes a static member by its instance id.
    pub member_id: Arc<str>,
    /// The member's instance id.
    pub instance_id: Option<Arc<str>>,
    /// The client's reason to leave (KIP-800); for the log.
    pub reason: Option<Arc<str>>,
}

/// A member of a consumer group joins, is alive, or says which partitions it has. Fields that have not
/// changed since its last successful request may be absent.
#[derive(Clone, Debug)]
pub struct ConsumerHeartbeat {
    /// The member with its epoch; 0 to join.
    pub member: ConsumerEpoch,
    /// The member's name across restarts, for static membership.
    pub instance_id: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's notation.
    pub client_host: Arc<str>,
    /// The client address that is charged for the memory.
    pub client: ClientKey,
    /// The client's rack.
    pub rack: Option<Arc<str>>,
    /// The time that the member may take to give up partitions, in milliseconds.
    pub rebalance_timeout_ms: Option<i32>,
    /// The names of topics.
    pub topics: Option<BTreeSet<Arc<str>>>,
    /// A regular expression for names of topics; empty to end such a subscription.
    pub regex: Option<Arc<str>>,
    /// The assignor that the member prefers.
    pub assignor: Option<Assignor>,
    /// The partitions that the member has.
    pub owned: Option<BTreeSet<PartitionId>>,
    /// Set for a member that speaks the classic protocol. Its JoinGroup counts as a heartbeat that joins.
    pub classic: Option<ClassicMembership>,
    /// The member's right to see topics; `None` without an authorizer. The service sets it.
    pub viewer: Option<TopicViewer>,
}

/// The part of a consumer group's member that only members of the classic protocol have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicMembership {
    /// The session timeout that the member chose.
    pub session_timeout: Duration,
    /// The supported protocols, the preferred one first, each with its metadata. There is at least one.
    pub protocols: Vec<(Arc<str>, Bytes)>,
}

/// A member of a consumer group, as it knows itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerEpoch {
    /// Its id.
    pub member_id: Arc<str>,
    /// Its epoch.
    pub epoch: i32,
}

/// A member of a consumer group leaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerLeave {
    /// Its id.
    pub member_id: Arc<str>,
    /// Its instance id.
    pub instance_id: Option<Arc<str>>,
    /// A static member that is about to return: its partitions wait for it.
    pub returns: bool,
}

/// A client stores offsets for a group.
#[derive(Clone, Debug)]
pub struct OffsetCommit {
    /// The member's id; empty for a client without membership.
    pub member_id: Arc<str>,
    /// The member's instance id.
    pub instance_id: Option<Arc<str>>,
    /// The member's generation; negative for a client without membership.
    pub generation: i32,
    /// The client understands GROUP_ID_NOT_FOUND (version 9).
    pub supports_group_id_not_found: bool,
    /// The offsets.
    pub offsets: BTreeMap<PartitionId, CommittedOffset>,
    /// The transaction with which they take effect; `None`: at once.
    pub transaction: Option<Box<OffsetsTransaction>>,
    /// Memory that the handler keeps for the response until the offsets are stored.
    pub response_bytes: usize,
    /// The client address that is charged for the memory.
    pub client: ClientKey,
}

impl OffsetCommit {
    /// Whether it is of a transaction whose producer does not know its consumer's membership (before KIP-447).
    pub(super) fn is_of_anonymous_transaction(&self) -> bool {
        self.transaction.is_some()
            && self.generation < 0
            && self.member_id.is_empty()
            && self.instance_id.is_none()
    }
}

/// Offsets of a group are deleted, or the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupDeletion {
    /// The offsets of these partitions. Those of topics that members consume stay.
    Offsets(BTreeMap<ClientName, Vec<PartitionId>>),
    /// Offsets that nobody has renewed for long. Offsets of topics that members
    /// consume stay, and all of a group whose last member has left: these expire together.
    OldOffsets {
        /// Their partitions.
        topics: BTreeMap<ClientName, Vec<PartitionId>>,
        /// Offsets that were committed later stay.
        committed_until: TimestampMs,
    },
    /// The group with everything. It must have no members.
    Group,
}

impl GroupRequest {
    /// The request for a group of this kind.
    pub(super) fn of_kind(self, kind: GroupKind) -> Self {
        if kind == GroupKind::Share { Self::Share(Box::new(self)) } else { self }
    }

    /// The response of a group of another kind, or of none, with Kafka's errors.
    ///
    /// Unlike in Kafka, a running member is unknown: a restore or a deletion has removed its group, and its client would
    /// stop at `GroupNotFound`. It joins again, and only that can be refused for good.
    pub(super) fn wrong_kind(self) -> GroupResponse {
        use GroupError::{GroupNotFound, InconsistentProtocol, UnknownMember};
        match self {
            Self::JoinGroup(JoinGroup { member_id, .. }) => {
                GroupResponse::JoinGroup(Err(JoinGroupError {
                    error: InconsistentProtocol,
                    member_id,
                }))
            }
            Self::SyncGroup(_) => GroupResponse::SyncGroup(Err(UnknownMember)),
            Self::Heartbeat(_) => GroupResponse::Heartbeat(Err(UnknownMember)),
            Self::LeaveGroup(_) => GroupResponse::LeaveGroup(Err(UnknownMember)),
            Self::ConsumerHeartbeat(heartbeat) if heartbeat.member.epoch > 0 => {
                GroupResponse::ConsumerHeartbeat(Err(UnknownMember))
            }
            Self::ConsumerHeartbeat(_) => GroupResponse::ConsumerHeartbeat(Err(GroupNotFound)),
            Self::ConsumerLeave(_) => GroupResponse::ConsumerLeave(Err(GroupNotFound)),
            Self::CheckConsumer(_) => GroupResponse::CheckConsumer(Err(GroupNotFound)),
            Self::OffsetCommit(_) => GroupResponse::OffsetCommit(Err(GroupNotFound)),
            Self::Describe => GroupResponse::Describe(Err(GroupNotFound)),
            Self::DescribeConsumers => GroupResponse::DescribeConsumers(Err(GroupNotFound)),
            Self::Delete(_) => GroupResponse::Delete(Err(GroupNotFound)),
            Self::Share(request) => request.wrong_kind(),
            Self::StreamsHeartbeat(heartbeat) if heartbeat.joins() => {
                GroupResponse::StreamsHeartbeat(Err(GroupNotFound))
            }
            Self::StreamsHeartbeat(_) => GroupResponse::StreamsHeartbeat(Err(UnknownMember)),
            Self::StreamsLeave(_) => GroupResponse::ConsumerLeave(Err(UnknownMember)),
            Self::DescribeStreams => GroupResponse::DescribeStreams(Err(GroupNotFound)),
        }
    }

    /// Whether the request creates a group that does not exist. Only the join of a new member and
    /// the commit of a client without membership do.
    pub(super) fn creates_group(&self) -> bool {
        match self {
            Self::Share(request) => request.creates_group(),
            Self::JoinGroup(join) => join.member_id.is_empty(),
            Self::ConsumerHeartbeat(heartbeat) => heartbeat.member.epoch == 0,
            Self::StreamsHeartbeat(heartbeat) => heartbeat.joins(),
            Self::OffsetCommit(commit) => commit.generation < 0,
            Self::SyncGroup(_)
            | Self::Heartbeat(_)
            | Self::LeaveGroup(_)
            | Self::ConsumerLeave(_)
            | Self::CheckConsumer(_)
            | Self::Describe
            | Self::DescribeConsumers
            | Self::StreamsLeave(_)
            | Self::DescribeStreams
            | Self::Delete(_) => false,
        }
    }

    /// Whether the request may write to a group without members, which is loaded for it.
    pub(super) fn changes_empty_group(&self) -> bool {
        self.creates_group() || matches!(self, Self::Delete(_))
    }

    /// The client address that is charged for the memory. The others need little, or hold the memory
    /// of their frame.
    pub(super) fn client(&self) -> Option<ClientKey> {
        match self {
            Self::Share(request) => request.client(),
            Self::JoinGroup(join) => Some(join.client),
            Self::SyncGroup(sync) => Some(sync.client),
            Self::LeaveGroup(leave) => Some(leave.client),
            Self::ConsumerHeartbeat(heartbeat) => Some(heartbeat.client),
            Self::StreamsHeartbeat(heartbeat) => Some(heartbeat.client),
            Self::OffsetCommit(commit) => Some(commit.client),
            Self::Heartbeat(_)
            | Self::ConsumerLeave(_)
            | Self::CheckConsumer(_)
            | Self::Describe
            | Self::DescribeConsumers
            | Self::StreamsLeave(_)
            | Self::DescribeStreams
            | Self::Delete(_) => None,
        }
    }
}

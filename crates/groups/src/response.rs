//! Responses of a group to its requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_format::command::{ConsumerAssignment, ConsumerSubscription, GroupKind, GroupMetadata};
use ottla_model::{ClientName, GroupId, PartitionId};

use super::classic::ClassicGroupState;
use super::consumer::{Assignor, ConsumerGroupState};
use super::error::GroupError;
use super::streams::{StreamsGroupDescription, StreamsGroupState, StreamsProgress};

/// The response to the [`super::GroupRequest`] of the same name.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupResponse {
    /// The generation that the member joined.
    JoinGroup(Result<JoinedGroup, JoinGroupError>),
    /// The member's assignment.
    SyncGroup(Result<MemberAssignment, GroupError>),
    /// Whether the member may continue.
    Heartbeat(Result<(), GroupError>),
    /// The result of each member.
    LeaveGroup(Result<LeaveResults, GroupError>),
    /// The member's epoch and its new assignment.
    ConsumerHeartbeat(Result<ConsumerProgress, GroupError>),
    /// The member has left.
    ConsumerLeave(Result<(), GroupError>),
    /// Whether the member may read offsets.
    CheckConsumer(Result<(), GroupError>),
    /// The partitions that do not exist; the offsets of all others are stored.
    OffsetCommit(Result<Vec<PartitionId>, GroupError>),
    /// The group's state and members.
    Describe(Result<GroupDescription, GroupError>),
    /// The state and the members of a consumer group.
    DescribeConsumers(Result<ConsumerGroupDescription, GroupError>),
    /// The topics whose offsets stay, because members consume them.
    Delete(Result<Vec<ClientName>, GroupError>),
    /// The member's epoch, its new tasks and its statuses.
    StreamsHeartbeat(Result<StreamsProgress, GroupError>),
    /// The state, the topology and the members of a Streams group.
    DescribeStreams(Result<StreamsGroupDescription, GroupError>),
}

/// A group as an operator sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupDescription {
    /// Its state.
    pub state: ClassicGroupState,
    /// Its members, with the assignments that they have.
    pub metadata: GroupMetadata,
}

/// The progress of a consumer group's member.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerProgress {
    /// Its epoch.
    pub epoch: i32,
    /// All partitions that it may have now; `None` when they have not changed.
    pub assigned: Option<BTreeSet<PartitionId>>,
}

/// A consumer group as an operator sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerGroupDescription {
    /// Its state.
    pub state: ConsumerGroupState,
    /// The number of its assignments.
    pub epoch: i32,
    /// The assignor of the present one.
    pub assignor: Assignor,
    /// Its members.
    pub members: Vec<DescribedConsumer>,
}

/// A member of a consumer group as an operator sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedConsumer {
    /// Its id.
    pub member_id: Arc<str>,
    /// Its instance id.
    pub instance_id: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// Whether it speaks the classic protocol.
    pub is_classic: bool,
    /// The topics that it wants.
    pub subscription: ConsumerSubscription,
    /// Its partitions.
    pub assignment: ConsumerAssignment,
    /// The partitions that it has at the end of the present rebalance.
    pub target: BTreeSet<PartitionId>,
}

/// The state of a group of any kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupPhase {
    /// Of a classic group.
    Classic(ClassicGroupState),
    /// Of a consumer group.
    Consumer(ConsumerGroupState),
    /// Of a share group, which never reconciles.
    Share(ConsumerGroupState),
    /// Of a Streams group.
    Streams(StreamsGroupState),
}

impl Default for GroupPhase {
    fn default() -> Self {
        Self::Classic(ClassicGroupState::default())
    }
}

impl GroupPhase {
    /// The state of a group that is stored and not loaded.
    pub(super) fn of_stored(kind: GroupKind, has_members: bool) -> Self {
        match (kind, has_members) {
            (GroupKind::Classic, true) => Self::Classic(ClassicGroupState::Stable),
            (GroupKind::Classic, false) => Self::Classic(ClassicGroupState::Empty),
            (GroupKind::Consumer, true) => Self::Consumer(ConsumerGroupState::Stable),
            (GroupKind::Consumer, false) => Self::Consumer(ConsumerGroupState::Empty),
            (GroupKind::Share, true) => Self::Share(ConsumerGroupState::Stable),
            (GroupKind::Share, false) => Self::Share(ConsumerGroupState::Empty),
            (GroupKind::Streams, true) => Self::Streams(StreamsGroupState::Stable),
            (GroupKind::Streams, false) => Self::Streams(StreamsGroupState::Empty),
        }
    }

    /// The name of the state in Kafka's responses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Classic(state) => state.name(),
            Self::Consumer(state) | Self::Share(state) => state.name(),
            Self::Streams(state) => state.name(),
        }
    }

    /// The name of the group's type in Kafka's responses.
    pub fn type_name(self) -> &'static str {
        self.kind().name()
    }

    /// The group's type.
    pub fn kind(self) -> GroupKind {
        match self {
            Self::Classic(_) => GroupKind::Classic,
            Self::Consumer(_) => GroupKind::Consumer,
            Self::Share(_) => GroupKind::Share,
            Self::Streams(_) => GroupKind::Streams,
        }
    }

    /// Whether the group has no members.
    pub(super) fn is_empty(self) -> bool {
        matches!(
            self,
            Self::Classic(ClassicGroupState::Empty)
                | Self::Consumer(ConsumerGroupState::Empty)
                | Self::Share(ConsumerGroupState::Empty)
                | Self::Streams(StreamsGroupState::Empty)
        )
    }
}

/// A group in a list.
#[derive(Clone, Debug, PartialEq)]
pub struct ListedGroup<N = GroupId> {
    /// Its id.
    pub id: N,
    /// Its state.
    pub phase: GroupPhase,
    /// The type of its protocol; empty if it never had a member.
    pub protocol_type: Arc<str>,
}

/// One result per member of a LeaveGroup, in the order of the request.
pub type LeaveResults = Vec<Result<(), GroupError>>;

/// The generation that a member joined.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinedGroup {
    /// The member's id.
    pub member_id: Arc<str>,
    /// The generation.
    pub generation: i32,
    /// The group's protocol type.
    pub protocol_type: Option<Arc<str>>,
    /// The selected protocol.
    pub protocol: Option<Arc<str>>,
    /// The member id of the leader.
    pub leader: Option<Arc<str>>,
    /// The member leads, and must not compute an assignment: that of the generation is valid.
    pub skip_assignment: bool,
    /// All members, for the leader only.
    pub members: Vec<JoinedMember>,
}

/// A member in the response to the leader.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinedMember {
    /// The member's id.
    pub member_id: Arc<str>,
    /// The member's instance id.
    pub instance_id: Option<Arc<str>>,
    /// The member's metadata for the selected protocol; opaque.
    pub metadata: Bytes,
}

/// A refused JoinGroup.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinGroupError {
    /// The reason.
    pub error: GroupError,
    /// The member id in the response: the one of the request, the one to join with, or an empty one
    /// if the client has to forget its id.
    pub member_id: Arc<str>,
}

/// The assignment of one member.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberAssignment {
    /// The group's protocol type.
    pub protocol_type: Option<Arc<str>>,
    /// The selected protocol.
    pub protocol: Option<Arc<str>>,
    /// Opaque; empty if the leader assigned nothing to this member.
    pub assignment: Bytes,
}

//! The output of a group's state machine.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::command::{CommittedOffset, GroupKind, GroupMetadata, OffsetsTransaction};
use ottla_model::{ClientName, PartitionId, TimestampMs};

use super::error::GroupError;
use super::request::{GroupDeletion, OffsetCommit, RequestId};
use super::response::{GroupResponse, LeaveResults};

/// An action for the task that runs the group. Actions are performed in their order.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupAction {
    /// Send the response to a request.
    Respond(RequestId, GroupResponse),
    /// Store the group's metadata, then call `metadata_stored`.
    StoreMetadata(StoreReason, GroupMetadata),
    /// Store committed offsets. The outcome of the write is the response to the request.
    StoreOffsets(RequestId, BTreeMap<PartitionId, CommittedOffset>),
    /// The same for offsets that take effect with a transaction.
    StorePendingOffsets(RequestId, BTreeMap<PartitionId, CommittedOffset>, Box<OffsetsTransaction>),
    /// Delete offsets or the group, then call `deleted`.
    Delete(RequestId, StoredDeletion),
}

impl GroupAction {
    /// Stores the offsets of a commit that is accepted.
    pub(super) fn store(request: RequestId, commit: OffsetCommit) -> Self {
        match commit.transaction {
            Some(transaction) => Self::StorePendingOffsets(request, commit.offsets, transaction),
            None => Self::StoreOffsets(request, commit.offsets),
        }
    }
}

/// A deletion that the state machine has accepted.
#[derive(Clone, Debug, PartialEq)]
pub enum StoredDeletion {
    /// Of offsets.
    Offsets {
        /// Their partitions.
        partitions: Vec<PartitionId>,
        /// The topics of the request whose offsets stay.
        kept: Vec<ClientName>,
        /// Offsets that were committed later stay, too.
        committed_until: Option<TimestampMs>,
    },
    /// Of the group.
    Group,
}

impl GroupDeletion {
    /// The deletion to store: without the offsets of topics that members consume. The offsets of a group that `is_empty`
    /// expire together with it, not one by one.
    pub(super) fn without_used(
        self,
        is_empty: bool,
        is_consumed: impl Fn(&ClientName) -> bool,
    ) -> StoredDeletion {
        let (topics, committed_until) = match self {
            Self::Group => return StoredDeletion::Group,
            Self::Offsets(topics) => (topics, None),
            Self::OldOffsets { topics, committed_until } => (topics, Some(committed_until)),
        };
        let keeps_all = committed_until.is_some() && is_empty;
        let (kept, free): (Vec<_>, Vec<_>) =
            topics.into_iter().partition(|(topic, _)| keeps_all || is_consumed(topic));
        StoredDeletion::Offsets {
            partitions: free.into_iter().flat_map(|(_, partitions)| partitions).collect(),
            kept: kept.into_iter().map(|(topic, _)| topic).collect(),
            committed_until,
        }
    }
}

impl StoredDeletion {
    /// The response after the write.
    pub(super) fn response(self, result: Result<(), GroupError>) -> GroupResponse {
        let kept = match self {
            Self::Offsets { kept, .. } => kept,
            Self::Group => Vec::new(),
        };
        GroupResponse::Delete(result.map(|()| kept))
    }
}

/// The reason to store metadata. It decides what follows the write.
#[derive(Clone, Debug, PartialEq)]
pub enum StoreReason {
    /// The leader sent the assignment of a generation.
    Assignment {
        /// The generation.
        generation: i32,
    },
    /// The last member left or expired.
    EmptyGroup {
        /// The LeaveGroup of the last member, if one caused it: its response follows the write.
        leave: Option<(RequestId, LeaveResults)>,
    },
    /// A static member rejoined under a new member id, without a rebalance.
    StaticMemberReplaced(ReplacedStaticMember),
    /// A consumer group changed.
    ConsumerGroup,
    /// A share group changed.
    ShareGroup,
    /// A Streams group changed.
    StreamsGroup,
}

impl StoreReason {
    /// The protocol of the group whose metadata is stored.
    pub fn kind(&self) -> GroupKind {
        match self {
            Self::Assignment { .. } | Self::EmptyGroup { .. } | Self::StaticMemberReplaced(_) => {
                GroupKind::Classic
            }
            Self::ConsumerGroup => GroupKind::Consumer,
            Self::ShareGroup => GroupKind::Share,
            Self::StreamsGroup => GroupKind::Streams,
        }
    }
}

/// A static member that waits for its new member id to be stored.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplacedStaticMember {
    /// Its JoinGroup.
    pub request: RequestId,
    /// Its new member id.
    pub member_id: Arc<str>,
    /// The generation that it rejoined.
    pub generation: i32,
    /// See [`crate::JoinGroup::supports_skipping_assignment`].
    pub supports_skipping_assignment: bool,
    /// The leader before the replacement; it is in the response to older clients.
    pub previous_leader: Option<Arc<str>>,
}

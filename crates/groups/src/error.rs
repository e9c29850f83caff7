//! The errors of the group coordinator.

use ottla_format::command::{Fenced, TransactionRefusal};
use thiserror::Error;

/// The reason why the coordinator refuses a request. The Kafka front end has its codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Error)]
pub enum GroupError {
    /// No member has this id, or this instance id. The client joins anew.
    #[error("unknown member")]
    UnknownMember,
    /// The generation of the request is not the group's.
    #[error("illegal generation")]
    IllegalGeneration,
    /// The group rebalances. The member joins again.
    #[error("a rebalance is in progress")]
    RebalanceInProgress,
    /// All members support none of the protocols, or the group has another protocol type.
    #[error("inconsistent group protocol")]
    InconsistentProtocol,
    /// Another member has the instance id now (KIP-345).
    #[error("another member has taken over the instance id")]
    FencedInstance,
    /// The member's epoch is not the one that the coordinator knows. It gives up its partitions and
    /// joins again.
    #[error("the member epoch is fenced; the member must give up its partitions and rejoin")]
    FencedMemberEpoch,
    /// The member's epoch has moved. The client repeats the request under the new one.
    #[error("stale member epoch")]
    StaleMemberEpoch,
    /// Another member has the instance id, and has not left.
    #[error("the instance id is still in use by another member")]
    UnreleasedInstance,
    /// The regular expression of a subscription is malformed or too large, or one too many for the group.
    #[error("the regular expression is malformed or too large, or the group has too many of them")]
    InvalidRegex,
    /// The topology of a joining member is not that of the Streams group's running members.
    #[error(
        "the topology differs from that of the group's members; stop all of them before you change it"
    )]
    TopologyChanged,
    /// A member of a Streams group reports a task that the topology does not have.
    #[error("the member reports a task that the group's topology does not have")]
    UnknownTask,
    /// The client joins again with the member id of this response (KIP-394).
    #[error("a member id is required")]
    MemberIdRequired,
    /// The group has the largest allowed number of members, or of bytes.
    #[error("the group is full, or its namespace is at its limit groups or share.partitions")]
    GroupFull,
    /// The session timeout is outside the configured bounds.
    #[error("the session timeout is out of bounds")]
    InvalidSessionTimeout,
    /// The group id is too long, or empty in a request that needs one.
    #[error("the group id is empty or too long")]
    InvalidGroupId,
    /// The request breaks a rule without an error of its own.
    #[error("invalid request")]
    InvalidRequest,
    /// The group does not exist. Only for clients that know the code.
    #[error("no such group")]
    GroupNotFound,
    /// The group has members, and only an empty one can be deleted.
    #[error("the group has members")]
    NotEmpty,
    /// The cluster's feature level does not allow the write yet.
    #[error("the cluster's feature level does not allow this yet")]
    Unsupported,
    /// Another broker coordinates the group, or this one is fenced or stops. The client looks for
    /// the coordinator.
    #[error("not the coordinator of this group")]
    NotCoordinator,
    /// The group could not be stored in time (it may still have been), or no memory is free for it.
    #[error("the coordinator is not available")]
    NotAvailable,
    /// The group could not be read in time.
    #[error("the group is being loaded")]
    Loading,
    /// The group's metadata is larger than a command can be.
    #[error("the group's metadata is too large")]
    MetadataTooLarge,
    /// The offset commit is larger than a command can be.
    #[error("the offset commit is too large")]
    CommitTooLarge,
    /// The caller lacks a right on the group, which need not exist.
    #[error("not authorized for the group")]
    Denied,
    /// The caller may not describe a topic of its subscription, or of the group's assignment.
    #[error("not authorized for a topic of the group")]
    TopicDenied,
    /// The transaction of an offset commit refuses it.
    #[error(transparent)]
    Transaction(TransactionRefusal),
    /// A defect of this broker.
    #[error("internal error")]
    Internal,
}

impl From<Fenced> for GroupError {
    fn from(_: Fenced) -> Self {
        Self::NotCoordinator
    }
}

impl From<TransactionRefusal> for GroupError {
    fn from(refusal: TransactionRefusal) -> Self {
        match refusal {
            TransactionRefusal::CoordinatorFenced => Self::NotCoordinator,
            _ => Self::Transaction(refusal),
        }
    }
}

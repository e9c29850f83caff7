//! The group coordinator: members, generations, assignments and committed offsets of consumer
//! groups.
//!
//! # Contract
//!
//! The coordinator speaks both group protocols of Kafka. In consumer groups (KIP-848, [`consumer`]) it
//! computes the assignment. A group with members changes from one protocol to the other (`machine`). In Streams
//! groups (KIP-1071, [`streams`]) it assigns the tasks of a Kafka Streams application.
//!
//! The classic protocol works for every protocol type (`consumer`, `connect`, `sr`, …); metadata and
//! assignments are opaque, except when an operator deletes offsets (`classic::deletion`). It has dynamic members
//! (KIP-394), static members (KIP-345, KIP-814) and reasons (KIP-800).
//!
//! - *A response follows its write.* Members receive an assignment after the control plane stored
//!   it, and an offset commit is acknowledged after its offsets are stored. A restart forgets
//!   nothing that a client was told.
//! - *A new coordinator causes no rebalance.* It loads generation, members and assignment;
//!   heartbeats, commits and fetches of a stable group continue with the same ids. Every member
//!   gets a fresh session.
//! - *A partition has one owner per generation* (G2). A generation has one assignment. An
//!   assignment whose write failed, or has an unknown outcome, reaches no member. In a consumer group a
//!   partition has one owner at any time.
//! - *One broker writes a group*. A load of a group fences all others.
//! - *A committed offset is always found* (G1). Fetches read the control plane, not this broker's
//!   memory.
//!
//! # Structure
//!
//! | Module | Part |
//! | --- | --- |
//! | [`classic`], [`consumer`] | the two protocols of one group: state machines without I/O |
//! | [`streams`] | the same for a Streams group |
//! | `machine`, `action`, `changes`, `roster` | what they have in common; the protocol of a group |
//! | `migration`, `embedded` | members of one protocol as those of the other |
//! | `task`, `writes` | one task per loaded group: it runs the state machine and writes to the control plane |
//! | `loaded_groups`, `unload` | the groups in memory |
//! | `lookup`, `scan` | groups that are not in memory |
//! | `share` | the members of share groups, which run on [`consumer`] |
//! | `configs` | the configs of single groups |
//! | `moves` | groups that moved to other brokers |
//! | `offset_expiry` | old offsets of groups that live |
//! | `inspection` | the groups as operators see them |
//! | `coordinator` | [`GroupCoordinator`], the interface of the API handlers |
//! | [`name_pattern`] | regular expressions of clients, at a bounded cost |
//! | `relay` | requests for the coordinator on another broker |
//! | `budget`, `sizes`, `limits`, `validation` | bounds of memory and of names |
//! | `placement` | the choice of a group's coordinator among the brokers |
//!
//! # Order
//!
//! A group's task handles one request at a time and has one write in flight; writes keep the order
//! of the decisions behind them. A connection sends its next request to the group after the
//! response to the previous one. So pipelined commits stay in order, and a LeaveGroup follows its
//! commits.
//!
//! # Retry, crash, fencing
//!
//! A write is repeated until its outcome is known, for at most five seconds. Then the client
//! receives COORDINATOR_NOT_AVAILABLE and repeats the request, which does no harm: a write replaces
//! whole values.
//!
//! A crash during a rebalance leaves the previous generation. Its members learn that and join
//! again.
//!
//! A task writes only under the registration and the group epoch under which it loaded the group. If
//! either is fenced, the task ends; this broker loads the group anew if it is still its coordinator.
//! A request loads its group. Groups with members are also loaded without a request (`scan`), because
//! members that died with their coordinator must time out.
//!
//! # Several brokers
//!
//! Each broker computes a group's coordinator from the serving brokers that it knows (`placement`).
//! Two brokers may disagree for a moment after a change of the cluster. The fence decides then: a load
//! is a command that begins a new *group epoch*, and the control plane refuses the writes of all
//! earlier ones. A broker that is refused drops the group and answers "not the coordinator". Each
//! write also has a sequence in its epoch, so a command that was delayed never undoes a later one.
//!
//! A heartbeat writes nothing, so the fence cannot refuse it. A broker whose session is overdue therefore serves no
//! group, whatever the cause: another broker may be giving the same partitions to other members (G2).
//!
//! A group moves as it is stored: its members keep ids, generation and assignment. The former
//! coordinator finishes the writes in flight, or the fence refuses them. A broker that drains stops
//! being a coordinator before it stops serving.
//!
//! # Memory
//!
//! All memory of a group is charged to one budget of the broker and to the client address that
//! causes it (`budget`). A request about a group that does not exist leaves nothing in memory
//! (`lookup`).
//!
//! # Rejected alternatives
//!
//! - A mutex per group that is held during writes: a slow write would delay heartbeats, and members
//!   would lose their sessions.
//! - Offsets in memory: they would save a local read and cost the proof of G1.
//! - Shards of groups with one epoch each, as in Kafka: they would save a command per load, and cost
//!   an assignment of shards that all brokers have to follow.

mod action;
mod budget;
mod changes;
mod churn;
pub mod classic;
pub mod configs;
pub mod consumer;
mod coordinator;
mod embedded;
mod error;
mod inspection;
pub mod limits;
mod loaded_groups;
mod lookup;
mod machine;
mod migration;
mod moves;
pub mod name_pattern;
mod offset_expiry;
mod options;
mod placement;
mod relay;
mod request;
mod response;
mod roster;
mod scan;
mod share;
mod sizes;
pub mod streams;
mod task;
mod topic_catalog;
mod unload;
mod validation;
mod writes;

#[cfg(test)]
mod tests;

pub use budget::{Charge, GroupBudget, GroupMemory, MemoryLimit, MemoryPriority};
pub use churn::GroupChurn;
pub use configs::GroupConfigs;
pub use coordinator::{GroupCoordinator, GroupSurroundings, ServingBrokers};
pub use embedded::{CONSUMER, EmbeddedAssignment};
pub use error::GroupError;
pub use options::{ConsumerGroupOptions, GroupOptions};
pub use placement::Coordinators;
pub use relay::GroupRelay;
pub use request::{
    ClassicMembership, ConsumerEpoch, ConsumerHeartbeat, ConsumerLeave, GroupDeletion,
    GroupRequest, Heartbeat, JoinGroup, LeaveGroup, LeavingMember, OffsetCommit, RequestId,
    SyncGroup,
};
pub use response::{
    ConsumerGroupDescription, ConsumerProgress, DescribedConsumer, GroupDescription, GroupPhase,
    GroupResponse, JoinGroupError, JoinedGroup, JoinedMember, LeaveResults, ListedGroup,
    MemberAssignment,
};
pub use topic_catalog::{AliasedTopics, TopicCatalog, TopicViewer, ViewingClient};

//! The protocol of Streams groups (KIP-1071) of one group: a state machine without I/O.
//!
//! The first member brings the *topology* of its Kafka Streams application. The coordinator derives the *tasks* from the
//! topology and its topics ([`topology`]), and computes each member's *target* ([`assignor`]). Members move to their targets
//! one heartbeat at a time, like those of a [consumer group](crate::consumer).
//!
//! # Contract
//!
//! Each call changes the state and returns actions. Topics are looked up in the broker's view, which is memory. The
//! caller creates the missing internal topics that a response names.
//!
//! - *A task is active in one member.* A member receives a task after its former owner has revoked it, has left, or was
//!   removed (`tasks`).
//! - *A process has a task in one member*, whatever its role. The members of a process share one state directory.
//! - *A response follows the write of its member's tasks.* A heartbeat that changes nothing writes nothing.
//! - *A zombie commits nothing.* A commit under an earlier epoch is accepted only for tasks that the member has had since
//!   that epoch (`offsets`).
//! - *Nobody waits for ever.* A member that revokes no tasks within its rebalance timeout, or is silent for the session
//!   timeout, is removed.
//!
//! # Differences from Kafka
//!
//! - A commit under the present epoch is refused if another member holds one of its tasks.
//! - The epoch moves with the first member and when a target changes.
//! - Only a large group has an assignment interval. Its members keep their epochs while they keep their tasks.
//! - A topology that reads a topic twice is not ready (`application`).
//! - A group without running members accepts another topology. Kafka 4.4 requires the deletion of the group.
//! - A task changes its role within a member in one step, so its stores stay open.
//! - A shutdown request survives a change of the coordinator.
//! - The endpoint information has one entry per endpoint, and its epoch is a checksum (`endpoints`).
//!
//! Sources: `GroupMetadataManager.streamsGroupHeartbeat`, `CurrentAssignmentBuilder`, `StreamsGroup`.

mod application;
mod assign;
pub mod assignor;
mod changelog_ends;
mod coordinator;
mod describe;
mod encoding;
mod endpoints;
mod group;
mod growth;
mod heartbeat;
mod members;
mod messages;
mod metadata;
mod offsets;
mod options;
mod progress;
mod session;
pub(crate) mod sizes;
mod tasks;
pub mod topology;
pub(crate) mod validation;
mod warmups;

pub use changelog_ends::ChangelogEnds;
pub use describe::{DescribedStreamsMember, StreamsGroupDescription, StreamsGroupState};
pub use endpoints::{EndpointPartitions, UserEndpoint};
pub(crate) use group::StreamsGroup;
pub use messages::{
    ProcessChanges, StreamsHeartbeat, StreamsLeave, StreamsProfile, StreamsProgress, StreamsStatus,
    StreamsStatusKind,
};
pub use options::StreamsGroupOptions;

/// The name of the only assignor.
pub const STREAMS_ASSIGNOR: &str = "sticky";

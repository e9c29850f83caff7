//! The protocol of consumer groups (KIP-848) of one group: a state machine without I/O.
//!
//! The coordinator computes the assignment. Each member learns its part with its next heartbeat and
//! moves there by itself, while the others go on:
//!
//! ```text
//!                 lost partitions                    gave them up
//!     reconciled ────────────────▶ revoking ──────────────────────────┐
//!        ▲  │                        (the rebalance timeout runs)     │
//!        │  │ only new partitions                                     ▼
//!        │  └────────────────────────────────────────────────▶ takes free partitions
//!        │                 all of them are free                       │ ▲
//!        └────────────────────────────────────────────────────────────┘ └─ others still have some
//! ```
//!
//! # Contract
//!
//! [`ConsumerGroup`] works like [`ClassicGroup`](super::classic::ClassicGroup): each call changes the
//! state and returns actions. It looks up topics in the broker's view
//! ([`TopicCatalog`](super::TopicCatalog)), which is memory.
//!
//! - *A partition has one owner.* A member gets a partition after its former owner has said that it gave
//!   the partition up, has left, or was removed (`members`).
//! - *A response follows the write of what it says.* A heartbeat that changes nothing writes nothing, and
//!   waits only for changes of its own member (`changes`).
//! - *Nobody waits for ever.* A member that gives up no partitions within its rebalance timeout, or is
//!   silent for the session timeout, is removed.
//!
//! # Members of the classic protocol
//!
//! Some members may speak the classic protocol, while their application changes to the newer one or back
//! (`classic_member`). They get their partitions in the same way, with a JoinGroup and a SyncGroup for each
//! step. A heartbeat tells them when there is one.
//!
//! # Share groups
//!
//! A share group (KIP-932) has the same members and sessions. They own no partitions, so each moves to its part at once
//! (`simple`). The control plane has the deliveries.
//!
//! # Epochs
//!
//! Kafka's protocol calls the number of a group's assignment *group epoch*, and the number that a member
//! has reached its *member epoch*. A [`GroupEpoch`](ottla_model::GroupEpoch) of Ottla is something else: one
//! load of a group by a coordinator. Here the numbers are just epochs.
//!
//! # Differences from Kafka
//!
//! The epoch moves only when a partition of some member changes, not with every change of a subscription.
//! The assignment is computed together with the change that causes it, so there is no state "Assigning".
//! A member gets only topics that it may describe. Kafka checks names once, and matches the expressions of all
//! members with the rights of one.
//!
//! Sources: `GroupMetadataManager.consumerGroupHeartbeat`, `CurrentAssignmentBuilder`, `ConsumerGroup`.

mod assign;
mod assignor;
mod classic_member;
mod group;
mod heartbeat;
mod leave;
mod members;
mod metadata;
mod offsets;
mod pattern;
mod session;
mod simple;
mod subscriptions;
mod topic_classes;
mod uniform;

#[cfg(test)]
pub(crate) mod tests;

pub use assignor::Assignor;
pub use group::{ConsumerGroup, ConsumerGroupState};
pub(crate) use heartbeat::rebalance_timeout;
pub(crate) use members::AWAY_EPOCH;

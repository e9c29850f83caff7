//! openraft. Only this module and the controller that starts it know its types, and none of them reaches a
//! disk or a wire.
//!
//! | File | Is |
//! | --- | --- |
//! | [`state_machine`] | the state, shared by openraft, readers and watches |
//! | [`state_machine_store`] | openraft's `RaftStateMachine` over it and [`crate::snapshot`] |
//! | [`log_store`] | openraft's `RaftLogStorage` over [`crate::raft_log`] |
//! | [`types`], [`runtime`] | the type parameters, the conversions to our own types, the runtime |
//! | [`network`], [`raft_server`] | requests to the other controllers, and the answers to theirs |
//! | `append_sender`, `append_receiver` | the stream of appends to a follower |
//! | `sync_notices`, `early_replies` | commits that a follower knows of before the leader |
//! | [`messages`], [`member_address`] | what both send, as bytes |
//! | `snapshot_sender`, [`snapshot_receiver`] | a snapshot on its way to a follower |
//! | [`quorum`] | the members, and their changes |
//! | `hand_over`, `loan_receiver` | the transfer of leadership, and of the lease of the bucket |
//! | [`progress`] | the entries that a node has reached, for checks |
//! | `command_counters`, `state_gauges` | metrics |

mod admission_facts;
mod append_receiver;
mod append_sender;
mod command_counters;
mod early_replies;
mod hand_over;
mod loan_receiver;
pub mod log_store;
pub mod member_address;
pub mod messages;
pub mod network;
pub mod progress;
pub mod quorum;
pub mod raft_server;
pub mod runtime;
pub mod snapshot_receiver;
mod snapshot_sender;
mod state_gauges;
pub mod state_machine;
pub mod state_machine_store;
mod sync_notices;
pub mod types;

#[cfg(test)]
mod conformance_tests;
#[cfg(test)]
mod failure_tests;

pub(crate) use hand_over::{
    NamedSuccessor, choose_successor, follows_another, hand_over, hand_over_to,
};
pub(crate) use loan_receiver::LoanReceiver;
pub use log_store::LogStore;
pub use member_address::member_addresses;
pub use network::ControllerNetwork;
pub use ottla_control_api::quorum::ask_leader;
pub use ottla_model::MemberAddress;
pub use progress::RaftProgress;
pub use quorum::QuorumService;
pub(crate) use quorum::{HandsOver, quorum_status};
pub use raft_server::RaftServer;
pub use runtime::with_seed;
pub use snapshot_receiver::SnapshotReceiver;
pub use state_machine::StateMachine;
pub use state_machine_store::StateMachineStore;
pub use sync_notices::SyncNotices;
pub use types::{EncodedCommand, OnReply, TypeConfig};

/// A running Raft node.
pub type Raft = openraft::Raft<TypeConfig, StateMachineStore>;

//! The control plane over a network: [`ClusterControlPlane`] calls it, [`ControlPlaneService`] answers.
//!
//! # Finding the leader
//!
//! A client begins with any controller and follows [`CallError::NotLeader`]. One that cannot be reached, or does
//! not know the leader, is followed by the next of the [`KnownControllers`]. A controller in the same process is
//! called without a socket.
//!
//! # Commands
//!
//! All commands travel on one stream to the leader, in the order of [`ControlPlane::propose`]; the replies come
//! back in that order. Nothing is sent twice: a caller that gets an error decides itself. When a stream breaks,
//! or a reply is late, the outcome of every command in flight is unknown, and commands that were not sent
//! are [`CallError::Unavailable`]. Both are replied to in order, after the client has turned to the next
//! controller, so repeated commands meet the new leader in order too.
//!
//! An inline flush or a change of deliveries can get its reply from the controller in the broker's zone first
//! (`early_replies`). Such a reply can pass those to earlier commands.
//!
//! The leader refuses a command that was delayed on its way with [`CallError::Late`] (`delay`).
//!
//! Commands that wait and that are in flight have a common bound in bytes and in number. Beyond it, a command is
//! refused at once.
//!
//! # Queries
//!
//! A query that no leader has handled is asked again, until there is a leader or the deadline has passed. The
//! state of the leader is the same for all, so it does not matter which attempt is answered.
//!
//! # Watches
//!
//! Every controller has the state, a moment late. A watch follows the controller in this process, or one of the
//! others, chosen once. When that is gone or silent, the next one continues behind the last event, as soon as it
//! has that state: a watch never runs backward.
//!
//! # The end of a controller
//!
//! [`CallError::ShuttingDown`] of a controller is not the end of the control plane. Callers here get it as an
//! unknown outcome, or as unavailable.

mod client;
mod controllers;
mod delay;
mod early_replies;
mod failed_controllers;
mod holder;
mod lag;
mod leader;
mod limits;
mod proposals;
mod sent_batches;
mod service;
mod stager;
mod watch;
mod zone;

use ottla_rpc::RpcError;

pub use client::{ClusterControlPlane, ControlPlaneClients, LocalController};
pub use controllers::KnownControllers;
pub use service::ControlPlaneService;

use crate::CallError;

#[cfg(doc)]
use crate::ControlPlane;

impl From<RpcError> for CallError {
    fn from(error: RpcError) -> Self {
        match error {
            RpcError::Unreachable(reason) => Self::Unavailable(reason),
            RpcError::OutcomeUnknown(reason) => Self::OutcomeUnknown(reason),
            RpcError::Refused(reason) => Self::Internal(reason),
        }
    }
}

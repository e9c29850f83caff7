//! The commands that reach a controller just before its term begins.
//!
//! A leader that hands over sends brokers to its successor, which still needs its votes and its first entries. A refused
//! command would cost its broker several attempts with growing pauses. So the successor holds commands for a moment, and
//! proposes them in the order of their arrival.

use std::sync::Arc;

use ottla_control_api::{AppliedCommand, CallError, CallFuture};
use ottla_env::VitalTasks;
use ottla_format::command::CommandBody;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::leader::leadership::ControllerRole;
use super::local::LocalControlPlane;
use super::parts::ControllerParts;
use crate::limits::{ELECTION_HOLD_MAX, PROPOSALS_WAITING};
use crate::raft::NamedSuccessor;

/// See the module. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct HeldCommands {
    /// While there are any, a task waits to propose them.
    commands: Arc<Mutex<Vec<HeldCommand>>>,
    successor: NamedSuccessor,
    raft_id: u64,
    vital: VitalTasks,
}

struct HeldCommand {
    body: CommandBody,
    /// Gets the call once the command is proposed.
    caller: oneshot::Sender<CallFuture<AppliedCommand>>,
}

impl std::fmt::Debug for HeldCommand {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.body.kind().fmt(f)
    }
}

impl HeldCommands {
    pub fn new(parts: &ControllerParts) -> Self {
        Self {
            commands: Arc::default(),
            successor: parts.loans.successor.clone(),
            raft_id: *parts.raft.node_id(),
            vital: parts.vital.clone(),
        }
    }

    /// Proposes a command to `plane`: now, or behind the held ones.
    pub fn propose(
        &self,
        plane: &LocalControlPlane,
        body: CommandBody,
    ) -> CallFuture<AppliedCommand> {
        let is_about_to_lead = self.is_about_to_lead(&plane.role.borrow());
        let mut commands = self.commands.lock();
        if commands.is_empty() && !is_about_to_lead {
            drop(commands);
            return plane.propose_now(body);
        }
        if commands.len() >= PROPOSALS_WAITING {
            let full = CallError::Unavailable("too many calls are pending".to_owned());
            return Box::pin(std::future::ready(Err(full)));
        }
        if commands.is_empty() {
            drop(self.vital.spawn("the held commands", self.clone().release(plane.clone())));
        }
        let (caller, call) = oneshot::channel();
        commands.push(HeldCommand { body, caller });
        Box::pin(async move { call.await.map_err(|_| CallError::ShuttingDown)?.await })
    }

    fn is_about_to_lead(&self, role: &ControllerRole) -> bool {
        match role {
            ControllerRole::Elected(failure) => failure.is_none(),
            ControllerRole::Following => self.successor.present() == Some(self.raft_id),
            ControllerRole::Leading(_) | ControllerRole::Stopping => false,
        }
    }

    async fn release(self, plane: LocalControlPlane) {
        let mut role = plane.role.clone();
        let is_decided = role.wait_for(|role| !self.is_about_to_lead(role));
        drop(timeout(ELECTION_HOLD_MAX, is_decided).await);
        // Under the lock, so that no later command passes them.
        let mut commands = self.commands.lock();
        for HeldCommand { body, caller } in commands.drain(..) {
            if !caller.is_closed() {
                drop(caller.send(plane.propose_now(body)));
            }
        }
    }
}

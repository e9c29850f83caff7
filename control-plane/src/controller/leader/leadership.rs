//! Follows Raft, and runs a [`LeaderTerm`] while this node leads.
//!
//! A controller's life is opened → follower → caught up → leader, and back. A node that was elected has not yet
//! applied all that earlier leaders committed: its own first entry is behind that. So a term begins when that
//! entry is applied. Then the leader writes the [start commands](super::start_commands), and only then others
//! may propose.
//!
//! Elections of which this node does not hear, because it was frozen or cut off, end its term late. That is
//! harmless: Raft accepts no command of an old term, and confirms every read with a majority.

use std::convert::Infallible;
use std::sync::Arc;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::type_config::alias::CommittedLeaderIdOf;
use ottla_control_api::CallError;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::leader_term::LeaderTerm;
use super::start_commands::StartCommands;
use crate::controller::error::StartCommandError;
use crate::controller::options::ControllerOptions;
use crate::controller::parts::ControllerParts;
use crate::limits::TERM_RETRY;
use crate::raft::{QuorumService, Raft, StateMachine, TypeConfig};

/// The part of this node in the control plane.
#[derive(Clone, Debug, Default)]
pub(crate) enum ControllerRole {
    /// It does not lead.
    #[default]
    Following,
    /// It was elected, and its term has not begun. With the reason, when the start commands failed.
    Elected(Option<StartCommandError>),
    /// It leads.
    Leading(Arc<LeaderTerm>),
    /// It stops.
    Stopping,
}

/// The running task.
#[derive(Debug)]
pub(crate) struct Leadership {
    pub role: watch::Receiver<ControllerRole>,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Leadership {
    /// Starts the task.
    pub fn start(
        parts: ControllerParts,
        options: ControllerOptions,
        commands: StartCommands,
    ) -> Self {
        let (publish, role) = watch::channel(ControllerRole::default());
        let (stop, stopping) = watch::channel(false);
        let vital = parts.vital.clone();
        let follower = LeadershipTask { parts, options, commands, publish, running: None };
        let task = vital.spawn("the leadership", follower.run(stopping));
        Self { role, stop, task }
    }

    /// Ends the term, if this node leads, and the task.
    pub async fn stop(self) {
        self.stop.send_replace(true);
        // A task that panicked has nothing left to stop.
        let _ = self.task.await;
    }
}

struct LeadershipTask {
    parts: ControllerParts,
    options: ControllerOptions,
    commands: StartCommands,
    publish: watch::Sender<ControllerRole>,
    /// The tasks of the present term, from before it is published.
    running: Option<Arc<LeaderTerm>>,
}

impl LeadershipTask {
    async fn run(mut self, mut stopping: watch::Receiver<bool>) {
        loop {
            let reason = tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => CallError::ShuttingDown,
                reason = self.follow_election() => reason,
            };
            let is_last = reason == CallError::ShuttingDown;
            let role = if is_last { ControllerRole::Stopping } else { ControllerRole::Following };
            self.publish(role);
            if let Some(term) = self.running.take() {
                tracing::info!("this controller is no longer the leader");
                self.parts.notices.end_term();
                term.end(reason).await;
            }
            if is_last {
                return;
            }
        }
    }

    fn publish(&self, role: ControllerRole) {
        let leads = matches!(role, ControllerRole::Leading(_));
        self.parts.metrics.raft.is_leader.set(leads.into());
        self.publish.send_replace(role);
    }

    /// Waits until this node is elected, and leads until another one is. Returns the answer for commands that
    /// were not proposed by then.
    async fn follow_election(&mut self) -> CallError {
        let raft = self.parts.raft.clone();
        let Some(leader) = elected(&raft).await else { return CallError::ShuttingDown };
        tokio::select! {
            biased;
            reason = deposed(&raft, leader) => reason,
            never = self.lead(leader) => match never {},
        }
    }

    /// Runs a term until this is dropped.
    async fn lead(&mut self, leader: CommittedLeaderIdOf<TypeConfig>) -> Infallible {
        self.publish(ControllerRole::Elected(None));
        until_applied(&self.parts.machine, leader).await;
        let term = Arc::new(LeaderTerm::start(&self.parts, leader, &self.options));
        self.running = Some(term.clone());
        while let Err(error) = self.commands.write(&self.parts, &term).await {
            tracing::warn!(%error, "cannot write the initial commands of this Raft term; retrying");
            self.publish(ControllerRole::Elected(Some(error)));
            ottla_env::delay(TERM_RETRY).await;
        }
        tracing::info!(term = leader.term, "this controller is the leader");
        // Before anybody sees that it leads: the snapshot schedule updates the term later.
        self.parts.metrics.raft.term.set(i64::try_from(leader.term).unwrap_or(i64::MAX));
        self.publish(ControllerRole::Leading(term));
        let ControllerParts { raft, vital, clock, .. } = &self.parts;
        QuorumService::new(raft.clone(), vital.clone(), clock.clone()).finish_change();
        std::future::pending().await
    }
}

/// Waits until this node is elected. `None`: Raft has stopped.
async fn elected(raft: &Raft) -> Option<CommittedLeaderIdOf<TypeConfig>> {
    let mut metrics = raft.server_metrics();
    let mut votes = raft.watch_vote_progress();
    loop {
        let own = {
            let server = metrics.borrow_and_update();
            (server.state == ServerState::Leader).then_some(server.vote.leader_id)
        };
        if own.is_some() {
            return own;
        }
        // A follower's metrics change with every append. It leads only after a vote for itself.
        match votes.get().is_some_and(|vote| vote.leader_id.node_id != *raft.node_id()) {
            true => votes.changed().await.ok()?,
            false => metrics.changed().await.ok()?,
        }
    }
}

/// Waits until this node does not lead any more, or leads in another term.
async fn deposed(raft: &Raft, leader: CommittedLeaderIdOf<TypeConfig>) -> CallError {
    let mut metrics = raft.server_metrics();
    loop {
        let is_leading = {
            let server = metrics.borrow_and_update();
            server.state == ServerState::Leader && server.vote.leader_id == leader
        };
        if !is_leading {
            return CallError::NotLeader { leader: None };
        }
        if metrics.changed().await.is_err() {
            return CallError::ShuttingDown;
        }
    }
}

/// Waits until the first entry of a leader is applied.
async fn until_applied(machine: &StateMachine, leader: CommittedLeaderIdOf<TypeConfig>) {
    let mut applied = machine.applied();
    loop {
        applied.mark_unchanged();
        let last = machine.position().last;
        if last.is_some_and(|id| (id.term, id.node) >= (leader.term, leader.node_id)) {
            return;
        }
        if applied.changed().await.is_err() {
            // The state machine is gone: so is Raft, soon.
            std::future::pending::<()>().await;
        }
    }
}

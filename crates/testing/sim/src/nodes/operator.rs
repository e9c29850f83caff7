//! The operator of a cluster: planned restarts, controllers that come and go, and the replacement of lost disks.
//!
//! The operator works as `docs/operations/cluster.md` says: one thing after another, and again what did not work.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::{ControlPlane, MemberRole, MemberStatus};
use ottla_control_plane::raft::QuorumService;
use ottla_control_plane::raft::messages::quorum::QuorumRequest;
use ottla_model::BrokerId;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::disaster::Restore;
use super::fault_events::Repair;
use super::strays::Stray;
use super::world::World;
use crate::protocol::checker::Violation;

/// The time between a change of the controllers and the first look at them. Until then, a lost disk can look like a
/// member that answers.
const FIRST_LOOK_MS: u64 = 5_000;
/// A member without an answer for this time has lost its disk, or does not run.
const SILENT_MS_MAX: u64 = 3_000;

/// The work of the operator.
#[derive(Default)]
pub struct Operator {
    /// The restore of a lost control plane, while it runs.
    pub restore: Option<Restore>,
    /// The restore was not finished at the last fault.
    pub was_restoring: bool,
    /// The last error of a start or a restore.
    pub error: Option<String>,
    /// The processes that were started by mistake.
    pub strays: Vec<Stray>,
    /// The ids that a second process has taken over, at any time.
    pub taken_ids: BTreeSet<BrokerId>,
    /// Draws the changes of the inline route; `None` in a run without it.
    pub inline: Option<ottla_env::Random>,
    /// The second at which workers begin to run transactions; `None` in a run without them.
    pub ledger_from: Option<u64>,
    /// Their history, from then on.
    pub ledger: Option<super::ledger::Ledger>,
    /// The second at which a client begins to write a compacted topic; `None` in a run without it and without purges.
    pub table_from: Option<u64>,
    /// Its history, from then on.
    pub table: Option<super::table::SharedTable>,
    /// The second at which a share group begins; `None` in a run without one.
    pub queue_from: Option<u64>,
    /// Its workers with their history, from then on.
    pub queue: Option<ottla_test_kit::share::QueueWorker>,
    /// The next node of a rolling restart.
    pub next_restart: Option<usize>,
    /// The change of the control plane's members, until each controller votes with the disk that it has.
    members: Option<MemberChange>,
}

struct MemberChange {
    next_look_ms: u64,
    /// The answer of a leader: whether the change is finished.
    answer: Option<oneshot::Receiver<bool>>,
}

/// Lets the controllers of these nodes vote, and removes all others. Returns whether nothing was left to do.
async fn settle(
    control: Arc<dyn ControlPlane>,
    quorum: QuorumService,
    voting: BTreeSet<BrokerId>,
) -> bool {
    let Ok(status) = control.quorum().await else { return false };
    let may_vote = |member: &MemberStatus| member.node.is_some_and(|node| voting.contains(&node));
    let is_settled = |member: &MemberStatus| {
        let answers = member.silent_ms.is_some_and(|ms| ms < SILENT_MS_MAX);
        may_vote(member) && member.role != MemberRole::Learner && answers
    };
    if status.members.len() == voting.len() && status.members.iter().all(is_settled) {
        return true;
    }
    for member in &status.members {
        let order = match (may_vote(member), member.role) {
            (true, MemberRole::Learner) => QuorumRequest::Promote(member.raft_id),
            (true, _) => continue,
            (false, _) => QuorumRequest::Remove(member.raft_id),
        };
        // Refused while the learner lacks entries, or while too few others answer.
        let _ = quorum.answer(order).await;
    }
    false
}

impl World {
    /// Does the next piece of work; once in each second.
    pub(super) fn operate(&mut self) {
        self.settle_members();
        if let Some(next) = self.operator.next_restart
            && self.all_nodes_run().is_ok()
        {
            self.stop_node(next);
            self.operator.next_restart = Some(next + 1).filter(|next| *next < self.servers.len());
        }
    }

    /// Stops a node in order. It starts again when it has ended.
    pub(super) fn stop_node(&mut self, at: usize) {
        let is_leader = self.leader() == Some(at);
        if self.servers[at].stop() {
            self.count_fault("drain");
            if is_leader {
                self.draw_second_fault();
            }
        }
    }

    /// Restarts all nodes, one after another.
    pub(super) fn begin_rolling_restart(&mut self) {
        if self.operator.next_restart.is_none() {
            self.count_fault("rolling restart");
            self.operator.next_restart = Some(0);
        }
    }

    /// Fails while a change of the control plane's members is not finished.
    pub(super) fn members_are_settled(&mut self) -> Result<(), Violation> {
        match self.operator.members {
            Some(_) => Err("F32: the members of the control plane still change".to_owned()),
            None => Ok(()),
        }
    }

    /// Some controllers have other disks now, or come, or go.
    pub(super) fn change_members(&mut self) {
        let next_look_ms = self.now_ms + FIRST_LOOK_MS;
        self.operator.members = Some(MemberChange { next_look_ms, answer: None });
    }

    /// Whether the checker sees everything that any controller has applied. One that starts or stops may
    /// lead, and is not seen. One that has started has caught up with the others.
    pub(super) fn sees_all_controllers(&self) -> bool {
        let mut controllers = self.servers.iter().filter(|server| server.is_controller());
        // Until a change of members is finished, one that is not wanted any more may lead as well.
        self.operator.members.is_none()
            && controllers.all(|server| server.is_running() || !server.is_wanted)
    }

    /// A controller loses its disk. A second loss before its replacement would be that of a majority.
    pub(super) fn lose_disk(&mut self, at: usize) {
        let is_whole = self.operator.members.is_none() && self.operator.restore.is_none();
        if is_whole && self.servers[at].is_controller() && self.servers[at].is_wanted {
            self.count_fault("loss of a disk");
            self.servers[at].kill(true);
            self.servers[at].replace_disk();
            self.checker.forget_disk(self.servers[at].address());
            self.change_members();
            self.repair_within(5_000, Repair::Start(at));
        }
    }

    /// Adds the spare controllers, or removes them again.
    pub(super) fn change_number_of_controllers(&mut self) {
        let spares = self.layout.spare_controllers();
        if spares.is_empty() || self.operator.members.is_some() || self.operator.restore.is_some() {
            return;
        }
        let is_wanted = spares.iter().all(|at| !self.servers[*at].is_wanted);
        self.count_fault(if is_wanted { "more controllers" } else { "fewer controllers" });
        for at in spares {
            self.servers[at].is_wanted = is_wanted;
            // Removed ones run until nobody counts on them.
            self.repair(Repair::Start(at));
        }
        self.change_members();
    }

    /// Asks the leader to go on with a change of members, until it is finished.
    fn settle_members(&mut self) {
        let Some(change) = &mut self.operator.members else { return };
        match change.answer.as_mut().map(|answer| answer.try_recv()) {
            Some(Err(TryRecvError::Empty)) => return,
            Some(Ok(true)) => {
                self.operator.members = None;
                self.count_fault("members changed");
                return self.retire_controllers();
            }
            // The leader has more to do, or its process has ended.
            Some(_) | None if self.now_ms < change.next_look_ms => return,
            Some(_) | None => {}
        }
        let Some(leader) = self.leader() else { return };
        let Some(node) = self.servers[leader].controller() else { return };
        let voting =
            self.servers.iter().filter(|server| server.is_controller() && server.is_wanted);
        let voting = voting.map(|server| server.node_id()).collect();
        let (answer, answered) = oneshot::channel();
        let settled = settle(node.controller().api(), node.controller().quorum().clone(), voting);
        self.servers[leader].spawn(async move {
            // The operator may have begun another change.
            let _ = answer.send(settled.await);
        });
        let Some(change) = &mut self.operator.members else { return };
        if change.answer.replace(answered).is_none() {
            // The leader changes the members now.
            self.draw_second_fault();
        }
    }

    /// Ends the controllers that were removed. Their disks are empty when they come back.
    fn retire_controllers(&mut self) {
        for at in self.layout.spare_controllers() {
            if !self.servers[at].is_wanted {
                self.servers[at].kill(false);
                self.servers[at].replace_disk();
                self.checker.forget_disk(self.servers[at].address());
            }
        }
    }
}

//! The members of a Streams group, with the tasks that they hold.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::assignor::{AssignorMember, TaskOffsets, TaskRoles};
use super::messages::StreamsProfile;
use super::tasks::{MemberTasks, TaskHolders};
use super::topology::StreamsTask;
use crate::budget::Charge;
use crate::consumer::AWAY_EPOCH;
use crate::roster::{Roster, RosterMember};

/// The first version of the heartbeat whose clients report task offsets and know the status of missing tags.
pub(super) const TASK_OFFSETS_VERSION: i16 = 1;

/// One member.
#[derive(Debug)]
pub(super) struct StreamsMember {
    pub id: Arc<str>,
    pub instance_id: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub rebalance_timeout: Duration,
    /// Changed only while the member is outside [`StreamsMembers`].
    pub profile: StreamsProfile,
    /// The held tasks are changed only by [`StreamsMembers`].
    pub tasks: MemberTasks,
    /// The offsets that it reported last. They are not stored: a client repeats them to a new coordinator.
    pub offsets: TaskOffsets,
    pub session_end: Instant,
    /// The time by which it has to revoke tasks, while it has to.
    pub revocation_end: Option<Instant>,
    /// The time of its first heartbeat with its newest warm-up task.
    pub warmup_since: Option<Instant>,
    /// Its last change, as the group numbers them.
    pub change: u64,
    /// The memory of its names and its profile.
    pub charge: Charge,
    pub offsets_charge: Option<Charge>,
}

impl RosterMember for StreamsMember {
    fn id(&self) -> &Arc<str> {
        &self.id
    }

    fn instance_id(&self) -> Option<&Arc<str>> {
        self.instance_id.as_ref()
    }
}

impl StreamsMember {
    /// Begins its session anew, and the time for a revocation that has just begun.
    pub fn renew_session(&mut self, now: Instant, session_timeout: Duration) {
        self.session_end = now + session_timeout;
        if self.tasks.is_revoking() {
            self.revocation_end.get_or_insert(now + self.rebalance_timeout);
        }
    }

    /// The time at which it is removed unless it sends a heartbeat.
    pub fn next_timer(&self) -> Instant {
        self.revocation_end.map_or(self.session_end, |at| at.min(self.session_end))
    }

    /// The member as the assignor sees it.
    pub fn for_assignor(&self) -> AssignorMember<'_> {
        AssignorMember {
            process: &self.profile.process_id,
            target: &self.tasks.target,
            offsets: &self.offsets,
            reports_offsets: self.profile.version >= TASK_OFFSETS_VERSION,
        }
    }
}

/// The outcome of a member's step.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StreamsStep {
    /// The stored part of the member has changed.
    pub is_moved: bool,
    /// Its assigned tasks have changed.
    pub is_reassigned: bool,
}

/// All members.
#[derive(Debug, Default)]
pub(super) struct StreamsMembers {
    pub roster: Roster<StreamsMember>,
    holders: TaskHolders,
    /// Rises with each change of the members or of their assigned tasks.
    pub revision: u64,
}

impl StreamsMembers {
    /// Adds a member. One with the same id, which clients choose, is replaced.
    pub fn add(&mut self, member: StreamsMember) {
        self.remove(&member.id);
        self.holders.add(&member.profile.process_id, &member.tasks);
        self.roster.insert(member);
        self.revision += 1;
    }

    /// Removes a member. Its tasks are free.
    pub fn remove(&mut self, id: &str) -> Option<StreamsMember> {
        let member = self.roster.remove(id)?;
        self.holders.remove(&member.profile.process_id, &member.tasks);
        self.revision += 1;
        Some(member)
    }

    /// Whether any member holds a task as an active one.
    pub fn is_active(&self, task: &StreamsTask) -> bool {
        self.holders.is_active(task)
    }

    /// Whether a member runs: it is not a static one that is away.
    pub fn has_running(&self) -> bool {
        self.roster.iter().any(|member| !member.tasks.is_away())
    }

    /// A static member leaves and will return. It keeps its tasks, but for those that it had to revoke.
    pub fn set_away(&mut self, id: &str) {
        let Some(mut member) = self.remove(id) else { return };
        member.tasks.end_revocation();
        member.tasks.epoch = AWAY_EPOCH;
        member.revocation_end = None;
        self.add(member);
    }

    /// Moves a member as far as it can go towards its target of `epoch`. `owned`: the tasks that it reports.
    pub fn reconcile(&mut self, id: &str, epoch: i32, owned: Option<&TaskRoles>) -> StreamsStep {
        let can_move = |member: &&mut StreamsMember| !member.tasks.awaits_revocation(owned);
        let Some(member) = self.roster.get_mut(id).filter(can_move) else {
            return StreamsStep::default();
        };
        let before = member.tasks.clone();
        let process = &member.profile.process_id;
        self.holders.remove(process, &before);
        member.tasks.advance(epoch, owned, process, &self.holders);
        self.holders.add(process, &member.tasks);
        member.revocation_end = None;
        let is_reassigned = member.tasks.assigned != before.assigned;
        self.revision += u64::from(is_reassigned);
        StreamsStep { is_moved: member.tasks != before, is_reassigned }
    }
}

//! Races between controllers that last a few milliseconds, so random faults hardly ever meet them. Each scenario waits for
//! the log line with which its race begins, and cuts the network in the same turn.

use std::net::IpAddr;

use ottla_control_plane::limits::{SESSION, SNAPSHOTS_KEPT};
use ottla_model::AppliedIndex;

use super::defects::Defect;
use super::failures::{PRODUCER_MS_MAX, RETURN_MS_MAX};
use super::fault_events::Repair;
use super::log_lines::{await_line, is_line_awaited};
use super::world::World;
use crate::protocol::checker::Violation;

/// Entries between two snapshots while one is sent: a leader writes several in a second or two.
pub(super) const FREQUENT_SNAPSHOTS: u32 = 10;
/// In this time a leader purges the entries that a follower lacks.
const AWAY_MS: u64 = 20_000;
/// An election, and a whole session under the new leader.
const SESSION_PASSES_MS: u64 = 5_000 + SESSION.as_millis() as u64;

impl World {
    /// A leader ends the session of a broker that it does not hear, and is cut off with that command in its log. The broker
    /// renews its session with the next leader. It must keep it when the first one is back.
    pub(super) fn depose_leader_with_fence(&mut self) -> Result<(), Violation> {
        // A broker whose producers time out while it has no session ends its epoch itself.
        self.client().set_idle(true);
        self.pass(PRODUCER_MS_MAX)?;
        let (leader, broker) = (self.leader().ok_or("no leader")?, self.layout.last_broker());
        let session = self.registration(broker).ok_or("the broker has no session")?;
        self.cut_between(leader, &[self.servers[broker].address()]);
        self.until_logged("a session is over")?;
        self.cut_off(leader);
        self.pass(SESSION_PASSES_MS)?;
        self.repair(Repair::HealNetwork);
        if self.shared.defect == Some(Defect::FenceForwarded) {
            self.fence(session)?;
        }
        self.pass(SESSION_PASSES_MS)?;
        self.client().set_idle(false);
        match self.registration(broker) {
            Some(present) if present == session => Ok(()),
            present => Err(format!("a deposed leader has ended {session:?}; now: {present:?}")),
        }
    }

    /// A follower begins to receive a snapshot, and its replies are held back while the leader writes newer ones. It must
    /// get that snapshot, and the rest from the log. Otherwise a follower on a slow link would never catch up.
    pub(super) fn outdate_snapshot_in_transfer(&mut self) -> Result<(), Violation> {
        let leader = self.leader().ok_or("no leader")?;
        let follower = self.layout.other_controller(leader);
        self.cut_off(follower);
        self.pass(AWAY_MS)?;
        let installed = self.servers[follower].snapshots().installed;
        self.repair(Repair::HealNetwork);
        self.until_logged("receiving a snapshot")?;
        let [from, to] = [follower, leader].map(|at| [self.servers[at].address()]);
        self.shared.network.cut(&from, &to);

        let (sent_max, written) = (self.applied(leader), self.servers[leader].snapshots().written);
        self.within(RETURN_MS_MAX, "the leader has written no newer snapshots", |world| {
            world.servers[leader].snapshots().written > written + SNAPSHOTS_KEPT as u64
        })?;
        if self.shared.defect == Some(Defect::SnapshotNotPinned) {
            self.servers[leader].remove_old_snapshots();
        }
        self.repair(Repair::HealNetwork);
        self.within(RETURN_MS_MAX, "no snapshot is installed", |world| {
            world.servers[follower].snapshots().installed > installed
        })?;
        if self.applied(follower) > sent_max {
            return Err("the transfer began again with a newer snapshot".to_owned());
        }
        let newest = self.applied(leader);
        self.within(RETURN_MS_MAX, "the follower lags", |world| world.applied(follower) >= newest)?;
        match self.servers[follower].snapshots().installed - installed {
            1 => Ok(()),
            count => Err(format!("the follower needed {count} snapshots")),
        }
    }

    /// Runs to the end of the turn in which a node logs this text.
    fn until_logged(&mut self, text: &'static str) -> Result<(), Violation> {
        await_line(text);
        self.within(RETURN_MS_MAX, &format!("nobody has logged {text:?}"), |_| !is_line_awaited())
    }

    /// The last entry that a controller has applied, if it runs.
    fn applied(&self, at: usize) -> Option<AppliedIndex> {
        Some(self.servers[at].controller()?.controller().digest().0)
    }

    /// Cuts the links between a node and all other machines.
    fn cut_off(&self, at: usize) {
        let mut others = self.layout.addresses();
        others.retain(|other| *other != self.servers[at].address());
        self.cut_between(at, &others);
    }

    pub(super) fn cut_between(&self, at: usize, others: &[IpAddr]) {
        let node = [self.servers[at].address()];
        self.shared.network.cut(&node, others);
        self.shared.network.cut(others, &node);
    }
}

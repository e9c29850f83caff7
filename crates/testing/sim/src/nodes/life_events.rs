//! The events in the life of a cluster that take long, each by itself and with the time that it may cost clients. The
//! short ones are in `failures`.
//!
//! Random faults have all of these, too, but no bound for the time without writes. Each event ends as a run with random
//! faults does: everything comes to rest, and all records are read again.

use ottla_model::BrokerAuthor;

use super::counts::Report;
use super::failures::{PRODUCER_MS_MAX, RETURN_MS_MAX};
use super::fault_events::Repair;
use super::races::FREQUENT_SNAPSHOTS;
use super::world::World;
use crate::protocol::checker::Violation;

/// From the start of a broker until it serves clients.
const JOIN_MS_MAX: u64 = 2_000;
/// From the start of all nodes until each of them is ready.
const READY_MS_MAX: u64 = 10_000;
/// The time without writes when the leader ends without notice, or a broker, or when a node is stopped in order.
const ELECTION_MS_MAX: u64 = 3_000;
const BROKER_MS_MAX: u64 = 10_000;
const HAND_OVER_MS_MAX: u64 = 1_000;
/// The time without writes after an outage of the store.
const STORE_BACK_MS_MAX: u64 = 10_000;
/// The longest work of an operator: a restart of all nodes, or a change of the members.
const OPERATION_MS_MAX: u64 = 180_000;
const DAY_MS: i64 = 86_400_000;

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LifeEvent {
    /// A broker starts beside the others.
    BrokerJoins,
    /// A broker stands still for a minute, and continues after it was fenced. Then its fence arrives once more.
    BrokerFrozen,
    /// The store is away for 30 seconds, and then for 110.
    StoreAway,
    /// All machines lose their power at once.
    AllKilled,
    /// The leader loses its disk, and is replaced as a new member.
    DiskWiped,
    /// All nodes are restarted one after another, three times.
    RollingRestarts,
    /// Three controllers become five, and three again.
    FiveControllers,
    /// The wall clock of the next leader is a day ahead.
    LeaderDayAhead,
    /// The leader is deposed just after it has ended a session (`races`).
    LateFence,
    /// The leader writes newer snapshots while it sends one (`races`).
    SnapshotOutdated,
}

impl LifeEvent {
    /// In the order of a test.
    pub const ALL: [Self; 10] = [
        Self::BrokerJoins,
        Self::BrokerFrozen,
        Self::StoreAway,
        Self::AllKilled,
        Self::DiskWiped,
        Self::RollingRestarts,
        Self::FiveControllers,
        Self::LeaderDayAhead,
        Self::LateFence,
        Self::SnapshotOutdated,
    ];
}

impl World {
    /// Lets an event happen under load, and then lets everything come to rest.
    ///
    /// # Errors
    /// When a promise is broken. L3: something takes too long.
    pub fn run_life_event(mut self, event: LifeEvent) -> Result<Report, Violation> {
        if event == LifeEvent::SnapshotOutdated {
            self.servers.iter_mut().for_each(|one| one.set_snapshot_entries(FREQUENT_SNAPSHOTS));
        }
        self.heal();
        self.run_until(Self::all_nodes_run)?;
        self.until_clients_write(None, RETURN_MS_MAX)?;
        let happened = match event {
            LifeEvent::BrokerJoins => self.let_broker_join(),
            LifeEvent::BrokerFrozen => self.freeze_broker(),
            LifeEvent::StoreAway => self.take_store(30_000).and_then(|()| self.take_store(110_000)),
            LifeEvent::AllKilled => self.kill_all(),
            LifeEvent::DiskWiped => self.wipe_disk_of_leader(),
            LifeEvent::RollingRestarts => (0..3).try_for_each(|_| self.restart_one_by_one()),
            LifeEvent::FiveControllers => (0..2).try_for_each(|_| self.change_controllers()),
            LifeEvent::LeaderDayAhead => self.elect_leader_a_day_ahead(),
            LifeEvent::LateFence => self.depose_leader_with_fence(),
            LifeEvent::SnapshotOutdated => self.outdate_snapshot_in_transfer(),
        };
        happened.map_err(|broken| format!("{event:?}: {broken}"))?;
        self.come_to_rest()
    }

    fn let_broker_join(&mut self) -> Result<(), Violation> {
        let at = self.layout.last_broker();
        self.servers[at].kill(false);
        self.until_found("the end of a session", |world| {
            world.registration(at).is_none().then_some(())
        })?;
        self.repair(Repair::Start(at));
        self.within(JOIN_MS_MAX, "the broker has not joined", |world| {
            world.servers[at].is_running() && world.registration(at).is_some()
        })
    }

    fn freeze_broker(&mut self) -> Result<(), Violation> {
        let at = self.layout.last_broker();
        let before = self.registration(at).ok_or("the broker has no session")?;
        let until_ms = self.now_ms + 60_000;
        self.servers[at].frozen_until_ms = until_ms;
        self.within(BROKER_MS_MAX, "the broker is not fenced", |world| {
            world.registration(at).is_none()
        })?;
        self.pass(until_ms - self.now_ms)?;
        self.within(BROKER_MS_MAX, "the broker has not registered again", |world| {
            world.registration(at).is_some_and(|now| now != before)
        })?;
        let renewed = self.registration(at);
        self.fence(before)?;
        self.pass(ELECTION_MS_MAX)?;
        if self.registration(at) != renewed {
            return Err(format!("the fence of {before:?} has ended {renewed:?}"));
        }
        Ok(())
    }

    /// Lets the leader propose the end of a session.
    pub(super) fn fence(&self, session: BrokerAuthor) -> Result<(), Violation> {
        let leader = &self.servers[self.leader().ok_or("there is no leader")?];
        let control = leader.controller().ok_or("there is no leader")?.controller().api();
        leader.spawn(async move { control.fence_broker(session).await.expect("it leads") });
        Ok(())
    }

    fn take_store(&mut self, ms: u64) -> Result<(), Violation> {
        self.servers.iter().for_each(|server| server.store.set_outage(true));
        self.pass(ms)?;
        self.repair(Repair::EndOutage);
        self.until_clients_write(None, STORE_BACK_MS_MAX).map(drop)
    }

    fn kill_all(&mut self) -> Result<(), Violation> {
        self.servers.iter_mut().for_each(|server| server.kill(true));
        self.start_all();
        self.within(READY_MS_MAX, "a node is not ready", |world| world.all_nodes_run().is_ok())
    }

    fn wipe_disk_of_leader(&mut self) -> Result<(), Violation> {
        self.lose_disk(self.leader().ok_or("there is no leader")?);
        self.write_until(ELECTION_MS_MAX, |world| world.members_are_settled().is_ok())
    }

    fn restart_one_by_one(&mut self) -> Result<(), Violation> {
        self.begin_rolling_restart();
        self.write_until(HAND_OVER_MS_MAX, |world| {
            world.operator.next_restart.is_none() && world.all_nodes_run().is_ok()
        })
    }

    fn change_controllers(&mut self) -> Result<(), Violation> {
        if self.layout.spare_controllers().is_empty() {
            return Err("this seed has no spare controllers".to_owned());
        }
        self.change_number_of_controllers();
        self.write_until(ELECTION_MS_MAX, |world| world.members_are_settled().is_ok())
    }

    /// Replicated time continues at twice real speed at most, so nothing expires or is deleted early.
    fn elect_leader_a_day_ahead(&mut self) -> Result<(), Violation> {
        let leader = self.leader().ok_or("there is no leader")?;
        let (began_ms, before) = (self.now_ms, self.replicated_ms()?);
        self.servers[leader].kill(true);
        let others = self.servers.iter().filter(|other| other.is_controller() && other.is_up());
        others.for_each(|other| other.clock.clock.advance(DAY_MS));
        let until_ms = self.now_ms + 30_000;
        self.write_until(ELECTION_MS_MAX, |world| world.now_ms >= until_ms)?;
        let (passed, real) = (self.replicated_ms()? - before, (self.now_ms - began_ms) as i64);
        // The last command before the kill can be as old as a producer's rest.
        if passed > 2 * real + PRODUCER_MS_MAX as i64 {
            return Err(format!("replicated time has advanced by {passed} ms in {real} ms"));
        }
        Ok(())
    }

    /// The time of the leader's state.
    fn replicated_ms(&self) -> Result<i64, Violation> {
        let leader = self.leader().and_then(|at| self.servers[at].controller());
        Ok(leader.ok_or("there is no leader")?.controller().state().time().0)
    }

    /// Runs for some time.
    pub(super) fn pass(&mut self, ms: u64) -> Result<(), Violation> {
        let until_ms = self.now_ms + ms;
        self.within(ms, "time stands still", |world| world.now_ms >= until_ms)
    }

    /// Runs until a condition holds, which it must within some time.
    pub(super) fn within(
        &mut self,
        ms_max: u64,
        otherwise: &str,
        holds: impl Fn(&mut Self) -> bool,
    ) -> Result<(), Violation> {
        let deadline_ms = self.now_ms + ms_max;
        while !holds(self) {
            if self.now_ms > deadline_ms {
                return Err(format!("L3: {otherwise} after {ms_max} ms"));
            }
            self.turn()?;
        }
        Ok(())
    }

    /// Runs until an operation is done. Meanwhile the clients of no zone pause for longer than `silence_ms_max`.
    fn write_until(
        &mut self,
        silence_ms_max: u64,
        is_done: impl Fn(&mut Self) -> bool,
    ) -> Result<(), Violation> {
        let deadline_ms = self.now_ms + OPERATION_MS_MAX;
        while !is_done(self) {
            if self.now_ms > deadline_ms {
                return Err(format!("L3: it has not ended after {OPERATION_MS_MAX} ms"));
            }
            self.until_clients_write(None, silence_ms_max + PRODUCER_MS_MAX)?;
        }
        Ok(())
    }
}

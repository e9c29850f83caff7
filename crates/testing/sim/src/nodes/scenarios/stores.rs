//! The store is full, slow, or away at a start or when a commit needs a claim.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_archive::read_archive;
use ottla_control_plane::limits::TRANSFER_DEADLINE;
use ottla_control_plane::state::State;
use ottla_model::ClusterId;
use ottla_object_io::faults::{FaultRates, Latency};

use super::outages::steady;
use super::steps::{HARM_MS, IDLE_MS, small_cluster};
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{ClientSet, INLINE_IN_NEW_CLUSTER, Layout};
use crate::nodes::log_lines::{await_line, is_line_awaited};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The longest time of a request to a slow store.
const SLOW_REQUEST: Duration = Duration::from_secs(3);

/// A batch that needs no request of the store is acknowledged in this time, with the rest of its producer.
const INLINE_MS_MAX: u64 = 1_000;

/// From its hand-over, a leader learns in this time that its successor has completed the archive.
const STOP_MS_MAX: u64 = 8_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "restart_on_full_store",
        layout: inline_cluster,
        run: World::restart_on_full_store,
        defect: Some((RuleDefect::FullStoreNotRecognised, "L3")),
    },
    Scenario {
        name: "stop_on_slow_store",
        layout: inline_cluster,
        run: World::stop_on_slow_store,
        defect: Some((RuleDefect::StopCutShort, "I-ACK")),
    },
    Scenario {
        name: "stop_with_late_successor",
        layout: || steady(inline_cluster()),
        run: World::stop_with_late_successor,
        defect: None,
    },
    Scenario {
        name: "start_on_refusing_store",
        layout: inline_cluster,
        run: World::start_on_refusing_store,
        defect: None,
    },
    Scenario {
        name: "record_after_pause",
        layout: || steady(inline_cluster()),
        run: World::write_after_pause,
        defect: Some((RuleDefect::ProducersNotReported, "L3")),
    },
    Scenario {
        name: "planned_leader_change",
        layout: || steady(inline_cluster()),
        run: World::stop_leader_with_lease,
        defect: Some((RuleDefect::LeaseNotLent, "L3")),
    },
];

fn inline_cluster() -> Layout {
    let mut layout = small_cluster(3, ClientSet::Producers);
    layout.servers.iter_mut().for_each(|server| server.set((INLINE_IN_NEW_CLUSTER, "true")));
    layout
}

impl World {
    fn begin_inline(&mut self) -> Result<(), Violation> {
        self.owner.expect_inline();
        self.begin()
    }

    /// All nodes start on a full store, and acknowledge nothing until it has room.
    fn restart_on_full_store(&mut self) -> Result<(), Violation> {
        self.begin_inline()?;
        let is_recognised = !self.has(RuleDefect::FullStoreNotRecognised);
        for server in &self.servers {
            server.store.set_full(is_recognised);
            server.store.set_write_capacity(Some(0));
        }
        self.pass(HARM_MS)?;
        let acknowledged = self.owner.acknowledged();
        self.lose_power();
        self.until_nodes_run()?;
        self.pass(HARM_MS)?;
        if self.owner.acknowledged() > acknowledged {
            return Err("I-OWNER: records are acknowledged without a claim".to_owned());
        }
        for server in &self.servers {
            server.store.set_full(false);
            server.store.set_write_capacity(None);
        }
        self.end()
    }

    /// I-ACK: after a stop of all controllers, the archive has every record that was acknowledged before it.
    fn stop_on_slow_store(&mut self) -> Result<(), Violation> {
        self.begin_inline()?;
        let latency = Latency { usual: SLOW_REQUEST, ..Latency::default() };
        let slow = FaultRates { latency, ..FaultRates::default() };
        self.servers.iter().for_each(|server| server.store.set_rates(slow));
        let before = self.owner.acknowledged();
        self.within(HARM_MS, "nothing is acknowledged", |world| {
            world.owner.acknowledged() > before
        })?;
        let stopped = self.leaders_state().ok_or("there is no leader")?;
        let is_cut_short = self.has(RuleDefect::StopCutShort);
        for server in self.servers.iter_mut().filter(|server| server.is_controller()) {
            server.is_wanted = false;
            if is_cut_short || !server.stop() {
                server.kill(false);
            }
        }
        self.within(RETURN_MS_MAX, "a controller has not stopped", |world| {
            !world.servers.iter().any(|server| server.is_controller() && server.is_up())
        })?;
        let archived = self.archived_state(stopped.cluster())?;
        let is_archived = stopped.all_offsets().all(|offsets| {
            let bounds = archived.bounds(offsets.partition);
            bounds.is_some_and(|bounds| bounds.high_watermark >= offsets.bounds.high_watermark)
        });
        if !is_archived {
            return Err("I-ACK: the archive lacks records after a stop".to_owned());
        }
        Ok(())
    }

    /// A leader that stops takes itself for the last leader, and then loses the store. Its successor is late, and
    /// completes the archive. The stop must learn that, and end at once.
    fn stop_with_late_successor(&mut self) -> Result<(), Violation> {
        self.begin_inline()?;
        let leader = self.leader().ok_or("there is no leader")?;
        // Until the stop, each request ends within `HAND_OVER_AFTER`, so the leader stays.
        let latency = Latency { usual: SLOW_REQUEST, ..Latency::default() };
        self.servers[leader].store.set_rates(FaultRates { latency, ..FaultRates::default() });
        self.pass(HARM_MS)?;
        // No write that begins with the hand-over ends before the transfer is given up.
        let usual = 2 * TRANSFER_DEADLINE + Duration::from_millis(200);
        let latency = Latency { usual, ..Latency::default() };
        self.servers[leader].store.set_rates(FaultRates { latency, ..FaultRates::default() });
        await_line("transferring leadership");
        self.servers[leader].is_wanted = false;
        self.servers[leader].stop();
        self.within(RETURN_MS_MAX, "the leader does not hand over", |_| !is_line_awaited())?;
        self.servers[leader].store.set_outage(true);
        let until_ms = self.now_ms + TRANSFER_DEADLINE.as_millis() as u64 + 200;
        for (at, server) in self.servers.iter_mut().enumerate() {
            if at != leader && server.is_controller() {
                server.frozen_until_ms = until_ms;
            }
        }
        // A successor whose loan has lapsed first waits for the lease.
        self.pass(TRANSFER_DEADLINE.as_millis() as u64)?;
        self.within(STOP_MS_MAX / 2, "the hand-over was not repeated", |world| {
            world.leader().is_some_and(|at| at != leader)
        })?;
        self.until_clients_write(None, RETURN_MS_MAX)?;
        self.within(STOP_MS_MAX / 2, "the stop has missed the end of the archive", |world| {
            !world.servers[leader].is_up()
        })?;
        self.servers[leader].store.set_rates(FaultRates::default());
        self.servers[leader].store.set_outage(false);
        self.start_again(leader);
        self.end()
    }

    /// L3: the first record of a connected producer needs no claim.
    fn write_after_pause(&mut self) -> Result<(), Violation> {
        self.begin_inline()?;
        self.client().set_idle(true);
        self.pass(2 * IDLE_MS)?;
        self.servers.iter().for_each(|server| server.store.set_outage(true));
        self.client().set_idle(false);
        self.acknowledge_without_store()
    }

    /// L3: the successor of a leader that stops commits before its own claim.
    fn stop_leader_with_lease(&mut self) -> Result<(), Violation> {
        self.begin_inline()?;
        self.pass(HARM_MS)?;
        let leader = self.leader().ok_or("there is no leader")?;
        let others = self.servers.iter().enumerate().filter(|(at, _)| *at != leader);
        others.for_each(|(_, server)| server.store.set_outage(server.is_controller()));
        if self.has(RuleDefect::LeaseNotLent) {
            self.transfer_leadership(leader, self.layout.other_controller(leader))?;
        }
        self.servers[leader].stop();
        self.within(RETURN_MS_MAX, "no other controller leads", |world| {
            world.leader().is_some_and(|at| at != leader)
        })?;
        self.acknowledge_without_store()
    }

    /// A batch that is sent from now on is acknowledged at once. The store then returns.
    fn acknowledge_without_store(&mut self) -> Result<(), Violation> {
        let before = self.owner.acknowledged_or_in_flight();
        self.within(INLINE_MS_MAX, "a batch waits for a claim", |world| {
            world.owner.acknowledged() > before
        })?;
        self.servers.iter().for_each(|server| server.store.set_outage(false));
        self.start_all();
        self.end()
    }

    /// The state that the archive has.
    fn archived_state(&mut self, cluster: ClusterId) -> Result<State, Violation> {
        let store = Arc::clone(&self.servers[0].store);
        store.set_rates(FaultRates::default());
        self.ask(|_| async move {
            let archived = read_archive(&*store, cluster).await;
            archived.map(|archived| archived.state).map_err(io::Error::other)
        })
    }

    /// No start fails while the store refuses every request.
    fn start_on_refusing_store(&mut self) -> Result<(), Violation> {
        self.begin_inline()?;
        self.servers.iter().for_each(|server| server.store.set_outage(true));
        self.lose_power();
        let until_ms = self.now_ms + 2 * HARM_MS;
        while self.now_ms < until_ms {
            self.turn()?;
            if let Some(error) = &self.operator.error {
                return Err(format!("L3: a start has not waited for the store: {error}"));
            }
        }
        self.servers.iter().for_each(|server| server.store.set_outage(false));
        self.until_nodes_run()?;
        self.end()
    }
}

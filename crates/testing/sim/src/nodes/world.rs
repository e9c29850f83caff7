//! The world: its processes, its time, and the order of a run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_env::{Clock, Random};
use ottla_model::{PartitionIndex, TimestampMs};
use ottla_node::Node;
use ottla_simulated_system::set_uptime;

use super::client::{Client, SHORT_LIVED, TOPIC};
use super::client_zone::{ClientZone, MEMBERS, start_clients};
use super::counts::{Counts, Report, SIMULATED_MS};
use super::defects::Defect;
use super::fault_events::DueEvent;
use super::faults::Faults;
use super::layout::{ClientPlace, Layout};
use super::lock;
use super::network::Network;
use super::node_checker::{CheckSummary, NodeChecker};
use super::operator::Operator;
use super::owner_checker::OwnerChecker;
use super::process::Process;
use super::producer::Producer;
use super::progress::Progress;
use super::reader::Reader;
use super::runs::Machines;
use super::scenarios::RuleDefect;
use super::server::{Server, SnapshotCounts, Surroundings};
use super::store::Diversions;
use super::trace::Trace;
use super::trimmer;
use crate::protocol::bucket::Bucket;
use crate::protocol::checker::{ProducerKind, Violation};

/// The wall clock at the beginning: 2026-01-01.
const BEGIN: TimestampMs = TimestampMs(1_767_225_600_000);
/// The time since the machines' start, at the beginning.
const UPTIME: Duration = Duration::from_secs(86_400);
/// Everything else that must happen after the last fault happens within this time.
const REST_MS_MAX: u64 = 180_000;
/// L1: the time from the last fault to the first acknowledged batches in all zones.
const WRITES_MS_MAX: u64 = 10_000;
/// L1: the time from the last fault until consumers have read everything.
const READ_MS_MAX: u64 = 60_000;
/// O3: the time from the last fault until the bucket has no orphans: twice their age, and the delay of condemned
/// objects, which can pass at half of real speed.
const CLEAN_MS_MAX: u64 = 2 * 30_000 + 2 * 20_000;
pub(super) const SECOND_MS: u64 = 1_000;
/// A pause in real time: longer than h2 remembers a cancelled stream.
const PAUSE: Duration = Duration::from_millis(1_100);
/// The simulated time with pauses. Nodes that look for each other cancel many streams.
const PAUSES_UNTIL_MS: u64 = 300;
/// Owners of a broker's memory that have none without clients.
const OWNERS_AT_REST: [&str; 9] = [
    "produce",
    "requests",
    "calls",
    "decoded_calls",
    "fetch_plans",
    "fetch_sessions",
    "fetch_positions",
    "answers",
    "group_requests",
];
/// The time between two looks at a condition.
const BETWEEN_CONDITIONS_MS: u64 = 100;
/// The length of a turn while little happens.
const QUIET_TURN_MS: u64 = 10;
/// Clients are busy until this time. Then busy and quiet times follow each other, as in real clusters.
const BUSY_UNTIL_MS: u64 = 30_000;
/// The mean length of each, in seconds.
const PHASE_SECONDS: u64 = 20;
/// The part of busy times.
const BUSY: f64 = 0.1;
/// The part of the runs that use the inline route.
const INLINE: f64 = 0.6;
/// The rests of clients in quiet times, in proportion to busy ones.
const QUIET_PACE: u64 = 10;

/// See the module.
pub struct World {
    pub(super) now_ms: u64,
    pub(super) turns: Turns,
    pub(super) random: Random,
    /// The right time.
    pub(super) clock: Clock,
    pub(super) layout: Layout,
    pub(super) shared: Surroundings,
    pub(super) servers: Vec<Server>,
    pub(super) zones: Vec<ClientZone>,
    pub(super) checker: NodeChecker,
    pub(super) owner: OwnerChecker,
    pub(super) progress: Progress,
    pub(super) faults: Faults,
    /// The ends of faults, and second faults, by their time.
    pub(super) due: BTreeMap<u64, Vec<DueEvent>>,
    /// The number of faults of each kind; of single failures, the time without writes.
    pub(super) fault_counts: Counts,
    pub(super) operator: Operator,
}

/// The length of turns in milliseconds.
pub(super) struct Turns {
    /// Now.
    pub ms: u64,
    /// While clients are busy.
    busy_ms: u64,
    /// Whether the world stands still in real time between some turns.
    has_pauses: bool,
}

impl World {
    /// Nodes that have not started yet, and their clients. `ms` is the time with faults of a whole run.
    pub fn new(
        seed: u64,
        machines: Machines,
        trace: Trace,
        defect: Option<Defect>,
        ms: u64,
    ) -> Self {
        let random = Random::seeded(seed);
        let (mut layout, turn_ms) = match machines {
            Machines::Cluster => (Layout::cluster(&random), if random.chance(0.1) { 1 } else { 5 }),
            Machines::One => (Layout::one_node(), 1),
        };
        layout.draw_settings(&random);
        // A run of a cluster is short: one that looks for a defect has no time to lose.
        let has_all_faults = machines == Machines::Cluster && defect.is_some();
        let mut faults = Faults::draw(&random, layout.servers.len(), has_all_faults);
        if matches!(defect, Some(Defect::DelayFromProposal | Defect::RestoredOutOfOrder)) {
            // They have events of their own, which other faults could end.
            faults = Faults::none();
        }
        let mut inline = None;
        // The seeds that find a planted defect are known without these.
        if defect.is_none() {
            let more = Random::seeded(!seed);
            faults.draw_more(&more, ms / SECOND_MS);
            layout.draw_memory(&more);
            layout.draw_archive(&more);
            layout.draw_group_protocol(&more);
            layout.draw_delivery_timeout(&more);
            layout.draw_differences(&more);
            faults.draw_mistakes(&more, layout.servers.len());
            layout.draw_timestamps(&more);
            layout.draw_staging(&Random::seeded(seed.rotate_left(32)));
            inline = more.chance(INLINE).then_some(more);
        }
        let mut world = Self::assemble(random, (layout, turn_ms), faults, trace, (defect, None));
        world.operator.inline = inline;
        if defect.is_none() {
            world.draw_actors(seed);
        }
        world
    }

    /// The nodes of a directed scenario, without random faults.
    pub(super) fn directed(
        seed: u64,
        layout: Layout,
        trace: Trace,
        defect: Option<RuleDefect>,
    ) -> Self {
        let (random, faults) = (Random::seeded(seed), Faults::none());
        Self::assemble(random, (layout, QUIET_TURN_MS), faults, trace, (None, defect))
    }

    fn assemble(
        random: Random,
        (layout, turn_ms): (Layout, u64),
        faults: Faults,
        trace: Trace,
        (defect, rule_defect): (Option<Defect>, Option<RuleDefect>),
    ) -> Self {
        set_uptime(UPTIME);
        let part = || Random::seeded(random.u64());
        let shared = Surroundings {
            bucket: Arc::new(Mutex::new(Bucket::default())),
            diversions: Diversions::default(),
            store_requests: Arc::default(),
            is_archive_failing: Arc::default(),
            are_disks_full: Arc::default(),
            network: Network::new(part(), trace.clone()),
            trace: trace.clone(),
            defect,
            rule_defect,
        };
        let servers = layout.servers.iter().cloned().map(|place| {
            let mut server = Server::new(place, BEGIN, part(), shared.clone());
            server.set_faults(&faults);
            server
        });
        let servers = servers.collect();
        let clock = Clock::manual(BEGIN);
        let first = Client::new(layout.clients[0].clone(), part(), clock.clone(), trace);
        let mut progress = Progress::default();
        let zones = layout.clients.iter().map(|place| {
            let process = Process::new(place.address, &shared.network, 0);
            let zone = ClientZone { process, client: first.at(place.clone()) };
            start_clients(place, &zone, &mut progress);
            zone
        });
        let zones = zones.collect();
        Self {
            now_ms: 0,
            turns: Turns { ms: turn_ms, busy_ms: turn_ms, has_pauses: false },
            random,
            clock,
            layout,
            shared,
            servers,
            zones,
            checker: NodeChecker::new(first.has_retention()),
            owner: OwnerChecker::new(first.has_retention()),
            progress,
            faults,
            due: BTreeMap::new(),
            fault_counts: Counts::default(),
            operator: Operator::default(),
        }
    }

    /// Any client: all share their events and their end.
    pub(super) fn client(&self) -> &Client {
        &self.zones[0].client
    }

    /// Runs with faults for some time, then without until everything is at rest.
    pub fn run(mut self, ms: u64) -> Result<Report, Violation> {
        self.run_with_faults(ms)?;
        self.come_to_rest()
    }

    /// Ends all faults, and runs until everything is at rest. Then the bucket must be clean, and a restart must
    /// show all records again.
    pub(super) fn come_to_rest(mut self) -> Result<Report, Violation> {
        self.heal();
        let healed_ms = self.now_ms;
        let progress_ms = self.clients_write_again()?;
        // Producers write on until all have shown progress. The other bounds count without that time.
        let healed_ms = healed_ms + progress_ms;
        self.finish_clients()?;
        self.check_time("L1", ("ms until all was read", self.now_ms - healed_ms), READ_MS_MAX)?;
        self.run_until(Self::members_are_settled)?;
        self.audit_ledger()?;
        let before_audit_ms = self.now_ms;
        self.audit_queue()?;
        self.audit_table()?;
        let healed_ms = healed_ms + self.now_ms - before_audit_ms;
        self.turns.ms = QUIET_TURN_MS;
        self.run_until(Self::buffers_are_empty)?;
        self.run_until(|world| world.owner.all_are_moved())?;
        self.run_until(|world| world.checker.none_overdue(&lock(&world.shared.bucket)))?;
        let clean = ("ms until the bucket was clean", self.now_ms - healed_ms);
        self.check_time("O3", clean, CLEAN_MS_MAX)?;
        self.run_until(|world| world.checker.no_orphans(&lock(&world.shared.bucket)))?;
        self.checker.references_are_whole(&lock(&self.shared.bucket))?;
        let bytes = self.checker.bucket_is_small(&lock(&self.shared.bucket))?;
        self.fault_counts.add("bytes of objects at rest", bytes.stored);
        self.fault_counts.add("bytes of extents at rest", bytes.live);
        self.turns.ms = self.turns.busy_ms;
        self.read_again_after_power_loss()?;
        Ok(self.report())
    }

    /// Runs with faults for some time, and ends in the middle of them. `has_pauses`: it stands still in real
    /// time now and then, which changes nothing.
    pub fn run_begin(mut self, ms: u64, has_pauses: bool) -> Result<Report, Violation> {
        self.turns.has_pauses = has_pauses;
        self.run_with_faults(ms)?;
        Ok(self.report())
    }

    fn run_with_faults(&mut self, ms: u64) -> Result<(), Violation> {
        if self.faults.planned.late_broker.is_some() {
            let last = self.layout.last_broker();
            self.servers[last].is_wanted = false;
        }
        if self.faults.more.has_trims {
            let ClientZone { process, client } = &self.zones[0];
            client.expect_trims();
            process.spawn(trimmer::run(client.clone()));
        }
        self.start_all();
        while self.now_ms < ms {
            if self.now_ms.is_multiple_of(SECOND_MS) {
                if self.now_ms >= BUSY_UNTIL_MS && self.random.below(PHASE_SECONDS) == 0 {
                    let is_busy = self.random.chance(BUSY);
                    self.set_busy(is_busy);
                }
                self.check_progress()?;
                self.draw_faults();
                self.draw_inline_change();
                self.run_actors();
                self.draw_mistakes(ms - self.now_ms);
            }
            if self.turns.has_pauses
                && self.now_ms < PAUSES_UNTIL_MS
                && self.now_ms.is_multiple_of(50)
            {
                #[expect(clippy::disallowed_methods, reason = "real time is what must not matter")]
                std::thread::sleep(PAUSE);
            }
            self.turn()?;
        }
        Ok(())
    }

    pub(super) fn report(self) -> Report {
        let Self { now_ms, servers, checker, owner, fault_counts: mut events, .. } = self;
        for SnapshotCounts { written, installed } in servers.iter().map(Server::snapshots) {
            events.add("Raft snapshots", written);
            events.add("Raft snapshots installed", installed);
        }
        events.add("inline batches acknowledged", owner.inline);
        let CheckSummary { stored, read, gone, evaluated } = checker.summary();
        events.add(SIMULATED_MS, now_ms);
        events.add("nodes", servers.len() as u64);
        events.add("batches stored", stored);
        events.add("batches read", read);
        events.add("records expired or deleted", gone);
        let mut checks = Counts::default();
        evaluated.into_iter().for_each(|(promise, count)| checks.add(promise, count));
        checks.add("I-OWNER", owner.evaluated);
        Report { events, checks }
    }

    /// L1: new producers in all zones can write soon after the last fault. L4: then all clients make progress.
    /// Returns the time that L4 needed.
    fn clients_write_again(&mut self) -> Result<u64, Violation> {
        for (zone, place) in self.layout.clients.iter().enumerate() {
            self.add_producer(zone, place.clone(), 9);
        }
        let ms = self.until_clients_write(None, REST_MS_MAX)?;
        self.check_time("L1", ("ms until clients wrote", ms), WRITES_MS_MAX)?;
        let ms = self.until_all_progress(REST_MS_MAX)?;
        self.check_time("L4", ("ms until all made progress", ms), READ_MS_MAX).map(|()| ms)
    }

    /// Starts one more producer in a zone, with a number that no other one there has. `place` has its brokers.
    pub(super) fn add_producer(&self, zone: usize, place: ClientPlace, number: u64) {
        let ClientZone { process, client } = &self.zones[zone];
        let partition = (TOPIC, PartitionIndex(zone as i32));
        let id = 10 * zone as u64 + number;
        process.spawn(Producer::new(client.at(place), id, ProducerKind::Plain, partition).run());
    }

    /// Compares a time since the last fault with its bound. A control plane that was being restored from the bucket
    /// has no bound.
    fn check_time(
        &mut self,
        promise: &'static str,
        (name, ms): (&'static str, u64),
        ms_max: u64,
    ) -> Result<(), Violation> {
        self.fault_counts.add(name, ms);
        if self.operator.was_restoring {
            return Ok(());
        }
        self.checker.count(promise);
        if ms > ms_max { Err(format!("{promise}: {ms} {name}, allowed {ms_max}")) } else { Ok(()) }
    }

    /// B1: without clients, no broker holds memory for them.
    fn buffers_are_empty(&mut self) -> Result<(), Violation> {
        for server in &self.servers {
            let Some(node) = server.node() else { continue };
            for owner in OWNERS_AT_REST {
                let bytes = node.metrics().memory.bytes.with([owner]).get();
                if bytes != 0 {
                    return Err(format!("B1: {} has {bytes} bytes of {owner}", server.address()));
                }
            }
            self.checker.count("B1");
        }
        Ok(())
    }

    /// Lets producers finish, then consumers read everything.
    pub(super) fn finish_clients(&mut self) -> Result<(), Violation> {
        self.client().stop_producers();
        let readers = self.zones.iter().filter(|zone| zone.client.has_moves()).count() as u64;
        let consumers = 1 + readers + MEMBERS * self.zones.len() as u64;
        self.run_until(|world| world.client().only_run(consumers))?;
        self.run_until(|world| world.checker.all_is_read())?;
        self.client().stop_consumers();
        self.run_until(|world| world.client().only_run(0))
    }

    /// Fails while a node has not started.
    pub(super) fn all_nodes_run(&mut self) -> Result<(), Violation> {
        match self.servers.iter().find(|server| server.is_wanted && !server.is_running()) {
            Some(server) => Err(format!("{} has not started", server.address())),
            None => Ok(()),
        }
    }

    /// D1: all records survive a loss of power everywhere.
    fn read_again_after_power_loss(&mut self) -> Result<(), Violation> {
        self.servers.iter_mut().for_each(|server| server.kill(true));
        self.start_all();
        self.checker.expect_to_read_again();
        self.owner.expect_last_reader();
        self.client().resume_consumers();
        for topic in [TOPIC, SHORT_LIVED] {
            let zone = &self.zones[0];
            zone.process.spawn(Reader::new(zone.client.clone(), topic).run());
        }
        self.run_until(|world| world.checker.all_is_read_again())?;
        self.owner.all_are_found()
    }

    /// Runs until a condition holds.
    ///
    /// # Errors
    /// L1: it does not hold in time.
    pub(super) fn run_until(
        &mut self,
        condition: impl Fn(&mut Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let deadline_ms = self.now_ms + REST_MS_MAX;
        while let Err(missing) = condition(self) {
            if self.now_ms > deadline_ms {
                let error = self.operator.error.as_deref().unwrap_or("none");
                return Err(format!(
                    "L1: after {REST_MS_MAX} ms without faults: {missing}; last error of a start: {error}"
                ));
            }
            let next_ms = self.now_ms + BETWEEN_CONDITIONS_MS;
            while self.now_ms < next_ms {
                self.turn()?;
            }
        }
        Ok(())
    }

    /// Advances everything by a turn, then checks every promise.
    pub(super) fn turn(&mut self) -> Result<(), Violation> {
        self.now_ms += self.turns.ms;
        set_uptime(UPTIME + Duration::from_millis(self.now_ms));
        self.shared.trace.set_now(self.now_ms);
        self.clock.advance(self.turns.ms as i64);
        self.servers.iter_mut().for_each(|server| server.clock.pass(self.turns.ms));
        lock(&self.shared.bucket).now_ms = self.clock.now().0;
        self.run_due_events();
        if self.now_ms.is_multiple_of(SECOND_MS) {
            self.operate();
        }
        self.shared.network.deliver(self.now_ms);
        for zone in &self.zones {
            zone.process.run_turn(self.turns.ms, self.now_ms);
        }
        for at in 0..self.servers.len() {
            let ended = self.servers[at].run_turn(self.turns.ms, self.now_ms);
            if !self.may_end(at) {
                ended?;
            }
            self.bring_back(at);
        }
        self.run_strays();
        self.restore_disks();
        self.check_turn()
    }

    fn check_turn(&mut self) -> Result<(), Violation> {
        self.check_ledger()?;
        self.check_table()?;
        let events = self.client().take_events();
        self.progress.observe(&events, self.now_ms);
        self.owner.check_turn(&lock(&self.shared.bucket), &events)?;
        if !self.layout.has_one_history {
            lock(&self.shared.bucket).changed.clear();
            return Ok(());
        }
        let controllers: Vec<Arc<Node>> =
            self.servers.iter().filter_map(Server::controller).collect();
        if self.shared.defect == Some(Defect::DelayFromProposal) {
            self.show_delay_from_proposal(&controllers);
        }
        let states = self.servers.iter().filter_map(Server::state).collect();
        self.checker.check_turn(&controllers, states, &mut lock(&self.shared.bucket), events)?;
        if self.sees_all_controllers() {
            self.checker.seen_all(self.clock.now());
        }
        Ok(())
    }

    /// Begins a busy or a quiet time of the clients.
    pub(super) fn set_busy(&mut self, is_busy: bool) {
        self.client().set_pace(if is_busy { 1 } else { QUIET_PACE });
        self.turns.ms = if is_busy { self.turns.busy_ms } else { QUIET_TURN_MS };
    }
}

//! The faults of a run as they happen, and their ends.

use ottla_object_io::faults::FaultRates;

use super::defects::Defect;
use super::faults::{Faults, PlannedEvents};
use super::world::{SECOND_MS, World};

/// The farthest that a wall clock jumps.
const CLOCK_JUMP_MS_MAX: u64 = 3_600_000;

/// The longest throttling of a process. It counts as healthy meanwhile, so its clients must make progress.
const THROTTLE_MS_MAX: u64 = 150_000;

/// The longest time between an event and the second fault that follows it.
const SECOND_FAULT_MS_MAX: u64 = 1_500;
/// The share of events that a second fault follows.
const SECOND_FAULT_SHARE: f64 = 0.3;

/// An event that was planned for a time.
#[derive(Clone, Copy, Debug)]
pub enum DueEvent {
    Repair(Repair),
    /// A fault that begins while nodes still recover from another event.
    SecondFault,
}

/// The end of a fault.
#[derive(Clone, Copy, Debug)]
pub enum Repair {
    /// Starts the node with this place in the list.
    Start(usize),
    HealNetwork,
    CorrectNames,
    EndOutage,
    /// Ends the processes that were started by mistake.
    EndStrays,
    /// The store refuses no more requests than usual.
    EndBurst,
}

impl World {
    /// Draws the faults that begin in this second.
    pub(super) fn draw_faults(&mut self) {
        let Faults { kill, freeze, cut, outage, burst, clock_jump, lost_disk, .. } = self.faults;
        let random = self.random.clone();
        let happens = |every: Option<u64>| every.is_some_and(|seconds| random.below(seconds) == 0);
        let now = Some(self.now_ms / SECOND_MS);
        if self.faults.all_disks == now || self.faults.more.all_disks == now {
            self.lose_all_disks();
        }
        if self.shared.defect == Some(Defect::RestoredOutOfOrder) {
            self.show_order_of_restore();
        }
        let at = random.below(self.servers.len() as u64) as usize;
        if happens(kill) && self.servers[at].is_up() {
            self.kill(at);
        }
        if happens(freeze) && self.now_ms >= self.servers[at].frozen_until_ms {
            self.count_fault("freeze");
            let until_ms = self.now_ms + random.below(20_000);
            self.servers[at].frozen_until_ms = until_ms;
            let address = self.servers[at].address();
            self.shared.trace.note(format_args!("{address} is frozen until {until_ms}"));
        }
        if happens(cut) {
            self.cut();
        }
        if happens(outage) {
            self.count_fault("outage");
            // Of the store, or of one node's way to it.
            let is_whole = random.chance(0.5);
            for one in (0..self.servers.len()).filter(|one| is_whole || *one == at) {
                self.servers[one].store.set_outage(true);
                self.progress.without_store.insert(one);
            }
            self.repair_within(self.faults.outage_ms_max, Repair::EndOutage);
        }
        if happens(burst) {
            self.count_fault("burst of refusals");
            let refused = 0.2 + 0.7 * random.below(100) as f64 / 100.0;
            let rates = FaultRates { refused, ..self.faults.store };
            self.servers.iter().for_each(|server| server.store.set_rates(rates));
            self.repair_within(30_000, Repair::EndBurst);
        }
        if happens(clock_jump) {
            self.count_fault("clock jump");
            let jump_ms = random.below(2 * CLOCK_JUMP_MS_MAX) as i64 - CLOCK_JUMP_MS_MAX as i64;
            self.servers[at].clock.clock.advance(jump_ms);
        }
        if happens(lost_disk) {
            self.lose_disk(at);
        }
        let server = &mut self.servers[at];
        if happens(self.faults.more.disk_error) && server.is_controller() && server.is_up() {
            server.fail_disk();
        }
        if happens(self.faults.more.throttle) {
            self.count_fault("throttle");
            self.servers[at].throttle_until(self.now_ms + random.below(THROTTLE_MS_MAX));
        }
        self.draw_planned_events(at);
    }

    /// Draws what the operator begins in this second.
    fn draw_planned_events(&mut self, at: usize) {
        let PlannedEvents { stop, rolling_restart, members, late_broker } = self.faults.planned;
        let random = self.random.clone();
        let happens = |every: Option<u64>| every.is_some_and(|seconds| random.below(seconds) == 0);
        if happens(stop) {
            self.stop_node(at);
        }
        if late_broker == Some(self.now_ms / SECOND_MS) {
            self.count_fault("late broker");
            let last = self.layout.last_broker();
            self.servers[last].is_wanted = true;
            self.repair(Repair::Start(last));
        }
        if happens(rolling_restart) {
            self.begin_rolling_restart();
        }
        if happens(members) {
            self.change_number_of_controllers();
        }
    }

    /// Draws whether a second fault follows an event of this moment.
    pub(super) fn draw_second_fault(&mut self) {
        if self.faults.more.has_second_faults && self.random.chance(SECOND_FAULT_SHARE) {
            self.plan_within(SECOND_FAULT_MS_MAX, DueEvent::SecondFault);
        }
    }

    fn begin_second_fault(&mut self) {
        self.count_fault("second fault");
        let at = self.random.below(self.servers.len() as u64) as usize;
        if self.servers[at].is_up() && self.random.chance(0.5) {
            self.kill(at);
        } else {
            self.cut();
        }
    }

    /// Kills a process, or ends its machine's power.
    fn kill(&mut self, at: usize) {
        let loses_power = self.random.chance(0.5);
        self.count_fault(if loses_power { "power loss" } else { "kill" });
        self.servers[at].kill(loses_power);
        self.repair_within(5_000, Repair::Start(at));
    }

    /// Cuts a zone off, or some links of a machine, often in one direction only.
    fn cut(&mut self) {
        let random = self.random.clone();
        let zones = self.layout.clients.len();
        let (inside, outside) = if zones > 1 && random.chance(0.3) {
            self.count_fault("zone cut off");
            self.layout.split(random.below(zones as u64) as usize)
        } else {
            self.count_fault("cut");
            let at = random.below(self.servers.len() as u64) as usize;
            let address = self.servers[at].address();
            let mut others = self.layout.addresses();
            others.retain(|other| *other != address && (zones == 1 || random.chance(0.5)));
            (vec![address], others)
        };
        let directions = random.below(4);
        if directions != 1 {
            self.shared.network.cut(&inside, &outside);
        }
        if directions != 2 {
            self.shared.network.cut(&outside, &inside);
        }
        self.repair_within(20_000, Repair::HealNetwork);
    }

    pub(super) fn count_fault(&mut self, fault: &'static str) {
        self.fault_counts.add(fault, 1);
        self.progress.disturbed_ms = self.now_ms;
    }

    pub(super) fn repair_within(&mut self, ms_max: u64, repair: Repair) {
        self.plan_within(ms_max, DueEvent::Repair(repair));
    }

    fn plan_within(&mut self, ms_max: u64, event: DueEvent) {
        let at_ms = self.now_ms + 1 + self.random.below(ms_max);
        self.due.entry(at_ms).or_default().push(event);
    }

    /// Ends the faults whose time has come, and begins second ones.
    pub(super) fn run_due_events(&mut self) {
        while let Some(due) = self.due.first_entry().filter(|due| *due.key() <= self.now_ms) {
            for event in due.remove() {
                match event {
                    DueEvent::Repair(repair) => {
                        self.repair(repair);
                        self.draw_second_fault();
                    }
                    DueEvent::SecondFault => self.begin_second_fault(),
                }
            }
        }
    }

    pub(super) fn repair(&mut self, repair: Repair) {
        self.shared.trace.note(format_args!("{repair:?}"));
        self.progress.disturbed_ms = self.now_ms;
        match repair {
            // A node without its disk would found another cluster.
            Repair::Start(_) if self.operator.restore.is_some() => {}
            Repair::Start(at) => {
                let server = &mut self.servers[at];
                if server.is_wanted && !server.is_up() {
                    server.start(self.now_ms);
                }
            }
            Repair::HealNetwork => self.shared.network.heal(),
            Repair::EndOutage => {
                self.servers.iter().for_each(|server| server.store.set_outage(false));
                for at in std::mem::take(&mut self.progress.without_store) {
                    self.servers[at].store.set_rates(self.faults.store);
                }
            }
            Repair::CorrectNames => self.shared.network.correct_names(),
            Repair::EndStrays => self.end_strays(),
            Repair::EndBurst => {
                let rates = self.faults.store;
                self.servers.iter().for_each(|server| server.store.set_rates(rates));
            }
        }
    }

    /// Starts all nodes that should run.
    pub(super) fn start_all(&mut self) {
        (0..self.servers.len()).for_each(|at| self.repair(Repair::Start(at)));
    }

    /// Starts nodes again that have ended in order, could not start, or have ended by themselves.
    pub(super) fn bring_back(&mut self, at: usize) {
        let mut loses_power = false;
        if let Some(is_in_time) = self.servers[at].stopped_in_time() {
            if !is_in_time {
                self.count_fault("drain cut off");
            }
        } else if let Some(error) = self.servers[at].start_error() {
            self.count_fault("start given up");
            self.shared.trace.note(format_args!("{error}"));
            self.operator.error = Some(error);
        } else if self.servers[at].has_ended() {
            self.count_fault(if self.may_end(at) { "replaced" } else { "disk error" });
            // Only a loss of power shows which writes the disk lacks.
            loses_power = self.random.chance(0.5);
        } else {
            return;
        }
        self.servers[at].kill(loses_power);
        self.repair_within(5_000, Repair::Start(at));
    }

    /// Ends all faults and draws no more.
    pub(super) fn heal(&mut self) {
        self.due.clear();
        self.set_busy(true);
        self.faults = Faults::none();
        let now = self.clock.now();
        for server in &mut self.servers {
            server.frozen_until_ms = 0;
            server.throttle_until(0);
            server.set_faults(&self.faults);
            server.clock.set(now);
            server.clock.drift = 0;
        }
        self.operator.next_restart = None;
        self.operator.was_restoring = self.operator.restore.is_some();
        self.repair(Repair::EndStrays);
        self.start_all();
        self.repair(Repair::CorrectNames);
        self.repair(Repair::HealNetwork);
        self.repair(Repair::EndOutage);
    }
}

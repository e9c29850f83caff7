//! The order of a soak: its set-up, and then in each hour the chores, a fault, the checks and the samples.

use std::sync::Arc;

use ottla_control_plane::state::{State, invariants};
use ottla_env::Random;
use ottla_object_io::keys;

use super::chores::{self, CHORES, ChoreMemory, ChoreShift, ChoreSite, SoakChore};
use super::cluster::{BROKERS, SOURCE, SURVIVORS, SoakCluster};
use super::faults::{SoakFault, is_stormy};
use super::journal::SoakJournal;
use super::samples::{SoakSample, SurvivorTasks};
use super::{HOUR_MS, MINUTE_MS, counters};
use crate::nodes::lock;
use crate::nodes::trace::Trace;
use crate::protocol::checker::Violation;

/// L1: the most turns of a chore that may fail in a row. Each has one fault to bear.
const FAILED_TURNS_MAX: u64 = 6;

/// The Raft entries about which the checker keeps notes: more than any controller is behind.
const CHECKED_ENTRIES: u64 = 20_000;

/// The minute of each hour from which tasks are counted. The fault and the recovery from it are over by then.
const COUNTED_FROM_MINUTE: u64 = 50;

const WEEK_HOURS: u64 = 7 * 24;

/// The terms of a run.
#[derive(Clone, Copy)]
pub struct SoakPlan {
    pub hours: u64,
    pub pace: u64,
    pub has_leak: bool,
    /// Whether the run omits the part of the set-up that takes seconds.
    pub is_miniature: bool,
}

/// A soak in progress.
pub struct SoakRun {
    plan: SoakPlan,
    random: Random,
    cluster: SoakCluster,
    journal: SoakJournal,
    memory: Arc<ChoreMemory>,
    /// The state of the last hour.
    previous: Option<State>,
}

impl SoakRun {
    /// Starts the cluster, creates everything that lasts, and moves the counters near their limits.
    pub fn start(
        seed: u64,
        plan: SoakPlan,
        journal: &SoakJournal,
        log: &Trace,
    ) -> Result<Self, Violation> {
        let random = Random::seeded(seed);
        let cluster = SoakCluster::start(&random, plan.pace, journal, log)?;
        let source = cluster.servers[SOURCE].node().and_then(|node| node.kafka_address());
        let memory = Arc::new(ChoreMemory::new(source.ok_or("the source has no port")?, plan.pace));
        let mut run =
            Self { plan, random, cluster, journal: journal.clone(), memory, previous: None };
        let shift = run.shift(SURVIVORS[1], 0).ok_or("the broker does not run")?;
        run.cluster.call(SURVIVORS[1], chores::set_up(shift.clone()))?;
        counters::move_near_limits(&mut run.cluster, &run.memory)?;
        if !plan.is_miniature {
            counters::use_up_producer_epochs(&mut run.cluster)?;
        }
        for topic in chores::STEADY_TOPICS {
            run.cluster.servers[SURVIVORS[1]].spawn(chores::run_steadily(shift.clone(), topic));
        }
        Ok(run)
    }

    /// Runs all hours.
    pub fn live(mut self) -> Result<(), Violation> {
        let mut day_began = real_seconds();
        for hour in 0..self.plan.hours {
            self.journal.begin_hour(hour);
            let tasks = self.run_hour(hour);
            let samples = self.check_and_measure(tasks)?;
            self.journal.add_samples(&samples);
            if (hour + 1).is_multiple_of(24) {
                let now = real_seconds();
                self.print_progress(hour, now - day_began, &samples);
                day_began = now;
            }
            if (hour + 1).is_multiple_of(WEEK_HOURS) {
                self.journal.print_tables();
            }
        }
        self.journal.check_all_have_succeeded();
        Ok(())
    }

    fn shift(&self, position: usize, hour: u64) -> Option<ChoreShift> {
        let node = self.cluster.servers[position].node()?;
        ChoreShift::new(&node, hour, &self.memory, &self.journal)
    }

    /// A chore begins in each of the first minutes, and the fault among them.
    fn run_hour(&mut self, hour: u64) -> SurvivorTasks {
        let began_ms = self.cluster.now_ms;
        if !is_stormy(hour) {
            self.cluster.return_leadership();
        }
        for (minute, chore) in (0..).zip(CHORES) {
            if hour.is_multiple_of(chore.every_hours) {
                self.begin_chore(chore, hour, minute);
            }
        }
        if let Some(shift) = self.shift(SURVIVORS[1], hour).filter(|_| self.plan.has_leak) {
            chores::plant_leak(&self.cluster.servers[SURVIVORS[1]], &shift);
        }
        let calm_ms = self.random.below(CHORES.len() as u64 * MINUTE_MS);
        self.cluster.run_to(began_ms + calm_ms / self.plan.pace);
        let fault = SoakFault::draw(&self.random, hour);
        self.journal.count_fault(&format!("{fault:?}"));
        self.cluster.suffer(fault, &self.random, hour);
        self.cluster.run_to(began_ms + COUNTED_FROM_MINUTE * MINUTE_MS / self.plan.pace);
        let tasks = self.cluster.run_counting_tasks(began_ms + HOUR_MS / self.plan.pace);
        for chore in CHORES {
            self.journal.check_progress(chore.name, FAILED_TURNS_MAX * chore.every_hours);
        }
        for topic in chores::STEADY_TOPICS {
            self.journal.check_progress(topic, FAILED_TURNS_MAX);
        }
        tasks
    }

    /// The surviving broker has every second turn of a chore.
    fn begin_chore(&self, chore: &'static SoakChore, hour: u64, minute: u64) {
        let turn = (hour / chore.every_hours + minute) as usize;
        let position = match chore.site {
            ChoreSite::Cluster => [BROKERS[0], BROKERS[1], BROKERS[0], BROKERS[2]][turn % 4],
            ChoreSite::Source => SOURCE,
        };
        match self.shift(position, hour) {
            Some(shift) => self.cluster.servers[position].spawn(chore.run(shift, minute)),
            None => self.journal.count_failure(chore.name, "its broker does not run".to_owned()),
        }
    }

    fn check_and_measure(&mut self, tasks: SurvivorTasks) -> Result<Vec<SoakSample>, Violation> {
        let state = self.cluster.state().ok_or("no controller runs")?;
        if let Err(violation) = self.check_state(&state) {
            self.journal.report("state", violation);
        }
        self.cluster.raft.forget_before(state.applied().0.saturating_sub(CHECKED_ENTRIES));
        let samples = self.cluster.samples(&state, tasks);
        self.previous = Some(state);
        Ok(samples)
    }

    /// The invariants of the whole state, I-FWD and I-LIVE.
    fn check_state(&self, state: &State) -> Result<(), Violation> {
        state.check().map_err(|violation| violation.to_string())?;
        if let Some(previous) = &self.previous {
            invariants::forward(previous, state).map_err(|violation| violation.to_string())?;
        }
        let bucket = lock(&self.cluster.bucket);
        for object in state.known_objects(None, usize::MAX) {
            let key = keys::object(state.cluster(), &object.name);
            let size = bucket.get(&key).map(|bytes| bytes.len() as u64);
            if object.condemned_at.is_none() && size != Some(object.size) {
                return Err(format!("I-LIVE: {key} has {size:?} of {} bytes", object.size));
            }
        }
        Ok(())
    }

    fn print_progress(&self, hour: u64, seconds: u64, samples: &[SoakSample]) {
        let bytes = |prefix: &str| -> u64 {
            let sizes = samples.iter().filter(|sample| sample.unit == super::SeriesUnit::Bytes);
            sizes.filter(|sample| sample.name.starts_with(prefix)).map(|sample| sample.value).sum()
        };
        println!(
            "day {:>2} in {seconds:>3} s: state {} B, bucket {} B, heaps {} and {} B; {}",
            (hour + 1) / 24,
            bytes("state:"),
            bytes("bucket:"),
            bytes("controller: heap"),
            bytes("broker: heap"),
            self.journal.summary()
        );
    }
}

/// The machine's time, for the lines of progress.
fn real_seconds() -> u64 {
    ottla_env::Clock::system().now().0.unsigned_abs() / 1_000
}

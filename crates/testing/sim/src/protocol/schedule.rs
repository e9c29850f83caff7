//! A schedule: some steps with faults, then steps without, until rest and a last check.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_storage::limits::FAILED_PRODUCERS_KEPT;
use ottla_telemetry::Metrics;

use crate::protocol::Defect;
use crate::protocol::checker::Violation;
use crate::protocol::producer::Producer;
use crate::protocol::world::{World, lock};

/// Steps with faults: enough for every producer's batches, twice.
const STEPS: u64 = 500;
/// Steps without faults in which everything must come to rest.
const STEPS_TO_REST: u64 = 6_000;

/// A kind of schedule.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The defect, if there is one.
    pub defect: Option<Defect>,
    metrics: Arc<Metrics>,
}

impl Scenario {
    /// With a defect, or with the protocol as it is.
    pub fn new(defect: Option<Defect>) -> Self {
        Self { defect, metrics: Metrics::new() }
    }
}

/// The counts of a schedule, or of several.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// How often each point was passed.
    pub visits: BTreeMap<&'static str, u64>,
    /// How often each promise was evaluated.
    pub evaluated: BTreeMap<&'static str, u64>,
    /// Commands that the state machine applied.
    pub commands: u64,
    /// Batches that were stored.
    pub stored: u64,
}

impl Report {
    /// Adds another one.
    pub fn add(&mut self, other: &Report) {
        for (point, count) in &other.visits {
            *self.visits.entry(point).or_default() += count;
        }
        for (promise, count) in &other.evaluated {
            *self.evaluated.entry(promise).or_default() += count;
        }
        self.commands += other.commands;
        self.stored += other.stored;
    }
}

/// A promise was broken.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The schedule.
    pub seed: u64,
    /// The promise, and how it was broken.
    pub violation: Violation,
}

/// Runs the schedule of a seed.
pub fn run(scenario: &Scenario, seed: u64) -> Result<Report, Failure> {
    let mut world = World::new(seed, scenario.defect, &scenario.metrics, false);
    run_steps(&mut world).map_err(|violation| Failure { seed, violation })?;
    let commands = lock(&world.control_plane).commands;
    let stored = world.checker.stored();
    Ok(Report { visits: world.trace.visits, evaluated: world.checker.evaluated, commands, stored })
}

/// Runs the schedule of a seed and returns all its events, with the violation at the end if there
/// is one.
pub fn trace(scenario: &Scenario, seed: u64) -> Vec<String> {
    let mut world = World::new(seed, scenario.defect, &scenario.metrics, true);
    let result = run_steps(&mut world);
    let mut events = world.trace.events.take().unwrap_or_default();
    events.extend(result.err());
    events
}

fn run_steps(world: &mut World) -> Result<(), Violation> {
    for _ in 0..STEPS {
        world.step()?;
    }
    world.end_faults();
    if !come_to_rest(world)? {
        // A producer that sent its retry to another broker and came back is rejected, until the
        // first broker forgets the failure. A producer that keeps its broker never waits for that.
        let changes_brokers = world.producers.iter().any(Producer::changes_brokers);
        world.advance(FAILED_PRODUCERS_KEPT.as_millis() as i64);
        if !changes_brokers || !come_to_rest(world)? {
            return Err("L1: the schedule does not come to rest".to_owned());
        }
    }
    world.sweep_to_the_end()?;
    world.check()?;
    world.checker.bucket_is_clean(&lock(&world.bucket))
}

/// Whether everything came to rest in time.
fn come_to_rest(world: &mut World) -> Result<bool, Violation> {
    for _ in 0..STEPS_TO_REST {
        if world.is_at_rest() {
            return Ok(true);
        }
        world.step()?;
    }
    Ok(world.is_at_rest())
}

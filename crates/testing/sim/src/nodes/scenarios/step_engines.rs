//! A stream engine on durable steps, through kills, a frozen predecessor and a restore. It numbers the records of two
//! partitions, so each result depends on the order of all earlier records.
//!
//! E1: a step that has ended has the same records in the same order when it is fed again.
//! E2: the engine can always continue from its checkpoint, and writes one result for each input record, with consecutive
//! numbers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_env::delay;
use ottla_format::command::{ChangeOwned, CommandBody};
use ottla_library::{ErrorKind, ProducerOptions, Record, StoredRecord};
use ottla_steps::{StepEvent, StepFactory, StepInputConfig, StepOutputConfig};

use super::guests::{FREEZE_MS, RESTART_PAUSE, text_of};
use super::schemas::slow_archive;
use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::ClientSet;
use crate::nodes::lock;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const INPUT: &str = "events";
const OUTPUT: &str = "numbered";

/// The steps between two checkpoints.
const CHECKPOINT_STEPS: u64 = 4;

/// The writes of one step. A kill can so leave a part of a step.
const WRITES_PER_STEP: usize = 2;

const FEED_PAUSE: Duration = Duration::from_millis(40);
const STEP_PAUSE: Duration = Duration::from_millis(100);

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "steps_through_kills",
        layout: || small_cluster(3, ClientSet::Producers),
        run: World::step_through_kills,
        defect: Some((RuleDefect::StepCountLost, "E2")),
    },
    Scenario {
        name: "steps_through_a_restore",
        layout: slow_archive,
        run: World::step_through_restore,
        defect: Some((RuleDefect::ArchiveNotAwaited, "E2")),
    },
];

/// The state of the engine between two steps.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct EngineState {
    next_step: u64,
    numbered: u64,
}

/// The engine's own disk, and the notes of the checker.
#[derive(Default)]
struct EngineNotes {
    checkpoint: EngineState,
    /// The state of the newest engine.
    present: EngineState,
    /// The number of the newest engine. Earlier ones end with their first error.
    engine: u32,
    /// The records of each step that has ended.
    fed: BTreeMap<u64, Vec<String>>,
    is_feed_stopped: bool,
    is_engine_stopped: bool,
    violation: Option<Violation>,
}

type SharedEngineNotes = Arc<Mutex<EngineNotes>>;

/// The planted defect: the records of a step are committed without their count.
pub(super) fn without_counts(mut command: ChangeOwned) -> CommandBody {
    if command.producer.is_some() {
        command.change.writes.retain(|write| !write.key.starts_with("step/"));
    }
    CommandBody::ChangeOwned(command)
}

async fn feed(bootstrap: &str, notes: &SharedEngineNotes) -> ottla_library::Result<()> {
    let options = ProducerOptions::transactional("feeder");
    let mut producer = ottla_library::connect(bootstrap).await?.producer_with(options).await?;
    while !lock(notes).is_feed_stopped {
        let value = ottla_env::Random::system().u64().to_string();
        let records = [0, 1].map(|partition| Record::new(value.clone()).with_partition(partition));
        producer.send(INPUT, records).await?;
        producer.commit().await?;
        delay(FEED_PAUSE).await;
    }
    Ok(())
}

fn describe(record: &StoredRecord) -> String {
    format!("{}-{} {}", record.partition, record.offset, text_of(record))
}

async fn run_steps(
    bootstrap: &str,
    engine: u32,
    notes: &SharedEngineNotes,
) -> ottla_library::Result<()> {
    let factory = StepFactory::new(&ottla_library::connect(bootstrap).await?);
    let input = factory.input("engine-in", StepInputConfig::new([INPUT])).await?;
    let mut output = factory.output("engine-out", StepOutputConfig::new(OUTPUT)).await?;
    let mut state = lock(notes).checkpoint;
    while !lock(notes).is_engine_stopped {
        let step = state.next_step;
        input.commit(step).await?;
        let mut reader = input.reader(step);
        let mut fed = Vec::new();
        while let Some(StepEvent::Records(records)) = reader.next_event().await? {
            fed.extend(records.iter().map(describe));
        }
        lock(notes).note_step(step, &fed);
        output.start_step(step)?;
        for part in fed.chunks(fed.len().div_ceil(WRITES_PER_STEP).max(1)) {
            let numbered = (state.numbered..).zip(part);
            let results: Vec<_> = numbered
                .map(|(number, record)| Record::new(format!("{number} {record}")))
                .collect();
            output.write(results).await?;
            state.numbered += part.len() as u64;
        }
        state.next_step += 1;
        if state.next_step.is_multiple_of(CHECKPOINT_STEPS) {
            while reader.next_event().await?.is_some() {}
            output.flush().await?;
            lock(notes).store(state);
            input.expire(state.next_step).await?;
            output.expire_step(state.next_step).await?;
        }
        lock(notes).note_state(engine, state);
        delay(STEP_PAUSE).await;
    }
    Ok(())
}

async fn run_engine(bootstrap: String, engine: u32, notes: SharedEngineNotes) {
    while let Err(error) = Box::pin(run_steps(&bootstrap, engine, &notes)).await {
        if lock(&notes).engine != engine {
            return;
        }
        if matches!(error.kind(), ErrorKind::Invalid | ErrorKind::NotFound) {
            lock(&notes).violation.get_or_insert(format!("E2: the engine has stopped: {error}"));
            return;
        }
        delay(RESTART_PAUSE).await;
    }
}

impl EngineNotes {
    fn note_step(&mut self, step: u64, fed: &[String]) {
        let first = self.fed.entry(step).or_insert_with(|| fed.to_vec());
        if first != fed {
            self.violation.get_or_insert(format!("E1: step {step} had {first:?}, and has {fed:?}"));
        }
    }

    fn note_state(&mut self, engine: u32, state: EngineState) {
        if engine == self.engine {
            self.present = state;
        }
    }

    /// A predecessor that wakes replaces no later checkpoint.
    fn store(&mut self, state: EngineState) {
        self.checkpoint = self.checkpoint.max(state);
    }
}

impl World {
    fn step_through_kills(&mut self) -> Result<(), Violation> {
        let notes = self.begin_steps()?;
        let [host, spare] = self.guest_hosts();
        self.kill_leader();
        self.until_steps_to_replay(&notes)?;
        for fault in [Self::kill_broker, Self::lose_power] {
            fault(self);
            self.until_nodes_run()?;
            self.start_engine(host, &notes)?;
        }
        self.servers[host].frozen_until_ms = self.now_ms + FREEZE_MS;
        let wakes_ms = self.servers[host].frozen_until_ms;
        self.start_engine(spare, &notes)?;
        self.pass(wakes_ms.saturating_sub(self.now_ms))?;
        self.until_steps_to_replay(&notes)?;
        self.audit_steps(&notes)
    }

    fn step_through_restore(&mut self) -> Result<(), Violation> {
        let notes = self.begin_steps()?;
        // The archive has the topics.
        self.pass(12_000)?;
        let before = lock(&notes).checkpoint;
        self.within(RETURN_MS_MAX, "the engine has no checkpoint", |_| {
            lock(&notes).checkpoint > before
        })?;
        // The first restore follows a checkpoint at once, and the second has steps behind one.
        self.restore_engine(&notes)?;
        self.restore_engine(&notes)?;
        self.audit_steps(&notes)
    }

    fn restore_engine(&mut self, notes: &SharedEngineNotes) -> Result<(), Violation> {
        self.lose_all_disks();
        // Steps that were not durable may differ now.
        let durable_end = lock(notes).checkpoint.next_step;
        lock(notes).fed.retain(|step, _| *step < durable_end);
        self.until_restored()?;
        self.start_engine(self.guest_hosts()[0], notes)
    }

    fn begin_steps(&mut self) -> Result<SharedEngineNotes, Violation> {
        self.begin()?;
        self.create_guest_topic(INPUT, 2)?;
        self.create_guest_topic(OUTPUT, 1)?;
        let notes = SharedEngineNotes::default();
        let bootstrap = self.bootstrap();
        let shared = Arc::clone(&notes);
        self.zones[0].process.spawn(async move {
            while Box::pin(feed(&bootstrap, &shared)).await.is_err() {
                delay(RESTART_PAUSE).await;
            }
        });
        self.start_engine(self.guest_hosts()[0], &notes)?;
        Ok(notes)
    }

    fn start_engine(&mut self, host: usize, notes: &SharedEngineNotes) -> Result<(), Violation> {
        let engine = lock(notes).engine + 1;
        lock(notes).engine = engine;
        self.servers[host].spawn(run_engine(self.bootstrap(), engine, Arc::clone(notes)));
        self.until_steps_to_replay(notes)
    }

    /// Runs until the engine has a new checkpoint, and has written results behind it.
    fn until_steps_to_replay(&mut self, notes: &SharedEngineNotes) -> Result<(), Violation> {
        let before = lock(notes).checkpoint;
        self.within(2 * RETURN_MS_MAX, "the engine stands still", |_| {
            let notes = lock(notes);
            let EngineNotes { checkpoint, present, .. } = *notes;
            notes.violation.is_some()
                || (checkpoint > before && present.numbered > checkpoint.numbered)
        })?;
        // The fault meets the engine at any point of a step.
        let pause_ms = self.random.below(600);
        self.pass(pause_ms)?;
        lock(notes).violation.take().map_or(Ok(()), Err)
    }

    fn audit_steps(&mut self, notes: &SharedEngineNotes) -> Result<(), Violation> {
        lock(notes).is_feed_stopped = true;
        let mut inputs: Vec<String> = self.read_guest_topic(INPUT)?.iter().map(describe).collect();
        let count = inputs.len() as u64;
        self.within(RETURN_MS_MAX, "the engine lacks records", |_| {
            lock(notes).present.numbered >= count
        })?;
        lock(notes).is_engine_stopped = true;
        let mut results = Vec::new();
        for (number, record) in self.read_guest_topic(OUTPUT)?.iter().enumerate() {
            let text = text_of(record);
            let result = text.strip_prefix(&format!("{number} "));
            results.push(result.ok_or(format!("E2: result {number} is `{text}`"))?.to_owned());
        }
        inputs.sort();
        results.sort();
        if inputs != results {
            return Err(format!("E2: {} results differ from the {count} inputs", results.len()));
        }
        lock(notes).violation.take().map_or(Ok(()), Err)
    }
}

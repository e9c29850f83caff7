//! A diamond of four stages, through kills of brokers and of the controller, and a frozen engine.
//!
//! Each broker has a worker for each stage, which reads all tasks, also uncommitted ones, and answers each with another
//! output.
//!
//! P1: each stage of each instance has exactly one committed output, and later stages have received that one.
//! P2: no worker gets a task before each of its predecessors has sent a result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_control_api::{AppliedCommand, CallFuture, ControlPlane};
use ottla_env::delay;
use ottla_format::command::{ChangeOwned, CommandBody};
use ottla_pipelines::{PipelineDefinition, PipelineNames, Pipelines, StageDefinition, StageOutput};
use ottla_service::records::{
    GroupConsumer, GroupConsumerOptions, NewRecord, RecordProducer, RecordProducerOptions,
};
use ottla_service::{Service, ServiceError};
use serde_json::{Value, json};

use super::links::caller;
use super::links::sites::{EAST, Sites};
use super::{RuleDefect, Scenario};
use crate::nodes::layout::Layout;
use crate::nodes::lock;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const NAMES: PipelineNames<'static> = PipelineNames("diamond");
const SOURCE: &str = "orders";

/// Each stage with its predecessors.
const STAGES: [(&str, &[&str]); 4] = [("a", &[]), ("b", &["a"]), ("c", &["a"]), ("d", &["b", "c"])];

/// The source records before each fault.
const RECORDS: u64 = 8;

/// Longer than a session, so that the other broker takes the engine over.
const FREEZE_MS: u64 = 20_000;

/// The time in which the instances end after the last fault.
const END_MS_MAX: u64 = 90_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "pipeline_through_kills",
        layout: Layout::one_node,
        run: |world| {
            run(world, &[EngineFault::Kill, EngineFault::ControllerKill, EngineFault::Kill])
        },
        defect: Some((RuleDefect::ResultCountedTwice, "P1")),
    },
    Scenario {
        name: "pipeline_with_a_frozen_engine",
        layout: Layout::one_node,
        run: |world| run(world, &[EngineFault::Freeze]),
        defect: Some((RuleDefect::TaskIssuedEarly, "P2")),
    },
];

#[derive(Clone, Copy)]
enum EngineFault {
    Kill,
    ControllerKill,
    Freeze,
}

/// The notes of all workers.
#[derive(Default)]
struct WorkerNotes {
    /// The stages and the source offsets that they have begun to answer.
    answered: BTreeSet<(String, u64)>,
    early_task: Option<Value>,
}

type SharedNotes = Arc<Mutex<WorkerNotes>>;

/// The planted defects. Without its positions, the next engine lets a second result of each stage count. Without the
/// order of `d`, its task follows `b` alone.
pub(super) fn propose(
    control: &dyn ControlPlane,
    defect: RuleDefect,
    mut command: ChangeOwned,
) -> CallFuture<AppliedCommand> {
    let writes = &mut command.change.writes;
    if defect == RuleDefect::ResultCountedTwice && command.producer.is_some() {
        writes.retain(|write| &*write.key != "progress");
    }
    let version = writes.iter_mut().find(|write| &*write.key == "version/1");
    if let Some(write) = version.filter(|_| defect == RuleDefect::TaskIssuedEarly) {
        let mut changed = definition();
        changed.stages[3].after.clear();
        write.value = serde_json::to_vec(&changed).ok().map(Into::into);
    }
    control.propose(CommandBody::ChangeOwned(command))
}

/// A stage depends on its first predecessor, and only follows the second.
fn definition() -> PipelineDefinition {
    let stages = STAGES.map(|(name, before)| StageDefinition {
        dependencies: before.iter().take(1).map(ToString::to_string).collect(),
        after: before.iter().skip(1).map(ToString::to_string).collect(),
        outputs: vec![StageOutput::new("x")],
        partitions: 1,
        ..StageDefinition::new(name)
    });
    PipelineDefinition { max_running: 5, ..PipelineDefinition::new(NAMES.0, SOURCE, stages.into()) }
}

fn run(world: &mut World, faults: &[EngineFault]) -> Result<(), Violation> {
    let mut sites = Sites::start(world, ottla_pipelines::PIPELINE_KIND)?;
    let notes = SharedNotes::default();
    sites.add_orders()?;
    let apply = |service: Service| async move {
        Pipelines::new(service.clone()).apply(&caller(&service), &definition(), false).await
    };
    sites.call(EAST[0], apply)?.map_err(|error| error.to_string())?;
    EAST.into_iter().for_each(|broker| sites.start_workers(broker, &notes));
    for (round, fault) in (1..).zip(faults) {
        // Some instances have ended, and others run.
        let is_busy =
            |notes: &WorkerNotes| notes.answered.contains(&("d".to_owned(), round * RECORDS - 2));
        sites.until("the pipeline stands still", |_| is_busy(&lock(&notes)))?;
        sites.add_orders()?;
        let pause_ms = sites.world.random.below(200);
        sites.pass(pause_ms)?;
        sites.disturb(*fault, &notes)?;
    }
    let instances = RECORDS * (faults.len() as u64 + 1);
    sites.until_ended(instances)?;
    if let Some(task) = &lock(&notes).early_task {
        return Err(format!("P2: this task is early: {task}"));
    }
    sites.check_outputs(instances)
}

impl Sites<'_> {
    fn add_orders(&mut self) -> Result<(), Violation> {
        let send = |service: Service| async move {
            let mut producer =
                RecordProducer::start(&service, caller(&service), RecordProducerOptions::default())
                    .await?;
            let record = NewRecord { partition: Some(0), ..NewRecord::default() };
            let receipts = producer.send(SOURCE, vec![record; RECORDS as usize]).await?;
            receipts.into_iter().try_for_each(|receipt| receipt.map(drop))
        };
        self.call(EAST[0], send)?.map_err(|error| format!("cannot write the source: {error}"))
    }

    fn start_workers(&self, broker: usize, notes: &SharedNotes) {
        for (stage, before) in STAGES {
            let service = self.service(broker);
            let notes = Arc::clone(notes);
            self.servers[broker].spawn(async move {
                while Box::pin(work(&service, stage, before, &notes)).await.is_err() {
                    delay(Duration::from_millis(200)).await;
                }
            });
        }
    }

    fn disturb(&mut self, fault: EngineFault, notes: &SharedNotes) -> Result<(), Violation> {
        let state = self.servers[0].state().ok_or("the controller does not run")?.state();
        let job = state.leases().iter().map(|(job, _)| job).find(|job| job.is_stored());
        let holder = job.and_then(|job| state.lease(job)).map(|lease| lease.holder.broker);
        let engine =
            EAST.into_iter().find(|broker| Some(self.servers[*broker].node_id()) == holder);
        let engine = engine.ok_or("no broker runs the engine")?;
        match fault {
            EngineFault::Freeze => {
                self.servers[engine].frozen_until_ms = self.world.now_ms + FREEZE_MS;
                self.pass(FREEZE_MS)?;
            }
            EngineFault::Kill => self.servers[engine].kill(true),
            EngineFault::ControllerKill => self.servers[0].kill(true),
        }
        self.pass(1_000)?;
        self.start_all()?;
        if matches!(fault, EngineFault::Kill) {
            self.start_workers(engine, notes);
        }
        Ok(())
    }

    /// Runs until the pipeline counts these instances, or for the longest time that this may take.
    fn until_ended(&mut self, instances: u64) -> Result<(), Violation> {
        let deadline_ms = self.world.now_ms + END_MS_MAX;
        while self.world.now_ms < deadline_ms {
            let describe = |service: Service| async move {
                Pipelines::new(service.clone()).describe(&caller(&service), NAMES.0).await
            };
            if self
                .call(EAST[0], describe)?
                .is_ok_and(|status| status.counts.completed >= instances)
            {
                break;
            }
            self.pass(1_000)?;
        }
        Ok(())
    }

    fn check_outputs(&mut self, instances: u64) -> Result<(), Violation> {
        let mut counted: BTreeMap<(&str, u64), Value> = BTreeMap::new();
        for (stage, before) in STAGES {
            let log = self.read(EAST, &NAMES.output_topic(stage, "x"))?;
            for value in log.values.values() {
                let output: Value =
                    serde_json::from_slice(value).map_err(|error| error.to_string())?;
                let offset = output["offset"].as_u64().ok_or("an output has no offset")?;
                if let Some(giver) = before.first()
                    && counted.get(&(*giver, offset)) != Some(&output["inputs"][*giver]["x"])
                {
                    return Err(format!(
                        "P1: {output} rests on a result of {giver} that has not counted"
                    ));
                }
                if let Some(first) = counted.insert((stage, offset), output) {
                    return Err(format!("P1: stage {stage} has a second output beside {first}"));
                }
            }
        }
        match counted.len() as u64 == instances * STAGES.len() as u64 {
            true => Ok(()),
            false => Err(format!("{instances} instances have only {} outputs", counted.len())),
        }
    }
}

/// Answers all tasks of a stage from the first one on, until something fails.
async fn work(
    service: &Service,
    stage: &str,
    before: &[&str],
    notes: &SharedNotes,
) -> Result<(), ServiceError> {
    let random = service.random();
    let group = format!("{stage}-{}", random.u64());
    let topic = NAMES.task_topic(stage);
    let options = GroupConsumerOptions {
        isolation: ottla_service::IsolationLevel::ReadUncommitted,
        ..Default::default()
    };
    let mut consumer = GroupConsumer::new(service, caller(service), &group, &[&topic], options);
    let mut producer =
        RecordProducer::start(service, caller(service), RecordProducerOptions::default()).await?;
    loop {
        for record in consumer.poll(Duration::from_secs(1)).await? {
            let task: Value =
                serde_json::from_slice(&record.value.unwrap_or_default()).unwrap_or_default();
            let offset = task["source"]["offset"].as_u64().unwrap_or(u64::MAX);
            let is_early = |notes: &WorkerNotes| {
                before.iter().any(|name| !notes.answered.contains(&(name.to_string(), offset)))
            };
            if is_early(&lock(notes)) {
                lock(notes).early_task = Some(task.clone());
            }
            // One branch is slower than the other.
            delay(Duration::from_millis(random.below(if stage == "c" { 200 } else { 20 }))).await;
            lock(notes).answered.insert((stage.to_owned(), offset));
            let output =
                json!({"offset": offset, "inputs": task["inputs"], "drawn": random.below(1 << 40)});
            let value = Some(json!({"outputs": {"x": output}}).to_string().into());
            let result = NewRecord { key: record.key, value, ..NewRecord::default() };
            producer.send(&NAMES.result_topic(stage), vec![result]).await?.remove(0)?;
        }
    }
}

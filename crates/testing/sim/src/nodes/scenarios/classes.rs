//! Old records move to a cheaper storage class, through kills of the compactor and of the leader.
//!
//! SC1: no record moves twice, and no object of the class is replaced. SC2: consumers read the records as they were written.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_control_api::topic_configs::STORAGE_CLASS;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, KnownObject, Query, QueryResult, commands,
};
use ottla_format::command::{CommandBody, CommandReply, CommitMerge, CreateTopic, MergeOutcome};
use ottla_model::{ObjectId, StorageClass, TimestampMs, TopicId, TopicName};
use ottla_object_io::faults::{FaultRates, Latency};
use ottla_service::Service;
use ottla_service::records::{
    GroupConsumer, GroupConsumerOptions, NewRecord, RecordProducer, RecordProducerOptions,
};

use super::events::caller;
use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const NAME: &str = "aging";

/// One record fills an object of the class.
const RECORD_BYTES: usize = StorageClass::OBJECT_BYTES_MIN as usize + 1_000;

/// The records are overdue, so none waits for others.
const AGE_MS: i64 = 40 * 86_400_000;

/// The time of each request to the store. A transition reads, uploads and commits.
const REQUEST_MS: u64 = 400;

const READ_WAIT: Duration = Duration::from_secs(2);

/// The death of the leader, some time after its assignment of a transition.
struct TransitionKill {
    after_ms: u64,
    /// The compactor dies first. Otherwise it continues with the plan of the former leader.
    hits_compactor: bool,
}

/// In the read, in the upload, and after the commit.
const KILLS: [TransitionKill; 4] = [
    TransitionKill { after_ms: 0, hits_compactor: true },
    TransitionKill { after_ms: REQUEST_MS * 3 / 2, hits_compactor: true },
    TransitionKill { after_ms: REQUEST_MS * 3 / 2, hits_compactor: false },
    TransitionKill { after_ms: REQUEST_MS * 3, hits_compactor: true },
];

static IS_OBSERVED: AtomicBool = AtomicBool::new(false);
/// The transitions that the leaders have assigned.
static ASSIGNED: AtomicU64 = AtomicU64::new(0);
/// The records in the objects that were uploaded with a class, and committed.
static MOVED: AtomicU64 = AtomicU64::new(0);

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "storage_class_through_kills",
    layout: || small_cluster(3, ClientSet::Producers),
    run: World::change_class_through_kills,
    defect: Some((RuleDefect::ClassNotRecorded, "SC1")),
}];

fn value_of(number: u8) -> Bytes {
    (0..RECORD_BYTES).map(|at| (at as u8).wrapping_add(number)).collect()
}

fn has_class(level: u8) -> bool {
    StorageClass::of_level(level) != StorageClass::Standard
}

async fn write(service: Service, record: NewRecord) -> Result<(), Violation> {
    let started = RecordProducer::start(&service, caller(), RecordProducerOptions::default()).await;
    let mut producer = started.map_err(|error| error.to_string())?;
    let outcomes = producer.send(NAME, vec![record]).await.map_err(|error| error.to_string())?;
    outcomes.into_iter().try_for_each(|sent| sent.map(drop).map_err(|error| error.to_string()))
}

async fn read_values(service: Service) -> Result<Vec<Bytes>, Violation> {
    let options = GroupConsumerOptions::default();
    let mut consumer = GroupConsumer::new(&service, caller(), NAME, &[NAME], options);
    let mut values = Vec::new();
    loop {
        let records = consumer.poll(READ_WAIT).await.map_err(|error| format!("SC2: {error}"))?;
        // A poll can also end without records while the cluster recovers.
        if records.is_empty() && values.len() >= KILLS.len() {
            return Ok(values);
        }
        values.extend(records.into_iter().map(|record| record.value.unwrap_or_default()));
    }
}

impl World {
    fn change_class_through_kills(&mut self) -> Result<(), Violation> {
        IS_OBSERVED.store(true, Ordering::SeqCst);
        self.begin()?;
        self.client().set_idle(true);
        self.create_aging_topic()?;
        let latency = Latency { usual: Duration::from_millis(REQUEST_MS), ..Latency::default() };
        let mut written = Vec::new();
        let mut moved_objects = BTreeSet::new();
        for server in &self.servers {
            server.store.set_rates(FaultRates { latency, ..FaultRates::default() });
        }
        for (kill, number) in KILLS.into_iter().zip(0..) {
            let assigned = ASSIGNED.load(Ordering::SeqCst);
            self.write_old_record(value_of(number))?;
            written.push(value_of(number));
            self.within(RETURN_MS_MAX, "no transition begins", |_| {
                ASSIGNED.load(Ordering::SeqCst) > assigned
            })?;
            self.pass(kill.after_ms)?;
            if kill.hits_compactor {
                self.merger().into_iter().for_each(|at| self.servers[at].kill(true));
                self.start_all();
                self.pass(REQUEST_MS)?;
            }
            // The same leader would repeat a failed transition only after five minutes.
            self.kill_leader();
            self.until_nodes_run()?;
            self.until_moved_once(written.len() as u64, &mut moved_objects)?;
        }
        // Further passes of the merge must leave the objects alone.
        self.pass(5_000)?;
        self.until_moved_once(written.len() as u64, &mut moved_objects)?;
        // No cache has the records afterwards.
        self.lose_power();
        self.until_nodes_run()?;
        let mut read = self.at_last_broker(read_values)?;
        self.within(RETURN_MS_MAX, "not all records are read", |_| !read.is_empty())?;
        let found = read.try_recv().map_err(|error| error.to_string())??;
        let changed = || format!("SC2: {} records are read, and not the written ones", found.len());
        (found == written).then_some(()).ok_or_else(changed)
    }

    fn create_aging_topic(&mut self) -> Result<(), Violation> {
        let configs = [(STORAGE_CLASS, "cold"), ("retention.ms", "-1")];
        let topic = CreateTopic {
            id: TopicId(77),
            name: TopicName::new(NAME).map_err(|error| error.to_string())?,
            partitions: 1,
            replication_factor: 1,
            configs: configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        };
        let created = self.apply_at_leader(commands::create_topic(topic))?;
        created.map(drop).map_err(|error| format!("{error:?}"))
    }

    fn write_old_record(&mut self, value: Bytes) -> Result<(), Violation> {
        let timestamp = Some(TimestampMs(self.clock.now().0 - AGE_MS));
        let record = NewRecord { value: Some(value), timestamp, ..NewRecord::default() };
        let mut sent = self.at_last_broker(|service| write(service, record))?;
        self.within(RETURN_MS_MAX, "the record is not written", |_| !sent.is_empty())?;
        sent.try_recv().map_err(|error| error.to_string())?
    }

    /// Runs until so many records have the class. `known` are the objects that had it before.
    fn until_moved_once(
        &mut self,
        records: u64,
        known: &mut BTreeSet<ObjectId>,
    ) -> Result<(), Violation> {
        let is_doubled = || MOVED.load(Ordering::SeqCst) > records;
        let objects = self.until_found("the move of all records", |world| {
            let objects = world.live_objects_of_class()?;
            let bytes: u64 = objects.iter().map(|object| object.live_bytes).sum();
            (is_doubled() || bytes >= records * RECORD_BYTES as u64).then_some(objects)
        })?;
        if is_doubled() {
            return Err(format!("SC1: {records} records have moved more often"));
        }
        let live = objects.iter().map(|object| object.id).collect();
        if !known.is_subset(&live) {
            return Err(format!("SC1: the class had the objects {known:?}, and has {live:?}"));
        }
        *known = live;
        Ok(())
    }

    fn live_objects_of_class(&self) -> Option<Vec<KnownObject>> {
        let state = self.servers[self.leader()?].state()?;
        let mut objects = state.with(|state| state.known_objects(None, usize::MAX));
        objects.retain(|object| has_class(object.level) && object.extents > 0);
        Some(objects)
    }
}

fn output_of(command: &mut CommandBody) -> Option<&mut CommitMerge> {
    match command {
        CommandBody::CommitMerge(output) => Some(output),
        CommandBody::CommitOutput(commit) => Some(&mut commit.output),
        _ => None,
    }
}

/// Commits an object that was uploaded with a class as one of an ordinary merge.
pub(super) fn without_class(mut command: CommandBody) -> CommandBody {
    if let Some(output) = output_of(&mut command).filter(|output| has_class(output.level)) {
        output.level = 1;
    }
    command
}

/// A node's control plane, whose transitions are counted if this scenario runs.
pub(super) fn with_transition_counts(inner: Arc<dyn ControlPlane>) -> Arc<dyn ControlPlane> {
    if IS_OBSERVED.load(Ordering::SeqCst) { Arc::new(TransitionCounter(inner)) } else { inner }
}

struct TransitionCounter(Arc<dyn ControlPlane>);

#[async_trait]
impl ControlPlane for TransitionCounter {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let mut content = command.content().clone();
        let output = output_of(&mut content).filter(|output| has_class(output.level));
        let extents = output.iter().flat_map(|output| &output.extents);
        let records: u64 = extents.map(|extent| u64::from(extent.last_offset_delta) + 1).sum();
        let applied = self.0.propose(command);
        Box::pin(async move {
            let applied = applied.await?;
            if let CommandReply::MergeCommitted(Ok(MergeOutcome::Committed { extents: 1.. })) =
                applied.reply
            {
                MOVED.fetch_add(records, Ordering::SeqCst);
            }
            Ok(applied)
        })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        let found = self.0.query(query).await?;
        if let QueryResult::MergeAssignment(Ok(assignment)) = &found {
            ASSIGNED.fetch_add(has_class(assignment.plan.level).into(), Ordering::SeqCst);
        }
        Ok(found)
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.0.watch(start)
    }
}

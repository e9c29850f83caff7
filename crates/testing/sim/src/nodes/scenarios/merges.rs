//! Merges continue through crashes in the middle of a pass, beside an unreadable object, and under an earlier leader.
//! They run in parallel, compact keys, purge, and write and open index objects.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, KnownObject, MergeConfigs, Query,
    QueryResult, TypedCalls as _, pause_config, queries,
};
use ottla_control_plane::state::tables::object_index::LEVEL_MAX;
use ottla_format::command::{CommandBody, CommandReply, CommitOutput, MergeOutcome};
use ottla_model::{JobId, ObjectId, PartitionIndex};
use ottla_object_io::faults::{FaultRates, Latency, ReadFault};

use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::client::{PARTITIONS, TOPIC};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::lock;
use crate::nodes::producer::Producer;
use crate::nodes::world::World;
use crate::protocol::checker::ProducerKind;
use crate::protocol::checker::Violation;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "merge_in_ranges",
        layout: with_long_passes,
        run: World::crash_between_ranges,
        defect: Some((RuleDefect::PartitionNotPlanned, "L3")),
    },
    Scenario {
        name: "refused_object",
        layout,
        run: World::refuse_one_object,
        defect: Some((RuleDefect::UnreadableObjectPlanned, "L3")),
    },
    Scenario {
        name: "earlier_planner",
        layout,
        run: World::merge_under_earlier_leader,
        defect: None,
    },
    Scenario {
        name: "parallel_merges",
        layout,
        run: World::merge_in_parallel,
        defect: Some((RuleDefect::ClaimsReleasedEarly, "M1")),
    },
    Scenario {
        name: "key_compaction",
        layout,
        run: World::compact_through_crashes,
        defect: Some((RuleDefect::DirtyKeysSkipped, "K1")),
    },
    Scenario {
        name: "purge",
        layout,
        run: World::purge_in_time,
        defect: Some((RuleDefect::PurgeNotAssigned, "M2")),
    },
    Scenario {
        name: "index_objects",
        layout,
        run: World::index_through_crashes,
        defect: Some((RuleDefect::ListsExchanged, "I-DENSE")),
    },
];

/// The outputs of assistants, under a scenario's planner.
static ASSISTED: AtomicU64 = AtomicU64::new(0);
/// The outputs that have replaced nothing.
static WASTED: AtomicU64 = AtomicU64::new(0);

/// The index object that a finishing planner opens.
static UNWANTED_INDEX: AtomicU64 = AtomicU64::new(0);

/// The planner that the compactors of this process's scenario meet, unless it is the usual one.
static PLANNER: OnceLock<Planner> = OnceLock::new();

#[derive(Clone, Copy, Debug)]
enum Planner {
    /// Its ranges are so small that few partitions need several.
    Narrow,
    /// It is of a version without ranges.
    Earlier,
    /// Its merges finish their objects, however small those are.
    Finishing,
}

fn layout() -> Layout {
    small_cluster(3, ClientSet::Producers)
}

/// Brokers mix partitions in few objects, and a pass has more of these than a range has extents.
fn with_long_passes() -> Layout {
    let mut layout = layout();
    for server in &mut layout.servers {
        server.set(("OTTLA__PRODUCE__PUT_RATE", "4"));
        server.set(("OTTLA__MERGE__INTERVAL", "8s"));
    }
    layout
}

impl World {
    fn crash_between_ranges(&mut self) -> Result<(), Violation> {
        PLANNER.get_or_init(|| Planner::Narrow);
        self.begin()?;
        for (id, index) in (20..32).zip((0..PARTITIONS).cycle()) {
            let partition = (TOPIC, PartitionIndex(index));
            let producer = Producer::new(self.client().clone(), id, ProducerKind::Plain, partition);
            self.zones[0].process.spawn(producer.run());
        }
        for victim in [Self::merger, Self::leader] {
            self.until_merged(None)?;
            // An object has lost the extents of one range, and keeps others.
            let mut before = Vec::new();
            let deadline_ms = self.now_ms + RETURN_MS_MAX;
            while let now = self.unmerged().unwrap_or_default()
                && !now.iter().any(|one| before.iter().any(|earlier| has_shrunk(earlier, one)))
            {
                if self.now_ms > deadline_ms {
                    return Err("no pass has several ranges".to_owned());
                }
                before = now;
                self.turn()?;
            }
            victim(self).into_iter().for_each(|at| self.servers[at].kill(true));
            self.begin()?;
        }
        self.until_merged(None)?;
        self.end()
    }

    fn refuse_one_object(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let newest = self.until_found("an object", |world| world.unmerged()?.pop())?;
        let name = format!("/{}", newest.name);
        let key =
            lock(&self.shared.bucket).objects.keys().find(|key| key.ends_with(&name)).cloned();
        let refusal = (key.expect("a live object is in the bucket"), ReadFault::Denied);
        self.servers.iter().for_each(|server| server.store.set_unreadable(Some(refusal.clone())));
        self.until_merged(Some(&newest))?;
        self.until_merged(Some(&newest))?;
        assert!(
            self.unmerged().is_some_and(|left| left.contains(&newest)),
            "the refusal has no effect"
        );
        self.servers.iter().for_each(|server| server.store.set_unreadable(None));
        self.end()
    }

    fn merge_under_earlier_leader(&mut self) -> Result<(), Violation> {
        PLANNER.get_or_init(|| Planner::Earlier);
        self.begin()?;
        self.until_merged(None)?;
        self.end()
    }

    /// M1: without faults, no extent is merged twice.
    fn merge_in_parallel(&mut self) -> Result<(), Violation> {
        PLANNER.get_or_init(|| Planner::Narrow);
        let pause = pause_config(JobId::MERGE).expect("the merge has a pause");
        for victim in [|_: &Self| None, Self::merger, Self::leader] {
            self.begin()?;
            self.set_config(pause, true);
            for objects in [50, 100, 150] {
                self.until_found("a backlog", |world| {
                    world.unmerged().filter(|left| left.len() > objects)
                })?;
            }
            // The merges must outlast the interval in which other compactors ask for work.
            let latency = Latency { usual: Duration::from_millis(800), ..Latency::default() };
            self.servers.iter().for_each(|server| {
                server.store.set_rates(FaultRates { latency, ..FaultRates::default() })
            });
            let before = ASSISTED.load(Ordering::SeqCst);
            self.set_config(pause, false);
            self.within(RETURN_MS_MAX, "no compactor assists", |_| {
                ASSISTED.load(Ordering::SeqCst) > before
            })?;
            let victim = victim(self).inspect(|at| self.servers[*at].kill(true));
            self.begin()?;
            self.until_merged(None)?;
            if let (None, wasted @ 1..) = (victim, WASTED.load(Ordering::SeqCst)) {
                return Err(format!("M1: {wasted} outputs have replaced nothing"));
            }
            self.servers.iter().for_each(|server| server.store.set_rates(FaultRates::default()));
        }
        self.end()
    }

    fn compact_through_crashes(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.start_table();
        for victim in [Self::merger, Self::leader] {
            self.pass(12_000)?;
            victim(self).into_iter().for_each(|at| self.servers[at].kill(true));
            self.begin()?;
        }
        self.end()?;
        self.audit_table()
    }

    /// M2: within the deadline, no object and no piece of the archive has a value that key compaction has removed.
    fn purge_in_time(&mut self) -> Result<(), Violation> {
        const DEADLINE_MS: u64 = 200_000;
        self.begin()?;
        self.set_config(MergeConfigs::PURGE_DEADLINE, DEADLINE_MS);
        self.set_inline(true, 1 << 20);
        let table = self.start_table();
        self.pass(15_000)?;
        self.end()?;
        self.audit_table()?;
        let (deadline_ms, replaced) = (self.now_ms + DEADLINE_MS, lock(&table).keys.replaced());
        let holders = |world: &Self| -> Vec<String> {
            let mut objects = world.copy_bucket().objects;
            objects.retain(|_, (bytes, _)| {
                let text = String::from_utf8_lossy(bytes);
                replaced.iter().any(|value| text.contains(value))
            });
            objects.into_keys().collect()
        };
        assert!(holders(self).iter().any(|key| key.contains("/archive/")), "no record was inline");
        self.leader().into_iter().for_each(|at| self.servers[at].kill(true));
        self.start_all();
        while let Some(key) = holders(self).pop() {
            if self.now_ms > deadline_ms {
                return Err(format!("M2: {key} has a deleted value"));
            }
            self.pass(5_000)?;
        }
        self.audit_table()
    }

    /// Index objects are written and opened through crashes. A reader then gets all records from their lists.
    fn index_through_crashes(&mut self) -> Result<(), Violation> {
        const PATIENCE_MS: u64 = 300_000;
        PLANNER.get_or_init(|| Planner::Finishing);
        self.begin()?;
        self.set_config(MergeConfigs::LARGE_FROM, 0);
        for victim in [Self::merger, Self::leader, |_: &Self| None] {
            let before = self.index_objects();
            UNWANTED_INDEX.store(before.first().map_or(0, |oldest| oldest.0), Ordering::SeqCst);
            self.within(PATIENCE_MS, "no index object is written, or none is opened", |world| {
                let now = world.index_objects();
                now.last() > before.last() && now.first() > before.first()
            })?;
            victim(self).into_iter().for_each(|at| self.servers[at].kill(true));
            self.begin()?;
        }
        self.end()
    }

    /// The leader's live index objects.
    fn index_objects(&self) -> Vec<ObjectId> {
        let state = self.leader().and_then(|at| self.servers[at].state());
        let live = state.map(|state| {
            state.with(|state| state.objects().index_objects().iter().map(|(id, _)| id).collect())
        });
        live.unwrap_or_default()
    }

    /// Runs until the brokers' objects that exist now are merged.
    fn until_merged(&mut self, except: Option<&KnownObject>) -> Result<(), Violation> {
        let newest = self.until_found("an object", |world| world.unmerged()?.pop())?.id;
        self.within(RETURN_MS_MAX, "objects are not merged", |world| {
            world
                .unmerged()
                .is_some_and(|left| left.iter().all(|one| one.id > newest || Some(one) == except))
        })
    }

    /// The leader's live objects of level 0.
    fn unmerged(&self) -> Option<Vec<KnownObject>> {
        let mut objects = self.servers[self.leader()?]
            .state()?
            .with(|state| state.known_objects(None, usize::MAX));
        objects.retain(|object| object.level == 0 && object.extents > 0);
        Some(objects)
    }

    /// The server with the lease of the merge.
    pub(super) fn merger(&self) -> Option<usize> {
        let lease =
            self.servers[self.leader()?].state()?.with(|state| state.lease(JobId::MERGE))?;
        self.servers.iter().position(|server| server.node_id() == lease.holder.broker)
    }
}

fn has_shrunk(before: &KnownObject, after: &KnownObject) -> bool {
    before.id == after.id && after.extents < before.extents
}

/// Leaves the first partition of each topic out of a plan.
pub(super) fn without_first_partition(found: QueryResult) -> QueryResult {
    let QueryResult::MergeAssignment(Ok(mut step)) = found else { return found };
    step.plan.extents.retain(|extent| extent.partition.index.0 > 0);
    QueryResult::MergeAssignment(Ok(step))
}

/// Takes all but the last extent of a key compaction for clean.
pub(super) fn without_dirty_keys(found: QueryResult) -> QueryResult {
    let QueryResult::MergeAssignment(Ok(mut step)) = found else { return found };
    for extent in &step.plan.extents {
        step.compactions
            .entry(extent.partition)
            .and_modify(|one| one.dirty_from = one.dirty_from.max(extent.base_offset));
    }
    QueryResult::MergeAssignment(Ok(step))
}

/// Drops the merges that are neither key compactions nor full passes.
pub(super) fn without_purges(found: QueryResult) -> QueryResult {
    let QueryResult::MergeAssignment(Ok(mut step)) = found else { return found };
    if step.compactions.is_empty() && step.plan.inputs.len() < 32 {
        (step.plan.inputs, step.has_more) = (Vec::new(), false);
    }
    QueryResult::MergeAssignment(Ok(step))
}

/// Gives each indexed extent the list of its neighbour.
pub(super) fn with_lists_exchanged(mut commit: CommitOutput) -> CommandBody {
    for pair in commit.output.extents.as_chunks_mut::<2>().0 {
        let first = pair[0].position;
        pair[0].position = std::mem::replace(&mut pair[1].position, first);
    }
    CommandBody::CommitIndex(commit)
}

/// A node's control plane with the scenario's planner.
pub fn with_planner(inner: Arc<dyn ControlPlane>) -> Arc<dyn ControlPlane> {
    match PLANNER.get() {
        Some(&planner) => Arc::new(OtherPlanner { inner, planner }),
        None => super::classes::with_transition_counts(inner),
    }
}

struct OtherPlanner {
    inner: Arc<dyn ControlPlane>,
    planner: Planner,
}

#[async_trait]
impl ControlPlane for OtherPlanner {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let is_assistant = matches!(command, CommandBody::CommitOutput(_));
        let applied = self.inner.propose(command);
        Box::pin(async move {
            let applied = applied.await?;
            if let CommandReply::MergeCommitted(Ok(MergeOutcome::Committed { extents })) =
                applied.reply
            {
                ASSISTED.fetch_add(is_assistant.into(), Ordering::SeqCst);
                WASTED.fetch_add((extents == 0).into(), Ordering::SeqCst);
            }
            Ok(applied)
        })
    }

    async fn query(&self, mut query: Query) -> Result<QueryResult, CallError> {
        match (self.planner, &mut query) {
            (Planner::Narrow, Query::AssignMerge(request)) => request.extents_max = 0,
            (Planner::Earlier, Query::AssignMerge(_) | Query::MergeOverview) => {
                return Err(CallError::Internal("unknown query".to_owned()));
            }
            _ => {}
        }
        let mut found = self.inner.query(query).await?;
        if let (Planner::Finishing, QueryResult::MergeAssignment(Ok(step))) =
            (self.planner, &mut found)
        {
            step.plan.level = step.plan.level.max(LEVEL_MAX);
            let unwanted = ObjectId(UNWANTED_INDEX.load(Ordering::SeqCst));
            if !step.has_more && unwanted.0 > 0 {
                *step = self.inner.ask(queries::extents_in(vec![unwanted])).await?.into();
            }
        }
        Ok(found)
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.inner.watch(start)
    }
}

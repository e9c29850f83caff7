//! The spread of stored jobs over nodes, and their memory, in paused time over the real state machine.
//!
//! Each scenario of the spread also runs with a planted defect, which its check must find.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, JobLeases as _, Query, QueryResult,
    TypedCalls as _, commands,
};
use ottla_env::{StoppableTask, delay};
use ottla_format::command::{CommandBody, JobChange, JobDefinition};
use ottla_jobs::{Job, JobError, JobHost, JobKind, JobMemory, JobRun, JobStep, JobTerms};
use ottla_model::{BrokerId, JobId};
use ottla_telemetry::Metrics;
use ottla_test_kit::{MemoryControl, job_host};

const SECOND: Duration = Duration::from_secs(1);
const TERMS: JobTerms = JobTerms::new("idle", Duration::from_millis(500));

/// A change of what the nodes learn from the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Defect {
    None,
    /// No list of nodes, as for a node or a leader of 0.4.0.
    NoList,
    /// Each node looks as if it had been up for long.
    AlwaysSettled,
    /// No node has declined a job.
    NothingDeclined,
    /// Each node runs every kind.
    AllKinds,
}

struct PlantedLeader(Arc<MemoryControl>, Defect);

#[async_trait]
impl ControlPlane for PlantedLeader {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        self.0.propose(command)
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        if self.1 == Defect::NoList && matches!(query, Query::ReportJobHost(_)) {
            return Err(CallError::Internal("an unknown query".to_owned()));
        }
        let mut result = self.0.query(query).await?;
        if let QueryResult::JobHosts(listed) = &mut result {
            for host in &mut listed.hosts {
                match self.1 {
                    Defect::AlwaysSettled => host.age_ms = u64::MAX,
                    Defect::NothingDeclined => host.report.declined.clear(),
                    Defect::AllKinds => host.report.kinds.push(TERMS.kind.into()),
                    Defect::None | Defect::NoList => {}
                }
            }
        }
        Ok(result)
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.0.watch(start)
    }
}

/// A job whose steps all have this result.
struct Constant(Result<JobStep, JobError>);

#[async_trait]
impl Job for Constant {
    async fn step(&mut self, _: &mut JobRun) -> Result<JobStep, JobError> {
        self.0.clone()
    }
}

fn sound() -> JobKind {
    JobKind::new(TERMS, |_| Constant(Ok(JobStep::Idle)))
}

struct Cluster {
    control: Arc<MemoryControl>,
    defect: Defect,
    /// Of all nodes together.
    metrics: Arc<Metrics>,
    memory: JobMemory,
    nodes: BTreeMap<i32, StoppableTask>,
    jobs: Vec<JobId>,
}

impl Cluster {
    fn new(defect: Defect) -> Self {
        let metrics = Metrics::new();
        Self {
            control: Arc::new(MemoryControl::at_feature_level(15)),
            defect,
            memory: JobMemory::new(4 << 20, &metrics),
            metrics,
            nodes: BTreeMap::new(),
            jobs: Vec::new(),
        }
    }

    async fn create(&mut self, count: usize) {
        for _ in 0..count {
            let name = format!("job{}", self.jobs.len()).into();
            let definition =
                JobDefinition { kind: TERMS.kind.into(), name, spec: "".into(), owner: None };
            let creation = commands::change_job(JobChange::Create(definition.into()));
            let created = (&*self.control as &dyn ControlPlane).apply(creation).await;
            self.jobs.push(created.unwrap().reply.unwrap());
        }
    }

    /// Nodes start a moment apart, so that their timers differ.
    async fn start_as(&mut self, node: i32, kind: JobKind, defect: Defect) {
        let host = JobHost {
            metrics: Arc::clone(&self.metrics),
            memory: self.memory.clone(),
            ..job_host(self.control.clone(), self.control.register(BrokerId(node)))
        };
        let leader = Arc::new(PlantedLeader(Arc::clone(&self.control), defect));
        self.nodes.insert(node, host.start_stored(leader, vec![kind]));
        delay(Duration::from_millis(330)).await;
    }

    async fn start(&mut self, nodes: &[i32]) {
        for node in nodes {
            self.start_as(*node, sound(), self.defect).await;
        }
    }

    /// Ends a node and its session.
    async fn kill(&mut self, node: i32) {
        self.nodes.remove(&node).unwrap().stop().await;
        self.control.register(BrokerId(node));
    }

    /// The jobs of the nodes 1 to 3.
    async fn counts(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        for job in &self.jobs {
            if let Some(lease) = self.control.held_lease(*job).await.unwrap() {
                counts[lease.holder.broker.0 as usize - 1] += 1;
            }
        }
        counts
    }

    fn hand_overs(&self) -> u64 {
        self.metrics.jobs().hand_overs.with([TERMS.kind]).get()
    }
}

/// Runs a scenario, which returns whether its check has passed, without and with a defect.
async fn check(defect: Defect, scenario: impl AsyncFn(Cluster) -> Result<(), String>) {
    assert_eq!(scenario(Cluster::new(Defect::None)).await, Ok(()));
    assert!(scenario(Cluster::new(defect)).await.is_err(), "the planted defect was not found");
}

fn expect<T: PartialEq + std::fmt::Debug>(what: &str, found: T, wanted: T) -> Result<(), String> {
    if found == wanted { Ok(()) } else { Err(format!("{what}: {found:?}, not {wanted:?}")) }
}

#[tokio::test(start_paused = true)]
async fn new_jobs_and_those_of_a_dead_node_are_spread_at_once_without_any_move() {
    check(Defect::NoList, async |mut cluster: Cluster| {
        cluster.start(&[1, 2, 3]).await;
        cluster.create(12).await;
        delay(3 * SECOND).await;
        expect("new jobs", cluster.counts().await, [4, 4, 4])?;
        delay(20 * SECOND).await;
        cluster.kill(2).await;
        delay(TERMS.interval + Duration::from_millis(10)).await;
        expect("one interval after a death", cluster.counts().await, [6, 0, 6])?;
        delay(120 * SECOND).await;
        expect("hand-overs", cluster.hand_overs(), 0)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn jobs_spread_over_nodes_that_join_or_restart_with_the_fewest_moves() {
    check(Defect::NoList, async |mut cluster: Cluster| {
        cluster.create(30).await;
        cluster.start(&[1]).await;
        delay(5 * SECOND).await;
        cluster.start(&[2, 3]).await;
        delay(40 * SECOND).await;
        expect("after the join", (cluster.counts().await, cluster.hand_overs()), ([10; 3], 20))?;
        for node in 1..=3 {
            cluster.kill(node).await;
            delay(2 * SECOND).await;
            cluster.start(&[node]).await;
            delay(3 * SECOND).await;
        }
        delay(60 * SECOND).await;
        expect("after a rolling restart", cluster.counts().await, [10; 3])?;
        let moved = cluster.hand_overs();
        delay(300 * SECOND).await;
        expect("later hand-overs", cluster.hand_overs(), moved)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_keeps_crashing_interrupts_no_job() {
    check(Defect::AlwaysSettled, async |mut cluster: Cluster| {
        cluster.create(4).await;
        cluster.start(&[1]).await;
        for _ in 0..10 {
            delay(2 * SECOND).await;
            cluster.start(&[2]).await;
            delay(8 * SECOND).await;
            cluster.kill(2).await;
        }
        expect("hand-overs", cluster.hand_overs(), 0)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_job_is_not_moved_back_to_a_node_on_which_it_has_failed() {
    check(Defect::NothingDeclined, async |mut cluster: Cluster| {
        cluster.create(2).await;
        cluster.start(&[1]).await;
        delay(2 * SECOND).await;
        let broken = JobKind::new(TERMS, |_| Constant(Err(JobError::Failed("no route".into()))));
        cluster.start_as(2, broken, cluster.defect).await;
        delay(500 * SECOND).await;
        expect("one try of each", (cluster.counts().await, cluster.hand_overs()), ([2, 0, 0], 2))
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_node_without_the_kind_gets_no_job_and_causes_no_move() {
    check(Defect::AllKinds, async |mut cluster: Cluster| {
        let other = JobKind::new(JobTerms::new("other", SECOND), |_| Constant(Ok(JobStep::Idle)));
        cluster.start_as(3, other, cluster.defect).await;
        cluster.start(&[1, 2]).await;
        cluster.create(6).await;
        delay(120 * SECOND).await;
        expect("jobs", (cluster.counts().await, cluster.hand_overs()), ([3, 3, 0], 0))
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_never_takes_its_jobs_stops_none_and_is_tried_ever_more_rarely() {
    let mut cluster = Cluster::new(Defect::AllKinds);
    cluster.create(2).await;
    cluster.start(&[1]).await;
    let other = JobKind::new(JobTerms::new("other", SECOND), |_| Constant(Ok(JobStep::Idle)));
    cluster.start_as(2, other, Defect::None).await;
    delay(3_000 * SECOND).await;
    assert_eq!(cluster.counts().await, [2, 0, 0]);
    assert!((1..=5).contains(&cluster.hand_overs()), "{}", cluster.hand_overs());
}

#[tokio::test(start_paused = true)]
async fn no_job_moves_while_a_node_of_an_earlier_version_has_one() {
    let mut cluster = Cluster::new(Defect::None);
    cluster.start(&[1]).await;
    cluster.create(8).await;
    delay(4 * SECOND).await;
    cluster.start_as(3, sound(), Defect::NoList).await;
    cluster.create(1).await;
    cluster.start(&[2]).await;
    delay(300 * SECOND).await;
    let counts = cluster.counts().await;
    assert_eq!(counts.iter().sum::<usize>(), 9);
    assert!(cluster.hand_overs() <= 4 && counts[2] <= 5, "{counts:?}");
    cluster.kill(3).await;
    cluster.start(&[3]).await;
    delay(60 * SECOND).await;
    assert_eq!(cluster.counts().await, [3; 3], "after its upgrade");
}

/// A job with long steps that reserves nothing by itself.
struct Slow;

#[async_trait]
impl Job for Slow {
    async fn step(&mut self, _: &mut JobRun) -> Result<JobStep, JobError> {
        delay(2 * SECOND).await;
        Ok(JobStep::More)
    }
}

#[tokio::test(start_paused = true)]
async fn the_runner_reserves_for_each_step_and_a_wait_for_memory_is_no_stall() {
    let mut cluster = Cluster::new(Defect::None);
    cluster.create(30).await;
    let kind = JobKind::new(JobTerms { stall_max: 3 * SECOND, ..TERMS }, |_| Slow);
    cluster.start_as(1, kind, Defect::None).await;
    delay(61 * SECOND).await;
    let metrics = cluster.metrics.jobs();
    // Three steps fit at a time, so each job waits for 18 seconds.
    assert_eq!(metrics.steps.with([TERMS.kind]).get(), 90);
    assert_eq!(metrics.failures.with([TERMS.kind, "stall"]).get(), 0);
    assert!(metrics.memory_wait.get() > 0.0);
}

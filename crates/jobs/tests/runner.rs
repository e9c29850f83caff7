//! The runner, on two nodes over the real state machine.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::{ControlPlane, JobStatus, TypedCalls as _, commands, queries};
use ottla_env::{StoppableTask, delay};
use ottla_format::command::JobChange;
use ottla_jobs::{Job, JobError, JobHost, JobKind, JobRun, JobStep, JobTerms};
use ottla_model::{BrokerId, JobId};
use ottla_telemetry::Metrics;
use ottla_test_kit::counting_job::{self, count_of};
use ottla_test_kit::{MemoryControl, job_host};
use parking_lot::Mutex;
use tokio::sync::watch;

const SECOND: Duration = Duration::from_secs(1);

struct Cluster {
    control: Arc<MemoryControl>,
    job: JobId,
}

struct Compactor {
    is_aside: watch::Sender<bool>,
    metrics: Arc<Metrics>,
    _task: StoppableTask,
}

impl Cluster {
    async fn new(hangs_at: u64) -> Self {
        let control = Arc::new(MemoryControl::at_feature_level(15));
        let creation = commands::change_job(counting_job::creation(hangs_at));
        let job = (&*control as &dyn ControlPlane).apply(creation).await.unwrap().reply.unwrap();
        Self { control, job }
    }

    fn start(&self, node: i32, kind: JobKind) -> Compactor {
        let is_aside = watch::Sender::new(false);
        let author = self.control.register(BrokerId(node));
        let host = JobHost {
            is_aside: Some(is_aside.subscribe()),
            ..job_host(self.control.clone(), author)
        };
        let _task = host.start_stored(self.control.clone(), vec![kind]);
        Compactor { is_aside, metrics: host.metrics, _task }
    }

    async fn status(&self) -> JobStatus {
        self.control.ask(queries::job(self.job)).await.unwrap().unwrap()
    }

    async fn holder(&self) -> Option<i32> {
        self.status().await.lease.map(|lease| lease.holder.broker.0)
    }

    async fn count(&self) -> u64 {
        count_of(&self.status().await.entry.checkpoint.bytes)
    }

    async fn change(&self, change: JobChange) {
        (&*self.control as &dyn ControlPlane).apply(commands::change_job(change)).await.unwrap();
    }
}

impl Compactor {
    fn failures(&self, reason: &str) -> u64 {
        self.metrics.jobs().failures.with(["count", reason]).get()
    }
}

/// A job whose step is a function.
struct Scripted<F>(F);

#[async_trait]
impl<F: Fn() -> Result<JobStep, JobError> + Send + 'static> Job for Scripted<F> {
    async fn step(&mut self, _: &mut JobRun) -> Result<JobStep, JobError> {
        self.0()
    }
}

fn scripted(
    step: impl Fn() -> Result<JobStep, JobError> + Clone + Send + Sync + 'static,
) -> JobKind {
    JobKind::new(JobTerms::new("count", SECOND), move |_| Scripted(step.clone()))
}

#[tokio::test(start_paused = true)]
async fn a_job_that_hangs_continues_on_another_node_from_its_checkpoint() {
    let cluster = Cluster::new(3).await;
    let first = cluster.start(1, counting_job::kind());
    delay(SECOND).await;
    let _second = cluster.start(2, counting_job::kind());
    delay(2 * SECOND).await;
    assert_eq!((cluster.holder().await, cluster.count().await), (Some(1), 3));
    delay(SECOND).await;
    assert_eq!(cluster.holder().await, Some(2));
    assert!((4..7).contains(&cluster.count().await));
    assert_eq!(first.failures("stall"), 1);
    assert_eq!(first.metrics.jobs().leases.with(["count"]).get(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_panic_ends_the_lease_and_not_the_node() {
    let cluster = Cluster::new(0).await;
    let node = cluster.start(1, scripted(|| panic!("planted")));
    delay(2 * SECOND).await;
    let status = cluster.status().await;
    assert_eq!(status.lease, None);
    assert!(status.entry.failure.unwrap().contains("internal error"));
    delay(2 * SECOND).await;
    assert_eq!(node.failures("panic"), 2, "a new worker has tried");
}

#[tokio::test(start_paused = true)]
async fn a_job_that_fails_backs_off_and_shows_its_reason_until_it_works() {
    let cluster = Cluster::new(0).await;
    let steps = Arc::new(AtomicU32::new(0));
    let step = move || match steps.fetch_add(1, Ordering::SeqCst) {
        0..4 => Err(JobError::BadInput("é".repeat(600))),
        _ => Ok(JobStep::Idle),
    };
    let node = cluster.start(1, scripted(step));
    // After 1, 3, 7 and 15 seconds.
    delay(30 * SECOND).await;
    assert_eq!(node.failures("error"), 4);
    assert_eq!(cluster.status().await.entry.failure.as_deref(), Some(&*"é".repeat(512)));
    assert_eq!(cluster.holder().await, Some(1), "another node would fail too");
    delay(2 * SECOND).await;
    assert_eq!(cluster.status().await.entry.failure, None);
}

#[tokio::test(start_paused = true)]
async fn a_job_leaves_a_node_on_which_it_fails() {
    let cluster = Cluster::new(0).await;
    let _broken = cluster.start(1, scripted(|| Err(JobError::Failed("no route".to_owned()))));
    delay(SECOND * 3 / 2).await;
    assert_eq!(cluster.status().await.entry.failure.as_deref(), Some("no route"));
    let _sound = cluster.start(2, counting_job::kind());
    delay(10 * SECOND).await;
    assert_eq!(cluster.holder().await, Some(2));
    assert_eq!(cluster.status().await.entry.failure, None);
}

#[tokio::test(start_paused = true)]
async fn a_paused_job_rests_and_continues_from_its_checkpoint() {
    let cluster = Cluster::new(0).await;
    let _node = cluster.start(1, counting_job::kind());
    delay(SECOND).await;
    cluster.change(JobChange::Pause(cluster.job)).await;
    let count = cluster.count().await;
    delay(10 * SECOND).await;
    assert_eq!((cluster.holder().await, cluster.count().await), (None, count));
    cluster.change(JobChange::Resume(cluster.job)).await;
    delay(3 * SECOND).await;
    assert!(count > 0 && cluster.count().await > count);
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_has_stepped_aside_holds_no_lease() {
    let cluster = Cluster::new(0).await;
    let node = cluster.start(1, counting_job::kind());
    for is_aside in [false, true, false] {
        node.is_aside.send_replace(is_aside);
        delay(2 * SECOND).await;
        assert_eq!(cluster.holder().await.is_none(), is_aside);
    }
}

/// Blocks its thread in its first step, and then tries to store a checkpoint.
struct Blocking {
    wake: Arc<Mutex<Option<mpsc::Receiver<()>>>>,
    saved: mpsc::Sender<Result<(), JobError>>,
}

#[async_trait]
impl Job for Blocking {
    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let Some(wake) = self.wake.lock().take() else { return Ok(JobStep::Idle) };
        tokio::task::block_in_place(|| {
            wake.recv().unwrap();
            let saved = tokio::runtime::Handle::current().block_on(run.save("stale".into()));
            self.saved.send(saved).unwrap();
        });
        Ok(JobStep::Idle)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_cannot_be_cancelled_is_fenced_beside_its_successor_on_the_same_node() {
    let cluster = Cluster::new(0).await;
    let (wake, woken) = mpsc::channel();
    let (saved, results) = mpsc::channel();
    let woken = Arc::new(Mutex::new(Some(woken)));
    let terms = JobTerms { stall_max: SECOND, ..JobTerms::new("count", SECOND / 20) };
    let kind = JobKind::new(terms, move |_| Blocking { wake: woken.clone(), saved: saved.clone() });
    let node = cluster.start(1, kind);
    while node.metrics.jobs().steps.with(["count"]).get() == 0 {
        delay(SECOND / 20).await;
    }
    wake.send(()).unwrap();
    assert_eq!(results.recv().unwrap(), Err(JobError::LeaseOver));
    assert!(cluster.status().await.entry.checkpoint.bytes.is_empty());
}

//! A machine, and the node on it: the parts and the order of `ottla server`.

mod control;
mod tasks;
mod volume;

use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use ottla_config::{Role, Sources};
use ottla_control_plane::raft::StateMachine;
use ottla_env::Random;
use ottla_env::disk::{DiskFault, MemoryDisk, PowerLoss, SyncTime};
use ottla_model::{BrokerId, TimestampMs};
use ottla_node::{DRAIN_MAX, Node, NodeEnvironment, NodeOptions};
use ottla_object_io::faults::FaultStore;
use ottla_telemetry::Metrics;
use ottla_test_kit::CallFaults;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::defects::Defect;
use super::faults::Faults;
use super::layout::ServerPlace;
use super::lock;
use super::network::Network;
use super::process::Process;
use super::scenarios::RuleDefect;
use super::staging::FillingDisk;
use super::store::{BucketStore, Diversions};
use super::trace::Trace;
use super::wall_clock::WallClock;
use crate::protocol::bucket::Bucket;

/// A stop reports an incomplete archive only after this time, unless another history has taken the bucket.
const ARCHIVE_WAIT_MIN: Duration = Duration::from_millis(18_500);

/// The failure of a write or a sync.
const DISK_ERROR: DiskFault = DiskFault::Error(io::ErrorKind::Other);
/// The next operations of a disk, one of which fails: of the log, and often of a snapshot.
const DISK_ERROR_WITHIN: u64 = 20;
/// No disk has so many operations.
const NO_OPERATION: u64 = u64::MAX;

/// The phase of the process.
#[derive(Clone)]
enum Phase {
    Starting,
    /// The start failed, for example in an outage of the store. The operator starts the node again.
    NotStarted(String),
    Running(Arc<Node>),
    /// The operator has stopped it.
    Draining(Arc<Metrics>),
    /// The process has ended in order, or at the end of the time that it has for that.
    Stopped {
        is_in_time: bool,
        metrics: Arc<Metrics>,
    },
    /// The process has ended by itself, for this reason.
    Ended(String),
}

struct RunningProcess {
    // Dropped before the runtime, as when the process ends in order.
    phase: Arc<Mutex<Phase>>,
    /// The state of its controller, once that runs.
    state: Arc<OnceLock<StateMachine>>,
    /// `None` once it was stopped.
    stop: Option<oneshot::Sender<()>>,
    process: Process,
}

/// Raft snapshots of a controller.
#[derive(Clone, Copy, Debug, Default)]
pub struct SnapshotCounts {
    pub written: u64,
    /// The snapshots that it received from a leader: it lacked entries that the leader had purged.
    pub installed: u64,
}

/// The parts of the world that all machines share.
#[derive(Clone, Debug)]
pub struct Surroundings {
    pub bucket: Arc<Mutex<Bucket>>,
    pub diversions: Diversions,
    /// The number of requests that have reached a bucket, without listings.
    pub store_requests: Arc<AtomicU64>,
    /// Whether the bucket refuses writes to the archive, and no others.
    pub is_archive_failing: Arc<AtomicBool>,
    /// Whether the disks have no room for a new file of a journal.
    pub are_disks_full: Arc<AtomicBool>,
    pub network: Network,
    pub trace: Trace,
    pub defect: Option<Defect>,
    /// The defect of a directed scenario.
    pub rule_defect: Option<RuleDefect>,
}

/// A machine with its disk and clock, and the node on it while it runs.
pub struct Server {
    place: ServerPlace,
    options: NodeOptions,
    pub clock: WallClock,
    /// Whether the operator wants the node to run.
    pub is_wanted: bool,
    random: Random,
    shared: Surroundings,
    /// The process has no turns before this time.
    pub frozen_until_ms: u64,
    disk: MemoryDisk,
    /// The operation of the disk that fails.
    disk_error_at: u64,
    /// The disk when the process started.
    older_disk: MemoryDisk,
    pub store: Arc<FaultStore>,
    sync_max: Duration,
    /// The faults of calls between broker and controller.
    calls: Arc<Mutex<CallFaults>>,
    running: Option<RunningProcess>,
    /// Of the processes that have ended.
    snapshots: SnapshotCounts,
}

/// Runs a node until it ends, or until the operator stops it.
async fn run_node(node: Arc<Node>, stopped: oneshot::Receiver<()>, phase: &Mutex<Phase>) {
    *lock(phase) = Phase::Running(node.clone());
    let metrics = node.metrics().clone();
    tokio::select! {
        biased;
        ended = node.ended() => return *lock(phase) = Phase::Ended(ended.to_string()),
        Ok(()) = stopped => *lock(phase) = Phase::Draining(metrics.clone()),
    }
    let node = Arc::into_inner(node).expect("the world keeps no node between two turns");
    let began = Instant::now();
    let outcome = timeout(DRAIN_MAX, node.stop()).await;
    *lock(phase) = match outcome {
        Ok(Err(error)) if began.elapsed() < ARCHIVE_WAIT_MIN => {
            Phase::Ended(format!("its stop gave up after {:?}: {error}", began.elapsed()))
        }
        _ => Phase::Stopped { is_in_time: outcome.is_ok(), metrics },
    };
}

impl Server {
    pub fn new(place: ServerPlace, now: TimestampMs, random: Random, shared: Surroundings) -> Self {
        let settings = place.settings.iter().map(|(name, value)| match (shared.defect, *name) {
            (Some(Defect::CondemnedTooShortly), "OTTLA__SWEEP__CONDEMNED_DELAY") => {
                ((*name).into(), "2s".into())
            }
            _ => ((*name).into(), (*value).into()),
        });
        let sources = Sources {
            flags: place.all_flags(),
            environment: settings.collect(),
            ..Sources::default()
        };
        let mut config = sources.load().expect("the settings are valid").config;
        if let Some(bytes) = place.produce_budget {
            config.produce.budget_bytes = bytes;
        }
        let mut options = NodeOptions::new(&config, ottla_library::features::FEATURES)
            .expect("the settings fit together");
        // The simulated store replaces this client. With keys and an endpoint, opening it reads no AWS profile.
        options.store.s3.endpoint = Some("http://127.0.0.1:9".to_owned());
        options.store.s3.allow_http = true;
        options.store.s3.credentials = Some(ottla_object_io::S3Credentials {
            key_id: "simulated".to_owned(),
            secret: "simulated".to_owned(),
            key_id_file: None,
            secret_file: None,
        });
        if shared.rule_defect == Some(RuleDefect::BalancerIgnored) {
            options.broker.listeners.iter_mut().for_each(|listener| listener.is_balanced = false);
        }
        // The scenarios that need them add them.
        options.features.only_job_kinds = Some(Vec::new());
        options.controller.snapshot_entries = place.snapshot_entries;
        options.bounds.archive_tail_pieces_max = place.archive_tail_pieces_max;
        let bare =
            BucketStore { user: place.address, random: random.clone(), shared: shared.clone() };
        let store = FaultStore::charging(Arc::new(bare), random.clone());
        Self {
            is_wanted: !place.is_spare,
            place,
            options,
            clock: WallClock::new(now),
            random,
            shared,
            frozen_until_ms: 0,
            disk: MemoryDisk::default(),
            disk_error_at: NO_OPERATION,
            older_disk: MemoryDisk::default(),
            store,
            sync_max: Duration::ZERO,
            calls: Arc::default(),
            running: None,
            snapshots: SnapshotCounts::default(),
        }
    }

    /// Sets the faults of the store, the calls and the disk.
    pub fn set_faults(&mut self, faults: &Faults) {
        self.store.set_rates(faults.store);
        *lock(&self.calls) = faults.calls;
        self.sync_max = faults.sync_max;
        // A pending error belongs to the earlier faults.
        self.fail_disk_at(NO_OPERATION);
        let drift_max = faults.drift_max;
        self.clock.drift = self.random.below(2 * drift_max + 1) as i64 - drift_max as i64;
        self.set_sync_time();
    }

    fn set_sync_time(&self) {
        self.disk.set_sync_time(match self.shared.defect {
            Some(Defect::SyncReportedEarly) => SyncTime::ReportedEarly,
            _ => SyncTime::UpTo(self.sync_max, self.random.clone()),
        });
    }

    /// Lets one of the disk's next operations fail.
    pub fn fail_disk(&mut self) {
        self.fail_disk_at(self.disk.operations() + self.random.below(DISK_ERROR_WITHIN));
    }

    /// Lets this operation of the disk fail, unless an earlier one has failed.
    fn fail_disk_at(&mut self, operation: u64) {
        if !self.has_disk_error() {
            self.disk_error_at = operation;
            self.disk.fail_at(operation, DISK_ERROR);
        }
    }

    /// Whether an operation of the disk has failed since the process started.
    fn has_disk_error(&self) -> bool {
        self.disk.operations() > self.disk_error_at
    }

    pub fn address(&self) -> IpAddr {
        self.place.address
    }

    pub fn node_id(&self) -> BrokerId {
        self.options.cluster.node_id
    }

    pub fn is_controller(&self) -> bool {
        self.place.is_controller
    }

    pub fn is_broker(&self) -> bool {
        self.options.cluster.roles.has(Role::Broker)
    }

    pub fn is_up(&self) -> bool {
        self.running.is_some()
    }

    /// Whether the node has started, and has not ended.
    pub fn is_running(&self) -> bool {
        let phase = self.running.as_ref().map(|running| lock(&running.phase).clone());
        matches!(phase, Some(Phase::Running(_)))
    }

    /// Starts the process.
    pub fn start(&mut self, now_ms: u64) {
        assert!(self.running.is_none(), "the node runs already");
        self.shared.trace.note(format_args!("{} starts", self.address()));
        let process = Process::new(self.address(), &self.shared.network, now_ms);
        let phase = Arc::new(Mutex::new(Phase::Starting));
        self.older_disk = self.disk.after(PowerLoss::LosesNothing);
        let (disk, store) = (self.disk.clone(), self.store.clone());
        let disk = FillingDisk { inner: disk, is_full: self.shared.are_disks_full.clone() };
        let state = Arc::<OnceLock<StateMachine>>::default();
        let observed = state.clone();
        let environment = NodeEnvironment {
            wrap_disk: Box::new(move |_| Arc::new(disk)),
            wrap_store: Box::new(move |_| store),
            wrap_control: self.control_wrapper(),
            observe_controller: Box::new(move |controller| {
                observed.get_or_init(|| controller.state_machine());
            }),
            clock: self.clock.clock.clone(),
            random: Random::seeded(self.random.u64()),
        };
        let (options, shown) = (self.options.clone(), phase.clone());
        let (stop, stopped) = oneshot::channel();
        process.spawn(async move {
            match Node::start(&options, environment).await {
                Ok(node) => run_node(Arc::new(node), stopped, &shown).await,
                Err(error) => *lock(&shown) = Phase::NotStarted(with_causes(error)),
            }
        });
        self.running = Some(RunningProcess { phase, state, stop: Some(stop), process });
    }

    /// Sends SIGTERM to a node that has started. Returns whether there is one.
    pub fn stop(&mut self) -> bool {
        let is_running = self.is_running();
        let stop = self.running.as_mut().filter(|_| is_running).and_then(|node| node.stop.take());
        // An error means that the node has just ended.
        stop.is_some_and(|stop| stop.send(()).is_ok())
    }

    /// Whether a stop has ended in time; `None` when none has ended.
    pub fn stopped_in_time(&self) -> Option<bool> {
        match &*lock(&self.running.as_ref()?.phase) {
            Phase::Stopped { is_in_time, .. } => Some(*is_in_time),
            _ => None,
        }
    }

    /// Accepts a step of the wall clock to this time, from the next start on.
    pub fn accept_clock_step(&mut self, at: TimestampMs) {
        self.options.controller.accept_clock_step_at = Some(at.0.unsigned_abs() / 1_000);
    }

    /// From its next start on, the node runs the stored jobs of this kind.
    pub fn add_job_kind(&mut self, kind: &'static str) {
        self.options.features.only_job_kinds.get_or_insert_default().push(kind);
    }

    /// From its next start on, the node has this feature too.
    pub fn add_feature(&mut self, feature: impl ottla_node::Feature + 'static) {
        self.options.features.add(Arc::new(feature));
    }

    /// Accepts the loss of the log up to an entry, or none, from the next start on.
    pub fn accept_loss(&mut self, up_to: Option<u64>) {
        self.options.controller.accept_loss_up_to = up_to;
    }

    /// Keeps the controller at one place of the list, from the next start on.
    pub fn list_only_controller(&mut self, at: usize) {
        self.options.cluster.controllers = vec![self.options.cluster.controllers[at].clone()];
    }

    /// The Raft snapshots of all its processes so far.
    pub fn snapshots(&self) -> SnapshotCounts {
        let SnapshotCounts { written, installed } = self.snapshots;
        let Some(running) = &self.running else { return self.snapshots };
        let metrics = match &*lock(&running.phase) {
            Phase::Running(node) => node.metrics().clone(),
            Phase::Draining(metrics) | Phase::Stopped { metrics, .. } => metrics.clone(),
            _ => return self.snapshots,
        };
        SnapshotCounts {
            written: written + metrics.raft.snapshots.get(),
            installed: installed + metrics.raft.installed_snapshots.get(),
        }
    }

    /// Kills the process at any point. A power loss ends its machine as well, and the disk then keeps
    /// any subset of the unsynced writes.
    pub fn kill(&mut self, loses_power: bool) {
        let loss = match loses_power {
            true => PowerLoss::Random(self.random.u64()),
            false => PowerLoss::LosesNothing,
        };
        // Writes of the old process while it is dropped reach only the old disk.
        self.disk = match self.shared.defect {
            Some(Defect::SyncWithoutEffect) if loses_power => self.older_disk.clone(),
            _ => self.disk.after(loss),
        };
        self.disk_error_at = NO_OPERATION;
        self.set_sync_time();
        self.snapshots = self.snapshots();
        self.running = None;
        self.frozen_until_ms = 0;
        self.shared.trace.note(format_args!("{} is killed: {loss:?}", self.address()));
    }

    /// Lets the node act like a release with this feature level, from the next start on.
    pub fn set_feature_level_max(&mut self, level: u16) {
        self.options.cluster.feature_level_max = ottla_model::FeatureLevel(level);
        self.options.broker.feature_level_max = ottla_model::FeatureLevel(level);
    }

    /// Sets the entries between two snapshots, from the next start on.
    pub fn set_snapshot_entries(&mut self, entries: u32) {
        self.options.controller.snapshot_entries = entries;
    }

    /// Stops the clock of a frozen process.
    pub fn suspend(&self) {
        self.running.iter().for_each(|running| running.process.suspend());
    }

    /// Throttles the present process.
    pub fn throttle_until(&self, until_ms: u64) {
        self.running.iter().for_each(|running| running.process.throttle_until(until_ms));
    }

    /// Runs the process's turn, unless it is frozen.
    ///
    /// # Errors
    /// When the process has ended by itself without an error of its disk.
    pub fn run_turn(&self, turn_ms: u64, now_ms: u64) -> Result<(), String> {
        let Some(running) = &self.running else { return Ok(()) };
        if now_ms < self.frozen_until_ms {
            return Ok(());
        }
        running.process.run_turn(turn_ms, now_ms);
        match &*lock(&running.phase) {
            Phase::Ended(why) if !self.has_disk_error() => {
                Err(format!("{} has ended: {why}", self.address()))
            }
            _ => Ok(()),
        }
    }

    /// Whether the process has ended by itself.
    pub fn has_ended(&self) -> bool {
        let running = self.running.as_ref();
        running.is_some_and(|running| matches!(*lock(&running.phase), Phase::Ended(_)))
    }

    /// Why the process has not started, or has ended by itself.
    pub fn last_words(&self) -> Option<String> {
        match &*lock(&self.running.as_ref()?.phase) {
            Phase::NotStarted(words) | Phase::Ended(words) => Some(words.clone()),
            _ => None,
        }
    }

    /// The error of a failed start.
    pub fn start_error(&self) -> Option<String> {
        match &*lock(&self.running.as_ref()?.phase) {
            Phase::NotStarted(error) => Some(error.clone()),
            _ => None,
        }
    }

    /// The state of its controller, also while the node starts or stops.
    pub fn state(&self) -> Option<StateMachine> {
        self.running.as_ref()?.state.get().cloned()
    }

    /// The node, once it has started.
    pub fn node(&self) -> Option<Arc<Node>> {
        match &*lock(&self.running.as_ref()?.phase) {
            Phase::Running(node) => Some(node.clone()),
            _ => None,
        }
    }

    /// The node with its controller, once it has started.
    pub fn controller(&self) -> Option<Arc<Node>> {
        self.node().filter(|_| self.place.is_controller)
    }
}

/// An error and its causes, in one line.
fn with_causes(error: impl Into<anyhow::Error>) -> String {
    format!("{:#}", error.into())
}

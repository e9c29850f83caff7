//! A node inside the test's process, with an object store and a control plane that can be made to
//! fail, and a wall clock that can be moved.
//!
//! The objects are in memory and outlive the node, so it can be killed and started again. It sweeps
//! all the time with short delays: leftovers of faults are deleted soon after them, and
//! [`FaultyNode::wait_until_idle`] waits for that.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla::{Node, NodeEnvironment, NodeOptions};
use ottla_config::Sources;
use ottla_env::{Clock, Random, delay, spawn_blocking};
use ottla_model::{ClusterId, ObjectName, TimestampMs};
use ottla_object_io::faults::{FaultRates, FaultStore};
use ottla_object_io::{Store, keys};
use ottla_test_kit::{CallFaults, FaultyControlPlane};
use ottla_tests::wait::{SOON, Wait, within};
use ottla_tests::{Route, Scratch, ports};
use tokio::runtime::Runtime;
use tokio::time::{Instant, timeout};

use super::log;

/// Chooses the requests and calls that fail.
const SEED: u64 = 1;
/// Time of a start or an orderly stop, at most.
const CHANGE_WITHIN: Duration = Duration::from_secs(60);
/// Time until everything is decided and swept after the last fault.
const REST_WITHIN: Duration = Duration::from_secs(60);
/// Time between two polls.
const LOOK: Duration = Duration::from_millis(100);

/// The settings of every faulty node, which a test can override: sweeps and the first rebalance have short delays.
const SETTINGS: [(&str, &str); 4] = [
    ("OTTLA__SWEEP__INTERVAL", "200ms"),
    ("OTTLA__SWEEP__CONDEMNED_DELAY", "1s"),
    ("OTTLA__SWEEP__ORPHAN_AGE", "2s"),
    ("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "100ms"),
];

/// The setting that switches the inline route off. The reason tells the reader why the test differs from the defaults.
pub fn objects_only(_reason: &'static str) -> (&'static str, &'static str) {
    Route::Object.settings()[0]
}

/// A node with faults between its parts.
pub struct FaultyNode {
    options: Box<NodeOptions>,
    bootstrap: String,
    random: Random,
    store: Arc<FaultStore>,
    clock: Clock,
    running: Option<Running>,
}

struct Running {
    node: Box<Node>,
    control: Arc<FaultyControlPlane>,
    runtime: OwnRuntime,
}

/// The runtime of a node; its end is a crash. The drop does not wait, because tests are async.
struct OwnRuntime(Option<Runtime>);

impl OwnRuntime {
    /// Ends the runtime, and waits for its blocking tasks.
    async fn end(mut self) -> Result<()> {
        if let Some(runtime) = self.0.take() {
            spawn_blocking(move || runtime.shutdown_timeout(CHANGE_WITHIN)).await?;
        }
        Ok(())
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl FaultyNode {
    /// Starts a node without faults. `charging`: its store costs money by the request, as S3 does,
    /// so that reads are hedged and few small objects are written.
    pub async fn start(
        scratch: &Scratch,
        charging: bool,
        settings: &[(&str, &str)],
    ) -> Result<Self> {
        log::capture(scratch)?;
        let port = ports::free()?;
        let listen = format!("127.0.0.1:{port}");
        let environment = SETTINGS.iter().chain(settings);
        let sources = Sources {
            file: None,
            environment: environment
                .map(|(name, value)| (OsString::from(name), OsString::from(value)))
                .collect(),
            flags: vec![
                ("data-dir", scratch.path().join("node").display().to_string()),
                ("kafka-listen", listen.clone()),
                ("admin-listen", "127.0.0.1:0".to_owned()),
                ("rpc-listen", "127.0.0.1:0".to_owned()),
                ("object-store", "memory:".to_owned()),
            ],
        };
        let random = Random::seeded(SEED);
        let inner = ottla_object_io::memory();
        let store = if charging {
            FaultStore::charging(inner, random.clone())
        } else {
            FaultStore::new(inner, random.clone())
        };
        let mut node = Self {
            options: Box::new(NodeOptions::new(&sources.load()?.config)?),
            bootstrap: listen,
            random,
            store,
            clock: Clock::movable(),
            running: None,
        };
        node.start_again().await?;
        Ok(node)
    }

    /// Starts it again after [`FaultyNode::kill`], without faults of the control plane.
    pub async fn start_again(&mut self) -> Result<()> {
        ensure!(self.running.is_none(), "it runs already");
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .thread_name("faulty-node")
            .enable_all()
            .build()?;
        let (control_out, control_in) = std::sync::mpsc::channel();
        let (store, random) = (Arc::clone(&self.store), self.random.clone());
        let environment = NodeEnvironment {
            wrap_store: Box::new(move |_| store),
            wrap_control: Box::new(move |inner| {
                let control = FaultyControlPlane::new(inner, random, CallFaults::default());
                // The receiver is gone only after a start that timed out.
                let _ = control_out.send(Arc::clone(&control));
                control
            }),
            clock: self.clock.clone(),
            ..NodeEnvironment::default()
        };
        let options = self.options.clone();
        let starting = runtime.spawn(async move { Node::start(&options, environment).await });
        // From here on the runtime has an owner that drops it correctly: a plain drop must not
        // happen inside a task.
        let runtime = OwnRuntime(Some(runtime));
        let node = timeout(CHANGE_WITHIN, starting).await.context("the start hangs")???;
        let control = control_in.try_recv().context("the control plane was not wrapped")?;
        self.running = Some(Running { node: Box::new(node), control, runtime });
        Ok(())
    }

    /// Ends the node like a crash: no client and no other part is notified.
    pub async fn kill(&mut self) -> Result<()> {
        let Running { node, control, runtime } = self.running()?;
        drop((node, control));
        runtime.end().await
    }

    /// Stops the node in order.
    pub async fn stop(&mut self) -> Result<()> {
        let Running { node, control, runtime } = self.running()?;
        drop(control);
        timeout(CHANGE_WITHIN, node.stop()).await.context("the stop hangs")?;
        runtime.end().await
    }

    fn running(&mut self) -> Result<Running> {
        self.running.take().context("it does not run")
    }

    fn node(&self) -> Result<&Node> {
        Ok(&self.running.as_ref().context("it does not run")?.node)
    }

    /// The address for clients.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// Its object store.
    pub fn store(&self) -> &FaultStore {
        &self.store
    }

    /// Sets the faults between the broker and the control plane.
    pub fn set_control_faults(&self, faults: CallFaults) -> Result<()> {
        let running = self.running.as_ref().context("it does not run")?;
        running.control.set_faults(faults);
        Ok(())
    }

    /// Delivers the calls to the control plane that were held back; returns their number.
    pub async fn release_calls(&self) -> Result<usize> {
        let running = self.running.as_ref().context("it does not run")?;
        within("the held calls", CHANGE_WITHIN, running.control.release()).await
    }

    /// Its wall clock, which tests can move.
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// The time of its replicated state.
    pub fn replicated_time(&self) -> Result<TimestampMs> {
        Ok(self.node()?.controller().state().time())
    }

    /// The time with which it stamps records.
    pub fn append_time(&self) -> Result<TimestampMs> {
        Ok(self.node()?.controller().state().append_time())
    }

    /// The generation of a consumer group and its members; 0 and nobody before the first.
    pub fn group(&self, id: &str) -> Result<(i32, Vec<String>)> {
        let group = self.node()?.controller().state().group(&id.into());
        let Some(metadata) = group.and_then(|group| group.metadata) else {
            return Ok((0, Vec::new()));
        };
        let members = metadata.members.iter().map(|member| member.member_id.to_string());
        Ok((metadata.generation, members.collect()))
    }

    /// Whether no part of the node has ended by itself.
    pub async fn is_whole(&self) -> bool {
        match self.node() {
            Ok(node) => timeout(Duration::ZERO, node.ended()).await.is_err(),
            Err(_) => false,
        }
    }

    /// The sum of a metric over those of its series whose labels contain each of the comma-separated `labels`.
    pub fn metric(&self, name: &str, labels: &str) -> Result<f64> {
        let mut sum = 0.0;
        for line in self.node()?.metrics().render().lines() {
            let Some((series, value)) = line.rsplit_once(' ') else { continue };
            let (found, found_labels) = series.split_once('{').unwrap_or((series, ""));
            if found == name && labels.split(',').all(|label| found_labels.contains(label)) {
                sum += value.parse::<f64>()?;
            }
        }
        Ok(sum)
    }

    /// Waits until [`FaultyNode::metric`] is at least `count`.
    pub async fn until_counted(&self, name: &'static str, labels: &str, count: u32) -> Result<()> {
        let wait = Wait::new(name, 2 * SOON);
        while self.metric(name, labels)? < f64::from(count) {
            wait.pause().await.with_context(|| format!("fewer than {count} with '{labels}'"))?;
        }
        Ok(())
    }

    /// The id of its cluster.
    pub fn cluster(&self) -> Result<ClusterId> {
        Ok(self.node()?.controller().cluster_id())
    }

    /// Committed objects, live and condemned.
    pub fn objects(&self) -> Result<usize> {
        Ok(self.node()?.controller().state().objects().len())
    }

    /// Ends all faults.
    pub fn end_faults(&self) -> Result<()> {
        self.store.set_rates(FaultRates::default());
        self.store.set_outage(false);
        self.store.set_write_capacity(None);
        self.set_control_faults(CallFaults::default())
    }

    /// Waits until nothing is buffered and the bucket holds exactly the objects with records. Then
    /// checks the invariants of the state. To be called after all faults.
    pub async fn wait_until_idle(&self) -> Result<()> {
        within("the late writes of the store", REST_WITHIN, self.store.settle()).await?;
        let begin = Instant::now();
        loop {
            let pending_work = self.pending_work().await?;
            if pending_work.is_empty() {
                break;
            }
            ensure!(begin.elapsed() < REST_WITHIN, "after {REST_WITHIN:?}: {pending_work}");
            delay(LOOK).await;
        }
        ensure!(self.is_whole().await, "a part of the node has ended");
        self.node()?.controller().state().check()?;
        Ok(())
    }

    /// Describes the pending work; empty when the node is idle.
    async fn pending_work(&self) -> Result<String> {
        let buffered = self.metric("ottla_buffer_bytes", "")?;
        if buffered != 0.0 {
            return Ok(format!("{buffered} bytes are buffered"));
        }
        let surplus = self.surplus_objects().await?;
        Ok(surplus.first().map_or_else(String::new, |first| {
            format!("{} objects have no records, among them {first:?}", surplus.len())
        }))
    }

    /// The objects in the bucket that no extent refers to. Fails if a live one is missing.
    pub async fn surplus_objects(&self) -> Result<Vec<ObjectName>> {
        let cluster = self.cluster()?;
        let live_before = self.live_objects()?;
        let mut there = BTreeSet::new();
        for folder in keys::object_folders(cluster) {
            for entry in self.store.list(&folder).await? {
                let name = keys::object_name(cluster, &entry.key);
                there.insert(name.with_context(|| format!("a strange key: {}", entry.key))?);
            }
        }
        let live = self.live_objects()?;
        let missing: Vec<_> =
            live.intersection(&live_before).filter(|name| !there.contains(name)).collect();
        ensure!(missing.is_empty(), "I-LIVE: objects with records are missing: {missing:?}");
        Ok(there.difference(&live).copied().collect())
    }

    fn live_objects(&self) -> Result<BTreeSet<ObjectName>> {
        let state = self.node()?.controller().state();
        let objects = state.objects();
        let live = objects.iter().filter(|(_, object)| object.references > 0);
        Ok(live.map(|(_, object)| object.name).collect())
    }
}

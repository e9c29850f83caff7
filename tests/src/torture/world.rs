//! The server and its store through several rounds, with their faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ottla_env::{Random, delay};
use tokio::time::Instant;

use super::plan::{Plan, ProcessEvent, RESTART_PAUSE, StoreKind, log_settings, pick};
use super::report::Counts;
use super::store::{FaultyStore, StoreHealth};
use crate::Scratch;
use crate::ottla::Ottla;
use crate::s3_server::S3Software;

/// Memory for records that are not durable yet.
const BUDGET_MIB: u64 = 64;
/// Memory for cached objects: enough for all, or so little that most reads go to the store.
const CACHES_MIB: [u64; 2] = [32, 1];
/// Objects per second that a world writes to S3, at most: as few as by default, or many.
const PUT_RATES: [u64; 2] = [8, 100];
/// Memory of the server beside these two, at most.
const OTHER_MIB: u64 = 200;
/// Open files and sockets of the server, at most: some for each client of a round, for the store
/// and for the data directory. More is a leak.
const DESCRIPTORS_MAX: u64 = 400;
/// Time in which repeated starts succeed, under any faults of the store.
const READY_AT_ALL: Duration = Duration::from_secs(120);
/// Time of a drain. It lasts 20 s at most; the rest is for clients and checkers on the same
/// processors.
const DRAIN_WITHIN: Duration = Duration::from_secs(40);
/// Time between two measurements of the process.
const WATCH_PERIOD: Duration = Duration::from_millis(250);

/// A server, running except inside [`World::inject_faults`], and its store.
#[derive(Debug)]
pub struct World {
    /// The folder of the world.
    pub scratch: Scratch,
    /// The kind of its object store.
    pub kind: StoreKind,
    /// The server.
    pub server: Ottla,
    s3: Option<FaultyStore>,
    monitor: Arc<ServerMonitor>,
    log: CheckedLog,
}

/// Measurements of the process.
#[derive(Debug, Default)]
struct ServerMonitor {
    pid: AtomicU32,
    resident_max: AtomicU64,
    descriptors_max: AtomicU64,
}

impl World {
    /// A new world with a running server.
    pub async fn new(name: &str, kind: StoreKind, seed: u64) -> Result<Self> {
        let scratch = Scratch::new(name)?;
        let random = Random::seeded(seed);
        let cache_mib = pick(&random, &CACHES_MIB);
        let mut server = Ottla::new(&scratch, "ottla")?
            .env("OTTLA__PRODUCE__BUDGET_BYTES", &format!("{BUDGET_MIB}MiB"))
            .env("OTTLA__CACHE__BYTES", &format!("{cache_mib}MiB"))
            // These times are so short that a round covers the whole sweep.
            .env("OTTLA__SWEEP__INTERVAL", "500ms")
            .env("OTTLA__SWEEP__CONDEMNED_DELAY", "3s")
            .env("OTTLA__SWEEP__ORPHAN_AGE", "3s")
            // Where most uploads fail, most objects are orphans.
            .env("OTTLA__SWEEP__SHARE_PERCENT", "100");
        for (name, value) in log_settings(&random) {
            server.set_env(name, value);
        }
        let mut s3 = None;
        if kind == StoreKind::S3 {
            let store = FaultyStore::start(&scratch, S3Software::Versitygw, &[seed]).await?;
            server = server
                .on_s3_at(&store.endpoint(0))
                .env("OTTLA__PRODUCE__PUT_RATE", &pick(&random, &PUT_RATES).to_string());
            s3 = Some(store);
        }
        let monitor = Arc::new(ServerMonitor::default());
        server.start().await?;
        monitor.note_pid(&mut server)?;
        Ok(Self { scratch, kind, server, s3, monitor, log: CheckedLog::default() })
    }

    /// Runs the events of the plan against server and store, for the plan's time, and leaves both
    /// running without faults. Returns the anomalies.
    pub async fn inject_faults(&mut self, plan: &Plan, counts: &mut Counts) -> Result<Vec<String>> {
        let until = Instant::now() + plan.load;
        let monitoring = tokio::spawn(monitor_process(self.monitor.clone()));
        let mut complaints = Vec::new();
        let store = self.s3.as_ref().map_or_else(StoreHealth::new, |s3| s3.health().clone());
        let server = ProcessFaults { server: &mut self.server, monitor: &self.monitor, store };
        let (process, store) = tokio::join!(
            server.process_events(plan, until, counts, &mut complaints),
            store_events(plan, until, self.s3.as_mut()),
        );
        monitoring.abort();
        counts.add(&store?);
        process?;
        self.collect_usage(counts, &mut complaints);
        Ok(complaints)
    }

    /// Adds the measurements to the counts and compares them with their bounds.
    fn collect_usage(&self, counts: &mut Counts, complaints: &mut Vec<String>) {
        let resident = self.monitor.resident_max.swap(0, Ordering::SeqCst);
        counts.resident_max = counts.resident_max.max(resident);
        let descriptors = self.monitor.descriptors_max.swap(0, Ordering::SeqCst);
        counts.descriptors_max = counts.descriptors_max.max(descriptors);
        if descriptors > DESCRIPTORS_MAX {
            complaints.push(format!("descriptors: {descriptors}, allowed {DESCRIPTORS_MAX}"));
        }
        let allowed = (BUDGET_MIB + CACHES_MIB[0] + OTHER_MIB) << 20;
        if resident > allowed {
            complaints.push(format!("memory: {} MiB, allowed {}", resident >> 20, allowed >> 20));
        }
    }

    /// Stops or kills the server while the store has no fault.
    pub async fn down(&mut self, kill: bool) -> Result<()> {
        if kill {
            return self.server.kill().await;
        }
        let status = self.server.terminate(DRAIN_WITHIN).await?;
        ensure!(status.success(), "drain: SIGTERM ended it with {status}");
        Ok(())
    }

    /// Starts the server while the store has no fault.
    pub async fn up(&mut self) -> Result<Duration> {
        let ready = self.server.start().await?;
        self.monitor.note_pid(&mut self.server)?;
        Ok(ready)
    }

    /// Unexpected errors and panics in the server's log since the last call.
    pub fn read_log(&mut self) -> Vec<String> {
        self.log.errors(&self.server)
    }
}

/// The part of a server's log that was already checked, as its length.
#[derive(Debug, Default)]
pub(super) struct CheckedLog(usize);

impl CheckedLog {
    /// Errors and panics since the last call.
    pub(super) fn errors(&mut self, server: &Ottla) -> Vec<String> {
        let log = server.output();
        let new = log.get(self.0..).unwrap_or_default();
        self.0 = log.len();
        let bad = |line: &&str| line.contains("ERROR") || line.contains("panicked");
        new.lines().filter(bad).map(|line| format!("log: {line}")).collect()
    }
}

/// The server under the events of a plan.
struct ProcessFaults<'a> {
    server: &'a mut Ottla,
    monitor: &'a ServerMonitor,
    store: StoreHealth,
}

impl ProcessFaults<'_> {
    async fn process_events(
        self,
        plan: &Plan,
        until: Instant,
        counts: &mut Counts,
        complaints: &mut Vec<String>,
    ) -> Result<()> {
        let Self { server, monitor, store } = self;
        for (pause, event) in &plan.process {
            if Instant::now() + *pause > until {
                break;
            }
            delay(*pause).await;
            server.process()?.check_running()?;
            match *event {
                ProcessEvent::Kill => {
                    server.kill().await?;
                    counts.kills += 1;
                }
                ProcessEvent::LoseCheckpoint => {
                    server.kill().await?;
                    counts.kills += 1;
                    std::fs::remove_dir_all(server.data().join("controller/checkpoint"))?;
                }
                ProcessEvent::KillTwice(after) => {
                    server.kill().await?;
                    server.spawn()?;
                    delay(after).await;
                    server.kill().await?;
                    counts.kills += 2;
                }
                ProcessEvent::Restart => {
                    let before = Instant::now();
                    let status = server.terminate(DRAIN_WITHIN).await.context("drain")?;
                    if store.was_healthy_since(before) && !status.success() {
                        complaints.push(format!("drain: SIGTERM ended it with {status}"));
                    }
                    counts.restarts += 1;
                }
                ProcessEvent::Freeze(time) => {
                    server.process()?.pause(time).await?;
                    counts.freezes += 1;
                    continue;
                }
                ProcessEvent::Throttle(time) => {
                    server.process()?.pause(Duration::from_millis(1_200)).await?;
                    server.process()?.throttle(time).await?;
                    counts.freezes += 1;
                    continue;
                }
            }
            start_until_ready(server, monitor, &store, counts, complaints).await?;
        }
        delay(until.saturating_duration_since(Instant::now())).await;
        server.process()?.check_running()
    }
}

/// Starts the server until it is ready.
async fn start_until_ready(
    server: &mut Ottla,
    monitor: &ServerMonitor,
    store: &StoreHealth,
    counts: &mut Counts,
    complaints: &mut Vec<String>,
) -> Result<()> {
    let begin = Instant::now();
    loop {
        let before = Instant::now();
        let left = READY_AT_ALL.saturating_sub(begin.elapsed());
        let started = server.start_within(left).await;
        let healthy = store.was_healthy_since(before);
        match started {
            Ok(ready) => {
                monitor.note_pid(server)?;
                if healthy {
                    counts.ready_max = counts.ready_max.max(ready);
                }
                return Ok(());
            }
            Err(error) if server.is_running() => return Err(error),
            Err(error) => {
                counts.refused_starts += 1;
                if healthy {
                    complaints.push(format!("refused-start: {error:#}"));
                }
                if begin.elapsed() > READY_AT_ALL {
                    bail!("stuck: no start succeeds: {error:#}");
                }
                delay(RESTART_PAUSE).await;
            }
        }
    }
}

/// Runs the store's events of the plan, and leaves the store without faults. Returns their counts.
async fn store_events(
    plan: &Plan,
    until: Instant,
    store: Option<&mut FaultyStore>,
) -> Result<Counts> {
    let mut counts = Counts::default();
    let Some(store) = store else { return Ok(counts) };
    let before = store.faults();
    for (pause, event) in &plan.store {
        if Instant::now() + *pause > until {
            break;
        }
        delay(*pause).await;
        let end = store.begin_fault(*event, &mut counts).await?;
        delay(event.time()).await;
        store.end_fault(end).await?;
    }
    counts.store_faults = store.faults() - before;
    Ok(counts)
}

impl ServerMonitor {
    fn note_pid(&self, server: &mut Ottla) -> Result<()> {
        self.pid.store(server.process()?.id()?, Ordering::SeqCst);
        Ok(())
    }
}

/// Measures memory and descriptors of the process until aborted.
async fn monitor_process(monitor: Arc<ServerMonitor>) {
    loop {
        delay(WATCH_PERIOD).await;
        let process = format!("/proc/{}", monitor.pid.load(Ordering::SeqCst));
        // A process that is being restarted has neither.
        let status = std::fs::read_to_string(format!("{process}/status")).unwrap_or_default();
        let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = resident.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
        monitor.resident_max.fetch_max(kib.unwrap_or_default() * 1024, Ordering::SeqCst);
        let descriptors = std::fs::read_dir(format!("{process}/fd")).map_or(0, Iterator::count);
        monitor.descriptors_max.fetch_max(descriptors as u64, Ordering::SeqCst);
    }
}

//! The faults of a cluster under torture: of its nodes, of the network between them, and of its store.

use std::fs::File;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ottla_env::{Clock, Random, delay};
use tokio::time::{Instant, timeout};

use super::cluster::ClusterCounts;
use super::cluster_network::{BROKERS, COMPACTORS, CONTROLLERS, ClusterNetwork, ZONES, zone_of};
use super::merge_counts::SeenMerges;
use super::plan::{RESTART_PAUSE, StoreEvent, fault_rates, log_settings, pick};
use super::secured::ClusterSecurity;
use super::store::FaultyStore;
use crate::Scratch;
use crate::cluster::Cluster;
use crate::ottla::Ottla;
use crate::s3_server::S3Software;

/// The names of the zones.
const ZONE_NAMES: [&str; ZONES] = ["a", "b", "c"];
/// Settings for merges and deletions that begin early and never rest.
const HASTY: [(&str, &str); 6] = [
    ("OTTLA__MERGE__AGE", "1s"),
    ("OTTLA__MERGE__INTERVAL", "300ms"),
    ("OTTLA__SWEEP__INTERVAL", "1s"),
    // Longer than the metadata of a broker that is cut off or frozen can be out of date.
    ("OTTLA__SWEEP__CONDEMNED_DELAY", "60s"),
    ("OTTLA__SWEEP__ORPHAN_AGE", "3s"),
    ("OTTLA__SWEEP__SHARE_PERCENT", "100"),
];
/// Share of the worlds that have MinIO, which takes more of the machine than versitygw.
const MINIO_SHARE: f64 = 0.3;
/// Time between two looks at what is away.
const STEP: Duration = Duration::from_millis(100);
/// Time between two looks at the merges. A process that is killed takes those since the last one with it.
const MERGES_COUNTED_EVERY: Duration = Duration::from_secs(1);
/// Time for the metrics of a node. Faults must not wait for one that hangs.
const METRICS_WITHIN: Duration = Duration::from_millis(500);
/// Time without a fault at the begin of a round.
const CALM: Duration = Duration::from_secs(2);
/// Time until a learner has nearly all entries, at most.
const PROMOTED_WITHIN: Duration = Duration::from_secs(30);
/// The time that a client has to give up: librdkafka's `message.timeout.ms` is five minutes.
const AWAY_MAX: Duration = Duration::from_secs(15);
/// The time for which a compactor is frozen: another one has its leases for long when it goes on.
const COMPACTOR_FROZEN: Duration = Duration::from_secs(60);

/// A node that is away, until a time.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Away {
    /// Its process has ended.
    Ended(Instant),
    /// Its process is stopped.
    Frozen(Instant),
    /// Its process ends after SIGTERM.
    Draining(Instant),
}

/// A cluster with its present faults.
pub(super) struct FaultyCluster {
    /// Its nodes.
    pub(super) cluster: Cluster,
    /// By the order of [`Cluster::nodes`].
    away: Vec<Option<Away>>,
    started: Vec<Instant>,
    network: ClusterNetwork,
    store: FaultyStore,
    merges: SeenMerges,
    timeline: FaultTimeline,
}

/// A file that says since when which faults lasted, in the time of the nodes' logs.
struct FaultTimeline {
    file: File,
    clock: Clock,
    last: String,
}

impl FaultTimeline {
    fn create(scratch: &Scratch) -> Result<Self> {
        let file = File::create(scratch.path().join("faults.txt"))?;
        Ok(Self { file, clock: Clock::system(), last: String::new() })
    }

    /// Adds a line when these are other faults than before.
    fn note(&mut self, faults: String) -> Result<()> {
        if faults != self.last {
            let ms = self.clock.now().0;
            let (hours, minutes, seconds) =
                (ms / 3_600_000 % 24, ms / 60_000 % 60, ms / 1_000 % 60);
            writeln!(self.file, "{hours:02}:{minutes:02}:{seconds:02}.{:03} {faults}", ms % 1_000)?;
            self.last = faults;
        }
        Ok(())
    }
}

impl FaultyCluster {
    /// Starts all nodes.
    pub(super) async fn start(scratch: &Scratch, seed: u64, is_secured: bool) -> Result<Self> {
        let security = is_secured.then(|| ClusterSecurity::new(scratch)).transpose()?.map(Arc::new);
        let random = Random::seeded(seed);
        let software =
            if random.chance(MINIO_SHARE) { S3Software::Minio } else { S3Software::Versitygw };
        let store =
            FaultyStore::start(scratch, software, &ZONE_NAMES.map(|_| random.u64())).await?;
        let mut network = ClusterNetwork::new(&random);
        let log = log_settings(&random);
        let mut prepare = |place: usize, node: Ottla| {
            let node = network.connect_node(node)?.on_s3_at(&store.endpoint(zone_of(place)));
            let node = security.iter().fold(node, |node, security| security.secure(node));
            let settings = HASTY.iter().chain(&log);
            anyhow::Ok(settings.fold(node, |node, (name, value)| node.env(name, value)))
        };
        let zones: Vec<&str> = (0..BROKERS).map(|place| ZONE_NAMES[zone_of(place)]).collect();
        let mut cluster = Cluster::with_nodes(scratch, CONTROLLERS, &zones, &mut prepare)?;
        for place in 0..COMPACTORS {
            cluster = cluster.with_compactor(scratch, |node| prepare(place, node))?;
        }
        let brokers = cluster.brokers.into_iter().enumerate();
        let brokers = brokers
            .map(|(number, broker)| network.connect_clients(number, broker, security.clone()));
        cluster.brokers = brokers.collect::<Result<_>>()?;
        let nodes = cluster.nodes().count();
        let (away, started) = (vec![None; nodes], vec![Instant::now(); nodes]);
        let mut timeline = FaultTimeline::create(scratch)?;
        timeline.note(format!(
            "{}, delays between zones: {:?}",
            software.name(),
            network.delays()
        ))?;
        let merges = SeenMerges::default();
        let mut all = Self { cluster, away, started, network, store, merges, timeline };
        all.start_nodes().await?;
        if let Some(security) = security {
            security.create_tenant(&all.cluster.brokers[0]).await?;
        }
        Ok(all)
    }

    /// Starts all nodes that do not run, and waits until they are ready.
    async fn start_nodes(&mut self) -> Result<()> {
        self.cluster.start().await?;
        self.note_processes();
        Ok(())
    }

    /// Tells the network which processes the nodes have now.
    fn note_processes(&mut self) {
        let nodes = self.cluster.nodes().enumerate();
        let processes = nodes.filter_map(|(at, node)| Some((at, node.process().ok()?.id().ok()?)));
        self.network.set_processes(processes.collect());
    }

    /// Notes all present faults. Nodes are named by their place in [`Cluster::nodes`].
    fn note_faults(&mut self) -> Result<()> {
        let name = |away: &Away| match away {
            Away::Ended(_) => "ended",
            Away::Frozen(_) => "frozen",
            Away::Draining(_) => "draining",
        };
        let away = self.away.iter().enumerate();
        let away: Vec<String> = away
            .filter_map(|(place, away)| Some(format!("{place} {}", name(away.as_ref()?))))
            .collect();
        let (network, store) = (self.network.faults(), self.store.fault());
        self.timeline.note(format!("nodes: {}; {network}; store: {store:?}", away.join(", ")))
    }

    /// Lets things fail for this time. Then all nodes run, and reach each other and the store.
    pub(super) async fn inject_faults(
        &mut self,
        random: &Random,
        time: Duration,
        counts: &mut ClusterCounts,
    ) -> Result<()> {
        let faults_before = self.store.faults();
        let pause_max = pick(random, &[500, 2_000, 6_000]);
        let end = Instant::now() + time;
        let mut next = Instant::now() + CALM;
        let mut next_look = next;
        while Instant::now() < end {
            self.bring_back(Instant::now(), counts).await?;
            if Instant::now() >= next_look {
                self.count_merges(counts).await;
                next_look = Instant::now() + MERGES_COUNTED_EVERY;
            }
            if Instant::now() >= next {
                self.event(random, counts).await?;
                next = Instant::now() + Duration::from_millis(random.below(pause_max));
            }
            self.note_faults()?;
            delay(STEP).await;
        }
        self.heal(counts).await?;
        self.note_faults()?;
        counts.clients.store_faults += self.store.faults() - faults_before;
        Ok(())
    }

    /// Ends all faults.
    async fn heal(&mut self, counts: &mut ClusterCounts) -> Result<()> {
        self.bring_back(Instant::now() + 2 * COMPACTOR_FROZEN, counts).await?;
        // A start that began while the store had a fault may end now, once for each node. Its next one must not.
        let mut may_end = vec![true; self.away.len()];
        while let Err(error) = self.start_nodes().await {
            let ended = self.cluster.nodes().position(|node| !node.is_running());
            if !ended.is_some_and(|at| std::mem::take(&mut may_end[at])) {
                return Err(error.context("the nodes come back"));
            }
            counts.clients.refused_starts += 1;
        }
        // Also those that had ended by themselves a moment ago.
        self.away.fill(None);
        Ok(())
    }

    /// Adds the snapshots of the present controllers.
    pub(super) async fn count_snapshots(&self, counts: &mut ClusterCounts) -> Result<()> {
        for node in &self.cluster.controllers {
            let count =
                async |name| anyhow::Ok(node.metric(name).await?.unwrap_or_default() as u64);
            counts.snapshots += count("ottla_raft_snapshots_total").await?;
            counts.installed_snapshots += count("ottla_raft_installed_snapshots_total").await?;
        }
        Ok(())
    }

    /// Adds the merges since the last look. A compactor that is away, or does not answer, is looked at later.
    pub(super) async fn count_merges(&mut self, counts: &mut ClusterCounts) {
        let faults = &self.away[CONTROLLERS + BROKERS..];
        for (node, away) in self.cluster.compactors.iter_mut().zip(faults) {
            let Ok(process) = node.process().and_then(|process| process.id()) else { continue };
            if away.is_some() {
                continue;
            }
            if let Ok(Ok(scrape)) = timeout(METRICS_WITHIN, node.scrape()).await {
                let written = scrape.sum("ottla_merge_objects_total", &[("direction", "written")]);
                self.merges.add(process, written as u64, counts);
            }
        }
    }

    /// `kill -9` of all nodes at the same time, and their start.
    pub(super) async fn restart_all(&mut self) -> Result<()> {
        for node in self.cluster.nodes() {
            node.kill().await?;
        }
        self.merges = SeenMerges::default();
        self.start_nodes().await.context("after the kill of all nodes")
    }

    /// Ends the faults whose time has come.
    async fn bring_back(&mut self, now: Instant, counts: &mut ClusterCounts) -> Result<()> {
        self.store.end_fault(now).await?;
        self.network.end_cuts(now);
        let mut has_new_processes = false;
        for (place, node) in self.cluster.nodes().enumerate() {
            match self.away[place] {
                Some(Away::Ended(until)) if until <= now => {}
                Some(Away::Frozen(until)) if until <= now => {
                    node.process()?.signal("CONT").await?;
                    self.away[place] = None;
                    continue;
                }
                Some(Away::Draining(until)) if until <= now => {
                    let status = node.wait_for_exit().await.context("a drain")?;
                    // SIGTERM itself ends a process that has only just begun.
                    let is_clean = status.success() || status.code().is_none();
                    let is_excused = !self.store.health().was_healthy_since(self.started[place]);
                    ensure!(is_clean || is_excused, "SIGTERM: {status}");
                }
                Some(_) => continue,
                None => {
                    if node.process()?.check_running().is_ok() {
                        continue;
                    }
                    let status = node.wait_for_exit().await?;
                    // A start needs the store.
                    if self.store.health().was_healthy_since(self.started[place]) {
                        bail!("node {place} ended by itself: {status}");
                    }
                    counts.clients.refused_starts += 1;
                    self.away[place] = Some(Away::Ended(Instant::now() + RESTART_PAUSE));
                    continue;
                }
            }
            node.spawn()?;
            self.started[place] = Instant::now();
            self.away[place] = None;
            has_new_processes = true;
        }
        if has_new_processes {
            self.note_processes();
        }
        Ok(())
    }

    /// Begins a fault.
    async fn event(&mut self, random: &Random, counts: &mut ClusterCounts) -> Result<()> {
        let time = Duration::from_millis(random.below(AWAY_MAX.as_millis() as u64));
        let until = Instant::now() + time;
        let at = random.below(self.away.len() as u64) as usize;
        match random.below(36) {
            0 if self.away.contains(&None) => self.kill_all(until, counts).await,
            1 if at < CONTROLLERS => self.lose_disk(at, counts).await,
            2..4 => {
                let compactor = self.away.len() - 1 - at % COMPACTORS;
                self.freeze(compactor, Instant::now() + COMPACTOR_FROZEN, counts).await
            }
            4..10 if !self.network.has_cut() => {
                let zone = self.network.cut_nodes(random, time);
                if let Some(zone) = zone
                    && random.chance(0.5)
                    && self.store.fault().is_none()
                {
                    self.store.make_unreachable(zone, time);
                }
                counts.cuts += 1;
                Ok(())
            }
            10..14 if self.store.fault().is_none() => {
                let event = match random.below(8) {
                    0..4 => StoreEvent::Faults(fault_rates(random), time),
                    4..6 => StoreEvent::Unreachable(time),
                    6 => StoreEvent::Kill(time),
                    _ => StoreEvent::Freeze(time),
                };
                self.store.begin_fault(event, &mut counts.clients).await.map(drop)
            }
            14..22 if self.away[at].is_none() => {
                self.node(at)?.kill().await?;
                self.away[at] = Some(Away::Ended(until));
                counts.clients.kills += 1;
                Ok(())
            }
            22..27 => self.freeze(at, until, counts).await,
            27..31 if !self.network.has_client_cut() => {
                self.network.cut_clients(random, time);
                counts.client_cuts += 1;
                Ok(())
            }
            31.. if self.away[at].is_none() => {
                self.node(at)?.process()?.signal("TERM").await?;
                self.away[at] = Some(Away::Draining(until));
                counts.clients.restarts += 1;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn node(&mut self, at: usize) -> Result<&mut Ottla> {
        self.cluster.nodes().nth(at).context("a node")
    }

    async fn freeze(
        &mut self,
        at: usize,
        until: Instant,
        counts: &mut ClusterCounts,
    ) -> Result<()> {
        if self.away[at].is_none() {
            self.node(at)?.process()?.signal("STOP").await?;
            self.away[at] = Some(Away::Frozen(until));
            counts.clients.freezes += 1;
        }
        Ok(())
    }

    async fn kill_all(&mut self, until: Instant, counts: &mut ClusterCounts) -> Result<()> {
        for (node, away) in self.cluster.nodes().zip(&mut self.away) {
            if !matches!(away, Some(Away::Ended(_))) {
                node.kill().await?;
                counts.clients.kills += 1;
            }
            *away = Some(Away::Ended(until));
        }
        counts.blackouts += 1;
        Ok(())
    }

    /// Replaces the disk of a controller, as `docs/operations/cluster.md` says.
    async fn lose_disk(&mut self, at: usize, counts: &mut ClusterCounts) -> Result<()> {
        // A second loss would be that of a majority.
        self.heal(counts).await?;
        let begin = Instant::now();
        let lost = loop {
            match self.cluster.raft_id(at + 1, false).await {
                Ok(id) => break id,
                Err(error) => ensure!(begin.elapsed() < PROMOTED_WITHIN, "{error:#}"),
            }
            delay(STEP).await;
        };
        let node = &mut self.cluster.controllers[at];
        node.kill().await?;
        std::fs::remove_dir_all(node.data())?;
        node.start().await?;
        self.started[at] = Instant::now();
        self.note_processes();
        let begin = Instant::now();
        while let Err(error) = self.cluster.promote(at + 1).await {
            // A promotion that timed out can take effect all the same.
            if self.cluster.raft_id(at + 1, false).await.is_ok_and(|voter| voter != lost) {
                break;
            }
            ensure!(begin.elapsed() < PROMOTED_WITHIN, "controller {}: {error:#}", at + 1);
            delay(STEP).await;
        }
        counts.lost_disks += 1;
        Ok(())
    }
}

//! The faults of a cluster under torture: of its nodes, of the network between them, and of its store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ottla_env::{Random, delay};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::cluster::ClusterCounts;
use super::cluster_kind::ClusterKind;
use super::cluster_network::{
    BROKERS, COMPACTORS, CONTROLLERS, ClusterNetwork, ZONE_NAMES, name_of, zone_of,
};
use super::merge_counts::SeenMerges;
use super::plan::{RESTART_PAUSE, StoreEvent, fault_rates, pick};
use super::secured::ClusterSecurity;
use super::store::FaultyStore;
use super::timeline::{FaultTimeline, PresentFaults};
use crate::Scratch;
use crate::cluster::Cluster;
use crate::ottla::Ottla;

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
pub(super) const AWAY_MAX: Duration = Duration::from_secs(15);
/// Time for the exit of a stopped node, beyond that of its fault.
const EXIT_WITHIN: Duration = Duration::from_secs(60);
/// The time for which a compactor is frozen: another one has its leases for long when it goes on.
const COMPACTOR_FROZEN: Duration = Duration::from_secs(60);

/// A node that is away, until a time.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Away {
    /// Its process has ended.
    Ended(Instant),
    /// Its process is stopped.
    Frozen(Instant),
    /// Its process runs for one step in five. `steps` counts them, from below zero for a pause at the start.
    Throttled { until: Instant, steps: i32 },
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
    /// The staged bytes of each broker's process at the last look.
    staged: BTreeMap<u32, u64>,
    pub(super) kind: ClusterKind,
    pub(super) timeline: FaultTimeline,
    /// The present processes of the nodes, by their places.
    pub(super) processes: watch::Sender<BTreeMap<usize, u32>>,
    /// Not set in an open cluster.
    pub(super) security: Option<Arc<ClusterSecurity>>,
}

impl FaultyCluster {
    /// Starts all nodes.
    pub(super) async fn start(scratch: &Scratch, seed: u64, kind: ClusterKind) -> Result<Self> {
        let is_secured = kind != ClusterKind::Open;
        let security = is_secured
            .then(|| ClusterSecurity::new(scratch, kind.intensity()))
            .transpose()?
            .map(Arc::new);
        let random = Random::seeded(seed);
        let software = kind.store(&random);
        let store =
            FaultyStore::start(scratch, software, &ZONE_NAMES.map(|_| random.u64())).await?;
        let mut network = ClusterNetwork::new(&random);
        let settings = kind.settings(&random);
        let mut prepare = |place: usize, node: Ottla| {
            let node = network.connect_node(node)?.on_s3_at(&store.endpoint(zone_of(place)));
            let node = security.iter().fold(node, |node, security| security.secure(node));
            anyhow::Ok(settings.iter().fold(node, |node, (name, value)| node.env(name, value)))
        };
        let zones: Vec<&str> = (0..BROKERS).map(|place| ZONE_NAMES[zone_of(place)]).collect();
        let mut cluster = Cluster::with_nodes(scratch, CONTROLLERS, &zones, &mut prepare)?;
        for place in 0..COMPACTORS {
            cluster = cluster.with_compactor(scratch, |node| prepare(place, node))?;
        }
        let brokers = cluster.brokers.into_iter().enumerate();
        let brokers = brokers.map(|(number, broker)| {
            network.connect_clients(number, kind.with_listeners(broker)?, security.clone())
        });
        cluster.brokers = brokers.collect::<Result<_>>()?;
        let nodes = cluster.nodes().count();
        let heading = format!("{}, delays between zones: {:?}", software.name(), network.delays());
        let mut all = Self {
            cluster,
            away: vec![None; nodes],
            started: vec![Instant::now(); nodes],
            network,
            store,
            merges: SeenMerges::default(),
            staged: BTreeMap::new(),
            kind,
            timeline: FaultTimeline::create(scratch, &heading)?,
            processes: watch::Sender::default(),
            security,
        };
        all.start_nodes().await?;
        if let Some(security) = &all.security {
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
        self.processes.send_replace(processes.collect());
        self.network.set_processes(self.processes.borrow().clone());
    }

    /// Notes all present faults in the timeline.
    fn note_faults(&mut self) -> Result<()> {
        let mut present = PresentFaults::default();
        for (place, away) in self.away.iter().enumerate() {
            let state = match away {
                None => continue,
                Some(Away::Ended(_)) => "down",
                Some(Away::Frozen(_)) => "frozen",
                Some(Away::Throttled { .. }) => "throttled",
                Some(Away::Draining(_)) => "stopped",
            };
            let is_compactor = place >= CONTROLLERS + BROKERS;
            let names = if is_compactor { &mut present.of_compactors } else { &mut present.names };
            names.push(format!("{} {state}", name_of(place)));
        }
        present.names.extend(self.network.faults());
        present.names.extend(self.store.fault_name());
        let running = (0..self.away.len()).filter(|place| self.away[*place].is_none()).collect();
        let of_store = self.store.fails_everywhere().then_some("no store");
        present.outage = self.network.outage(&running).or(of_store);
        self.timeline.note(present)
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
            self.note_faults()?;
            if Instant::now() >= next_look {
                self.count_merges(counts).await;
                self.count_staged(counts).await;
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
        counts.clients.store_faults += self.store.faults() - faults_before;
        Ok(())
    }

    /// Ends all faults.
    async fn heal(&mut self, counts: &mut ClusterCounts) -> Result<()> {
        loop {
            self.bring_back(Instant::now() + 2 * COMPACTOR_FROZEN, counts).await?;
            self.note_faults()?;
            if self.away.iter().all(Option::is_none) {
                break;
            }
            delay(STEP).await;
        }
        // A start that began while the store had a fault may end now, once for each node. Its next one must not.
        let mut may_end = vec![true; self.away.len()];
        while let Err(error) = self.start_nodes().await {
            let ended = self.cluster.nodes().position(|node| !node.is_running());
            if !ended.is_some_and(|at| std::mem::take(&mut may_end[at])) {
                return Err(error.context("the nodes come back"));
            }
            counts.clients.refused_starts += 1;
        }
        Ok(())
    }

    /// Ends all faults after an error, which may have left a node in any state.
    pub(super) async fn repair(&mut self) -> Result<()> {
        for (node, away) in self.cluster.nodes().zip(&mut self.away) {
            *away = match *away {
                _ if node.check_running().is_err() => Some(Away::Ended(Instant::now())),
                Some(Away::Draining(_)) => {
                    node.kill().await?;
                    Some(Away::Ended(Instant::now()))
                }
                Some(Away::Ended(_)) => None,
                other => other,
            };
        }
        self.heal(&mut ClusterCounts::default()).await
    }

    /// Adds the snapshots of the present controllers. One that never restarts would repeat those of earlier rounds.
    pub(super) async fn count_snapshots(&self, counts: &mut ClusterCounts) -> Result<()> {
        let controllers = self.cluster.controllers.iter().enumerate();
        for (_, node) in controllers.filter(|(place, _)| !self.kind.spares(*place)) {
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

    /// Adds the bytes that brokers have staged since the last look.
    pub(super) async fn count_staged(&mut self, counts: &mut ClusterCounts) {
        let brokers = self.cluster.brokers.iter_mut().zip(&self.away[CONTROLLERS..]);
        for (node, _) in brokers.filter(|(_, away)| away.is_none()) {
            let Ok(process) = node.process().and_then(|process| process.id()) else { continue };
            if let Ok(Ok(scrape)) = timeout(METRICS_WITHIN, node.scrape()).await {
                let bytes = scrape.sum("ottla_inline_staged_bytes_total", &[]) as u64;
                let before = self.staged.insert(process, bytes).unwrap_or_default();
                counts.staged_bytes += bytes.saturating_sub(before);
            }
        }
    }

    /// `kill -9` of all nodes but the spared ones at the same time, and their start.
    pub(super) async fn restart_all(&mut self) -> Result<()> {
        let mut uncounted = ClusterCounts::default();
        self.kill_all(Instant::now(), &mut uncounted).await?;
        self.note_faults()?;
        self.merges.forget_holder();
        self.bring_back(Instant::now(), &mut uncounted).await?;
        self.note_faults()?;
        self.start_nodes().await.context("after the kill of all nodes")
    }

    /// Ends the faults whose time has come.
    async fn bring_back(&mut self, now: Instant, counts: &mut ClusterCounts) -> Result<()> {
        self.store.end_fault(now).await?;
        self.network.end_cuts(now);
        let mut has_new_processes = false;
        for (place, node) in self.cluster.nodes().enumerate() {
            // A throttled process runs, so it can end by itself like any other.
            let is_throttled = matches!(self.away[place], Some(Away::Throttled { .. }));
            if is_throttled && node.process()?.check_running().is_err() {
                self.away[place] = None;
            }
            match self.away[place] {
                Some(Away::Ended(until)) if until <= now => {}
                Some(Away::Frozen(until) | Away::Throttled { until, .. }) if until <= now => {
                    node.process()?.signal("CONT").await?;
                    self.away[place] = None;
                    continue;
                }
                Some(Away::Throttled { until, steps }) => {
                    if steps >= 0 && steps % 5 < 2 {
                        node.process()?
                            .signal(if steps % 5 == 0 { "CONT" } else { "STOP" })
                            .await?;
                    }
                    self.away[place] = Some(Away::Throttled { until, steps: steps + 1 });
                    continue;
                }
                Some(Away::Draining(until)) if until <= now => {
                    // A wait here would prolong all other faults, and the drain may need their end.
                    if node.process()?.check_running().is_ok() {
                        ensure!(until.elapsed() < EXIT_WITHIN, "{} does not stop", name_of(place));
                        continue;
                    }
                    let status = node.wait_for_exit().await?;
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
                        bail!("{} ended by itself: {status}", name_of(place));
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
            1 if at < CONTROLLERS && !self.kind.spares(at) => self.lose_disk(at, counts).await,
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
            14..22 | 31.. if self.kind.spares(at) => self.freeze(at, until, counts).await,
            14..22 if self.away[at].is_none() => {
                self.node(at)?.kill().await?;
                self.away[at] = Some(Away::Ended(until));
                counts.clients.kills += 1;
                Ok(())
            }
            22..25 => self.freeze(at, until, counts).await,
            25..27 if self.away[at].is_none() => {
                self.freeze(at, until, counts).await?;
                self.away[at] = Some(Away::Throttled { until, steps: -12 });
                Ok(())
            }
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

    /// Kills all nodes, and freezes the spared ones.
    async fn kill_all(&mut self, until: Instant, counts: &mut ClusterCounts) -> Result<()> {
        for at in 0..self.away.len() {
            if self.kind.spares(at) {
                self.freeze(at, until, counts).await?;
                self.away[at] = Some(Away::Frozen(until));
                continue;
            }
            if !matches!(self.away[at], Some(Away::Ended(_))) {
                self.node(at)?.kill().await?;
                counts.clients.kills += 1;
            }
            self.away[at] = Some(Away::Ended(until));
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
        // It is no voter until its promotion.
        self.away[at] = Some(Away::Ended(begin));
        self.note_faults()?;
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
        self.away[at] = None;
        counts.lost_disks += 1;
        Ok(())
    }
}

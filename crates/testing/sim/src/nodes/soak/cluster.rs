//! The machines of a soak: three controllers and three brokers in three zones, and one node that is the source of a link.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_control_api::{LINK_JOB_KIND, TABLE_JOB_KIND};
use ottla_control_plane::state::State;
use ottla_env::{Clock, Random};
use ottla_growth::GROWTH_JOB_KIND;
use ottla_model::TimestampMs;
use ottla_pipelines::PIPELINE_KIND;
use ottla_simulated_system::heap::{HeapOwner, allocate_for};
use ottla_simulated_system::set_uptime;
use tokio::sync::oneshot;

use super::HOUR_MS;
use super::journal::SoakJournal;
use crate::nodes::faults::Faults;
use crate::nodes::layout::{INLINE_IN_NEW_CLUSTER, Layout, ServerPlace};
use crate::nodes::lock;
use crate::nodes::names::{ELSEWHERE, machine};
use crate::nodes::network::Network;
use crate::nodes::raft_checker::RaftChecker;
use crate::nodes::server::{Server, Surroundings};
use crate::nodes::trace::Trace;
use crate::protocol::bucket::Bucket;
use crate::protocol::checker::Violation;

/// The places of the machines. The first controller and the first broker never restart.
pub const CONTROLLERS: [usize; 3] = [0, 1, 2];
pub const BROKERS: [usize; 3] = [3, 4, 5];
pub const SOURCE: usize = 6;
pub const SURVIVORS: [usize; 2] = [CONTROLLERS[0], BROKERS[0]];

/// The port of the listener with SASL.
pub const SASL_PORT: u16 = 9095;

/// Two hours before the seconds since 1970 outgrow 31 bits. The low 32 bits of the milliseconds wrap at that moment, too.
const BEGIN: TimestampMs = TimestampMs((1_000 << 31) - 2 * HOUR_MS as i64);
/// The machines have run for nearly 2^32 milliseconds.
const UPTIME: Duration = Duration::from_millis((1 << 32) - 200_000);

/// The length of a turn while segments are in flight, and otherwise.
const BUSY_TURN_MS: u64 = 4;
const QUIET_TURN_MS: u64 = 25;
/// The time between two looks at the nodes.
const LOOK_MS: u64 = 1_000;
/// The longest wait for a step of the set-up.
const WAIT_MS_MAX: u64 = 120_000;

/// The log of the light load takes as many hours to fill these, as that of a busy cluster for the defaults.
const SNAPSHOT_ENTRIES: u32 = 5_000;
const LOG_FILE_SIZE: &str = "512KiB";
/// The light load fills it in a few days. It would need months for the default.
const CACHE_SIZE: &str = "2MiB";

/// The features that are off by default.
const FEATURES: [(&str, &str); 5] = [
    ("OTTLA__SECURITY__AUTHORIZATION", "true"),
    ("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS"),
    ("OTTLA__SECURITY__TOKEN_SECRET", "a secret of the simulated cluster"),
    ("OTTLA__MONITORING__CANARY_INTERVAL", "2m"),
    ("OTTLA__MONITORING__METRICS_TOPIC_INTERVAL", "12m"),
];

/// The machines, their network and their buckets. Its milliseconds are monotonic ones.
pub struct SoakCluster {
    pub now_ms: u64,
    pub clock: Clock,
    pub servers: Vec<Server>,
    pub network: Network,
    /// The bucket of the cluster.
    pub bucket: Arc<Mutex<Bucket>>,
    source_bucket: Arc<Mutex<Bucket>>,
    /// The machine that stays down for now.
    pub held_down: Option<usize>,
    pub raft: RaftChecker,
    next_look_ms: u64,
    journal: SoakJournal,
    log: Trace,
}

/// The account of a machine's allocations.
pub fn heap_of(position: usize) -> HeapOwner {
    HeapOwner(1 + position as u8)
}

/// Replaces the short delays of other simulations by the defaults.
fn with_default_times(mut place: ServerPlace) -> ServerPlace {
    place.settings.retain(|(name, _)| {
        !name.contains("__MERGE__") && !name.contains("__SWEEP__") && *name != INLINE_IN_NEW_CLUSTER
    });
    place.set(("OTTLA__CONTROLLER__LOG_FILE_SIZE", LOG_FILE_SIZE));
    place.set(("OTTLA__CACHE__BYTES", CACHE_SIZE));
    place.snapshot_entries = SNAPSHOT_ENTRIES;
    place.view_lag.share = 0.0;
    place
}

fn with_all_features(mut place: ServerPlace) -> ServerPlace {
    let listener = format!("SASL_PLAINTEXT://{}", SocketAddr::new(place.address, SASL_PORT));
    place.set(("OTTLA__KAFKA__LISTENERS", listener.leak()));
    FEATURES.into_iter().for_each(|setting| place.set(setting));
    place
}

impl SoakCluster {
    /// Starts all nodes, and runs until they serve.
    pub fn start(
        random: &Random,
        pace: u64,
        journal: &SoakJournal,
        log: &Trace,
    ) -> Result<Self, Violation> {
        set_uptime(UPTIME);
        let clock = Clock::fast(BEGIN, pace as u32);
        let shared = Surroundings {
            bucket: Arc::default(),
            diversions: Default::default(),
            store_requests: Arc::default(),
            is_archive_failing: Arc::default(),
            are_disks_full: Arc::default(),
            network: Network::new(Random::seeded(random.u64()), Trace::new(None)),
            trace: Trace::new(None),
            defect: None,
            rule_defect: None,
        };
        let of_source = Surroundings { bucket: Arc::default(), ..shared.clone() };
        let mut source = Layout::one_node().servers.remove(0);
        source.address = machine(ELSEWHERE, 0, 1);
        let places = Layout::cluster_of((CONTROLLERS.len(), 0), BROKERS.len(), 3).servers;
        let places = places.into_iter().map(|place| (with_all_features(place), &shared));
        let servers = places.chain([(source, &of_source)]).map(|(place, surroundings)| {
            let own = Random::seeded(random.u64());
            let mut server =
                Server::new(with_default_times(place), BEGIN, own, surroundings.clone());
            server.clock.clock = clock.clone();
            server.set_faults(&Faults::none());
            for kind in [LINK_JOB_KIND, GROWTH_JOB_KIND, PIPELINE_KIND, TABLE_JOB_KIND] {
                server.add_job_kind(kind);
            }
            server
        });
        let mut cluster = Self {
            now_ms: 0,
            servers: servers.collect(),
            clock,
            network: shared.network,
            bucket: shared.bucket,
            source_bucket: of_source.bucket,
            held_down: None,
            raft: RaftChecker::default(),
            next_look_ms: 0,
            journal: journal.clone(),
            log: log.clone(),
        };
        cluster.until_all_run()?;
        Ok(cluster)
    }

    pub fn until_all_run(&mut self) -> Result<(), Violation> {
        self.until("a node has not started", |cluster| {
            cluster.servers.iter().all(Server::is_running)
        })
    }

    fn until(&mut self, missing: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Violation> {
        let deadline_ms = self.now_ms + WAIT_MS_MAX;
        while !is_done(self) {
            if self.now_ms > deadline_ms {
                return Err(missing.to_owned());
            }
            self.turn();
        }
        Ok(())
    }

    pub fn run_to(&mut self, end_ms: u64) {
        while self.now_ms < end_ms {
            self.turn();
        }
    }

    /// Runs work on a machine to its end.
    pub fn call(
        &mut self,
        position: usize,
        work: impl Future<Output = anyhow::Result<()>> + Send + 'static,
    ) -> Result<(), Violation> {
        let (result, mut received) = oneshot::channel();
        let work = Box::pin(work);
        self.servers[position].spawn(async move { drop(result.send(work.await)) });
        self.until("the set-up has not ended", |_| !received.is_empty())?;
        let outcome = received.try_recv().map_err(|error| error.to_string())?;
        outcome.map_err(|error| format!("the set-up has failed: {error:#}"))
    }

    fn turn(&mut self) {
        let turn_ms = if self.network.is_quiet() { QUIET_TURN_MS } else { BUSY_TURN_MS };
        self.now_ms += turn_ms;
        set_uptime(UPTIME + Duration::from_millis(self.now_ms));
        let wall_ms = self.clock.now().0;
        self.log.set_now((wall_ms - BEGIN.0).unsigned_abs());
        lock(&self.bucket).now_ms = wall_ms;
        lock(&self.source_bucket).now_ms = wall_ms;
        self.network.deliver(self.now_ms);
        for (position, server) in self.servers.iter().enumerate() {
            let _account = allocate_for(heap_of(position));
            // The next look reports a node that has ended.
            let _ = server.run_turn(turn_ms, self.now_ms);
        }
        if self.now_ms >= self.next_look_ms {
            self.next_look_ms = self.now_ms + LOOK_MS;
            self.restart_nodes();
            self.check_raft();
            self.forget_history();
        }
    }

    fn restart_nodes(&mut self) {
        for (position, server) in self.servers.iter_mut().enumerate() {
            if server.has_ended() {
                let words = server.last_words().unwrap_or_default();
                self.journal.report("nodes", format!("{} has ended: {words}", server.address()));
            }
            if server.last_words().is_some() || server.stopped_in_time().is_some() {
                server.kill(false);
            }
            if !server.is_up() && self.held_down != Some(position) {
                server.start(self.now_ms);
            }
        }
    }

    fn check_raft(&mut self) {
        let nodes: Vec<_> =
            CONTROLLERS.iter().filter_map(|at| self.servers[*at].controller()).collect();
        for node in &nodes {
            if let Err(violation) = self.raft.check(node, &nodes, node.controller().digest()) {
                self.journal.report("Raft", violation);
            }
        }
    }

    /// Drops the notes that only the checkers of short runs read.
    fn forget_history(&self) {
        lock(&self.bucket).changed.clear();
        lock(&self.source_bucket).changed.clear();
        self.servers.iter().for_each(|server| server.store.forget_requests());
    }

    /// The place of the controller that leads in the highest term.
    pub fn leader(&self) -> Option<usize> {
        let terms = CONTROLLERS.into_iter().filter_map(|position| {
            let progress = self.servers[position].controller()?.controller().progress();
            progress.leads.then_some((progress.term, position))
        });
        terms.max().map(|(_, position)| position)
    }

    /// The newest state of any controller.
    pub fn state(&self) -> Option<State> {
        let machines = CONTROLLERS.iter().filter_map(|at| self.servers[*at].state());
        machines.map(|machine| machine.state()).max_by_key(State::applied)
    }
}

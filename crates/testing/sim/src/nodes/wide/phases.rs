//! The phases of a run, and the promises about time in each.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use ottla_control_plane::state::State;
use tokio::sync::oneshot;

use super::meter::WorkMeter;
use super::{WidePhase, WidePlan, cluster, load};
use crate::nodes::client::Client;
use crate::nodes::counts::Report;
use crate::nodes::leaders::find_leaders;
use crate::nodes::lock;
use crate::nodes::scenarios::RuleDefect;
use crate::nodes::server::Server;
use crate::nodes::trace::Trace;
use crate::nodes::world::{SECOND_MS, World};
use crate::protocol::checker::Violation;

/// The length of the steady phase.
const STEADY_MS: u64 = 10_000;
/// The time in which a killed zone stays down. The leader has fenced its brokers by then.
const DOWN_MS: u64 = 10_000;
/// The time after the start of a zone in which its clients return.
const RETURN_MS: u64 = 5_000;
/// The longest wait for anything. The tests have closer bounds for the reported times.
const WAIT_MS_MAX: u64 = 40_000;
/// The first merge is over by this time: a new compactor waits for two minutes.
const FIRST_MERGE_MS_MAX: u64 = 180_000;

/// A world with its meter.
pub(super) struct WideWorld {
    world: World,
    plan: WidePlan,
    meter: WorkMeter,
    phase: WidePhase,
}

impl WideWorld {
    pub fn new(seed: u64, plan: WidePlan, trace: Trace) -> Self {
        let defect = plan.has_defect.then_some(RuleDefect::BrokersReadAtEachChange);
        let mut world = World::directed(seed, cluster::layout(plan.zone_brokers), trace, defect);
        world.owner.expect_inline();
        for server in &mut world.servers {
            server.add_job_kind(ottla_control_api::LINK_JOB_KIND);
            server.add_job_kind(ottla_growth::GROWTH_JOB_KIND);
            server.add_job_kind(ottla_pipelines::PIPELINE_KIND);
        }
        Self { world, plan, meter: WorkMeter::default(), phase: WidePhase::Start }
    }

    pub fn run(mut self) -> Result<Report, Violation> {
        self.in_phase(WidePhase::Start, Self::start)?;
        self.in_phase(WidePhase::Steady, |wide| wide.pass(STEADY_MS))?;
        self.in_phase(WidePhase::Kill, Self::kill_zone)?;
        self.in_phase(WidePhase::Stop, Self::stop_zone)?;
        if self.plan.awaits_merge {
            self.in_phase(WidePhase::Merge, Self::await_merge)?;
        }
        let mut world = self.world;
        world.finish_clients()?;
        world.run_until(|world| world.owner.all_are_moved())?;
        world.checker.references_are_whole(&lock(&world.shared.bucket))?;
        for machine in world.servers.iter().filter_map(Server::state) {
            machine.with(State::check).map_err(|violation| violation.to_string())?;
        }
        Ok(world.report())
    }

    /// Runs some steps and the rest of their last second, and reports their work.
    fn in_phase(
        &mut self,
        phase: WidePhase,
        steps: impl FnOnce(&mut Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        self.phase = phase;
        self.world.progress.latency_ms_max.clear();
        steps(self).map_err(|broken| format!("{phase:?}: {broken}"))?;
        self.pass(self.world.now_ms.next_multiple_of(SECOND_MS) - self.world.now_ms)?;
        self.meter.end_phase(&format!("{phase:?}"), &mut self.world.fault_counts);
        Ok(())
    }

    fn start(&mut self) -> Result<(), Violation> {
        self.start_nodes()?;
        let partitions = self.plan.zone_brokers;
        self.ask(0, |client| load::create_topics(client, partitions))?;
        load::start_clients(&mut self.world, partitions);
        self.until_all_progress()
    }

    /// The leader's zone loses its power. Its clients live on, and use the other zones meanwhile.
    fn kill_zone(&mut self) -> Result<(), Violation> {
        let zone = self.leaders_zone()?;
        let up_ms = self.world.now_ms + DOWN_MS;
        for at in self.servers_in(zone) {
            self.world.servers[at].is_wanted = false;
            self.world.servers[at].kill(true);
        }
        self.until_all_progress()?;
        self.pass(up_ms.saturating_sub(self.world.now_ms))?;
        self.start_zone(zone)
    }

    /// All nodes of the leader's zone get SIGTERM, and start again when the last one has ended.
    fn stop_zone(&mut self) -> Result<(), Violation> {
        let zone = self.leaders_zone()?;
        let places = self.servers_in(zone);
        for &at in &places {
            self.world.servers[at].is_wanted = false;
            assert!(self.world.servers[at].stop(), "all nodes run");
        }
        self.until_all_progress()?;
        self.until("all have stopped", |world| {
            places.iter().all(|at| !world.servers[*at].is_up())
        })?;
        self.start_zone(zone)
    }

    /// Starts all nodes of a zone at once. Each of its brokers must lead again, and its clients must return.
    fn start_zone(&mut self, zone: usize) -> Result<(), Violation> {
        let places = self.servers_in(zone);
        places.iter().for_each(|at| self.world.servers[*at].is_wanted = true);
        self.start_nodes()?;
        self.pass(RETURN_MS)?;
        let leaders = self.ask(zone, leaders_of_topic)?;
        let brokers = places.iter().map(|at| &self.world.layout.servers[*at]);
        let mut brokers = brokers.filter(|place| !place.is_controller);
        if let Some(idle) = brokers.find(|place| !leaders.contains(&place.kafka_address())) {
            return Err(format!("L3: {} leads nothing after its start", idle.address));
        }
        let nodes = places.iter().filter_map(|at| self.world.servers[*at].node());
        let writing = nodes.filter(|node| node.metrics().produce.bytes.get() > 0).count();
        self.note("brokers that write again", writing as u64);
        self.note("ms of the slowest response", load::latency_ms_max_outside(&self.world, zone));
        Ok(())
    }

    fn await_merge(&mut self) -> Result<(), Violation> {
        let has_merged = |server: &Server| {
            server.node().is_some_and(|node| node.metrics().merge.objects.with(["read"]).get() > 0)
        };
        while !self.world.servers.iter().any(has_merged) {
            if self.world.now_ms > FIRST_MERGE_MS_MAX {
                return Err(format!("L3: nothing is merged after {FIRST_MERGE_MS_MAX} ms"));
            }
            self.pass(SECOND_MS)?;
        }
        self.pass(STEADY_MS)
    }

    fn leaders_zone(&self) -> Result<usize, Violation> {
        let leader = self.world.leader().ok_or("there is no leader")?;
        Ok(self.world.layout.servers[leader].zone)
    }

    fn servers_in(&self, zone: usize) -> Vec<usize> {
        let places = &self.world.layout.servers;
        (0..places.len()).filter(|at| places[*at].zone == zone).collect()
    }

    fn start_nodes(&mut self) -> Result<(), Violation> {
        self.world.start_all();
        self.until("all have started", |world| world.all_nodes_run().is_ok())
    }

    /// L4: every producer of all zones gets a new batch acknowledged, and the group commits in each partition.
    fn until_all_progress(&mut self) -> Result<(), Violation> {
        let began_ms = self.world.now_ms;
        self.world.checker.count("L4");
        let waited = self
            .until("all make progress", |world| world.progress.stalled_since(began_ms).is_none());
        waited.map_err(|broken| {
            format!("{broken}; stalled: {:?}", self.world.progress.stalled_since(began_ms))
        })
    }

    /// Runs a request of a zone's client to its end.
    fn ask<T: Send + 'static, F: Future<Output = io::Result<T>> + Send + 'static>(
        &mut self,
        zone: usize,
        request: impl FnOnce(Client) -> F,
    ) -> Result<T, Violation> {
        let (answer, mut answered) = oneshot::channel();
        let zone = &self.world.zones[zone];
        let request = request(zone.client.clone());
        zone.process.spawn(async move { drop(answer.send(request.await)) });
        // Every request has a time-out.
        loop {
            self.turn()?;
            if let Ok(result) = answered.try_recv() {
                return result.map_err(|error| format!("a request has failed: {error}"));
            }
        }
    }

    /// Runs until a condition holds, and reports the time.
    fn until(&mut self, what: &str, holds: impl Fn(&mut World) -> bool) -> Result<(), Violation> {
        let began_ms = self.world.now_ms;
        while !holds(&mut self.world) {
            if self.world.now_ms > began_ms + WAIT_MS_MAX {
                return Err(format!("L3: more than {WAIT_MS_MAX} ms until {what}"));
            }
            self.turn()?;
        }
        self.note(&format!("ms until {what}"), self.world.now_ms - began_ms);
        Ok(())
    }

    fn pass(&mut self, ms: u64) -> Result<(), Violation> {
        let until_ms = self.world.now_ms + ms;
        while self.world.now_ms < until_ms {
            self.turn()?;
        }
        Ok(())
    }

    fn turn(&mut self) -> Result<(), Violation> {
        self.world.turn()?;
        if self.world.now_ms.is_multiple_of(SECOND_MS) {
            self.meter.count_second(&self.world.servers);
        }
        Ok(())
    }

    fn note(&mut self, name: &str, count: u64) {
        self.world.fault_counts.add(&format!("{:?} {name}", self.phase), count);
    }
}

/// The brokers that lead a partition of the first topic for this client.
async fn leaders_of_topic(client: Client) -> io::Result<BTreeSet<SocketAddr>> {
    let mut connection = client.connect().await?;
    let topic = client.topic(&mut connection, load::TOPICS[0]).await?;
    Ok(find_leaders(&client, &mut connection, topic).await?.into_values().collect())
}

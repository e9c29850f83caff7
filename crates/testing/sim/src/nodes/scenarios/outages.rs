//! A follower, its zone or a broker fails: the time that this may cost clients. `failures` has the leader's failures.

use ottla_control_api::InlineConfigs;

use super::Scenario;
use super::steps::small_cluster;
use crate::nodes::failures::PRODUCER_MS_MAX;
use crate::nodes::fault_events::Repair;
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::mistakes::StoreLoss;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The latency of a batch that no fault delays: a flush, an upload and a commit.
const LATENCY_MS_MAX: u64 = 1_000;
/// The length of an outage. Connections and sessions end meanwhile.
const OUTAGE_MS: u64 = 15_000;
/// From the end of a follower's freeze until it has applied what it missed.
const CATCH_UP_MS_MAX: u64 = 10_000;
/// The leader probes a broker whose renewal is late, so a dead one is fenced before its session of nine seconds ends.
const FENCE_MS_MAX: u64 = 6_000;
/// From the start of a broker until the others send clients to it.
const JOIN_MS_MAX: u64 = 2_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "frozen_follower",
        layout: || steady(small_cluster(3, ClientSet::Producers)),
        run: World::freeze_follower,
        defect: None,
    },
    Scenario {
        name: "followers_zone_cut_off",
        layout: || steady(Layout::cluster_of((3, 0), 3, 3)),
        run: World::cut_off_followers_zone,
        defect: None,
    },
    Scenario {
        name: "partition_leader_killed",
        layout: || steady(small_cluster(1, ClientSet::Producers)),
        run: World::kill_partition_leader,
        defect: None,
    },
];

/// Only the scenario's fault delays a producer.
pub(super) fn steady(mut layout: Layout) -> Layout {
    for clients in &mut layout.clients {
        clients.set = ClientSet::Producers;
        clients.has_moves = false;
    }
    for server in &mut layout.servers {
        server.snapshot_entries = 10_000;
        server.view_lag.share = 0.0;
    }
    layout
}

impl World {
    /// Starts the cluster with the inline route. Returns the place of a follower.
    fn begin_with_follower(&mut self) -> Result<usize, Violation> {
        self.begin()?;
        self.set_inline(true, InlineConfigs::DEFAULT.broker_rate);
        self.pass(PRODUCER_MS_MAX)?;
        let leader = self.leader().ok_or("there is no leader")?;
        Ok(self.layout.other_controller(leader))
    }

    /// Runs for the length of an outage, which the producers outside its zone must not notice.
    fn write_undisturbed(&mut self, lost_zone: Option<usize>) -> Result<(), Violation> {
        self.progress.latency_ms_max.clear();
        let until_ms = self.now_ms + OUTAGE_MS;
        while self.now_ms < until_ms {
            self.until_clients_write(lost_zone, PRODUCER_MS_MAX + LATENCY_MS_MAX)?;
        }
        for (&zone, &ms) in &self.progress.latency_ms_max {
            if Some(zone) != lost_zone && ms > LATENCY_MS_MAX {
                return Err(format!("L3: a batch of zone {zone} has taken {ms} ms"));
            }
        }
        Ok(())
    }

    fn applied_index(&self, at: usize) -> Option<i64> {
        Some(self.servers[at].controller()?.metrics().raft.applied_index.get())
    }

    fn freeze_follower(&mut self) -> Result<(), Violation> {
        let follower = self.begin_with_follower()?;
        self.servers[follower].frozen_until_ms = u64::MAX;
        self.write_undisturbed(None)?;
        let missed = self.applied_index(self.leader().ok_or("there is no leader")?);
        self.servers[follower].frozen_until_ms = 0;
        self.within(CATCH_UP_MS_MAX, "the follower has not caught up", |world| {
            world.applied_index(follower) >= missed
        })?;
        self.end()
    }

    fn cut_off_followers_zone(&mut self) -> Result<(), Violation> {
        let follower = self.begin_with_follower()?;
        let zone = self.layout.servers[follower].zone;
        let outside = self.layout.servers.iter().filter(|place| place.zone != zone);
        let outside: Vec<_> = outside.map(|place| place.address).collect();
        for at in [follower, self.layout.first_broker() + zone] {
            self.cut_between(at, &outside);
            self.lose_store(at, StoreLoss::Unreachable);
        }
        self.write_undisturbed(Some(zone))?;
        self.repair(Repair::HealNetwork);
        self.repair(Repair::EndOutage);
        self.pass(OUTAGE_MS)?;
        self.end()
    }

    fn kill_partition_leader(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let mut brokers = [self.layout.first_broker(), self.layout.last_broker()];
        let address = self.leaders_at(brokers[0])?[&0];
        brokers.sort_by_key(|at| self.layout.servers[*at].kafka_address() == address);
        let [survivor, killed] = brokers;

        self.servers[killed].is_wanted = false;
        self.servers[killed].kill(false);
        self.pass(FENCE_MS_MAX)?;
        if self.leaders_at(survivor)?[&0] == address {
            return Err(format!("L3: {address} leads {FENCE_MS_MAX} ms after its kill"));
        }
        self.start_again(killed);
        self.pass(JOIN_MS_MAX)?;
        if self.leaders_at(survivor)?[&0] != address {
            return Err(format!("L3: {address} does not lead {JOIN_MS_MAX} ms after its start"));
        }
        self.end()
    }
}

//! A node runs and has lost a part of what it needs: the store, the controllers, or a current view.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use ottla_model::{JobId, Offset};

use super::rule_defect::HAS_FAULT_BEGUN;
use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::client::{Client, PARTITIONS, TOPIC};
use crate::nodes::failures::{PRODUCER_MS_MAX, RETURN_MS_MAX};
use crate::nodes::fault_events::Repair;
use crate::nodes::fetch::{Positions, fetch, is_wrong_broker};
use crate::nodes::lagging_views::ViewLag;
use crate::nodes::layout::{ClientSet, DELIVERY_TIMEOUTS, Layout};
use crate::nodes::leaders::LeaderConnection;
use crate::nodes::mistakes::StoreLoss;
use crate::nodes::reader::FIRST_READER;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// A half-broken broker leaves Metadata within this time, and returns within it.
const ASIDE_MS_MAX: u64 = 15_000;
/// Then its clients have noticed, and the group has rebalanced.
const MOVED_MS_MAX: u64 = ASIDE_MS_MAX + 10_000;
/// A session is overdue after this time.
const OVERDUE_MS: u64 = 10_000;
/// The time without controllers: longer than a session and the delivery time-out together.
const AWAY_MS: u64 = 30_000;
/// Brokers refuse batches this long after the leader's loss of the store: its lease, a producer's pause, the wait of the
/// first commit, and ten seconds of failures, of which the last one follows a pause.
const STALLED_MS: u64 = 5_000 + PRODUCER_MS_MAX + 2_000 + 11_000;
/// A broker leaves a watch within two seconds. A consumer then fetches from two brokers.
const WATCH_MS_MAX: u64 = 2_000 + 1_000;
/// The moves of a consumer between two brokers.
const MOVES: usize = 12;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "broker_denied_by_store",
        layout: || small_cluster(1, ClientSet::Group),
        run: |world| world.break_broker(|world, at| world.lose_store(at, StoreLoss::Denied)),
        defect: Some((RuleDefect::StepAsideLost, "L3")),
    },
    Scenario {
        name: "broker_without_store",
        layout: || small_cluster(1, ClientSet::Group),
        run: |world| world.break_broker(|world, at| world.lose_store(at, StoreLoss::Unreachable)),
        defect: Some((RuleDefect::StepAsideLost, "L3")),
    },
    Scenario {
        name: "lease_holder_without_store",
        layout: || small_cluster(1, ClientSet::Producers),
        run: World::take_store_from_lease_holder,
        defect: Some((RuleDefect::LeaseKept, "L3")),
    },
    Scenario {
        name: "broker_without_controllers",
        layout: || small_cluster(1, ClientSet::Group),
        run: |world| world.break_broker(World::lose_controllers),
        defect: Some((RuleDefect::SessionAssumed, "L3")),
    },
    Scenario {
        name: "controllers_away",
        layout: impatient_producers,
        run: World::take_controllers_away,
        defect: Some((RuleDefect::SessionAssumed, "D8")),
    },
    Scenario {
        name: "leader_without_store",
        layout: || small_cluster(3, ClientSet::Producers),
        run: World::take_store_from_leader,
        defect: Some((RuleDefect::LeadershipKept, "L4")),
    },
    Scenario {
        name: "controllers_without_store",
        layout: impatient_producers,
        run: World::take_store_from_controllers,
        defect: Some((RuleDefect::CommitsAssumed, "D8")),
    },
    Scenario {
        name: "watched_controller_removed",
        layout: prompt_views,
        run: World::remove_watched_controller,
        defect: Some((RuleDefect::WatchNotLeft, "L3")),
    },
    Scenario {
        name: "consumer_moves_to_older_view",
        layout: one_late_view,
        run: World::move_consumer_beside_producers,
        defect: Some((RuleDefect::ViewNotAwaited, "I-FWD")),
    },
];

fn impatient_producers() -> Layout {
    let mut layout = small_cluster(1, ClientSet::Producers);
    layout.clients[0].delivery_timeout = DELIVERY_TIMEOUTS[1];
    layout
}

fn prompt_views() -> Layout {
    let mut layout = small_cluster(3, ClientSet::Producers);
    layout.servers.iter_mut().for_each(|server| server.view_lag.share = 0.0);
    layout
}

fn one_late_view() -> Layout {
    let mut layout = small_cluster(1, ClientSet::Producers);
    let last = layout.last_broker();
    layout.servers[last].view_lag = ViewLag { share: 0.3, ..ViewLag::USUAL };
    layout
}

/// Fetches from one broker, and then from the same positions at the next one, as a consumer does that moves before it has
/// handled its records. Its positions are within the older view, so they do not show that the view is old.
async fn move_between(
    client: Client,
    brokers: [SocketAddr; 2],
    (moves, may_be_refused): (usize, bool),
) -> io::Result<()> {
    let mut positions: Positions = (0..PARTITIONS).map(|index| (index, Offset(0))).collect();
    let mut has_served_both = false;
    for _ in 0..moves {
        let mut is_refused = false;
        let before = positions.clone();
        for broker in brokers {
            let mut connection = client.open(broker).await?;
            let topic = client.topic(&mut connection, TOPIC).await?;
            let mut leader =
                [LeaderConnection { connection, partitions: (0..PARTITIONS).collect() }];
            positions.clone_from(&before);
            match fetch((&client, FIRST_READER), &mut leader, topic, &mut positions).await {
                // The lags add up. A broker whose view stays behind for seconds refuses the fetch, as it should.
                Err(error) if may_be_refused && is_wrong_broker(&error) => is_refused = true,
                fetched => drop(fetched?),
            }
        }
        has_served_both |= !is_refused;
    }
    has_served_both.then_some(()).ok_or_else(|| io::Error::other("every move is refused"))
}

impl World {
    /// Breaks the leader of a partition by half. It must leave Metadata, also its own, and return after the repair.
    fn break_broker(&mut self, fault: fn(&mut Self, usize)) -> Result<(), Violation> {
        self.begin()?;
        let address = self.leaders_at(self.layout.first_broker())?[&0];
        let broker = self.layout.servers.iter().position(|place| place.kafka_address() == address);
        let broker = broker.expect("a broker leads");
        let leads = |world: &mut Self| {
            world.leaders_at(broker).map(|leaders| leaders.values().any(|at| *at == address))
        };
        // The broker notices a lost store with its next batch.
        let gone_at_ms = self.now_ms + PRODUCER_MS_MAX + ASIDE_MS_MAX;
        fault(self, broker);
        while leads(self)? {
            if self.now_ms > gone_at_ms {
                return Err(format!("L3: {address} leads {ASIDE_MS_MAX} ms after its fault"));
            }
            self.pass(250)?;
        }
        self.until_all_progress(MOVED_MS_MAX)?;
        // The first commits can be those of earlier records.
        self.until_all_progress(MOVED_MS_MAX)?;
        self.repair(Repair::EndOutage);
        self.repair(Repair::HealNetwork);
        let back_at_ms = self.now_ms + ASIDE_MS_MAX;
        while !leads(self)? {
            if self.now_ms > back_at_ms {
                return Err(format!(
                    "L3: {address} is not back {ASIDE_MS_MAX} ms after its repair"
                ));
            }
            self.pass(500)?;
        }
        self.end()
    }

    /// The merge and the sweep must continue on the other broker.
    fn take_store_from_lease_holder(&mut self) -> Result<(), Violation> {
        let holder = |world: &Self, job| {
            let lease = world.servers[0].controller()?.controller().state().lease(job)?;
            world.servers.iter().position(|server| server.node_id() == lease.holder.broker)
        };
        self.begin()?;
        // Only a broker with producers notices its loss. It gets both leases while it is alone.
        let address = self.leaders_at(self.layout.first_broker())?[&0];
        let (mut broken, mut sound) = (self.layout.first_broker(), self.layout.last_broker());
        if self.layout.servers[sound].kafka_address() == address {
            (broken, sound) = (sound, broken);
        }
        self.shut_down(sound)?;
        for job in [JobId::MERGE, JobId::SWEEP] {
            self.until_found("a lease", |world| holder(world, job).filter(|at| *at == broken))?;
        }
        self.start_again(sound);
        self.begin()?;
        self.lose_store(broken, StoreLoss::Unreachable);
        self.within(MOVED_MS_MAX, "a broker without the store has a lease", |world| {
            [JobId::MERGE, JobId::SWEEP]
                .into_iter()
                .all(|job| holder(world, job).is_some_and(|at| at != broken))
        })?;
        self.repair(Repair::EndOutage);
        self.end()
    }

    /// D8: brokers without a session refuse batches as not stored. Producers repeat those under a new epoch, and none
    /// is stored twice.
    fn take_controllers_away(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let overdue_ms = self.now_ms + OVERDUE_MS;
        self.servers[0].kill(false);
        self.pass(AWAY_MS)?;
        self.checker.count("D8");
        if self.progress.last_unknown_ms > overdue_ms {
            return Err("D8: a broker without a session has taken a batch".to_owned());
        }
        self.start_all();
        self.end()?;
        self.owner.none_is_found_twice()
    }

    /// A leader that cannot prove its history must leave the work to a controller that can.
    fn take_store_from_leader(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let leader = self.leader().ok_or("there is no leader")?;
        self.lose_store(leader, StoreLoss::Unreachable);
        // Its last proof has expired then.
        self.pass(OVERDUE_MS)?;
        if self.has(RuleDefect::LeadershipKept) {
            self.undo_hand_over(leader)?;
        }
        self.until_all_progress(ASIDE_MS_MAX)?;
        self.end()
    }

    /// Returns leadership to a controller that has handed it over. It does that once a minute only.
    fn undo_hand_over(&mut self, former: usize) -> Result<(), Violation> {
        let next =
            self.until_found("a hand-over", |world| world.leader().filter(|at| *at != former))?;
        self.transfer_leadership(next, former)
    }

    /// D8: the leader renews sessions and commits nothing. Brokers must refuse batches as if they had no session.
    fn take_store_from_controllers(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let stalled_ms = self.now_ms + STALLED_MS;
        self.lose_store(0, StoreLoss::Denied);
        self.pass(STALLED_MS + AWAY_MS)?;
        self.checker.count("D8");
        if self.progress.last_unknown_ms > stalled_ms {
            return Err("D8: a broker whose commits keep failing has taken a batch".to_owned());
        }
        self.repair(Repair::EndOutage);
        self.end()?;
        self.owner.none_is_found_twice()
    }

    /// The brokers start with one follower in their list, so they watch that one.
    fn remove_watched_controller(&mut self) -> Result<(), Violation> {
        let brokers = self.layout.first_broker()..self.servers.len();
        brokers.clone().for_each(|at| self.servers[at].is_wanted = false);
        self.start_all();
        self.until_nodes_run()?;
        let leader = self.until_found("a leader", Self::leader)?;
        let follower = self.layout.other_controller(leader);
        for at in brokers {
            self.servers[at].list_only_controller(follower);
            self.servers[at].is_wanted = true;
        }
        self.begin()?;
        self.servers[follower].is_wanted = false;
        self.change_members();
        self.within(RETURN_MS_MAX, "the follower is a member", |world| {
            world.members_are_settled().is_ok()
        })?;
        HAS_FAULT_BEGUN.store(true, Ordering::SeqCst);
        // A broker sees its own commits without the watch. A consumer that arrives needs those of the other one, too.
        self.until_all_progress(RETURN_MS_MAX)?;
        let began_ms = self.now_ms;
        match (self.move_consumer(1), self.now_ms - began_ms) {
            (Ok(()), ms) if ms <= WATCH_MS_MAX => Ok(()),
            (fetched, ms) => Err(format!("L3: a consumer's fetches take {ms} ms: {fetched:?}")),
        }
    }

    /// An old view shows only while records arrive, and producers rest between their bursts.
    fn move_consumer_beside_producers(&mut self) -> Result<(), Violation> {
        self.begin()?;
        for _ in 0..5 {
            self.until_all_progress(RETURN_MS_MAX)?;
            self.move_consumer(MOVES)?;
        }
        Ok(())
    }

    fn move_consumer(&mut self, moves: usize) -> Result<(), Violation> {
        let brokers = [self.layout.first_broker(), self.layout.last_broker()];
        let brokers = brokers.map(|at| self.layout.servers[at].kafka_address());
        let has_late_views = self.layout.servers.iter().any(|server| server.view_lag.share > 0.0);
        self.ask(|client| move_between(client, brokers, (moves, has_late_views)))
    }
}

//! Brokers come and go, timestamps are old, or a group is deleted: clients must see what Kafka would show them.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    BrokerId, DeleteGroupsRequest, FindCoordinatorRequest, GroupId, ListOffsetsRequest,
    MetadataRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::OFFSETS_TOPIC_PARTITIONS;
use ottla_format::command::CommandBody;

use super::rule_defect::HAS_FAULT_BEGUN;
use super::steps::{HARM_MS, small_cluster};
use super::{RuleDefect, Scenario};
use crate::nodes::client::{Client, GROUP, TOPIC, refused, topic_name};
use crate::nodes::connection::Connection;
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::fault_events::Repair;
use crate::nodes::fetch::LATEST;
use crate::nodes::layout::{CLIENT_IDS, ClientSet, Layout, UNTAGGED};
use crate::nodes::leaders::address;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// Every broker has seen a change after this time.
const SEEN_MS: u64 = 3_000;
/// The cluster has ended the session of a silent broker after this time, and the broker knows that it is cut off.
const SILENT_MS: u64 = 15_000;
/// The sessions of the group's members have ended after this time.
const EMPTY_GROUP_MS: u64 = 20_000;
/// The time between two looks of a retention without a grace period.
const TRIM_MS: u64 = 100;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "client_without_zone",
        layout: three_zones,
        run: |world| world.begin().and_then(|()| world.agreed_placement().map(drop)),
        defect: Some((RuleDefect::OwnZoneAssumed, "P1")),
    },
    Scenario {
        name: "leaders_move",
        layout: three_zones,
        run: |world| world.move_leaders(World::shut_down),
        defect: Some((RuleDefect::EpochNotShown, "P2")),
    },
    Scenario {
        name: "killed_replica",
        layout: three_zones,
        run: |world| world.move_leaders(World::kill_until_missed),
        defect: Some((RuleDefect::AbsentBrokersNotShown, "P3")),
    },
    Scenario {
        name: "briefly_cut_off",
        layout: three_zones,
        run: World::cut_off_briefly,
        defect: None,
    },
    Scenario {
        name: "epoch_after_restore",
        layout: || Layout::cluster_of((3, 0), 3, 3),
        run: World::restore_leader_epoch,
        defect: None,
    },
    Scenario {
        name: "old_timestamps",
        layout: backfill,
        run: World::write_old_timestamps,
        defect: Some((RuleDefect::GraceIgnored, "D9")),
    },
    Scenario {
        name: "deleted_group",
        layout: || small_cluster(1, ClientSet::Group),
        run: World::delete_group,
        defect: Some((RuleDefect::TombstonesLost, "I-FWD")),
    },
];

/// A broker with its producers in each zone.
fn three_zones() -> Layout {
    let mut layout = Layout::cluster_of((1, 0), 3, 3);
    layout.clients.iter_mut().for_each(|place| place.set = ClientSet::Producers);
    for server in &mut layout.servers {
        server.snapshot_entries = 10_000;
        server.view_lag.share = 0.0;
    }
    layout
}

fn backfill() -> Layout {
    let mut layout = small_cluster(3, ClientSet::Group);
    layout.clients[0].has_retention = true;
    layout.clients[0].has_old_timestamps = true;
    layout
}

/// The partitions of [`TOPIC`] in one Metadata response.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ShownPlacement {
    leaders: Vec<i32>,
    epochs: Vec<i32>,
    replicas: Vec<Vec<BrokerId>>,
}

impl ShownPlacement {
    async fn read(broker: SocketAddr, client_id: &'static str) -> io::Result<Self> {
        let topic = MetadataRequestTopic::default().with_name(Some(topic_name(TOPIC)));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        let response = Connection::open(broker, client_id).await?.call(12, &request).await?;
        let partitions = || response.topics.iter().flat_map(|topic| &topic.partitions);
        Ok(Self {
            leaders: partitions().map(|partition| partition.leader_id.0).collect(),
            epochs: partitions().map(|partition| partition.leader_epoch).collect(),
            replicas: partitions().map(|partition| partition.replica_nodes.clone()).collect(),
        })
    }

    /// A broker closes all its connections at the moment when it loses its session. Clients then connect again.
    async fn read_across_session_loss(broker: SocketAddr) -> io::Result<Self> {
        match Self::read(broker, UNTAGGED).await {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Self::read(broker, UNTAGGED).await
            }
            result => result,
        }
    }

    /// P2: a client that has seen `before` accepts these leaders.
    fn follows(&self, before: &Self) -> Result<(), Violation> {
        let pairs = |shown: &Self| shown.epochs.clone().into_iter().zip(shown.leaders.clone());
        match pairs(before).zip(pairs(self)).all(|(old, new)| new.0 > old.0 || new == old) {
            true => Ok(()),
            false => Err(format!("P2: {self:?} follows {before:?}")),
        }
    }
}

/// The ends of all partitions of the offsets topic.
async fn offsets_topic_ends(client: Client, broker: SocketAddr) -> io::Result<Vec<i64>> {
    let partition =
        |index| ListOffsetsPartition::default().with_partition_index(index).with_timestamp(LATEST);
    let topic = ListOffsetsTopic::default()
        .with_name(topic_name("__consumer_offsets"))
        .with_partitions((0..OFFSETS_TOPIC_PARTITIONS).map(partition).collect());
    let request =
        ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
    let response = client.open(broker).await?.call(7, &request).await?;
    let found = response.topics.iter().flat_map(|topic| &topic.partitions);
    let ends = found.map(|found| match found.error_code {
        0 => Ok(found.offset),
        code => Err(refused("list offsets", code)),
    });
    ends.collect()
}

async fn send_delete_groups(client: Client) -> io::Result<()> {
    let group = StrBytes::from_static_str(GROUP);
    let request = FindCoordinatorRequest::default().with_key(group.clone());
    let found = client.connect().await?.call(3, &request).await?;
    let mut coordinator = client.open(address(&found.host, found.port)?).await?;
    let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(group)]);
    let response = coordinator.call(2, &request).await?;
    match response.results.first().map(|result| result.error_code) {
        Some(0) => Ok(()),
        code => Err(refused("delete groups", code.unwrap_or(-1))),
    }
}

impl World {
    /// The placement that one broker shows to a client without a zone.
    fn placement_at(&mut self, broker: usize) -> Result<ShownPlacement, Violation> {
        let place = &self.layout.servers[broker];
        let (address, zone) = (place.kafka_address(), place.zone);
        let client_id =
            if self.has(RuleDefect::OwnZoneAssumed) { CLIENT_IDS[zone] } else { UNTAGGED };
        self.ask(|_| ShownPlacement::read(address, client_id))
    }

    /// P1: all brokers that run show the same placement.
    fn agreed_placement(&mut self) -> Result<ShownPlacement, Violation> {
        self.pass(SEEN_MS)?;
        let mut shown = Vec::new();
        for broker in self.layout.first_broker()..=self.layout.last_broker() {
            if self.servers[broker].is_up() {
                shown.push(self.placement_at(broker)?);
            }
        }
        self.checker.count("P1");
        shown.dedup();
        match <[_; 1]>::try_from(shown) {
            Ok([agreed]) => Ok(agreed),
            Err(shown) => Err(format!("P1: the brokers show {shown:?}")),
        }
    }

    /// The broker that leads the first partition.
    fn first_leader(&self, shown: &ShownPlacement) -> usize {
        let leader = self.servers.iter().position(|server| server.node_id().0 == shown.leaders[0]);
        leader.expect("a broker leads")
    }

    fn kill_until_missed(&mut self, at: usize) -> Result<(), Violation> {
        self.servers[at].is_wanted = false;
        self.servers[at].kill(false);
        self.pass(SILENT_MS)
    }

    /// P2, P3: a leader leaves and returns.
    fn move_leaders(
        &mut self,
        leave: fn(&mut Self, usize) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        self.begin()?;
        // A broker that has started later shows the epoch of its first view.
        let broker = self.layout.first_broker();
        let before = self.placement_at(broker)?;
        let leader = self.first_leader(&before);
        let other = if leader == broker { broker + 1 } else { broker };
        let before = self.placement_at(other)?;
        leave(self, leader)?;
        self.pass(SEEN_MS)?;
        let without = self.placement_at(other)?;
        self.checker.count("P2");
        self.checker.count("P3");
        if without.leaders == before.leaders {
            return Err(format!("L3: a broker has left, and the leaders are {without:?}"));
        }
        without.follows(&before)?;
        if without.replicas != before.replicas {
            return Err(format!("P3: {before:?} has become {without:?}"));
        }
        self.agreed_placement()?;
        self.start_again(leader);
        self.until_nodes_run()?;
        let after = self.agreed_placement()?;
        after.follows(&without)?;
        if (&after.leaders, &after.replicas) != (&before.leaders, &before.replicas) {
            return Err(format!("P3: all brokers are back, and {before:?} has become {after:?}"));
        }
        self.end()
    }

    /// P2: a broker sends its clients away, while no controller runs. They must accept it again afterwards.
    fn cut_off_briefly(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let before = self.agreed_placement()?;
        let leader = self.first_leader(&before);
        self.servers[0].is_wanted = false;
        self.servers[0].kill(false);
        let others = self.layout.servers.iter().map(|place| place.address);
        let others: Vec<_> = others.filter(|at| *at != self.servers[leader].address()).collect();
        self.cut_between(leader, &others);
        let deadline_ms = self.now_ms + SILENT_MS;
        let address = self.layout.servers[leader].kafka_address();
        let mut cut_off = before.clone();
        while cut_off.leaders == before.leaders && self.now_ms < deadline_ms {
            self.pass(100)?;
            cut_off = self.ask(|_| ShownPlacement::read_across_session_loss(address))?;
        }
        if cut_off.leaders == before.leaders {
            return Err(format!("L3: a broker still leads {SILENT_MS} ms after it was cut off"));
        }
        self.repair(Repair::HealNetwork);
        self.start_again(0);
        self.pass(SILENT_MS)?;
        self.checker.count("P2");
        cut_off.follows(&before)?;
        self.agreed_placement()?.follows(&cut_off)?;
        self.end()
    }

    /// P2: the archive lacks the last changes of the epoch, and clients that have seen them accept the restored cluster.
    fn restore_leader_epoch(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let (first, last) = (self.layout.first_broker(), self.layout.last_broker());
        self.servers[last].stop();
        let before = self.placement_at(first)?;
        let mut seen = before.clone();
        let deadline_ms = self.now_ms + SILENT_MS;
        while seen.epochs == before.epochs && self.now_ms < deadline_ms {
            seen = self.placement_at(first)?;
        }
        self.lose_all_disks();
        self.within(RETURN_MS_MAX, "the restore has not ended", |world| {
            world.operator.restore.is_none() && world.servers[first].is_running()
        })?;
        self.checker.count("P2");
        self.placement_at(first)?.follows(&seen)
    }

    /// D9: records with old timestamps stay for their retention, under two leaders, and then expire.
    fn write_old_timestamps(&mut self) -> Result<(), Violation> {
        self.begin()?;
        for _ in 0..HARM_MS / TRIM_MS {
            if self.has(RuleDefect::GraceIgnored) {
                self.trim_by_timestamps();
            }
            self.pass(TRIM_MS)?;
        }
        let leader = self.leader().ok_or("no controller leads")?;
        self.kill_until_missed(leader)?;
        let expired = self.checker.evaluations("D9");
        self.within(HARM_MS, "no record expires under the new leader", |world| {
            world.checker.evaluations("D9") > expired
        })
    }

    fn trim_by_timestamps(&self) {
        let Some(leader) = self.leader().map(|at| &self.servers[at]) else { return };
        let node = leader.controller().expect("it leads");
        let (state, control) = (node.controller().state(), node.controller().api());
        let trim = CommandBody::TrimPartitions(state.expired_records(None, usize::MAX).trims);
        leader.spawn(async move { drop(control.propose(trim).await) });
    }

    /// I-FWD: a deleted group moves an end of the offsets topic forward, at every broker.
    fn delete_group(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.client().stop_consumers();
        self.pass(EMPTY_GROUP_MS)?;
        let brokers = [self.layout.first_broker(), self.layout.last_broker()];
        let brokers = brokers.map(|at| self.layout.servers[at].kafka_address());
        let before = self.ask(|client| offsets_topic_ends(client, brokers[0]))?;
        self.ask(send_delete_groups)?;
        HAS_FAULT_BEGUN.store(true, Ordering::SeqCst);
        self.pass(SEEN_MS)?;
        for broker in brokers {
            self.checker.count("I-FWD");
            let after = self.ask(|client| offsets_topic_ends(client, broker))?;
            if after == before || before.iter().zip(&after).any(|(before, after)| after < before) {
                return Err(format!("I-FWD: the ends {before:?} have become {after:?}"));
            }
        }
        Ok(())
    }
}

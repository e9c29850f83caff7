//! Two zones with two brokers each, behind one load balancer per zone. The scenario is the load balancer: it chooses the
//! broker of each connection.

use std::io;
use std::net::SocketAddr;

use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, FindCoordinatorRequest, GroupId,
    ListGroupsRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::{RuleDefect, Scenario};
use crate::nodes::client::{TOPIC, refused, topic_name};
use crate::nodes::connection::Connection;
use crate::nodes::layout::{ClientSet, Layout, UNTAGGED};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The port of the listener behind the load balancers.
const OUTSIDE_PORT: u16 = 9096;
/// So many that every broker coordinates some.
const GROUPS: usize = 16;
/// Every broker has seen a change after this time, and has loaded its groups.
const SEEN_MS: u64 = 3_000;
/// The cluster has ended the session of a silent broker after this time.
const SILENT_MS: u64 = 15_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "balanced_brokers",
        layout: balanced,
        run: World::scale_behind_balancers,
        defect: Some((RuleDefect::BalancerIgnored, "P4")),
    },
    Scenario {
        name: "balanced_groups",
        layout: balanced,
        run: World::keep_groups_behind_balancers,
        defect: Some((RuleDefect::BalancerIgnored, "P5")),
    },
];

fn balanced() -> Layout {
    let mut layout = Layout::cluster_of((1, 0), 4, 2);
    layout.clients.iter_mut().for_each(|place| place.set = ClientSet::Producers);
    for server in &mut layout.servers {
        let listener = format!("OUTSIDE://{}", SocketAddr::new(server.address, OUTSIDE_PORT));
        let balancer = format!("OUTSIDE://zone-{}.example:9092", server.zone);
        server.set(("OTTLA__KAFKA__LISTENERS", listener.leak()));
        server.set(("OTTLA__KAFKA__ADVERTISED_LISTENERS", balancer.leak()));
        server.set(("OTTLA__KAFKA__BALANCED_LISTENERS", "OUTSIDE"));
        server.snapshot_entries = 10_000;
        server.view_lag.share = 0.0;
    }
    layout
}

fn group_ids() -> impl Iterator<Item = GroupId> {
    (0..GROUPS).map(|index| GroupId(format!("outside-{index}").into()))
}

fn succeeded(step: &str, codes: impl IntoIterator<Item = i16>) -> io::Result<()> {
    codes.into_iter().find(|code| *code != 0).map_or(Ok(()), |code| Err(refused(step, code)))
}

/// The brokers, leaders, replicas and coordinators that a client sees.
async fn shown_cluster(broker: SocketAddr) -> io::Result<String> {
    let mut connection = Connection::open(broker, UNTAGGED).await?;
    let metadata = connection.call(12, &MetadataRequest::default().with_topics(None)).await?;
    let lasting = metadata.topics.iter().filter(|topic| topic.name == Some(topic_name(TOPIC)));
    let partitions = lasting.flat_map(|topic| &topic.partitions);
    let leaders: Vec<_> = partitions.map(|one| (one.leader_id, &one.replica_nodes)).collect();
    let keys = group_ids().map(|id| id.0).collect();
    let request = FindCoordinatorRequest::default().with_coordinator_keys(keys);
    let found = connection.call(4, &request).await?.coordinators;
    let coordinators: Vec<_> = found.iter().map(|one| one.node_id).collect();
    Ok(format!("{:?} {leaders:?} {coordinators:?}", metadata.brokers))
}

/// A member of each group sends a heartbeat, commits an offset, and reads it. Returns the members' epochs.
async fn consume(broker: SocketAddr, mut epochs: Vec<i32>, offset: i64) -> io::Result<Vec<i32>> {
    let mut connection = Connection::open(broker, UNTAGGED).await?;
    let member = StrBytes::from_static_str("member");
    for (group, epoch) in group_ids().zip(&mut epochs) {
        let heartbeat = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group.clone())
            .with_member_id(member.clone())
            .with_member_epoch(*epoch)
            .with_rebalance_timeout_ms(10_000)
            .with_subscribed_topic_names(Some(vec![topic_name(TOPIC)]))
            .with_topic_partitions(Some(Vec::new()));
        let response = connection.call(1, &heartbeat).await?;
        succeeded("heartbeat", [response.error_code])?;
        *epoch = response.member_epoch;
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default().with_name(topic_name(TOPIC));
        let commit = OffsetCommitRequest::default()
            .with_group_id(group)
            .with_member_id(member.clone())
            .with_generation_id_or_member_epoch(*epoch)
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        let topics = connection.call(9, &commit).await?.topics;
        succeeded(
            "commit",
            topics.iter().flat_map(|one| &one.partitions).map(|one| one.error_code),
        )?;
    }
    let groups = group_ids().zip(&epochs).map(|(group, epoch)| {
        let group = OffsetFetchRequestGroup::default().with_group_id(group).with_topics(None);
        group.with_member_id(Some(member.clone())).with_member_epoch(*epoch)
    });
    let request = OffsetFetchRequest::default().with_groups(groups.collect());
    let groups = connection.call(9, &request).await?.groups;
    let partitions = groups.iter().flat_map(|one| &one.topics).flat_map(|one| &one.partitions);
    let read: Vec<i64> = partitions.map(|one| one.committed_offset).collect();
    if read != [offset; GROUPS] {
        return Err(io::Error::other(format!("committed {offset}, and read {read:?}")));
    }
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(group_ids().collect());
    let described = connection.call(0, &request).await?.groups;
    let with_member = described.into_iter().filter(|one| one.members.len() == 1);
    match with_member.map(|one| one.group_id).eq(group_ids()) {
        true => Ok(epochs),
        false => Err(io::Error::other("a group is not described with its member")),
    }
}

async fn listed_groups(broker: SocketAddr) -> io::Result<usize> {
    let mut connection = Connection::open(broker, UNTAGGED).await?;
    Ok(connection.call(4, &ListGroupsRequest::default()).await?.groups.len())
}

impl World {
    /// The running brokers, each with its zone and its address behind the load balancer.
    fn backends(&self) -> Vec<(usize, SocketAddr)> {
        let brokers = self.layout.first_broker()..=self.layout.last_broker();
        let places =
            brokers.filter(|at| self.servers[*at].is_up()).map(|at| &self.layout.servers[at]);
        places.map(|place| (place.zone, SocketAddr::new(place.address, OUTSIDE_PORT))).collect()
    }

    /// Stops one broker and kills one of the other zone, starts both again, and checks before and after each step.
    fn scale(
        &mut self,
        mut check: impl FnMut(&mut Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        self.begin()?;
        let stopped = self.layout.first_broker();
        let zone_of = |at: usize| self.layout.servers[at].zone;
        let killed =
            (stopped..=self.layout.last_broker()).find(|at| zone_of(*at) != zone_of(stopped));
        let killed = killed.expect("there are two zones");
        self.pass(SEEN_MS)?;
        check(self)?;
        self.shut_down(stopped)?;
        self.pass(SEEN_MS)?;
        check(self)?;
        self.servers[killed].is_wanted = false;
        self.servers[killed].kill(false);
        self.pass(SILENT_MS)?;
        check(self)?;
        self.start_again(stopped);
        self.start_again(killed);
        self.until_nodes_run()?;
        self.pass(SEEN_MS)?;
        check(self)?;
        self.end()
    }

    /// P4: every broker shows the same cluster at all times.
    fn scale_behind_balancers(&mut self) -> Result<(), Violation> {
        let mut first = None;
        self.scale(|world| {
            for (_, broker) in world.backends() {
                let shown = world.ask(|_| shown_cluster(broker))?;
                world.checker.count("P4");
                let first = first.get_or_insert_with(|| shown.clone());
                if *first != shown {
                    return Err(format!("P4: {first} has become {shown} at {broker}"));
                }
            }
            Ok(())
        })
    }

    /// P5: members keep their groups and offsets through every broker, and one broker per zone lists each group once.
    fn keep_groups_behind_balancers(&mut self) -> Result<(), Violation> {
        let (mut epochs, mut offset) = (vec![0; GROUPS], 0);
        self.scale(|world| {
            let mut listed = [0; 2];
            for (zone, broker) in world.backends() {
                world.checker.count("P5");
                offset += 1;
                let consumed = world.ask(|_| consume(broker, epochs.clone(), offset));
                epochs = consumed.map_err(|error| format!("P5: at {broker}, {error}"))?;
                listed[zone] = world.ask(|_| listed_groups(broker))?;
            }
            match listed.iter().sum::<usize>() {
                GROUPS => Ok(()),
                _ => Err(format!("P5: the zones list {listed:?} of {GROUPS} groups")),
            }
        })
    }
}

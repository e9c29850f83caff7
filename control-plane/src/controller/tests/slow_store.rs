//! Commits and stops on a store that is slow or away, with a paused clock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult, retry,
};
use ottla_env::{Random, delay};
use ottla_format::command::{CommandBody, CreatePartitions};
use ottla_model::{AppliedIndex, ClusterId};
use ottla_object_io::faults::{FaultRates, FaultStore, Latency};
use ottla_object_io::{Store, memory};
use ottla_test_kit::TestNetwork;
use tokio::sync::watch;
use tokio::time::Instant;

use super::cluster::{ClusterMember, TestCluster, propose};
use super::harness::{TOPIC, commit, commit_many};
use super::owner::{Owner, bucket};
use crate::archive::read_archive;
use crate::controller::leader::leadership::ControllerRole;
use crate::controller::{ArchiveOptions, BucketOptions, IncompleteArchive};
use crate::limits::ARCHIVE_TAIL_PIECES_MAX;

/// The time of a stop.
const GRACE: Duration = Duration::from_secs(18);

pub(super) fn set_latency(store: &FaultStore, usual: Duration) {
    let latency = Latency { usual, ..Latency::default() };
    store.set_rates(FaultRates { latency, ..FaultRates::default() });
}

/// The fifth request is the upload. The store turns slow at each moment of a lease, and after its release.
#[tokio::test(start_paused = true)]
async fn the_first_commit_on_a_slow_store_takes_the_time_of_four_requests() {
    let _entered = TestNetwork::default().enter();
    for request in [2, 3, 5, 9].map(Duration::from_secs) {
        for idle in (0..12).map(|step| Duration::from_millis(600) * step) {
            let faults = FaultStore::new(memory(), Random::seeded(1));
            let mut owner = Owner::new(Arc::clone(&faults) as _).await;
            owner.write().await.unwrap();
            delay(idle).await;
            set_latency(&faults, request);
            let began = Instant::now();
            let api = owner.controller.api();
            let random = Random::seeded(2);
            let committed = retry(&random, Some(began + 4 * request), || {
                api.commit_objects(commit(owner.author, 1, 1))
            });
            assert!(committed.await.is_ok(), "{request:?} for each request, after {idle:?}");
            owner.controller.stop().await;
        }
    }
}

/// Controllers with an archive, each with its own way to the bucket.
pub(super) struct ArchivingCluster {
    pub members: BTreeMap<i32, ClusterMember>,
    pub faults: BTreeMap<i32, Arc<FaultStore>>,
    pub store: Arc<dyn Store>,
    pub cluster: ClusterId,
    pub leader: i32,
}

impl ArchivingCluster {
    /// Starts them with a topic, and waits until they are idle.
    pub async fn start(cluster: &TestCluster) -> Self {
        let members = cluster.start_all().await;
        let store = memory();
        let mut faults = BTreeMap::new();
        for (node, member) in &members {
            let seed = u64::from(node.unsigned_abs());
            let faulty = FaultStore::new(Arc::clone(&store), Random::seeded(seed));
            let own: Arc<dyn Store> = Arc::clone(&faulty) as _;
            member.controller.own_bucket(BucketOptions { has_archive: true, ..bucket(&own, seed) });
            member.controller.archive_to(ArchiveOptions {
                store: own,
                interval: Duration::from_millis(750),
                kept: Duration::ZERO,
                tail_pieces_max: ARCHIVE_TAIL_PIECES_MAX,
                random: Random::seeded(seed),
            });
            faults.insert(*node, faulty);
        }
        let (leader, _) = propose(&members, CommandBody::Tick).await;
        commit_many(&members[&leader].controller, 1, 0).await;
        delay(Duration::from_secs(30)).await;
        let cluster = members[&leader].controller.cluster_id();
        Self { members, faults, store, cluster, leader }
    }

    /// Makes a change for a client, and returns its entry.
    async fn change(&self) -> AppliedIndex {
        let grow = CreatePartitions { topic: TOPIC, total: 5 };
        propose(&self.members, CommandBody::CreatePartitions(grow)).await.1.index
    }

    pub fn followers(&self) -> Vec<i32> {
        self.members.keys().copied().filter(|node| *node != self.leader).collect()
    }

    /// Stops controllers at the same time. None reaches a leader but itself, as beside an earlier release.
    async fn stop(&mut self, nodes: &[i32]) -> Vec<Result<(), IncompleteArchive>> {
        let deadline = Instant::now() + GRACE;
        let members = nodes.iter().map(|node| self.members.remove(node).unwrap());
        join_all(members.map(|member| member.stop_archived(deadline))).await
    }

    async fn has_archived(&self, entry: AppliedIndex) -> bool {
        read_archive(&*self.store, self.cluster).await.unwrap().next > entry.0
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_on_a_slow_store_waits_for_the_archive_in_every_role() {
    for (controllers, stopped) in [(1, "leader"), (3, "leader"), (3, "followers"), (3, "all")] {
        let machines = TestCluster::new(controllers);
        let _entered = machines.network.enter();
        let mut cluster = ArchivingCluster::start(&machines).await;
        cluster.faults.values().for_each(|store| set_latency(store, Duration::from_secs(2)));
        let entry = cluster.change().await;
        let nodes = match stopped {
            "leader" => vec![cluster.leader],
            "followers" => cluster.followers(),
            _ => cluster.members.keys().copied().collect(),
        };
        let stops = cluster.stop(&nodes).await;
        assert!(stops.iter().all(Result::is_ok), "{stopped} of {controllers}: {stops:?}");
        assert!(cluster.has_archived(entry).await, "{stopped} of {controllers}");
        let rest: Vec<i32> = cluster.members.keys().copied().collect();
        for node in rest {
            assert_eq!(cluster.stop(&[node]).await, [Ok(())], "after {stopped}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_without_the_store_uses_all_its_time_and_fails() {
    for controllers in [1, 3] {
        let machines = TestCluster::new(controllers);
        let _entered = machines.network.enter();
        let mut cluster = ArchivingCluster::start(&machines).await;
        cluster.faults.values().for_each(|store| store.set_outage(true));
        let entry = cluster.change().await;
        let nodes: Vec<i32> = cluster.members.keys().copied().collect();
        for node in nodes {
            let began = Instant::now();
            let error = cluster.stop(&[node]).await.remove(0).unwrap_err();
            assert_eq!(error.needed, entry);
            assert!(began.elapsed() >= GRACE, "{:?}", began.elapsed());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_outlasts_an_outage_and_needs_no_store_for_bookkeeping() {
    let machines = TestCluster::new(1);
    let _entered = machines.network.enter();
    let mut cluster = ArchivingCluster::start(&machines).await;
    let store = Arc::clone(&cluster.faults[&1]);
    store.set_outage(true);
    let entry = cluster.change().await;
    let outage = async {
        delay(GRACE * 3 / 4).await;
        store.set_outage(false);
    };
    assert_eq!(tokio::join!(cluster.stop(&[1]), outage).0, [Ok(())]);
    assert!(cluster.has_archived(entry).await);

    let machines = TestCluster::new(1);
    let mut cluster = ArchivingCluster::start(&machines).await;
    cluster.faults[&1].set_outage(true);
    commit_many(&cluster.members[&1].controller, 2, 0).await;
    assert_eq!(cluster.stop(&[1]).await, [Ok(())]);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_alone_lacks_the_store_leaves_the_archive_to_its_successor() {
    let machines = TestCluster::new(3);
    let _entered = machines.network.enter();
    let mut cluster = ArchivingCluster::start(&machines).await;
    let leader = cluster.leader;
    cluster.faults[&leader].set_outage(true);
    let entry = cluster.change().await;
    let stopping = cluster.members.remove(&leader).unwrap();
    let deadline = Instant::now() + GRACE;
    let others = cluster.members.values().map(|member| member.controller.api());
    let successor = AnyOf(others.collect());
    assert_eq!(stopping.controller.stop_archived(&successor, deadline).await, Ok(()));
    assert!(cluster.has_archived(entry).await);
}

/// On several threads, a stop can read its role just before another task ends the term. Here that role never changes.
#[tokio::test(start_paused = true)]
async fn a_stop_that_reads_a_stale_role_after_its_hand_over_reports_no_incomplete_archive() {
    let machines = TestCluster::new(3);
    let _entered = machines.network.enter();
    let mut cluster = ArchivingCluster::start(&machines).await;
    cluster.faults.values().for_each(|store| set_latency(store, Duration::from_millis(100)));
    let entry = cluster.change().await;
    let mut member = cluster.members.remove(&cluster.leader).unwrap();
    let stopping = &mut member.controller;
    let api = stopping.api();
    let leading = ControllerRole::Leading(stopping.control.term().unwrap());
    let stale_role = watch::Sender::new(leading);
    stopping.control = Arc::new(stopping.control.with_role(stale_role.subscribe()));
    let changes = async {
        for total in 6.. {
            let grow = CommandBody::CreatePartitions(CreatePartitions { topic: TOPIC, total });
            if api.propose(grow).await.is_err() {
                return total;
            }
            delay(Duration::from_millis(10)).await;
        }
        unreachable!("the leader stops")
    };
    let others = cluster.members.values().map(|member| member.controller.api());
    let successor = AnyOf(others.collect());
    let stop = member.controller.stop_archived(&successor, Instant::now() + GRACE);
    let (stopped, refused_total) = tokio::join!(stop, changes);
    assert!(refused_total > 7, "the leader acknowledges changes while it waits");
    assert_eq!(stopped, Ok(()));
    assert!(cluster.has_archived(entry).await);
}

/// Controllers of which one may lead.
struct AnyOf(Vec<Arc<dyn ControlPlane>>);

#[async_trait::async_trait]
impl ControlPlane for AnyOf {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        self.0[0].propose(command)
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        let answers = join_all(self.0.iter().map(|plane| plane.query(query.clone()))).await;
        answers.into_iter().reduce(Result::or).unwrap()
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.0[0].watch(start)
    }
}

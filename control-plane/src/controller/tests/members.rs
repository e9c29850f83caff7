//! Members come, go, hang, and lose their disks.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use ottla_control_api::{MemberRole, QuorumStatus, Retriable};
use ottla_env::disk::{MemoryDisk, SyncTime};
use ottla_env::{Random, VitalTasks};
use ottla_format::command::CommandBody;
use ottla_format::node_identity::NodeIdentity;
use ottla_format::vote::VoteRecord;
use ottla_model::{BrokerId, HostPort};
use ottla_rpc::{LocalNode, Peers};
use ottla_telemetry::Metrics;
use tokio::time::{Instant, timeout};

use super::cluster::{ClusterMember, TestCluster, address, propose, until_equal};
use crate::controller::Controller;
use crate::controller::data_dir::DataDirectory;
use crate::limits::{HOUSEKEEPING_STEP, JOIN_PAUSE};
use crate::raft::ask_leader;
use crate::raft::messages::quorum::{QuorumReply, QuorumRequest};
use crate::raft_log::{AppliedIndexes, LogIdentity, LogOptions, LogWrite, open};

/// Asks all controllers until the leader answers.
async fn ask(members: &BTreeMap<i32, ClusterMember>, request: QuorumRequest) -> QuorumReply {
    loop {
        for member in members.values() {
            match member.controller.quorum().answer(request.clone()).await {
                QuorumReply::NotLeader(_) => {}
                reply => return reply,
            }
        }
        ottla_env::delay(Duration::from_millis(50)).await;
    }
}

pub(super) async fn status(members: &BTreeMap<i32, ClusterMember>) -> QuorumStatus {
    loop {
        for member in members.values() {
            match member.controller.api().quorum().await {
                Ok(status) => return status,
                Err(error) => assert!(error.is_retriable(), "{error}"),
            }
        }
        ottla_env::delay(Duration::from_millis(50)).await;
    }
}

/// Repeats an order until it is executed.
pub(super) async fn order(members: &BTreeMap<i32, ClusterMember>, request: QuorumRequest) {
    let done = async {
        while ask(members, request.clone()).await != QuorumReply::Done {
            ottla_env::delay(Duration::from_millis(200)).await;
        }
    };
    timeout(Duration::from_secs(60), done).await.expect("the order is executed");
}

#[tokio::test(start_paused = true)]
async fn a_controller_with_a_wiped_disk_is_replaced_as_a_new_member() {
    let mut cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut members = cluster.start_all().await;
    let (leader, _) = propose(&members, CommandBody::Tick).await;
    let before = status(&members).await;
    assert!(before.members.iter().all(|member| member.role != MemberRole::Learner), "{before:?}");

    let wiped = if leader == 3 { 2 } else { 3 };
    members.remove(&wiped).unwrap().kill().await;
    cluster.disks.insert(wiped, MemoryDisk::default());
    members.insert(wiped, cluster.start(wiped).await.unwrap());
    let joined = members[&wiped].controller.until_caught_up();
    timeout(Duration::from_secs(30), joined).await.expect("it joins by itself");

    let after = status(&members).await;
    let is_old = |raft_id| before.members.iter().any(|member| member.raft_id == raft_id);
    let learner = after.members.iter().find(|member| !is_old(member.raft_id)).unwrap();
    assert_eq!(learner.role, MemberRole::Learner);
    assert_eq!(after.members.len(), 4);
    order(&members, QuorumRequest::Promote(learner.raft_id)).await;
    let last = status(&members).await;
    assert_eq!(last.members.len(), 3);
    assert!(last.members.iter().all(|member| member.role != MemberRole::Learner), "{last:?}");

    // The new member's vote counts: the cluster survives the loss of another one.
    let other = (1..=3).find(|node| *node != wiped && *node != leader).unwrap();
    members.remove(&other).unwrap().kill().await;
    propose(&members, CommandBody::Tick).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_is_not_removed_when_no_majority_would_answer() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut members = cluster.start_all().await;
    let (leader, _) = propose(&members, CommandBody::Tick).await;
    let dead = if leader == 3 { 2 } else { 3 };
    members.remove(&dead).unwrap().kill().await;
    ottla_env::delay(Duration::from_secs(5)).await;
    let status = status(&members).await;
    let follower = status
        .members
        .iter()
        .find(|member| member.role == MemberRole::Voter && member.node != Some(BrokerId(dead)));
    let reply = ask(&members, QuorumRequest::Remove(follower.unwrap().raft_id)).await;
    assert!(
        matches!(&reply, QuorumReply::Refused(reason) if reason.contains("only 1 of the 2")),
        "{reply:?}"
    );
    propose(&members, CommandBody::Tick).await;
}

#[tokio::test(start_paused = true)]
async fn a_cluster_whose_controllers_all_moved_elects_a_leader() {
    let mut cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let members = cluster.start_all().await;
    let (_, before) = propose(&members, CommandBody::Tick).await;
    for member in members.into_values() {
        member.kill().await;
    }
    cluster.moved_by = 100;
    let members = cluster.start_all().await;
    assert!(propose(&members, CommandBody::Tick).await.1.index > before.index);
}

/// Its settings name nobody who is there, but its own log does. Then it has a vote again.
#[tokio::test(start_paused = true)]
async fn a_controller_that_moved_alone_finds_the_others() {
    let mut cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut members = cluster.start_all().await;
    let (leader, _) = propose(&members, CommandBody::Tick).await;
    let moved = if leader == 3 { 2 } else { 3 };
    members.remove(&moved).unwrap().kill().await;
    cluster.moved_by = 100;
    let member = cluster.start(moved).await.unwrap();
    let address = HostPort::new("127.0.0.1", address(moved).port() + 100);
    let is_known = async {
        while !status(&members).await.members.iter().any(|member| member.address == address) {
            ottla_env::delay(Duration::from_millis(200)).await;
        }
    };
    timeout(Duration::from_secs(30), is_known).await.expect("the leader notes its address");
    members.remove(&leader).unwrap().kill().await;
    let found = member.controller.until_caught_up();
    timeout(Duration::from_secs(30), found).await.expect("two of three elect a leader");
}

/// Otherwise the change would wait for it, and so would everything behind the change.
#[tokio::test(start_paused = true)]
async fn a_learner_that_does_not_answer_gets_no_vote() {
    let mut cluster = TestCluster::new(1);
    let _entered = cluster.network.enter();
    let mut members = cluster.start_all().await;
    propose(&members, CommandBody::Tick).await;
    cluster.disks.insert(2, MemoryDisk::default());
    cluster.clocks.insert(2, cluster.clocks[&1].clone());
    let learner = cluster.start(2).await.unwrap();
    let joined = learner.controller.until_caught_up();
    timeout(Duration::from_secs(30), joined).await.expect("it joins by itself");
    learner.kill().await;
    ottla_env::delay(Duration::from_secs(5)).await;
    let status = status(&members).await;
    let learner = status.members.iter().find(|member| member.role == MemberRole::Learner);
    let reply = ask(&members, QuorumRequest::Promote(learner.unwrap().raft_id)).await;
    assert!(
        matches!(&reply, QuorumReply::Refused(reason) if reason.contains("does not answer")),
        "{reply:?}"
    );
    propose(&members, CommandBody::Tick).await;
    members.remove(&1).unwrap().stop().await;
}

/// Starts the only controller of a cluster, and adds a machine for a second one.
async fn start_with_newcomer(cluster: &mut TestCluster) -> BTreeMap<i32, ClusterMember> {
    let members = cluster.start_all().await;
    propose(&members, CommandBody::Tick).await;
    cluster.disks.insert(2, MemoryDisk::default());
    cluster.clocks.insert(2, cluster.clocks[&1].clone());
    members
}

/// The slow disk keeps the entry of the newcomer uncommitted while the leader records its own address.
#[tokio::test(start_paused = true)]
async fn the_only_voter_starts_at_another_address_while_a_controller_joins() {
    let mut cluster = TestCluster::new(1);
    let _entered = cluster.network.enter();
    let first = cluster.start(1).await.unwrap();
    let newcomer = LocalNode::new(BrokerId(9), None);
    newcomer.join(first.controller.cluster_id()).unwrap();
    first.kill().await;
    cluster.moved_by = 100;
    cluster.disks[&1].set_sync_time(SyncTime::UpTo(Duration::from_millis(200), Random::seeded(1)));

    let moved = HostPort::new("127.0.0.1", address(1).port() + 100);
    let join = QuorumRequest::Join { raft_id: 9, address: "9@127.0.0.1:9009".to_owned() };
    let joining = async {
        loop {
            // New ones each time, which have no back-off.
            let tasks = VitalTasks::default();
            let peers = Peers::new(newcomer.clone(), Metrics::new(), tasks, Random::seeded(9));
            if ask_leader(&peers, [moved.clone()], &join).await == Ok(QuorumReply::Done) {
                return;
            }
            ottla_env::delay(Duration::from_millis(10)).await;
        }
    };
    let starting = async { cluster.start(1).await.unwrap() };
    let both = async { tokio::join!(starting, joining).0 };
    let member = timeout(Duration::from_secs(30), Box::pin(both)).await.unwrap();
    let members = status(&[(1, member)].into()).await.members;
    assert_eq!(members.len(), 2);
    assert!(members.iter().any(|member| member.address == moved), "{members:?}");
}

/// Waits until a second controller is a member, and knows it.
async fn until_joined(
    members: &BTreeMap<i32, ClusterMember>,
    learner: &ClusterMember,
    disk: &MemoryDisk,
) {
    let joined = async {
        while status(members).await.members.len() < 2
            || disk.directory("data/controller").read("draft").is_ok()
        {
            ottla_env::delay(Duration::from_millis(100)).await;
        }
        learner.controller.until_caught_up().await;
    };
    timeout(Duration::from_secs(30), joined).await.expect("it joins by itself");
}

/// The files of a new controller that a leader has contacted before it sent the first entry.
fn write_contacted(disk: &MemoryDisk, leader: &Controller) {
    let directory = DataDirectory::open(disk, Path::new("data")).unwrap();
    let draft = directory.draft(BrokerId(2), &Random::seeded(2)).unwrap();
    let identity = NodeIdentity { cluster: leader.cluster_id(), ..draft };
    directory.write_identity(&identity).unwrap();
    let owner = LogIdentity { cluster: identity.cluster, node: identity.raft_id };
    let (files, empty) = (directory.raft().unwrap(), AppliedIndexes::default());
    let mut log = open(files, owner, LogOptions::default(), empty).unwrap().journal;
    let vote = VoteRecord { node: owner.node, ..leader.progress().vote.unwrap() };
    log.write(&[LogWrite::Vote(vote)]).unwrap();
}

/// So it is when the leader that admits it is replaced before that is committed.
#[tokio::test(start_paused = true)]
async fn a_learner_that_the_others_do_not_know_joins_again() {
    let mut cluster = TestCluster::new(1);
    let _entered = cluster.network.enter();
    let members = start_with_newcomer(&mut cluster).await;
    write_contacted(&cluster.disks[&2], &members[&1].controller);
    let learner = cluster.start(2).await.unwrap();
    until_joined(&members, &learner, &cluster.disks[&2]).await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_learner_that_restarts_stays_away() {
    let mut cluster = TestCluster::new(1);
    let _entered = cluster.network.enter();
    let members = start_with_newcomer(&mut cluster).await;
    let learner = cluster.start(2).await.unwrap();
    until_joined(&members, &learner, &cluster.disks[&2]).await;
    learner.kill().await;
    let before = status(&members).await;
    let learner = before.members.iter().find(|member| member.role == MemberRole::Learner);
    order(&members, QuorumRequest::Remove(learner.unwrap().raft_id)).await;
    let _learner = cluster.start(2).await.unwrap();
    ottla_env::delay(10 * JOIN_PAUSE).await;
    let after = status(&members).await;
    assert_eq!(after.members.len(), 1, "{after:?}");
}

/// Its successor may not know that member.
#[tokio::test(start_paused = true)]
async fn a_leader_without_a_majority_confirms_no_new_member() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut members = cluster.start_all().await;
    let (leader, _) = propose(&members, CommandBody::Tick).await;
    let followers: Vec<i32> = members.keys().copied().filter(|node| *node != leader).collect();
    for follower in &followers {
        members.remove(follower).unwrap().kill().await;
    }
    let join = QuorumRequest::Join { raft_id: 9, address: "9@127.0.0.1:9009".to_owned() };
    let leading = members[&leader].controller.quorum();
    let first = timeout(Duration::from_secs(1), leading.answer(join.clone())).await;
    assert!(first.is_err(), "{first:?}");
    let second = leading.answer(join.clone()).await;
    assert!(
        matches!(&second, QuorumReply::Refused(reason) if reason.contains("not committed")),
        "{second:?}"
    );
    for follower in followers {
        members.insert(follower, cluster.start(follower).await.unwrap());
    }
    order(&members, join).await;
}

#[tokio::test(start_paused = true)]
async fn a_hung_follower_delays_no_commit() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let members = cluster.start_all().await;
    let (leader, applied) = propose(&members, CommandBody::Tick).await;
    until_equal(&members, applied.index.0).await;
    cluster.network.hang(address(if leader == 3 { 2 } else { 3 }));
    let leading = members[&leader].controller.api();
    for _ in 0..200 {
        let began = Instant::now();
        leading.propose(CommandBody::Tick).await.unwrap();
        assert!(began.elapsed() < Duration::from_millis(20), "{:?}", began.elapsed());
        ottla_env::delay(Duration::from_millis(50)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_entries_were_purged_gets_a_snapshot() {
    let mut cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    cluster.options = |options| {
        options.snapshot_entries = 20;
        options.log = LogOptions { segment_bytes: 1_000, ..LogOptions::default() };
    };
    let mut members = cluster.start_all().await;
    let (leader, _) = propose(&members, CommandBody::Tick).await;
    let behind = if leader == 3 { 2 } else { 3 };
    members.remove(&behind).unwrap().kill().await;
    let mut last = 0;
    for _ in 0..200 {
        last = propose(&members, CommandBody::Tick).await.1.index.0;
        ottla_env::delay(Duration::from_millis(50)).await;
    }
    members.insert(behind, cluster.start(behind).await.unwrap());
    until_equal(&members, last).await;
    // What it got is on its disk, and more follows from the log.
    members.remove(&behind).unwrap().kill().await;
    let (_, applied) = propose(&members, CommandBody::Tick).await;
    members.insert(behind, cluster.start(behind).await.unwrap());
    until_equal(&members, applied.index.0).await;
}

/// A start compares the log with the bucket at that moment. A log that ends before the state would pass for a clone's.
#[tokio::test(start_paused = true)]
async fn a_follower_has_caught_up_by_a_snapshot_only_when_its_log_has_followed() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut members = cluster.start_all().await;
    let (leader, _) = propose(&members, CommandBody::Tick).await;
    let behind = leader % 3 + 1;
    members.remove(&behind).unwrap().kill().await;
    let lacking = propose(&members, CommandBody::Tick).await.1.index;
    // The second snapshot purges the log up to the first.
    for _ in 0..2 {
        propose(&members, CommandBody::Tick).await;
        members[&leader].controller.snapshot().await.unwrap();
        ottla_env::delay(3 * HOUSEKEEPING_STEP).await;
    }
    let member = cluster.start(behind).await.unwrap();
    // As a task, it continues before Raft does.
    let caught_up = tokio::spawn(async move {
        member.controller.until_holds(lacking).await;
        let installed = member.controller.progress().installed.expect("it needs a snapshot");
        assert_eq!(member.controller.log_ids(installed.index).first(), Some(&installed));
        member.kill().await;
    });
    timeout(Duration::from_secs(60), caught_up).await.unwrap().unwrap();
}

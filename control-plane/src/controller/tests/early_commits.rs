//! The safety of a follower's early replies. Each scenario must pass as it is, and must fail with its planted defect.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_control_api::MemberRole;
use ottla_env::disk::{MemoryDisk, PowerLoss, SyncTime};
use ottla_env::{Random, delay};
use ottla_format::command::CommandBody;
use ottla_model::BrokerId;
use tokio::time::timeout;

use super::cluster::{ClusterMember, TestCluster, propose};
use super::harness::PARTITION;
use super::members::{order, status};
use super::slow_store::ArchivingCluster;
use super::zone_links::{BROKER_OF_ZONE, NoticeDefect, settle};
use super::zoned_broker::{ZonedBroker, alone, in_zones, records_at, start_with_topic};
use crate::limits::ELECTION_TIMEOUT_MAX;
use crate::raft::messages::quorum::QuorumRequest;

const ONE_WAY: Duration = Duration::from_millis(1);

type Verdict = Result<(), &'static str>;
const LOST: Verdict = Err("I-ACK: an acknowledged record is lost");
const UNLEASED: Verdict = Err("I-OWNER: a record is acknowledged after the end of the lease");

/// Whether the next leader among these members has the broker's last record, if that was acknowledged.
async fn survives(
    members: &BTreeMap<i32, ClusterMember>,
    broker: &ZonedBroker,
    is_acknowledged: bool,
) -> Verdict {
    let (leader, _) = propose(members, CommandBody::Tick).await;
    if is_acknowledged && records_at(&members[&leader]) < broker.flushes { LOST } else { Ok(()) }
}

/// Only one follower gets an entry. The leader loses its power, and the third controller deposes it or elects it again.
async fn depose_leader(sync: Duration, defect: Option<NoticeDefect>) -> (bool, Verdict) {
    let (mut machines, links) = in_zones(3, ONE_WAY);
    let _entered = machines.network.enter();
    let (mut members, leader, followers) = start_with_topic(&machines).await;
    let mut broker = ZonedBroker::start(&members, followers[0]).await;
    machines.disks[&leader].set_sync_time(SyncTime::UpTo(sync, Random::seeded(1)));
    links.cut(followers[1], &[leader, followers[0]]);
    links.change(|state| state.holds_append_replies = true);
    links.change(|state| state.defect = defect);
    let is_acknowledged =
        timeout(Duration::from_millis(500), broker.is_acknowledged()).await == Ok(true);

    let disk = machines.disks[&leader].after(PowerLoss::LosesAll);
    disk.set_sync_time(SyncTime::None);
    machines.disks.insert(leader, disk);
    members.remove(&followers[0]).unwrap().kill().await;
    members.remove(&leader).unwrap().kill().await;
    links.change(|state| *state = Default::default());
    members.insert(leader, machines.start(leader).await.unwrap());
    (is_acknowledged, survives(&members, &broker, is_acknowledged).await)
}

#[test]
fn an_early_reply_outlasts_the_leader_and_the_follower_that_gave_it() {
    let slow = Duration::from_secs(10);
    assert_eq!(alone(depose_leader(2 * ONE_WAY, None)), (true, Ok(())));
    assert_eq!(alone(depose_leader(slow, None)), (false, Ok(())));
    assert_eq!(alone(depose_leader(slow, Some(NoticeDefect::Unconditional))), (true, LOST));
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_has_voted_for_another_leader_counts_no_notice_of_the_deposed_one() {
    let (machines, links) = in_zones(3, ONE_WAY);
    let _entered = machines.network.enter();
    let (mut members, leader, followers) = start_with_topic(&machines).await;
    let mut broker = ZonedBroker::start(&members, leader).await;
    let follower = members[&followers[0]].controller.api();
    let mut replies = follower.early_replies(BrokerId(BROKER_OF_ZONE + leader)).unwrap();
    links.cut(leader, &followers);
    let call = tokio::spawn(broker.send(0));
    // As soon as the followers may vote, so that the stream of appends has not timed out when they have their leader.
    delay(ELECTION_TIMEOUT_MAX + 10 * ONE_WAY).await;
    members[&followers[1]].controller.raft.trigger().elect(false).await.unwrap();
    let deposed = members.remove(&leader).unwrap();
    propose(&members, CommandBody::Tick).await;
    links.take_counts();
    links.change(|state| state.cuts.clear());
    settle().await;
    assert!(links.take_counts().notices > 0, "the notices of the deposed leader have arrived");
    assert!(call.await.unwrap().is_err());
    assert!(timeout(ONE_WAY, futures_util::StreamExt::next(&mut replies)).await.is_err());
    for member in members.values().chain([&deposed]) {
        assert_eq!(records_at(member), broker.flushes - 1);
    }
}

/// Makes a former member a voter again, with an empty disk.
async fn add_voter(
    machines: &mut TestCluster,
    members: &mut BTreeMap<i32, ClusterMember>,
    node: i32,
) {
    machines.disks.insert(node, MemoryDisk::default());
    members.insert(node, machines.start(node).await.unwrap());
    members[&node].controller.until_caught_up().await;
    let status = status(members).await;
    let learner = status.members.iter().find(|one| one.role == MemberRole::Learner).unwrap();
    order(members, QuorumRequest::Promote(learner.raft_id)).await;
}

/// Three voters become five. Only one follower then gets an entry, and is lost together with the leader.
async fn grow_membership(defect: Option<NoticeDefect>) -> Verdict {
    let (mut machines, links) = in_zones(5, ONE_WAY);
    let _entered = machines.network.enter();
    let (mut members, leader, followers) = start_with_topic(&machines).await;
    for node in &followers[2..] {
        let status = status(&members).await;
        let member = status.members.iter().find(|one| one.node == Some(BrokerId(*node))).unwrap();
        members.remove(node).unwrap().kill().await;
        order(&members, QuorumRequest::Remove(member.raft_id)).await;
    }
    let mut broker = ZonedBroker::start(&members, followers[0]).await;
    assert!(broker.is_acknowledged().await && broker.early_replies() > 0);

    for node in &followers[2..] {
        add_voter(&mut machines, &mut members, *node).await;
    }
    for _ in 0..3 {
        broker.write().await;
    }
    settle().await;
    links.change(|state| state.defect = defect);
    links.cut(leader, &followers[1..]);
    let is_acknowledged =
        timeout(Duration::from_millis(500), broker.is_acknowledged()).await == Ok(true);
    for node in [leader, followers[0]] {
        members.remove(&node).unwrap().kill().await;
    }
    survives(&members, &broker, is_acknowledged).await
}

#[test]
fn early_replies_end_when_two_controllers_are_no_majority_any_more() {
    assert_eq!(alone(grow_membership(None)), Ok(()));
    assert_eq!(alone(grow_membership(Some(NoticeDefect::Unconditional))), LOST);
}

/// The leader accepts a flush under its lease, which has ended when the follower commits the entry.
async fn outlast_lease(defect: Option<NoticeDefect>) -> Verdict {
    let (machines, links) = in_zones(3, ONE_WAY);
    let _entered = machines.network.enter();
    let cluster = ArchivingCluster::start(&machines).await;
    let followers = cluster.followers();
    let mut broker = ZonedBroker::start(&cluster.members, followers[0]).await;
    assert!(broker.is_acknowledged().await && broker.early_replies() > 0);
    let term = cluster.members[&cluster.leader].controller.control.term().unwrap();
    cluster.faults[&cluster.leader].set_outage(true);
    let rest = Duration::from_millis(100);
    term.gate.proof.send_modify(|proof| {
        let lease = proof.lease.as_mut().unwrap();
        lease.length = lease.began.elapsed() + rest;
    });
    for follower in &followers {
        machines.disks[follower].set_sync_time(SyncTime::UpTo(4 * rest, Random::seeded(1)));
    }
    links.change(|state| state.defect = defect);
    let is_acknowledged = broker.is_acknowledged().await;
    assert_eq!(records_at(&cluster.members[&followers[0]]), broker.flushes, "it is committed");
    if is_acknowledged { UNLEASED } else { Ok(()) }
}

#[test]
fn an_early_reply_counts_only_within_the_leaders_lease() {
    assert_eq!(alone(outlast_lease(None)), Ok(()));
    assert_eq!(alone(outlast_lease(Some(NoticeDefect::EndlessLease))), UNLEASED);
}

#[tokio::test(start_paused = true)]
#[expect(clippy::disallowed_methods, reason = "asks as the read path does")]
async fn a_query_after_an_early_reply_waits_until_the_leader_has_the_record() {
    let (machines, links) = in_zones(3, ONE_WAY);
    let _entered = machines.network.enter();
    let (members, leader, followers) = start_with_topic(&machines).await;
    let mut broker = ZonedBroker::start(&members, followers[0]).await;
    links.change(|state| state.holds_append_replies = true);
    assert!(broker.is_acknowledged().await);
    assert_eq!(records_at(&members[&leader]), broker.flushes - 1);
    let api = members[&leader].controller.api();
    let release = async {
        settle().await;
        links.change(|state| state.holds_append_replies = false);
    };
    let (bounds, ()) = tokio::join!(api.partition_bounds(PARTITION), release);
    assert_eq!(bounds.unwrap().unwrap().high_watermark.0.unsigned_abs(), broker.flushes);
}

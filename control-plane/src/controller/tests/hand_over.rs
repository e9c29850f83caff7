//! A planned change of the leader, under a synchronous inline producer.

use std::time::Duration;

use ottla_env::delay;
use ottla_format::command::{CommandBody, ObjectOutcome};
use ottla_model::BrokerId;
use tokio::time::Instant;

use super::cluster::propose;
use super::members::{order, status};
use super::slow_store::{ArchivingCluster, set_latency};
use super::zoned_broker::{ZonedBroker, alone, in_zones};
use crate::archive::read_archive;
use crate::raft::messages::quorum::QuorumRequest;

const ONE_WAY: Duration = Duration::from_millis(1);

/// A successor's claim and listing take longer than the archive may be behind.
const REQUEST: Duration = Duration::from_millis(300);

/// The reason why the leader hands over.
#[derive(Clone, Copy, Debug)]
enum PlannedChange {
    Stop,
    Transfer,
    Removal,
}

#[test]
fn a_stop_a_transfer_or_a_removal_declines_no_flush_and_delays_none_for_long() {
    for change in [PlannedChange::Stop, PlannedChange::Transfer, PlannedChange::Removal] {
        alone(hand_over_under_writes(change, 0));
        alone(hand_over_under_writes(change, 1));
    }
}

/// The broker is in the zone of the follower with the place `near`.
async fn hand_over_under_writes(change: PlannedChange, near: usize) {
    let (machines, _) = in_zones(3, ONE_WAY);
    let _entered = machines.network.enter();
    let mut cluster = ArchivingCluster::start(&machines).await;
    let followers = cluster.followers();
    let mut broker = ZonedBroker::start(&cluster.members, followers[near]).await;
    cluster.faults.values().for_each(|store| set_latency(store, REQUEST));
    let writes = async {
        let end = Instant::now() + Duration::from_secs(12);
        let mut longest = Duration::ZERO;
        while Instant::now() < end {
            let began = Instant::now();
            let outcome = broker.write().await;
            assert!(matches!(outcome, ObjectOutcome::Committed(_)), "{change:?}: {outcome:?}");
            longest = longest.max(began.elapsed());
            delay(10 * ONE_WAY).await;
        }
        longest
    };
    let hands_over = async {
        delay(Duration::from_secs(3)).await;
        let status = status(&cluster.members).await;
        let raft_id = |node: i32| {
            let mut members = status.members.iter();
            members.find(|member| member.node == Some(BrokerId(node))).unwrap().raft_id
        };
        let request = match change {
            PlannedChange::Stop => {
                return cluster.members.remove(&cluster.leader).unwrap().stop().await;
            }
            PlannedChange::Transfer => QuorumRequest::TransferLeadership(raft_id(followers[0])),
            PlannedChange::Removal => QuorumRequest::Remove(raft_id(cluster.leader)),
        };
        order(&cluster.members, request).await;
    };
    let (longest, ()) = tokio::join!(writes, hands_over);
    assert!(longest < 50 * ONE_WAY, "{change:?}, {near}: {longest:?}");

    let (leader, tick) = propose(&cluster.members, CommandBody::Tick).await;
    assert_ne!(leader, cluster.leader);
    delay(Duration::from_secs(3)).await;
    let archive = read_archive(&*cluster.store, cluster.cluster).await.unwrap();
    assert!(archive.next >= tick.index.0, "the archive has no gap");
}

//! A bucket that is put back from a copy, and leaders that did not write the claims that it lacks.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::disk::{MemoryDisk, PowerLoss};
use ottla_env::{Clock, delay};
use ottla_format::command::CommandBody;
use ottla_model::{Attempt, BrokerAuthor, ObjectName, ObjectSeq, ProcessNonce, TimestampMs};
use ottla_object_io::{Store, keys, memory};
use ottla_test_kit::TestNetwork;
use tokio::time::timeout;

use super::cluster::{ClusterMember, START, TestCluster, propose};
use super::harness::{commit, commit_many, register};
use super::members::order;
use super::owner::{bucket, copy_store, start};
use crate::archive::claims::list_claims;
use crate::controller::{BucketOptions, Controller};
use crate::limits::CLAIM_LEASE;
use crate::raft::messages::quorum::QuorumRequest;

/// Sessions end within this time, and the leader releases its claim.
const REST: Duration = Duration::from_secs(60);

/// Three controllers that own a bucket.
struct ThreeOwners {
    members: BTreeMap<i32, ClusterMember>,
    store: Arc<dyn Store>,
    leader: i32,
}

impl ThreeOwners {
    /// Starts them, commits an object, and waits until they are idle.
    async fn start(cluster: &TestCluster) -> Self {
        let (members, store) = (cluster.start_all().await, memory());
        for (node, member) in &members {
            member.controller.own_bucket(bucket(&store, *node as u64));
        }
        let (leader, _) = propose(&members, CommandBody::Tick).await;
        let owners = Self { members, store, leader };
        commit_many(owners.leading(), 1, 0).await;
        owners.write(owners.register(2).await, 0..1).await;
        delay(REST).await;
        owners
    }

    fn leading(&self) -> &Controller {
        &self.members[&self.leader].controller
    }

    async fn register(&self, nonce: u64) -> (BrokerAuthor, ProcessNonce) {
        (register(&self.leading().api(), nonce).await.author, ProcessNonce(nonce))
    }

    async fn write(&self, (author, nonce): (BrokerAuthor, ProcessNonce), objects: Range<u64>) {
        for seq in objects {
            let name = ObjectName::wal(author, nonce, ObjectSeq(seq), Attempt(0));
            let key = keys::object(self.leading().cluster_id(), &name);
            self.store.put_if_absent(&key, "records".into()).await.unwrap();
            self.leading().api().commit_objects(commit(author, seq, seq)).await.unwrap();
        }
    }

    async fn copy(&self) -> Arc<dyn Store> {
        let copy = memory();
        copy_store(&*self.store, &*copy).await;
        copy
    }

    /// Orders a transfer of leadership, whatever becomes of the new leader.
    async fn transfer(&mut self, node: i32) {
        let members = self.leading().membership().members;
        let own = members.iter().find(|(_, address)| address.starts_with(&format!("{node}@")));
        let request = QuorumRequest::TransferLeadership(*own.unwrap().0);
        drop(timeout(CLAIM_LEASE, order(&self.members, request)).await);
        self.leader = node;
    }

    async fn lead_with_next(&mut self) {
        self.transfer(self.leader % 3 + 1).await;
        assert_eq!(propose(&self.members, CommandBody::Tick).await.0, self.leader);
    }
}

/// Returns the number that accepts the loss.
async fn expect_refusal(controller: &Controller) -> u64 {
    let reason = timeout(REST, controller.failed()).await.unwrap();
    assert!(reason.contains("older copy") && reason.contains("controller restore"), "{reason}");
    reason.rsplit_once("accept_loss_up_to = ").unwrap().1.parse().unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_holder_of_the_newest_claim_refuses_it_when_another_has_led_since() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut owners = ThreeOwners::start(&cluster).await;
    let (first, copy) = (owners.leader, owners.copy().await);
    owners.lead_with_next().await;
    owners.write(owners.register(3).await, 0..2).await;
    delay(REST).await;
    copy_store(&*copy, &*owners.store).await;
    owners.transfer(first).await;
    expect_refusal(owners.leading()).await;
}

#[tokio::test(start_paused = true)]
async fn a_controller_that_never_led_refuses_a_copy_from_before_the_first_claim() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut owners = ThreeOwners::start(&cluster).await;
    let (id, copy) = (owners.leading().cluster_id(), owners.copy().await);
    for number in list_claims(&*copy, id).await.unwrap() {
        copy.delete(&keys::claim(id, number)).await.unwrap();
    }
    owners.write(owners.register(3).await, 0..4).await;
    delay(REST).await;
    copy_store(&*copy, &*owners.store).await;
    owners.transfer(owners.leader % 3 + 1).await;
    expect_refusal(owners.leading()).await;
}

#[tokio::test(start_paused = true)]
async fn objects_on_both_sides_of_the_missing_ones_do_not_hide_a_copy() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut owners = ThreeOwners::start(&cluster).await;
    let broker = owners.register(3).await;
    owners.write(broker, 0..2).await;
    let copy = owners.copy().await;
    owners.write(broker, 2..10).await;
    // The leader renews its claim meanwhile.
    delay(CLAIM_LEASE * 3 / 5).await;
    copy_store(&*copy, &*owners.store).await;
    owners.write(broker, 10..11).await;
    owners.transfer(owners.leader % 3 + 1).await;
    expect_refusal(owners.leading()).await;
}

#[tokio::test(start_paused = true)]
async fn only_the_number_in_the_refusal_accepts_missing_objects() {
    let _entered = TestNetwork::default().enter();
    let (disk, clock) = (MemoryDisk::default(), Clock::manual(TimestampMs(START)));
    let controller = start(&disk, bucket(&memory(), 1), &clock).await;
    commit_many(&controller, 1, 3).await;
    controller.stop().await;

    let start_accepting = async |accepted_loss| {
        let options = BucketOptions { accepted_loss, ..bucket(&memory(), 2) };
        start(&disk.after(PowerLoss::LosesNothing), options, &clock).await
    };
    let up_to = expect_refusal(&start_accepting(None).await).await;
    assert_eq!(expect_refusal(&start_accepting(Some(up_to + 1)).await).await, up_to);
    assert_eq!(start_accepting(Some(up_to)).await.until_owner().await, Ok(true));
}

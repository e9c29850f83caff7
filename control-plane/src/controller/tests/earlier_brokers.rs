//! A controller that restarts on a copy of its bucket, while other nodes still write to the original.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::disk::{MemoryDisk, PowerLoss};
use ottla_env::{Clock, Random, delay};
use ottla_format::command::{AcquireLease, CommandBody, CommitMerge, RegisterBroker};
use ottla_model::{
    Attempt, BrokerAuthor, BrokerId, JobId, JobOutput, LeaseNonce, ObjectName, ObjectSeq,
    ProcessNonce, TimestampMs,
};
use ottla_object_io::faults::{FaultStore, ReadFault};
use ottla_object_io::{Store, keys, memory};
use ottla_test_kit::TestNetwork;
use tokio::time::timeout;

use super::cluster::START;
use super::harness::{commit, commit_many};
use super::owner::{bucket, copy_store, start};
use crate::controller::Controller;
use crate::limits::{CLAIM_LEASE_MAX, CLAIM_REQUESTS_AT_ONCE};

const NONCE: ProcessNonce = ProcessNonce(7);

async fn register_other(controller: &Controller) -> BrokerAuthor {
    let request = RegisterBroker { broker: BrokerId(5), nonce: NONCE, profile: Default::default() };
    controller.api().register_broker(request).await.unwrap().author
}

/// The restarted controller, its copy, and a broker from before the restart.
async fn restart_on_copy() -> (Controller, Arc<FaultStore>, BrokerAuthor) {
    let (disk, clock) = (MemoryDisk::default(), Clock::manual(TimestampMs(START)));
    let (store, copy) = (memory(), FaultStore::new(memory(), Random::seeded(1)));
    let controller = start(&disk, bucket(&store, 1), &clock).await;
    assert_eq!(controller.until_owner().await, Ok(true));
    commit_many(&controller, 1, 0).await;
    let author = register_other(&controller).await;
    controller.stop().await;
    copy_store(&*store, &*copy).await;

    let options = bucket(&(Arc::clone(&copy) as _), 2);
    let controller = start(&disk.after(PowerLoss::Random(1)), options, &clock).await;
    assert_eq!(controller.until_owner().await, Ok(true));
    (controller, copy, author)
}

async fn expect_refusal(controller: &Controller, author: BrokerAuthor, words: &str) {
    let refused = controller.api().commit_objects(commit(author, 0, 0)).await.unwrap_err();
    let refused = refused.to_string();
    assert!(refused.contains("broker 5 has uploaded") && refused.contains(words), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn nothing_is_committed_that_a_broker_uploads_elsewhere() {
    let _entered = TestNetwork::default().enter();
    let (controller, copy, author) = restart_on_copy().await;
    expect_refusal(&controller, author, "store lacks").await;
    let name = ObjectName::wal(author, NONCE, ObjectSeq(0), Attempt(0));
    let key = keys::object(controller.cluster_id(), &name);
    copy.put_if_absent(&key, "records".into()).await.unwrap();
    controller.api().commit_objects(commit(author, 0, 0)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_failed_or_slow_read_clears_no_broker() {
    let _entered = TestNetwork::default().enter();
    let (controller, copy, author) = restart_on_copy().await;
    copy.script_read(ReadFault::Refused);
    expect_refusal(&controller, author, "cannot read").await;
    for _ in 0..CLAIM_REQUESTS_AT_ONCE {
        copy.script_read(ReadFault::Slow(CLAIM_LEASE_MAX));
    }
    expect_refusal(&controller, author, "has not answered").await;
    controller.api().renew_session(author).await.unwrap();
    expect_refusal(&controller, author, "store lacks").await;
}

#[tokio::test(start_paused = true)]
async fn a_read_that_is_slower_than_the_broker_waits_clears_it() {
    const READ: Duration = Duration::from_millis(200);
    let _entered = TestNetwork::default().enter();
    let (controller, copy, author) = restart_on_copy().await;
    let name = ObjectName::wal(author, NONCE, ObjectSeq(0), Attempt(0));
    let key = keys::object(controller.cluster_id(), &name);
    copy.put_if_absent(&key, "records".into()).await.unwrap();
    let api = controller.api();
    copy.script_read(ReadFault::Slow(READ));
    assert!(timeout(READ / 2, api.commit_objects(commit(author, 0, 0))).await.is_err());
    delay(READ).await;
    // A second check would fail.
    copy.script_read(ReadFault::Refused);
    api.commit_objects(commit(author, 0, 0)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_new_epoch_clears_no_broker() {
    let _entered = TestNetwork::default().enter();
    let (controller, _copy, before) = restart_on_copy().await;
    controller.api().propose(CommandBody::FenceBroker(before)).await.unwrap();
    let author = register_other(&controller).await;
    assert_ne!(author, before);
    expect_refusal(&controller, author, "store lacks").await;
}

#[tokio::test(start_paused = true)]
async fn no_merge_is_committed_that_a_compactor_uploads_elsewhere() {
    let _entered = TestNetwork::default().enter();
    let (controller, copy, author) = restart_on_copy().await;
    let (api, job, nonce) = (controller.api(), JobId::MERGE, LeaseNonce(9));
    let lease = api.acquire_lease(AcquireLease { author, job, nonce: Some(nonce) }).await.unwrap();
    let (output, attempt) = (JobOutput(0), Attempt(0));
    let (inputs, extents) = (Vec::new(), Vec::new());
    let merge = CommitMerge { lease, output, attempt, size: 7, level: 1, inputs, extents };
    let key =
        keys::object(controller.cluster_id(), &ObjectName::merged(job, nonce, output, attempt));
    let refused = api.propose(CommandBody::CommitMerge(merge.clone())).await.unwrap_err();
    assert!(refused.to_string().contains(&format!("lacks '{key}'")), "{refused}");
    copy.put_if_absent(&key, "records".into()).await.unwrap();
    let read = Duration::from_millis(200);
    copy.script_read(ReadFault::Slow(read));
    let early = timeout(read / 2, api.propose(CommandBody::CommitMerge(merge.clone()))).await;
    assert!(early.expect("later replies wait for this one").is_err());
    delay(read).await;
    api.propose(CommandBody::CommitMerge(merge)).await.unwrap();
    assert_eq!(controller.state().objects().after(None).count(), 1);
}

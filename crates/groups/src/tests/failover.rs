//! Groups that are released and loaded again: restart, fencing, idle groups, stop.

use std::time::Duration;

use ottla_model::Offset;
use ottla_test_kit::Fault;
use ottla_test_kit::values::broker;

use super::{TestCoordinator, group, offset_commit, partition};
use crate::classic::tests::harness::{member, sync};
use crate::{GroupError, OffsetCommit, limits};

#[tokio::test(start_paused = true)]
async fn a_restart_causes_no_rebalance() {
    let before = TestCoordinator::new();
    let id = before.stable_member().await;
    before.groups.stop().await;
    assert_eq!(before.heartbeat(&id, 1).await, Err(GroupError::NotCoordinator));

    let after = TestCoordinator::on(before.control.clone(), 2);
    assert_eq!(after.heartbeat(&id, 1).await, Ok(()));
    let commit = OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, 5)]) };
    assert_eq!(after.groups.commit_offsets(&group(), commit).await, Ok(vec![]));
    let synced = after.groups.sync_group(&group(), sync(&id, 1, &[])).await.unwrap();
    assert_eq!(synced.assignment, "all");
    assert_eq!(after.heartbeat(&id, 1).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_fenced_broker_releases_its_groups() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.stable_member().await;
    let waiting = coordinator.member_id("b").await;
    let waiting = coordinator.spawn_join(member(&waiting));
    tokio::task::yield_now().await;
    coordinator.control.end_session();
    let commit = OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, 9)]) };
    let refused = coordinator.groups.commit_offsets(&group(), commit.clone()).await;
    assert_eq!(refused, Err(GroupError::NotCoordinator));
    assert_eq!(waiting.await.unwrap().unwrap_err().error, GroupError::NotCoordinator);
    // A new registration continues with the stored group.
    coordinator.register_again();
    assert_eq!(coordinator.heartbeat(&id, 1).await, Ok(()));
    assert_eq!(coordinator.groups.commit_offsets(&group(), commit).await, Ok(vec![]));
}

#[tokio::test(start_paused = true)]
async fn a_new_registration_loads_its_groups_anew() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.stable_member().await;
    let reads = coordinator.control.group_reads();
    coordinator.register_again();
    assert_eq!(coordinator.heartbeat(&id, 1).await, Ok(()));
    assert_eq!(coordinator.control.group_reads(), reads + 1);
}

#[tokio::test(start_paused = true)]
async fn a_group_of_another_broker_is_refused_and_released() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.stable_member().await;
    let other = (2..100).map(|id| broker(id, "")).find(|other| {
        *coordinator.brokers.lock().unwrap() = vec![broker(1, ""), other.clone()];
        coordinator.groups.coordinators().of(&group()).unwrap().author.broker == other.author.broker
    });
    assert!(other.is_some());
    assert_eq!(coordinator.heartbeat(&id, 1).await, Err(GroupError::NotCoordinator));
    assert_eq!(coordinator.groups.loaded(), 0);
    *coordinator.brokers.lock().unwrap() = vec![broker(1, "")];
    assert_eq!(coordinator.heartbeat(&id, 1).await, Ok(()), "it moved back without a rebalance");
}

#[tokio::test(start_paused = true)]
async fn an_idle_group_is_unloaded() {
    let coordinator = TestCoordinator::new();
    coordinator.commit(1).await.unwrap();
    assert_eq!(coordinator.groups.loaded(), 1);
    tokio::time::advance(limits::UNLOAD_AFTER + Duration::from_millis(1)).await;
    for _ in 0..10 {
        tokio::task::yield_now().await;
    }
    assert_eq!(coordinator.groups.loaded(), 0);
    coordinator.commit(2).await.unwrap();
    assert_eq!(coordinator.control.stored_group("g").offsets[&partition(0)].offset, Offset(2));
}

#[tokio::test(start_paused = true)]
async fn a_stop_answers_waiting_members_and_keeps_the_group() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.stable_member().await;
    let waiting = coordinator.member_id("b").await;
    let waiting = coordinator.spawn_join(member(&waiting));
    tokio::task::yield_now().await;
    coordinator.groups.stop().await;
    assert_eq!(waiting.await.unwrap().unwrap_err().error, GroupError::NotCoordinator);
    assert_eq!(coordinator.commit(1).await, Err(GroupError::NotCoordinator));
    let next = TestCoordinator::on(coordinator.control.clone(), 2);
    assert_eq!(next.heartbeat(&id, 1).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_group_is_loaded_after_the_last_write_of_its_previous_task() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.stable_member().await;
    coordinator.control.fail_next(&[Fault::Unavailable, Fault::Unavailable]);
    let groups = coordinator.groups.clone();
    let commit = OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, 1)]) };
    let commit = tokio::spawn(async move { groups.commit_offsets(&group(), commit).await });
    tokio::task::yield_now().await;
    tokio::task::yield_now().await;
    coordinator.register_again();
    let later = OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, 2)]) };
    assert_eq!(coordinator.groups.commit_offsets(&group(), later).await, Ok(vec![]));
    assert!(commit.is_finished(), "the former write ended first");
    assert_eq!(coordinator.control.stored_group("g").offsets[&partition(0)].offset, Offset(2));
}

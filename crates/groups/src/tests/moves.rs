//! Groups that move between two brokers, and brokers that disagree about the coordinator.

use std::time::Duration;

use ottla_control_api::{GroupStore, OpError};
use ottla_env::delay;
use ottla_format::command::{CommitOffsets, Fenced, TakeGroup};
use ottla_model::{BrokerId, Offset};
use ottla_test_kit::values::broker;
use ottla_test_kit::{Fault, MemoryControl};

use super::{PARTITIONS, TestCoordinator, group, offset, offset_commit, partition};
use crate::classic::tests::harness::{SESSION, member, sync};
use crate::{GroupError, OffsetCommit, limits};

/// The coordinators of brokers 1 and 2 over one control plane. Each sees itself alone, and therefore
/// coordinates every group.
fn two_coordinators() -> (TestCoordinator, TestCoordinator) {
    let first = TestCoordinator::new();
    let second = first.on_second_broker();
    (first, second)
}

#[tokio::test(start_paused = true)]
async fn a_move_causes_no_rebalance_and_loses_no_offset() {
    let (first, second) = two_coordinators();
    let id = first.stable_member().await;
    let commit =
        |at| OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, at)]) };
    assert_eq!(first.groups.commit_offsets(&group(), commit(5)).await, Ok(vec![]));
    *first.brokers.lock().unwrap() = vec![broker(2, "")];
    assert_eq!(first.heartbeat(&id, 1).await, Err(GroupError::NotCoordinator));

    assert_eq!(second.heartbeat(&id, 1).await, Ok(()));
    assert_eq!(second.groups.commit_offsets(&group(), commit(6)).await, Ok(vec![]));
    let synced = second.groups.sync_group(&group(), sync(&id, 1, &[])).await.unwrap();
    assert_eq!(synced.assignment, "all");
    // Every member has a fresh session.
    delay(SESSION - Duration::from_secs(1)).await;
    assert_eq!(second.heartbeat(&id, 1).await, Ok(()));
    assert_eq!(first.control.stored_group("g").offsets[&partition(0)].offset, Offset(6));
}

#[tokio::test(start_paused = true)]
async fn of_two_coordinators_only_the_last_one_writes() {
    let (first, second) = two_coordinators();
    let id = first.stable_member().await;
    let waiting = first.member_id("b").await;
    let waiting = first.spawn_join(member(&waiting));
    assert_eq!(second.heartbeat(&id, 1).await, Ok(()));
    // The first broker still believes to be the coordinator.
    let commit = OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, 7)]) };
    let refused = first.groups.commit_offsets(&group(), commit.clone()).await;
    assert_eq!(refused, Err(GroupError::NotCoordinator));
    assert_eq!(waiting.await.unwrap().unwrap_err().error, GroupError::NotCoordinator);
    assert_eq!(first.control.stored_group("g").offsets.len(), 0);
    assert_eq!(second.groups.commit_offsets(&group(), commit).await, Ok(vec![]));
}

#[tokio::test(start_paused = true)]
async fn a_lost_group_is_not_taken_back_at_once() {
    let (first, second) = two_coordinators();
    let id = first.stable_member().await;
    assert_eq!(second.heartbeat(&id, 1).await, Ok(()));
    let commit = OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, 7)]) };
    let refused = first.groups.commit_offsets(&group(), commit.clone()).await;
    assert_eq!(refused, Err(GroupError::NotCoordinator));
    // The client asks the wrong broker again. By the end of the pause the broker knows better.
    let groups = first.groups.clone();
    let again = commit.clone();
    let asked = tokio::spawn(async move { groups.commit_offsets(&group(), again).await });
    delay(limits::RELOAD_PAUSE / 2).await;
    *first.brokers.lock().unwrap() = vec![broker(2, "")];
    assert_eq!(asked.await.unwrap(), Err(GroupError::NotCoordinator));
    assert_eq!(second.groups.commit_offsets(&group(), commit).await, Ok(vec![]));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_waits_learns_that_its_group_has_moved() {
    let (first, _) = two_coordinators();
    let groups = first.groups.clone();
    let releasing = tokio::spawn(async move { groups.release_moved_groups().await });
    first.stable_member().await;
    let waiting = first.member_id("b").await;
    let waiting = first.spawn_join(member(&waiting));
    delay(2 * limits::MOVES_INTERVAL).await;
    assert!(!waiting.is_finished());
    *first.brokers.lock().unwrap() = vec![broker(2, "")];
    delay(2 * limits::MOVES_INTERVAL).await;
    assert!(waiting.is_finished());
    assert_eq!(waiting.await.unwrap().unwrap_err().error, GroupError::NotCoordinator);
    assert_eq!(first.groups.loaded(), 0);
    releasing.abort();
}

/// The call timed out, and its command arrives after the next one.
#[tokio::test(start_paused = true)]
async fn a_command_that_was_delayed_does_not_undo_a_later_one() {
    let coordinator = TestCoordinator::new();
    coordinator.commit(1).await.unwrap();
    coordinator.commit(2).await.unwrap();
    let writes = coordinator.control.fenced_writes();
    let late = CommitOffsets {
        author: super::author(1),
        group: group(),
        offsets: vec![(partition(0), offset(1))],
        fence: writes[0],
    };
    assert_eq!(coordinator.control.commit_offsets(late).await, Err(OpError::Refused(Fenced)));
    assert_eq!(coordinator.control.stored_group("g").offsets[&partition(0)].offset, Offset(2));
}

#[tokio::test(start_paused = true)]
async fn a_load_whose_reply_is_lost_is_repeated() {
    let coordinator = TestCoordinator::new();
    coordinator.control.fail_next(&[Fault::ReplyLost, Fault::CommandLost, Fault::Unavailable]);
    assert_eq!(coordinator.commit(1).await, Ok(vec![]));
    assert_eq!(coordinator.commit(2).await, Ok(vec![]));
}

/// A cluster that is upgraded has no group epochs until its feature level is raised.
#[tokio::test(start_paused = true)]
async fn groups_loaded_before_the_feature_level_is_raised_are_served_until_another_load() {
    let control = MemoryControl::at_feature_level(1);
    let coordinator = TestCoordinator::first(control.clone(), PARTITIONS);
    let id = coordinator.stable_member().await;
    assert_eq!(control.fenced_writes(), [None]);
    control.raise_feature_level(2);
    let commit = OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, 7)]) };
    assert_eq!(coordinator.groups.commit_offsets(&group(), commit.clone()).await, Ok(vec![]));
    let take = TakeGroup { author: control.register(BrokerId(2)), group: group() };
    control.take_group(take).await.unwrap();
    let refused = coordinator.groups.commit_offsets(&group(), commit.clone()).await;
    assert_eq!(refused, Err(GroupError::NotCoordinator));
    assert_eq!(coordinator.groups.commit_offsets(&group(), commit).await, Ok(vec![]));
    assert!(control.fenced_writes().last().unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_broker_with_an_overdue_session_serves_no_group_and_expires_no_member() {
    let (session, renewed) = ottla_test_kit::followed_session();
    let mut first = TestCoordinator::new();
    first.groups = first.groups.clone().within(session.clone());
    let releasing = first.groups.clone();
    tokio::spawn(async move { releasing.release_moved_groups().await });
    let id = first.stable_member().await;
    delay(Duration::from_secs(5)).await;
    assert_eq!(first.heartbeat(&id, 1).await, Ok(()));

    session.until_overdue_is(true).await;
    assert_eq!(first.heartbeat(&id, 1).await, Err(GroupError::NotCoordinator));
    let found = first.groups.coordinators().of(&group()).map(|broker| broker.author);
    assert_eq!(found, Err(GroupError::NotAvailable));
    delay(2 * SESSION).await;
    assert_eq!(first.groups.loaded(), 0);

    renewed.send_replace(tokio::time::Instant::now());
    session.until_overdue_is(false).await;
    assert_eq!(first.heartbeat(&id, 1).await, Ok(()), "the generation continues");
}

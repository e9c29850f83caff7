//! The order of writes, and their outcome when calls fail.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_format::command::CommittedOffset;
use ottla_model::{GroupId, Offset};
use ottla_test_kit::Fault;
use tokio::time::Instant;

use super::{MemoryControl, TestCoordinator, group, offset, offset_commit, partition};
use crate::classic::tests::harness::{member, protocols, sync};
use crate::{GroupError, JoinGroup, OffsetCommit, limits};

#[tokio::test(start_paused = true)]
async fn committed_offsets_are_fetched_unchanged() {
    let coordinator = TestCoordinator::new();
    let offsets = BTreeMap::from([
        (
            partition(0),
            CommittedOffset { offset: Offset(42), leader_epoch: 7, metadata: "näh".into() },
        ),
        (
            partition(1),
            CommittedOffset { offset: Offset(0), leader_epoch: -1, metadata: "".into() },
        ),
    ]);
    let commit = OffsetCommit { offsets: offsets.clone(), ..offset_commit(&[]) };
    assert_eq!(coordinator.groups.commit_offsets(&group(), commit).await, Ok(vec![]));
    assert_eq!(coordinator.fetch(&group()).await, Ok(offsets.clone()));
    // Also at a broker that has not loaded the group, and for the empty group id.
    let other = TestCoordinator::on(coordinator.control.clone(), 2);
    assert_eq!(other.fetch(&group()).await, Ok(offsets));
    assert_eq!(other.groups.loaded(), 0);
    assert_eq!(other.fetch(&GroupId::from("")).await, Ok(BTreeMap::new()));
    assert_eq!(
        other.groups.commit_offsets(&GroupId::from(""), offset_commit(&[(0, 1)])).await,
        Ok(vec![])
    );
}

#[tokio::test(start_paused = true)]
async fn the_last_of_a_thousand_commits_wins() {
    let coordinator = TestCoordinator::new();
    for i in 0..1_000 {
        if i % 100 == 7 {
            coordinator.control.fail_next(&[
                Fault::ReplyLost,
                Fault::Unavailable,
                Fault::CommandLost,
            ]);
        }
        assert_eq!(coordinator.commit(i).await, Ok(vec![]));
    }
    assert_eq!(coordinator.control.stored_group("g").offsets[&partition(0)].offset, Offset(999));
}

#[tokio::test(start_paused = true)]
async fn pending_commits_are_merged_in_order() {
    let coordinator = TestCoordinator::first(MemoryControl::default(), 3);
    coordinator.commit(-1).await.unwrap();
    // The first commit is retried after a back-off; the others queue behind it.
    coordinator.control.fail_next(&[Fault::Unavailable]);
    let mut commits = Vec::new();
    for i in 0..200 {
        let groups = coordinator.groups.clone();
        let commit = offset_commit(&[(0, i), (1 + i as i32 % 3, i)]);
        commits.push(tokio::spawn(async move { groups.commit_offsets(&group(), commit).await }));
    }
    for (i, commit) in commits.into_iter().enumerate() {
        let missing = if i % 3 == 2 { vec![partition(3)] } else { vec![] };
        assert_eq!(commit.await.unwrap(), Ok(missing), "commit {i}");
    }
    assert_eq!(coordinator.control.stored_group("g").offsets[&partition(0)].offset, Offset(199));
    assert!(
        coordinator.control.group_writes().len() < 50,
        "{}",
        coordinator.control.group_writes().len()
    );
}

#[tokio::test(start_paused = true)]
async fn a_leave_follows_the_commit_before_it() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.stable_member().await;
    let commit = OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, 9)]) };
    coordinator.control.fail_next(&[Fault::CommandLost, Fault::CommandLost]);
    let groups = coordinator.groups.clone();
    let commit = tokio::spawn(async move { groups.commit_offsets(&group(), commit).await });
    tokio::task::yield_now().await;
    assert_eq!(coordinator.leave(&id).await, Ok(vec![Ok(())]));
    assert_eq!(commit.await.unwrap(), Ok(vec![]));
    assert_eq!(
        coordinator.control.group_writes(),
        ["generation 1 of 1", "offsets 1", "generation 2 of 0"]
    );
}

#[tokio::test(start_paused = true)]
async fn an_assignment_with_an_unknown_outcome_is_written_again() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.member_id("a").await;
    coordinator.groups.join_group(&group(), member(&id)).await.unwrap();
    coordinator.control.fail_next(&[Fault::ReplyLost, Fault::CommandLost]);
    let synced =
        coordinator.groups.sync_group(&group(), sync(&id, 1, &[(&id, "all")])).await.unwrap();
    assert_eq!(synced.assignment, "all");
    assert_eq!(coordinator.control.group_writes(), ["generation 1 of 1"; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_commit_larger_than_a_command_is_refused() {
    let coordinator = TestCoordinator::new();
    let metadata: Arc<str> = "x".repeat(limits::OFFSET_METADATA_LENGTH_MAX).into();
    let big = |i| (partition(i), CommittedOffset { metadata: metadata.clone(), ..offset(1) });
    let offsets = (0..2_000).map(big).collect();
    let commit = OffsetCommit { offsets, ..offset_commit(&[]) };
    assert_eq!(
        coordinator.groups.commit_offsets(&group(), commit).await,
        Err(GroupError::CommitTooLarge)
    );
}

#[tokio::test(start_paused = true)]
async fn heartbeats_are_answered_while_the_control_plane_is_away() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.stable_member().await;
    coordinator.control.set_unavailable(true);
    let groups = coordinator.groups.clone();
    let commit = OffsetCommit { member_id: id.clone(), generation: 1, ..offset_commit(&[(0, 9)]) };
    let commit = tokio::spawn(async move { groups.commit_offsets(&group(), commit).await });
    tokio::task::yield_now().await;
    let begun = Instant::now();
    assert_eq!(coordinator.heartbeat(&id, 1).await, Ok(()));
    assert_eq!(begun.elapsed(), Duration::ZERO);
    assert_eq!(commit.await.unwrap(), Err(GroupError::NotAvailable));
    assert_eq!(begun.elapsed(), limits::WRITE_TIMEOUT);
    coordinator.control.set_unavailable(false);
    assert_eq!(coordinator.heartbeat(&id, 1).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_group_that_cannot_be_read_in_time_is_loading() {
    let coordinator = TestCoordinator::new();
    coordinator.control.set_unavailable(true);
    assert_eq!(coordinator.heartbeat("a", 1).await, Err(GroupError::Loading));
    assert_eq!(coordinator.fetch(&group()).await, Err(GroupError::Loading));
    coordinator.control.set_unavailable(false);
    assert_eq!(coordinator.heartbeat("a", 1).await, Err(GroupError::UnknownMember));
}

#[tokio::test(start_paused = true)]
async fn the_pending_writes_of_a_group_are_bounded() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.stable_member().await;
    coordinator.control.set_unavailable(true);
    let part = "x".repeat(1 << 20);
    let mut refused = 0;
    for generation in 2..42 {
        // Each join has new protocols, so that it causes a rebalance.
        let names = ["range", &generation.to_string()];
        let join = JoinGroup { protocols: protocols(&names), ..member(&id) };
        let joined = coordinator.groups.join_group(&group(), join).await.unwrap();
        assert_eq!(joined.generation, generation);
        let (groups, sync) = (coordinator.groups.clone(), sync(&id, generation, &[(&id, &part)]));
        let syncing = tokio::spawn(async move { groups.sync_group(&group(), sync).await });
        for _ in 0..5 {
            tokio::task::yield_now().await;
        }
        if syncing.is_finished() {
            assert_eq!(syncing.await.unwrap(), Err(GroupError::NotAvailable));
            refused += 1;
        }
        let held = coordinator.memory.groups.used();
        assert!(held <= 2 * limits::WRITES_WAITING_BYTES_MAX, "{held}");
    }
    assert!(refused > 20, "{refused}");
    coordinator.control.set_unavailable(false);
    let generation = coordinator.groups.join_group(&group(), member(&id)).await.unwrap().generation;
    let synced =
        coordinator.groups.sync_group(&group(), sync(&id, generation, &[(&id, "all")])).await;
    assert_eq!(synced.unwrap().assignment, "all");
    assert!(coordinator.memory.groups.used() < 16 << 10);
}

//! Old offsets of groups that live.

use super::deletion::subscription;
use super::{TestCoordinator, group, offset_commit, partition};

impl TestCoordinator {
    /// The partitions that still have an offset when all present ones are old.
    async fn left_when_old(&self) -> Vec<i32> {
        self.control.age_offsets();
        self.left().await
    }

    async fn left(&self) -> Vec<i32> {
        self.groups.expire_offsets_of(&[group()]).await.unwrap();
        self.fetch(&group()).await.unwrap().keys().map(|id| id.index.0).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn offsets_expire_when_no_member_consumes_their_topic() {
    for (consumed, left) in [("t", vec![0, 1]), ("orders", vec![])] {
        let coordinator = TestCoordinator::new();
        coordinator
            .groups
            .commit_offsets(&group(), offset_commit(&[(0, 7), (1, 8)]))
            .await
            .unwrap();
        coordinator.consumer("consumer", subscription(&[consumed])).await;
        assert_eq!(coordinator.left_when_old().await, left, "a consumer of {consumed}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_offset_that_a_client_without_membership_renews_outlives_the_others() {
    let coordinator = TestCoordinator::new();
    coordinator.groups.commit_offsets(&group(), offset_commit(&[(0, 7), (1, 8)])).await.unwrap();
    assert_eq!(coordinator.left().await, [0, 1], "they are young");
    coordinator.control.age_offsets();
    coordinator.groups.commit_offsets(&group(), offset_commit(&[(1, 9)])).await.unwrap();
    assert_eq!(coordinator.left().await, [partition(1).index.0]);
}

/// They expire together, a while after the last member has left.
#[tokio::test(start_paused = true)]
async fn offsets_stay_when_the_last_member_has_left() {
    let coordinator = TestCoordinator::new();
    coordinator.groups.commit_offsets(&group(), offset_commit(&[(0, 7)])).await.unwrap();
    let member = coordinator.consumer("consumer", subscription(&["t"])).await;
    coordinator.leave(&member).await.unwrap();
    assert_eq!(coordinator.left_when_old().await, [0]);
}

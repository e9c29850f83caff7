//! Consumer groups over a control plane, beside classic ones.

use ottla_format::command::GroupKind;
use tokio::time::Instant;

use super::{TestCoordinator, group, offset_commit};
use crate::classic::tests::harness::{CLIENT, member, new_member};
use crate::consumer::ConsumerGroupState;
use crate::consumer::tests::harness::{alive, joining, partitions};
use crate::{
    ConsumerGroupDescription, ConsumerLeave, GroupDeletion, GroupError, GroupPhase, OffsetCommit,
    limits,
};

impl TestCoordinator {
    async fn describe_consumers(&self) -> Result<ConsumerGroupDescription, GroupError> {
        let mut memory = self.groups.reserve(CLIENT, 0).unwrap();
        let deadline = Instant::now() + limits::LOAD_WAIT;
        self.groups.describe_consumers((&group(), GroupKind::Consumer), &mut memory, deadline).await
    }

    async fn consumer_leaves(&self, member_id: &str) -> Result<(), GroupError> {
        let member_id = member_id.into();
        let leave = ConsumerLeave { member_id, instance_id: None, returns: false };
        self.groups.consumer_leave(&group(), leave).await
    }

    async fn phase(&self) -> GroupPhase {
        let deadline = Instant::now() + limits::LOAD_WAIT;
        let (groups, _memory) = self.groups.list(CLIENT, deadline).await.unwrap();
        groups[0].phase
    }
}

#[tokio::test(start_paused = true)]
async fn a_consumer_group_goes_on_at_its_next_coordinator() {
    let first = TestCoordinator::new();
    let joined = first.groups.consumer_heartbeat(&group(), joining("a")).await.unwrap();
    assert_eq!((joined.epoch, joined.assigned), (1, Some(partitions(&[0, 1, 2, 3]))));
    let commit = OffsetCommit { member_id: "a".into(), generation: 1, ..offset_commit(&[(0, 7)]) };
    first.groups.commit_offsets(&group(), commit.clone()).await.unwrap();

    let next = first.on_second_broker();
    assert_eq!(next.phase().await, GroupPhase::Consumer(ConsumerGroupState::Stable));
    let told = next.groups.consumer_heartbeat(&group(), alive("a", 1)).await.unwrap();
    assert_eq!((told.epoch, told.assigned), (1, None));
    let stale = OffsetCommit { generation: 2, ..commit };
    let refused = next.groups.commit_offsets(&group(), stale).await;
    assert_eq!(refused, Err(GroupError::StaleMemberEpoch));
    let described = next.describe_consumers().await.unwrap();
    assert_eq!((described.epoch, described.members.len()), (1, 1));
    assert_eq!(next.describe(&group()).await, Err(GroupError::GroupNotFound));
    // The first one learns that it has lost the group.
    let refused = first.groups.consumer_heartbeat(&group(), joining("b")).await;
    assert_eq!(refused, Err(GroupError::NotCoordinator));
}

/// The members of these tests embed no subscription that the coordinator can read.
#[tokio::test(start_paused = true)]
async fn a_group_with_members_of_its_own_kind_keeps_its_protocol() {
    let coordinator = TestCoordinator::new();
    let classic = coordinator.stable_member().await;
    let refused = coordinator.groups.consumer_heartbeat(&group(), joining("a")).await;
    assert_eq!(refused, Err(GroupError::GroupNotFound));
    assert_eq!(coordinator.describe_consumers().await, Err(GroupError::GroupNotFound));

    coordinator.leave(&classic).await.unwrap();
    coordinator.groups.consumer_heartbeat(&group(), joining("a")).await.unwrap();
    let refused = coordinator.groups.join_group(&group(), new_member("b")).await.unwrap_err();
    assert_eq!(refused.error, GroupError::InconsistentProtocol);
    assert_eq!(coordinator.heartbeat(&classic, 1).await, Err(GroupError::UnknownMember));
    let deletion = coordinator.groups.delete(&group(), GroupDeletion::Group).await;
    assert_eq!(deletion, Err(GroupError::NotEmpty));

    coordinator.consumer_leaves("a").await.unwrap();
    assert_eq!(coordinator.phase().await, GroupPhase::Consumer(ConsumerGroupState::Empty));
    let id = coordinator.member_id("c").await;
    coordinator.groups.join_group(&group(), member(&id)).await.unwrap();
    assert!(matches!(coordinator.phase().await, GroupPhase::Classic(_)));
}

#[tokio::test(start_paused = true)]
async fn a_deleted_consumer_group_is_gone() {
    let coordinator = TestCoordinator::new();
    coordinator.groups.consumer_heartbeat(&group(), joining("a")).await.unwrap();
    coordinator.consumer_leaves("a").await.unwrap();
    coordinator.groups.delete(&group(), GroupDeletion::Group).await.unwrap();
    assert_eq!(coordinator.describe_consumers().await, Err(GroupError::GroupNotFound));
    let again = coordinator.groups.delete(&group(), GroupDeletion::Group).await;
    assert_eq!(again, Err(GroupError::GroupNotFound));
}

#[tokio::test(start_paused = true)]
async fn members_repeat_what_the_control_plane_could_not_store() {
    let coordinator = TestCoordinator::new();
    coordinator.groups.consumer_heartbeat(&group(), joining("a")).await.unwrap();
    coordinator.control.set_unavailable(true);
    let refused = coordinator.groups.consumer_heartbeat(&group(), joining("b")).await;
    assert_eq!(refused, Err(GroupError::NotAvailable));
    // Member a is told to give up partitions once that is stored. A new heartbeat of b has no news.
    let told = coordinator.groups.consumer_heartbeat(&group(), alive("a", 1)).await;
    assert_eq!(told, Err(GroupError::NotAvailable));
    coordinator.control.set_unavailable(false);
    let told = coordinator.groups.consumer_heartbeat(&group(), joining("b")).await.unwrap();
    assert_eq!((told.epoch, told.assigned), (2, Some(partitions(&[]))));
}

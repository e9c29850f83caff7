//! Lists and descriptions of groups.

use ottla_model::GroupId;
use ottla_test_kit::values::broker;
use tokio::time::Instant;

use super::{TestCoordinator, group, offset_commit};
use crate::classic::ClassicGroupState;
use crate::classic::tests::harness::{CLIENT, member};
use crate::{GroupDescription, GroupError, GroupPhase, ListedGroup, limits};

impl TestCoordinator {
    pub(super) async fn describe(&self, group: &GroupId) -> Result<GroupDescription, GroupError> {
        let mut memory = self.groups.reserve(CLIENT, 0).unwrap();
        self.groups.describe(group, &mut memory, Instant::now() + limits::LOAD_WAIT).await
    }

    async fn list(&self) -> Vec<(String, GroupPhase, String)> {
        let deadline = Instant::now() + limits::LOAD_WAIT;
        let (groups, _memory) = self.groups.list(CLIENT, deadline).await.unwrap();
        let fields = |group: ListedGroup| {
            (group.id.to_string(), group.phase, group.protocol_type.to_string())
        };
        groups.into_iter().map(fields).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_group_is_described_in_each_state() {
    let coordinator = TestCoordinator::new();
    assert_eq!(coordinator.describe(&group()).await, Err(GroupError::GroupNotFound));
    assert_eq!(coordinator.groups.loaded(), 0, "a look creates no group");

    coordinator.commit(1).await.unwrap();
    let empty = coordinator.describe(&group()).await.unwrap();
    assert_eq!((empty.state, empty.metadata.members.len()), (ClassicGroupState::Empty, 0));

    let id = coordinator.stable_member().await;
    let stable = coordinator.describe(&group()).await.unwrap();
    assert_eq!(stable.state, ClassicGroupState::Stable);
    let [only] = stable.metadata.members.as_slice() else { panic!("{stable:?}") };
    assert_eq!((&only.member_id, &*only.assignment), (&id, b"all".as_slice()));

    let other = coordinator.member_id("b").await;
    let _waiting = coordinator.spawn_join(member(&other));
    tokio::task::yield_now().await;
    let rebalancing = coordinator.describe(&group()).await.unwrap();
    assert_eq!(rebalancing.state, ClassicGroupState::PreparingRebalance);
    assert_eq!(rebalancing.metadata.members.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn the_groups_of_this_broker_are_listed() {
    let coordinator = TestCoordinator::new();
    let named = |name: &str| GroupId::from(name);
    coordinator.groups.commit_offsets(&named("offsets"), offset_commit(&[(0, 1)])).await.unwrap();
    coordinator.stable_member_in(&named("stable")).await;
    // Nothing of this group is stored yet.
    let id = coordinator.member_id_in(&named("joining"), "a").await;
    coordinator.groups.join_group(&named("joining"), member(&id)).await.unwrap();
    tokio::task::yield_now().await;
    let listed =
        |name: &str, state, of: &str| (name.to_owned(), GroupPhase::Classic(state), of.to_owned());
    let stable = listed("stable", ClassicGroupState::Stable, "consumer");
    let expected = [
        listed("joining", ClassicGroupState::CompletingRebalance, "consumer"),
        listed("offsets", ClassicGroupState::Empty, ""),
        stable.clone(),
    ];
    assert_eq!(coordinator.list().await, expected);

    // A broker that has loaded none of them.
    let next = TestCoordinator::on(coordinator.control.clone(), 2);
    assert_eq!(next.list().await, expected[1..]);
    assert_eq!(next.groups.loaded(), 0);
    *next.brokers.lock().unwrap() = vec![broker(2, "")];
    assert!(next.list().await.is_empty(), "another broker coordinates them");
}

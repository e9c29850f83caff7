//! Members join, move their tasks, and leave.

use super::*;
use crate::configs::{STREAMS_SESSION_TIMEOUT, STREAMS_STANDBY_REPLICAS};
use crate::streams::StreamsGroupState;

#[test]
fn a_task_moves_after_its_owner_has_revoked_it() {
    let mut group = TestMachine::for_streams();
    assert_eq!(group.told(joining("a")), (2, Some(active(&ALL))));
    assert_eq!(group.told(joining("b")), (3, Some(active(&[]))));
    assert_eq!(group.told(alive("a", 2)), (2, Some(active(&[0, 1]))));
    assert_eq!(group.told(alive("a", 2)), (2, None));
    assert_eq!(group.told(alive("b", 3)), (3, None));
    assert_eq!(group.describe_streams().state, StreamsGroupState::Reconciling);
    assert_eq!(group.told(owning("a", 2, active(&[0, 1]))), (3, None));
    assert_eq!(group.told(alive("b", 3)), (3, Some(active(&[2, 3]))));
    assert_eq!(group.describe_streams().state, StreamsGroupState::Stable);
    group.leave_streams(leaving("a"));
    assert_eq!(group.told(alive("b", 3)), (4, Some(active(&ALL))));
}

#[test]
fn only_a_member_that_missed_a_response_may_name_its_former_epoch() {
    let mut group = TestMachine::with_two_members();
    group.leave_streams(leaving("a"));
    group.beat(alive("b", 3)).unwrap();
    assert_eq!(group.told(owning("b", 3, active(&[2, 3]))), (4, Some(active(&ALL))));
    for fenced in [alive("b", 3), alive("b", 5), owning("b", 2, active(&[]))] {
        assert_eq!(group.beat(fenced), Err(GroupError::FencedMemberEpoch));
    }
    assert_eq!(group.beat(alive("a", 3)), Err(GroupError::UnknownMember));
    assert_eq!(group.beat(owning("b", 4, active(&[4]))), Err(GroupError::UnknownTask));
}

#[test]
fn a_silent_member_is_removed_after_the_session_timeout_of_its_group() {
    let mut group = TestMachine::for_streams();
    group.set_config(STREAMS_SESSION_TIMEOUT, "50000");
    group.beat(joining("a")).unwrap();
    group.advance(Duration::from_secs(49), true);
    assert!(group.machine.has_member("a"));
    group.advance(Duration::from_secs(1), true);
    assert_eq!(group.describe_streams().state, StreamsGroupState::Empty);
}

#[test]
fn a_member_that_does_not_revoke_is_removed_after_its_rebalance_timeout() {
    let mut group = TestMachine::for_streams();
    group.beat(joining("a")).unwrap();
    group.beat(joining("b")).unwrap();
    for _ in 0..2 {
        group.beat(owning("a", 2, active(&ALL))).unwrap();
        group.beat(alive("b", 3)).unwrap();
        group.advance(REBALANCE / 2, true);
    }
    assert_eq!(group.beat(alive("a", 2)), Err(GroupError::UnknownMember));
    assert_eq!(group.told(alive("b", 3)), (4, Some(active(&ALL))));
}

#[test]
fn a_static_member_returns_to_its_tasks_without_a_rebalance() {
    let mut group = TestMachine::for_streams();
    let instance_id = Some("pod-0".into());
    let returning = |member_id: &str| StreamsHeartbeat {
        member: joining(member_id).member,
        instance_id: instance_id.clone(),
        ..joining("a")
    };
    group.beat(returning("a")).unwrap();
    group.beat(joining("b")).unwrap();
    assert_eq!(group.beat(returning("c")), Err(GroupError::UnreleasedInstance));
    group.beat(alive("a", 2)).unwrap();
    let member =
        ConsumerLeave { member_id: "a".into(), instance_id: instance_id.clone(), returns: true };
    group.leave_streams(StreamsLeave { member, requests_shutdown: false });
    assert_eq!(group.told(alive("b", 3)), (3, Some(active(&[2, 3]))));
    assert_eq!(group.commit_task("a", 2, 0), Err(GroupError::StaleMemberEpoch));
    group.reload();
    assert_eq!(group.told(returning("c")), (3, Some(active(&[0, 1]))));
    let former = StreamsHeartbeat { instance_id: instance_id.clone(), ..alive("a", 2) };
    assert_eq!(group.beat(former), Err(GroupError::FencedInstance));
}

#[test]
fn a_standby_task_becomes_active_in_one_step() {
    let mut group = TestMachine::with_two_members();
    group.set_config(STREAMS_STANDBY_REPLICAS, "1");
    let with_standbys = TaskRoles { standby: tasks(&[0, 1]), ..active(&[2, 3]) };
    assert_eq!(group.told(alive("b", 3)), (4, Some(with_standbys)));
    group.leave_streams(leaving("a"));
    assert_eq!(group.told(alive("b", 4)), (5, Some(active(&ALL))));
}

#[test]
fn a_task_stays_with_its_owner_until_its_warm_up_has_caught_up() {
    let mut group = TestMachine::for_streams();
    group.beat(joining("a")).unwrap();
    let warming = TaskRoles { warmup: tasks(&[2, 3]), ..TaskRoles::default() };
    assert_eq!(group.told(StreamsHeartbeat { version: 1, ..joining("b") }), (3, Some(warming)));
    let report = |offset: i64| StreamsHeartbeat {
        task_offsets: Some(tasks(&[2, 3]).into_iter().map(|task| (task, offset)).collect()),
        task_end_offsets: Some(tasks(&[2, 3]).into_iter().map(|task| (task, 50_000)).collect()),
        ..alive("b", 3)
    };
    assert_eq!(group.told(report(39_999)), (3, None));
    group.reload();
    assert_eq!(group.told(alive("a", 2)), (3, None));
    // It keeps its warm-up tasks until the owner has revoked the active ones.
    assert_eq!(group.told(report(40_000)), (4, None));
    assert_eq!(group.told(alive("a", 3)), (3, Some(active(&[0, 1]))));
    group.beat(owning("a", 3, active(&[0, 1]))).unwrap();
    assert_eq!(group.told(alive("b", 4)), (4, Some(active(&[2, 3]))));
}

#[test]
fn a_warm_up_without_a_known_end_lasts_two_intervals() {
    let mut group = TestMachine::for_streams();
    group.beat(joining("a")).unwrap();
    group.beat(StreamsHeartbeat { version: 1, ..joining("b") }).unwrap();
    group.beat(alive("a", 2)).unwrap();
    for _ in 0..4 {
        assert_eq!(group.told(alive("b", 3)), (3, None));
        assert_eq!(group.told(alive("a", 3)), (3, None));
        group.advance(Duration::from_secs(30), true);
    }
    group.beat(alive("b", 3)).unwrap();
    assert_eq!(group.told(alive("a", 3)), (3, Some(active(&[0, 1]))));
}

#[test]
fn small_tasks_move_without_a_warm_up_once_the_broker_knows_their_changelogs() {
    let mut group = TestMachine::for_streams();
    group.set_config("streams.num.warmup.replicas", "1");
    group.beat(joining("a")).unwrap();
    group.beat(StreamsHeartbeat { version: 1, ..joining("b") }).unwrap();
    assert_eq!(group.told(alive("a", 2)), (3, None));
    group.topics.set_ends(2, &[0, 0, 0, 10_000]);
    group.advance(Duration::from_secs(5), true);
    assert_eq!(group.told(alive("a", 3)), (3, Some(active(&[0, 1]))));
}

#[test]
fn a_warm_up_without_a_known_end_is_measured_by_the_brokers_ends() {
    let mut group = TestMachine::for_streams();
    group.topics.set_ends(2, &[50_000; 4]);
    group.beat(joining("a")).unwrap();
    group.beat(StreamsHeartbeat { version: 1, ..joining("b") }).unwrap();
    let report = |offset: i64| StreamsHeartbeat {
        task_offsets: Some(tasks(&[2, 3]).into_iter().map(|task| (task, offset)).collect()),
        ..alive("b", 3)
    };
    group.advance(Duration::from_secs(5), true);
    assert_eq!(group.told(report(39_999)), (3, None));
    assert_eq!(group.told(alive("a", 2)), (3, None));
    assert_eq!(group.told(report(40_000)), (4, None));
    assert_eq!(group.told(alive("a", 3)), (3, Some(active(&[0, 1]))));
}

#[test]
fn a_group_has_a_bounded_number_of_members_and_releases_their_memory() {
    let mut group = TestMachine::new(GroupOptions { members_max: 1, ..GroupOptions::default() });
    group.beat(joining("a")).unwrap();
    assert_eq!(group.beat(joining("b")), Err(GroupError::GroupFull));
    let with_member = group.parts.budget.used();
    group.leave_streams(leaving("a"));
    assert!((1..with_member).contains(&group.parts.budget.used()));
    group.stored = None;
    group.reload();
    assert_eq!(group.parts.budget.used(), 0);
}

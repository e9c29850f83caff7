use std::sync::Arc;
use std::time::Duration;

use super::harness::{Output, SESSION, TestGroup, protocols, static_member};
use crate::classic::ClassicGroupState;
use crate::{GroupError, GroupRequest, JoinGroup, SyncGroup};

/// A stable group of static members `x` (the leader) and `y`, generation 1.
fn stable() -> TestGroup {
    let mut group = TestGroup::new();
    group.join(static_member("x", 1));
    group.join(static_member("y", 1));
    group.advance(Duration::from_secs(6));
    for id in ["x-1", "y-1"] {
        group.sync(id, 1, &[("x-1", "part x"), ("y-1", "part y")]);
    }
    group.finish_store(Ok(()));
    assert_eq!(group.state(), ClassicGroupState::Stable);
    group.output = Output::default();
    group
}

#[test]
fn a_static_member_returns_without_a_rebalance() {
    let mut group = stable();
    let back = group.join(static_member("y", 2));
    assert!(group.output.joins.is_empty(), "stored before told");
    let stored = group.finish_store(Ok(()));
    assert_eq!(&*stored.members[1].member_id, "y-2");
    assert_eq!(stored.members[1].assignment, "part y");
    let joined = group.joined(back);
    assert_eq!((&*joined.member_id, joined.generation), ("y-2", 1));
    assert_eq!(joined.leader.as_deref(), Some("x-1"));
    assert!(!joined.skip_assignment);
    assert_eq!(group.state(), ClassicGroupState::Stable);
    let sync = group.sync("y-2", 1, &[]);
    assert_eq!(group.synced(sync).unwrap().assignment, "part y");
}

#[test]
fn the_previous_id_of_a_static_member_is_fenced() {
    let mut group = stable();
    group.join(static_member("y", 2));
    group.finish_store(Ok(()));
    let fenced = Err(GroupError::FencedInstance);
    assert_eq!(group.heartbeat_as("y-1", Some("y"), 1), fenced);
    assert_eq!(group.heartbeat("y-1", 1), Err(GroupError::UnknownMember));
    let request = group.request(GroupRequest::SyncGroup(SyncGroup {
        instance_id: Some("y".into()),
        ..super::harness::sync("y-1", 1, &[])
    }));
    assert_eq!(group.synced(request), Err(GroupError::FencedInstance));
    let request = group.join(JoinGroup { member_id: "y-1".into(), ..static_member("y", 3) });
    assert_eq!(group.join_error(request).error, GroupError::FencedInstance);
    let request = group.leave("y-1", Some("y"));
    assert_eq!(group.output.leaves.remove(&request), Some(Ok(vec![fenced])));
}

#[test]
fn a_returning_leader_skips_the_assignment() {
    let mut group = stable();
    let back = group.join(static_member("x", 2));
    group.finish_store(Ok(()));
    let joined = group.joined(back);
    assert_eq!((joined.skip_assignment, joined.members.len()), (true, 2));
    assert_eq!(joined.leader.as_deref(), Some("x-2"));

    let mut group = stable();
    let back =
        group.join(JoinGroup { supports_skipping_assignment: false, ..static_member("x", 2) });
    group.finish_store(Ok(()));
    let joined = group.joined(back);
    assert_eq!((joined.skip_assignment, joined.members.len()), (false, 0));
    assert_eq!(joined.leader.as_deref(), Some("x-1"), "it takes itself for a follower");
}

#[test]
fn a_return_that_changes_the_protocol_starts_a_rebalance() {
    let mut group = TestGroup::new();
    for name in ["x", "y"] {
        group.join(JoinGroup { protocols: protocols(&["range", "a"]), ..static_member(name, 1) });
    }
    group.advance(Duration::from_secs(6));
    for id in ["x-1", "y-1"] {
        group.sync(id, 1, &[]);
    }
    group.finish_store(Ok(()));
    group.join(JoinGroup { protocols: protocols(&["a"]), ..static_member("y", 2) });
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
}

#[test]
fn a_return_during_the_assignment_starts_a_rebalance() {
    let mut group = TestGroup::new();
    group.join(static_member("x", 1));
    group.join(static_member("y", 1));
    group.advance(Duration::from_secs(6));
    let waiting = group.sync("y-1", 1, &[]);
    group.join(static_member("y", 2));
    assert_eq!(group.synced(waiting), Err(GroupError::FencedInstance));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
}

#[test]
fn the_later_of_two_joins_with_one_instance_id_stays() {
    let mut group = TestGroup::new();
    let first = group.join(static_member("x", 1));
    let second = group.join(static_member("x", 2));
    let refused = group.join_error(first);
    assert_eq!((refused.error, &*refused.member_id), (GroupError::FencedInstance, "x-1"));
    group.advance(Duration::from_secs(6));
    let joined = group.joined(second);
    assert_eq!((&*joined.member_id, joined.members.len()), ("x-2", 1));
}

#[test]
fn a_return_that_could_not_be_stored_can_be_repeated() {
    let mut group = stable();
    let back = group.join(static_member("y", 2));
    group.finish_store(Err(GroupError::NotAvailable));
    let refused = group.join_error(back);
    assert_eq!((refused.error, &*refused.member_id), (GroupError::NotAvailable, ""));
    let again = group.join(static_member("y", 3));
    group.finish_store(Ok(()));
    assert_eq!(&*group.joined(again).member_id, "y-3");
    assert_eq!(group.state(), ClassicGroupState::Stable);
}

#[test]
fn a_static_member_stays_in_a_rebalance_that_it_misses() {
    let mut group = stable();
    let x = group.join(JoinGroup { member_id: "x-1".into(), ..static_member("x", 9) });
    group.advance(SESSION - Duration::from_millis(1));
    group.heartbeat_as("y-1", Some("y"), 1).unwrap_err();
    group.advance(SESSION - Duration::from_millis(1));
    assert!(group.output.joins.is_empty());
    for _ in 0..6 {
        group.heartbeat_as("y-1", Some("y"), 1).unwrap_err();
        group.advance(SESSION - Duration::from_millis(1));
    }
    let members = group.joined(x).members;
    let ids: Vec<Arc<str>> = members.into_iter().map(|member| member.member_id).collect();
    assert_eq!(ids, ["x-1".into(), "y-1".into()]);
}

#[test]
fn an_operator_removes_a_static_member_by_its_instance_id() {
    let mut group = stable();
    let request = group.leave("", Some("y"));
    assert_eq!(group.output.leaves.remove(&request), Some(Ok(vec![Ok(())])));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
}

#[test]
fn a_static_member_stays_at_the_next_coordinator() {
    let mut group = stable();
    group.join(static_member("y", 2));
    let stored = group.finish_store(Ok(()));
    let mut next = group.reloaded(stored);
    assert_eq!(next.heartbeat_as("y-2", Some("y"), 1), Ok(()));
    assert_eq!(next.heartbeat_as("y-1", Some("y"), 1), Err(GroupError::FencedInstance));
}

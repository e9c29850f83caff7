use std::time::Duration;

use super::harness::{REBALANCE, SESSION, TestGroup, member, sync};
use crate::classic::ClassicGroupState;
use crate::{GroupError, GroupRequest, SyncGroup};

/// Two members that know generation 1; the first leads.
fn completing() -> (TestGroup, Vec<std::sync::Arc<str>>) {
    let mut group = TestGroup::new();
    let (a, _) = group.join_in_two_steps("a");
    let (b, _) = group.join_in_two_steps("b");
    group.advance(Duration::from_secs(6));
    group.output.joins.clear();
    assert_eq!(group.state(), ClassicGroupState::CompletingRebalance);
    (group, vec![a, b])
}

#[test]
fn members_receive_the_assignment_once_it_is_stored() {
    let (mut group, ids) = completing();
    let follower = group.sync(&ids[1], 1, &[]);
    let leader = group.sync(&ids[0], 1, &[(&ids[0], "part a"), (&ids[1], "part b")]);
    assert!(group.output.syncs.is_empty());
    let stored = group.finish_store(Ok(()));
    assert_eq!((stored.generation, stored.members.len()), (1, 2));
    assert_eq!(stored.leader.as_deref(), Some(&*ids[0]));
    assert_eq!(stored.members[1].assignment, "part b");
    assert_eq!(group.synced(leader).unwrap().assignment, "part a");
    assert_eq!(group.synced(follower).unwrap().assignment, "part b");
    assert_eq!(group.state(), ClassicGroupState::Stable);
    let late = group.sync(&ids[1], 1, &[]);
    let synced = group.synced(late).unwrap();
    assert_eq!(synced.assignment, "part b");
    assert_eq!(synced.protocol.as_deref(), Some("range"));
}

#[test]
fn a_member_without_an_assignment_receives_an_empty_one() {
    let (mut group, ids) = completing();
    let follower = group.sync(&ids[1], 1, &[]);
    group.sync(&ids[0], 1, &[(&ids[0], "all")]);
    group.finish_store(Ok(()));
    assert!(group.synced(follower).unwrap().assignment.is_empty());
}

#[test]
fn invalid_syncs_are_refused() {
    type Change = fn(SyncGroup) -> SyncGroup;
    let cases: Vec<(&str, Change, GroupError)> = vec![
        ("unknown", |s| SyncGroup { member_id: "x".into(), ..s }, GroupError::UnknownMember),
        ("generation", |s| SyncGroup { generation: 7, ..s }, GroupError::IllegalGeneration),
        (
            "type",
            |s| SyncGroup { protocol_type: Some("connect".into()), ..s },
            GroupError::InconsistentProtocol,
        ),
        (
            "protocol",
            |s| SyncGroup { protocol: Some("sticky".into()), ..s },
            GroupError::InconsistentProtocol,
        ),
        (
            "instance",
            |s| SyncGroup { instance_id: Some("i".into()), ..s },
            GroupError::UnknownMember,
        ),
    ];
    for (name, change, error) in cases {
        let (mut group, ids) = completing();
        let request = group.request(GroupRequest::SyncGroup(change(sync(&ids[0], 1, &[]))));
        assert_eq!(group.synced(request), Err(error), "{name}");
    }
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    group.join(member(&ids[0]));
    let request = group.sync(&ids[1], 1, &[]);
    assert_eq!(group.synced(request), Err(GroupError::RebalanceInProgress));
    let mut empty = TestGroup::new();
    let request = empty.sync("a", 1, &[]);
    assert_eq!(empty.synced(request), Err(GroupError::UnknownMember));
}

#[test]
fn an_assignment_that_could_not_be_stored_reaches_no_member() {
    let (mut group, ids) = completing();
    let follower = group.sync(&ids[1], 1, &[]);
    let leader = group.sync(&ids[0], 1, &[(&ids[0], "all")]);
    group.finish_store(Err(GroupError::NotAvailable));
    assert_eq!(group.synced(leader), Err(GroupError::NotAvailable));
    assert_eq!(group.synced(follower), Err(GroupError::NotAvailable));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    group.join(member(&ids[0]));
    let b = group.join(member(&ids[1]));
    assert_eq!(group.joined(b).generation, 2);
}

#[test]
fn an_assignment_superseded_by_a_rebalance_reaches_no_member() {
    let (mut group, ids) = completing();
    let leader = group.sync(&ids[0], 1, &[(&ids[0], "all")]);
    group.join_in_two_steps("c");
    assert_eq!(group.synced(leader), Err(GroupError::RebalanceInProgress));
    group.finish_store(Ok(()));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    assert!(group.output.syncs.is_empty());
}

#[test]
fn a_second_assignment_by_the_leader_is_ignored() {
    let (mut group, ids) = completing();
    let first = group.sync(&ids[0], 1, &[(&ids[0], "first")]);
    let second = group.sync(&ids[0], 1, &[(&ids[0], "second")]);
    assert_eq!(group.synced(first), Err(GroupError::RebalanceInProgress));
    assert_eq!(group.output.stores.len(), 1);
    group.finish_store(Ok(()));
    assert_eq!(group.synced(second).unwrap().assignment, "first");
}

#[test]
fn a_member_without_a_sync_in_time_is_removed() {
    let (mut group, ids) = completing();
    let leader = group.sync(&ids[0], 1, &[(&ids[0], "all")]);
    group.finish_store(Ok(()));
    group.synced(leader).unwrap();
    let mut waited = Duration::ZERO;
    while waited < REBALANCE {
        group.advance(Duration::from_secs(5));
        waited += Duration::from_secs(5);
        let _ = group.heartbeat(&ids[0], 1);
        let _ = group.heartbeat(&ids[1], 1);
    }
    assert_eq!(group.heartbeat(&ids[1], 1), Err(GroupError::UnknownMember));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
}

#[test]
fn members_that_wait_for_the_leader_do_not_expire() {
    let (mut group, ids) = completing();
    let follower = group.sync(&ids[1], 1, &[]);
    for _ in 0..5 {
        group.advance(Duration::from_secs(8));
        group.heartbeat(&ids[0], 1).unwrap();
    }
    group.sync(&ids[0], 1, &[(&ids[1], "part b")]);
    group.finish_store(Ok(()));
    assert_eq!(group.synced(follower).unwrap().assignment, "part b");
    group.heartbeat(&ids[1], 1).unwrap();
}

#[test]
fn a_sync_renews_the_session() {
    let (mut group, ids) = TestGroup::stable(&["a"]);
    group.advance(SESSION - Duration::from_millis(1));
    let again = group.sync(&ids[0], 1, &[]);
    group.synced(again).unwrap();
    group.advance(SESSION - Duration::from_millis(1));
    assert_eq!(group.state(), ClassicGroupState::Stable);
}

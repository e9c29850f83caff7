use std::time::Duration;

use super::harness::{REBALANCE, SESSION, TestGroup, member, new_member};
use crate::action::StoreReason;
use crate::classic::ClassicGroupState;
use crate::limits::{NEW_MEMBER_JOIN_TIMEOUT, REBALANCE_TIMEOUT_MAX};
use crate::{GroupError, GroupOptions, JoinGroup};

#[test]
fn heartbeats_are_answered_by_state() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    assert_eq!(group.heartbeat(&ids[0], 1), Ok(()));
    assert_eq!(group.heartbeat(&ids[0], 0), Err(GroupError::IllegalGeneration));
    assert_eq!(group.heartbeat("nobody", 1), Err(GroupError::UnknownMember));
    assert_eq!(
        group.heartbeat_as(&ids[0], Some("i"), 1),
        Err(GroupError::UnknownMember),
        "an instance id nobody has"
    );
    group.join(member(&ids[0]));
    assert_eq!(group.heartbeat(&ids[1], 1), Err(GroupError::RebalanceInProgress));
    group.join(member(&ids[1]));
    assert_eq!(group.state(), ClassicGroupState::CompletingRebalance);
    assert_eq!(group.heartbeat(&ids[1], 2), Ok(()));
    assert_eq!(TestGroup::new().heartbeat("a", 1), Err(GroupError::UnknownMember));
}

#[test]
fn an_expired_member_is_removed_and_the_others_rebalance() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    group.advance(SESSION / 2);
    group.heartbeat(&ids[1], 1).unwrap();
    group.advance(SESSION / 2);
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    let b = group.join(member(&ids[1]));
    let joined = group.joined(b);
    assert_eq!((joined.generation, joined.leader.as_deref()), (2, Some(&*ids[1])));
}

#[test]
fn a_group_without_live_members_is_stored_as_empty() {
    let (mut group, _) = TestGroup::stable(&["a", "b"]);
    group.advance(SESSION);
    assert_eq!((group.state(), group.machine.generation()), (ClassicGroupState::Empty, 2));
    let (purpose, metadata) = group.output.stores.remove(0);
    assert_eq!(purpose, StoreReason::EmptyGroup { leave: None });
    assert_eq!((metadata.generation, metadata.members.len()), (2, 0));
    assert_eq!(&*metadata.protocol_type, "consumer");
    assert!(group.machine.can_unload());
    assert_eq!(group.machine.wake_at(), None);
}

#[test]
fn the_last_leave_is_answered_when_the_empty_group_is_stored() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    let first = group.leave(&ids[0], None);
    assert_eq!(group.output.leaves.remove(&first), Some(Ok(vec![Ok(())])));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    let last = group.leave(&ids[1], None);
    assert!(group.output.leaves.is_empty());
    assert!(group.finish_store(Ok(())).members.is_empty());
    assert_eq!(group.output.leaves.remove(&last), Some(Ok(vec![Ok(())])));
}

#[test]
fn leaves_of_unknown_members_are_refused() {
    let mut unknown = TestGroup::new();
    let request = unknown.leave("a", None);
    let expected = Some(Ok(vec![Err(GroupError::UnknownMember)]));
    assert_eq!(unknown.output.leaves.remove(&request), expected, "no such group");
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    for (member_id, instance_id) in [("nobody", None), ("", None), ("", Some("i"))] {
        let request = group.leave(member_id, instance_id);
        assert_eq!(group.output.leaves.remove(&request), expected);
    }
    assert_eq!(group.state(), ClassicGroupState::Stable);
    let a = group.join(member(&ids[0]));
    group.leave(&ids[0], None);
    assert_eq!(group.join_error(a).error, GroupError::UnknownMember);
}

#[test]
fn the_leave_of_the_last_absent_member_completes_the_rebalance() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    let a = group.join(member(&ids[0]));
    group.leave(&ids[1], None);
    assert_eq!(group.joined(a).generation, 2);
}

#[test]
fn the_leave_of_a_pending_member_starts_no_rebalance() {
    let (mut group, ids) = TestGroup::stable(&["a"]);
    let first = group.join(new_member("b"));
    let unused = group.join_error(first).member_id;
    let left = group.leave(&unused, None);
    assert_eq!(group.output.leaves.remove(&left), Some(Ok(vec![Ok(())])));
    assert_eq!(group.state(), ClassicGroupState::Stable);

    let first = group.join(new_member("b"));
    let unused = group.join_error(first).member_id;
    let a = group.join(member(&ids[0]));
    group.leave(&unused, None);
    assert_eq!(group.joined(a).generation, 2, "nobody else was waited for");
}

#[test]
fn a_new_member_without_a_client_expires() {
    let (mut group, ids) = TestGroup::stable(&["a"]);
    let (_, ghost) = group.join_in_two_steps("ghost");
    group.advance(REBALANCE);
    // The member that did not join again is removed, and the new one leads generation 2.
    assert_eq!(group.joined(ghost).generation, 2);
    assert_eq!(group.heartbeat(&ids[0], 1), Err(GroupError::UnknownMember));
    group.advance(SESSION);
    assert_eq!(group.state(), ClassicGroupState::Empty);
}

#[test]
fn a_stall_of_this_process_expires_no_member() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    group.now += SESSION * 6;
    let actions = group.machine.expire_timers(group.now);
    assert!(actions.is_empty());
    assert_eq!(group.state(), ClassicGroupState::Stable);
    group.advance(SESSION - Duration::from_millis(1));
    group.heartbeat(&ids[0], 1).unwrap();
    group.advance(Duration::from_millis(1));
    assert_eq!(group.heartbeat(&ids[1], 1), Err(GroupError::UnknownMember));
}

#[test]
fn the_next_coordinator_continues_a_stable_group() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    group.join(member(&ids[0]));
    group.join(member(&ids[1]));
    group.sync(&ids[0], 2, &[(&ids[0], "part a"), (&ids[1], "part b")]);
    let metadata = group.finish_store(Ok(()));
    let mut next = group.reloaded(metadata);
    next.advance(SESSION - Duration::from_millis(1));
    assert_eq!(next.heartbeat(&ids[0], 2), Ok(()));
    assert_eq!(next.commit(&ids[1], 2), Ok(()));
    let again = next.sync(&ids[1], 2, &[]);
    assert_eq!(next.synced(again).unwrap().assignment, "part b");
    let follower = next.join(member(&ids[1]));
    assert_eq!(next.joined(follower).leader.as_deref(), Some(&*ids[0]));
    assert_eq!(next.state(), ClassicGroupState::Stable);
    next.advance(SESSION);
    assert_eq!(next.state(), ClassicGroupState::Empty);
}

#[test]
fn the_next_coordinator_refuses_a_generation_that_was_not_stored() {
    let (mut group, ids) = TestGroup::stable(&["a"]);
    group.join(member(&ids[0]));
    group.sync(&ids[0], 2, &[]);
    let stored = group.finish_store(Ok(()));
    let rejoin = group.join(member(&ids[0]));
    assert_eq!(group.joined(rejoin).generation, 3);
    let mut next = group.reloaded(stored);
    assert_eq!(next.heartbeat(&ids[0], 3), Err(GroupError::IllegalGeneration));
    let sync = next.sync(&ids[0], 3, &[]);
    assert_eq!(next.synced(sync), Err(GroupError::IllegalGeneration));
}

#[test]
fn an_expired_member_does_not_end_the_initial_rebalance() {
    let mut group = TestGroup::with(GroupOptions {
        initial_rebalance_delay: NEW_MEMBER_JOIN_TIMEOUT * 2,
        ..GroupOptions::default()
    });
    let silent = group.join(JoinGroup { requires_known_member_id: false, ..new_member("a") });
    group.advance(NEW_MEMBER_JOIN_TIMEOUT / 2);
    let other = group.join(JoinGroup { requires_known_member_id: false, ..new_member("b") });
    group.advance(NEW_MEMBER_JOIN_TIMEOUT / 2);
    assert_eq!(group.join_error(silent).error, GroupError::UnknownMember);
    assert!(group.output.joins.is_empty(), "others may be on their way");
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    group.advance(NEW_MEMBER_JOIN_TIMEOUT);
    assert_eq!(group.join_error(other).error, GroupError::UnknownMember, "silent as well");
    group.advance(NEW_MEMBER_JOIN_TIMEOUT);
    assert_eq!(group.state(), ClassicGroupState::Empty);
}

#[test]
fn a_member_can_join_after_the_last_one_left_the_initial_rebalance() {
    let mut group = TestGroup::new();
    let (id, _) = group.join_in_two_steps("a");
    group.leave(&id, None);
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    let (_, next) = group.join_in_two_steps("b");
    group.advance(SESSION);
    assert_eq!(group.joined(next).members.len(), 1);
}

#[test]
fn the_rebalance_timeout_of_a_member_is_bounded() {
    let weeks = JoinGroup { rebalance_timeout_ms: i32::MAX, ..new_member("a") };
    let mut group = TestGroup::new();
    let request = group.join(JoinGroup { requires_known_member_id: false, ..weeks });
    group.advance(SESSION);
    let id = group.joined(request).member_id;
    group.sync(&id, 1, &[(&id, "all")]);
    group.finish_store(Ok(()));
    let (_, other) = group.join_in_two_steps("b");
    let begun = group.now;
    while !group.output.joins.contains_key(&other) {
        let _ = group.heartbeat(&id, 1);
        group.advance(SESSION / 2);
        if group.now - begun > NEW_MEMBER_JOIN_TIMEOUT / 2 {
            // Its client would join again before the member expires.
            break;
        }
    }
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    assert_eq!(group.machine.members.rebalance_timeout(), REBALANCE_TIMEOUT_MAX);
}

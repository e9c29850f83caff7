use std::time::Duration;

use super::harness::{REBALANCE, SESSION, TestGroup, member, new_member, protocols};
use crate::classic::ClassicGroupState;
use crate::{GroupError, GroupOptions, JoinGroup, limits};

const DELAY: Duration = Duration::from_secs(3);
const MOMENT: Duration = Duration::from_millis(1);

#[test]
fn a_new_member_receives_its_id_and_joins_with_it() {
    let mut group = TestGroup::new();
    let first = group.join(new_member("a"));
    let refused = group.join_error(first);
    assert_eq!((refused.error, &*refused.member_id), (GroupError::MemberIdRequired, "a-1"));
    assert_eq!(group.state(), ClassicGroupState::Empty);
    let second = group.join(member("a-1"));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    group.advance(DELAY);
    let joined = group.joined(second);
    assert_eq!((joined.generation, &*joined.member_id), (1, "a-1"));
    assert_eq!(joined.leader.as_deref(), Some("a-1"));
    assert_eq!(joined.protocol.as_deref(), Some("range"));
    assert_eq!(joined.members.len(), 1);
    assert_eq!(group.state(), ClassicGroupState::CompletingRebalance);
}

#[test]
fn an_old_client_without_an_id_joins_at_once() {
    let mut group = TestGroup::new();
    let request = group.join(JoinGroup { requires_known_member_id: false, ..new_member("a") });
    group.advance(DELAY);
    assert_eq!(&*group.joined(request).member_id, "a-1");
}

#[test]
fn invalid_joins_are_refused() {
    let ms = |duration: Duration| duration.as_millis() as i32;
    let cases: Vec<(&str, JoinGroup, GroupError)> = vec![
        (
            "session too short",
            JoinGroup { session_timeout_ms: 5_999, ..new_member("a") },
            GroupError::InvalidSessionTimeout,
        ),
        (
            "session negative",
            JoinGroup { session_timeout_ms: -1, ..new_member("a") },
            GroupError::InvalidSessionTimeout,
        ),
        (
            "session too long",
            JoinGroup {
                session_timeout_ms: ms(Duration::from_secs(30 * 60) + MOMENT),
                ..new_member("a")
            },
            GroupError::InvalidSessionTimeout,
        ),
        ("id in a new group", member("nobody"), GroupError::UnknownMember),
        (
            "no protocols",
            JoinGroup { protocols: vec![], ..new_member("a") },
            GroupError::InconsistentProtocol,
        ),
        (
            "no protocol type",
            JoinGroup { protocol_type: "".into(), ..new_member("a") },
            GroupError::InconsistentProtocol,
        ),
    ];
    for (name, join, error) in cases {
        let mut group = TestGroup::new();
        let request = group.join(join);
        assert_eq!(group.join_error(request).error, error, "{name}");
        assert_eq!(group.state(), ClassicGroupState::Empty, "{name}");
    }
}

#[test]
fn invalid_joins_to_a_stable_group_are_refused() {
    let cases: Vec<(&str, JoinGroup, GroupError)> = vec![
        ("unknown id", member("nobody"), GroupError::UnknownMember),
        (
            "another protocol type",
            JoinGroup { protocol_type: "connect".into(), ..new_member("b") },
            GroupError::InconsistentProtocol,
        ),
        (
            "no protocol in common",
            JoinGroup { protocols: protocols(&["sticky"]), ..new_member("b") },
            GroupError::InconsistentProtocol,
        ),
        (
            "unknown instance id",
            JoinGroup { instance_id: Some("i".into()), ..member("a-1") },
            GroupError::UnknownMember,
        ),
    ];
    for (name, join, error) in cases {
        let (mut group, _) = TestGroup::stable(&["a"]);
        let request = group.join(join);
        assert_eq!(group.join_error(request).error, error, "{name}");
        assert_eq!(group.state(), ClassicGroupState::Stable, "{name}");
    }
}

#[test]
fn each_late_member_extends_the_initial_rebalance() {
    let mut group = TestGroup::new();
    let (_, a) = group.join_in_two_steps("a");
    group.advance(DELAY - MOMENT);
    let (_, b) = group.join_in_two_steps("b");
    group.advance(DELAY - MOMENT);
    assert!(group.output.joins.is_empty());
    group.advance(MOMENT * 2);
    assert_eq!(group.joined(a).members.len(), 2);
    assert!(group.joined(b).members.is_empty());
}

#[test]
fn the_initial_rebalance_ends_with_the_rebalance_timeout() {
    let mut group = TestGroup::new();
    let (_, first) = group.join_in_two_steps("m0");
    let mut waited = Duration::ZERO;
    for i in 1.. {
        group.advance(Duration::from_secs(2));
        waited += Duration::from_secs(2);
        if group.output.joins.contains_key(&first) {
            break;
        }
        group.join_in_two_steps(&format!("m{i}"));
        assert!(waited <= REBALANCE + DELAY, "still waiting");
    }
    assert!(waited >= REBALANCE - DELAY * 2, "{waited:?}");
}

#[test]
fn the_common_protocol_with_most_votes_is_selected() {
    let cases: &[(&[&[&str]], &str)] = &[
        (&[&["range", "sticky"], &["sticky", "range"], &["sticky", "range"]], "sticky"),
        (&[&["cooperative", "range"], &["cooperative", "range"], &["range"]], "range"),
        (&[&["b", "a"], &["a", "b"]], "a"),
    ];
    for (members, winner) in cases {
        let mut group = TestGroup::new();
        let mut last = None;
        for (i, names) in members.iter().enumerate() {
            let join = JoinGroup {
                protocols: protocols(names),
                requires_known_member_id: false,
                ..new_member(&format!("m{i}"))
            };
            last = Some(group.join(join));
        }
        group.advance(DELAY * 3);
        assert_eq!(group.joined(last.unwrap()).protocol.as_deref(), Some(*winner));
    }
}

#[test]
fn a_rebalance_ends_when_all_members_joined_again() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    let (_, c) = group.join_in_two_steps("c");
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    assert_eq!(group.heartbeat(&ids[0], 1), Err(GroupError::RebalanceInProgress));
    let a = group.join(member(&ids[0]));
    assert!(group.output.joins.is_empty());
    let b = group.join(member(&ids[1]));
    for request in [a, b, c] {
        assert_eq!(group.joined(request).generation, 2);
    }
}

#[test]
fn a_member_that_does_not_join_again_in_time_is_removed() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    let a = group.join(member(&ids[0]));
    for _ in 0..=(REBALANCE.as_secs() / 5) {
        group.advance(Duration::from_secs(5));
        // It sends heartbeats, but does not join.
        let _ = group.heartbeat(&ids[1], 1);
    }
    let joined = group.joined(a);
    assert_eq!((joined.generation, joined.members.len()), (2, 1));
    assert_eq!(group.heartbeat(&ids[1], 1), Err(GroupError::UnknownMember));
}

#[test]
fn another_member_is_elected_when_the_leader_does_not_join_again() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    let changed = JoinGroup { protocols: protocols(&["range", "sticky"]), ..member(&ids[1]) };
    let b = group.join(changed);
    group.advance(REBALANCE);
    assert_eq!(group.joined(b).leader.as_deref(), Some(&*ids[1]));
}

#[test]
fn an_unchanged_follower_receives_the_present_generation() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    let request = group.join(member(&ids[1]));
    let joined = group.joined(request);
    assert_eq!((joined.generation, joined.members.len()), (1, 0));
    assert_eq!(group.state(), ClassicGroupState::Stable);
}

#[test]
fn the_leader_starts_a_rebalance_by_joining_again() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    group.join(member(&ids[0]));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
}

#[test]
fn a_repeated_join_receives_the_same_response_during_the_assignment() {
    let mut group = TestGroup::new();
    let (id, first) = group.join_in_two_steps("a");
    group.advance(DELAY);
    let before = group.joined(first);
    let again = group.join(member(&id));
    assert_eq!(group.joined(again), before);
    let changed = JoinGroup { protocols: protocols(&["range", "sticky"]), ..member(&id) };
    let changed = group.join(changed);
    assert_eq!(group.joined(changed).generation, 2);
}

#[test]
fn a_second_join_of_a_member_supersedes_the_first() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    let first = group.join(member(&ids[0]));
    let second = group.join(member(&ids[0]));
    assert_eq!(group.join_error(first).error, GroupError::RebalanceInProgress);
    group.join(member(&ids[1]));
    assert_eq!(group.joined(second).generation, 2);
}

#[test]
fn a_full_group_refuses_new_members() {
    let mut group = TestGroup::with(GroupOptions { members_max: 1, ..GroupOptions::default() });
    group.join_in_two_steps("a");
    let refused = group.join(JoinGroup { requires_known_member_id: false, ..new_member("b") });
    assert_eq!(group.join_error(refused).error, GroupError::GroupFull);
    group.advance(DELAY);
    let refused = group.join(new_member("c"));
    assert_eq!(group.join_error(refused).error, GroupError::GroupFull);
}

#[test]
fn a_pending_member_expires_with_its_session_timeout() {
    let mut group = TestGroup::new();
    group.join(new_member("a"));
    assert!(!group.machine.can_unload());
    group.advance(SESSION);
    assert!(group.machine.can_unload());
    let request = group.join(member("a-1"));
    assert_eq!(group.join_error(request).error, GroupError::UnknownMember);
}

#[test]
fn a_rebalance_waits_for_a_pending_member() {
    let (mut group, ids) = TestGroup::stable(&["a"]);
    group.join(new_member("b"));
    let a = group.join(member(&ids[0]));
    assert!(group.output.joins.keys().all(|request| *request != a));
    group.advance(SESSION);
    assert_eq!(group.joined(a).generation, 2);
}

#[test]
fn members_with_too_much_metadata_are_refused() {
    let (mut group, ids) = TestGroup::stable(&["a"]);
    let mut join = member(&ids[0]);
    join.protocols[0].1 = vec![0; limits::GROUP_METADATA_BYTES_MAX].into();
    let request = group.join(join);
    assert_eq!(group.join_error(request).error, GroupError::GroupFull);
    assert_eq!(group.state(), ClassicGroupState::Stable);
}

#[test]
fn a_member_replaces_its_own_metadata() {
    let (mut group, ids) = TestGroup::stable(&["a"]);
    let mut join = member(&ids[0]);
    join.protocols[0].1 = vec![0; limits::GROUP_METADATA_BYTES_MAX * 3 / 4].into();
    for _ in 0..2 {
        let request = group.join(join.clone());
        assert_eq!(group.joined(request).generation, 2);
    }
}

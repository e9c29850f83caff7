//! The commits of members.

use super::*;

const STALE: Result<(), GroupError> = Err(GroupError::StaleMemberEpoch);

#[test]
fn an_earlier_epoch_commits_only_tasks_that_the_member_has_held_since() {
    let mut group = TestMachine::with_two_members();
    for _ in 0..2 {
        assert_eq!(group.commit_task("a", 2, 0), Ok(()));
        assert_eq!(group.commit_task("a", 1, 0), STALE);
        assert_eq!(group.commit_task("a", 2, 3), STALE);
        assert_eq!(group.commit_task("a", 4, 0), STALE);
        group.reload();
    }
    // The task returns, and `b` may have committed meanwhile.
    group.leave_streams(leaving("b"));
    assert_eq!(group.told(alive("a", 3)), (4, Some(active(&ALL))));
    assert_eq!(group.commit_task("a", 3, 3), STALE);
    assert_eq!(group.commit_task("a", 4, 3), Ok(()));
    assert_eq!(group.commit_task("b", 3, 3), Err(GroupError::UnknownMember));
}

#[test]
fn the_present_epoch_commits_no_task_of_another_member() {
    let mut group = TestMachine::with_two_members();
    assert_eq!(group.commit_task("a", 3, 3), STALE);
    assert_eq!(group.commit_task("b", 3, 3), Ok(()));
}

#[test]
fn a_member_commits_the_tasks_that_it_revokes() {
    let mut group = TestMachine::for_streams();
    group.beat(joining("a")).unwrap();
    group.beat(joining("b")).unwrap();
    assert_eq!(group.told(alive("a", 2)), (2, Some(active(&[0, 1]))));
    assert_eq!(group.commit_task("a", 2, 3), Ok(()));
}

#[test]
fn an_operator_commits_only_while_the_group_is_empty() {
    let mut group = TestMachine::for_streams();
    group.beat(joining("a")).unwrap();
    assert_eq!(group.commit_task("", -1, 0), Err(GroupError::UnknownMember));
    group.leave_streams(leaving("a"));
    assert_eq!(group.commit_task("", -1, 0), Ok(()));
}

use super::harness::{SESSION, TestGroup, member};
use crate::classic::ClassicGroupState;
use crate::{GroupError, GroupRequest};

#[test]
fn commits_are_accepted_by_sender_and_state() {
    let mut empty = TestGroup::new();
    assert_eq!(empty.commit("", -1), Ok(()), "an operator or a client without group");
    assert_eq!(empty.commit("", 3), Err(GroupError::UnknownMember), "now the group is known");

    let mut unknown = TestGroup::new();
    assert_eq!(unknown.commit("a", 3), Err(GroupError::IllegalGeneration));

    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    assert_eq!(group.commit(&ids[0], 1), Ok(()));
    assert_eq!(group.commit("", -1), Err(GroupError::UnknownMember), "members are at work");
    assert_eq!(group.commit("nobody", 1), Err(GroupError::UnknownMember));
    assert_eq!(group.commit(&ids[0], 2), Err(GroupError::IllegalGeneration));
    assert_eq!(group.commit(&ids[0], -1), Err(GroupError::IllegalGeneration));

    group.join(member(&ids[0]));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    assert_eq!(group.commit(&ids[1], 1), Ok(()), "before it joins again");
    group.join(member(&ids[1]));
    assert_eq!(group.state(), ClassicGroupState::CompletingRebalance);
    assert_eq!(group.commit(&ids[1], 2), Err(GroupError::RebalanceInProgress));
    assert_eq!(group.commit(&ids[1], 1), Err(GroupError::IllegalGeneration));
}

#[test]
fn new_clients_receive_group_not_found() {
    let mut group = TestGroup::new();
    let request = group.request(GroupRequest::OffsetCommit(crate::OffsetCommit {
        member_id: "a".into(),
        instance_id: None,
        generation: 1,
        supports_group_id_not_found: true,
        offsets: Default::default(),
        response_bytes: 0,
        client: super::harness::CLIENT,
        transaction: None,
    }));
    assert_eq!(group.output.refused_commits.remove(&request), Some(GroupError::GroupNotFound));
}

#[test]
fn a_commit_renews_the_session() {
    let (mut group, ids) = TestGroup::stable(&["a"]);
    for _ in 0..4 {
        group.advance(SESSION / 2);
        group.commit(&ids[0], 1).unwrap();
    }
    assert_eq!(group.state(), ClassicGroupState::Stable);
}

//! The fence of groups: which coordinator may write one, and in which order.

use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;
use super::groups::{expire, metadata, offset, stored};
use crate::semantics::LOADS_ARE_USES_FROM;

/// A state with the group `g`, which has a committed offset and no fence.
fn with_group() -> Fixture {
    let mut fixture = Fixture::new();
    assert_eq!(commit(&mut fixture, None, 1), Ok(()));
    fixture
}

fn take(fixture: &mut Fixture) -> GroupEpoch {
    let (author, group) = (fixture.author, GroupId::from("g"));
    match fixture.apply(CommandBody::TakeGroup(TakeGroup { author, group })) {
        CommandReply::GroupTaken(Ok(epoch)) => epoch,
        other => panic!("{other:?}"),
    }
}

fn at(epoch: GroupEpoch, sequence: u64) -> Option<GroupFence> {
    Some(GroupFence { epoch, sequence })
}

/// Commits an offset in partition 0 of topic 1.
fn commit(fixture: &mut Fixture, fence: Option<GroupFence>, to: i64) -> Result<(), Fenced> {
    let (author, group) = (fixture.author, GroupId::from("g"));
    let offsets = vec![(partition(1, 0), offset(to))];
    match fixture.apply(CommandBody::CommitOffsets(CommitOffsets { author, group, offsets, fence }))
    {
        CommandReply::OffsetsCommitted(result) => result.map(|unknown| assert_eq!(unknown, [])),
        other => panic!("{other:?}"),
    }
}

fn put(fixture: &mut Fixture, fence: Option<GroupFence>, members: usize) -> Result<(), Fenced> {
    let (author, group) = (fixture.author, GroupId::from("g"));
    let (kind, metadata) = (GroupKind::Classic, metadata(members));
    match fixture.apply(CommandBody::PutGroup(PutGroup { author, group, kind, metadata, fence })) {
        CommandReply::GroupStored(result) => result,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_later_load_fences_the_earlier_ones() {
    let mut fixture = with_group();
    let first = take(&mut fixture);
    assert_eq!(commit(&mut fixture, at(first, 1), 2), Ok(()));
    let second = take(&mut fixture);
    assert!(second > first);
    assert_eq!(commit(&mut fixture, at(first, 2), 3), Err(Fenced));
    assert_eq!(put(&mut fixture, at(first, 3), 1), Err(Fenced));
    assert_eq!(put(&mut fixture, at(second, 1), 1), Ok(()));
    assert_eq!(commit(&mut fixture, at(second, 2), 4), Ok(()));
    assert_eq!(stored(&fixture, "g"), Some(vec![4]));
}

#[test]
fn a_late_command_is_refused_and_a_repeated_one_stored_again() {
    let mut fixture = with_group();
    let epoch = take(&mut fixture);
    assert_eq!(put(&mut fixture, at(epoch, 1), 2), Ok(()));
    assert_eq!(commit(&mut fixture, at(epoch, 3), 3), Ok(()));
    let before = fixture.state.digest();
    assert_eq!(commit(&mut fixture, at(epoch, 3), 3), Ok(()));
    assert_eq!(commit(&mut fixture, at(epoch, 2), 2), Err(Fenced));
    assert_eq!(put(&mut fixture, at(epoch, 1), 2), Err(Fenced));
    assert_eq!(fixture.state.digest(), before);
}

/// During an upgrade a coordinator may have loaded its groups before groups had epochs.
#[test]
fn a_write_without_an_epoch_is_accepted_until_the_group_is_taken() {
    let mut fixture = with_group();
    assert_eq!(commit(&mut fixture, None, 2), Ok(()));
    let epoch = take(&mut fixture);
    assert_eq!(commit(&mut fixture, None, 3), Err(Fenced));
    assert_eq!(put(&mut fixture, None, 1), Err(Fenced));
    assert_eq!(commit(&mut fixture, at(epoch, 1), 4), Ok(()));
}

#[test]
fn a_group_that_does_not_exist_belongs_to_its_first_author() {
    let mut fixture = Fixture::new();
    let before = fixture.state.size();
    let (older, newer) = (take(&mut fixture), take(&mut fixture));
    assert_eq!(fixture.state.size(), before, "a load leaves nothing");
    assert_eq!(put(&mut fixture, at(older, 1), 1), Ok(()));
    // The newer epoch has loaded the group without these members.
    assert_eq!(put(&mut fixture, at(newer, 1), 1), Err(Fenced));
    assert_eq!(commit(&mut fixture, at(newer, 2), 1), Err(Fenced));
    assert_eq!(commit(&mut fixture, at(older, 2), 1), Ok(()));
}

/// They are stored with their first assignment, up to minutes after they joined.
#[test]
fn a_group_does_not_expire_while_its_first_members_join() {
    let mut fixture = with_group();
    fixture.apply(CommandBody::RaiseFeatureLevel { to: LOADS_ARE_USES_FROM });
    fixture.time += 10_000;
    let epoch = take(&mut fixture);
    let until = fixture.time - 1;
    fixture.time += 3_000;
    expire(&mut fixture, until);
    assert_eq!(put(&mut fixture, at(epoch, 1), 2), Ok(()));
    assert_eq!(stored(&fixture, "g"), Some(vec![1]));
}

#[test]
fn a_late_command_does_not_bring_members_back() {
    let mut fixture = Fixture::new();
    let epoch = take(&mut fixture);
    // The write of the members is late, and they have left before it arrives.
    assert_eq!(put(&mut fixture, at(epoch, 2), 0), Ok(()));
    assert_eq!(put(&mut fixture, at(epoch, 1), 1), Err(Fenced));
    assert!(fixture.state.groups_with_members(None, 9).is_empty());
    // Nor after the topic of its offsets is deleted.
    assert_eq!(commit(&mut fixture, at(epoch, 3), 7), Ok(()));
    assert!(fixture.delete_topic(1));
    assert_eq!(put(&mut fixture, at(epoch, 1), 1), Err(Fenced));
    assert_eq!(stored(&fixture, "g"), Some(vec![]));
    fixture.time += 1_000;
    let until = fixture.time - 1;
    expire(&mut fixture, until);
    assert_eq!(fixture.state.size().groups, 0);
    assert_eq!(put(&mut fixture, at(epoch, 4), 1), Ok(()), "the loaded group continues");
}

#[test]
fn a_deleted_group_has_nothing_left_but_its_fence() {
    let mut fixture = with_group();
    let epoch = take(&mut fixture);
    let (author, group) = (fixture.author, GroupId::from("g"));
    let fence = |sequence| GroupFence { epoch, sequence };
    assert_eq!(put(&mut fixture, at(epoch, 1), 0), Ok(()));
    let partitions = vec![partition(1, 0), partition(1, 1)];
    let delete = DeleteOffsets {
        author,
        group: group.clone(),
        partitions,
        fence: fence(2),
        committed_until: None,
    };
    let reply = fixture.apply(CommandBody::DeleteOffsets(delete));
    assert_eq!(reply, CommandReply::GroupStored(Ok(())));
    assert_eq!(stored(&fixture, "g"), Some(vec![]), "the group stays");
    assert_eq!(fixture.state.groups(None, 9).len(), 1);
    assert_eq!(commit(&mut fixture, at(epoch, 3), 7), Ok(()));

    let delete = |fence| DeleteGroup { author, group: group.clone(), fence };
    let reply = fixture.apply(CommandBody::DeleteGroup(delete(fence(4))));
    assert_eq!(reply, CommandReply::GroupStored(Ok(())));
    assert!(fixture.state.groups(None, 9).is_empty());
    assert_eq!(commit(&mut fixture, at(epoch, 3), 8), Err(Fenced), "a late commit");
    let reply = fixture.apply(CommandBody::DeleteGroup(delete(fence(3))));
    assert_eq!(reply, CommandReply::GroupStored(Err(Fenced)));
    assert_eq!(commit(&mut fixture, at(epoch, 5), 9), Ok(()), "the next group with this id");
}

#[test]
fn a_fenced_broker_takes_no_group() {
    let mut fixture = with_group();
    let epoch = take(&mut fixture);
    fixture.apply(CommandBody::FenceBroker(fixture.author));
    let (author, group) = (fixture.author, GroupId::from("g"));
    let reply = fixture.apply(CommandBody::TakeGroup(TakeGroup { author, group }));
    assert_eq!(reply, CommandReply::GroupTaken(Err(Fenced)));
    assert_eq!(commit(&mut fixture, at(epoch, 1), 2), Err(Fenced));
}

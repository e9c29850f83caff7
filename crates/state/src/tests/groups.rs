//! Offsets, metadata and expiry of groups. Their fence: `group_fence`.

use ottla_format::command::*;
use ottla_format::limits::{GROUP_ID_BYTES_MAX, TOPIC_CONFIG_VALUE_BYTES_MAX};
use ottla_format::state::StateKey;
use ottla_model::*;

use super::fixture::*;
use crate::changed_records::RecordChange;
use crate::semantics::{COMMIT_TIMES_FROM, GROUP_OFFSETS_EXPIRED_MAX, GROUPS_EXPIRED_MAX};

pub(super) fn offset(offset: i64) -> CommittedOffset {
    CommittedOffset { offset: Offset(offset), leader_epoch: -1, metadata: "".into() }
}

pub(super) fn metadata(members: usize) -> GroupMetadata {
    let member = |at: usize| GroupMember {
        member_id: format!("m-{at}").into(),
        instance_id: None,
        client_id: "app".into(),
        client_host: "/127.0.0.1".into(),
        session_timeout_ms: 45_000,
        rebalance_timeout_ms: 60_000,
        protocols: vec![],
        assignment: Default::default(),
    };
    GroupMetadata {
        generation: 4,
        protocol_type: "consumer".into(),
        protocol: None,
        leader: None,
        members: (0..members).map(member).collect(),
        application: bytes::Bytes::new(),
    }
}

pub(super) fn commit(
    fixture: &mut Fixture,
    group: &str,
    offsets: &[(PartitionId, i64)],
) -> CommandReply {
    let offsets = offsets.iter().map(|(partition, at)| (*partition, offset(*at))).collect();
    let (author, group) = (fixture.author, GroupId::from(group));
    let commit = CommitOffsets { author, group, offsets, fence: None };
    fixture.apply(CommandBody::CommitOffsets(commit))
}

fn put(fixture: &mut Fixture, group: &str, members: usize) -> CommandReply {
    let (author, group) = (fixture.author, GroupId::from(group));
    let (kind, metadata) = (GroupKind::Classic, metadata(members));
    fixture.apply(CommandBody::PutGroup(PutGroup { author, group, kind, metadata, fence: None }))
}

pub(super) fn stored(fixture: &Fixture, group: &str) -> Option<Vec<i64>> {
    let group = fixture.state.group(&GroupId::from(group))?;
    Some(group.offsets.values().map(|offset| offset.offset.0).collect())
}

#[test]
fn offsets_are_stored_and_unknown_partitions_reported() {
    let mut fixture = Fixture::new();
    let offsets = [(partition(1, 0), 5), (partition(1, 7), 6), (partition(2, 0), 7)];
    let unknown = vec![partition(1, 7), partition(2, 0)];
    let reply = commit(&mut fixture, "g", &offsets);
    assert_eq!(reply, CommandReply::OffsetsCommitted(Ok(unknown)));
    commit(&mut fixture, "g", &[(partition(1, 1), 8), (partition(1, 0), 2)]);
    assert_eq!(stored(&fixture, "g"), Some(vec![2, 8]));
    assert_eq!(stored(&fixture, "other"), None);
}

#[test]
fn offsets_are_forgotten_with_their_topic_and_an_empty_group_with_its_last_offset() {
    let mut fixture = Fixture::new();
    fixture.create_topic(2, "second", 1).unwrap();
    commit(&mut fixture, "both", &[(partition(1, 0), 1), (partition(2, 0), 2)]);
    commit(&mut fixture, "first", &[(partition(1, 0), 3)]);
    commit(&mut fixture, "empty", &[(partition(1, 0), 4)]);
    put(&mut fixture, "empty", 0);
    commit(&mut fixture, "active", &[(partition(1, 0), 5)]);
    put(&mut fixture, "active", 2);
    assert!(fixture.delete_topic(1));
    assert_eq!(stored(&fixture, "both"), Some(vec![2]));
    assert_eq!(stored(&fixture, "first"), None);
    assert_eq!(stored(&fixture, "empty"), None);
    assert_eq!(stored(&fixture, "active"), Some(vec![]));
}

#[test]
fn metadata_is_replaced_and_an_empty_group_without_offsets_is_forgotten() {
    let mut fixture = Fixture::new();
    assert_eq!(put(&mut fixture, "g", 2), CommandReply::GroupStored(Ok(())));
    let group = |fixture: &Fixture| fixture.state.group(&GroupId::from("g"));
    assert_eq!(group(&fixture).unwrap().metadata, Some(metadata(2)));
    put(&mut fixture, "g", 0);
    assert_eq!(group(&fixture), None);
    commit(&mut fixture, "g", &[(partition(1, 0), 1)]);
    put(&mut fixture, "g", 0);
    assert_eq!(group(&fixture).unwrap().metadata, Some(metadata(0)));
}

#[test]
fn a_fenced_coordinator_stores_nothing() {
    let mut fixture = Fixture::new();
    fixture.apply(CommandBody::FenceBroker(fixture.author));
    let reply = commit(&mut fixture, "g", &[(partition(1, 0), 1)]);
    assert_eq!(reply, CommandReply::OffsetsCommitted(Err(Fenced)));
    assert_eq!(put(&mut fixture, "g", 1), CommandReply::GroupStored(Err(Fenced)));
    assert_eq!(stored(&fixture, "g"), None);
}

pub(super) fn expire(fixture: &mut Fixture, until: i64) {
    let until = TimestampMs(until);
    fixture.apply(CommandBody::Tick);
    let has_idle = fixture.state.has_idle_groups(until);
    let before = fixture.state.digest();
    fixture.apply(CommandBody::ExpireGroups { until });
    assert_eq!(fixture.state.digest() != before, has_idle, "a proposal always finds a due group");
}

#[test]
fn a_group_without_members_is_forgotten_when_its_last_use_is_old_enough() {
    let mut fixture = Fixture::new();
    fixture.time = 10_000;
    put(&mut fixture, "left", 1);
    commit(&mut fixture, "left", &[(partition(1, 0), 5)]);
    commit(&mut fixture, "alone", &[(partition(1, 0), 6), (partition(1, 1), 7)]);
    fixture.time = 20_000;
    commit(&mut fixture, "alone", &[(partition(1, 1), 8)]);
    put(&mut fixture, "left", 0);
    fixture.time = 99_000;

    expire(&mut fixture, 19_999);
    assert_eq!(stored(&fixture, "alone"), Some(vec![6, 8]));
    assert_eq!(stored(&fixture, "left"), Some(vec![5]));
    expire(&mut fixture, 20_000);
    assert_eq!((stored(&fixture, "alone"), stored(&fixture, "left")), (None, None));
    expire(&mut fixture, 99_000);
    assert_eq!(fixture.state.size().groups, 0);
    assert_eq!(fixture.state.size().group_offsets, 0);
}

#[test]
fn a_group_with_members_is_never_forgotten() {
    let mut fixture = Fixture::new();
    put(&mut fixture, "g", 1);
    commit(&mut fixture, "g", &[(partition(1, 0), 5)]);
    fixture.time = i64::MAX;
    expire(&mut fixture, i64::MAX);
    assert_eq!(stored(&fixture, "g"), Some(vec![5]));
}

#[test]
fn groups_with_members_are_listed_in_pages() {
    let mut fixture = Fixture::new();
    for (group, members) in [("a", 1), ("b", 0), ("c", 2), ("d", 1), ("e", 1)] {
        commit(&mut fixture, group, &[(partition(1, 0), 5)]);
        put(&mut fixture, group, members);
    }
    put(&mut fixture, "d", 0);
    let page = |after: Option<&str>, max| {
        let after = after.map(GroupId::from);
        let page = fixture.state.groups_with_members(after.as_ref(), max);
        page.iter().map(|group| group.as_str().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(page(None, 2), ["a", "c"]);
    assert_eq!(page(Some("c"), 2), ["e"]);
    assert_eq!(page(Some("b"), 9), ["c", "e"]);
    assert!(page(Some("e"), 2).is_empty());
}

#[test]
fn all_groups_are_listed_in_pages() {
    let mut fixture = Fixture::new();
    commit(&mut fixture, "a", &[(partition(1, 0), 5)]);
    put(&mut fixture, "b", 1);
    commit(&mut fixture, "c", &[(partition(1, 0), 5)]);
    put(&mut fixture, "c", 0);
    let page = |after: Option<&str>, max| {
        let after = after.map(GroupId::from);
        let page = fixture.state.groups(after.as_ref(), max).into_iter();
        page.map(|group| (group.id.to_string(), group.has_members)).collect::<Vec<_>>()
    };
    assert_eq!(page(None, 2), [("a".to_owned(), false), ("b".to_owned(), true)]);
    assert_eq!(page(Some("b"), 2), [("c".to_owned(), false)]);
    let types = fixture.state.groups(None, 9).into_iter().map(|group| group.protocol_type);
    assert_eq!(types.collect::<Vec<_>>(), ["", "consumer", "consumer"].map(Into::into));
}

#[test]
fn a_command_forgets_a_bounded_number_of_groups_the_longest_idle_first() {
    let mut fixture = Fixture::new();
    for at in 0..GROUPS_EXPIRED_MAX + 2 {
        fixture.time += 1;
        commit(&mut fixture, &format!("g{at}"), &[(partition(1, 0), 1)]);
    }
    expire(&mut fixture, i64::MAX);
    assert_eq!(fixture.state.size().groups, 2);
    assert_eq!(stored(&fixture, &format!("g{GROUPS_EXPIRED_MAX}")), Some(vec![1]));
    expire(&mut fixture, i64::MAX);
    assert_eq!(fixture.state.size().groups, 0);
}

#[test]
fn a_command_forgets_no_further_group_after_many_offsets() {
    let mut fixture = Fixture::new();
    let partitions = GROUP_OFFSETS_EXPIRED_MAX as i32 / 2;
    fixture.create_topic(2, "wide", partitions).unwrap();
    let offsets: Vec<_> = (0..partitions).map(|index| (partition(2, index), 5)).collect();
    for group in ["a", "b", "c"] {
        commit(&mut fixture, group, &offsets);
    }
    expire(&mut fixture, i64::MAX);
    assert_eq!(fixture.state.size().groups, 1);
    expire(&mut fixture, i64::MAX);
    assert_eq!(fixture.state.size().groups, 0);
}

#[test]
fn a_group_that_is_created_again_has_a_new_number_and_no_old_offsets() {
    let mut fixture = Fixture::new();
    commit(&mut fixture, "g", &[(partition(1, 0), 5), (partition(1, 1), 6)]);
    fixture.time = 9_000;
    expire(&mut fixture, 8_999);
    assert_eq!(stored(&fixture, "g"), None);
    commit(&mut fixture, "other", &[(partition(1, 1), 7)]);
    commit(&mut fixture, "g", &[(partition(1, 0), 8)]);
    assert_eq!(stored(&fixture, "g"), Some(vec![8]));
    let numbers = fixture.state.groups.numbers.values().map(|number| number.0);
    assert_eq!(numbers.collect::<Vec<_>>(), [2, 1]);
}

#[test]
fn a_checkpoint_forgets_a_group_with_all_of_its_offsets() {
    let mut fixture = Fixture::new();
    commit(&mut fixture, "g", &[(partition(1, 0), 5), (partition(1, 1), 6)]);
    commit(&mut fixture, "h", &[(partition(1, 0), 5)]);
    put(&mut fixture, "h", 1);
    drop(fixture.state.cut_checkpoint());
    fixture.time = 9_000;
    expire(&mut fixture, 9_000);
    commit(&mut fixture, "g", &[(partition(1, 0), 7)]);
    let (copy, dirty) = fixture.state.cut_checkpoint();
    let (mut put, mut removed) = (Vec::new(), Vec::new());
    copy.changed_records(&dirty, &mut |change| match change {
        RecordChange::Put((key, _)) => put.push(StateKey::decode(&key).unwrap()),
        RecordChange::Remove(key) => removed.push(key),
        RecordChange::RemovePrefix(prefix) => removed.push(prefix),
    });
    let (old, new) = (GroupNumber(0), GroupNumber(2));
    let offset = StateKey::GroupOffset(new, partition(1, 0));
    assert_eq!(put, [StateKey::Counters, StateKey::Group(new), offset]);
    let prefix = StateKey::GroupOffset(old, partition(0, 0)).to_bytes()[..9].to_vec();
    assert_eq!(removed, [StateKey::Group(old).to_bytes(), prefix]);
}

/// A long group id is stored once, however many offsets the group has.
#[test]
fn a_long_group_id_is_not_repeated_for_each_offset() {
    const PARTITIONS: i32 = 1_000;
    let mut sizes = Vec::new();
    for id_bytes in [1, GROUP_ID_BYTES_MAX] {
        let mut fixture = Fixture::new();
        fixture.create_topic(2, "wide", PARTITIONS).unwrap();
        let before: usize = fixture.state.records().map(|(k, v)| k.len() + v.len()).sum();
        let offsets: Vec<_> = (0..PARTITIONS).map(|index| (partition(2, index), 5)).collect();
        commit(&mut fixture, &"g".repeat(id_bytes), &offsets);
        let after: usize = fixture.state.records().map(|(k, v)| k.len() + v.len()).sum();
        assert_eq!(fixture.state.size().group_offsets, PARTITIONS as u64);
        sizes.push((after - before, fixture.state.size().bytes()));
    }
    let longer = GROUP_ID_BYTES_MAX - 1;
    assert!(sizes[1].0 - sizes[0].0 <= longer + 2, "records take {sizes:?}");
    assert_eq!(sizes[1].1 - sizes[0].1, longer as u64, "and memory: {sizes:?}");
}

#[test]
fn texts_that_are_too_long_are_refused_and_change_nothing() {
    let mut fixture = Fixture::new();
    let before = fixture.state.digest();
    let long = "g".repeat(GROUP_ID_BYTES_MAX + 1);
    let reply = commit(&mut fixture, &long, &[(partition(1, 0), 5)]);
    assert!(matches!(reply, CommandReply::TextTooLong(_)), "{reply:?}");
    assert!(matches!(put(&mut fixture, &long, 1), CommandReply::TextTooLong(_)));
    let mut create = create_topic(2, "second", 1);
    create
        .configs
        .insert("cleanup.policy".to_owned(), "x".repeat(TOPIC_CONFIG_VALUE_BYTES_MAX + 1));
    let reply = fixture.apply(CommandBody::CreateTopic(create));
    assert!(matches!(reply, CommandReply::TextTooLong(_)), "{reply:?}");
    assert_eq!(fixture.state.digest(), before);
}

#[test]
fn texts_count_as_memory_until_they_are_removed() {
    let mut fixture = Fixture::new();
    let before = fixture.state.size();
    let mut create = create_topic(2, "second", 1);
    create.configs.insert("cleanup.policy".to_owned(), "delete".to_owned());
    fixture.apply(CommandBody::CreateTopic(create));
    commit(&mut fixture, "readers", &[(partition(2, 0), 5)]);
    put(&mut fixture, "readers", 2);
    let members = "consumer".len() + 2 * ("m-0".len() + "app".len() + "/127.0.0.1".len());
    let texts = "second".len() + "cleanup.policydelete".len() + "readers".len() + members;
    assert_eq!(fixture.state.size().text_bytes - before.text_bytes, texts as u64);
    put(&mut fixture, "readers", 0);
    fixture.delete_topic(2);
    assert_eq!(fixture.state.size(), before);
}

#[test]
fn offsets_that_are_renewed_outlive_a_deletion_of_old_ones() {
    let mut fixture = Fixture::new();
    fixture.create_topic(2, "second", 3).unwrap();
    let author = fixture.author;
    let group = GroupId::from("g");
    let commit = |fixture: &mut Fixture, sequence, partitions: &[i32]| {
        let fence = Some(GroupFence { epoch: GroupEpoch(1), sequence });
        let offsets = partitions.iter().map(|index| (partition(2, *index), offset(7))).collect();
        let commit = CommitOffsets { author, group: group.clone(), offsets, fence };
        fixture.apply(CommandBody::CommitOffsets(commit));
    };
    // Below the level for it, no time is kept.
    commit(&mut fixture, 1, &[0]);
    fixture.apply(CommandBody::RaiseFeatureLevel { to: COMMIT_TIMES_FROM });
    commit(&mut fixture, 2, &[1, 2]);
    let until = fixture.state.time();
    fixture.time += 1_000;
    commit(&mut fixture, 3, &[2]);
    let old = |fixture: &Fixture, age_ms| {
        fixture.state.old_offsets(std::slice::from_ref(&group), None, age_ms).partitions
    };
    assert_eq!(old(&fixture, 1_000), [(group.clone(), vec![partition(2, 1)])].into());
    assert_eq!(old(&fixture, 2_000), [].into());

    let partitions = (0..3).map(|index| partition(2, index)).collect();
    let fence = GroupFence { epoch: GroupEpoch(1), sequence: 4 };
    let committed_until = Some(until);
    let group = group.clone();
    let delete = DeleteOffsets { author, group: group.clone(), partitions, fence, committed_until };
    fixture.apply(CommandBody::DeleteOffsets(delete));
    let left = fixture.state.group_offsets(&group, None);
    assert_eq!(left.into_keys().collect::<Vec<_>>(), [partition(2, 0), partition(2, 2)]);
    let one = fixture.state.group_offsets(&group, Some(&[partition(2, 2), partition(2, 1)]));
    assert_eq!(one, [(partition(2, 2), offset(7))].into());
}

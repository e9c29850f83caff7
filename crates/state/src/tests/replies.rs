//! Replies fit into a message between nodes, however large the state is.

use ottla_control_api::codec::encode_result;
use ottla_control_api::{CallError, OldOffsets, QueryResult};
use ottla_format::command::*;
use ottla_format::limits::OFFSET_METADATA_BYTES_MAX;
use ottla_model::*;
use ottla_rpc::MESSAGE_BYTES_MAX;

use super::fixture::*;
use crate::limits::OLD_OFFSETS_MAX;
use crate::semantics::COMMIT_TIMES_FROM;

fn bytes(reply: QueryResult) -> usize {
    encode_result(&Ok::<_, CallError>(reply)).len()
}

#[test]
fn records_in_very_many_lost_objects_are_given_up_in_pieces() {
    const PARTITIONS: i32 = 6_000;
    const OBJECTS: u64 = 70;
    let mut fixture = Fixture::new();
    fixture.create_topic(5, "lost", PARTITIONS).unwrap();
    for _ in 0..OBJECTS {
        let batches = (0..PARTITIONS).map(|index| CommitBatch {
            length: 1 << 20,
            max_timestamp: TimestampMs(1_700_000_000_000),
            ..batch(partition(5, index), 1_000_000, None)
        });
        fixture.commit_unchecked(batches.collect());
    }
    let lost: Vec<ObjectId> = (0..OBJECTS).map(ObjectId).collect();
    let all = QueryResult::MergePlan(fixture.state.extents_in(&lost));
    assert!(bytes(all) > MESSAGE_BYTES_MAX, "the case is too small");

    let mut replies = 0;
    while let trims = fixture.state.trims_behind_lost(&lost)
        && !trims.is_empty()
    {
        assert!(bytes(QueryResult::Trims(trims.clone())) < MESSAGE_BYTES_MAX / 16);
        fixture.apply_unchecked(CommandBody::TrimPartitions(trims));
        replies += 1;
    }
    assert!(replies > 2, "{replies}");
    assert_eq!(fixture.state.size().extents, 0);
    fixture.state.check().unwrap();
}

#[test]
fn a_group_with_long_notes_beside_its_offsets_is_read_in_pages() {
    const PARTITIONS: i32 = 1_500;
    let mut fixture = Fixture::new();
    fixture.create_topic(5, "read", PARTITIONS).unwrap();
    let group = GroupId::from("readers");
    let metadata: std::sync::Arc<str> = "n".repeat(OFFSET_METADATA_BYTES_MAX).into();
    let offsets: Vec<_> = (0..PARTITIONS)
        .map(|index| {
            let (offset, metadata) = (Offset(index.into()), metadata.clone());
            (partition(5, index), CommittedOffset { offset, leader_epoch: -1, metadata })
        })
        .collect();
    fixture.apply_unchecked(CommandBody::CommitOffsets(CommitOffsets {
        author: fixture.author,
        group: group.clone(),
        offsets: offsets.clone(),
        fence: None,
    }));
    let state = &fixture.state;
    assert!(bytes(QueryResult::Group(state.group(&group))) > MESSAGE_BYTES_MAX);
    let stored = state.group_metadata(&group).unwrap();
    assert_eq!(stored.offsets.len(), 1, "it has offsets");

    let first = state.group_offsets_after(&group, None, 1_000);
    assert!(bytes(QueryResult::GroupOffsets(first.clone())) < MESSAGE_BYTES_MAX);
    let last = first.keys().next_back().copied();
    let rest = state.group_offsets_after(&group, last, 1_000);
    assert!(first.into_iter().chain(rest).eq(offsets));
    assert_eq!(state.group_metadata(&GroupId::from("unknown")), None);
}

#[test]
fn the_old_offsets_of_many_groups_come_in_several_replies() {
    const OF_EACH: usize = OLD_OFFSETS_MAX / 5 * 2;
    let mut fixture = Fixture::new();
    fixture.create_topic(5, "read", OF_EACH as i32).unwrap();
    fixture.apply(CommandBody::RaiseFeatureLevel { to: COMMIT_TIMES_FROM });
    let groups = ["a", "b", "c", "d"].map(GroupId::from);
    let offset = CommittedOffset { offset: Offset(0), leader_epoch: -1, metadata: "".into() };
    for group in &groups {
        let partitions = (0..OF_EACH as i32).map(|index| partition(5, index));
        fixture.apply_unchecked(CommandBody::CommitOffsets(CommitOffsets {
            author: fixture.author,
            group: group.clone(),
            offsets: partitions.map(|partition| (partition, offset.clone())).collect(),
            fence: None,
        }));
    }
    let counts = |old: &OldOffsets| old.partitions.values().map(Vec::len).collect::<Vec<_>>();
    let first = fixture.state.old_offsets(&groups, None, 0);
    assert_eq!(counts(&first), [OF_EACH, OF_EACH, OF_EACH / 2]);
    let last = partition(5, OF_EACH as i32 / 2 - 1);
    assert_eq!(first.last, Some((groups[2].clone(), last)));
    let rest = fixture.state.old_offsets(&groups[2..], Some(last), 0);
    assert_eq!(counts(&rest), [OF_EACH / 2, OF_EACH]);
    assert_eq!(rest.last, None);
}

#[test]
fn topics_without_records_are_listed_in_pages() {
    const TOPICS: u128 = 65_000;
    let mut fixture = Fixture::new();
    for id in 10..10 + TOPICS {
        let name = format!("{id:0>249}");
        fixture.apply_unchecked(CommandBody::CreateTopic(create_topic(id, &name, 1)));
    }
    let (mut found, mut bytes_of_all) = (0, 0);
    let mut after = None;
    while let page = fixture.state.topic_storage(after, 100_000)
        && let Some(last) = page.last()
    {
        after = Some(last.topic);
        found += page.len();
        let reply = bytes(QueryResult::TopicStorage(page));
        assert!(reply < MESSAGE_BYTES_MAX / 4);
        bytes_of_all += reply;
    }
    assert_eq!(found as u128, TOPICS + 1);
    assert!(bytes_of_all > MESSAGE_BYTES_MAX, "the case is too small");
}

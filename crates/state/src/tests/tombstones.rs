//! Deletions and group metadata in the offsets topic.

use std::collections::BTreeMap;

use ottla_control_api::{
    OFFSETS_TOPIC_ID, OffsetRecord, OffsetRecordContent, OffsetsTopicRead, offsets_partition,
};
use ottla_format::command::*;
use ottla_format::state::TombstoneEntry;
use ottla_model::*;

use super::fixture::*;
use super::offsets_topic::{commit, delete, groups, pass, read, take};
use crate::State;
use crate::limits::OFFSETS_TOPIC_BYTES_MAX;
use crate::semantics::{
    FULL_OFFSETS_TOPIC_FROM, TOMBSTONE_RECORDS_MAX, TOMBSTONES_KEPT_MS, TOMBSTONES_MAX,
};

/// A client that keeps the last value of each key, as Burrow and kminion do.
#[derive(Default)]
pub(super) struct CompactingReader {
    positions: BTreeMap<PartitionIndex, Offset>,
    offsets: BTreeMap<(GroupId, String, i32), Offset>,
    generations: BTreeMap<GroupId, i32>,
}

impl CompactingReader {
    /// Reads to the end, from level 9 on. Unless records are still to show, it must know exactly what the state has.
    pub(super) fn follow(&mut self, state: &State) {
        if state.feature_level() < FULL_OFFSETS_TOPIC_FROM {
            return;
        }
        let from = |partition| self.positions.get(&partition).copied().unwrap_or_default();
        let reads = (0..50)
            .map(PartitionIndex)
            .map(|partition| OffsetsTopicRead { partition, from: from(partition) });
        let page = state.offsets_topic(&reads.collect::<Vec<_>>());
        page.records.into_iter().flatten().for_each(|record| self.apply(record));
        if page.is_behind {
            return;
        }
        for (partition, end) in (0..).map(PartitionIndex).zip(page.ends) {
            assert_eq!(self.positions.get(&partition).copied().unwrap_or_default(), end);
        }
        let (mut offsets, mut generations) = (BTreeMap::new(), BTreeMap::new());
        for group in state.groups.by_number.values() {
            let id = &group.entry.id;
            for (partition, stored) in
                group.offsets.iter().filter(|(_, one)| one.committed_at.is_some())
            {
                let topic = state.topic_info(partition.topic).unwrap().name.to_string();
                offsets.insert((id.clone(), topic, partition.index.0), stored.committed.offset);
            }
            let shown = group.entry.metadata.iter().filter(|_| group.entry.written_at.is_some());
            generations.extend(shown.map(|metadata| (id.clone(), metadata.generation)));
        }
        assert_eq!((&self.offsets, &self.generations), (&offsets, &generations));
    }

    fn apply(&mut self, OffsetRecord { offset, group, content }: OffsetRecord) {
        self.positions.insert(offsets_partition(&group), offset.plus(1));
        match content {
            OffsetRecordContent::Offset(topic, index, committed) => {
                let key = (group, topic.to_string(), index.0);
                self.offsets.remove(&key);
                self.offsets.extend(committed.map(|committed| (key, committed.offset)));
            }
            OffsetRecordContent::Group(metadata) => {
                self.generations.remove(&group);
                self.generations.extend(metadata.map(|metadata| (group, metadata.generation)));
            }
        }
    }
}

/// The records of partition 0 from an offset on, in short.
fn shown(fixture: &Fixture, from: Offset) -> Vec<String> {
    let short = |record: &OffsetRecord| match &record.content {
        OffsetRecordContent::Offset(topic, index, Some(at)) => {
            format!("{topic}-{index} at {}", at.offset)
        }
        OffsetRecordContent::Offset(topic, index, None) => format!("{topic}-{index} gone"),
        OffsetRecordContent::Group(Some(metadata)) => format!("{} members", metadata.members.len()),
        OffsetRecordContent::Group(None) => "group gone".to_owned(),
    };
    read(fixture, from).records[0].iter().map(short).collect()
}

fn put(fixture: &mut Fixture, group: &GroupId, kind: GroupKind, assignment_bytes: &[usize]) {
    let member = |bytes: &usize| GroupMember {
        member_id: "m".into(),
        instance_id: None,
        client_id: "app".into(),
        client_host: "/127.0.0.1".into(),
        session_timeout_ms: 1,
        rebalance_timeout_ms: 1,
        protocols: vec![],
        assignment: vec![0; *bytes].into(),
    };
    let (protocol_type, members) =
        ("consumer".into(), assignment_bytes.iter().map(member).collect());
    let metadata = GroupMetadata {
        generation: 1,
        protocol_type,
        protocol: None,
        leader: None,
        members,
        application: bytes::Bytes::new(),
    };
    let (fence, author) = (Some(take(fixture, group)), fixture.author);
    let put = PutGroup { author, group: group.clone(), kind, metadata, fence };
    assert_eq!(fixture.apply(CommandBody::PutGroup(put)), CommandReply::GroupStored(Ok(())));
}

#[test]
fn every_way_to_lose_an_offset_leaves_a_tombstone() {
    type Removal = fn(&mut Fixture, &GroupId);
    let all = ["first-0 gone", "first-1 gone", "second-0 gone", "group gone"];
    let cases: [(Removal, &[&str]); 4] = [
        (delete, &all),
        (
            |fixture, _| {
                drop(fixture.apply(CommandBody::ExpireGroups { until: TimestampMs(i64::MAX) }))
            },
            &all,
        ),
        (|fixture, _| assert!(fixture.delete_topic(1) && fixture.delete_topic(2)), &all),
        (
            |fixture, group| {
                let (fence, author) = (take(fixture, group), fixture.author);
                let (group, partitions) = (group.clone(), vec![partition(1, 1), partition(9, 0)]);
                let delete =
                    DeleteOffsets { author, group, partitions, fence, committed_until: None };
                fixture.apply(CommandBody::DeleteOffsets(delete));
            },
            &["first-1 gone"],
        ),
    ];
    for (remove, expected) in cases {
        let (mut fixture, group) = (Fixture::at_level(9), groups().next().unwrap());
        fixture.create_topic(2, "second", 1).unwrap();
        commit(
            &mut fixture,
            &group,
            &[(partition(1, 0), 5), (partition(1, 1), 6), (partition(2, 0), 7)],
        );
        pass(&mut fixture, 1);
        let end = read(&fixture, Offset(0)).ends[0];
        remove(&mut fixture, &group);
        pass(&mut fixture, 1);
        fixture.reload();
        assert_eq!(shown(&fixture, end), expected);
        assert!(read(&fixture, end).ends[0] > end);
    }
}

#[test]
fn an_offset_that_is_committed_again_in_the_millisecond_of_its_deletion_follows_its_tombstone() {
    let (mut fixture, group) = (Fixture::at_level(9), groups().next().unwrap());
    commit(&mut fixture, &group, &[(partition(1, 0), 5)]);
    delete(&mut fixture, &group);
    delete(&mut fixture, &group);
    commit(&mut fixture, &group, &[(partition(1, 0), 6)]);
    pass(&mut fixture, 1);
    assert_eq!(shown(&fixture, Offset(0)), ["first-0 gone", "group gone", "first-0 at 6"]);
}

#[test]
fn tombstones_go_after_a_day_but_for_the_last_one_of_a_partition() {
    let (mut fixture, group) = (Fixture::at_level(9), groups().next().unwrap());
    commit(&mut fixture, &group, &[(partition(1, 0), 5)]);
    delete(&mut fixture, &group);
    pass(&mut fixture, TOMBSTONES_KEPT_MS - 1);
    assert_eq!(shown(&fixture, Offset(0)), ["first-0 gone", "group gone"]);
    let end = read(&fixture, Offset(0)).ends[0];
    fixture.reload();
    pass(&mut fixture, 1);
    assert_eq!(shown(&fixture, Offset(0)), ["group gone"]);
    fixture.reload();
    assert_eq!(read(&fixture, Offset(0)).ends[0], end);
}

#[test]
fn the_oldest_tombstones_go_when_there_are_too_many() {
    let (topic, group) = (TopicName::new("t").unwrap(), groups().next().unwrap());
    for (records, kept) in [(1, TOMBSTONES_MAX), (TOMBSTONE_RECORDS_MAX / 4, 4)] {
        let State { mut tombstones, mut tracker, .. } = State::new(CLUSTER);
        for at in (0..kept as i64 + 2).map(TimestampMs) {
            let offsets = Some((topic.clone(), vec![PartitionIndex(0); records]));
            tombstones.add(TombstoneEntry { at, group: group.clone(), offsets }, &mut tracker);
        }
        let oldest = tombstones.of(PartitionIndex(0)).next().unwrap().at;
        assert_eq!((tombstones.count(), oldest), (kept, TimestampMs(2)));
    }
}

#[test]
fn a_deletion_below_level_9_leaves_nothing_behind_the_last_record() {
    let (mut fixture, group) = (Fixture::at_level(8), groups().next().unwrap());
    commit(&mut fixture, &group, &[(partition(1, 0), 5)]);
    delete(&mut fixture, &group);
    fixture.apply(CommandBody::RaiseFeatureLevel { to: FULL_OFFSETS_TOPIC_FROM });
    pass(&mut fixture, 1);
    assert_eq!(
        (read(&fixture, Offset(0)).ends[0], fixture.state.size().tombstones),
        (Offset(0), 0)
    );
}

#[test]
fn the_metadata_of_a_group_has_a_record_while_the_group_is_a_classic_one() {
    let (mut fixture, group) = (Fixture::at_level(9), groups().next().unwrap());
    let steps: [(GroupKind, &[usize], &str); 4] = [
        (GroupKind::Classic, &[1, 1], "2 members"),
        (GroupKind::Classic, &[], "0 members"),
        (GroupKind::Consumer, &[1], "group gone"),
        (GroupKind::Consumer, &[1, 1], "group gone"),
    ];
    for (kind, members, expected) in steps {
        put(&mut fixture, &group, kind, members);
        pass(&mut fixture, 1);
        assert_eq!(shown(&fixture, Offset(0)), [expected]);
    }
}

#[test]
fn a_page_has_large_metadata_only_until_it_is_full() {
    let (mut fixture, group) = (Fixture::at_level(9), groups().next().unwrap());
    put(&mut fixture, &group, GroupKind::Classic, &[OFFSETS_TOPIC_BYTES_MAX / 2]);
    pass(&mut fixture, 1);
    let read = OffsetsTopicRead { partition: PartitionIndex(0), from: Offset(0) };
    let page = fixture.state.offsets_topic(&[read; 4]);
    assert!(page.records.iter().map(Vec::len).eq([1, 1, 0, 0]));
}

#[test]
fn a_group_commits_offsets_in_the_offsets_topic_itself() {
    let (mut fixture, group) = (Fixture::at_level(9), groups().next().unwrap());
    commit(&mut fixture, &group, &[(partition(OFFSETS_TOPIC_ID.0, 49), 5)]);
    pass(&mut fixture, 1);
    assert_eq!(shown(&fixture, Offset(0)), ["__consumer_offsets-49 at 5"]);
    delete(&mut fixture, &group);
    pass(&mut fixture, 1);
    assert_eq!(shown(&fixture, Offset(0)), ["__consumer_offsets-49 gone", "group gone"]);
}

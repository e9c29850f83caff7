//! Mirrored topics.

use std::ops::RangeInclusive;

use ottla_control_api::{MirrorConfigs, ObjectStanding};
use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;

const MIRROR: PartitionId = PartitionId { topic: TopicId(2), index: PartitionIndex(0) };

/// Link `l` mirrors topic 2, and has its lease.
struct Linked {
    fixture: Fixture,
    job: JobId,
    lease: LeaseEpoch,
}

impl Linked {
    fn new() -> Self {
        Self::at_level(15)
    }

    fn at_level(level: u16) -> Self {
        let mut fixture = Fixture::new();
        fixture.apply(CommandBody::RegisterBroker(register_with_level(1, 13, level)));
        fixture.author.epoch = BrokerEpoch(2);
        fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(level) });
        let configs = [(MirrorConfigs::LINK.to_owned(), "l".to_owned())].into();
        fixture.apply(CommandBody::CreateTopic(CreateTopic {
            configs,
            ..create_topic(2, "mirror", 1)
        }));
        let definition =
            JobDefinition { kind: "link".into(), name: "l".into(), spec: "".into(), owner: None };
        fixture.apply(CommandBody::ChangeJob(JobChange::Create(definition.into())));
        let job = JobId::stored_at(fixture.state.applied());
        let acquire = AcquireLease { author: fixture.author, job, nonce: Some(MERGE_NONCE) };
        fixture.apply(CommandBody::AcquireLease(acquire));
        let lease = LeaseEpoch(fixture.state.applied().0);
        Self { fixture, job, lease }
    }

    /// Appends one extent. An edge is an offset, a producer, and the outcome of a marker.
    fn append(
        &mut self,
        end: (PartitionId, i64),
        offsets: RangeInclusive<i64>,
        log_start: i64,
        edges: &[(i64, i64, Option<bool>)],
    ) -> Result<bool, Fenced> {
        let append = self.object(end, offsets, log_start, edges);
        self.commit(CommandBody::AppendCopies(append))
    }

    fn object(
        &mut self,
        (partition, expected_end): (PartitionId, i64),
        offsets: RangeInclusive<i64>,
        log_start: i64,
        edges: &[(i64, i64, Option<bool>)],
    ) -> AppendCopies {
        let extents =
            merged_pieces(partition, (Offset(*offsets.start()), Offset(*offsets.end())), 1);
        let output = CommitMerge {
            lease: self.lease,
            output: JobOutput(self.fixture.output),
            attempt: Attempt(0),
            size: 1_000,
            level: 0,
            inputs: Vec::new(),
            extents,
        };
        self.fixture.output += 1;
        let transactions = edges.iter().map(|&(offset, producer, commits)| TransactionEdge {
            offset: Offset(offset),
            producer: ProducerId(producer),
            commits,
        });
        let partitions = vec![CopiedPartition {
            partition,
            expected_end: Offset(expected_end),
            log_start: Offset(log_start),
            transactions: transactions.collect(),
        }];
        AppendCopies { job: self.job, output, partitions }
    }

    /// The end of the mirror, the offset of group `g`, the position in the link's document, and whether the point is exact.
    fn point(&self) -> (i64, i64, u8, bool) {
        let state = &self.fixture.state;
        (
            self.bounds(MIRROR)[2],
            state.group_offsets(&"g".into(), None)[&MIRROR].offset.0,
            state.documents.get("position").unwrap().value[0],
            state.documents.get(&ottla_format::point::exact_point_key("l")).is_some(),
        )
    }

    fn commit(&mut self, command: CommandBody) -> Result<bool, Fenced> {
        let reply = self.fixture.apply(command);
        self.fixture.reload();
        let CommandReply::CopiesAppended(result) = reply else { panic!("{reply:?}") };
        result
    }

    fn change(&mut self, change: MirrorChange) {
        let reply = self.fixture.apply(CommandBody::ChangeMirror(change));
        self.fixture.reload();
        assert_eq!(reply, CommandReply::MirrorChanged(Ok(())));
    }

    fn switch(&mut self, groups: Vec<CopiedGroup>) {
        self.change(MirrorChange::Switch { link: "l".into(), topic: MIRROR.topic, groups });
    }

    fn reverse(&mut self, common_end: i64) {
        let reversal = TopicReversal {
            topic: MIRROR.topic,
            source: "other/1".into(),
            common_ends: vec![Offset(common_end)],
            new_id: TopicId(3),
            saved_id: TopicId(4),
            saved_name: TopicName::new("saved").unwrap(),
        };
        self.change(MirrorChange::Reverse { link: "l".into(), reversal: reversal.into() });
    }

    fn new_producer(&mut self) -> i64 {
        let allocate = AllocateProducerIds { author: self.fixture.author, count: 1 };
        let next = self.fixture.state.tracker.counters.next_producer_id;
        self.fixture.apply(CommandBody::AllocateProducerIds(allocate));
        next.0
    }

    /// Log start, last stable offset and end.
    fn bounds(&self, partition: PartitionId) -> [i64; 3] {
        let bounds = self.fixture.state.bounds(partition).unwrap();
        [bounds.log_start.0, bounds.last_stable.0, bounds.high_watermark.0]
    }

    /// Copies an offset of group `g`, and returns the one that it has then.
    fn copy_offset(&mut self, offset: i64) -> i64 {
        self.change(MirrorChange::CopyOffsets { link: "l".into(), groups: group_at(offset) });
        self.fixture.state.group_offsets(&"g".into(), None)[&MIRROR].offset.0
    }
}

fn group_at(offset: i64) -> Vec<CopiedGroup> {
    vec![CopiedGroup { group: "g".into(), offsets: [(MIRROR, (Offset(offset), "".into()))].into() }]
}

#[test]
fn copies_continue_the_expected_end_and_only_an_empty_partition_skips() {
    let mut link = Linked::new();
    assert_eq!(link.append((MIRROR, 0), 49..=49, 50, &[]), Ok(true));
    assert_eq!(link.bounds(MIRROR), [50, 50, 50]);
    assert_eq!(link.append((MIRROR, 50), 100..=109, 103, &[]), Ok(true));
    assert_eq!(link.append((MIRROR, 50), 110..=119, 0, &[]), Ok(false));
    assert_eq!(link.append((MIRROR, 110), 111..=119, 0, &[]), Ok(false));
    assert_eq!(link.append((MIRROR, 110), 110..=119, 0, &[(120, 1, None)]), Ok(false));
    assert_eq!(link.append((partition(1, 0), 0), 0..=9, 0, &[]), Ok(false), "no mirror");
    assert_eq!(link.bounds(MIRROR), [103, 110, 110]);
    assert_eq!(link.fixture.commit(vec![batch(MIRROR, 1, None)]), [UNKNOWN]);
    link.fixture.apply(CommandBody::ChangeJob(JobChange::Pause(link.job)));
    assert_eq!(link.append((MIRROR, 110), 110..=119, 0, &[]), Err(Fenced));
}

#[test]
fn a_copied_offset_follows_its_source_up_to_the_end_and_an_own_one_only_forward() {
    let mut link = Linked::new();
    link.append((MIRROR, 0), 0..=9, 0, &[]).unwrap();
    assert_eq!([link.copy_offset(50), link.copy_offset(2)], [10, 2]);
    let own = CommittedOffset { offset: Offset(6), leader_epoch: 1, metadata: "".into() };
    let author = link.fixture.author;
    let commit =
        CommitOffsets { author, group: "g".into(), fence: None, offsets: vec![(MIRROR, own)] };
    link.fixture.apply(CommandBody::CommitOffsets(commit));
    assert_eq!([link.copy_offset(3), link.copy_offset(7)], [6, 7]);
    link.switch(group_at(8));
    assert_eq!(link.copy_offset(1), 8, "a late command of the worker");
}

#[test]
fn a_reversal_without_surplus_keeps_the_topic() {
    let mut link = Linked::new();
    link.append((MIRROR, 0), 0..=9, 0, &[]).unwrap();
    link.switch(Vec::new());
    link.reverse(10);
    assert_eq!(link.append((MIRROR, 10), 10..=19, 0, &[]), Ok(true));
    assert!(link.fixture.state.topic_info(TopicId(4)).is_none());
}

#[test]
fn a_reversal_keeps_aliases_and_the_offsets_of_groups_up_to_the_common_end() {
    for (committed, kept) in [(4, 4), (18, 10)] {
        let mut link = Linked::new();
        link.append((MIRROR, 0), 0..=9, 0, &[]).unwrap();
        link.append((MIRROR, 10), 10..=19, 0, &[]).unwrap();
        link.switch(group_at(committed));
        let name = NamespaceName::new("red").unwrap();
        let red = NamespaceEntry { name, id: 7, is_deleting: false, limits: Default::default() };
        let mut entries = vec![SecurityEntry::Namespace(red.into())];
        let aliases = [("near", 100), ("~ottla~red~feed", 200)].map(|(name, id)| AliasEntry {
            name: TopicName::stored(name).unwrap(),
            id: TopicId(id),
            topic: MIRROR.topic,
        });
        entries.extend(aliases.clone().map(|alias| SecurityEntry::Alias(alias.into())));
        let changes = entries.into_iter().map(SecurityChange::Put).collect();
        link.fixture.apply(CommandBody::ChangeSecurity(changes));

        link.reverse(10);
        let state = &link.fixture.state;
        for before in aliases {
            let after = state.security.colliding_alias(&before.name).unwrap();
            assert_eq!(after.topic, TopicId(3));
            assert_ne!(after.id, before.id, "an id never names other records");
        }
        assert_eq!(state.group_offsets(&"g".into(), None)[&partition(3, 0)].offset, Offset(kept));
    }
}

#[test]
fn the_uncommitted_objects_of_a_deleted_link_are_orphans() {
    let mut link = Linked::new();
    let name = ObjectName::merged(link.job, MERGE_NONCE, JobOutput(0), Attempt(0));
    link.fixture.apply(CommandBody::ChangeJob(JobChange::Delete(link.job)));
    assert_eq!(link.fixture.state.standings(&[name]), [ObjectStanding::Orphan]);
    link.fixture.apply(CommandBody::AcceptLoss);
    assert_eq!(link.fixture.state.standings(&[name]), [ObjectStanding::Foreign]);
}

/// A failover with an open transaction, own records, and a reversal that cuts them.
pub(super) fn mirrors_log() -> Vec<Command> {
    let mut link = Linked::new();
    link.append((MIRROR, 0), 0..=9, 0, &[(2, 7, None), (5, 8, None)]).unwrap();
    assert_eq!(link.bounds(MIRROR), [0, 2, 10]);
    link.append((MIRROR, 10), 10..=19, 0, &[(12, 7, Some(false))]).unwrap();
    assert_eq!(link.bounds(MIRROR), [0, 5, 20]);
    assert_eq!(link.copy_offset(4), 4);
    link.change(MirrorChange::FollowEpoch(LeaderEpoch(1_000)));
    assert_eq!(link.fixture.state.leader_epoch(), LeaderEpoch(1_001));
    for _ in 0..2 {
        link.switch(Vec::new());
        assert_eq!(link.bounds(MIRROR), [0, 21, 21]);
    }
    let configs = link.fixture.state.topic_info(MIRROR.topic).unwrap().configs.clone();
    assert_eq!(MirrorConfigs::switched_at(&configs), Some(vec![Offset(5)]));
    assert_eq!(link.append((MIRROR, 21), 21..=29, 0, &[]), Ok(false));
    assert_eq!(link.fixture.commit(vec![batch(MIRROR, 3, producer(7, 0, 0))]), [appended(21)]);
    for _ in 0..2 {
        link.reverse(15);
        // Both aborted transactions have lost their markers.
        assert_eq!(link.bounds(partition(3, 0)), [0, 2, 10]);
        assert_eq!(link.bounds(partition(4, 0)), [15, 24, 24]);
    }
    let edges = [(12, 7, Some(false)), (20, 8, Some(true))];
    assert_eq!(link.append((partition(3, 0), 10), 10..=20, 0, &edges), Ok(true));
    assert_eq!(link.bounds(partition(3, 0)), [0, 21, 21]);
    link.fixture.log
}

#[test]
fn a_failover_aborts_open_transactions_and_a_reversal_saves_the_surplus() {
    assert!(!mirrors_log().is_empty());
}

/// A failover, a reversal without surplus, and a failback, with a producer and a group that keep running.
pub(super) fn failback_log() -> Vec<Command> {
    let mut link = Linked::at_level(16);
    let foreign = link.new_producer();
    link.append((MIRROR, 0), 0..=9, 0, &[]).unwrap();
    link.switch(Vec::new());
    let own = link.new_producer();
    assert!(own >= crate::semantics::PRODUCER_ID_BAND, "{own}");
    assert_eq!(link.fixture.state.accepted_losses(), 0, "the same counter tells both");
    for (id, sequence, offset) in [(foreign, 40, 10), (own, 0, 11)] {
        let written = link.fixture.commit(vec![batch(MIRROR, 1, producer(id, 0, sequence))]);
        assert_eq!(written, [appended(offset)]);
    }
    let committed = CommittedOffset { offset: Offset(9), leader_epoch: 1, metadata: "".into() };
    let author = link.fixture.author;
    let offsets = vec![(MIRROR, committed)];
    let commit = CommitOffsets { author, group: "g".into(), fence: None, offsets };
    link.fixture.apply(CommandBody::CommitOffsets(commit));

    link.reverse(12);
    assert_eq!(link.copy_offset(3), 3, "the new source has processed less");
    link.append((MIRROR, 12), 12..=19, 0, &[]).unwrap();
    link.switch(Vec::new());
    for (id, sequence, offset) in [(foreign, 45, 20), (own, 5, 21)] {
        let written = link.fixture.commit(vec![batch(MIRROR, 1, producer(id, 0, sequence))]);
        assert_eq!(written, [appended(offset)], "it has written to the other site meanwhile");
    }
    link.fixture.log
}

#[test]
fn producers_and_groups_continue_through_a_failover_and_a_failback() {
    assert!(!failback_log().is_empty());
}

/// An exact point whose group and document are at a position.
fn point_at(records: PointRecords, position: u8) -> CommandBody {
    let write = DocumentWrite { key: "position".into(), value: Some(vec![position].into()) };
    let groups = group_at(position.into());
    CommandBody::CopyPoint(CopyPoint { records, groups, documents: vec![write], is_exact: true })
}

/// Points with and without records, their late copies, and a point whose records are refused.
pub(super) fn points_log() -> Vec<Command> {
    let mut link = Linked::at_level(16);
    let first = point_at(PointRecords::Object(link.object((MIRROR, 0), 0..=9, 0, &[]).into()), 4);
    assert_eq!(link.commit(first.clone()), Ok(true));
    assert_eq!(link.point(), (10, 4, 4, true));
    let mut empty = |position| {
        link.fixture.output += 1;
        let output = JobOutput(link.fixture.output - 1);
        point_at(PointRecords::Empty { job: link.job, lease: link.lease, output }, position)
    };
    let [second, third] = [empty(6), empty(8)];
    assert_eq!([&second, &third].map(|point| link.commit(point.clone())), [Ok(true); 2]);
    assert_eq!([first, second].map(|late| link.commit(late)), [Ok(false); 2]);
    assert_eq!(link.point(), (10, 8, 8, true));

    let refused = link.object((MIRROR, 5), 5..=19, 0, &[]);
    assert_eq!(link.commit(point_at(PointRecords::Object(refused.into()), 9)), Ok(false));
    assert_eq!(link.point(), (10, 8, 8, false));
    let late = link.object((MIRROR, 10), 10..=19, 0, &[]);
    link.fixture.apply(CommandBody::ChangeJob(JobChange::Pause(link.job)));
    assert_eq!(link.commit(point_at(PointRecords::Object(late.into()), 9)), Err(Fenced));
    assert_eq!(link.point(), (10, 8, 8, false));
    link.fixture.log
}

#[test]
fn a_point_is_stored_together_with_its_records_or_not_at_all() {
    assert!(!points_log().is_empty());
}

//! Samples of every kind, which the tests of this folder share.

mod cuts;
mod documents;
mod encoding;
mod errors;
mod golden;
mod inline;
mod inspection;
mod jobs;
mod locating;
mod merges;
mod mirrors;
mod namespace_limits;
mod security;
mod share;
mod staging;
mod surveys;
mod transactions;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use ottla_format::command::{
    AssignRefusal, BatchOutcome, BatchRefusal, CommandReply, CommittedOffset,
    CreatePartitionsRefusal, CreateTopicRefusal, EntityConfigs, EntityKind, Fenced, GroupKind,
    GroupMember, GroupMetadata, LeaseRefusal, LevelRefusal, MergeOutcome, ObjectOutcome,
    PartitionTrim, RegisterRefusal, TextTooLong, TrimRefusal,
};
use ottla_format::feature_level::FeatureLevel;
use ottla_model::{
    AppliedIndex, Attempt, Az, BrokerAuthor, BrokerEpoch, BrokerId, BrokerProfile, BytePosition,
    ClusterId, Endpoint, ExtentFlags, GroupEpoch, GroupId, HostPort, JobId, JobOutput, LeaderEpoch,
    LeaseEpoch, LeaseNonce, ObjectId, ObjectName, ObjectSeq, Offset, PartitionId, PartitionIndex,
    ProcessNonce, ProducerEpoch, ProducerId, Sequence, TimestampMs, TopicId, TopicName,
};

use self::errors::errors;
use self::inspection::inspection_results;
use super::*;
use crate::view::{
    Change, ClusterView, Extent, ExtentBytes, ObjectRange, ObjectRef, PartitionSnapshot, TopicInfo,
};
use crate::watch::{InterestChange, WatchStart};
use crate::{
    Absence, AbsentBroker, BrokerInfo, BucketHour, CondemnedObject, CondemnedPage, ExtentPage,
    ExtentTotals, FindExtents, GroupState, GroupSummary, HeldLease, KnownObject, MemberRole,
    MemberStatus, MergePlan, ObjectStanding, OffsetRecord, OffsetRecordContent, OffsetsTopicPage,
    OffsetsTopicRead, OldOffsets, PartitionBounds, PlanMerge, PlannedExtent, ProducerStatus,
    QuorumStatus, Session, SweepMark, TimestampQuery, TopicStorage,
};

const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(3), epoch: BrokerEpoch(300) };
const PARTITION: PartitionId = PartitionId { topic: TopicId(0xa), index: PartitionIndex(7) };
const BOUNDS: PartitionBounds = PartitionBounds {
    log_start: Offset(5),
    high_watermark: Offset(1_000),
    last_stable: Offset(900),
};

fn wal_name() -> ObjectName {
    ObjectName::wal(AUTHOR, ProcessNonce(u64::MAX), ObjectSeq(18), Attempt(1))
}

fn merged_name() -> ObjectName {
    ObjectName::merged(JobId(1), LeaseNonce(7), JobOutput(2), Attempt(0))
}

fn queries() -> Vec<Query> {
    let group = GroupId::from("readers");
    vec![
        Query::RenewSession(AUTHOR),
        Query::PartitionBounds(PARTITION),
        Query::FindExtents(FindExtents {
            partition: PARTITION,
            from: Offset(40),
            max_bytes: 1 << 20,
        }),
        Query::FindTimestamp(PARTITION, TimestampQuery::AtOrAfter(TimestampMs(-1))),
        Query::FindTimestamp(PARTITION, TimestampQuery::Max),
        Query::Group(group.clone()),
        Query::GroupMetadata(group.clone()),
        Query::GroupOffsetPage { group: group.clone(), after: Some(PARTITION), max: 1_000 },
        Query::GroupOffsets { group: group.clone(), partitions: None },
        Query::GroupOffsets { group: group.clone(), partitions: Some(vec![PARTITION]) },
        Query::OldOffsets {
            groups: vec![group.clone()],
            after: Some(PARTITION),
            age_ms: 604_800_000,
        },
        Query::FeatureLevel,
        Query::GroupsWithMembers { after: None, max: 64 },
        Query::GroupsWithMembers { after: Some(group.clone()), max: 64 },
        Query::Groups { after: None, max: 64 },
        Query::Groups { after: Some(group), max: 64 },
        Query::Condemned { max: 1_000 },
        Query::Standings(vec![wal_name(), merged_name()]),
        Query::Applied,
        Query::Brokers,
        Query::Lease(JobId::SWEEP),
        Query::PartitionsWithRecords,
        Query::PlanMerge(PlanMerge { before: ObjectId(300), except: vec![ObjectId(7)] }),
        Query::Objects { after: Some(ObjectId(300)), max: 1_000 },
        Query::ExtentsIn(vec![ObjectId(300), ObjectId(7)]),
        Query::TopicStorage { after: None, extents_max: 1_000_000 },
        Query::Quorum,
        Query::TopicSizes(vec![TopicId(0xa), TopicId(0xb)]),
        Query::PartitionProducers { partition: PARTITION, max: 300 },
        Query::EntityConfigs,
        Query::FindProducers(vec![(PARTITION, ProducerId(1_000))]),
        Query::BucketHour,
        Query::ReportMissing(ObjectId(5)),
        Query::TakeMissingObjects,
        Query::TrimsBehindLost(vec![ObjectId(300), ObjectId(7)]),
        Query::OffsetsTopic(vec![OffsetsTopicRead { partition: PARTITION.index, from: Offset(7) }]),
        Query::AbsentBrokers,
        Query::ProveStore,
        Query::InlineExtents { after: Some((PARTITION, Offset(40))), bytes_max: 1 << 20 },
        Query::SpareIds { client: u64::MAX, are_needed: true },
        Query::AwaitArchive,
        Query::Archived(Some(AppliedIndex(300))),
        Query::ArchivedUpTo(AppliedIndex(300)),
        Query::Transactions { after: Some("billing-1".into()), only_open: true },
        Query::Transaction("billing-1".into()),
        merges::next(),
        Query::OpenRanges(PARTITION),
        Query::PendingOffsets(GroupId::from("readers")),
    ]
    .into_iter()
    .chain(merges::queries())
    .chain(surveys::queries())
    .chain(share::queries())
    .chain(jobs::queries())
    .chain(cuts::queries())
    .chain(documents::queries())
    .chain([mirrors::queries(), namespace_limits::queries()].concat())
    .chain([Query::TableLanes, Query::StorageCharges(Some(vec!["red".into()]))])
    .chain([inline::queries(), locating::queries().into(), staging::queries()].concat())
    .collect::<Vec<_>>()
}

fn storage_charges() -> QueryResult {
    use crate::RecordHolder::{Cut, Group, Table, TransactionalId, Unknown};
    let topic = TopicName::new("orders").unwrap();
    let hold = |holder| crate::ChargedHold {
        holder,
        topic: topic.clone(),
        alias: TopicName::new("feed").ok(),
        bytes: 9_000,
    };
    let holders = [Table, Group("g".into()), TransactionalId("t".into()), Cut("c".into()), Unknown];
    let charges = crate::StorageCharges {
        table_bytes: 1 << 40,
        largest_table: Some(topic.clone()),
        held_elsewhere_bytes: 5,
        held_by_others_bytes: 7,
        holds: holders.map(hold).into(),
    };
    QueryResult::StorageCharges([("red".into(), charges)].into())
}

fn object(id: u64) -> Arc<ObjectRef> {
    Arc::new(ObjectRef { id: ObjectId(id), name: wal_name(), size: 9_000 })
}

fn extent(base: i64, bytes: ExtentBytes) -> Arc<Extent> {
    Arc::new(Extent {
        base_offset: Offset(base),
        last_offset: Offset(base + 9),
        max_timestamp: TimestampMs(1_700_000_000_000),
        flags: ExtentFlags::LOG_APPEND_TIME,
        bytes,
    })
}

fn in_object(base: i64, object: &Arc<ObjectRef>) -> Arc<Extent> {
    let range = ObjectRange { object: object.clone(), position: BytePosition(64), length: 500 };
    extent(base, ExtentBytes::Object(range))
}

/// Extents of one object, of another, by value, and of the other again.
fn extents() -> Vec<Arc<Extent>> {
    let (first, second) = (object(1), object(2));
    let inline = extent(30, ExtentBytes::Inline(Bytes::from_static(b"a batch")));
    vec![
        in_object(0, &first),
        in_object(10, &first),
        in_object(20, &second),
        inline,
        in_object(40, &second),
    ]
}

fn group() -> GroupState {
    let member = GroupMember {
        member_id: "m-1".into(),
        instance_id: Some("static-1".into()),
        client_id: "app".into(),
        client_host: "/127.0.0.1".into(),
        session_timeout_ms: 45_000,
        rebalance_timeout_ms: 300_000,
        protocols: vec![("range".into(), Bytes::from_static(b"\0\x01topic"))],
        assignment: Bytes::from_static(b"\0\x01assigned"),
    };
    let metadata = GroupMetadata {
        generation: 3,
        protocol_type: "consumer".into(),
        protocol: Some("range".into()),
        leader: None,
        members: vec![member],
        application: Bytes::new(),
    };
    let offset = CommittedOffset { offset: Offset(42), leader_epoch: -1, metadata: "note".into() };
    GroupState {
        kind: GroupKind::Classic,
        metadata: Some(metadata),
        offsets: BTreeMap::from([(PARTITION, offset)]),
    }
}

fn offset_record(content: OffsetRecordContent) -> OffsetRecord {
    OffsetRecord { offset: Offset(1 << 60), group: "readers".into(), content }
}

fn group_results() -> Vec<QueryResult> {
    let of_offset = |committed| {
        let topic = TopicName::new("orders").unwrap();
        offset_record(OffsetRecordContent::Offset(topic, PARTITION.index, committed))
    };
    let of_group = |metadata| offset_record(OffsetRecordContent::Group(metadata));
    vec![
        QueryResult::Group(Some(group())),
        QueryResult::Group(None),
        QueryResult::GroupOffsets(group().offsets),
        QueryResult::OldOffsets(OldOffsets {
            until: TimestampMs(1_700_000_000_000),
            partitions: [(GroupId::from("a"), vec![PARTITION])].into(),
            last: Some((GroupId::from("a"), PARTITION)),
        }),
        QueryResult::FeatureLevel(FeatureLevel(6)),
        QueryResult::Applied(AppliedIndex(77)),
        QueryResult::Group(Some(GroupState { kind: GroupKind::Consumer, ..group() })),
        QueryResult::OffsetsTopic(OffsetsTopicPage {
            records: vec![Vec::new(), vec![of_offset(group().offsets.remove(&PARTITION))]],
            ..OffsetsTopicPage::default()
        }),
        QueryResult::OffsetsTopic(OffsetsTopicPage {
            records: vec![vec![
                of_offset(None),
                of_group(None),
                of_group(group().metadata.map(Arc::new)),
            ]],
            ..OffsetsTopicPage::default()
        }),
        QueryResult::Trims(vec![PartitionTrim { partition: PARTITION, log_start: Offset(1_000) }]),
        QueryResult::InlineExtents(crate::InlinePage {
            extents: vec![crate::InlineExtent {
                partition: PARTITION,
                base_offset: Offset(40),
                last_offset: Offset(49),
                max_timestamp: TimestampMs(1_700_000_000_000),
                flags: ExtentFlags::LOG_APPEND_TIME,
                bytes: Bytes::from_static(b"a batch"),
            }],
            has_more: true,
        }),
        QueryResult::SpareIds(true),
        QueryResult::Archived(Some(AppliedIndex(300))),
    ]
}

fn results() -> Vec<QueryResult> {
    let page = CondemnedPage {
        due: vec![CondemnedObject { id: ObjectId(5), name: merged_name(), size: 70 }],
        condemned: 9,
        objects: 1_000,
        applied: AppliedIndex(77),
        mark: SweepMark { epochs: 4, fenced: 2, decided: 300 },
    };
    let standings = vec![
        ObjectStanding::Committed,
        ObjectStanding::Undecided,
        ObjectStanding::Orphan,
        ObjectStanding::Foreign,
    ];
    let mut results = vec![
        QueryResult::Session(Ok(Session {
            cluster: ClusterId(u128::MAX),
            session_ms: 9_000,
            controllers: vec![HostPort::new("10.0.0.1", 9093)],
        })),
        QueryResult::Session(Err(Fenced)),
        QueryResult::PartitionBounds(Some(BOUNDS)),
        QueryResult::PartitionBounds(None),
        QueryResult::Extents(ExtentPage {
            bounds: Some(BOUNDS),
            extents: extents(),
            aborted: Vec::new(),
        }),
        QueryResult::Groups(vec![GroupId::from("a"), GroupId::from("b")]),
        QueryResult::GroupSummaries(vec![GroupSummary {
            id: GroupId::from("a"),
            kind: GroupKind::Classic,
            protocol_type: "connect".into(),
            has_members: true,
        }]),
        QueryResult::Condemned(page),
        QueryResult::BucketHour(Some(BucketHour { elapsed_ms: 300, bytes: 1 << 40 })),
        QueryResult::Standings(standings),
        QueryResult::Brokers(vec![broker()]),
        QueryResult::PartitionsWithRecords(7),
        QueryResult::Lease(None),
        QueryResult::Lease(Some(HeldLease { epoch: LeaseEpoch(4_000), holder: AUTHOR })),
        QueryResult::MergePlan(merges::plan()),
        merges::step(),
        QueryResult::Objects(vec![KnownObject {
            id: ObjectId(3),
            name: merged_name(),
            size: 9_000,
            live_bytes: 4_000,
            extents: 3,
            level: 1,
            condemned_at: Some(TimestampMs(5)),
        }]),
        QueryResult::TopicStorage(vec![TopicStorage {
            topic: PARTITION.topic,
            name: TopicName::new("orders").unwrap(),
            partitions: 12,
            levels: vec![ExtentTotals { extents: 3, bytes: 9_000 }, ExtentTotals::default()],
        }]),
    ];
    results.extend(group_results());
    results.extend(transactions::results().into_iter().chain(merges::results()));
    results.extend(surveys::results().into_iter().chain(share::results()).chain(jobs::results()));
    results.extend(cuts::results());
    results.extend(documents::results());
    results.extend(mirrors::results());
    results.extend(namespace_limits::results());
    results.extend([QueryResult::TableLanes(5), storage_charges()]);
    results.extend([inline::result(), locating::result()]);
    results.extend(staging::results());
    results
}

#[expect(clippy::too_many_lines, reason = "a table")]
fn replies() -> Vec<AppliedCommand> {
    let (base_offset, log_start) = (Offset(40), Offset(5));
    let append_time = Some(TimestampMs(1_700_000_000_000));
    let batches = [
        BatchOutcome::Appended { base_offset, append_time, log_start },
        BatchOutcome::Duplicate { base_offset, append_time: None, log_start },
        BatchOutcome::Refused(BatchRefusal::UnknownPartition),
        BatchOutcome::Refused(BatchRefusal::OutOfOrderSequence),
        BatchOutcome::Refused(BatchRefusal::StaleProducerEpoch),
        BatchOutcome::Refused(BatchRefusal::DuplicateSequence),
    ];
    let outcomes = vec![
        ObjectOutcome::Committed(batches.into()),
        ObjectOutcome::Abandoned,
        ObjectOutcome::NotYet { next: ObjectSeq(300) },
        ObjectOutcome::Fenced,
        ObjectOutcome::BelowFrontier,
    ];
    let collides = CreateTopicRefusal::Collides(TopicName::new("a.b").unwrap());
    let lower = LevelRefusal::Lower { current: FeatureLevel(2) };
    let unknown_level = LevelRefusal::Unknown { broker: BrokerId(7), knows: FeatureLevel(1) };
    let too_long = TextTooLong { what: "a text of the command", bytes: 300, max: 249 };
    let replies = vec![
        CommandReply::Registered(Ok(BrokerEpoch(301))),
        CommandReply::Registered(Err(RegisterRefusal::ReplacedByNewer)),
        CommandReply::ObjectOutcomes(outcomes),
        CommandReply::TopicCreated(Ok(())),
        CommandReply::TopicCreated(Err(CreateTopicRefusal::Exists(TopicId(1)))),
        CommandReply::TopicCreated(Err(collides)),
        CommandReply::TopicCreated(Err(CreateTopicRefusal::TooManyPartitions)),
        CommandReply::TopicDeleted(true),
        CommandReply::PartitionsCreated(Ok(())),
        CommandReply::PartitionsCreated(Err(CreatePartitionsRefusal::UnknownTopic)),
        CommandReply::PartitionsCreated(Err(CreatePartitionsRefusal::Fewer { current: 4 })),
        CommandReply::PartitionsCreated(Err(CreatePartitionsRefusal::TooManyPartitions)),
        CommandReply::ProducerIds(Ok(ProducerId(1_000))),
        CommandReply::OffsetsCommitted(Ok(vec![PARTITION])),
        CommandReply::GroupStored(Err(Fenced)),
        CommandReply::TimeStepped(false),
        CommandReply::FeatureLevel(Err(lower)),
        CommandReply::Done,
        CommandReply::TextTooLong(too_long),
        CommandReply::AuthorFenced,
        CommandReply::GroupTaken(Ok(GroupEpoch(4_000))),
        CommandReply::ObjectsForgotten(Err(Fenced)),
        CommandReply::LeaseGranted(Ok(LeaseEpoch(4_000))),
        CommandReply::LeaseGranted(Err(LeaseRefusal::Fenced)),
        CommandReply::LeaseGranted(Err(LeaseRefusal::Held(AUTHOR))),
        CommandReply::PartitionsTrimmed(vec![
            Ok(Offset(7)),
            Err(TrimRefusal::UnknownPartition),
            Err(TrimRefusal::BehindEnd { end: Offset(9) }),
        ]),
        CommandReply::MergeCommitted(Ok(MergeOutcome::Committed { extents: 300 })),
        CommandReply::MergeCommitted(Ok(MergeOutcome::DecidedEarlier)),
        CommandReply::MergeCommitted(Err(Fenced)),
        CommandReply::TopicConfigsChanged(true),
        CommandReply::ConfigsDiffer,
        CommandReply::ReplicasAssigned(Ok(())),
        CommandReply::ReplicasAssigned(Err(AssignRefusal::UnknownTopic)),
        CommandReply::ReplicasAssigned(Err(AssignRefusal::InvalidPartition)),
        CommandReply::ReplicasAssigned(Err(AssignRefusal::TooManyReplicas)),
        CommandReply::FeatureLevel(Err(unknown_level)),
        CommandReply::Registered(Err(RegisterRefusal::UnknownFeatureLevel {
            level: FeatureLevel(3),
        })),
        security::reply(),
    ];
    let applied = |reply| AppliedCommand { index: AppliedIndex(1 << 40), reply };
    let later = transactions::replies().into_iter().chain([CommandReply::MergeFinished(Ok(()))]);
    let later = later.chain(share::replies()).chain([CommandReply::SequencesSkipped(Ok(()))]);
    replies
        .into_iter()
        .chain(later)
        .chain(jobs::replies())
        .chain(documents::replies())
        .chain(mirrors::replies())
        .map(applied)
        .collect()
}

fn broker() -> BrokerInfo {
    let address = HostPort::new("broker-1.example", 9092);
    let profile = BrokerProfile {
        az: Az("eu-west-1a".to_owned()),
        endpoints: [Endpoint { listener: "PLAINTEXT".to_owned(), address: address.clone() }].into(),
        internal: address,
        software: "1.2.3".to_owned(),
        feature_level: FeatureLevel(2),
    };
    BrokerInfo { author: AUTHOR, profile: profile.into(), draining: true }
}

fn events() -> Vec<WatchEvent> {
    let broker = broker();
    let configs = [("message.timestamp.type".to_owned(), "LogAppendTime".to_owned())].into();
    let name = TopicName::new("orders.v1").unwrap();
    let topic = Arc::new(TopicInfo::new(PARTITION.topic, name, 16, 3, configs));
    let applied = AppliedIndex(9);
    let view = ClusterView {
        applied,
        brokers: vec![broker.clone()],
        topics: vec![topic.clone()],
        partitions: vec![PartitionSnapshot { partition: PARTITION, bounds: BOUNDS }],
        ..ClusterView::default()
    };
    let assignment = Arc::new([(7, vec![BrokerId(3), BrokerId(2)])].into());
    let assigned = Arc::new(TopicInfo { assignment, ..TopicInfo::clone(&topic) });
    let extended = ClusterView {
        absent_brokers: [broker.clone()].into(),
        leader_epoch: LeaderEpoch(300),
        topics: vec![topic.clone(), assigned.clone()],
        ..view.clone()
    };
    let moves = [
        Change::Topic(assigned),
        Change::AbsentBrokers([broker.clone()].into()),
        Change::LeaderEpoch(LeaderEpoch(300)),
    ];
    let changed = || Change::Partition { partition: PARTITION, bounds: BOUNDS, extents: extents() };
    let changes = [
        Change::Topic(topic),
        Change::TopicDeleted(TopicId(4)),
        changed(),
        Change::Broker(broker.clone()),
        Change::BrokerGone(BrokerId(2)),
        changed(),
    ];
    vec![
        WatchEvent::Reset(view.into()),
        WatchEvent::Changes { applied, changes: changes.into() },
        WatchEvent::Changes { applied, changes: [].into() },
        WatchEvent::Offsets(vec![PartitionSnapshot { partition: PARTITION, bounds: BOUNDS }]),
        WatchEvent::Reset(extended.into()),
        inline::event(),
        WatchEvent::Changes { applied, changes: moves.into() },
        security::piece(),
        security::changes(),
        transactions::abort(),
        merges::compacted(),
        share::moved(),
        WatchEvent::Changes { applied, changes: [Change::BrokerAbsent(broker)].into() },
    ]
}

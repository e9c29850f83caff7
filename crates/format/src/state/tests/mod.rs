//! Samples of every kind, which the tests of this folder share.

mod encoding;
mod share;
mod staged;

use std::sync::Arc;

use ottla_model::{
    AppliedIndex, Attempt, Az, BrokerAuthor, BrokerEpoch, BrokerId, BrokerProfile, BytePosition,
    Endpoint, ExtentFlags, GroupEpoch, GroupId, GroupNumber, HostPort, JobId, JobOutput,
    LeaseEpoch, LeaseNonce, ObjectId, ObjectName, ObjectSeq, Offset, PartitionId, PartitionIndex,
    ProcessNonce, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Sequence, TimestampMs, TopicId,
    TopicName, TransactionState,
};

use super::*;
use crate::checkpoint::CheckpointHead;
use crate::codec::{ByteReader, DecodeError, put_bytes};
use crate::command::{
    BatchOutcome, BatchRefusal, CommittedOffset, EntityConfigs, EntityKind, GroupFence, GroupKind,
    GroupMetadata, ObjectOutcome,
};
use crate::feature_level::{self, FeatureLevel};
use crate::golden;
use crate::software_version::SoftwareVersion;

fn extent(at: i64) -> ExtentEntry {
    let flags = if at % 2 == 1 { ExtentFlags::LOG_APPEND_TIME } else { ExtentFlags::NONE };
    ExtentEntry {
        base_offset: Offset(at * 10),
        last_offset_delta: 9,
        max_timestamp: TimestampMs(1_700_000_000_000 + at),
        flags,
        location: ExtentLocation::Object {
            object: ObjectId(at as u64),
            position: BytePosition(64),
            length: 1_000,
        },
    }
}

fn inline(at: i64, length: usize) -> ExtentEntry {
    let flags = ExtentFlags::FINAL_HEADERS.with(ExtentFlags::TRANSACTIONAL);
    let location = ExtentLocation::Inline(vec![0xab; length].into());
    ExtentEntry { flags, location, ..extent(at) }
}

fn wal_object(status: ObjectStatus) -> ObjectEntry {
    let author = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(2) };
    let name = ObjectName::wal(author, ProcessNonce(0xfeed), ObjectSeq(3), Attempt(4));
    ObjectEntry {
        name,
        size: 9_000,
        live_bytes: 8_000,
        references: 2,
        status,
        level: 0,
        dead_since: ObjectEntry::UNTRACKED,
    }
}

fn merged_object(status: ObjectStatus) -> ObjectEntry {
    let name = ObjectName::merged(JobId(300), LeaseNonce(0xfeed), JobOutput(2), Attempt(1));
    ObjectEntry { name, ..wal_object(status) }
}

fn new_producer() -> ProducerEntry {
    let mut entry = producer(2);
    entry.began_with_zero = true;
    entry
}

fn producer(batches: i32) -> ProducerEntry {
    let mut entry = ProducerEntry::new(ProducerEpoch(2));
    entry.last_use = TimestampMs(1_700_000_000_000);
    for at in 0..batches {
        entry.push(RecentBatch {
            base_sequence: Sequence(i32::MAX - 1),
            last_sequence: Sequence(at),
            base_offset: Offset(i64::from(at) * 5),
            append_time: TimestampMs::NONE,
        });
    }
    entry
}

/// A record of each kind. New samples go to the end, like those in the golden file.
#[expect(clippy::too_many_lines, reason = "a table")]
fn samples() -> Vec<StateRecord> {
    let partition = PartitionId { topic: TopicId(0xa), index: PartitionIndex(3) };
    let profile = BrokerProfile {
        az: Az("a".to_owned()),
        endpoints: [Endpoint {
            listener: "PLAINTEXT".to_owned(),
            address: HostPort::new("broker-1.example", 9092),
        }]
        .into(),
        internal: HostPort::new("10.0.0.1", 9093),
        software: "1.2.3".to_owned(),
        feature_level: FeatureLevel::NONE,
    };
    let replaced =
        |nonce, epoch| ReplacedProcess { nonce: ProcessNonce(nonce), epoch: BrokerEpoch(epoch) };
    let broker = BrokerEntry {
        epoch: BrokerEpoch(5),
        nonce: ProcessNonce(0xfeed),
        profile: profile.into(),
        status: BrokerStatus::Draining,
        next: ObjectSeq(20),
        frontier: ObjectSeq(18),
        replaced: vec![replaced(1, 0), replaced(2, 0)],
        forgotten: BrokerEpoch(0),
    };
    let new_broker = BrokerEntry {
        profile: Arc::new(BrokerProfile {
            feature_level: FeatureLevel(2),
            ..(*broker.profile).clone()
        }),
        replaced: vec![replaced(1, 3), replaced(2, 4)],
        forgotten: BrokerEpoch(2),
        ..broker.clone()
    };
    let fenced_broker = BrokerEntry { status: BrokerStatus::FencedDraining, ..new_broker.clone() };
    let aside_broker = BrokerEntry { status: BrokerStatus::Aside, ..new_broker.clone() };
    let batches = vec![
        BatchOutcome::Appended {
            base_offset: Offset(7),
            append_time: Some(TimestampMs(9)),
            log_start: Offset(0),
        },
        BatchOutcome::Duplicate { base_offset: Offset(3), append_time: None, log_start: Offset(1) },
        BatchOutcome::Refused(BatchRefusal::UnknownPartition),
        BatchOutcome::Refused(BatchRefusal::OutOfOrderSequence),
        BatchOutcome::Refused(BatchRefusal::StaleProducerEpoch),
    ];
    let metadata = GroupMetadata {
        generation: 1,
        protocol_type: "consumer".into(),
        protocol: None,
        leader: None,
        members: vec![],
        application: bytes::Bytes::new(),
    };
    let offset =
        CommittedOffset { offset: Offset(42), leader_epoch: -1, metadata: Arc::from("note") };
    let at = TimestampMs(1_700_000_000_000);
    let idle = |id: &str, metadata| GroupEntry {
        id: GroupId::from(id),
        kind: GroupKind::Classic,
        idle_since: Some(at),
        metadata,
        written_at: None,
    };
    let assigned = |name: &str| TopicEntry {
        name: TopicName::new(name).unwrap(),
        partitions: 50,
        replication_factor: 3,
        configs: Default::default(),
        first_new_producer: ProducerId(0),
        assignment: Arc::new(
            [(0, vec![BrokerId(2), BrokerId(1)]), (7, vec![BrokerId(300)])].into(),
        ),
    };
    let deleted =
        (TopicName::new("orders.v1").unwrap(), vec![PartitionIndex(0), PartitionIndex(300)]);
    let tombstone = |offsets| TombstoneEntry { at, group: GroupId::from("readers"), offsets };
    let mut samples = vec![
        StateRecord::Counters(Counters {
            time: at,
            wall_offset_ms: -86_400_000,
            next_broker_epoch: BrokerEpoch(6),
            next_object: ObjectId(300),
            next_producer_id: ProducerId(2_000),
            next_group: GroupNumber(9),
            feature_level: FeatureLevel(1),
            ..Counters::START
        }),
        StateRecord::Topic(
            TopicId(0xa),
            TopicEntry {
                name: TopicName::new("orders.v1").unwrap(),
                partitions: 16,
                replication_factor: 3,
                configs: [("cleanup.policy".to_owned(), "delete".to_owned())].into(),
                first_new_producer: ProducerId(0),
                assignment: Arc::default(),
            },
        ),
        StateRecord::Topic(
            TopicId(0xa),
            TopicEntry {
                name: TopicName::new("orders.v1").unwrap(),
                partitions: 16,
                replication_factor: 3,
                configs: Default::default(),
                first_new_producer: ProducerId(2_000),
                assignment: Arc::default(),
            },
        ),
        StateRecord::Topic(TopicId(0xa), assigned("orders.v1")),
        StateRecord::Partition(
            partition,
            PartitionEntry { log_start: Offset(0), next_offset: Offset(40), extents: 4 },
        ),
        StateRecord::Extents(
            partition,
            Offset(0),
            (0..3).map(extent).chain([inline(3, 61)]).collect(),
        ),
        StateRecord::Producer(partition, ProducerId(7), producer(3)),
        StateRecord::Producer(partition, ProducerId(7), new_producer()),
        StateRecord::Objects(
            1,
            vec![
                (0, wal_object(ObjectStatus::Live)),
                (44, wal_object(ObjectStatus::Condemned { at })),
                (45, merged_object(ObjectStatus::Live)),
            ],
        ),
        StateRecord::Objects(
            2,
            vec![
                (0, wal_object(ObjectStatus::Live)),
                (1, ObjectEntry { level: 2, ..merged_object(ObjectStatus::Condemned { at }) }),
            ],
        ),
        StateRecord::Broker(BrokerId(1), broker),
        StateRecord::Broker(BrokerId(1), new_broker),
        StateRecord::Broker(BrokerId(1), fenced_broker),
        StateRecord::Broker(BrokerId(1), aside_broker),
        StateRecord::Outcome(BrokerId(1), ObjectSeq(18), ObjectOutcome::Abandoned),
        StateRecord::Outcome(
            BrokerId(1),
            ObjectSeq(19),
            ObjectOutcome::Committed(Arc::from(batches)),
        ),
        StateRecord::Outcome(
            BrokerId(1),
            ObjectSeq(20),
            ObjectOutcome::Committed(Arc::from([BatchOutcome::Refused(
                BatchRefusal::DuplicateSequence,
            )])),
        ),
        StateRecord::Group(GroupNumber(3), idle("", None)),
        StateRecord::Group(GroupNumber(7), idle("readers", Some(Arc::new(metadata.clone())))),
        StateRecord::Group(
            GroupNumber(7),
            GroupEntry {
                kind: GroupKind::Consumer,
                ..idle("readers", Some(Arc::new(metadata.clone())))
            },
        ),
        StateRecord::Group(
            GroupNumber(7),
            GroupEntry { written_at: Some(at), ..idle("readers", Some(Arc::new(metadata))) },
        ),
        StateRecord::GroupOffset(
            GroupNumber(7),
            partition,
            StoredOffset { committed: offset.clone(), committed_at: None },
        ),
        StateRecord::GroupOffset(
            GroupNumber(7),
            partition,
            StoredOffset { committed: offset, committed_at: Some(at) },
        ),
        StateRecord::DeletedTopics(vec![TopicId(0xb), TopicId(0x9)]),
        StateRecord::GroupFence(
            GroupNumber(7),
            GroupFence { epoch: GroupEpoch(4_000), sequence: 300 },
        ),
        StateRecord::Lease(
            JobId::SWEEP,
            LeaseEntry {
                epoch: LeaseEpoch(4_000),
                holder: BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(5) },
                outputs: None,
            },
        ),
        StateRecord::Lease(
            JobId::MERGE,
            LeaseEntry {
                epoch: LeaseEpoch(5_000),
                holder: BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(5) },
                outputs: Some(LeaseOutputs {
                    nonce: LeaseNonce(0xfeed),
                    next: JobOutput(300),
                    earlier: vec![LeaseNonce(1), LeaseNonce(2)],
                }),
            },
        ),
        StateRecord::ProducerIds(ProducerIdsEntry {
            assigned: vec![(ProducerId(1_000), at), (ProducerId(7_000), TimestampMs(at.0 + 1))],
            next_at_deletion: ProducerId(2_000),
        }),
        StateRecord::EntityConfigs(EntityConfigs::from([
            (
                [(EntityKind::Broker, None)].into(),
                [("log.cleaner.threads".to_owned(), "2".to_owned())].into(),
            ),
            (
                [(EntityKind::User, Some("alice".to_owned())), (EntityKind::ClientId, None)].into(),
                [("producer_byte_rate".to_owned(), "1000000".to_owned())].into(),
            ),
        ])),
        StateRecord::EntityConfigs(EntityConfigs::from([(
            [(EntityKind::Group, Some("readers".to_owned()))].into(),
            [("consumer.session.timeout.ms".to_owned(), "50000".to_owned())].into(),
        )])),
        StateRecord::Sweep(SweepEntry {
            confirmed: vec![Confirmation { before: at, at: TimestampMs(at.0 + 300) }],
            hour: Some(SweepHour { began: at, bytes: 1 << 40 }),
        }),
        StateRecord::Departure(BrokerId(1), DepartureEntry { at, vanished_after: None }),
        StateRecord::Departure(
            BrokerId(2),
            DepartureEntry { at, vanished_after: Some(BrokerEpoch(300)) },
        ),
        StateRecord::Forgotten(ForgottenEntry {
            processes: vec![replaced(0xfeed, 300), replaced(2, 4)],
            dropped: BrokerEpoch(2),
        }),
        StateRecord::TimeStep(TimeStepEntry { at, lowest_offset_ms: -86_400_000 }),
        StateRecord::OffsetsRetention(BrokerId(1), OffsetsRetentionEntry(604_800_000)),
        StateRecord::CatchUp(CatchUpEntry(5_000)),
        StateRecord::LeaderMoves(LeaderMovesEntry(300)),
        StateRecord::SettledObjects(SettledObjectsEntry {
            before: ObjectId(7),
            next: ObjectId(300),
            at,
        }),
        StateRecord::OffsetsTopic(assigned("__consumer_offsets")),
        StateRecord::Tombstone(PartitionIndex(28), 0, tombstone(Some(deleted))),
        StateRecord::Tombstone(PartitionIndex(28), 1, tombstone(None)),
    ];
    let entries = [
        crate::command::sample_entries(),
        crate::command::sample_owned_entries(),
        vec![crate::command::SecurityEntry::EscapedNames],
    ];
    let numbered = (300..).zip(entries.concat());
    samples.extend(numbered.map(|(number, entry)| StateRecord::Security(number, entry)));
    let refused = BatchOutcome::Refused(BatchRefusal::DuplicateSequence);
    let stored =
        BatchOutcome::Appended { base_offset: Offset(40), append_time: None, log_start: Offset(3) };
    let outcomes = [ObjectOutcome::Committed([stored, refused].into()), ObjectOutcome::Abandoned];
    samples.extend((1..).zip(outcomes).map(|(broker, outcome)| {
        StateRecord::InlineFlush(
            BrokerId(broker),
            InlineFlushEntry { seq: ObjectSeq(200), outcome, earlier: Vec::new() },
        )
    }));
    samples.extend(transaction_samples());
    samples.extend(rewrite_samples());
    samples.extend(share::samples());
    samples.extend(share::window_samples());
    samples.extend(index_samples());
    samples.extend(staged::samples());
    let marks = [(7, 1_700_000_000_000), (300, 1_700_000_060_000)]
        .map(|(end, at)| ArrivalMark { end: Offset(end), at: TimestampMs(at) });
    samples.push(StateRecord::Arrivals(partition, ArrivalsEntry { marks: marks.into() }));
    samples.push(job_sample());
    samples.push(document_sample());
    let long = vec![extent(7), inline(8, EXTENT_INLINE_BYTES_MAX + 1)];
    samples.push(StateRecord::Extents(partition, Offset(70), long));
    samples.sort_by_key(|sample| sample.key().to_bytes());
    samples
}

fn document_sample() -> StateRecord {
    let revision = ottla_model::AppliedIndex(301);
    StateRecord::Document(300, 2, DocumentEntry { key: "a/1".into(), revision, value: "7".into() })
}

fn job_sample() -> StateRecord {
    let owner = crate::command::WorkOwner {
        principal: ottla_model::Principal::user("ada"),
        groups: [].into(),
        host: "10.0.0.7".into(),
        is_stored_user: true,
        revoked: None,
    };
    let definition = crate::command::JobDefinition {
        kind: "mirror".into(),
        name: "orders".into(),
        spec: "topic=orders".into(),
        owner: Some(owner),
    };
    let entry = JobEntry {
        definition: Arc::new(definition),
        is_paused: true,
        checkpoint: crate::command::JobCheckpoint { revision: 300, bytes: "7".into() },
        failure: Some("no such topic".into()),
    };
    StateRecord::Job(JobId((1 << 32) + 300), entry)
}

fn transaction_samples() -> Vec<StateRecord> {
    use BatchRefusal::{OutsideTransaction, TransactionsFull, UnknownTransaction};
    let (producer, at) = (ProducerId(7), TimestampMs(1_700_000_000_000));
    let partition = PartitionId { topic: TopicId(0xa), index: PartitionIndex(3) };
    let refused =
        [UnknownTransaction, OutsideTransaction, TransactionsFull].map(BatchOutcome::Refused);
    let outcome = ObjectOutcome::Committed(refused.into());
    let entry = TransactionEntry {
        id: "billing-1".into(),
        epoch: ProducerEpoch(300),
        previous: Some(ProducerIdAndEpoch { id: producer, epoch: ProducerEpoch(299) }),
        timeout_ms: 60_000,
        state: TransactionState::Ongoing,
        started: at,
        ended: TimestampMs(at.0 - 5),
        ended_at: AppliedIndex(4_000),
        groups: vec![GroupId::from("readers")],
    };
    let committed =
        CommittedOffset { offset: Offset(42), leader_epoch: -1, metadata: "note".into() };
    vec![
        StateRecord::Outcome(BrokerId(9), ObjectSeq(18), outcome.clone()),
        StateRecord::InlineFlush(
            BrokerId(9),
            InlineFlushEntry { seq: ObjectSeq(200), outcome, earlier: Vec::new() },
        ),
        StateRecord::Transaction(producer, entry),
        StateRecord::AddedPartition(producer, partition, AddedPartitionEntry {}),
        StateRecord::PendingOffset(
            producer,
            0,
            partition,
            PendingOffsetEntry { committed, written_at: AppliedIndex(4_001) },
        ),
        StateRecord::OpenRange(partition, Offset(300), OpenRangeEntry { producer }),
        StateRecord::AbortedRange(
            partition,
            Offset(299),
            AbortedRangeEntry { producer, first: Offset(200), later_from: Offset(250) },
        ),
    ]
}

fn index_samples() -> [StateRecord; 2] {
    let partition = PartitionId { topic: TopicId(0xa), index: PartitionIndex(3) };
    let listed = ExtentEntry::from(&crate::command::sample_list(300)[0]);
    let indexed =
        ExtentEntry { flags: listed.flags.with(ottla_model::ExtentFlags::INDEXED), ..listed };
    let pinned =
        [7, 900].map(|id| PinnedObject { object: ottla_model::ObjectId(id), bytes: 2_000_000 });
    [
        StateRecord::Extents(partition, Offset(300), vec![indexed]),
        StateRecord::IndexObject(
            1_000,
            IndexObjectEntry {
                indexed_bytes: 2_000_000,
                pinned: pinned.into(),
                spans: vec![ListSpan { topic: partition.topic, ms: 3_600_000 }],
            },
        ),
    ]
}

fn rewrite_samples() -> [StateRecord; 2] {
    let at = TimestampMs(1_700_000_000_000);
    let objects = [at, ObjectEntry::ALL_LIVE, ObjectEntry::UNTRACKED].map(|dead_since| {
        ObjectEntry { dead_since, level: 4, ..merged_object(ObjectStatus::Live) }
    });
    let partition = PartitionId { topic: TopicId(0xa), index: PartitionIndex(3) };
    let progress = CompactionEntry {
        clean_until: Offset(300),
        expired_until: Offset(7),
        waiting: vec![(Offset(200), at)],
    };
    [
        StateRecord::Objects(900, (0..).zip(objects).collect()),
        StateRecord::Compaction(partition, progress),
    ]
}

fn head() -> CheckpointHead {
    CheckpointHead {
        feature_level: FeatureLevel(1),
        software: SoftwareVersion::new("1.2.3"),
        cluster: ottla_model::ClusterId(0xc1),
        applied: AppliedIndex(77),
        digest: 0xd1,
        meta: b"meta".to_vec(),
    }
}

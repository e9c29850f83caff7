//! Samples of every kind, which the tests of this folder share.

mod catch_up;
mod documents;
mod encoding;
mod from_broker;
mod mirrors;
mod owned;
mod share;
mod staged;
mod stored_jobs;
mod texts;
mod transactions;

use bytes::Bytes;
use ottla_model::{
    Attempt, Az, BatchProducer, BrokerAuthor, BrokerEpoch, BrokerId, BrokerProfile, BytePosition,
    Endpoint, ExtentFlags, GroupEpoch, GroupId, HostPort, JobId, JobOutput, LeaderEpoch,
    LeaseEpoch, LeaseNonce, ObjectId, ObjectSeq, Offset, PartitionId, PartitionIndex, ProcessNonce,
    ProducerEpoch, ProducerId, Sequence, TopicId, TopicName,
};

use super::*;
use crate::codec::{put_bytes, put_varint};

fn author(broker: i32, epoch: u64) -> BrokerAuthor {
    BrokerAuthor { broker: BrokerId(broker), epoch: BrokerEpoch(epoch) }
}

fn partition(topic: u128, index: i32) -> PartitionId {
    PartitionId { topic: TopicId(topic), index: PartitionIndex(index) }
}

fn batch(partition: PartitionId, position: u64, sequence: Option<i32>) -> CommitBatch {
    CommitBatch {
        partition,
        position: BytePosition(position),
        length: 1_000,
        last_offset_delta: 9,
        max_timestamp: TimestampMs(1_700_000_000_000 + position as i64),
        producer: sequence.map(|base| BatchProducer {
            id: ProducerId(7),
            epoch: ProducerEpoch(1),
            base_sequence: Sequence(base),
        }),
        transaction: None,
    }
}

fn metadata() -> GroupMetadata {
    GroupMetadata {
        generation: 3,
        protocol_type: "consumer".into(),
        protocol: Some("range".into()),
        leader: Some("m-1".into()),
        members: vec![GroupMember {
            member_id: "m-1".into(),
            instance_id: Some("static-1".into()),
            client_id: "app".into(),
            client_host: "/127.0.0.1".into(),
            session_timeout_ms: 45_000,
            rebalance_timeout_ms: 300_000,
            protocols: vec![("range".into(), Bytes::from_static(b"\0\x01topic"))],
            assignment: Bytes::from_static(b"\0\x01assigned"),
        }],
        application: Bytes::new(),
    }
}

fn profile() -> BrokerProfile {
    let endpoint = |listener: &str, host: &str| Endpoint {
        listener: listener.to_owned(),
        address: HostPort::new(host, 9092),
    };
    BrokerProfile {
        az: Az("eu-west-1a".to_owned()),
        endpoints: [
            endpoint("PLAINTEXT", "broker-1.internal"),
            endpoint("OUTSIDE", "broker-1.example"),
        ]
        .into(),
        internal: HostPort::new("broker-1.internal", 9093),
        software: "1.2.3".to_owned(),
        feature_level: FeatureLevel::NONE,
    }
}

/// One command of each kind. New samples go to the end, like those in the golden file.
fn samples() -> Vec<Command> {
    [
        samples_to_level_11(),
        transactions::samples(),
        rewrite_samples(),
        share::samples(),
        from_broker::samples(),
        catch_up::samples(),
        timed(vec![CommandBody::ChangeSecurity(sample_owned_changes())]),
        stored_jobs::samples(),
        documents::samples(),
        mirrors::samples(),
        transactions::alias_samples(),
        owned::samples(),
        streams_samples(),
        expecting_samples(),
        timed(vec![CommandBody::ChangeSecurity(vec![SecurityChange::Put(
            SecurityEntry::EscapedNames,
        )])]),
        following_samples(),
        index_samples(),
        timed(vec![CommandBody::MarkArrivals(vec![PartitionId {
            topic: TopicId(0xa),
            index: PartitionIndex(3),
        }])]),
        mirrors::point_samples(),
        staged::samples(),
    ]
    .concat()
}

fn index_samples() -> Vec<Command> {
    let CommandBody::CommitOutput(mut commit) = rewrite_samples().remove(0).body else { panic!() };
    commit.output.level = crate::state::index_level(1);
    commit.output.extents[0].flags = ExtentFlags::FINAL_HEADERS.with(ExtentFlags::INDEXED);
    let partition = commit.output.extents[0].partition;
    let open = OpenIndex {
        job: commit.job,
        lease: commit.output.lease,
        index: ObjectId(1_000),
        lists: vec![OpenedList { partition, extents: sample_list(300) }],
    };
    timed(vec![CommandBody::CommitIndex(commit), CommandBody::OpenIndex(open)])
}

/// The commands with a window, each behind two unfinished ones.
fn following_samples() -> Vec<Command> {
    let earlier = [samples_to_level_11(), share::samples()].concat();
    let following = earlier.into_iter().filter_map(|command| match command.body {
        CommandBody::CommitInline(flush) => {
            Some(CommandBody::CommitInline(CommitInline { follows: 2, ..flush }))
        }
        CommandBody::ChangeDeliveries(change) => {
            Some(CommandBody::ChangeDeliveries(ChangeDeliveries { follows: 2, ..change }))
        }
        _ => None,
    });
    timed(following.collect())
}

fn expecting_samples() -> Vec<Command> {
    timed(vec![CommandBody::ChangeEntityConfigs(ChangeEntityConfigs {
        entity: [(EntityKind::Broker, None)].into(),
        changes: [("log.cleanup.policy".to_owned(), Some("compact,delete".to_owned()))].into(),
        expected: [("log.cleanup.policy".to_owned(), Some("compact".to_owned()))].into(),
    })])
}

fn streams_samples() -> Vec<Command> {
    timed(vec![CommandBody::PutGroup(PutGroup {
        author: author(1, 5),
        group: "counter".into(),
        kind: GroupKind::Streams,
        metadata: GroupMetadata { application: Bytes::from_static(b"topology"), ..metadata() },
        fence: Some(GroupFence { epoch: GroupEpoch(4_000), sequence: 300 }),
    })])
}

fn rewrite_samples() -> Vec<Command> {
    let (job, lease, partition) = (JobId(101), LeaseEpoch(4_000), partition(0xa, 3));
    let long = MergedExtent {
        flags: ExtentFlags::FINAL_HEADERS.with(ExtentFlags::LONG),
        ..merged_extent(partition, 40, 64)
    };
    let (first, last) = (JobOutput(3), JobOutput(300));
    let output = CommitMerge {
        lease,
        output: first,
        attempt: Attempt(1),
        size: 2_200,
        level: 4,
        inputs: vec![ObjectId(3)],
        extents: vec![long],
    };
    let compacted = vec![CompactedPartition {
        partition,
        clean_until: Offset(300),
        expired_until: Offset(7),
        has_new_tombstones: true,
    }];
    let bodies = [
        CommandBody::CommitOutput(CommitOutput { job, output }),
        CommandBody::FinishMerge(FinishMerge { job, lease, first, last, compacted }),
    ];
    bodies.map(|body| Command { time: TimestampMs(1_700_000_000_000), body }).into()
}

#[expect(clippy::too_many_lines, reason = "a table")]
fn samples_to_level_11() -> Vec<Command> {
    let fence = Some(GroupFence { epoch: GroupEpoch(4_000), sequence: 300 });
    let objects = vec![ObjectId(3), ObjectId(4), ObjectId(1_000)];
    let (until, wall) = (TimestampMs(1_699_000_000_000), TimestampMs(1_764_545_734_000));
    let (throttled, long) = ("leader.replication.throttled.replicas", "0:1,".repeat(1_025));
    timed(vec![
        CommandBody::RegisterBroker(RegisterBroker {
            broker: BrokerId(1),
            nonce: ProcessNonce(0x0123_4567_89ab_cdef),
            profile: profile().into(),
        }),
        CommandBody::FenceBroker(author(1, 5)),
        CommandBody::DrainBroker(author(2, 6)),
        CommandBody::CommitObjects(CommitObjects {
            author: author(1, 5),
            frontier: ObjectSeq(17),
            objects: vec![
                CommitObject {
                    seq: ObjectSeq(18),
                    attempt: Attempt(1),
                    size: 9_000,
                    batches: vec![
                        batch(partition(0xa, 0), 64, Some(0)),
                        batch(partition(0xa, 0), 1_064, Some(10)),
                        batch(partition(0xa, 3), 2_064, None),
                        batch(partition(0xb, 0), 5_000, Some(i32::MAX)),
                    ],
                },
                CommitObject {
                    seq: ObjectSeq(19),
                    attempt: Attempt(0),
                    size: 500,
                    batches: vec![],
                },
            ],
        }),
        CommandBody::AbandonObject(AbandonObject {
            author: author(1, 5),
            frontier: ObjectSeq(18),
            seq: ObjectSeq(20),
        }),
        CommandBody::CreateTopic(CreateTopic {
            id: TopicId(0xa),
            name: TopicName::new("orders.v1").unwrap(),
            partitions: 16,
            replication_factor: 3,
            configs: [("message.timestamp.type".to_owned(), "LogAppendTime".to_owned())].into(),
        }),
        CommandBody::DeleteTopic(TopicId(0xb)),
        CommandBody::CreatePartitions(CreatePartitions { topic: TopicId(0xa), total: 32 }),
        CommandBody::AllocateProducerIds(AllocateProducerIds {
            author: author(1, 5),
            count: 1_000,
        }),
        CommandBody::CommitOffsets(CommitOffsets {
            author: author(1, 5),
            group: GroupId::from("readers"),
            offsets: vec![(
                partition(0xa, 0),
                CommittedOffset { offset: Offset(42), leader_epoch: -1, metadata: "note".into() },
            )],
            fence: None,
        }),
        CommandBody::PutGroup(PutGroup {
            author: author(1, 5),
            group: GroupId::from("readers"),
            kind: GroupKind::Classic,
            metadata: metadata(),
            fence: None,
        }),
        CommandBody::Tick,
        CommandBody::ForgetObjects(ForgetObjects { objects: objects.clone(), lease: None }),
        CommandBody::AcceptLoss,
        CommandBody::ExpireGroups { until },
        CommandBody::ExpireProducers { until },
        CommandBody::StepTime(StepTime { wall, is_accepted: true }),
        CommandBody::StepTime(StepTime { wall: TimestampMs(-1), is_accepted: false }),
        CommandBody::RaiseFeatureLevel { to: FeatureLevel(300) },
        CommandBody::TakeGroup(TakeGroup { author: author(1, 5), group: GroupId::from("readers") }),
        CommandBody::CommitOffsets(CommitOffsets {
            author: author(1, 5),
            group: GroupId::from("readers"),
            offsets: vec![(
                partition(0xa, 0),
                CommittedOffset { offset: Offset(43), leader_epoch: 1, metadata: "".into() },
            )],
            fence,
        }),
        CommandBody::PutGroup(PutGroup {
            author: author(1, 5),
            group: GroupId::from("readers"),
            kind: GroupKind::Classic,
            metadata: metadata(),
            fence,
        }),
        CommandBody::RegisterBroker(RegisterBroker {
            broker: BrokerId(1),
            nonce: ProcessNonce(0xfeed),
            profile: BrokerProfile { feature_level: FeatureLevel(2), ..profile() }.into(),
        }),
        CommandBody::ForgetObjects(ForgetObjects { objects, lease: Some(LeaseEpoch(4_000)) }),
        CommandBody::UndrainBroker(author(1, 5)),
        CommandBody::EndSession(EndSession { author: author(1, 5), until: TimestampMs(7_000) }),
        CommandBody::AcquireLease(AcquireLease {
            author: author(1, 5),
            job: JobId::SWEEP,
            nonce: None,
        }),
        CommandBody::ReleaseLease(ReleaseLease { job: JobId::SWEEP, lease: LeaseEpoch(4_000) }),
        CommandBody::AcquireLease(AcquireLease {
            author: author(1, 5),
            job: JobId::MERGE,
            nonce: Some(LeaseNonce(0xfeed)),
        }),
        CommandBody::TrimPartitions(vec![
            PartitionTrim { partition: partition(0xa, 0), log_start: Offset(1_000) },
            PartitionTrim { partition: partition(0xa, 3), log_start: Offset(7) },
        ]),
        CommandBody::CommitMerge(CommitMerge {
            lease: LeaseEpoch(4_000),
            output: JobOutput(3),
            attempt: Attempt(1),
            size: 9_000,
            level: 1,
            inputs: vec![ObjectId(3), ObjectId(4), ObjectId(1_000)],
            extents: vec![
                merged_extent(partition(0xa, 0), 100, 64),
                merged_extent(partition(0xa, 0), 110, 1_064),
                merged_extent(partition(0xa, 3), 0, 3_000),
            ],
        }),
        CommandBody::ChangeTopicConfigs(ChangeTopicConfigs {
            topic: TopicId(0xa),
            changes: [
                ("cleanup.policy".to_owned(), None),
                ("retention.ms".to_owned(), Some("60000".to_owned())),
            ]
            .into(),
            expected: Default::default(),
        }),
        CommandBody::DeleteOffsets(DeleteOffsets {
            author: author(1, 5),
            group: GroupId::from("readers"),
            partitions: vec![partition(0xa, 0), partition(0xb, 3)],
            fence: GroupFence { epoch: GroupEpoch(4_000), sequence: 301 },
            committed_until: None,
        }),
        CommandBody::DeleteGroup(DeleteGroup {
            author: author(1, 5),
            group: GroupId::from("readers"),
            fence: GroupFence { epoch: GroupEpoch(4_000), sequence: 302 },
        }),
        CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(
            [(EntityKind::User, Some("alice".to_owned())), (EntityKind::ClientId, None)].into(),
            [
                ("consumer_byte_rate".to_owned(), None),
                ("producer_byte_rate".to_owned(), Some("1000000".to_owned())),
            ]
            .into(),
        )),
        CommandBody::PutGroup(PutGroup {
            author: author(1, 5),
            group: GroupId::from("readers"),
            kind: GroupKind::Consumer,
            metadata: metadata(),
            fence,
        }),
        CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(
            [(EntityKind::Group, Some("readers".to_owned()))].into(),
            [("consumer.session.timeout.ms".to_owned(), Some("50000".to_owned()))].into(),
        )),
        CommandBody::ConfirmCondemned { before: until },
        CommandBody::ChangeTopicConfigs(ChangeTopicConfigs {
            topic: TopicId(0xa),
            changes: [("cleanup.policy".to_owned(), Some("compact,delete".to_owned()))].into(),
            expected: [("cleanup.policy".to_owned(), Some("compact".to_owned()))].into(),
        }),
        CommandBody::DeleteOffsets(DeleteOffsets {
            author: author(1, 5),
            group: GroupId::from("readers"),
            partitions: vec![partition(0xa, 0)],
            fence: GroupFence { epoch: GroupEpoch(4_000), sequence: 303 },
            committed_until: Some(until),
        }),
        CommandBody::ExpireSession { author: author(1, 5), newest_epoch: BrokerEpoch(300) },
        CommandBody::ForgetBrokers(vec![author(1, 5), author(123_456_789, 6)]),
        CommandBody::DeclareOffsetsRetention { author: author(1, 5), retention_ms: 604_800_000 },
        CommandBody::StepAside(author(1, 5)),
        CommandBody::StepBackIn(author(1, 5)),
        CommandBody::RecordCatchUp { gained_ms: 5_000 },
        CommandBody::RaiseLeaderEpoch { seen: LeaderEpoch(301) },
        CommandBody::AssignReplicas(AssignReplicas {
            topic: TopicId(0xa),
            partitions: [(0, vec![BrokerId(2), BrokerId(1)]), (300, Vec::new())].into(),
        }),
        CommandBody::CreateTopic(CreateTopic {
            id: TopicId(0xa),
            name: TopicName::new("orders.v1").unwrap(),
            partitions: 16,
            replication_factor: 3,
            configs: [(throttled.to_owned(), long.clone())].into(),
        }),
        CommandBody::ChangeTopicConfigs(ChangeTopicConfigs {
            topic: TopicId(0xa),
            changes: [(throttled.to_owned(), Some(long))].into(),
            expected: Default::default(),
        }),
        CommandBody::ChangeSecurity(sample_changes()),
        CommandBody::CommitInline(CommitInline {
            holders: Vec::new(),
            author: author(1, 300),
            seq: ObjectSeq(200),
            follows: 0,
            batches: vec![
                inline_batch(partition(0xa, 0), Some(40)),
                inline_batch(partition(0xa, 0), Some(50)),
                inline_batch(partition(0xb, 3), None),
            ],
        }),
        CommandBody::CommitMove(CommitMerge {
            lease: LeaseEpoch(4_000),
            output: JobOutput(3),
            attempt: Attempt(1),
            size: 2_200,
            level: 0,
            inputs: Vec::new(),
            extents: vec![merged_extent(partition(0xa, 0), 40, 64)],
        }),
    ])
}

fn inline_batch(partition: PartitionId, sequence: Option<i32>) -> InlineBatch {
    let CommitBatch { last_offset_delta, max_timestamp, producer, .. } =
        batch(partition, 0, sequence);
    let bytes = b"a record batch".to_vec().into();
    InlineBatch { partition, last_offset_delta, max_timestamp, producer, bytes, transaction: None }
}

fn merged_extent(partition: PartitionId, base: i64, position: u64) -> MergedExtent {
    MergedExtent {
        partition,
        base_offset: Offset(base),
        last_offset_delta: 9,
        max_timestamp: TimestampMs(1_700_000_000_000 + base),
        flags: ExtentFlags::FINAL_HEADERS,
        position: BytePosition(position),
        length: 1_000,
    }
}

fn timed(bodies: Vec<CommandBody>) -> Vec<Command> {
    let time = |at: usize| TimestampMs(1_700_000_000_000 + at as i64);
    bodies.into_iter().enumerate().map(|(at, body)| Command { time: time(at), body }).collect()
}

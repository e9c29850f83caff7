//! Samples of the commands of mirrored topics.

use ottla_model::*;

use super::*;

pub(super) fn samples() -> Vec<Command> {
    let topic = TopicId(7);
    let partition = PartitionId { topic, index: PartitionIndex(2) };
    let extent = MergedExtent {
        partition,
        base_offset: Offset(500),
        last_offset_delta: 9,
        max_timestamp: TimestampMs(1_000),
        flags: ExtentFlags::FINAL_HEADERS,
        position: BytePosition(60),
        length: 300,
    };
    let output = CommitMerge {
        lease: LeaseEpoch(40),
        output: JobOutput(3),
        attempt: Attempt(0),
        size: 400,
        level: 0,
        inputs: Vec::new(),
        extents: vec![extent],
    };
    let edge = |offset, commits| TransactionEdge {
        offset: Offset(offset),
        producer: ProducerId(4),
        commits,
    };
    let transactions = vec![edge(503, Some(false)), edge(504, None)];
    let copied = CopiedPartition {
        partition,
        expected_end: Offset(0),
        log_start: Offset(501),
        transactions,
    };
    let append =
        AppendCopies { job: JobId::stored_at(AppliedIndex(9)), output, partitions: vec![copied] };
    let groups = vec![CopiedGroup {
        group: "g".into(),
        offsets: [(partition, (Offset(505), "m".into()))].into(),
    }];
    let reversal = TopicReversal {
        topic,
        source: "c/1".into(),
        common_ends: vec![Offset(3), Offset(0)],
        new_id: TopicId(8),
        saved_id: TopicId(9),
        saved_name: TopicName::new("saved").unwrap(),
    };
    let changes = [
        MirrorChange::CopyOffsets { link: "l".into(), groups: groups.clone() },
        MirrorChange::Switch { link: "l".into(), topic, groups },
        MirrorChange::Reverse { link: "l".into(), reversal: reversal.into() },
        MirrorChange::FollowEpoch(LeaderEpoch(77)),
    ];
    timed(
        changes
            .map(CommandBody::ChangeMirror)
            .into_iter()
            .chain([CommandBody::AppendCopies(append)])
            .collect(),
    )
}

pub(super) fn point_samples() -> Vec<Command> {
    let Some(CommandBody::AppendCopies(append)) = samples().pop().map(|last| last.body) else {
        panic!("the last sample is an append")
    };
    let offsets = [(append.partitions[0].partition, (Offset(505), "m".into()))].into();
    let empty =
        PointRecords::Empty { job: append.job, lease: append.output.lease, output: JobOutput(4) };
    let with_object = CopyPoint {
        records: PointRecords::Object(append.into()),
        groups: vec![CopiedGroup { group: "g".into(), offsets }],
        documents: vec![DocumentWrite { key: "k".into(), value: Some("v".into()) }],
        is_exact: true,
    };
    let without =
        CopyPoint { records: empty, groups: Vec::new(), documents: Vec::new(), is_exact: false };
    timed(vec![CommandBody::CopyPoint(with_object), CommandBody::CopyPoint(without)])
}

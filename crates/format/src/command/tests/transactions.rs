//! Samples of the commands of transactions.

use ottla_model::{AppliedIndex, ProducerIdAndEpoch};

use super::*;

const PRODUCER: ProducerIdAndEpoch =
    ProducerIdAndEpoch { id: ProducerId(7), epoch: ProducerEpoch(300) };
const SEEN: AppliedIndex = AppliedIndex(4_000);

pub(super) fn init(id: &str) -> CommandBody {
    CommandBody::InitTransactions(InitTransactions {
        id: id.into(),
        seen: SEEN,
        timeout_ms: 60_000,
        expected: Some(PRODUCER),
    })
}

pub(super) fn add(group: &str) -> CommandBody {
    CommandBody::AddToTransaction(AddToTransaction {
        id: "billing-1".into(),
        seen: SEEN,
        producer: PRODUCER,
        partitions: vec![partition(0xa, 0), partition(0xb, 3)],
        group: Some(GroupId::from(group)),
    })
}

pub(super) fn pending(id: &str, group: &str, metadata: &str) -> CommandBody {
    let offset =
        CommittedOffset { offset: Offset(42), leader_epoch: -1, metadata: metadata.into() };
    CommandBody::CommitPendingOffsets(CommitPendingOffsets {
        author: author(1, 5),
        group: GroupId::from(group),
        fence: GroupFence { epoch: GroupEpoch(4_000), sequence: 303 },
        transaction: OffsetsTransaction { id: id.into(), producer: PRODUCER, adds_group: true },
        offsets: vec![(partition(0xa, 0), offset)],
    })
}

pub(super) fn samples() -> Vec<Command> {
    let sent = |adds_partition| {
        Some(BatchTransaction { id: IdFingerprint::of("billing-1"), adds_partition, alias: None })
    };
    let (first, time) = (partition(0xa, 0), TimestampMs(1_700_000_000_000));
    let batches = vec![
        CommitBatch { transaction: sent(false), ..batch(first, 64, Some(40)) },
        batch(first, 1_064, None),
        CommitBatch { transaction: sent(true), ..batch(partition(0xb, 3), 2_064, Some(0)) },
    ];
    let objects =
        vec![CommitObject { seq: ObjectSeq(18), attempt: Attempt(0), size: 3_200, batches }];
    timed(vec![
        CommandBody::CommitObjects(CommitObjects {
            author: author(1, 5),
            frontier: ObjectSeq(17),
            objects,
        }),
        CommandBody::CommitInline(CommitInline {
            holders: Vec::new(),
            author: author(1, 5),
            seq: ObjectSeq(200),
            follows: 0,
            batches: vec![InlineBatch { transaction: sent(true), ..inline_batch(first, Some(40)) }],
        }),
        init("billing-1"),
        add("readers"),
        pending("billing-1", "readers", "note"),
        CommandBody::EndTransaction(EndTransaction {
            id: "billing-1".into(),
            seen: SEEN,
            producer: PRODUCER,
            commits: true,
            bumps_epoch: false,
        }),
        CommandBody::AbortTransactions(vec![TransactionRef { producer: PRODUCER, started: time }]),
        CommandBody::ExpireTransactionalIds { until: time },
    ])
}

/// Batches that were sent under an alias.
pub(super) fn alias_samples() -> Vec<Command> {
    let id = IdFingerprint::of("billing-1");
    let transaction = Some(BatchTransaction { id, adds_partition: true, alias: 4.try_into().ok() });
    let batches = vec![CommitBatch { transaction, ..batch(partition(0xa, 0), 64, Some(40)) }];
    let object = CommitObject { seq: ObjectSeq(18), attempt: Attempt(0), size: 1_200, batches };
    let inline = InlineBatch { transaction, ..inline_batch(partition(0xa, 0), Some(40)) };
    let author = author(1, 5);
    timed(vec![
        CommandBody::CommitObjects(CommitObjects {
            author,
            frontier: ObjectSeq(17),
            objects: vec![object],
        }),
        CommandBody::CommitInline(CommitInline {
            holders: Vec::new(),
            author,
            seq: ObjectSeq(200),
            follows: 0,
            batches: vec![inline],
        }),
    ])
}

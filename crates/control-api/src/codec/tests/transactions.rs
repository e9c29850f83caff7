//! Samples of the messages about transactions.

use ottla_format::command::{TransactionRef, TransactionRefusal as Refusal};
use ottla_model::{AbortedRange, ProducerIdAndEpoch, TransactionState};

use super::*;
use crate::{OpenRange, PlannedTransactions, TransactionDescription, TransactionSummary};

const PRODUCER: ProducerIdAndEpoch =
    ProducerIdAndEpoch { id: ProducerId(7), epoch: ProducerEpoch(300) };
const STARTED: TimestampMs = TimestampMs(1_700_000_000_000);
const RANGE: AbortedRange =
    AbortedRange { producer: PRODUCER.id, first: Offset(10), last: Offset(300) };

pub(super) fn results() -> Vec<QueryResult> {
    use TransactionState::{CompleteAbort, CompleteCommit, Empty, Ongoing};
    let summary = |state| TransactionSummary {
        id: "billing-1".into(),
        producer: PRODUCER,
        state,
        timeout_ms: 60_000,
        started: STARTED,
    };
    let transaction = TransactionRef { producer: PRODUCER, started: STARTED };
    vec![
        QueryResult::Transactions(
            [Empty, Ongoing, CompleteCommit, CompleteAbort].map(summary).into(),
        ),
        QueryResult::Transaction(Some(TransactionDescription {
            summary: summary(Ongoing),
            partitions: vec![PARTITION],
            groups: vec![GroupId::from("readers")],
        })),
        QueryResult::OpenRanges(vec![OpenRange { transaction, first: Offset(300) }]),
        QueryResult::PendingOffsets(vec![PARTITION]),
    ]
}

/// Results that earlier versions know, without and with the ranges of transactions.
pub(super) fn results_with_ranges() -> [(QueryResult, QueryResult); 2] {
    let page = |aborted| {
        QueryResult::Extents(ExtentPage { bounds: Some(BOUNDS), extents: extents(), aborted })
    };
    let plan = |transactions| {
        QueryResult::MergePlan(MergePlan {
            level: 1,
            inputs: Vec::new(),
            extents: Vec::new(),
            next_object: ObjectId(301),
            transactions,
        })
    };
    let planned = PlannedTransactions {
        partition: PARTITION,
        aborted: vec![RANGE],
        open: vec![(ProducerId(8), Offset(20))],
    };
    [(page(Vec::new()), page(vec![RANGE])), (plan(Vec::new()), plan(vec![planned]))]
}

pub(super) fn replies() -> Vec<CommandReply> {
    use BatchRefusal::{OutsideTransaction, TransactionsFull, UnknownTransaction};
    let batches =
        [UnknownTransaction, OutsideTransaction, TransactionsFull].map(BatchOutcome::Refused);
    let refusals = [
        Refusal::Stale,
        Refusal::UnknownProducer,
        Refusal::Fenced,
        Refusal::InvalidState,
        Refusal::TooLarge,
        Refusal::Full,
    ];
    let mut replies = vec![
        CommandReply::ObjectOutcomes(vec![ObjectOutcome::Committed(batches.into())]),
        CommandReply::TransactionChanged(Ok(PRODUCER)),
        CommandReply::PendingOffsetsStored(Ok(vec![PARTITION])),
        CommandReply::PendingOffsetsStored(Err(Refusal::CoordinatorFenced)),
    ];
    replies.extend(refusals.map(|refusal| CommandReply::TransactionChanged(Err(refusal))));
    replies
}

pub(super) fn abort() -> WatchEvent {
    let changes = [Change::Aborted { partition: PARTITION, range: RANGE }].into();
    WatchEvent::Changes { applied: AppliedIndex(9), changes }
}

#[test]
fn ranges_follow_the_bytes_that_earlier_versions_know() {
    for (without, with) in results_with_ranges() {
        let (older, newer) = (without.encode(), with.encode());
        assert!(newer.starts_with(&older));
        assert_eq!(QueryResult::decode(&newer), Ok(with));
        for cut in (0..newer.len()).filter(|cut| *cut != older.len()) {
            assert!(QueryResult::decode(&newer[..cut]).is_err(), "cut at {cut}");
        }
    }
}

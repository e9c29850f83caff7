//! The outcomes of transactions in a merged object.

use ottla_control_api::PlannedTransactions;
use ottla_model::{AbortedRange, BytePosition, ProducerId};
use ottla_test_kit::batch::transactional;

use super::super::batches::final_batches;
use super::super::outcomes::Outcomes;
use super::super::output::MergedObject;
use super::*;

/// Merges one batch for each producer. Returns the flags of the only extent, and the marks of its batches.
fn merged(
    producers: &[i64],
    known: Option<PlannedTransactions>,
) -> (ExtentFlags, Vec<Option<i64>>) {
    let plan = MergePlan { transactions: known.into_iter().collect(), ..Setting::new().plan };
    let header = ObjectHeader { cluster: CLUSTER, origin: object_name(0).origin };
    let mut object = MergedObject::new(false);
    for (offset, producer) in (0..).map(Offset).zip(producers) {
        let bytes = transactional(*producer);
        let planned = PlannedExtent {
            partition: partition(0),
            base_offset: offset,
            last_offset: offset,
            max_timestamp: TimestampMs(1_000),
            flags: ExtentFlags::TRANSACTIONAL,
            input: 0,
            position: BytePosition(0),
            length: bytes.len() as u32,
        };
        let batches = final_batches(&planned, bytes, None, Outcomes::of(&plan, partition(0)));
        object.append(planned, batches.unwrap(), &Default::default());
    }
    let (payload, extents) = object.finish(&header);
    let [extent] = &extents[..] else { panic!("{extents:?}") };
    let marks = batches(&payload.chunks.concat().into(), extent)
        .into_iter()
        .map(|(base, .., header)| header.aborted_from(Offset(base)).unwrap().map(|first| first.0));
    (extent.flags, marks.collect())
}

/// Producer 1 has aborted its records from offset 1 to 3.
fn known(open: Vec<(ProducerId, Offset)>) -> Option<PlannedTransactions> {
    let aborted = vec![AbortedRange { producer: ProducerId(1), first: Offset(1), last: Offset(3) }];
    Some(PlannedTransactions { partition: partition(0), aborted, open })
}

#[test]
fn aborted_batches_get_marks_and_their_extent_no_longer_needs_the_state() {
    let (flags, marks) = merged(&[1, 1, 2, 1, 1], known(vec![]));
    assert_eq!(marks, [None, Some(1), None, Some(1), None]);
    assert_eq!(flags, ExtentFlags::FINAL_HEADERS);
}

#[test]
fn an_open_transaction_or_a_plan_without_outcomes_leaves_the_decision_to_the_state() {
    let undecided = ExtentFlags::FINAL_HEADERS.with(ExtentFlags::TRANSACTIONAL);
    let open = known(vec![(ProducerId(2), Offset(2))]);
    assert_eq!(merged(&[1, 1, 2], open), (undecided, vec![None, Some(1), None]));
    assert_eq!(merged(&[1, 1, 2], None), (undecided, vec![None; 3]));
}

//! The aborted transactions that a response lists.

use ottla_model::{AbortedRange, Offset, ProducerId};
use ottla_test_kit::batch::transactional;
use ottla_wire::batch::parse_head;

use super::super::aborted::AbortedRanges;
use super::super::stored_batch::{Pieces, StoredBatch};

/// Batches of one record from offset 10 on, each given as its producer and its mark.
fn batches(of: &[(i64, Option<i64>)]) -> Vec<StoredBatch> {
    let stored = |(offset, (producer, mark)): (i64, &(i64, Option<i64>))| {
        let bytes = transactional(*producer);
        StoredBatch {
            header: parse_head(&bytes).unwrap(),
            base_offset: Offset(offset),
            bytes: Pieces::from(vec![bytes.clone()]).split_batch(bytes.len()).unwrap(),
            position: 0,
            append_time: None,
            aborted_from: mark.map(Offset),
        }
    };
    (10..).zip(of).map(stored).collect()
}

fn located(ranges: &[(i64, i64, i64)]) -> AbortedRanges {
    let range = |&(producer, first, last): &(i64, i64, i64)| AbortedRange {
        producer: ProducerId(producer),
        first: Offset(first),
        last: Offset(last),
    };
    let mut located = AbortedRanges::default();
    located.add(ranges.iter().map(range).collect());
    located
}

#[test]
fn marks_and_located_ranges_are_listed_once_with_their_true_first_offsets() {
    let ranges = located(&[(1, 4, 20), (2, 11, 12), (3, 2, 9), (3, 13, 15)]);
    let listed = ranges.among(batches(&[(1, Some(4)), (2, None), (4, Some(7))]).iter());
    let expected = [(1, 4), (4, 7), (2, 11)].map(|(id, first)| (ProducerId(id), Offset(first)));
    assert_eq!(listed, expected);
}

#[test]
fn a_response_ends_before_the_transaction_that_follows_a_lost_abort_marker() {
    let batches = batches(&[(1, Some(10)), (2, None), (1, Some(10)), (1, None)]);
    assert_eq!(located(&[]).readable(batches.iter()), 3);
    assert_eq!(located(&[]).readable(batches[3..].iter()), 1);
}

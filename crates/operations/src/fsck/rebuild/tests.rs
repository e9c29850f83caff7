//! Lists that are found again in objects.

use bytes::Bytes;
use ottla_format::object::{BatchSummary, ObjectEncoder, ObjectHeader};
use ottla_model::{
    Attempt, ClusterId, JobOutput, LeaseNonce, ObjectName, PartitionId, PartitionIndex,
    TimestampMs, TopicId,
};
use ottla_test_kit::batch::of_values;
use ottla_wire::batch::{BATCH_HEADER_BYTES, parse, patched_header, with_gap_mark};

use super::*;

const PARTITION: PartitionId = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };

fn batch_bytes() -> Bytes {
    of_values(&[&b"record"[..]; 10], 1_000)
}

/// An object with batches of ten records at these offsets. Those at odd offsets follow a gap.
fn object(id: u64, offsets: &[i64]) -> (ObjectRef, Vec<u8>) {
    let name = ObjectName::merged(JobId::MERGE, LeaseNonce(1), JobOutput(id as u32), Attempt(0));
    let mut encoder =
        ObjectEncoder::new(&ObjectHeader { cluster: ClusterId(1), origin: name.origin });
    let mut data = Vec::new();
    for offset in offsets {
        let sent = batch_bytes();
        let head = patched_header(&sent, Offset(*offset), None).unwrap();
        let head = if offset % 2 == 1 { with_gap_mark(head) } else { head };
        let batch = [&head[..], &sent[BATCH_HEADER_BYTES..]].concat();
        let crc = parse(&sent).unwrap().crc;
        encoder.push(PARTITION, &batch, BatchSummary { records: 10, crc, producer: None });
        data.extend(batch);
    }
    let encoded = encoder.finish();
    let reference = ObjectRef { id: ObjectId(id), name, size: encoded.length };
    (reference, [&encoded.header[..], &data, &encoded.tail].concat())
}

fn indexed(topic: u128, offsets: std::ops::Range<i64>, batches: u32) -> PlannedExtent {
    PlannedExtent {
        partition: PartitionId { topic: TopicId(topic), ..PARTITION },
        base_offset: Offset(offsets.start),
        last_offset: Offset(offsets.end - 1),
        max_timestamp: TimestampMs(2_000),
        flags: ExtentFlags::FINAL_HEADERS.with(ExtentFlags::INDEXED),
        input: 0,
        position: BytePosition(0),
        length: batches * batch_bytes().len() as u32,
    }
}

/// The first offset of each part, with its object.
fn cover(indexed: &PlannedExtent, objects: &[(ObjectRef, Vec<u8>)]) -> Vec<(i64, Option<u64>)> {
    let mut pieces = StoredPieces::new(&[*indexed]);
    objects.iter().for_each(|(object, bytes)| pieces.add(object, bytes));
    let parts = pieces.cover(indexed).into_iter().map(|part| match part {
        ListPart::Found(extent) => (extent.base_offset.0, Some(extent.object.0)),
        ListPart::Lost(offsets) => (offsets.start.0, None),
    });
    parts.collect()
}

#[test]
fn a_list_is_found_among_other_records_dead_copies_and_gaps_and_under_an_earlier_topic() {
    let objects = [object(1, &[0, 10, 20]), object(2, &[30, 45]), object(3, &[30, 55, 65])];
    for topic in [1, 2] {
        let found = cover(&indexed(topic, 10..65, 5), &objects);
        assert_eq!(found, [(10, Some(1)), (30, Some(2)), (40, Some(2)), (55, Some(3))]);
    }
}

#[test]
fn offsets_in_a_damaged_run_are_lost_and_are_not_taken_for_a_gap() {
    let mut objects = [object(1, &[0]), object(2, &[10]), object(3, &[21])];
    objects[1].1[100] ^= 1;
    assert!(!StoredPieces::is_whole(&objects[1].0, &objects[1].1));
    assert_eq!(cover(&indexed(1, 0..31, 3), &objects), [(0, Some(1)), (10, None), (21, Some(3))]);
}

use std::sync::Arc;

use ottla_control_api::PartitionBounds;
use ottla_model::{PartitionIndex, TopicId};
use ottla_wire::fetched::batch_of_value;

use super::*;
use crate::source::SourceTopic;

const ID: PartitionId = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };

/// A partition whose stored records end at an offset, with timestamp 5.
fn followed(end: i64) -> FollowedPartition {
    let topic = SourceTopic {
        name: "t".into(),
        id: Default::default(),
        is_internal: false,
        leaders: vec![1],
        epochs: vec![4],
    };
    let end = Offset(end);
    let bounds = PartitionBounds { log_start: Offset(0), high_watermark: end, last_stable: end };
    let position =
        MirrorPosition { partition: ID, bounds, last_timestamp: TimestampMs(5), open: Vec::new() };
    FollowedPartition::new(SourcePartition { topic: Arc::new(topic), index: 0 }, &position, 0)
}

/// Batches of one record, each by its offset, its leader epoch and its timestamp.
fn part(batches: &[(i64, i32, i64)]) -> SourcePart {
    let mut records = Vec::new();
    for (offset, epoch, time) in batches {
        let mut batch = batch_of_value("v".into(), *time).to_vec();
        batch[..8].copy_from_slice(&offset.to_be_bytes());
        batch[12..16].copy_from_slice(&epoch.to_be_bytes());
        records.extend(batch);
    }
    SourcePart { records: records.into(), high_watermark: Offset(100), ..SourcePart::default() }
}

fn accept(partition: &mut FollowedPartition, part: &SourcePart) -> PartVerdict {
    partition.accept(ID, part, &mut CopyBuffer::default())
}

#[test]
fn a_start_continues_only_behind_the_stored_batch() {
    let mut partition = followed(10);
    assert_eq!(partition.wanted(), Offset(9));
    let other = part(&[(9, 0, 6), (10, 0, 7)]);
    assert!(matches!(accept(&mut partition, &other), PartVerdict::Compare(_)));
    assert_eq!(partition.wanted(), Offset(9));
    assert_eq!(accept(&mut partition, &part(&[(9, 0, 5), (10, 0, 7)])), PartVerdict::Continue);
    assert_eq!(partition.wanted(), Offset(11));
}

#[test]
fn a_new_leader_epoch_is_verified_before_its_records_are_copied() {
    let mut partition = followed(0);
    accept(&mut partition, &part(&[(0, 0, 1)]));
    partition.committed = Offset(1);
    accept(&mut partition, &part(&[(1, 1, 2)]));
    assert_eq!(partition.wanted(), Offset(0));
    assert!(matches!(accept(&mut partition, &part(&[(0, 1, 9)])), PartVerdict::Compare(_)));
    accept(&mut partition, &part(&[(0, 0, 1), (1, 1, 2)]));
    assert_eq!(partition.wanted(), Offset(2));
}

#[test]
fn a_new_leader_epoch_is_passed_with_one_batch_in_each_response() {
    let mut partition = followed(0);
    let log = [(0, 0, 1), (1, 1, 2)];
    for _ in 0..5 {
        let next = log.get(partition.wanted().0 as usize).copied();
        accept(&mut partition, &part(next.as_slice()));
    }
    assert_eq!(partition.end.offset, Offset(2));
}

#[tokio::test(start_paused = true)]
async fn a_source_may_be_shorter_only_for_a_moment() {
    let mut partition = followed(10);
    let shorter = SourcePart { high_watermark: Offset(8), ..SourcePart::default() };
    assert_eq!(accept(&mut partition, &shorter), PartVerdict::Retry);
    tokio::time::advance(SHORTER_SOURCE_MAX).await;
    assert!(matches!(accept(&mut partition, &shorter), PartVerdict::Stop(_)));
}

#[tokio::test(start_paused = true)]
async fn a_high_watermark_that_is_held_back_is_no_truncation() {
    let mut partition = followed(10);
    assert_eq!(partition.copied_end().epoch, 4);
    let held =
        SourcePart { high_watermark: Offset(8), is_held_back: true, ..SourcePart::default() };
    for _ in 0..3 {
        assert_eq!(accept(&mut partition, &held), PartVerdict::Retry);
        tokio::time::advance(SHORTER_SOURCE_MAX).await;
    }
    assert_eq!(accept(&mut partition, &part(&[(9, 3, 5), (10, 4, 7)])), PartVerdict::Continue);
    assert_eq!(partition.wanted(), Offset(11));
}

#[test]
fn offsets_that_the_source_has_deleted_are_reported_and_skipped() {
    let error_code = ResponseError::OffsetOutOfRange.code();
    let outside =
        |start| SourcePart { error_code, log_start: Offset(start), ..SourcePart::default() };
    for (end, start, verdict) in [
        (0, 50, PartVerdict::Continue),
        (10, 10, PartVerdict::Continue),
        (10, 50, PartVerdict::Missed([Offset(10), Offset(50)])),
    ] {
        let mut partition = followed(end);
        assert_eq!(accept(&mut partition, &outside(start)), verdict);
        assert_eq!(partition.wanted(), Offset(start));
    }
}

#[test]
fn an_empty_mirror_has_lost_the_first_records_if_it_existed_before_their_deletion() {
    let error_code = ResponseError::OffsetOutOfRange.code();
    let outside = SourcePart { error_code, log_start: Offset(50), ..SourcePart::default() };
    let mut partition = FollowedPartition { began_at_zero: true, ..followed(0) };
    assert_eq!(accept(&mut partition, &outside), PartVerdict::Missed([Offset(0), Offset(50)]));
}

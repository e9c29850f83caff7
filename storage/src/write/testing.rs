//! Shared by the tests of the write path: batches, their outcomes, and a control plane.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::topic_configs::WriteClass;
use ottla_format::command::{BatchOutcome, CommandBody, CommandReply, RegisterBroker};
use ottla_model::{
    BatchProducer, BrokerAuthor, BrokerEpoch, BrokerId, Offset, PartitionId, PartitionIndex,
    ProcessNonce, ProducerEpoch, ProducerId, Sequence, TopicId,
};
use ottla_test_kit::{DecidedObjects, MemoryControl, values};
use ottla_wire::limits::RECORD_BYTES_MIN;
use ottla_wire::verify::{ReceivedBatch, RecordRules, VerifiedBatch};

use super::{AppendBatch, AppendResult};

pub(crate) const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };

const TOPIC: TopicId = TopicId(77);

pub(crate) fn partition(index: i32) -> PartitionId {
    PartitionId { topic: TOPIC, index: PartitionIndex(index) }
}

/// A producer's batch, identified by producer id and base sequence.
pub(crate) fn producer(id: i64, sequence: i32) -> BatchProducer {
    BatchProducer { id: ProducerId(id), epoch: ProducerEpoch(0), base_sequence: Sequence(sequence) }
}

/// The bytes of a batch with `body` bytes of records, whose header says `records`.
pub(crate) fn batch_bytes(producer: Option<BatchProducer>, records: i32, body: usize) -> Bytes {
    let (id, epoch, sequence) =
        producer.map_or((-1, -1, -1), |p| (p.id.0, p.epoch.0, p.base_sequence.0));
    let mut covered = Vec::new();
    covered.extend_from_slice(&0i16.to_be_bytes());
    covered.extend_from_slice(&(records - 1).to_be_bytes());
    covered.extend_from_slice(&1_000i64.to_be_bytes());
    covered.extend_from_slice(&1_000i64.to_be_bytes());
    covered.extend_from_slice(&id.to_be_bytes());
    covered.extend_from_slice(&epoch.to_be_bytes());
    covered.extend_from_slice(&sequence.to_be_bytes());
    covered.extend_from_slice(&records.to_be_bytes());
    covered.resize(covered.len() + body, 7);
    let mut bytes = Vec::new();
    bytes.extend_from_slice(&0i64.to_be_bytes());
    bytes.extend_from_slice(&(covered.len() as i32 + 9).to_be_bytes());
    bytes.extend_from_slice(&(-1i32).to_be_bytes());
    bytes.push(2);
    bytes.extend_from_slice(&crc32c::crc32c(&covered).to_be_bytes());
    bytes.extend_from_slice(&covered);
    bytes.into()
}

pub(crate) fn append_batch(
    partition: PartitionId,
    producer: Option<BatchProducer>,
    body: usize,
) -> AppendBatch {
    let bytes = batch_bytes(producer, 1, body.max(RECORD_BYTES_MIN));
    AppendBatch {
        partition,
        batch: unopened(bytes),
        linger: None,
        class: WriteClass::Standard,
        transaction: None,
    }
}

/// A batch whose bytes after the header are no records.
pub(crate) fn unopened(bytes: Bytes) -> VerifiedBatch {
    let received = ReceivedBatch::read(bytes).expect("built as the format says");
    received.with_unchecked_records(&RecordRules::NONE).expect("nothing is asked of it")
}

/// The offset of a stored batch, now or by an earlier send.
pub(crate) fn stored_offset(outcome: &AppendResult) -> Option<Offset> {
    match outcome {
        Ok(
            BatchOutcome::Appended { base_offset, .. }
            | BatchOutcome::Duplicate { base_offset, .. },
        ) => Some(*base_offset),
        _ => None,
    }
}

pub(crate) fn is_stored(outcome: &AppendResult) -> bool {
    stored_offset(outcome).is_some()
}

/// Whether the batch is stored where its outcome says.
pub(crate) fn is_stored_there(
    objects: &DecidedObjects,
    partition: PartitionId,
    producer: Option<BatchProducer>,
    outcome: AppendResult,
) -> bool {
    stored_offset(&outcome)
        .is_some_and(|offset| objects.producer_at(partition, offset) == Some(producer))
}

/// A control plane in which [`AUTHOR`] is registered and [`partition`] has a hundred values.
pub(crate) fn control_plane(nonce: ProcessNonce) -> MemoryControl {
    let control = MemoryControl::default();
    control.add_topic(values::topic(TOPIC.0, "written", 100));
    let (broker, profile) = (AUTHOR.broker, Arc::default());
    let registered =
        control.apply(CommandBody::RegisterBroker(RegisterBroker { broker, nonce, profile }));
    assert_eq!(registered.unwrap().reply, CommandReply::Registered(Ok(AUTHOR.epoch)));
    control
}

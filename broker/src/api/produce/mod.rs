//! Produce (key 0), versions 3–13; advertised from 0, which librdkafka needs (KAFKA-18659).
//!
//! Checks every batch and all of its records ([`check`]). The valid batches go into the write
//! path's buffer in the order of arrival. The response follows when they are decided. Before the
//! append, only the check of compressed records waits. Bytes are stored as received. One invalid
//! partition never fails another.
//!
//! acks=1 and −1 mean the same: the response follows after the object is durable and the commit
//! applied. The time-out counts with −1 only, as in Kafka, and a short one is extended
//! ([`AppendTicket`]). acks=0 has no response; an error closes the connection.
//!
//! Differences from Kafka: the timestamp type LogAppendTime in a batch is refused on every topic; a
//! partition named twice in one request is refused.
//!
//! - v3: record batches of magic 2 (KIP-98).
//! - v4: KAFKA_STORAGE_ERROR, never sent.
//! - v5: log start offset in the response.
//! - v6: throttled clients are answered at once.
//! - v7: zstd (KIP-110); refused in lower versions.
//! - v8: per-record errors and a message (KIP-467).
//! - v9: flexible versions.
//! - v10: leader hints (KIP-951), never sent: any broker serves any partition.
//! - v11, v12: transactions (KIP-890), not served.
//! - v13: topics by id (KIP-516).
//!
//! Sources: Kafka's `ProduceRequest.json`, `KafkaApis.handleProduceRequest`, `LogValidator`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, ProduceResponse, TopicProduceResponse,
};
use kafka_protocol::messages::{ApiKey, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::BatchOutcome;
use ottla_model::{Offset, PartitionId, TimestampMs};
use ottla_storage::budget::Reservation;
use ottla_storage::view::View;
use ottla_storage::write::{
    AppendBatch, AppendError, AppendRequest, AppendResult, AppendTicket, ConnectionId,
};
use uuid::Uuid;

use self::check::{CheckedTopic, Refusal};
use super::Handler;
use crate::context::Context;
use crate::errors::{self, ApiError, NamedBy};
use crate::limits;
use crate::request::{CloseConnection, ErrorCodes, PendingResponse, RequestContext};
use crate::routing::cut_off::CutOffBrokers;

mod check;

/// The first version that names topics by id.
const BY_ID_FROM: i16 = 13;

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::Produce, start: |request| Box::pin(start(request)) };

/// A request whose valid batches are in the buffer.
struct PendingProduce {
    view: Arc<View>,
    named_by: NamedBy,
    topics: Vec<PendingTopic>,
    ticket: AppendTicket,
    counted: CountedProduce,
    cut_off: CutOffBrokers,
}

struct PendingTopic {
    name: TopicName,
    id: Uuid,
    partitions: Vec<PendingPartition>,
}

struct PendingPartition {
    index: i32,
    /// `Ok`: the next outcome of the ticket belongs to it.
    appended: Result<AppendedBatch, Refusal>,
}

/// A batch that is in the buffer.
struct AppendedBatch {
    partition: PartitionId,
    /// The number of its offsets.
    offsets: i64,
}

/// Counts a request of a connection as pending until it is dropped.
struct CountedProduce(Arc<AtomicU32>);

impl CountedProduce {
    fn new(count: Arc<AtomicU32>) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for CountedProduce {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Appends the valid batches of a request to the buffer. The response is ready when they are
/// decided.
async fn start(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { context, connection, mut request, memory, responses, .. } = scope;
    let frame_bytes = request.body.len();
    let body: ProduceRequest = request.decode()?;
    let encoder = request.encoder();
    let has_response = body.acks != 0;
    let timeout = match body.acks {
        -1 => Duration::from_millis(u64::try_from(body.timeout_ms).unwrap_or(0)),
        _ => limits::UNTIMED_PRODUCE_MAX,
    };
    let named_by = if encoder.version >= BY_ID_FROM { NamedBy::Id } else { NamedBy::Name };
    let checked = check::check_batches(context, connection, encoder.version, named_by, body).await;
    // Before the append: the write path reads the count when it gets the batches.
    let counted = CountedProduce::new(scope.pending_produces.clone());
    let append = AppendRequest {
        arrival: request.arrival,
        timeout,
        connection: ConnectionId(connection.id),
        pending_produces: counted.0.clone(),
        reservation: memory.frame,
        batches: Vec::new(),
    };
    let (topics, names_memory, ticket) = append_checked(context, checked, frame_bytes, append);
    let (view, cut_off) = (context.view.clone(), context.placements.cut_off.clone());
    let pending = PendingProduce { view, named_by, topics, ticket, counted, cut_off };
    // Until the response is encoded: it repeats the names of the request.
    let held = (memory.decoded, names_memory);
    if has_response {
        let (context, responses) = (context.clone(), responses.clone());
        Ok(PendingResponse::Response(Box::pin(async move {
            let _held = held;
            encoder.encode(&context, &responses, &pending.response().await).await
        })))
    } else {
        Ok(PendingResponse::Silent(Box::pin(async move {
            let _held = held;
            pending.outcome().await
        })))
    }
}

/// Appends the valid batches. Returns the topics for the response, the memory that their names keep
/// when that is much, and the ticket for the outcomes.
fn append_checked(
    context: &Context,
    checked: Vec<CheckedTopic>,
    frame_bytes: usize,
    mut append: AppendRequest,
) -> (Vec<PendingTopic>, Option<Reservation>, AppendTicket) {
    let topics = checked.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|(index, checked)| {
            if let Err(refusal) = &checked {
                let reason = format!("{:?}", refusal.error.kafka);
                context.metrics.produce.rejected.with([&reason]).inc();
            }
            let appended = checked.map(|batch| {
                let offsets = i64::from(batch.batch.last_offset_delta()) + 1;
                let appended = AppendedBatch { partition: batch.partition, offsets };
                append.batches.push(batch);
                appended
            });
            PendingPartition { index, appended }
        });
        PendingTopic { name: topic.name, id: topic.id, partitions: partitions.collect() }
    });
    let mut topics: Vec<PendingTopic> = topics.collect();
    let names_bytes = detach_names(&mut topics, frame_bytes);
    let names_memory =
        names_bytes.and_then(|bytes| Some(append.reservation.as_mut()?.split(bytes)));
    detach_small_part(&mut append.batches, frame_bytes);
    (topics, names_memory, context.writer().append(append))
}

/// Copies the names that the response repeats. As slices they would keep the whole frame in memory
/// until then, although its bytes leave the budget when the batches are durable. Only long names
/// that are much of the frame stay slices. Returns the bytes that the names keep in memory; `None`
/// when they are few.
fn detach_names(topics: &mut [PendingTopic], frame_bytes: usize) -> Option<usize> {
    let bytes: usize = topics.iter().map(|topic| topic.name.len()).sum();
    let are_long = bytes > limits::SMALL_RESPONSE_BYTES;
    if are_long && bytes >= frame_bytes / limits::FRAME_KEPT_SHARE_MIN {
        return Some(frame_bytes);
    }
    for topic in topics {
        topic.name = TopicName(StrBytes::from_string(topic.name.as_str().to_owned()));
    }
    are_long.then_some(bytes)
}

/// Copies the valid batches when they are a small part of their frame. The cache may keep them for
/// long, and as slices they would keep the refused batches of the frame with them.
fn detach_small_part(batches: &mut [AppendBatch], frame_bytes: usize) {
    let valid: usize = batches.iter().map(|append| append.batch.bytes().len()).sum();
    if valid < frame_bytes / limits::FRAME_KEPT_SHARE_MIN {
        for append in batches {
            append.batch.detach();
        }
    }
}

impl PendingProduce {
    /// Waits until all batches are decided, the request's time is over, or the broker is cut off.
    async fn response(self) -> ProduceResponse {
        let Self { view, named_by, topics, ticket, counted, cut_off } = self;
        let outcomes = tokio::select! {
            biased;
            outcomes = ticket => outcomes,
            () = cut_off.until_cut_off() => Vec::new(),
        };
        drop(counted);
        let mut outcomes = outcomes.into_iter();
        let topics = topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|partition| {
                let result = partition.appended.and_then(|appended| {
                    // A broker that is cut off has none.
                    let outcome = outcomes.next().unwrap_or(Err(AppendError::OutcomeUnknown));
                    let stored = stored(outcome, named_by)?;
                    // No fetch shows an older log start after this response (I-FWD), and the next
                    // one finds the records.
                    let end = Offset(stored.base_offset).plus(appended.offsets);
                    let log_start = view.merge_appended(appended.partition, stored.log_start, end);
                    Ok(AcknowledgedBatch { log_start, ..stored })
                });
                partition_response(partition.index, result)
            });
            TopicProduceResponse::default()
                .with_name(topic.name)
                .with_topic_id(topic.id)
                .with_partition_responses(partitions.collect())
        });
        ProduceResponse::default().with_responses(topics.collect())
    }

    /// The same for a request without a response: any error closes the connection.
    async fn outcome(self) -> Result<(), CloseConnection> {
        let mut failed = false;
        self.response().await.for_each_code(&mut |code| failed |= code != 0);
        if failed { Err(CloseConnection::Refused("a Produce with acks=0 failed")) } else { Ok(()) }
    }
}

impl ErrorCodes for ProduceResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.responses.iter().flat_map(|topic| &topic.partition_responses);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

/// The offsets and times of a stored batch.
struct AcknowledgedBatch {
    base_offset: i64,
    append_time: Option<TimestampMs>,
    log_start: Offset,
}

fn stored(outcome: AppendResult, named_by: NamedBy) -> Result<AcknowledgedBatch, ApiError> {
    match outcome {
        Ok(
            BatchOutcome::Appended { base_offset, append_time, log_start }
            | BatchOutcome::Duplicate { base_offset, append_time, log_start },
        ) => Ok(AcknowledgedBatch { base_offset: base_offset.0, append_time, log_start }),
        Ok(BatchOutcome::Refused(refusal)) => Err(errors::batch_refusal(refusal, named_by).into()),
        Err(error) => Err(errors::append(error)),
    }
}

fn partition_response(
    index: i32,
    result: Result<AcknowledgedBatch, Refusal>,
) -> PartitionProduceResponse {
    let response = PartitionProduceResponse::default().with_index(index);
    match result {
        Ok(stored) => response
            .with_base_offset(stored.base_offset)
            .with_log_append_time_ms(stored.append_time.unwrap_or(TimestampMs::NONE).0)
            .with_log_start_offset(stored.log_start.0),
        // Every offset is set: an error has none, and 0 would be one.
        Err(Refusal { error, records }) => response
            .with_error_code(error.code())
            .with_base_offset(-1)
            .with_log_append_time_ms(-1)
            .with_log_start_offset(-1)
            .with_record_errors(records.into_iter().map(record_error).collect())
            .with_error_message(error.text()),
    }
}

fn record_error((record, reason): (i32, String)) -> BatchIndexAndErrorMessage {
    BatchIndexAndErrorMessage::default()
        .with_batch_index(record)
        .with_batch_index_error_message(Some(StrBytes::from(reason)))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use ottla_model::{PartitionIndex, TopicId};
    use ottla_wire::batch_error::BatchError;
    use ottla_wire::decompress::{OutputLimits, Scratch};
    use ottla_wire::verify::{ReceivedBatch, RecordRules};
    use tokio::time::Instant;

    use super::*;
    use crate::testing::{World, batch};

    /// A frame with a batch between other bytes, and the batch as a slice of it.
    fn frame(around: usize) -> (Bytes, AppendBatch) {
        let batch = batch(&["value"]);
        let frame: Bytes = [&vec![0; around][..], &batch, &vec![0; around]].concat().into();
        let received = ReceivedBatch::read(frame.slice(around..around + batch.len())).unwrap();
        let scratch = &mut Scratch::default();
        let batch = received.verify(&RecordRules::NONE, OutputLimits::SMALL, scratch).unwrap();
        let partition = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };
        (frame, AppendBatch { partition, batch, linger: None })
    }

    #[test]
    fn batches_that_are_a_small_part_of_their_frame_do_not_keep_it_in_memory() {
        let (frame, mut append) = frame(10_000);
        let sent = append.batch.bytes().clone();
        detach_small_part(std::slice::from_mut(&mut append), frame.len());
        assert_eq!(append.batch.bytes(), &sent);
        drop(sent);
        assert!(frame.is_unique(), "the batch keeps its frame in memory");
    }

    #[tokio::test]
    async fn a_request_that_waits_for_its_outcomes_does_not_keep_its_frame_in_memory() {
        let world = World::start().await;
        let frame = Bytes::from(vec![b'n'; 1 << 20]);
        let name = TopicName(StrBytes::from_utf8(frame.slice(..100)).unwrap());
        let refused = Err(BatchError::Empty.into());
        let topic = CheckedTopic { name, id: Uuid::nil(), partitions: vec![(0, refused)] };
        let append = AppendRequest {
            arrival: Instant::now(),
            timeout: limits::UNTIMED_PRODUCE_MAX,
            connection: ConnectionId(0),
            pending_produces: Arc::default(),
            reservation: None,
            batches: Vec::new(),
        };
        let (topics, ..) = append_checked(world.broker.context(), vec![topic], frame.len(), append);
        assert_eq!(topics[0].name.len(), 100);
        assert!(frame.is_unique(), "the response keeps the frame of its request in memory");
    }

    #[test]
    fn long_names_that_stay_in_their_frame_count_as_all_of_it() {
        let topic = |name: Bytes| PendingTopic {
            name: TopicName(StrBytes::from_utf8(name).unwrap()),
            id: Uuid::nil(),
            partitions: Vec::new(),
        };
        let frame = Bytes::from(vec![b'n'; 4 * limits::SMALL_RESPONSE_BYTES]);
        let half = frame.len() / 2;
        let mut topics = [topic(frame.slice(half..))];
        assert_eq!(detach_names(&mut topics, frame.len()), Some(frame.len()));
        assert!(!frame.is_unique(), "half of a frame is not copied");
        assert_eq!(detach_names(&mut topics, 10 * frame.len()), Some(half));
        assert!(frame.is_unique());
    }

    #[test]
    fn batches_that_are_most_of_their_frame_are_not_copied() {
        let (frame, mut append) = frame(20);
        let place = append.batch.bytes().as_ptr();
        detach_small_part(std::slice::from_mut(&mut append), frame.len());
        assert_eq!(append.batch.bytes().as_ptr(), place);
    }
}

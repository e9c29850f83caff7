//! Produce (key 0), versions 3–13; advertised from 0, which librdkafka needs (KAFKA-18659).
//!
//! Every batch and all of its records are checked. The valid batches go into the write path's buffer in the order
//! of arrival ([`Service::produce`]). The response follows when they are decided.
//!
//! acks=1 and −1 mean the same: the response follows after the object is durable and the commit
//! applied. The time-out counts with −1 only, as in Kafka, and a short one is extended
//! ([`ottla_storage::write::AppendTicket`]). acks=0 has no response; an error closes the connection.
//!
//! A partition that has moved is refused only if the producer follows the refusal ([`super::producer_workarounds`]).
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
//! - v10: leader hints (KIP-951): the refusal of a moved partition names its leader, with epoch and endpoint.
//! - v11: TRANSACTION_ABORTABLE for a batch outside its transaction (KIP-890).
//! - v12: a transactional batch adds its partition to the transaction (KIP-890).
//! - v13: topics by id (KIP-516).
//!
//! Sources: Kafka's `ProduceRequest.json`, `KafkaApis.handleProduceRequest`, `LogValidator`.

use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    ProduceResponse, TopicProduceResponse,
};
use kafka_protocol::messages::{BrokerId, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use ottla_model::{TimestampMs, TopicId};
use ottla_service::{
    BatchRejection, Caller, ClientChannel, FollowedRefusals, LeaderEndpoint, LeaderHint,
    PartitionsOf, PendingProduce, ProduceOutcome, ProduceParams, Service, ServiceError, TopicKey,
};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use tokio::time::Instant;
use uuid::Uuid;

use super::Handler;
use super::producer_workarounds::{ProducerWorkarounds, drops_late_request};
use super::transaction_fields::abortable_as;
use crate::errors::KafkaError as _;
use crate::limits;
use crate::request::text::kafka_text;
use crate::request::{
    ApiResponse, CloseConnection, ErrorCodes, HandlerFuture, PendingResponse, RequestContext,
    ResponsePart, ResponsePartError, client_timeout,
};

/// The first version whose clients know zstd.
const ZSTD_FROM: i16 = 7;
/// The first version with leader hints.
const HINTS_FROM: i16 = 10;
/// The first version whose clients know TRANSACTION_ABORTABLE.
const ABORTABLE_FROM: i16 = 11;
/// The first version that no AddPartitionsToTxn precedes.
const ADDS_PARTITIONS_FROM: i16 = 12;
/// The first version that names topics by id.
const BY_ID_FROM: i16 = 13;

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::Produce,
    start: |request| Box::pin(start(request)),
    refuse: refuse_produce,
};

/// The only signal that a client without responses can get.
const FAILED_WITHOUT_ACKS: CloseConnection =
    CloseConnection::Refused("a Produce with acks=0 failed");

/// The frame of a request.
struct ProduceFrame {
    version: i16,
    follows: FollowedRefusals,
    arrival: Instant,
    bytes: usize,
    memory: Option<Reservation>,
}

/// A request whose valid batches are in the buffer.
struct StartedProduce {
    /// The name and the id of each topic, which the response repeats.
    names: Vec<(TopicName, Uuid)>,
    /// The memory that the names keep, when that is much.
    names_memory: Option<Reservation>,
    pending: PendingProduce,
}

/// Appends the valid batches of a request to the buffer. The response is ready when they are
/// decided.
async fn start(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, channel, mut request, memory, responses, .. } = scope;
    let version = request.version;
    let arrival = request.arrival;
    let bytes = request.body.len();
    let body: ProduceRequest = request.decode()?;
    let encoder = request.encoder(service);
    let has_response = body.acks != 0;
    channel.note_produce();
    if drops_late_request(service, caller, &channel.producer, &body) {
        return Ok(PendingResponse::Silent(Box::pin(std::future::ready(Ok(())))));
    }
    let workarounds = ProducerWorkarounds::of(caller, &channel.producer, version, body.acks);
    let frame = ProduceFrame {
        version,
        follows: workarounds.follows,
        arrival,
        bytes,
        memory: memory.frame,
    };
    let StartedProduce { names, names_memory, pending } =
        append(service, caller, channel, body, frame).await;
    workarounds.note_append(service, &mut channel.producer, &pending);
    for rejection in pending.rejections() {
        let reason = format!("{:?}", rejection.error.kind.kafka());
        service.metrics().produce.rejected.with([&reason]).inc();
    }
    // Until the response is encoded: it repeats the names of the request.
    let held = (memory.decoded, names_memory);
    if has_response {
        let before_response = workarounds.before_response(service);
        let responses = responses.clone();
        Ok(PendingResponse::Response(Box::pin(async move {
            let _held = held;
            let leaders = pending.leaders().iter().map(node_endpoint).collect();
            let mut response = response(names, pending.outcomes().await, version);
            if version >= HINTS_FROM {
                response.node_endpoints = leaders;
            }
            before_response.await;
            encoder.encode(&responses, response).await
        })))
    } else {
        Ok(PendingResponse::Silent(Box::pin(async move {
            let _held = held;
            let outcomes = pending.outcomes().await;
            if outcomes.iter().flatten().all(|(_, batch)| batch.is_ok()) {
                return Ok(());
            }
            encoder.report_errors(&response(names, outcomes, version));
            Err(FAILED_WITHOUT_ACKS)
        })))
    }
}

async fn append(
    service: &Service,
    caller: &Caller,
    channel: &ClientChannel,
    request: ProduceRequest,
    mut frame: ProduceFrame,
) -> StartedProduce {
    let topics = request.topic_data.into_iter();
    let (mut names, partitions): (Vec<_>, Vec<_>) =
        topics.map(|topic| ((topic.name, topic.topic_id), topic.partition_data)).unzip();
    let names_bytes = detach_names(&mut names, frame.bytes);
    let names_memory = names_bytes.and_then(|bytes| Some(frame.memory.as_mut()?.split(bytes)));
    let topics = names.iter().zip(partitions).map(|((name, id), partitions)| {
        let topic = match frame.version {
            BY_ID_FROM.. => TopicKey::Id(TopicId(id.as_u128())),
            _ => TopicKey::Name(name),
        };
        let batches =
            partitions.into_iter().map(|one| (one.index, one.records.unwrap_or_default()));
        PartitionsOf::new(topic, batches)
    });
    let params = ProduceParams {
        topics: topics.collect(),
        acks: request.acks,
        transactional_id: request.transactional_id.as_ref().map(|id| id.as_str()),
        adds_partitions: frame.version >= ADDS_PARTITIONS_FROM,
        follows: frame.follows,
        timeout: client_timeout(request.timeout_ms),
        arrival: frame.arrival,
        allows_zstd: frame.version >= ZSTD_FROM,
        buffer_bytes: frame.bytes,
        memory: frame.memory,
    };
    let pending = service.produce(caller, channel, params).await;
    StartedProduce { names, names_memory, pending }
}

/// Answers a refused request, or closes the connection of one that has no response.
fn refuse_produce(scope: RequestContext<'_>, error: ServiceError) -> HandlerFuture<'_> {
    Box::pin(async move {
        let RequestContext { service, mut request, memory, responses, .. } = scope;
        let body: ProduceRequest = request.decode()?;
        if body.acks == 0 {
            return Err(FAILED_WITHOUT_ACKS);
        }
        let response = ProduceResponse::refusal(body, request.version, &error);
        let encoded = request.encoder(service).encode(responses, response).await?;
        drop(memory);
        Ok(PendingResponse::ready(encoded))
    })
}

/// Copies the names that the response repeats. As slices they would keep the whole frame in memory
/// until then, although its bytes leave the budget when the batches are durable. Only long names
/// that are much of the frame stay slices. Returns the bytes that the names keep in memory; `None`
/// when they are few.
fn detach_names(names: &mut [(TopicName, Uuid)], frame_bytes: usize) -> Option<usize> {
    let bytes: usize = names.iter().map(|(name, _)| name.len()).sum();
    let are_long = bytes > limits::SMALL_RESPONSE_BYTES;
    if are_long && bytes >= frame_bytes / limits::FRAME_KEPT_SHARE_MIN {
        return Some(frame_bytes);
    }
    for (name, _) in names {
        *name = TopicName(StrBytes::from_string(name.as_str().to_owned()));
    }
    are_long.then_some(bytes)
}

fn response(
    names: Vec<(TopicName, Uuid)>,
    outcomes: Vec<Vec<ProduceOutcome>>,
    version: i16,
) -> ProduceResponse {
    assert_eq!(names.len(), outcomes.len(), "each topic has its outcomes");
    let topics = names.into_iter().zip(outcomes).map(|((name, id), outcomes)| {
        let partitions = outcomes.into_iter().map(|outcome| partition_response(outcome, version));
        TopicProduceResponse::default()
            .with_name(name)
            .with_topic_id(id)
            .with_partition_responses(partitions.collect())
    });
    ProduceResponse::default().with_responses(topics.collect())
}

impl ApiResponse for ProduceResponse {
    type Request = ProduceRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        let topics = request.topic_data.into_iter().map(|topic| {
            let rejected =
                topic.partition_data.iter().map(|one| (one.index, Err(error.clone().into())));
            ((topic.name, topic.topic_id), rejected.collect())
        });
        let (names, outcomes) = topics.unzip();
        response(names, outcomes, version)
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ProduceResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.responses.iter().flat_map(|topic| &topic.partition_responses);
        partitions.for_each(|partition| count(partition.error_code));
    }

    fn for_each_error(&self, note: &mut dyn FnMut(ResponsePartError<'_>)) {
        for topic in &self.responses {
            let part = ResponsePart::Topic(topic.name.as_bytes(), topic.topic_id.as_u128());
            for partition in &topic.partition_responses {
                note(ResponsePartError {
                    code: partition.error_code,
                    part,
                    message: partition.error_message.as_deref(),
                });
            }
        }
    }
}

fn partition_response((index, result): ProduceOutcome, version: i16) -> PartitionProduceResponse {
    let response = PartitionProduceResponse::default().with_index(index);
    match result {
        Ok(stored) => response
            .with_base_offset(stored.base_offset.0)
            .with_log_append_time_ms(stored.append_time.unwrap_or(TimestampMs::NONE).0)
            .with_log_start_offset(stored.log_start.0),
        // Every offset is set: an error has none, and 0 would be one.
        Err(BatchRejection { error, records, leader }) => response
            .with_current_leader(current_leader(leader.filter(|_| version >= HINTS_FROM)))
            .with_error_code(abortable_as(error.kind, version >= ABORTABLE_FROM).code())
            .with_base_offset(-1)
            .with_log_append_time_ms(-1)
            .with_log_start_offset(-1)
            .with_record_errors(records.into_iter().map(record_error).collect())
            .with_error_message(error.text()),
    }
}

fn current_leader(hint: Option<LeaderHint>) -> LeaderIdAndEpoch {
    let (id, epoch) = hint.map_or((-1, -1), |hint| (hint.broker.0, hint.epoch.0));
    LeaderIdAndEpoch::default().with_leader_id(BrokerId(id)).with_leader_epoch(epoch)
}

fn node_endpoint(leader: &LeaderEndpoint) -> NodeEndpoint {
    NodeEndpoint::default()
        .with_node_id(BrokerId(leader.broker.0))
        .with_host(kafka_text(&leader.address.host))
        .with_port(i32::from(leader.address.port))
        .with_rack((!leader.zone.0.is_empty()).then(|| kafka_text(&leader.zone.0)))
}

fn record_error((record, reason): (i32, String)) -> BatchIndexAndErrorMessage {
    BatchIndexAndErrorMessage::default()
        .with_batch_index(record)
        .with_batch_index_error_message(Some(StrBytes::from(reason)))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};

    use super::*;
    use crate::testing::{World, caller};

    #[tokio::test]
    async fn a_request_that_waits_for_its_outcomes_does_not_keep_its_frame_in_memory() {
        let world = World::start().await;
        let (service, caller) = (world.broker.service(), caller());
        let bytes = Bytes::from(vec![b'n'; 1 << 20]);
        let refused = PartitionProduceData::default().with_records(Some(bytes.slice(100..)));
        let topic = TopicProduceData::default()
            .with_name(TopicName(StrBytes::from_utf8(bytes.slice(..100)).unwrap()))
            .with_partition_data(vec![refused]);
        let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![topic]);
        let frame = ProduceFrame {
            follows: FollowedRefusals::Partitions,
            version: 9,
            arrival: Instant::now(),
            bytes: bytes.len(),
            memory: None,
        };
        let started =
            append(service, &caller, &service.open_channel(&caller), request, frame).await;
        assert_eq!(started.names[0].0.len(), 100);
        assert!(bytes.is_unique(), "the response keeps the frame of its request in memory");
    }

    #[test]
    fn long_names_that_stay_in_their_frame_count_as_all_of_it() {
        let topic = |name: Bytes| (TopicName(StrBytes::from_utf8(name).unwrap()), Uuid::nil());
        let frame = Bytes::from(vec![b'n'; 4 * limits::SMALL_RESPONSE_BYTES]);
        let half = frame.len() / 2;
        let mut topics = [topic(frame.slice(half..))];
        assert_eq!(detach_names(&mut topics, frame.len()), Some(frame.len()));
        assert!(!frame.is_unique(), "half of a frame is not copied");
        assert_eq!(detach_names(&mut topics, 10 * frame.len()), Some(half));
        assert!(frame.is_unique());
    }
}

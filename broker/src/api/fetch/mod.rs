//! Fetch (key 1), versions 4–18.
//!
//! Reads whole record batches from the requested offsets on, and waits for more as long as the
//! client allows ([`ottla_service::Service::fetch`]).
//! The response names topics as the request did. Every known partition has its high
//! watermark, last stable offset and log start in the response, also without records.
//!
//! An incremental request of a fetch session stands for all partitions of the session (`session`). It is
//! served as the full request with them: also the bytes that end its wait count over all. Only then does
//! its response lose the partitions without news.
//!
//! - v4: isolation level (KIP-98). v5: log start offset (KIP-107).
//! - v7: fetch sessions (KIP-227). v9: leader epoch (KIP-320); any is served. v10: zstd (KIP-110).
//! - v11: rack and preferred replica (KIP-392), for consumers that read from another zone than their
//!   own (`service::fetch::preferred_replica`).
//! - v12: flexible versions, last fetched epoch (KIP-595): no log is truncated, so no epoch diverges. The
//!   refusal of a moved partition names its leader and its epoch.
//! - v13: topics by id (KIP-516). v14: tiered storage errors. v15: replica state (KIP-903).
//! - v16: the endpoints of those leaders (KIP-951). v17, v18: for replicas (KIP-853, KIP-1166).
//!
//! Sources: Kafka's `FetchRequest.json`, `KafkaApis.handleFetchRequest`.

mod session;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchRequest, FetchResponse as RefusedFetch};
use ottla_model::TopicId;
use ottla_service::{
    Caller, FetchOptions, FetchOutcome, LeaderEndpoint, NamedBy, NoResponseMemory, ResponseSizes,
    Service, ServiceError, ServiceErrorKind, Software, TopicKey, TopicRecords, WantedPartition,
};
use ottla_storage::read::IsolationLevel;
use ottla_wire::apis::ApiKey;
use ottla_wire::fetch_response::{FetchNode, FetchResponse, FetchTopic, PartitionResponse};

use self::session::SessionFetch;
use super::Handler;
use crate::errors::KafkaError as _;
use crate::fetch_sessions::TopicReference;
use crate::request::{
    self, ApiResponse, CloseConnection, EncodedResponse, ErrorCodes, PendingResponse,
    RequestContext, ResponsePart, ResponsePartError, client_timeout, throttle_time_ms,
};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::Fetch,
    start: |request| Box::pin(std::future::ready(start(request))),
    refuse: request::refuse::<RefusedFetch>,
};

/// The first version with a preferred replica.
const REPLICA_FROM: i16 = 11;
/// The first version that names topics by id.
const BY_ID_FROM: i16 = 13;
/// The isolation level of `read_committed`.
const READ_COMMITTED: i8 = 1;

/// The frame's header and the fields of the response itself.
const RESPONSE_FIELDS_BYTES: usize = 32;
/// The fields of a topic in a response without its name: an id, two lengths, tagged fields.
const TOPIC_FIELDS_BYTES: usize = 28;
/// The fields of a partition in a response without its records.
const PARTITION_FIELDS_BYTES: usize = 48;

/// Starts a fetch. Its response follows when there are records, or when its wait is over. It keeps
/// nothing of the frame.
fn start(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, channel, mut request, memory, responses, .. } = scope;
    let body: FetchRequest = request.decode()?;
    caller.note_rack(&body.rack_id);
    let encoder = request.encoder(service);
    drop(request);
    if body.replica_id.0 >= 0 || body.replica_state.replica_id.0 >= 0 {
        let response = refuse_replica(service, caller, encoder.version, body)?;
        let responses = responses.clone();
        return Ok(PendingResponse::Response(Box::pin(async move {
            let _held = memory;
            encoder.encode(&responses, response).await
        })));
    }
    let named_by = if encoder.version >= BY_ID_FROM { NamedBy::Id } else { NamedBy::Name };
    let session =
        SessionFetch::begin(scope.fetch_sessions, caller, scope.fetch_session, named_by, &body);
    let has_session = matches!(session, Ok(Some(_)));
    let mut ignores_refusals = may_be_platformatic(&caller.software, encoder.version, &body);
    if let Some(kept) = scope.fetch_session.as_mut().filter(|_| has_session) {
        kept.ignores_refusals |= ignores_refusals;
        ignores_refusals = kept.ignores_refusals;
    }
    let options = FetchOptions { ignores_refusals, ..options(&body, encoder.version, has_session) };
    let options = encoder.within_quota(options);
    let fetch = match &session {
        Ok(Some(session)) => {
            service.fetch(caller, channel, keyed(session.lock().wanted(), named_by), &options)
        }
        Ok(None) => {
            service.fetch(caller, channel, keyed(session::wanted(&body), named_by), &options)
        }
        Err(_) => service.fetch(caller, channel, std::iter::empty(), &options),
    };
    let request_memory = (!fetch.may_wait()).then_some(memory);
    let isolation = options.isolation;
    Ok(PendingResponse::Response(Box::pin(async move {
        let fetched =
            fetch.records(|index, outcome| partition_response(index, outcome, isolation)).await;
        drop(request_memory);
        let fetched = fetched
            .map_err(|NoResponseMemory { bytes }| CloseConnection::NoResponseMemory { bytes })?;
        let mut response = FetchResponse {
            throttle_time_ms: throttle_time_ms(fetched.pause),
            error_code: session.as_ref().err().map_or(0, Kafka::code),
            session_id: 0,
            topics: fetched.topics.into_iter().map(topic_response).collect(),
            nodes: fetched.leaders.into_iter().map(node).collect(),
        };
        if let Ok(Some(session)) = session {
            session.complete(&mut response);
        }
        let frame = encoder.fetch_frame(response)?;
        let mut memory = fetched.memory;
        // The response of a session has fewer partitions than memory was reserved for.
        if let Some(memory) = memory.as_mut().filter(|memory| frame.len() < memory.bytes()) {
            memory.resize(frame.len());
        }
        Ok(EncodedResponse { frame, memory })
    })))
}

/// Denies the partitions of a client that claims to be a replica, as Kafka does. One with that right is disconnected.
fn refuse_replica(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: FetchRequest,
) -> Result<RefusedFetch, CloseConnection> {
    let reason = "a Fetch claims to come from a replica; there are none";
    let denial = service.authorize_replica(caller).err().ok_or(CloseConnection::Refused(reason))?;
    Ok(RefusedFetch::refusal(request, version, &denial.into()).with_error_code(0))
}

/// Whether a Fetch may be a full request of @platformatic/kafka. That library asks for a session, repeats the topic for
/// each partition, sends one value for both epochs, and reads committed records by default. Other libraries without a
/// name use older versions.
fn may_be_platformatic(software: &Software, version: i16, request: &FetchRequest) -> bool {
    let mut topics = request.topics.iter().map(|topic| &topic.partitions[..]);
    let repeats_topic =
        || request.topics.windows(2).any(|pair| pair[0].topic_id == pair[1].topic_id);
    software.name.is_empty()
        && version >= BY_ID_FROM
        && (request.session_id, request.session_epoch) == (0, 0)
        && (request.isolation_level == READ_COMMITTED || repeats_topic())
        && topics.all(|of_topic| {
            matches!(of_topic, [only] if only.current_leader_epoch == only.last_fetched_epoch)
        })
}

fn options(request: &FetchRequest, version: i16, has_session: bool) -> FetchOptions {
    FetchOptions {
        max_wait: client_timeout(request.max_wait_ms),
        min_bytes: usize::try_from(request.min_bytes).unwrap_or(0),
        max_bytes: usize::try_from(request.max_bytes).unwrap_or(0),
        isolation: match request.isolation_level {
            READ_COMMITTED => IsolationLevel::ReadCommitted,
            _ => IsolationLevel::ReadUncommitted,
        },
        served_come_last: has_session,
        may_redirect: version >= REPLICA_FROM,
        ignores_refusals: false,
        encoded: ResponseSizes {
            fixed: RESPONSE_FIELDS_BYTES,
            topic: TOPIC_FIELDS_BYTES,
            partition: PARTITION_FIELDS_BYTES,
        },
        structure: ResponseSizes {
            fixed: 0,
            topic: size_of::<FetchTopic>(),
            partition: size_of::<PartitionResponse>(),
        },
    }
}

/// The partitions with the name or the id of their topics, whichever the version has.
fn keyed<'a>(
    wanted: impl Iterator<Item = (TopicReference<'a>, WantedPartition)>,
    named_by: NamedBy,
) -> impl Iterator<Item = (TopicKey<'a>, WantedPartition)> {
    wanted.map(move |(topic, partition)| match named_by {
        NamedBy::Name => (TopicKey::Name(topic.name), partition),
        NamedBy::Id => (TopicKey::Id(TopicId(topic.id.as_u128())), partition),
    })
}

fn topic_response(topic: TopicRecords<PartitionResponse>) -> FetchTopic {
    FetchTopic { name: topic.name, id: topic.id.0, partitions: topic.partitions }
}

pub(super) fn node(LeaderEndpoint { broker, address, zone }: LeaderEndpoint) -> FetchNode {
    FetchNode { id: broker.0, host: address.host, port: address.port, rack: zone.0 }
}

fn partition_response(
    index: i32,
    outcome: FetchOutcome,
    isolation: IsolationLevel,
) -> PartitionResponse {
    let without_offsets = PartitionResponse {
        index,
        error_code: 0,
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        aborted: (isolation == IsolationLevel::ReadCommitted).then(Vec::new),
        preferred_read_replica: -1,
        current_leader: None,
        records: Vec::new(),
    };
    match outcome {
        FetchOutcome::Read { bounds, records } => PartitionResponse {
            high_watermark: bounds.high_watermark.0,
            last_stable_offset: bounds.last_stable.0,
            log_start_offset: bounds.log_start.0,
            aborted: (isolation == IsolationLevel::ReadCommitted).then(|| {
                records.aborted.iter().map(|(producer, first)| (producer.0, first.0)).collect()
            }),
            records: records.pieces,
            ..without_offsets
        },
        FetchOutcome::Redirected(broker) => PartitionResponse {
            preferred_read_replica: broker.map_or(-1, |broker| broker.0),
            ..without_offsets
        },
        FetchOutcome::Moved(hint) => PartitionResponse {
            error_code: ServiceErrorKind::WrongBroker.code(),
            aborted: Some(Vec::new()),
            current_leader: Some((hint.broker.0, hint.epoch.0)),
            ..without_offsets
        },
        FetchOutcome::Refused(kind) => PartitionResponse {
            error_code: kind.code(),
            aborted: Some(Vec::new()),
            ..without_offsets
        },
        FetchOutcome::Failed(kind) => {
            PartitionResponse { error_code: kind.code(), aborted: None, ..without_offsets }
        }
    }
}

impl ErrorCodes for FetchResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }

    fn for_each_error(&self, note: &mut dyn FnMut(ResponsePartError<'_>)) {
        note(ResponsePart::Whole.with(self.error_code));
        for topic in &self.topics {
            let part = ResponsePart::Topic(&topic.name, topic.id);
            topic.partitions.iter().for_each(|partition| note(part.with(partition.error_code)));
        }
    }
}

impl ApiResponse for RefusedFetch {
    type Request = FetchRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                PartitionData::default()
                    .with_partition_index(partition.partition)
                    .with_error_code(error.code())
                    .with_high_watermark(-1)
            });
            FetchableTopicResponse::default()
                .with_partitions(partitions.collect())
                .with_topic(topic.topic)
                .with_topic_id(topic.topic_id)
        });
        Self::default().with_error_code(error.code()).with_responses(topics.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for RefusedFetch {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use ottla_wire::fetch_response;

    use super::*;
    use crate::testing::{World, caller};

    #[tokio::test]
    async fn a_response_is_no_longer_than_its_reservation() {
        let world = World::start().await;
        let (service, caller) = (world.broker.service(), caller());
        let options = options(&FetchRequest::default(), 12, false);
        let partition = WantedPartition { index: 7, offset: 0, max_bytes: 1 };
        for (topics, partitions) in [(0, 0), (1, 1), (1, 1_000), (1_000, 1), (300, 30)] {
            let names: Vec<String> = (0..topics).map(|n| "n".repeat(n % 300)).collect();
            let of_topic =
                |name| std::iter::repeat_n((TopicKey::Name(name), partition), partitions);
            let wanted = names.iter().map(String::as_str).flat_map(of_topic);
            let fetch =
                service.fetch(&caller, &mut service.open_channel(&caller), wanted, &options);
            let reserved = fetch.overhead_bytes();
            let convert = |index, outcome| partition_response(index, outcome, options.isolation);
            let fetched = fetch.records(convert).await.unwrap().topics;
            assert_eq!(fetched.len(), topics);
            let topics = fetched.into_iter().map(topic_response).collect();
            let response = FetchResponse { topics, ..FetchResponse::default() };
            for version in fetch_response::VERSION_MIN..=fetch_response::VERSION_MAX {
                let encoded: usize = response.encode(version).iter().map(Bytes::len).sum();
                assert!(encoded + 9 <= reserved, "{encoded} of {reserved} in version {version}");
            }
        }
    }
}

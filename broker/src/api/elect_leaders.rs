//! ElectLeaders (key 43), versions 0–2.
//!
//! Leaders follow the brokers by themselves, so no election is ever needed. A request that names
//! partitions is told so for each (ELECTION_NOT_NEEDED), or that the first replica is offline
//! (PREFERRED_LEADER_NOT_AVAILABLE). One for all partitions gets an empty list.
//!
//! - v1: the type of the election (KIP-460), an error for the whole request. v2: flexible versions.
//!
//! Sources: Kafka's `ElectLeadersRequest.json`, `ReplicationControlManager.electLeaders`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_service::routing::client_zone;
use ottla_service::{Caller, ClientTopic, PartitionsOf, Service, ServiceError, partition_of};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ElectLeaders,
    start: |request| request.respond(handle),
    refuse: request::refuse::<ElectLeadersResponse>,
};

/// Kafka's numbers for the types of elections: of the preferred leader, and of any replica.
const ELECTION_TYPES: std::ops::RangeInclusive<i8> = PREFERRED..=1;
const PREFERRED: i8 = 0;

const NOT_NEEDED: &str = "Leader election not needed for topic partition.";
const NOT_AVAILABLE: &str = "The preferred leader was not available.";
/// These texts do not name the topic. The response has its name once, and a text for each partition.
const NO_TOPIC: &str = "No such topic.";
const NO_PARTITION: &str = "No such partition.";

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    let named = request.topic_partitions.iter().flatten();
    let requested = named
        .map(|named| PartitionsOf::indexed(named.topic.as_str(), named.partitions.iter().copied()));
    let requested: Vec<_> = requested.collect();
    let topics = match service.operated_topics(caller, &requested).await {
        Ok(topics) => topics,
        Err(kind) => return ApiResponse::refusal(request, version, &ServiceError::explained(kind)),
    };
    if !ELECTION_TYPES.contains(&request.election_type) {
        return ElectLeadersResponse::default().with_error_code(Kafka::InvalidRequest.code());
    }
    let named = request.topic_partitions.unwrap_or_default();
    let placement = service.placement(&caller.listener);
    let zone = client_zone::serving_zone(service.options(), caller, &placement);
    let lacks_preferred = |topic: &ClientTopic, index| {
        let first = placement.topic(topic).replicas(index, zone).next();
        first.is_some_and(|first| !placement.replicas().serves(first))
    };
    let results = named.into_iter().zip(topics).map(|(named, topic)| {
        let partitions = named.partitions.iter().map(|index| {
            let (error, message) = match &topic {
                Ok(topic) => match partition_of(topic, *index) {
                    Ok(_)
                        if request.election_type == PREFERRED && lacks_preferred(topic, *index) =>
                    {
                        (Kafka::PreferredLeaderNotAvailable, NOT_AVAILABLE)
                    }
                    Ok(_) => (Kafka::ElectionNotNeeded, NOT_NEEDED),
                    Err(error) => (error.kafka(), NO_PARTITION),
                },
                Err(error) => (error.kafka(), NO_TOPIC),
            };
            PartitionResult::default()
                .with_partition_id(*index)
                .with_error_code(error.code())
                .with_error_message(Some(StrBytes::from_static_str(message)))
        });
        let partitions = partitions.collect();
        ReplicaElectionResult::default().with_topic(named.topic).with_partition_result(partitions)
    });
    ElectLeadersResponse::default().with_replica_election_results(results.collect())
}

impl ApiResponse for ElectLeadersResponse {
    type Request = ElectLeadersRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        let results = request.topic_partitions.into_iter().flatten().map(|named| {
            let partitions = named.partitions.iter().map(|index| {
                PartitionResult::default()
                    .with_partition_id(*index)
                    .with_error_code(error.code())
                    .with_error_message(error.text())
            });
            ReplicaElectionResult::default()
                .with_partition_result(partitions.collect())
                .with_topic(named.topic)
        });
        let code = if version >= 1 { error.code() } else { 0 };
        Self::default().with_error_code(code).with_replica_election_results(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ElectLeadersResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.replica_election_results.iter().flat_map(|t| &t.partition_result);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

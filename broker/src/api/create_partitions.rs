//! CreatePartitions (key 37), versions 0–3.
//!
//! Grows topics to a new number of partitions, in one command each. The response follows when this
//! broker's view shows all of them. A manual assignment says which brokers clients see for the new partitions.
//! Every topic of the request has its own result.
//!
//! - v1: throttled clients are answered at once. v2: flexible versions. v3: quotas.
//!
//! Sources: Kafka's `CreatePartitionsRequest.json`, `ReplicationControlManager.createPartitions`.

use kafka_protocol::messages::TopicName as WireName;
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsRequest, CreatePartitionsTopic,
};
use kafka_protocol::messages::create_partitions_response::{
    CreatePartitionsResponse, CreatePartitionsTopicResult,
};
use ottla_model::BrokerId;
use ottla_service::{Caller, NewPartitions, Service, ServiceError, TopicChangeOptions};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes, client_timeout};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::CreatePartitions,
    start: |request| request.respond(handle),
    refuse: request::refuse::<CreatePartitionsResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let options = TopicChangeOptions {
        validate_only: request.validate_only,
        timeout: client_timeout(request.timeout_ms),
    };
    let grown = service
        .add_partitions(caller, request.topics.iter().map(new_partitions).collect(), options)
        .await;
    let results =
        grown.into_iter().map(|(at, grown)| result(request.topics[at].name.clone(), grown));
    CreatePartitionsResponse::default().with_results(results.collect())
}

impl ApiResponse for CreatePartitionsResponse {
    type Request = CreatePartitionsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let results =
            request.topics.into_iter().map(|topic| result(topic.name, Err(error.clone())));
        Self::default().with_results(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for CreatePartitionsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.results.iter().for_each(|element| count(element.error_code));
    }
}

fn result(name: WireName, grown: Result<(), ServiceError>) -> CreatePartitionsTopicResult {
    let result = CreatePartitionsTopicResult::default().with_name(name);
    match grown {
        Ok(()) => result,
        Err(error) => result.with_error_code(error.code()).with_error_message(error.text()),
    }
}

fn new_partitions(topic: &CreatePartitionsTopic) -> NewPartitions<'_> {
    let assignments = topic.assignments.as_ref().map(|assignments| {
        assignments
            .iter()
            .map(|one| one.broker_ids.iter().map(|id| BrokerId(id.0)).collect())
            .collect()
    });
    NewPartitions { name: &topic.name, count: topic.count, assignments }
}

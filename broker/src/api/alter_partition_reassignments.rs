//! AlterPartitionReassignments (key 45), versions 0–1.
//!
//! Every broker serves every partition, so a reassignment moves nothing: from now on clients see the named
//! brokers as the partition's replicas, and one of them as its leader ([`ottla_service::routing::placement`]). Nothing is
//! ever in progress, so nothing can be cancelled.
//!
//! - v1: another number of replicas can be ruled out (KIP-860).
//!
//! Sources: KIP-455, Kafka's `AlterPartitionReassignmentsRequest.json`,
//! `ReplicationControlManager.alterPartitionReassignments`.

use std::iter::repeat;

use kafka_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};
use ottla_model::BrokerId;
use ottla_service::{Caller, PartitionsOf, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterPartitionReassignments,
    start: |request| request.respond(handle),
    refuse: request::refuse::<AlterPartitionReassignmentsResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let replicas = |partition: &ReassignablePartition| {
        let replicas = partition.replicas.as_ref();
        (
            partition.partition_index,
            replicas.map(|ids| ids.iter().map(|id| BrokerId(id.0)).collect()),
        )
    };
    let requested = request
        .topics
        .iter()
        .map(|topic| PartitionsOf::new(topic.name.as_str(), topic.partitions.iter().map(replicas)));
    let keeps_factor = !request.allow_replication_factor_change;
    match service.reassign_partitions(caller, requested.collect(), keeps_factor).await {
        Ok(results) => response(request, results),
        Err(kind) => ApiResponse::refusal(request, version, &ServiceError::explained(kind)),
    }
}

impl ApiResponse for AlterPartitionReassignmentsResponse {
    type Request = AlterPartitionReassignmentsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        response(request, repeat(repeat(Err(error.clone()))))
            .with_error_code(error.code())
            .with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for AlterPartitionReassignmentsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

fn response(
    request: AlterPartitionReassignmentsRequest,
    results: impl IntoIterator<Item: IntoIterator<Item = Result<(), ServiceError>>>,
) -> AlterPartitionReassignmentsResponse {
    let topics = request.topics.into_iter().zip(results).map(|(topic, results)| {
        let partitions = topic.partitions.iter().zip(results).map(|(partition, result)| {
            let response = ReassignablePartitionResponse::default()
                .with_partition_index(partition.partition_index);
            match result {
                Ok(()) => response.with_error_message(None),
                Err(error) => {
                    response.with_error_code(error.code()).with_error_message(error.text())
                }
            }
        });
        ReassignableTopicResponse::default()
            .with_partitions(partitions.collect())
            .with_name(topic.name)
    });
    AlterPartitionReassignmentsResponse::default()
        .with_allow_replication_factor_change(request.allow_replication_factor_change)
        .with_error_message(None)
        .with_responses(topics.collect())
}

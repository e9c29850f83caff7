//! AlterPartitionReassignments (key 45), versions 0–1.
//!
//! Every broker serves every partition, so a reassignment moves nothing: from now on clients see the named
//! brokers as the partition's replicas, and one of them as its leader ([`crate::routing::placement`]). Nothing is
//! ever in progress, so nothing can be cancelled.
//!
//! - v1: another number of replicas can be ruled out (KIP-860).
//!
//! Sources: KIP-455, Kafka's `AlterPartitionReassignmentsRequest.json`,
//! `ReplicationControlManager.alterPartitionReassignments`.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ApiKey, BrokerId,
};
use ottla_control_api::view::TopicInfo;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::ApiError;
use crate::request::ErrorCodes;
use crate::routing::placement::Placement;
use crate::service::assignments::{assign, check_replicas};
use crate::service::change_turns::ChangeTurns;
use crate::topics;

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterPartitionReassignments,
    start: |request| Box::pin(request.respond(handle)),
};

/// The text of every partition that does not exist. The response has the name of the topic once.
const NOT_FOUND: &str = "Unable to find the partition.";

/// Answers a request.
async fn handle(
    context: &Context,
    connection: &ConnectionInfo,
    _version: i16,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let is_missing = request.topics.iter().any(|topic| {
        let partitions = topic.partitions.iter().map(|partition| partition.partition_index);
        topics::lacks(&context.view, &topic.name, partitions)
    });
    topics::catch_up(context, is_missing).await;
    let placement = context.placement(&connection.listener);
    let keeps_factor = !request.allow_replication_factor_change;
    let mut responses = Vec::with_capacity(request.topics.len());
    let mut turns = ChangeTurns::new();
    for topic in request.topics {
        let turn = turns.next().await;
        responses.push(reassign(context, &placement, topic, keeps_factor, turn).await);
    }
    AlterPartitionReassignmentsResponse::default()
        .with_allow_replication_factor_change(!keeps_factor)
        .with_error_message(None)
        .with_responses(responses)
}

impl ErrorCodes for AlterPartitionReassignmentsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

/// Reassigns the valid partitions of a topic, all with one command. Refuses all of them when `turn` does.
async fn reassign(
    context: &Context,
    placement: &Placement,
    topic: ReassignableTopic,
    keeps_factor: bool,
    turn: Result<(), ApiError>,
) -> ReassignableTopicResponse {
    let found = topics::by_name(&context.view, &topic.name);
    let check = |partition: &ReassignablePartition| {
        turn.clone()?;
        let found = found.as_ref().map_err(|error| ApiError::new(*error, NOT_FOUND))?;
        check(placement, found, partition, keeps_factor)
    };
    let checked: Vec<_> = topic.partitions.iter().map(check).collect();
    let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
    let valid = indexes.clone().zip(&checked);
    let valid = valid.filter_map(|(index, brokers)| Some((index, brokers.as_ref().ok()?.clone())));
    let valid: BTreeMap<i32, Vec<BrokerId>> = valid.collect();
    let assigned = match valid.is_empty() {
        true => Ok(()),
        false => assign(context, &topic.name, valid).await,
    };
    let partitions = indexes.zip(checked).map(|(index, checked)| {
        let response = ReassignablePartitionResponse::default().with_partition_index(index);
        match checked.and(assigned.clone()) {
            Ok(()) => response.with_error_message(None),
            Err(error) => response.with_error_code(error.code()).with_error_message(error.text()),
        }
    });
    let partitions = partitions.collect();
    ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions)
}

/// Returns the brokers of a partition when the request is valid.
fn check(
    placement: &Placement,
    topic: &TopicInfo,
    partition: &ReassignablePartition,
    keeps_factor: bool,
) -> Result<Vec<BrokerId>, ApiError> {
    let index = partition.partition_index;
    topics::partition(topic, index).map_err(|error| ApiError::new(error, NOT_FOUND))?;
    let Some(replicas) = &partition.replicas else {
        return Err(Kafka::NoReassignmentInProgress.into());
    };
    check_replicas(placement, replicas, None)?;
    let (present, wanted) = (placement.topic(topic).replicas(index, "").count(), replicas.len());
    if keeps_factor && present != wanted {
        let message = format!("The replication factor is changed from {present} to {wanted}");
        return Err(ApiError::new(Kafka::InvalidReplicationFactor, message));
    }
    Ok(replicas.clone())
}

//! DescribeProducers (key 61), version 0: the idempotent producers that partitions remember.
//!
//! Any broker answers for every partition. A response has [`limits::DESCRIBED_PRODUCERS_MAX`] producers
//! at most, the newest of each partition first. None has an open transaction.
//!
//! Sources: KIP-664, Kafka's `DescribeProducersRequest.json`, `ReplicaManager.activeProducerState`.

use std::sync::Arc;

use kafka_protocol::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use kafka_protocol::messages::{
    ApiKey, DescribeProducersRequest, DescribeProducersResponse, ProducerId as WireId,
};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{ProducerStatus, retry};
use ottla_model::TopicName;
use tokio::time::Instant;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, ApiError, NamedBy};
use crate::request::ErrorCodes;
use crate::{limits, topics};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::DescribeProducers, start: |request| Box::pin(request.respond(handle)) };

/// Answers a request.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let deadline = Instant::now() + limits::REQUEST_WAIT_MAX;
    let is_missing = request.topics.iter().any(|topic| {
        topics::lacks(&context.view, &topic.name, topic.partition_indexes.iter().copied())
    });
    topics::catch_up(context, is_missing).await;
    let mut left = limits::DESCRIBED_PRODUCERS_MAX;
    let mut responses = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let found = find(context, &topic.name);
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for index in topic.partition_indexes {
            let response = PartitionResponse::default().with_partition_index(index);
            let response = response.with_error_message(None);
            let described = match &found {
                Ok(found) => producers(context, found, index, left, deadline).await,
                Err(error) => Err(error.clone()),
            };
            partitions.push(match described {
                Ok(producers) => {
                    left -= producers.len();
                    response.with_active_producers(producers.into_iter().map(shown).collect())
                }
                Err(error) => {
                    response.with_error_code(error.code()).with_error_message(error.text())
                }
            });
        }
        responses.push(TopicResponse::default().with_name(topic.name).with_partitions(partitions));
    }
    DescribeProducersResponse::default().with_topics(responses)
}

impl ErrorCodes for DescribeProducersResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

/// The topic of a name, which may be long: it is checked once for all partitions.
fn find(context: &Context, name: &str) -> Result<Arc<TopicInfo>, ApiError> {
    TopicName::new(name).map_err(|error| errors::name(&error))?;
    topics::by_name(&context.view, name).map_err(ApiError::from)
}

async fn producers(
    context: &Context,
    topic: &TopicInfo,
    index: i32,
    max: usize,
    deadline: Instant,
) -> Result<Vec<ProducerStatus>, ApiError> {
    let partition = topics::partition(topic, index)?;
    if topics::is_internal(topic) {
        return Ok(Vec::new());
    }
    let ask = || context.control.partition_producers(partition, max);
    let found = retry(&context.random, Some(deadline), ask).await;
    let found = found.map_err(|error| errors::read_call(&error))?;
    found.ok_or_else(|| errors::unknown_topic(NamedBy::Name).into())
}

fn shown(producer: ProducerStatus) -> ProducerState {
    ProducerState::default()
        .with_producer_id(WireId(producer.id.0))
        .with_producer_epoch(i32::from(producer.epoch.0))
        .with_last_sequence(producer.last_sequence.map_or(-1, |sequence| sequence.0))
        .with_last_timestamp(producer.last_use.0)
        .with_coordinator_epoch(-1)
        .with_current_txn_start_offset(-1)
}

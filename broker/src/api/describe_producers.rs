//! DescribeProducers (key 61), version 0: the idempotent producers that partitions remember.
//!
//! Any broker answers for every partition. A response has [`crate::limits::DESCRIBED_PRODUCERS_MAX`] producers
//! at most, the newest of each partition first.
//!
//! Sources: KIP-664, Kafka's `DescribeProducersRequest.json`, `ReplicaManager.activeProducerState`.

use std::iter::repeat;

use kafka_protocol::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeProducersResponse, ProducerId as WireId,
};
use ottla_service::{Caller, DescribedProducer, PartitionsOf, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeProducers,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DescribeProducersResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let requested = request.topics.iter().map(|topic| {
        PartitionsOf::indexed(topic.name.as_str(), topic.partition_indexes.iter().copied())
    });
    let described = service.describe_producers(caller, requested.collect()).await;
    response(request, described)
}

impl ApiResponse for DescribeProducersResponse {
    type Request = DescribeProducersRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        response(request, repeat(repeat(Err(error.clone()))))
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeProducersResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

fn response(
    request: DescribeProducersRequest,
    described: impl IntoIterator<
        Item: IntoIterator<Item = Result<Vec<DescribedProducer>, ServiceError>>,
    >,
) -> DescribeProducersResponse {
    let topics = request.topics.into_iter().zip(described).map(|(topic, described)| {
        let partitions =
            topic.partition_indexes.into_iter().zip(described).map(|(index, described)| {
                let response = PartitionResponse::default()
                    .with_partition_index(index)
                    .with_error_message(None);
                match described {
                    Ok(producers) => {
                        response.with_active_producers(producers.into_iter().map(shown).collect())
                    }
                    Err(error) => {
                        response.with_error_code(error.code()).with_error_message(error.text())
                    }
                }
            });
        TopicResponse::default().with_name(topic.name).with_partitions(partitions.collect())
    });
    DescribeProducersResponse::default().with_topics(topics.collect())
}

fn shown((producer, open_from): DescribedProducer) -> ProducerState {
    ProducerState::default()
        .with_producer_id(WireId(producer.id.0))
        .with_producer_epoch(i32::from(producer.epoch.0))
        .with_last_sequence(producer.last_sequence.map_or(-1, |sequence| sequence.0))
        .with_last_timestamp(producer.last_use.0)
        .with_coordinator_epoch(-1)
        .with_current_txn_start_offset(open_from.map_or(-1, |first| first.0))
}

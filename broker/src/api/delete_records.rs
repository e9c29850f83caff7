//! DeleteRecords (key 21), versions 0–2.
//!
//! Moves the log start of partitions forward, all with one command. The records before it are gone for
//! every reader at once; the object store is cleaned up later. Offset −1 deletes all records that there
//! are when the request arrives.
//!
//! - v1: throttled clients are answered at once. v2: flexible versions.
//!
//! Sources: Kafka's `DeleteRecordsRequest.json`, `ReplicaManager.deleteRecordsOnLocalLog`.

use std::iter::repeat;

use kafka_protocol::messages::delete_records_request::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsResponse, DeleteRecordsTopicResult,
};
use ottla_model::Offset;
use ottla_service::{Caller, PartitionsOf, Service, ServiceError, ServiceErrorKind};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes, client_timeout};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DeleteRecords,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DeleteRecordsResponse>,
};

/// Stands for the end of the partition.
const ALL_RECORDS: i64 = -1;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let requested = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            (
                partition.partition_index,
                (partition.offset != ALL_RECORDS).then_some(Offset(partition.offset)),
            )
        });
        PartitionsOf::new(topic.name.as_str(), partitions)
    });
    let timeout = client_timeout(request.timeout_ms);
    let trimmed = service.delete_records(caller, requested.collect(), timeout).await;
    response(request, trimmed)
}

impl ApiResponse for DeleteRecordsResponse {
    type Request = DeleteRecordsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        response(request, repeat(repeat(Err(error.kind))))
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DeleteRecordsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

fn response(
    request: DeleteRecordsRequest,
    trimmed: impl IntoIterator<Item: IntoIterator<Item = Result<Offset, ServiceErrorKind>>>,
) -> DeleteRecordsResponse {
    let topics = request.topics.into_iter().zip(trimmed).map(|(topic, trimmed)| {
        let partitions = topic.partitions.iter().zip(trimmed).map(|(partition, log_start)| {
            DeleteRecordsPartitionResult::default()
                .with_partition_index(partition.partition_index)
                .with_low_watermark(log_start.map_or(-1, |log_start| log_start.0))
                .with_error_code(log_start.err().map_or(0, |kind| kind.code()))
        });
        DeleteRecordsTopicResult::default()
            .with_partitions(partitions.collect())
            .with_name(topic.name)
    });
    DeleteRecordsResponse::default().with_topics(topics.collect())
}

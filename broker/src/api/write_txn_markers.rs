//! WriteTxnMarkers (key 27), versions 1–2: an operator aborts a transaction (`kafka-transactions abort`).
//!
//! Kafka writes one marker into each named partition. Here the transaction ends in all of its partitions, and its
//! producer is fenced: nothing can be half committed. For the same reason a commit marker gets INVALID_REQUEST.
//!
//! - 2: the transaction's version (KIP-1228), by which Kafka checks the epoch of a coordinator's marker. It has no effect here.
//!
//! Sources: KIP-664, `WriteTxnMarkersRequest.json`.

use std::iter::repeat;

use kafka_protocol::messages::write_txn_markers_request::WritableTxnMarker;
use kafka_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use kafka_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use ottla_service::{Caller, PartitionsOf, Service, ServiceError, ServiceErrorKind as Kind};
use ottla_wire::apis::ApiKey;
use tokio::time::Instant;

use super::Handler;
use super::transaction_fields::producer;
use crate::errors::KafkaError as _;
use crate::limits;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::WriteTxnMarkers,
    start: |request| request.respond(handle),
    refuse: request::refuse::<WriteTxnMarkersResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    if let Err(kind) = service.authorize_markers(caller) {
        return ApiResponse::refusal(request, version, &kind.into());
    }
    let deadline = Instant::now() + limits::REQUEST_WAIT_MAX;
    let mut markers = Vec::with_capacity(request.markers.len());
    for marker in request.markers {
        if marker.transaction_result {
            markers.push(marker_result(marker, repeat(repeat(Err(Kind::InvalidRequest)))));
            continue;
        }
        let named = marker.topics.iter().map(|topic| {
            PartitionsOf::indexed(topic.name.as_str(), topic.partition_indexes.iter().copied())
        });
        let named: Vec<_> = named.collect();
        let producer = producer(marker.producer_id, marker.producer_epoch);
        let aborted = service.abort_transaction(caller, producer, &named, deadline).await;
        markers.push(marker_result(marker, aborted));
    }
    WriteTxnMarkersResponse::default().with_markers(markers)
}

fn marker_result(
    marker: WritableTxnMarker,
    results: impl IntoIterator<Item: IntoIterator<Item = Result<(), Kind>>>,
) -> WritableTxnMarkerResult {
    let topics = marker.topics.into_iter().zip(results).map(|(topic, results)| {
        let partitions = topic.partition_indexes.into_iter().zip(results).map(|(index, result)| {
            WritableTxnMarkerPartitionResult::default()
                .with_partition_index(index)
                .with_error_code(result.err().map_or(0, |kind| kind.code()))
        });
        WritableTxnMarkerTopicResult::default()
            .with_name(topic.name)
            .with_partitions(partitions.collect())
    });
    WritableTxnMarkerResult::default()
        .with_producer_id(marker.producer_id)
        .with_topics(topics.collect())
}

impl ApiResponse for WriteTxnMarkersResponse {
    type Request = WriteTxnMarkersRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let refused = |marker| marker_result(marker, repeat(repeat(Err(error.kind))));
        Self::default().with_markers(request.markers.into_iter().map(refused).collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        None
    }
}

impl ErrorCodes for WriteTxnMarkersResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let topics = self.markers.iter().flat_map(|marker| &marker.topics);
        topics
            .flat_map(|topic| &topic.partitions)
            .for_each(|partition| count(partition.error_code));
    }
}

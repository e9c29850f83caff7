//! ListOffsets (key 2), versions 1–11.
//!
//! The offsets come from the leader of the control plane, not from this broker's view. A look-up by
//! timestamp finds the first record, in offset order, that is as late. A client that reads only
//! committed records gets no offset from the last stable one on. A look-up has the client's
//! time-out, at most [`limits::REQUEST_WAIT_MAX`]; then the error is REQUEST_TIMED_OUT, and clients
//! repeat the request.
//!
//! - v1: one offset per partition, by timestamp; −1 latest, −2 earliest.
//! - v2: isolation level (KIP-98). v6: flexible versions.
//! - v4: leader epoch (KIP-320). Any is served, and the response has that of the record batches.
//! - v7: −3, the record with the largest timestamp (KIP-734).
//! - v8: −4, the earliest local offset (KIP-405): there is one tier, so this is the earliest.
//! - v9: −5, the latest tiered offset (KIP-1005): nothing is tiered, so there is none.
//! - v10: the client's time-out (KIP-1075), for tiered look-ups.
//! - v11: −6, the first offset that waits for its upload to a tier (KIP-1023): there is none.
//!
//! Sources: Kafka's `ListOffsetsRequest.json`, `ReplicaManager.fetchOffset`,
//! `UnifiedLog.fetchOffsetByTimestamp`.

use std::iter::repeat;
use std::time::Duration;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use ottla_control_api::TimestampQuery;
use ottla_model::{LeaderEpoch, TimestampMs};
use ottla_service::routing::libraries::record_epoch;
use ottla_service::{
    Caller, FoundOffset, OffsetTarget, PartitionsOf, Service, ServiceError, ServiceErrorKind,
};
use ottla_storage::read::IsolationLevel;
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::limits;
use crate::request::{self, ApiResponse, ErrorCodes, ResponsePart, ResponsePartError};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ListOffsets,
    start: |request| request.respond(handle),
    refuse: request::refuse::<ListOffsetsResponse>,
};

/// The first version with a time-out.
const TIMEOUT_FROM: i16 = 10;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let isolation = match request.isolation_level {
        1 => IsolationLevel::ReadCommitted,
        _ => IsolationLevel::ReadUncommitted,
    };

    let query = |partition: &ListOffsetsPartition| {
        (partition.partition_index, target(version, partition.timestamp))
    };
    let requested = request
        .topics
        .iter()
        .map(|topic| PartitionsOf::new(topic.name.as_str(), topic.partitions.iter().map(query)));
    let timeout = wait_max(version, request.timeout_ms);
    let found = service.list_offsets(caller, requested.collect(), isolation, timeout).await;
    let epoch = if version >= 4 { record_epoch(&caller.software) } else { LeaderEpoch::NONE };
    response(request, epoch, found)
}

impl ApiResponse for ListOffsetsResponse {
    type Request = ListOffsetsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        response(request, LeaderEpoch::NONE, repeat(repeat(Err(error.kind))))
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ListOffsetsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }

    fn for_each_error(&self, note: &mut dyn FnMut(ResponsePartError<'_>)) {
        for topic in &self.topics {
            let part = ResponsePart::topic(&topic.name);
            topic.partitions.iter().for_each(|partition| note(part.with(partition.error_code)));
        }
    }
}

/// The time for all look-ups of a request together.
fn wait_max(version: i16, timeout_ms: i32) -> Duration {
    match u64::try_from(timeout_ms) {
        Ok(ms) if version >= TIMEOUT_FROM && ms > 0 => Duration::from_millis(ms),
        _ => limits::REQUEST_WAIT_MAX,
    }
}

/// The meaning of a timestamp in a request; `None` when it has none in this version.
fn target(version: i16, timestamp: i64) -> Option<OffsetTarget> {
    let (first_version, target) = match timestamp {
        LATEST => (1, OffsetTarget::Latest),
        EARLIEST => (1, OffsetTarget::Earliest),
        0.. => (1, OffsetTarget::Timestamp(TimestampQuery::AtOrAfter(TimestampMs(timestamp)))),
        MAX_TIMESTAMP => (7, OffsetTarget::Timestamp(TimestampQuery::Max)),
        EARLIEST_LOCAL => (8, OffsetTarget::Earliest),
        LATEST_TIERED => (9, OffsetTarget::LatestTiered),
        EARLIEST_PENDING_UPLOAD => (11, OffsetTarget::LatestTiered),
        _ => return None,
    };
    (version >= first_version).then_some(target)
}

fn response(
    request: ListOffsetsRequest,
    epoch: LeaderEpoch,
    found: impl IntoIterator<Item: IntoIterator<Item = Result<Option<FoundOffset>, ServiceErrorKind>>>,
) -> ListOffsetsResponse {
    let topics = request.topics.into_iter().zip(found).map(|(topic, found)| {
        let partitions = topic.partitions.iter().zip(found).map(|(partition, found)| {
            let response = ListOffsetsPartitionResponse::default()
                .with_partition_index(partition.partition_index)
                .with_offset(-1)
                .with_timestamp(-1);
            match found {
                Ok(None) => response,
                Ok(Some((offset, timestamp))) => response
                    .with_offset(offset.0)
                    .with_timestamp(timestamp.map_or(-1, |timestamp| timestamp.0))
                    .with_leader_epoch(epoch.0),
                Err(error) => response.with_error_code(error.code()),
            }
        });
        ListOffsetsTopicResponse::default()
            .with_partitions(partitions.collect())
            .with_name(topic.name)
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

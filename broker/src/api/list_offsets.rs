//! ListOffsets (key 2), versions 1–10.
//!
//! The offsets come from the leader of the control plane, not from this broker's view. A look-up by
//! timestamp finds the first record, in offset order, that is as late. A client that reads only
//! committed records gets no offset from the last stable one on. A look-up has the client's
//! time-out, at most [`limits::REQUEST_WAIT_MAX`]; then the error is REQUEST_TIMED_OUT, and clients
//! repeat the request.
//!
//! - v1: one offset per partition, by timestamp; −1 latest, −2 earliest.
//! - v2: isolation level (KIP-98). v4: leader epoch (KIP-320). v6: flexible versions.
//! - v7: −3, the record with the largest timestamp (KIP-734).
//! - v8: −4, the earliest local offset (KIP-405): there is one tier, so this is the earliest.
//! - v9: −5, the latest tiered offset (KIP-1005): nothing is tiered, so there is none.
//! - v10: the client's time-out (KIP-1075), for tiered look-ups.
//!
//! Sources: Kafka's `ListOffsetsRequest.json`, `ReplicaManager.fetchOffset`,
//! `UnifiedLog.fetchOffsetByTimestamp`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use ottla_control_api::TimestampQuery;
use ottla_control_api::view::TopicInfo;
use ottla_model::{ClientKey, LEADER_EPOCH, TimestampMs};
use ottla_storage::read::IsolationLevel;
use tokio::time::{Instant, timeout_at};

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, NamedBy};
use crate::request::ErrorCodes;
use crate::service::repeated::RepeatedPartitions;
use crate::{limits, topics};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::ListOffsets, start: |request| Box::pin(request.respond(handle)) };

/// The first version with a time-out.
const TIMEOUT_FROM: i16 = 10;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

/// Answers a request.
async fn handle(
    context: &Context,
    connection: &ConnectionInfo,
    version: i16,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let isolation = match request.isolation_level {
        1 => IsolationLevel::ReadCommitted,
        _ => IsolationLevel::ReadUncommitted,
    };
    let repeated = RepeatedPartitions::of(request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| partition.partition_index);
        (topic.name.as_str(), partitions)
    }));
    let is_missing = request.topics.iter().any(|topic| {
        let partitions = topic.partitions.iter().map(|partition| partition.partition_index);
        topics::lacks(&context.view, &topic.name, partitions)
    });
    topics::catch_up(context, is_missing).await;
    let client = connection.share();
    let deadline = Instant::now() + wait_max(version, request.timeout_ms);
    let mut answered = Vec::with_capacity(request.topics.len());
    for (topic_at, requested) in request.topics.into_iter().enumerate() {
        let topic = topics::by_name(&context.view, &requested.name);
        let look_up = |partition: ListOffsetsPartition| {
            let topic = topic.clone();
            let is_repeated = repeated.include(topic_at, partition.partition_index);
            async move {
                let found = if is_repeated {
                    Err(Kafka::InvalidRequest)
                } else {
                    match topic {
                        Ok(topic) => {
                            let find =
                                find(context, client, &topic, &partition, version, isolation);
                            let found = timeout_at(deadline, find).await;
                            found.unwrap_or(Err(Kafka::RequestTimedOut))
                        }
                        Err(error) => Err(error),
                    }
                };
                partition_response(partition.partition_index, version, found)
            }
        };
        let partitions = stream::iter(requested.partitions)
            .map(look_up)
            .buffered(limits::LOOKUPS_AT_ONCE)
            .collect()
            .await;
        answered.push(
            ListOffsetsTopicResponse::default()
                .with_name(requested.name)
                .with_partitions(partitions),
        );
    }
    ListOffsetsResponse::default().with_topics(answered)
}

impl ErrorCodes for ListOffsetsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

/// The time for all look-ups of a request together.
fn wait_max(version: i16, timeout_ms: i32) -> Duration {
    match u64::try_from(timeout_ms) {
        Ok(ms) if version >= TIMEOUT_FROM && ms > 0 => {
            Duration::from_millis(ms).min(limits::REQUEST_WAIT_MAX)
        }
        _ => limits::REQUEST_WAIT_MAX,
    }
}

/// An offset and its timestamp; −1 for none.
type FoundOffset = (i64, i64);
const NO_OFFSET: FoundOffset = (-1, -1);

async fn find(
    context: &Context,
    client: ClientKey,
    topic: &Arc<TopicInfo>,
    requested: &ListOffsetsPartition,
    version: i16,
    isolation: IsolationLevel,
) -> Result<FoundOffset, Kafka> {
    let partition = topics::partition(topic, requested.partition_index)?;
    errors::leader_epoch(requested.current_leader_epoch)?;
    let first_version = match requested.timestamp {
        LATEST | EARLIEST | 0.. => 1,
        MAX_TIMESTAMP => 7,
        EARLIEST_LOCAL => 8,
        LATEST_TIERED => 9,
        _ => return Err(Kafka::UnsupportedVersion),
    };
    if version < first_version {
        return Err(Kafka::UnsupportedVersion);
    }
    let query = match requested.timestamp {
        LATEST | EARLIEST | EARLIEST_LOCAL => {
            let bounds = context.reader.bounds(partition).await;
            let bounds = bounds.map_err(|error| errors::read(&error, NamedBy::Name))?;
            let latest = requested.timestamp == LATEST;
            let offset = if latest { isolation.end(&bounds) } else { bounds.log_start };
            return Ok((offset.0, -1));
        }
        LATEST_TIERED => return Ok(NO_OFFSET),
        MAX_TIMESTAMP => TimestampQuery::Max,
        timestamp => TimestampQuery::AtOrAfter(TimestampMs(timestamp)),
    };
    let found = context.reader.offset_at(client, partition, query, isolation).await;
    let found = found.map_err(|error| errors::read(&error, NamedBy::Name))?;
    Ok(found.map_or(NO_OFFSET, |(offset, timestamp)| (offset.0, timestamp.0)))
}

fn partition_response(
    index: i32,
    version: i16,
    found: Result<FoundOffset, Kafka>,
) -> ListOffsetsPartitionResponse {
    let response = ListOffsetsPartitionResponse::default().with_partition_index(index);
    let epoch = if version >= 4 { LEADER_EPOCH.0 } else { -1 };
    match found {
        Ok(NO_OFFSET) => response.with_offset(-1).with_timestamp(-1),
        Ok((offset, timestamp)) => {
            response.with_offset(offset).with_timestamp(timestamp).with_leader_epoch(epoch)
        }
        Err(error) => response.with_error_code(error.code()).with_offset(-1).with_timestamp(-1),
    }
}

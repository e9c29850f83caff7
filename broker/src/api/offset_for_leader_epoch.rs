//! OffsetForLeaderEpoch (key 23), versions 2–4.
//!
//! Consumers ask after each change of the leader epoch, and when they begin at a committed offset. An end below their
//! position, or −1, tells them that the log was truncated, and they go back. No log is truncated here, so every epoch
//! ends at the high watermark, also one from the cluster that a client migrated from. The offset comes from the leader
//! of the control plane, because this broker's view may be behind the consumer. For librdkafka, whose position can pass
//! that offset before the response arrives, the epoch of the records has no end.
//!
//! - v2: the client's current leader epoch (KIP-320); any is served. v3: replica id. v4: flexible versions.
//!
//! Sources: Kafka's `OffsetForLeaderEpochRequest.json`, `ReplicaManager.lastOffsetForLeaderEpoch`,
//! `LeaderEpochFileCache.endOffsetFor`.

use std::iter::repeat;

use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition,
};
use kafka_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};
use ottla_service::{Caller, PartitionsOf, Service, ServiceError, ServiceErrorKind};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::OffsetForLeaderEpoch,
    start: |request| request.respond(handle),
    refuse: request::refuse::<OffsetForLeaderEpochResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let query = |one: &OffsetForLeaderPartition| (one.partition, one.leader_epoch);
    let requested = request
        .topics
        .iter()
        .map(|topic| PartitionsOf::new(topic.topic.as_str(), topic.partitions.iter().map(query)));
    let ends = service.epoch_ends(caller, requested.collect()).await;
    response(request, ends)
}

impl ApiResponse for OffsetForLeaderEpochResponse {
    type Request = OffsetForLeaderEpochRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        response(request, repeat(repeat(Err(error.kind))))
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for OffsetForLeaderEpochResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

fn response(
    request: OffsetForLeaderEpochRequest,
    ends: impl IntoIterator<Item: IntoIterator<Item = Result<(i32, i64), ServiceErrorKind>>>,
) -> OffsetForLeaderEpochResponse {
    let topics = request.topics.into_iter().zip(ends).map(|(topic, ends)| {
        let partitions = topic.partitions.iter().zip(ends).map(|(partition, end)| {
            let (epoch, offset) = end.unwrap_or((-1, -1));
            EpochEndOffset::default()
                .with_partition(partition.partition)
                .with_error_code(end.err().map_or(0, |kind| kind.code()))
                .with_leader_epoch(epoch)
                .with_end_offset(offset)
        });
        OffsetForLeaderTopicResult::default()
            .with_partitions(partitions.collect())
            .with_topic(topic.topic)
    });
    OffsetForLeaderEpochResponse::default().with_topics(topics.collect())
}

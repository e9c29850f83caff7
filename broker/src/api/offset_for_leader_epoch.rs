//! OffsetForLeaderEpoch (key 23), versions 2–4.
//!
//! Every partition has one leader epoch for ever, which ends at the high watermark. Other epochs
//! are answered as in Kafka. A later epoch is unknown and has no end: −1 and −1. An earlier one,
//! which a client can bring from the cluster that it migrated from, ended where the only epoch
//! begins. The difference decides whether a consumer skips records: it treats −1 as a truncated
//! log, and applies `auto.offset.reset`.
//!
//! - v2: the client's current leader epoch (KIP-320). v3: replica id. v4: flexible versions.
//!
//! Sources: Kafka's `OffsetForLeaderEpochRequest.json`, `ReplicaManager.lastOffsetForLeaderEpoch`,
//! `LeaderEpochFileCache.endOffsetFor`.

use std::iter::repeat;

use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition,
};
use kafka_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};

use super::Handler;
use crate::request::{self, ApiResponse, ErrorCodes};
use crate::service::{Caller, EpochQuery, PartitionsOf, Service, ServiceError, ServiceErrorKind};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::OffsetForLeaderEpoch,
    start: |request| Box::pin(request.respond(handle)),
    refuse: request::refuse::<OffsetForLeaderEpochResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let query = |partition: &OffsetForLeaderPartition| {
        (
            partition.partition,
            EpochQuery { current: partition.current_leader_epoch, asked: partition.leader_epoch },
        )
    };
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
                .with_error_code(end.err().map_or(0, ServiceErrorKind::code))
                .with_leader_epoch(epoch)
                .with_end_offset(offset)
        });
        OffsetForLeaderTopicResult::default()
            .with_partitions(partitions.collect())
            .with_topic(topic.topic)
    });
    OffsetForLeaderEpochResponse::default().with_topics(topics.collect())
}

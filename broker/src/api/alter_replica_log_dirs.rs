//! AlterReplicaLogDirs (key 34), versions 1–2.
//!
//! All brokers share one store, which is shown as one directory ([`super::describe_log_dirs`]). A partition that a
//! tool puts there is there already; another directory does not exist.
//!
//! - v2: flexible versions.
//!
//! Sources: KIP-113, Kafka's `AlterReplicaLogDirsRequest.json`, `ReplicaManager.alterReplicaLogDirs`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::alter_replica_log_dirs_request::AlterReplicaLogDirTopic;
use kafka_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use kafka_protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use ottla_service::{Caller, PartitionsOf, Service, ServiceError, partition_of};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterReplicaLogDirs,
    start: |request| request.respond(handle),
    refuse: request::refuse::<AlterReplicaLogDirsResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let named = request.dirs.iter().flat_map(|dir| &dir.topics);
    let requested = named
        .map(|topic| PartitionsOf::indexed(topic.name.as_str(), topic.partitions.iter().copied()));
    let requested: Vec<_> = requested.collect();
    let mut found = match service.operated_topics(caller, &requested).await {
        Ok(found) => found.into_iter(),
        Err(kind) => return ApiResponse::refusal(request, version, &kind.into()),
    };
    let mut results = Vec::with_capacity(requested.len());
    for dir in request.dirs {
        let is_known = *dir.path == *service.options().log_dir;
        for (topic, found) in dir.topics.into_iter().zip(&mut found) {
            results.push(topic_result(topic, |index| match &found {
                _ if !is_known => Kafka::LogDirNotFound.code(),
                Ok(found) => partition_of(found, index).err().map_or(0, |kind| kind.code()),
                Err(unknown) => unknown.code(),
            }));
        }
    }
    AlterReplicaLogDirsResponse::default().with_results(results)
}

impl ApiResponse for AlterReplicaLogDirsResponse {
    type Request = AlterReplicaLogDirsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let topics = request.dirs.into_iter().flat_map(|dir| dir.topics);
        Self::default()
            .with_results(topics.map(|topic| topic_result(topic, |_| error.code())).collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for AlterReplicaLogDirsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.results.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

fn topic_result(
    topic: AlterReplicaLogDirTopic,
    code_of: impl Fn(i32) -> i16,
) -> AlterReplicaLogDirTopicResult {
    let partitions = topic.partitions.into_iter().map(|index| {
        AlterReplicaLogDirPartitionResult::default()
            .with_partition_index(index)
            .with_error_code(code_of(index))
    });
    AlterReplicaLogDirTopicResult::default()
        .with_topic_name(topic.name)
        .with_partitions(partitions.collect())
}

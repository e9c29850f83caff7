//! AlterReplicaLogDirs (key 34), versions 1–2.
//!
//! All brokers share one store, which is shown as one directory ([`super::describe_log_dirs`]). A partition that a
//! tool puts there is there already; another directory does not exist.
//!
//! - v2: flexible versions.
//!
//! Sources: KIP-113, Kafka's `AlterReplicaLogDirsRequest.json`, `ReplicaManager.alterReplicaLogDirs`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use kafka_protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, ApiKey};

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::request::ErrorCodes;
use crate::topics;

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterReplicaLogDirs,
    start: |request| Box::pin(request.respond(handle)),
};

/// Answers a request.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let is_missing =
        request.dirs.iter().flat_map(|dir| &dir.topics).any(|topic| {
            topics::lacks(&context.view, &topic.name, topic.partitions.iter().copied())
        });
    topics::catch_up(context, is_missing).await;
    let results = request.dirs.into_iter().flat_map(|dir| {
        let is_known = *dir.path == *context.options.log_dir;
        dir.topics.into_iter().map(move |topic| {
            let found = topics::by_name(&context.view, &topic.name);
            let partitions = topic.partitions.iter().map(|index| {
                let result = match &found {
                    _ if !is_known => Err(Kafka::LogDirNotFound),
                    Ok(found) => topics::partition(found, *index).map(drop),
                    Err(unknown) => Err(*unknown),
                };
                AlterReplicaLogDirPartitionResult::default()
                    .with_partition_index(*index)
                    .with_error_code(result.err().map_or(0, |error| error.code()))
            });
            let partitions = partitions.collect();
            AlterReplicaLogDirTopicResult::default()
                .with_topic_name(topic.name)
                .with_partitions(partitions)
        })
    });
    AlterReplicaLogDirsResponse::default().with_results(results.collect())
}

impl ErrorCodes for AlterReplicaLogDirsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.results.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

//! DeleteRecords (key 21), versions 0–2.
//!
//! Moves the log start of partitions forward, all with one command. The records before it are gone for
//! every reader at once; the object store is cleaned up later. Offset −1 deletes all records that there
//! are when the request arrives.
//!
//! - v1: throttled clients are answered at once. v2: flexible versions.
//!
//! Sources: Kafka's `DeleteRecordsRequest.json`, `ReplicaManager.deleteRecordsOnLocalLog`.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::delete_records_request::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsResponse, DeleteRecordsTopicResult,
};
use ottla_control_api::retry;
use ottla_control_api::view::TopicInfo;
use ottla_format::command::{PartitionTrim, TrimRefusal};
use ottla_model::{Offset, PartitionId};

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, NamedBy};
use crate::request::ErrorCodes;
use crate::{limits, topics};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::DeleteRecords, start: |request| Box::pin(request.respond(handle)) };

/// Stands for the end of the partition.
const ALL_RECORDS: i64 = -1;

/// Answers a request.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let is_missing = request.topics.iter().any(|topic| {
        let partitions = topic.partitions.iter().map(|partition| partition.partition_index);
        topics::lacks(&context.view, &topic.name, partitions)
    });
    topics::catch_up(context, is_missing).await;
    let mut trims: BTreeMap<PartitionId, Result<Offset, Kafka>> = BTreeMap::new();
    for requested in &request.topics {
        let Ok(topic) = topics::by_name(&context.view, &requested.name) else { continue };
        // By value: over references the compiler cannot prove that the future is `Send`.
        let offsets = requested.partitions.iter().map(|p| (p.partition_index, p.offset));
        let offsets: Vec<(i32, i64)> = offsets.collect();
        let resolve = |(index, offset)| resolve(context, Arc::clone(&topic), index, offset);
        let resolved = stream::iter(offsets).map(resolve);
        let resolved: Vec<_> = resolved.buffered(limits::LOOKUPS_AT_ONCE).collect().await;
        trims.extend(resolved.into_iter().flatten());
    }
    trim(context, request.timeout_ms, &mut trims).await;
    let results = request.topics.into_iter().map(|requested| {
        let topic = topics::by_name(&context.view, &requested.name);
        let partitions = requested.partitions.iter().map(|requested| {
            let partition = topic.as_ref().map_err(|error| *error).and_then(|topic| {
                let partition = topics::partition(topic, requested.partition_index)?;
                trims.get(&partition).copied().unwrap_or(Err(Kafka::UnknownTopicOrPartition))
            });
            partition_result(requested.partition_index, partition)
        });
        DeleteRecordsTopicResult::default()
            .with_partitions(partitions.collect())
            .with_name(requested.name)
    });
    DeleteRecordsResponse::default().with_topics(results.collect())
}

impl ErrorCodes for DeleteRecordsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

/// The offset up to which a partition loses its records. The end is resolved once: a repeated command
/// must not delete what was written since.
async fn resolve(
    context: &Context,
    topic: Arc<TopicInfo>,
    index: i32,
    offset: i64,
) -> Option<(PartitionId, Result<Offset, Kafka>)> {
    let partition = topics::partition(&topic, index).ok()?;
    let log_start = match offset {
        _ if topics::is_internal(&topic) => Err(Kafka::InvalidTopicException),
        _ if !context.cluster.of_topic(&topic).is_deletable => Err(Kafka::PolicyViolation),
        ALL_RECORDS => match context.reader.bounds(partition).await {
            Ok(bounds) => Ok(bounds.high_watermark),
            Err(error) => Err(errors::read(&error, NamedBy::Name)),
        },
        offset if offset < 0 => Err(Kafka::OffsetOutOfRange),
        offset => Ok(Offset(offset)),
    };
    Some((partition, log_start))
}

/// Trims the partitions, and replaces each offset by the log start that this broker now shows.
async fn trim(
    context: &Context,
    timeout_ms: i32,
    trims: &mut BTreeMap<PartitionId, Result<Offset, Kafka>>,
) {
    let wanted = trims.iter().filter_map(|(&partition, log_start)| {
        log_start.ok().map(|log_start| PartitionTrim { partition, log_start })
    });
    let command: Vec<PartitionTrim> = wanted.collect();
    if command.is_empty() {
        return;
    }
    let deadline = topics::change_deadline(timeout_ms);
    let call = || context.control.trim_partitions(command.clone());
    let trimmed = match retry(&context.random, Some(deadline), call).await {
        Ok(trimmed) => trimmed,
        Err(error) => {
            let code = errors::call(&error);
            trims.extend(command.iter().map(|trim| (trim.partition, Err(code))));
            return;
        }
    };
    for (PartitionTrim { partition, .. }, trimmed) in command.iter().zip(trimmed) {
        let shown = match trimmed {
            Ok(log_start) => Ok(context.view.merge_appended(*partition, log_start, log_start)),
            Err(TrimRefusal::UnknownPartition) => Err(Kafka::UnknownTopicOrPartition),
            Err(TrimRefusal::BehindEnd { .. }) => Err(Kafka::OffsetOutOfRange),
        };
        trims.insert(*partition, shown);
    }
}

fn partition_result(index: i32, trimmed: Result<Offset, Kafka>) -> DeleteRecordsPartitionResult {
    let result = DeleteRecordsPartitionResult::default().with_partition_index(index);
    match trimmed {
        Ok(log_start) => result.with_low_watermark(log_start.0),
        Err(error) => result.with_low_watermark(-1).with_error_code(error.code()),
    }
}

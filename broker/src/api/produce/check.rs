//! The checks of a Produce request's batches, and the errors of refused ones.

use bytes::Bytes;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::produce_request::TopicProduceData;
use kafka_protocol::messages::{ProduceRequest, TopicName};
use ottla_control_api::topic_configs::TopicSettings;
use ottla_model::{PartitionId, TimestampMs, TimestampType};
use ottla_storage::write::AppendBatch;
use ottla_wire::batch::Compression;
use ottla_wire::batch_error::BatchError;
use ottla_wire::verify::{ReceivedBatch, RecordRules, TimestampLimits};
use tokio::time::Instant;
use uuid::Uuid;

use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, ApiError, NamedBy};
use crate::record_check::UncheckedBatch;
use crate::routing::departures::Departures;
use crate::service::repeated::RepeatedPartitions;
use crate::{limits, topics};

/// The first version whose clients know zstd.
const ZSTD_FROM: i16 = 7;

/// Why a batch is not stored.
#[derive(Debug)]
pub(super) struct Refusal {
    pub error: ApiError,
    /// The records at fault, with the reason for each; empty when the fault is the batch's.
    pub records: Vec<(i32, String)>,
}

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Self {
        Self { error, records: Vec::new() }
    }
}

impl From<Kafka> for Refusal {
    fn from(kafka: Kafka) -> Self {
        ApiError::from(kafka).into()
    }
}

impl From<BatchError> for Refusal {
    fn from(error: BatchError) -> Self {
        let api_error = ApiError::new(errors::batch(&error), error.to_string());
        let records = match error {
            BatchError::Refused(refused) => {
                refused.iter().map(|one| (one.record, one.reason.to_string())).collect()
            }
            BatchError::Record { record } => vec![(record, "the record is malformed".to_owned())],
            _ => Vec::new(),
        };
        Self { error: api_error, records }
    }
}

/// The partitions of a topic in a request, each with its valid batch or its refusal.
pub(super) struct CheckedTopic {
    pub name: TopicName,
    pub id: Uuid,
    pub partitions: Vec<(i32, Result<AppendBatch, Refusal>)>,
}

/// A batch that passed the checks of its header.
struct ReceivedPartition {
    partition: PartitionId,
    settings: TopicSettings,
    batch: ReceivedBatch,
}

/// The name, the id and the partitions of a topic whose batch headers were checked.
type ReceivedTopic = (TopicName, Uuid, Vec<(i32, Result<ReceivedPartition, Refusal>)>);

/// Checks all batches of a request. Waits for the check of compressed records.
pub(super) async fn check_batches(
    context: &Context,
    connection: &ConnectionInfo,
    version: i16,
    named_by: NamedBy,
    request: ProduceRequest,
) -> Vec<CheckedTopic> {
    let departures = match context.departures(connection) {
        // A refusal would end the connection, and lose the records behind it.
        Departures::Moved(..) if request.acks == 0 => Departures::None,
        departures => departures,
    };
    let received = check_headers(context, version, named_by, request, &departures);
    let unchecked = unchecked_batches(&received, context.clock.now());
    let client = connection.share();
    let are_compressed = unchecked.iter().any(|one| one.batch.codec() != Compression::None);
    let began = Instant::now();
    let mut results = context.producers.record_check.check(client, unchecked).await.into_iter();
    if are_compressed {
        context.metrics.produce.stage_seconds.with(["check"]).time(began.elapsed());
    }

    let checked_topic = |(name, id, partitions): ReceivedTopic| {
        let partitions = partitions.into_iter().map(|(index, received)| {
            let checked = received.and_then(|ReceivedPartition { partition, settings, .. }| {
                // One result for each received batch, in the same order.
                let batch = results.next().unwrap_or(Err(BatchError::Empty))?;
                Ok(AppendBatch { partition, batch, linger: settings.linger })
            });
            (index, checked)
        });
        CheckedTopic { name, id, partitions: partitions.collect() }
    };
    received.into_iter().map(checked_topic).collect()
}

fn unchecked_batches(received: &[ReceivedTopic], now: TimestampMs) -> Vec<UncheckedBatch> {
    let batches = || {
        let partitions = received.iter().flat_map(|(_, _, partitions)| partitions);
        partitions.filter_map(|(_, received)| received.as_ref().ok())
    };
    let refused_max = limits::RECORD_ERRORS_MAX / batches().count().max(1);
    let unchecked = |received: &ReceivedPartition| UncheckedBatch {
        batch: received.batch.clone(),
        rules: record_rules(&received.settings, now, refused_max),
    };
    batches().map(unchecked).collect()
}

/// The rules for records that arrive at `now`. A refusal names at most `refused_max` of them.
fn record_rules(settings: &TopicSettings, now: TimestampMs, refused_max: usize) -> RecordRules {
    let limits = TimestampLimits {
        now,
        before_max_ms: settings.timestamp_before_max_ms,
        after_max_ms: settings.timestamp_after_max_ms,
    };
    let has_producers_time = settings.timestamp_type == TimestampType::CreateTime;
    RecordRules {
        keys_required: settings.keys_required,
        timestamps: has_producers_time.then_some(limits),
        refused_max,
    }
}

fn check_headers(
    context: &Context,
    version: i16,
    named_by: NamedBy,
    request: ProduceRequest,
    departures: &Departures,
) -> Vec<ReceivedTopic> {
    let acks_are_valid = matches!(request.acks, -1..=1);
    let repeated = RepeatedPartitions::of(request.topic_data.iter().map(|topic| {
        let partitions = topic.partition_data.iter().map(|partition| partition.index);
        ((topic.name.as_str(), topic.topic_id), partitions)
    }));
    let received_topic = |(topic_at, data): (usize, TopicProduceData)| {
        let topic = match named_by {
            NamedBy::Id => topics::by_id(&context.view, data.topic_id),
            NamedBy::Name => topics::by_name(&context.view, &data.name),
        };
        let topic = match topic {
            Ok(topic) if topics::is_internal(&topic) => Err(Kafka::InvalidTopicException),
            topic => topic.map(|topic| (context.cluster.of_topic(&topic), topic)),
        };
        let partitions = data.partition_data.into_iter().map(|partition| {
            let index = partition.index;
            let received = if !acks_are_valid {
                Err(Kafka::InvalidRequiredAcks.into())
            } else if repeated.include(topic_at, index) {
                let message = "the partition is named twice in one request";
                Err(ApiError::new(Kafka::InvalidRequest, message).into())
            } else {
                match &topic {
                    Ok((settings, topic)) => {
                        let partition_id = topics::partition(topic, index);
                        let bytes = partition.records.unwrap_or_default();
                        partition_id.map_err(Refusal::from).and_then(|partition| {
                            if departures.include(topic, index) {
                                return Err(Kafka::NotLeaderOrFollower.into());
                            }
                            check_header(partition, *settings, version, bytes)
                        })
                    }
                    Err(unknown) => Err((*unknown).into()),
                }
            };
            (index, received)
        });
        (data.name, data.topic_id, partitions.collect())
    };
    request.topic_data.into_iter().enumerate().map(received_topic).collect()
}

/// Checks the length and the header of a batch.
fn check_header(
    partition: PartitionId,
    settings: TopicSettings,
    version: i16,
    bytes: Bytes,
) -> Result<ReceivedPartition, Refusal> {
    let max = settings.batch_bytes_max;
    if bytes.len() > max {
        let message = format!("the record batch has {} bytes; the topic allows {max}", bytes.len());
        return Err(ApiError::new(Kafka::MessageTooLarge, message).into());
    }
    let batch = ReceivedBatch::read(bytes)?;
    if batch.is_transactional() {
        let message = "transactions are not supported";
        return Err(ApiError::new(Kafka::InvalidTxnState, message).into());
    }
    if version < ZSTD_FROM && batch.codec() == Compression::Zstd {
        let message = "zstd needs Produce version 7";
        return Err(ApiError::new(Kafka::UnsupportedCompressionType, message).into());
    }
    Ok(ReceivedPartition { partition, settings, batch })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn only_producers_timestamps_are_compared_with_the_clock() {
        let now = TimestampMs(10_000_000);
        let mut settings = TopicSettings::new(&BTreeMap::new());
        let limits = record_rules(&settings, now, 1).timestamps.unwrap();
        assert!(limits.allow(TimestampMs(0)) && limits.allow(TimestampMs(now.0 + 3_600_000)));
        assert!(!limits.allow(TimestampMs(now.0 + 3_600_001)));
        settings.timestamp_type = TimestampType::LogAppendTime;
        assert!(record_rules(&settings, now, 1).timestamps.is_none());
    }
}

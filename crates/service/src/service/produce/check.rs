//! The checks of a produce's batches, and the errors of rejected ones.

use bytes::Bytes;
use ottla_control_api::topic_configs::{SchemaValidation, TopicSettings, WriteClass};
use ottla_format::command::{BatchTransaction, IdFingerprint};
use ottla_model::{PartitionId, ResourceType, TimestampMs, TimestampType};
use ottla_storage::write::AppendBatch;
use ottla_wire::batch::{Compression, parse_head};
use ottla_wire::batch_error::BatchError;
use ottla_wire::verify::{ReceivedBatch, RecordRules, TimestampLimits};
use tokio::time::Instant;

use super::{schemas, two_names};
use crate::limits;
use crate::offsets_topic;
use crate::record_check::UncheckedBatch;
use crate::routing::departures::Departures;
use crate::routing::libraries::FollowedRefusals;
use crate::routing::route::LeaderHint;
use crate::service::access::AnyTopicMemo;
use crate::service::mirrors::refused_by_mirror;
use crate::service::pipeline_guards::may_be_pipeline_state;
use crate::service::repeated::RepeatedPartitions;
use crate::service::resolver::{AclOperation, check_changeable, partition_of};
use crate::service::{Caller, ClientTopic, PartitionsOf, Service, TopicKey};
use crate::service_error::{NamedBy, ServiceError, ServiceErrorKind as Kind};

/// Why a batch is not stored.
#[derive(Debug)]
pub struct BatchRejection {
    /// The error of the batch.
    pub error: ServiceError,
    /// The records at fault, with the reason for each; empty when the fault is the batch's.
    pub records: Vec<(i32, String)>,
    /// The broker to send it to instead, when its partition has moved.
    pub leader: Option<LeaderHint>,
}

impl From<ServiceError> for BatchRejection {
    fn from(error: ServiceError) -> Self {
        Self { error, records: Vec::new(), leader: None }
    }
}

impl From<Kind> for BatchRejection {
    fn from(kind: Kind) -> Self {
        ServiceError::from(kind).into()
    }
}

impl From<BatchError> for BatchRejection {
    fn from(error: BatchError) -> Self {
        let of_batch = ServiceError::new(Kind::of_batch(&error), error.to_string());
        let records = match error {
            BatchError::Refused(refused) => {
                refused.iter().map(|one| (one.record, one.reason.to_string())).collect()
            }
            BatchError::Record { record } => vec![(record, "the record is malformed".to_owned())],
            _ => Vec::new(),
        };
        Self { error: of_batch, records, leader: None }
    }
}

/// The partitions of a topic in a request, each with its valid batch or its rejection.
pub(super) type CheckedTopic = PartitionsOf<NamedBy, Result<AppendBatch, BatchRejection>>;

/// A batch that passed the checks of its header.
struct ReceivedPartition {
    partition: PartitionId,
    settings: TopicSettings,
    class: WriteClass,
    batch: ReceivedBatch,
    transaction: Option<BatchTransaction>,
    later: LaterChecks,
}

/// The checks of a topic's batches that have to wait for something. Each has the topic if it applies.
struct LaterChecks {
    /// The records are checked against schemas.
    validated: Option<ClientTopic>,
    /// The name is that of a pipeline's state, and the request is a client's.
    guarded: Option<ClientTopic>,
}

impl LaterChecks {
    fn of(topic: &ClientTopic, settings: &TopicSettings, terms: &BatchTerms<'_>) -> Self {
        let validates = settings.schema_validation != SchemaValidation::None && !terms.is_own;
        let is_guarded = !terms.writes_pipeline && may_be_pipeline_state(topic.stored_name());
        Self {
            validated: validates.then(|| topic.clone()),
            guarded: is_guarded.then(|| topic.clone()),
        }
    }
}

/// The partitions of a topic whose batch headers were checked.
type ReceivedTopic = (NamedBy, Vec<(i32, Result<ReceivedPartition, BatchRejection>)>);

/// The terms of a request that its batches are checked against.
#[derive(Clone, Copy)]
pub(super) struct BatchTerms<'a> {
    pub acks: i16,
    pub allows_zstd: bool,
    /// Whether `max.message.bytes` and `ottla.schema.validation` do not apply.
    pub is_own: bool,
    /// Whether it may write the state topic of a pipeline.
    pub writes_pipeline: bool,
    /// The partitions that are refused because they have moved.
    pub departures: Option<&'a Departures>,
    /// The result of [`check_transaction`].
    pub transaction: Result<Option<BatchTransaction>, Kind>,
}

/// The transaction of a request with a transactional id and a transactional batch. An error fails all batches.
pub(super) async fn check_transaction(
    service: &Service,
    caller: &Caller,
    topics: &[PartitionsOf<TopicKey<'_>, Bytes>],
    (transactional_id, adds_partition): (Option<&str>, bool),
) -> Result<Option<BatchTransaction>, Kind> {
    let is_transactional =
        |(_, bytes): &(i32, Bytes)| parse_head(bytes).is_ok_and(|header| header.is_transactional());
    let has_any = || topics.iter().flat_map(|topic| &topic.partitions).any(is_transactional);
    let Some(id) = transactional_id.filter(|_| has_any()) else { return Ok(None) };
    service.access(caller).require(AclOperation::Write, ResourceType::TransactionalId, id)?;
    let id = service.access(caller).scope().stored(ResourceType::TransactionalId, id);
    // Below the level, the commit would be refused with all other batches in it.
    match service.check_transactions_enabled().await {
        Ok(()) => {
            Ok(Some(BatchTransaction { id: IdFingerprint::of(&id), adds_partition, alias: None }))
        }
        Err(Kind::TransactionUnavailable) => Err(Kind::NotStored),
        Err(kind) => Err(kind),
    }
}

/// The departures of a producer, unless their refusal would harm it and this broker can store its batches.
pub(super) fn followed_departures(
    service: &Service,
    caller: &Caller,
    topics: &[PartitionsOf<TopicKey<'_>, Bytes>],
    follows: FollowedRefusals,
) -> Option<Departures> {
    let departures = service.context.departures(caller)?;
    let has_moved_whole = |named: &PartitionsOf<TopicKey<'_>, Bytes>| {
        service.resolver(caller).quiet().topic(AclOperation::Write, named.topic).is_ok_and(
            |topic| {
                named.indexes().all(|index| {
                    partition_of(&topic, index).is_ok()
                        && departures.leader(&topic, index).is_some()
                })
            },
        )
    };
    let is_followed = match follows {
        FollowedRefusals::Never => false,
        FollowedRefusals::WholeRequests => topics.iter().all(has_moved_whole),
        FollowedRefusals::Partitions => true,
    };
    (is_followed || !departures.could_store).then_some(departures)
}

/// Checks all batches of a request. Waits for the check of compressed records, and for schema validation.
pub(super) async fn check_batches(
    service: &Service,
    caller: &Caller,
    topics: Vec<PartitionsOf<TopicKey<'_>, Bytes>>,
    terms: BatchTerms<'_>,
) -> Vec<CheckedTopic> {
    let context = &service.context;
    let mut received = check_headers(service, caller, topics, terms);
    for (_, partitions) in &mut received {
        let first = partitions.iter().find_map(|(_, received)| received.as_ref().ok());
        let Some(topic) = first.and_then(|first| first.later.guarded.clone()) else { continue };
        if let Err(refusal) = Box::pin(check_is_no_pipeline_state(service, &topic)).await {
            partitions.iter_mut().for_each(|(_, received)| *received = Err(refusal.clone().into()));
        }
    }
    let unchecked = unchecked_batches(&received, context.clock.now());
    let client = caller.key();
    let are_compressed = unchecked.iter().any(|one| one.batch.codec() != Compression::None);
    let began = Instant::now();
    let time = || service.quotas.request_time(caller);
    let mut results =
        context.producers.record_check.check(client, time, unchecked).await.into_iter();
    if are_compressed {
        context.metrics.produce.stage_seconds.with(["check"]).time(began.elapsed());
    }

    let checked_topic = |(named_by, partitions): ReceivedTopic| {
        let partitions = partitions.into_iter().map(|(index, received)| {
            let checked = received.and_then(
                |ReceivedPartition { partition, settings, class, transaction, .. }| {
                    // One result for each received batch, in the same order.
                    let batch = results.next().unwrap_or(Err(BatchError::Empty))?;
                    Ok(AppendBatch {
                        partition,
                        batch,
                        linger: settings.linger,
                        class,
                        transaction,
                    })
                },
            );
            (index, checked)
        });
        PartitionsOf::new(named_by, partitions)
    };
    let validated = validated_topics(&received);
    let mut checked: Vec<_> = received.into_iter().map(checked_topic).collect();
    if !validated.is_empty() {
        Box::pin(schemas::validate(service, caller, validated, &mut checked)).await;
    }
    checked
}

async fn check_is_no_pipeline_state(
    service: &Service,
    topic: &ClientTopic,
) -> Result<(), ServiceError> {
    if !service.is_pipeline_state(topic.stored_name()).await.map_err(|_| Kind::NotStored)? {
        return Ok(());
    }
    let message = "only its pipeline writes this topic; see `ottla pipeline retry` and `discard`";
    Err(ServiceError::fixed(Kind::InvalidTopic, message))
}

/// The topics that need schema validation, each with its position.
fn validated_topics(received: &[ReceivedTopic]) -> Vec<(usize, ClientTopic)> {
    let validated = |(position, (_, partitions)): (usize, &ReceivedTopic)| {
        let first = partitions.iter().find_map(|(_, received)| received.as_ref().ok())?;
        Some((position, first.later.validated.clone()?))
    };
    received.iter().enumerate().filter_map(validated).collect()
}

fn unchecked_batches(received: &[ReceivedTopic], now: TimestampMs) -> Vec<UncheckedBatch> {
    let batches = || {
        let partitions = received.iter().flat_map(|(_, partitions)| partitions);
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
        before_max_ms: settings.timestamp_window.before_max_ms,
        after_max_ms: settings.timestamp_window.after_max_ms,
    };
    let has_producers_time = settings.timestamp_type == TimestampType::CreateTime;
    RecordRules {
        keys_required: settings.keys_required,
        timestamps: has_producers_time.then_some(limits),
        decompressed_bytes_max: settings.decompressed_bytes_max,
        refused_max,
    }
}

fn check_headers(
    service: &Service,
    caller: &Caller,
    topics: Vec<PartitionsOf<TopicKey<'_>, Bytes>>,
    terms: BatchTerms<'_>,
) -> Vec<ReceivedTopic> {
    let BatchTerms { acks, departures, transaction, .. } = terms;
    let (memo, inline) = (AnyTopicMemo::new(), service.context.cluster.inline_terms());
    let resolver = service.resolver(caller).remembering(&memo);
    let acks_are_valid = matches!(acks, -1..=1);
    let full = service.stored_bytes_refusal(caller).filter(|_| !terms.is_own);
    let repeated =
        RepeatedPartitions::of(topics.iter().map(|named| (named.topic, named.indexes())));
    let received_topic = |(topic_at, named): (usize, PartitionsOf<TopicKey<'_>, Bytes>)| {
        let resolve = |_| resolver.topic(AclOperation::Write, named.topic);
        let topic = match transaction.and_then(resolve) {
            Ok(topic) if offsets_topic::with_id(topic.id).is_some() => Err(Kind::InvalidTopic),
            topic => topic.map(|topic| (service.context.cluster.of_topic(&topic), topic)),
        };
        let receive = |index, bytes| -> Result<ReceivedPartition, BatchRejection> {
            if let Err(denial @ (Kind::TopicDenied | Kind::TransactionalIdDenied)) = &topic {
                return Err((*denial).into());
            }
            if !acks_are_valid {
                return Err(Kind::InvalidAcks.into());
            }
            if repeated.include(topic_at, index) {
                let message = "the partition appears twice in one request";
                return Err(ServiceError::fixed(Kind::InvalidRequest, message).into());
            }
            let (settings, topic) = topic.as_ref().map_err(|kind| *kind)?;
            // Of the broker's own writers, only that of the metrics names an internal topic.
            if !terms.is_own {
                check_changeable(topic)?;
            }
            let partition = partition_of(topic, index)?;
            if settings.is_mirrored {
                return Err(refused_by_mirror(topic).into());
            }
            if let Some(moved) = departures
                && let Some(leader) = moved.leader(topic, index)
            {
                let leader = moved.hints_in_produce.then_some(leader);
                return Err(BatchRejection { leader, ..Kind::WrongBroker.into() });
            }
            if let Some(refusal) = &full {
                return Err(refusal.clone().into());
            }
            let batch = check_header(settings, &terms, bytes)?;
            let batch = two_names::with_own_sequences(topic, batch);
            let transaction = match batch.is_transactional() {
                // As in Kafka, no right covers a missing transactional id.
                true => Some(BatchTransaction {
                    alias: two_names::alias_number(topic),
                    ..transaction?.ok_or(Kind::TransactionalIdDenied)?
                }),
                false => None,
            };
            let class = inline.class_of(topic.name.as_str(), settings);
            let later = LaterChecks::of(topic, settings, &terms);
            // As for the length of a batch, a dead letter may exceed the limit.
            let decompressed_bytes_max = settings.decompressed_bytes_max.filter(|_| !terms.is_own);
            let settings = TopicSettings { decompressed_bytes_max, ..*settings };
            Ok(ReceivedPartition { partition, settings, class, batch, transaction, later })
        };
        let partitions = named.partitions.into_iter();
        let partitions = partitions.map(|(index, bytes)| (index, receive(index, bytes)));
        (named.topic.named_by(), partitions.collect())
    };
    topics.into_iter().enumerate().map(received_topic).collect()
}

/// Checks the length and the header of a batch.
fn check_header(
    settings: &TopicSettings,
    terms: &BatchTerms<'_>,
    bytes: Bytes,
) -> Result<ReceivedBatch, BatchRejection> {
    let max = settings.batch_bytes_max;
    if bytes.len() > max && !terms.is_own {
        let message = format!("the record batch has {} bytes; the topic allows {max}", bytes.len());
        return Err(ServiceError::new(Kind::BatchTooLarge, message).into());
    }
    let batch = ReceivedBatch::read(bytes)?;
    if !terms.allows_zstd && batch.codec() == Compression::Zstd {
        let message = "zstd needs Produce version 7";
        return Err(ServiceError::fixed(Kind::UnsupportedCompression, message).into());
    }
    Ok(batch)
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

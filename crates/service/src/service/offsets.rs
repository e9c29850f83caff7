//! The offsets of partitions, and the deletion of records.
//!
//! Offsets come from the leader of the control plane, not from this broker's view.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use ottla_authorizer::AuditEntry;
use ottla_control_api::names::ClientTopic;
use ottla_control_api::{ControlPlane, PartitionBounds, TimestampQuery};
use ottla_env::compiled_once;
use ottla_format::command::{PartitionTrim, TrimRefusal};
use ottla_model::{FeatureLevel, LEADER_EPOCH, Offset, PartitionId, ResourceType, TimestampMs};
use ottla_storage::read::IsolationLevel;
use tokio::time::Instant;

use super::repeated::RepeatedPartitions;
use super::request_bounds::RequestBounds;
use super::resolver::{AclOperation, is_internal, partition_of};
use super::topics::change_deadline;
use super::{Access, Caller, PartitionsOf, Service};
use crate::caller::Software;
use crate::context::Context;
use crate::late_requests::deadlines::{retry, timeout_at};
use crate::limits;
use crate::offsets_topic::OFFSETS_TOPIC_ID;
use crate::routing::libraries::{distrusts_early_positions, may_be_librdkafka};
use crate::service_error::{NamedBy, ServiceError, ServiceErrorKind as Kind};

/// From this level on, the offsets topic begins at its oldest record. Earlier brokers answer 0, and the earliest offset
/// must not go back when a client changes its broker (I-FWD).
const OLDEST_COMMIT_FROM: FeatureLevel = FeatureLevel(15);

/// A place in a partition.
#[derive(Clone, Copy, Debug)]
pub enum OffsetTarget {
    /// The log start.
    Earliest,
    /// The end of the records that the caller may see.
    Latest,
    /// The last record in a second tier of storage. There is one tier, so there is no such record.
    LatestTiered,
    /// A record by its timestamp.
    Timestamp(TimestampQuery),
}

/// An offset, with the timestamp of its record when it was looked up by one.
pub type FoundOffset = (Offset, Option<TimestampMs>);

impl Service {
    /// Looks up offsets; `None` when no record fits. All look-ups together have `timeout`, at most
    /// [`limits::REQUEST_WAIT_MAX`]. A partition that is named twice is refused, and so is a target `None`, which
    /// stands for one that the caller's protocol lacks.
    #[compiled_once]
    pub async fn list_offsets(
        &self,
        caller: &Caller,
        requested: Vec<PartitionsOf<&str, Option<OffsetTarget>>>,
        isolation: IsolationLevel,
        timeout: Duration,
    ) -> Vec<Vec<Result<Option<FoundOffset>, Kind>>> {
        let context = &*self.context;
        let repeated =
            RepeatedPartitions::of(requested.iter().map(|named| (named.topic, named.indexes())));
        let topics = self.resolver(caller).find_topics(AclOperation::Describe, &requested).await;
        let deadline = Instant::now() + timeout.min(limits::REQUEST_WAIT_MAX);
        let bounds = &RequestBounds::new(context, &requested, &topics);
        let mut results = Vec::with_capacity(requested.len());
        for (topic_at, (named, topic)) in requested.into_iter().zip(topics).enumerate() {
            let look_up = |(index, target): (i32, Option<OffsetTarget>)| {
                let topic = match &topic {
                    Err(Kind::TopicDenied) => Err(Kind::TopicDenied),
                    _ if repeated.include(topic_at, index) => Err(Kind::InvalidRequest),
                    topic => topic.clone(),
                };
                async move {
                    let partition = partition_of(&*topic?, index)?;
                    let found = find(context, caller, bounds, partition, target, isolation);
                    timeout_at(deadline, found).await.unwrap_or(Err(Kind::TimedOut))
                }
            };
            let found = stream::iter(named.partitions).map(look_up);
            results.push(found.buffered(limits::LOOKUPS_AT_ONCE).collect().await);
        }
        results
    }

    /// Looks up the ends of leader epochs: an epoch and its end offset, or −1 and −1 for the epoch −1.
    ///
    /// No log is truncated, so every epoch ends at the high watermark. A consumer may be ahead of this broker's view.
    #[compiled_once]
    pub async fn epoch_ends(
        &self,
        caller: &Caller,
        requested: Vec<PartitionsOf<&str, i32>>,
    ) -> Vec<Vec<Result<(i32, i64), Kind>>> {
        let deadline = Instant::now() + limits::REQUEST_WAIT_MAX;
        let resolver = self.resolver(caller).or_namespace(AclOperation::ClusterAction);
        let topics = resolver.find_topics(AclOperation::Describe, &requested).await;
        let bounds = &RequestBounds::new(&self.context, &requested, &topics);
        let mut results = Vec::with_capacity(requested.len());
        for (named, topic) in requested.into_iter().zip(topics) {
            let look_up = |(index, asked): (i32, i32)| {
                let topic = topic.clone();
                async move {
                    let partition = partition_of(&*topic?, index)?;
                    let bounds = timeout_at(deadline, bounds.of(partition)).await;
                    let bounds = bounds.unwrap_or(Err(Kind::TimedOut)).map_err(retriable)?;
                    Ok(epoch_end(&bounds, asked, &caller.software))
                }
            };
            // After each change of the brokers, consumers ask for all of their partitions.
            let ends = stream::iter(named.partitions).map(look_up);
            results.push(ends.buffered(limits::LOOKUPS_AT_ONCE).collect().await);
        }
        results
    }

    /// Moves the log start of partitions forward, all with one command. `None` deletes all records that there are.
    /// Returns the new log starts. A zero `timeout` stands for the default.
    #[compiled_once]
    pub async fn delete_records(
        &self,
        caller: &Caller,
        requested: Vec<PartitionsOf<&str, Option<Offset>>>,
        timeout: Duration,
    ) -> Vec<Vec<Result<Offset, Kind>>> {
        let context = &*self.context;
        let topics = self.resolver(caller).find_topics(AclOperation::Delete, &requested).await;
        let mut trims: BTreeMap<PartitionId, Result<Offset, Kind>> = BTreeMap::new();
        let bounds = &RequestBounds::new(context, &requested, &topics);
        for (named, topic) in requested.iter().zip(&topics) {
            let Ok(topic) = topic else { continue };
            let resolve = |(index, offset)| resolve(context, bounds, topic.clone(), index, offset);
            // By value: over references the compiler cannot prove that the future is `Send`.
            let resolved = stream::iter(named.partitions.clone()).map(resolve);
            let resolved: Vec<_> = resolved.buffered(limits::LOOKUPS_AT_ONCE).collect().await;
            trims.extend(resolved.into_iter().flatten());
        }
        let entries = audit_trims(self.access(caller), &topics, &trims);
        let deadline = change_deadline(timeout);
        trim(context, &self.control_for(caller), deadline, &mut trims).await;
        for (entry, partitions) in entries {
            let trimmed = partitions.iter().try_for_each(|partition| trims[partition].map(drop));
            entry.finish(&trimmed.map_err(ServiceError::from));
        }
        let deadline = (!timeout.is_zero()).then_some(deadline);
        self.confirm_changes(trims.values_mut().collect(), deadline).await;
        let results = requested.iter().zip(topics).map(|(named, topic)| {
            let trimmed = |index| {
                let partition = partition_of(topic.as_ref().map_err(|kind| *kind)?, index)?;
                trims.get(&partition).copied().unwrap_or(Err(Kind::UnknownTopic))
            };
            named.indexes().map(trimmed).collect()
        });
        results.collect()
    }
}

/// Begins the audit of each topic that loses records. Returns the entries with their partitions.
fn audit_trims(
    access: Access<'_>,
    topics: &[Result<ClientTopic, Kind>],
    trims: &BTreeMap<PartitionId, Result<Offset, Kind>>,
) -> Vec<(AuditEntry, Vec<PartitionId>)> {
    let names: BTreeMap<_, _> = topics.iter().flatten().map(|one| (one.id, &one.name)).collect();
    let mut by_topic: BTreeMap<_, (Vec<String>, Vec<PartitionId>)> = BTreeMap::new();
    for (partition, log_start) in trims {
        let Ok(log_start) = log_start else { continue };
        let (offsets, partitions) = by_topic.entry(names[&partition.topic]).or_default();
        offsets.push(format!("{}:{}", partition.index.0, log_start.0));
        partitions.push(*partition);
    }
    let entries = by_topic.into_iter().map(|(name, (offsets, partitions))| {
        let entry = access.audit("DeleteRecords", ResourceType::Topic, name.as_str());
        (entry.with("offsets", offsets.join(",")), partitions)
    });
    entries.collect()
}

async fn find(
    context: &Context,
    caller: &Caller,
    bounds: &RequestBounds<'_>,
    partition: PartitionId,
    target: Option<OffsetTarget>,
    isolation: IsolationLevel,
) -> Result<Option<FoundOffset>, Kind> {
    Ok(match target.ok_or(Kind::Unsupported)? {
        OffsetTarget::Earliest
            if partition.topic == OFFSETS_TOPIC_ID
                && context.cluster.feature_level() >= OLDEST_COMMIT_FROM
                && !distrusts_early_positions(&caller.software) =>
        {
            let oldest = context.reader.oldest_offset(partition).await;
            Some((oldest.map_err(|error| Kind::of_read(&error, NamedBy::Name))?, None))
        }
        OffsetTarget::Earliest => Some((bounds.of(partition).await?.log_start, None)),
        OffsetTarget::Latest => Some((isolation.end(&bounds.of(partition).await?), None)),
        OffsetTarget::LatestTiered => None,
        OffsetTarget::Timestamp(query) => {
            let found = context.reader.offset_at(caller.key(), partition, query, isolation).await;
            let found = found.map_err(|error| Kind::of_read(&error, NamedBy::Name))?;
            found.map(|(offset, timestamp)| (offset, Some(timestamp)))
        }
    })
}

/// The error of an epoch's look-up. librdkafka 2.1 and 2.2 reset their position after one that is not retriable.
fn retriable(kind: Kind) -> Kind {
    match kind {
        Kind::UnknownTopic | Kind::TimedOut => kind,
        _ => Kind::Storage,
    }
}

/// The epoch of the result, which is never later than the one asked for or that of the records, and its end offset.
///
/// librdkafka compares the end with its position at the time of the response, which a fetch in flight may have advanced
/// beyond the high watermark read here. It would seek back, and drop the records that it has not delivered yet. So for it,
/// the epoch of the records has no end. A position that really is beyond the log fails its Fetch.
fn epoch_end(bounds: &PartitionBounds, asked: i32, library: &Software) -> (i32, i64) {
    match asked {
        _ if asked == LEADER_EPOCH.0 && may_be_librdkafka(library) => (asked, i64::MAX),
        0.. => (asked.min(LEADER_EPOCH.0), bounds.high_watermark.0),
        _ => (-1, -1),
    }
}

/// The offset up to which a partition loses its records. The end is resolved once: a repeated command
/// must not delete what was written since.
async fn resolve(
    context: &Context,
    bounds: &RequestBounds<'_>,
    topic: ClientTopic,
    index: i32,
    offset: Option<Offset>,
) -> Option<(PartitionId, Result<Offset, Kind>)> {
    let partition = partition_of(&topic, index).ok()?;
    let log_start = match offset {
        _ if is_internal(&topic) => Err(Kind::InvalidTopic),
        _ if !context.cluster.of_topic(&topic).is_deletable => Err(Kind::PolicyViolation),
        None => bounds.of(partition).await.map(|bounds| bounds.high_watermark),
        Some(offset) if offset.0 < 0 => Err(Kind::OffsetOutOfRange),
        Some(offset) => Ok(offset),
    };
    Some((partition, log_start))
}

/// Trims the partitions, and replaces each offset by the log start that this broker now shows.
async fn trim(
    context: &Context,
    control: &dyn ControlPlane,
    deadline: Instant,
    trims: &mut BTreeMap<PartitionId, Result<Offset, Kind>>,
) {
    let wanted = trims.iter().filter_map(|(&partition, log_start)| {
        log_start.ok().map(|log_start| PartitionTrim { partition, log_start })
    });
    let command: Vec<PartitionTrim> = wanted.collect();
    if command.is_empty() {
        return;
    }
    let call = || control.trim_partitions(command.clone());
    let trimmed = match retry(&context.random, deadline, call).await {
        Ok(trimmed) => trimmed,
        Err(error) => {
            let kind = Kind::of_change(&error);
            trims.extend(command.iter().map(|trim| (trim.partition, Err(kind))));
            return;
        }
    };
    for (PartitionTrim { partition, .. }, trimmed) in command.iter().zip(trimmed) {
        let shown = match trimmed {
            Ok(log_start) => Ok(context.view.merge_appended(*partition, log_start, log_start)),
            Err(TrimRefusal::UnknownPartition) => Err(Kind::UnknownTopic),
            Err(TrimRefusal::BehindEnd { .. }) => Err(Kind::OffsetOutOfRange),
        };
        trims.insert(*partition, shown);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Software {
        Software { name: name.into(), version: "1".into() }
    }

    #[test]
    fn a_failed_look_up_of_an_epoch_is_retriable() {
        assert_eq!(retriable(Kind::Unsupported), Kind::Storage);
        assert_eq!(retriable(Kind::UnknownTopic), Kind::UnknownTopic);
    }

    #[test]
    fn every_epoch_ends_at_the_high_watermark() {
        let (log_start, high_watermark) = (Offset(7), Offset(40));
        let bounds = PartitionBounds { log_start, high_watermark, last_stable: high_watermark };
        let only = LEADER_EPOCH.0;
        assert_eq!(epoch_end(&bounds, only, &named("apache-kafka-java")), (only, 40));
        for library in ["apache-kafka-java", "librdkafka"] {
            assert_eq!(epoch_end(&bounds, only - 1, &named(library)), (only - 1, 40));
            assert_eq!(epoch_end(&bounds, only + 1, &named(library)), (only, 40));
            assert_eq!(epoch_end(&bounds, -1, &named(library)), (-1, -1), "no epoch");
        }
    }

    #[test]
    fn librdkafka_cannot_fetch_beyond_the_end_that_it_is_told() {
        let (log_start, high_watermark) = (Offset(7), Offset(40));
        let bounds = PartitionBounds { log_start, high_watermark, last_stable: high_watermark };
        for library in ["librdkafka", "confluent-kafka-python"] {
            assert_eq!(
                epoch_end(&bounds, LEADER_EPOCH.0, &named(library)),
                (LEADER_EPOCH.0, i64::MAX)
            );
        }
    }
}

//! Topics as clients and operators see them.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat;

use ottla_control_api::ProducerStatus;
use ottla_control_api::names::ClientTopic;
use ottla_control_api::view::TopicInfo;
use ottla_env::compiled_once;
use ottla_model::{Offset, TopicId, TopicName};
use tokio::time::Instant;

use super::create::create_automatically;
use crate::late_requests::deadlines::{has_passed, retry};
use crate::limits;
use crate::service::access::AnyTopicMemo;
use crate::service::resolver::Resolver;
use crate::service::{
    AclOperation, Caller, PartitionsOf, Service, TopicKey, is_internal, partition_of,
};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// The stored bytes of the partitions of a topic.
#[derive(Clone, Debug)]
pub struct TopicSizes {
    /// The topic.
    pub topic: ClientTopic,
    /// The partitions that the caller asked for; `None`: all.
    wanted: Option<BTreeSet<i32>>,
    /// By index.
    bytes: Vec<u64>,
}

impl TopicSizes {
    /// The index and the bytes of each partition that was asked for and exists.
    pub fn partitions(&self) -> impl Iterator<Item = (i32, u64)> {
        // The offsets topic has no bytes of its own.
        let bytes = self.bytes.iter().copied().chain(repeat(0));
        let is_wanted = |index: &i32| self.wanted.as_ref().is_none_or(|all| all.contains(index));
        (0..self.topic.partitions).zip(bytes).filter(move |(index, _)| is_wanted(index))
    }

    /// The number of partitions with a stored size.
    pub fn stored_partitions(&self) -> usize {
        self.bytes.len()
    }
}

impl Service {
    /// All topics that the caller may describe, in order of their names.
    pub async fn list_topics(&self, caller: &Caller) -> Vec<ClientTopic> {
        let resolver = self.resolver(caller);
        resolver.refresh(false).await;
        resolver.all_topics(AclOperation::Describe)
    }

    /// Looks up topics. With `may_create`, a missing one is created with the defaults when the broker's settings allow
    /// it. One call creates a bounded number of topics, and the next one the rest.
    #[compiled_once]
    pub async fn describe_topics(
        &self,
        caller: &Caller,
        requested: Vec<TopicKey<'_>>,
        may_create: bool,
    ) -> Vec<Result<ClientTopic, Kind>> {
        let memo = AnyTopicMemo::new();
        let resolver = self.resolver(caller).remembering(&memo);
        let is_missing = requested.iter().any(|key| resolver.lacks(AclOperation::Describe, *key));
        if !requested.is_empty() {
            resolver.refresh(is_missing).await;
        }
        let may_create = may_create && self.context.options.auto_create_topics;
        let mut creations = if may_create { limits::TOPICS_PER_REQUEST_MAX } else { 0 };
        let deadline = Instant::now() + limits::REQUEST_WAIT_MAX;
        let has_quota =
            || self.admit_partitions(caller, self.context.options.num_partitions).is_ok();
        let mut found = Vec::with_capacity(requested.len());
        for key in requested {
            found.push(match (resolver.topic(AclOperation::Describe, key), key) {
                (Err(Kind::UnknownTopic), TopicKey::Name(name)) => {
                    match missing_name(resolver, name, may_create) {
                        Ok(name) if creations > 0 && !has_passed(deadline) && has_quota() => {
                            creations -= 1;
                            let created = create_automatically(
                                &self.context,
                                self.control_for(resolver.access.caller()),
                                resolver,
                                name,
                                deadline,
                            );
                            created.await.map_err(|error| error.kind)
                        }
                        name => name.and(Err(Kind::UnknownTopic)),
                    }
                }
                (topic, _) => topic,
            });
        }
        found
    }

    /// The topics of named partitions, for a caller that may alter the cluster: in elections and moves of replicas.
    pub async fn operated_topics<P>(
        &self,
        caller: &Caller,
        requested: &[PartitionsOf<&str, P>],
    ) -> Result<Vec<Result<ClientTopic, Kind>>, Kind> {
        let resolver = self.resolver(caller).for_cluster(AclOperation::Alter)?;
        Ok(resolver.find_topics(AclOperation::Alter, requested).await)
    }

    /// The idempotent producers that partitions remember, the newest first. All results together have at most
    /// [`limits::DESCRIBED_PRODUCERS_MAX`].
    #[compiled_once]
    pub async fn describe_producers(
        &self,
        caller: &Caller,
        requested: Vec<PartitionsOf<&str, ()>>,
    ) -> Vec<Vec<Result<Vec<DescribedProducer>, ServiceError>>> {
        let (resolver, deadline) =
            (self.resolver(caller), Instant::now() + limits::REQUEST_WAIT_MAX);
        resolver.catch_up(resolver.lacks_partitions(AclOperation::Read, &requested)).await;
        let mut left = limits::DESCRIBED_PRODUCERS_MAX;
        let mut results = Vec::with_capacity(requested.len());
        for named in requested {
            let topic = resolver.legal_topic(AclOperation::Read, named.topic);
            let mut of_topic = Vec::with_capacity(named.partitions.len());
            for (index, ()) in named.partitions {
                let described = match &topic {
                    // They are of the topic's own namespace.
                    Ok(topic) if topic.is_shared() => {
                        partition_of(topic, index).map(|_| Vec::new()).map_err(Into::into)
                    }
                    Ok(topic) => producers(self, topic, index, left, deadline).await,
                    Err(error) => Err(error.clone()),
                };
                left -= described.as_ref().map_or(0, Vec::len);
                of_topic.push(described);
            }
            results.push(of_topic);
        }
        results
    }

    /// The sizes of these partitions, or of all. The result has each existing topic once, in order of the names. As in
    /// Kafka, the right to describe the cluster shows all topics.
    pub async fn partition_sizes(
        &self,
        caller: &Caller,
        requested: Option<Vec<PartitionsOf<&str, ()>>>,
    ) -> Result<Vec<TopicSizes>, Kind> {
        let resolver = self.resolver(caller).for_namespace(AclOperation::Describe)?;
        let without_sizes = |topic, wanted| TopicSizes { topic, wanted, bytes: Vec::new() };
        let mut topics: Vec<TopicSizes> = match requested {
            None => {
                resolver.refresh(false).await;
                let all = resolver.all_topics(AclOperation::Describe).into_iter();
                all.map(|topic| without_sizes(topic, None)).collect()
            }
            Some(requested) => {
                let found = resolver.find_topics(AclOperation::Describe, &requested).await;
                let mut known = BTreeMap::new();
                for (named, topic) in requested.iter().zip(found) {
                    let Ok(topic) = topic else { continue };
                    let sizes = known
                        .entry(topic.name.clone())
                        .or_insert_with(|| without_sizes(topic, None));
                    sizes.wanted.get_or_insert_default().extend(named.indexes());
                }
                known.into_values().collect()
            }
        };
        let (context, deadline) = (&self.context, Instant::now() + limits::CHANGE_WAIT_MAX);
        for chunk in topics.chunks_mut(limits::TOPICS_PER_REQUEST_MAX) {
            let ids: Vec<TopicId> = chunk.iter().map(|sizes| sizes.topic.id).collect();
            let ask = || context.control.topic_sizes(ids.clone());
            let bytes = retry(&context.random, deadline, ask).await;
            for (sizes, bytes) in
                chunk.iter_mut().zip(bytes.map_err(|error| Kind::of_change(&error))?)
            {
                sizes.bytes = bytes;
            }
        }
        Ok(topics)
    }
}

/// Checks the name of a missing topic. A caller that asks for its creation needs the right for it.
fn missing_name(resolver: Resolver<'_>, name: &str, may_create: bool) -> Result<TopicName, Kind> {
    if may_create {
        resolver.or_namespace(AclOperation::Create).authorize(AclOperation::Create, name)?;
    }
    TopicName::new(name).map_err(|_| Kind::InvalidTopic)
}

/// A producer in a partition, with the first offset of its open transaction there.
pub type DescribedProducer = (ProducerStatus, Option<Offset>);

/// The newest producers of a partition, and those with an open transaction.
async fn producers(
    service: &Service,
    topic: &TopicInfo,
    index: i32,
    max: usize,
    deadline: Instant,
) -> Result<Vec<DescribedProducer>, ServiceError> {
    let context = &*service.context;
    let partition = partition_of(topic, index)?;
    if is_internal(topic) {
        return Ok(Vec::new());
    }
    let ask = || context.control.partition_producers(partition, max);
    let found = retry(&context.random, deadline, ask).await;
    let found = found.map_err(|error| Kind::of_query(&error))?;
    let mut found = found.ok_or(Kind::UnknownTopic)?;
    let open = service.open_ranges(partition, deadline).await.map_err(|_| Kind::WrongBroker)?;
    let open: BTreeMap<_, _> =
        open.iter().map(|range| (range.transaction.producer.id, range.first)).collect();
    // Operators look for the open ones, which may be older than all that fit.
    let oldest = found.last().filter(|_| found.len() == max).map(|oldest| oldest.id);
    let older: Vec<_> = oldest
        .iter()
        .flat_map(|id| open.range(..id))
        .map(|(id, _)| (partition, *id))
        .take(max)
        .collect();
    if !older.is_empty() {
        let ask = || context.control.find_producers(older.clone());
        let older =
            retry(&context.random, deadline, ask).await.map_err(|error| Kind::of_query(&error))?;
        found.extend(older.into_iter().rev().flatten());
        let mut surplus = found.len() - max;
        found.retain(|one| {
            let is_kept = surplus == 0 || open.contains_key(&one.id);
            surplus -= usize::from(!is_kept);
            is_kept
        });
        found.truncate(max);
    }
    Ok(found.into_iter().map(|one| (one, open.get(&one.id).copied())).collect())
}

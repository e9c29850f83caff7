//! Requests to the source, in the newest versions that both sides know. None changes anything there.

mod configs;
mod fetch;
mod groups;
mod legacy;
mod offsets;
mod points;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, MetadataRequest};
use kafka_protocol::protocol::Request;
use ottla_client::cluster::broker_addresses;
use ottla_client::kafka::{KafkaClient, error_text, topic_name};
use ottla_model::{HostPort, LeaderEpoch, printable};
use tokio::time::Instant;
use uuid::Uuid;

pub use self::configs::SourceConfigs;
pub use self::fetch::{FetchTerms, SourceFetch, SourcePart, whole_batches};
pub use self::groups::SourceGroup;
pub use self::offsets::{EARLIEST, LATEST};
pub use self::points::SourcePoint;
use crate::error::{LinkError, LinkResult};
use crate::limits::{CALLS_AT_ONCE, TOPICS_PER_REQUEST};
use crate::settings::CheckedLink;

/// A topic of the source.
#[derive(Clone, Debug)]
pub struct SourceTopic {
    pub name: Arc<str>,
    /// Zero at a source without topic ids.
    pub id: Uuid,
    pub is_internal: bool,
    /// The broker that leads each partition; negative for none.
    pub leaders: Vec<i32>,
    /// The leader epoch of each partition.
    pub epochs: Vec<i32>,
}

/// A partition of the source.
#[derive(Clone, Debug)]
pub struct SourcePartition {
    pub topic: Arc<SourceTopic>,
    pub index: i32,
}

/// The brokers and topics of the source.
#[derive(Debug, Default)]
pub struct SourceMetadata {
    pub cluster: String,
    pub brokers: BTreeMap<i32, HostPort>,
    pub topics: BTreeMap<Arc<str>, Arc<SourceTopic>>,
    /// The highest of all partitions.
    pub leader_epoch: LeaderEpoch,
}

impl SourceTopic {
    pub fn partitions(self: &Arc<Self>) -> impl Iterator<Item = SourcePartition> {
        (0..self.leaders.len() as i32).map(|index| SourcePartition { topic: self.clone(), index })
    }
}

impl SourcePartition {
    pub fn leader(&self) -> i32 {
        self.topic.leaders[self.index as usize]
    }
}

impl Display for SourcePartition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "topic {}, partition {}", self.topic.name, self.index)
    }
}

/// A connection to one broker of the source.
pub struct SourceConnection {
    client: KafkaClient,
    versions: BTreeMap<i16, RangeInclusive<i16>>,
    /// The end of the pause that a quota has asked for. Kafka reads no request of the connection until then.
    throttled_until: Option<Instant>,
}

impl SourceConnection {
    /// Connects to the first of the brokers that accepts, and checks that it belongs to the link's cluster.
    pub async fn open(link: &CheckedLink, brokers: &[HostPort]) -> LinkResult<Self> {
        let mut client = Box::pin(KafkaClient::connect(&link.context, brokers)).await?;
        let offered = client.call(0, &ApiVersionsRequest::default()).await?.api_keys;
        let versions = offered.iter().map(|api| (api.api_key, api.min_version..=api.max_version));
        let mut connection = Self { client, versions: versions.collect(), throttled_until: None };
        if let Some(expected) = &link.cluster {
            let found = connection.metadata(Some(&[])).await?.cluster;
            if found != *expected {
                return Err(LinkError::of_source(format!(
                    "{} belongs to cluster {found}, and the link to {expected}: correct the \
                     address, or create the link again with --replace",
                    connection.client.address()
                )));
            }
        }
        Ok(connection)
    }

    pub fn address(&self) -> &HostPort {
        self.client.address()
    }

    pub fn throttled_until(&self) -> Option<Instant> {
        self.throttled_until
    }

    /// The newest of these versions that the broker knows.
    pub fn version<R: Request>(&self, known: RangeInclusive<i16>) -> LinkResult<i16> {
        let offered = self.versions.get(&R::KEY);
        let common = known.rev().find(|one| offered.is_some_and(|offered| offered.contains(one)));
        common.ok_or_else(|| {
            let api = ApiKey::try_from(R::KEY).expect("a request has the key of an API");
            LinkError::of_source(format!(
                "it has no suitable version of {api:?}: use Kafka 2.8 or later"
            ))
        })
    }

    /// Sends a request that means the same in all of these versions. An error ends the connection.
    pub async fn call<R: Request>(
        &mut self,
        known: RangeInclusive<i16>,
        request: &R,
    ) -> LinkResult<R::Response> {
        let version = self.version::<R>(known)?;
        self.until_unthrottled().await;
        Ok(Box::pin(self.client.call(version, request)).await?)
    }

    /// The same for some short requests, in one round trip.
    pub async fn call_all<R: Request>(
        &mut self,
        known: RangeInclusive<i16>,
        requests: &[R],
    ) -> LinkResult<Vec<R::Response>> {
        let version = self.version::<R>(known)?;
        self.until_unthrottled().await;
        Ok(Box::pin(self.client.call_all(version, requests)).await?)
    }

    async fn until_unthrottled(&mut self) {
        if let Some(until) = self.throttled_until.take() {
            ottla_env::delay(until.saturating_duration_since(Instant::now())).await;
        }
    }

    /// These topics, or all that the link may describe.
    pub async fn metadata(&mut self, names: Option<&[&str]>) -> LinkResult<SourceMetadata> {
        let named = |name: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let request = MetadataRequest::default()
            .with_topics(names.map(|names| names.iter().map(named).collect()))
            .with_allow_auto_topic_creation(false);
        let response = self.call(9..=12, &request).await?;
        let mut metadata = SourceMetadata {
            cluster: format!(
                "{:.255}",
                printable(response.cluster_id.as_deref().unwrap_or_default())
            ),
            brokers: broker_addresses(&response),
            ..SourceMetadata::default()
        };
        for topic in response.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
            let mut leaders = vec![-1; topic.partitions.len()];
            let mut epochs = leaders.clone();
            for partition in &topic.partitions {
                let place = leaders.get_mut(partition.partition_index as usize);
                place.into_iter().for_each(|leader| *leader = partition.leader_id.0);
                let place = epochs.get_mut(partition.partition_index as usize);
                place.into_iter().for_each(|epoch| *epoch = partition.leader_epoch);
                metadata.leader_epoch =
                    metadata.leader_epoch.max(LeaderEpoch(partition.leader_epoch));
            }
            let name: Arc<str> = printable(topic.name.as_deref().map_or("", |name| name)).into();
            let is_internal = topic.is_internal;
            let topic = SourceTopic {
                name: name.clone(),
                id: topic.topic_id,
                is_internal,
                leaders,
                epochs,
            };
            metadata.topics.insert(name, Arc::new(topic));
        }
        Ok(metadata)
    }
}

/// Connections to the brokers of the source, for one request to each at a time.
pub struct SourceCluster {
    pub link: Arc<CheckedLink>,
    /// As of the last metadata.
    brokers: BTreeMap<i32, HostPort>,
    idle: BTreeMap<HostPort, SourceConnection>,
    /// The number of searches for any broker. Each begins with another address.
    searches: usize,
}

impl SourceCluster {
    pub fn new(link: &Arc<CheckedLink>) -> Self {
        Self {
            link: Arc::clone(link),
            brokers: BTreeMap::new(),
            idle: BTreeMap::new(),
            searches: 0,
        }
    }

    /// All topics, and the brokers for later requests.
    pub async fn metadata(&mut self) -> LinkResult<SourceMetadata> {
        let mut connection = self.take(None).await?;
        let metadata = connection.metadata(None).await?;
        self.give_back(connection);
        self.know(&metadata.brokers);
        Ok(metadata)
    }

    /// The first of these topics that the link may not describe. A list of all topics omits those, like deleted ones.
    pub async fn first_denied(&mut self, names: &[String]) -> LinkResult<Option<String>> {
        self.first_answered(names, ResponseError::TopicAuthorizationFailed.code()).await
    }

    /// The first of these topics that the source shows.
    pub async fn first_shown(&mut self, names: &[String]) -> LinkResult<Option<String>> {
        self.first_answered(names, 0).await
    }

    /// The first of these topics whose metadata has this error code.
    async fn first_answered(&mut self, names: &[String], code: i16) -> LinkResult<Option<String>> {
        for names in names.chunks(TOPICS_PER_REQUEST) {
            let named =
                |name: &String| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
            let request = MetadataRequest::default()
                .with_topics(Some(names.iter().map(named).collect()))
                .with_allow_auto_topic_creation(false);
            let topics = self.call(None, 9..=12, &request).await?.topics;
            if let Some(found) = topics.iter().find(|topic| topic.error_code == code) {
                return Ok(Some(printable(found.name.as_deref().map_or("", |name| name))));
            }
        }
        Ok(None)
    }

    /// Uses the brokers of metadata from elsewhere.
    pub fn know(&mut self, brokers: &BTreeMap<i32, HostPort>) {
        self.brokers.clone_from(brokers);
        let is_known = |address: &HostPort| brokers.values().any(|known| known == address);
        self.idle.retain(|address, _| is_known(address) || self.link.bootstrap.contains(address));
    }

    /// Sends a request to a broker, or to any.
    pub async fn call<R: Request>(
        &mut self,
        broker: Option<i32>,
        known: RangeInclusive<i16>,
        request: &R,
    ) -> LinkResult<R::Response> {
        let mut connection = self.take(broker).await?;
        let response = connection.call(known, request).await?;
        self.give_back(connection);
        Ok(response)
    }

    /// A connection to a broker, or to any. The caller gives it back unless it fails.
    pub async fn take(&mut self, broker: Option<i32>) -> LinkResult<SourceConnection> {
        let Some(broker) = broker else {
            if let Some((_, connection)) = self.idle.pop_first() {
                return Ok(connection);
            }
            let known = self.link.bootstrap.iter().chain(self.brokers.values());
            let mut addresses: Vec<HostPort> = known.cloned().collect();
            let first = self.searches % addresses.len();
            self.searches += 1;
            addresses.rotate_left(first);
            return SourceConnection::open(&self.link, &addresses).await;
        };
        self.connect(broker).await
    }

    /// The idle connection to a broker, or the work that opens one.
    fn connect(
        &mut self,
        broker: i32,
    ) -> impl Future<Output = LinkResult<SourceConnection>> + use<> {
        let address = self.brokers.get(&broker).cloned();
        let idle = address.as_ref().and_then(|address| self.idle.remove(address));
        let link = Arc::clone(&self.link);
        async move {
            match (idle, address) {
                (Some(connection), _) => Ok(connection),
                (None, Some(address)) => SourceConnection::open(&link, &[address]).await,
                (None, None) => {
                    Err(LinkError::of_source("a partition or a group has no leader at the moment"))
                }
            }
        }
    }

    /// Gives each broker its work at the same time, so that a large source takes no more round trips than a small one.
    async fn at_brokers<W, T, F>(
        &mut self,
        work: Vec<(i32, W)>,
        ask: fn(SourceConnection, W) -> F,
    ) -> LinkResult<Vec<T>>
    where
        F: Future<Output = LinkResult<(SourceConnection, T)>>,
    {
        let mut calls = Vec::new();
        for (broker, work) in work {
            let connection = self.connect(broker);
            calls.push(async move { ask(connection.await?, work).await });
        }
        let results: Vec<_> = stream::iter(calls).buffered(CALLS_AT_ONCE).collect().await;
        let answers = results.into_iter().map(|result| {
            let (connection, answer) = result?;
            self.give_back(connection);
            Ok(answer)
        });
        // All connections that still work are given back, also behind an error.
        answers.collect::<Vec<_>>().into_iter().collect()
    }

    pub fn give_back(&mut self, connection: SourceConnection) {
        self.idle.insert(connection.address().clone(), connection);
    }
}

/// Fails unless an error code of the source is 0.
pub fn check_source_code(subject: impl Display, code: i16) -> LinkResult<()> {
    error_text(code, None)
        .map_or(Ok(()), |text| Err(LinkError::of_source(format!("{subject}: {text}"))))
}

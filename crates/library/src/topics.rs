//! Topics, their offsets, and the configs of topics and groups.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use kafka_protocol::protocol::Request;
use ottla_client::kafka::{text, topic_name};
use ottla_client::topics::{EARLIEST, LATEST, TOPIC_RESOURCE};
use ottla_storage::read::IsolationLevel;

use crate::error::{Error, Result, check, incomplete};
use crate::handle::Ottla;
use crate::limits::REQUEST_TIMEOUT_MS;
use crate::link::{Link, LinkTarget, Retries};
use crate::source::RecordSource;

const CREATE_TOPICS_VERSION: i16 = 7;
const DELETE_TOPICS_VERSION: i16 = 5;
const ALTER_CONFIGS_VERSION: i16 = 1;
const GROUP_RESOURCE: i8 = 32;

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// The number of its partitions.
    pub partitions: i32,
}

/// The offsets of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionRange {
    /// The partition.
    pub partition: i32,
    /// The first offset that can be read.
    pub start: i64,
    /// The offset of the next record.
    pub end: i64,
}

impl Ottla {
    /// Creates a topic. `configs` are those of Kafka's topics, such as `retention.ms`.
    ///
    /// # Errors
    /// When it exists, or a name or a value is invalid.
    pub async fn create_topic(
        &self,
        name: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Result<()> {
        if partitions < 1 {
            return Err(Error::invalid(format!("topic {name}: it needs at least one partition")));
        }
        let configs = configs.iter().map(|(name, value)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
        });
        let topic = CreatableTopic::default()
            .with_name(topic_name(name))
            .with_num_partitions(partitions)
            .with_replication_factor(-1)
            .with_configs(configs.collect());
        let request = CreateTopicsRequest::default()
            .with_topics(vec![topic])
            .with_timeout_ms(REQUEST_TIMEOUT_MS);
        self.change(CREATE_TOPICS_VERSION, &request, Kafka::TopicAlreadyExists, |response| {
            let created = response.topics.first().ok_or_else(incomplete)?;
            check(format_args!("topic {name}"), created.error_code, created.error_message.as_ref())
        })
        .await
    }

    /// Deletes a topic with its records.
    ///
    /// # Errors
    /// When it does not exist.
    pub async fn delete_topic(&self, name: &str) -> Result<()> {
        let request = DeleteTopicsRequest::default()
            .with_topic_names(vec![topic_name(name)])
            .with_timeout_ms(REQUEST_TIMEOUT_MS);
        self.change(DELETE_TOPICS_VERSION, &request, Kafka::UnknownTopicOrPartition, |response| {
            let deleted = response.responses.first().ok_or_else(incomplete)?;
            check(format_args!("topic {name}"), deleted.error_code, deleted.error_message.as_ref())
        })
        .await
    }

    /// The topics, by name, without the internal ones.
    ///
    /// # Errors
    /// When the cluster or the bucket does not answer.
    pub async fn topics(&self) -> Result<Vec<Topic>> {
        let known = self.instance().run(self.source().topics(None, false)).await?;
        let named = known
            .iter()
            .map(|one| Topic { name: one.name.to_string(), partitions: one.partitions });
        let mut topics: Vec<Topic> = named.collect();
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(topics)
    }

    /// The offsets of a topic's partitions.
    ///
    /// # Errors
    /// When it does not exist.
    pub async fn offsets(&self, topic: &str) -> Result<Vec<PartitionRange>> {
        let mut source = self.source();
        self.instance()
            .run(async {
                let keys = source.topic(topic).await?.keys();
                let starts = source.offsets(&keys, EARLIEST).await?;
                let ends = source.offsets(&keys, LATEST).await?;
                let ranges =
                    (0..).zip(starts.into_iter().zip(ends)).map(|(partition, (start, end))| {
                        Ok(PartitionRange {
                            partition,
                            start: start.ok_or_else(incomplete)?,
                            end: end.ok_or_else(incomplete)?,
                        })
                    });
                ranges.collect()
            })
            .await
    }

    /// Sets configs of a topic. The others stay.
    ///
    /// # Errors
    /// When it does not exist, or a name or a value is invalid.
    pub async fn configure_topic(&self, topic: &str, configs: &[(&str, &str)]) -> Result<()> {
        self.configure(TOPIC_RESOURCE, topic, configs).await
    }

    /// Sets configs of a group, such as `share.auto.offset.reset`. The group need not exist.
    ///
    /// # Errors
    /// When a name or a value is invalid.
    pub async fn configure_group(&self, group: &str, configs: &[(&str, &str)]) -> Result<()> {
        self.configure(GROUP_RESOURCE, group, configs).await
    }

    async fn configure(&self, kind: i8, name: &str, configs: &[(&str, &str)]) -> Result<()> {
        let configs = configs.iter().map(|(name, value)| {
            AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)))
        });
        let resource = AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configs(configs.collect());
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let read = |response: IncrementalAlterConfigsResponse| {
            let altered = response.responses.first().ok_or_else(incomplete)?;
            check(name, altered.error_code, altered.error_message.as_ref())
        };
        self.instance().run(self.source().link.repeat(ALTER_CONFIGS_VERSION, &request, read)).await
    }

    /// Repeats a change. The error `done` is a success if an earlier attempt had no answer.
    async fn change<R: Request>(
        &self,
        version: i16,
        request: &R,
        done: Kafka,
        read: impl Fn(R::Response) -> Result<()>,
    ) -> Result<()> {
        let mut link = self.source().link;
        self.instance()
            .run(async {
                let mut retries = Retries::new(self.instance().timeout);
                loop {
                    match retries.bound(link.call(version, request)).await.and_then(&read) {
                        Ok(()) => return Ok(()),
                        Err(error) if error.is(done) && retries.has_failed => return Ok(()),
                        Err(error) => retries.pause(error).await?,
                    }
                    link.disconnect();
                }
            })
            .await
    }

    fn source(&self) -> RecordSource {
        let link = Link::new(self.instance(), LinkTarget::Any);
        RecordSource { link, isolation: IsolationLevel::ReadUncommitted }
    }
}

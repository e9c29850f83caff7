//! Questions about topics that several commands ask.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    BrokerId, DescribeConfigsRequest, ListOffsetsRequest, MetadataRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_model::{HostPort, TopicId, counted, printable, quoted};
use serde::Serialize;

use crate::cluster::{
    ClusterClient, broker_addresses, is_applied, is_transient, outcome_unknown, refusal,
};
use crate::failure::{Failure, FailureKind};
use crate::kafka::topic_name;
use crate::limits::LOOKUP_PARTITIONS_MAX;

/// The version of Metadata requests: the last that finds topics by name alone.
pub const METADATA_VERSION: i16 = 12;
const LIST_OFFSETS_VERSION: i16 = 7;
/// The version of DescribeConfigs that commands send.
pub const DESCRIBE_CONFIGS_VERSION: i16 = 4;

/// Kafka's resource type of a topic.
pub const TOPIC_RESOURCE: i8 = 2;

/// The timestamp that stands for the log start.
pub const EARLIEST: i64 = -2;
/// The timestamp that stands for the log end.
pub const LATEST: i64 = -1;

/// Kafka's code for a topic or partition that does not exist.
pub const UNKNOWN_TOPIC: i16 = ResponseError::UnknownTopicOrPartition.code();

/// A topic's name, and the number of one of its partitions.
pub type NamedPartition = (String, i32);

/// The offsets from the log start to the log end, by partition.
pub type OffsetRanges = BTreeMap<i32, Range<i64>>;

/// The config that only an alias has. Its value is the name of the topic, or empty for that of another namespace.
pub const ALIAS_OF_CONFIG: &str = "ottla.alias.of";

/// A topic and its partitions.
#[derive(Clone, Debug)]
pub struct TopicPlacement {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: TopicId,
    /// Whether clients cannot write to it.
    pub is_internal: bool,
    /// The broker that this client is sent to, by partition.
    pub leaders: BTreeMap<i32, i32>,
    brokers: BTreeMap<i32, HostPort>,
}

impl TopicPlacement {
    /// Asks for a topic, without creating it.
    pub async fn read(client: &mut ClusterClient, name: &str) -> Result<Self, Failure> {
        let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let request = MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(false);
        let mut retries = client.retries();
        loop {
            let metadata = client.read(METADATA_VERSION, &request).await?;
            let topic = metadata.topics.first().ok_or_else(|| missing_topic(name))?;
            if is_transient(topic.error_code) {
                retries
                    .pause(refusal(format_args!("topic {name}"), topic.error_code, None))
                    .await?;
                continue;
            }
            check(name, topic.error_code, None)?;
            let partitions = topic.partitions.iter();
            return Ok(Self {
                name: name.to_owned(),
                id: TopicId(topic.topic_id.as_u128()),
                is_internal: topic.is_internal,
                leaders: partitions.map(|one| (one.partition_index, one.leader_id.0)).collect(),
                brokers: broker_addresses(&metadata),
            });
        }
    }

    /// Asks for the same topic again.
    ///
    /// # Errors
    /// When its name belongs to another topic by now.
    pub async fn read_again(&self, client: &mut ClusterClient) -> Result<Self, Failure> {
        let current = Self::read(client, &self.name).await?;
        if current.id != self.id {
            return Err(Failure::new(format!(
                "topic {} was deleted and created again meanwhile; repeat the command",
                self.name
            )));
        }
        Ok(current)
    }

    /// The wanted partitions, or all if none is named.
    ///
    /// # Errors
    /// When one does not exist.
    pub fn select(&self, wanted: &[i32]) -> Result<BTreeSet<i32>, Failure> {
        if let Some(missing) = wanted.iter().find(|one| !self.leaders.contains_key(one)) {
            let (name, count) = (&self.name, counted(self.leaders.len(), "partition"));
            let reason = format!(
                "topic {name} has no partition {missing}: it has {count}, counted from 0; see `{}`",
                describe_command(name)
            );
            return Err(Failure::new(reason).with_kind(FailureKind::NotFound));
        }
        Ok(match wanted {
            [] => self.leaders.keys().copied().collect(),
            _ => wanted.iter().copied().collect(),
        })
    }
}

/// The command that shows a topic.
pub fn describe_command(name: &str) -> String {
    let flag = if name.starts_with('-') { "--topic=" } else { "" };
    format!("ottla topic describe {flag}{}", quoted(name))
}

/// The failure for a topic that does not exist.
pub fn missing_topic(name: &str) -> Failure {
    let reason = format!(
        "topic {} does not exist; see `ottla topic list`, or `ottla topic create`",
        printable(name)
    );
    Failure::new(reason).with_kind(FailureKind::NotFound)
}

/// Fails when the code is that of an error.
pub fn check(name: &str, code: i16, message: Option<&str>) -> Result<(), Failure> {
    match code {
        0 => Ok(()),
        UNKNOWN_TOPIC => Err(missing_topic(name)),
        _ => Err(refusal(format_args!("topic {name}"), code, message)),
    }
}

/// [`check`] for the answer to a change, which may take effect after its timeout.
pub fn check_change(name: &str, code: i16, message: Option<&str>) -> Result<(), Failure> {
    check(name, code, message).map_err(|failure| match is_transient(code) {
        true if is_applied(message) => failure,
        true => failure.with_advice(&outcome_unknown(&describe_command(name))),
        false => failure,
    })
}

/// A broker's refusal of a partition.
pub fn partition_refusal(partition: &NamedPartition, code: i16, message: Option<&str>) -> Failure {
    let (name, number) = partition;
    match code {
        UNKNOWN_TOPIC => missing_topic(name),
        _ => refusal(format_args!("topic {name}, partition {number}"), code, message),
    }
}

/// Moves the client to the leader of a partition that its broker has refused.
pub async fn follow_leader(
    client: &mut ClusterClient,
    (name, partition): &NamedPartition,
) -> Result<(), Failure> {
    let layout = TopicPlacement::read(client, name).await?;
    if let Some(leader) = layout.leaders.get(partition).and_then(|id| layout.brokers.get(id)) {
        client.move_to(leader);
    }
    Ok(())
}

/// The offsets of sorted partitions at a time; -1 where no record is as late. Deleted topics are left out.
pub async fn offsets(
    client: &mut ClusterClient,
    partitions: &[NamedPartition],
    timestamp: i64,
) -> Result<BTreeMap<NamedPartition, i64>, Failure> {
    let mut found = BTreeMap::new();
    for chunk in partitions.chunks(LOOKUP_PARTITIONS_MAX) {
        let mut pending = chunk.to_vec();
        let mut retries = client.retries();
        loop {
            let request = offsets_request(&pending, timestamp);
            let response = client.read(LIST_OFFSETS_VERSION, &request).await?;
            let mut refused = BTreeMap::new();
            for topic in response.topics {
                for answer in topic.partitions {
                    let partition = (topic.name.to_string(), answer.partition_index);
                    match answer.error_code {
                        0 => drop(found.insert(partition, answer.offset)),
                        UNKNOWN_TOPIC => {}
                        code if is_transient(code) => drop(refused.insert(partition, code)),
                        code => return Err(partition_refusal(&partition, code, None)),
                    }
                }
            }
            let Some((partition, code)) = refused.first_key_value() else { break };
            retries.pause(partition_refusal(partition, *code, None)).await?;
            follow_leader(client, partition).await?;
            pending = refused.into_keys().collect();
        }
    }
    Ok(found)
}

fn offsets_request(partitions: &[NamedPartition], timestamp: i64) -> ListOffsetsRequest {
    let wanted = |(_, number): &NamedPartition| {
        ListOffsetsPartition::default().with_partition_index(*number).with_timestamp(timestamp)
    };
    let topics = partitions.chunk_by(|one, other| one.0 == other.0).map(|of_topic| {
        ListOffsetsTopic::default()
            .with_name(topic_name(&of_topic[0].0))
            .with_partitions(of_topic.iter().map(wanted).collect())
    });
    ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics.collect())
}

/// [`offsets`] for partitions of one topic, which must exist.
pub async fn topic_offsets(
    client: &mut ClusterClient,
    name: &str,
    partitions: &BTreeSet<i32>,
    timestamp: i64,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let wanted: Vec<_> = partitions.iter().map(|number| (name.to_owned(), *number)).collect();
    let found = offsets(client, &wanted, timestamp).await?;
    if !found.keys().eq(&wanted) {
        return Err(missing_topic(name));
    }
    Ok(found.into_iter().map(|((_, number), offset)| (number, offset)).collect())
}

/// The offsets that partitions of one topic hold.
pub async fn offset_ranges(
    client: &mut ClusterClient,
    name: &str,
    partitions: &BTreeSet<i32>,
) -> Result<OffsetRanges, Failure> {
    let starts = topic_offsets(client, name, partitions, EARLIEST).await?;
    let ends = topic_offsets(client, name, partitions, LATEST).await?;
    let both = starts.into_iter().zip(ends.into_values());
    Ok(both.map(|((number, start), end)| (number, start..end.max(start))).collect())
}

/// The value of a topic's config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TopicConfigValue {
    /// `None` for a secret, or without a value.
    pub value: Option<String>,
    /// `topic`, `cluster`, `broker` or `default`.
    pub source: &'static str,
}

impl TopicConfigValue {
    /// Whether it is set on the topic itself.
    pub fn is_own(&self) -> bool {
        self.source == "topic"
    }
}

/// [`configs`] for a command that works without them. Empty for a user without DESCRIBE_CONFIGS, such as a producer.
pub async fn visible_configs(
    client: &mut ClusterClient,
    name: &str,
) -> Result<BTreeMap<String, TopicConfigValue>, Failure> {
    match configs(client, name).await {
        Err(failure) if failure.is_denied() => Ok(BTreeMap::new()),
        configs => configs,
    }
}

/// All configs of a topic, by name.
pub async fn configs(
    client: &mut ClusterClient,
    name: &str,
) -> Result<BTreeMap<String, TopicConfigValue>, Failure> {
    describe_configs(client, name, None).await
}

/// The value of one config of a topic. Brokers show some configs only when asked by name.
pub async fn config_value(
    client: &mut ClusterClient,
    name: &str,
    key: &'static str,
) -> Result<Option<String>, Failure> {
    let keys = vec![StrBytes::from_static_str(key)];
    let mut configs = describe_configs(client, name, Some(keys)).await?;
    Ok(configs.remove(key).and_then(|config| config.value))
}

async fn describe_configs(
    client: &mut ClusterClient,
    name: &str,
    keys: Option<Vec<StrBytes>>,
) -> Result<BTreeMap<String, TopicConfigValue>, Failure> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(StrBytes::from_string(name.to_owned()))
        .with_configuration_keys(keys);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let mut configs = BTreeMap::new();
    for result in client.read(DESCRIBE_CONFIGS_VERSION, &request).await?.results {
        check(name, result.error_code, result.error_message.as_deref())?;
        for config in result.configs {
            // The numbers of Kafka's `DescribeConfigsResponse.ConfigSource`.
            let source = match config.config_source {
                1 => "topic",
                3 => "cluster",
                2 | 4 => "broker",
                _ => "default",
            };
            let value = config.value.map(|value| value.to_string());
            configs.insert(config.name.to_string(), TopicConfigValue { value, source });
        }
    }
    Ok(configs)
}

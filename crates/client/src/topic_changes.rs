//! The requests that create, alter and delete a topic.

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest,
};
use ottla_config::{list_items, parse_duration, parse_integer, parse_size, parse_switch};
use ottla_control_api::topic_configs::{self, ConfigType};

use crate::cluster::{ClusterClient, check_code};
use crate::failure::Failure;
use crate::kafka::{text, topic_name};
use crate::limits::CHANGE_TIMEOUT_MS;
use crate::topics::{TOPIC_RESOURCE, check_change, describe_command};

const CREATE_TOPICS_VERSION: i16 = 7;
const INCREMENTAL_ALTER_CONFIGS_VERSION: i16 = 1;
const CREATE_PARTITIONS_VERSION: i16 = 3;
/// The last version with topics by name alone.
const DELETE_TOPICS_VERSION: i16 = 5;

const TOPIC_EXISTS: i16 = ResponseError::TopicAlreadyExists.code();

/// Kafka's operations on a config.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// A topic to create. −1 stands for the broker's default.
#[derive(Clone, Debug)]
pub struct WantedTopic {
    /// Its name.
    pub name: String,
    /// Their number; −1 for the default.
    pub partitions: i32,
    /// −1 for the default.
    pub replication_factor: i16,
    /// Its own configs.
    pub configs: Vec<(String, String)>,
}

/// Creates a topic. Returns `false` if it exists.
pub async fn create_topic(
    client: &mut ClusterClient,
    WantedTopic { name, partitions, replication_factor, configs }: &WantedTopic,
    validate_only: bool,
) -> Result<bool, Failure> {
    let configs = configs.iter().map(|(name, value)| {
        CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
    });
    let topic = CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(*partitions)
        .with_replication_factor(*replication_factor)
        .with_configs(configs.collect());
    let request = CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(CHANGE_TIMEOUT_MS)
        .with_validate_only(validate_only);
    let response = client.change(CREATE_TOPICS_VERSION, &request, &describe_command(name)).await?;
    for result in response.topics {
        match result.error_code {
            TOPIC_EXISTS => return Ok(false),
            code => check_change(name, code, result.error_message.as_deref())?,
        }
    }
    Ok(true)
}

/// Sets configs of a topic, and deletes those without a value.
pub async fn set_topic_configs(
    client: &mut ClusterClient,
    name: &str,
    configs: impl Iterator<Item = (&str, Option<&str>)>,
    validate_only: bool,
) -> Result<(), Failure> {
    let configs = configs.map(|(name, value)| {
        AlterableConfig::default()
            .with_name(text(name))
            .with_config_operation(if value.is_some() { SET } else { DELETE })
            .with_value(value.map(text))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(text(name))
        .with_configs(configs.collect());
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource])
        .with_validate_only(validate_only);
    let describe = describe_command(name);
    let response = client.change(INCREMENTAL_ALTER_CONFIGS_VERSION, &request, &describe).await?;
    let mut results = response.responses.iter();
    results.try_for_each(|one| check_change(name, one.error_code, one.error_message.as_deref()))
}

/// Waits until a restore would keep all earlier changes. A command that finds nothing to change calls it, because it may
/// repeat one whose change is not archived yet. It needs no right, and other brokers than Ottla's answer at once.
pub async fn confirm_earlier_changes(client: &mut ClusterClient) -> Result<(), Failure> {
    let request = IncrementalAlterConfigsRequest::default();
    let response = client.read(INCREMENTAL_ALTER_CONFIGS_VERSION, &request).await?;
    response
        .responses
        .iter()
        .try_for_each(|late| check_code("not confirmed", late.error_code, &late.error_message))
}

/// Adds partitions to a topic until it has `total`.
pub async fn grow_topic(
    client: &mut ClusterClient,
    name: &str,
    total: i32,
    validate_only: bool,
) -> Result<(), Failure> {
    let topic = CreatePartitionsTopic::default()
        .with_name(topic_name(name))
        .with_count(total)
        .with_assignments(None);
    let request = CreatePartitionsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(CHANGE_TIMEOUT_MS)
        .with_validate_only(validate_only);
    let describe = describe_command(name);
    let response = client.change(CREATE_PARTITIONS_VERSION, &request, &describe).await?;
    let mut results = response.results.iter();
    results.try_for_each(|one| check_change(name, one.error_code, one.error_message.as_deref()))
}

/// Deletes a topic.
pub async fn delete_topic(client: &mut ClusterClient, name: &str) -> Result<(), Failure> {
    let request = DeleteTopicsRequest::default()
        .with_topic_names(vec![topic_name(name)])
        .with_timeout_ms(CHANGE_TIMEOUT_MS);
    let response = client.change(DELETE_TOPICS_VERSION, &request, "ottla topic list").await?;
    let mut results = response.responses.iter();
    results.try_for_each(|one| check_change(name, one.error_code, one.error_message.as_deref()))
}

/// A value in any spelling of the settings, as brokers take it. Any other value stays, and the broker validates it.
pub fn without_unit(name: &str, value: &str) -> String {
    let known = topic_configs::find(name).filter(|config| config.check(value).is_err());
    let respelt = match known.map(|config| config.value_type) {
        Some(ConfigType::Integer { .. }) => {
            parse_integer(value.trim()).map(|number| number.to_string())
        }
        Some(ConfigType::Boolean) => parse_switch(value.trim()).map(|is_on| is_on.to_string()),
        Some(ConfigType::ListOf([_, ..])) => Some(list_items(value).join(",")),
        _ => None,
    };
    if let Some(respelt) = respelt {
        return respelt;
    }
    let number = match name.rsplit_once('.') {
        _ if value.trim().parse::<f64>().is_ok() => None,
        Some((_, "ms")) => match parse_duration(value) {
            Ok(Duration::MAX) if name == "retention.ms" => Some(-1),
            Ok(time) if time.subsec_nanos().is_multiple_of(1_000_000) => {
                i64::try_from(time.as_millis()).ok()
            }
            _ => None,
        },
        Some((_, "bytes")) => parse_size(value).ok().and_then(|size| i64::try_from(size.0).ok()),
        _ => None,
    };
    number.map_or_else(|| value.to_owned(), |number| number.to_string())
}

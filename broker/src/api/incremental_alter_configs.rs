//! IncrementalAlterConfigs (key 44), versions 0–1.
//!
//! Changes single configs of topics, brokers and groups. Each is set, deleted, or added to or taken out of a list.
//! Configs that a request does not name stay, also when two tools change a topic at once.
//!
//! - v1: flexible versions.
//!
//! Sources: KIP-339, Kafka's `IncrementalAlterConfigsRequest.json`,
//! `ConfigurationControlManager.incrementalAlterConfigs`.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use kafka_protocol::messages::incremental_alter_configs_response::{
    AlterConfigsResourceResponse, IncrementalAlterConfigsResponse,
};
use ottla_control_api::topic_configs::{self, ConfigType};
use ottla_control_api::view::TopicInfo;
use ottla_format::limits::CONFIG_VALUE_BYTES_MAX;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::configs::values::ConfigChanges;
use crate::context::Context;
use crate::errors::ApiError;
use crate::request::ErrorCodes;
use crate::service::change_turns::ChangeTurns;
use crate::service::configs::{RESOURCE_TOPIC, TopicChange, change_resource};
use crate::service::repeated::repeated;
use crate::topics;

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::IncrementalAlterConfigs,
    start: |request| Box::pin(request.respond(handle)),
};

/// Kafka's numbers for the ways to change a value.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// Answers a request.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let name = |one: &AlterConfigsResource| (one.resource_type, one.resource_name.clone());
    let twice = repeated(request.resources.iter().map(name));
    let is_missing = request.resources.iter().any(|one| {
        one.resource_type == RESOURCE_TOPIC && topics::lacks(&context.view, &one.resource_name, [])
    });
    topics::catch_up(context, is_missing).await;
    let mut responses = Vec::with_capacity(request.resources.len());
    let mut turns = ChangeTurns::new();
    for resource in request.resources {
        let altered = if twice.contains(&name(&resource)) {
            let message = "Each resource must appear at most once.";
            Err(ApiError::new(Kafka::InvalidRequest, message))
        } else if let Err(refused) = turns.next().await {
            Err(refused)
        } else {
            alter(context, &resource, request.validate_only).await
        };
        let response = AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name);
        responses.push(match altered {
            Ok(()) => response.with_error_message(None),
            Err(error) => response.with_error_code(error.code()).with_error_message(error.text()),
        });
    }
    IncrementalAlterConfigsResponse::default().with_responses(responses)
}

impl ErrorCodes for IncrementalAlterConfigsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.responses.iter().for_each(|element| count(element.error_code));
    }
}

async fn alter(
    context: &Context,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), ApiError> {
    let (named, configs) = ((resource.resource_type, &*resource.resource_name), &resource.configs);
    let of_topic = |topic: &TopicInfo| topic_change(topic, configs);
    let of_other = async { other_changes(configs) };
    change_resource(context, named, validate_only, of_topic, of_other).await
}

/// The change of a topic. Lists are computed from their present values.
fn topic_change(topic: &TopicInfo, configs: &[AlterableConfig]) -> Result<TopicChange, ApiError> {
    let mut change = TopicChange::default();
    for config in configs {
        insert_once(&mut change.changes, config, changed_value(Some(topic), config)?)?;
        if [APPEND, SUBTRACT].contains(&config.config_operation) {
            let present = topic.configs.get(&*config.name).cloned();
            change.expected.insert(config.name.to_string(), present);
        }
    }
    Ok(change)
}

/// The changes of a resource other than a topic.
fn other_changes(configs: &[AlterableConfig]) -> Result<ConfigChanges, ApiError> {
    let mut changes = ConfigChanges::new();
    for config in configs {
        insert_once(&mut changes, config, changed_value(None, config)?)?;
    }
    Ok(changes)
}

fn insert_once(
    changes: &mut ConfigChanges,
    config: &AlterableConfig,
    changed: Option<String>,
) -> Result<(), ApiError> {
    match changes.insert(config.name.to_string(), changed) {
        None => Ok(()),
        Some(_) => {
            let message = format!("{} is changed twice in one request", &*config.name);
            Err(ApiError::new(Kafka::InvalidRequest, message))
        }
    }
}

/// The new value of a config; `None` for the default. Only topics have lists that can be changed.
fn changed_value(
    topic: Option<&TopicInfo>,
    change: &AlterableConfig,
) -> Result<Option<String>, ApiError> {
    let name = &*change.name;
    if change.config_operation == DELETE {
        return Ok(None);
    }
    let Some(given) = change.value.as_deref() else {
        let message = format!("Null value not supported for {name}");
        return Err(ApiError::new(Kafka::InvalidRequest, message));
    };
    if change.config_operation == SET {
        return Ok(Some(given.to_owned()));
    }
    let config = topic_configs::find(name);
    let config = config.filter(|config| matches!(config.value_type, ConfigType::ListOf(_)));
    let Some((config, topic)) = config.zip(topic) else {
        let message = format!("{name} is not a list: its value can only be set or deleted");
        return Err(ApiError::new(Kafka::InvalidConfig, message));
    };
    // A long value is refused before its words are compared with the present ones.
    if given.len() > CONFIG_VALUE_BYTES_MAX {
        let message =
            format!("a change of the list {name} has at most {CONFIG_VALUE_BYTES_MAX} bytes");
        return Err(ApiError::new(Kafka::InvalidConfig, message));
    }
    let present = topic.configs.get(name).map_or(config.default, String::as_str);
    let mut words: Vec<&str> = words_of(present).collect();
    match change.config_operation {
        APPEND => {
            let mut known: BTreeSet<&str> = words.iter().copied().collect();
            for word in words_of(given) {
                if known.insert(word) {
                    words.push(word);
                }
            }
        }
        SUBTRACT => {
            let removed: BTreeSet<&str> = words_of(given).collect();
            words.retain(|word| !removed.contains(word));
        }
        other => {
            let message = format!("unknown operation {other} on {name}");
            return Err(ApiError::new(Kafka::InvalidRequest, message));
        }
    }
    Ok(Some(words.join(",")))
}

fn words_of(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::protocol::StrBytes;
    use ottla_model::{TopicId, TopicName};

    use super::*;

    const LIST: &str = "follower.replication.throttled.replicas";

    /// The list `a,b` after a change.
    fn changed(operation: i8, value: &str) -> Result<Option<String>, ApiError> {
        let (name, configs) = (TopicName::new("t").unwrap(), [(LIST.to_owned(), "a,b".to_owned())]);
        let topic = TopicInfo::new(TopicId(1), name, 1, 1, configs.into());
        let change = AlterableConfig::default()
            .with_name(StrBytes::from_static_str(LIST))
            .with_config_operation(operation)
            .with_value(Some(StrBytes::from(value.to_owned())));
        changed_value(Some(&topic), &change)
    }

    #[test]
    fn words_are_added_once_and_taken_out() {
        assert_eq!(changed(APPEND, "c, b,,c"), Ok(Some("a,b,c".to_owned())));
        assert_eq!(changed(SUBTRACT, "a, x"), Ok(Some("b".to_owned())));
    }

    #[test]
    fn a_long_change_of_a_list_is_refused_before_its_words_are_compared() {
        let words = "a,".repeat(CONFIG_VALUE_BYTES_MAX);
        for operation in [APPEND, SUBTRACT] {
            assert_eq!(changed(operation, &words).unwrap_err().kafka, Kafka::InvalidConfig);
        }
    }
}

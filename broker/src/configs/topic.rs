//! The configs of topics: the values that they inherit, and the check of a change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::topic_configs::{self, LINGER, TOPIC_CONFIGS, TopicConfig, TopicDefaults};
use ottla_control_api::view::TopicInfo;

use super::values::{
    ConfigChanges, DescribedConfig, SOURCE_ALL_BROKERS, SOURCE_BROKER, SOURCE_DEFAULT,
    SOURCE_TOPIC, number_of,
};
use crate::context::Context;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// The values that topics have without configs of their own.
pub(crate) struct InheritedConfigs {
    /// The broker's.
    linger: Duration,
    of_all_brokers: Arc<TopicDefaults>,
}

impl InheritedConfigs {
    pub fn of(context: &Context) -> Self {
        Self { linger: context.writer().linger(), of_all_brokers: context.cluster.topic_defaults() }
    }

    /// The value that a topic has without a config of its own, with its source.
    pub fn value(&self, config: &TopicConfig) -> (String, i8) {
        if let Some(value) = self.of_all_brokers.get(config.name) {
            return (value.to_owned(), SOURCE_ALL_BROKERS);
        }
        let linger = self.linger.as_millis().to_string();
        if config.name == LINGER && linger != config.default {
            return (linger, SOURCE_BROKER);
        }
        (config.default.to_owned(), SOURCE_DEFAULT)
    }

    /// The value of a topic's config, with its source. `set` has the topic's own.
    pub fn value_in(&self, set: &BTreeMap<String, String>, config: &TopicConfig) -> (String, i8) {
        match set.get(config.name) {
            Some(value) => (value.clone(), SOURCE_TOPIC),
            None => self.value(config),
        }
    }
}

/// New values of a topic's configs.
#[derive(Debug, Default)]
pub(crate) struct TopicChange {
    pub changes: ConfigChanges,
    /// The present values from which they were computed.
    pub expected: ConfigChanges,
}

/// Checks changes, and the configs that the topic would have. Returns the changes as they are stored.
pub(crate) fn check(
    topic: &TopicInfo,
    changes: ConfigChanges,
) -> Result<ConfigChanges, ServiceError> {
    let refuse = |message| ServiceError::new(Kind::InvalidConfig, message);
    let set = changes.iter().filter_map(|(name, value)| Some((&**name, Some(value.as_deref()?))));
    let checked = topic_configs::check(set).map_err(refuse)?;
    let mut after = topic.configs.clone();
    after.retain(|name, _| !changes.contains_key(name));
    after.extend(checked.clone());
    topic_configs::check_together(&after).map_err(refuse)?;
    let removed = changes.into_iter().filter(|(_, value)| value.is_none());
    Ok(checked.into_iter().map(|(name, value)| (name, Some(value))).chain(removed).collect())
}

/// All configs of a topic.
pub(crate) fn describe(context: &Context, topic: &TopicInfo) -> Vec<DescribedConfig> {
    let inherited = InheritedConfigs::of(context);
    let configs = TOPIC_CONFIGS.iter().map(|config| {
        let (value, source) = inherited.value_in(&topic.configs, config);
        DescribedConfig {
            name: config.name,
            value,
            source,
            inherited: Some(inherited.value(config)),
            name_of_brokers: name_of_brokers(config.name),
            value_type: number_of(config.value_type),
            documentation: config.doc,
        }
    });
    configs.collect()
}

/// The name under which brokers have the default of a topic config.
pub(crate) fn name_of_brokers(name: &'static str) -> Option<&'static str> {
    match name {
        "follower.replication.throttled.replicas"
        | "leader.replication.throttled.replicas"
        | "remote.log.copy.disable"
        | "remote.log.delete.on.disable"
        | "remote.storage.enable" => None,
        "local.retention.bytes" => Some("log.local.retention.bytes"),
        "local.retention.ms" => Some("log.local.retention.ms"),
        _ => {
            let default = TopicDefaults::NAMES.iter().find(|(_, of_topics)| *of_topics == name);
            Some(default.map_or(name, |(of_brokers, _)| *of_brokers))
        }
    }
}

//! A config of brokers, and the origins of its value.

use ottla_control_api::ShareNumber;
use ottla_control_api::topic_configs::{ConfigEffect, TopicConfig};
use ottla_model::FeatureLevel;

use super::security::NodeProtections;
use crate::configs::values::{INT, number_of};
use crate::options::BrokerOptions;

/// A config of Kafka's brokers, or one of Ottla's own.
#[derive(Clone, Copy)]
pub struct BrokerConfig {
    pub name: &'static str,
    /// Kafka's number of the type.
    pub value_type: i8,
    pub origin: ConfigOrigin,
    /// Its meaning here, in a sentence.
    pub doc: &'static str,
}

/// Where the value of a config comes from.
#[derive(Clone, Copy)]
pub enum ConfigOrigin {
    /// From this setting of the node.
    Setting(&'static str, fn(&BrokerOptions) -> String),
    /// From this setting of the node's security.
    Protection(&'static str, fn(NodeProtections<'_>) -> String),
    /// It is always the same.
    Fixed(&'static str),
    /// From the feature level of the cluster.
    Level(fn(FeatureLevel) -> &'static str),
    /// From requests, with a default. It has no effect.
    Accepted(&'static str),
    /// From requests for all brokers, with a default.
    Live(&'static str),
    /// From requests for all brokers: the default of this topic config.
    TopicDefault(&'static TopicConfig),
}

impl BrokerConfig {
    /// Its value while no request has set one, on a broker without protections.
    pub fn initial_value(&self, options: &BrokerOptions, level: FeatureLevel) -> String {
        match self.origin {
            ConfigOrigin::Setting(_, value) => value(options),
            ConfigOrigin::Protection(_, value) => value(NodeProtections::default()),
            ConfigOrigin::Level(value) => value(level).to_owned(),
            ConfigOrigin::Fixed(value)
            | ConfigOrigin::Accepted(value)
            | ConfigOrigin::Live(value) => value.to_owned(),
            ConfigOrigin::TopicDefault(config) => config.default.to_owned(),
        }
    }

    /// Whether requests change it.
    pub fn is_live(&self) -> bool {
        matches!(
            self.origin,
            ConfigOrigin::Accepted(_) | ConfigOrigin::Live(_) | ConfigOrigin::TopicDefault(_)
        )
    }

    /// Whether it acts on the whole cluster: no broker has a value of its own.
    pub fn is_cluster_wide(&self) -> bool {
        match self.origin {
            ConfigOrigin::Live(_) => true,
            ConfigOrigin::TopicDefault(config) => config.effect == ConfigEffect::Honoured,
            _ => false,
        }
    }
}

pub const fn setting(
    name: &'static str,
    value_type: i8,
    setting: &'static str,
    value: fn(&BrokerOptions) -> String,
    doc: &'static str,
) -> BrokerConfig {
    BrokerConfig { name, value_type, origin: ConfigOrigin::Setting(setting, value), doc }
}

pub const fn fixed(
    name: &'static str,
    value_type: i8,
    value: &'static str,
    doc: &'static str,
) -> BrokerConfig {
    BrokerConfig { name, value_type, origin: ConfigOrigin::Fixed(value), doc }
}

pub const fn of_level(
    name: &'static str,
    value_type: i8,
    value: fn(FeatureLevel) -> &'static str,
    doc: &'static str,
) -> BrokerConfig {
    BrokerConfig { name, value_type, origin: ConfigOrigin::Level(value), doc }
}

pub const fn accepted(
    name: &'static str,
    value_type: i8,
    default: &'static str,
    doc: &'static str,
) -> BrokerConfig {
    BrokerConfig { name, value_type, origin: ConfigOrigin::Accepted(default), doc }
}

pub const fn live(
    name: &'static str,
    value_type: i8,
    default: &'static str,
    doc: &'static str,
) -> BrokerConfig {
    BrokerConfig { name, value_type, origin: ConfigOrigin::Live(default), doc }
}

/// The default of a topic config, by its name among the configs of brokers.
pub fn of_topics(name: &'static str, config: &'static TopicConfig) -> BrokerConfig {
    let value_type = number_of(config.value_type);
    BrokerConfig { name, value_type, origin: ConfigOrigin::TopicDefault(config), doc: config.doc }
}

/// The defaults and the bounds of the configs of share groups.
pub fn of_share_groups() -> impl Iterator<Item = BrokerConfig> {
    ShareNumber::ALL.iter().flat_map(|config| {
        let docs = [
            config.doc,
            "The lowest value that a group may set.",
            "The highest value that a group may set.",
        ];
        (0..3).map(move |at| live(config.of_brokers[at], INT, config.of_kafka[at], docs[at]))
    })
}

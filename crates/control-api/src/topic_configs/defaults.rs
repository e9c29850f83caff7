//! The defaults of topic configs that operators set for all brokers, while these run:
//! `kafka-configs --entity-type brokers --entity-default`. A topic without a config of its own follows them at once.
//!
//! Source: Kafka's `ServerTopicConfigSynonyms`.

use std::collections::BTreeMap;

use ottla_format::command::{EntityConfigs, EntityKind};

use super::{DECOMPRESSED_MAX, TopicConfig, TopicSettings, find};
use crate::view::TopicInfo;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicDefaults(BTreeMap<&'static str, String>);

impl TopicDefaults {
    /// The names of the defaults among the configs of brokers, each with its topic config. The state machine
    /// applies the type of timestamps by itself, with the same name.
    pub const NAMES: &[(&str, &str)] = &[
        ("compression.type", "compression.type"),
        ("log.cleaner.delete.retention.ms", "delete.retention.ms"),
        ("log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms"),
        ("log.cleaner.min.cleanable.ratio", "min.cleanable.dirty.ratio"),
        ("log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms"),
        ("log.cleanup.policy", "cleanup.policy"),
        ("log.flush.interval.messages", "flush.messages"),
        ("log.flush.interval.ms", "flush.ms"),
        ("log.index.interval.bytes", "index.interval.bytes"),
        ("log.index.size.max.bytes", "segment.index.bytes"),
        ("log.message.timestamp.after.max.ms", "message.timestamp.after.max.ms"),
        ("log.message.timestamp.before.max.ms", "message.timestamp.before.max.ms"),
        ("log.message.timestamp.type", "message.timestamp.type"),
        ("log.preallocate", "preallocate"),
        ("log.retention.bytes", "retention.bytes"),
        ("log.retention.ms", "retention.ms"),
        ("log.roll.jitter.ms", "segment.jitter.ms"),
        ("log.roll.ms", "segment.ms"),
        ("log.segment.bytes", "segment.bytes"),
        ("log.segment.delete.delay.ms", "file.delete.delay.ms"),
        (DECOMPRESSED_MAX, DECOMPRESSED_MAX),
        ("message.max.bytes", "max.message.bytes"),
        ("min.insync.replicas", "min.insync.replicas"),
        ("unclean.leader.election.enable", "unclean.leader.election.enable"),
    ];

    /// The topic config whose default is this config of brokers.
    pub fn config(of_brokers: &str) -> Option<&'static TopicConfig> {
        let (_, of_topics) = Self::NAMES.iter().find(|(name, _)| *name == of_brokers)?;
        find(of_topics)
    }

    /// The defaults among the configs of brokers and clients.
    pub fn new(configs: &EntityConfigs) -> Self {
        let of_all_brokers = configs.get(&[(EntityKind::Broker, None)].into());
        let of = |(name, of_topics): &(&str, &'static str)| {
            Some((*of_topics, of_all_brokers?.get(*name)?.clone()))
        };
        Self(Self::NAMES.iter().filter_map(of).collect())
    }

    /// The default of a topic config, when one is set.
    pub fn get(&self, config: &str) -> Option<&str> {
        self.0.get(config).map(String::as_str)
    }

    /// The settings of a topic: its own configs count before these.
    pub fn settings(&self, topic: &TopicInfo) -> TopicSettings {
        if self.0.is_empty() {
            return topic.settings;
        }
        self.settings_with(&topic.configs)
    }

    /// The settings that a topic would have with these configs.
    pub fn settings_with(&self, configs: &BTreeMap<String, String>) -> TopicSettings {
        TopicSettings::of(|name| configs.get(name).map(String::as_str).or_else(|| self.get(name)))
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{TopicId, TopicName};

    use super::*;

    #[test]
    fn every_default_belongs_to_a_topic_config() {
        assert!(TopicDefaults::NAMES.is_sorted());
        assert!(TopicDefaults::NAMES.iter().all(|(name, _)| TopicDefaults::config(name).is_some()));
    }

    #[test]
    fn a_topic_follows_the_defaults_unless_it_has_a_config_of_its_own() {
        let topic = |configs: &[(&str, &str)]| {
            let configs =
                configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            let name = TopicName::new("t").unwrap();
            TopicInfo::new(TopicId(1), name, 1, 1, configs.collect())
        };
        let set = |value: &str| {
            let configs = [("message.max.bytes".to_owned(), value.to_owned())].into();
            TopicDefaults::new(&[([(EntityKind::Broker, None)].into(), configs)].into())
        };
        let of = |defaults: &TopicDefaults, topic| defaults.settings(&topic).batch_bytes_max;
        assert_eq!(of(&TopicDefaults::default(), topic(&[])), 1_048_588);
        assert_eq!(of(&set("7"), topic(&[])), 7);
        assert_eq!(of(&set("7"), topic(&[("max.message.bytes", "8")])), 8);
        let of_one = [(EntityKind::Broker, Some("1".to_owned()))].into();
        let configs = [("message.max.bytes".to_owned(), "7".to_owned())].into();
        let ignored = TopicDefaults::new(&[(of_one, configs)].into());
        assert_eq!(ignored, TopicDefaults::default(), "of one broker");
    }
}

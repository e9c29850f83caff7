//! The check of a topic's records against the schema registry.
//!
//! `ottla.schema.validation` and Confluent's two switches add up: a part of a record is checked if either asks for it.

use std::collections::BTreeMap;

use ottla_model::FeatureLevel;

use super::SCHEMA_VALIDATION;

/// From this level on, every broker follows Confluent's topic configs, and the compatibility policy of a subject.
pub const SCHEMA_SETTINGS_FROM: FeatureLevel = FeatureLevel(16);

pub(super) const KEY_VALIDATION: &str = "confluent.key.schema.validation";
pub(super) const KEY_STRATEGY: &str = "confluent.key.subject.name.strategy";
pub(super) const VALUE_VALIDATION: &str = "confluent.value.schema.validation";
pub(super) const VALUE_STRATEGY: &str = "confluent.value.subject.name.strategy";

/// Confluent's configs for validation. Apache Kafka lacks them, so clients see only those that a topic has set.
pub const CONFLUENT_VALIDATION_CONFIGS: [&str; 4] =
    [KEY_VALIDATION, KEY_STRATEGY, VALUE_VALIDATION, VALUE_STRATEGY];

pub(super) const TOPIC_NAME_CLASS: &str =
    "io.confluent.kafka.serializers.subject.TopicNameStrategy";
const TOPIC_RECORD_NAME_CLASS: &str =
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
const RECORD_NAME_CLASS: &str = "io.confluent.kafka.serializers.subject.RecordNameStrategy";

/// It falls back to the topic's name, since the registry has no associations.
const ASSOCIATED_NAME_CLASS: &str = "io.confluent.kafka.serializers.subject.AssociatedNameStrategy";

/// The values of the two configs for strategies.
pub(super) const STRATEGY_CLASSES: &[&str] =
    &[TOPIC_NAME_CLASS, TOPIC_RECORD_NAME_CLASS, RECORD_NAME_CLASS, ASSOCIATED_NAME_CLASS];

/// The value of `ottla.schema.validation`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaValidation {
    /// Records are not checked.
    None,
    /// A record names a schema that is registered for the topic.
    Id,
    /// Its payload also fits that schema.
    Full,
}

impl SchemaValidation {
    /// The values of the config.
    pub(super) const NAMES: &[&str] = &[Self::None.name(), Self::Id.name(), Self::Full.name()];

    /// Its value in the config.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Id => "id",
            Self::Full => "full",
        }
    }

    /// The level of a topic with these values of configs. Confluent's switches check ids.
    pub(super) fn of<'a>(text: impl Fn(&str) -> &'a str) -> Self {
        let is_switched_on =
            [KEY_VALIDATION, VALUE_VALIDATION].into_iter().any(|name| text(name) == "true");
        match Self::parse(text(SCHEMA_VALIDATION)) {
            Self::None if is_switched_on => Self::Id,
            level => level,
        }
    }

    fn parse(name: &str) -> Self {
        [Self::Id, Self::Full].into_iter().find(|level| level.name() == name).unwrap_or(Self::None)
    }
}

/// The subject under which the schema of a key or a value must be registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectStrategy {
    /// `<topic>-key` or `<topic>-value`.
    TopicName,
    /// `<topic>-<record name>`.
    TopicRecordName,
    /// `<record name>`.
    RecordName,
    /// Either of the first two: the default of `ottla.schema.validation`.
    TopicNameOrTopicRecordName,
}

/// The parts of a topic's records that are checked, and their subjects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SchemaChecks {
    /// Whether values are checked.
    pub checks_values: bool,
    /// Whether every key is checked, also that of a tombstone.
    pub checks_all_keys: bool,
    /// Whether the keys of other records than tombstones are checked while `<topic>-key` has a version.
    pub checks_keys_with_subject: bool,
    /// The subjects of keys.
    pub key_strategy: SubjectStrategy,
    /// The subjects of values.
    pub value_strategy: SubjectStrategy,
}

impl SchemaChecks {
    /// The checks of a topic that has these configs set.
    pub fn of(configs: &BTreeMap<String, String>) -> Self {
        let text = |name: &str| configs.get(name).map_or("", String::as_str);
        let has_level = SchemaValidation::parse(text(SCHEMA_VALIDATION)) != SchemaValidation::None;
        let strategy = |name| match text(name) {
            "" if has_level => SubjectStrategy::TopicNameOrTopicRecordName,
            TOPIC_RECORD_NAME_CLASS => SubjectStrategy::TopicRecordName,
            RECORD_NAME_CLASS => SubjectStrategy::RecordName,
            _ => SubjectStrategy::TopicName,
        };
        Self {
            checks_values: has_level || text(VALUE_VALIDATION) == "true",
            checks_all_keys: text(KEY_VALIDATION) == "true",
            checks_keys_with_subject: has_level,
            key_strategy: strategy(KEY_STRATEGY),
            value_strategy: strategy(VALUE_STRATEGY),
        }
    }

    /// One of Confluent's configs that has an effect on this topic, and so needs [`SCHEMA_SETTINGS_FROM`].
    pub fn confluent_config_in_effect(configs: &BTreeMap<String, String>) -> Option<&'static str> {
        let is_on = |name: &&str| configs.get(*name).is_some_and(|value| value == "true");
        let validates = Self::of(configs).checks_values;
        let is_used = |name: &&str| validates && configs.contains_key(*name);
        let switch = [KEY_VALIDATION, VALUE_VALIDATION].into_iter().find(is_on);
        switch.or_else(|| [KEY_STRATEGY, VALUE_STRATEGY].into_iter().find(is_used))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{check, shown};
    use super::*;

    #[test]
    fn a_config_of_confluent_is_shown_once_set_and_needs_the_level_once_it_has_an_effect() {
        let strategy = (KEY_STRATEGY, RECORD_NAME_CLASS);
        for (set, in_effect) in [
            (vec![(VALUE_VALIDATION, "false"), strategy], None),
            (vec![(VALUE_VALIDATION, "TRUE")], Some(VALUE_VALIDATION)),
            (vec![(SCHEMA_VALIDATION, "id"), strategy], Some(KEY_STRATEGY)),
        ] {
            let configs = check(set.into_iter().map(|(name, value)| (name, Some(value)))).unwrap();
            assert_eq!(SchemaChecks::confluent_config_in_effect(&configs), in_effect);
            for name in CONFLUENT_VALIDATION_CONFIGS {
                assert_eq!(
                    shown(&configs).any(|config| config.name == name),
                    configs.contains_key(name)
                );
            }
        }
        assert!(check([(KEY_STRATEGY, Some("com.example.OwnStrategy"))]).is_err());
    }
}

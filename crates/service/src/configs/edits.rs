//! The two ways to alter configs: edits of single values, and the replacement of all.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::topic_configs::{self, ConfigType, REPLICAS};
use ottla_control_api::view::TopicInfo;
use ottla_format::limits::TOPIC_CONFIG_VALUE_BYTES_MAX;

use super::entity::EntityChange;
use super::topic::TopicChange;
use super::values::ConfigChanges;
use crate::routing::placement::assignment::ChosenReplicas;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// A change of one config.
#[derive(Clone, Copy, Debug)]
pub struct ConfigEdit<'a> {
    /// The name of the config.
    pub name: &'a str,
    /// The way in which it changes.
    pub kind: EditKind,
    /// The value, or the words of a list. Only a deletion needs none.
    pub value: Option<&'a str>,
}

/// A way to change a value, by Kafka's number. An unknown one fails its resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EditKind(pub i8);

impl EditKind {
    /// Replaces the value.
    pub const SET: Self = Self(0);
    /// Returns to the default.
    pub const DELETE: Self = Self(1);
    /// Adds words to a list.
    pub const APPEND: Self = Self(2);
    /// Removes words from a list.
    pub const SUBTRACT: Self = Self(3);

    fn depends_on_present_value(self) -> bool {
        self == Self::APPEND || self == Self::SUBTRACT
    }
}

/// The change of a topic. Lists are computed from their present values.
pub(crate) fn topic_change(
    topic: &TopicInfo,
    configs: &[ConfigEdit<'_>],
) -> Result<TopicChange, ServiceError> {
    let mut change = TopicChange::default();
    for config in configs {
        let changed = changed_value(config, || list_of_topic(topic, config.name))?;
        insert_once(&mut change.changes, config, changed)?;
        if config.kind.depends_on_present_value() {
            let present = topic.configs.get(config.name).cloned();
            change.expected.insert(config.name.to_owned(), present);
        }
    }
    Ok(change)
}

/// The present value of a topic's list; `None` for a config that is no list.
fn list_of_topic(topic: &TopicInfo, name: &str) -> Option<String> {
    let config = topic_configs::find(name);
    let config = config.filter(|config| matches!(config.value_type, ConfigType::ListOf(_)))?;
    Some(match name {
        REPLICAS => ChosenReplicas::of(topic).as_config(&[].into()),
        _ => topic.configs.get(name).map_or(config.default, String::as_str).to_owned(),
    })
}

/// The change of a resource other than a topic, which has the configs `set`. `list_default` returns the default of
/// a config that is a list.
pub(crate) fn entity_change(
    set: &BTreeMap<String, String>,
    configs: &[ConfigEdit<'_>],
    list_default: impl Fn(&str) -> Option<&'static str>,
) -> Result<EntityChange, ServiceError> {
    let mut change = EntityChange::default();
    for config in configs {
        let present = || {
            let default = list_default(config.name)?;
            Some(set.get(config.name).map_or(default, String::as_str).to_owned())
        };
        insert_once(&mut change.changes, config, changed_value(config, present)?)?;
        if config.kind.depends_on_present_value() {
            change.expected.insert(config.name.to_owned(), set.get(config.name).cloned());
        }
    }
    Ok(change)
}

fn insert_once(
    changes: &mut ConfigChanges,
    config: &ConfigEdit<'_>,
    changed: Option<String>,
) -> Result<(), ServiceError> {
    match changes.insert(config.name.to_owned(), changed) {
        None => Ok(()),
        Some(_) => {
            let message = format!("{} is changed twice in one request", config.name);
            Err(ServiceError::new(Kind::InvalidRequest, message))
        }
    }
}

/// The new value of a config; `None` for the default. `present_list` returns its value if it is a list.
fn changed_value(
    change: &ConfigEdit<'_>,
    present_list: impl FnOnce() -> Option<String>,
) -> Result<Option<String>, ServiceError> {
    let name = change.name;
    if change.kind == EditKind::DELETE {
        return Ok(None);
    }
    let Some(given) = change.value else {
        let message = format!("Null value not supported for {name}");
        return Err(ServiceError::new(Kind::InvalidRequest, message));
    };
    if change.kind == EditKind::SET {
        return Ok(Some(given.to_owned()));
    }
    let Some(present) = present_list() else {
        let message = format!("{name} is not a list: its value can only be set or deleted");
        return Err(ServiceError::new(Kind::InvalidConfig, message));
    };
    // A long value is refused before its words are compared with the present ones.
    if given.len() > TOPIC_CONFIG_VALUE_BYTES_MAX {
        let message = format!(
            "a change to the list {name} is limited to {TOPIC_CONFIG_VALUE_BYTES_MAX} bytes"
        );
        return Err(ServiceError::new(Kind::InvalidConfig, message));
    }
    let mut words: Vec<&str> = words_of(&present).collect();
    match change.kind {
        EditKind::APPEND => {
            let mut known: BTreeSet<&str> = words.iter().copied().collect();
            for word in words_of(given) {
                if known.insert(word) {
                    words.push(word);
                }
            }
        }
        EditKind::SUBTRACT => {
            let removed: BTreeSet<&str> = words_of(given).collect();
            words.retain(|word| !removed.contains(word));
        }
        EditKind(other) => {
            let message = format!("unknown operation {other} on {name}");
            return Err(ServiceError::new(Kind::InvalidRequest, message));
        }
    }
    Ok(Some(words.join(",")))
}

fn words_of(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|word| !word.is_empty())
}

/// The changes that leave only these configs, of those that are set now.
pub(crate) fn replacement(
    set: impl IntoIterator<Item = String>,
    configs: &[ConfigEdit<'_>],
) -> Result<ConfigChanges, ServiceError> {
    let mut changes: ConfigChanges = set.into_iter().map(|name| (name, None)).collect();
    for &ConfigEdit { name, value, .. } in configs {
        let Some(value) = value else {
            let message = format!("Null value not supported for {name}");
            return Err(ServiceError::new(Kind::InvalidRequest, message));
        };
        let replaced = changes.insert(name.to_owned(), Some(value.to_owned()));
        if replaced.flatten().is_some() {
            let message = format!("{name} is set twice in one request");
            return Err(ServiceError::new(Kind::InvalidRequest, message));
        }
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use ottla_model::{TopicId, TopicName};

    use super::*;

    const LIST: &str = "follower.replication.throttled.replicas";

    /// The list `a,b` after a change.
    fn changed(kind: EditKind, value: &str) -> Result<Option<String>, ServiceError> {
        let (name, configs) = (TopicName::new("t").unwrap(), [(LIST.to_owned(), "a,b".to_owned())]);
        let topic = TopicInfo::new(TopicId(1), name, 1, 1, configs.into());
        let change = ConfigEdit { name: LIST, kind, value: Some(value) };
        changed_value(&change, || list_of_topic(&topic, LIST))
    }

    #[test]
    fn words_are_added_once_and_taken_out() {
        assert_eq!(changed(EditKind::APPEND, "c, b,,c"), Ok(Some("a,b,c".to_owned())));
        assert_eq!(changed(EditKind::SUBTRACT, "a, x"), Ok(Some("b".to_owned())));
    }

    #[test]
    fn a_long_change_of_a_list_is_refused_before_its_words_are_compared() {
        let words = "a,".repeat(TOPIC_CONFIG_VALUE_BYTES_MAX);
        for kind in [EditKind::APPEND, EditKind::SUBTRACT] {
            assert_eq!(changed(kind, &words).unwrap_err().kind, Kind::InvalidConfig);
        }
    }
}

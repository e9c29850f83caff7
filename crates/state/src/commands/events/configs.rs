//! Configs in events.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::topic_configs::TopicWork;
use ottla_format::command::{ConfigEntity, EntityKind};
use ottla_format::event::{ClusterEvent, EventData};
use ottla_model::NamespaceName;

use super::{EarlierTables, PendingEvents};
use crate::State;
use crate::tables::entity_configs::ConfiguredEntities;

pub(super) type NamedValues = BTreeMap<String, String>;

/// The values of these configs are free text.
const TAG_PREFIX: &str = "ottla.tag.";

/// A value as the clients of a namespace see it. It may name topics or groups.
fn shown_value(namespace: &NamespaceName, name: &str, value: &str) -> String {
    match namespace.is_default() || name.starts_with(TAG_PREFIX) {
        true => value.to_owned(),
        false => value.replace(namespace.prefix(), ""),
    }
}

/// The configs of a topic without those that only the cluster sees.
pub(super) fn shown_configs(configs: &NamedValues) -> NamedValues {
    let mut shown = configs.clone();
    shown.retain(|name, _| !TopicWork::is_hidden_config(name));
    shown
}

/// `{name: value}`
pub(super) fn all_values(namespace: &NamespaceName, configs: &NamedValues) -> EventData {
    configs.iter().fold(EventData::default(), |data, (name, value)| {
        data.text(name, &shown_value(namespace, name, value))
    })
}

/// `{name: {"old": value, "new": value}}` for each config that differs. A config that is not set is null.
pub(super) fn changed_values(
    namespace: &NamespaceName,
    old: &NamedValues,
    new: &NamedValues,
) -> EventData {
    let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let differing = names.into_iter().filter(|name| old.get(*name) != new.get(*name));
    differing.fold(EventData::default(), |data, name| {
        let shown = |configs: &NamedValues| {
            configs.get(name).map(|value| shown_value(namespace, name, value))
        };
        let change = EventData::default()
            .optional("old", shown(old).as_deref())
            .optional("new", shown(new).as_deref());
        data.object(name, &change)
    })
}

/// The event for configs of a resource, such as a `topic`.
pub(super) fn config_changed(resource: &str, name: &str, changes: &EventData) -> ClusterEvent {
    let data = EventData::default()
        .text("resource", resource)
        .text("name", name)
        .object("changes", changes);
    ClusterEvent::new("config.changed", &format!("{resource}s"), name, data)
}

impl State {
    /// The configs of brokers and of subscriptions to client metrics. Those of users can be credentials, and never
    /// appear here.
    pub(super) fn entity_events(
        &self,
        before: &EarlierTables,
        entity: &ConfigEntity,
        events: &mut PendingEvents,
    ) {
        let Some(broker) = entity.get(&EntityKind::Broker) else { return };
        let of_entity = |table: &ConfiguredEntities| {
            table.entry().and_then(|all| all.get(entity)).cloned().unwrap_or_default()
        };
        let old = of_entity(&before.entity_configs);
        let new = of_entity(&self.entity_configs);
        if old == new {
            return;
        }
        let (resource, stored) = match entity.get(&EntityKind::ClientId) {
            Some(subscription) => ("subscription", subscription.as_deref()),
            None => ("broker", broker.as_deref()),
        };
        let (namespace, name) = NamespaceName::split(stored.unwrap_or("*"));
        let event = config_changed(resource, name, &changed_values(&namespace, &old, &new));
        events.push(namespace, event);
    }
}

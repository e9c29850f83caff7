//! The events of topics.

use ottla_control_api::OFFSETS_TOPIC_ID;
use ottla_control_api::view::{Change, TopicInfo};
use ottla_format::event::{ClusterEvent, EventData};
use ottla_model::NamespaceName;

use super::configs::{all_values, changed_values, config_changed, shown_configs};
use super::{EarlierTables, PendingEvents};
use crate::State;

impl State {
    pub(super) fn topic_events(
        &self,
        before: &EarlierTables,
        changes: &[Change],
        events: &mut PendingEvents,
    ) {
        let earlier = |id| match id {
            OFFSETS_TOPIC_ID => Some(&before.offsets_topic),
            _ => before.topics.get(id).map(|topic| topic.info()),
        };
        for change in changes {
            match change {
                Change::Topic(new) => match earlier(new.id) {
                    Some(old) => altered(old, new, events),
                    None => {
                        let namespace = NamespaceName::of_stored(new.name.as_str());
                        let data = identity(new).object(
                            "configs",
                            &all_values(&namespace, &shown_configs(&new.configs)),
                        );
                        push("topic.created", new, data, events);
                    }
                },
                Change::TopicDeleted(id) => {
                    if let Some(old) = earlier(*id) {
                        push("topic.deleted", old, identity(old), events);
                    }
                }
                _ => {}
            }
        }
    }
}

fn altered(old: &TopicInfo, new: &TopicInfo, events: &mut PendingEvents) {
    if old.partitions != new.partitions {
        push("topic.grown", new, identity(new).number("oldPartitions", old.partitions), events);
    }
    if old.assignment != new.assignment {
        push("topic.reassigned", new, identity(new), events);
    }
    let old_configs = shown_configs(&old.configs);
    let new_configs = shown_configs(&new.configs);
    if old_configs != new_configs {
        let (namespace, name) = NamespaceName::split(new.name.as_str());
        let changes = changed_values(&namespace, &old_configs, &new_configs);
        events.push(namespace, config_changed("topic", name, &changes));
    }
}

fn identity(topic: &TopicInfo) -> EventData {
    let (_, name) = NamespaceName::split(topic.name.as_str());
    EventData::default()
        .text("name", name)
        .text("id", &topic.id.to_string())
        .number("partitions", topic.partitions)
}

fn push(kind: &'static str, topic: &TopicInfo, data: EventData, events: &mut PendingEvents) {
    let (namespace, name) = NamespaceName::split(topic.name.as_str());
    events.push(namespace, ClusterEvent::new(kind, "topics", name, data));
}

//! The events of registered nodes, and of links.

use ottla_control_api::{LINK_JOB_KIND, LINK_PART_SEPARATOR};
use ottla_format::event::{ClusterEvent, EventData};
use ottla_format::state::{BrokerEntry, BrokerStatus, JobEntry};
use ottla_model::{BrokerId, NamespaceName};

use super::{EarlierTables, PendingEvents};
use crate::State;

impl State {
    pub(super) fn node_events(&self, before: &EarlierTables, events: &mut PendingEvents) {
        for (id, node) in self.brokers.iter() {
            let old = before.brokers.get(id).map(|node| node.entry());
            let new = node.entry();
            let has_vanished =
                || self.departures.get(id).is_some_and(|left| left.vanished_after.is_some());
            let kind = match new.status {
                _ if old.is_none_or(|old| old.epoch != new.epoch) => "node.joined",
                status if old.is_some_and(|old| old.status == status) => continue,
                BrokerStatus::Live => "node.resumed",
                BrokerStatus::Draining => "node.draining",
                BrokerStatus::Aside => "node.suspended",
                BrokerStatus::Fenced | BrokerStatus::FencedDraining if has_vanished() => {
                    "node.lost"
                }
                BrokerStatus::Fenced | BrokerStatus::FencedDraining => "node.left",
            };
            events.push_to_default(of_node(kind, id, new));
        }
        for (id, node) in before.brokers.iter().filter(|(id, _)| self.brokers.get(*id).is_none()) {
            events.push_to_default(of_node("node.forgotten", id, node.entry()));
        }
    }

    pub(super) fn link_events(&self, before: &EarlierTables, events: &mut PendingEvents) {
        for (job, new) in self.jobs.iter() {
            let kind = match before.jobs.get(job) {
                None => "link.created",
                Some(old) if old.is_paused == new.is_paused => continue,
                Some(_) if new.is_paused => "link.paused",
                Some(_) => "link.resumed",
            };
            push_link(kind, new, events);
        }
        for (_, old) in before.jobs.iter().filter(|(job, _)| self.jobs.get(*job).is_none()) {
            push_link("link.deleted", old, events);
        }
    }
}

fn of_node(kind: &'static str, id: BrokerId, entry: &BrokerEntry) -> ClusterEvent {
    let data = EventData::default()
        .number("node", id.0)
        .text("zone", &entry.profile.az.0)
        .text("version", &entry.profile.software)
        .flag("isBroker", entry.profile.serves_clients());
    ClusterEvent::new(kind, "nodes", &id.0.to_string(), data)
}

/// The specification of a link has the credentials of its source, so the event has only the name.
fn push_link(kind: &'static str, job: &JobEntry, events: &mut PendingEvents) {
    if *job.definition.kind == *LINK_JOB_KIND && !job.definition.name.contains(LINK_PART_SEPARATOR)
    {
        let (namespace, name) = NamespaceName::split(&job.definition.name);
        let data = EventData::default().text("name", name);
        events.push(namespace, ClusterEvent::new(kind, "links", name, data));
    }
}

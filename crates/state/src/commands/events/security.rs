//! The events of users, ACLs, quotas, the configs of groups, namespaces and aliases.
//!
//! A user's event names its mechanisms, and has no salt or key. Delegation tokens have no events.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::names::NameScope;
use ottla_control_api::view::Change;
use ottla_format::command::{
    AliasEntry, NamespaceEntry, QuotaEntity, QuotaKind, SecurityChange, SecurityEntry, SecurityKey,
};
use ottla_format::event::{ClusterEvent, EventData};
use ottla_model::{AclBinding, NamespaceName, Principal, ScramMechanism};

use super::configs::{NamedValues, all_values, changed_values, config_changed};
use super::{EarlierTables, PendingEvents, started};
use crate::State;
use crate::tables::security::SecurityTables;

impl State {
    pub(super) fn security_events(
        &self,
        before: &EarlierTables,
        changes: &[Change],
        events: &mut PendingEvents,
    ) {
        let mut seen = BTreeSet::new();
        // A user has one event, however many of its entries a command changes.
        let mut users = BTreeSet::new();
        for key in changes.iter().filter_map(changed_key).filter(|key| seen.insert(key.clone())) {
            let old = before.security.get(&key);
            let new = self.security.get(&key);
            let Some(entry) = new.or(old).filter(|_| old != new) else { continue };
            let exists = new.is_some();
            match entry {
                SecurityEntry::Credential { user, .. } => {
                    if users.insert(Arc::clone(user)) {
                        self.user_event(before, user, events);
                    }
                }
                // The oldest revocation makes room for a new one, which is no change of its user.
                SecurityEntry::Revocation { principal, .. } if exists => {
                    revocation_event(principal, events)
                }
                SecurityEntry::Revocation { .. }
                | SecurityEntry::Token(_)
                | SecurityEntry::EscapedNames => {}
                SecurityEntry::Acl(acl) => acl_event(acl, exists, events),
                SecurityEntry::Quota { entity, kind, .. } => {
                    quota_event(
                        entity,
                        &quota_values(*kind, old),
                        &quota_values(*kind, new),
                        events,
                    );
                }
                SecurityEntry::GroupConfigs(entry) => {
                    group_event(entry.group.as_str(), &values_of(old), &values_of(new), events);
                }
                SecurityEntry::Namespace(entry) => namespace_event(entry, old, new, events),
                SecurityEntry::Alias(alias) => self.alias_event(before, alias, exists, events),
            }
        }
    }

    fn user_event(&self, before: &EarlierTables, user: &Arc<str>, events: &mut PendingEvents) {
        let mechanisms = |table: &SecurityTables| -> Vec<ScramMechanism> {
            let key = |mechanism| SecurityKey::Credential { user: Arc::clone(user), mechanism };
            let all = ScramMechanism::ALL.iter().copied();
            all.filter(|mechanism| table.get(&key(*mechanism)).is_some()).collect()
        };
        let present = mechanisms(&self.security);
        let kind = if present.is_empty() {
            "user.deleted"
        } else if mechanisms(&before.security).is_empty() {
            "user.created"
        } else {
            "user.changed"
        };
        let (namespace, name) = NamespaceName::split(user);
        let data = EventData::default().text("name", name).texts("mechanisms", present);
        events.push(namespace, ClusterEvent::new(kind, "users", name, data));
    }

    /// An alias into another namespace has an event on each side, without the names of the other.
    fn alias_event(
        &self,
        before: &EarlierTables,
        alias: &AliasEntry,
        exists: bool,
        events: &mut PendingEvents,
    ) {
        let (namespace, name) = NamespaceName::split(alias.name.as_str());
        let topic = self.topics.get(alias.topic).or_else(|| before.topics.get(alias.topic));
        let mut own_topic = None;
        match topic.map(|topic| NamespaceName::split(topic.info().name.as_str())) {
            Some((owner, topic)) if owner == namespace => own_topic = Some(topic),
            Some((owner, topic)) => {
                let kind = if exists { "topic.shared" } else { "topic.unshared" };
                let data = EventData::default().text("name", topic);
                events.push(owner, ClusterEvent::new(kind, "topics", topic, data));
            }
            None => {}
        }
        let kind = if exists { "alias.created" } else { "alias.deleted" };
        let data = EventData::default().text("name", name).optional("topic", own_topic);
        events.push(namespace, ClusterEvent::new(kind, "aliases", name, data));
    }
}

fn changed_key(change: &Change) -> Option<SecurityKey> {
    let Change::Security(change) = change else { return None };
    match &**change {
        SecurityChange::Put(entry) => Some(entry.key()),
        SecurityChange::Remove(key) => Some(key.clone()),
        _ => None,
    }
}

/// The configs of a group, or the limits of a namespace.
fn values_of(entry: Option<&SecurityEntry>) -> NamedValues {
    match entry {
        Some(SecurityEntry::GroupConfigs(group)) => group.configs.clone(),
        Some(SecurityEntry::Namespace(namespace)) => namespace.limits.clone(),
        _ => NamedValues::new(),
    }
}

fn quota_values(kind: QuotaKind, entry: Option<&SecurityEntry>) -> NamedValues {
    let Some(SecurityEntry::Quota { value, .. }) = entry else { return NamedValues::new() };
    // Exact digits: the shortest form of a float depends on the library's algorithm.
    let digits = format!("{value:.6}");
    let digits = digits.trim_end_matches('0').trim_end_matches('.');
    [(kind.name().to_owned(), digits.to_owned())].into()
}

fn revocation_event(principal: &Principal, events: &mut PendingEvents) {
    let (namespace, name) = NamespaceName::split(principal.name());
    let data = EventData::default().text("name", name);
    events.push(namespace, ClusterEvent::new("user.revoked", "users", name, data));
}

fn acl_event(stored: &AclBinding, exists: bool, events: &mut PendingEvents) {
    let namespace = NamespaceName::of_stored(&stored.resource.name);
    let Some(acl) = NameScope::of(&namespace).shown_acl(stored) else { return };
    let data = EventData::default()
        .text("principal", acl.principal.as_str())
        .text("host", &acl.host)
        .text("operation", acl.operation.name())
        .text("permission", acl.permission.name())
        .text("resourceType", acl.resource.kind.name())
        .text("resourceName", &acl.resource.name)
        .text("patternType", acl.resource.pattern.name());
    let kind = if exists { "acl.created" } else { "acl.deleted" };
    events.push(namespace, ClusterEvent::new(kind, "acls", acl.principal.as_str(), data));
}

fn quota_event(
    stored: &QuotaEntity,
    old: &NamedValues,
    new: &NamedValues,
    events: &mut PendingEvents,
) {
    let namespace = match stored {
        QuotaEntity::User(Some(name))
        | QuotaEntity::ClientId(Some(name))
        | QuotaEntity::UserAndClientId(Some(name), _) => NamespaceName::of_stored(name),
        _ => NamespaceName::default_namespace(),
    };
    let Some(entity) = NameScope::of(&namespace).shown_quota(stored) else { return };
    let parts = match &entity {
        QuotaEntity::User(user) => vec![("user", user)],
        QuotaEntity::ClientId(client) => vec![("client-id", client)],
        QuotaEntity::UserAndClientId(user, client) => vec![("user", user), ("client-id", client)],
        QuotaEntity::Ip(address) => vec![("ip", address)],
    };
    let named = parts
        .iter()
        .fold(EventData::default(), |data, (part, name)| data.optional(part, name.as_deref()));
    let names: Vec<&str> = parts.iter().map(|(_, name)| name.as_deref().unwrap_or("*")).collect();
    let data = EventData::default()
        .object("entity", &named)
        .object("changes", &changed_values(&namespace, old, new));
    events.push(namespace, ClusterEvent::new("quota.changed", "quotas", &names.join(":"), data));
}

fn group_event(stored: &str, old: &NamedValues, new: &NamedValues, events: &mut PendingEvents) {
    if old != new {
        let (namespace, name) = NamespaceName::split(stored);
        let event = config_changed("group", name, &changed_values(&namespace, old, new));
        events.push(namespace, event);
    }
}

/// Both the operators and the tenant get the event.
fn namespace_event(
    entry: &NamespaceEntry,
    old: Option<&SecurityEntry>,
    new: Option<&SecurityEntry>,
    events: &mut PendingEvents,
) {
    let namespace = &entry.name;
    let data = EventData::default().text("name", namespace.as_str());
    let (kind, data) = match (old, new) {
        (None, _) if !namespace.is_default() => {
            events.push(namespace.clone(), started());
            ("namespace.created", data.object("limits", &all_values(namespace, &entry.limits)))
        }
        (_, None) if !namespace.is_default() => ("namespace.deleted", data),
        (Some(SecurityEntry::Namespace(old)), _) if old.is_deleting != entry.is_deleting => {
            ("namespace.deleting", data)
        }
        _ => {
            let changes = changed_values(namespace, &values_of(old), &values_of(new));
            ("namespace.changed", data.object("changes", &changes))
        }
    };
    let event = ClusterEvent::new(kind, "namespaces", namespace.as_str(), data);
    if !namespace.is_default() {
        events.push(namespace.clone(), event.clone());
    }
    events.push_to_default(event);
}

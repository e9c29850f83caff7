//! Namespaces and aliases.
//!
//! # Deletion
//!
//! The first step closes the namespace. From then on, every command that would create something in it is refused, so the
//! further steps only shrink it. Each removes a bounded part, and any broker can continue after a crash. The entry goes
//! last, so a new namespace of the name begins empty. Steps and the envelopes of clients name the id, so late ones leave
//! that namespace alone.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::command::{
    AliasEntry, NamespaceChange, NamespaceEntry, NamespaceIdentity, NamespaceStep, SecurityEntry,
    SecurityKey, SecurityRefusal,
};
use ottla_model::{GroupId, NamespaceName, TopicId, TransactionalId};

use crate::State;
use crate::semantics::{
    NAMESPACE_ENTRIES_REMOVED_MAX, NAMESPACE_TOPICS_REMOVED_MAX, NAMESPACES_FROM,
};
use crate::view_changes::ViewChanges;

impl State {
    /// The entry of a namespace.
    pub fn namespace(&self, name: &NamespaceName) -> Option<&NamespaceEntry> {
        match self.security.get(&SecurityKey::Namespace(name.clone()))? {
            SecurityEntry::Namespace(entry) => Some(entry),
            other => unreachable!("{other:?} has the key of a namespace"),
        }
    }

    /// Whether something with this stored name may be created: its namespace exists, and is not being deleted.
    pub fn is_open(&self, stored: &str) -> bool {
        let namespace = NamespaceName::of_stored(stored);
        namespace.is_default()
            || self.feature_level() < NAMESPACES_FROM
            || self.namespace(&namespace).is_some_and(|entry| !entry.is_deleting)
    }

    /// Whether a later namespace has the name of this one.
    pub(super) fn has_replaced(&self, namespace: &NamespaceIdentity) -> bool {
        self.namespace(&namespace.name).is_some_and(|present| present.id != namespace.id)
    }

    /// Checks an entry against the namespaces, the other users and the topics.
    pub(super) fn check_entry(&self, entry: &SecurityEntry) -> Result<(), SecurityRefusal> {
        if !self.is_open(entry.namespace_prefix()) {
            return Err(SecurityRefusal::ClosedNamespace);
        }
        let is_taken = match entry {
            SecurityEntry::Credential { user, .. } => {
                self.feature_level() >= NAMESPACES_FROM && self.security.has_namesake_of(user)
            }
            SecurityEntry::Alias(alias) => return self.check_alias(alias),
            _ => false,
        };
        if is_taken { Err(SecurityRefusal::NameTaken) } else { Ok(()) }
    }

    fn check_alias(&self, alias: &AliasEntry) -> Result<(), SecurityRefusal> {
        self.topics.get(alias.topic).ok_or(SecurityRefusal::UnknownTopic)?;
        let is_taken = self.topics.with_colliding_name(&alias.name).is_some()
            || self.security.colliding_alias(&alias.name).is_some_and(|other| other != alias);
        if is_taken { Err(SecurityRefusal::NameTaken) } else { Ok(()) }
    }

    /// Removes the aliases of a topic that is gone.
    pub(super) fn remove_aliases_of(&mut self, topic: TopicId, changes: &mut ViewChanges) {
        for name in self.security.aliases_of(topic) {
            self.remove_entry(SecurityKey::Alias(name), changes);
        }
    }

    pub(super) fn create_namespace(
        &mut self,
        entry: &Arc<NamespaceEntry>,
        changes: &mut ViewChanges,
    ) -> Result<bool, SecurityRefusal> {
        match self.namespace(&entry.name) {
            Some(present) if present.id == entry.id => Ok(false),
            Some(_) => Err(SecurityRefusal::NameTaken),
            None => self.put_entry(SecurityEntry::Namespace(Arc::clone(entry)), changes),
        }
    }

    pub(super) fn change_namespace(
        &mut self,
        change: &NamespaceChange,
        changes: &mut ViewChanges,
    ) -> Result<bool, SecurityRefusal> {
        let present = self.namespace(&change.name).filter(|entry| entry.id == change.id).cloned();
        let changed = match (&change.step, present) {
            (NamespaceStep::SetLimits(limits), Some(entry)) if !entry.is_deleting => {
                with_limits(entry, limits)
            }
            (NamespaceStep::SetLimits(_), _) => return Err(SecurityRefusal::ClosedNamespace),
            (_, None) => return Ok(false),
            (NamespaceStep::Close, Some(entry)) if !entry.name.is_default() => {
                NamespaceEntry { is_deleting: true, ..entry }
            }
            (NamespaceStep::Empty, Some(entry)) if entry.is_deleting => {
                return Ok(self.remove_some_contents(entry.name.prefix(), changes));
            }
            (NamespaceStep::Forget, Some(entry)) if entry.is_deleting => {
                if self.remove_some_contents(entry.name.prefix(), changes) {
                    return Err(SecurityRefusal::NamespaceInUse);
                }
                return Ok(self.remove_entry(SecurityKey::Namespace(entry.name), changes));
            }
            (_, Some(_)) => return Err(SecurityRefusal::NamespaceInUse),
        };
        self.put_entry(SecurityEntry::Namespace(changed.into()), changes)
    }

    /// Returns whether there were any. Transactions go first: their end writes to groups and topics.
    fn remove_some_contents(&mut self, prefix: &str, changes: &mut ViewChanges) -> bool {
        assert!(!prefix.is_empty(), "the namespace `default` is never emptied");
        self.remove_some_transactions(prefix, changes)
            || self.remove_some_owners(prefix)
            || self.remove_some_groups(prefix, changes)
            || self.remove_some_topics(prefix, changes)
            || self.remove_some_entries(prefix, changes)
    }

    fn remove_some_transactions(&mut self, prefix: &str, changes: &mut ViewChanges) -> bool {
        let first = TransactionalId::from(prefix);
        let behind = self.transactions.after(Some(&first));
        let own = behind.take_while(|known| known.entry.id.as_str().starts_with(prefix));
        let removed: Vec<_> = own.take(NAMESPACE_ENTRIES_REMOVED_MAX).cloned().collect();
        removed.iter().for_each(|known| self.remove_transaction(known, changes));
        !removed.is_empty()
    }

    fn remove_some_groups(&mut self, prefix: &str, changes: &mut ViewChanges) -> bool {
        let behind = self.groups.numbers.range(GroupId::from(prefix)..);
        let own = behind.take_while(|(id, _)| id.as_str().starts_with(prefix));
        let removed: Vec<_> = own
            .take(NAMESPACE_ENTRIES_REMOVED_MAX)
            .map(|(id, number)| (id.clone(), *number))
            .collect();
        for (id, number) in &removed {
            self.forget_deliveries(id, changes);
            let removal = self.groups.remove(*number, &mut self.tracker);
            self.add_tombstones(removal);
        }
        !removed.is_empty()
    }

    fn remove_some_topics(&mut self, prefix: &str, changes: &mut ViewChanges) -> bool {
        let own = self.topics.with_prefix(prefix);
        let removed: Vec<_> = own.take(NAMESPACE_TOPICS_REMOVED_MAX).collect();
        for topic in &removed {
            self.delete_topic(topic, changes);
        }
        !removed.is_empty()
    }

    fn remove_some_entries(&mut self, prefix: &str, changes: &mut ViewChanges) -> bool {
        let own = self.security.keys_in_namespace(prefix);
        let removed: Vec<_> = own.take(NAMESPACE_ENTRIES_REMOVED_MAX).collect();
        let has_any = !removed.is_empty();
        for key in removed {
            self.remove_entry(key, changes);
        }
        has_any
    }
}

fn with_limits(
    mut entry: NamespaceEntry,
    changes: &BTreeMap<String, Option<String>>,
) -> NamespaceEntry {
    for (name, value) in changes {
        match value {
            Some(value) => entry.limits.insert(name.clone(), value.clone()),
            None => entry.limits.remove(name),
        };
    }
    entry
}

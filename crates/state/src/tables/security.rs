//! SCRAM credentials, ACLs, quotas, delegation tokens, revocations, the configs of groups, namespaces and aliases:
//! one record for each.
//!
//! Keys of records hold no texts, so an entry has a number: the one above the highest at its creation.

use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ottla_control_api::view::SecurityPiece;
use ottla_format::command::{
    AliasEntry, GroupConfigEntry, SecurityEntry, SecurityKey, SecurityRefusal, SecurityTable,
};
use ottla_format::state::{StateKey, StateKeyKind, StateRecord};
use ottla_model::{
    AppliedIndex, GroupId, NamespaceName, Principal, ScramMechanism, TimestampMs, TopicId,
    TopicName,
};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use super::topics::folded;
use crate::change_tracker::ChangeTracker;
use crate::limits::SECURITY_PIECE_ENTRIES_MAX;
use crate::semantics::{SECURITY_TABLE_BYTES_MAX, TOKENS_PER_OWNER_MAX};

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct SecurityTables {
    entries: OrdMap<u64, Arc<SecurityEntry>>,
    index: SecurityIndex,
}

/// Everything that follows from the entries.
#[derive(Clone, Debug, Default, PartialEq)]
struct SecurityIndex {
    numbers: OrdMap<SecurityKey, u64>,
    /// The ids of the tokens, by their expiry.
    expiries: OrdSet<(TimestampMs, Arc<str>)>,
    /// The number of tokens of each owner that has any.
    owners: OrdMap<Principal, usize>,
    /// The revoked users, the oldest revocation first.
    revocations: OrdSet<(TimestampMs, Principal)>,
    /// The numbers of the entries outside `default`, by the prefix of their namespace.
    by_namespace: OrdSet<(Arc<str>, u64)>,
    /// The numbers of the credentials outside `default`, by the name under which their user logs in.
    logins: OrdSet<(Arc<str>, u64)>,
    /// The aliases, by their name with `.` replaced by `_`.
    aliases: OrdMap<String, Arc<AliasEntry>>,
    /// The numbers of the aliases, by their topic.
    aliases_by_topic: OrdSet<(TopicId, u64)>,
    usage: [TableUsage; SecurityTable::ALL.len()],
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct TableUsage {
    entries: usize,
    text_bytes: usize,
}

impl SecurityTables {
    /// The entry with this key.
    pub fn get(&self, key: &SecurityKey) -> Option<&SecurityEntry> {
        self.entries.get(self.index.numbers.get(key)?).map(|entry| &**entry)
    }

    /// The configs of a group.
    pub(crate) fn group_configs(&self, group: &GroupId) -> Option<&GroupConfigEntry> {
        match self.get(&SecurityKey::GroupConfigs(group.clone()))? {
            SecurityEntry::GroupConfigs(entry) => Some(entry),
            other => unreachable!("{other:?} has the key of a group"),
        }
    }

    /// The keys of the entries of the namespace with this prefix.
    pub(crate) fn keys_in_namespace(&self, prefix: &str) -> impl Iterator<Item = SecurityKey> {
        self.numbered(&self.index.by_namespace, prefix.into()).map(SecurityEntry::key)
    }

    /// Whether another user logs in under the same name as this one.
    pub(crate) fn has_namesake_of(&self, user: &str) -> bool {
        let prefix = NamespaceName::prefix_in(user);
        let login: Arc<str> = user[prefix.len()..].into();
        let is_in_default = |&mechanism: &ScramMechanism| {
            self.get(&SecurityKey::Credential { user: Arc::clone(&login), mechanism }).is_some()
        };
        (!prefix.is_empty() && ScramMechanism::ALL.iter().any(is_in_default))
            || self
                .numbered(&self.index.logins, Arc::clone(&login))
                .any(|other| other.namespace_prefix() != prefix)
    }

    /// An alias whose name equals this one or collides with it.
    pub(crate) fn colliding_alias(&self, name: &TopicName) -> Option<&AliasEntry> {
        self.index.aliases.get(&folded(name)).map(Arc::as_ref)
    }

    /// The names of a topic's aliases.
    pub(crate) fn aliases_of(&self, topic: TopicId) -> Vec<TopicName> {
        let name = |entry: &SecurityEntry| match entry {
            SecurityEntry::Alias(alias) => alias.name.clone(),
            other => unreachable!("{other:?} is indexed as an alias"),
        };
        self.numbered(&self.index.aliases_by_topic, topic).map(name).collect()
    }

    /// The entries whose numbers an index has under a key.
    fn numbered<'a, K: Ord + Clone>(
        &'a self,
        index: &'a OrdSet<(K, u64)>,
        key: K,
    ) -> impl Iterator<Item = &'a SecurityEntry> {
        index.range((key.clone(), 0)..=(key, u64::MAX)).map(|(_, number)| &*self.entries[number])
    }

    /// The entries of all tables.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &SecurityEntry> {
        self.entries.values().map(|entry| &**entry)
    }

    /// The entries of a table.
    pub(crate) fn entries_of(&self, table: SecurityTable) -> impl Iterator<Item = &SecurityEntry> {
        self.iter().filter(move |entry| entry.table() == table)
    }

    /// The bytes of a table's texts.
    pub(crate) fn bytes_of(&self, table: SecurityTable) -> usize {
        self.index.usage[table as usize].text_bytes
    }

    /// The oldest revocation, if the table has no room for this one.
    pub(crate) fn displaced_by(&self, revocation: &SecurityEntry) -> Option<SecurityKey> {
        let is_full = self.index.check_room(revocation, self.get(&revocation.key())).is_err();
        let (_, oldest) = self.index.revocations.get_min().filter(|_| is_full)?;
        Some(SecurityKey::Revocation(oldest.clone()))
    }

    /// The number of entries of each table, in the order of [`SecurityTable::ALL`].
    pub(crate) fn counts(&self) -> [u64; SecurityTable::ALL.len()] {
        self.index.usage.map(|usage| usage.entries as u64)
    }

    /// Whether the index follows from the entries.
    pub(crate) fn is_indexed(&self) -> bool {
        let mut index = SecurityIndex::default();
        self.entries.iter().for_each(|(number, entry)| index.add(*number, entry));
        index == self.index && index.numbers.len() == self.entries.len()
    }

    /// The id of the token that expires first, if it has expired before `now`.
    pub(crate) fn expired_token(&self, now: TimestampMs) -> Option<Arc<str>> {
        let (expires, id) = self.index.expiries.get_min()?;
        (*expires < now).then(|| Arc::clone(id))
    }

    /// Adds or replaces an entry, unless its table is full. Returns whether anything changed.
    pub(crate) fn put(
        &mut self,
        entry: &SecurityEntry,
        tracker: &mut ChangeTracker,
    ) -> Result<bool, SecurityRefusal> {
        let key = entry.key();
        let before = self.get(&key);
        if before == Some(entry) {
            return Ok(false);
        }
        self.index.check_room(entry, before)?;
        self.put_unbounded(entry, tracker);
        Ok(true)
    }

    /// Adds or replaces an entry, also in a full table.
    pub(crate) fn put_unbounded(&mut self, entry: &SecurityEntry, tracker: &mut ChangeTracker) {
        let key = entry.key();
        let next = || self.entries.get_max().map_or(0, |(last, _)| last + 1);
        let number = self.index.numbers.get(&key).copied().unwrap_or_else(next);
        self.remove(&key, tracker);
        tracker.added(StateKey::Security(number), entry);
        tracker.counts.text_bytes += entry.text_bytes() as u64;
        self.index.add(number, entry);
        self.entries.insert(number, Arc::new(entry.clone()));
    }

    /// Removes an entry. Returns whether it existed.
    pub(crate) fn remove(&mut self, key: &SecurityKey, tracker: &mut ChangeTracker) -> bool {
        let Some(number) = self.index.numbers.get(key).copied() else { return false };
        let entry = self.entries.remove(&number).expect("each number of the index has its entry");
        tracker.removed(StateKey::Security(number), &*entry);
        tracker.counts.text_bytes -= entry.text_bytes() as u64;
        self.index.remove(number, &entry);
        true
    }

    /// All entries as they are now, for a watch.
    pub(crate) fn pieces(&self, applied: AppliedIndex) -> SecurityPieces {
        SecurityPieces { tables: self.clone(), applied, from: Some(Bound::Unbounded) }
    }
}

impl SecurityIndex {
    /// Checks the bounds for an entry that is new, or replaces the one `before`.
    fn check_room(
        &self,
        entry: &SecurityEntry,
        before: Option<&SecurityEntry>,
    ) -> Result<(), SecurityRefusal> {
        let table = entry.table();
        let TableUsage { entries, text_bytes } = self.usage[table as usize];
        let others_bytes = text_bytes - before.map_or(0, SecurityEntry::text_bytes);
        if (before.is_none() && entries >= table.entries_max())
            || others_bytes + entry.text_bytes() > SECURITY_TABLE_BYTES_MAX
        {
            return Err(SecurityRefusal::Full { table });
        }
        if let (SecurityEntry::Token(token), None) = (entry, before)
            && self.owners.get(&token.owner).is_some_and(|owned| *owned >= TOKENS_PER_OWNER_MAX)
        {
            return Err(SecurityRefusal::TooManyTokens);
        }
        Ok(())
    }

    fn add(&mut self, number: u64, entry: &SecurityEntry) {
        self.numbers.insert(entry.key(), number);
        let usage = &mut self.usage[entry.table() as usize];
        usage.entries += 1;
        usage.text_bytes += entry.text_bytes();
        if let SecurityEntry::Token(token) = entry {
            self.expiries.insert((token.expires, Arc::clone(&token.id)));
            *self.owners.entry(token.owner.clone()).or_default() += 1;
        }
        if let SecurityEntry::Revocation { principal, at } = entry {
            self.revocations.insert((*at, principal.clone()));
        }
        if let SecurityEntry::Alias(alias) = entry {
            self.aliases.insert(folded(&alias.name), Arc::clone(alias));
            self.aliases_by_topic.insert((alias.topic, number));
        }
        let prefix = entry.namespace_prefix();
        if !prefix.is_empty() {
            self.by_namespace.insert((prefix.into(), number));
            if let SecurityEntry::Credential { user, .. } = entry {
                self.logins.insert((user[prefix.len()..].into(), number));
            }
        }
    }

    fn remove(&mut self, number: u64, entry: &SecurityEntry) {
        self.numbers.remove(&entry.key());
        let usage = &mut self.usage[entry.table() as usize];
        usage.entries -= 1;
        usage.text_bytes -= entry.text_bytes();
        if let SecurityEntry::Token(token) = entry {
            self.expiries.remove(&(token.expires, Arc::clone(&token.id)));
            if let Some(owned @ 2..) = self.owners.remove(&token.owner) {
                self.owners.insert(token.owner.clone(), owned - 1);
            }
        }
        if let SecurityEntry::Revocation { principal, at } = entry {
            self.revocations.remove(&(*at, principal.clone()));
        }
        if let SecurityEntry::Alias(alias) = entry {
            self.aliases.remove(&folded(&alias.name));
            self.aliases_by_topic.remove(&(alias.topic, number));
        }
        let prefix = entry.namespace_prefix();
        if !prefix.is_empty() {
            self.by_namespace.remove(&(Arc::from(prefix), number));
            if let SecurityEntry::Credential { user, .. } = entry {
                self.logins.remove(&(Arc::from(&user[prefix.len()..]), number));
            }
        }
    }
}

impl Table for SecurityTables {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Security];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::Security(number, entry) = record else { return Err(FOREIGN_RECORD) };
        if self.entries.contains_key(&number) || self.index.numbers.contains_key(&entry.key()) {
            return Err("a credential, ACL, quota or token that is stored twice");
        }
        self.index.add(number, &entry);
        self.entries.insert(number, Arc::new(entry));
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.entries.iter().map(|(number, entry)| record(&StateKey::Security(*number), &**entry))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        let StateKey::Security(number) = key else { unreachable!("{key:?} is of another table") };
        write(put_or_remove(key, self.entries.get(number).map(|entry| &**entry)));
    }

    fn text_bytes(&self) -> u64 {
        self.entries.values().map(|entry| entry.text_bytes() as u64).sum()
    }
}

/// The entries of a copy of the tables, in the order of their keys. Empty tables are one piece.
#[derive(Debug)]
pub struct SecurityPieces {
    tables: SecurityTables,
    applied: AppliedIndex,
    /// The start of the next piece; `None` after the last one.
    from: Option<Bound<SecurityKey>>,
}

impl Iterator for SecurityPieces {
    type Item = SecurityPiece;

    fn next(&mut self) -> Option<SecurityPiece> {
        let from = self.from.take()?;
        let is_first = from == Bound::Unbounded;
        let SecurityTables { entries, index } = &self.tables;
        let mut rest = index.numbers.range::<_, SecurityKey>((from, Bound::Unbounded));
        let numbers = rest.by_ref().take(SECURITY_PIECE_ENTRIES_MAX);
        let entries = numbers.map(|(_, number)| SecurityEntry::clone(&entries[number])).collect();
        self.from = rest.next().map(|(key, _)| Bound::Included(key.clone()));
        Some(SecurityPiece {
            applied: self.applied,
            is_first,
            is_last: self.from.is_none(),
            entries,
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_format::command::{QuotaEntity, QuotaKind};

    use super::*;

    fn quota(value: f64) -> SecurityEntry {
        SecurityEntry::Quota {
            entity: QuotaEntity::Ip(None),
            kind: QuotaKind::ConnectionCreationRate,
            value,
        }
    }

    #[test]
    fn a_table_with_its_most_entries_only_replaces_them() {
        let (table, mut index) = (SecurityTable::Quotas, SecurityIndex::default());
        index.usage[table as usize].entries = table.entries_max() - 1;
        assert_eq!(index.check_room(&quota(1.0), None), Ok(()));
        index.add(0, &quota(1.0));
        assert_eq!(index.check_room(&quota(2.0), None), Err(SecurityRefusal::Full { table }));
        assert_eq!(index.check_room(&quota(2.0), Some(&quota(1.0))), Ok(()));
    }

    #[test]
    fn two_records_with_one_key_are_refused() {
        let (mut tables, mut tracker) = (SecurityTables::default(), ChangeTracker::new());
        assert_eq!(tables.load(StateRecord::Security(0, quota(1.0)), &mut tracker), Ok(()));
        assert!(tables.load(StateRecord::Security(1, quota(2.0)), &mut tracker).is_err());
    }
}

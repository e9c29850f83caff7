//! The migration of [stray names](ottla_control_api::stray_names).
//!
//! One command renames them all, so no client sees a user without its ACLs, or a group without its offsets. Everything
//! else stays: the numbers of groups, the epochs of producers, and open transactions.

use std::sync::Arc;

use ottla_control_api::stray_names::{RESERVED_START, StrayNames};
use ottla_control_api::view::Change;
use ottla_format::command::{SecurityChange, SecurityEntry, SecurityTable};
use ottla_model::{GroupId, TransactionalId};

use crate::State;
use crate::tables::transactions::Transaction;
use crate::view_changes::ViewChanges;

impl State {
    /// Escapes all stray names. If there are any, `default` can use reserved names from now on.
    pub(super) fn escape_stray_names(&mut self, changes: &mut ViewChanges) {
        let entries = self.security.entries_of(SecurityTable::Namespaces);
        let strays = StrayNames::beside(entries.filter_map(|entry| match entry {
            SecurityEntry::Namespace(entry) => Some(entry.name.clone()),
            _ => None,
        }));
        let escaped = self.escape_entries(&strays, changes)
            + self.escape_groups(&strays, changes)
            + self.escape_transactions(&strays);
        if escaped > 0 {
            self.store_migrated(SecurityEntry::EscapedNames, changes);
        }
    }

    fn escape_entries(&mut self, strays: &StrayNames, changes: &mut ViewChanges) -> usize {
        let tables = self.security.clone();
        let entries = SecurityTable::ALL.into_iter().flat_map(|table| tables.entries_of(table));
        let stray: Vec<_> = entries.filter(|old| strays.migrated_entry(old) != **old).collect();
        // The new name of one entry can be the old name of another.
        for old in &stray {
            self.remove_entry(old.key(), changes);
        }
        for old in &stray {
            self.store_migrated(strays.migrated_entry(old), changes);
        }
        stray.len()
    }

    /// A full table takes the entry too: a lost DENY would open an access.
    fn store_migrated(&mut self, entry: SecurityEntry, changes: &mut ViewChanges) {
        self.security.put_unbounded(&entry, &mut self.tracker);
        changes.push(Change::Security(Arc::new(SecurityChange::Put(entry))));
    }

    fn escape_groups(&mut self, strays: &StrayNames, changes: &mut ViewChanges) -> usize {
        let reserved = self.groups.numbers.range(GroupId::from(RESERVED_START)..);
        let mut stray: Vec<GroupId> =
            reserved.map(|(id, _)| id.clone()).filter(|id| strays.contains(id.as_str())).collect();
        // The longest go first, because the new name of one group can be the old name of another.
        stray.sort_by_key(|id| std::cmp::Reverse(id.as_str().len()));
        for old in &stray {
            let new = GroupId(strays.migrated(old.as_str()));
            self.show_cursors_of(old, false, changes);
            let removal = self.groups.rename(old, &new, &mut self.tracker);
            self.add_tombstones([removal]);
            self.show_cursors_of(&new, true, changes);
        }
        stray.len()
    }

    fn escape_transactions(&mut self, strays: &StrayNames) -> usize {
        let is_stray = |known: &&Transaction| {
            strays.contains(known.entry.id.as_str())
                || known.entry.groups.iter().any(|group| strays.contains(group.as_str()))
        };
        let mut stray: Vec<_> = self.transactions.after(None).filter(is_stray).cloned().collect();
        stray.sort_by_key(|known| std::cmp::Reverse(known.entry.id.as_str().len()));
        for Transaction { producer, entry, .. } in &stray {
            let id = TransactionalId::from(&*strays.migrated(entry.id.as_str()));
            let groups = entry.groups.iter().map(|group| GroupId(strays.migrated(group.as_str())));
            self.transactions.rename(*producer, id, groups.collect(), &mut self.tracker);
        }
        stray.len()
    }
}

//! Changes of SCRAM credentials, ACLs, quotas, delegation tokens, revocations and the configs of groups.
//!
//! Watchers get each change that had an effect, as the put or the removal of an entry.
//!
//! # Credentials and quotas of earlier levels
//!
//! Below feature level 10 they are configs of their clients. The command that raises the level moves them into the
//! tables, so each is in exactly one place at every index. A node that has not seen the raise yet still proposes changes
//! of configs: the state applies those to the tables. A config that is no readable credential or quota stays a config.
//! The configs of groups move in the same way at level 15.

use std::sync::Arc;

use ottla_control_api::view::Change;
use ottla_format::command::{
    ChangeEntityConfigs, GroupConfigEdit, SecurityChange, SecurityEntry, SecurityKey,
    SecurityRefusal, TextTooLong, has_expected_values,
};

use crate::State;
use crate::assertions::assert_invariant;
use crate::semantics::{GROUP_CONFIG_TABLE_FROM, SECURITY_TABLE_BYTES_MAX, TOKENS_EXPIRED_MAX};
use crate::view_changes::ViewChanges;

impl State {
    /// Returns for each change whether it changed anything.
    pub(super) fn change_security(
        &mut self,
        wanted: &[SecurityChange],
        changes: &mut ViewChanges,
    ) -> Vec<Result<bool, SecurityRefusal>> {
        self.expire_tokens(changes);
        wanted.iter().map(|change| self.change_entry(change, changes)).collect()
    }

    /// Removes delegation tokens that have expired by the cluster's wall clock. Their number is bounded.
    pub(super) fn expire_tokens(&mut self, changes: &mut ViewChanges) {
        for _ in 0..TOKENS_EXPIRED_MAX {
            let Some(id) = self.security.expired_token(self.append_time()) else { return };
            self.remove_entry(SecurityKey::Token(id), changes);
        }
    }

    /// Moves entries that were taken from the configs into their empty tables.
    pub(super) fn move_from_configs(
        &mut self,
        taken: Vec<SecurityEntry>,
        changes: &mut ViewChanges,
    ) {
        for entry in taken {
            let moved = self.store_entry(entry, changes);
            assert_invariant("The move of configs into tables", moved == Ok(true), || {
                format!("an entry was answered with {moved:?}")
            });
        }
    }

    /// Applies a change of configs in a state with security tables: its credentials and quotas go there.
    pub(super) fn change_configs_and_security(
        &mut self,
        change: &ChangeEntityConfigs,
        changes: &mut ViewChanges,
    ) -> Result<(), TextTooLong> {
        // The only refusal that the reply to this command can express.
        let max = SECURITY_TABLE_BYTES_MAX;
        let full = TextTooLong { what: "the table of credentials or quotas", bytes: max + 1, max };
        if self.feature_level() >= GROUP_CONFIG_TABLE_FROM
            && let Some(edit) = GroupConfigEdit::of_entity(change)
        {
            return self.configure_group(&edit, changes).map(drop).map_err(|_| full);
        }
        let (mut of_configs, mut of_tables) = (change.clone(), Vec::new());
        for (name, value) in &mut of_configs.changes {
            if let Some(moved) = SecurityChange::of_config(&change.entity, name, value.as_deref()) {
                of_tables.push(moved);
                *value = None;
            }
        }
        self.entity_configs.change(&of_configs, &mut self.tracker)?;
        of_tables
            .iter()
            .try_for_each(|moved| self.change_entry(moved, changes).map(drop).map_err(|_| full))
    }

    fn change_entry(
        &mut self,
        change: &SecurityChange,
        changes: &mut ViewChanges,
    ) -> Result<bool, SecurityRefusal> {
        match change {
            SecurityChange::Put(entry @ SecurityEntry::Token(_))
                if self.security.get(&entry.key()).is_some() =>
            {
                Ok(false)
            }
            SecurityChange::Put(entry @ SecurityEntry::Revocation { .. }) => {
                while let Some(oldest) = self.security.displaced_by(entry) {
                    self.remove_entry(oldest, changes);
                }
                self.put_entry(entry.clone(), changes)
            }
            SecurityChange::ConfigureGroup(edit) => self.configure_group(edit, changes),
            SecurityChange::ChangeNamespace(change) => self.change_namespace(change, changes),
            SecurityChange::Put(SecurityEntry::Namespace(entry)) => {
                self.create_namespace(entry, changes)
            }
            // Only the last step of a deletion removes it.
            SecurityChange::Remove(SecurityKey::Namespace(_)) => {
                Err(SecurityRefusal::NamespaceInUse)
            }
            SecurityChange::Put(entry) => self.put_entry(entry.clone(), changes),
            SecurityChange::Remove(key) => Ok(self.remove_entry(key.clone(), changes)),
            SecurityChange::RenewToken { id, expires } => {
                match self.security.get(&SecurityKey::Token(Arc::clone(id))) {
                    Some(SecurityEntry::Token(token)) if token.expires >= self.append_time() => {
                        self.put_entry(
                            SecurityEntry::Token(token.renewed(*expires).into()),
                            changes,
                        )
                    }
                    _ => Err(SecurityRefusal::UnknownToken),
                }
            }
        }
    }

    fn configure_group(
        &mut self,
        edit: &GroupConfigEdit,
        changes: &mut ViewChanges,
    ) -> Result<bool, SecurityRefusal> {
        let before = self.security.group_configs(&edit.group);
        if !has_expected_values(before.map(|entry| &entry.configs), &edit.expected) {
            return Err(SecurityRefusal::ConfigsDiffer);
        }
        match edit.applied_to(before) {
            Some(entry) => self.put_entry(SecurityEntry::GroupConfigs(entry.into()), changes),
            None => Ok(self.remove_entry(SecurityKey::GroupConfigs(edit.group.clone()), changes)),
        }
    }

    pub(super) fn put_entry(
        &mut self,
        entry: SecurityEntry,
        changes: &mut ViewChanges,
    ) -> Result<bool, SecurityRefusal> {
        self.check_entry(&entry)?;
        self.store_entry(entry, changes)
    }

    fn store_entry(
        &mut self,
        entry: SecurityEntry,
        changes: &mut ViewChanges,
    ) -> Result<bool, SecurityRefusal> {
        let is_changed = self.security.put(&entry, &mut self.tracker)?;
        if is_changed {
            changes.push(Change::Security(Arc::new(SecurityChange::Put(entry))));
        }
        Ok(is_changed)
    }

    pub(super) fn remove_entry(&mut self, key: SecurityKey, changes: &mut ViewChanges) -> bool {
        let existed = self.security.remove(&key, &mut self.tracker);
        if existed {
            changes.push(Change::Security(Arc::new(SecurityChange::Remove(key))));
        }
        existed
    }
}

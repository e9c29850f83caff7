//! Changes of SCRAM credentials, ACLs, quotas and delegation tokens.
//!
//! Watchers get each change that had an effect, as the put or the removal of an entry.
//!
//! # Credentials and quotas of earlier levels
//!
//! Below feature level 10 they are configs of their clients. The command that raises the level moves them into the
//! tables, so each is in exactly one place at every index. A node that has not seen the raise yet still proposes changes
//! of configs: the state applies those to the tables. A config that is no readable credential or quota stays a config.

use std::sync::Arc;

use ottla_control_api::view::Change;
use ottla_format::command::{
    ChangeEntityConfigs, SecurityChange, SecurityEntry, SecurityKey, SecurityRefusal, TextTooLong,
};

use crate::State;
use crate::assertions::assert_invariant;
use crate::semantics::{SECURITY_TABLE_BYTES_MAX, TOKENS_EXPIRED_MAX};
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

    /// Moves credentials and quotas from the configs into the empty tables.
    pub(super) fn move_security_from_configs(&mut self, changes: &mut ViewChanges) {
        for entry in self.entity_configs.take_security(&mut self.tracker) {
            let moved = self.put_entry(entry, changes);
            assert_invariant("The move of credentials and quotas", moved == Ok(true), || {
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
        let (mut of_configs, mut of_tables) = (change.clone(), Vec::new());
        for (name, value) in &mut of_configs.changes {
            if let Some(moved) = SecurityChange::of_config(&change.entity, name, value.as_deref()) {
                of_tables.push(moved);
                *value = None;
            }
        }
        self.entity_configs.change(&of_configs, &mut self.tracker)?;
        // The only refusal that the reply to this command can express.
        let max = SECURITY_TABLE_BYTES_MAX;
        let full = TextTooLong { what: "the table of credentials or quotas", bytes: max + 1, max };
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

    fn put_entry(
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

    fn remove_entry(&mut self, key: SecurityKey, changes: &mut ViewChanges) -> bool {
        let existed = self.security.remove(&key, &mut self.tracker);
        if existed {
            changes.push(Change::Security(Arc::new(SecurityChange::Remove(key))));
        }
        existed
    }
}

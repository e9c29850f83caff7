//! The configs of brokers and clients. There are few, and they change by hand: they are one record.

use std::fmt;
use std::sync::Arc;

use ottla_format::command::{
    ChangeEntityConfigs, ConfigEntity, EntityConfigs, EntityKind, GroupConfigEntry, SecurityEntry,
    ShownConfigs, TextTooLong, check_entity_configs, configured_group, entity_configs_bytes,
    security_in_configs,
};
use ottla_format::state::{StateKey, StateKeyKind, StateRecord};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::{LOG_APPEND_TIME, TIMESTAMP_TYPE_DEFAULT};

/// See the module. Cheap to clone.
#[derive(Clone, Default)]
pub struct ConfiguredEntities(Arc<EntityConfigs>);

impl ConfiguredEntities {
    /// The value of the record; `None` without any config.
    pub fn entry(&self) -> Option<&EntityConfigs> {
        Some(&*self.0).filter(|configs| !configs.is_empty())
    }

    /// Whether the default of all brokers stamps records with the time of their commit.
    pub(crate) fn has_log_append_time(&self) -> bool {
        let all_brokers = ConfigEntity::from([(EntityKind::Broker, None)]);
        let configs = self.0.get(&all_brokers);
        let value = configs.and_then(|configs| configs.get(TIMESTAMP_TYPE_DEFAULT));
        value.is_some_and(|value| value == LOG_APPEND_TIME)
    }

    /// Sets and removes configs, unless there would be too many bytes of them.
    pub(crate) fn change(
        &mut self,
        change: &ChangeEntityConfigs,
        tracker: &mut ChangeTracker,
    ) -> Result<(), TextTooLong> {
        let mut changed = EntityConfigs::clone(&self.0);
        let mut configs = changed.remove(&change.entity).unwrap_or_default();
        for (name, value) in &change.changes {
            match value {
                Some(value) => drop(configs.insert(name.clone(), value.clone())),
                None => drop(configs.remove(name)),
            }
        }
        if !configs.is_empty() {
            changed.insert(change.entity.clone(), configs);
        }
        check_entity_configs(&changed)?;
        self.replace(changed, tracker);
        Ok(())
    }

    /// Removes the credentials and quotas, and returns them.
    pub(crate) fn take_security(&mut self, tracker: &mut ChangeTracker) -> Vec<SecurityEntry> {
        let (mut rest, mut taken) = (EntityConfigs::clone(&self.0), Vec::new());
        for (entity, name, entry) in security_in_configs(&self.0) {
            let configs = rest.get_mut(entity).expect("the copy has the entity of a config");
            configs.remove(name);
            if configs.is_empty() {
                rest.remove(entity);
            }
            taken.push(entry);
        }
        self.replace(rest, tracker);
        taken
    }

    /// Removes the configs of groups, and returns them.
    pub(crate) fn take_groups(&mut self, tracker: &mut ChangeTracker) -> Vec<SecurityEntry> {
        let mut rest = EntityConfigs::clone(&self.0);
        let mut taken = Vec::new();
        rest.retain(|entity, configs| {
            let Some(group) = configured_group(entity) else { return true };
            let configs = std::mem::take(configs);
            let entry =
                GroupConfigEntry { group: group.into(), configs, editor: None, letter_owner: None };
            taken.push(SecurityEntry::GroupConfigs(entry.into()));
            false
        });
        self.replace(rest, tracker);
        taken
    }

    fn replace(&mut self, changed: EntityConfigs, tracker: &mut ChangeTracker) {
        if let Some(before) = self.entry() {
            tracker.removed(StateKey::EntityConfigs, before);
        }
        tracker.counts.text_bytes -= self.text_bytes();
        self.0 = Arc::new(changed);
        tracker.counts.text_bytes += self.text_bytes();
        if let Some(now) = self.entry() {
            tracker.added(StateKey::EntityConfigs, now);
        }
    }
}

impl fmt::Debug for ConfiguredEntities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map()
            .entries(self.0.iter().map(|(entity, set)| (entity, ShownConfigs(set))))
            .finish()
    }
}

impl Table for ConfiguredEntities {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::EntityConfigs];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::EntityConfigs(entry) = record else { return Err(FOREIGN_RECORD) };
        self.0 = Arc::new(entry);
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.entry().map(|entry| record(&StateKey::EntityConfigs, entry)).into_iter()
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        write(put_or_remove(key, self.entry()));
    }

    fn text_bytes(&self) -> u64 {
        entity_configs_bytes(&self.0) as u64
    }
}

//! The configs of brokers and clients. There are few, and they change by hand: they are one record.

use std::sync::Arc;

use ottla_format::command::{
    ChangeEntityConfigs, ConfigEntity, EntityConfigs, EntityKind, TextTooLong,
    check_entity_configs, entity_configs_bytes,
};
use ottla_format::state::{StateKey, StateKeyKind, StateRecord};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::{LOG_APPEND_TIME, TIMESTAMP_TYPE_DEFAULT};

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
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
        if let Some(before) = self.entry() {
            tracker.removed(StateKey::EntityConfigs, before);
        }
        tracker.counts.text_bytes -= self.text_bytes();
        self.0 = Arc::new(changed);
        tracker.counts.text_bytes += self.text_bytes();
        if let Some(now) = self.entry() {
            tracker.added(StateKey::EntityConfigs, now);
        }
        Ok(())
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

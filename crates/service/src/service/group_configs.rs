//! The change of a group's configs. The user that directs dead letters becomes their owner.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::ShareConfigs;
use ottla_control_api::names::NameScope;
use ottla_control_api::security::{
    GroupConfigEdit, SecurityChange, SecurityEntry, SecurityError, SecurityRefusal,
};
use ottla_format::command::{ChangeEntityConfigs, EntityKind};
use ottla_format::feature_level::GROUP_CONFIG_TABLE_FROM;
use ottla_groups::configs::StoredConfigs;
use ottla_model::{GroupId, ResourceType};

use super::configs::with_changes;
use super::{Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::configs::entity::{EditOutcome, EntityChange, change_entity, set_configs};
use crate::configs::group;
use crate::configs::topic::has_level;
use crate::configs::values::ConfigChanges;

/// The group of a resource with configs.
pub(super) fn group_of(scope: &NameScope, name: &str) -> Result<GroupId, ServiceError> {
    if scope.is_reserved(name) {
        return Err(ServiceError::fixed(Kind::InvalidRequest, super::namespaces::RESERVED_NAME));
    }
    let id = scope.group(&name.into()).filter(|_| !name.is_empty());
    id.ok_or(ServiceError::fixed(Kind::InvalidRequest, "Default group resources are not allowed."))
}

/// The configs of a group as a caller sees them. A dead-letter topic outside its scope is left out.
pub(super) fn shown_configs(
    scope: &NameScope,
    stored: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let shown = stored.iter().filter_map(|(name, value)| {
        let value = match name.as_str() {
            ShareConfigs::LETTER_TOPIC => scope.shown(ResourceType::Topic, value)?,
            _ => value,
        };
        Some((name.clone(), value.to_owned()))
    });
    shown.collect()
}

impl Service {
    /// The configs with every acknowledged change. The table is read last: a raise of the level moves entries into it.
    pub(super) async fn current_configs(&self) -> Result<StoredConfigs, Kind> {
        let entities = Arc::new(set_configs(&self.context).await?);
        let tables =
            self.security.store.current().await.map_err(|error| Kind::of_change(&error))?;
        Ok(StoredConfigs { entities, tables: Some(tables) })
    }

    /// Changes configs of a group that the caller may configure. `compute` makes the change from those that are set.
    pub(super) async fn alter_group(
        &self,
        caller: &Caller,
        action: &'static str,
        id: GroupId,
        validate_only: bool,
        compute: impl FnOnce(&BTreeMap<String, String>) -> Result<EntityChange, ServiceError>,
    ) -> Result<EditOutcome, ServiceError> {
        let stored = self.current_configs().await?;
        let set = stored.of_group(&id);
        let before = set.own.cloned().unwrap_or_default();
        let EntityChange { changes, expected } = compute(&before)?;
        // A refused config may be a secret of Kafka's, so only a valid change reaches the audit log.
        let mut changes = group::checked(&self.context, set, changes).await?;
        let resolver = self.resolver(caller);
        let scope = resolver.access.scope();
        if let Some(Some(name)) = changes.get_mut(ShareConfigs::LETTER_TOPIC)
            && !name.is_empty()
        {
            *name = scope.stored(ResourceType::Topic, name).into_owned();
        }
        let letter_topic = directed_letters(set, &changes);
        if let Some(stored) = letter_topic {
            let name = scope.shown(ResourceType::Topic, stored).ok_or(Kind::TopicDenied)?;
            resolver.refresh(true).await;
            self.check_skipped_validation(resolver, &self.letter_topic(resolver, name)?)?;
        }
        if validate_only || changes.is_empty() {
            return Ok(EditOutcome::Done);
        }
        let entry = resolver.access.of_stored().audit(action, ResourceType::Group, id.as_str());
        let entry = with_changes(entry, &before, &changes);
        let edit = GroupConfigEdit {
            group: id,
            editor: changes.values().any(Option::is_some).then(|| caller.principal.clone()),
            letter_owner: letter_topic.map(|_| self.work_owner(caller)),
            changes,
            expected,
        };
        let outcome = self.store_group_configs(caller, &stored, edit).await;
        EditOutcome::audit(&outcome, entry);
        outcome
    }

    async fn store_group_configs(
        &self,
        caller: &Caller,
        stored: &StoredConfigs,
        edit: GroupConfigEdit,
    ) -> Result<EditOutcome, ServiceError> {
        if !has_level(&self.context, GROUP_CONFIG_TABLE_FROM).await? {
            let entity = [(EntityKind::Group, Some(edit.group.as_str().to_owned()))].into();
            let command = ChangeEntityConfigs::new(entity, edit.changes);
            return change_entity(&self.context, &self.control_for(caller), command).await;
        }
        if let Some(after) = edit.applied_to(stored.entry(&edit.group)) {
            self.check_share(caller, &SecurityEntry::GroupConfigs(after.into()))?;
        }
        let change = SecurityChange::ConfigureGroup(edit.into());
        let mut results = self.change_security(caller, vec![change]).await;
        match results.pop().expect("one result for each change") {
            Ok(_) => Ok(EditOutcome::Done),
            Err(SecurityError::Refused(SecurityRefusal::ConfigsDiffer)) => {
                Ok(EditOutcome::Outdated)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Refuses an entry beyond its user's share of the table. An operator may fill the table.
    pub(super) fn check_share(
        &self,
        caller: &Caller,
        entry: &SecurityEntry,
    ) -> Result<(), ServiceError> {
        let fits =
            self.security.store.snapshot().is_none_or(|tables| tables.is_within_share(entry));
        if fits || self.access(caller).is_operator() {
            return Ok(());
        }
        let table = entry.table();
        let message =
            format!("this user has its whole share of the cluster's {table}: delete some first");
        Err(ServiceError::new(Kind::PolicyViolation, message))
    }
}

/// The dead-letter topic after a change that names it, or that adds the content of records to its letters.
fn directed_letters<'a>(set: ShareConfigs<'a>, changes: &'a ConfigChanges) -> Option<&'a str> {
    let copy = changes.get(ShareConfigs::LETTER_COPY).and_then(Option::as_deref);
    match changes.get(ShareConfigs::LETTER_TOPIC) {
        Some(topic) => topic.as_deref().filter(|name| !name.is_empty()),
        None if copy.is_some_and(|value| value.eq_ignore_ascii_case("true")) => {
            set.text(ShareConfigs::LETTER_TOPIC)
        }
        None => None,
    }
}

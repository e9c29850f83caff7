//! The configs of one group, and the owner of the work that they cause. The parent module draws their bytes.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::{GroupId, Principal, TimestampMs};

use crate::command::texts::{TextCheck, check_text};
use crate::command::{ChangeEntityConfigs, ConfigEntity, EntityKind};
use crate::limits::{CONFIG_VALUE_BYTES_MAX, ENTITY_TEXT_BYTES_MAX, OWNER_BYTES_MAX};
use crate::wire_value::wire_struct;

/// The user for whom a broker works in the background. The work has this user's rights and quotas at its own time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkOwner {
    /// The user.
    pub principal: Principal,
    /// The groups of the login that ordered the work.
    pub groups: Arc<[Principal]>,
    /// The IP address of that login, for ACLs with a host.
    pub host: Arc<str>,
    /// Whether the user is a stored one, whose deletion ends the work.
    pub is_stored_user: bool,
    /// The user's last revocation at that time. Another one ends the work.
    pub revoked: Option<TimestampMs>,
}

wire_struct!(WorkOwner { principal, groups, host, is_stored_user, revoked });

impl WorkOwner {
    pub(crate) fn text_bytes(&self) -> usize {
        let principals = self.groups.iter().chain([&self.principal]);
        self.host.len() + principals.map(|one| one.as_str().len()).sum::<usize>()
    }
}

/// The configs that one group has of its own. The group need not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfigEntry {
    /// The group.
    pub group: GroupId,
    /// At least one config.
    pub configs: BTreeMap<String, String>,
    /// The user that has last set one. The entry counts against this user's share of the table.
    pub editor: Option<Principal>,
    /// The owner of its dead letters; `None` if they were configured below feature level 15.
    pub letter_owner: Option<WorkOwner>,
}

wire_struct!(GroupConfigEntry { group, configs, editor, letter_owner });

impl GroupConfigEntry {
    /// The bytes of its texts.
    pub fn text_bytes(&self) -> usize {
        let configs = self.configs.iter().map(|(name, value)| name.len() + value.len());
        self.group.as_str().len()
            + configs.sum::<usize>()
            + owners_bytes(self.editor.as_ref(), self.letter_owner.as_ref())
    }

    pub(super) fn check(&self) -> TextCheck {
        self.configs.iter().try_for_each(|(name, value)| check_config(name, value))?;
        check_owners(self.editor.as_ref(), self.letter_owner.as_ref())
    }
}

/// A change of single configs of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfigEdit {
    /// The group.
    pub group: GroupId,
    /// The new values, already validated. `None` removes a config.
    pub changes: BTreeMap<String, Option<String>>,
    /// The values from which the new ones were computed. The edit is refused when the group has others by now.
    pub expected: BTreeMap<String, Option<String>>,
    /// The new editor; `None` keeps the present one.
    pub editor: Option<Principal>,
    /// The new owner of dead letters; `None` keeps the present one.
    pub letter_owner: Option<WorkOwner>,
}

wire_struct!(GroupConfigEdit { group, changes, expected, editor, letter_owner });

impl GroupConfigEdit {
    /// The edit that a command of the earlier form makes; `None` if its entity is no group.
    pub fn of_entity(change: &ChangeEntityConfigs) -> Option<Self> {
        let group = configured_group(&change.entity)?.into();
        Some(Self {
            group,
            changes: change.changes.clone(),
            expected: change.expected.clone(),
            editor: None,
            letter_owner: None,
        })
    }

    /// The entry after the edit; `None` if it has no config left.
    pub fn applied_to(&self, before: Option<&GroupConfigEntry>) -> Option<GroupConfigEntry> {
        let mut configs = before.map(|before| before.configs.clone()).unwrap_or_default();
        for (name, value) in &self.changes {
            match value {
                Some(value) => drop(configs.insert(name.clone(), value.clone())),
                None => drop(configs.remove(name)),
            }
        }
        (!configs.is_empty()).then(|| GroupConfigEntry {
            group: self.group.clone(),
            configs,
            editor: self.editor.clone().or_else(|| before?.editor.clone()),
            letter_owner: self.letter_owner.clone().or_else(|| before?.letter_owner.clone()),
        })
    }

    pub(super) fn text_bytes(&self) -> usize {
        let changes = self.changes.iter().chain(&self.expected);
        let changes =
            changes.map(|(name, value)| name.len() + value.as_ref().map_or(0, String::len));
        self.group.as_str().len()
            + changes.sum::<usize>()
            + owners_bytes(self.editor.as_ref(), self.letter_owner.as_ref())
    }

    pub(super) fn check(&self) -> TextCheck {
        check_group(&self.group)?;
        for (name, value) in self.changes.iter().chain(&self.expected) {
            check_config(name, value.as_deref().unwrap_or_default())?;
        }
        check_owners(self.editor.as_ref(), self.letter_owner.as_ref())
    }
}

/// The group whose configs an entity has below feature level 15.
pub fn configured_group(entity: &ConfigEntity) -> Option<&str> {
    entity.get(&EntityKind::Group).filter(|_| entity.len() == 1)?.as_deref()
}

pub(super) fn check_group(group: &GroupId) -> TextCheck {
    check_text("the group id", group.as_str().len(), ENTITY_TEXT_BYTES_MAX)
}

fn check_config(name: &str, value: &str) -> TextCheck {
    check_text("the name of a config", name.len(), ENTITY_TEXT_BYTES_MAX)?;
    check_text("the value of a config", value.len(), CONFIG_VALUE_BYTES_MAX)
}

fn check_owners(editor: Option<&Principal>, owner: Option<&WorkOwner>) -> TextCheck {
    check_text("the user with its groups", owners_bytes(editor, owner), OWNER_BYTES_MAX)
}

fn owners_bytes(editor: Option<&Principal>, owner: Option<&WorkOwner>) -> usize {
    editor.map_or(0, |editor| editor.as_str().len()) + owner.map_or(0, WorkOwner::text_bytes)
}

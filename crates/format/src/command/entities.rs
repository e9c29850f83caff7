//! Configs of things that have no record of their own: brokers; below feature level 15 also groups, and below level 10
//! the clients of a quota or a credential.

use std::collections::BTreeMap;
use std::fmt;

use super::field::CommandField;
use super::security::ShownConfigs;
use super::texts::{TextCheck, TextTooLong, check_text};
use super::topics::{put_changes, read_changes};
use crate::codec::{ByteReader, DecodeError, Result, put_flag, put_text, put_varint};
use crate::limits::{CONFIG_VALUE_BYTES_MAX, ENTITY_CONFIGS_BYTES_MAX, ENTITY_TEXT_BYTES_MAX};
use crate::stored_value::check_lowest;
use crate::wire_value::{WireValue, unknown};

/// Names the brokers, group or clients that configs are for: one part, or a user with a client id. A part
/// without a name stands for all that have no configs of their own.
pub type ConfigEntity = BTreeMap<EntityKind, Option<String>>;

/// The configs of all entities. None is empty.
pub type EntityConfigs = BTreeMap<ConfigEntity, BTreeMap<String, String>>;

/// The kind of a part of a [`ConfigEntity`]. No number is ever assigned to another kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum EntityKind {
    /// A broker, by its node id.
    Broker = 1,
    /// A user.
    User = 2,
    /// A client id.
    ClientId = 3,
    /// A client's address.
    Ip = 4,
    /// A group of consumers.
    Group = 5,
}

/// The version of values and commands that may name a group.
const GROUPS_VERSION: u8 = 2;

/// The version of a change with expected values.
const EXPECTED_VERSION: u8 = 3;

/// The lowest version that can express an entity.
pub fn entity_version(entity: &ConfigEntity) -> u8 {
    if entity.contains_key(&EntityKind::Group) { GROUPS_VERSION } else { 1 }
}

impl EntityKind {
    /// All of them, in the order of their numbers, which begin at 1.
    pub const ALL: [Self; 5] = [Self::Broker, Self::User, Self::ClientId, Self::Ip, Self::Group];
}

/// Its number in the log.
impl WireValue for EntityKind {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> Result<Self> {
        let number = r.u8(what)?;
        let kind = Self::ALL.into_iter().find(|kind| *kind as u8 == number);
        kind.ok_or_else(|| unknown(what, number))
    }
}

/// See [`CommandBody::ChangeEntityConfigs`](super::CommandBody::ChangeEntityConfigs).
#[derive(Clone, PartialEq, Eq)]
pub struct ChangeEntityConfigs {
    /// The entity.
    pub entity: ConfigEntity,
    /// The new values, already validated. `None` removes a config.
    pub changes: BTreeMap<String, Option<String>>,
    /// The values from which the new ones were computed; `None` for one that was not set. Nothing changes when the
    /// entity has others by now.
    pub expected: BTreeMap<String, Option<String>>,
}

impl ChangeEntityConfigs {
    /// A change that does not depend on the present values.
    pub fn new(entity: ConfigEntity, changes: BTreeMap<String, Option<String>>) -> Self {
        Self { entity, changes, expected: BTreeMap::new() }
    }
}

/// Whether configs have the expected values.
pub fn has_expected_values(
    configs: Option<&BTreeMap<String, String>>,
    expected: &BTreeMap<String, Option<String>>,
) -> bool {
    let present = |name: &String| configs.and_then(|configs| configs.get(name));
    expected.iter().all(|(name, value)| present(name) == value.as_ref())
}

impl fmt::Debug for ChangeEntityConfigs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("ChangeEntityConfigs");
        shown.field("entity", &self.entity).field("changes", &ShownConfigs(&self.changes));
        shown.field("expected", &ShownConfigs(&self.expected)).finish()
    }
}

/// `entity · changes · [expected values, as changes]`; version 2 has a group in the entity, and version 3 the last part
impl CommandField for ChangeEntityConfigs {
    fn version(&self) -> u8 {
        if self.expected.is_empty() { entity_version(&self.entity) } else { EXPECTED_VERSION }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        put_entity(out, &self.entity);
        put_changes(out, &self.changes);
        if self.version() >= EXPECTED_VERSION {
            put_changes(out, &self.expected);
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let entity = read_entity(r)?;
        let mut change = Self::new(entity, read_changes(r)?);
        if version >= EXPECTED_VERSION {
            change.expected = read_changes(r)?;
        }
        check_lowest(version, change.version())?;
        Ok(change)
    }

    fn check_texts(&self) -> TextCheck {
        for name in self.entity.values().flatten() {
            check_text("the name of a broker or client", name.len(), ENTITY_TEXT_BYTES_MAX)?;
        }
        for (name, value) in self.changes.iter().chain(&self.expected) {
            check_text("the name of a config", name.len(), ENTITY_TEXT_BYTES_MAX)?;
            let value = value.as_deref().unwrap_or_default();
            check_text("the value of a config", value.len(), CONFIG_VALUE_BYTES_MAX)?;
        }
        Ok(())
    }
}

/// Checks the configs of all brokers and clients together: the result of a change.
///
/// # Errors
/// Too many bytes in all.
pub fn check_entity_configs(configs: &EntityConfigs) -> std::result::Result<(), TextTooLong> {
    let bytes = entity_configs_bytes(configs);
    check_text("the configs of all brokers and clients", bytes, ENTITY_CONFIGS_BYTES_MAX)
}

/// The bytes of the texts in configs of brokers and clients.
pub fn entity_configs_bytes(configs: &EntityConfigs) -> usize {
    let of_entity = |(entity, configs): (&ConfigEntity, &BTreeMap<String, String>)| {
        let names = entity.values().flatten().map(String::len);
        names.sum::<usize>() + configs.iter().map(|(name, v)| name.len() + v.len()).sum::<usize>()
    };
    configs.iter().map(of_entity).sum()
}

/// The fewest bytes of an item in a list, for [`ByteReader::count`].
const PART_BYTES_MIN: usize = 2;

/// Appends an entity: `list of (kind u8 · is named u8 · [name text]), ascending by kind`.
pub(crate) fn put_entity(out: &mut Vec<u8>, entity: &ConfigEntity) {
    put_varint(out, entity.len() as u64);
    for (kind, name) in entity {
        out.push(*kind as u8);
        put_flag(out, name.is_some());
        if let Some(name) = name {
            put_text(out, name);
        }
    }
}

/// Reads an entity.
///
/// # Errors
/// When the bytes are not a valid one.
pub(crate) fn read_entity(r: &mut ByteReader<'_>) -> Result<ConfigEntity> {
    let mut entity = ConfigEntity::new();
    for at in 0..r.count(PART_BYTES_MIN, "parts of an entity")? {
        let number = r.u8("kind of an entity")?;
        let kind = EntityKind::ALL.into_iter().find(|kind| *kind as u8 == number);
        let value = number.into();
        let kind = kind.ok_or(DecodeError::Unknown { what: "kind of an entity", value })?;
        if entity.last_key_value().is_some_and(|(last, _)| *last >= kind) {
            return Err(DecodeError::Invalid { what: "order of an entity", value: at as i128 });
        }
        let is_named = r.flag("named entity")?;
        let name = if is_named { Some(r.text("name of an entity")?.to_owned()) } else { None };
        entity.insert(kind, name);
    }
    Ok(entity)
}

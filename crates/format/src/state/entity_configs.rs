//! The configs of brokers, groups and clients.

use crate::codec::{ByteReader, DecodeError, Result, put_varint};
use crate::command::{
    EntityConfigs, entity_version, put_configs, put_entity, read_configs, read_entity,
};
use crate::stored_value::StoredValue;

/// The fewest bytes of an item in a list, for [`ByteReader::count`].
const ENTITY_BYTES_MIN: usize = 3;

/// `list of (entity · list of (name text · value text)), ascending by entity`
///
/// Version 2 has groups among the entities, and is the same otherwise.
impl StoredValue for EntityConfigs {
    fn version(&self) -> u8 {
        self.keys().map(entity_version).max().unwrap_or(1)
    }

    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.len() as u64);
        for (entity, configs) in self {
            put_entity(out, entity);
            put_configs(out, configs);
        }
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let mut all = Self::new();
        for at in 0..r.count(ENTITY_BYTES_MIN, "entities")? {
            let entity = read_entity(r)?;
            if all.last_key_value().is_some_and(|(last, _)| *last >= entity) {
                return Err(DecodeError::Invalid { what: "order of entities", value: at as i128 });
            }
            all.insert(entity, read_configs(r)?);
        }
        Ok(all)
    }
}

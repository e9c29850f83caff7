//! The copies of source records and outputs from which tasks are made.
//!
//! An instance has its own copies, so it outlives the retention and the deletion of its source.

use bytes::Bytes;
use ottla_format::codec::ByteReader;
use ottla_format::wire_value::{WireValue, wire_struct};

use super::InstanceId;

/// A source record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeptSource {
    /// The default key of the outputs.
    pub key: Option<Bytes>,
    /// The field `source` of each task.
    pub json: Bytes,
}

wire_struct!(KeptSource { key, json });

/// One output. The payload of a stage is a list of those that other stages need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeptOutput {
    /// Its position among the outputs of its stage.
    pub index: usize,
    pub is_json: bool,
    pub value: Bytes,
}

wire_struct!(KeptOutput { index, is_json, value });

/// The key of an instance's source record, or of the outputs of the stage in a slot.
pub(crate) fn payload_key(instance: InstanceId, slot: Option<usize>) -> Bytes {
    let mut bytes = Vec::with_capacity(24);
    instance.put(&mut bytes);
    slot.put(&mut bytes);
    bytes.into()
}

/// Reads such a key.
pub(crate) fn payload_owner(key: &[u8]) -> Option<(InstanceId, Option<usize>)> {
    let mut reader = ByteReader::new(key);
    let instance = InstanceId::read(&mut reader, "payload").ok()?;
    Some((instance, WireValue::read(&mut reader, "payload").ok()?))
}

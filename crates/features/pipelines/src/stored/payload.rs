//! The copies of source records and outputs from which tasks are made.
//!
//! An instance has its own copies, so it outlives the retention and the deletion of its source.

use ottla_format::codec::{ByteReader, put_bytes, put_flag};
use ottla_format::wire_value::WireValue;

use super::{FORMAT_VERSION, InstanceId};

const WHAT: &str = "payload";

/// More than the version, a flag and two lengths, or the index, the flag and the length of an output.
const OVERHEAD_BYTES: usize = 16;

/// A source record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeptSource<'a> {
    /// The default key of the outputs.
    pub key: Option<&'a [u8]>,
    /// The field `source` of each task.
    pub json: &'a [u8],
}

/// One output. The payload of a stage is a list of those that other stages need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeptOutput<'a> {
    /// Its position among the outputs of its stage.
    pub index: usize,
    pub is_json: bool,
    pub value: &'a [u8],
}

impl<'a> KeptSource<'a> {
    pub fn encode(self) -> Vec<u8> {
        let key_bytes = self.key.map_or(0, <[u8]>::len);
        let mut bytes = Vec::with_capacity(OVERHEAD_BYTES + key_bytes + self.json.len());
        bytes.push(FORMAT_VERSION);
        put_flag(&mut bytes, self.key.is_some());
        self.key.into_iter().chain([self.json]).for_each(|part| put_bytes(&mut bytes, part));
        bytes
    }

    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = ByteReader::new(bytes.strip_prefix(&[FORMAT_VERSION])?);
        let key = if reader.flag(WHAT).ok()? { Some(reader.bytes(WHAT).ok()?) } else { None };
        let json = reader.bytes(WHAT).ok()?;
        (reader.remaining() == 0).then_some(Self { key, json })
    }
}

impl<'a> KeptOutput<'a> {
    pub fn encode_all(outputs: &[Self]) -> Vec<u8> {
        let length = outputs.iter().map(|output| OVERHEAD_BYTES + output.value.len()).sum();
        let mut bytes = Vec::with_capacity(length);
        bytes.push(FORMAT_VERSION);
        outputs.len().put(&mut bytes);
        for output in outputs {
            output.index.put(&mut bytes);
            put_flag(&mut bytes, output.is_json);
            put_bytes(&mut bytes, output.value);
        }
        bytes
    }

    pub fn decode_all(bytes: &'a [u8]) -> Option<Vec<Self>> {
        let mut reader = ByteReader::new(bytes.strip_prefix(&[FORMAT_VERSION])?);
        let mut outputs = Vec::new();
        for _ in 0..reader.count(1, WHAT).ok()? {
            let index = usize::read(&mut reader, WHAT).ok()?;
            let is_json = reader.flag(WHAT).ok()?;
            outputs.push(Self { index, is_json, value: reader.bytes(WHAT).ok()? });
        }
        (reader.remaining() == 0).then_some(outputs)
    }
}

/// The key of an instance's source record, or of the outputs of the stage in a slot.
pub(crate) fn payload_key(instance: InstanceId, slot: Option<usize>) -> Vec<u8> {
    let mut bytes = instance.encode();
    slot.put(&mut bytes);
    bytes
}

/// Reads such a key.
pub(crate) fn payload_owner(key: &[u8]) -> Option<(InstanceId, Option<usize>)> {
    let mut reader = ByteReader::new(key);
    let instance = InstanceId::read(&mut reader, WHAT).ok()?;
    Some((instance, WireValue::read(&mut reader, WHAT).ok()?))
}

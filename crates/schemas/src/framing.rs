//! The ways in which a record's key or value names its schema.
//!
//! | Form | Bytes |
//! | --- | --- |
//! | id | 0, the id in four bytes (big-endian), the message indexes |
//! | GUID | 1, the GUID in 16 bytes, the message indexes |
//!
//! Either form precedes the payload, or is the value of a header. A header wins, and the data then
//! has no prefix. Only Protobuf has message indexes: a count and the indexes, as zigzag varints. A
//! count of 0 stands for the first message.

use std::borrow::Cow;

use crate::limits::MESSAGE_INDEXES_MAX;
use crate::varint::{read_zigzag, write_zigzag};
use crate::{EncodedPayload, PayloadError, Schema, SchemaFormat, SchemaKey, SchemaPayload};

/// The header that names the schema of a record's key.
pub const KEY_SCHEMA_HEADER: &str = "__key_schema_id";

/// The header that names the schema of a record's value.
pub const VALUE_SCHEMA_HEADER: &str = "__value_schema_id";

const MAGIC_ID: u8 = 0;
const MAGIC_GUID: u8 = 1;

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordPart {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl RecordPart {
    /// Its name in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    /// The header in which a serializer may name its schema.
    pub fn schema_header(self) -> &'static [u8] {
        match self {
            Self::Key => KEY_SCHEMA_HEADER.as_bytes(),
            Self::Value => VALUE_SCHEMA_HEADER.as_bytes(),
        }
    }

    /// The subject of its schemas in a topic, such as `orders-value`.
    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", self.name())
    }
}

/// The parts of a key or value that follow the name of its schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FramedPayload<'a> {
    /// Protobuf's path to the message in its file. It is empty for the other formats.
    pub message_indexes: Cow<'static, [u32]>,
    /// The data after the prefix and the indexes.
    pub bytes: &'a [u8],
}

/// The schema that a key or value names. `header` is the value of its schema header.
pub fn key_of(data: &[u8], header: Option<&[u8]>) -> Result<SchemaKey, PayloadError> {
    read_key(&mut header.unwrap_or(data))
}

/// Separates the payload of `data` from its prefix. `format` is that of the schema that it names.
pub fn split<'a>(
    format: SchemaFormat,
    data: &'a [u8],
    header: Option<&[u8]>,
) -> Result<FramedPayload<'a>, PayloadError> {
    let mut rest = header.unwrap_or(data);
    read_key(&mut rest)?;
    let message_indexes = match format {
        SchemaFormat::Protobuf if header.is_some() && rest.is_empty() => Cow::Borrowed(&[0][..]),
        SchemaFormat::Protobuf => read_indexes(&mut rest).ok_or_else(|| {
            PayloadError::new("the message indexes after the schema id are invalid")
        })?,
        SchemaFormat::Avro | SchemaFormat::Json => Cow::Borrowed(&[][..]),
    };
    let prefix_bytes = if header.is_some() { 0 } else { data.len() - rest.len() };
    Ok(FramedPayload { message_indexes, bytes: &data[prefix_bytes..] })
}

/// Checks the payload of `data` against `schema`.
pub fn validate(schema: &Schema, data: &[u8], header: Option<&[u8]>) -> Result<(), PayloadError> {
    with_payload(schema, data, header, |payload| schema.validate(payload))
}

/// Converts the payload of `data` to JSON.
pub fn decode(schema: &Schema, data: &[u8], header: Option<&[u8]>) -> Result<String, PayloadError> {
    with_payload(schema, data, header, |payload| schema.decode(payload))
}

/// The name of the type of `data`, as [`Schema::record_name`] gives it.
pub fn record_name(schema: &Schema, data: &[u8], header: Option<&[u8]>) -> Option<String> {
    with_payload(schema, data, header, |payload| Ok(schema.record_name(payload.message_indexes)))
        .ok()
        .flatten()
}

/// Converts JSON to a payload, with the prefix for `id`.
pub fn encode(
    schema: &Schema,
    id: i32,
    json: &str,
    message: Option<&str>,
) -> Result<Vec<u8>, PayloadError> {
    Ok(with_prefix(schema, id, schema.encode(json, message)?))
}

/// The same with the first message of Protobuf. An Avro record drops the members that it has no field for, as in Java.
pub fn encode_known_fields(schema: &Schema, id: i32, json: &str) -> Result<Vec<u8>, PayloadError> {
    match schema.as_avro() {
        Some(avro) => Ok(with_prefix(schema, id, avro.encode_known_fields(json)?)),
        None => encode(schema, id, json, None),
    }
}

fn with_prefix(schema: &Schema, id: i32, payload: EncodedPayload) -> Vec<u8> {
    let mut data = Vec::with_capacity(payload.bytes.len() + 8);
    data.push(MAGIC_ID);
    data.extend(id.to_be_bytes());
    if schema.format() == SchemaFormat::Protobuf {
        write_indexes(&mut data, &payload.message_indexes);
    }
    data.extend(payload.bytes);
    data
}

fn with_payload<T>(
    schema: &Schema,
    data: &[u8],
    header: Option<&[u8]>,
    read: impl FnOnce(SchemaPayload<'_>) -> Result<T, PayloadError>,
) -> Result<T, PayloadError> {
    let payload = split(schema.format(), data, header)?;
    read(SchemaPayload { message_indexes: &payload.message_indexes, bytes: payload.bytes })
}

fn read_key(bytes: &mut &[u8]) -> Result<SchemaKey, PayloadError> {
    let key = match bytes.split_off_first() {
        Some(&MAGIC_ID) => read_chunk(bytes).map(i32::from_be_bytes).map(SchemaKey::Id),
        Some(&MAGIC_GUID) => read_chunk(bytes).map(SchemaKey::Guid),
        Some(other) => {
            return Err(PayloadError::new(format!(
                "there is no schema id (unknown magic byte {other}); use a registry's serializer"
            )));
        }
        None => None,
    };
    key.ok_or_else(|| PayloadError::new("the data is too short for a schema id"))
}

fn read_chunk<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn read_indexes(bytes: &mut &[u8]) -> Option<Cow<'static, [u32]>> {
    match usize::try_from(read_zigzag(bytes)?).ok()? {
        0 => Some(Cow::Borrowed(&[0])),
        count @ ..=MESSAGE_INDEXES_MAX => {
            (0..count).map(|_| u32::try_from(read_zigzag(bytes)?).ok()).collect()
        }
        _ => None,
    }
}

fn write_indexes(data: &mut Vec<u8>, indexes: &[u32]) {
    let indexes = if indexes == [0] { &[] } else { indexes };
    write_zigzag(data, indexes.len() as i64);
    for index in indexes {
        write_zigzag(data, i64::from(*index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WorkBudget;

    #[test]
    fn a_prefix_or_a_header_names_the_schema() {
        let budget = &mut WorkBudget::for_schema();
        let schema = Schema::parse(SchemaFormat::Avro, r#""string""#, &[], budget).unwrap();
        let data = encode(&schema, 258, r#""hi""#, None).unwrap();
        assert_eq!(data, b"\0\0\0\x01\x02\x04hi");
        assert_eq!(key_of(&data, None), Ok(SchemaKey::Id(258)));
        assert_eq!(decode(&schema, &data, None).unwrap(), r#""hi""#);

        let guid = [[MAGIC_GUID].as_slice(), &[7; 16]].concat();
        assert_eq!(key_of(&data, Some(&guid)), Ok(SchemaKey::Guid([7; 16])));
        assert_eq!(decode(&schema, b"\x04hi", Some(&guid)).unwrap(), r#""hi""#);
        assert_eq!(validate(&schema, &[&guid[..], b"\x04hi"].concat(), None), Ok(()));
    }

    #[test]
    fn a_payload_is_split_from_its_prefix_or_header() {
        let check = |format, data: &[u8], header: Option<&[u8]>, indexes: &[u32]| {
            let payload = split(format, data, header).unwrap();
            assert_eq!(*payload.message_indexes, *indexes);
            assert_eq!(payload.bytes, b"ab");
        };
        check(SchemaFormat::Avro, b"\0\0\0\0\x01ab", None, &[]);
        check(SchemaFormat::Protobuf, b"\0\0\0\0\x01\0ab", None, &[0]);
        check(SchemaFormat::Protobuf, b"\0\0\0\0\x01\x04\x02\x06ab", None, &[1, 3]);
        check(SchemaFormat::Protobuf, b"ab", Some(b"\0\0\0\0\x01"), &[0]);
        check(SchemaFormat::Protobuf, b"ab", Some(b"\0\0\0\0\x01\x02\x04"), &[2]);
        assert!(split(SchemaFormat::Protobuf, b"\0\0\0\0\x01", None).is_err());
    }

    #[test]
    fn data_without_a_whole_prefix_is_refused() {
        for data in [&b""[..], b"\0\0\0\0", b"\x01short", b"{\"a\":1}"] {
            assert!(key_of(data, None).is_err(), "{data:?}");
        }
    }

    #[test]
    fn message_indexes_have_a_short_form_and_a_limit() {
        for (indexes, bytes) in [(&[0][..], &[0][..]), (&[1, 0, 64], &[6, 2, 0, 0x80, 1])] {
            let mut written = Vec::new();
            write_indexes(&mut written, indexes);
            assert_eq!(written, bytes);
            assert_eq!(read_indexes(&mut &written[..]).unwrap(), indexes);
        }
        for bytes in [&[][..], &[1], &[2], &[2, 1], &[0xfe, 0xff, 0x7f, 0]] {
            assert_eq!(read_indexes(&mut &bytes[..]), None, "{bytes:?}");
        }
    }
}

//! Encodes and decodes messages in every served version.
//!
//! Ottla can serve a version before `kafka-protocol` has it. Such a message uses the struct of its previous version,
//! which holds each added field among its unknown tagged fields. This module moves those fields to and from their places
//! on the wire. So an API has one handler, and a row of `layouts` can go when the library has its version.

mod layouts;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use ottla_model::varint;

use self::layouts::MessageLayout;
use crate::apis::ApiKey;
use crate::request::take_unsigned_varint;

/// The unknown tagged fields of a struct.
pub type TaggedFields = BTreeMap<i32, Bytes>;

/// A number that its struct lacks.
#[derive(Clone, Copy, Debug)]
pub struct ExtraField {
    /// Far above Kafka's.
    tag: i32,
    bytes: usize,
    default: i128,
}

const fn extra(tag: i32, bytes: usize, default: i128) -> ExtraField {
    ExtraField { tag, bytes, default }
}

/// `TopicId` in requests of OffsetCommit and OffsetFetch, and in both messages of TxnOffsetCommit.
pub const TOPIC_ID: ExtraField = extra(10_000, 16, 0);
/// `ShareAcquireMode` in a request of ShareFetch.
pub const ACQUIRE_MODE: ExtraField = extra(10_001, 1, 0);
/// `IsRenewAck` in requests of ShareFetch and ShareAcknowledge.
pub const IS_RENEWAL: ExtraField = extra(10_002, 1, 0);
/// `AcquisitionLockTimeoutMs` in a response to ShareAcknowledge.
pub const LOCK_MS: ExtraField = extra(10_003, 4, 0);
/// `Lag` of a partition in a response to DescribeShareGroupOffsets.
pub const LAG: ExtraField = extra(10_004, 8, -1);
/// `ClusterId` in a request of ApiVersions.
pub const CLUSTER_ID: ExtraText = ExtraText { tag: 10_005 };
/// `NodeId` in that request.
pub const NODE_ID: ExtraField = extra(10_006, 4, -1);
/// `TransactionVersion` of a marker in a request of WriteTxnMarkers.
pub const TRANSACTION_VERSION: ExtraField = extra(10_007, 1, 0);
/// `IsCordoned` of a directory in a response to DescribeLogDirs.
pub const IS_CORDONED: ExtraField = extra(10_008, 1, 0);
/// `ErrorMessage` of a group in a response to DeleteGroups.
pub const ERROR_MESSAGE: ExtraText = ExtraText { tag: 10_009 };
/// Ottla's own tagged field in a request of DescribeShareGroupOffsets. It asks for [`DELIVERY_COUNTS`].
pub const WANTS_COUNTS: ExtraField = extra(10_100, 1, 0);
/// Ottla's own tagged fields of a partition in that response: acquired, dead, redelivered and failed records.
pub const DELIVERY_COUNTS: [ExtraField; 4] =
    [extra(10_101, 8, -1), extra(10_102, 8, -1), extra(10_103, 8, -1), extra(10_104, 8, -1)];
/// Ottla's own tagged field in a request of DescribeCluster. It asks for [`HAS_NAMESPACES`].
pub const WANTS_NAMESPACES: ExtraField = extra(10_106, 1, 0);
/// Ottla's own tagged field in that response: 1 if the cluster has a namespace besides `default`, and 0 if not.
pub const HAS_NAMESPACES: ExtraField = extra(10_107, 1, -1);

impl ExtraField {
    /// Its value, or its default.
    pub fn get(self, fields: &TaggedFields) -> i128 {
        let Some(bytes) = fields.get(&self.tag).filter(|bytes| bytes.len() == self.bytes) else {
            return self.default;
        };
        bytes[1..]
            .iter()
            .fold(bytes[0].cast_signed().into(), |value, byte| value << 8 | i128::from(*byte))
    }

    /// The tagged field with a value. Use it only in a version that has the field.
    pub fn with(self, value: impl Into<i128>) -> (i32, Bytes) {
        (self.tag, Bytes::copy_from_slice(&value.into().to_be_bytes()[16 - self.bytes..]))
    }
}

/// A string that its struct lacks. It is null without its tagged field.
#[derive(Clone, Copy, Debug)]
pub struct ExtraText {
    tag: i32,
}

impl ExtraText {
    /// Its value.
    pub fn get(self, fields: &TaggedFields) -> Option<StrBytes> {
        StrBytes::from_utf8(fields.get(&self.tag)?.clone()).ok()
    }

    /// The tagged field with a value. Use it only in a version that has the field.
    pub fn with(self, text: StrBytes) -> (i32, Bytes) {
        (self.tag, text.into_bytes())
    }
}

/// Fields of a structure in a flexible version.
#[derive(Clone, Copy, Debug)]
enum LayoutPart {
    /// Fields of this many bytes together.
    Fixed(usize),
    /// A list of numbers of this many bytes each, or a string.
    Numbers(usize),
    List(MessageLayout),
    Inner(MessageLayout),
    /// A field of the new version only.
    Added(ExtraField),
    AddedText(ExtraText),
    /// A string of the previous version only.
    RemovedText,
}

/// Bytes that are no such message, or a struct with a field that the version lacks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MessageError(pub String);

/// The codec of one version of a request or response.
#[derive(Clone, Copy, Debug)]
pub struct MessageCodec {
    /// The version of the struct.
    pub struct_version: i16,
    layout: MessageLayout,
}

impl MessageCodec {
    /// That of a request.
    pub fn request(key: ApiKey, version: i16) -> Self {
        Self::new(version, layouts::of_request(key, version))
    }

    /// That of a response.
    pub fn response(key: ApiKey, version: i16) -> Self {
        Self::new(version, layouts::of_response(key, version))
    }

    fn new(version: i16, layout: Option<MessageLayout>) -> Self {
        Self {
            struct_version: version - i16::from(layout.is_some()),
            layout: layout.unwrap_or_default(),
        }
    }

    /// Removes a message from `body`.
    pub fn decode<M: Decodable>(self, body: &mut Bytes) -> Result<M, MessageError> {
        *body = self.for_struct(std::mem::take(body))?;
        M::decode(body, self.struct_version).map_err(|error| MessageError(error.to_string()))
    }

    /// The bytes of a message.
    pub fn encode(self, message: &impl Encodable) -> Result<Bytes, MessageError> {
        let mut body = BytesMut::with_capacity(self.length(message)?);
        message
            .encode(&mut body, self.struct_version)
            .map_err(|error| MessageError(error.to_string()))?;
        self.convert(body.freeze(), true)
    }

    /// Their length. It differs by a few bytes for each added field.
    pub fn length(self, message: &impl Encodable) -> Result<usize, MessageError> {
        message.compute_size(self.struct_version).map_err(|error| MessageError(error.to_string()))
    }

    /// A message from the wire, in the version of its struct. Bytes after it stay.
    pub fn for_struct(self, body: Bytes) -> Result<Bytes, MessageError> {
        self.convert(body, false)
    }

    fn convert(self, body: Bytes, is_for_wire: bool) -> Result<Bytes, MessageError> {
        if self.layout.is_empty() {
            return Ok(body);
        }
        let mut copy =
            LayoutCopy { out: BytesMut::with_capacity(body.len()), rest: body, is_for_wire };
        copy.structure(self.layout)
            .ok_or_else(|| MessageError("the message is truncated".to_owned()))?;
        copy.out.put(copy.rest);
        Ok(copy.out.freeze())
    }
}

/// Copies a message into the other version. Every element takes a byte at least, so a false count ends with the bytes.
struct LayoutCopy {
    rest: Bytes,
    out: BytesMut,
    is_for_wire: bool,
}

impl LayoutCopy {
    fn structure(&mut self, layout: MessageLayout) -> Option<()> {
        // The added fields: from the wire their values, and for the wire their places.
        let mut values = Vec::new();
        let mut places = Vec::new();
        for part in layout {
            match *part {
                LayoutPart::Fixed(bytes) => self.copy(bytes)?,
                LayoutPart::Numbers(bytes) => {
                    let count = self.copy_count()?;
                    self.copy(count.checked_mul(bytes)?)?;
                }
                LayoutPart::List(element) => {
                    (0..self.copy_count()?).try_for_each(|_| self.structure(element))?
                }
                LayoutPart::Inner(inner) => self.structure(inner)?,
                LayoutPart::Added(_) | LayoutPart::AddedText(_) if self.is_for_wire => {
                    places.push((*part, self.out.len()));
                }
                LayoutPart::Added(field) => values.push((field.tag, Some(self.take(field.bytes)?))),
                LayoutPart::AddedText(field) => values.push((field.tag, self.text()?)),
                LayoutPart::RemovedText if self.is_for_wire => drop(self.text()?),
                LayoutPart::RemovedText => self.out.put_u8(1),
            }
        }
        let mut tagged = TaggedFields::new();
        for _ in 0..self.varint()? {
            let (tag, length) = (self.varint()?, self.varint()?);
            tagged.entry(tag.cast_signed()).or_insert(self.take(length as usize)?);
        }
        for (tag, value) in values {
            tagged.remove(&tag);
            tagged.extend(value.map(|value| (tag, value)));
        }
        for (part, at) in places.into_iter().rev() {
            self.insert(part, at, &mut tagged);
        }
        varint::put(&mut self.out, tagged.len() as u64);
        for (tag, value) in tagged {
            varint::put(&mut self.out, tag.cast_unsigned().into());
            varint::put(&mut self.out, value.len() as u64);
            self.out.put(value);
        }
        Some(())
    }

    /// Moves an added field from the tagged fields to its place.
    fn insert(&mut self, part: LayoutPart, at: usize, tagged: &mut TaggedFields) {
        let behind = self.out[at..].to_vec();
        self.out.truncate(at);
        match part {
            LayoutPart::Added(field) => {
                self.out.put(field.with(field.get(tagged)).1);
                tagged.remove(&field.tag);
            }
            LayoutPart::AddedText(field) => {
                let text = tagged.remove(&field.tag);
                varint::put(&mut self.out, text.as_ref().map_or(0, |text| text.len() as u64 + 1));
                self.out.put(text.unwrap_or_default());
            }
            _ => unreachable!("only added fields have places"),
        }
        self.out.put_slice(&behind);
    }

    /// Removes a string; the inner `None` is null.
    fn text(&mut self) -> Option<Option<Bytes>> {
        match self.varint()?.checked_sub(1) {
            Some(length) => self.take(length as usize).map(Some),
            None => Some(None),
        }
    }

    fn varint(&mut self) -> Option<u32> {
        take_unsigned_varint(&mut self.rest).ok()
    }

    fn take(&mut self, bytes: usize) -> Option<Bytes> {
        (bytes <= self.rest.len()).then(|| self.rest.split_to(bytes))
    }

    fn copy(&mut self, bytes: usize) -> Option<()> {
        self.out.put_slice(self.rest.get(..bytes)?);
        self.rest.advance(bytes);
        Some(())
    }

    fn copy_count(&mut self) -> Option<usize> {
        let count = self.varint()?;
        varint::put(&mut self.out, count.into());
        Some(count.saturating_sub(1) as usize)
    }
}

//! A record's key or value without its framing.

/// The serialized data of a key or value.
#[derive(Debug, Clone, Copy)]
pub struct SchemaPayload<'a> {
    /// Protobuf's path to the message in its file. It is empty for the other formats.
    pub message_indexes: &'a [u32],
    /// The data after the prefix and the indexes.
    pub bytes: &'a [u8],
}

impl<'a> SchemaPayload<'a> {
    /// A payload without message indexes.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { message_indexes: &[], bytes }
    }
}

/// The owned form of a [`SchemaPayload`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedPayload {
    /// Protobuf's path to the message in its file. It is empty for the other formats.
    pub message_indexes: Vec<u32>,
    /// The serialized data.
    pub bytes: Vec<u8>,
}

impl EncodedPayload {
    /// Borrows the payload.
    pub fn as_payload(&self) -> SchemaPayload<'_> {
        SchemaPayload { message_indexes: &self.message_indexes, bytes: &self.bytes }
    }
}

/// The way in which a record names its schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaKey {
    /// The number that the registry assigned.
    Id(i32),
    /// The GUID, which is the same in every registry.
    Guid([u8; 16]),
}

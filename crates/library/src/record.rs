//! Records, and their decoding from batches.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{FetchedRecord, PlainBatch};
use uuid::Uuid;

use crate::error::{Error, ErrorKind, Result};
use crate::limits::{DECODED_BYTES, HEADERS_MAX};

/// The name and the value of a header. A name may repeat.
pub type Header = (Bytes, Option<Bytes>);

/// A record to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Record {
    /// Records with the same key have the same partition, the one that Kafka's Java client chooses.
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Its headers, in order.
    pub headers: Vec<Header>,
    /// In milliseconds since 1970; `None`: the present time.
    pub timestamp: Option<i64>,
    /// `None`: by its key. The records of one send without a key share a partition.
    pub partition: Option<i32>,
}

impl Record {
    /// A record with a value.
    pub fn new(value: impl Into<Bytes>) -> Self {
        Self { value: Some(value.into()), ..Self::default() }
    }

    /// A record that deletes its key from a compacted topic.
    pub fn tombstone(key: impl Into<Bytes>) -> Self {
        Self::default().with_key(key)
    }

    /// The same with a key.
    #[must_use]
    pub fn with_key(self, key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// The same with one more header.
    #[must_use]
    pub fn with_header(mut self, name: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        self.headers.push((name.into(), Some(value.into())));
        self
    }

    /// The same with a timestamp.
    #[must_use]
    pub fn with_timestamp(self, milliseconds: i64) -> Self {
        Self { timestamp: Some(milliseconds), ..self }
    }

    /// The same for one partition.
    #[must_use]
    pub fn with_partition(self, partition: i32) -> Self {
        Self { partition: Some(partition), ..self }
    }

    pub(crate) fn content(&self) -> FetchedRecord<'_> {
        let headers = self.headers.iter().map(|(name, value)| (&name[..], value.as_deref()));
        FetchedRecord {
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: headers.collect(),
            ..FetchedRecord::default()
        }
    }
}

/// The place of a record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
}

/// A record that was read. Its bytes share the memory of their batch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredRecord {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// In milliseconds since 1970; −1 for none.
    pub timestamp: i64,
    /// `None` is null.
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Its headers, in order.
    pub headers: Vec<Header>,
    /// In a share group the number of this delivery, from 1. Otherwise 0.
    pub delivery_count: u16,
}

impl StoredRecord {
    /// Its place.
    pub fn position(&self) -> Position {
        Position { topic: Arc::clone(&self.topic), partition: self.partition, offset: self.offset }
    }
}

/// A partition of one incarnation of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartitionKey {
    pub topic_id: Uuid,
    pub index: i32,
    pub topic: Arc<str>,
}

impl fmt::Display for PartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "topic {}, partition {}", self.topic, self.index)
    }
}

impl PartitionKey {
    pub fn damage(&self, reason: &dyn fmt::Display) -> Error {
        let message = format!("{self}: cannot read a batch: {reason}; run `ottla fsck --deep`");
        Error::new(ErrorKind::Other, message)
    }
}

/// The records of one poll, while they are decoded.
#[derive(Default)]
pub(crate) struct RecordDecoder {
    pub records: Vec<StoredRecord>,
    bytes: usize,
    scratch: Scratch,
}

impl RecordDecoder {
    /// Whether the poll has enough.
    pub fn is_full(&self) -> bool {
        self.bytes >= DECODED_BYTES
    }

    /// Adds the records of a batch. `delivery_count` has `None` for an offset that is not wanted.
    pub fn add(
        &mut self,
        partition: &PartitionKey,
        batch: &[u8],
        delivery_count: impl Fn(i64) -> Option<u16>,
    ) -> Result<()> {
        let plain =
            PlainBatch::new(batch, &mut self.scratch).map_err(|error| partition.damage(&error))?;
        self.bytes += plain.plain_bytes();
        for record in plain.records_within(HEADERS_MAX + 1) {
            let record = record.ok_or_else(|| partition.damage(&"a record is malformed"))?;
            let Some(delivery_count) = delivery_count(record.offset) else { continue };
            if record.headers.len() > HEADERS_MAX {
                let reason = format!("a record has more than {HEADERS_MAX} headers");
                return Err(partition.damage(&reason));
            }
            self.bytes += size_of::<StoredRecord>() + record.headers.len() * size_of::<Header>();
            let share = |part| plain.share(part);
            let headers =
                record.headers.iter().map(|(name, value)| (share(name), value.map(share)));
            self.records.push(StoredRecord {
                topic: Arc::clone(&partition.topic),
                partition: partition.index,
                offset: record.offset,
                timestamp: record.timestamp,
                key: record.key.map(share),
                value: record.value.map(share),
                headers: headers.collect(),
                delivery_count,
            });
        }
        Ok(())
    }
}

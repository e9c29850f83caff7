//! Records without their batches.

use bytes::Bytes;
use ottla_model::TimestampMs;
use ottla_wire::fetched::FetchedRecord;

/// The name and the value of a header. A name may repeat.
pub type RecordHeader = (Bytes, Option<Bytes>);

/// A record to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewRecord {
    /// `None` is null.
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Its headers, in order.
    pub headers: Vec<RecordHeader>,
    /// `None`: the present time.
    pub timestamp: Option<TimestampMs>,
    /// `None`: the partitioner chooses one.
    pub partition: Option<i32>,
}

impl NewRecord {
    /// Its key, its value and its headers, for a batch.
    pub fn content(&self) -> FetchedRecord<'_> {
        FetchedRecord {
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: self
                .headers
                .iter()
                .map(|(name, value)| (&name[..], value.as_deref()))
                .collect(),
            ..FetchedRecord::default()
        }
    }
}

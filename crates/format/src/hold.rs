//! A hold: a document that keeps records of one topic from retention and from key compaction.
//!
//! No rule of `apply` reads it. The leader does, when it plans trims and merges.

use std::sync::Arc;

use bytes::Bytes;
use ottla_model::{Offset, PartitionIndex, TimestampMs, TopicId};

use crate::codec::ByteReader;
use crate::command::DocumentRange;
use crate::wire_value::{WireValue as _, wire_struct};

/// The records that one holder still needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordHold {
    /// The first held offset of each partition. All records of further partitions are held.
    pub offsets: Vec<Offset>,
    /// The wall-clock time at which the hold ends. `None`: the topic's `ottla.retention.hold.max.ms` bounds it.
    pub until: Option<TimestampMs>,
}

wire_struct!(RecordHold { offsets, until });

impl RecordHold {
    /// The holder that is the topic's table. Until it has a document, it holds all records.
    pub const OF_TABLE: &str = "table";

    /// The beginning of the holder that is a link. It holds the records that the applications of its source still need.
    pub const OF_LINK: &str = "link ";

    const VERSION: u8 = 1;

    /// The key of one holder's document.
    pub fn key(topic: TopicId, holder: &str) -> Arc<str> {
        format!("hold\0{:032x}\0{holder}", topic.0).into()
    }

    /// The documents of all holders.
    pub fn all_of(topic: TopicId) -> DocumentRange {
        DocumentRange::Prefix(Self::key(topic, ""))
    }

    /// The documents of all topics.
    pub fn all() -> DocumentRange {
        DocumentRange::Prefix("hold\0".into())
    }

    /// The topic and the holder of a key.
    pub fn parse_key(key: &str) -> Option<(TopicId, &str)> {
        let (topic, holder) = key.strip_prefix("hold\0")?.split_once('\0')?;
        Some((TopicId(u128::from_str_radix(topic, 16).ok()?), holder))
    }

    /// The first held offset of a partition.
    pub fn start(&self, partition: PartitionIndex) -> Offset {
        let offset = usize::try_from(partition.0).ok().and_then(|index| self.offsets.get(index));
        offset.copied().unwrap_or(Offset::ZERO)
    }

    /// The value of its document.
    pub fn encode(&self) -> Bytes {
        let mut bytes = vec![Self::VERSION];
        self.put(&mut bytes);
        bytes.into()
    }

    /// Reads a document. One that is unknown holds all records, within the topic's bound.
    pub fn decode(value: &[u8]) -> Self {
        let body = value.strip_prefix(&[Self::VERSION]).unwrap_or_default();
        Self::read(&mut ByteReader::new(body), "hold").unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_is_read_back_and_a_damaged_one_holds_all() {
        let hold = RecordHold { offsets: vec![Offset(3), Offset(5)], until: Some(TimestampMs(7)) };
        let bytes = hold.encode();
        assert_eq!(RecordHold::decode(&bytes), hold);
        assert_eq!([1, 2].map(|index| hold.start(PartitionIndex(index))), [Offset(5), Offset(0)]);
        for length in 0..bytes.len() {
            assert_eq!(RecordHold::decode(&bytes[..length]), RecordHold::default());
        }
    }
}

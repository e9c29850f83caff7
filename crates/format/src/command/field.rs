//! The trait of everything that a command consists of, and the fields that many commands share.

use ottla_model::{
    AppliedIndex, Attempt, BrokerAuthor, BrokerEpoch, BrokerId, FeatureLevel, GroupId, JobId,
    JobOutput, LeaderEpoch, LeaseEpoch, ObjectId, ObjectSeq, Offset, PartitionId, PartitionIndex,
    ProducerEpoch, ProducerId, ProducerIdAndEpoch, TimestampMs, TopicId,
};

use super::texts::{TextCheck, check_text};
use crate::codec::{ByteReader, Result, put_text, put_varint};
use crate::limits::GROUP_ID_BYTES_MAX;
use crate::wire_value::WireValue;

/// A field of a command, or a struct of its fields.
///
/// `String` is none on purpose: the type of a text says how long it may be.
pub(super) trait CommandField: Sized {
    /// The lowest version of the command that can express this value.
    fn version(&self) -> u8 {
        1
    }

    /// Appends its bytes in the log.
    fn encode(&self, out: &mut Vec<u8>);

    /// Reads it from a command of a known `version`.
    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self>;

    /// Checks the texts that the state would store against [`crate::limits`].
    fn check_texts(&self) -> TextCheck {
        Ok(())
    }
}

/// A field that commands have lists of.
pub(super) trait ListedField: CommandField {
    /// The fewest bytes of one, for [`ByteReader::count`].
    const BYTES_MIN: usize;

    /// The name of the list's count in errors.
    const COUNT: &'static str;
}

/// Numbers with their names in errors. They have the same bytes in the log as between nodes.
macro_rules! number_fields {
    ($($type:ty: $what:literal,)*) => {
        $(impl CommandField for $type {
            fn encode(&self, out: &mut Vec<u8>) {
                self.put(out);
            }

            fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
                Self::read(r, $what)
            }
        })*
    };
}

number_fields! {
    bool: "flag",
    i32: "number",
    i64: "number",
    u32: "number",
    u64: "number",
    AppliedIndex: "log index",
    Attempt: "attempt",
    BrokerEpoch: "broker epoch",
    BrokerId: "broker id",
    FeatureLevel: "feature level",
    JobId: "job",
    JobOutput: "output",
    LeaderEpoch: "leader epoch",
    LeaseEpoch: "lease epoch",
    ObjectId: "object id",
    ObjectSeq: "object sequence",
    Offset: "offset",
    PartitionIndex: "partition index",
    ProducerEpoch: "producer epoch",
    ProducerId: "producer id",
    ProducerIdAndEpoch: "producer",
    TimestampMs: "replicated time",
    TopicId: "topic id",
}

/// `broker zigzag · broker epoch varint`
impl CommandField for BrokerAuthor {
    fn encode(&self, out: &mut Vec<u8>) {
        self.broker.encode(out);
        self.epoch.encode(out);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        Ok(Self { broker: BrokerId::decode(r, version)?, epoch: BrokerEpoch::decode(r, version)? })
    }
}

impl ListedField for BrokerAuthor {
    const BYTES_MIN: usize = 2;
    const COUNT: &'static str = "broker count";
}

/// `topic u128 · index zigzag`
impl CommandField for PartitionId {
    fn encode(&self, out: &mut Vec<u8>) {
        self.topic.encode(out);
        self.index.encode(out);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        Ok(Self { topic: TopicId::decode(r, version)?, index: PartitionIndex::decode(r, version)? })
    }
}

impl ListedField for PartitionId {
    const BYTES_MIN: usize = 17;
    const COUNT: &'static str = "partition count";
}

/// `id text`
impl CommandField for GroupId {
    fn encode(&self, out: &mut Vec<u8>) {
        put_text(out, self.as_str());
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        r.text("group id").map(Self::from)
    }

    fn check_texts(&self) -> TextCheck {
        check_text("the group id", self.as_str().len(), GROUP_ID_BYTES_MAX)
    }
}

/// `count varint · items`
impl<T: ListedField> CommandField for Vec<T> {
    fn version(&self) -> u8 {
        self.iter().map(T::version).max().unwrap_or(1)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.len() as u64);
        self.iter().for_each(|item| item.encode(out));
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let count = r.count(T::BYTES_MIN, T::COUNT)?;
        let mut items = Self::with_capacity(count);
        for _ in 0..count {
            items.push(T::decode(r, version)?);
        }
        Ok(items)
    }

    fn check_texts(&self) -> TextCheck {
        self.iter().try_for_each(T::check_texts)
    }
}

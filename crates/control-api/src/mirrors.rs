//! Mirrored topics: their hidden configs, their positions, and the health of their links.

use std::collections::BTreeMap;

use ottla_format::codec::ByteReader;
use ottla_format::wire_value::{WireValue as _, wire_struct};
use ottla_model::{Offset, PartitionId, ProducerId, TimestampMs};

use crate::PartitionBounds;

/// The kind of the stored job of a link.
pub const LINK_JOB_KIND: &str = "link";

/// A link that is spread over several brokers has further jobs of that kind. Each has the link's name, this character and
/// a number. No name of a link has the character.
pub const LINK_PART_SEPARATOR: char = '/';

/// The leader epoch of a committed offset that a link has copied. No record of Ottla has it.
pub const COPIED_OFFSET_EPOCH: i32 = 0;

/// The topic configs of mirrors. Clients cannot set them, and see one only when they ask for its name.
pub struct MirrorConfigs;

impl MirrorConfigs {
    /// The name of the link. While it is set, only that link appends to the topic.
    pub const LINK: &str = "ottla.mirror.link";
    /// The ids of the source's cluster and topic, with a slash between them. It stays after a switch.
    pub const SOURCE: &str = "ottla.mirror.source";
    /// The reason why the link has stopped copying.
    pub const STOPPED: &str = "ottla.mirror.stopped";
    /// `true` while a compacted mirror may lack tombstones that the source has removed before they were copied.
    pub const UNCHECKED: &str = "ottla.mirror.unchecked";
    /// The link that has mirrored the topic until its switch.
    pub const FORMER_LINK: &str = "ottla.mirror.former.link";
    /// The last stable offsets at the switch, with commas between them. Not set if they are too many for a config.
    pub const SWITCHED_AT: &str = "ottla.mirror.switched.at";
    /// The context of the registry into which the link copies the schemas of its records. A dot alone is the default one.
    pub const SCHEMAS: &str = "ottla.mirror.schemas";
    /// One more than the number that the source's topic has, where a topic without one has 0. Of two topics that have each
    /// mirrored the other, the one with the higher number was switched last.
    pub const GENERATION: &str = "ottla.mirror.generation";
    /// `true` once the mirror of an Ottla has met a transaction. Only the link's own job copies it then.
    pub const TRANSACTIONAL: &str = "ottla.mirror.transactional";
    /// All of them.
    pub const ALL: [&str; 9] = [
        Self::LINK,
        Self::SOURCE,
        Self::STOPPED,
        Self::UNCHECKED,
        Self::FORMER_LINK,
        Self::SWITCHED_AT,
        Self::SCHEMAS,
        Self::GENERATION,
        Self::TRANSACTIONAL,
    ];

    /// The offsets of [`Self::SWITCHED_AT`].
    pub fn switched_at(configs: &BTreeMap<String, String>) -> Option<Vec<Offset>> {
        let offsets = configs.get(Self::SWITCHED_AT)?.split(',');
        offsets.map(|offset| offset.parse().ok().filter(|at| *at >= 0).map(Offset)).collect()
    }
}

/// The end of a partition, from which a link continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorPosition {
    /// The partition.
    pub partition: PartitionId,
    /// Its offsets.
    pub bounds: PartitionBounds,
    /// The largest timestamp of its last extent.
    pub last_timestamp: TimestampMs,
    /// The producers of its open transactions.
    pub open: Vec<ProducerId>,
}

wire_struct!(MirrorPosition { partition, bounds, last_timestamp, open });

/// The checkpoint of a link's job: the last observations of its worker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkHealth {
    /// The wall-clock time of the source's last answer; 0 before the first. An idle link renews it every ten minutes.
    pub contact: TimestampMs,
    /// The offsets that the source had then, and this cluster had not.
    pub lag_records: u64,
    /// The time for which the oldest of them had been known.
    pub lag_ms: u64,
    /// Why the source cannot be read.
    pub source_error: Option<String>,
    /// The first of the things that the link should copy and cannot, each in a line.
    pub problems: Vec<String>,
}

wire_struct!(LinkHealth { contact, lag_records, lag_ms, source_error, problems });

impl LinkHealth {
    const VERSION: u8 = 1;

    /// Its bytes as a checkpoint.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![Self::VERSION];
        self.put(&mut bytes);
        bytes
    }

    /// Reads a checkpoint. One that is empty or unknown says nothing.
    pub fn decode(checkpoint: &[u8]) -> Self {
        let body = checkpoint.strip_prefix(&[Self::VERSION]).unwrap_or_default();
        Self::read(&mut ByteReader::new(body), "health of a link").unwrap_or_default()
    }
}

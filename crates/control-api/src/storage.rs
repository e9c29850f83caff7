//! What the control plane knows of a cluster's storage, for the tools that show and check it.

use ottla_format::wire_value::wire_struct;
use ottla_model::{ObjectId, ObjectName, TimestampMs, TopicId, TopicName};

/// An object of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownObject {
    /// Its number.
    pub id: ObjectId,
    /// Its name.
    pub name: ObjectName,
    /// Its length in bytes.
    pub size: u64,
    /// Bytes of its live extents.
    pub live_bytes: u64,
    /// The number of its live extents. Those that one index object lists count as one.
    pub extents: u32,
    /// How many merges its records have been through.
    pub level: u8,
    /// When it lost its last extent, in replicated time; `None`: it has some.
    pub condemned_at: Option<TimestampMs>,
}

impl KnownObject {
    /// Whether it is an index object.
    pub fn is_index(&self) -> bool {
        ottla_format::state::is_index_level(self.level)
    }
}

wire_struct!(KnownObject { id, name, size, live_bytes, extents, level, condemned_at });

/// The records of a topic, where they are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicStorage {
    /// The topic.
    pub topic: TopicId,
    /// Its name.
    pub name: TopicName,
    /// The number of its partitions.
    pub partitions: u64,
    /// What is in objects, by the number of merges behind them: the first entry is for objects as
    /// brokers wrote them.
    pub levels: Vec<ExtentTotals>,
}

wire_struct!(TopicStorage { topic, name, partitions, levels });

/// Extents, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExtentTotals {
    /// Their number.
    pub extents: u64,
    /// Their bytes.
    pub bytes: u64,
}

wire_struct!(ExtentTotals { extents, bytes });

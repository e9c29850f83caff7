//! The partition of a new record.

use ottla_wire::key_hash::{java_hash, librdkafka_hash};

/// The rule that gives a record with a key its partition. The records without a key of one send share a partition,
/// and the next send takes the next one.
#[derive(Clone, Copy, Debug, Default)]
pub enum Partitioner {
    /// As the Java client.
    #[default]
    Java,
    /// As librdkafka's default, for which an empty key is none.
    Librdkafka,
    /// A hash of the key, modulo the number of partitions.
    Hash(fn(&[u8]) -> u32),
}

impl Partitioner {
    /// The partition of a record, among `partitions`. `turn` chooses that of a record without a key.
    pub fn partition(self, key: Option<&[u8]>, partitions: i32, turn: u32) -> i32 {
        let hash = match (self, key) {
            (_, None) | (Self::Librdkafka, Some([])) => turn,
            (Self::Java, Some(key)) => java_hash(key),
            (Self::Librdkafka, Some(key)) => librdkafka_hash(key),
            (Self::Hash(hash), Some(key)) => hash(key),
        };
        (hash % partitions.unsigned_abs().max(1)).cast_signed()
    }
}

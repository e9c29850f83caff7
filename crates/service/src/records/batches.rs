//! The partitions and the batches of new records.

use std::collections::{BTreeMap, VecDeque};

use ottla_model::TimestampMs;
use ottla_wire::batch::Compression;
use ottla_wire::batch::builder::{BatchBuilder, RecordDeltas};
use ottla_wire::key_hash::{java_hash, librdkafka_hash};

use super::NewRecord;

/// The bytes of a batch before its compression, unless one record has more, or the topic accepts less.
pub(super) const BATCH_BYTES: usize = 512 << 10;

/// A level that costs little time, for gzip and zstd.
const COMPRESSION_LEVEL: i32 = 3;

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

/// The terms of the batches of one send.
#[derive(Clone, Copy)]
pub(super) struct BatchRules {
    pub partitioner: Partitioner,
    pub compression: Compression,
    pub partitions: i32,
    /// The number of the send.
    pub turn: u32,
    pub bytes_max: usize,
    pub now: TimestampMs,
}

/// A batch without its producer and its sequence.
pub(super) struct OpenBatch {
    pub builder: BatchBuilder,
    /// The positions of its records in the send.
    pub places: Vec<usize>,
    pub base_time: TimestampMs,
    pub max_time: TimestampMs,
}

impl OpenBatch {
    /// Adds a record, unless the batch would exceed `bytes_max`, or cannot express its timestamp.
    fn push(
        &mut self,
        place: usize,
        record: &NewRecord,
        time: TimestampMs,
        bytes_max: usize,
    ) -> bool {
        let Some(time_ms) = time.0.checked_sub(self.base_time.0) else { return false };
        let deltas = RecordDeltas { offset: self.places.len() as i64, time_ms };
        let fits = self.builder.push_at(&record.content(), deltas, bytes_max);
        if fits {
            self.places.push(place);
            self.max_time = self.max_time.max(time);
        }
        fits
    }
}

/// The batches of each partition, in the order of the records.
pub(super) fn batches_of(
    records: &[NewRecord],
    rules: BatchRules,
) -> std::io::Result<BTreeMap<i32, VecDeque<OpenBatch>>> {
    let mut partitions: BTreeMap<i32, VecDeque<OpenBatch>> = BTreeMap::new();
    for (place, record) in records.iter().enumerate() {
        let chosen =
            || rules.partitioner.partition(record.key.as_deref(), rules.partitions, rules.turn);
        let batches = partitions.entry(record.partition.unwrap_or_else(chosen)).or_default();
        let time = record.timestamp.unwrap_or(rules.now);
        if batches.back_mut().is_none_or(|last| !last.push(place, record, time, rules.bytes_max)) {
            let builder = BatchBuilder::default();
            let mut batch =
                OpenBatch { builder, places: Vec::new(), base_time: time, max_time: time };
            // The write path refuses a record that is too large, and that one alone.
            assert!(batch.push(place, record, time, usize::MAX), "an empty batch takes any record");
            batches.push_back(batch);
        }
    }
    if rules.compression == Compression::None {
        return Ok(partitions);
    }
    for batch in partitions.values_mut().flatten() {
        let plain = std::mem::take(&mut batch.builder);
        let packed = plain.clone().compressed(rules.compression, COMPRESSION_LEVEL)?;
        // Random bytes grow, and might no longer fit.
        batch.builder = if packed.bytes() < plain.bytes() { packed } else { plain };
    }
    Ok(partitions)
}

//! The batches of new records.

use std::collections::{BTreeMap, VecDeque};

use ottla_model::TimestampMs;
use ottla_wire::batch::Compression;
use ottla_wire::batch::packer::{PackedBatch, USUAL_COMPRESSION_LEVEL};

use super::{NewRecord, Partitioner};

/// The bytes of a batch before its compression, unless one record has more, or the topic accepts less.
pub(super) const BATCH_BYTES: usize = 512 << 10;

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
    pub packed: PackedBatch,
    /// The positions of its records in the send.
    pub places: Vec<usize>,
}

/// The batches of each partition, in the order of the records.
pub(super) fn batches_of(
    records: &[NewRecord],
    rules: BatchRules,
) -> std::io::Result<BTreeMap<i32, VecDeque<OpenBatch>>> {
    let mut places: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
    for (place, record) in records.iter().enumerate() {
        let chosen =
            || rules.partitioner.partition(record.key.as_deref(), rules.partitions, rules.turn);
        places.entry(record.partition.unwrap_or_else(chosen)).or_default().push(place);
    }
    let content = |place: &usize| {
        let record = &records[*place];
        record.content().at(record.timestamp.unwrap_or(rules.now))
    };
    let mut partitions: BTreeMap<i32, VecDeque<OpenBatch>> = BTreeMap::new();
    for (partition, places) in places {
        let mut unpacked = &places[..];
        while !unpacked.is_empty() {
            let packed = PackedBatch::of_first(unpacked.iter().map(content), rules.bytes_max);
            let packed = packed.compressed(rules.compression, USUAL_COMPRESSION_LEVEL)?;
            let (places, later) = unpacked.split_at(packed.count());
            let batch = OpenBatch { packed, places: places.to_vec() };
            partitions.entry(partition).or_default().push_back(batch);
            unpacked = later;
        }
    }
    Ok(partitions)
}

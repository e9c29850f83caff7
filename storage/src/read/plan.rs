//! The arithmetic of a fetch: how the client's byte limit is divided among its partitions, and which
//! blocks hold the bytes. Functions over values, without I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use ottla_control_api::view::ObjectRef;
use ottla_model::ObjectName;

pub(super) use crate::cache::ReadRange;
use crate::cache::{BlockKey, block_ranges};

/// The client's byte limit of a fetch response. Partitions share it in the order of the request.
///
/// The first batch of the first partition that has one is sent whatever the limits (KIP-74). No other
/// partition has that privilege. One batch of each would let a response grow without bound, and would
/// starve the partitions at the end of the request.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseLimit {
    bytes_left: u64,
    min_one_batch: bool,
}

impl ResponseLimit {
    pub fn new(max_bytes: usize) -> Self {
        Self { bytes_left: max_bytes as u64, min_one_batch: true }
    }

    /// Whether the next batch is sent whatever its length, because the response has none.
    pub fn min_one_batch(&self) -> bool {
        self.min_one_batch
    }

    /// How many of a partition's `available` bytes to read. At least one when `min_one_batch` holds.
    pub fn bytes_to_read(&mut self, available: u64, partition_max: usize) -> u64 {
        let mut bytes = available.min(partition_max as u64).min(self.bytes_left);
        if available > 0 && self.min_one_batch {
            self.min_one_batch = false;
            bytes = bytes.max(1);
        }
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        bytes
    }

    /// How many of a partition's batches to send, given their lengths in offset order.
    pub fn select_batches(
        &mut self,
        lengths: impl IntoIterator<Item = usize>,
        partition_max: usize,
    ) -> usize {
        let limit = self.bytes_left.min(partition_max as u64);
        let (mut selected, mut bytes) = (0, 0);
        for length in lengths {
            let with_next = bytes + length as u64;
            if with_next > limit && !self.min_one_batch {
                break;
            }
            self.min_one_batch = false;
            (selected, bytes) = (selected + 1, with_next);
        }
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        selected
    }
}

/// The blocks of one object that hold some ranges of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectBlocks {
    pub object: Arc<ObjectRef>,
    /// Disjoint, in order, not touching.
    pub blocks: Vec<Range<u64>>,
}

/// The blocks that hold all ranges, each block once.
pub(super) fn blocks_of(ranges: &[ReadRange]) -> Vec<ObjectBlocks> {
    let mut objects: BTreeMap<ObjectName, (&Arc<ObjectRef>, BTreeSet<u64>)> = BTreeMap::new();
    for ReadRange { object, bytes, .. } in ranges {
        let (_, blocks) = objects.entry(object.name).or_insert_with(|| (object, BTreeSet::new()));
        blocks.extend(BlockKey::covering(bytes));
    }
    objects
        .into_values()
        .map(|(object, blocks)| ObjectBlocks {
            object: Arc::clone(object),
            blocks: block_ranges(blocks, u64::MAX),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use ottla_test_kit::values::extent;

    use super::*;
    use crate::limits::BLOCK_BYTES;

    /// The lengths of a partition's batches, and the partition's own limit.
    type Partition<'a> = (&'a [usize], usize);

    fn select(partitions: &[Partition<'_>], max_bytes: usize) -> Vec<usize> {
        let mut limit = ResponseLimit::new(max_bytes);
        let select =
            |(lengths, max): &Partition<'_>| limit.select_batches(lengths.iter().copied(), *max);
        partitions.iter().map(select).collect()
    }

    #[test]
    fn batches_are_selected_in_request_order_and_at_least_one() {
        let table: &[(&[Partition<'_>], usize, &[usize])] = &[
            // Enough for all.
            (&[(&[100, 100], 500), (&[100], 500)], 1_000, &[2, 1]),
            // The partition's own limit.
            (&[(&[100, 100, 100], 250), (&[100], 500)], 1_000, &[2, 1]),
            // The request's limit: the second partition gets the rest.
            (&[(&[100, 100], 500), (&[100, 100], 500)], 350, &[2, 1]),
            // One batch beyond all limits is sent, and nothing after it.
            (&[(&[5_000, 10], 100), (&[10], 100)], 1_000, &[1, 0]),
            // An oversized batch of a later partition is not sent.
            (&[(&[100], 500), (&[5_000], 500)], 1_000, &[1, 0]),
            // The privilege belongs to the first partition that has a batch.
            (&[(&[], 500), (&[5_000], 500), (&[10], 500)], 1_000, &[0, 1, 0]),
            // An oversized first batch counts in full.
            (&[(&[900], 100), (&[150], 500)], 1_000, &[1, 0]),
            (&[(&[900], 100), (&[100], 500)], 1_000, &[1, 1]),
            // Limits of zero still make progress.
            (&[(&[10, 10], 0), (&[10], 0)], 0, &[1, 0]),
            (&[], 10, &[]),
        ];
        for (partitions, max_bytes, selected) in table {
            assert_eq!(select(partitions, *max_bytes), *selected, "{partitions:?} {max_bytes}");
        }
    }

    #[test]
    fn eight_partitions_get_equal_shares_when_the_client_rotates_them() {
        let mut sent = [0usize; 8];
        for round in 0..8 {
            // The limit allows two partitions' worth; the client moves the served ones to the end.
            let order: Vec<usize> = (0..8).map(|i| (i + round * 2) % 8).collect();
            let partitions: [Partition<'_>; 8] = [(&[100; 20], 800); 8];
            for (partition, count) in order.iter().zip(select(&partitions, 1_600)) {
                sent[*partition] += count;
            }
        }
        assert_eq!(sent, [16; 8]);
    }

    #[test]
    fn bytes_to_read_are_divided_like_the_response() {
        let divide = |max_bytes| {
            let mut limit = ResponseLimit::new(max_bytes);
            [(0, 100), (1_000, 100), (50, 100), (1_000, 500)]
                .map(|(available, max)| limit.bytes_to_read(available, max))
        };
        assert_eq!(divide(400), [0, 100, 50, 250]);
        assert_eq!(divide(0), [0, 1, 0, 0]);
    }

    #[test]
    fn each_block_of_an_object_is_read_once() {
        let [object, other] = [1, 2].map(|seq| extent(0, 0, 0, 10, seq).object().cloned().unwrap());
        let range = |object: &Arc<ObjectRef>, start, end| ReadRange {
            object: Arc::clone(object),
            bytes: start..end,
            extent: start..end,
        };
        let ranges = [
            range(&object, 10, 20),
            range(&other, 0, 10),
            range(&object, 20, BLOCK_BYTES + 1),
            range(&object, BLOCK_BYTES + 1, BLOCK_BYTES + 2),
            range(&object, 4 * BLOCK_BYTES, 5 * BLOCK_BYTES),
            range(&object, 7, 7),
        ];
        let blocks = |object, blocks| ObjectBlocks { object, blocks };
        assert_eq!(
            blocks_of(&ranges),
            [
                blocks(Arc::clone(&object), vec![0..2, 4..5]),
                blocks(other, vec![Range { start: 0, end: 1 }]),
            ]
        );
    }
}

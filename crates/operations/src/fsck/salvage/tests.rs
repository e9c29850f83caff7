use ottla_model::{BytePosition, PartitionId, PartitionIndex, TimestampMs, TopicId};
use ottla_test_kit::batch::{changed, of_values};

use super::*;

const FIRST: i64 = 100;
/// The records in each batch.
const RECORDS: [usize; 5] = [2, 1, 3, 1, 2];
const LAYOUTS: [ExtentFlags; 2] = [ExtentFlags::NONE, ExtentFlags::FINAL_HEADERS];

/// An extent with its bytes, and the position and base offset of each batch.
struct Sample {
    extent: PlannedExtent,
    bytes: Vec<u8>,
    batches: Vec<(usize, i64)>,
}

impl Sample {
    fn new(flags: ExtentFlags) -> Self {
        Self::with_value(flags, b"value")
    }

    fn with_value(flags: ExtentFlags, value: &[u8]) -> Self {
        let (mut bytes, mut batches, mut next) = (Vec::new(), Vec::new(), FIRST);
        for records in RECORDS {
            let mut batch = of_values(&vec![value; records], next).to_vec();
            if flags == ExtentFlags::FINAL_HEADERS {
                let header = batch::patched_header(&batch, Offset(next), None).unwrap();
                batch[..BATCH_HEADER_BYTES].copy_from_slice(&header);
            }
            batches.push((bytes.len(), next));
            bytes.extend(batch);
            next += records as i64;
        }
        let extent = PlannedExtent {
            partition: PartitionId { topic: TopicId(1), index: PartitionIndex(0) },
            base_offset: Offset(FIRST),
            last_offset: Offset(next - 1),
            max_timestamp: TimestampMs(next),
            flags,
            input: 0,
            position: BytePosition(60),
            length: bytes.len() as u32,
        };
        Self { extent, bytes, batches }
    }

    /// The indexes of the saved batches. The parts cover the extent, and each batch has its own offsets.
    fn saved(&self, bytes: &[u8]) -> Vec<usize> {
        let (mut saved, mut next) = (Vec::new(), self.extent.base_offset);
        for SalvagedPart { extent, batch, .. } in salvage(&self.extent, bytes) {
            assert_eq!(extent.base_offset, next);
            next = extent.last_offset.plus(1);
            let Some(batch) = batch else { continue };
            let header = batch::check(&batch).unwrap();
            // The timestamp of a batch is its true offset.
            assert_eq!([header.base_timestamp, header.base_offset], [extent.base_offset.0; 2]);
            saved.extend(self.batches.iter().position(|(_, first)| *first == header.base_offset));
        }
        assert_eq!(next, self.extent.last_offset.plus(1));
        saved
    }
}

#[test]
fn a_flipped_bit_costs_its_own_batch_at_most() {
    for sample in LAYOUTS.map(Sample::new) {
        for bit in 0..8 * sample.bytes.len() {
            let mut bytes = sample.bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let hit = sample.batches.iter().rposition(|(start, _)| *start <= bit / 8).unwrap();
            let is_checksummed = bit / 8 - sample.batches[hit].0 > MAGIC_AT;
            let expected = (0..RECORDS.len()).filter(|at| *at != hit || !is_checksummed);
            assert_eq!(sample.saved(&bytes), expected.collect::<Vec<_>>(), "bit {bit}");
        }
    }
}

#[test]
fn damage_across_a_boundary_spares_the_batch_whose_checksum_is_right() {
    for sample in LAYOUTS.map(Sample::new) {
        let mut bytes = sample.bytes.clone();
        bytes[sample.batches[2].0 - 4..=sample.batches[2].0 + MAGIC_AT].fill(0xff);
        assert_eq!(sample.saved(&bytes), [0, 2, 3, 4]);
    }
}

#[test]
fn a_truncated_extent_keeps_its_whole_batches() {
    for sample in LAYOUTS.map(Sample::new) {
        for length in 0..sample.bytes.len() {
            let whole = sample.batches[1..].iter().filter(|(start, _)| *start <= length).count();
            assert_eq!(sample.saved(&sample.bytes[..length]), (0..whole).collect::<Vec<_>>());
        }
    }
}

#[test]
fn batches_between_damaged_records_are_counted_into_place() {
    for sample in LAYOUTS.map(Sample::new) {
        let mut bytes = sample.bytes.clone();
        for hit in [1, 3] {
            bytes[sample.batches[hit].0 + BATCH_HEADER_BYTES + 6] ^= 1;
        }
        assert_eq!(sample.saved(&bytes), [0, 2, 4]);
    }
}

#[test]
fn a_batch_between_destroyed_headers_is_saved_only_if_it_states_its_offset() {
    for (flags, expected) in LAYOUTS.into_iter().zip([&[0, 4][..], &[0, 2, 4]]) {
        let sample = Sample::new(flags);
        let mut bytes = sample.bytes.clone();
        for hit in [1, 3] {
            bytes[sample.batches[hit].0..][..BATCH_HEADER_BYTES].fill(0);
        }
        assert_eq!(sample.saved(&bytes), expected);
    }
}

#[test]
fn a_batch_inside_a_value_is_not_a_batch_of_the_partition() {
    let inner = of_values(&[b"inner"], 7);
    for flags in LAYOUTS {
        let sample = Sample::with_value(flags, &inner);
        let mut bytes = sample.bytes.clone();
        bytes[sample.batches[2].0 + 30] ^= 1;
        assert_eq!(sample.saved(&bytes), [0, 1, 3, 4]);
    }
}

#[test]
fn intact_batches_with_another_number_of_records_are_not_those_of_the_extent() {
    let mut sample = Sample::new(ExtentFlags::NONE);
    sample.extent.last_offset = sample.extent.last_offset.plus(1);
    assert_eq!(sample.saved(&sample.bytes), [] as [usize; 0]);
}

#[test]
fn compacted_batches_keep_their_offsets_whichever_bit_is_flipped() {
    let mut sample = Sample::new(ExtentFlags::FINAL_HEADERS);
    (sample.bytes, sample.batches, sample.extent.last_offset) = (vec![], vec![], Offset(132));
    for (first, follows_gap) in [(102, true), (105, false), (120, true), (123, false), (130, true)]
    {
        // One record remains of three.
        let thinned = changed(&of_values(&[b"value"], first), |bytes| bytes[26] = 2);
        let header = batch::patched_header(&thinned, Offset(first), None).unwrap();
        sample.batches.push((sample.bytes.len(), first));
        sample.bytes.extend(if follows_gap { batch::with_gap_mark(header) } else { header });
        sample.bytes.extend(&thinned[BATCH_HEADER_BYTES..]);
    }
    sample.extent.length = sample.bytes.len() as u32;
    for bit in 0..8 * sample.bytes.len() {
        let mut bytes = sample.bytes.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let hit = sample.batches.iter().rposition(|(start, _)| *start <= bit / 8).unwrap();
        let saved = sample.saved(&bytes);
        assert!((0..5).all(|at| at == hit || saved.contains(&at)), "bit {bit}: {saved:?}");
        let first = Offset(sample.batches[hit].1);
        for part in salvage(&sample.extent, &bytes).iter().filter(|part| part.batch.is_none()) {
            let has_hit = (part.extent.base_offset..=part.extent.last_offset).contains(&first);
            assert_eq!(part.is_gap, !has_hit, "bit {bit}: {part:?}");
        }
    }
}

//! The batches of one partition in a fetch, as a consumer of committed records sees them.
//!
//! A response contains the batches of aborted transactions and the markers, and lists the aborted transactions. The
//! reader leaves those batches out, but moves its position behind them.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::batch::{self, BatchHeader};
use crate::batch_error::BatchError;
use crate::fetched::end_of;

/// The whole batches of one partition in a response.
#[derive(Clone, Debug, Default)]
pub struct FetchedBatches {
    /// The batches, one after the other.
    pub bytes: Bytes,
    /// The producer id and the first offset of each aborted transaction among them.
    pub aborted: Vec<(i64, i64)>,
}

/// One batch of a fetch, with its bytes as a `B`.
#[derive(Clone, Copy, Debug)]
pub struct FetchedBatch<B> {
    /// Its header.
    pub header: BatchHeader,
    /// All its bytes.
    pub bytes: B,
    /// Whether it belongs to an aborted transaction.
    pub is_aborted: bool,
}

impl FetchedBatches {
    /// The batches in their order, with an error for a damaged header or marker.
    ///
    /// A reader checks the checksum of each batch that it decodes. It decodes no marker, so markers are checked here:
    /// otherwise one flipped bit could make a batch of records look like a marker, and the reader would skip it.
    pub fn iter(&self) -> impl Iterator<Item = Result<FetchedBatch<&[u8]>, BatchError>> {
        let checked = batch::walk(&self.bytes).map(|walked| {
            let (header, bytes) = walked?;
            if header.is_control() {
                batch::check(bytes)?;
            }
            Ok((header, bytes))
        });
        mark_aborted(checked, self.aborted.clone())
    }
}

impl<B> FetchedBatch<B> {
    /// The offset behind the batch, from which a reader continues.
    pub fn end(&self) -> i64 {
        end_of(&self.header)
    }

    /// Whether a consumer gets its records: it is no marker, and is not aborted.
    pub fn is_visible(&self) -> bool {
        !self.is_aborted && !self.header.is_control()
    }

    /// Whether a consumer at this position gets records of it. A fetch begins with the batch that contains the position.
    pub fn is_visible_from(&self, position: i64) -> bool {
        self.is_visible() && self.end() > position
    }
}

/// Decides for each batch of a response whether it is aborted. `aborted` is as in [`FetchedBatches`].
pub fn mark_aborted<B, E>(
    batches: impl Iterator<Item = Result<(BatchHeader, B), E>>,
    aborted: Vec<(i64, i64)>,
) -> impl Iterator<Item = Result<FetchedBatch<B>, E>> {
    let mut producers = AbortedProducers::new(aborted);
    batches.map(move |batch| {
        let (header, bytes) = batch?;
        Ok(FetchedBatch { header, bytes, is_aborted: producers.is_aborted(&header) })
    })
}

/// The aborted transactions of one partition in a response, while its batches pass.
struct AbortedProducers {
    /// Those that have not begun yet, the first one last.
    listed: Vec<(i64, i64)>,
    begun: BTreeSet<i64>,
}

impl AbortedProducers {
    /// Takes the producer id and the first offset of each.
    fn new(mut listed: Vec<(i64, i64)>) -> Self {
        listed.sort_by_key(|(_, first)| std::cmp::Reverse(*first));
        Self { listed, begun: BTreeSet::new() }
    }

    /// Whether the next batch belongs to one of them. A marker ends its transaction.
    fn is_aborted(&mut self, header: &BatchHeader) -> bool {
        while let Some((producer, _)) = self.listed.pop_if(|(_, first)| *first < end_of(header)) {
            self.begun.insert(producer);
        }
        match header.is_control() {
            true => self.begun.remove(&header.producer_id),
            false => header.is_transactional() && self.begun.contains(&header.producer_id),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch, Sequence};

    use super::*;
    use crate::batch::packer::{BatchSender, PackedBatch};
    use crate::fetched::FetchedRecord;

    /// Bit 5 of a batch's attributes.
    const CONTROL: u16 = 0x20;

    fn header(producer: i64, base_offset: i64, attributes: u16) -> BatchHeader {
        let producer = ProducerIdAndEpoch { id: ProducerId(producer), epoch: ProducerEpoch(0) };
        let batch = PackedBatch::of_first((0..1).map(|_| FetchedRecord::default()), 100);
        let header =
            batch::parse(&batch.stamp(BatchSender::Transactional(producer, Sequence::ZERO)))
                .unwrap();
        BatchHeader { base_offset, attributes: header.attributes | attributes, ..header }
    }

    #[test]
    fn records_whose_damage_makes_them_look_like_a_marker_are_an_error() {
        /// The low byte of a batch's attributes.
        const ATTRIBUTES_END: usize = 22;
        let mut bytes = crate::fetched::batch_of_value("record".into(), 0).to_vec();
        bytes[ATTRIBUTES_END] |= CONTROL as u8;
        let damaged = FetchedBatches { bytes: bytes.into(), aborted: Vec::new() };
        assert!(matches!(damaged.iter().next(), Some(Err(BatchError::Crc { .. }))));
    }

    #[test]
    fn a_transaction_is_aborted_from_its_first_offset_to_its_marker() {
        let log = [(1, 0), (1, CONTROL), (1, 0), (2, 0), (1, 0), (1, CONTROL), (1, 0)];
        let headers = log
            .iter()
            .zip(0..)
            .map(|((producer, bits), offset)| Ok::<_, ()>((header(*producer, offset, *bits), ())));
        let batches: Vec<_> = mark_aborted(headers, vec![(1, 2)]).flatten().collect();
        let visible_from = |position| -> Vec<i64> {
            let visible = batches.iter().filter(|batch| batch.is_visible_from(position));
            visible.map(|batch| batch.header.base_offset).collect()
        };
        assert_eq!(visible_from(0), [0, 3, 6]);
        assert_eq!(visible_from(3), [3, 6]);
        assert_eq!(visible_from(4), [6]);
    }
}

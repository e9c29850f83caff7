//! The aborted transactions among the batches of a read-committed fetch.
//!
//! A merged batch has an [abort mark](ottla_wire::batch::with_abort_mark). For the others, the ranges were located
//! together with their extents.

use std::collections::{BTreeMap, BTreeSet};

use ottla_model::{AbortedRange, Offset, ProducerId};

use super::stored_batch::StoredBatch;

/// The located ranges of one partition, ascending by producer and offset.
#[derive(Debug, Default)]
pub(super) struct AbortedRanges(Vec<AbortedRange>);

impl AbortedRanges {
    pub fn add(&mut self, ranges: Vec<AbortedRange>) {
        self.0.extend(ranges);
        self.0.sort_unstable_by_key(|range| (range.producer, range.first));
        self.0.dedup();
    }

    /// The first offset of a batch's transaction, if that is aborted.
    fn first_of(&self, batch: &StoredBatch) -> Option<Offset> {
        let located = || {
            let range = AbortedRange::find(&self.0, producer_of(batch)?, batch.base_offset)?;
            Some(range.first)
        };
        batch.aborted_from.or_else(located)
    }

    /// The number of batches that one response may have: all, unless a repair has given up an abort marker. Clients
    /// skip a producer's batches up to its marker, so the response ends before that producer's next transaction.
    pub fn readable<'a>(&self, batches: impl Iterator<Item = &'a StoredBatch>) -> usize {
        let mut skipped: BTreeMap<ProducerId, Offset> = BTreeMap::new();
        let is_readable = |batch: &&StoredBatch| {
            let Some(producer) = producer_of(batch) else { return true };
            let first = self.first_of(batch);
            let before = match first.filter(|_| !batch.header.is_control()) {
                Some(first) => skipped.insert(producer, first),
                None => skipped.remove(&producer),
            };
            before.is_none() || before == first
        };
        batches.take_while(is_readable).count()
    }

    /// The producers and first offsets of the aborted transactions in consecutive batches, ascending by offset.
    pub fn among<'a>(
        &self,
        batches: impl Iterator<Item = &'a StoredBatch>,
    ) -> Vec<(ProducerId, Offset)> {
        let mut found = BTreeSet::new();
        let mut span: Option<(Offset, Offset)> = None;
        for batch in batches {
            found.extend(batch.aborted_from.zip(producer_of(batch)));
            span = Some((span.map_or(batch.base_offset, |(from, _)| from), batch.last_offset()));
        }
        let overlaps = |range: &&AbortedRange| {
            span.is_some_and(|(from, last)| range.first <= last && from <= range.last)
        };
        found.extend(self.0.iter().filter(overlaps).map(|range| (range.first, range.producer)));
        found.into_iter().map(|(first, producer)| (producer, first)).collect()
    }
}

/// The producer of a transactional batch.
fn producer_of(batch: &StoredBatch) -> Option<ProducerId> {
    batch.header.is_transactional().then_some(ProducerId(batch.header.producer_id))
}

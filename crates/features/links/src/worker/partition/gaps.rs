//! The gaps that the source's key compaction leaves in records that are not copied yet.
//!
//! The source keeps a tombstone or a marker for `delete.retention.ms` after it has removed the records that it concerns.
//! A link that was *away* for longer may have those records, and find a gap in the place of their end.
//!
//! The next marker of the same producer would then decide an aborted transaction. So the copier first asks the source for
//! the copied records of each open one. A transaction with none left has *vanished*: its records are aborted or replaced,
//! and an abort marker in the gap gives readers here what they get there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_model::{Offset, PartitionId, ProducerId};
use ottla_storage::merge::{CopyBuffer, CopyEnd};
use ottla_wire::batch::BatchHeader;
use ottla_wire::fetched::end_of;
use tokio::time::Instant;

use crate::source::SourcePart;

/// The knowledge of one partition's gaps.
pub struct CompactionGaps {
    /// The start of the last fetch behind which the source had no record; before the first record, the start of the copy.
    complete_at: Option<Instant>,
    /// Whether the last response lacks offsets behind earlier records.
    has_gap: bool,
    /// For each open transaction, an offset at or before its first record.
    first_offsets: BTreeMap<ProducerId, Offset>,
    /// The open transactions that the next gap aborts.
    pub vanished: BTreeSet<ProducerId>,
}

impl CompactionGaps {
    pub fn new(end: &CopyEnd, last_stable: Offset) -> Self {
        Self {
            complete_at: end.is_empty.then(Instant::now),
            has_gap: false,
            first_offsets: end.open.iter().map(|producer| (*producer, last_stable)).collect(),
            vanished: BTreeSet::new(),
        }
    }

    fn was_away(&self, kept: Duration) -> bool {
        self.complete_at.is_none_or(|at| at.elapsed() >= kept)
    }

    /// The first offset of the open transactions, if this response may lack the marker of one.
    pub fn doubtful_from(
        &self,
        end: &CopyEnd,
        part: &SourcePart,
        kept: Duration,
    ) -> Option<Offset> {
        let open = self.first_offsets.iter().filter(|(producer, _)| end.open.contains(producer));
        let first = open.map(|(_, offset)| *offset).min().filter(|_| self.was_away(kept))?;
        let mut next = end.offset;
        for (header, _) in part.batches().flatten() {
            if free_until(&header) > next {
                return Some(first);
            }
            next = next.max(Offset(end_of(&header)));
        }
        None
    }

    /// Takes a batch before it is copied, and aborts vanished transactions in the gap before it.
    pub fn pass(
        &mut self,
        id: PartitionId,
        header: &BatchHeader,
        end: &mut CopyEnd,
        buffer: &mut CopyBuffer,
    ) -> Result<(), String> {
        let offsets = end_of(header).saturating_sub(end.offset.0);
        self.has_gap |= !end.is_empty && offsets > header.record_count.into();
        let producer = ProducerId(header.producer_id);
        while end.offset < free_until(header) {
            // Kafka empties the last marker of a producer, and keeps its batch.
            let own = self.vanished.take(&producer);
            let Some(aborted) = own.or_else(|| self.vanished.pop_first()) else { break };
            buffer.abort(id, end, aborted)?;
        }
        if header.is_transactional() && header.record_count != 0 {
            self.vanished.remove(&producer);
            if header.is_control() {
                self.first_offsets.remove(&producer);
            } else if !end.open.contains(&producer) {
                self.first_offsets.insert(producer, Offset(header.base_offset));
            }
        }
        Ok(())
    }

    /// Ends a response, and returns whether it may lack a tombstone of a copied record. `complete_at` is a time before its
    /// request, if it had the source's last record.
    pub fn may_lack_tombstones(&mut self, complete_at: Option<Instant>, kept: Duration) -> bool {
        let is_doubtful = std::mem::take(&mut self.has_gap) && self.was_away(kept);
        self.complete_at = self.complete_at.max(complete_at);
        is_doubtful
    }
}

/// The end of the offsets without a record, before this batch or in it.
fn free_until(header: &BatchHeader) -> Offset {
    Offset(if header.record_count == 0 { end_of(header) } else { header.base_offset })
}

//! The history after a restore of the control plane from the bucket.

use std::collections::BTreeSet;

use ottla_control_plane::state::State;
use ottla_model::Offset;

use super::{Checker, PartitionHistory, ProducerKind, Violation, broken};
use crate::protocol::bucket::Bucket;

impl Checker {
    /// The next state is one that was restored from the bucket.
    pub fn expect_restored(&mut self) {
        self.is_restored = true;
    }

    /// D7: reads all records again. Every batch that was stored is still there, unless its topic is gone: the
    /// archive may lack the last topics. Records of different producers may be in another order.
    pub(super) fn read_restored(
        &mut self,
        state: &State,
        bucket: &Bucket,
    ) -> Result<(), Violation> {
        self.references = self.references.before_restore();
        let before = std::mem::take(&mut self.partitions);
        for sent in self.sent.values_mut() {
            // An object that was given up can be committed now: the archive may lack its end.
            (sent.stored, sent.has_failed) = (None, false);
        }
        for shown in state.all_offsets() {
            let (partition, log_start) = (shown.partition, shown.bounds.log_start);
            // The log can start inside an extent.
            let found = super::listed::extents_from(state, bucket, partition, log_start)?;
            let next = found.first().map_or(log_start.0, |extent| extent.base_offset.0);
            let log = PartitionHistory { next, first_read: next, log_start, ..Default::default() };
            self.partitions.insert(partition, log);
            self.read_new(state, bucket, partition, next)?;
        }
        self.is_restored = false;
        self.references.note_restore(bucket);
        for (partition, log) in &before {
            let Some(now) = self.partitions.get(partition) else { continue };
            let found: BTreeSet<_> =
                now.batches.values().map(|batch| self.identity(batch)).collect();
            let held = log.batches.range(log.log_start.0.max(now.log_start.0)..);
            for (at, batch) in held {
                *self.evaluated.entry("D7").or_default() += 1;
                if !found.contains(&self.identity(batch)) {
                    let at = Offset(*at);
                    return broken("D7", format!("{batch:?} was at {at} and is lost by a restore"));
                }
            }
        }
        Ok(())
    }

    /// Retries of an idempotent producer are the same batch.
    fn identity(&self, batch: &crate::protocol::batch::BatchIdentity) -> (u64, u64, Option<u64>) {
        let kind = self.sent.get(&batch.send).map(|sent| sent.kind);
        let send = (kind == Some(ProducerKind::Plain)).then_some(batch.send);
        (batch.producer, batch.number, send)
    }
}

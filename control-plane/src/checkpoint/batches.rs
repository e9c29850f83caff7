//! Applies the changes of one write to sled, in bounded memory.
//!
//! sled copies a leaf for each change, and frees no copy before its batch has ended. That is several kilobytes for
//! each record. Even then it frees only a few on later calls, so a tree that is seldom called keeps them.

use crate::limits::{CHECKPOINT_BATCH_CHANGES_MAX, CHECKPOINT_CHANGES_PER_COLLECTION};
use crate::state::changed_records::RecordChange;

/// The changes that are not yet applied. A write that fits one batch is atomic.
pub(super) struct SledBatches<'a> {
    tree: &'a sled::Tree,
    batch: sled::Batch,
    changes: usize,
}

impl<'a> SledBatches<'a> {
    pub fn new(tree: &'a sled::Tree) -> Self {
        Self { tree, batch: sled::Batch::default(), changes: 0 }
    }

    /// The removal of a prefix must precede the records with that prefix.
    pub fn add(&mut self, change: RecordChange) -> sled::Result<()> {
        match change {
            RecordChange::Put((key, value)) => self.batch_with_room()?.insert(key, value),
            RecordChange::Remove(key) => self.batch_with_room()?.remove(key),
            RecordChange::RemovePrefix(prefix) => {
                for key in self.tree.scan_prefix(prefix).keys() {
                    self.batch_with_room()?.remove(key?);
                }
            }
        }
        Ok(())
    }

    pub fn finish(mut self) -> sled::Result<()> {
        self.apply()
    }

    fn batch_with_room(&mut self) -> sled::Result<&mut sled::Batch> {
        if self.changes == CHECKPOINT_BATCH_CHANGES_MAX {
            self.apply()?;
        }
        self.changes += 1;
        Ok(&mut self.batch)
    }

    fn apply(&mut self) -> sled::Result<()> {
        self.tree.apply_batch(std::mem::take(&mut self.batch))?;
        for _ in 0..std::mem::take(&mut self.changes).div_ceil(CHECKPOINT_CHANGES_PER_COLLECTION) {
            crossbeam_epoch::pin().flush();
        }
        Ok(())
    }
}

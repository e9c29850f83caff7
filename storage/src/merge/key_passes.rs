//! The passes of a key compaction before it writes.
//!
//! The first one notes the keys of dirty records until the [`KeyMap`] is full. Writing then would rewrite the clean part of a
//! partition for each mapful of keys. So a further pass only marks the records that these keys replace, and the map is
//! filled again. That continues until the clean part has doubled.
//!
//! A partition is therefore written about three times at most, however many keys it has. Each round is committed, so a
//! restart repeats only the last one.

use ottla_control_api::{MergeAssignment, MergePlan, PlannedExtent};
use ottla_model::{Offset, PartitionId};

use super::cleaner::{KeysEnd, PartitionCleaner};
use super::editor::BatchEditor;
use super::input::Inputs;
use super::key_map::KeyMap;
use super::merger::off_thread;
use super::{MergeError, Merger};

/// A rest of less than one part in this many of a partition joins the round before it.
const REST_PARTS: u64 = 5;

impl Merger {
    /// Finds the replaced records. Leaves the editor with the cleaners of the partitions that it has reached.
    pub(super) async fn note_keys(
        &self,
        assigned: &MergeAssignment,
        editor: &mut BatchEditor,
    ) -> Result<(), MergeError> {
        let MergeAssignment { plan, compactions, .. } = assigned;
        let is_dirty = |planned: &PlannedExtent| {
            compactions
                .get(&planned.partition)
                .is_some_and(|compaction| planned.last_offset >= compaction.dirty_from)
        };
        let mut dirty: Vec<PlannedExtent> = plan.extents.iter().copied().filter(is_dirty).collect();
        let records = dirty
            .iter()
            .map(|planned| planned.last_offset.0.abs_diff(planned.base_offset.0) + 1)
            .sum();
        let keys = editor.keys.insert(KeyMap::new(records, self.key_map_bytes, &self.parts.random));
        editor.cleaners = compactions
            .iter()
            .map(|(id, planned)| (*id, PartitionCleaner::new(*id, *planned, keys)))
            .collect();
        while let Some(first) = dirty.first().map(|planned| planned.partition)
            && let Some((last, end)) = self.fill_map(plan, &dirty, editor).await?
        {
            let clean_until = editor.cleaners[&last].progress.clean_until;
            let goes_on = end == KeysEnd::MapFull
                && clean_until < goal(plan, last, compactions[&last].dirty_from);
            if !(goes_on && self.mark_replaced(plan, first..=last, editor).await?) {
                editor.cleaners.retain(|id, _| *id <= last);
                break;
            }
            editor.keys.iter_mut().for_each(KeyMap::clear);
            dirty.retain(|planned| (planned.partition, planned.last_offset) >= (last, clean_until));
        }
        editor.cleaners.values_mut().for_each(|cleaner| cleaner.replaced.rewind());
        Ok(())
    }

    /// Notes the keys of these extents. Returns the partition in which it has ended early.
    async fn fill_map(
        &self,
        plan: &MergePlan,
        dirty: &[PlannedExtent],
        editor: &mut BatchEditor,
    ) -> Result<Option<(PartitionId, KeysEnd)>, MergeError> {
        let mut inputs = Inputs::new(&self.parts, plan, dirty);
        for mut rest in dirty.iter().copied() {
            while let Some((slice, batches)) = inputs.next_slice(&mut rest).await? {
                self.progress.note();
                let noted =
                    off_thread(editor, move |editor| editor.note_keys(slice.partition, &batches))
                        .await?;
                if let Err(end) = noted {
                    return Ok(Some((slice.partition, end)));
                }
            }
        }
        Ok(None)
    }

    /// Marks the records of these partitions that the keys in the map replace. `false`: the marks have no room for all.
    async fn mark_replaced(
        &self,
        plan: &MergePlan,
        partitions: std::ops::RangeInclusive<PartitionId>,
        editor: &mut BatchEditor,
    ) -> Result<bool, MergeError> {
        let is_reached = |planned: &PlannedExtent| {
            let cleaner = editor
                .cleaners
                .get(&planned.partition)
                .filter(|_| partitions.contains(&planned.partition));
            cleaner.is_some_and(|cleaner| planned.base_offset < cleaner.progress.clean_until)
        };
        let reached: Vec<PlannedExtent> = plan.extents.iter().copied().filter(is_reached).collect();
        editor.cleaners.values_mut().for_each(|cleaner| cleaner.replaced.rewind());
        let mut inputs = Inputs::new(&self.parts, plan, &reached);
        for mut rest in reached {
            while let Some((slice, batches)) = inputs.next_slice(&mut rest).await? {
                self.progress.note();
                let bytes_max = self.key_map_bytes;
                if !off_thread(editor, move |editor| {
                    editor.mark_replaced(slice.partition, &batches, bytes_max)
                })
                .await?
                {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}

/// The offset up to which a round should clean a partition: the end of the extent that doubles its clean part.
fn goal(plan: &MergePlan, partition: PartitionId, dirty_from: Offset) -> Offset {
    let own = || plan.extents.iter().filter(|planned| planned.partition == partition);
    let length = |planned: &PlannedExtent| u64::from(planned.length);
    let total: u64 = own().map(length).sum();
    let clean: u64 = own().filter(|planned| planned.base_offset < dirty_from).map(length).sum();
    let mut bytes = 0;
    let doubling = own().find(|planned| {
        bytes += length(planned);
        bytes >= 2 * clean
    });
    let last = doubling.filter(|_| total - bytes >= total / REST_PARTS).or(own().next_back());
    last.map_or(dirty_from, |planned| planned.last_offset.plus(1))
}

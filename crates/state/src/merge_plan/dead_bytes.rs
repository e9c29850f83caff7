//! Rewrites of objects without their dead records. An output keeps the level of its inputs, but not their storage class.
//!
//! An object of which less than half is needed is rewritten at once, to save storage. Any other one with dead records
//! is *purged* after half of `ottla.purge.deadline.ms`. Most objects have expired as a whole by then.

use ottla_control_api::MergePlan;
use ottla_format::state::ObjectEntry;
use ottla_model::{ObjectId, TimestampMs};

use super::{BYTES_MAX, EXTENTS_MAX, INPUTS_MAX, MergePlanner};
use crate::tables::object_index::{LEVEL_MAX, MergeReason};

/// The greatest distance between the numbers of inputs. A plan visits the extents of all objects between them.
const NUMBERS_APART_MAX: u64 = 1 << 16;

/// The earliest `dead_since` that is a time.
pub(super) const TRACKED: TimestampMs = TimestampMs(ObjectEntry::UNTRACKED.0 + 1);

impl MergePlanner<'_> {
    pub(super) fn half_dead(self, level: u8) -> Option<MergePlan> {
        self.rewrite(self.state.objects.index().candidates(
            MergeReason::HalfDead,
            level,
            self.request.before,
        ))
    }

    /// The purge that is due. Objects that have waited half as long join it, so that purges are rare and their outputs full.
    pub(super) fn due_purge(self) -> Option<MergePlan> {
        let deadline_ms = self.state.merge_configs().purge_deadline_ms;
        let ago = |ms: i64| TimestampMs(self.state.time().0.saturating_sub(ms));
        self.dead_until(ago(deadline_ms / 2)).find(|id| self.is_free(*id))?;
        self.purge(ago(deadline_ms / 4))
    }

    /// Whether a rewrite of this object is due, or would join the next purge.
    pub(super) fn awaits_rewrite(self, object: &ObjectEntry, deadline_ms: i64) -> bool {
        let joins_purge =
            object.dead_since.0 <= self.state.time().0.saturating_sub(deadline_ms / 4);
        joins_purge || MergeReason::HalfDead.applies_to(object)
    }

    /// A purge of objects that had dead records at this time.
    pub(super) fn purge(self, until: TimestampMs) -> Option<MergePlan> {
        self.rewrite(self.dead_until(until))
    }

    /// Untracked objects come last: there can be very many, and the others have a deadline.
    fn dead_until(self, until: TimestampMs) -> impl Iterator<Item = ObjectId> {
        let index = self.state.objects.index();
        let untracked = index.dead(ObjectEntry::UNTRACKED..=ObjectEntry::UNTRACKED);
        index.dead(TRACKED..=until).chain(untracked).map(|(_, id)| id)
    }

    /// The rewrite of the first free candidate, and of similar ones after it. If that is an index object, or pinned by one,
    /// the plan opens the index object instead. Older candidates come first, so few index objects are open at a time.
    fn rewrite(self, candidates: impl Iterator<Item = ObjectId>) -> Option<MergePlan> {
        let mut free: Vec<ObjectId> =
            candidates.filter(|id| self.is_free(*id)).take(4 * INPUTS_MAX).collect();
        let pins = self.state.objects.index_objects().pinning(&free);
        free.retain(|id| pins.get(id).into_iter().flatten().all(|index| self.is_free(*index)));
        let index_of = |id: ObjectId| {
            let own = self.object(id).is_index().then_some(id);
            own.or_else(|| pins.get(&id)?.first().copied())
        };
        let first = *free.first()?;
        if let Some(index) = index_of(first) {
            return Some(self.state.extents_in(&[index]));
        }
        let free = free.into_iter().filter(|id| index_of(*id).is_none());
        let level = |id| self.object(id).level.clamp(1, LEVEL_MAX);
        let similar = free
            .filter(|id| level(*id) == level(first) && id.0.abs_diff(first.0) <= NUMBERS_APART_MAX);
        let (objects, _) = self.fitting(similar, EXTENTS_MAX, BYTES_MAX);
        Some(MergePlan { level: level(first), ..self.state.extents_in(&objects) })
    }
}

//! The indexes and sums of the objects. With them, no plan and no sweep visits all objects.
//!
//! No record holds them, and commands read only the total size, so their rules need no feature level.

use std::ops::RangeInclusive;

use imbl::{OrdMap, OrdSet};
use ottla_control_api::ObjectTotals;
use ottla_control_api::{LARGE_OBJECT_BYTES, MERGED_OBJECT_BYTES};
use ottla_format::state::{ObjectEntry, ObjectStatus, record_level};
use ottla_model::{ObjectId, ObjectName, ObjectOrigin, StorageClass, TimestampMs};

/// Objects of this level are finished. Their records were written five times.
pub const LEVEL_MAX: u8 = 4;

/// The levels of merges, and one for each cheaper storage class.
const REPORTED_LEVELS: usize = LEVEL_MAX as usize + StorageClass::ALL.len();

/// The level under which totals count an object.
pub(crate) fn reported_level(level: u8) -> usize {
    let level = record_level(level);
    StorageClass::of_level(level).level().unwrap_or(level.min(LEVEL_MAX)).into()
}

/// The least mean length of full extents. A run that is cut at the full length leaves a mean of 2 MiB or more.
pub(crate) const FULL_EXTENT_BYTES: u64 = 3 << 19;

/// The least mean length of long extents: 64 TiB are 7 million of them at most.
pub(crate) const LONG_EXTENT_BYTES: u64 = 10 << 20;

/// An object below this size is not rewritten for its dead bytes.
pub const DEAD_BYTES_MIN: u64 = 8 << 20;

/// The reason to rewrite an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MergeReason {
    /// It is small, or its extents are short.
    Unfinished,
    /// The same in a large cluster, which needs long extents.
    NotLong,
    /// The same in a cluster so large that an extent must fill half a large object.
    NotLarge,
    /// Less than half of it is needed.
    HalfDead,
}

impl MergeReason {
    const ALL: [Self; 4] = [Self::Unfinished, Self::NotLong, Self::NotLarge, Self::HalfDead];

    pub(crate) fn applies_to(self, object: &ObjectEntry) -> bool {
        let ObjectEntry { size, live_bytes, references, level, status, .. } = *object;
        let has_extents_of = |bytes: u64| {
            live_bytes >= MERGED_OBJECT_BYTES / 2 && live_bytes >= u64::from(references) * bytes
        };
        // The object of a broker lacks final headers.
        let is_unfinished = |is_good: bool| level < if is_good { 1 } else { LEVEL_MAX };
        let applies = match self {
            Self::Unfinished => is_unfinished(has_extents_of(FULL_EXTENT_BYTES)),
            Self::NotLong => is_unfinished(has_extents_of(LONG_EXTENT_BYTES)),
            Self::NotLarge => {
                is_unfinished(live_bytes >= LARGE_OBJECT_BYTES / 2 && references <= 2)
            }
            Self::HalfDead => size >= DEAD_BYTES_MIN && live_bytes < size / 2,
        };
        applies && status == ObjectStatus::Live && !object.is_index()
    }
}

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObjectIndex {
    /// By reason and level.
    candidates: OrdSet<(MergeReason, u8, ObjectId)>,
    /// The live objects that may have dead records.
    dead: OrdSet<(TimestampMs, ObjectId)>,
    /// A bit for each of 256 consecutive names of a writer, by the first of them.
    names: OrdMap<ObjectName, [u64; 4]>,
    /// The size of all objects.
    pub bytes: u64,
    /// The objects with extents, by level.
    pub levels: [ObjectTotals; REPORTED_LEVELS],
    /// The others.
    pub condemned: ObjectTotals,
}

impl ObjectIndex {
    /// The objects of a level below the number `before`, ascending.
    pub(crate) fn candidates(
        &self,
        reason: MergeReason,
        level: u8,
        before: ObjectId,
    ) -> impl DoubleEndedIterator<Item = ObjectId> {
        self.candidates
            .range((reason, level, ObjectId(0))..(reason, level, before))
            .map(|(.., id)| *id)
    }

    /// The live objects whose `dead_since` is in a range, ascending by it.
    pub(crate) fn dead(
        &self,
        since: RangeInclusive<TimestampMs>,
    ) -> impl Iterator<Item = (TimestampMs, ObjectId)> {
        let (from, until) = since.into_inner();
        self.dead.range((from, ObjectId(0))..).take_while(move |(at, _)| *at <= until).copied()
    }

    /// Whether an object has this name.
    pub(crate) fn has_name(&self, name: ObjectName) -> bool {
        let (first, word, bit) = bit_of(name);
        self.names.get(&first).is_some_and(|bits| bits[word] & bit != 0)
    }

    /// Follows a new or changed object, whose name, size and level are the same as before.
    pub(crate) fn update(
        &mut self,
        id: ObjectId,
        before: Option<&ObjectEntry>,
        after: &ObjectEntry,
    ) {
        for reason in MergeReason::ALL {
            let key = |object: &ObjectEntry| {
                reason.applies_to(object).then_some((reason, object.level, id))
            };
            replace(&mut self.candidates, before.and_then(key), key(after));
        }
        let key = |object: &ObjectEntry| {
            (object.references > 0 && object.dead_since != ObjectEntry::ALL_LIVE)
                .then_some((object.dead_since, id))
        };
        replace(&mut self.dead, before.and_then(key), key(after));
        if let Some(before) = before {
            self.count(before, u64::wrapping_sub);
        }
        self.count(after, u64::wrapping_add);
        if before.is_none() {
            // A damaged record can claim any size.
            self.bytes = self.bytes.wrapping_add(after.size);
            let (first, word, bit) = bit_of(after.name);
            self.names.entry(first).or_default()[word] |= bit;
        }
    }

    /// Adds an object to its totals, or subtracts it.
    fn count(&mut self, object: &ObjectEntry, apply: impl Fn(u64, u64) -> u64) {
        let totals = match object.references {
            0 => &mut self.condemned,
            _ => &mut self.levels[reported_level(object.level)],
        };
        totals.objects = apply(totals.objects, 1);
        totals.bytes = apply(totals.bytes, object.size);
        totals.live_bytes = apply(totals.live_bytes, object.live_bytes);
    }

    /// Follows the removal of a condemned object.
    pub(crate) fn forget(&mut self, object: &ObjectEntry) {
        self.count(object, u64::wrapping_sub);
        self.bytes = self.bytes.wrapping_sub(object.size);
        let (first, word, bit) = bit_of(object.name);
        let bits = self.names.entry(first).or_default();
        bits[word] &= !bit;
        if *bits == [0; 4] {
            self.names.remove(&first);
        }
    }
}

fn replace<K: Ord + Clone>(set: &mut OrdSet<K>, before: Option<K>, after: Option<K>) {
    if before != after {
        before.and_then(|key| set.remove(&key));
        set.extend(after);
    }
}

/// The key, the word and the bit of a name.
fn bit_of(mut name: ObjectName) -> (ObjectName, usize, u64) {
    let slot;
    match &mut name.origin {
        ObjectOrigin::Wal { seq, .. } => (slot, seq.0) = (seq.0 as u8, seq.0 & !0xff),
        ObjectOrigin::Merged { output, .. } => {
            (slot, output.0) = (output.0 as u8, output.0 & !0xff)
        }
    }
    (name, usize::from(slot / 64), 1 << (slot % 64))
}

//! Extents that one change releases, summed up by object.
//!
//! An object changes once, however many of its extents go. Extents by value belong to no object:
//! only their bytes count.

use std::collections::BTreeMap;

use ottla_format::state::{CHUNK_LENGTH, ExtentEntry, object_chunk_and_slot};

use super::extents::inline_bytes;

/// Released extents and bytes of the objects in one chunk, by slot.
pub(crate) type ReleasedBySlot = Box<[(u32, u64); CHUNK_LENGTH]>;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct ReleasedExtents {
    by_chunk: BTreeMap<u64, ReleasedBySlot>,
    inline_bytes: u64,
}

impl ReleasedExtents {
    /// Adds extents of a partition. Neighbours mostly lie in objects of the same chunk, so each
    /// chunk is looked up once for all of them.
    pub(crate) fn add(&mut self, extents: &[ExtentEntry]) {
        let place = |extent: &ExtentEntry| extent.object().map(object_chunk_and_slot);
        let chunk = |extent: &ExtentEntry| place(extent).map(|(number, _)| number);
        for neighbours in extents.chunk_by(|a, b| chunk(a) == chunk(b)) {
            let Some(number) = neighbours.first().and_then(chunk) else {
                self.inline_bytes += inline_bytes(neighbours);
                continue;
            };
            let by_slot = self.by_chunk.entry(number);
            let by_slot = by_slot.or_insert_with(|| Box::new([(0, 0); CHUNK_LENGTH]));
            for extent in neighbours {
                let Some((_, slot)) = place(extent) else { continue };
                let (extents, bytes) = &mut by_slot[usize::from(slot)];
                *extents += 1;
                *bytes += extent.length();
            }
        }
    }

    /// Bytes that the extents held by value.
    pub(crate) fn inline_bytes(&self) -> u64 {
        self.inline_bytes
    }

    /// The chunks of objects, in order of number, with the released extents and bytes of each slot.
    pub(crate) fn by_chunk(&self) -> impl Iterator<Item = (u64, &ReleasedBySlot)> {
        self.by_chunk.iter().map(|(number, by_slot)| (*number, by_slot))
    }
}

#[cfg(test)]
mod tests {
    use ottla_format::state::{ExtentLocation, object_in_slot};
    use ottla_model::{BytePosition, ExtentFlags, ObjectId, Offset, TimestampMs};

    use super::*;

    fn extent(object: u64, length: u32) -> ExtentEntry {
        let (object, position) = (ObjectId(object), BytePosition(0));
        ExtentEntry {
            base_offset: Offset(0),
            last_offset_delta: 0,
            max_timestamp: TimestampMs(0),
            flags: ExtentFlags::NONE,
            location: ExtentLocation::Object { object, position, length },
        }
    }

    #[test]
    fn released_extents_are_summed_by_object_across_chunks() {
        let mut released = ReleasedExtents::default();
        let inline = ExtentLocation::Inline(vec![0; 100].into());
        let inline = ExtentEntry { location: inline, ..extent(3, 0) };
        let known = [extent(3, 10), inline.clone(), extent(3, 5), extent(255, 1), extent(256, 2)];
        released.add(&known);
        released.add(&[inline]);
        released.add(&[extent(700, 9), extent(3, 1)]);
        let mut all = Vec::new();
        for (number, by_slot) in released.by_chunk() {
            let slots = (0..=u8::MAX).zip(by_slot.iter()).filter(|(_, (extents, _))| *extents > 0);
            all.extend(slots.map(|(slot, (n, bytes))| (object_in_slot(number, slot), *n, *bytes)));
        }
        let expected = [(3, 3, 16), (255, 1, 1), (256, 1, 2), (700, 1, 9)];
        assert_eq!(all, expected.map(|(id, n, bytes)| (ObjectId(id), n, bytes)));
        assert_eq!(released.inline_bytes(), 200);
    }
}

//! Finds the extents of a list in the bytes of its objects.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ottla_control_api::view::ObjectRef;
use ottla_control_api::{MERGED_EXTENT_BYTES, PlannedExtent};
use ottla_format::checksum::crc32c_of;
use ottla_format::command::ListedExtent;
use ottla_format::object::{OBJECT_TRAILER_BYTES, ObjectTrailer, Run, decode_object};
use ottla_model::{
    BytePosition, ExtentFlags, ObjectId, Offset, PartitionId, PartitionIndex, TimestampMs,
};
use ottla_wire::batch;

/// Consecutive offsets of an indexed extent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ListPart {
    Found(ListedExtent),
    Lost(Range<Offset>),
}

/// Batches that follow each other in an object and in their offsets.
#[derive(Clone, Copy, Debug)]
struct StoredPiece {
    offsets_end: Offset,
    /// By the headers. `None`: one of them states no time.
    max_timestamp: Option<TimestampMs>,
    object: ObjectId,
    position: u64,
    length: u32,
    /// Its first batch has a mark, so a gap of key compaction may come before it.
    may_follow_gap: bool,
}

/// The pieces of the pinned objects, by partition and base offset.
#[derive(Debug)]
pub(super) struct StoredPieces {
    pieces: BTreeMap<PartitionId, BTreeMap<Offset, StoredPiece>>,
    /// The offsets at which an indexed extent begins or ends, and so does a piece.
    edges: BTreeMap<PartitionIndex, BTreeSet<Offset>>,
}

impl StoredPieces {
    pub fn new(indexed: &[PlannedExtent]) -> Self {
        let mut edges: BTreeMap<PartitionIndex, BTreeSet<Offset>> = BTreeMap::new();
        for extent in indexed {
            let own = edges.entry(extent.partition.index).or_default();
            own.extend([extent.base_offset, extent.last_offset.plus(1)]);
        }
        Self { pieces: BTreeMap::new(), edges }
    }

    /// Whether these are all bytes of the object.
    pub fn is_whole(object: &ObjectRef, bytes: &[u8]) -> bool {
        let own = bytes.get(..object.size as usize).unwrap_or_default();
        decode_object(own).is_ok_and(|(header, _)| header.is_of(&object.name))
    }

    /// Adds the runs of an object whose checksums are right. Older objects come first: where two have the same offsets, the
    /// later one is an output that has lost a race, and whose copy is dead.
    pub fn add(&mut self, object: &ObjectRef, bytes: &[u8]) {
        for run in runs_of(bytes.get(..object.size as usize).unwrap_or_default()) {
            let start = run.position.0 as usize;
            let own = bytes.get(start..start + run.length as usize);
            if let Some(own) = own.filter(|own| crc32c_of(own) == run.checksum) {
                self.add_run(object.id, &run, own);
            }
        }
    }

    fn add_run(&mut self, object: ObjectId, run: &Run, bytes: &[u8]) {
        let Some(edges) = self.edges.get(&run.partition.index) else { return };
        let mut found: Vec<(Offset, StoredPiece)> = Vec::new();
        let mut position = run.position.0;
        for (header, _) in batch::walk(bytes).map_while(Result::ok) {
            let base_offset = Offset(header.base_offset);
            let next = StoredPiece {
                offsets_end: Offset(
                    base_offset.0.saturating_add(i64::from(header.last_offset_delta) + 1),
                ),
                max_timestamp: (header.max_timestamp >= 0)
                    .then_some(TimestampMs(header.max_timestamp)),
                object,
                position,
                length: header.length,
                may_follow_gap: header.has_offset_mark(),
            };
            position += u64::from(header.length);
            let continued = found.last_mut().filter(|(_, last)| {
                last.offsets_end == base_offset
                    && !edges.contains(&base_offset)
                    && u64::from(last.length) < MERGED_EXTENT_BYTES
            });
            match continued {
                Some((_, last)) => {
                    let times = last.max_timestamp.zip(next.max_timestamp);
                    last.max_timestamp = times.map(|(last, next)| last.max(next));
                    last.offsets_end = next.offsets_end;
                    last.length += next.length;
                }
                None => found.push((base_offset, next)),
            }
        }
        let known = self.pieces.entry(run.partition).or_default();
        for (base_offset, piece) in found {
            known.entry(base_offset).or_insert(piece);
        }
    }

    /// The parts of an indexed extent. They cover its offsets.
    pub fn cover(&self, indexed: &PlannedExtent) -> Vec<ListPart> {
        let is_exact = |parts: &Vec<ListPart>| {
            let lengths = parts.iter().map(|part| match part {
                ListPart::Found(extent) => Some(u64::from(extent.length)),
                ListPart::Lost(_) => None,
            });
            lengths.sum::<Option<u64>>() == Some(indexed.length.into())
        };
        // The reversal of a link gives a topic's extents to new topics. Their objects still name the old one.
        let others = self.pieces.keys().filter(|id| id.index == indexed.partition.index);
        let stored_as = [&indexed.partition].into_iter().chain(others);
        let exact = stored_as.map(|id| self.chain(*id, indexed, true)).find(is_exact);
        // Where bytes are missing, a gap cannot be told from a loss.
        exact.unwrap_or_else(|| self.chain(indexed.partition, indexed, false))
    }

    fn chain(&self, id: PartitionId, indexed: &PlannedExtent, has_gaps: bool) -> Vec<ListPart> {
        let end = indexed.last_offset.plus(1);
        let pieces = self.pieces.get(&id).into_iter();
        let mut parts = Vec::new();
        let mut next = indexed.base_offset;
        for (&first, piece) in pieces.flat_map(|pieces| pieces.range(indexed.base_offset..end)) {
            if first < next || piece.offsets_end <= first || piece.offsets_end > end {
                continue;
            } else if first > next && !(has_gaps && piece.may_follow_gap) {
                parts.push(ListPart::Lost(next..first));
                next = first;
            }
            parts.push(ListPart::Found(ListedExtent {
                base_offset: next,
                last_offset_delta: (piece.offsets_end.0 - 1 - next.0) as u32,
                max_timestamp: piece
                    .max_timestamp
                    .unwrap_or(indexed.max_timestamp)
                    .min(indexed.max_timestamp),
                flags: indexed.flags.without(ExtentFlags::INDEXED),
                object: piece.object,
                position: BytePosition(piece.position),
                length: piece.length,
            }));
            next = piece.offsets_end;
        }
        parts.extend((next < end).then_some(ListPart::Lost(next..end)));
        parts
    }
}

/// The runs that an object's footer names; none when that is damaged.
fn runs_of(bytes: &[u8]) -> Vec<Run> {
    let runs = bytes.split_last_chunk::<OBJECT_TRAILER_BYTES>().and_then(|(body, trailer)| {
        let trailer = ObjectTrailer::decode(trailer, bytes.len() as u64).ok()?;
        trailer.decode_footer(body.get(trailer.footer_position.0 as usize..)?).ok()
    });
    runs.unwrap_or_default()
}

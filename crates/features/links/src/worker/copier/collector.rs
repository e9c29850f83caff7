//! The records that wait for a point, without I/O. `gate` explains the purpose.
//!
//! A partition is *collected* from its first commit marker before the point's end on. Its records up to that end go into a
//! buffer of their own, which becomes one object. A partition is *held*, and not fetched, once its next batch has to wait for
//! a later point.

use std::collections::BTreeSet;

use ottla_model::{Offset, PartitionId};
use ottla_wire::batch::{BATCH_HEADER_BYTES, BatchHeader};
use ottla_wire::fetched::marker_commits;
use tokio::time::Instant;

use crate::source::SourcePart;
use crate::worker::gate::PointGoal;
use crate::worker::memory::BufferedObject;

#[derive(Default)]
pub struct PointCollector {
    pub goal: Option<PointGoal>,
    /// The partitions that are not known to have reached the goal.
    pub awaited: Vec<(PartitionId, Offset)>,
    pub object: BufferedObject,
    pub collected: BTreeSet<PartitionId>,
    pub held: BTreeSet<PartitionId>,
    /// The time since which a partition waits for a point.
    pub waiting_since: Option<Instant>,
}

/// The part of a response that may be copied now.
pub struct AdmittedPart {
    pub part: SourcePart,
    /// Whether it goes into the buffer of the point.
    pub is_collected: bool,
    /// Whether batches were cut off.
    pub is_cut: bool,
}

fn is_commit(header: &BatchHeader, bytes: &[u8]) -> bool {
    marker_commits(header, &bytes[BATCH_HEADER_BYTES..]) == Some(true)
}

/// Whether a response has a commit marker at or behind an offset.
pub fn has_commit(part: &SourcePart, from: Offset) -> bool {
    let mut batches = part.batches().map_while(Result::ok);
    batches.any(|(header, bytes)| header.base_offset >= from.0 && is_commit(&header, &bytes))
}

impl PointCollector {
    pub fn aim_at(&mut self, goal: PointGoal) {
        self.awaited = goal.ends.iter().map(|(id, end)| (*id, *end)).collect();
        self.goal = Some(goal);
        self.held.clear();
    }

    /// Cuts a response before the first batch that has to wait. The partition is copied up to `copied`.
    pub fn admit(&mut self, id: PartitionId, copied: Offset, part: &SourcePart) -> AdmittedPart {
        let end =
            self.goal.as_ref().and_then(|goal| goal.ends.get(&id)).copied().unwrap_or_default();
        let mut admitted = AdmittedPart {
            part: part.clone(),
            is_collected: self.collected.contains(&id),
            is_cut: false,
        };
        let mut length = 0;
        for (header, bytes) in part.batches().map_while(Result::ok) {
            let base = Offset(header.base_offset);
            let is_commit = base >= copied && is_commit(&header, &bytes);
            if base >= end.max(copied) && (is_commit || admitted.is_collected) {
                admitted.part.records.truncate(length);
                admitted.is_cut = true;
                break;
            }
            admitted.is_collected |= is_commit;
            length += bytes.len();
        }
        if admitted.is_collected {
            self.collected.insert(id);
        }
        if admitted.is_collected || admitted.is_cut {
            self.waiting_since.get_or_insert_with(Instant::now);
        }
        admitted
    }
}

#[cfg(test)]
mod tests {
    use ottla_format::marker::marker;
    use ottla_model::{
        PartitionIndex, ProducerEpoch, ProducerId, ProducerIdAndEpoch, TimestampMs, TopicId,
    };

    use super::*;

    const ID: PartitionId = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };

    /// The number of admitted batches among those at the offsets 0 to 5, of which 2 and 4 commit, and whether they are collected.
    fn admitted(copied: i64, end: Option<i64>) -> (usize, bool) {
        let producer = ProducerIdAndEpoch { id: ProducerId(7), epoch: ProducerEpoch(0) };
        let mut records = Vec::new();
        for offset in 0..6_i64 {
            let mut batch = marker(producer, [2, 4].contains(&offset), TimestampMs(1));
            batch[..8].copy_from_slice(&offset.to_be_bytes());
            records.extend_from_slice(&batch);
        }
        let mut collector = PointCollector::default();
        if let Some(end) = end {
            collector.aim_at(PointGoal {
                ends: [(ID, Offset(end))].into(),
                groups: Vec::new(),
                documents: Vec::new(),
                read_at: Instant::now(),
                passed: None,
                stored: tokio::sync::oneshot::channel().0,
            });
        }
        let part = SourcePart { records: records.into(), ..SourcePart::default() };
        let admitted = collector.admit(ID, Offset(copied), &part);
        (admitted.part.batches().count(), admitted.is_collected)
    }

    #[test]
    fn a_commit_marker_is_copied_only_in_a_point_and_nothing_behind_that_point_with_it() {
        assert_eq!(admitted(0, None), (2, false));
        assert_eq!(admitted(0, Some(1)), (2, false), "other batches pass the point");
        assert_eq!(admitted(0, Some(3)), (3, true));
        assert_eq!(admitted(0, Some(6)), (6, true));
        assert_eq!(admitted(3, None), (4, false), "the first marker is copied already");
        assert_eq!(admitted(5, Some(3)), (6, false));
    }
}

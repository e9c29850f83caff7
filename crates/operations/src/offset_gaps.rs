//! Offsets that no extent of a partition has, found while the cluster runs.
//!
//! The extents of a partition follow each other without a gap. A check sees them object by object, and meanwhile merges
//! move some into objects that it does not know. So a gap between the extents that it has seen is only a suspicion: the
//! leader is asked for the extents there.

use std::collections::BTreeMap;

use ottla_control_api::{
    CallError, ControlPlane, FindExtents, PlannedExtent, TypedCalls as _, queries,
};
use ottla_model::{Offset, PartitionId};

/// Offsets of a partition without an extent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetGap {
    /// The partition.
    pub partition: PartitionId,
    /// The first of them.
    pub first: Offset,
    /// The last of them.
    pub last: Offset,
}

/// The offsets of all extents that a check has seen, as runs without a gap: the last offset of each by its partition and
/// its first one.
#[derive(Debug, Default)]
pub struct SeenOffsets(BTreeMap<(PartitionId, Offset), Offset>);

impl SeenOffsets {
    /// Adds the offsets of an extent. It joins the runs that it touches.
    pub fn add(&mut self, extent: &PlannedExtent) {
        let partition = extent.partition;
        let (mut first, mut last) = (extent.base_offset, extent.last_offset);
        let before = self.0.range(..(partition, first)).next_back();
        if let Some((&(of, start), &end)) = before
            && of == partition
            && end.plus(1) >= first
        {
            first = start;
        }
        while let Some((&(of, start), &end)) = self.0.range((partition, first)..).next()
            && of == partition
            && start <= last.plus(1)
        {
            self.0.remove(&(of, start));
            last = last.max(end);
        }
        self.0.insert((partition, first), last);
    }

    /// The offsets between the runs of each partition, in order.
    fn gaps(&self) -> impl Iterator<Item = OffsetGap> {
        let pairs = self.0.iter().zip(self.0.iter().skip(1));
        pairs.filter_map(|((&(of, _), end), (&(partition, start), _))| {
            let gap = OffsetGap { partition, first: end.plus(1), last: start.plus(-1) };
            (of == partition).then_some(gap)
        })
    }
}

/// The gaps between seen extents that the leader has, too.
///
/// # Errors
/// When no leader answers.
pub async fn find_gaps(
    control: &(impl ControlPlane + ?Sized),
    seen: &SeenOffsets,
) -> Result<Vec<OffsetGap>, CallError> {
    let mut found = Vec::new();
    for suspected in seen.gaps() {
        found.extend(confirmed(control, suspected).await?);
    }
    Ok(found)
}

/// The first part of a suspected gap that no extent of the leader's has.
async fn confirmed(
    control: &(impl ControlPlane + ?Sized),
    suspected: OffsetGap,
) -> Result<Option<OffsetGap>, CallError> {
    let OffsetGap { partition, first: mut next, last } = suspected;
    while next <= last {
        let find = FindExtents { partition, from: next, max_bytes: u64::MAX };
        let page = control.ask(queries::find_extents(find)).await?;
        // The topic was deleted.
        let Some(bounds) = page.bounds else { return Ok(None) };
        // Retention has trimmed what is before.
        next = next.max(bounds.log_start);
        if page.extents.is_empty() {
            let gap = OffsetGap { partition, first: next, last };
            return Ok((next <= last).then_some(gap));
        }
        for extent in &page.extents {
            if extent.base_offset > next {
                let gap = OffsetGap { partition, first: next, last: extent.base_offset.plus(-1) };
                return Ok((next <= last).then_some(gap));
            }
            next = extent.last_offset.plus(1);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use ottla_model::{BytePosition, ExtentFlags, PartitionIndex, TimestampMs, TopicId};

    use super::*;

    fn extent((index, first, last): (i32, i64, i64)) -> PlannedExtent {
        PlannedExtent {
            partition: PartitionId { topic: TopicId(1), index: PartitionIndex(index) },
            base_offset: Offset(first),
            last_offset: Offset(last),
            max_timestamp: TimestampMs::NONE,
            flags: ExtentFlags::NONE,
            input: 0,
            position: BytePosition(60),
            length: 100,
        }
    }

    #[test]
    fn one_missing_extent_is_a_gap_in_whatever_order_the_others_come() {
        let mut seen = SeenOffsets::default();
        let extents =
            [(0, 6, 8), (1, 4, 9), (0, 0, 2), (0, 12, 20), (2, 50, 59), (0, 9, 11), (1, 10, 10)];
        extents.into_iter().for_each(|one| seen.add(&extent(one)));
        let partition = extent((0, 3, 5)).partition;
        let gap = OffsetGap { partition, first: Offset(3), last: Offset(5) };
        assert_eq!(seen.gaps().collect::<Vec<_>>(), [gap]);
        // A merge has joined it with its neighbours.
        seen.add(&extent((0, 0, 8)));
        assert_eq!(seen.gaps().next(), None);
    }
}

//! The rules by which a merge divides its records into extents and objects.

use ottla_format::command::MergedExtent;
use ottla_format::wire_value::wire_struct;
use ottla_model::ExtentFlags;

use super::PlannedExtent;
use crate::topic_configs::TopicCodec;

/// A merged object ends with the extent that reaches this. It is in memory until the store has it.
pub const MERGED_OBJECT_BYTES: u64 = 64 << 20;

/// The same for a large object. 10 PB are 37 million of them.
pub const LARGE_OBJECT_BYTES: u64 = 256 << 20;

/// An extent that would exceed the size of an object by more begins the next one.
pub const OUTPUT_EXCESS_BYTES: u64 = 8 << 20;

/// A merged object ends with this number of extents, or rarely one more. The state machine replaces those of one object at
/// once, which takes a few milliseconds.
pub const MERGED_OBJECT_EXTENTS: usize = 1_024;

/// An extent of a merged object ends with the one that reaches this: a catch-up read takes some of them with one
/// request. An extent that continues is [long](ExtentFlags::LONG).
pub const MERGED_EXTENT_BYTES: u64 = 4 << 20;

/// An object with this many extents has short partitions, which can fill it.
const MANY_EXTENTS: usize = 16;

/// The rules for the records of one topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicLayout {
    /// The length of its segments: the periods of record time that no joined extent spans. 0: it has none.
    pub segment_ms: i64,
    /// The length at which an extent ends.
    pub extent_bytes: u64,
    /// Topics with different numbers share no object.
    pub retention_class: u8,
    /// `compression.type`; `None`: the producer's.
    pub codec: Option<TopicCodec>,
    /// `max.message.bytes`. A batch keeps its codec if the topic's would make it longer than this.
    pub batch_bytes_max: usize,
}

wire_struct!(TopicLayout { segment_ms, extent_bytes, retention_class, codec, batch_bytes_max });

impl Default for TopicLayout {
    fn default() -> Self {
        let extent_bytes = MERGED_EXTENT_BYTES;
        Self { segment_ms: 0, extent_bytes, retention_class: 0, codec: None, batch_bytes_max: 0 }
    }
}

impl TopicLayout {
    /// Two neighbours as one extent; `None` when it would be too long, or they do not belong together.
    ///
    /// Segments are aligned, so their bound holds through any number of merges. Older records may follow: retention
    /// cannot pass `last` to reach them anyway.
    pub fn join(&self, last: &MergedExtent, next: &MergedExtent) -> Option<MergedExtent> {
        let segment =
            |extent: &MergedExtent| extent.max_timestamp.0.checked_div_euclid(self.segment_ms);
        let shared = |extent: &MergedExtent| {
            extent.flags.without(ExtentFlags::TRANSACTIONAL.with(ExtentFlags::LONG))
        };
        let belongs = last.is_followed_by(next)
            && shared(last) == shared(next)
            && segment(next) <= segment(last);
        let mut flags = last.flags.with(next.flags);
        // The leader sends all aborted ranges of an extent with each look-up.
        let is_undecided = flags.contains(ExtentFlags::TRANSACTIONAL);
        let length_max = if is_undecided { MERGED_EXTENT_BYTES } else { self.extent_bytes };
        if u64::from(last.length) >= MERGED_EXTENT_BYTES {
            flags = flags.with(ExtentFlags::LONG);
        }
        (belongs && u64::from(last.length) < length_max).then_some(MergedExtent {
            length: last.length.checked_add(next.length)?,
            last_offset_delta: next
                .last_offset()
                .0
                .checked_sub(last.base_offset.0)?
                .try_into()
                .ok()?,
            max_timestamp: last.max_timestamp.max(next.max_timestamp),
            flags,
            ..*last
        })
    }
}

/// The size at which the objects of a merge end.
#[derive(Clone, Copy, Debug)]
pub struct OutputLimit(pub u64);

impl OutputLimit {
    /// Whether an object with these extents and bytes ends before the next extent. A large one prefers the end of a
    /// partition: the parts of a split one expire at different times, which costs a rewrite.
    pub fn ends_before(
        self,
        (extents, bytes): (&[MergedExtent], u64),
        next: &PlannedExtent,
    ) -> bool {
        let is_large = self.0 > MERGED_OBJECT_BYTES;
        let finished = extents.last().filter(|last| is_large && last.partition != next.partition);
        // The next partition is expected to be as long as the finished one. Among few, that one may be an exception.
        let needed_min = if extents.len() < MANY_EXTENTS { self.0 / 4 } else { 0 };
        let needed = finished.map_or(0, |last| u64::from(last.length).max(needed_min));
        let enough = self.0.saturating_sub(needed);
        let exceeds = bytes > 0 && bytes + u64::from(next.length) > self.0 + OUTPUT_EXCESS_BYTES;
        // A short extent is completed first. In two objects, it would look like two passes to the planner.
        let continues = extents.last().is_some_and(|last| {
            last.is_followed_by(&next.as_merged()) && u64::from(last.length) < MERGED_EXTENT_BYTES
        });
        let is_full = bytes >= enough || extents.len() >= MERGED_OBJECT_EXTENTS;
        (is_full && !continues) || exceeds || extents.len() > MERGED_OBJECT_EXTENTS
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{BytePosition, Offset, PartitionId, PartitionIndex, TimestampMs, TopicId};

    use super::*;

    #[test]
    fn a_full_object_completes_its_last_extent_if_that_is_short() {
        let next = PlannedExtent {
            partition: PartitionId { topic: TopicId(1), index: PartitionIndex(0) },
            base_offset: Offset(1),
            last_offset: Offset(1),
            max_timestamp: TimestampMs(0),
            flags: ExtentFlags::FINAL_HEADERS,
            input: 0,
            position: BytePosition(0),
            length: 1 << 20,
        };
        for (extents, mib, last_mib, ends) in [
            (MERGED_OBJECT_EXTENTS, 10, 1, false),
            (MERGED_OBJECT_EXTENTS + 1, 10, 1, true),
            (20, 64, 1, false),
            (20, 64, 4, true),
            (20, 72, 1, true),
        ] {
            let last =
                MergedExtent { base_offset: Offset(0), length: last_mib << 20, ..next.as_merged() };
            let content = (&vec![last; extents][..], mib << 20);
            assert_eq!(OutputLimit(MERGED_OBJECT_BYTES).ends_before(content, &next), ends);
        }
    }

    #[test]
    fn a_large_object_ends_before_a_partition_that_would_be_split() {
        let partition = |index| PartitionId { topic: TopicId(1), index: PartitionIndex(index) };
        let (base_offset, max_timestamp) = (Offset(0), TimestampMs(0));
        let (flags, position) = (ExtentFlags::FINAL_HEADERS, BytePosition(0));
        for (limit, mib, last_mib, next_index, ends) in [
            (LARGE_OBJECT_BYTES, 140, 140, 1, true),
            (LARGE_OBJECT_BYTES, 140, 140, 0, false),
            (LARGE_OBJECT_BYTES, 140, 70, 1, false),
            (LARGE_OBJECT_BYTES, 127, 127, 1, false),
            (LARGE_OBJECT_BYTES, 192, 1, 1, true),
            (MERGED_OBJECT_BYTES, 63, 4, 1, false),
        ] {
            let last = MergedExtent {
                partition: partition(0),
                base_offset,
                last_offset_delta: 0,
                max_timestamp,
                flags,
                position,
                length: last_mib << 20,
            };
            let next = PlannedExtent {
                partition: partition(next_index),
                base_offset,
                last_offset: base_offset,
                max_timestamp,
                flags,
                input: 0,
                position,
                length: 1,
            };
            let found = OutputLimit(limit).ends_before((&[last], mib << 20), &next);
            assert_eq!(found, ends, "{mib} MiB, {last_mib} in the last extent");
            let among_many = OutputLimit(limit).ends_before((&[last; 16], mib << 20), &next);
            assert_eq!(
                among_many,
                ends && last_mib > 1,
                "{mib} MiB, {last_mib} in the last extent"
            );
        }
    }
}

//! Look-ups in the history, for the worlds and their other checkers.

use ottla_model::{Offset, PartitionId, TopicId};

use super::{Checker, Violation};
use crate::protocol::bucket::Bucket;
use crate::protocol::references::ReferencedRange;

impl Checker {
    /// Whether the topic exists.
    pub fn has_topic(&self, topic: TopicId) -> bool {
        self.topics.contains(&topic)
    }

    /// The partition that a batch was sent to.
    pub fn partition_of(&self, send: u64) -> Option<PartitionId> {
        self.sent.get(&send).map(|sent| sent.identity.partition)
    }

    /// Whether the last state ends before this offset of a partition that exists, or is one from before a restore.
    pub fn is_ahead(&self, partition: PartitionId, at: Offset) -> bool {
        if self.is_restored {
            return true;
        }
        let end = self.partitions.get(&partition).map_or(0, |log| log.next);
        self.has_topic(partition.topic) && end <= at.0
    }

    /// The first and the end offset of each partition that exists and has no transactions.
    pub fn bounds(&self) -> impl Iterator<Item = (PartitionId, Offset, Offset)> {
        let existing = self
            .partitions
            .iter()
            .filter(|(at, log)| self.has_topic(at.topic) && !log.has_other_checker);
        existing.map(|(partition, log)| (*partition, log.log_start, Offset(log.next)))
    }

    /// A random range, for a reader that caches the reference.
    pub fn some_range(&self, draw: impl FnOnce(u64) -> u64) -> Option<ReferencedRange> {
        let count = self.references.all().count();
        let at = if count == 0 { return None } else { draw(count as u64) as usize };
        self.references.all().nth(at).cloned()
    }

    /// I-LIVE, I-ONE: a reader uses a cached reference.
    pub fn read_later(
        &mut self,
        range: &ReferencedRange,
        bucket: &Bucket,
    ) -> Result<(), Violation> {
        self.count("I-LIVE");
        self.count("I-ONE");
        range.check(bucket)
    }

    /// How many batches are stored, over all partitions that ever were.
    pub fn stored(&self) -> u64 {
        self.partitions.values().map(|log| log.batches.len() as u64).sum()
    }
}

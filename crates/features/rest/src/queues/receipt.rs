//! The name of a record's lock. It is no secret: an acknowledgement needs the rights on the group and the topic.

use std::fmt;

use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId};

/// One delivery of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueReceipt<'a> {
    /// The member id of its fetch.
    pub member: &'a str,
    pub partition: PartitionId,
    pub offset: Offset,
}

impl<'a> QueueReceipt<'a> {
    /// Reads what [`fmt::Display`] writes.
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.split('.');
        let member = parts.next()?;
        let topic = TopicId(u128::from_str_radix(parts.next()?, 16).ok()?);
        let index = PartitionIndex(parts.next()?.parse().ok()?);
        let offset = parts.next()?.parse().ok().filter(|offset| (0..i64::MAX).contains(offset))?;
        let receipt =
            Self { member, partition: PartitionId { topic, index }, offset: Offset(offset) };
        parts.next().is_none().then_some(receipt)
    }
}

impl fmt::Display for QueueReceipt<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { member, partition, offset } = self;
        write!(f, "{member}.{:x}.{}.{}", partition.topic.0, partition.index.0, offset.0)
    }
}

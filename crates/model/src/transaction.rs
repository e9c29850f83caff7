//! Transactions: their ids, states and aborted ranges (KIP-98).

use std::fmt;
use std::sync::Arc;

use crate::{Offset, ProducerEpoch, ProducerId};

/// The name under which a producer runs transactions, across its restarts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionalId(pub Arc<str>);

impl TransactionalId {
    /// The id's text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for TransactionalId {
    fn from(id: &str) -> Self {
        Self(id.into())
    }
}

impl fmt::Display for TransactionalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// One instance of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProducerIdAndEpoch {
    /// The producer.
    pub id: ProducerId,
    /// Its epoch.
    pub epoch: ProducerEpoch,
}

/// The state of a transactional id. A transaction ends in one step, so Kafka's `Prepare` states do not occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    /// The producer has not begun a transaction since its initialization.
    Empty,
    /// A transaction is open.
    Ongoing,
    /// The last transaction is committed.
    CompleteCommit,
    /// The last transaction is aborted.
    CompleteAbort,
}

impl TransactionState {
    /// Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }
}

/// An aborted transaction in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedRange {
    /// Its producer. Batches of other producers in the range are not affected.
    pub producer: ProducerId,
    /// Offset of its first record.
    pub first: Offset,
    /// Offset of its marker.
    pub last: Offset,
}

impl AbortedRange {
    /// The range that has a producer's batch, among ranges that ascend by producer and offset.
    pub fn find(ranges: &[Self], producer: ProducerId, offset: Offset) -> Option<&Self> {
        let at = ranges.partition_point(|range| (range.producer, range.last) < (producer, offset));
        ranges.get(at).filter(|range| range.producer == producer && range.first <= offset)
    }
}

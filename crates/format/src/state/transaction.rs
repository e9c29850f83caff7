//! Transactional ids, the content of their open transactions, and their traces in partitions.

use ottla_model::{
    AppliedIndex, GroupId, Offset, ProducerEpoch, ProducerId, ProducerIdAndEpoch, TimestampMs,
    TransactionState, TransactionalId,
};

use crate::codec::{ByteReader, Result};
use crate::command::CommittedOffset;
use crate::stored_value::StoredValue;
use crate::wire_value::{WireValue, wire_struct};

/// A transactional id. Its producer id is the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionEntry {
    /// The id.
    pub id: TransactionalId,
    /// The current epoch.
    pub epoch: ProducerEpoch,
    /// The instance before the last bump, unless another one has replaced it. It may have missed the response.
    pub previous: Option<ProducerIdAndEpoch>,
    /// The longest duration of a transaction.
    pub timeout_ms: i32,
    /// The state.
    pub state: TransactionState,
    /// The begin of the open or the last transaction, in replicated time; [`TimestampMs::NONE`] without one.
    pub started: TimestampMs,
    /// The last end of an epoch or a transaction, in replicated time.
    pub ended: TimestampMs,
    /// The log entry of that end.
    pub ended_at: AppliedIndex,
    /// The groups of the open transaction. Pending offsets refer to them by position.
    pub groups: Vec<GroupId>,
}

/// A partition is part of an open transaction. The key says everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddedPartitionEntry {}

/// An offset that takes effect if its transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingOffsetEntry {
    /// The offset.
    pub committed: CommittedOffset,
    /// Its log entry. Of two offsets the later one counts, whichever transaction commits first.
    pub written_at: AppliedIndex,
}

/// An open transaction with records in a partition. The offset of its first record is in the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenRangeEntry {
    /// Its producer.
    pub producer: ProducerId,
}

/// An aborted transaction with records in a partition. The offset of its marker is in the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedRangeEntry {
    /// Its producer.
    pub producer: ProducerId,
    /// Offset of its first record.
    pub first: Offset,
    /// No range with a later marker begins below this offset.
    pub later_from: Offset,
}

/// Stores a struct as its fields, in the order of the list and with their bytes between nodes.
macro_rules! stored_structs {
    ($($type:ident { $($field:ident),* })*) => {$(
        wire_struct!($type { $($field),* });

        impl StoredValue for $type {
            fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
                self.put(out);
            }

            fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
                Self::read(r, stringify!($type))
            }
        }
    )*};
}

pub(super) use stored_structs;

stored_structs! {
    TransactionEntry { id, epoch, previous, timeout_ms, state, started, ended, ended_at, groups }
    PendingOffsetEntry { committed, written_at }
    OpenRangeEntry { producer }
    AbortedRangeEntry { producer, first, later_from }
}

impl StoredValue for AddedPartitionEntry {
    fn put_body(&self, _version: u8, _out: &mut Vec<u8>) {}

    fn read_body(_version: u8, _r: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self {})
    }
}

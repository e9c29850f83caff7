//! The outcomes of objects and their batches, with their bytes between nodes.

use std::sync::Arc;

use ottla_model::{ObjectSeq, Offset, TimestampMs};

use crate::codec::{ByteReader, Result};
use crate::wire_value::{WireValue, put_variant, unknown, wire_enum};

/// The outcome of an object. The state machine keeps it until the writer's frontier passes the
/// object, and replies with it to every later commit or abandon.
#[derive(Clone, Debug, PartialEq)]
pub enum ObjectOutcome {
    /// Committed; one outcome per batch of the commit, in its order.
    Committed(Arc<[BatchOutcome]>),
    /// Never committed.
    Abandoned,
    /// Not decided: a lower sequence is undecided. The writer repeats the command after that one.
    NotYet {
        /// The lowest undecided sequence.
        next: ObjectSeq,
    },
    /// Not decided: the author's epoch is fenced, and none of its undecided objects is ever
    /// committed.
    Fenced,
    /// Decided earlier, and forgotten: the writer's frontier says that it knows the outcome.
    BelowFrontier,
}

wire_enum!(ObjectOutcome, "object outcome", {
    1 Committed(batches),
    2 Abandoned,
    3 NotYet { next },
    4 Fenced,
    5 BelowFrontier,
});

/// The outcome of one batch of a committed object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchOutcome {
    /// Stored.
    Appended {
        /// Offset of its first record.
        base_offset: Offset,
        /// The time of all its records, when the topic has log-append time.
        append_time: Option<TimestampMs>,
        /// The partition's log start at the commit.
        log_start: Offset,
    },
    /// Not stored again: an earlier send of the same batch was stored.
    Duplicate {
        /// Offset of the stored batch's first record.
        base_offset: Offset,
        /// As in `Appended`.
        append_time: Option<TimestampMs>,
        /// As in `Appended`.
        log_start: Offset,
    },
    /// Not stored.
    Refused(BatchRefusal),
}

/// Why a batch was not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BatchRefusal {
    /// The topic was deleted, or never had this partition.
    UnknownPartition,
    /// The sequence does not follow the producer's last one.
    OutOfOrderSequence,
    /// The producer's epoch is older than the newest one seen.
    StaleProducerEpoch,
    /// It was stored before, and nobody remembers where. Kafka's clients take this for a success.
    DuplicateSequence,
    /// Its producer id does not belong to the transactional id of its request.
    UnknownTransaction,
    /// It is transactional and its partition is in no open transaction of its producer, or the reverse.
    OutsideTransaction,
    /// The cluster has no room for one more partition in a transaction. A retry can succeed.
    TransactionsFull,
}

/// A stored batch: base offset, append time, log start.
type StoredAt = (Offset, (Option<TimestampMs>, Offset));

impl WireValue for BatchOutcome {
    fn put(&self, out: &mut Vec<u8>) {
        match *self {
            Self::Appended { base_offset, append_time, log_start } => {
                put_variant(out, 1, &(base_offset, (append_time, log_start)));
            }
            Self::Duplicate { base_offset, append_time, log_start } => {
                put_variant(out, 2, &(base_offset, (append_time, log_start)));
            }
            Self::Refused(BatchRefusal::UnknownPartition) => out.push(3),
            Self::Refused(BatchRefusal::OutOfOrderSequence) => out.push(4),
            Self::Refused(BatchRefusal::StaleProducerEpoch) => out.push(5),
            Self::Refused(BatchRefusal::DuplicateSequence) => out.push(6),
            Self::Refused(BatchRefusal::UnknownTransaction) => out.push(7),
            Self::Refused(BatchRefusal::OutsideTransaction) => out.push(8),
            Self::Refused(BatchRefusal::TransactionsFull) => out.push(9),
        }
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> Result<Self> {
        Ok(match r.u8(what)? {
            1 => {
                let (base_offset, (append_time, log_start)) = StoredAt::read(r, "batch")?;
                Self::Appended { base_offset, append_time, log_start }
            }
            2 => {
                let (base_offset, (append_time, log_start)) = StoredAt::read(r, "batch")?;
                Self::Duplicate { base_offset, append_time, log_start }
            }
            3 => Self::Refused(BatchRefusal::UnknownPartition),
            4 => Self::Refused(BatchRefusal::OutOfOrderSequence),
            5 => Self::Refused(BatchRefusal::StaleProducerEpoch),
            6 => Self::Refused(BatchRefusal::DuplicateSequence),
            7 => Self::Refused(BatchRefusal::UnknownTransaction),
            8 => Self::Refused(BatchRefusal::OutsideTransaction),
            9 => Self::Refused(BatchRefusal::TransactionsFull),
            kind => return Err(unknown("batch outcome", kind)),
        })
    }
}

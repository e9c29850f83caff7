//! The delivery state of share groups.

use std::ops::Range;
use std::sync::Arc;

use ottla_model::{
    BrokerAuthor, BrokerEpoch, Offset, PartitionId, ProducerIdAndEpoch, TimestampMs,
};

use super::StoredValue;
use crate::codec::{ByteReader, Result};
use crate::command::ShareResult;
use crate::wire_value::{WireValue, wire_enum, wire_struct};

/// The deliveries of a share group in a partition. An offset below `end` that is in no range is *finished*.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeliveryEntry {
    /// No offset from this one on was delivered.
    pub end: Offset,
    /// Ascending and not empty. Adjacent ones differ.
    pub ranges: Vec<DeliveryRange>,
    /// The deliveries so far that were not a record's first.
    pub redelivered: u64,
    /// The records so far that were rejected or have reached the delivery limit.
    pub failed: u64,
    /// The last batch of dead letters.
    pub letters: Option<LetterPlan>,
    /// A member that waits for the last delivery of the first available record. It acquires no other meanwhile.
    pub reserved: Option<Arc<RecordLock>>,
}

impl DeliveryEntry {
    /// The first unfinished offset.
    pub fn start(&self) -> Offset {
        self.ranges.first().map_or(self.end, |range| range.offsets.start)
    }
}

/// Consecutive records that were delivered and are not finished.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryRange {
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// The deliveries of each.
    pub count: u16,
    /// Their state.
    pub state: DeliveryState,
}

/// The state of an unfinished record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryState {
    /// It waits for another delivery.
    Available,
    /// A member holds it.
    Acquired(Arc<RecordLock>),
    /// It waits for its dead letter.
    Dead(DeadCause),
}

/// The reason for a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadCause {
    /// A consumer has rejected the record.
    Rejected,
    /// Its last delivery has failed.
    DeliveryLimit,
}

/// The holder of acquired records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordLock {
    /// The member's id.
    pub member: Arc<str>,
    /// The broker of its session.
    pub author: BrokerAuthor,
    /// The connection there.
    pub connection: u64,
    /// The acquisition or the last renewal, in replicated time.
    pub since: TimestampMs,
}

/// A batch of dead letters. It is the only batch of its producer epoch, so any number of attempts store it once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LetterPlan {
    /// Its partition.
    pub target: PartitionId,
    /// Its producer.
    pub producer: ProducerIdAndEpoch,
    /// The offsets of its records in their own partition; empty once it is stored.
    pub offsets: Vec<Range<Offset>>,
}

/// The reply to a broker's last change of deliveries, for a repetition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareReplyEntry {
    /// The broker's epoch.
    pub epoch: BrokerEpoch,
    /// The number of the command.
    pub sequence: u64,
    /// One per operation.
    pub results: Vec<ShareResult>,
    /// The results of the commands right before it that the broker may still repeat, the oldest first.
    pub earlier: Vec<Vec<ShareResult>>,
}

wire_struct!(DeliveryRange { offsets, count, state });
wire_enum!(DeliveryState, "delivery state", {
    1 Available,
    2 Acquired(lock),
    3 Dead(cause),
});
wire_enum!(DeadCause, "cause of a dead letter", {
    1 Rejected,
    2 DeliveryLimit,
});
wire_struct!(RecordLock { member, author, connection, since });
wire_struct!(LetterPlan { target, producer, offsets });

/// Version 2 ends with the reservation.
impl StoredValue for DeliveryEntry {
    fn version(&self) -> u8 {
        1 + u8::from(self.reserved.is_some())
    }

    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        self.end.put(out);
        self.ranges.put(out);
        self.redelivered.put(out);
        self.failed.put(out);
        self.letters.put(out);
        if let Some(reserved) = &self.reserved {
            reserved.put(out);
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self {
            end: WireValue::read(r, "end of deliveries")?,
            ranges: WireValue::read(r, "delivery ranges")?,
            redelivered: WireValue::read(r, "redelivered records")?,
            failed: WireValue::read(r, "failed records")?,
            letters: WireValue::read(r, "plan of dead letters")?,
            reserved: (version >= 2).then(|| WireValue::read(r, "reservation")).transpose()?,
        })
    }
}

wire_struct!(ShareReplyEntry { epoch, sequence, results; earlier: Vec::new() });

/// Version 2 ends with the earlier results.
impl StoredValue for ShareReplyEntry {
    fn version(&self) -> u8 {
        1 + u8::from(!self.earlier.is_empty())
    }

    fn put_body(&self, version: u8, out: &mut Vec<u8>) {
        self.put(out);
        if version >= 2 {
            self.earlier.put(out);
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let mut entry = Self::read(r, "ShareReplyEntry")?;
        if version >= 2 {
            entry.earlier = WireValue::read(r, "earlier results")?;
        }
        Ok(entry)
    }
}

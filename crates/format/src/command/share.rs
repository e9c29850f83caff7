//! The commands of share groups (KIP-932), and their results. Each type has the same bytes in the log as between nodes.

use std::ops::Range;
use std::sync::Arc;

use ottla_model::{BrokerAuthor, GroupId, Offset, PartitionId, ProducerIdAndEpoch, TimestampMs};

use super::field::{CommandField, ListedField};
use super::texts::{TextCheck, check_text};
use crate::codec::{ByteReader, Result};
use crate::limits::SHARE_MEMBER_BYTES_MAX;
use crate::wire_value::{WireValue, wire_enum, wire_struct};

/// See [`CommandBody::ChangeDeliveries`](super::CommandBody::ChangeDeliveries).
#[derive(Clone, Debug, PartialEq)]
pub struct ChangeDeliveries {
    /// The broker.
    pub author: BrokerAuthor,
    /// The number of the command.
    pub sequence: u64,
    /// How many commands right before it the broker still waits for. It waits for no lower one. With a value above 0, the
    /// command is not applied before its predecessor.
    pub follows: u8,
    /// The operations, each with its group.
    pub operations: Vec<(GroupId, ShareOperation)>,
}

/// A change of one share group.
#[derive(Clone, Debug, PartialEq)]
pub enum ShareOperation {
    /// Acknowledges records, and then acquires records.
    Exchange(RecordExchange),
    /// Releases the records that a member has acquired through this broker.
    Close {
        /// The member's id.
        member: Arc<str>,
        /// Only those of this connection.
        connection: Option<u64>,
    },
    /// Sets the start offsets of partitions that have none. An offset beyond the partition means its nearest end.
    Start(Vec<(PartitionId, Offset)>),
    /// Replaces the start offsets of a group without members, which need not exist. `None` deletes one.
    Reset(Vec<(PartitionId, Option<Offset>)>),
    /// Assigns a producer epoch to a batch of dead letters.
    PlanLetters {
        /// The partition of the records.
        source: PartitionId,
        /// Their offsets, ascending.
        offsets: Vec<Range<Offset>>,
        /// The partition of the dead-letter topic.
        target: PartitionId,
    },
    /// Releases the records that a member has acquired through other brokers. Clients abandon them when a leader changes.
    Arrive {
        /// The member's id.
        member: Arc<str>,
        /// The partitions that it now fetches from this broker.
        partitions: Vec<PartitionId>,
    },
}

/// The part of a ShareFetch or ShareAcknowledge that changes the state.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RecordExchange {
    /// The member's id.
    pub member: Arc<str>,
    /// The connection of its session, as its broker numbers them.
    pub connection: u64,
    /// Those of a partition ascend, and succeed or fail together.
    pub acknowledgements: Vec<(PartitionId, Vec<Acknowledgement>)>,
    /// The records that the broker can deliver.
    pub offers: Vec<(PartitionId, RecordOffer)>,
    /// The records to acquire in all partitions together.
    pub records_max: u32,
    /// Whether that limit may divide a batch (KIP-1206).
    pub is_strict: bool,
}

/// Consecutive offsets with a consumer's verdict.
pub type Acknowledgement = (Range<Offset>, AcknowledgeType);

/// A consumer's verdict on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// It is processed, or the offset has no record.
    Accept,
    /// It should be delivered again.
    Release,
    /// It cannot be processed.
    Reject,
    /// Its lock should start again (KIP-1222).
    Renew,
}

/// The layout of a part of a partition that a broker has read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordOffer {
    /// The part. Offsets outside of the batches are compacted, aborted or markers.
    pub offsets: Range<Offset>,
    /// Its batches, in order.
    pub runs: Vec<EqualBatches>,
    /// Whether it was read with `read_committed`.
    pub is_committed: bool,
}

/// Adjacent batches of one length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EqualBatches {
    /// The offsets between the previous batch and the first one.
    pub gap: i64,
    /// The offsets of each.
    pub length: u32,
    /// Their number.
    pub count: u16,
}

impl RecordOffer {
    /// The offer of ascending batches, which are cut to `offsets`.
    pub fn new(
        offsets: Range<Offset>,
        batches: impl IntoIterator<Item = Range<Offset>>,
        is_committed: bool,
    ) -> Self {
        let (mut runs, mut at) = (Vec::<EqualBatches>::new(), offsets.start);
        for batch in batches {
            let (first, end) = (batch.start.max(at), batch.end.min(offsets.end));
            let Ok(length @ 1..) = u32::try_from(end.0 - first.0) else { continue };
            match runs.last_mut() {
                Some(run) if first == at && run.length == length && run.count < u16::MAX => {
                    run.count += 1
                }
                _ => runs.push(EqualBatches { gap: first.0 - at.0, length, count: 1 }),
            }
            at = end;
        }
        Self { offsets, runs, is_committed }
    }

    /// The offsets of each batch.
    pub fn batches(&self) -> impl Iterator<Item = Range<Offset>> {
        let each = self.runs.iter().flat_map(|run| {
            (0..run.count).map(|at| (if at == 0 { run.gap.max(0) } else { 0 }, run.length))
        });
        each.scan(self.offsets.start, |end, (gap, length)| {
            let first = Offset(end.0.saturating_add(gap));
            *end = Offset(first.0.saturating_add(length.into())).min(self.offsets.end);
            (first < *end).then_some(first..*end)
        })
    }
}

/// The result of a [`ShareOperation`].
pub type ShareResult = std::result::Result<ShareOutcome, ShareRefusal>;

/// The effects of a [`ShareOperation`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareOutcome {
    /// The partitions in which it had no effect.
    pub refused: Vec<(PartitionId, ShareRefusal)>,
    /// The acquired records of each partition, ascending. A partition without any is reserved for the member, which
    /// acquires nothing until it is offered that partition again.
    pub acquired: Vec<(PartitionId, Vec<AcquiredRange>)>,
    /// The cursors of its partitions afterwards; `None` without a start offset.
    pub cursors: Vec<(PartitionId, Option<DeliveryCursor>)>,
    /// The producer of planned dead letters.
    pub producer: Option<ProducerIdAndEpoch>,
}

/// Consecutive offsets with their delivery count.
pub type AcquiredRange = (Range<Offset>, u16);

/// The facts that a broker needs for an offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliveryCursor {
    /// The first offset that is neither acquired nor finished.
    pub next: Offset,
    /// No batch from this offset on can be acquired yet.
    pub until: Offset,
    /// Whether the group reads only committed records.
    pub is_committed: bool,
    /// The duration of a lock.
    pub lock_ms: i32,
}

/// The reason why an operation, or its part, had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareRefusal {
    /// No share group has the id.
    UnknownGroup,
    /// The partition does not exist, or has no start offset.
    UnknownPartition,
    /// The group has members.
    NotEmpty,
    /// A record is not in the state that the operation needs.
    WrongState,
    /// An offset was never delivered.
    NotDelivered,
    /// The group does not allow renewals.
    RenewalDisabled,
    /// The cluster has its largest number of share partitions.
    Full,
}

/// See [`CommandBody::ExpireLocks`](super::CommandBody::ExpireLocks).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredLocks {
    /// The group.
    pub group: GroupId,
    /// The partition.
    pub partition: PartitionId,
    /// Locks that began or were renewed later stay, unless their broker is fenced.
    pub until: TimestampMs,
}

wire_struct!(ChangeDeliveries { author, sequence, operations; follows: 0 });
wire_enum!(ShareOperation, "share operation", {
    1 Exchange(exchange),
    2 Close { member, connection },
    3 Start(offsets),
    4 Reset(offsets),
    5 PlanLetters { source, offsets, target },
    6 Arrive { member, partitions },
});
wire_struct!(RecordExchange {
    member,
    connection,
    acknowledgements,
    offers,
    records_max,
    is_strict
});
wire_enum!(AcknowledgeType, "acknowledge type", {
    1 Accept,
    2 Release,
    3 Reject,
    4 Renew,
});
wire_struct!(RecordOffer { offsets, runs, is_committed });
wire_struct!(EqualBatches { gap, length, count });
wire_struct!(ShareOutcome { refused, acquired, cursors, producer });
wire_struct!(DeliveryCursor { next, until, is_committed, lock_ms });
wire_enum!(ShareRefusal, "share refusal", {
    1 UnknownGroup,
    2 UnknownPartition,
    3 NotEmpty,
    4 WrongState,
    5 NotDelivered,
    6 RenewalDisabled,
    7 Full,
});
wire_struct!(ExpiredLocks { group, partition, until });

/// `first zigzag · length zigzag`
impl WireValue for Range<Offset> {
    fn put(&self, out: &mut Vec<u8>) {
        (self.start, self.end.0.wrapping_sub(self.start.0)).put(out);
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> Result<Self> {
        let (first, length) = <(Offset, i64)>::read(r, what)?;
        Ok(first..Offset(first.0.wrapping_add(length)))
    }
}

/// `author · sequence · operations · in version 2: follows u8`
impl CommandField for ChangeDeliveries {
    fn version(&self) -> u8 {
        1 + u8::from(self.follows > 0)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.put(out);
        if self.follows > 0 {
            out.push(self.follows);
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let change = Self::read(r, "deliveries")?;
        let follows = if version >= 2 { r.u8("unfinished commands")? } else { 0 };
        Ok(Self { follows, ..change })
    }

    fn check_texts(&self) -> TextCheck {
        for (group, operation) in &self.operations {
            group.check_texts()?;
            if let ShareOperation::Exchange(exchange) = operation {
                check_text("a member id", exchange.member.len(), SHARE_MEMBER_BYTES_MAX)?;
            }
        }
        Ok(())
    }
}

impl CommandField for ExpiredLocks {
    fn encode(&self, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        Self::read(r, "expired locks")
    }
}

impl ListedField for ExpiredLocks {
    const BYTES_MIN: usize = 19;
    const COUNT: &'static str = "partition count";
}

//! Staging: a broker writes the batches of a flush to the journals of two controllers, and commits only references to them.
//! `docs/adr/2027-01-10-journals-beside-the-log.md` has the design and its invariants.

use std::fmt;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_format::command::CommitInline;
use ottla_format::wire_value::wire_struct;
use ottla_model::{BrokerAuthor, ObjectSeq, PartitionId};

/// The number of voters with which flushes are staged. Two of five are a minority, and could both be lost.
pub const STAGING_VOTERS: usize = 3;

/// A broker stages its flushes from so many inline bytes a second on. Below, the PUT of each upload costs more than the
/// crossings that it saves.
pub const STAGING_RATE_MIN: u64 = 200 << 10;

/// A broker's way to the journals.
pub trait FlushStager: fmt::Debug + Send + Sync + 'static {
    /// The inline bytes per second from which staging is worth it. With 0, as in simulations, every flush is staged.
    fn rate_min(&self) -> u64 {
        STAGING_RATE_MIN
    }

    /// Whether a flush can be staged now. A broker asks only for flushes that are worth it, and the journals are looked for
    /// only then.
    fn is_ready(&self) -> bool;

    /// Sends the batches of a flush to their holders. The result is `None` unless controllers in two zones have synced each
    /// of them (I-STAGED).
    fn stage(&self, flush: &CommitInline) -> BoxFuture<'static, Option<StagedFlush>>;
}

/// The parts of a reference to a flush.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StagedFlush {
    /// The Raft ids of the controllers that have synced any of its batches.
    pub holders: Vec<u64>,
    /// The CRC-32C of each batch.
    pub checksums: Vec<u32>,
}

/// The batches of a flush that one controller shall hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldBatches {
    /// The writer of the flush.
    pub author: BrokerAuthor,
    /// The number of the flush.
    pub seq: ObjectSeq,
    /// The batches.
    pub batches: Vec<HeldBatch>,
}

wire_struct!(HeldBatches { author, seq, batches });

impl HeldBatches {
    /// The bytes of all of them.
    pub fn bytes(&self) -> usize {
        self.batches.iter().map(|batch| batch.bytes.len()).sum()
    }
}

/// One of [`HeldBatches`].
#[derive(Clone, PartialEq, Eq)]
pub struct HeldBatch {
    /// Its position in the flush.
    pub index: u32,
    /// The CRC-32C of its bytes.
    pub checksum: u32,
    /// As the producer sent them.
    pub bytes: Bytes,
}

wire_struct!(HeldBatch { index, checksum, bytes });

/// Records never reach a log line.
impl fmt::Debug for HeldBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "batch {} of {} bytes", self.index, self.bytes.len())
    }
}

/// A controller has synced [`HeldBatches`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalReceipt {
    /// Its Raft id, which names its disk.
    pub holder: u64,
}

wire_struct!(JournalReceipt { holder });

/// A controller as a holder of staged batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HolderStatus {
    /// Its Raft id.
    pub holder: u64,
    /// Its zone; empty if it has none.
    pub zone: String,
    /// Whether it is one of [`STAGING_VOTERS`] voters.
    pub is_eligible: bool,
    /// The partitions of which it has read the asking broker's batches from other journals, since the last question.
    pub pulled: Vec<PartitionId>,
}

wire_struct!(HolderStatus { holder, zone, is_eligible, pulled });

/// Batches from the journal of one controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalPage {
    /// Its Raft id.
    pub holder: u64,
    /// In the order of the question. `None`: the journal does not have the batch intact.
    pub batches: Vec<Option<Bytes>>,
}

wire_struct!(JournalPage { holder, batches });

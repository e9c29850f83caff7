//! The route of a batch: inline, or in an object.
//!
//! | When | A batch goes into an object if |
//! | --- | --- |
//! | it arrives | the route is off or paused, or its topic has the class `bulk` |
//! | | its producer does not [need](RouteNeed) the route for a batch of this length |
//! | | it is longer than an inline extent, or the inline queue is full |
//! | | its connection has used its [share](super::shares) of the inline budget |
//! | | its predecessor waits in a buffer: it would wait for that object anyway |
//! | its flush is sealed | the batches that could wait are worth a PUT together, exceed the [allowance](BurstAllowance), and it is one of them |
//! | its flush is declined | always, and the route is paused |

use ottla_control_api::topic_configs::WriteClass;
use ottla_format::state::EXTENT_INLINE_OVERHEAD_BYTES;
use ottla_model::ClientKey;
use tokio::time::Instant;

use super::shares::{InlineShares, ShareClaim, ShareClass};
use crate::limits::{
    INLINE_BURST_BYTES_MAX, INLINE_FLUSH_BYTES_SMALL, INLINE_PAUSE, INLINE_QUEUE_BYTES_MAX,
    INLINE_RESERVED_PARTS,
};
use crate::write::ConnectionId;

/// What the time of a PUT does to a producer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RouteNeed {
    /// That is not known, or it keeps up. Its small batches are cheaper inline.
    #[default]
    Unknown,
    /// It sends no more before a response, and would be much faster inline.
    Waiting,
    /// It has enough bytes in flight for objects.
    Bulk,
}

/// The terms on which a request may use the inline route. The default has it off.
#[derive(Clone, Copy, Debug, Default)]
pub struct InlineAccess {
    /// The broker's inline budget now, in bytes per second.
    pub rate: u64,
    /// The longest inline batch at the cluster's feature level.
    pub length_max: usize,
    /// The flushes in flight at that level. One is always permitted.
    pub window: usize,
    /// The need of its producer.
    pub need: RouteNeed,
}

impl InlineAccess {
    /// Whether a batch goes inline while the budget has room.
    pub fn covers(&self, class: WriteClass, length: usize) -> bool {
        let is_small = length <= INLINE_FLUSH_BYTES_SMALL;
        let is_needed = match (class, self.need) {
            (WriteClass::Bulk, _) | (WriteClass::Standard, RouteNeed::Bulk) => false,
            (WriteClass::Standard, RouteNeed::Unknown)
            | (WriteClass::LowLatency, RouteNeed::Bulk) => is_small,
            (_, RouteNeed::Waiting) | (WriteClass::LowLatency, RouteNeed::Unknown) => true,
        };
        is_needed && length <= self.length_max
    }

    /// The part of the budget for a batch that it covers.
    pub(crate) fn share_class(&self, class: WriteClass) -> ShareClass {
        match (class, self.need) {
            (WriteClass::LowLatency, _) => ShareClass::LowLatency,
            (_, RouteNeed::Waiting) => ShareClass::Waiting,
            _ => ShareClass::Small,
        }
    }
}

/// The facts about a batch that has arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RouteFacts {
    pub access: InlineAccess,
    pub class: WriteClass,
    pub client: ClientKey,
    pub connection: ConnectionId,
    pub length: usize,
    /// The [cost](inline_cost) of the batches in the inline queue.
    pub queued: usize,
}

/// The bytes that a batch of this length counts in every bound of the inline route.
pub(crate) fn inline_cost(length: usize) -> usize {
    length + EXTENT_INLINE_OVERHEAD_BYTES
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct RoutePolicy {
    shares: InlineShares,
    paused_until: Option<Instant>,
}

impl RoutePolicy {
    /// Whether a batch enters the inline queue. `follows_buffer` is asked last: its first answer takes time.
    pub(crate) fn admits(
        &mut self,
        facts: &RouteFacts,
        follows_buffer: impl FnOnce() -> bool,
        now: Instant,
    ) -> bool {
        let RouteFacts { access, class, client, connection, length, queued } = *facts;
        if access.rate == 0 || class == WriteClass::Bulk {
            return false;
        }
        let is_low_latency = class == WriteClass::LowLatency;
        let reserved =
            if is_low_latency { 0 } else { INLINE_QUEUE_BYTES_MAX / INLINE_RESERVED_PARTS };
        let cost = inline_cost(length);
        let fits = access.covers(class, length)
            && queued + cost + reserved <= INLINE_QUEUE_BYTES_MAX
            && self.paused_until.is_none_or(|until| until <= now);
        let claim =
            ShareClaim { class: access.share_class(class), client, connection, bytes: cost as u64 };
        self.shares.claim(&claim, access.rate, now, || fits && !follows_buffer())
    }

    /// A flush was declined.
    pub(crate) fn pause(&mut self, now: Instant) {
        self.paused_until = Some(now + INLINE_PAUSE);
    }
}

/// Decides whether the batches of the class [`ShareClass::Small`] stay in a flush.
///
/// A flush above [`INLINE_FLUSH_BYTES_SMALL`] would be cheaper as an object. But a steady producer also sends such a flush
/// after every short delay, and then it and its successors would wait for a PUT. So each small flush earns half of its
/// bytes for larger ones. Producers that only send in bursts earn nothing, and stay on objects.
#[derive(Debug, Default)]
pub(crate) struct BurstAllowance {
    bytes: usize,
}

impl BurstAllowance {
    /// Whether a flush keeps its `small_bytes` of that class.
    pub(crate) fn keeps(&mut self, small_bytes: usize) -> bool {
        if small_bytes <= INLINE_FLUSH_BYTES_SMALL {
            self.bytes = (self.bytes + small_bytes / 2).min(INLINE_BURST_BYTES_MAX);
            return true;
        }
        let Some(left) = self.bytes.checked_sub(small_bytes) else { return false };
        self.bytes = left;
        true
    }
}

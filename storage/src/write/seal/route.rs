//! The route of a batch: inline, or in an object.
//!
//! | When | A batch goes into an object if |
//! | --- | --- |
//! | it arrives | the route is off or paused, or its topic has the class `bulk` |
//! | | it is longer than an inline extent, or the inline queue is full |
//! | | its connection has used its [share](super::shares) of the inline budget |
//! | | its predecessor waits in a buffer: it would wait for that object anyway |
//! | its flush is sealed | the flush is not small, its topic has the class `standard`, and its producer could send more |
//! | its flush is declined | always, and the route is paused |

use ottla_control_api::topic_configs::WriteClass;
use ottla_format::state::{EXTENT_INLINE_BYTES_MAX, EXTENT_INLINE_OVERHEAD_BYTES};
use ottla_model::ClientKey;
use tokio::time::Instant;

use super::shares::{InlineShares, ShareClaim};
use crate::limits::{
    INLINE_FLUSH_BYTES_SMALL, INLINE_PAUSE, INLINE_QUEUE_BYTES_MAX, INLINE_RESERVED_PARTS,
};
use crate::write::ConnectionId;

/// The facts about a batch that has arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RouteFacts {
    /// The broker's inline budget, in bytes per second.
    pub rate: u64,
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
        let RouteFacts { rate, class, client, connection, length, queued } = *facts;
        if rate == 0 || class == WriteClass::Bulk {
            return false;
        }
        let is_low_latency = class == WriteClass::LowLatency;
        let reserved =
            if is_low_latency { 0 } else { INLINE_QUEUE_BYTES_MAX / INLINE_RESERVED_PARTS };
        let cost = inline_cost(length);
        let fits = length <= EXTENT_INLINE_BYTES_MAX
            && queued + cost + reserved <= INLINE_QUEUE_BYTES_MAX
            && self.paused_until.is_none_or(|until| until <= now);
        let claim = ShareClaim { is_low_latency, client, connection, bytes: cost as u64 };
        self.shares.claim(&claim, rate, now, || fits && !follows_buffer())
    }

    /// Whether a batch stays in a flush of `flush_bytes`. `is_blocked`: its producer sends no more before a response.
    pub(crate) fn keeps(class: WriteClass, is_blocked: bool, flush_bytes: usize) -> bool {
        flush_bytes <= INLINE_FLUSH_BYTES_SMALL || is_blocked || class == WriteClass::LowLatency
    }

    /// A flush was declined.
    pub(crate) fn pause(&mut self, now: Instant) {
        self.paused_until = Some(now + INLINE_PAUSE);
    }
}

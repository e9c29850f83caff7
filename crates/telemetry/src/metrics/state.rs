//! The size of the replicated state.

use super::define::group;
use super::handle::{Gauge, GaugeVec, RatioGauge};

group! {
    /// The size of the replicated state.
    pub struct StateMetrics {
        /// Entries in the replicated metadata, by kind: topic, partition, extent (a contiguous
        /// range of one partition's batches in one object), object (including those awaiting
        /// deletion), producer (one per partition it wrote to), group, group_offset, credential,
        /// acl, quota, delegation_token, transactional_id, open_transaction, aborted_range (not yet
        /// merged into objects), share_partition, delivery_range.
        /// `ottla_memory_bytes` with the owner state estimates their memory.
        entries: GaugeVec<1> = "ottla_state_entries", labels ["kind"];
        /// Age of the oldest open transaction, as of the last applied command; 0 without one. No last stable offset
        /// has been held back for longer.
        oldest_transaction: Gauge = "ottla_oldest_open_transaction_seconds";
        /// Memory of the metadata, as a share of its limit. While merges are behind, producers are slowed from 0.8 and
        /// refused from 1. Only the leader reports it.
        usage: RatioGauge = "ottla_state_usage_ratio";
    }
}

//! The size of the replicated state.

use super::define::group;
use super::handle::GaugeVec;

group! {
    /// The size of the replicated state.
    pub struct StateMetrics {
        /// Entries in the replicated metadata, by kind: topic, partition, extent (a contiguous
        /// range of one partition's batches in one object), object (including those awaiting
        /// deletion), producer (one per partition it wrote to), group, group_offset, credential,
        /// acl, quota, delegation_token. `ottla_memory_bytes` with the owner state estimates their memory.
        entries: GaugeVec<1> = "ottla_state_entries", labels ["kind"];
    }
}

//! The memory in use, by owner.

use super::define::group;
use super::handle::GaugeVec;

group! {
    /// The memory in use, by owner.
    pub struct MemoryMetrics {
        /// Bytes in use, by owner: produce (records not yet durable), cache (object data), read
        /// (blocks held by running fetches; they may also be in the cache), look_ups (blocks held
        /// by timestamp lookups), zone (blocks in flight to other brokers in the zone), state (the
        /// controller's metadata), view (the broker's metadata), requests (large Fetch, JoinGroup
        /// and SyncGroup requests until decoded), calls (other large requests except Produce, until
        /// handled), decoded_calls (such requests with very many elements, once decoded),
        /// fetch_plans (fetches waiting for records), fetch_positions (consumers' read positions),
        /// fetch_passes (fetches of many partitions while they collect records), fetch_sessions
        /// (partitions in fetch sessions), answers (large responses that clients have not read
        /// yet), groups (consumer groups and their members), group_requests (requests queued for
        /// their group, and offset commits until answered), connections (socket read buffers),
        /// backlogs (requests that were read ahead after a pause of the broker),
        /// jobs (records and state of pipelines, links, tables and other stored jobs),
        /// idle_buffers (large buffers that are kept for the next reads),
        /// http_bodies (HTTP requests), http_answers (large HTTP responses not read yet), rest_pages
        /// (records for HTTP clients). The sizes of state and view are estimated from their entry
        /// counts. Resident memory beyond the sum is not attributed to an owner.
        bytes: GaugeVec<1> = "ottla_memory_bytes", labels ["owner"];
        /// Memory limit, by owner.
        bytes_max: GaugeVec<1> = "ottla_memory_max_bytes", labels ["owner"];
    }
}

//! The records of the replicated state, which snapshots and the checkpoint hold.
//!
//! ```text
//! key                                                     value
//! 01                                                      counters
//! 02 topic u128                                           topic
//! 03 topic u128 · partition u32                           partition
//! 04 topic u128 · partition u32 · chunk u64               list of extent (at most 256)
//! 05 topic u128 · partition u32 · producer u64            producer
//! 06 chunk u64                                            list of (slot u8 · object) (at most 256)
//! 07 broker u32                                           broker
//! 08 broker u32 · sequence u64                            outcome
//! 09 group u64                                            group
//! 0a group u64 · topic u128 · partition u32               committed offset
//! 0b                                                      list of (topic u128): deleted ones
//! 0c group u64                                            fence of the group
//! 0d job u64                                              lease of the job
//! 0e                                                      times of producer ids
//! 0f                                                      configs of brokers and clients
//! 10                                                      times of the sweep
//! ```
//!
//! Every value begins with the version of its encoding: see [`StoredValue`].
//!
//! The records of a group have its number in their keys. The id, which a client chose, is only in
//! the group's own record, so that a long one is stored once and not once per offset.
//!
//! Numbers in keys are big-endian. Kind and owner are the prefix of a key, so that one range holds
//! all records of a topic, a partition or a group. Values use the variable-length primitives of
//! [`crate::codec`], and the module of each kind draws its bytes. A record by itself has no
//! checksum; the files with records have magic, version and checksums. A record of an unknown kind
//! is an error. A newer version wrote it, and a state without it would be another state.
//!
//! One record holds 256 extents or objects: the same chunk that the state has in memory (see
//! `ottla-control-plane`). Therefore a checkpoint rewrites one chunk per changed partition, not one
//! record per extent. The state digest covers single entries, in the same encoding, each in its own
//! version.

mod broker;
mod broker_profile;
mod counters;
mod entity_configs;
mod extent;
mod group;
mod key;
mod lease;
mod object;
mod partition;
mod producer;
mod producer_ids;
mod record;
mod sweep;
mod topic;
mod version;

pub use broker::{BrokerEntry, BrokerStatus, ReplacedProcess, put_outcome};
pub(crate) use broker_profile::{profile_version, put_profile, read_profile};
pub use counters::Counters;
pub use entity_configs::put_entity_configs;
pub(crate) use entity_configs::{put_entity, read_entity};
pub use extent::{EXTENT_INLINE_BYTES_MAX, ExtentEntry, ExtentLocation};
pub(crate) use group::read_group_metadata;
pub use group::{GroupEntry, StoredOffset, put_group_fence, put_group_metadata};
pub(crate) use group::{put_group_kind, read_group_kind};
pub use key::StateKey;
pub use lease::{LeaseEntry, LeaseOutputs};
pub use object::{ObjectEntry, ObjectStatus, object_chunk_and_slot, object_in_slot};
pub use partition::PartitionEntry;
pub use producer::{ProducerEntry, RECENT_BATCHES, RecentBatch};
pub use producer_ids::ProducerIdsEntry;
pub use record::{StateRecord, put_deleted_topics, put_extent_chunk, put_object_chunk};
pub use sweep::{Confirmation, SweepEntry, SweepHour};
pub use topic::TopicEntry;
pub(crate) use topic::{put_configs, read_configs, read_topic_name};
pub use version::{StoredValue, check_lowest, chunk_version, put_chunk, put_value};

/// The most extents or object slots of one chunk, in memory and in a record.
pub const CHUNK_LENGTH: usize = 256;

#[cfg(test)]
mod tests;

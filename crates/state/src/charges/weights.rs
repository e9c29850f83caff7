//! The estimated memory of entries. The count of a state and the growth by a command use the same weights.

use std::collections::BTreeMap;

use ottla_control_api::view::TopicInfo;
use ottla_format::command::{CommittedOffset, GroupMetadata};
use ottla_model::GroupId;

use crate::size::{
    ASSIGNED_REPLICA_BYTES, GROUP_OFFSET_BYTES, PARTITION_BYTES, TOPIC_OR_GROUP_BYTES,
};
use crate::tables::groups::metadata_bytes;

/// A config of a topic besides its texts: two strings with their allocations, in a tree.
pub(super) const CONFIG_BYTES: u64 = 96;

/// A member of a group besides its texts.
const MEMBER_BYTES: u64 = 192;

/// An assignor of a member besides its texts.
const PROTOCOL_BYTES: u64 = 64;

/// A stored job besides its texts, and as much for a lease.
pub(super) const JOB_BYTES: u64 = 512;

/// The arrival marks of a partition, or the progress of its key compaction.
pub(super) const PARTITION_NOTE_BYTES: u64 = 256;

pub(super) fn config(name: &str, value: &str) -> u64 {
    CONFIG_BYTES + (name.len() + value.len()) as u64
}

pub(super) fn configs(configs: &BTreeMap<String, String>) -> u64 {
    configs.iter().map(|(name, value)| config(name, value)).sum()
}

pub(super) fn partitions(count: i32) -> u64 {
    u64::try_from(count).unwrap_or(0) * PARTITION_BYTES
}

/// A topic without its partitions, configs and replicas.
pub(super) fn bare_topic(name: &str) -> u64 {
    TOPIC_OR_GROUP_BYTES + name.len() as u64
}

pub(super) fn topic(info: &TopicInfo) -> u64 {
    bare_topic(info.name.as_str())
        + partitions(info.partitions)
        + configs(&info.configs)
        + info.assigned_replicas() as u64 * ASSIGNED_REPLICA_BYTES
}

/// A group without its metadata and offsets.
pub(super) fn bare_group(id: &GroupId) -> u64 {
    TOPIC_OR_GROUP_BYTES + id.as_str().len() as u64
}

pub(super) fn group_metadata(metadata: &GroupMetadata) -> u64 {
    let protocols: usize = metadata.members.iter().map(|member| member.protocols.len()).sum();
    metadata_bytes(metadata) as u64
        + metadata.members.len() as u64 * MEMBER_BYTES
        + protocols as u64 * PROTOCOL_BYTES
}

pub(super) fn offset(offset: &CommittedOffset) -> u64 {
    GROUP_OFFSET_BYTES + offset.metadata.len() as u64
}

//! The bounds of a heartbeat. All its texts are kept, and most are stored.

use std::collections::BTreeMap;

use super::messages::{ProcessChanges, StreamsHeartbeat};
use super::tasks::all_tasks;
use super::topology::{SUBTOPOLOGY_ID_BYTES_MAX, TASKS_MAX};
use crate::error::GroupError;
use crate::limits::{CLIENT_TAGS_MAX, CONSUMER_TEXT_BYTES_MAX, MEMBER_ID_BYTES_MAX};

/// Checks a heartbeat before it loads or creates a group.
pub fn check(heartbeat: &StreamsHeartbeat) -> Result<(), GroupError> {
    let has_valid_topology = match &heartbeat.topology {
        Some(topology) => heartbeat.joins() && topology.validate().is_ok(),
        None => heartbeat.member.epoch > 0,
    };
    let is_valid = has_valid_topology && has_short_texts(heartbeat) && has_few_tasks(heartbeat);
    if is_valid { Ok(()) } else { Err(GroupError::InvalidRequest) }
}

fn has_short_texts(heartbeat: &StreamsHeartbeat) -> bool {
    let ProcessChanges { id, rack, endpoint, tags } = &heartbeat.process;
    let tags = tags.as_deref().unwrap_or_default();
    let host = endpoint.as_ref().map(|endpoint| &endpoint.host);
    let names = heartbeat.instance_id.iter().chain(id).chain(rack).chain(host);
    let tag_lengths = tags.iter().map(|(key, value)| key.len().max(value.len()));
    let mut lengths = names.map(|name| name.len()).chain(tag_lengths);
    heartbeat.member.member_id.len() <= MEMBER_ID_BYTES_MAX
        && tags.len() <= CLIENT_TAGS_MAX
        && lengths.all(|length| length <= CONSUMER_TEXT_BYTES_MAX)
}

fn has_few_tasks(heartbeat: &StreamsHeartbeat) -> bool {
    let offsets = heartbeat.task_offsets.iter().chain(&heartbeat.task_end_offsets);
    let owned = heartbeat.owned.iter().flat_map(all_tasks);
    let mut tasks = offsets.clone().flat_map(BTreeMap::keys).chain(owned.clone());
    owned.count() <= TASKS_MAX
        && offsets.map(BTreeMap::len).all(|count| count <= TASKS_MAX)
        && tasks.all(|task| task.subtopology.len() <= SUBTOPOLOGY_ID_BYTES_MAX)
}

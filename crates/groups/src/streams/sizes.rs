//! The memory of the parts of a Streams group, counted like that of [other groups](crate::sizes).

use std::collections::BTreeMap;

use super::assignor::TaskOffsets;
use super::describe::{DescribedStreamsMember, StreamsGroupDescription};
use super::messages::{StreamsHeartbeat, StreamsProfile};
use super::tasks::all_tasks;
use super::topology::{InternalTopic, StreamsTopology, Subtopology};
use crate::sizes::{MEMBER_BYTES, REQUEST_BYTES};

/// One task in a set or a map, with its own copy of a short subtopology id.
const TASK_BYTES: usize = 96;
/// One task of a target: there, among the assigned tasks, among the holders, and in the endpoint information.
const ASSIGNED_TASK_BYTES: usize = 4 * TASK_BYTES;
/// A subtopology without its lists, and its entries in the maps of tasks and inputs.
const SUBTOPOLOGY_BYTES: usize = 512;
/// An entry of a list in a topology or a profile, without its text.
const ENTRY_BYTES: usize = 128;

/// A member without its tasks. `names`: those of the member and its client.
pub(super) fn member(names: [&str; 4], profile: &StreamsProfile) -> usize {
    let names: usize = names.into_iter().map(str::len).sum();
    let rack = profile.rack.as_deref().map_or(0, str::len);
    let host = profile.endpoint.as_ref().map_or(0, |endpoint| endpoint.host.len());
    MEMBER_BYTES + names + profile.process_id.len() + rack + host + pairs(&profile.tags)
}

/// The offsets that a member has reported.
pub(super) fn offsets(offsets: &TaskOffsets) -> usize {
    TASK_BYTES * (offsets.offsets.len() + offsets.end_offsets.len())
}

/// So many tasks of targets.
pub(super) fn assigned_tasks(count: usize) -> usize {
    ASSIGNED_TASK_BYTES * count
}

/// A topology.
pub(super) fn topology(topology: &StreamsTopology) -> usize {
    topology.subtopologies.iter().map(subtopology).sum()
}

fn subtopology(part: &Subtopology) -> usize {
    let named = part.source_topics.iter().chain(&part.repartition_sink_topics);
    let named: usize = named.map(|name| ENTRY_BYTES + name.len()).sum();
    let of_internal =
        |topic: &InternalTopic| ENTRY_BYTES + topic.name.len() + pairs(&topic.configs);
    let internal = part.changelog_topics.iter().chain(&part.repartition_source_topics);
    let internal: usize = internal.map(of_internal).sum();
    SUBTOPOLOGY_BYTES + named + internal + ENTRY_BYTES * part.copartition_groups.len()
}

fn pairs(pairs: &[(String, String)]) -> usize {
    pairs.iter().map(|(key, value)| ENTRY_BYTES + key.len() + value.len()).sum()
}

/// The lists of a heartbeat that waits for its group.
pub fn heartbeat(heartbeat: &StreamsHeartbeat) -> usize {
    let offsets = heartbeat.task_offsets.iter().chain(&heartbeat.task_end_offsets);
    let offsets: usize = offsets.map(BTreeMap::len).sum();
    let owned = heartbeat.owned.iter().flat_map(all_tasks).count();
    let tags = heartbeat.process.tags.as_deref().map_or(0, pairs);
    heartbeat.topology.as_ref().map_or(0, topology) + tags + TASK_BYTES * (offsets + owned)
}

/// A description of a group, and the response with it.
pub(super) fn description(description: &StreamsGroupDescription) -> usize {
    let of_member = |described: &DescribedStreamsMember| {
        let DescribedStreamsMember { member_id, instance_id, client_id, client_host, .. } =
            described;
        let names = [member_id, instance_id.as_deref().unwrap_or(""), client_id, client_host];
        let tasks = all_tasks(&described.assigned).count() + all_tasks(&described.target).count();
        2 * member(names, &described.profile) + offsets(&described.offsets) + TASK_BYTES * tasks
    };
    let members: usize = description.members.iter().map(of_member).sum();
    REQUEST_BYTES + 2 * topology(&description.topology) + members
}

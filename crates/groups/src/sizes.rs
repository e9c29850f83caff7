//! The sizes of groups: in memory, and as commands of the replicated log.
//!
//! Every string, list entry and map entry counts. The fixed parts are measured and rounded up, as
//! allocators do. A test of the whole process compares them with the memory that it uses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use ottla_format::command::{CommittedOffset, ConsumerSubscription, GroupMember, GroupMetadata};
use ottla_model::{GroupId, PartitionId};

use super::classic::Member;
use super::request::{ClassicMembership, GroupRequest, JoinGroup};
use super::response::{ConsumerGroupDescription, DescribedConsumer};

/// A loaded group without members: its task, its channel, its map entries.
const GROUP_BYTES: usize = 6 * 1024;
/// A member without its strings: the struct, its map entries, a waiting request.
pub(super) const MEMBER_BYTES: usize = 1024;
/// One protocol of a member: two allocations, and an entry in the count of supported protocols.
const PROTOCOL_BYTES: usize = 192;
/// A pending member id.
const PENDING_MEMBER_BYTES: usize = 256;
/// The assignment of one member.
const ASSIGNMENT_BYTES: usize = 128;
/// One member of a LeaveGroup, and its result.
const LEAVING_MEMBER_BYTES: usize = 192;
/// One committed offset: its partition, its numbers, its text as an allocation.
const OFFSET_BYTES: usize = 128;
/// One committed offset that was read: an entry of a map, beside its text. A group may have one for each partition of
/// the cluster.
const READ_OFFSET_BYTES: usize = 80;
/// One topic name in the subscription of a member.
const SUBSCRIBED_TOPIC_BYTES: usize = 64;
/// One partition of a consumer group: in a member's part of the assignment, in what it has, and among the
/// held ones.
const CONSUMER_PARTITION_BYTES: usize = 160;
/// One partition in the heartbeat of a member.
const OWNED_PARTITION_BYTES: usize = 48;
/// A request without its strings.
pub(super) const REQUEST_BYTES: usize = 512;

/// A stored member without its strings: counts, timeouts, lengths.
const STORED_MEMBER_BYTES: usize = 64;
/// One protocol of a stored member.
const STORED_PROTOCOL_BYTES: usize = 48;

/// The fields of a member that decide its size, of a present member or of one that joins.
pub(super) struct MemberSize<'a> {
    pub id: &'a str,
    pub instance_id: Option<&'a str>,
    pub client_id: &'a str,
    pub client_host: &'a str,
    pub protocols: &'a [(Arc<str>, Bytes)],
}

impl<'a> MemberSize<'a> {
    /// The size of the member `id` after a join.
    pub fn of_join(join: &'a JoinGroup, id: &'a str) -> Self {
        Self {
            id,
            instance_id: join.instance_id.as_deref(),
            client_id: &join.client_id,
            client_host: &join.client_host,
            protocols: &join.protocols,
        }
    }

    fn names(&self) -> usize {
        let instance_id = self.instance_id.map_or(0, str::len);
        self.id.len() + instance_id + self.client_id.len() + self.client_host.len()
    }

    /// Bytes in memory, without the assignment.
    pub fn in_memory(&self) -> usize {
        // Map entries share the id and the instance id with the member.
        MEMBER_BYTES + self.names() + protocols(self.protocols, PROTOCOL_BYTES)
    }

    /// Bytes in the stored metadata, without the assignment.
    pub fn stored(&self) -> usize {
        STORED_MEMBER_BYTES + self.names() + protocols(self.protocols, STORED_PROTOCOL_BYTES)
    }
}

impl Member {
    /// Its size.
    pub fn size(&self) -> MemberSize<'_> {
        MemberSize {
            id: &self.id,
            instance_id: self.instance_id.as_deref(),
            client_id: &self.client_id,
            client_host: &self.client_host,
            protocols: &self.protocols,
        }
    }
}

fn protocols(protocols: &[(Arc<str>, Bytes)], each: usize) -> usize {
    protocols.iter().map(|(name, metadata)| each + name.len() + metadata.len()).sum()
}

/// A member of a consumer group, in memory and stored, without its partitions. `names`: those of the member
/// and its client.
pub(super) fn consumer(names: [&str; 4], subscription: &ConsumerSubscription) -> usize {
    let ConsumerSubscription { topics, regex, rack } = subscription;
    let text = |text: &Option<Arc<str>>| text.as_deref().map_or(0, str::len);
    let names: usize = names.into_iter().map(str::len).sum();
    MEMBER_BYTES + names + text(regex) + text(rack) + subscribed(topics.iter())
}

/// The protocols of a consumer group's member that speaks the classic protocol, in addition to [`consumer`].
pub(super) fn classic_membership(classic: Option<&ClassicMembership>) -> usize {
    classic.map_or(0, |classic| protocols(&classic.protocols, PROTOCOL_BYTES))
}

/// The stored part of [`consumer`].
pub(super) fn stored_consumer(in_memory: usize) -> usize {
    in_memory - MEMBER_BYTES + STORED_MEMBER_BYTES
}

fn subscribed<'a>(topics: impl Iterator<Item = &'a Arc<str>>) -> usize {
    topics.map(|name| SUBSCRIBED_TOPIC_BYTES + name.len()).sum()
}

/// The partitions of all members of a consumer group.
pub(super) fn consumer_partitions(partitions: usize) -> usize {
    partitions * CONSUMER_PARTITION_BYTES
}

/// A description of a consumer group, and the response with it.
pub(super) fn description(description: &ConsumerGroupDescription) -> usize {
    let of_member = |member: &DescribedConsumer| {
        let DescribedConsumer { member_id, instance_id, client_id, client_host, .. } = member;
        let names = [member_id, instance_id.as_deref().unwrap_or(""), client_id, client_host];
        let partitions = member.assignment.assigned.len() + member.target.len();
        2 * consumer(names, &member.subscription) + consumer_partitions(partitions)
    };
    REQUEST_BYTES + description.members.iter().map(of_member).sum::<usize>()
}

/// A loaded group without members.
pub(super) fn group(group: &GroupId) -> usize {
    // The maps of loaded groups and the writer share the id.
    GROUP_BYTES + group.as_str().len()
}

/// A pending member id.
pub(super) fn pending_member(id: &str) -> usize {
    PENDING_MEMBER_BYTES + id.len()
}

/// An assignment by member id.
pub(super) fn assignment<'a>(assignment: impl Iterator<Item = (&'a Arc<str>, &'a Bytes)>) -> usize {
    assignment.map(|(id, bytes)| ASSIGNMENT_BYTES + id.len() + bytes.len()).sum()
}

/// The offsets of one commit, in memory and as a command.
pub(super) fn offsets(offsets: &BTreeMap<PartitionId, CommittedOffset>) -> usize {
    offsets.values().map(|offset| OFFSET_BYTES + offset.metadata.len()).sum()
}

/// The offsets of a group that were read.
pub(super) fn read_offsets(offsets: &BTreeMap<PartitionId, CommittedOffset>) -> usize {
    offsets.values().map(|offset| READ_OFFSET_BYTES + offset.metadata.len()).sum()
}

/// A request that waits for its group. A heartbeat is not worth counting, and a deletion holds the
/// memory of its frame.
pub(super) fn request(request: &GroupRequest) -> usize {
    let lists = match request {
        GroupRequest::Share(inner) => return self::request(inner),
        GroupRequest::JoinGroup(join) => protocols(&join.protocols, PROTOCOL_BYTES),
        GroupRequest::SyncGroup(sync) => assignment(sync.assignments.iter()),
        GroupRequest::Heartbeat(_)
        | GroupRequest::ConsumerLeave(_)
        | GroupRequest::CheckConsumer(_)
        | GroupRequest::Describe
        | GroupRequest::DescribeConsumers
        | GroupRequest::StreamsLeave(_)
        | GroupRequest::DescribeStreams
        | GroupRequest::Delete(_) => return 0,
        GroupRequest::StreamsHeartbeat(heartbeat) => super::streams::sizes::heartbeat(heartbeat),
        GroupRequest::ConsumerHeartbeat(heartbeat) => {
            let owned = heartbeat.owned.as_ref().map_or(0, BTreeSet::len);
            subscribed(heartbeat.topics.iter().flatten()) + owned * OWNED_PARTITION_BYTES
        }
        GroupRequest::LeaveGroup(leave) => {
            let name = |name: &Option<Arc<str>>| name.as_deref().map_or(0, str::len);
            let members = leave.members.iter();
            let names = members.map(|m| m.member_id.len() + name(&m.instance_id) + name(&m.reason));
            names.map(|names| LEAVING_MEMBER_BYTES + names).sum()
        }
        GroupRequest::OffsetCommit(commit) => offsets(&commit.offsets) + commit.response_bytes,
    };
    REQUEST_BYTES + lists
}

/// A group's metadata as a command.
pub(super) fn metadata(group: &GroupId, metadata: &GroupMetadata) -> usize {
    let of_member = |member: &GroupMember| {
        let size = MemberSize {
            id: &member.member_id,
            instance_id: member.instance_id.as_deref(),
            client_id: &member.client_id,
            client_host: &member.client_host,
            protocols: &member.protocols,
        };
        size.stored() + member.assignment.len()
    };
    let name = |name: &Option<Arc<str>>| name.as_deref().map_or(0, str::len);
    let names = group.as_str().len()
        + metadata.protocol_type.len()
        + name(&metadata.protocol)
        + name(&metadata.leader);
    let members: usize = metadata.members.iter().map(of_member).sum();
    REQUEST_BYTES + names + metadata.application.len() + members
}

//! The lengths of names and lists in the requests of every group API.
//!
//! Names are kept, stored and logged, and the protocol lets each be as long as its frame. Kafka
//! refuses none by its length. A name that is too long receives the error that Kafka has for an
//! invalid one:
//!
//! - a group id: INVALID_GROUP_ID
//! - an instance id in a JoinGroup: INVALID_REQUEST, as for an empty one in Kafka's newer group
//!   protocol
//! - an instance id in other requests, and any member id: UNKNOWN_MEMBER_ID, because no member has
//!   it
//! - a protocol type, a protocol name, and too many protocols: INCONSISTENT_GROUP_PROTOCOL
//!
//! - a member id, an instance id, a rack or a topic name in a ConsumerGroupHeartbeat: INVALID_REQUEST
//! - any text or list in a StreamsGroupHeartbeat: INVALID_REQUEST
//!
//! Clients repeat none of these requests. Reasons are only logged, and are shortened.

use std::sync::Arc;

use ottla_model::GroupId;

use super::error::GroupError;
use super::limits::{
    CONSUMER_TEXT_BYTES_MAX, GROUP_ID_BYTES_MAX, INSTANCE_ID_BYTES_MAX, MEMBER_ID_BYTES_MAX,
    MEMBERS_PER_GROUP_MAX, PROTOCOL_NAME_BYTES_MAX, PROTOCOLS_PER_MEMBER_MAX, REASON_BYTES_MAX,
};
use super::request::{ConsumerHeartbeat, GroupDeletion, GroupRequest, JoinGroup, SyncGroup};
use super::streams::{self, StreamsLeave};

/// Checks the id of a group. The empty id is valid for offsets.
pub(super) fn check_group_id(group: &GroupId) -> Result<(), GroupError> {
    if group.as_str().len() > GROUP_ID_BYTES_MAX { Err(GroupError::InvalidGroupId) } else { Ok(()) }
}

/// The same for a request that needs a group with a name.
pub(super) fn check_named_group(group: &GroupId) -> Result<(), GroupError> {
    if group.as_str().is_empty() { Err(GroupError::InvalidGroupId) } else { check_group_id(group) }
}

/// Checks the names in a request to a group.
pub(super) fn check(group: &GroupId, request: &GroupRequest) -> Result<(), GroupError> {
    // Kafka lets such a group be deleted, too.
    let accepts_empty_id = matches!(
        request,
        GroupRequest::OffsetCommit(_) | GroupRequest::Delete(GroupDeletion::Group)
    );
    if accepts_empty_id { check_group_id(group) } else { check_named_group(group) }?;
    match request {
        GroupRequest::Share(request) => check(group, request),
        GroupRequest::JoinGroup(join) => check_join(join),
        GroupRequest::SyncGroup(sync) => check_sync(sync),
        GroupRequest::Heartbeat(heartbeat) => {
            check_member(&heartbeat.member_id, heartbeat.instance_id.as_deref())
        }
        GroupRequest::LeaveGroup(leave) if leave.members.len() > MEMBERS_PER_GROUP_MAX => {
            Err(GroupError::InvalidRequest)
        }
        GroupRequest::ConsumerHeartbeat(heartbeat) => check_consumer(heartbeat),
        GroupRequest::StreamsHeartbeat(heartbeat) => streams::validation::check(heartbeat),
        GroupRequest::ConsumerLeave(leave)
        | GroupRequest::StreamsLeave(StreamsLeave { member: leave, .. }) => {
            check_member(&leave.member_id, leave.instance_id.as_deref())
        }
        GroupRequest::CheckConsumer(consumer) => check_member(&consumer.member_id, None),
        // Each member has a result of its own; a name that is too long is unknown like any other.
        GroupRequest::LeaveGroup(_) => Ok(()),
        GroupRequest::Describe
        | GroupRequest::DescribeConsumers
        | GroupRequest::DescribeStreams
        | GroupRequest::Delete(_) => Ok(()),
        GroupRequest::OffsetCommit(commit) => {
            check_member(&commit.member_id, commit.instance_id.as_deref())
        }
    }
}

/// Shortens a reason to its logged length.
pub(super) fn shorten_reason(reason: &mut Option<Arc<str>>) {
    if let Some(long) = reason.as_deref().filter(|reason| reason.len() > REASON_BYTES_MAX) {
        *reason = Some(long[..long.floor_char_boundary(REASON_BYTES_MAX)].into());
    }
}

/// Refuses ids that are longer than those of any member.
pub(super) fn check_member(member_id: &str, instance_id: Option<&str>) -> Result<(), GroupError> {
    let is_long = member_id.len() > MEMBER_ID_BYTES_MAX
        || instance_id.is_some_and(|id| id.len() > INSTANCE_ID_BYTES_MAX);
    if is_long { Err(GroupError::UnknownMember) } else { Ok(()) }
}

fn check_join(join: &JoinGroup) -> Result<(), GroupError> {
    if join.instance_id.as_deref().is_some_and(|id| id.len() > INSTANCE_ID_BYTES_MAX) {
        return Err(GroupError::InvalidRequest);
    }
    check_member(&join.member_id, None)?;
    let is_long = |name: &Arc<str>| name.len() > PROTOCOL_NAME_BYTES_MAX;
    let too_many = join.protocols.len() > PROTOCOLS_PER_MEMBER_MAX;
    if too_many || is_long(&join.protocol_type) || join.protocols.iter().any(|(n, _)| is_long(n)) {
        return Err(GroupError::InconsistentProtocol);
    }
    Ok(())
}

/// Members of consumer groups choose their own ids. All these texts are kept and stored.
fn check_consumer(heartbeat: &ConsumerHeartbeat) -> Result<(), GroupError> {
    let ConsumerHeartbeat { member, instance_id, rack, topics, .. } = heartbeat;
    let mut texts = instance_id.iter().chain(rack).chain(topics.iter().flatten());
    let is_long = member.member_id.len() > MEMBER_ID_BYTES_MAX
        || texts.any(|text| text.len() > CONSUMER_TEXT_BYTES_MAX);
    if is_long { Err(GroupError::InvalidRequest) } else { Ok(()) }
}

fn check_sync(sync: &SyncGroup) -> Result<(), GroupError> {
    check_member(&sync.member_id, sync.instance_id.as_deref())?;
    // The leader assigns to the members of its group, and there are never more.
    if sync.assignments.len() > MEMBERS_PER_GROUP_MAX {
        return Err(GroupError::MetadataTooLarge);
    }
    let is_long = |name: &Option<Arc<str>>| {
        name.as_deref().is_some_and(|name| name.len() > PROTOCOL_NAME_BYTES_MAX)
    };
    if is_long(&sync.protocol_type) || is_long(&sync.protocol) {
        return Err(GroupError::InconsistentProtocol);
    }
    Ok(())
}

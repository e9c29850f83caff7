//! Requests for the coordinator on another broker, and their encoding.
//!
//! A request travels without its client's key and rights. Its receiver takes both from the caller.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_control_api::BrokerInfo;
use ottla_format::codec::{self, ByteReader};
use ottla_format::wire_value::{WireValue, unknown, wire_enum, wire_struct};
use ottla_model::{ClientKey, GroupId};
use ottla_storage::budget::Reservation;

use super::classic::ClassicGroupState;
use super::consumer::{Assignor, ConsumerGroupState};
use super::{
    ConsumerEpoch, ConsumerGroupDescription, ConsumerHeartbeat, ConsumerLeave, ConsumerProgress,
    DescribedConsumer, GroupCoordinator, GroupDeletion, GroupDescription, GroupError, GroupRequest,
    GroupResponse, Heartbeat, JoinGroup, JoinGroupError, JoinedGroup, JoinedMember, LeaveGroup,
    LeavingMember, MemberAssignment, OffsetCommit, SyncGroup, TopicViewer,
};

/// The way of one caller's requests to other brokers.
#[async_trait]
pub trait GroupRelay: Send + Sync {
    /// Sends a request to the coordinator of its group.
    async fn relay(
        &self,
        to: &BrokerInfo,
        group: &GroupId,
        request: GroupRequest,
    ) -> Result<GroupResponse, GroupError>;
}

impl GroupCoordinator {
    /// The same coordinator, which passes on the requests for the groups of other brokers.
    pub fn relaying(self, relay: Arc<dyn GroupRelay>) -> Self {
        Self { relay: Some(relay), ..self }
    }
}

impl GroupRequest {
    /// Completes a decoded request with the key and the rights of its client.
    pub fn set_client(&mut self, client: ClientKey, viewer: Option<TopicViewer>) {
        match self {
            Self::Share(request) => request.set_client(client, viewer),
            Self::JoinGroup(JoinGroup { client: key, viewer: rights, .. })
            | Self::ConsumerHeartbeat(ConsumerHeartbeat { client: key, viewer: rights, .. }) => {
                *key = client;
                *rights = viewer;
            }
            Self::StreamsHeartbeat(heartbeat) => heartbeat.client = client,
            Self::SyncGroup(SyncGroup { client: key, .. })
            | Self::LeaveGroup(LeaveGroup { client: key, .. })
            | Self::OffsetCommit(OffsetCommit { client: key, .. }) => *key = client,
            Self::Heartbeat(_)
            | Self::ConsumerLeave(_)
            | Self::CheckConsumer(_)
            | Self::Describe
            | Self::DescribeConsumers
            | Self::StreamsLeave(_)
            | Self::DescribeStreams
            | Self::Delete(_) => {}
        }
    }

    /// Whether it waits for other members.
    pub fn is_part_of_rebalance(&self) -> bool {
        matches!(self, Self::JoinGroup(_) | Self::SyncGroup(_))
    }

    /// Whether a late copy of it does no harm.
    pub fn is_harmless(&self) -> bool {
        match self {
            Self::Share(request) => request.is_harmless(),
            _ => matches!(
                self,
                Self::Heartbeat(_)
                    | Self::CheckConsumer(_)
                    | Self::Describe
                    | Self::DescribeConsumers
                    | Self::DescribeStreams
            ),
        }
    }
}

impl GroupResponse {
    /// Keeps the memory of a decoded response as long as its opaque bytes. A local response shares those with its group.
    pub fn keep(&mut self, memory: Reservation) {
        let opaque = match self {
            Self::JoinGroup(Ok(joined)) => joined.members.last_mut().map(|last| &mut last.metadata),
            Self::SyncGroup(Ok(synced)) => Some(&mut synced.assignment),
            _ => None,
        };
        if let Some(opaque) = opaque {
            *opaque =
                Bytes::from_owner(ChargedBytes { bytes: std::mem::take(opaque), _memory: memory });
        }
    }
}

struct ChargedBytes {
    bytes: Bytes,
    _memory: Reservation,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

wire_enum!(GroupRequest, "group request", {
    1 JoinGroup(join),
    2 SyncGroup(sync),
    3 Heartbeat(heartbeat),
    4 LeaveGroup(leave),
    5 ConsumerHeartbeat(heartbeat),
    6 ConsumerLeave(leave),
    7 CheckConsumer(member),
    8 OffsetCommit(commit),
    9 Describe,
    10 DescribeConsumers,
    11 Delete(deletion),
    12 Share(request),
    13 StreamsHeartbeat(heartbeat),
    14 StreamsLeave(leave),
    15 DescribeStreams,
});

/// The request of a share group. It is never another one of these, so the depth of a request is bounded.
impl WireValue for Box<GroupRequest> {
    fn put(&self, out: &mut Vec<u8>) {
        GroupRequest::put(self, out);
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> codec::Result<Self> {
        Ok(Self::new(match r.u8(what)? {
            5 => GroupRequest::ConsumerHeartbeat(WireValue::read(r, what)?),
            6 => GroupRequest::ConsumerLeave(WireValue::read(r, what)?),
            10 => GroupRequest::DescribeConsumers,
            other => return Err(unknown("share group request", other)),
        }))
    }
}

wire_struct!(JoinGroup {
    member_id, instance_id, client_id, client_host, session_timeout_ms, rebalance_timeout_ms, protocol_type,
    protocols, requires_known_member_id, supports_skipping_assignment, reason, new_member_id
    ; client: ClientKey::NONE, viewer: None
});
wire_struct!(SyncGroup {
    member_id, instance_id, generation, protocol_type, protocol, assignments; client: ClientKey::NONE
});
wire_struct!(Heartbeat { member_id, instance_id, generation });
wire_struct!(LeaveGroup { members; client: ClientKey::NONE });
wire_struct!(LeavingMember { member_id, instance_id, reason });
wire_struct!(ConsumerHeartbeat {
    member, instance_id, client_id, client_host, rack, rebalance_timeout_ms, topics, regex, assignor, owned
    ; client: ClientKey::NONE, classic: None, viewer: None
});
wire_struct!(ConsumerEpoch { member_id, epoch });
wire_struct!(ConsumerLeave { member_id, instance_id, returns });
wire_struct!(OffsetCommit {
    member_id, instance_id, generation, supports_group_id_not_found, offsets, transaction, response_bytes
    ; client: ClientKey::NONE
});
wire_enum!(GroupDeletion, "group deletion", {
    1 Offsets(topics),
    2 OldOffsets { topics, committed_until },
    3 Group,
});

wire_enum!(GroupResponse, "group response", {
    1 JoinGroup(result),
    2 SyncGroup(result),
    3 Heartbeat(result),
    4 LeaveGroup(result),
    5 ConsumerHeartbeat(result),
    6 ConsumerLeave(result),
    7 CheckConsumer(result),
    8 OffsetCommit(result),
    9 Describe(result),
    10 DescribeConsumers(result),
    11 Delete(result),
    12 StreamsHeartbeat(result),
    13 DescribeStreams(result),
});
wire_struct!(JoinedGroup {
    member_id,
    generation,
    protocol_type,
    protocol,
    leader,
    skip_assignment,
    members
});
wire_struct!(JoinedMember { member_id, instance_id, metadata });
wire_struct!(JoinGroupError { error, member_id });
wire_struct!(MemberAssignment { protocol_type, protocol, assignment });
wire_struct!(ConsumerProgress { epoch, assigned });
wire_struct!(GroupDescription { state, metadata });
wire_struct!(ConsumerGroupDescription { state, epoch, assignor, members });
wire_struct!(DescribedConsumer {
    member_id,
    instance_id,
    client_id,
    client_host,
    is_classic,
    subscription,
    assignment,
    target
});
wire_enum!(Assignor, "assignor", { 1 Uniform, 2 Range, 3 Simple, });
wire_enum!(ConsumerGroupState, "consumer group state", { 1 Empty, 2 Reconciling, 3 Stable, });
wire_enum!(ClassicGroupState, "classic group state", {
    1 Empty, 2 PreparingRebalance, 3 CompletingRebalance, 4 Stable,
});
wire_enum!(GroupError, "group error", {
    1 UnknownMember, 2 IllegalGeneration, 3 RebalanceInProgress, 4 InconsistentProtocol, 5 FencedInstance,
    6 FencedMemberEpoch, 7 StaleMemberEpoch, 8 UnreleasedInstance, 9 InvalidRegex, 10 MemberIdRequired,
    11 GroupFull, 12 InvalidSessionTimeout, 13 InvalidGroupId, 14 InvalidRequest, 15 GroupNotFound,
    16 NotEmpty, 17 Unsupported, 18 NotCoordinator, 19 NotAvailable, 20 Loading, 21 MetadataTooLarge,
    22 CommitTooLarge, 23 Denied, 24 TopicDenied, 25 Transaction(refusal), 26 Internal,
    27 TopologyChanged, 28 UnknownTask,
});

#[cfg(test)]
mod tests {
    use super::*;
    use crate::classic::tests::harness::{CLIENT, new_member};

    fn encode(request: &GroupRequest) -> Vec<u8> {
        let mut bytes = Vec::new();
        request.put(&mut bytes);
        bytes
    }

    fn decode(bytes: &[u8]) -> codec::Result<GroupRequest> {
        GroupRequest::read(&mut ByteReader::new(bytes), "request")
    }

    #[test]
    fn a_request_arrives_whole_but_for_its_client() {
        let sent = GroupRequest::JoinGroup(new_member("a"));
        let bytes = encode(&sent);
        let mut received = decode(&bytes).unwrap();
        received.set_client(CLIENT, None);
        assert_eq!(format!("{received:?}"), format!("{sent:?}"));
        assert!((0..bytes.len()).all(|end| decode(&bytes[..end]).is_err()));
    }

    #[test]
    fn the_request_of_a_share_group_is_not_nested() {
        let bytes = encode(&GroupRequest::Share(Box::new(GroupRequest::DescribeConsumers)));
        assert_eq!(bytes, [12, 10]);
        assert!(decode(&bytes).is_ok());
        assert!(decode(&vec![12; 1 << 20]).is_err());
    }
}

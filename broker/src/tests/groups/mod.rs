//! The group requests as clients send them, in every version.

mod consumers;
mod deletion;
mod offsets;

use std::sync::LazyLock;

use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::OffsetCommitRequestTopic;
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    DescribeGroupsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest,
    JoinGroupResponse, LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest,
    OffsetFetchRequest, SyncGroupRequest, TopicName as KafkaName,
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use ottla_groups::GroupCoordinator;
use ottla_service::{Caller, GroupService};
use ottla_test_kit::MemoryControl;
use ottla_test_kit::values::LISTENER;

use self::offsets::committed;
use crate::api::{
    describe_groups, find_coordinator, heartbeat, join_group, leave_group, list_groups,
    offset_commit, offset_fetch, sync_group,
};
use crate::testing::{caller, coordinator_over};

pub use self::offsets::ALL_TOPICS;

static CALLER: LazyLock<Caller> =
    LazyLock::new(|| Caller { listener: LISTENER.into(), ..caller() });

/// The operations of the tests' client on a coordinator's groups.
fn service(groups: &GroupCoordinator) -> GroupService<'_> {
    GroupService::new(groups, &ALL_TOPICS, &CALLER)
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn group() -> GroupId {
    GroupId(text("g"))
}

/// Returns the response that a client decodes. Encoding fails on fields that the version lacks.
fn over_the_wire<T: Encodable + Decodable>(version: i16, response: &T) -> T {
    let mut bytes = BytesMut::new();
    response.encode(&mut bytes, version).unwrap();
    T::decode(&mut bytes.freeze(), version).unwrap()
}

async fn join(groups: &GroupCoordinator, version: i16, member_id: &StrBytes) -> JoinGroupResponse {
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata("topics".into());
    let request = JoinGroupRequest::default()
        .with_group_id(group())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(if version == 0 { -1 } else { 60_000 })
        .with_member_id(member_id.clone())
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    let response = join_group::respond(service(groups), version, request).await;
    over_the_wire(version, &response)
}

#[tokio::test(start_paused = true)]
async fn a_member_of_a_group_that_cannot_be_read_gets_an_error_that_java_retries() {
    let control = MemoryControl::default();
    let groups = coordinator_over(&control);
    control.set_unavailable(true);
    let retried = Kafka::CoordinatorNotAvailable.code();
    let sync = SyncGroupRequest::default().with_group_id(group()).with_member_id(text("m"));
    assert_eq!(sync_group::respond(service(&groups), 4, sync).await.error_code, retried);
    let beat = HeartbeatRequest::default().with_group_id(group()).with_member_id(text("m"));
    assert_eq!(heartbeat::respond(service(&groups), beat).await.error_code, retried);
}

#[tokio::test(start_paused = true)]
async fn a_member_joins_syncs_and_leaves_in_every_version() {
    for version in 0..=9 {
        let groups = coordinator_over(&MemoryControl::default());
        let mut joined = join(&groups, version, &text("")).await;
        if version >= 4 {
            assert_eq!(joined.error_code, Kafka::MemberIdRequired.code());
            assert_eq!(joined.generation_id, -1);
            joined = join(&groups, version, &joined.member_id).await;
        }
        assert_eq!((joined.error_code, joined.generation_id), (0, 1), "version {version}");
        assert!(joined.member_id.starts_with("app-"));
        assert_eq!(joined.leader, joined.member_id);
        assert_eq!(joined.protocol_name.as_deref(), Some("range"));
        assert_eq!(joined.protocol_type.is_some(), version >= 7);
        assert_eq!(joined.members.len(), 1);
        assert_eq!(joined.members[0].metadata, "topics");
        let id = joined.member_id;

        let sync_version = version.min(5);
        let part = SyncGroupRequestAssignment::default()
            .with_member_id(id.clone())
            .with_assignment("part".into());
        let mut request = SyncGroupRequest::default()
            .with_group_id(group())
            .with_generation_id(1)
            .with_member_id(id.clone())
            .with_assignments(vec![part]);
        if sync_version >= 5 {
            let refused =
                sync_group::respond(service(&groups), sync_version, request.clone()).await;
            assert_eq!(refused.error_code, Kafka::InconsistentGroupProtocol.code());
            request = request
                .with_protocol_type(Some(text("consumer")))
                .with_protocol_name(Some(text("range")));
        }
        let synced = sync_group::respond(service(&groups), sync_version, request).await;
        let synced = over_the_wire(sync_version, &synced);
        assert_eq!((synced.error_code, &*synced.assignment), (0, b"part".as_slice()));

        let request = HeartbeatRequest::default()
            .with_group_id(group())
            .with_generation_id(1)
            .with_member_id(id.clone());
        let beat = heartbeat::respond(service(&groups), request.clone()).await;
        assert_eq!(over_the_wire(version.min(4), &beat).error_code, 0);

        let leave_version = version.min(5);
        let leave = LeaveGroupRequest::default().with_group_id(group());
        let leave = if leave_version < 3 {
            leave.with_member_id(id)
        } else {
            leave.with_members(vec![
                MemberIdentity::default().with_member_id(id),
                MemberIdentity::default().with_member_id(text("nobody")),
            ])
        };
        let left = leave_group::respond(service(&groups), leave_version, leave).await;
        let left = over_the_wire(leave_version, &left);
        assert_eq!(left.error_code, 0);
        let codes: Vec<i16> = left.members.iter().map(|member| member.error_code).collect();
        let many = [0, Kafka::UnknownMemberId.code()];
        assert_eq!(codes, if leave_version < 3 { &[] } else { many.as_slice() });

        let gone = heartbeat::respond(service(&groups), request).await;
        assert_eq!(gone.error_code, Kafka::UnknownMemberId.code());
    }
}

/// A decoded request with its frame, of which its strings are slices.
fn received<T: Encodable + Decodable>(version: i16, request: &T) -> (Bytes, T) {
    let mut bytes = BytesMut::new();
    request.encode(&mut bytes, version).unwrap();
    let frame = bytes.freeze();
    let request = T::decode(&mut frame.clone(), version).unwrap();
    assert!(!frame.is_unique());
    (frame, request)
}

async fn waits_without_its_frame(frame: Bytes, response: impl Future) {
    let mut response = std::pin::pin!(response);
    tokio::select! {
        biased;
        _ = response.as_mut() => panic!("it does not wait"),
        () = std::future::ready(()) => {}
    }
    assert!(frame.is_unique());
}

#[tokio::test(start_paused = true)]
async fn waiting_requests_do_not_keep_their_frame() {
    let control = MemoryControl::default();
    let groups = coordinator_over(&control);
    control.set_unavailable(true);
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata("topics".into());
    let request = JoinGroupRequest::default()
        .with_group_id(group())
        .with_session_timeout_ms(10_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    let (frame, request) = received(9, &request);
    waits_without_its_frame(frame, join_group::respond(service(&groups), 9, request)).await;

    let other = || GroupId(text("other"));
    let part = SyncGroupRequestAssignment::default()
        .with_member_id(text("m"))
        .with_assignment("part".into());
    let request = SyncGroupRequest::default()
        .with_group_id(other())
        .with_member_id(text("m"))
        .with_assignments(vec![part]);
    let (frame, request) = received(4, &request);
    waits_without_its_frame(frame, sync_group::respond(service(&groups), 4, request)).await;

    let request = HeartbeatRequest::default().with_group_id(other()).with_member_id(text("m"));
    let (frame, request) = received(4, &request);
    waits_without_its_frame(frame, heartbeat::respond(service(&groups), request)).await;

    let identity = MemberIdentity::default().with_member_id(text("m"));
    let request = LeaveGroupRequest::default().with_group_id(other()).with_members(vec![identity]);
    let (frame, request) = received(4, &request);
    waits_without_its_frame(frame, leave_group::respond(service(&groups), 4, request)).await;

    let topic = OffsetCommitRequestTopic::default()
        .with_name(KafkaName(text("orders")))
        .with_partitions(vec![committed(0, 1, "text")]);
    let request = OffsetCommitRequest::default()
        .with_group_id(group())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);
    let (frame, request) = received(8, &request);
    let response = offset_commit::respond(service(&groups), 8, request);
    waits_without_its_frame(frame, response).await;

    let topic = OffsetFetchRequestTopics::default()
        .with_name(KafkaName(text("orders")))
        .with_partition_indexes(vec![0]);
    let named =
        OffsetFetchRequestGroup::default().with_group_id(group()).with_topics(Some(vec![topic]));
    let request = OffsetFetchRequest::default().with_groups(vec![named]);
    let (frame, request) = received(8, &request);
    let response = offset_fetch::respond(service(&groups), 8, request);
    waits_without_its_frame(frame, response).await;
}

#[tokio::test(start_paused = true)]
async fn errors_can_be_decoded_in_every_version() {
    for version in 0..=9 {
        let groups = coordinator_over(&MemoryControl::default());
        let refused = join(&groups, version, &text("nobody")).await;
        assert_eq!(refused.error_code, Kafka::UnknownMemberId.code());
        assert_eq!(&*refused.member_id, "nobody");
        let request =
            LeaveGroupRequest::default().with_group_id(group()).with_member_id(text("nobody"));
        let version = version.min(2);
        let refused = leave_group::respond(service(&groups), version, request).await;
        let code = over_the_wire(version, &refused).error_code;
        assert_eq!(code, Kafka::UnknownMemberId.code());
    }
}

#[tokio::test(start_paused = true)]
async fn the_coordinator_is_found_in_every_version() {
    let groups = coordinator_over(&MemoryControl::default());
    for version in 0..=6 {
        let request = if version < 4 {
            FindCoordinatorRequest::default().with_key(text("g"))
        } else {
            FindCoordinatorRequest::default().with_coordinator_keys(vec![text("g"), text("h")])
        };
        let found = find_coordinator::respond(service(&groups), version, request).await;
        let found = over_the_wire(version, &found);
        if version < 4 {
            assert_eq!((found.error_code, found.node_id.0, found.port), (0, 1, 9092));
            assert_eq!(&*found.host, "localhost");
        } else {
            let keys: Vec<&str> = found.coordinators.iter().map(|c| &*c.key).collect();
            assert_eq!(keys, ["g", "h"]);
            assert!(found.coordinators.iter().all(|c| c.node_id.0 == 1 && c.error_code == 0));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_coordinator_of_a_share_group_is_refused_with_a_reason() {
    let groups = coordinator_over(&MemoryControl::default());
    let refused = Kafka::InvalidRequest.code();
    let request = FindCoordinatorRequest::default().with_key_type(2);
    for version in 1..=6 {
        let request = match version {
            ..4 => request.clone().with_key(text("t")),
            _ => request.clone().with_coordinator_keys(vec![text("t")]),
        };
        let found = find_coordinator::respond(service(&groups), version, request).await;
        let found = over_the_wire(version, &found);
        let (code, node, message) = match found.coordinators.as_slice() {
            [] => (found.error_code, found.node_id, found.error_message),
            [of_id, ..] => (of_id.error_code, of_id.node_id, of_id.error_message.clone()),
        };
        assert_eq!((code, node.0), (refused, -1));
        assert!(message.unwrap().contains("consumer groups"));
    }
}

#[tokio::test(start_paused = true)]
async fn groups_are_described_in_every_version() {
    let groups = coordinator_over(&MemoryControl::default());
    let id = join(&groups, 3, &text("")).await.member_id;
    let part = SyncGroupRequestAssignment::default()
        .with_member_id(id.clone())
        .with_assignment("part".into());
    let sync = SyncGroupRequest::default()
        .with_group_id(group())
        .with_generation_id(1)
        .with_member_id(id.clone())
        .with_assignments(vec![part]);
    assert_eq!(sync_group::respond(service(&groups), 4, sync).await.error_code, 0);
    for version in 0..=6 {
        let request = DescribeGroupsRequest::default()
            .with_groups(vec![group(), GroupId(text("nobody"))])
            .with_include_authorized_operations(version >= 3);
        let (response, _memory) =
            describe_groups::respond(service(&groups), version, request).await;
        let response = over_the_wire(version, &response);
        let [known, unknown] = response.groups.as_slice() else { panic!("{response:?}") };
        assert_eq!((known.error_code, &*known.group_state), (0, "Stable"));
        assert_eq!((&*known.protocol_type, &*known.protocol_data), ("consumer", "range"));
        let [member] = known.members.as_slice() else { panic!("{known:?}") };
        assert_eq!((&member.member_id, &*member.client_id), (&id, "app"));
        assert_eq!(
            (&*member.member_metadata, &*member.member_assignment),
            (&b"topics"[..], &b"part"[..])
        );
        let not_found = if version < 6 { 0 } else { Kafka::GroupIdNotFound.code() };
        assert_eq!((unknown.error_code, &*unknown.group_state), (not_found, "Dead"));
    }
}

#[tokio::test(start_paused = true)]
async fn groups_are_listed_in_every_version() {
    let groups = coordinator_over(&MemoryControl::default());
    join(&groups, 3, &text("")).await;
    tokio::task::yield_now().await;
    let list = async |version, request| {
        let (response, _memory) = list_groups::respond(service(&groups), version, request).await;
        over_the_wire(version, &response).groups
    };
    for version in 0..=5 {
        let listed = list(version, ListGroupsRequest::default()).await;
        let [only] = listed.as_slice() else { panic!("{listed:?}") };
        assert_eq!((&only.group_id, &*only.protocol_type), (&group(), "consumer"));
        assert_eq!(&*only.group_state, if version < 4 { "" } else { "CompletingRebalance" });
        assert_eq!(&*only.group_type, if version < 5 { "" } else { "classic" });
    }
    let by_state = |state| ListGroupsRequest::default().with_states_filter(vec![text(state)]);
    assert_eq!(list(4, by_state("completingrebalance")).await.len(), 1);
    assert_eq!(list(4, by_state("Stable")).await.len(), 0);
    let by_type = |name| ListGroupsRequest::default().with_types_filter(vec![text(name)]);
    assert_eq!(list(5, by_type("Classic")).await.len(), 1);
    assert_eq!(list(5, by_type("share")).await.len(), 0);
}

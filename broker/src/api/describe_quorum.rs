//! DescribeQuorum (key 55), versions 0–2: the control plane as Kafka's tools see a KRaft quorum.
//!
//! The numbers are those of Raft: its term is the leader epoch, and the offsets are entries of its log.
//! Learners are observers. Brokers follow the state without its log and are not listed. As in Kafka, a request
//! that names another partition, or several, has an error for each of them.
//!
//! - v1: the times of the last fetch of each replica (KIP-836): here of its last answer to the leader.
//! - v2: directory ids, endpoints and error messages (KIP-853). The directory id is the member's Raft
//!   id.
//!
//! Sources: KIP-595, Kafka's `DescribeQuorumRequest.json`, `KafkaRaftClient.handleDescribeQuorumRequest`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::describe_quorum_response::{
    Listener, Node, PartitionData, ReplicaState, TopicData,
};
use kafka_protocol::messages::{BrokerId, DescribeQuorumRequest, DescribeQuorumResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::{CallError, MemberRole, MemberStatus, QuorumStatus};
use ottla_service::{Caller, Service, ServiceError, ServiceErrorKind};
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeQuorum,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DescribeQuorumResponse>,
};

/// The topic that stands for the log of the control plane, and its only partition.
const METADATA_TOPIC: &str = "__cluster_metadata";
const METADATA_PARTITION: i32 = 0;

/// The name of the controllers' listener.
const CONTROLLER: &str = "CONTROLLER";

/// From this version on controllers have directory ids and addresses.
const NODES: i16 = 2;

/// "None" and "not known".
const NONE: i64 = -1;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    let mut status = match service.describe_quorum(caller).await {
        Ok(status) => status,
        Err(kind) => return ApiResponse::refusal(request, version, &ServiceError::explained(kind)),
    };
    if !is_for_the_log(&request) {
        let topics = request.topics.into_iter().map(|topic| {
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            let partitions = indexes.map(unknown_partition).collect();
            TopicData::default().with_topic_name(topic.topic_name).with_partitions(partitions)
        });
        return DescribeQuorumResponse::default().with_topics(topics.collect());
    }
    if version < NODES {
        let members = status.iter_mut().flat_map(|status| &mut status.members);
        members.for_each(|member| member.raft_id = 0);
    }
    let now = service.now().0;
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = vec![log(&status, now)];
        TopicData::default().with_topic_name(topic.topic_name).with_partitions(partitions)
    });
    let members = status.iter().flat_map(|status| &status.members).filter(|_| version >= NODES);
    DescribeQuorumResponse::default()
        .with_topics(topics.collect())
        .with_nodes(members.map(node).collect())
}

impl ApiResponse for DescribeQuorumResponse {
    type Request = DescribeQuorumRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        None
    }
}

impl ErrorCodes for DescribeQuorumResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

fn is_for_the_log(request: &DescribeQuorumRequest) -> bool {
    let [topic] = request.topics.as_slice() else { return false };
    let [partition] = topic.partitions.as_slice() else { return false };
    *topic.topic_name == *METADATA_TOPIC && partition.partition_index == METADATA_PARTITION
}

fn unknown_partition(index: i32) -> PartitionData {
    let error = Kafka::UnknownTopicOrPartition;
    PartitionData::default()
        .with_partition_index(index)
        .with_error_code(error.code())
        .with_error_message(Some(StrBytes::from(error.to_string())))
}

/// The log of the control plane. `now` is in milliseconds.
fn log(status: &Result<QuorumStatus, CallError>, now: i64) -> PartitionData {
    let status = match status {
        Ok(status) => status,
        Err(error) => {
            return PartitionData::default()
                .with_error_code(ServiceErrorKind::of_change(error).code())
                .with_error_message(Some(StrBytes::from(error.to_string())));
        }
    };
    let members = |votes: bool| {
        let of_kind = move |member: &&MemberStatus| (member.role != MemberRole::Learner) == votes;
        let members = status.members.iter().filter(of_kind);
        members.map(|member| replica(member, status.last_entry, now)).collect()
    };
    let leader = status.members.iter().find(|member| member.role == MemberRole::Leader);
    PartitionData::default()
        .with_partition_index(METADATA_PARTITION)
        .with_leader_id(leader.map_or(BrokerId(-1), node_id))
        .with_leader_epoch(i32::try_from(status.term).unwrap_or(i32::MAX))
        .with_high_watermark(end_after(status.committed))
        .with_current_voters(members(true))
        .with_observers(members(false))
}

/// The offset behind an entry.
fn end_after(entry: u64) -> i64 {
    i64::try_from(entry).unwrap_or(i64::MAX).saturating_add(1)
}

fn replica(member: &MemberStatus, last_entry: u64, now: i64) -> ReplicaState {
    let answered = member.silent_ms.map(|ms| now.saturating_sub(i64::try_from(ms).unwrap_or(now)));
    // When a member lacks entries, it is not known since when.
    let caught_up = answered.filter(|_| member.last_entry == Some(last_entry));
    ReplicaState::default()
        .with_replica_id(node_id(member))
        .with_replica_directory_id(Uuid::from_u128(member.raft_id.into()))
        .with_log_end_offset(member.last_entry.map_or(NONE, end_after))
        .with_last_fetch_timestamp(answered.unwrap_or(NONE))
        .with_last_caught_up_timestamp(caught_up.unwrap_or(NONE))
}

fn node_id(member: &MemberStatus) -> BrokerId {
    member.node.map_or(BrokerId(-1), |node| BrokerId(node.0))
}

fn node(member: &MemberStatus) -> Node {
    let listener = Listener::default()
        .with_name(StrBytes::from_static_str(CONTROLLER))
        .with_host(kafka_text(&member.address.host))
        .with_port(member.address.port);
    Node::default().with_node_id(node_id(member)).with_listeners(vec![listener])
}

//! OffsetCommit (key 8), versions 2–9: stores a group's offsets.
//!
//! The response follows when the control plane has stored the offsets. A member commits under its
//! generation. A client without membership, or an operator, commits under none, and only while the
//! group has no members. A partition that does not exist, or whose metadata is too long, fails
//! alone. The retention time of old versions is ignored, as in Kafka.
//!
//! - 3: throttle time
//! - 5: no retention time
//! - 6: leader epoch, stored and returned (KIP-320)
//! - 7: instance id: static membership (KIP-345)
//! - 8: flexible
//! - 9: GROUP_ID_NOT_FOUND for an unknown group, and the epochs of consumer groups (KIP-848)
//!
//! Source: `OffsetCommitRequest.json`, `OffsetMetadataManager.commitOffset`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::{
    ApiKey, OffsetCommitRequest, OffsetCommitResponse, TopicName as KafkaName,
};
use ottla_control_api::view::TopicInfo;
use ottla_format::command::CommittedOffset;
use ottla_model::{GroupId, Offset, PartitionId, PartitionIndex, TopicName};

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, NamedBy};
use crate::group::limits::{OFFSET_COMMIT_BYTES_MAX, OFFSET_METADATA_LENGTH_MAX};
use crate::group::{GroupCoordinator, GroupError, OffsetCommit};
use crate::request::ErrorCodes;
use crate::request::text::{kafka_text, optional_text, text};
use crate::topics;

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::OffsetCommit, start: |request| Box::pin(request.respond(handle)) };

/// From this version on clients understand GROUP_ID_NOT_FOUND.
const GROUP_NOT_FOUND: i16 = 9;

/// Handles a request. Waits until the offsets are stored.
async fn handle(
    context: &Context,
    connection: &ConnectionInfo,
    version: i16,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let is_missing = request.topics.iter().any(|topic| {
        let partitions = topic.partitions.iter().map(|partition| partition.partition_index);
        topics::lacks(&context.view, &topic.name, partitions)
    });
    topics::catch_up(context, is_missing).await;
    let topic = |name: &TopicName| context.view.topic_by_name(name);
    respond(&context.groups, connection, topic, version, request).await
}

impl ErrorCodes for OffsetCommitResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

pub(crate) async fn respond(
    groups: &GroupCoordinator,
    connection: &ConnectionInfo,
    topic: impl Fn(&TopicName) -> Option<Arc<TopicInfo>>,
    version: i16,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let group = GroupId(text(&request.group_id.0));
    let response_bytes = response_bytes(&request);
    if response_bytes > OFFSET_COMMIT_BYTES_MAX {
        let too_large = errors::group(GroupError::CommitTooLarge);
        let topics = request.topics.iter().map(|named| TopicCommit::refused(named, too_large));
        return response(topics.collect(), &Ok(BTreeSet::new()));
    }
    let topics: Vec<_> =
        request.topics.iter().map(|named| TopicCommit::new(named, &topic)).collect();
    let offsets: BTreeMap<_, _> =
        topics.iter().flat_map(|topic| topic.accepted()).map(|(id, o)| (id, o.clone())).collect();
    let commit = OffsetCommit {
        member_id: text(&request.member_id),
        instance_id: optional_text(&request.group_instance_id),
        generation: request.generation_id_or_member_epoch,
        supports_group_id_not_found: version >= GROUP_NOT_FOUND,
        offsets,
        response_bytes,
        client: connection.share(),
    };
    // The write of the offsets does not keep the frame.
    drop(request);
    let outcome = if commit.offsets.is_empty() {
        Ok(Vec::new())
    } else {
        groups.commit_offsets(&group, commit).await
    };
    let outcome = outcome.map(|missing| missing.into_iter().collect()).map_err(errors::group);
    response(topics, &outcome)
}

/// Memory for the response to a request, until the offsets are stored.
fn response_bytes(request: &OffsetCommitRequest) -> usize {
    let of_topic = |topic: &OffsetCommitRequestTopic| {
        let of_partition = |partition: &OffsetCommitRequestPartition| {
            let metadata = partition.committed_metadata.as_ref().map_or(0, |text| text.len());
            size_of::<(i32, PartitionCommit)>() + metadata
        };
        let partitions = topic.partitions.iter().map(of_partition);
        size_of::<TopicCommit>() + topic.name.len() + partitions.sum::<usize>()
    };
    request.topics.iter().map(of_topic).sum()
}

/// The accepted partitions that do not exist, or the error of all accepted partitions.
type CommitOutcome = Result<BTreeSet<PartitionId>, Kafka>;

fn response(topics: Vec<TopicCommit>, outcome: &CommitOutcome) -> OffsetCommitResponse {
    let topics = topics.into_iter().map(|topic| topic.response(outcome)).collect();
    OffsetCommitResponse::default().with_topics(topics)
}

/// The offset to store for one partition, or the error of the partition.
type PartitionCommit = Result<(PartitionId, CommittedOffset), Kafka>;

/// The partitions of one topic, in the order of the request.
struct TopicCommit {
    name: KafkaName,
    partitions: Vec<(i32, PartitionCommit)>,
}

impl TopicCommit {
    fn of(
        named: &OffsetCommitRequestTopic,
        commit: impl Fn(&OffsetCommitRequestPartition) -> PartitionCommit,
    ) -> Self {
        let partitions = named.partitions.iter();
        let partitions = partitions.map(|partition| (partition.partition_index, commit(partition)));
        let partitions = partitions.collect();
        Self { name: KafkaName(kafka_text(&named.name)), partitions }
    }

    fn refused(named: &OffsetCommitRequestTopic, error: Kafka) -> Self {
        Self::of(named, |_| Err(error))
    }

    fn new(
        named: &OffsetCommitRequestTopic,
        topic: impl Fn(&TopicName) -> Option<Arc<TopicInfo>>,
    ) -> Self {
        let known = TopicName::new(named.name.0.as_str()).ok().and_then(|name| topic(&name));
        Self::of(named, |partition| {
            let index = partition.partition_index;
            let topic = known.as_ref().filter(|topic| (0..topic.partitions).contains(&index));
            let Some(topic) = topic else { return Err(errors::unknown_topic(NamedBy::Name)) };
            let metadata = optional_text(&partition.committed_metadata).unwrap_or_default();
            // Counted as Kafka does, in UTF-16 units.
            if metadata.encode_utf16().count() > OFFSET_METADATA_LENGTH_MAX {
                return Err(Kafka::OffsetMetadataTooLarge);
            }
            let id = PartitionId { topic: topic.id, index: PartitionIndex(index) };
            let offset = CommittedOffset {
                offset: Offset(partition.committed_offset),
                leader_epoch: partition.committed_leader_epoch,
                metadata,
            };
            Ok((id, offset))
        })
    }

    fn accepted(&self) -> impl Iterator<Item = (PartitionId, &CommittedOffset)> {
        self.partitions.iter().flat_map(|(_, commit)| commit).map(|(id, offset)| (*id, offset))
    }

    fn response(self, outcome: &CommitOutcome) -> OffsetCommitResponseTopic {
        let unknown = errors::unknown_topic(NamedBy::Name).code();
        let code_of = |commit: PartitionCommit| match (commit, outcome) {
            (Err(error), _) => error.code(),
            (Ok(_), Err(error)) => error.code(),
            (Ok((id, _)), Ok(missing)) if missing.contains(&id) => unknown,
            (Ok(_), Ok(_)) => 0,
        };
        let partitions = self.partitions.into_iter().map(|(index, commit)| {
            OffsetCommitResponsePartition::default()
                .with_partition_index(index)
                .with_error_code(code_of(commit))
        });
        let partitions = partitions.collect();
        OffsetCommitResponseTopic::default().with_name(self.name).with_partitions(partitions)
    }
}

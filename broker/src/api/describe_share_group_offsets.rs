//! DescribeShareGroupOffsets (key 90), versions 0–1: the start offsets of share groups. Any broker answers.
//!
//! An unknown group or partition has the start offset −1. Ottla's CLI asks for further counts with a tagged field.
//!
//! - 1: lag (KIP-1226)
//!
//! Source: `DescribeShareGroupOffsetsRequest.json`.

use kafka_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as GroupResult,
    DescribeShareGroupOffsetsResponsePartition as PartitionResult,
    DescribeShareGroupOffsetsResponseTopic as TopicResult,
};
use kafka_protocol::messages::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
};
use ottla_groups::GroupError;
use ottla_service::{
    Caller, ClientName, PartitionsOf, Service, ServiceError, ServiceErrorKind as Kind,
    ShareTopicProgress,
};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use ottla_wire::codec::{DELIVERY_COUNTS, LAG, WANTS_COUNTS};
use tokio::time::Instant;
use uuid::Uuid;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::limits::CHANGE_WAIT_MAX;
use crate::request::text::{kafka_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeShareGroupOffsets,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<DescribeShareGroupOffsetsResponse>,
};

async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DescribeShareGroupOffsetsRequest,
) -> (DescribeShareGroupOffsetsResponse, Option<Reservation>) {
    let wants_counts = WANTS_COUNTS.get(&request.unknown_tagged_fields) != 0;
    let (mut memory, mut groups) = (service.groups(caller).reserve(0), Vec::new());
    let deadline = Instant::now() + CHANGE_WAIT_MAX;
    for group in request.groups {
        let requested = group.topics.as_ref().map(|topics| {
            topics
                .iter()
                .map(|one| {
                    PartitionsOf::indexed(one.topic_name.as_str(), one.partitions.iter().copied())
                })
                .collect()
        });
        let result = match memory.as_mut().filter(|_| Instant::now() < deadline) {
            Some(memory) => {
                service
                    .describe_share_offsets(
                        caller,
                        ClientName(text(&group.group_id.0)),
                        requested,
                        memory,
                    )
                    .await
            }
            None => Err(Kind::Group(GroupError::NotAvailable).into()),
        };
        let result = match result {
            Ok(topics) => GroupResult::default().with_topics(
                topics.into_iter().map(|one| topic(one, version, wants_counts)).collect(),
            ),
            Err(error) => failed(&error),
        };
        groups.push(result.with_group_id(group.group_id));
    }
    (DescribeShareGroupOffsetsResponse::default().with_groups(groups), memory)
}

fn failed(error: &ServiceError) -> GroupResult {
    GroupResult::default().with_error_code(error.code()).with_error_message(error.text())
}

fn topic(
    PartitionsOf { topic: (name, id), partitions }: ShareTopicProgress,
    version: i16,
    wants_counts: bool,
) -> TopicResult {
    let code = id.err().filter(|kind| *kind != Kind::UnknownTopic).map_or(0, |kind| kind.code());
    let partitions = partitions.into_iter().map(|(index, progress)| {
        let mut result =
            PartitionResult::default().with_partition_index(index).with_error_code(code);
        let Some(progress) = progress else { return result.with_start_offset(-1) };
        result.unknown_tagged_fields.extend((version >= 1).then(|| LAG.with(progress.lag)));
        let counts = DELIVERY_COUNTS.iter().zip([
            progress.acquired,
            progress.dead,
            progress.redelivered,
            progress.failed,
        ]);
        result
            .unknown_tagged_fields
            .extend(counts.filter(|_| wants_counts).map(|(field, count)| field.with(count)));
        result.with_start_offset(progress.start.0)
    });
    TopicResult::default()
        .with_topic_name(kafka_text(&name).into())
        .with_topic_id(Uuid::from_u128(id.map_or(0, |id| id.0)))
        .with_partitions(partitions.collect())
}

impl ApiResponse for DescribeShareGroupOffsetsResponse {
    type Request = DescribeShareGroupOffsetsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_groups(
            request
                .groups
                .into_iter()
                .map(|group| failed(error).with_group_id(group.group_id))
                .collect(),
        )
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeShareGroupOffsetsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        for group in &self.groups {
            count(group.error_code);
            group
                .topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .for_each(|one| count(one.error_code));
        }
    }
}

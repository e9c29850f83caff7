//! DescribeLogDirs (key 35), versions 1–4: the sizes of partitions.
//!
//! All brokers share one store, which is shown as one directory, `remote://` and its place. A broker
//! lists the partitions whose leader it is for this client: tools that add up the sizes of all brokers
//! count each partition once. Sizes are those of the stored batches, as compressed by their producers.
//!
//! - v2: flexible versions. v3: an error for the whole request.
//! - v4: the size of the directory (KIP-827), which no store tells.
//!
//! Sources: Kafka's `DescribeLogDirsRequest.json`, `ReplicaManager.describeLogDirs`.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat;
use std::sync::Arc;

use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::{
    ApiKey, DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName as WireName,
};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{CallError, retry};
use ottla_model::{TopicId, TopicName};
use tokio::time::Instant;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::request::text::kafka_text;
use crate::request::{
    CloseConnection, EncodedResponse, ErrorCodes, PendingResponse, RequestContext,
};
use crate::routing::client_zone;
use crate::{errors, limits, topics};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::DescribeLogDirs, start: |request| Box::pin(respond(request)) };

/// "Not known".
const UNKNOWN_BYTES: i64 = -1;

/// A topic with the partitions of a request; `None`: all.
type WantedTopic = (Arc<TopicInfo>, Option<BTreeSet<i32>>);

/// Answers a request. The response may be far longer than the request: its memory is reserved when the
/// sizes are known, and before it is made.
async fn respond(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { context, connection, mut request, memory, responses, .. } = scope;
    let body: DescribeLogDirsRequest = request.decode()?;
    let encoder = request.encoder();
    drop(request);
    let is_missing =
        body.topics.iter().flatten().any(|topic| {
            topics::lacks(&context.view, &topic.topic, topic.partitions.iter().copied())
        });
    topics::catch_up(context, is_missing).await;
    let wanted = wanted_topics(context, body.topics);
    let sizes = sizes(context, &wanted).await;
    let partitions: usize = sizes.iter().flatten().map(Vec::len).sum();
    let structure = partitions * size_of::<DescribeLogDirsPartition>();
    let bytes_max = structure + wanted.len() * size_of::<DescribeLogDirsTopic>();
    let reserved = responses.reserve(bytes_max.min(responses.bytes_max())).await?;
    let frame = encoder.frame(context, &response(context, connection, &wanted, sizes))?;
    drop(memory);
    let memory = responses.correct(reserved, frame.len()).await?;
    Ok(PendingResponse::ready(EncodedResponse { frame, memory }))
}

impl ErrorCodes for DescribeLogDirsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        self.results.iter().for_each(|directory| count(directory.error_code));
    }
}

/// Each topic once, however often a request names it: all of its sizes are asked for and kept.
fn wanted_topics(
    context: &Context,
    requested: Option<Vec<DescribableLogDirTopic>>,
) -> Vec<WantedTopic> {
    let Some(requested) = requested else {
        return topics::all(&context.view).into_iter().map(|topic| (topic, None)).collect();
    };
    let mut known: BTreeMap<TopicName, (Arc<TopicInfo>, BTreeSet<i32>)> = BTreeMap::new();
    for named in requested {
        let Ok(topic) = topics::by_name(&context.view, &named.topic) else { continue };
        let (_, partitions) =
            known.entry(topic.name.clone()).or_insert_with(|| (topic, BTreeSet::new()));
        partitions.extend(named.partitions);
    }
    known.into_values().map(|(topic, partitions)| (topic, Some(partitions))).collect()
}

/// The bytes of each partition of the topics.
async fn sizes(context: &Context, wanted: &[WantedTopic]) -> Result<Vec<Vec<u64>>, CallError> {
    let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
    let mut sizes = Vec::with_capacity(wanted.len());
    for chunk in wanted.chunks(limits::TOPICS_PER_REQUEST_MAX) {
        let ids: Vec<TopicId> = chunk.iter().map(|(topic, _)| topic.id).collect();
        let ask = || context.control.topic_sizes(ids.clone());
        sizes.extend(retry(&context.random, Some(deadline), ask).await?);
    }
    Ok(sizes)
}

fn response(
    context: &Context,
    connection: &ConnectionInfo,
    wanted: &[WantedTopic],
    sizes: Result<Vec<Vec<u64>>, CallError>,
) -> DescribeLogDirsResponse {
    let directory = DescribeLogDirsResult::default()
        .with_log_dir(kafka_text(&context.options.log_dir))
        .with_total_bytes(UNKNOWN_BYTES)
        .with_usable_bytes(UNKNOWN_BYTES);
    let directory = match sizes {
        Ok(sizes) => directory.with_topics(led_topics(context, connection, wanted, &sizes)),
        Err(error) => directory.with_error_code(errors::call(&error).code()),
    };
    DescribeLogDirsResponse::default().with_results(vec![directory])
}

/// The partitions that this broker leads for the client.
fn led_topics(
    context: &Context,
    connection: &ConnectionInfo,
    wanted: &[WantedTopic],
    sizes: &[Vec<u64>],
) -> Vec<DescribeLogDirsTopic> {
    let placement = context.placement(&connection.listener);
    let zone = client_zone::serving_zone(&context.options, connection, &placement);
    let topics = wanted.iter().zip(sizes).map(|((topic, partitions), sizes)| {
        let ranked = placement.topic(topic);
        let is_wanted = |index: i32| partitions.as_ref().is_none_or(|all| all.contains(&index));
        let is_led = |index| ranked.leader(index, zone) == Some(context.options.node_id);
        // The offsets topic has no bytes of its own.
        let sizes = sizes.iter().copied().chain(repeat(0));
        let led = (0..topic.partitions).zip(sizes).filter(|(index, _)| is_wanted(*index));
        let led = led.filter(|(index, _)| is_led(*index)).map(|(index, size)| {
            DescribeLogDirsPartition::default()
                .with_partition_index(index)
                .with_partition_size(i64::try_from(size).unwrap_or(i64::MAX))
        });
        DescribeLogDirsTopic::default()
            .with_name(WireName(kafka_text(topic.name.as_str())))
            .with_partitions(led.collect())
    });
    topics.filter(|topic| !topic.partitions.is_empty()).collect()
}

//! DescribeLogDirs (key 35), versions 1–5: the sizes of partitions.
//!
//! All brokers share one store, which is shown as one directory, `remote://` and its place. A broker
//! lists the partitions whose leader it is for this client: tools that add up the sizes of all brokers
//! count each partition once. Sizes are those of the stored batches, as compressed by their producers.
//!
//! - v2: flexible versions. v3: an error for the whole request.
//! - v4: the size of the directory (KIP-827), which no store tells.
//! - v5: whether the directory is cordoned (KIP-1066), which it never is.
//!
//! Sources: Kafka's `DescribeLogDirsRequest.json`, `ReplicaManager.describeLogDirs`.

use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName as WireName,
};
use ottla_service::routing::client_zone;
use ottla_service::{Caller, PartitionsOf, Service, ServiceError, ServiceErrorKind, TopicSizes};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::kafka_text;
use crate::request::{
    self, ApiResponse, CloseConnection, EncodedResponse, ErrorCodes, PendingResponse,
    RequestContext,
};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeLogDirs,
    start: |request| Box::pin(respond(request)),
    refuse: request::refuse::<DescribeLogDirsResponse>,
};

/// "Not known".
const UNKNOWN_BYTES: i64 = -1;

/// Answers a request. The response may be far longer than the request: its memory is reserved when the
/// sizes are known, and before it is made.
async fn respond(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, mut request, memory, responses, .. } = scope;
    let body: DescribeLogDirsRequest = request.decode()?;
    let encoder = request.encoder(service);
    drop(request);
    let requested = body.topics.as_ref().map(|topics| {
        topics
            .iter()
            .map(|topic| {
                PartitionsOf::indexed(topic.topic.as_str(), topic.partitions.iter().copied())
            })
            .collect()
    });
    let sizes = service.partition_sizes(caller, requested).await;
    // It holds the frame, whose memory is released below.
    drop(body);
    let bytes_of = |sizes: &TopicSizes| {
        size_of::<DescribeLogDirsTopic>()
            + sizes.stored_partitions() * size_of::<DescribeLogDirsPartition>()
    };
    let bytes_max: usize = sizes.iter().flatten().map(bytes_of).sum();
    let reserved = responses.reserve(bytes_max.min(responses.bytes_max())).await?;
    let frame = encoder.frame(response(service, caller, sizes))?;
    drop(memory);
    let memory = responses.correct(reserved, frame.len()).await?;
    Ok(PendingResponse::ready(EncodedResponse { frame, memory }))
}

impl ApiResponse for DescribeLogDirsResponse {
    type Request = DescribeLogDirsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        // Before version 3, only a directory has room for an error.
        let directory = DescribeLogDirsResult::default().with_error_code(error.code());
        Self::default().with_error_code(error.code()).with_results(vec![directory])
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeLogDirsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        self.results.iter().for_each(|directory| count(directory.error_code));
    }
}

fn response(
    service: &Service,
    caller: &Caller,
    sizes: Result<Vec<TopicSizes>, ServiceErrorKind>,
) -> DescribeLogDirsResponse {
    let directory = DescribeLogDirsResult::default()
        .with_log_dir(kafka_text(&service.options().log_dir))
        .with_total_bytes(UNKNOWN_BYTES)
        .with_usable_bytes(UNKNOWN_BYTES);
    let directory = match sizes {
        Ok(sizes) => directory.with_topics(led_topics(service, caller, &sizes)),
        // As in Kafka, versions before 3 show a denial as no directory.
        Err(denial @ ServiceErrorKind::ClusterDenied) => {
            return DescribeLogDirsResponse::default().with_error_code(denial.code());
        }
        Err(error) => directory.with_error_code(error.code()),
    };
    DescribeLogDirsResponse::default().with_results(vec![directory])
}

/// The partitions that this broker leads for the client.
fn led_topics(
    service: &Service,
    caller: &Caller,
    sizes: &[TopicSizes],
) -> Vec<DescribeLogDirsTopic> {
    let placement = service.placement(&caller.listener);
    let zone = client_zone::serving_zone(service.options(), caller, &placement);
    let topics = sizes.iter().map(|sizes| {
        let ranked = placement.topic(&sizes.topic);
        let is_led = |index| ranked.leader(index, zone) == Some(placement.own());
        let led = sizes.partitions().filter(|(index, _)| is_led(*index)).map(|(index, size)| {
            DescribeLogDirsPartition::default()
                .with_partition_index(index)
                .with_partition_size(i64::try_from(size).unwrap_or(i64::MAX))
        });
        DescribeLogDirsTopic::default()
            .with_name(WireName(kafka_text(sizes.topic.name.as_str())))
            .with_partitions(led.collect())
    });
    topics.filter(|topic| !topic.partitions.is_empty()).collect()
}

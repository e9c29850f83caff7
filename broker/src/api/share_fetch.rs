//! ShareFetch (key 78), versions 1–2: acknowledges records, and acquires the next ones.
//!
//! The response follows the write of both. It has whole batches, and lists the acquired offsets in them. Acknowledgements
//! also succeed in a partition that has moved. `BatchSize` is ignored: adjacent records with one count are one range.
//!
//! - 2: a strict record limit (KIP-1206); the renewal of locks (KIP-1222)
//!
//! Sources: `ShareFetchRequest.json`, `KafkaApis.handleShareFetchRequest`.

use kafka_protocol::messages::{ShareFetchRequest, ShareFetchResponse};
use ottla_service::share::limits::RETRY_PAUSE;
use ottla_service::{
    FetchOptions, ServiceError, ServiceErrorKind, ShareFetchOptions, ShareReply, ShareRequest,
};
use ottla_wire::apis::ApiKey;
use ottla_wire::codec::{ACQUIRE_MODE, IS_RENEWAL};
use ottla_wire::share_fetch_response::{SharedPartitionData, SharedRecords};

use super::Handler;
use super::fetch::node;
use super::share_fields::{RENEWALS_FROM, ShareRequestBuilder, invalid, partition_id};
use crate::errors::KafkaError as _;
use crate::request::{
    self, ApiResponse, CloseConnection, EncodedResponse, ErrorCodes, PendingResponse,
    RequestContext, ResponseEncoder, client_timeout,
};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ShareFetch,
    start: |request| Box::pin(start(request)),
    refuse: request::refuse::<ShareFetchResponse>,
};

async fn start(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, channel, mut request, memory, responses, .. } = scope;
    let encoder = request.encoder(service);
    let responses = responses.clone();
    let translated = translate(&request.decode()?, &encoder);
    drop(request);
    let pending = async { service.begin_share_request(caller, channel, translated?).await }.await;
    drop(memory);
    Ok(PendingResponse::Response(Box::pin(async move {
        let mut reply = match pending {
            Ok(pending) => pending.complete().await,
            Err(error) => {
                if error.kind == ServiceErrorKind::ShareSessionLimit {
                    ottla_env::delay(RETRY_PAUSE).await;
                }
                let refusal = ShareFetchResponse::refusal(
                    ShareFetchRequest::default(),
                    encoder.version,
                    &error,
                );
                return encoder.encode(&responses, refusal).await;
            }
        };
        let mut memory = reply.memory.take();
        let frame = encoder.share_fetch_frame(&response(reply))?;
        match &mut memory {
            // Acquired records wait for nothing more.
            Some(memory) => memory.resize(frame.len()),
            None => memory = responses.reserve(frame.len()).await?,
        }
        Ok(EncodedResponse { frame, memory })
    })))
}

fn translate(
    request: &ShareFetchRequest,
    encoder: &ResponseEncoder,
) -> Result<ShareRequest, ServiceError> {
    let version = encoder.version;
    let is_renewal =
        version >= RENEWALS_FROM && IS_RENEWAL.get(&request.unknown_tagged_fields) != 0;
    let mut builder = ShareRequestBuilder::new(
        &request.group_id,
        &request.member_id,
        request.share_session_epoch,
        is_renewal,
    )?;
    for topic in &request.topics {
        for partition in &topic.partitions {
            let batches = partition
                .acknowledgement_batches
                .iter()
                .map(|one| (one.first_offset, one.last_offset, &one.acknowledge_types[..]));
            builder.add(partition_id(topic.topic_id, partition.partition_index), batches);
        }
    }
    if is_renewal
        && [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records]
            != [0; 4]
    {
        return Err(invalid("A request that renews locks must have 0 as its wait and its limits."));
    }
    let fetch = ShareFetchOptions {
        limits: encoder.within_quota(FetchOptions {
            max_wait: client_timeout(request.max_wait_ms),
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0),
            max_bytes: usize::try_from(request.max_bytes).unwrap_or(0),
            ..FetchOptions::default()
        }),
        records_max: u32::try_from(request.max_records)
            .ok()
            .filter(|_| request.max_bytes > 0)
            .unwrap_or(0),
        is_strict: version >= RENEWALS_FROM
            && ACQUIRE_MODE.get(&request.unknown_tagged_fields) == 1,
    };
    let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| {
        topic.partitions.iter().map(|index| partition_id(topic.topic_id, *index))
    });
    Ok(ShareRequest { forgotten: forgotten.collect(), fetch: Some(fetch), ..builder.request })
}

fn response(reply: ShareReply) -> SharedRecords {
    let coded = |error: Option<ServiceError>| {
        error.map(|error| (error.code(), error.shared_message())).unwrap_or_default()
    };
    let partitions = reply.partitions.into_iter().map(|(id, one)| {
        // Clients read the leader only after this error, and take 0 for a broker.
        let is_moved = [&one.error, &one.acknowledge_error]
            .into_iter()
            .flatten()
            .any(|error| error.kind == ServiceErrorKind::WrongBroker);
        SharedPartitionData {
            topic: id.topic.0,
            index: id.index.0,
            errors: [one.error, one.acknowledge_error].map(coded),
            leader: one.leader.map_or(if is_moved { (-1, -1) } else { (0, 0) }, |hint| {
                (hint.broker.0, hint.epoch.0)
            }),
            records: one.records,
            acquired: one
                .acquired
                .iter()
                .map(|(offsets, count)| (offsets.start.0, offsets.end.0 - 1, count.cast_signed()))
                .collect(),
        }
    });
    SharedRecords {
        lock_ms: reply.lock_ms,
        partitions: partitions.collect(),
        nodes: reply.leaders.into_iter().map(node).collect(),
    }
}

impl ErrorCodes for SharedRecords {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.partitions.iter().flat_map(|one| &one.errors).for_each(|(code, _)| count(*code));
    }
}

impl ApiResponse for ShareFetchResponse {
    type Request = ShareFetchRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ShareFetchResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.flat_map(|one| [one.error_code, one.acknowledge_error_code]).for_each(count);
    }
}

//! ShareAcknowledge (key 79), versions 1–2: acknowledges records, or closes a share session. The response follows the write.
//!
//! - 2: the renewal of locks (KIP-1222)
//!
//! Sources: `ShareAcknowledgeRequest.json`, `KafkaApis.handleShareAcknowledgeRequest`.

use kafka_protocol::messages::share_acknowledge_response::{
    PartitionData, ShareAcknowledgeTopicResponse,
};
use kafka_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_service::{ServiceError, ServiceErrorKind, ShareReply, ShareRequest};
use ottla_wire::apis::ApiKey;
use ottla_wire::codec::{IS_RENEWAL, LOCK_MS};
use uuid::Uuid;

use super::Handler;
use super::share_fields::{RENEWALS_FROM, ShareRequestBuilder, partition_id};
use crate::errors::KafkaError as _;
use crate::request::{
    self, ApiResponse, CloseConnection, ErrorCodes, PendingResponse, RequestContext,
};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ShareAcknowledge,
    start: |request| Box::pin(start(request)),
    refuse: request::refuse::<ShareAcknowledgeResponse>,
};

async fn start(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext {
        service, caller, channel, mut request, memory: _memory, responses, ..
    } = scope;
    let (body, version) = (request.decode()?, request.version);
    let response = match async {
        service.begin_share_request(caller, channel, translate(&body, version)?).await
    }
    .await
    {
        Ok(pending) => response(pending.complete().await, version),
        Err(error) => ApiResponse::refusal(body, version, &error),
    };
    Ok(PendingResponse::ready(request.encoder(service).encode(responses, response).await?))
}

fn translate(
    request: &ShareAcknowledgeRequest,
    version: i16,
) -> Result<ShareRequest, ServiceError> {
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
    Ok(builder.request)
}

fn response(reply: ShareReply, version: i16) -> ShareAcknowledgeResponse {
    let mut response = ShareAcknowledgeResponse::default();
    response
        .unknown_tagged_fields
        .extend((version >= RENEWALS_FROM).then(|| LOCK_MS.with(reply.lock_ms)));
    for (id, result) in reply.partitions {
        let mut partition = PartitionData::default().with_partition_index(id.index.0);
        if let Some(error) = result.acknowledge_error {
            (partition.error_code, partition.error_message) = (error.code(), error.text());
            if error.kind == ServiceErrorKind::WrongBroker {
                partition.current_leader =
                    partition.current_leader.with_leader_id(-1).with_leader_epoch(-1);
            }
        }
        let topic = Uuid::from_u128(id.topic.0);
        match response.responses.last_mut() {
            Some(last) if last.topic_id == topic => last.partitions.push(partition),
            _ => response.responses.push(
                ShareAcknowledgeTopicResponse::default()
                    .with_topic_id(topic)
                    .with_partitions(vec![partition]),
            ),
        }
    }
    response
}

impl ApiResponse for ShareAcknowledgeResponse {
    type Request = ShareAcknowledgeRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ShareAcknowledgeResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        self.responses
            .iter()
            .flat_map(|topic| &topic.partitions)
            .for_each(|one| count(one.error_code));
    }
}

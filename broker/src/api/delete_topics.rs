//! DeleteTopics (key 20), versions 1–6.
//!
//! A deleted topic is gone at once: its records cannot be read any more, and a new topic of the
//! same name has another id. The response follows when this broker's view no longer shows the
//! topic.
//!
//! - v1: throttle time. v2: throttled clients are answered at once. v3: TOPIC_DELETION_DISABLED.
//! - v4: flexible versions. v5: an error message, THROTTLING_QUOTA_EXCEEDED.
//! - v6: topics by name or id (KIP-516).
//!
//! Sources: Kafka's `DeleteTopicsRequest.json`, `ControllerApis.deleteTopics`.

use kafka_protocol::messages::TopicName as WireName;
use kafka_protocol::messages::delete_topics_request::{DeleteTopicState, DeleteTopicsRequest};
use kafka_protocol::messages::delete_topics_response::{
    DeletableTopicResult, DeleteTopicsResponse,
};
use kafka_protocol::protocol::StrBytes;
use ottla_model::TopicId;
use ottla_service::{Caller, ClientTopic, Service, ServiceError, ServiceErrorKind, TopicDeletion};
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes, client_timeout};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DeleteTopics,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DeleteTopicsResponse>,
};

/// The first version whose errors have a text.
const TEXTS_FROM: i16 = 5;
/// The first version that lists topics by name or id.
const STATES_FROM: i16 = 6;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let timeout = client_timeout(request.timeout_ms);
    let named = named_topics(request, version);
    let requested = named.iter().map(|(name, id)| TopicDeletion {
        name: name.as_ref().map(|name| name.as_str()),
        id: TopicId(id.as_u128()),
    });
    let deleted = service.delete_topics(caller, requested.collect(), timeout).await;
    let results = deleted.into_iter().map(|(at, deleted)| {
        let (mut name, id) = named[at].clone();
        if deleted.as_ref().is_err_and(|error| error.kind == ServiceErrorKind::TopicDenied) {
            let visible = || service.visible_name(caller, TopicId(id.as_u128()));
            name = name.or_else(|| visible().map(|name| WireName(StrBytes::from(name))));
        }
        result(deleted, name, id, version)
    });
    DeleteTopicsResponse::default().with_responses(results.collect())
}

impl ApiResponse for DeleteTopicsResponse {
    type Request = DeleteTopicsRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        let named = named_topics(request, version).into_iter();
        let results = named.map(|(name, id)| result(Err(error.clone()), name, id, version));
        Self::default().with_responses(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DeleteTopicsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.responses.iter().for_each(|element| count(element.error_code));
    }
}

fn named_topics(request: DeleteTopicsRequest, version: i16) -> Vec<(Option<WireName>, Uuid)> {
    if version >= STATES_FROM {
        let pair = |topic: DeleteTopicState| (topic.name, topic.topic_id);
        request.topics.into_iter().map(pair).collect()
    } else {
        request.topic_names.into_iter().map(|name| (Some(name), Uuid::nil())).collect()
    }
}

fn result(
    deleted: Result<ClientTopic, ServiceError>,
    name: Option<WireName>,
    id: Uuid,
    version: i16,
) -> DeletableTopicResult {
    match deleted {
        Ok(topic) => DeletableTopicResult::default()
            .with_name(Some(WireName(StrBytes::from(topic.name.as_str().to_owned()))))
            .with_topic_id(Uuid::from_u128(topic.client_id().0)),
        Err(error) => DeletableTopicResult::default()
            .with_name(name)
            .with_topic_id(id)
            .with_error_code(error.code())
            .with_error_message(error.text().filter(|_| version >= TEXTS_FROM)),
    }
}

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

use std::sync::Arc;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::delete_topics_request::{DeleteTopicState, DeleteTopicsRequest};
use kafka_protocol::messages::delete_topics_response::{
    DeletableTopicResult, DeleteTopicsResponse,
};
use kafka_protocol::messages::{ApiKey, TopicName as WireName};
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::retry;
use ottla_control_api::view::TopicInfo;
use tokio::time::Instant;
use uuid::Uuid;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, ApiError, NamedBy};
use crate::request::ErrorCodes;
use crate::service::repeated::repeated;
use crate::{limits, topics};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::DeleteTopics, start: |request| Box::pin(request.respond(handle)) };

/// The first version whose errors have a text.
const TEXTS_FROM: i16 = 5;
/// The first version that lists topics by name or id.
const STATES_FROM: i16 = 6;

/// Answers a request.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    version: i16,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let deadline = topics::change_deadline(request.timeout_ms);
    let mut requested: Vec<(Option<WireName>, Uuid)> = if version >= STATES_FROM {
        let pair = |topic: DeleteTopicState| (topic.name, topic.topic_id);
        request.topics.into_iter().map(pair).collect()
    } else {
        request.topic_names.into_iter().map(|name| (Some(name), Uuid::nil())).collect()
    };
    let twice = repeated(requested.iter().cloned());
    requested.retain(|topic| !twice.contains(topic));
    let duplicate = ApiError::new(Kafka::InvalidRequest, "Duplicate topic name.");
    let mut responses = Vec::with_capacity(requested.len());
    let refused = |(name, id)| result(Err(duplicate.clone()), name, id, version);
    responses.extend(twice.into_iter().map(refused));
    let is_missing = requested.iter().any(|(name, id)| match name {
        Some(name) => topics::lacks(&context.view, name, []),
        None => topics::by_id(&context.view, *id).is_err(),
    });
    topics::catch_up(context, is_missing).await;
    for (at, (name, id)) in requested.into_iter().enumerate() {
        let deleted = if at >= limits::TOPICS_PER_REQUEST_MAX {
            Err(ApiError::new(Kafka::InvalidRequest, "too many topics in one request"))
        } else {
            delete(context, name.as_ref(), id, deadline).await
        };
        responses.push(result(deleted, name, id, version));
    }
    DeleteTopicsResponse::default().with_responses(responses)
}

impl ErrorCodes for DeleteTopicsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.responses.iter().for_each(|element| count(element.error_code));
    }
}

async fn delete(
    context: &Context,
    name: Option<&WireName>,
    id: Uuid,
    deadline: Instant,
) -> Result<Arc<TopicInfo>, ApiError> {
    let (topic, named_by) = match name {
        Some(_) if !id.is_nil() => {
            let message = "a topic is named by name or by id, not by both";
            return Err(ApiError::new(Kafka::InvalidRequest, message));
        }
        Some(name) => (topics::named(&context.view, name)?, NamedBy::Name),
        None if id.is_nil() => {
            let message = "neither name nor id of the topic is given";
            return Err(ApiError::new(Kafka::InvalidRequest, message));
        }
        None => (topics::by_id(&context.view, id)?, NamedBy::Id),
    };
    topics::check_changeable(&topic)?;
    let mut first_try = true;
    let existed = retry(&context.random, Some(deadline), || {
        // A repeated call finds nothing when the first took effect.
        let repeated = !std::mem::take(&mut first_try);
        let call = context.control.delete_topic(topic.id);
        async move { call.await.map(|existed| existed || repeated) }
    });
    match existed.await {
        Ok(true) => {}
        Ok(false) => return Err(errors::unknown_topic(named_by).into()),
        Err(error) => return Err(ApiError::new(errors::call(&error), error.to_string())),
    }
    let gone = || context.view.topic(topic.id).is_none().then_some(());
    match topics::wait_for(&context.view, deadline, gone).await {
        Some(()) => Ok(topic),
        None => Err(Kafka::RequestTimedOut.into()),
    }
}

fn result(
    deleted: Result<Arc<TopicInfo>, ApiError>,
    name: Option<WireName>,
    id: Uuid,
    version: i16,
) -> DeletableTopicResult {
    match deleted {
        Ok(topic) => DeletableTopicResult::default()
            .with_name(Some(WireName(StrBytes::from(topic.name.as_str().to_owned()))))
            .with_topic_id(Uuid::from_u128(topic.id.0)),
        Err(error) => DeletableTopicResult::default()
            .with_name(name)
            .with_topic_id(id)
            .with_error_code(error.code())
            .with_error_message(error.text().filter(|_| version >= TEXTS_FROM)),
    }
}

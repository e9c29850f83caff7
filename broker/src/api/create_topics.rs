//! CreateTopics (key 19), versions 2–7.
//!
//! Creates topics, each with its own result. The response follows when this broker's view shows all of them. Any
//! replication factor is accepted, kept and shown to tools, while the object store does the
//! replication. A manual assignment says which brokers clients see. Configs are checked by name and type
//! (see [`ottla_control_api::topic_configs`]).
//!
//! - v1: validate_only. v2: throttle time. v3: throttled clients are answered at once.
//! - v4: −1 for partitions and replication factor means the default (KIP-464).
//! - v5: configs in the response (KIP-525), flexible versions. v6: THROTTLING_QUOTA_EXCEEDED.
//! - v7: the topic id in the response (KIP-516).
//!
//! Sources: Kafka's `CreateTopicsRequest.json`, `ReplicationControlManager.createTopics`.

use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use kafka_protocol::messages::create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult, CreateTopicsResponse,
};
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::topic_configs;
use ottla_model::BrokerId;
use ottla_service::configs::topic::{InheritedConfigs, describe_tags};
use ottla_service::{CreatedTopic, NewTopic, ServiceError, ServiceErrorKind, TopicChangeOptions};
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::{Handler, list_response};
use crate::errors::KafkaError as _;
use crate::request::{
    self, ApiResponse, CloseConnection, ErrorCodes, PendingResponse, RequestContext, ResponsePart,
    ResponsePartError, client_timeout,
};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::CreateTopics,
    start: |request| Box::pin(respond(request)),
    refuse: request::refuse::<CreateTopicsResponse>,
};

/// Answers a request. The response is far longer than the request: its memory is reserved before it is made.
async fn respond(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, mut request, memory, responses, .. } = scope;
    let body: CreateTopicsRequest = request.decode()?;
    let encoder = request.encoder(service);
    drop(request);
    let options = TopicChangeOptions {
        validate_only: body.validate_only,
        timeout: client_timeout(body.timeout_ms),
    };
    let created =
        service.create_topics(caller, body.topics.iter().map(new_topic).collect(), options).await;
    // The rest of the request makes room for the response.
    let names: Vec<_> = body.topics.iter().map(|topic| topic.name.clone()).collect();
    drop(body);
    let inherited = service.inherited_configs();
    let element = |position: usize| {
        let (at, created) = &created[position];
        let result = match created {
            Ok(created) => result(&names[*at], created, &inherited),
            Err(error) => refused(error),
        };
        result.with_name(names[*at].clone())
    };
    let encoded = list_response::encode(&encoder, responses, created.len(), element).await?;
    // The topics exist, so an error would mislead.
    let bytes = responses.bytes_max();
    let encoded = encoded.map_err(|_| CloseConnection::NoResponseMemory { bytes })?;
    drop(memory);
    Ok(PendingResponse::ready(encoded))
}

impl ApiResponse for CreateTopicsResponse {
    type Request = CreateTopicsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let results = request.topics.into_iter().map(|topic| refused(error).with_name(topic.name));
        Self::default().with_topics(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for CreateTopicsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.topics.iter().for_each(|element| count(element.error_code));
    }
}

impl ErrorCodes for CreatableTopicResult {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }

    fn for_each_error(&self, note: &mut dyn FnMut(ResponsePartError<'_>)) {
        let part = ResponsePart::topic(&self.name);
        note(ResponsePartError {
            code: self.error_code,
            part,
            message: self.error_message.as_deref(),
        });
    }
}

fn refused(error: &ServiceError) -> CreatableTopicResult {
    let message = error.text().unwrap_or_else(|| StrBytes::from(error.kind.kafka().to_string()));
    CreatableTopicResult::default()
        .with_error_code(error.code())
        .with_error_message(Some(message))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
}

fn new_topic(topic: &CreatableTopic) -> NewTopic<'_> {
    let assignments = topic.assignments.iter().map(|one| {
        (one.partition_index, one.broker_ids.iter().map(|broker| BrokerId(broker.0)).collect())
    });
    NewTopic {
        name: &topic.name,
        partitions: Some(topic.num_partitions).filter(|given| *given != -1),
        replication_factor: Some(topic.replication_factor).filter(|given| *given != -1),
        assignments: assignments.collect(),
        configs: topic
            .configs
            .iter()
            .map(|one| (one.name.as_str(), one.value.as_deref()))
            .collect(),
    }
}

fn result(
    name: &str,
    created: &CreatedTopic,
    inherited: &InheritedConfigs,
) -> CreatableTopicResult {
    let result = CreatableTopicResult::default()
        .with_error_message(None)
        .with_topic_id(Uuid::from_u128(created.id.0));
    if !created.is_described {
        return result.with_topic_config_error_code(ServiceErrorKind::TopicDenied.code());
    }
    let configs = topic_configs::shown(&created.configs).map(|config| {
        let (value, source) = inherited.value_in(name, &created.configs, config);
        CreatableTopicConfigs::default()
            .with_name(StrBytes::from_static_str(config.name))
            .with_value(Some(StrBytes::from(value)))
            .with_config_source(source)
    });
    let tags = describe_tags(&created.configs).map(|tag| {
        CreatableTopicConfigs::default()
            .with_name(StrBytes::from(tag.name.into_owned()))
            .with_value(Some(StrBytes::from(tag.value)))
            .with_config_source(tag.source)
    });
    result
        .with_num_partitions(created.partitions)
        .with_replication_factor(created.replication_factor)
        .with_configs(Some(configs.chain(tags).collect()))
}

//! AlterConfigs (key 33), versions 0–2.
//!
//! Replaces all configs of a topic, broker or group: those that the request does not name return to their defaults. Kafka
//! has deprecated it in favour of IncrementalAlterConfigs; older tools use it.
//!
//! - v1: throttled clients are answered at once. v2: flexible versions.
//!
//! Sources: Kafka's `AlterConfigsRequest.json`, `ConfigurationControlManager.legacyAlterConfigs`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::alter_configs_request::{
    AlterConfigsRequest, AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::alter_configs_response::{
    AlterConfigsResourceResponse, AlterConfigsResponse,
};
use ottla_control_api::topic_configs::REPLICAS;
use ottla_control_api::view::TopicInfo;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::configs::values::ConfigChanges;
use crate::context::Context;
use crate::errors::ApiError;
use crate::request::ErrorCodes;
use crate::service::change_turns::ChangeTurns;
use crate::service::configs::{RESOURCE_TOPIC, TopicChange, change_resource, set_names};
use crate::topics;

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::AlterConfigs, start: |request| Box::pin(request.respond(handle)) };

/// Answers a request.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let is_missing = request.resources.iter().any(|one| {
        one.resource_type == RESOURCE_TOPIC && topics::lacks(&context.view, &one.resource_name, [])
    });
    topics::catch_up(context, is_missing).await;
    let mut responses = Vec::with_capacity(request.resources.len());
    let mut turns = ChangeTurns::new();
    for resource in request.resources {
        let altered = match turns.next().await {
            Ok(()) => alter(context, &resource, request.validate_only).await,
            refused => refused,
        };
        let response = AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name);
        responses.push(match altered {
            Ok(()) => response.with_error_message(None),
            Err(error) => response.with_error_code(error.code()).with_error_message(error.text()),
        });
    }
    AlterConfigsResponse::default().with_responses(responses)
}

impl ErrorCodes for AlterConfigsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.responses.iter().for_each(|element| count(element.error_code));
    }
}

async fn alter(
    context: &Context,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), ApiError> {
    let (named, configs) = ((resource.resource_type, &*resource.resource_name), &resource.configs);
    let of_topic = |topic: &TopicInfo| {
        // In Kafka, the brokers of partitions are no config.
        let set = topic.configs.keys().filter(|config| *config != REPLICAS);
        let changes = replacement(set.cloned(), configs)?;
        Ok(TopicChange { changes, ..TopicChange::default() })
    };
    let of_other = async { replacement(set_names(context, named).await?, configs) };
    change_resource(context, named, validate_only, of_topic, of_other).await
}

/// The changes that leave only these configs, of those that are set now.
fn replacement(
    set: impl IntoIterator<Item = String>,
    configs: &[AlterableConfig],
) -> Result<ConfigChanges, ApiError> {
    let mut changes: ConfigChanges = set.into_iter().map(|name| (name, None)).collect();
    for config in configs {
        let Some(value) = &config.value else {
            let message = format!("Null value not supported for {}", &*config.name);
            return Err(ApiError::new(Kafka::InvalidRequest, message));
        };
        let replaced = changes.insert(config.name.to_string(), Some(value.to_string()));
        if replaced.flatten().is_some() {
            let message = format!("{} is set twice in one request", &*config.name);
            return Err(ApiError::new(Kafka::InvalidRequest, message));
        }
    }
    Ok(changes)
}

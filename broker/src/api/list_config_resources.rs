//! ListConfigResources (key 74), versions 0–1: the things that have configs, by type.
//!
//! - v0: subscriptions to metrics of clients.
//! - v1: any type (KIP-1142). The types are in Kafka's order.
//!
//! Sources: Kafka's `ListConfigResourcesRequest.json`, `KafkaApis.handleListConfigResources`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::list_config_resources_response::ConfigResource;
use kafka_protocol::messages::{ApiKey, ListConfigResourcesRequest, ListConfigResourcesResponse};
use kafka_protocol::protocol::StrBytes;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::configs::{client_metrics, entity, group};
use crate::context::Context;
use crate::request::ErrorCodes;
use crate::service::configs::{
    RESOURCE_BROKER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP, RESOURCE_TOPIC,
};
use crate::topics;

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ListConfigResources,
    start: |request| Box::pin(request.respond(handle)),
};

/// Kafka's number for the loggers of a broker. It lists the brokers.
const BROKER_LOGGER: i8 = 8;

/// The first version with types.
const TYPES: i16 = 1;

/// Answers a request.
async fn handle(
    context: &Context,
    connection: &ConnectionInfo,
    version: i16,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let known =
        [RESOURCE_TOPIC, RESOURCE_BROKER, BROKER_LOGGER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP];
    let is_unknown = |kind: &i8| !known.contains(kind);
    if request.resource_types.iter().any(is_unknown) {
        let code = Kafka::UnsupportedVersion.code();
        return ListConfigResourcesResponse::default().with_error_code(code);
    }
    let is_wanted = |kind: i8| match version {
        ..TYPES => kind == RESOURCE_CLIENT_METRICS,
        _ => request.resource_types.is_empty() || request.resource_types.contains(&kind),
    };
    let resource = |kind: i8, name: String| {
        ConfigResource::default().with_resource_name(StrBytes::from(name)).with_resource_type(kind)
    };
    let mut resources = Vec::new();
    if is_wanted(RESOURCE_CLIENT_METRICS) || is_wanted(RESOURCE_GROUP) {
        let set = match entity::set_configs(context).await {
            Ok(set) => set,
            Err(error) => {
                return ListConfigResourcesResponse::default().with_error_code(error.code());
            }
        };
        if is_wanted(RESOURCE_GROUP) {
            let names = group::names(&set);
            resources.extend(names.map(|name| resource(RESOURCE_GROUP, name.to_owned())));
        }
        if is_wanted(RESOURCE_CLIENT_METRICS) {
            let names = client_metrics::names(&set);
            resources.extend(names.map(|name| resource(RESOURCE_CLIENT_METRICS, name.to_owned())));
        }
    }
    let placement = context.placement(&connection.listener);
    for kind in [BROKER_LOGGER, RESOURCE_BROKER].into_iter().filter(|kind| is_wanted(*kind)) {
        let ids = placement.brokers().iter().map(|broker| broker.author.broker.to_string());
        resources.extend(ids.map(|id| resource(kind, id)));
    }
    if is_wanted(RESOURCE_TOPIC) {
        let topics = topics::all(&context.view);
        let names = topics.iter().map(|topic| topic.name.as_str().to_owned());
        resources.extend(names.map(|name| resource(RESOURCE_TOPIC, name)));
    }
    ListConfigResourcesResponse::default().with_config_resources(resources)
}

impl ErrorCodes for ListConfigResourcesResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

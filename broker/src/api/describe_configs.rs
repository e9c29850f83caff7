//! DescribeConfigs (key 32), versions 1–4.
//!
//! Lists the configs of topics, brokers and groups with their values, sources, types and meanings. All configs
//! are in the list, also those that were never set. A topic's come from one table
//! (`TOPIC_CONFIGS`), the others from `configs::broker`, `configs::group` and, for subscriptions to
//! metrics of clients, `configs::client_metrics`.
//!
//! - v1: the source of a value, and synonyms. v2: throttled clients are answered at once.
//! - v3: type and documentation. v4: flexible versions.
//!
//! Sources: Kafka's `DescribeConfigsRequest.json`, `ConfigHelper.describeConfigs`.

use std::borrow::Cow;

use kafka_protocol::messages::describe_configs_request::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
    DescribeConfigsSynonym,
};
use kafka_protocol::protocol::StrBytes;
use ottla_service::configs::values::{LIST, PASSWORD, STRING};
use ottla_service::{ConfigReader, ConfigResource, DescribedConfig, ResourceKind, ServiceError};
use ottla_wire::apis::ApiKey;

use super::{Handler, list_response};
use crate::errors::KafkaError as _;
use crate::request::{
    self, ApiResponse, CloseConnection, ErrorCodes, PendingResponse, RequestContext,
};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeConfigs,
    start: |request| Box::pin(respond(request)),
    refuse: request::refuse::<DescribeConfigsResponse>,
};

/// Answers a request. The response is far longer than the request: its memory is reserved before it is
/// made.
async fn respond(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, mut request, memory, responses, .. } = scope;
    let body: DescribeConfigsRequest = request.decode()?;
    let encoder = request.encoder(service);
    drop(request);
    let reader = service.read_configs(caller, body.resources.iter().map(resource).collect()).await;
    let element = |at: usize| {
        let named = &body.resources[at];
        let shown = |config: DescribedConfig| {
            let text = StrBytes::from_static_str(config.documentation);
            let text = body.include_documentation.then_some(text);
            let hidden = reader.hidden_value(&config);
            shown(config, hidden, body.include_synonyms).with_documentation(text)
        };
        result(named, describe(&reader, named).map(|all| all.into_iter().map(shown).collect()))
    };
    let encoded =
        match list_response::encode(&encoder, responses, body.resources.len(), element).await? {
            Ok(encoded) => encoded,
            Err(error) => encoder.encode(responses, refused(&body, &error)).await?,
        };
    drop(memory);
    Ok(PendingResponse::ready(encoded))
}

fn resource(named: &DescribeConfigsResource) -> ConfigResource<'_> {
    ConfigResource { kind: ResourceKind(named.resource_type), name: &named.resource_name }
}

fn refused(request: &DescribeConfigsRequest, error: &ServiceError) -> DescribeConfigsResponse {
    let results = request.resources.iter().map(|named| result(named, Err(error.clone())));
    DescribeConfigsResponse::default().with_results(results.collect())
}

fn result(
    named: &DescribeConfigsResource,
    described: Result<Vec<DescribeConfigsResourceResult>, ServiceError>,
) -> DescribeConfigsResult {
    let result = DescribeConfigsResult::default()
        .with_resource_type(named.resource_type)
        .with_resource_name(named.resource_name.clone());
    match described {
        Ok(configs) => result.with_configs(configs),
        // A missing topic has an empty text in Kafka.
        Err(error) => {
            let message = error.text().unwrap_or_default();
            result.with_error_code(error.code()).with_error_message(Some(message))
        }
    }
}

impl ApiResponse for DescribeConfigsResponse {
    type Request = DescribeConfigsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        refused(&request, error)
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeConfigsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.results.iter().for_each(|element| count(element.error_code));
    }
}

impl ErrorCodes for DescribeConfigsResult {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

/// `hidden` is a value between the config's own and its default.
fn shown(
    config: DescribedConfig,
    hidden: Option<(String, i8)>,
    synonyms: bool,
) -> DescribeConfigsResourceResult {
    let synonym = |(name, (value, source)): (StrBytes, (String, i8))| {
        DescribeConfigsSynonym::default()
            .with_name(name)
            .with_value(Some(StrBytes::from(value)))
            .with_source(source)
    };
    let name = match config.name {
        Cow::Borrowed(name) => StrBytes::from_static_str(name),
        Cow::Owned(name) => StrBytes::from(name),
    };
    let is_set = config.inherited.as_ref().is_some_and(|(_, source)| *source != config.source);
    let own = is_set.then(|| (name.clone(), (config.value.clone(), config.source)));
    let inherited =
        config.name_of_brokers.map(StrBytes::from_static_str).zip(config.inherited.clone());
    let hidden = hidden.map(|value| (name.clone(), value));
    let all = own.into_iter().chain(hidden).chain(inherited).map(synonym);
    let synonyms = if synonyms { all.collect() } else { Vec::new() };
    // A number or a password without a value is null.
    let has_value = !config.value.is_empty() || [STRING, LIST].contains(&config.value_type);
    DescribeConfigsResourceResult::default()
        .with_name(name)
        .with_value(has_value.then(|| StrBytes::from(config.value)))
        .with_is_sensitive(config.value_type == PASSWORD)
        .with_read_only(config.inherited.is_none())
        .with_config_source(config.source)
        .with_synonyms(synonyms)
        .with_config_type(config.value_type)
}

/// The configs of a resource that a request asks for.
fn describe(
    reader: &ConfigReader<'_>,
    named: &DescribeConfigsResource,
) -> Result<Vec<DescribedConfig>, ServiceError> {
    let mut all = reader.describe(resource(named))?;
    // No list and an empty one both mean all of them.
    let wanted = named.configuration_keys.as_ref().filter(|names| !names.is_empty());
    if wanted.is_some() {
        all.extend(reader.describe_mirror(resource(named)));
    }
    let is_wanted = |config: &DescribedConfig| {
        wanted.is_none_or(|names| names.iter().any(|name| **name == *config.name))
    };
    Ok(all.into_iter().filter(is_wanted).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_service::configs::topic::name_of_brokers;
    use ottla_service::configs::values::{LONG, SOURCE_DEFAULT, SOURCE_TOPIC};

    #[test]
    fn defaults_of_topics_have_the_names_that_brokers_have_for_them() {
        let synonyms = |name: &'static str, source| {
            let config = DescribedConfig {
                name: name.into(),
                value: "5".to_owned(),
                source,
                inherited: Some(("7".to_owned(), SOURCE_DEFAULT)),
                name_of_brokers: name_of_brokers(name),
                value_type: LONG,
                documentation: "A config.",
            };
            let synonyms = shown(config, None, true).synonyms.into_iter();
            synonyms.map(|synonym| (synonym.name.to_string(), synonym.source)).collect::<Vec<_>>()
        };
        let named = |name: &str, source: i8| (name.to_owned(), source);
        let own = named("segment.bytes", SOURCE_TOPIC);
        let default = named("log.segment.bytes", SOURCE_DEFAULT);
        assert_eq!(synonyms("segment.bytes", SOURCE_TOPIC), [own, default.clone()]);
        assert_eq!(synonyms("segment.bytes", SOURCE_DEFAULT), [default]);
        assert_eq!(synonyms("remote.storage.enable", SOURCE_DEFAULT), []);
    }
}

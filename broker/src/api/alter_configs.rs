//! AlterConfigs (key 33), versions 0–2, and IncrementalAlterConfigs (key 44), versions 0–1.
//!
//! The first replaces all configs of a topic, broker or group: those that the request does not name return to their
//! defaults. Kafka has deprecated it; older tools use it. The second changes single configs. Each is set, deleted, or
//! added to or taken out of a list.
//!
//! An incremental request without resources waits for the archive like a change. If that is late, its response has one
//! result, with the error. Ottla's commands send it when they find nothing left to change.
//!
//! - AlterConfigs v1: throttled clients are answered at once. v2: flexible versions.
//! - IncrementalAlterConfigs v1: flexible versions.
//!
//! Sources: KIP-339, Kafka's `AlterConfigsRequest.json`, `IncrementalAlterConfigsRequest.json`,
//! `ConfigurationControlManager`.

use std::iter::repeat;

use kafka_protocol::messages::{self};
use ottla_service::{
    Caller, ConfigEdit, ConfigResource, EditKind, OtherConfigs, ResourceKind, Service, ServiceError,
};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

/// The messages of both APIs have the same fields, but for the kind of an edit.
macro_rules! handler {
    ($name:ident: $key:ident, $request:ident, $module:ident::$response:ident, $others:expr, |$config:ident| $kind:expr) => {
        pub(super) mod $name {
            use super::*;
            use messages::$module::{AlterConfigsResourceResponse, $response};
            use messages::$request;

            async fn handle(
                service: &Service,
                caller: &Caller,
                _: i16,
                request: $request,
            ) -> $response {
                if request.resources.is_empty()
                    && !request.validate_only
                    && $others == OtherConfigs::Kept
                {
                    let confirmed: Result<(), ServiceError> = service.confirmed(Ok(())).await;
                    let late = request.with_resources(vec![Default::default()]);
                    return response(late, confirmed.err().map(Err));
                }
                let requested = request.resources.iter().map(|named| {
                    let kind = ResourceKind(named.resource_type);
                    let edits = named.configs.iter().map(|$config| ConfigEdit {
                        name: &$config.name,
                        kind: $kind,
                        value: $config.value.as_deref(),
                    });
                    (ConfigResource { kind, name: &named.resource_name }, edits.collect())
                });
                let altered = service.alter_configs(
                    caller,
                    requested.collect(),
                    $others,
                    request.validate_only,
                );
                let results = altered.await;
                response(request, results)
            }

            fn response(
                request: $request,
                results: impl IntoIterator<Item = Result<(), ServiceError>>,
            ) -> $response {
                let responses =
                    request.resources.into_iter().zip(results).map(|(resource, altered)| {
                        let error = altered.err();
                        AlterConfigsResourceResponse::default()
                            .with_resource_type(resource.resource_type)
                            .with_resource_name(resource.resource_name)
                            .with_error_code(error.as_ref().map_or(0, |error| error.code()))
                            .with_error_message(error.and_then(|error| error.text()))
                    });
                $response::default().with_responses(responses.collect())
            }

            impl ApiResponse for $response {
                type Request = $request;

                fn refusal(request: $request, _version: i16, error: &ServiceError) -> Self {
                    response(request, repeat(Err(error.clone())))
                }

                fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                    Some(&mut self.throttle_time_ms)
                }
            }

            impl ErrorCodes for $response {
                fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
                    self.responses.iter().for_each(|element| count(element.error_code));
                }
            }

            pub(in crate::api) const HANDLER: Handler = Handler {
                key: ApiKey::$key,
                start: |request| request.respond(handle),
                refuse: request::refuse::<$response>,
            };
        }
    };
}

handler!(
    whole: AlterConfigs,
    AlterConfigsRequest,
    alter_configs_response::AlterConfigsResponse,
    OtherConfigs::Reset,
    |config| EditKind::SET
);

handler!(
    incremental: IncrementalAlterConfigs,
    IncrementalAlterConfigsRequest,
    incremental_alter_configs_response::IncrementalAlterConfigsResponse,
    OtherConfigs::Kept,
    |config| EditKind(config.config_operation)
);

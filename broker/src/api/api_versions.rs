//! ApiVersions (key 18), versions 0–4.
//!
//! Lists the APIs and versions of the one table. A request in an unknown version gets error 35 in a
//! response of version 0, so that the client can ask again in a known one. Feature fields are sent
//! only to clients that can skip them: version 4, or version 3 from the Java client. librdkafka
//! before 2.2 misreads tagged fields of version 3 and would lose the connection.
//!
//! - v1: throttle time.
//! - v2: throttled clients are answered at once.
//! - v3: client software name and version (KIP-511), flexible versions, features (KIP-584).
//! - v4: features with minimum 0 may be listed (KAFKA-17492).
//!
//! Sources: Kafka's `ApiVersionsRequest.json`, `ApiVersionManager`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::api_versions_response::{
    ApiVersion, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest};
use kafka_protocol::protocol::StrBytes;
use ottla_format::feature_level::{NEWEST, SHARE_GROUPS_FROM, TRANSACTIONS_FROM};
use ottla_model::FeatureLevel;
use ottla_service::cluster_settings::CONSUMER_GROUPS_FROM;
use ottla_service::routing::libraries::JAVA_CLIENT;
use ottla_service::{Caller, Service, ServiceError, Software};
use ottla_wire::apis::APIS;
use ottla_wire::owned::{OWNED_KEY, OWNED_SOFTWARE, OWNED_VERSION};

use super::Handler;
use crate::errors::KafkaError as _;
use crate::limits::CLIENT_ID_BYTES_MAX;
use crate::request::{
    self, ApiResponse, CloseConnection, ErrorCodes, PendingResponse, ReceivedRequest,
    RequestContext,
};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ApiVersions,
    start: |request| Box::pin(respond(request)),
    refuse: request::refuse::<ApiVersionsResponse>,
};

/// A feature of Kafka. Its level follows from Ottla's feature level of the cluster, which an operator raises
/// after an upgrade.
pub(super) struct Feature {
    pub name: &'static str,
    min: i16,
    /// The feature's levels, each from a feature level of the cluster on.
    levels: &'static [(FeatureLevel, i16)],
}

impl Feature {
    /// The level in a cluster; `None`: the cluster lacks the feature.
    pub fn level(&self, of_cluster: FeatureLevel) -> Option<i16> {
        let reached = self.levels.iter().take_while(|(from, _)| *from <= of_cluster);
        reached.last().map(|(_, level)| *level)
    }

    /// The feature level of the cluster that brings this level of the feature.
    pub fn comes_with(&self, level: i16) -> Option<FeatureLevel> {
        self.levels.iter().find(|(_, brought)| *brought == level).map(|(from, _)| *from)
    }
}

/// The features, with Kafka's names.
pub(super) const FEATURES: &[Feature] = &[
    // Tools derive a cluster's version from it: level 21 is Kafka 3.9, 27 is Kafka 4.1, and 7 is Kafka 4's
    // lowest (3.3-IV3).
    Feature {
        name: "metadata.version",
        min: 7,
        levels: &[(FeatureLevel::NONE, 21), (CONSUMER_GROUPS_FROM, 27)],
    },
    Feature { name: "group.version", min: 1, levels: &[(CONSUMER_GROUPS_FROM, 1)] },
    Feature { name: "transaction.version", min: 1, levels: &[(TRANSACTIONS_FROM, 2)] },
    Feature { name: "share.version", min: 1, levels: &[(SHARE_GROUPS_FROM, 1)] },
];

async fn respond(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, mut request, responses, .. } = scope;
    let response = answer(service, caller, &mut request)?;
    let response = request.encoder(service).encode(responses, response).await?;
    Ok(PendingResponse::ready(response))
}

/// Answers a request, also before a login, and notes the client's library.
pub(crate) fn answer(
    service: &Service,
    caller: &mut Caller,
    request: &mut ReceivedRequest,
) -> Result<ApiVersionsResponse, CloseConnection> {
    let level = service.feature_level();
    if request.is_unknown_version {
        return Ok(unsupported_version(level));
    }
    let body = request.decode()?;
    caller.software = software(&body);
    service.note_greeting(caller);
    Ok(supported_apis(caller, request.version, &body, level))
}

impl ApiResponse for ApiVersionsResponse {
    type Request = ApiVersionsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ApiVersionsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

fn supported_apis(
    caller: &Caller,
    version: i16,
    request: &ApiVersionsRequest,
    level: FeatureLevel,
) -> ApiVersionsResponse {
    if version >= 3
        && !(is_software(&request.client_software_name)
            && is_software(&request.client_software_version))
    {
        return ApiVersionsResponse::default().with_error_code(Kafka::InvalidRequest.code());
    }
    let mut response = ApiVersionsResponse::default().with_api_keys(api_keys(level));
    if &*caller.software.name == OWNED_SOFTWARE {
        let private = ApiVersion::default().with_api_key(OWNED_KEY);
        response.api_keys.push(private.with_max_version(OWNED_VERSION));
    }
    let reads_features = version >= 4 || (version == 3 && &*caller.software.name == JAVA_CLIENT);
    if !reads_features {
        return response;
    }
    let supported = FEATURES.iter().map(|feature| {
        SupportedFeatureKey::default()
            .with_name(StrBytes::from_static_str(feature.name))
            .with_min_version(feature.min)
            .with_max_version(feature.level(NEWEST).unwrap_or(feature.min))
    });
    let finalized = FEATURES.iter().filter_map(|feature| {
        let now = feature.level(level)?;
        let finalized = FinalizedFeatureKey::default()
            .with_name(StrBytes::from_static_str(feature.name))
            .with_min_version_level(now)
            .with_max_version_level(now);
        Some(finalized)
    });
    response
        .with_supported_features(supported.collect())
        // It grows with every change, and so does the feature level.
        .with_finalized_features_epoch(level.0.into())
        .with_finalized_features(finalized.collect())
}

/// The response to an unknown version, in the layout of version 0.
fn unsupported_version(level: FeatureLevel) -> ApiVersionsResponse {
    ApiVersionsResponse::default()
        .with_error_code(Kafka::UnsupportedVersion.code())
        .with_api_keys(api_keys(level))
}

/// The client's library as its request names it; of a very long name, the beginning.
fn software(request: &ApiVersionsRequest) -> Software {
    let known = |text: &StrBytes| {
        let text = if is_software(text) { text.as_str() } else { "" };
        text[..text.floor_char_boundary(CLIENT_ID_BYTES_MAX)].into()
    };
    Software {
        name: known(&request.client_software_name),
        version: known(&request.client_software_version),
    }
}

/// Kafka's rule for software names and versions (KIP-511).
fn is_software(text: &str) -> bool {
    let edge = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(edge)
        && text.ends_with(edge)
        && text.chars().all(|c| edge(c) || matches!(c, '-' | '.'))
}

/// The APIs that the cluster has: clients choose their group protocol by this list.
fn api_keys(level: FeatureLevel) -> Vec<ApiVersion> {
    let one = |api: &ottla_wire::apis::Api| {
        let max = match api.key {
            ApiKey::ConsumerGroupHeartbeat | ApiKey::ConsumerGroupDescribe
                if level < CONSUMER_GROUPS_FROM =>
            {
                return None;
            }
            _ if level >= SHARE_GROUPS_FROM => api.advertised.max,
            _ if api.name.contains("Share") => return None,
            // The request may reach a broker of an earlier release, through a load balancer or as its coordinator.
            ApiKey::OffsetCommit | ApiKey::OffsetFetch => 9,
            ApiKey::ListOffsets => 10,
            _ => api.advertised.max,
        };
        Some(
            ApiVersion::default()
                .with_api_key(api.key as i16)
                .with_min_version(api.advertised.min)
                .with_max_version(max),
        )
    };
    APIS.iter().filter_map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_service::cluster_settings::metadata_version_name;

    #[test]
    fn the_name_of_the_metadata_version_belongs_to_its_level() {
        for of_cluster in (0..=NEWEST.0).map(FeatureLevel) {
            let shown = (FEATURES[0].level(of_cluster), metadata_version_name(of_cluster));
            let known = [(Some(21), "3.9-IV0"), (Some(27), "4.1-IV1")];
            assert!(known.contains(&shown), "feature level {of_cluster}: {shown:?}");
        }
    }

    #[test]
    fn the_beginning_of_a_very_long_name_is_kept() {
        let request = |name: &str| {
            ApiVersionsRequest::default()
                .with_client_software_name(StrBytes::from(name.to_owned()))
                .with_client_software_version(StrBytes::from_static_str("4.3.1"))
        };
        let kept = software(&request(&"x".repeat(1 << 20)));
        assert_eq!((kept.name.len(), &*kept.version), (CLIENT_ID_BYTES_MAX, "4.3.1"));
        assert_eq!(&*software(&request(JAVA_CLIENT)).name, JAVA_CLIENT);
        assert_eq!(&*software(&request("no software")).name, "");
    }
}

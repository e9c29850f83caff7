//! ApiVersions (key 18), versions 0–5.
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
//! - v5: the cluster and the broker that the client expects (KIP-1242). After REBOOTSTRAP_REQUIRED it starts again from its
//!   bootstrap servers. Before a login nothing is compared, because the client's namespace is not known.
//!
//! Sources: Kafka's `ApiVersionsRequest.json`, `ApiVersionManager`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::ApiVersionsRequest;
use kafka_protocol::messages::api_versions_response::{
    ApiVersion, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use kafka_protocol::protocol::StrBytes;
use ottla_format::feature_level::{
    NEWEST, SHARE_GROUPS_FROM, STREAMS_GROUPS_FROM, TRANSACTIONS_FROM,
};
use ottla_model::{BrokerId, FeatureLevel};
use ottla_service::cluster_settings::CONSUMER_GROUPS_FROM;
use ottla_service::routing::libraries::{JAVA_CLIENT, newest_listed_key};
use ottla_service::{Caller, Service, ServiceError, Software};
use ottla_wire::apis::{APIS, Api, ApiKey};
use ottla_wire::codec::{CLUSTER_ID, NODE_ID};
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

/// From this version on a request can name a cluster and a broker.
const EXPECTED_IDS_FROM: i16 = 5;

/// The feature level from which all brokers serve the other new versions of Kafka 4.4.
const KAFKA_4_4_FROM: FeatureLevel = FeatureLevel(15);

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
    Feature { name: "streams.version", min: 1, levels: &[(STREAMS_GROUPS_FROM, 1)] },
];

async fn respond(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { service, caller, mut request, responses, .. } = scope;
    let response = answer(service, caller, &mut request, LoginPhase::Done)?;
    let response = request.encoder(service).encode(responses, response).await?;
    Ok(PendingResponse::ready(response))
}

/// Whether a connection has its final identity.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LoginPhase {
    Pending,
    Done,
}

/// Answers a request, also before a login, and notes the client's library.
pub(crate) fn answer(
    service: &Service,
    caller: &mut Caller,
    request: &mut ReceivedRequest,
    login: LoginPhase,
) -> Result<ApiVersionsResponse, CloseConnection> {
    let level = service.feature_level();
    if request.is_unknown_version {
        return Ok(unsupported_version(level));
    }
    let body = request.decode()?;
    caller.software = software(&body);
    service.note_greeting(caller);
    let refusal = |error: Kafka| Ok(ApiVersionsResponse::default().with_error_code(error.code()));
    if request.version >= 3
        && !(is_software(&body.client_software_name) && is_software(&body.client_software_version))
    {
        return refusal(Kafka::InvalidRequest);
    }
    if request.version >= EXPECTED_IDS_FROM {
        let fields = &body.unknown_tagged_fields;
        match (CLUSTER_ID.get(fields), NODE_ID.get(fields) as i32) {
            (None, -1) => {}
            (None, _) | (_, -1) => return refusal(Kafka::InvalidRequest),
            (Some(cluster), node) => {
                if login == LoginPhase::Done
                    && service.is_misdirected(caller, &cluster, BrokerId(node))
                {
                    return refusal(Kafka::RebootstrapRequired);
                }
            }
        }
    }
    Ok(supported_apis(caller, request.version, level))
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

fn supported_apis(caller: &Caller, version: i16, level: FeatureLevel) -> ApiVersionsResponse {
    let mut response = ApiVersionsResponse::default().with_api_keys(api_keys(level));
    if let Some(newest) = newest_listed_key(&caller.software) {
        response.api_keys.retain(|api| api.api_key <= newest);
    }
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
    let listed = |api: &Api| {
        let mut versions = api.advertised.min..=api.advertised.max;
        let max = versions.rfind(|version| listed_from(api, *version) <= level)?;
        Some(
            ApiVersion::default()
                .with_api_key(api.key as i16)
                .with_min_version(api.advertised.min)
                .with_max_version(max),
        )
    };
    APIS.iter().filter_map(listed).collect()
}

/// The feature level from which a version is listed. Below it, a request may reach a broker of an earlier release,
/// through a load balancer or as its coordinator.
fn listed_from(api: &Api, version: i16) -> FeatureLevel {
    match (api.key, version) {
        (ApiKey::ConsumerGroupHeartbeat | ApiKey::ConsumerGroupDescribe, _) => CONSUMER_GROUPS_FROM,
        (ApiKey::OffsetCommit | ApiKey::OffsetFetch, 10..) | (ApiKey::ListOffsets, 11..) => {
            SHARE_GROUPS_FROM
        }
        (ApiKey::ApiVersions, 5..)
        | (ApiKey::WriteTxnMarkers, 2..)
        | (ApiKey::TxnOffsetCommit, 6..)
        | (ApiKey::DescribeLogDirs, 5..)
        | (ApiKey::DeleteGroups, 3..)
        | (ApiKey::UnregisterController, _) => KAFKA_4_4_FROM,
        _ if api.name.contains("Share") => SHARE_GROUPS_FROM,
        _ if api.name.starts_with("Streams") => STREAMS_GROUPS_FROM,
        _ => FeatureLevel::NONE,
    }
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

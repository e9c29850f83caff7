//! DescribeCluster (key 60), versions 0–2.
//!
//! Lists the brokers, the cluster id and a controller. Only the brokers' endpoint type is served:
//! the controllers have no Kafka listener. As in Kafka, only the authorized operations need a right.
//!
//! Ottla's commands can ask in a tagged field whether the cluster has namespaces.
//!
//! - v0: KIP-700.
//! - v1: endpoint type (KIP-919).
//! - v2: fenced brokers (KIP-1073), which no broker here knows.
//!
//! Sources: Kafka's `DescribeClusterRequest.json`, `AuthHelper.computeDescribeClusterResponse`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::describe_cluster_response::{
    DescribeClusterBroker, DescribeClusterResponse,
};
use kafka_protocol::messages::{BrokerId, DescribeClusterRequest};
use kafka_protocol::protocol::StrBytes;
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;
use ottla_wire::codec::{HAS_NAMESPACES, TaggedFields, WANTS_NAMESPACES};

use super::Handler;
use super::metadata::controller;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeCluster,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DescribeClusterResponse>,
};

/// Kafka's numbers for the kinds of endpoints.
const ENDPOINTS_BROKERS: i8 = 1;
const ENDPOINTS_CONTROLLERS: i8 = 2;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let refused = match request.endpoint_type {
        _ if version < 1 => None,
        ENDPOINTS_BROKERS => None,
        ENDPOINTS_CONTROLLERS => Some((
            Kafka::MismatchedEndpointType,
            "this is a broker endpoint: controllers have no Kafka listener to describe",
        )),
        _ => {
            Some((Kafka::UnsupportedEndpointType, "only the broker endpoint type (1) is supported"))
        }
    };
    if let Some((error, message)) = refused {
        return DescribeClusterResponse::default()
            .with_error_code(error.code())
            .with_error_message(Some(StrBytes::from_static_str(message)));
    }
    let mut own_fields = TaggedFields::new();
    if WANTS_NAMESPACES.get(&request.unknown_tagged_fields) == 1
        && let Ok(has_namespaces) = service.has_had_namespaces().await
    {
        own_fields.extend([HAS_NAMESPACES.with(has_namespaces)]);
    }
    let listener = &*caller.listener;
    let placement = service.placement(listener);
    let brokers = placement.brokers();
    let operations =
        service.access(caller).cluster_operations(request.include_cluster_authorized_operations);
    let one = |broker: &ottla_control_api::BrokerInfo| {
        let (az, address) = (&broker.profile.az.0, broker.profile.endpoint(listener)?);
        let shown = DescribeClusterBroker::default()
            .with_broker_id(BrokerId(broker.author.broker.0))
            .with_host(StrBytes::from(address.host.clone()))
            .with_port(i32::from(address.port))
            .with_rack((!az.is_empty()).then(|| StrBytes::from(az.clone())));
        Some(shown)
    };
    DescribeClusterResponse::default()
        .with_cluster_id(StrBytes::from(service.cluster_id_for(caller).to_string()))
        .with_controller_id(controller(brokers))
        .with_brokers(brokers.iter().filter_map(one).collect())
        .with_cluster_authorized_operations(operations)
        .with_unknown_tagged_fields(own_fields)
}

impl ApiResponse for DescribeClusterResponse {
    type Request = DescribeClusterRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeClusterResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

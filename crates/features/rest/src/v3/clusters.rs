//! The cluster and its brokers.

use ottla_control_api::BrokerInfo;
use ottla_http_server::{HttpResponse, HttpResult, HttpRoute};
use schemars::JsonSchema;
use serde::Serialize;

use super::call::{V3Call, V3Routes, not_found};
use super::resource::{ResourceHead, ResourceLink, ResourceList};

/// A cluster.
#[derive(Serialize, JsonSchema)]
struct ClusterResource {
    #[serde(flatten)]
    head: ResourceHead,
    /// The broker that Kafka clients see as the controller.
    controller: Option<ResourceLink>,
    acls: ResourceLink,
    brokers: ResourceLink,
    broker_configs: ResourceLink,
    consumer_groups: ResourceLink,
    topics: ResourceLink,
    partition_reassignments: ResourceLink,
}

/// A broker.
#[derive(Serialize, JsonSchema)]
struct BrokerResource {
    #[serde(flatten)]
    head: ResourceHead,
    broker_id: i32,
    /// The host of its first Kafka listener.
    host: Option<String>,
    port: Option<u16>,
    /// Its zone.
    rack: Option<String>,
    configs: ResourceLink,
    partition_replicas: ResourceLink,
}

pub(super) fn add_routes(routes: &mut V3Routes) {
    let route = HttpRoute::get("/v3/clusters", "v3ListClusters", "Lists this cluster.");
    routes.add(route.returns::<ResourceList<ClusterResource>>(), list_clusters);
    let route = HttpRoute::get(in_cluster!(), "v3GetCluster", "Describes the cluster.");
    routes.add(route.returns::<ClusterResource>(), get_cluster);
    let route = HttpRoute::get(in_cluster!("/brokers"), "v3ListBrokers", "Lists the brokers.");
    routes.add(route.returns::<ResourceList<BrokerResource>>(), list_brokers);
    let path = in_cluster!("/brokers/{broker_id}");
    let route = with_broker_id(HttpRoute::get(path, "v3GetBroker", "Describes a broker."));
    routes.add(route.returns::<BrokerResource>(), get_broker);
}

pub(super) fn with_broker_id(route: HttpRoute) -> HttpRoute {
    route.parameter::<i32>("broker_id", "The id of a broker.")
}

impl V3Call {
    /// The brokers that serve, by id.
    pub fn brokers(&self) -> Vec<BrokerInfo> {
        self.service.placement(&self.caller().listener).brokers().to_vec()
    }

    /// The broker in the path.
    pub fn broker(&self) -> HttpResult<BrokerInfo> {
        let id: i32 = self.request.parsed_parameter("broker_id")?;
        let found = self.brokers().into_iter().find(|broker| broker.author.broker.0 == id);
        found.ok_or_else(|| not_found(format!("no broker has the id {id}")))
    }
}

async fn list_clusters(call: V3Call) -> HttpResult<HttpResponse> {
    call.list("KafkaClusterList", [cluster(&call)])
}

async fn get_cluster(call: V3Call) -> HttpResult<HttpResponse> {
    call.json(&cluster(&call))
}

async fn list_brokers(call: V3Call) -> HttpResult<HttpResponse> {
    call.list("KafkaBrokerList", call.brokers().iter().map(|info| broker(&call, info)))
}

async fn get_broker(call: V3Call) -> HttpResult<HttpResponse> {
    call.json(&broker(&call, &call.broker()?))
}

fn cluster(call: &V3Call) -> ClusterResource {
    let place = &call.cluster;
    let controller = call.brokers().first().map(|broker| broker.author.broker);
    ClusterResource {
        head: call.head("KafkaCluster", place.clone()),
        controller: controller.map(|id| place.child("brokers", id).link()),
        acls: place.part("acls").link(),
        brokers: place.part("brokers").link(),
        broker_configs: place.part("broker-configs").link(),
        consumer_groups: place.part("consumer-groups").link(),
        topics: place.part("topics").link(),
        partition_reassignments: place.part("topics/-/partitions/-/reassignment").link(),
    }
}

fn broker(call: &V3Call, info: &BrokerInfo) -> BrokerResource {
    let place = call.cluster.child("brokers", info.author.broker);
    let endpoint = info.profile.endpoint(&call.caller().listener);
    BrokerResource {
        broker_id: info.author.broker.0,
        host: endpoint.map(|endpoint| endpoint.host.clone()),
        port: endpoint.map(|endpoint| endpoint.port),
        rack: Some(info.profile.az.0.clone()).filter(|zone| !zone.is_empty()),
        configs: place.part("configs").link(),
        partition_replicas: place.part("partition-replicas").link(),
        head: call.head("KafkaBroker", place),
    }
}

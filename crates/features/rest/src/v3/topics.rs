//! Topics: their list, creation, growth and deletion.

use std::time::Duration;

use axum::http::StatusCode;
use ottla_http_server::{HttpResponse, HttpResult, HttpRoute, no_content};
use ottla_model::{AclOperation, BrokerId, ResourceType, TopicId};
use ottla_service::{
    ClientTopic, NewPartitions, NewTopic, TopicChangeOptions, TopicDeletion, is_internal,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call::{V3Call, V3Routes, created, only};
use super::resource::{ResourceHead, ResourceLink, ResourceList};

const WITH_OPERATIONS: &str = "include_authorized_operations";

/// A topic.
#[derive(Serialize, JsonSchema)]
struct TopicResource {
    #[serde(flatten)]
    head: ResourceHead,
    topic_name: String,
    is_internal: bool,
    /// The number of replicas that tools see. The object store keeps the records.
    replication_factor: usize,
    partitions_count: i32,
    partitions: ResourceLink,
    configs: ResourceLink,
    partition_reassignments: ResourceLink,
    /// The caller's rights on it; empty unless the request asks for them.
    authorized_operations: Vec<&'static str>,
}

/// A topic to create.
#[derive(Deserialize, JsonSchema)]
struct TopicCreationBody {
    topic_name: String,
    /// The default is the broker's `num.partitions`.
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    partitions_count: Option<i32>,
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    replication_factor: Option<i16>,
    /// The replicas of each partition, in place of the two numbers.
    replicas_assignments: Option<Vec<ReplicaAssignmentBody>>,
    configs: Option<Vec<NewConfigBody>>,
    /// Checks the request, and creates nothing.
    validate_only: Option<bool>,
}

#[derive(Deserialize, JsonSchema)]
struct ReplicaAssignmentBody {
    #[serde(deserialize_with = "crate::scalars::integer")]
    partition_id: i32,
    broker_ids: Vec<i32>,
}

#[derive(Deserialize, JsonSchema)]
struct NewConfigBody {
    name: String,
    #[serde(default, deserialize_with = "crate::scalars::optional_text")]
    #[schemars(extend("type" = ["string", "number", "boolean", "null"]))]
    value: Option<String>,
}

/// The growth of a topic.
#[derive(Deserialize, JsonSchema)]
struct TopicGrowthBody {
    /// The number of its partitions afterwards.
    #[serde(deserialize_with = "crate::scalars::integer")]
    partitions_count: i32,
}

pub(super) fn add_routes(routes: &mut V3Routes) {
    let with_operations =
        |route: HttpRoute| route.query_parameter::<bool>(WITH_OPERATIONS, "Lists the rights too.");
    let all = in_cluster!("/topics");
    let route = HttpRoute::get(all, "v3ListTopics", "Lists the topics that are not internal.");
    routes.add(with_operations(route).returns::<ResourceList<TopicResource>>(), list);
    let route = HttpRoute::post(all, "v3CreateTopic", "Creates a topic.")
        .body::<TopicCreationBody>()
        .returns::<TopicResource>()
        .returns_with::<TopicResource>(StatusCode::CREATED);
    routes.add(route, create);
    let named = in_cluster!("/topics/{topic_name}");
    let route = HttpRoute::get(named, "v3GetTopic", "Describes a topic.");
    routes.add(with_operations(route).returns::<TopicResource>(), get);
    let route = HttpRoute::patch(named, "v3GrowTopic", "Adds partitions to a topic.");
    routes.add(route.body::<TopicGrowthBody>().returns::<TopicResource>(), grow);
    let route = HttpRoute::delete(named, "v3DeleteTopic", "Deletes a topic with its records.");
    routes.add(route.returns_nothing(StatusCode::NO_CONTENT), delete);
}

async fn list(call: V3Call) -> HttpResult<HttpResponse> {
    let topics = call.service.list_topics(call.caller()).await;
    let listed = topics.iter().filter(|topic| !is_internal(topic));
    call.list("KafkaTopicList", listed.map(|topic| described(&call, topic)))
}

async fn get(call: V3Call) -> HttpResult<HttpResponse> {
    let topic = call.topic().await?;
    call.json(&described(&call, &topic))
}

async fn create(mut call: V3Call) -> HttpResult<HttpResponse> {
    let body: TopicCreationBody = call.body().await?;
    let assignments = body.replicas_assignments.iter().flatten().map(|assignment| {
        (assignment.partition_id, assignment.broker_ids.iter().copied().map(BrokerId).collect())
    });
    let configs = body.configs.iter().flatten();
    let topic = NewTopic {
        name: &body.topic_name,
        // As in Kafka, -1 is the default.
        partitions: body.partitions_count.filter(|count| *count != -1),
        replication_factor: body.replication_factor.filter(|factor| *factor != -1),
        assignments: assignments.collect(),
        configs: configs.map(|config| (&*config.name, config.value.as_deref())).collect(),
    };
    let validate_only = body.validate_only.unwrap_or(false);
    let options = TopicChangeOptions { validate_only, ..TopicChangeOptions::default() };
    let topic = only(call.service.create_topics(call.caller(), vec![topic], options).await).1?;
    let replicas = topic.replication_factor.unsigned_abs().into();
    let resource = resource(&call, &body.topic_name, topic.partitions, replicas);
    let response = call.json(&resource)?;
    Ok(if validate_only { response } else { created(response, &resource.head.metadata.url) })
}

async fn grow(mut call: V3Call) -> HttpResult<HttpResponse> {
    let body: TopicGrowthBody = call.body().await?;
    let name = call.request.parameter("topic_name");
    let growth = NewPartitions { name, count: body.partitions_count, assignments: None };
    let options = TopicChangeOptions::default();
    only(call.service.add_partitions(call.caller(), vec![growth], options).await).1?;
    get(call).await
}

async fn delete(call: V3Call) -> HttpResult<HttpResponse> {
    let topic =
        TopicDeletion { name: Some(call.request.parameter("topic_name")), id: TopicId::ZERO };
    only(call.service.delete_topics(call.caller(), vec![topic], Duration::ZERO).await).1?;
    Ok(no_content())
}

fn described(call: &V3Call, topic: &ClientTopic) -> TopicResource {
    let name = topic.name.as_str();
    let route = call.service.route(call.caller());
    let replicas = route.placement.topic(topic).replicas(0, &route.zone).count();
    let mut described = resource(call, name, topic.partitions, replicas);
    described.is_internal = is_internal(topic);
    // Confluent documents the first spelling, and its server reads the second.
    if call.request.flag(WITH_OPERATIONS) || call.request.flag("includeAuthorizedOperations") {
        let bits = call.service.access(call.caller()).operations(true, ResourceType::Topic, name);
        let allowed = AclOperation::ALL.iter().filter(|right| bits & (1 << right.code()) != 0);
        described.authorized_operations = allowed.map(|right| right.name()).collect();
    }
    described
}

fn resource(call: &V3Call, name: &str, partitions: i32, replicas: usize) -> TopicResource {
    let place = call.cluster.child("topics", name);
    TopicResource {
        topic_name: name.to_owned(),
        is_internal: false,
        replication_factor: replicas,
        partitions_count: partitions,
        partitions: place.part("partitions").link(),
        configs: place.part("configs").link(),
        partition_reassignments: place.part("partitions/-/reassignment").link(),
        authorized_operations: Vec::new(),
        head: call.head("KafkaTopic", place),
    }
}

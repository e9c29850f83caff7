//! Partitions, their replicas and their offsets. A reassignment moves no data, so none is ever in progress.

use ottla_http_server::{HttpResponse, HttpResult, HttpRoute};
use ottla_model::BrokerId;
use ottla_service::routing::route::ClientRoute;
use ottla_service::{ClientTopic, is_internal};
use schemars::JsonSchema;
use serde::Serialize;

use super::call::{V3Call, V3Routes, not_found};
use super::clusters::with_broker_id;
use super::resource::{ResourceHead, ResourceLink, ResourceList};

/// A partition.
#[derive(Serialize, JsonSchema)]
struct PartitionResource {
    #[serde(flatten)]
    head: ResourceHead,
    topic_name: String,
    partition_id: i32,
    leader: Option<ResourceLink>,
    replicas: ResourceLink,
    reassignment: ResourceLink,
}

/// A broker that Kafka clients see as a replica of a partition.
#[derive(Serialize, JsonSchema)]
struct ReplicaResource {
    #[serde(flatten)]
    head: ResourceHead,
    topic_name: String,
    partition_id: i32,
    broker_id: i32,
    is_leader: bool,
    is_in_sync: bool,
    broker: ResourceLink,
}

/// The bounds of a partition.
#[derive(Serialize, JsonSchema)]
struct PartitionOffsetsResource {
    #[serde(flatten)]
    head: ResourceHead,
    topic_name: String,
    partition_id: i32,
    /// The offset of its first record.
    earliest_offset: i64,
    /// The offset of its next record.
    latest_offset: i64,
}

pub(super) fn add_routes(routes: &mut V3Routes) {
    let of_partition = |path, id, summary| with_partition_id(HttpRoute::get(path, id, summary));
    let path = in_cluster!("/topics/{topic_name}/partitions");
    let route = HttpRoute::get(path, "v3ListPartitions", "Lists the partitions of a topic.");
    routes.add(route.returns::<ResourceList<PartitionResource>>(), list_partitions);
    let path = in_cluster!("/topics/{topic_name}/partitions/{partition_id}");
    let route = of_partition(path, "v3GetPartition", "Describes a partition.");
    routes.add(route.returns::<PartitionResource>(), get_partition);
    let path = in_cluster!("/topics/{topic_name}/partitions/{partition_id}/offset");
    let route = of_partition(path, "v3GetPartitionOffsets", "The bounds of a partition.");
    routes.add(route.returns::<PartitionOffsetsResource>(), get_offsets);

    let path = in_cluster!("/topics/{topic_name}/partitions/{partition_id}/replicas");
    let route = of_partition(path, "v3ListReplicas", "Lists the replicas of a partition.");
    routes.add(route.returns::<ResourceList<ReplicaResource>>(), list_replicas);
    let path = in_cluster!("/topics/{topic_name}/partitions/{partition_id}/replicas/{broker_id}");
    let route = with_broker_id(of_partition(path, "v3GetReplica", "Describes a replica."));
    routes.add(route.returns::<ReplicaResource>(), get_replica);
    let path = in_cluster!("/brokers/{broker_id}/partition-replicas");
    let route = HttpRoute::get(path, "v3ListBrokerReplicas", "Lists the replicas of a broker.");
    routes.add(with_broker_id(route).returns::<ResourceList<ReplicaResource>>(), list_of_broker);

    for (path, id) in [
        (in_cluster!("/topics/-/partitions/-/reassignment"), "v3ListAllReassignments"),
        (in_cluster!("/topics/{topic_name}/partitions/-/reassignment"), "v3ListReassignments"),
    ] {
        let route = HttpRoute::get(path, id, "An empty list: a reassignment ends at once.");
        routes.add(route.returns::<ResourceList<ResourceHead>>(), list_reassignments);
    }
    let path = in_cluster!("/topics/{topic_name}/partitions/{partition_id}/reassignment");
    let route = of_partition(path, "v3GetReassignment", "Always 404: a reassignment ends at once.");
    routes.add(route, get_reassignment);
}

pub(super) fn with_partition_id(route: HttpRoute) -> HttpRoute {
    route.parameter::<i32>("partition_id", "The index of a partition.")
}

/// The partition in the path.
fn index_in(call: &V3Call, topic: &ClientTopic) -> HttpResult<i32> {
    let index = call.request.parsed_parameter("partition_id")?;
    if (0..topic.partitions).contains(&index) {
        return Ok(index);
    }
    let last = topic.partitions - 1;
    Err(not_found(format!("{} has no partition {index}; it has 0 to {last}", topic.name)))
}

async fn list_partitions(call: V3Call) -> HttpResult<HttpResponse> {
    let topic = call.topic().await?;
    let route = call.service.route(call.caller());
    let all = (0..topic.partitions).map(|index| partition(&call, &route, &topic, index));
    call.list("KafkaPartitionList", all)
}

async fn get_partition(call: V3Call) -> HttpResult<HttpResponse> {
    let topic = call.topic().await?;
    let route = call.service.route(call.caller());
    call.json(&partition(&call, &route, &topic, index_in(&call, &topic)?))
}

async fn get_offsets(call: V3Call) -> HttpResult<HttpResponse> {
    let name = call.request.parameter("topic_name");
    let (topic, partitions) = call.service.topic_overview(call.caller(), name).await?;
    let index = index_in(&call, &topic)?;
    let missing = || not_found(format!("{name} has no partition {index}"));
    let (bounds, _) = partitions.get(index.unsigned_abs() as usize).ok_or_else(missing)?;
    let place = call.partition_place(name, index).part("offset");
    call.json(&PartitionOffsetsResource {
        head: call.head("KafkaPartitionWithOffsets", place),
        topic_name: name.to_owned(),
        partition_id: index,
        earliest_offset: bounds.log_start.0,
        latest_offset: bounds.high_watermark.0,
    })
}

async fn replicas_in_path(call: &V3Call) -> HttpResult<Vec<ReplicaResource>> {
    let topic = call.topic().await?;
    let route = call.service.route(call.caller());
    Ok(replicas(call, &route, &topic, index_in(call, &topic)?, None))
}

async fn list_replicas(call: V3Call) -> HttpResult<HttpResponse> {
    let replicas = replicas_in_path(&call).await?;
    call.list("KafkaReplicaList", replicas)
}

async fn get_replica(call: V3Call) -> HttpResult<HttpResponse> {
    let id: i32 = call.request.parsed_parameter("broker_id")?;
    let found = replicas_in_path(&call).await?.into_iter().find(|replica| replica.broker_id == id);
    call.json(&found.ok_or_else(|| not_found(format!("broker {id} is no replica of it")))?)
}

async fn list_of_broker(call: V3Call) -> HttpResult<HttpResponse> {
    let broker = Some(call.broker()?.author.broker);
    let topics = call.service.list_topics(call.caller()).await;
    let route = call.service.route(call.caller());
    let listed = topics.iter().filter(|topic| !is_internal(topic));
    let partitions =
        listed.flat_map(|topic| (0..topic.partitions).map(move |index| (topic, index)));
    let all = partitions.flat_map(|(topic, index)| replicas(&call, &route, topic, index, broker));
    call.list("KafkaReplicaList", all)
}

async fn list_reassignments(call: V3Call) -> HttpResult<HttpResponse> {
    if call.request.optional_parameter("topic_name").is_some() {
        call.topic().await?;
    }
    call.list::<ResourceHead>("KafkaReassignmentList", [])
}

async fn get_reassignment(call: V3Call) -> HttpResult<HttpResponse> {
    let topic = call.topic().await?;
    let index = index_in(&call, &topic)?;
    Err(not_found(format!("no reassignment of partition {index} is in progress")))
}

fn partition(
    call: &V3Call,
    route: &ClientRoute,
    topic: &ClientTopic,
    index: i32,
) -> PartitionResource {
    let place = call.partition_place(topic.name.as_str(), index);
    let leader = route.placement.topic(topic).leader(index, &route.zone);
    PartitionResource {
        topic_name: topic.name.to_string(),
        partition_id: index,
        leader: leader.map(|leader| place.child("replicas", leader).link()),
        replicas: place.part("replicas").link(),
        reassignment: place.part("reassignment").link(),
        head: call.head("KafkaPartition", place),
    }
}

/// The replicas of a partition, or only that of one broker.
fn replicas(
    call: &V3Call,
    route: &ClientRoute,
    topic: &ClientTopic,
    index: i32,
    broker: Option<BrokerId>,
) -> Vec<ReplicaResource> {
    let state = route.placement.topic(topic).state(index, &route.zone);
    let mut ids = state.replicas;
    // A client's zone may have a leader outside of a chosen list.
    if !ids.contains(&state.leader) {
        ids.push(state.leader);
    }
    ids.retain(|id| broker.is_none_or(|wanted| wanted == *id));
    let replica = |id: BrokerId| {
        let place = call.partition_place(topic.name.as_str(), index).child("replicas", id);
        ReplicaResource {
            head: call.head("KafkaReplica", place),
            topic_name: topic.name.to_string(),
            partition_id: index,
            broker_id: id.0,
            is_leader: id == state.leader,
            is_in_sync: state.in_sync.contains(&id),
            broker: call.cluster.child("brokers", id).link(),
        }
    };
    ids.into_iter().map(replica).collect()
}

//! Topics, partitions, offsets and brokers, as v2 shows them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use ottla_http_server::{HttpRequest, HttpResponse, HttpResult, HttpRoute, RouteTable};
use ottla_model::{Offset, PartitionId};
use ottla_service::{
    Caller, ClientTopic, ConfigResource, IsolationLevel, OffsetTarget, PartitionsOf, ResourceKind,
    Service, TopicKey, partition_of,
};
use schemars::JsonSchema;
use serde::Serialize;

use crate::RestState;
use crate::errors::{
    DENIED, UNKNOWN_PARTITION, UNKNOWN_TOPIC, failure, of_topic, quoted, unknown_partition,
};
use crate::limits::RETRY_TIME;

/// A topic.
#[derive(Serialize, JsonSchema)]
struct TopicV2 {
    name: String,
    configs: BTreeMap<Cow<'static, str>, String>,
    partitions: Vec<PartitionV2>,
}

/// A partition.
#[derive(Serialize, JsonSchema)]
struct PartitionV2 {
    partition: i32,
    leader: i32,
    replicas: Vec<ReplicaV2>,
}

/// A replica, as Kafka's clients see it.
#[derive(Serialize, JsonSchema)]
struct ReplicaV2 {
    broker: i32,
    leader: bool,
    in_sync: bool,
}

/// The first offset of a partition, and the one behind its last record.
#[derive(Serialize, JsonSchema)]
struct PartitionOffsetsV2 {
    beginning_offset: i64,
    end_offset: i64,
}

/// The ids of the brokers.
#[derive(Serialize, JsonSchema)]
struct BrokersV2 {
    brokers: Vec<i32>,
}

pub fn add_routes(table: &mut RouteTable<RestState>) {
    let root = HttpRoute::get("/", "getRoot", "Returns an empty object.");
    table.add(root.returns::<BTreeMap<String, String>>(), get_root);
    let brokers = HttpRoute::get("/brokers", "listBrokersV2", "Lists the ids of the brokers.");
    table.add(brokers.returns::<BrokersV2>(), list_brokers);
    let topics = HttpRoute::get("/topics", "listTopicsV2", "Lists the names of the topics.");
    table.add(topics.returns::<Vec<String>>(), list_topics);
    let topic = HttpRoute::get("/topics/{topic}", "getTopicV2", "Describes a topic.");
    table.add(topic.returns::<TopicV2>(), get_topic);
    let path = "/topics/{topic}/partitions";
    let partitions =
        HttpRoute::get(path, "listPartitionsV2", "Describes the partitions of a topic.");
    table.add(partitions.returns::<Vec<PartitionV2>>(), list_partitions);
    let path = "/topics/{topic}/partitions/{partition}";
    let partition = HttpRoute::get(path, "getPartitionV2", "Describes a partition.");
    table.add(with_partition(partition).returns::<PartitionV2>(), get_partition);
    let path = "/topics/{topic}/partitions/{partition}/offsets";
    let offsets = HttpRoute::get(path, "getOffsetsV2", "Returns the offsets of a partition.");
    table.add(with_partition(offsets).returns::<PartitionOffsetsV2>(), get_offsets);
}

/// Declares the path parameter `partition`.
pub fn with_partition(route: HttpRoute) -> HttpRoute {
    route
        .parameter::<i32>("partition", "The index of the partition.")
        .example("partition", 0.into())
}

/// An existing topic that the caller may describe.
pub async fn find_topic(service: &Service, caller: &Caller, name: &str) -> HttpResult<ClientTopic> {
    let found = Box::pin(service.describe_topics(caller, vec![TopicKey::Name(name)], false)).await;
    let found = found.into_iter().next().expect("a name has a result");
    found.map_err(|kind| match kind {
        ottla_service::ServiceErrorKind::InvalidTopic => {
            failure(UNKNOWN_TOPIC, format!("{} is no legal name of a topic", quoted(name)))
        }
        _ => of_topic(name, kind),
    })
}

/// An existing partition of a topic.
pub fn find_partition(topic: &ClientTopic, index: i32) -> HttpResult<PartitionId> {
    let found =
        partition_of(topic, index).map_err(|_| unknown_partition(topic.name.as_str(), index))?;
    Ok(PartitionId { topic: topic.client_id(), ..found })
}

/// The partition in the path of a request.
pub fn named_partition(request: &HttpRequest, topic: &ClientTopic) -> HttpResult<PartitionId> {
    let text = request.parameter("partition");
    let not_a_number = |_| failure(UNKNOWN_PARTITION, format!("{} is no partition", quoted(text)));
    find_partition(topic, text.parse().map_err(not_a_number)?)
}

/// The offsets of existing partitions of a topic, in order. A time behind the last record means the end.
pub async fn find_offsets(
    service: &Service,
    caller: &Caller,
    topic: &str,
    wanted: &[(i32, OffsetTarget)],
    isolation: IsolationLevel,
) -> HttpResult<Vec<Offset>> {
    let list = async |targets: Vec<(i32, Option<OffsetTarget>)>| {
        let requested = vec![PartitionsOf::new(topic, targets)];
        let found = Box::pin(service.list_offsets(caller, requested, isolation, RETRY_TIME)).await;
        let found: Result<Vec<_>, _> = found.into_iter().flatten().collect();
        found.map_err(|kind| of_topic(topic, kind))
    };
    // The ends first: a record that arrives between the two look-ups is not skipped.
    let has_times = wanted.iter().any(|(_, target)| matches!(target, OffsetTarget::Timestamp(_)));
    let ends = wanted.iter().map(|(index, _)| (*index, Some(OffsetTarget::Latest)));
    let ends: Vec<_> = ends.filter(|_| has_times).collect();
    let ends = if has_times { list(ends).await? } else { Vec::new() };
    let targets = wanted.iter().map(|(index, target)| (*index, Some(*target))).collect();
    let found = list(targets).await?.into_iter().enumerate().map(|(place, found)| {
        let found = found.or_else(|| ends.get(place).copied().flatten());
        found.map_or(Offset::ZERO, |(offset, _)| offset)
    });
    Ok(found.collect())
}

/// The offset of one such partition.
pub async fn find_offset(
    service: &Service,
    caller: &Caller,
    topic: &str,
    wanted: (i32, OffsetTarget),
    isolation: IsolationLevel,
) -> HttpResult<Offset> {
    let found = find_offsets(service, caller, topic, &[wanted], isolation).await?;
    Ok(found.into_iter().next().expect("a partition has a result"))
}

async fn get_root(_: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    Ok(request.json(&BTreeMap::<String, String>::new()))
}

async fn list_brokers(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let placement = state.backend.service.route(request.caller()).placement;
    let brokers = placement.brokers().iter().map(|broker| broker.author.broker.0).collect();
    Ok(request.json(&BrokersV2 { brokers }))
}

async fn list_topics(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let topics = state.backend.service.list_topics(request.caller()).await;
    let shown = topics.iter().filter(|topic| !ottla_service::is_internal(topic));
    Ok(request.json(&shown.map(|topic| topic.name.as_str()).collect::<Vec<_>>()))
}

async fn get_topic(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let service = &state.backend.service;
    let name = request.parameter("topic");
    let topic = find_topic(service, request.caller(), name).await?;
    let resource = ConfigResource { kind: ResourceKind::TOPIC, name };
    let reader = service.read_configs(request.caller(), vec![resource]).await;
    let configs = reader.describe(resource).map_err(|error| match of_topic(name, error) {
        error if error.code == DENIED => {
            let advice = "its configs need the right DescribeConfigs; its /partitions do not";
            failure(DENIED, format!("{}: {advice}", error.message))
        }
        error => error,
    })?;
    Ok(request.json(&TopicV2 {
        name: name.to_owned(),
        configs: configs.into_iter().map(|config| (config.name, config.value)).collect(),
        partitions: describe_partitions(service, request.caller(), &topic, 0..topic.partitions),
    }))
}

async fn list_partitions(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let service = &state.backend.service;
    let topic = find_topic(service, request.caller(), request.parameter("topic")).await?;
    Ok(request.json(&describe_partitions(service, request.caller(), &topic, 0..topic.partitions)))
}

async fn get_partition(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let service = &state.backend.service;
    let topic = find_topic(service, request.caller(), request.parameter("topic")).await?;
    let index = named_partition(&request, &topic)?.index.0;
    Ok(request
        .json(&describe_partitions(service, request.caller(), &topic, index..index + 1).pop()))
}

async fn get_offsets(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let service = &state.backend.service;
    let name = request.parameter("topic");
    let topic = find_topic(service, request.caller(), name).await?;
    let index = named_partition(&request, &topic)?.index.0;
    let find = |target| {
        find_offset(
            service,
            request.caller(),
            name,
            (index, target),
            IsolationLevel::ReadUncommitted,
        )
    };
    let beginning_offset = find(OffsetTarget::Earliest).await?.0;
    let end_offset = find(OffsetTarget::Latest).await?.0;
    Ok(request.json(&PartitionOffsetsV2 { beginning_offset, end_offset }))
}

fn describe_partitions(
    service: &Service,
    caller: &Caller,
    topic: &ClientTopic,
    indexes: std::ops::Range<i32>,
) -> Vec<PartitionV2> {
    let route = service.route(caller);
    let ranked = route.placement.topic(topic);
    let describe = |partition| {
        let state = ranked.state(partition, &route.zone);
        let replicas = state.replicas.iter().map(|broker| ReplicaV2 {
            broker: broker.0,
            leader: *broker == state.leader,
            in_sync: state.in_sync.contains(broker),
        });
        PartitionV2 { partition, leader: state.leader.0, replicas: replicas.collect() }
    };
    indexes.map(describe).collect()
}

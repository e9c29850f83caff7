//! The lag of a consumer group, in every partition with a committed offset that the caller may describe.

use std::collections::BTreeMap;

use ottla_http_server::{HttpResponse, HttpResult, HttpRoute};
use ottla_service::GroupOverview;
use schemars::JsonSchema;
use serde::Serialize;

use super::call::{V3Call, V3Routes, not_found};
use super::groups::partitions_of;
use super::partitions::with_partition_id;
use super::resource::{ResourceHead, ResourceLink, ResourceList};

#[derive(Clone, Copy, Serialize, JsonSchema)]
struct LagInPartition<'a> {
    topic_name: &'a str,
    partition_id: i32,
    /// Empty, like the client id, if no member has the partition.
    consumer_id: &'a str,
    instance_id: Option<&'a str>,
    client_id: &'a str,
    /// The committed offset.
    current_offset: i64,
    log_end_offset: i64,
    lag: i64,
}

/// The lag of a group in one partition.
#[derive(Serialize, JsonSchema)]
struct LagResource<'a> {
    #[serde(flatten)]
    head: ResourceHead,
    consumer_group_id: &'a str,
    #[serde(flatten)]
    lag: LagInPartition<'a>,
}

/// The total and the largest lag of a group.
#[derive(Serialize, JsonSchema)]
struct LagSummaryResource<'a> {
    #[serde(flatten)]
    head: ResourceHead,
    consumer_group_id: &'a str,
    /// Empty, like the client id, if no member has the partition.
    max_lag_consumer_id: &'a str,
    max_lag_instance_id: Option<&'a str>,
    max_lag_client_id: &'a str,
    max_lag_topic_name: &'a str,
    max_lag_partition_id: i32,
    max_lag: i64,
    total_lag: i64,
    max_lag_consumer: ResourceLink,
    max_lag_partition: ResourceLink,
}

pub(super) fn add_routes(routes: &mut V3Routes) {
    let path = in_cluster!("/consumer-groups/{consumer_group_id}/lags");
    let route = HttpRoute::get(path, "v3ListLags", "Lists a group's lags, the largest first.");
    routes.add(route.returns::<ResourceList<LagResource<'static>>>(), list);
    let path = in_cluster!(
        "/consumer-groups/{consumer_group_id}/lags/{topic_name}/partitions/{partition_id}"
    );
    let route = HttpRoute::get(path, "v3GetLag", "The lag of a group in one partition.");
    routes.add(with_partition_id(route).returns::<LagResource<'static>>(), get);
    let path = in_cluster!("/consumer-groups/{consumer_group_id}/lag-summary");
    let route =
        HttpRoute::get(path, "v3GetLagSummary", "The total and the largest lag of a group.");
    routes.add(route.returns::<LagSummaryResource<'static>>(), summarize);
}

async fn list(call: V3Call) -> HttpResult<HttpResponse> {
    let group = call.group_overview().await?;
    call.list("KafkaConsumerLagList", lags(&group)?.into_iter().map(|lag| resource(&call, lag)))
}

async fn get(call: V3Call) -> HttpResult<HttpResponse> {
    let topic = call.request.parameter("topic_name");
    let index: i32 = call.request.parsed_parameter("partition_id")?;
    let group = call.group_overview().await?;
    let is_named = |lag: &LagInPartition<'_>| lag.topic_name == topic && lag.partition_id == index;
    let lag = lags(&group)?.into_iter().find(is_named).ok_or_else(|| {
        not_found(format!("the group has no offset in partition {index} of {topic:?}"))
    })?;
    call.json(&resource(&call, lag))
}

async fn summarize(call: V3Call) -> HttpResult<HttpResponse> {
    let group = call.group_overview().await?;
    let lags = lags(&group)?;
    let largest = lags.first().expect("a group without offsets is an error");
    let place = call.group_place();
    call.json(&LagSummaryResource {
        head: call.head("KafkaConsumerGroupLagSummary", place.part("lag-summary")),
        consumer_group_id: call.group_id(),
        max_lag_consumer_id: largest.consumer_id,
        max_lag_instance_id: largest.instance_id,
        max_lag_client_id: largest.client_id,
        max_lag_topic_name: largest.topic_name,
        max_lag_partition_id: largest.partition_id,
        max_lag: largest.lag,
        total_lag: lags.iter().map(|partition| partition.lag).fold(0, i64::saturating_add),
        max_lag_consumer: place.child("consumers", largest.consumer_id).link(),
        max_lag_partition: call.partition_place(largest.topic_name, largest.partition_id).link(),
    })
}

/// At least one, the largest first.
fn lags(group: &GroupOverview) -> HttpResult<Vec<LagInPartition<'_>>> {
    let mut owners = BTreeMap::new();
    for overview in &group.members {
        owners.extend(partitions_of(overview).map(|partition| (partition, &overview.member)));
    }
    let lags = group.offsets.iter().map(|(topic, offset)| {
        let owner = owners.get(&(topic.as_str(), offset.partition.index.0)).copied();
        LagInPartition {
            topic_name: topic.as_str(),
            partition_id: offset.partition.index.0,
            consumer_id: owner.map_or("", |member| &member.member_id),
            instance_id: owner.and_then(|member| member.instance_id.as_deref()),
            client_id: owner.map_or("", |member| &member.client_id),
            current_offset: offset.committed.0,
            log_end_offset: offset.bounds.high_watermark.0,
            lag: offset.lag(),
        }
    });
    let mut lags: Vec<_> = lags.collect();
    if lags.is_empty() {
        return Err(not_found("the group has committed no offset".to_owned()));
    }
    lags.sort_by_key(|partition| (-partition.lag, partition.topic_name, partition.partition_id));
    Ok(lags)
}

fn resource<'a>(call: &'a V3Call, lag: LagInPartition<'a>) -> LagResource<'a> {
    let of_topic = call.group_place().child("lags", lag.topic_name);
    let head = call.head("KafkaConsumerLag", of_topic.child("partitions", lag.partition_id));
    LagResource { head, consumer_group_id: call.group_id(), lag }
}

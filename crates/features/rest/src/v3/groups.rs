//! Consumer groups, their members, and the members' partitions. Members are those of the last rebalance.

use ottla_groups::{GroupError, GroupPhase};
use ottla_http_server::{HttpError, HttpResponse, HttpResult, HttpRoute};
use ottla_service::{ConsumerGroupSummary, GroupOverview, MemberOverview, ServiceErrorKind};
use schemars::JsonSchema;
use serde::Serialize;

use super::call::{V3Call, V3Routes, not_found};
use super::partitions::with_partition_id;
use super::resource::{ResourceHead, ResourceLink, ResourceList, ResourcePlace};

/// A consumer group.
#[derive(Serialize, JsonSchema)]
struct GroupResource {
    #[serde(flatten)]
    head: ResourceHead,
    consumer_group_id: String,
    /// Whether it has only stored offsets, and never had members.
    is_simple: bool,
    partition_assignor: String,
    /// `EMPTY`, `STABLE`, `PREPARING_REBALANCE`, `COMPLETING_REBALANCE` or `RECONCILING`.
    state: String,
    /// `CLASSIC` or `CONSUMER`.
    #[serde(rename = "type")]
    protocol: &'static str,
    /// Whether a group of the type `CONSUMER` has classic members.
    is_mixed_consumer_group: bool,
    coordinator: Option<ResourceLink>,
    consumers: ResourceLink,
    lag_summary: ResourceLink,
}

/// A member of a consumer group.
#[derive(Serialize, JsonSchema)]
struct GroupConsumerResource {
    #[serde(flatten)]
    head: ResourceHead,
    consumer_group_id: String,
    consumer_id: String,
    instance_id: Option<String>,
    client_id: String,
    assignments: ResourceLink,
}

/// A partition of a member.
#[derive(Serialize, JsonSchema)]
struct AssignmentResource {
    #[serde(flatten)]
    head: ResourceHead,
    consumer_group_id: String,
    consumer_id: String,
    topic_name: String,
    partition_id: i32,
    partition: ResourceLink,
    lag: ResourceLink,
}

pub(super) fn add_routes(routes: &mut V3Routes) {
    let path = in_cluster!("/consumer-groups");
    let route = HttpRoute::get(path, "v3ListGroups", "Lists the consumer groups.");
    routes.add(route.returns::<ResourceList<GroupResource>>(), list_groups);
    let path = in_cluster!("/consumer-groups/{consumer_group_id}");
    let route = HttpRoute::get(path, "v3GetGroup", "Describes a consumer group.");
    routes.add(route.returns::<GroupResource>(), get_group);
    let path = in_cluster!("/consumer-groups/{consumer_group_id}/consumers");
    let route = HttpRoute::get(path, "v3ListConsumers", "Lists the members of a group.");
    routes.add(route.returns::<ResourceList<GroupConsumerResource>>(), list_consumers);
    let path = in_cluster!("/consumer-groups/{consumer_group_id}/consumers/{consumer_id}");
    let route = HttpRoute::get(path, "v3GetConsumer", "Describes a member.");
    routes.add(route.returns::<GroupConsumerResource>(), get_consumer);
    let path =
        in_cluster!("/consumer-groups/{consumer_group_id}/consumers/{consumer_id}/assignments");
    let route = HttpRoute::get(path, "v3ListAssignments", "Lists the partitions of a member.");
    routes.add(route.returns::<ResourceList<AssignmentResource>>(), list_assignments);
    let path = in_cluster!(
        "/consumer-groups/{consumer_group_id}/consumers/{consumer_id}",
        "/assignments/{topic_name}/partitions/{partition_id}"
    );
    let route = HttpRoute::get(path, "v3GetAssignment", "Describes a partition of a member.");
    routes.add(with_partition_id(route).returns::<AssignmentResource>(), get_assignment);
}

impl V3Call {
    /// The group in the path.
    pub fn group_id(&self) -> &str {
        self.request.parameter("consumer_group_id")
    }

    pub fn group_place(&self) -> ResourcePlace {
        self.cluster.child("consumer-groups", self.group_id())
    }

    /// Its members and its offsets.
    pub async fn group_overview(&self) -> HttpResult<GroupOverview> {
        match self.service.group_overview(self.caller(), self.group_id().into()).await {
            Ok(overview) if matches!(overview.protocol, "share" | "streams") => {
                Err(self.no_group())
            }
            Ok(overview) => Ok(overview),
            Err(error) => match error.kind {
                ServiceErrorKind::Group(cause) => Err(self.group_error(cause)),
                _ => Err(error.into()),
            },
        }
    }

    fn group_error(&self, error: GroupError) -> HttpError {
        match error {
            GroupError::GroupNotFound => self.no_group(),
            GroupError::TopicDenied => ServiceErrorKind::TopicDenied.into(),
            _ => ServiceErrorKind::Group(error).into(),
        }
    }

    fn no_group(&self) -> HttpError {
        not_found(format!("no consumer group has the id {:?}", self.group_id()))
    }

    /// The member in the path.
    async fn member(&self) -> HttpResult<MemberOverview> {
        let id = self.request.parameter("consumer_id");
        let mut members = self.group_overview().await?.members.into_iter();
        let found = members.find(|overview| &*overview.member.member_id == id);
        found.ok_or_else(|| not_found(format!("the group has no member {id:?}")))
    }
}

async fn list_groups(call: V3Call) -> HttpResult<HttpResponse> {
    let groups = call.service.groups(call.caller()).summarize_all().await;
    let groups = groups.map_err(ServiceErrorKind::Group)?;
    call.list("KafkaConsumerGroupList", groups.into_iter().map(|summary| group(&call, summary)))
}

async fn get_group(call: V3Call) -> HttpResult<HttpResponse> {
    let summary = call.service.groups(call.caller()).summarize(call.group_id().into()).await;
    call.json(&group(&call, summary.map_err(|error| call.group_error(error))?))
}

async fn list_consumers(call: V3Call) -> HttpResult<HttpResponse> {
    let members = call.group_overview().await?.members;
    call.list("KafkaConsumerList", members.iter().map(|member| consumer(&call, member)))
}

async fn get_consumer(call: V3Call) -> HttpResult<HttpResponse> {
    let member = call.member().await?;
    call.json(&consumer(&call, &member))
}

async fn list_assignments(call: V3Call) -> HttpResult<HttpResponse> {
    let member = call.member().await?;
    let all = partitions_of(&member).map(|(topic, index)| assignment(&call, topic, index));
    call.list("KafkaConsumerAssignmentList", all)
}

async fn get_assignment(call: V3Call) -> HttpResult<HttpResponse> {
    let topic = call.request.parameter("topic_name");
    let index = call.request.parsed_parameter("partition_id")?;
    let member = call.member().await?;
    if !partitions_of(&member).any(|assigned| assigned == (topic, index)) {
        return Err(not_found(format!("the member does not have partition {index} of {topic:?}")));
    }
    call.json(&assignment(&call, topic, index))
}

/// The topic and the index of each partition of a member.
pub(super) fn partitions_of(member: &MemberOverview) -> impl Iterator<Item = (&str, i32)> {
    let topics = member.assignment.iter();
    topics.flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic.as_str(), *index)))
}

fn group(call: &V3Call, summary: ConsumerGroupSummary) -> GroupResource {
    let place = call.cluster.child("consumer-groups", &summary.id);
    let is_classic = matches!(summary.phase, GroupPhase::Classic(_));
    GroupResource {
        consumer_group_id: summary.id.to_string(),
        is_simple: summary.is_simple,
        partition_assignor: summary.assignor,
        state: summary.phase.name().replace("Rebalance", "_Rebalance").to_ascii_uppercase(),
        protocol: if is_classic { "CLASSIC" } else { "CONSUMER" },
        is_mixed_consumer_group: summary.is_mixed,
        coordinator: summary.coordinator.map(|id| call.cluster.child("brokers", id).link()),
        consumers: place.part("consumers").link(),
        lag_summary: place.part("lag-summary").link(),
        head: call.head("KafkaConsumerGroup", place),
    }
}

fn consumer(call: &V3Call, overview: &MemberOverview) -> GroupConsumerResource {
    let member = &overview.member;
    let place = call.group_place().child("consumers", &member.member_id);
    GroupConsumerResource {
        consumer_group_id: call.group_id().to_owned(),
        consumer_id: member.member_id.to_string(),
        instance_id: member.instance_id.as_deref().map(str::to_owned),
        client_id: member.client_id.to_string(),
        assignments: place.part("assignments").link(),
        head: call.head("KafkaConsumer", place),
    }
}

fn assignment(call: &V3Call, topic: &str, index: i32) -> AssignmentResource {
    let consumer_id = call.request.parameter("consumer_id");
    let group = call.group_place();
    let of_topic = group.child("consumers", consumer_id).child("assignments", topic);
    AssignmentResource {
        head: call.head("KafkaConsumerAssignment", of_topic.child("partitions", index)),
        consumer_group_id: call.group_id().to_owned(),
        consumer_id: consumer_id.to_owned(),
        topic_name: topic.to_owned(),
        partition_id: index,
        partition: call.partition_place(topic, index).link(),
        lag: group.child("lags", topic).child("partitions", index).link(),
    }
}

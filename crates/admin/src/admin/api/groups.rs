//! Groups and their lag. Every figure covers only the topics that the user may describe.
//!
//! The observer orders the list. The rows of a page are then read anew, so they agree with each group's own page.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use ottla_groups::GroupError;
use ottla_groups::streams::StreamsGroupDescription;
use ottla_model::{AclOperation, ResourceType, TopicId};
use ottla_monitor::inspection::ObservedPart;
use ottla_monitor::observer::{GroupFigures, GroupPast, LagPoint, seconds_since};
use ottla_service::{
    Caller, ClientName, GroupOverview, MemberOverview, Service, ServiceErrorKind as Kind, TopicKey,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::list::{ApiList, ListQuery, PageLimit};
use super::operation::NoFields;
use super::streams_groups::{StreamsDetail, TaskDetail};
use super::{ApiCall, ApiResult, only};

/// The rows of a list that are read anew, those at once, and the time for all. The others stay as they were observed.
const RENEWED_ROWS_MAX: usize = 100;
const RENEWALS_AT_ONCE: usize = 8;
const RENEWAL_TIME_MAX: Duration = Duration::from_secs(4);

/// The wait for a group's coordinator. The lag matters most when that is down.
const STATE_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct GroupsQuery {
    /// Only groups with this text in their id, in any case.
    search: String,
    /// Only groups with offsets in this topic. Their figures then cover no other.
    topic: Option<String>,
    /// The number of groups before the page.
    skip: usize,
    /// The most groups of the page.
    limit: PageLimit,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct GroupToDelete {
    /// The group's id.
    group: String,
}

/// A group in brief.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct GroupStanding {
    id: String,
    /// Kafka's name of its state, such as `Stable`; null if that is unknown.
    state: Option<&'static str>,
    /// `classic`, `consumer`, `share` or `streams`; null if that is unknown.
    protocol: Option<&'static str>,
    members: u32,
    /// The number of topics in which it has offsets.
    topics: usize,
    /// In records.
    lag: i64,
    /// A lower bound on the age of its oldest unread record.
    lag_seconds: i64,
    is_stalled: bool,
    /// Whether it was deleted after the last observation.
    #[serde(skip)]
    is_gone: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct GroupQuery {
    /// The group's id.
    group: String,
    /// The number of offsets before the page.
    #[serde(default)]
    skip: usize,
    /// The most offsets of the page.
    #[serde(default)]
    limit: PageLimit,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct GroupDetail {
    /// `classic`, `consumer`, `share` or `streams`.
    protocol: &'static str,
    /// Kafka's name of its state, such as `Stable`; null if its coordinator does not answer.
    state: Option<&'static str>,
    /// The node id of that coordinator.
    coordinator: Option<i32>,
    /// In records.
    lag: i64,
    /// A lower bound on the age of its oldest unread record.
    lag_seconds: i64,
    /// The topics in which it has offsets.
    topics: BTreeSet<String>,
    /// Those of its last rebalance.
    members: Vec<MemberDetail>,
    offsets: ApiList<OffsetDetail>,
    /// Empty if the user may not describe all its topics.
    history: Vec<LagPoint>,
    /// Null unless it is a streams group whose coordinator answers, and whose topics the user may describe.
    streams: Option<StreamsDetail>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct MemberDetail {
    id: String,
    client_id: String,
    host: String,
    /// Its partitions by topic.
    assignment: BTreeMap<String, Vec<i32>>,
    /// Null unless the group has `streams`.
    tasks: Option<TaskDetail>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct OffsetDetail {
    topic: String,
    partition: i32,
    committed: i64,
    high_watermark: i64,
    lag: i64,
    lag_seconds: i64,
    /// Only of a share group, whose start offset is `committed`.
    deliveries: Option<DeliveryDetail>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct DeliveryDetail {
    /// The records that members hold.
    in_flight: u64,
    /// The deliveries so far that were not a record's first.
    redelivered: u64,
    /// The records so far that were rejected or have reached the delivery limit.
    failed: u64,
    /// Those of them that wait for their dead letters.
    pending_dead_letters: u64,
}

pub(super) async fn list_groups(
    call: &ApiCall,
    GroupsQuery { search, topic, skip, limit }: GroupsQuery,
) -> ApiResult<ApiList<GroupStanding>> {
    let (service, caller) = call.caller()?;
    let scope = service.access(&caller).scope();
    let described_group = |stored: &str| {
        let kind = ResourceType::Group;
        let name = scope.shown(kind, stored)?;
        service.permits(&caller, AclOperation::Describe, kind, name).then(|| name.to_owned())
    };
    let is_covered = service.observed_topic_filter(&caller, topic.as_deref()).await;
    let named = |name| service.groups(&caller).described_topic(TopicKey::Name(name));
    let wanted = topic.as_deref().and_then(named).map(|topic| topic.id);
    let observed: Vec<GroupFigures> =
        call.reporter().await?.observed_list(ObservedPart::Groups).await?;
    let standings = observed.into_iter().filter_map(|GroupFigures { id, members, mut topics }| {
        let id = described_group(&id)?;
        topics.retain(|figures| is_covered(&figures.topic));
        if topic.is_some() {
            topics.first()?;
        }
        Some(GroupStanding {
            id,
            is_gone: false,
            state: None,
            protocol: None,
            members,
            topics: topics.len(),
            lag: topics.iter().map(|one| one.lag).fold(0, i64::saturating_add),
            lag_seconds: topics.iter().map(|one| one.lag_seconds).max().unwrap_or(0),
            is_stalled: topics.iter().any(|one| one.is_stalled),
        })
    });
    let mut standings: Vec<GroupStanding> = standings.collect();
    standings.sort_by_key(|group| Reverse((group.is_stalled, group.lag)));
    let mut page = ListQuery { search, skip, limit }.page(standings, |group| [&group.id]);
    let rows = page.items.iter_mut().take(RENEWED_ROWS_MAX);
    let renewals: Vec<_> = rows.map(|row| row.renew(&service, &caller, wanted)).collect();
    let renewed = stream::iter(renewals).buffer_unordered(RENEWALS_AT_ONCE).count();
    timeout(RENEWAL_TIME_MAX, renewed).await.ok();
    page.total -= page.items.extract_if(.., |row| row.is_gone).count();
    Ok(page)
}

impl GroupStanding {
    async fn renew(&mut self, service: &Service, caller: &Caller, topic: Option<TopicId>) {
        let mut group = match service.group_overview(caller, ClientName::from(&*self.id)).await {
            Ok(group) => group,
            Err(error) => {
                self.is_gone = error.kind == Kind::Group(GroupError::GroupNotFound);
                return;
            }
        };
        group.offsets.retain(|(_, offset)| topic.is_none_or(|id| id == offset.partition.topic));
        let offsets = offsets_of(&group, &GroupPast::default());
        self.protocol = Some(group.protocol);
        self.members = group.members.len() as u32;
        self.topics = offsets.chunk_by(|one, next| one.topic == next.topic).count();
        self.lag = offsets.iter().map(|one| one.lag).fold(0, i64::saturating_add);
        if self.lag == 0 {
            self.lag_seconds = 0;
        }
        self.state = state_of(service, caller, &self.id, &group).await;
    }
}

/// Only the coordinator knows of a rebalance. A share group has none.
async fn state_of(
    service: &Service,
    caller: &Caller,
    id: &str,
    group: &GroupOverview,
) -> Option<&'static str> {
    let groups = service.groups(caller);
    let asked = async {
        match group.protocol {
            "share" => Some(if group.members.is_empty() { "Empty" } else { "Stable" }),
            "consumer" => Some(groups.summarize(id.into()).await.ok()?.phase.name()),
            "streams" => Some(streams_of(service, caller, id).await?.state.name()),
            _ => Some(only(groups.describe(vec![id.into()]).await.0).ok()?.state.name()),
        }
    };
    timeout(STATE_TIME_MAX, Box::pin(asked)).await.ok()?
}

async fn streams_of(
    service: &Service,
    caller: &Caller,
    id: &str,
) -> Option<StreamsGroupDescription> {
    let groups = service.groups(caller);
    let asked = Box::pin(groups.describe_streams(vec![id.into()]));
    only(timeout(STATE_TIME_MAX, asked).await.ok()?.0).ok()
}

pub(super) async fn delete_group(call: &ApiCall, removal: GroupToDelete) -> ApiResult<NoFields> {
    let (service, caller) = call.caller()?;
    only(service.groups(&caller).delete_groups(vec![ClientName::from(&*removal.group)]).await)?;
    Ok(NoFields {})
}

pub(super) async fn get_group(call: &ApiCall, query: GroupQuery) -> ApiResult<GroupDetail> {
    let (service, caller) = call.caller()?;
    let group = service.group_overview(&caller, ClientName::from(&*query.group)).await?;
    let stored =
        service.access(&caller).scope().stored(ResourceType::Group, &query.group).into_owned();
    let past: GroupPast = call.reporter().await?.observed(ObservedPart::Group(stored)).await?;
    let offsets = offsets_of(&group, &past);
    let (state, streams) = if group.protocol == "streams" {
        let streams = streams_of(&service, &caller, &query.group).await;
        (streams.as_ref().map(|streams| streams.state.name()), streams)
    } else {
        (state_of(&service, &caller, &query.group, &group).await, None)
    };
    let live_members = streams.iter().flat_map(|streams| &streams.members);
    let tasks: BTreeMap<&str, _> =
        live_members.map(|member| (&*member.member_id, &member.assigned)).collect();
    let groups = service.groups(&caller);
    let coordinators = groups.real_coordinators();
    let coordinator = groups.route_to(&coordinators, &ClientName::from(&*query.group));
    let members =
        group.members.into_iter().map(|MemberOverview { member, assignment }| MemberDetail {
            id: member.member_id.to_string(),
            client_id: member.client_id.to_string(),
            host: member.client_host.trim_start_matches('/').to_owned(),
            assignment,
            tasks: tasks.get(&*member.member_id).copied().map(TaskDetail::new),
        });
    Ok(GroupDetail {
        protocol: group.protocol,
        state,
        coordinator: coordinator.map(|broker| broker.author.broker.0),
        lag: offsets.iter().map(|one| one.lag).fold(0, i64::saturating_add),
        lag_seconds: offsets.iter().map(|one| one.lag_seconds).max().unwrap_or(0),
        topics: offsets.iter().map(|one| one.topic.clone()).collect(),
        members: members.collect(),
        offsets: ApiList::page(offsets.into_iter(), query.skip, query.limit),
        history: if group.has_hidden_topics { Vec::new() } else { past.history.into() },
        streams: streams.as_ref().map(StreamsDetail::new),
    })
}

/// By topic and partition.
fn offsets_of(group: &GroupOverview, past: &GroupPast) -> Vec<OffsetDetail> {
    let offsets = group.offsets.iter().map(|(topic, one)| {
        let key = (one.partition.topic.0, one.partition.index.0, one.committed.0);
        let known = past.unread_since_ms.binary_search_by_key(&key, |(key, _)| *key);
        let since = known.ok().map(|at| past.unread_since_ms[at].1).or(one.unread_since_ms);
        let shared =
            group.deliveries.binary_search_by_key(&one.partition, |shared| shared.partition);
        let shared = shared.ok().map(|at| group.deliveries[at]);
        let lag = shared.map_or(one.lag(), |shared| shared.lag.cast_signed());
        OffsetDetail {
            topic: topic.to_string(),
            partition: one.partition.index.0,
            committed: one.committed.0,
            high_watermark: one.bounds.high_watermark.0,
            lag,
            deliveries: shared.map(|one| DeliveryDetail {
                in_flight: one.acquired,
                redelivered: one.redelivered,
                failed: one.failed,
                pending_dead_letters: one.dead,
            }),
            lag_seconds: seconds_since(since.filter(|_| lag > 0), group.time.0),
        }
    });
    let mut offsets: Vec<OffsetDetail> = offsets.collect();
    offsets.sort_by(|one, other| one.topic.cmp(&other.topic));
    offsets
}

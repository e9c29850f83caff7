//! Groups and their lag. Every figure covers only the topics that the user may describe.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ottla_model::{AclOperation, ResourceType};
use ottla_monitor::inspection::ObservedPart;
use ottla_monitor::observer::{GroupFigures, GroupPast, LagPoint, seconds_since};
use ottla_service::{ClientName, MemberOverview};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::list::{ApiList, ListQuery, PageLimit};
use super::{ApiCall, ApiResult};

/// A group at the last observation.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct GroupStanding {
    id: String,
    members: u32,
    /// The number of topics in which it has offsets.
    topics: usize,
    /// In records.
    lag: i64,
    /// A lower bound on the age of its oldest unread record.
    lag_seconds: i64,
    is_stalled: bool,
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
    /// `classic`, `consumer` or `share`.
    protocol: &'static str,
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
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct MemberDetail {
    id: String,
    client_id: String,
    host: String,
    /// Its partitions by topic.
    assignment: BTreeMap<String, Vec<i32>>,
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
    query: ListQuery,
) -> ApiResult<ApiList<GroupStanding>> {
    let (service, caller) = call.caller()?;
    let scope = service.access(&caller).scope();
    let described = |kind, stored: &str| {
        let name = scope.shown(kind, stored)?;
        service.permits(&caller, AclOperation::Describe, kind, name).then(|| name.to_owned())
    };
    let observed: Vec<GroupFigures> =
        call.reporter().await?.observed_list(ObservedPart::Groups).await?;
    let standings = observed.into_iter().filter_map(|GroupFigures { id, members, mut topics }| {
        let id = described(ResourceType::Group, &id)?;
        topics.retain(|figures| described(ResourceType::Topic, &figures.topic).is_some());
        Some(GroupStanding {
            id,
            members,
            topics: topics.len(),
            lag: topics.iter().map(|one| one.lag).fold(0, i64::saturating_add),
            lag_seconds: topics.iter().map(|one| one.lag_seconds).max().unwrap_or(0),
            is_stalled: topics.iter().any(|one| one.is_stalled),
        })
    });
    let mut standings: Vec<GroupStanding> = standings.collect();
    standings.sort_by_key(|group| Reverse((group.is_stalled, group.lag)));
    Ok(query.page(standings, |group| [&group.id]))
}

pub(super) async fn get_group(call: &ApiCall, query: GroupQuery) -> ApiResult<GroupDetail> {
    let (service, caller) = call.caller()?;
    let group = service.group_overview(&caller, ClientName::from(&*query.group)).await?;
    let stored =
        service.access(&caller).scope().stored(ResourceType::Group, &query.group).into_owned();
    let past: GroupPast = call.reporter().await?.observed(ObservedPart::Group(stored)).await?;
    let offsets = group.offsets.iter().map(|(topic, one)| {
        let key = (one.partition.topic.0, one.partition.index.0, one.committed.0);
        let known = past.unread_since_ms.binary_search_by_key(&key, |(key, _)| *key);
        let since = known.ok().map(|at| past.unread_since_ms[at].1).or(one.unread_since_ms);
        let shared =
            group.deliveries.binary_search_by_key(&one.partition, |shared| shared.partition);
        let shared = shared.ok().map(|at| group.deliveries[at]);
        OffsetDetail {
            topic: topic.to_string(),
            partition: one.partition.index.0,
            committed: one.committed.0,
            high_watermark: one.bounds.high_watermark.0,
            lag: shared.map_or(one.lag(), |shared| shared.lag.cast_signed()),
            deliveries: shared.map(|one| DeliveryDetail {
                in_flight: one.acquired,
                redelivered: one.redelivered,
                failed: one.failed,
                pending_dead_letters: one.dead,
            }),
            lag_seconds: seconds_since(since, group.time.0),
        }
    });
    let mut offsets: Vec<OffsetDetail> = offsets.collect();
    offsets.sort_by(|one, other| one.topic.cmp(&other.topic));
    let members =
        group.members.into_iter().map(|MemberOverview { member, assignment }| MemberDetail {
            id: member.member_id.to_string(),
            client_id: member.client_id.to_string(),
            host: member.client_host.trim_start_matches('/').to_owned(),
            assignment,
        });
    Ok(GroupDetail {
        protocol: group.protocol,
        lag: offsets.iter().map(|one| one.lag).fold(0, i64::saturating_add),
        lag_seconds: offsets.iter().map(|one| one.lag_seconds).max().unwrap_or(0),
        topics: offsets.iter().map(|one| one.topic.clone()).collect(),
        members: members.collect(),
        offsets: ApiList::page(offsets.into_iter(), query.skip, query.limit),
        history: if group.has_hidden_topics { Vec::new() } else { past.history.into() },
    })
}

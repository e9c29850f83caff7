//! The reset of a group's offsets. The change names the offsets of its preview, so it commits what a person has seen.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use ottla_groups::GroupError;
use ottla_model::position::{ResetPartition, ResetRule};
use ottla_model::{AclOperation, ResourceType, TopicId};
use ottla_service::{ClientName, PartitionsOf, ServiceError, ServiceErrorKind as Kind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::operation::{NoFields, integer};
use super::position::{SeekKind, offsets_by_time};
use super::{ApiCall, ApiError, ApiResult};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ResetQuery {
    /// The group's id.
    group: String,
    /// The topic.
    topic: String,
    /// One of its partitions. Not set: all.
    partition: Option<i32>,
    /// The new position, unless `cut` is set.
    to: Option<SeekKind>,
    /// A cut, whose last stable offsets are the new position.
    cut: Option<String>,
    /// The records before the end of each partition, the offset, or the milliseconds since 1970.
    at: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ResetPreview {
    offsets: Vec<PreviewedOffset>,
    /// The reason why this user cannot apply it now.
    refusal: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ResetChange {
    group: String,
    topic: String,
    /// Those of the preview.
    offsets: Vec<PreviewedOffset>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct PreviewedOffset {
    #[serde(deserialize_with = "integer")]
    partition: i32,
    /// The committed offset, if there is one. The change is refused if it has moved since.
    #[serde(default, deserialize_with = "integer")]
    from: Option<i64>,
    #[serde(deserialize_with = "integer")]
    to: i64,
}

pub(super) async fn preview_reset(call: &ApiCall, query: ResetQuery) -> ApiResult<ResetPreview> {
    let (service, caller) = call.caller()?;
    let ResetQuery { group, topic, partition, to, cut, at } = query;
    let stored = service.group_overview(&caller, ClientName::from(&*group)).await?;
    let (known, all) = service.topic_overview(&caller, &topic).await?;
    let all = (0..).zip(all).map(|(index, (bounds, _))| (index, bounds));
    let partitions: Vec<_> =
        all.filter(|(index, _)| partition.is_none_or(|wanted| wanted == *index)).collect();
    if partitions.is_empty() {
        return Err(Kind::UnknownTopic.into());
    }
    let mut by_time = vec![None; partitions.len()];
    let mut at_cut = BTreeMap::new();
    let rule = match (to, cut) {
        (Some(to), None) => {
            let position = to.position(at)?;
            by_time = offsets_by_time((&service, &caller), (&topic, &partitions), position).await?;
            ResetRule::To(position)
        }
        (None, Some(name)) if at.is_none() => {
            let cut = service.describe_cut_of(&caller, &name, &topic).await?.cut;
            for (index, _) in &partitions {
                let found =
                    cut.partition(&topic, known.client_id(), *index).map_err(ServiceError::from)?;
                at_cut.insert(*index, found.stable().0);
            }
            ResetRule::ToCut
        }
        _ => return Err(ApiError::invalid("pass either `to` or `cut`; `at` goes with `to`")),
    };
    let committed = committed_in(&stored, known.id);
    let facts = partitions.iter().zip(by_time).map(|((index, bounds), by_time)| ResetPartition {
        log_start: bounds.log_start.0,
        high_watermark: bounds.high_watermark.0,
        committed: committed.get(index).copied(),
        by_time,
        at_cut: at_cut.get(index).copied(),
    });
    let facts: Vec<ResetPartition> = facts.collect();
    let targets = rule.targets(&facts).map_err(|beyond| {
        let last_end = facts[beyond.longest].high_watermark;
        conflict(format!(
            "this offset would skip every record: the last partition ends at {last_end}"
        ))
    })?;
    let moves = partitions.iter().zip(targets).filter_map(|(&(partition, _), target)| {
        Some(PreviewedOffset {
            partition,
            from: committed.get(&partition).copied(),
            to: target?.offset,
        })
    });
    let may_read = |kind, name| service.permits(&caller, AclOperation::Read, kind, name);
    let refusal = if call.is_read_only() {
        Some("without security, the console is read-only beyond loopback".to_owned())
    } else if !may_read(ResourceType::Group, &group) || !may_read(ResourceType::Topic, &topic) {
        Some(format!("{} needs READ on the group and on the topic", call.user.principal.local()))
    } else {
        (!stored.members.is_empty())
            .then(|| ApiError::from(Kind::Group(GroupError::NotEmpty)).message)
    };
    Ok(ResetPreview { offsets: moves.collect(), refusal })
}

pub(super) async fn apply_reset(call: &ApiCall, change: ResetChange) -> ApiResult<NoFields> {
    let ((service, caller), ResetChange { group, topic, offsets }) = (call.caller()?, change);
    let stored = service.group_overview(&caller, ClientName::from(&*group)).await?;
    let (known, partitions) = service.topic_overview(&caller, &topic).await?;
    let mut committed = committed_in(&stored, known.id);
    for PreviewedOffset { partition, from, to } in &offsets {
        let (bounds, _) = usize::try_from(*partition)
            .ok()
            .and_then(|at| partitions.get(at))
            .ok_or(Kind::UnknownTopic)?;
        if committed.insert(*partition, *to) != *from
            || !(bounds.log_start.0..=bounds.high_watermark.0).contains(to)
        {
            return Err(conflict(format!(
                "partition {partition} does not match the preview; nothing was changed, so preview again"
            )));
        }
    }
    let offsets = PartitionsOf::new(topic, offsets.iter().map(|one| (one.partition, one.to)));
    service.reset_offsets(&caller, &group, vec![offsets]).await?;
    Ok(NoFields {})
}

fn committed_in(group: &ottla_service::GroupOverview, topic: TopicId) -> BTreeMap<i32, i64> {
    let offsets = group.offsets.iter().filter(|(_, offset)| offset.partition.topic == topic);
    offsets.map(|(_, one)| (one.partition.index.0, one.committed.0)).collect()
}

fn conflict(message: String) -> ApiError {
    ApiError::new(StatusCode::CONFLICT, message)
}

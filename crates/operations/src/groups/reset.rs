//! The reset of a group's offsets.
//!
//! It commits as a client without membership. The coordinator accepts that only while the group has no
//! members, so a consumer that joins after the plan is safe too.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::OffsetCommitRequest;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_client::cluster::{ClusterClient, is_transient, outcome_unknown};
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::groups::{
    active_group, check_inactive, coordinator, describe_group, group_command, group_id,
    missing_group, positions, positions_in,
};
use ottla_client::kafka::topic_name;
use ottla_client::limits::COMMIT_PARTITIONS_MAX;
use ottla_client::share_groups::SHARE;
use ottla_client::topics::{NamedPartition, TopicPlacement, offset_ranges, partition_refusal};
use ottla_model::cut::ClusterCut;
use ottla_model::position::{BeyondEveryEnd, ResetPartition, ResetRule, ResetTarget};
use ottla_model::{counted, printable};

use super::share_reset::set_start_offsets;
use crate::cuts::{CutClient, cut_failure, inexact_warning};
use crate::positions::{
    OffsetMove, OffsetMoves, is_future, offsets_by_time, out_of_range, position_text,
};

const OFFSET_COMMIT_VERSION: i16 = 9;
/// Kafka's code for a commit without membership in a group with members.
const HAS_MEMBERS: i16 = ResponseError::UnknownMemberId.code();

/// A topic with some of its partitions. None stands for those of the request.
pub type TopicMention = (String, Vec<i32>);

/// A cut that is read once the topics of a reset are known.
#[derive(Clone, Copy)]
pub struct ResetCut<'a> {
    /// The node that has it.
    pub client: &'a CutClient,
    /// Its name.
    pub name: &'a str,
}

/// The offsets to reset.
pub struct ResetRequest<'a> {
    /// The group.
    pub group: &'a str,
    /// The new offsets.
    pub rule: ResetRule,
    /// The cut of [`ResetRule::ToCut`].
    pub cut: Option<ResetCut<'a>>,
    /// The topics; none stands for all in which the group has an offset, except a streams group's repartition topics.
    pub topics: Vec<TopicMention>,
    /// The partitions of each topic; none stands for all.
    pub partitions: &'a [i32],
    /// Whether the group need not exist.
    pub may_create: bool,
}

/// A reset that is not committed yet.
#[derive(Debug)]
pub struct ResetPlan {
    /// Each selected partition with its offsets before and after.
    pub moves: OffsetMoves,
    is_shared: bool,
}

/// Computes the new offsets of a group without members.
pub async fn plan_reset(
    client: &mut ClusterClient,
    request: &ResetRequest<'_>,
) -> Result<ResetPlan, Failure> {
    let ResetRequest { group, rule, .. } = *request;
    let described = describe_group(client, group).await?;
    let is_shared = match &described {
        Some(described) => {
            check_inactive(described).map(|()| described.row.group_protocol == SHARE)?
        }
        None if request.may_create => false,
        None => return Err(missing_group(group).with_advice("--create with --topic creates it")),
    };
    let topology = described.and_then(|described| described.topology).unwrap_or_default();
    // The application writes their records again from its inputs, so a rewind would count them twice.
    let repartition_topics =
        topology.into_iter().flat_map(|part| part.repartition_source_topics).collect();
    let (places, partitions) =
        selected_partitions(client, request, is_shared, &repartition_topics).await?;
    let targets = rule.targets(&partitions).map_err(|BeyondEveryEnd { offset, longest }| {
        let (topic, partition) = &places[longest];
        let range = partitions[longest].log_start..partitions[longest].high_watermark;
        out_of_range(topic, *partition, offset, &range)
            .with_advice("nothing was changed, and `--to latest` skips all records")
    })?;
    let mut moves = OffsetMoves::default();
    let mut outside = Vec::new();
    for (((topic, partition), facts), target) in places.into_iter().zip(partitions).zip(targets) {
        let Some(ResetTarget { wanted, offset }) = target else { continue };
        if wanted != offset {
            outside.push(format!(
                "offset {wanted} is outside of topic {topic}, partition {partition}"
            ));
        }
        moves.partitions.push(OffsetMove {
            topic,
            partition,
            before: facts.committed,
            after: offset,
        });
    }
    if moves.partitions.is_empty() {
        let advice = match rule {
            ResetRule::To(_) | ResetRule::ToCut => "name the topics with --topic",
            ResetRule::ShiftBy(_) => "--to sets new ones",
        };
        let reason = format!("group {} has no committed offsets to move", printable(group));
        return Err(Failure::new(reason).with_advice(advice).with_kind(FailureKind::NotFound));
    }
    if let Some(first) = outside.first() {
        let count = counted(outside.len(), "partition");
        client.note(&format!("note: {first}; the log start or log end is used in {count}"));
    }
    if let ResetRule::To(position) = rule
        && is_future(position)
    {
        let time = position_text(position);
        client.note(&format!("note: {time} is in the future; a time without a zone is in UTC"));
    }
    warn_of_repartition_topic(client, group, &moves);
    Ok(ResetPlan { moves, is_shared })
}

/// With the classic protocol, only its name shows a repartition topic.
fn warn_of_repartition_topic(client: &ClusterClient, group: &str, moves: &OffsetMoves) {
    let mut topics = moves.changes().map(|one| &one.topic);
    if let Some(topic) =
        topics.find(|topic| topic.starts_with(group) && topic.ends_with("-repartition"))
    {
        client.note(&format!(
            "warning: {topic} looks like a repartition topic of Kafka Streams, whose records would count twice or \
             not at all; name only the input topics with --topic"
        ));
    }
}

/// Stores the offsets of a plan.
pub async fn commit_reset(
    client: &mut ClusterClient,
    group: &str,
    plan: &ResetPlan,
) -> Result<(), Failure> {
    match plan.is_shared {
        true => set_start_offsets(client, group, &plan.moves).await,
        false => commit(client, group, &plan.moves).await,
    }
}

/// The partitions of a request, and the facts about each.
async fn selected_partitions(
    client: &mut ClusterClient,
    request: &ResetRequest<'_>,
    is_shared: bool,
    only_by_name: &BTreeSet<String>,
) -> Result<(Vec<NamedPartition>, Vec<ResetPartition>), Failure> {
    let committed = positions(client, request.group, is_shared).await?;
    let mut topics: BTreeMap<&str, Vec<&[i32]>> = BTreeMap::new();
    if request.topics.is_empty() {
        topics
            .extend(committed.keys().map(|(topic, _)| (topic.as_str(), vec![request.partitions])));
        topics.retain(|topic, _| !only_by_name.contains(*topic));
    }
    for (topic, own) in &request.topics {
        topics.entry(topic).or_default().push(if own.is_empty() {
            request.partitions
        } else {
            own
        });
    }
    let names: Vec<&str> = topics.keys().copied().collect();
    let cut = read_cut(client, request, &names).await?;
    let mut selected = Vec::new();
    for (topic, mentions) in topics {
        let layout = TopicPlacement::read(client, topic).await?;
        if layout.is_internal {
            return Err(Failure::new(format!("topic {topic} is internal and takes no offsets")));
        }
        let mut partitions = BTreeSet::new();
        for mention in mentions {
            partitions.extend(layout.select(mention)?);
        }
        // The list has each topic under one of its names, which need not be this one.
        let mut by_name = BTreeMap::new();
        let mut listed = committed.range((topic.to_owned(), 0)..=(topic.to_owned(), i32::MAX));
        if !committed.is_empty() && listed.next().is_none() {
            by_name = positions_in(client, request.group, is_shared, topic, &partitions).await?;
        }
        let ranges = offset_ranges(client, topic, &partitions).await?;
        let by_time = match request.rule {
            ResetRule::To(position) => offsets_by_time(position, client, topic, &ranges).await?,
            ResetRule::ShiftBy(_) | ResetRule::ToCut => BTreeMap::new(),
        };
        for (partition, range) in ranges {
            let place = (topic.to_owned(), partition);
            let at_cut = cut.as_ref().map(|cut| cut.partition(topic, layout.id, partition));
            let facts = ResetPartition {
                log_start: range.start,
                high_watermark: range.end,
                committed: committed.get(&place).or(by_name.get(&place)).copied(),
                by_time: by_time.get(&partition).copied(),
                at_cut: at_cut.transpose().map_err(cut_failure)?.map(|cut| cut.stable().0),
            };
            selected.push((place, facts));
        }
    }
    Ok(selected.into_iter().unzip())
}

/// The cut of a request for these topics. Notes if its offsets are not exact.
async fn read_cut(
    client: &ClusterClient,
    request: &ResetRequest<'_>,
    topics: &[&str],
) -> Result<Option<ClusterCut>, Failure> {
    let Some(wanted) = request.cut else { return Ok(None) };
    let cut = Box::pin(wanted.client.describe_for(wanted.name, topics)).await?.cut;
    if let Some(warning) = inexact_warning(&cut.summary) {
        client.note(&warning);
    }
    Ok(Some(cut))
}

async fn commit(
    client: &mut ClusterClient,
    group: &str,
    moves: &OffsetMoves,
) -> Result<(), Failure> {
    let changes: Vec<&OffsetMove> = moves.changes().collect();
    let mut stored = 0;
    for chunk in changes.chunks(COMMIT_PARTITIONS_MAX) {
        commit_chunk(client, group, chunk, &mut stored).await.map_err(|failure| match stored {
            0 => failure,
            _ => {
                let lag = group_command("lag", group);
                let advice = format!("{stored} of {} offsets moved: see `{lag}`", changes.len());
                failure.with_advice(&advice).with_kind(FailureKind::Partial)
            }
        })?;
    }
    Ok(())
}

/// Commits offsets, and adds those that are stored to the count. A repeated commit stores the same.
async fn commit_chunk(
    client: &mut ClusterClient,
    group: &str,
    moves: &[&OffsetMove],
    stored: &mut usize,
) -> Result<(), Failure> {
    let (request, before) = (commit_request(group, moves), *stored);
    let mut retries = client.retries();
    loop {
        let address = coordinator(client, group).await?;
        let failure = match client.call_at(&address, OFFSET_COMMIT_VERSION, &request).await {
            Ok(response) => {
                let results = response.topics.iter().flat_map(|topic| {
                    let partitions = topic.partitions.iter();
                    partitions.map(move |one| (topic, one.partition_index, one.error_code))
                });
                let (accepted, refused): (Vec<_>, Vec<_>) = results.partition(|one| one.2 == 0);
                *stored = before + accepted.len();
                let Some(&(topic, partition, code)) = refused.first() else { return Ok(()) };
                let failure = partition_refusal(&(topic.name.to_string(), partition), code, None);
                match code {
                    HAS_MEMBERS => return Err(active_group(group, "members")),
                    _ if is_transient(code) => failure,
                    _ => return Err(failure),
                }
            }
            Err(failure) => failure,
        };
        let advice = outcome_unknown(&group_command("lag", group));
        retries.pause(failure).await.map_err(|failure| failure.with_advice(&advice))?;
    }
}

/// The request has no leader epochs, so no consumer takes the new offsets for a truncation.
fn commit_request(group: &str, moves: &[&OffsetMove]) -> OffsetCommitRequest {
    let partition = |one: &&OffsetMove| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(one.partition)
            .with_committed_offset(one.after)
            .with_committed_leader_epoch(-1)
    };
    let topics = moves.chunk_by(|one, other| one.topic == other.topic).map(|of_topic| {
        OffsetCommitRequestTopic::default()
            .with_name(topic_name(&of_topic[0].topic))
            .with_partitions(of_topic.iter().map(partition).collect())
    });
    OffsetCommitRequest::default()
        .with_group_id(group_id(group))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics.collect())
}

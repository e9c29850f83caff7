//! Reversals: writable topics become mirrors of the topics that once mirrored them.
//!
//! # The later switch wins
//!
//! After a failback, each of the two topics has been the mirror of the other. Only the one that was switched first may
//! become a mirror again.
//!
//! # The effects of the cut records
//!
//! Records that only this cluster has may have removed common ones: by key compaction, by `retention.bytes`, or because an
//! application has deleted what it had processed. Such a partition moves to the saved topic whole, and is copied again.
//!
//! The cut records may also be the outputs of a group, in any topic. So the groups go back to the log start, until the link has
//! copied the outputs that the source has for its offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{MirrorConfigs, MirrorPosition};
use ottla_format::command::{MirrorChange, TopicReversal};
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId, TopicName};
use ottla_service::MirrorService;
use uuid::Uuid;

use super::plan::MadePlan;
use crate::configs::generation_of;
use crate::error::{LinkError, LinkResult};
use crate::groups::{CopiedOffsets, store_offsets, store_share_starts};
use crate::inventory::{MirroredTopic, is_mirror_of, source_identity};
use crate::limits::CALLS_AT_ONCE;
use crate::points::{OldOwners, SAVED_MARK, forget_point, pause_pipelines};
use crate::reports::{LinkPlan, SurplusRange};
use crate::source::{
    EARLIEST, SourceCluster, SourceConfigs, SourceGroup, SourcePartition, SourceTopic,
};

/// The bytes of a topic's name that the name of its saved records keeps.
const SAVED_STEM_BYTES_MAX: usize = 220;

type MirrorPositions = BTreeMap<PartitionId, MirrorPosition>;

pub struct PlannedReversal {
    /// The place of its topic in the plan.
    pub place: usize,
    pub local: Arc<TopicInfo>,
    pub source: Arc<SourceTopic>,
    pub common_ends: Vec<Offset>,
    /// That of the source's topic.
    pub generation: Option<u64>,
    /// The partitions that lack the first records of their source.
    pub trimmed: BTreeSet<i32>,
}

/// Whether the source's topic was the mirror of this one, and is writable now.
pub fn was_taken_from(configs: &SourceConfigs, own_cluster: &str, local: &TopicInfo) -> bool {
    let identity = source_identity(own_cluster, Uuid::from_u128(local.id.0));
    !local.settings.is_mirrored
        && !configs.values.contains_key(MirrorConfigs::LINK)
        && configs.values.get(MirrorConfigs::SOURCE) == Some(&identity)
}

/// Whether this cluster has taken a topic back since the source took it. `identity` is that of the source's topic.
pub fn was_taken_back(
    own: &BTreeMap<String, String>,
    theirs: &BTreeMap<String, String>,
    identity: &str,
) -> bool {
    if own.get(MirrorConfigs::SOURCE).is_none_or(|source| source != identity) {
        return false;
    }
    if let Some((own, theirs)) = generation_of(own).zip(generation_of(theirs)) {
        return own > theirs;
    }
    // Below level 16 only the offsets tell. Equal ones leave the order open, and a refusal destroys nothing.
    let sum = |configs| {
        MirrorConfigs::switched_at(configs)
            .map(|ends| ends.iter().map(|end| i128::from(end.0)).sum::<i128>())
    };
    sum(own) >= sum(theirs)
}

/// Adds to a plan the records that its reversals would save, and their warnings.
pub async fn describe(
    reversals: &mut [PlannedReversal],
    source: &mut SourceCluster,
    mirrors: &MirrorService,
    plan: &mut LinkPlan,
) -> LinkResult<()> {
    let topics: Vec<_> = reversals.iter().map(|reversal| Arc::clone(&reversal.local)).collect();
    let positions = mirrors.positions(&topics).await?;
    let mut cut = Vec::new();
    for reversal in reversals {
        let surplus = surplus(&positions, reversal.local.id, &reversal.common_ends);
        cut.extend(
            (!surplus.is_empty()).then_some(reversal.place).map(|place| (place, surplus, reversal)),
        );
    }
    if cut.is_empty() {
        return Ok(());
    }
    plan.warnings.push(
        "a reversal that moves records gives their topic a new id: its table, its cuts, and the pipelines and \
         step inputs that stay and read it then fail, and its share groups start anew"
            .to_owned(),
    );
    plan.warnings.push(
        "everything else that the moved records have caused stays: outputs in topics that are not reversed, and the offsets \
         of groups that the source lacks. Reset such groups"
            .to_owned(),
    );
    let reversed: Vec<&TopicInfo> = topics.iter().map(|topic| &**topic).collect();
    let cut_topics = cut.iter().map(|(.., reversal)| reversal.local.id).collect();
    plan.warnings
        .extend(Box::pin(OldOwners::find(source, mirrors, &reversed)).await?.warnings(&cut_topics));
    let mut reversals = Vec::new();
    for (place, surplus, reversal) in cut {
        plan.topics[place].surplus = surplus;
        reversals.push(reversal);
    }
    find_trimmed(&mut reversals, source, &positions, mirrors.unrestricted().0.now().0).await?;
    for reversal in reversals
        .iter()
        .filter(|reversal| reversal.local.settings.keys_required || !reversal.trimmed.is_empty())
    {
        plan.warnings.push(format!(
            "topic {}: records that only this cluster has may have removed common ones, so their partitions are saved whole \
             and copied again from the start",
            reversal.local.name
        ));
    }
    Ok(())
}

/// Finds the partitions whose log start here is behind a record that the source has, and that is not too old.
async fn find_trimmed(
    reversals: &mut [&mut PlannedReversal],
    source: &mut SourceCluster,
    positions: &MirrorPositions,
    now_ms: i64,
) -> LinkResult<()> {
    /// A partition that has removed records here.
    struct TrimmedPartition {
        reversal: usize,
        source: SourcePartition,
        log_start: Offset,
    }
    let mut by_time: BTreeMap<i64, Vec<TrimmedPartition>> = BTreeMap::new();
    for (at, reversal) in reversals.iter().enumerate() {
        let kept_ms = reversal.local.settings.retention.and_then(|retention| retention.time_ms);
        let oldest = kept_ms.map_or(EARLIEST, |kept_ms| now_ms.saturating_sub(kept_ms).max(0));
        for partition in reversal.source.partitions() {
            let id =
                PartitionId { topic: reversal.local.id, index: PartitionIndex(partition.index) };
            if let Some(log_start) =
                positions.get(&id).map(|own| own.bounds.log_start).filter(|start| start.0 > 0)
            {
                by_time.entry(oldest).or_default().push(TrimmedPartition {
                    reversal: at,
                    source: partition,
                    log_start,
                });
            }
        }
    }
    for (time, trimmed) in by_time {
        let partitions: Vec<_> = trimmed.iter().map(|partition| partition.source.clone()).collect();
        for (partition, first) in trimmed.into_iter().zip(source.offsets(&partitions, time).await?)
        {
            if (Offset::ZERO..partition.log_start).contains(&first) {
                reversals[partition.reversal].trimmed.insert(partition.source.index);
            }
        }
    }
    Ok(())
}

/// Carries out the reversals of a paused link, and notes in their plan the records that they have saved.
///
/// With `was_interrupted`, an earlier attempt may have moved records.
pub async fn carry_out(
    MadePlan { plan, reversals }: &mut MadePlan,
    was_interrupted: bool,
    source: &mut SourceCluster,
    mirrors: &MirrorService,
) -> LinkResult<()> {
    let reversals = &reversals[..];
    let link = &Arc::clone(&source.link.name);
    let theirs = source.metadata().await?.topics;
    let groups = source.groups().await?;
    let reversed: Vec<&TopicInfo> = reversals.iter().map(|reversal| &*reversal.local).collect();
    pause_pipelines(mirrors, &reversed).await?;
    forget_point(mirrors, link).await?;
    let owners = Box::pin(OldOwners::find(source, mirrors, &reversed)).await?;
    // First, so that an interrupted reversal leaves no position beyond its records.
    let planned =
        reversals.iter().filter(|reversal| !plan.topics[reversal.place].surplus.is_empty());
    let planned: BTreeSet<TopicId> = planned.map(|reversal| reversal.local.id).collect();
    Box::pin(owners.withdraw(mirrors, &planned)).await?;
    let seconds = mirrors.unrestricted().0.now().0 / 1_000;
    let mut changes = Vec::new();
    for reversal in reversals {
        changes.push(reversal.apply(mirrors, link, &plan.source_cluster, seconds));
    }
    let saved_ids: Vec<TopicId> =
        stream::iter(changes).buffered(CALLS_AT_ONCE).try_collect().await?;
    let topics = mirrors.topics().await?;
    let by_name: BTreeMap<_, _> = topics.iter().map(|topic| (&topic.name, topic)).collect();
    let mut numberings = Vec::new();
    for reversal in reversals {
        // The worker does the same a moment later, and a failover may come first.
        if let Some((topic, theirs)) = by_name.get(&reversal.local.name).zip(reversal.generation) {
            let generation =
                (MirrorConfigs::GENERATION.to_owned(), theirs.saturating_add(1).to_string());
            numberings.push(mirrors.configure(topic, [generation].into()));
        }
    }
    stream::iter(numberings).buffered(CALLS_AT_ONCE).try_collect::<()>().await?;
    let is_saved: BTreeSet<TopicId> = saved_ids.iter().copied().collect();
    let saved: Vec<_> =
        topics.iter().filter(|topic| is_saved.contains(&topic.id)).cloned().collect();
    // Producers may have added records since the plan.
    let replaced = reversals.iter().map(|reversal| &reversal.local);
    let replaced =
        replaced.filter(|old| by_name.get(&old.name).is_some_and(|new| new.id != old.id));
    let replaced: BTreeSet<TopicId> = replaced.map(|old| old.id).collect();
    Box::pin(owners.withdraw(mirrors, &(&replaced - &planned))).await?;
    if was_interrupted || !saved.is_empty() {
        let mirrored =
            topics.iter().filter(|topic| is_mirror_of(topic, link)).filter_map(|local| {
                let source = Arc::clone(theirs.get(local.name.as_str())?);
                Some(MirroredTopic { source, local: Arc::clone(local) })
            });
        Box::pin(rewind(mirrors, link, &groups, &mirrored.collect::<Vec<_>>())).await?;
    }
    mirrors.confirm().await?;
    note_saved(reversals.iter().zip(saved_ids), &saved, mirrors, plan).await
}

/// Notes in a plan the records that its reversals have saved, each under this topic id.
async fn note_saved(
    saved_ids: impl Iterator<Item = (&PlannedReversal, TopicId)>,
    saved: &[Arc<TopicInfo>],
    mirrors: &MirrorService,
    plan: &mut LinkPlan,
) -> LinkResult<()> {
    let positions = mirrors.positions(saved).await?;
    let names: BTreeMap<TopicId, String> =
        saved.iter().map(|topic| (topic.id, topic.name.to_string())).collect();
    for (reversal, id) in saved_ids {
        let planned = &mut plan.topics[reversal.place];
        planned.surplus = surplus(&positions, id, &reversal.common_ends);
        planned.saved_in = names.get(&id).cloned();
    }
    Ok(())
}

/// Moves the groups that the source has to the log starts of these mirrors.
async fn rewind(
    mirrors: &MirrorService,
    link: &Arc<str>,
    groups: &[SourceGroup],
    topics: &[MirroredTopic],
) -> LinkResult<()> {
    let local: Vec<_> = topics.iter().map(|topic| Arc::clone(&topic.local)).collect();
    let positions = mirrors.positions(&local).await?;
    let mut copies = CopiedOffsets::of(groups, topics);
    for copy in copies.consumer_groups.iter_mut().chain(&mut copies.share_groups) {
        for (id, offset) in &mut copy.offsets {
            *offset =
                (positions.get(id).map_or(Offset::ZERO, |own| own.bounds.log_start), "".into());
        }
    }
    for copy in &copies.share_groups {
        // The worker reports a group that refuses.
        store_share_starts(mirrors, copy).await;
    }
    Ok(store_offsets(mirrors, link, copies.consumer_groups).await?)
}

impl PlannedReversal {
    /// Returns the id that the topic of the saved records has, if there are any.
    async fn apply(
        &self,
        mirrors: &MirrorService,
        link: &Arc<str>,
        cluster: &str,
        seconds: i64,
    ) -> LinkResult<TopicId> {
        let local = &self.local;
        let mut kept_ends = self.common_ends.clone();
        // Not those of the plan: producers may have added records since.
        let positions = mirrors.positions(std::slice::from_ref(local)).await?;
        let surplus = surplus(&positions, local.id, &self.common_ends);
        let is_compacted = if surplus.is_empty() {
            Vec::new()
        } else {
            mirrors.compacted_partitions(local).await?
        };
        let cut = surplus.iter().map(|range| range.partition);
        let compacted = cut.filter(|index| is_compacted.get(*index as usize) == Some(&true));
        for index in compacted.chain(self.trimmed.iter().copied()) {
            kept_ends.get_mut(index as usize).into_iter().for_each(|end| *end = Offset::ZERO);
        }
        let name = format!("{:.SAVED_STEM_BYTES_MAX$}{SAVED_MARK}{seconds}", local.name.as_str());
        let saved_id = mirrors.new_topic_id();
        let reversal = TopicReversal {
            topic: local.id,
            source: source_identity(cluster, self.source.id).into(),
            common_ends: kept_ends,
            new_id: mirrors.new_topic_id(),
            saved_id,
            saved_name: TopicName::new(&name).expect("it has only legal characters"),
        };
        let change = MirrorChange::Reverse { link: Arc::clone(link), reversal: Arc::new(reversal) };
        mirrors.change(change).await.map_err(|error| {
            let error = LinkError::from(error);
            LinkError::new(error.kind, format!("cannot reverse topic {}: {error}", local.name))
        })?;
        Ok(saved_id)
    }
}

/// The offsets of a topic behind the common ends.
fn surplus(
    positions: &MirrorPositions,
    topic: TopicId,
    common_ends: &[Offset],
) -> Vec<SurplusRange> {
    let id = |index| PartitionId { topic, index: PartitionIndex(index) };
    let ranges = positions.range(id(0)..=id(i32::MAX)).map(|(id, position)| {
        let partition = id.index.0;
        let common = common_ends.get(partition as usize).copied().unwrap_or_default();
        SurplusRange {
            partition,
            start: common.max(position.bounds.log_start).0,
            end: position.bounds.high_watermark.0,
        }
    });
    ranges.filter(|range| range.start < range.end).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(generation: Option<u64>, switched_at: &str) -> BTreeMap<String, String> {
        let always = [
            (MirrorConfigs::SOURCE, "west/1".to_owned()),
            (MirrorConfigs::SWITCHED_AT, switched_at.to_owned()),
        ];
        let generation = generation.map(|number| (MirrorConfigs::GENERATION, number.to_string()));
        always.into_iter().chain(generation).map(|(name, value)| (name.to_owned(), value)).collect()
    }

    #[test]
    fn of_two_topics_that_have_mirrored_each_other_the_later_switch_wins() {
        let is_later = |own, theirs| was_taken_back(&own, &theirs, "west/1");
        assert!(is_later(configs(Some(2), "10"), configs(Some(1), "10")));
        assert!(
            is_later(configs(Some(2), "4"), configs(Some(1), "10")),
            "a failback before all was copied again"
        );
        assert!(!is_later(configs(Some(2), "10"), configs(Some(3), "10")));
        assert!(is_later(configs(None, "20,1"), configs(None, "10,1")));
        assert!(!is_later(configs(Some(1), "10,1"), configs(None, "20,1")));
        assert!(
            !was_taken_back(&configs(Some(5), "9"), &configs(Some(1), "9"), "north/7"),
            "a mirror of a third cluster"
        );
    }
}

//! The comparison of both sides, record by record, in steps that each fit into a request.
//!
//! It covers the offsets that both sides have and have decided. Each side's broker says which transactions are aborted, as it
//! does for a consumer.

mod comparison;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::view::TopicInfo;
use ottla_control_api::{MirrorConfigs, PartitionBounds};
use ottla_env::{compiled_once, delay};
use ottla_model::{AclOperation, Offset, PartitionId, PartitionIndex};
use ottla_service::{Caller, MirrorService};
use tokio::time::Instant;

use self::comparison::{ComparedRange, MirrorComparison};
use super::{Links, distance, find, named_topics};
use crate::error::{LinkError, LinkResult};
use crate::inventory::{MirroredTopic, pending_check, source_identity, stop_notice};
use crate::limits::{
    DIFFERENCES_MAX, RETRY_PAUSE, STATUS_TIME_MAX, VERIFY_KEYS_MAX, VERIFY_PAGE_PARTITIONS,
    VERIFY_STEP_TIME,
};
use crate::reports::{VerifyCursor, VerifyStep};
use crate::source::{EARLIEST, LATEST, SourceCluster, SourcePartition, SourceTopic};

impl Links {
    /// One step of the comparison of these topics of a link, or of all. `from` is the `next` of the step before.
    #[compiled_once]
    pub async fn verify(
        &self,
        caller: &Caller,
        name: &str,
        topics: &[String],
        from: Option<VerifyCursor>,
    ) -> Result<VerifyStep, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        let link = self.open(&find(&mirrors, name).await?)?;
        let mut source = SourceCluster::new(&link);
        let metadata = source.metadata().await?;
        let mut step = VerifyStep::default();
        if from.is_none() && topics.is_empty() {
            step.differences =
                Box::pin(super::status::missing_topics(&mut source, &mirrors)).await?;
        }
        if from.is_none() {
            step.differences.extend(worker_notices(&mirrors, name, topics).await?);
        }
        let mut comparison =
            MirrorComparison { mirrors: &mirrors, source, step, prefetched: BTreeMap::new() };
        let mut pairs = Vec::new();
        for local in named_topics(&mirrors, name, topics).await? {
            if from.as_ref().is_some_and(|from| local.name.as_str() < from.topic.as_str()) {
                continue;
            }
            let name = local.name.as_str().strip_prefix(&link.settings.prefix).unwrap_or_default();
            let is_origin = |topic: &&Arc<SourceTopic>| {
                let identities =
                    [topic.id, Default::default()].map(|id| source_identity(&metadata.cluster, id));
                local
                    .configs
                    .get(MirrorConfigs::SOURCE)
                    .is_some_and(|known| identities.contains(known))
            };
            match metadata.topics.get(name).filter(is_origin) {
                Some(topic) => pairs.push(MirroredTopic { source: Arc::clone(topic), local }),
                None if from.is_some() => {}
                None => comparison.note(format!(
                    "topic {}: the source has deleted it, or has replaced it",
                    local.name
                )),
            }
        }
        comparison.step.next =
            Box::pin(compare_topics(&mut comparison, &pairs, from.as_ref())).await?;
        Ok(comparison.step)
    }
}

/// The mirrors that have stopped, and those whose keys are not checked after a short wait. The comparison of a compacted
/// topic cannot tell a missing tombstone from the progress of key compaction.
async fn worker_notices(
    mirrors: &MirrorService,
    link: &str,
    names: &[String],
) -> LinkResult<Vec<String>> {
    let deadline = Instant::now() + STATUS_TIME_MAX;
    loop {
        let topics = named_topics(mirrors, link, names).await?;
        let pending: Vec<String> = topics.iter().filter_map(|topic| pending_check(topic)).collect();
        if pending.is_empty() || Instant::now() >= deadline {
            let stopped = topics.iter().filter_map(|topic| stop_notice(topic));
            return Ok(stopped.chain(pending).take(DIFFERENCES_MAX).collect());
        }
        delay(RETRY_PAUSE).await;
    }
}

/// Compares topics for the time of one step, and at least some batches. Returns the place of the next step.
async fn compare_topics(
    comparison: &mut MirrorComparison<'_>,
    mut topics: &[MirroredTopic],
    from: Option<&VerifyCursor>,
) -> LinkResult<Option<VerifyCursor>> {
    let mut deadline = None;
    while !topics.is_empty() {
        let mut partitions = 0;
        let fitting = topics.iter().take_while(|topic| {
            partitions += topic.source.leaders.len();
            partitions <= VERIFY_PAGE_PARTITIONS
        });
        let page = topics.split_off(..fitting.count().max(1)).unwrap_or_default();
        let mut ranges = ranges_of(comparison, page, from).await?;
        for at in 0..ranges.len() {
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Ok(Some(ranges[at].cursor(false)));
            }
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + VERIFY_STEP_TIME);
            comparison.prefetch(&ranges[at..]).await?;
            let range = &mut ranges[at];
            comparison.step.uncompared_records =
                comparison.step.uncompared_records.saturating_add(range.uncompared);
            range.difference.take().into_iter().for_each(|line| comparison.note(line));
            while range.from < range.end {
                comparison.advance(range).await?;
                if range.from < range.end && Instant::now() >= deadline {
                    return Ok(Some(range.cursor(true)));
                }
            }
            comparison.finish(range).await?;
        }
    }
    Ok(None)
}

/// The ranges of some topics from a cursor on. The source is asked once for all of them.
async fn ranges_of(
    comparison: &mut MirrorComparison<'_>,
    topics: &[MirroredTopic],
    from: Option<&VerifyCursor>,
) -> LinkResult<Vec<ComparedRange>> {
    let partitions: Vec<SourcePartition> =
        topics.iter().flat_map(|topic| topic.source.partitions()).collect();
    let starts = comparison.source.offsets(&partitions, EARLIEST).await?;
    // Before the source's ends, so that a mirror that keeps up never seems longer than its source.
    let local: Vec<_> = topics.iter().map(|topic| Arc::clone(&topic.local)).collect();
    let positions = comparison.mirrors.positions(&local).await?;
    let ends = comparison.source.offsets(&partitions, LATEST).await?;
    let mut found = partitions.into_iter().zip(starts).zip(ends);
    let mut ranges = Vec::new();
    for MirroredTopic { source, local } in topics {
        let from = from.filter(|from| from.topic == local.name.as_str());
        let switched_at = MirrorConfigs::switched_at(&local.configs);
        for ((source, start), end) in found.by_ref().take(source.leaders.len()) {
            if from.is_some_and(|from| source.index < from.partition) {
                continue;
            }
            let id = PartitionId { topic: local.id, index: PartitionIndex(source.index) };
            let own = positions.get(&id).map(|position| position.bounds).unwrap_or_default();
            let copied = match &switched_at {
                Some(ends) => ends.get(source.index as usize).copied().unwrap_or_default(),
                None if !local.settings.is_mirrored => own.last_stable.min(end),
                None => own.last_stable,
            };
            let resumed = from.filter(|from| from.partition == source.index);
            ranges.push(range_of(local, source, BothEnds { own, copied, start, end }, resumed));
        }
    }
    Ok(ranges)
}

/// One partition on both sides.
struct BothEnds {
    own: PartitionBounds,
    /// The end of the decided records that have come from the source.
    copied: Offset,
    /// The log start and the end of the source.
    start: Offset,
    end: Offset,
}

fn range_of(
    local: &Arc<TopicInfo>,
    source: SourcePartition,
    ends: BothEnds,
    resumed: Option<&VerifyCursor>,
) -> ComparedRange {
    let BothEnds { own, copied, start, end } = ends;
    let from = start.max(own.log_start).max(Offset(resumed.map_or(0, |from| from.offset)));
    let begun_end = resumed.and_then(|from| from.end).map(Offset);
    let until = begun_end.unwrap_or(copied.min(end));
    let difference = if copied > end {
        Some(format!("{source}: the source ends at offset {end}, and its mirror at {copied}"))
    } else if !local.settings.is_mirrored && copied < end {
        Some(format!(
            "{source}: the source has got offsets {copied} to {} since the switch, and no link copies them",
            end.plus(-1)
        ))
    } else {
        None
    };
    let unmatched = resumed.iter().flat_map(|from| &from.unmatched).take(VERIFY_KEYS_MAX);
    ComparedRange {
        local: Arc::clone(local),
        id: PartitionId { topic: local.id, index: PartitionIndex(source.index) },
        source,
        from,
        end: until,
        unmatched: unmatched.map(|record| (record.key, Offset(record.offset))).collect(),
        uncompared: if begun_end.is_some() {
            0
        } else {
            distance(start, end).saturating_sub(distance(from, until))
        },
        difference: difference.filter(|_| begun_end.is_none()),
    }
}

//! The comparison of both sides, record by record, in steps that each fit into a request.
//!
//! It covers the offsets that both sides have and have decided. Each side's broker says which transactions are aborted, as it
//! does for a consumer.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::MirrorConfigs;
use ottla_control_api::view::TopicInfo;
use ottla_env::{compiled_once, delay};
use ottla_model::{AclOperation, Offset, PartitionId, PartitionIndex};
use ottla_service::{Caller, MirrorService};
use tokio::time::Instant;

use super::{Links, distance, find, named_topics};
use crate::error::{LinkError, LinkResult};
use crate::inventory::{pending_check, source_identity, stop_notice};
use crate::limits::{DIFFERENCES_MAX, RETRY_PAUSE, STATUS_TIME_MAX, VERIFY_STEP_TIME};
use crate::records::{ComparedRecords, OffsetContent};
use crate::reports::{VerifyCursor, VerifyStep};
use crate::source::{EARLIEST, LATEST, SourceCluster, SourcePartition, SourceTopic};

struct MirrorComparison<'a> {
    mirrors: &'a MirrorService,
    source: SourceCluster,
    step: VerifyStep,
    deadline: Instant,
}

/// A partition under comparison.
struct ComparedPartition<'a> {
    local: &'a TopicInfo,
    id: PartitionId,
    source: SourcePartition,
}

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
        let deadline = Instant::now() + VERIFY_STEP_TIME;
        let mut verification = MirrorComparison { mirrors: &mirrors, source, step, deadline };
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
            let Some(topic) = metadata.topics.get(name).filter(is_origin) else {
                verification
                    .note(format!("topic {}: the source does not have it any more", local.name));
                continue;
            };
            let from = from.as_ref().filter(|from| from.topic == local.name.as_str());
            Box::pin(verification.compare_topic(&local, topic, from)).await?;
            if verification.step.next.is_some() {
                break;
            }
        }
        Ok(verification.step)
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

impl MirrorComparison<'_> {
    async fn compare_topic(
        &mut self,
        local: &Arc<TopicInfo>,
        topic: &Arc<SourceTopic>,
        from: Option<&VerifyCursor>,
    ) -> LinkResult<()> {
        let partitions: Vec<SourcePartition> = topic.partitions().collect();
        let starts = self.source.offsets(&partitions, EARLIEST).await?;
        let ends = self.source.offsets(&partitions, LATEST).await?;
        let positions = self.mirrors.positions(std::slice::from_ref(local)).await?;
        let switched_at = MirrorConfigs::switched_at(&local.configs);
        let has_own_records = !local.settings.is_mirrored;
        for ((source, source_start), source_end) in partitions.into_iter().zip(starts).zip(ends) {
            if from.is_some_and(|from| source.index < from.partition) {
                continue;
            }
            let id = PartitionId { topic: local.id, index: PartitionIndex(source.index) };
            let own = positions.get(&id).map(|position| position.bounds).unwrap_or_default();
            let copied = match &switched_at {
                Some(ends) => ends.get(source.index as usize).copied().unwrap_or_default(),
                None if has_own_records => own.last_stable.min(source_end),
                None => own.last_stable,
            };
            let resumed = from.filter(|from| from.partition == source.index);
            let mut offset =
                source_start.max(own.log_start).max(Offset(resumed.map_or(0, |from| from.offset)));
            let end = resumed.and_then(|from| from.end).map_or(copied.min(source_end), Offset);
            if resumed.is_none_or(|from| from.end.is_none()) {
                let uncompared =
                    distance(source_start, source_end).saturating_sub(distance(offset, end));
                self.step.uncompared_records =
                    self.step.uncompared_records.saturating_add(uncompared);
                if copied > source_end {
                    self.note(format!("{source}: the source ends at offset {source_end}, and its mirror at {copied}"));
                } else if has_own_records && copied < source_end {
                    self.note(format!(
                        "{source}: the source has got offsets {copied} to {} since the switch, and no link copies them",
                        source_end.plus(-1)
                    ));
                }
            }
            let compared = ComparedPartition { local, id, source };
            while offset < end {
                offset = self.compare(&compared, offset, end).await?;
                if Instant::now() >= self.deadline {
                    let topic = local.name.to_string();
                    self.step.next = Some(VerifyCursor {
                        topic,
                        partition: id.index.0,
                        offset: offset.0,
                        end: Some(end.0),
                    });
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Compares some batches from an offset on, and returns the next offset.
    async fn compare(
        &mut self,
        compared: &ComparedPartition<'_>,
        from: Offset,
        end: Offset,
    ) -> LinkResult<Offset> {
        let source = &compared.source;
        let theirs = ComparedRecords::of_source(&mut self.source, source, from).await?;
        let own = ComparedRecords::of_mirror(self.mirrors, compared.id, from).await?;
        let (own, theirs) = match own.and_then(|own| Ok((own, theirs?))) {
            Ok(decoded) => decoded,
            Err(reason) => {
                self.note(format!(
                    "{source}: cannot decode the records from offset {from} on: {reason}"
                ));
                return Ok(end);
            }
        };
        let Some(until) =
            own.end.min(theirs.end).map(|until| until.min(end)).filter(|until| *until > from)
        else {
            self.step.uncompared_records += distance(from, end);
            return Ok(end);
        };
        let offsets = own.by_offset.range(from..until).chain(theirs.by_offset.range(from..until));
        for offset in offsets.map(|(offset, _)| offset).collect::<BTreeSet<_>>() {
            let difference = match (own.by_offset.get(offset), theirs.by_offset.get(offset)) {
                (Some(own), Some(theirs)) if own == theirs => {
                    self.step.equal_records +=
                        u64::from(matches!(own, OffsetContent::Record { .. }));
                    continue;
                }
                (Some(_), Some(_)) => "the records differ",
                _ if compared.local.settings.keys_required => {
                    self.step.compacted_records += 1;
                    continue;
                }
                (Some(_), None) => "only the mirror has a record",
                (None, _) => "only the source has a record",
            };
            self.step.different_records += 1;
            self.note(format!("{source}, offset {offset}: {difference}"));
        }
        Ok(until)
    }

    fn note(&mut self, difference: String) {
        if self.step.differences.len() < DIFFERENCES_MAX {
            self.step.differences.push(difference);
        }
    }
}

//! Extents, trims, merges and configs of the naive model.

use ottla_control_api::OFFSETS_TOPIC_ID;
use ottla_format::command::*;
use ottla_model::*;

use super::{Model, Partition, StoredBatch};

/// Base, end, object, position, length, time.
type ModelExtent = (i64, i64, u64, u64, u64, Option<TimestampMs>);

impl Model {
    fn partition_mut(&mut self, id: PartitionId) -> Option<&mut Partition> {
        let index = usize::try_from(id.index.0).ok()?;
        self.topics.get_mut(&id.topic.0)?.partitions.get_mut(index)
    }

    pub(super) fn trim(&mut self, trim: &PartitionTrim) -> Result<Offset, TrimRefusal> {
        let partition = self.partition_mut(trim.partition).ok_or(TrimRefusal::UnknownPartition)?;
        if trim.log_start.0 > partition.end {
            return Err(TrimRefusal::BehindEnd { end: Offset(partition.end) });
        }
        partition.log_start = partition.log_start.max(trim.log_start.0);
        let (log_start, end) = (partition.log_start, partition.end);
        let extents = partition.extents();
        let first = extents.iter().find(|extent| extent.1 > log_start).map_or(end, |e| e.0);
        partition.batches.retain(|batch| batch.base >= first);
        Ok(Offset(log_start))
    }

    pub(super) fn merge(
        &mut self,
        job: JobId,
        merge: &CommitMerge,
        inputs: &[ObjectId],
    ) -> Result<MergeOutcome, Fenced> {
        if !self.holds_lease(job, merge.lease) {
            return Err(Fenced);
        }
        let lease = self.leases.get_mut(&job).ok_or(Fenced)?;
        if lease.nonce.is_none() || merge.output.0 < lease.next {
            return Ok(MergeOutcome::DecidedEarlier);
        }
        lease.next = merge.output.0 + 1;
        let object = self.objects;
        self.objects += 1;
        let mut extents = 0;
        for run in merge.extents.chunk_by(MergedExtent::is_followed_by) {
            if let Some(partition) = self.partition_mut(run[0].partition) {
                extents += partition.merge(object, run, inputs);
            }
        }
        Ok(MergeOutcome::Committed { extents })
    }

    /// Whether a partition is a stored one, or from level 9 on one of the offsets topic.
    pub(super) fn has_partition(&self, id: PartitionId) -> bool {
        let is_internal = id.topic == OFFSETS_TOPIC_ID && (0..50).contains(&id.index.0);
        self.partition(id).is_some() || (is_internal && self.level() >= FeatureLevel(9))
    }

    pub(super) fn assign(&mut self, assign: &AssignReplicas) -> Result<(), AssignRefusal> {
        if !self.has_partition(PartitionId { topic: assign.topic, index: PartitionIndex(0) }) {
            return Err(AssignRefusal::UnknownTopic);
        }
        if assign.partitions.keys().any(|index| *index < 0) {
            return Err(AssignRefusal::InvalidPartition);
        }
        let assignment = self.assignments.entry(assign.topic).or_default();
        assignment.extend(assign.partitions.clone());
        assignment.retain(|_, replicas| !replicas.is_empty());
        self.assignments.retain(|_, assignment| !assignment.is_empty());
        Ok(())
    }

    /// The only config of the model's topics is that of their timestamps.
    pub(super) fn configure(&mut self, change: &ChangeTopicConfigs) -> CommandReply {
        let Some(topic) = self.topics.get_mut(&change.topic.0) else {
            return CommandReply::TopicConfigsChanged(false);
        };
        if change.expected.values().any(|expected| *expected != topic.timestamps) {
            return CommandReply::ConfigsDiffer;
        }
        if let Some(value) = change.changes.get("message.timestamp.type") {
            topic.timestamps = value.clone();
        }
        CommandReply::TopicConfigsChanged(true)
    }
}

impl Partition {
    /// Replaces extents by a run of merged ones, if it fits. Returns how many are in use.
    fn merge(&mut self, object: u64, run: &[MergedExtent], inputs: &[ObjectId]) -> u32 {
        let extents = self.extents();
        let begin = run[0].base_offset.0;
        let end = run[run.len() - 1].last_offset().0 + 1;
        let kept = run.iter().filter(|extent| extent.last_offset().0 >= self.log_start);
        let kept: Vec<_> = kept.collect();
        let replaced: Vec<_> = extents.iter().filter(|e| e.1 > begin && e.0 < end).collect();
        let (Some(first), Some(last)) = (replaced.first(), replaced.last()) else { return 0 };
        let begins = first.0 == begin || begin <= extents[0].0;
        let are_inputs = replaced.iter().all(|extent| inputs.contains(&ObjectId(extent.2)));
        if kept.is_empty() || !begins || last.1 != end || !are_inputs {
            return 0;
        }
        let first = first.0;
        self.batches.retain(|batch| batch.base < first || batch.base >= end);
        self.batches.extend(kept.iter().map(|extent| StoredBatch {
            base: extent.base_offset.0,
            object,
            position: extent.position.0,
            length: u64::from(extent.length),
            records: i64::from(extent.last_offset_delta) + 1,
            append_time: None,
            is_merged: true,
        }));
        self.batches.sort_by_key(|batch| batch.base);
        kept.len() as u32
    }

    /// The extents that the batches must form.
    pub(in super::super) fn extents(&self) -> Vec<ModelExtent> {
        let mut extents: Vec<ModelExtent> = Vec::new();
        for batch in &self.batches {
            match extents.last_mut() {
                Some((_, end, object, position, length, _))
                    if *object == batch.object
                        && *position + *length == batch.position
                        && !batch.is_merged =>
                {
                    *end += batch.records;
                    *length += batch.length;
                }
                _ => extents.push((
                    batch.base,
                    batch.base + batch.records,
                    batch.object,
                    batch.position,
                    batch.length,
                    batch.append_time,
                )),
            }
        }
        extents
    }
}

//! The offsets with which the workers of a pipeline's stage begin.
//!
//! By default, a consumer without a valid offset begins at the end, and so would skip tasks. That happens in a new
//! partition, after the group's offsets have expired, and after retention has passed them.

use std::collections::BTreeMap;

use ottla_format::command::CommittedOffset;
use ottla_format::owned::PipelineNames;
use ottla_groups::GroupError;
use ottla_model::{
    GroupId, LeaderEpoch, NamespaceName, PartitionId, PartitionIndex, TopicId, TransactionalId,
};

use super::GroupService;

/// The task topic of a group that has the name of a stage's consumer group, and the stored id of that pipeline.
pub(super) fn task_topic_of(group: &GroupId) -> Option<(String, TransactionalId)> {
    let (namespace, name) = NamespaceName::split(group.as_str());
    let names = PipelineNames::of_consumer_group(name)?;
    let (stage, _) = name.strip_prefix(&names.prefix())?.split_once('.')?;
    let id = format!("{}{}", namespace.prefix(), names.transactional_id());
    Some((names.task_topic(stage), TransactionalId::from(&*id)))
}

impl GroupService<'_> {
    /// Gives each partition of a task topic at least the offset of its first record, if the pipeline exists.
    pub(super) async fn begin_at_first_tasks(
        self,
        pipeline: &TransactionalId,
        topic: TopicId,
        offsets: &mut BTreeMap<PartitionId, CommittedOffset>,
    ) -> Result<(), GroupError> {
        let Some(service) = self.service else { return Ok(()) };
        if !service.is_pipeline(pipeline).await.map_err(|_| GroupError::Loading)? {
            return Ok(());
        }
        let partitions = service.growth().partitions(topic).await;
        for (index, (bounds, _)) in (0..).zip(partitions.map_err(|_| GroupError::Loading)?) {
            let id = PartitionId { topic, index: PartitionIndex(index) };
            if offsets.get(&id).is_none_or(|committed| committed.offset < bounds.log_start) {
                let first = CommittedOffset {
                    offset: bounds.log_start,
                    leader_epoch: LeaderEpoch::NONE.0,
                    metadata: "".into(),
                };
                offsets.insert(id, first);
            }
        }
        Ok(())
    }
}

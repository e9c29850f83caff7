//! The offsets that an engine commits for the consumer group of a stage.

use std::collections::BTreeMap;

use ottla_model::Offset;
use ottla_service::records::CommittedOffset;
use ottla_service::{CommitAuthor, CommitTransaction, PartitionsOf};

use super::PipelineAccess;
use crate::error::{PipelineError, PipelineResult};

impl PipelineAccess<'_> {
    /// Commits offsets by partition. Without a transaction, a group that has members refuses them.
    pub async fn commit_task_offsets(
        self,
        stage: &str,
        offsets: BTreeMap<i32, i64>,
        transaction: Option<CommitTransaction>,
    ) -> PipelineResult<()> {
        let group = self.names.consumer_group(stage);
        let offsets = offsets.into_iter().map(|(partition, offset)| {
            (
                partition,
                CommittedOffset { offset: Offset(offset), leader_epoch: -1, metadata: "".into() },
            )
        });
        let offsets = PartitionsOf::new(self.names.task_topic(stage), offsets);
        let author = CommitAuthor {
            member_id: "".into(),
            instance_id: None,
            generation: -1,
            supports_group_id_not_found: true,
            transaction,
        };
        let groups = self.service.groups(self.caller);
        let results = groups.commit_offsets(group.as_str().into(), author, vec![offsets]).await;
        let mut results = results.into_iter().flat_map(|topic| topic.partitions);
        match results.find_map(|(_, result)| result.err()) {
            Some(kind) => Err(PipelineError::during(&format!("set the offsets of {group}"), kind)),
            None => Ok(()),
        }
    }
}

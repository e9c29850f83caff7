//! The Streams groups that more partitions of a topic would stop.
//!
//! Internal topics keep their partitions, and joined topics need equal numbers. A group without members counts too: its
//! application could not start again. Any broker can answer, because it reads the stored groups.

use ottla_format::command::GroupKind;
use ottla_model::{GroupId, TopicId};
use tokio::time::Instant;

use super::metadata::decode_application;
use crate::limits::LOAD_WAIT;
use crate::lookup::read_group;
use crate::{GroupCoordinator, GroupError};

impl GroupCoordinator {
    /// A Streams group of any namespace whose topology would conflict with `total` partitions in a topic. `suspect`
    /// is tried first, so a repeated question costs one read.
    pub async fn streams_group_stopped_by(
        &self,
        topic: TopicId,
        total: i32,
        suspect: Option<&GroupId>,
    ) -> Result<Option<GroupId>, GroupError> {
        if let Some(group) = suspect
            && self.is_stopped_by(group, topic, total).await?
        {
            return Ok(Some(group.clone()));
        }
        let mut after = None;
        loop {
            let page = self.list_page(after, Instant::now() + LOAD_WAIT).await?;
            let Some(last) = page.last() else { return Ok(None) };
            after = Some(last.id.clone());
            for group in page {
                if group.kind == GroupKind::Streams
                    && self.is_stopped_by(&group.id, topic, total).await?
                {
                    return Ok(Some(group.id));
                }
            }
        }
    }

    async fn is_stopped_by(
        &self,
        group: &GroupId,
        grown: TopicId,
        total: i32,
    ) -> Result<bool, GroupError> {
        let deadline = Instant::now() + LOAD_WAIT;
        let stored = read_group(&*self.control, &self.random, group, deadline).await?;
        // A group of another kind has no application.
        let Some(Ok((topology, _))) = stored.metadata.as_ref().map(decode_application) else {
            return Ok(false);
        };
        let topics = self.parts(group).catalog;
        let before = topology.configure(&|name| Some(topics.topic(name)?.partitions));
        let after = topology.configure(&|name| {
            let topic = topics.topic(name)?;
            Some(if topic.id == grown { total } else { topic.partitions })
        });
        Ok(after.has_conflict() && !before.has_conflict())
    }
}

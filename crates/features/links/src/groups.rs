//! The offsets of the source's groups, in the terms of the mirrored topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::command::{CopiedGroup, MirrorChange};
use ottla_model::{GroupId, NamespaceName, PartitionId, PartitionIndex, printable};
use ottla_service::{MirrorService, ServiceError};

use crate::error::RESERVED_NAME;
use crate::inventory::MirroredTopic;
use crate::limits::OFFSETS_PER_COMMAND;
use crate::source::SourceGroup;

/// The groups that have offsets in some mirrors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopiedOffsets {
    pub consumer_groups: Vec<CopiedGroup>,
    /// Their offsets are start offsets, without metadata.
    pub share_groups: Vec<CopiedGroup>,
    /// A line for each group that cannot be copied.
    pub problems: Vec<String>,
}

impl CopiedOffsets {
    pub fn of(groups: &[SourceGroup], topics: &[MirroredTopic]) -> Self {
        let by_name: BTreeMap<&str, &MirroredTopic> =
            topics.iter().map(|topic| (&*topic.source.name, topic)).collect();
        let mut copied = Self::default();
        for group in groups {
            let mut offsets = BTreeMap::new();
            for (name, partitions) in &group.offsets {
                let Some(topic) = by_name.get(name.as_str()) else { continue };
                let id = |index: i32| PartitionId {
                    topic: topic.local.id,
                    index: PartitionIndex(index),
                };
                offsets
                    .extend(partitions.iter().map(|(index, offset)| (id(*index), offset.clone())));
            }
            let copy = CopiedGroup { group: GroupId::from(group.id.as_str()), offsets };
            let mut refuse = |reason: &dyn std::fmt::Display| {
                copied.problems.push(group_problem(&copy.group, reason));
            };
            match copy.check_texts() {
                _ if group.is_denied() => {
                    refuse(&"the link needs DESCRIBE on it, or an exclusion of it")
                }
                _ if group.is_unsupported() => {
                    refuse(
                        &"the source does not tell the progress of share groups: exclude the group",
                    );
                }
                _ if copy.offsets.is_empty() => {}
                _ if NamespaceName::is_reserved(&group.id) => refuse(&RESERVED_NAME),
                Ok(()) if group.is_share => copied.share_groups.push(copy),
                Ok(()) => copied.consumer_groups.push(copy),
                Err(too_long) => refuse(&too_long),
            }
        }
        copied
    }

    /// The groups of both kinds.
    pub fn all(&self) -> impl Iterator<Item = &CopiedGroup> {
        self.consumer_groups.iter().chain(&self.share_groups)
    }
}

pub fn group_problem(group: &GroupId, reason: &dyn std::fmt::Display) -> String {
    format!("group {:.255}: {reason}", printable(group.as_str()))
}

/// Removes the first groups that fit into one command, at least one.
pub fn take_command(groups: &mut Vec<CopiedGroup>) -> Vec<CopiedGroup> {
    let mut offsets = 0;
    let fitting = groups.iter().take_while(|group| {
        offsets += group.offsets.len();
        offsets <= OFFSETS_PER_COMMAND
    });
    let count = fitting.count().max(1).min(groups.len());
    groups.drain(..count).collect()
}

/// Stores offsets of consumer groups.
pub async fn store_offsets(
    mirrors: &MirrorService,
    link: &Arc<str>,
    mut groups: Vec<CopiedGroup>,
) -> Result<(), ServiceError> {
    while !groups.is_empty() {
        let groups = take_command(&mut groups);
        mirrors.change(MirrorChange::CopyOffsets { link: Arc::clone(link), groups }).await?;
    }
    Ok(())
}

/// Replaces the start offsets of a share group. Returns a line if the group refuses them.
pub async fn store_share_starts(mirrors: &MirrorService, copy: &CopiedGroup) -> Option<String> {
    let starts = copy.offsets.iter().map(|(id, (start, _))| (*id, *start)).collect();
    let error = mirrors.copy_share_starts(&copy.group, starts, true).await.err()?;
    Some(group_problem(&copy.group, &format!("its start offsets cannot follow: {error}")))
}

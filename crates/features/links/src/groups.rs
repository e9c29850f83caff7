//! The offsets of the source's groups, in the terms of the mirrored topics.

use std::collections::BTreeMap;

use ottla_format::command::CopiedGroup;
use ottla_model::{GroupId, NamespaceName, PartitionId, PartitionIndex, printable};

use crate::error::RESERVED_NAME;
use crate::inventory::MirroredTopic;
use crate::source::SourceGroup;

/// The groups with offsets in these topics, and a line for each group that cannot be copied.
pub fn copied_groups(
    groups: &[SourceGroup],
    topics: &[MirroredTopic],
) -> (Vec<CopiedGroup>, Vec<String>) {
    let by_name: BTreeMap<&str, &MirroredTopic> =
        topics.iter().map(|topic| (&*topic.source.name, topic)).collect();
    let mut copied = Vec::new();
    let mut problems = Vec::new();
    for group in groups {
        let mut offsets = BTreeMap::new();
        for (name, partitions) in &group.offsets {
            let Some(topic) = by_name.get(name.as_str()) else { continue };
            let id =
                |index: i32| PartitionId { topic: topic.local.id, index: PartitionIndex(index) };
            offsets.extend(partitions.iter().map(|(index, offset)| (id(*index), offset.clone())));
        }
        let copy = CopiedGroup { group: GroupId::from(group.id.as_str()), offsets };
        let mut refuse = |reason: &dyn std::fmt::Display| {
            problems.push(format!("group {:.255}: {reason}", printable(&group.id)));
        };
        match copy.check_texts() {
            _ if group.is_denied => refuse(&"the link needs DESCRIBE on it, or an exclusion of it"),
            _ if copy.offsets.is_empty() => {}
            _ if NamespaceName::is_reserved(&group.id) => refuse(&RESERVED_NAME),
            Ok(()) => copied.push(copy),
            Err(too_long) => refuse(&too_long),
        }
    }
    (copied, problems)
}

//! The log starts of the source, which follow on request.

use std::sync::Arc;

use ottla_format::command::PartitionTrim;
use ottla_service::MirrorService;

use crate::error::LinkResult;
use crate::inventory::MirroredTopic;
use crate::source::{EARLIEST, SourceCluster};

/// The trims that give mirrors the log starts of their source, as far as the mirrors reach. None without the request.
pub async fn due_trims(
    source: &mut SourceCluster,
    mirrors: &MirrorService,
    topics: &[MirroredTopic],
) -> LinkResult<Vec<PartitionTrim>> {
    if !source.link.settings.log_start {
        return Ok(Vec::new());
    }
    let (ids, partitions): (Vec<_>, Vec<_>) =
        topics.iter().flat_map(MirroredTopic::partitions).unzip();
    let starts = source.offsets(&partitions, EARLIEST).await?;
    let local: Vec<_> = topics.iter().map(|topic| Arc::clone(&topic.local)).collect();
    let positions = mirrors.positions(&local).await?;
    let mut due = Vec::new();
    for ((partition, theirs), start) in ids.into_iter().zip(partitions).zip(starts) {
        let Some(bounds) = positions.get(&partition).map(|own| own.bounds) else { continue };
        let log_start = start.min(bounds.last_stable);
        if log_start > bounds.log_start {
            due.push((theirs.topic, PartitionTrim { partition, log_start }));
        }
    }
    if !due.is_empty() {
        // The offsets are by name, and a topic may be a new one by now.
        let present = source.metadata().await?.topics;
        due.retain(|(topic, _)| present.get(&topic.name).is_some_and(|now| now.id == topic.id));
    }
    Ok(due.into_iter().map(|(_, trim)| trim).collect())
}

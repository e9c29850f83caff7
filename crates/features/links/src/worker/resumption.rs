//! The look at a stopped mirror whose source may be intact after all.
//!
//! A source can seem shorter, or seem to be another topic, for a while: behind a wrong address, or while its replicas
//! return. The mirror continues once the source has the same topic, and the last copied record of the partition in doubt.
//! The copier then verifies all other partitions, as after every start.

use std::sync::Arc;

use ottla_control_api::MirrorConfigs;
use ottla_control_api::view::TopicInfo;
use ottla_model::{PartitionId, PartitionIndex};
use ottla_service::MirrorService;

use crate::error::LinkResult;
use crate::inventory::source_identity;
use crate::records::ComparedRecords;
use crate::source::{SourceCluster, SourceFetch, SourceTopic};

/// The reason to stop a mirror whose source has another topic of its name. Release 0.4.0 has stored these texts too.
pub const RECREATED: &str = "the source has deleted the topic and created it again";

/// The part of a reason that follows the partition of a truncation.
pub const TRUNCATED: &str = ": the source has truncated records that are copied";

/// Whether a stopped mirror can continue.
pub async fn is_source_intact(
    source: &mut SourceCluster,
    mirrors: &MirrorService,
    theirs: &Arc<SourceTopic>,
    local: &Arc<TopicInfo>,
) -> LinkResult<bool> {
    let identity =
        source.link.cluster.as_deref().map(|cluster| source_identity(cluster, theirs.id));
    let reason = local.configs.get(MirrorConfigs::STOPPED).map_or("", String::as_str);
    if local.configs.get(MirrorConfigs::SOURCE) != identity.as_ref() {
        return Ok(false);
    }
    let Some(index) = truncated_partition(reason) else { return Ok(reason == RECREATED) };
    let Some(partition) = theirs.partitions().find(|partition| partition.index == index) else {
        return Ok(false);
    };
    let id = PartitionId { topic: local.id, index: PartitionIndex(index) };
    let positions = mirrors.positions(std::slice::from_ref(local)).await?;
    let Some(bounds) = positions.get(&id).map(|own| own.bounds) else { return Ok(false) };
    let last = bounds.high_watermark.plus(-1);
    if last < bounds.log_start {
        return Ok(false);
    }
    let own = mirrors.read(id, last, 1, ottla_service::IsolationLevel::ReadUncommitted).await?;
    let found = source.read_uncommitted(SourceFetch { partition, offset: last }).await?;
    let own = ComparedRecords::of(&own.records.pieces.concat().into(), Vec::new());
    let found = ComparedRecords::of(&found.records, Vec::new());
    Ok(own.ok().zip(found.ok()).is_some_and(|(own, found)| {
        own.by_offset.contains_key(&last)
            && found.by_offset.contains_key(&last)
            && !own.contradicts(&found)
    }))
}

fn truncated_partition(reason: &str) -> Option<i32> {
    reason.split_once(TRUNCATED)?.0.strip_prefix("partition ")?.parse().ok()
}

//! `ottla topic describe --storage`: the places of a topic's records.

use std::collections::BTreeMap;

use ottla_control_api::{ExtentTotals, KnownObject};
use ottla_format::state::record_level;
use ottla_model::{NamespaceName, ObjectId, TopicId};
use serde::Serialize;

use super::topic_holders::{TopicHolder, topic_holders};
use crate::access::{ControlAccess, pages};
use crate::error::OperationError;

/// The records of a topic that have been through as many merges.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicLevel {
    /// The number of merges.
    pub level: u8,
    /// The number of objects with these records.
    pub objects: u64,
    /// The number of the topic's extents in them.
    pub extents: u64,
    /// The size of these extents.
    pub live_bytes: u64,
    /// The topic's part of the bytes in these objects that no record needs.
    pub dead_bytes: u64,
}

/// The places of a topic's records, and the reasons why they stay.
#[derive(Debug)]
pub struct TopicStorageReport {
    /// Its records by level.
    pub levels: Vec<TopicLevel>,
    /// Their holders.
    pub holders: Vec<TopicHolder>,
}

/// Sums a topic's records by level, and lists their holders. `None`: no topic has this name.
///
/// # Errors
/// When the control plane or the store does not answer.
pub async fn topic_storage(
    access: &ControlAccess,
    name: &str,
) -> Result<Option<TopicStorageReport>, OperationError> {
    let mut objects = access.objects().await?;
    objects.retain(|object| object.extents > 0);
    let topics = access.topics().await?;
    let names = access.without_aliases(vec![name.to_owned()], &topics).await?;
    let Some(topic) = topics.iter().find(|topic| topic.name.as_str() == names[0]) else {
        return Ok(None);
    };
    let levels = levels(&objects, &extents_of(access, topic.topic, &objects).await?);
    let namespace = NamespaceName::of_stored(topic.name.as_str());
    let holders = topic_holders(access, topic.topic, &namespace).await?;
    Ok(Some(TopicStorageReport { levels, holders }))
}

/// The extents of a topic in each object that has some.
async fn extents_of(
    access: &ControlAccess,
    topic: TopicId,
    objects: &[KnownObject],
) -> Result<BTreeMap<ObjectId, ExtentTotals>, OperationError> {
    let mut found: BTreeMap<ObjectId, ExtentTotals> = BTreeMap::new();
    for objects in pages(objects) {
        let plan = access.extents_in(objects).await?;
        for extent in plan.extents.iter().filter(|extent| extent.partition.topic == topic) {
            let Some(object) = plan.inputs.get(extent.input as usize) else { continue };
            let totals = found.entry(object.id).or_default();
            totals.extents += 1;
            totals.bytes += u64::from(extent.length);
        }
    }
    Ok(found)
}

/// Sums by level. Dead bytes of an object count for its topics by the length of their records in it.
fn levels(objects: &[KnownObject], of_topic: &BTreeMap<ObjectId, ExtentTotals>) -> Vec<TopicLevel> {
    let mut levels: BTreeMap<u8, TopicLevel> = BTreeMap::new();
    for object in objects {
        let Some(totals) = of_topic.get(&object.id) else { continue };
        // An index object stands for the objects that it pins.
        let dead =
            if object.is_index() { 0 } else { object.size.saturating_sub(object.live_bytes) };
        let dead = u128::from(dead);
        let share = dead * u128::from(totals.bytes) / u128::from(object.live_bytes.max(1));
        let level = levels.entry(record_level(object.level)).or_default();
        level.level = record_level(object.level);
        level.objects += 1;
        level.extents += totals.extents;
        level.live_bytes += totals.bytes;
        level.dead_bytes += u64::try_from(share).unwrap_or(u64::MAX);
    }
    levels.into_values().collect()
}

#[cfg(test)]
mod tests {
    use ottla_model::{Attempt, JobId, JobOutput, LeaseNonce, ObjectName};

    use super::*;

    #[test]
    fn dead_bytes_are_shared_by_the_topics_of_an_object() {
        let object = |id: u64, level, live_bytes| KnownObject {
            id: ObjectId(id),
            name: ObjectName::merged(JobId(1), LeaseNonce(1), JobOutput(0), Attempt(0)),
            size: 100,
            live_bytes,
            extents: 4,
            level,
            condemned_at: None,
        };
        let objects = [object(1, 0, 100), object(2, 2, 50), object(3, 2, 80)];
        let totals = |extents, bytes| ExtentTotals { extents, bytes };
        let of_topic = [(ObjectId(1), totals(1, 30)), (ObjectId(2), totals(2, 25))].into();
        let level = |level, extents, live_bytes, dead_bytes| TopicLevel {
            level,
            objects: 1,
            extents,
            live_bytes,
            dead_bytes,
        };
        assert_eq!(levels(&objects, &of_topic), [level(0, 1, 30, 0), level(2, 2, 25, 25)]);
    }
}

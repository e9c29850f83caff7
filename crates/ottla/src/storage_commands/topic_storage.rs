//! `ottla topic describe --storage`: the places of a topic's records.

use std::collections::BTreeMap;

use ottla_control_api::{ExtentTotals, KnownObject};
use ottla_model::ObjectId;
use serde::Serialize;

use super::objects::with_access;
use crate::cli::args::SettingArgs;
use crate::exit::{Failure, NOT_FOUND};
use crate::output::{OutputFormat, human_bytes, print_json, print_rows};
use ottla_operations::access::{ClusterAccess, pages};

/// The records of a topic that have been through as many merges.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicLevel {
    level: u8,
    objects: u64,
    extents: u64,
    live_bytes: u64,
    /// The topic's part of the bytes in these objects that no record needs.
    dead_bytes: u64,
}

/// Prints where the records of a topic are.
pub fn describe_storage(
    name: &str,
    output: OutputFormat,
    settings: SettingArgs,
) -> Result<(), Failure> {
    with_access(settings, async |access| {
        let mut objects = access.objects().await?;
        objects.retain(|object| object.extents > 0);
        let levels = levels(&objects, &extents_of(access, name, &objects).await?);
        if output == OutputFormat::Json {
            return print_json("TopicLevel", &levels);
        }
        let row = |level: &TopicLevel| {
            [
                level.level.to_string(),
                level.objects.to_string(),
                level.extents.to_string(),
                human_bytes(level.live_bytes),
                human_bytes(level.dead_bytes),
            ]
        };
        print_rows([">LEVEL", ">OBJECTS", ">EXTENTS", ">LIVE", ">DEAD"], levels.iter().map(row))
    })
}

/// The extents of a topic in each object that has some.
async fn extents_of(
    access: &ClusterAccess,
    name: &str,
    objects: &[KnownObject],
) -> Result<BTreeMap<ObjectId, ExtentTotals>, Failure> {
    let topics = access.topics().await?;
    let topic = topics.iter().find(|topic| topic.name.as_str() == name).map(|topic| topic.topic);
    let missing = || Failure::new(format!("there is no topic {name}")).with_code(NOT_FOUND);
    let topic = topic.ok_or_else(missing)?;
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
        let dead = u128::from(object.size.saturating_sub(object.live_bytes));
        let share = dead * u128::from(totals.bytes) / u128::from(object.live_bytes.max(1));
        let level = levels.entry(object.level).or_default();
        level.level = object.level;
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

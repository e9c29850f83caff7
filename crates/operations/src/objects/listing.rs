//! Lists, sums and verifies the objects of a cluster.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::{ExtentTotals, KnownObject, ObjectStanding, TopicStorage};
use ottla_format::state::record_level;
use ottla_model::ObjectName;
use ottla_object_io::{ListedObject, keys};
use serde::Serialize;

use crate::access::{ClusterAccess, ControlAccess, bytes_of_plan, pages};
use crate::error::OperationError;
use crate::lost_extents::{begin_verifying, retain_lost};
use crate::object_extents::find_object_extents;
use crate::progress;

/// An object in a list.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectLine {
    /// Its name.
    pub object: String,
    /// The number of merges that its records have been through.
    pub level: u8,
    /// It is an index object, which lists extents of others.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_index: bool,
    /// Its size.
    pub bytes: u64,
    /// The bytes that extents refer to.
    pub needed_bytes: u64,
    /// The number of its extents.
    pub extents: u32,
}

/// A live index object is needed as a whole.
fn needed_bytes(object: &KnownObject) -> u64 {
    if object.is_index() && object.extents > 0 { object.size } else { object.live_bytes }
}

/// Lists the objects that the control plane knows.
///
/// # Errors
/// When the control plane or the store does not answer.
pub async fn list(access: &ControlAccess) -> Result<Vec<ObjectLine>, OperationError> {
    let line = |object: KnownObject| ObjectLine {
        object: object.name.to_string(),
        level: record_level(object.level),
        is_index: object.is_index(),
        bytes: object.size,
        needed_bytes: needed_bytes(&object),
        extents: object.extents,
    };
    Ok(access.objects().await?.into_iter().map(line).collect())
}

/// The objects of a level, or those without any needed byte.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LevelLine {
    /// The level, `index` or `condemned`.
    pub level: String,
    /// The number of objects.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
    /// The bytes that extents refer to.
    pub needed_bytes: u64,
    /// The number of their extents.
    pub extents: u64,
}

impl LevelLine {
    fn add(&mut self, object: &KnownObject) {
        self.objects += 1;
        self.bytes += object.size;
        self.needed_bytes += needed_bytes(object);
        self.extents += u64::from(object.extents);
    }
}

/// The objects by level, the condemned ones last.
fn levels(objects: &[KnownObject]) -> Vec<LevelLine> {
    let mut lines: Vec<LevelLine> = Vec::new();
    let mut condemned = LevelLine { level: "condemned".to_owned(), ..LevelLine::default() };
    let mut indexes = LevelLine { level: "index".to_owned(), ..LevelLine::default() };
    for object in objects {
        if object.condemned_at.is_some() {
            condemned.add(object);
            continue;
        } else if object.is_index() {
            indexes.add(object);
            continue;
        }
        let level = usize::from(object.level);
        while lines.len() <= level {
            lines.push(LevelLine { level: lines.len().to_string(), ..LevelLine::default() });
        }
        if let Some(line) = lines.get_mut(level) {
            line.add(object);
        }
    }
    lines.extend((indexes.objects > 0).then_some(indexes));
    lines.push(condemned);
    lines
}

/// The records of a topic.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicLine {
    /// Its name.
    pub topic: String,
    /// The number of its partitions.
    pub partitions: u64,
    /// The number of its extents.
    pub extents: u64,
    /// Their size.
    pub bytes: u64,
    /// The part of the bytes that was merged.
    pub merged_bytes: u64,
}

impl TopicLine {
    fn new(topic: TopicStorage) -> Self {
        let sum = |count: fn(&ExtentTotals) -> u64| topic.levels.iter().map(count).sum();
        let bytes = sum(|level| level.bytes);
        let written = topic.levels.first().map_or(0, |level| level.bytes);
        Self {
            topic: topic.name.to_string(),
            partitions: topic.partitions,
            extents: sum(|level| level.extents),
            bytes,
            merged_bytes: bytes - written,
        }
    }
}

/// Levels and topics, for programs.
#[derive(Debug, Serialize)]
pub struct UsageReport {
    /// The objects by level.
    pub levels: Vec<LevelLine>,
    /// The records by topic.
    pub topics: Vec<TopicLine>,
}

/// Sums the objects by level, and the records by topic.
///
/// # Errors
/// When the control plane or the store does not answer.
pub async fn usage(access: &ControlAccess) -> Result<UsageReport, OperationError> {
    let levels = levels(&access.objects().await?);
    let topics: Vec<TopicLine> = access.topics().await?.into_iter().map(TopicLine::new).collect();
    Ok(UsageReport { levels, topics })
}

/// An object that no record is in.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OrphanLine {
    /// Its key in the bucket.
    pub key: String,
    /// Its size.
    pub bytes: u64,
    /// The time of its upload by the store's clock, in milliseconds since 1970.
    pub written_ms: i64,
    /// What the sweep does with it.
    pub standing: &'static str,
}

/// What the sweep does with an object that no record is in; `None`: it is needed.
fn fate(standing: ObjectStanding) -> Option<&'static str> {
    match standing {
        ObjectStanding::Committed => None,
        ObjectStanding::Undecided => Some("in flight"),
        ObjectStanding::Orphan => Some("orphan, will be deleted"),
        ObjectStanding::Foreign => Some("of nobody that this cluster knows, stays"),
    }
}

/// Lists the objects in the bucket that the control plane does not know.
///
/// # Errors
/// When the control plane or the store does not answer.
pub async fn orphans(access: &ClusterAccess) -> Result<Vec<OrphanLine>, OperationError> {
    let listed = access.list().await?;
    let known: BTreeSet<ObjectName> =
        access.objects().await?.into_iter().map(|object| object.name).collect();
    let name = |entry: &ListedObject| keys::object_name(access.cluster, &entry.key);
    let (named, foreign): (Vec<_>, Vec<_>) =
        listed.into_iter().map(|entry| (name(&entry), entry)).partition(|(name, _)| name.is_some());
    let unknown: Vec<(ObjectName, ListedObject)> = named
        .into_iter()
        .filter_map(|(name, entry)| Some((name.filter(|name| !known.contains(name))?, entry)))
        .collect();
    let names: Vec<ObjectName> = unknown.iter().map(|(name, _)| *name).collect();
    let standings = access.standings(&names).await?;
    let unknown = unknown.into_iter().map(|(_, entry)| entry).zip(standings);
    let foreign = foreign.into_iter().map(|(_, entry)| (entry, ObjectStanding::Foreign));
    let line = |(entry, standing): (ListedObject, ObjectStanding)| {
        let (bytes, written_ms) = (entry.size, entry.modified_ms);
        Some(OrphanLine { key: entry.key, bytes, written_ms, standing: fate(standing)? })
    };
    Ok(unknown.chain(foreign).filter_map(line).collect())
}

/// The amount that a verification has read.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Verification {
    /// The number of objects.
    pub objects: usize,
    /// The number of their extents.
    pub extents: usize,
    /// The size of these extents.
    pub bytes: u64,
    /// The number of extents that cannot be read.
    pub damaged_extents: usize,
}

/// Reads all objects, or a random sample, and verifies them against the control plane's extents. Also
/// returns the reason for each damaged extent.
///
/// # Errors
/// When the control plane or the store does not answer.
pub async fn verify(
    access: &ClusterAccess,
    sample: Option<usize>,
) -> Result<(Verification, Vec<String>), OperationError> {
    let mut objects = access.objects().await?;
    objects.retain(|object| object.extents > 0);
    if let Some(sample) = sample {
        while objects.len() > sample {
            objects.swap_remove(access.random.below(objects.len() as u64) as usize);
        }
        objects.sort_by_key(|object| object.id);
    }
    let mut done = Verification { objects: objects.len(), ..Verification::default() };
    let mut damaged = Vec::new();
    let mut broken = BTreeMap::new();
    begin_verifying(&objects);
    for objects in pages(&objects) {
        let objects = objects.iter().map(|object| object.id).collect();
        let found = find_object_extents(access, &objects).await?;
        broken.extend(found.broken.into_iter().map(|index| {
            (
                index.object.id,
                format!(
                    "the records that an index object lists were not verified: {}",
                    index.reason
                ),
            )
        }));
        let mut plan = found.plan;
        done.extents += plan.extents.len();
        let bytes = bytes_of_plan(&plan);
        done.bytes += bytes;
        let lost =
            progress::reading(&access.metrics, bytes, retain_lost(access, &mut plan)).await?;
        damaged.extend(lost.into_iter().map(|lost| lost.reason));
    }
    damaged.extend(broken.into_values());
    done.damaged_extents = damaged.len();
    Ok((done, damaged))
}

#[cfg(test)]
mod tests {
    use ottla_model::{Attempt, JobId, JobOutput, LeaseNonce, ObjectId, TimestampMs};

    use super::*;

    #[test]
    fn objects_are_counted_by_level_and_condemned_ones_apart() {
        let object = |id: u64, level, condemned_at| KnownObject {
            id: ObjectId(id),
            name: ObjectName::merged(JobId(1), LeaseNonce(1), JobOutput(0), Attempt(0)),
            size: 100,
            live_bytes: 60,
            extents: 2,
            level,
            condemned_at,
        };
        let condemned = object(3, 1, Some(TimestampMs(5)));
        let lines = levels(&[object(1, 0, None), object(2, 2, None), condemned]);
        let counts: Vec<_> = lines.iter().map(|line| (&line.level[..], line.objects)).collect();
        assert_eq!(counts, [("0", 1), ("1", 0), ("2", 1), ("condemned", 1)]);
        assert_eq!((lines[2].bytes, lines[2].needed_bytes, lines[2].extents), (100, 60, 2));
    }
}

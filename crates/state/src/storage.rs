//! Queries of the tools that show and check a cluster's storage.

use std::sync::Arc;

use ottla_control_api::{ExtentTotals, KnownObject, TopicStorage};
use ottla_format::state::{ExtentLocation, ObjectEntry, ObjectStatus};
use ottla_model::{ObjectId, TopicId};

use super::State;
use super::tables::object_index::{LEVEL_MAX, reported_level};
use super::tables::topics::Topic;
use crate::limits::TOPIC_STORAGE_MAX;

impl State {
    /// Whether a topic with this id exists or was deleted lately.
    pub fn knows_topic(&self, topic: TopicId) -> bool {
        self.topics.was_created(topic)
    }

    /// The first `max` objects after the number `after`, in order.
    pub fn known_objects(&self, after: Option<ObjectId>, max: usize) -> Vec<KnownObject> {
        let objects = self.objects.after(after).take(max);
        objects.map(|(id, object)| known_object(id, object)).collect()
    }

    /// The object with this number.
    pub fn known_object(&self, id: ObjectId) -> Option<KnownObject> {
        self.objects.get(id).map(|object| known_object(id, object))
    }

    /// The objects that an index object pins, each with the bytes of its pin.
    pub fn pinned_objects(&self, index: ObjectId) -> Vec<KnownObject> {
        let pins = self.objects.index_objects().get(index).into_iter();
        let known = pins.flat_map(|entry| &entry.pinned).filter_map(|pinned| {
            let object = self.known_object(pinned.object)?;
            Some(KnownObject { live_bytes: pinned.bytes.into(), ..object })
        });
        known.collect()
    }

    /// Where the records of topics are: of those after the id `after`, up to the one that reaches
    /// `extents_max` extents, at most [`TOPIC_STORAGE_MAX`]. Visits each of their extents.
    pub fn topic_storage(&self, after: Option<TopicId>, extents_max: u64) -> Vec<TopicStorage> {
        let mut extents_left = extents_max;
        let mut found = Vec::new();
        let topics = self.topics.from(after.unwrap_or(TopicId::ZERO));
        for topic in topics.skip_while(|topic| Some(topic.info().id) == after) {
            let storage = self.storage_of(topic);
            let extents: u64 = storage.levels.iter().map(|level| level.extents).sum();
            found.push(storage);
            extents_left = extents_left.saturating_sub(extents);
            if extents_left == 0 || found.len() == TOPIC_STORAGE_MAX {
                break;
            }
        }
        found
    }

    fn storage_of(&self, topic: &Topic) -> TopicStorage {
        let info = Arc::clone(topic.info());
        let mut levels = vec![ExtentTotals::default(); usize::from(LEVEL_MAX) + 1];
        let mut partitions = 0;
        // Neighbours often share their object.
        let mut last: Option<(ObjectId, u8)> = None;
        for (_, partition) in topic.partitions() {
            partitions += 1;
            for extent in partition.extents().iter() {
                let ExtentLocation::Object { object, .. } = extent.location else { continue };
                let known = last.filter(|(id, _)| *id == object).map(|(_, level)| level);
                let level = known
                    .or_else(|| self.objects.get(object).map(|entry| entry.level))
                    .unwrap_or_default();
                last = Some((object, level));
                let at = reported_level(level);
                levels.resize(levels.len().max(at + 1), ExtentTotals::default());
                levels[at].extents += 1;
                levels[at].bytes += extent.length();
            }
        }
        TopicStorage { topic: info.id, name: info.name.clone(), partitions, levels }
    }
}

fn known_object(id: ObjectId, object: &ObjectEntry) -> KnownObject {
    KnownObject {
        id,
        name: object.name,
        size: object.size,
        live_bytes: object.live_bytes,
        extents: object.references,
        level: object.level,
        condemned_at: match object.status {
            ObjectStatus::Live => None,
            ObjectStatus::Condemned { at } => Some(at),
        },
    }
}

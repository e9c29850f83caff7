//! The bound on the records that a namespace holds in the topics of other namespaces.
//!
//! A namespace at its `stored.bytes` cannot produce, but its holds still grow, because others write the topics. So once those
//! holds alone exceed the limit, the leader releases their oldest records, until half of the limit remains. The other half
//! lets a pipeline write again, which it must do to advance its hold. The holders then miss the released records.
//!
//! The leader stores a *floor* for the namespace and the topic: a document with the first offset that the namespace's holds
//! may keep in each partition. Retention and key compaction read it with the holds. It is removed once they have passed it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::namespace_limits::{NamespaceLimit, NamespaceMeasure};
use ottla_format::command::{DocumentRange, DocumentWrite};
use ottla_format::hold::RecordHold;
use ottla_model::{NamespaceName, Offset, TopicId};

use crate::State;
use crate::holds::holder_of_key;
use crate::stored_bytes::{KeptRange, extents_in};

const KEY_PREFIX: &str = "hold-floor\0";

/// The floors in one command. With 10,000 partitions, each has less than 100 KB.
const WRITES_MAX: usize = 8;

fn floor_key(topic: TopicId, namespace: &NamespaceName) -> Arc<str> {
    format!("{KEY_PREFIX}{:032x}\0{namespace}", topic.0).into()
}

fn topic_of_key(key: &str) -> Option<TopicId> {
    let (topic, _) = key.strip_prefix(KEY_PREFIX)?.split_once('\0')?;
    u128::from_str_radix(topic, 16).ok().map(TopicId)
}

/// The changes of floors that are due.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FloorChanges {
    /// The writes of one command. A later look finds any further ones.
    pub writes: Vec<DocumentWrite>,
    /// The namespaces whose holds lose records by them.
    pub over_limit: Vec<NamespaceName>,
}

impl State {
    /// The floor of a namespace's holds on a topic.
    pub(crate) fn hold_floor(&self, topic: TopicId, holder: &NamespaceName) -> Option<RecordHold> {
        let entry = self.documents.get(&floor_key(topic, holder))?;
        Some(RecordHold::decode(&entry.value))
    }

    /// Whether [`Self::floor_changes`] can find anything. This check is cheap.
    pub fn may_need_floors(&self) -> bool {
        let has_any = |range| self.documents.range(&range, None).next().is_some();
        has_any(DocumentRange::Prefix(KEY_PREFIX.into()))
            || (has_any(RecordHold::all()) && self.has_namespace_entries())
    }

    /// The floors to raise and to remove. It walks over all holds, and over the extents that limited namespaces hold in
    /// the topics of others.
    pub fn floor_changes(&self) -> FloorChanges {
        let mut changes = FloorChanges::default();
        for (namespace, ranges) in self.kept_by_limited_namespaces() {
            let limit = self.stored_bytes_limit(&namespace).unwrap_or(u64::MAX);
            let held: u64 = ranges.iter().map(|range| range.bytes).sum();
            if held > limit {
                let share = (limit / 2) as f64 / held as f64;
                changes.writes.extend(self.raised_floors(&namespace, ranges, share));
                changes.over_limit.push(namespace);
            }
        }
        let all = DocumentRange::Prefix(KEY_PREFIX.into());
        for entry in self.documents.range(&all, None) {
            let is_raised = changes.writes.iter().any(|write| write.key == entry.key);
            let topic = topic_of_key(&entry.key);
            let floor = RecordHold::decode(&entry.value);
            if !is_raised && topic.is_some_and(|topic| self.has_passed_floor(topic, &floor)) {
                changes.writes.push(DocumentWrite { key: Arc::clone(&entry.key), value: None });
            }
        }
        changes.writes.truncate(WRITES_MAX);
        changes
    }

    fn stored_bytes_limit(&self, namespace: &NamespaceName) -> Option<u64> {
        let limits = &self.namespace(namespace)?.limits;
        NamespaceLimit::Hard(NamespaceMeasure::StoredBytes).value_in(limits)
    }

    /// The records that each namespace with a limit keeps in the topics of others.
    fn kept_by_limited_namespaces(&self) -> BTreeMap<NamespaceName, Vec<KeptRange>> {
        let all = RecordHold::all();
        let with_limited_holder = self.documents.range(&all, None).filter_map(|entry| {
            let (id, holder) = RecordHold::parse_key(&entry.key)?;
            let holder = holder_of_key(holder).namespace()?;
            self.stored_bytes_limit(&holder)?;
            let home = NamespaceName::of_stored(self.topics.get(id)?.info().name.as_str());
            (holder != home).then_some(id)
        });
        let topics: BTreeSet<TopicId> = with_limited_holder.collect();
        let defaults = self.defaults_of_topics();
        let mut by_namespace: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for topic in topics.into_iter().filter_map(|id| self.topics.get(id)) {
            for range in self.kept_records(topic, &defaults).ranges {
                let Some(holder) = range.foreign.clone() else { continue };
                by_namespace.entry(holder).or_default().push(range);
            }
        }
        by_namespace
    }

    /// The floors that leave this share of each range, the topic with the most held bytes first.
    fn raised_floors(
        &self,
        namespace: &NamespaceName,
        ranges: Vec<KeptRange>,
        share: f64,
    ) -> Vec<DocumentWrite> {
        let mut floors: BTreeMap<TopicId, (u64, RecordHold)> = BTreeMap::new();
        for range in ranges {
            let id = range.partition;
            let Some(partition) = self.topics.partition(id) else { continue };
            let present = || (0, self.hold_floor(id.topic, namespace).unwrap_or_default());
            let (held, floor) = floors.entry(id.topic).or_insert_with(present);
            *held += range.bytes;
            let index = id.index.0.unsigned_abs() as usize;
            floor.offsets.resize(floor.offsets.len().max(index + 1), Offset::ZERO);
            let allowed = (range.bytes as f64 * share) as u64;
            let mut remaining = range.bytes;
            for extent in extents_in(partition, range.offsets) {
                if remaining <= allowed {
                    break;
                }
                remaining -= extent.length();
                floor.offsets[index] = floor.offsets[index].max(extent.last_offset().plus(1));
            }
        }
        let mut floors: Vec<_> = floors.into_iter().collect();
        floors.sort_by_key(|(_, (held, _))| std::cmp::Reverse(*held));
        let write = |(topic, (_, floor)): (TopicId, (u64, RecordHold))| DocumentWrite {
            key: floor_key(topic, namespace),
            value: Some(floor.encode()),
        };
        floors.into_iter().map(write).collect()
    }

    /// Whether a floor has no effect any more, because the topic has removed the released records.
    fn has_passed_floor(&self, topic: TopicId, floor: &RecordHold) -> bool {
        let Some(topic) = self.topics.get(topic) else { return true };
        let has_retention = self.defaults_of_topics().settings(topic.info()).retention.is_some();
        topic.partitions().all(|(id, partition)| {
            let start = floor.start(id.index);
            start <= partition.log_start
                || (!has_retention && start <= self.compactions.get(id).clean_until)
        })
    }
}

//! The partition counts that a topology needs, given the topics that exist.
//!
//! 1. A repartition topic without a count of its own gets that of the widest topic upstream.
//! 2. In a copartition group it gets the count of the group's other topics instead. As in Kafka, that does not change
//!    the topics downstream, so an application finds the topics that it created under the classic protocol.
//! 3. A subtopology has a task, and its changelog topics have a partition, for each partition of its widest input.
//!
//! Sources: `InternalTopicManager`, `RepartitionTopics`, `CopartitionedTopicsEnforcer`, `ChangelogTopics`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{InternalTopic, StreamsTask, StreamsTopology, Subtopology, TASKS_MAX};

/// Topics that a status names. Every heartbeat repeats it.
const TOPICS_SHOWN_MAX: usize = 3;

/// Partition counts by the names of topics.
type PartitionCounts<'a> = BTreeMap<&'a str, i32>;

/// The partition count of a topic, if it exists.
type PartitionLookup<'a> = &'a dyn Fn(&str) -> Option<i32>;

/// A topology, applied to the topics of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfiguredTopology {
    /// Why the group is not ready.
    pub status: Option<TopologyStatus>,
    /// By the id of the subtopology. Empty while the group is not ready.
    pub tasks: BTreeMap<Arc<str>, SubtopologyTasks>,
    /// The partition counts of the internal topics. Empty while a source topic is missing, or counts conflict.
    pub internal_partitions: BTreeMap<Arc<str>, i32>,
    /// The internal topics to create, with their partition counts.
    pub missing_topics: Vec<InternalTopic>,
}

/// The tasks of one subtopology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubtopologyTasks {
    /// Their number.
    pub count: i32,
    /// Whether they have changelogs. Only such tasks have standby and warm-up copies.
    pub is_stateful: bool,
}

/// The reason why a group is not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopologyStatus {
    /// For the client.
    pub kind: TopologyStatusKind,
    /// For its log.
    pub detail: String,
}

/// The kinds of [`TopologyStatus`], with Kafka's codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopologyStatusKind {
    /// The user has to create topics.
    MissingSourceTopics = 1,
    /// Partition counts conflict.
    IncorrectlyPartitionedTopics = 2,
    /// The broker has to create topics.
    MissingInternalTopics = 3,
}

impl TopologyStatus {
    /// A topology reads one topic twice, under these names.
    pub(crate) fn of_topic_read_twice(first: &str, second: &str) -> Self {
        incorrectly_partitioned(format!(
            "The inputs {first} and {second} are the same topic, which has one offset for each \
             partition. Remove one from the topology."
        ))
    }
}

impl From<TopologyStatus> for ConfiguredTopology {
    fn from(status: TopologyStatus) -> Self {
        Self { status: Some(status), ..Self::default() }
    }
}

impl ConfiguredTopology {
    /// Whether partition counts conflict, so that the application stops.
    pub fn has_conflict(&self) -> bool {
        let kind = self.status.as_ref().map(|status| status.kind);
        kind == Some(TopologyStatusKind::IncorrectlyPartitionedTopics)
    }

    /// Whether a task exists.
    pub fn contains(&self, task: &StreamsTask) -> bool {
        let tasks = self.tasks.get(&task.subtopology);
        tasks.is_some_and(|tasks| (0..tasks.count).contains(&task.partition))
    }
}

impl StreamsTopology {
    /// Applies a valid topology to the topics that exist. `partitions_of` returns the partition count of such a topic.
    pub fn configure(&self, partitions_of: &dyn Fn(&str) -> Option<i32>) -> ConfiguredTopology {
        self.try_configure(partitions_of).unwrap_or_else(ConfiguredTopology::from)
    }

    fn try_configure(
        &self,
        partitions_of: PartitionLookup<'_>,
    ) -> Result<ConfiguredTopology, TopologyStatus> {
        let inputs = self.input_counts(partitions_of)?;
        let mut configured = ConfiguredTopology::default();
        let mut internal: BTreeMap<&str, InternalTopic> = BTreeMap::new();
        for subtopology in &self.subtopologies {
            let count_of = |name: &Arc<str>| inputs.get(&**name).copied().unwrap_or(0);
            let count = subtopology.input_topics().map(count_of).max().unwrap_or(0);
            let is_stateful = !subtopology.changelog_topics.is_empty();
            let tasks = SubtopologyTasks { count, is_stateful };
            configured.tasks.insert(Arc::clone(&subtopology.id), tasks);
            for topic in &subtopology.repartition_source_topics {
                let partitions = count_of(&topic.name);
                internal.insert(&topic.name, InternalTopic { partitions, ..topic.clone() });
            }
            for topic in &subtopology.changelog_topics {
                if let Some(partitions) = inputs.get(&*topic.name) {
                    configured.internal_partitions.insert(Arc::clone(&topic.name), *partitions);
                } else {
                    let changelog = internal.entry(&topic.name).or_insert_with(|| topic.clone());
                    changelog.partitions = changelog.partitions.max(count);
                }
            }
        }
        check_task_count(&configured.tasks)?;
        check_internal_counts(&internal, partitions_of)?;
        for topic in internal.into_values() {
            configured.internal_partitions.insert(Arc::clone(&topic.name), topic.partitions);
            if partitions_of(&topic.name).is_none() {
                configured.missing_topics.push(topic);
            }
        }
        if !configured.missing_topics.is_empty() {
            let names = summary(configured.missing_topics.iter().map(|topic| &*topic.name));
            let detail = format!("Internal topics are missing: {names}");
            let kind = TopologyStatusKind::MissingInternalTopics;
            configured.status = Some(TopologyStatus { kind, detail });
            configured.tasks.clear();
        }
        Ok(configured)
    }

    /// The counts of source topics, and those that the repartition topics need.
    fn input_counts(
        &self,
        partitions_of: PartitionLookup<'_>,
    ) -> Result<PartitionCounts<'_>, TopologyStatus> {
        let mut counts = repartition_counts(self, partitions_of);
        let mut missing = BTreeSet::new();
        for name in self.subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics) {
            if let Some(count) = partitions_of(name) {
                counts.insert(name, count);
            } else {
                missing.insert(&**name);
            }
        }
        if !missing.is_empty() {
            let detail = format!("Source topics {} are missing.", summary(missing.into_iter()));
            return Err(TopologyStatus { kind: TopologyStatusKind::MissingSourceTopics, detail });
        }
        for subtopology in &self.subtopologies {
            subtopology.copartition(&mut counts)?;
        }
        Ok(counts)
    }
}

impl Subtopology {
    /// The repartition topics that it reads, and that have no count of their own.
    fn flexible_inputs(&self) -> impl Iterator<Item = &str> {
        let flexible = self.repartition_source_topics.iter().filter(|topic| topic.partitions == 0);
        flexible.map(|topic| &*topic.name)
    }

    /// Adjusts the flexible topics of its copartition groups, and checks the groups.
    fn copartition<'a>(&'a self, counts: &mut PartitionCounts<'a>) -> Result<(), TopologyStatus> {
        let flexible: BTreeSet<&str> = self.flexible_inputs().collect();
        let groups: Vec<BTreeSet<&str>> =
            self.copartition_groups.iter().map(|group| self.copartitioned(group)).collect();
        for group in &groups {
            let fixed = group.difference(&flexible).find_map(|name| counts.get(name));
            let widest = group.iter().filter_map(|name| counts.get(name)).max();
            let Some(count) = fixed.or(widest).copied() else { continue };
            counts.extend(group.intersection(&flexible).map(|name| (*name, count)));
        }
        for group in &groups {
            let mut topics = group.iter().filter_map(|name| counts.get_key_value(name));
            let Some((first, expected)) = topics.next() else { continue };
            if let Some((other, found)) = topics.find(|(_, count)| *count != expected) {
                return Err(incorrectly_partitioned(format!(
                    "The joined topics {first} and {other} have {expected} and {found} partitions. \
                     Give them the same number, or repartition one."
                )));
            }
        }
        Ok(())
    }
}

/// The counts of the repartition topics before copartitioning. A topic with nothing upstream has none.
pub(super) fn repartition_counts<'a>(
    topology: &'a StreamsTopology,
    partitions_of: PartitionLookup<'_>,
) -> PartitionCounts<'a> {
    let mut counts = PartitionCounts::new();
    let mut readers: BTreeMap<&str, usize> = BTreeMap::new();
    // Subtopologies by the width of an input. The widest comes first, so the first count of a topic is final.
    let mut pending: BTreeSet<(i32, usize)> = BTreeSet::new();
    for (index, subtopology) in topology.subtopologies.iter().enumerate() {
        readers.extend(subtopology.flexible_inputs().map(|name| (name, index)));
        let sources = subtopology.source_topics.iter().filter_map(|name| partitions_of(name));
        pending.extend(sources.map(|count| (count, index)));
        for topic in &subtopology.repartition_source_topics {
            if topic.partitions != 0 {
                counts.insert(&topic.name, topic.partitions);
                pending.insert((topic.partitions, index));
            }
        }
    }
    let mut visited = BTreeSet::new();
    while let Some((count, index)) = pending.pop_last() {
        if !visited.insert(index) {
            continue;
        }
        for name in &topology.subtopologies[index].repartition_sink_topics {
            if let Some(reader) = readers.remove(&**name) {
                counts.insert(name, count);
                pending.insert((count, reader));
            }
        }
    }
    counts
}

/// Checks that the internal topics that exist have the partitions that the topology needs.
fn check_internal_counts(
    needed: &BTreeMap<&str, InternalTopic>,
    partitions_of: PartitionLookup<'_>,
) -> Result<(), TopologyStatus> {
    let mut conflicts = needed.values().filter_map(|topic| {
        let found = partitions_of(&topic.name)?;
        (found != topic.partitions).then_some((topic, found))
    });
    let Some((first, found)) = conflicts.next() else { return Ok(()) };
    let mut detail = format!(
        "The internal topic {} has {found} partitions, and the topology needs {}.",
        first.name, first.partitions
    );
    let others: Vec<&str> = conflicts.map(|(topic, _)| &*topic.name).collect();
    if !others.is_empty() {
        detail = format!("{detail} The number is also wrong in {}.", summary(others.into_iter()));
    }
    Err(incorrectly_partitioned(format!("{detail} Reset the application.")))
}

fn check_task_count(tasks: &BTreeMap<Arc<str>, SubtopologyTasks>) -> Result<(), TopologyStatus> {
    let total: i64 = tasks.values().map(|tasks| i64::from(tasks.count)).sum();
    if total > TASKS_MAX as i64 {
        return Err(incorrectly_partitioned(format!(
            "The topics make {total} tasks, and a group has at most {TASKS_MAX}. \
             Use fewer partitions, or split the application."
        )));
    }
    Ok(())
}

fn incorrectly_partitioned(detail: String) -> TopologyStatus {
    TopologyStatus { kind: TopologyStatusKind::IncorrectlyPartitionedTopics, detail }
}

/// The first names, and the number of the others.
fn summary<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    let others = names.len().saturating_sub(TOPICS_SHOWN_MAX);
    let shown = names.take(TOPICS_SHOWN_MAX).collect::<Vec<_>>().join(", ");
    if others == 0 { shown } else { format!("{shown} and {others} additional topics") }
}

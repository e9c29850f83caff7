//! The application behind a Streams group: its topology, and the tasks that follow from the present topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_model::{PartitionId, PartitionIndex, TopicId};

use super::topology::{
    ConfiguredTopology, InternalTopic, StreamsTask, StreamsTopology, Subtopology, TopologyStatus,
};
use crate::budget::Charge;
use crate::topic_catalog::GroupTopics;

/// An existing topic that a subtopology reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SubtopologyInput {
    /// Its name in the topology, which may be an alias.
    pub name: Arc<str>,
    pub id: TopicId,
    pub partitions: i32,
}

/// The part of a group that belongs to no member.
#[derive(Debug, Default)]
pub(super) struct StreamsApplication {
    pub topology: Arc<StreamsTopology>,
    pub configured: ConfiguredTopology,
    /// The member that requested a shutdown. The request ends when no member runs.
    pub shutdown_by: Option<Arc<str>>,
    /// By subtopology id.
    inputs: BTreeMap<Arc<str>, Vec<SubtopologyInput>>,
    /// The id of the subtopology that reads each topic.
    readers: BTreeMap<TopicId, Arc<str>>,
    /// The revision of the topics behind `configured`, `inputs` and `readers`.
    revision: Option<u64>,
    _charge: Option<Charge>,
}

impl StreamsApplication {
    /// An application without tasks, until [`StreamsApplication::follow_topics`].
    pub fn new(topology: StreamsTopology, charge: Charge) -> Self {
        Self { topology: Arc::new(topology), _charge: Some(charge), ..Self::default() }
    }

    /// Derives the tasks from the present topics. Returns whether they or their topics have changed.
    ///
    /// A topic is read once, under any name: two tasks would overwrite each other's offsets. So the inputs of all tasks
    /// are also no more than the partitions of the cluster.
    pub fn follow_topics(&mut self, topics: &GroupTopics) -> bool {
        let revision = Some(topics.catalog.revision());
        if std::mem::replace(&mut self.revision, revision) == revision {
            return false;
        }
        let mut configured = self.topology.configure(&|name| Some(topics.topic(name)?.partitions));
        let mut inputs: BTreeMap<Arc<str>, Vec<SubtopologyInput>> = BTreeMap::new();
        let mut names = BTreeMap::new();
        self.readers.clear();
        for part in &self.topology.subtopologies {
            for name in part.input_topics() {
                let Some(topic) = topics.topic(name) else { continue };
                if let Some(first) = names.insert(topic.id, name) {
                    configured = TopologyStatus::of_topic_read_twice(first, name).into();
                    continue;
                }
                self.readers.insert(topic.id, part.id.clone());
                let input = SubtopologyInput {
                    name: name.clone(),
                    id: topic.id,
                    partitions: topic.partitions,
                };
                inputs.entry(part.id.clone()).or_default().push(input);
            }
        }
        let is_changed = configured != self.configured || inputs != self.inputs;
        self.configured = configured;
        self.inputs = inputs;
        is_changed
    }

    /// Whether the topics allow tasks.
    pub fn is_ready(&self) -> bool {
        self.configured.status.is_none()
    }

    /// The topics that have a task's partition.
    pub fn inputs_of(&self, task: &StreamsTask) -> impl Iterator<Item = &SubtopologyInput> {
        let topics = self.inputs.get(&task.subtopology).into_iter().flatten();
        topics.filter(|topic| task.partition < topic.partitions)
    }

    /// The topics behind a task's stores.
    pub fn changelogs_of(&self, task: &StreamsTask) -> &[InternalTopic] {
        let part = self.topology.subtopologies.iter().find(|part| part.id == task.subtopology);
        part.map_or(&[], |part| &part.changelog_topics)
    }

    /// The task that reads a partition.
    pub fn task_of(&self, partition: PartitionId) -> Option<StreamsTask> {
        let subtopology = self.readers.get(&partition.topic)?.clone();
        Some(StreamsTask { subtopology, partition: partition.index.0 })
    }

    /// The partitions that these tasks read.
    pub fn partitions_of<'a>(
        &self,
        tasks: impl IntoIterator<Item = &'a StreamsTask>,
    ) -> BTreeSet<PartitionId> {
        let mut partitions = BTreeSet::new();
        for task in tasks {
            let index = PartitionIndex(task.partition);
            let inputs = self.inputs_of(task);
            partitions.extend(inputs.map(|topic| PartitionId { topic: topic.id, index }));
        }
        partitions
    }

    /// Whether the topology reads a topic under this name.
    pub fn reads(&self, topic: &str) -> bool {
        let mut inputs = self.topology.subtopologies.iter().flat_map(Subtopology::input_topics);
        inputs.any(|name| **name == *topic)
    }
}

//! The checks of a topology that do not depend on the topics of the cluster.

use std::collections::BTreeSet;

use ottla_format::wire_value::WireValue;
use ottla_model::TopicName;

use super::partitions::repartition_counts;
use super::{
    SUBTOPOLOGY_ID_BYTES_MAX, StreamsTopology, Subtopology, TASKS_MAX, TOPOLOGY_BYTES_MAX,
    TOPOLOGY_TOPICS_MAX, indexed,
};

/// Kafka's own topics, which no topology may name.
const PROHIBITED_TOPICS: [&str; 3] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// Why a topology is refused. The client sees the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopologyError {
    /// It needs a feature that Streams groups lack: INVALID_REQUEST.
    #[error("{0}")]
    Unsupported(String),
    /// It is malformed or too large: STREAMS_INVALID_TOPOLOGY.
    #[error("{0}")]
    Invalid(String),
}

impl StreamsTopology {
    /// Checks bounds, names, indexes, and that every repartition topic can get a partition count.
    pub fn validate(&self) -> Result<(), TopologyError> {
        if self.subtopologies.iter().any(|subtopology| !subtopology.source_patterns.is_empty()) {
            return Err(TopologyError::Unsupported(
                "a Streams group cannot read topics by a regular expression; \
                 name the topics, or set group.protocol=classic"
                    .to_owned(),
            ));
        }
        self.check_topics()?;
        self.check_parts().map_err(TopologyError::Invalid)
    }

    /// Checks only the number and the names of its topics. Their authorization needs that, and precedes the other checks.
    pub fn check_topics(&self) -> Result<(), TopologyError> {
        self.check_size().map_err(TopologyError::Invalid)?;
        let mut names = self.subtopologies.iter().flat_map(Subtopology::topics);
        names.try_for_each(|name| check_name(name)).map_err(TopologyError::Invalid)
    }

    fn check_size(&self) -> Result<(), String> {
        let topics = self.subtopologies.iter().flat_map(Subtopology::topics).count();
        if topics > TOPOLOGY_TOPICS_MAX {
            return Err(format!(
                "the topology names {topics} topics, and at most {TOPOLOGY_TOPICS_MAX} are allowed; \
                 split the application"
            ));
        }
        let mut stored = Vec::new();
        self.put(&mut stored);
        let bytes = stored.len();
        if bytes > TOPOLOGY_BYTES_MAX {
            return Err(format!(
                "the topology has {bytes} bytes, and at most {TOPOLOGY_BYTES_MAX} are allowed; \
                 split the application"
            ));
        }
        Ok(())
    }

    fn check_parts(&self) -> Result<(), String> {
        let mut ids = BTreeSet::new();
        let mut repartition_topics = BTreeSet::new();
        for subtopology in &self.subtopologies {
            let id = &subtopology.id;
            if id.is_empty() || id.len() > SUBTOPOLOGY_ID_BYTES_MAX {
                return Err(format!(
                    "the id of a subtopology has {} bytes; 1 to {SUBTOPOLOGY_ID_BYTES_MAX} are allowed",
                    id.len()
                ));
            }
            if !ids.insert(id) {
                return Err(format!("two subtopologies have the id {id}"));
            }
            subtopology.check().map_err(|fault| format!("subtopology {id}: {fault}"))?;
            for topic in &subtopology.repartition_source_topics {
                if !repartition_topics.insert(&*topic.name) {
                    return Err(format!("the repartition topic {} is read twice", topic.name));
                }
            }
        }
        let counts = repartition_counts(self, &|_| Some(1));
        match repartition_topics.iter().find(|name| !counts.contains_key(**name)) {
            Some(name) => Err(format!(
                "no source topic leads to the repartition topic {name}, so it has no partition count; \
                 write to it, or set its count"
            )),
            None => Ok(()),
        }
    }
}

impl Subtopology {
    fn check(&self) -> Result<(), String> {
        if self.input_topics().next().is_none() {
            return Err("it reads no topic".to_owned());
        }
        if let Some(topic) = self.changelog_topics.iter().find(|topic| topic.partitions != 0) {
            return Err(format!(
                "the changelog topic {} has the partition count {}; it must be 0, because it follows the tasks",
                topic.name, topic.partitions
            ));
        }
        for topic in &self.repartition_source_topics {
            if !usize::try_from(topic.partitions).is_ok_and(|count| count <= TASKS_MAX) {
                return Err(format!(
                    "the repartition topic {} has the partition count {}; 0 to {TASKS_MAX} are allowed",
                    topic.name, topic.partitions
                ));
            }
        }
        for group in &self.copartition_groups {
            let is_in_range = are_in_range(&self.source_topics, &group.source_topics)
                && are_in_range(&self.source_patterns, &group.source_patterns)
                && are_in_range(&self.repartition_source_topics, &group.repartition_source_topics);
            if !is_in_range {
                return Err("a copartition group has an index beyond its topics".to_owned());
            }
        }
        Ok(())
    }
}

fn check_name(name: &str) -> Result<(), String> {
    TopicName::new(name).map_err(|error| format!("{name:.249}: {error}"))?;
    if PROHIBITED_TOPICS.contains(&name) {
        return Err(format!("a topology cannot use Kafka's internal topic {name}"));
    }
    Ok(())
}

fn are_in_range<T>(items: &[T], indexes: &[i16]) -> bool {
    indexed(items, indexes).count() == indexes.len()
}

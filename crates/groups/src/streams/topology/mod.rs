//! The topology of a Streams application: the topics that its parts read and write, and the tasks that follow.
//!
//! A member sends the topology when it joins. A *subtopology* has one task for each partition of its widest input
//! topic. *Repartition topics* connect subtopologies, and *changelog topics* hold the state of tasks. Both kinds are
//! internal: the coordinator decides their partition counts, and the broker creates them.
//!
//! | Module | Part |
//! | --- | --- |
//! | `validation` | the checks that need no topics |
//! | `partitions` | partition counts, tasks, and the reason why a group is not ready |
//!
//! Source: KIP-1071.

mod partitions;
mod validation;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use ottla_format::wire_value::wire_struct;

pub use partitions::{ConfiguredTopology, SubtopologyTasks, TopologyStatus, TopologyStatusKind};
pub use validation::TopologyError;

/// Bytes of a stored topology, which is a part of its group's metadata. A store or a repartition takes some 150.
pub const TOPOLOGY_BYTES_MAX: usize = 1 << 20;

/// Topics of a topology, counted at each mention. The coordinator looks all of them up after a change of any topic.
pub const TOPOLOGY_TOPICS_MAX: usize = 10_000;

/// Tasks of one group. Each is stored with its member, and visited by every assignment.
pub const TASKS_MAX: usize = 100_000;

/// Bytes of the id of a subtopology. Kafka Streams uses small numbers.
pub const SUBTOPOLOGY_ID_BYTES_MAX: usize = 64;

/// A topology as a client sends it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsTopology {
    /// The version that the application gives it.
    pub epoch: i32,
    /// Its parts.
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology whose records pass through no topic between its inputs and outputs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// Unique in the topology.
    pub id: Arc<str>,
    /// The user's topics that it reads.
    pub source_topics: Vec<Arc<str>>,
    /// Regular expressions for further ones. They are refused, as in Kafka.
    pub source_patterns: Vec<Arc<str>>,
    /// The topics behind its stores. A source topic can be its own changelog.
    pub changelog_topics: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sink_topics: Vec<Arc<str>>,
    /// The repartition topics that it reads.
    pub repartition_source_topics: Vec<InternalTopic>,
    /// The inputs that it joins.
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// A topic that the broker creates for an application.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct InternalTopic {
    /// The name that the client uses.
    pub name: Arc<str>,
    /// Its partition count; 0 if that follows from other topics.
    pub partitions: i32,
    /// 0 for the default.
    pub replication_factor: i16,
    /// Its configs, as names and values.
    pub configs: Vec<(String, String)>,
}

/// Inputs of a subtopology that need the same partition count, as indexes into its lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CopartitionGroup {
    /// Into [`Subtopology::source_topics`].
    pub source_topics: Vec<i16>,
    /// Into [`Subtopology::source_patterns`].
    pub source_patterns: Vec<i16>,
    /// Into [`Subtopology::repartition_source_topics`].
    pub repartition_source_topics: Vec<i16>,
}

/// The work of one subtopology on one partition of each of its inputs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamsTask {
    /// The id of the subtopology.
    pub subtopology: Arc<str>,
    /// The index of the partitions.
    pub partition: i32,
}

// A group stores its topology in this encoding.
wire_struct!(StreamsTopology { epoch, subtopologies });
wire_struct!(Subtopology {
    id,
    source_topics,
    source_patterns,
    changelog_topics,
    repartition_sink_topics,
    repartition_source_topics,
    copartition_groups
});
wire_struct!(InternalTopic { name, partitions, replication_factor, configs });
wire_struct!(CopartitionGroup { source_topics, source_patterns, repartition_source_topics });

impl StreamsTopology {
    /// Sorts every list of a valid topology, so that equal topologies compare as equal.
    #[must_use]
    pub fn normalized(mut self) -> Self {
        self.subtopologies.sort_by(|left, right| left.id.cmp(&right.id));
        self.subtopologies.iter_mut().for_each(Subtopology::normalize);
        self
    }

    /// All topics that it names.
    pub fn topics(&self) -> BTreeSet<Arc<str>> {
        self.subtopologies.iter().flat_map(Subtopology::topics).cloned().collect()
    }
}

impl Subtopology {
    /// The topics that its tasks read, and for which they commit offsets.
    pub fn input_topics(&self) -> impl Iterator<Item = &Arc<str>> {
        let repartitioned = self.repartition_source_topics.iter().map(|topic| &topic.name);
        self.source_topics.iter().chain(repartitioned)
    }

    fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        let changelogs = self.changelog_topics.iter().map(|topic| &topic.name);
        self.input_topics().chain(&self.repartition_sink_topics).chain(changelogs)
    }

    /// The topics of one of its groups.
    fn copartitioned(&self, group: &CopartitionGroup) -> BTreeSet<&str> {
        let sources = indexed(&self.source_topics, &group.source_topics);
        let repartitioned =
            indexed(&self.repartition_source_topics, &group.repartition_source_topics);
        sources.chain(repartitioned.map(|topic| &topic.name)).map(|name| &**name).collect()
    }

    fn normalize(&mut self) {
        for topic in self.changelog_topics.iter_mut().chain(&mut self.repartition_source_topics) {
            topic.configs.sort();
        }
        self.changelog_topics.sort();
        self.repartition_sink_topics.sort();
        let sources = sorted(self.source_topics.iter().cloned());
        let repartitioned = sorted(self.repartition_source_topics.iter().cloned());
        for group in &mut self.copartition_groups {
            group.source_topics = reindexed(&group.source_topics, &self.source_topics, &sources);
            group.repartition_source_topics = reindexed(
                &group.repartition_source_topics,
                &self.repartition_source_topics,
                &repartitioned,
            );
        }
        self.copartition_groups.sort();
        self.source_topics = sources;
        self.repartition_source_topics = repartitioned;
    }
}

impl fmt::Display for StreamsTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.subtopology, self.partition)
    }
}

/// The items at those of the indexes that are in range.
fn indexed<'a, T>(items: &'a [T], indexes: &[i16]) -> impl Iterator<Item = &'a T> {
    indexes.iter().filter_map(move |index| items.get(usize::try_from(*index).ok()?))
}

/// Items in order, each once.
fn sorted<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    items.collect::<BTreeSet<T>>().into_iter().collect()
}

/// Translates indexes into a list to indexes into its sorted copy.
fn reindexed<T: Ord>(indexes: &[i16], before: &[T], after: &[T]) -> Vec<i16> {
    let position = |item: &T| i16::try_from(after.binary_search(item).ok()?).ok();
    sorted(indexed(before, indexes).filter_map(position))
}

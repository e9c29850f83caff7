//! The fields that the APIs of Streams groups have in common: topologies, tasks and endpoints.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::protocol::StrBytes;
use ottla_groups::streams::UserEndpoint;
use ottla_groups::streams::topology::{
    CopartitionGroup, InternalTopic, StreamsTask, StreamsTopology, Subtopology,
};
use ottla_wire::messages::{
    WireCopartitionGroup, WireEndpoint, WireInternalTopic, WireKeyValue, WireSubtopology,
    WireTaskIds, WireTaskOffset, WireTopology,
};

use crate::request::text::{kafka_text, text};

/// A copy of a topology, without its frame.
pub(super) fn topology(sent: WireTopology) -> StreamsTopology {
    let subtopologies = sent.subtopologies.into_iter().map(subtopology).collect();
    StreamsTopology { epoch: sent.epoch, subtopologies }
}

fn subtopology(sent: WireSubtopology) -> Subtopology {
    let texts = |names: &[StrBytes]| names.iter().map(text).collect();
    let copartitioned = |group: WireCopartitionGroup| CopartitionGroup {
        source_topics: group.source_topics,
        source_patterns: group.source_topic_regex,
        repartition_source_topics: group.repartition_source_topics,
    };
    Subtopology {
        id: text(&sent.subtopology_id),
        source_topics: texts(&sent.source_topics),
        source_patterns: texts(&sent.source_topic_regex),
        changelog_topics: sent.state_changelog_topics.iter().map(internal_topic).collect(),
        repartition_sink_topics: texts(&sent.repartition_sink_topics),
        repartition_source_topics: sent
            .repartition_source_topics
            .iter()
            .map(internal_topic)
            .collect(),
        copartition_groups: sent.copartition_groups.into_iter().map(copartitioned).collect(),
    }
}

fn internal_topic(sent: &WireInternalTopic) -> InternalTopic {
    InternalTopic {
        name: text(&sent.name),
        partitions: sent.partitions,
        replication_factor: sent.replication_factor,
        configs: pairs(&sent.topic_configs),
    }
}

/// A copy of topic configs or of client tags.
pub(super) fn pairs(sent: &[WireKeyValue]) -> Vec<(String, String)> {
    sent.iter().map(|pair| (pair.key.to_string(), pair.value.to_string())).collect()
}

pub(super) fn wire_pairs(pairs: &[(String, String)]) -> Vec<WireKeyValue> {
    let pairs = pairs.iter();
    pairs
        .map(|(key, value)| WireKeyValue { key: kafka_text(key), value: kafka_text(value) })
        .collect()
}

pub(super) fn tasks(sent: &[WireTaskIds]) -> BTreeSet<StreamsTask> {
    let mut tasks = BTreeSet::new();
    for ids in sent {
        let subtopology = text(&ids.subtopology_id);
        for &partition in &ids.partitions {
            tasks.insert(StreamsTask { subtopology: subtopology.clone(), partition });
        }
    }
    tasks
}

pub(super) fn wire_tasks(tasks: &BTreeSet<StreamsTask>) -> Vec<WireTaskIds> {
    let mut partitions: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for task in tasks {
        partitions.entry(&task.subtopology).or_default().push(task.partition);
    }
    let ids = |(id, partitions)| WireTaskIds { subtopology_id: kafka_text(id), partitions };
    partitions.into_iter().map(ids).collect()
}

pub(super) fn offsets(sent: &[WireTaskOffset]) -> BTreeMap<StreamsTask, i64> {
    let of_task = |sent: &WireTaskOffset| {
        let task =
            StreamsTask { subtopology: text(&sent.subtopology_id), partition: sent.partition };
        (task, sent.offset)
    };
    sent.iter().map(of_task).collect()
}

pub(super) fn wire_offsets(offsets: &BTreeMap<StreamsTask, i64>) -> Vec<WireTaskOffset> {
    let of_task = |(task, offset): (&StreamsTask, &i64)| WireTaskOffset {
        subtopology_id: kafka_text(&task.subtopology),
        partition: task.partition,
        offset: *offset,
    };
    offsets.iter().map(of_task).collect()
}

pub(super) fn wire_endpoint(endpoint: &UserEndpoint) -> WireEndpoint {
    WireEndpoint { host: kafka_text(&endpoint.host), port: endpoint.port }
}

//! Topologies: their checks, their bytes, and their partition counts.

use std::collections::BTreeMap;

use ottla_env::Random;
use ottla_format::codec::ByteReader;
use ottla_format::wire_value::WireValue;

use super::*;

fn internal(name: &str, partitions: i32) -> InternalTopic {
    InternalTopic { name: name.into(), partitions, ..InternalTopic::default() }
}

/// Reads `inputs` and writes `sinks`. An input that begins with `re` is a repartition topic.
fn part(id: &str, inputs: &[&str], sinks: &[&str]) -> Subtopology {
    let (repartitioned, sources): (Vec<&str>, Vec<&str>) =
        inputs.iter().partition(|name| name.starts_with("re"));
    Subtopology {
        id: id.into(),
        source_topics: sources.into_iter().map(Arc::from).collect(),
        repartition_source_topics: repartitioned.iter().map(|name| internal(name, 0)).collect(),
        repartition_sink_topics: sinks.iter().copied().map(Arc::from).collect(),
        ..Subtopology::default()
    }
}

/// Puts all inputs into one copartition group.
fn joined(mut subtopology: Subtopology) -> Subtopology {
    subtopology.copartition_groups.push(CopartitionGroup {
        source_topics: (0..subtopology.source_topics.len() as i16).collect(),
        source_patterns: Vec::new(),
        repartition_source_topics: (0..subtopology.repartition_source_topics.len() as i16)
            .collect(),
    });
    subtopology
}

fn topology(subtopologies: Vec<Subtopology>) -> StreamsTopology {
    StreamsTopology { epoch: 0, subtopologies }
}

/// A count by key: `words`, a repartition topic, and a store.
fn word_count() -> StreamsTopology {
    let mut counting = part("1", &["re"], &[]);
    let configs = vec![("cleanup.policy".to_owned(), "compact".to_owned())];
    counting.changelog_topics.push(InternalTopic { configs, ..internal("log", 0) });
    topology(vec![part("0", &["words"], &["re"]), counting])
}

fn configure(topology: &StreamsTopology, topics: &[(&str, i32)]) -> ConfiguredTopology {
    assert_eq!(topology.validate(), Ok(()));
    let topics: BTreeMap<&str, i32> = topics.iter().copied().collect();
    topology.configure(&|name| topics.get(name).copied())
}

fn encode(topology: &StreamsTopology) -> Vec<u8> {
    let mut bytes = Vec::new();
    topology.put(&mut bytes);
    bytes
}

/// `None` unless the bytes begin with a valid topology.
fn decode(bytes: &[u8]) -> Option<StreamsTopology> {
    let topology = StreamsTopology::read(&mut ByteReader::new(bytes), "topology").ok();
    topology.filter(|topology| topology.validate().is_ok())
}

fn missing(configured: &ConfiguredTopology) -> Vec<(&str, i32)> {
    configured.missing_topics.iter().map(|topic| (&*topic.name, topic.partitions)).collect()
}

#[track_caller]
fn assert_status(configured: &ConfiguredTopology, kind: TopologyStatusKind, detail: &str) {
    let status = configured.status.as_ref().expect("a status");
    assert_eq!(status.kind, kind);
    assert!(status.detail.contains(detail), "{}", status.detail);
    assert!(configured.tasks.is_empty());
}

#[test]
fn a_group_is_ready_once_its_source_and_internal_topics_exist() {
    let topology = word_count();
    let configured = configure(&topology, &[]);
    assert_status(&configured, TopologyStatusKind::MissingSourceTopics, "words");
    assert_eq!(missing(&configured), []);

    let configured = configure(&topology, &[("words", 3), ("re", 3)]);
    assert_status(&configured, TopologyStatusKind::MissingInternalTopics, "log");
    assert_eq!(missing(&configured), [("log", 3)]);
    assert_eq!(configured.missing_topics[0].configs[0].1, "compact");

    let configured = configure(&topology, &[("words", 3), ("re", 3), ("log", 3)]);
    assert_eq!(configured.status, None);
    assert_eq!(configured.tasks["0"], SubtopologyTasks { count: 3, is_stateful: false });
    assert_eq!(configured.tasks["1"], SubtopologyTasks { count: 3, is_stateful: true });
    let task = |partition| StreamsTask { subtopology: "1".into(), partition };
    let exists = [-1, 0, 2, 3].map(|partition| configured.contains(&task(partition)));
    assert_eq!(exists, [false, true, true, false]);
}

#[test]
fn a_source_topic_that_grows_conflicts_with_the_internal_topics() {
    let configured = configure(&word_count(), &[("words", 4), ("re", 3), ("log", 3)]);
    let detail = "log has 3 partitions, and the topology needs 4. The number is also wrong in re.";
    assert_status(&configured, TopologyStatusKind::IncorrectlyPartitionedTopics, detail);
}

#[test]
fn a_repartition_topic_is_as_wide_as_the_widest_topic_upstream_in_any_order_and_in_a_loop() {
    let mut parts = vec![
        part("0", &["narrow"], &["re1"]),
        part("1", &["wide"], &["re1"]),
        part("2", &["re1", "re3"], &["re2"]),
        part("3", &["re2"], &["re3"]),
    ];
    for _ in 0..parts.len() {
        parts.rotate_left(1);
        let configured = configure(&topology(parts.clone()), &[("narrow", 2), ("wide", 5)]);
        assert_eq!(missing(&configured), [("re1", 5), ("re2", 5), ("re3", 5)]);
    }
}

#[test]
fn a_count_that_the_application_sets_holds_downstream() {
    let mut middle = part("1", &["re1"], &["re2"]);
    middle.repartition_source_topics[0].partitions = 2;
    let parts = vec![part("0", &["a"], &["re1"]), middle, part("2", &["re2"], &[])];
    assert_eq!(missing(&configure(&topology(parts), &[("a", 8)])), [("re1", 2), ("re2", 2)]);
}

#[test]
fn joined_topics_get_one_partition_count() {
    let with = |join: Subtopology| {
        let parts = vec![part("0", &["a"], &["re1"]), part("1", &["b"], &["re2"]), joined(join)];
        configure(&topology(parts), &[("a", 8), ("b", 4), ("c", 2)])
    };
    assert_eq!(missing(&with(part("2", &["re1", "re2"], &[]))), [("re1", 8), ("re2", 8)]);
    assert_eq!(missing(&with(part("2", &["re1", "c"], &[]))), [("re1", 2)]);

    let mut fixed = part("2", &["re1", "re2"], &[]);
    fixed.repartition_source_topics[1].partitions = 3;
    assert_eq!(missing(&with(fixed.clone())), [("re1", 3), ("re2", 3)]);

    let conflict = TopologyStatusKind::IncorrectlyPartitionedTopics;
    fixed.source_topics.push("c".into());
    assert_status(&with(fixed), conflict, "c and re2 have 2 and 3 partitions");
    assert_status(&with(part("2", &["b", "c"], &[])), conflict, "b and c have 4 and 2 partitions");
}

#[test]
fn a_source_topic_that_is_its_own_changelog_keeps_its_count() {
    let mut table = part("0", &["table", "wide"], &[]);
    table.changelog_topics.push(internal("table", 0));
    let configured = configure(&topology(vec![table]), &[("table", 2), ("wide", 6)]);
    assert_eq!(configured.tasks["0"], SubtopologyTasks { count: 6, is_stateful: true });
    assert_eq!(configured.internal_partitions["table"], 2);
}

#[test]
fn statuses_and_tasks_are_bounded() {
    let sources = topology(vec![part("0", &["a", "b", "c", "d", "e"], &[])]);
    let detail = "a, b, c and 2 additional topics";
    assert_status(&configure(&sources, &[]), TopologyStatusKind::MissingSourceTopics, detail);

    let configured = configure(&word_count(), &[("words", 50_001)]);
    assert_status(&configured, TopologyStatusKind::IncorrectlyPartitionedTopics, "100002 tasks");
    assert_eq!(missing(&configured), []);
}

#[test]
fn a_malformed_topology_is_refused_with_the_reason() {
    let refused = |reason: &str, damage: fn(&mut Subtopology)| {
        let mut topology = word_count();
        damage(&mut topology.subtopologies[1]);
        let result = topology.validate();
        let is_named =
            matches!(&result, Err(TopologyError::Invalid(message)) if message.contains(reason));
        assert!(is_named, "{reason}: {result:?}");
    };
    refused("two subtopologies", |part| part.id = "0".into());
    refused("65 bytes", |part| part.id = "x".repeat(65).into());
    refused("contains ' '", |part| part.source_topics.push("a b".into()));
    refused("internal topic", |part| part.source_topics.push("__consumer_offsets".into()));
    refused("reads no topic", |part| part.repartition_source_topics.clear());
    refused("must be 0", |part| part.changelog_topics[0].partitions = 1);
    refused("count -1", |part| part.repartition_source_topics[0].partitions = -1);
    refused("read twice", |part| part.repartition_source_topics.push(internal("re", 0)));
    refused("leads to", |part| part.repartition_source_topics.push(internal("unwritten", 0)));
    refused("index", |part| {
        let group = CopartitionGroup { source_topics: vec![0], ..CopartitionGroup::default() };
        part.copartition_groups.push(group);
    });
    refused("10000 are", |part| part.source_topics = vec!["a".into(); TOPOLOGY_TOPICS_MAX]);
    refused("bytes, and", |part| {
        part.changelog_topics[0].configs[0].1 = "x".repeat(TOPOLOGY_BYTES_MAX);
    });

    let mut topology = word_count();
    topology.subtopologies[0].source_patterns.push("a.*".into());
    assert!(matches!(topology.validate(), Err(TopologyError::Unsupported(_))));
}

#[test]
fn the_order_of_lists_does_not_distinguish_topologies() {
    let with = |inputs: &[&str], indexes: Vec<i16>| {
        let mut subtopology = part("0", inputs, &[]);
        let group = CopartitionGroup { source_topics: indexes, ..CopartitionGroup::default() };
        subtopology.copartition_groups.push(group);
        topology(vec![subtopology]).normalized()
    };
    assert_eq!(with(&["c", "a", "b"], vec![0, 1]), with(&["a", "b", "c"], vec![0, 2]));
    assert_ne!(with(&["c", "a", "b"], vec![0, 1]), with(&["a", "b", "c"], vec![0, 1]));
}

#[test]
fn the_stored_bytes_do_not_change() {
    let stored: &[u8] = b"\0\x02\
        \x010\x01\x05words\0\0\x01\x02re\0\0\
        \x011\0\0\x01\x03log\0\0\x01\x0ecleanup.policy\x07compact\0\x01\x02re\0\0\0\0";
    assert_eq!(encode(&word_count()), stored);
    assert_eq!(decode(stored), Some(word_count()));
}

#[test]
fn damaged_bytes_are_refused_or_are_a_topology_that_becomes_ready() {
    let mut original = word_count();
    original.subtopologies.push(joined(part("2", &["a", "b"], &["re"])));
    let random = Random::seeded(1);
    let mut accepted = 0;
    for _ in 0..2_000 {
        let mut bytes = encode(&original);
        let position = random.below(bytes.len() as u64) as usize;
        bytes[position] = random.below(128) as u8;
        let Some(topology) = decode(&bytes) else { continue };
        let topology = topology.normalized();
        let sources = topology.subtopologies.iter().flat_map(|part| &part.source_topics);
        let mut topics: Vec<(&str, i32)> = sources.map(|name| (&**name, 2)).collect();
        let first = configure(&topology, &topics);
        topics.extend(missing(&first));
        assert_eq!(configure(&topology, &topics).status, None, "{topology:?}");
        accepted += 1;
    }
    assert!(accepted > 100, "{accepted}");
}

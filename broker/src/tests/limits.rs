//! Requests as large as Kafka takes them, and the table of the limits that remain.

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    IncrementalAlterConfigsRequest,
};
use ottla_format::limits as format;
use ottla_groups::limits as group;
use ottla_wire::limits as wire;

use super::replicas::{edit, own_configs};
use super::*;
use crate::limits;
use crate::testing::World;

fn described(topic: &TopicName) -> DescribeConfigsResource {
    let resource = DescribeConfigsResource::default().with_resource_type(2);
    resource.with_resource_name(topic.0.clone()).with_configuration_keys(None)
}

/// The topics need not exist: the refusal of a count would come before that of a name.
#[tokio::test]
async fn every_topic_of_a_long_request_gets_its_own_result() {
    const COUNT: usize = 2_500;
    const UNKNOWN_TOPIC: i16 = 3;
    let world = World::start().await;
    let mut client = world.client().await;
    let names: Vec<TopicName> = (0..COUNT).map(|at| name(&format!("t{at}"))).collect();
    let new = CreatableTopic::default().with_num_partitions(1).with_replication_factor(1);
    let topics = names.iter().map(|name| new.clone().with_name(name.clone()));
    let request = CreateTopicsRequest::default().with_topics(topics.collect());
    let created = client.call(7, &request.with_validate_only(true)).await.topics;
    assert!(created.iter().map(|one| (&one.name, one.error_code)).eq(names.iter().map(|n| (n, 0))));

    let topics = names.iter().map(|name| CreatePartitionsTopic::default().with_name(name.clone()));
    let request = CreatePartitionsRequest::default().with_topics(topics.collect());
    let grown = client.call(3, &request).await.results;
    assert!(grown.iter().map(|one| one.error_code).eq([UNKNOWN_TOPIC; COUNT]));

    let resource = AlterConfigsResource::default().with_resource_type(2);
    let resource = resource.with_configs(vec![AlterableConfig::default()]);
    let resources = names.iter().map(|name| resource.clone().with_resource_name(name.0.clone()));
    let request = IncrementalAlterConfigsRequest::default().with_resources(resources.collect());
    let altered = client.call(1, &request).await.responses;
    assert!(altered.iter().map(|one| one.error_code).eq([UNKNOWN_TOPIC; COUNT]));

    let request = DeleteTopicsRequest::default().with_topic_names(names);
    let deleted = client.call(5, &request).await.responses;
    assert!(deleted.iter().map(|one| one.error_code).eq([UNKNOWN_TOPIC; COUNT]));
}

#[tokio::test]
async fn configs_are_described_as_far_as_a_response_has_room() {
    let world = World::with(|options| options.edge.responses_bytes = 1 << 20).await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let one = described(&name("t")).with_configuration_keys(Some(vec!["flush.ms".into()]));
    // The counts around the lengths of a varint.
    for (version, count) in [(1, 2_500), (4, 0), (4, 126), (4, 127), (4, 2_500)] {
        let request = DescribeConfigsRequest::default().with_resources(vec![one.clone(); count]);
        let results = client.call(version, &request).await.results;
        assert_eq!(results.iter().filter(|result| result.configs.len() == 1).count(), count);
    }
    let request =
        DescribeConfigsRequest::default().with_resources(vec![described(&name("t")); 2_500]);
    let refused = client.call(4, &request).await.results.remove(0);
    assert_eq!(refused.error_code, 42);
    assert!(refused.error_message.unwrap().contains("kafka.answer_bytes"));
}

#[tokio::test]
async fn a_config_value_is_as_long_as_in_kafka_once_the_feature_level_allows_it() {
    const LIST: &str = "leader.replication.throttled.replicas";
    let world = World::at_feature_level(8).await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let (short, long) = ("0:1,".repeat(1_023) + "0:1", "0:1,".repeat(8_191) + "0:1");
    assert_eq!(edit(&mut client, LIST, 0, Some(&long)).await, 40);
    assert_eq!(edit(&mut client, LIST, 0, Some(&short)).await, 0);
    let other = "follower.replication.throttled.replicas";
    assert_eq!(edit(&mut client, other, 0, Some(&short)).await, 40, "too long together");
    world.control.raise_feature_level(9);
    assert_eq!(edit(&mut client, LIST, 0, Some(&long)).await, 0);
    assert_eq!(own_configs(&mut client).await, [format!("{LIST}={long}")]);
}

/// The numbers of a text, with their units applied: bytes and seconds.
fn numbers(text: &str) -> Vec<usize> {
    let text = text.replace([',', ';'], "");
    let words: Vec<&str> = text.split(' ').chain([""]).collect();
    let number = |pair: &[&str]| {
        let unit = match pair[1] {
            "KiB" => 1 << 10,
            "MiB" => 1 << 20,
            "minutes" => 60,
            "hours" => 3_600,
            _ => 1,
        };
        Some(pair[0].parse::<usize>().ok()? * unit)
    };
    words.windows(2).filter_map(number).collect()
}

#[test]
fn the_table_of_limits_has_the_constants_and_a_reason_for_each() {
    let connections = [
        limits::CONNECTIONS_MAX_DEFAULT,
        limits::CONNECTIONS_PER_ADDRESS_MAX_DEFAULT,
        limits::CONNECTIONS_RATE_DEFAULT,
    ];
    let expected: &[(&str, &[usize])] = &[
        ("Partitions of a topic", &[limits::PARTITIONS_PER_TOPIC_MAX as usize]),
        ("Chosen replicas", &[format::ASSIGNED_REPLICAS_MAX]),
        ("Length of a list", &[limits::PADDED_REPLICAS_MAX]),
        ("Changes in one", &[limits::CHANGES_PER_REQUEST_MAX]),
        ("A request other", &[limits::OTHER_FRAME_BYTES_MAX]),
        ("List elements", &[wire::REQUEST_ELEMENTS_MAX]),
        ("A response", &[limits::RESPONSES_BYTES_DEFAULT]),
        (
            "A decompressed",
            &[
                wire::DECOMPRESSED_BYTES_MAX,
                wire::DECOMPRESSED_BYTES_ANY_RATIO,
                wire::DECOMPRESSION_RATIO_MAX,
            ],
        ),
        ("Connections", &connections.map(|count| count as usize)),
        ("Wait of a fetch", &[limits::FETCH_WAIT_MAX.as_secs() as usize]),
        ("All configs of a topic", &[format::TOPIC_CONFIGS_BYTES_MAX]),
        ("Configs of groups", &[format::CONFIGURED_GROUPS_MAX]),
        (
            "Configs of brokers",
            &[
                format::ENTITY_CONFIGS_BYTES_MAX,
                format::ENTITY_TEXT_BYTES_MAX,
                format::CONFIG_VALUE_BYTES_MAX,
            ],
        ),
        ("Group id", &[group::GROUP_ID_BYTES_MAX]),
        ("Instance id", &[group::INSTANCE_ID_BYTES_MAX]),
        ("Member id", &[group::MEMBER_ID_BYTES_MAX]),
        ("Protocols", &[group::PROTOCOLS_PER_MEMBER_MAX]),
        ("Members", &[group::MEMBERS_PER_GROUP_MAX]),
        ("Stored metadata", &[group::GROUP_METADATA_BYTES_MAX, group::SUBSCRIPTIONS_BYTES_MAX]),
        ("Active groups", &[group::GROUPS_LOADED_MAX, group::GROUPS_BYTES_MAX]),
        ("Regular expressions", &[group::REGEXES_PER_GROUP_MAX, group::REGEX_BYTES_MAX]),
        ("A regular expression", &[group::REGEX_BYTES_MAX]),
        ("Rebalance timeout", &[group::REBALANCE_TIMEOUT_MAX.as_secs() as usize]),
        ("An OffsetCommit", &[group::OFFSET_COMMIT_BYTES_MAX]),
        ("An OffsetFetch", &[group::REQUESTS_BYTES_MAX / group::CLIENT_SHARE]),
        ("Producers", &[limits::DESCRIBED_PRODUCERS_MAX]),
        ("Client metrics", &[limits::SUBSCRIPTIONS_MAX, limits::METRICS_PER_PUSH_MAX]),
    ];
    let shared = [group::PROTOCOL_NAME_BYTES_MAX, group::CONSUMER_TEXT_BYTES_MAX];
    assert_eq!(shared, [group::INSTANCE_ID_BYTES_MAX; 2], "they share a row");
    let page = include_str!("../../../docs/compatibility.md");
    let table = page.lines().skip_while(|line| !line.starts_with("| Limit |"));
    // The first limit is the state's, and the suite `declared` compares it.
    let rows: Vec<&str> = table.take_while(|line| line.starts_with('|')).skip(3).collect();
    assert_eq!(rows.len(), expected.len());
    for (row, (label, constants)) in rows.into_iter().zip(expected) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let ["", limit, value, kafka, reason, ""] = cells[..] else { panic!("{row}") };
        assert!(limit.starts_with(label) && !kafka.is_empty() && reason.ends_with('.'), "{row}");
        assert_eq!(numbers(value), *constants, "{row}");
    }
}

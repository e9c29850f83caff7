//! Topics that are created, deleted, and created again.

use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    ApiVersionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeClusterRequest,
    ListOffsetsRequest, OffsetCommitRequest,
};

use ottla_test_kit::TestNetwork;

use super::*;
use crate::testing::{World, batch};

fn topic(text: &str) -> CreatableTopic {
    CreatableTopic::default()
        .with_name(name(text))
        .with_num_partitions(1)
        .with_replication_factor(1)
}

async fn create_one(client: &mut Client, topic: CreatableTopic) -> CreatableTopicResult {
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000);
    client.call(7, &request).await.topics.remove(0)
}

#[tokio::test]
async fn a_topic_created_again_has_none_of_its_old_records() {
    let world = World::start().await;
    let mut client = world.client().await;
    let old = create(&mut client, "t").await.topics[0].topic_id;
    produced(&mut client, "t", batch(&["old"])).await;
    let state = DeleteTopicState::default().with_name(None).with_topic_id(old);
    let request = DeleteTopicsRequest::default().with_topics(vec![state]);
    let deleted = client.call(6, &request).await;
    assert_eq!(deleted.responses[0].error_code, 0);
    assert_eq!(deleted.responses[0].name, Some(name("t")));
    // The old id is unknown: requests by id receive UNKNOWN_TOPIC_ID.
    assert_eq!(client.call(6, &request).await.responses[0].error_code, 100);
    let new = create(&mut client, "t").await.topics[0].topic_id;
    assert_ne!(old, new);
    let fresh = fetched(&mut client, "t", 0).await;
    assert_eq!((fresh.high_watermark, fresh.records.unwrap().len()), (0, 0));
    assert_eq!(produced(&mut client, "t", batch(&["new"])).await.base_offset, 0);
    let mut by_id = produce("", -1, &[(0, batch(&["stale"]))]);
    by_id.topic_data[0].topic_id = old;
    let stale = client.call(13, &by_id).await;
    assert_eq!(stale.responses[0].partition_responses[0].error_code, 100);
}

/// Java's client learns of an assigned topic by its id, and leaves the name empty.
#[tokio::test]
async fn metadata_is_found_by_id_whatever_name_stands_beside_it() {
    let world = World::start().await;
    let mut client = world.client().await;
    let id = create(&mut client, "t").await.topics[0].topic_id;
    let by_id = MetadataRequestTopic::default().with_topic_id(id).with_name(Some(name("")));
    let request = MetadataRequest::default().with_topics(Some(vec![by_id]));
    for version in 12..=13 {
        let found = client.call(version, &request).await.topics.remove(0);
        assert_eq!((found.error_code, found.name, found.topic_id), (0, Some(name("t")), id));
    }
}

#[tokio::test]
async fn metadata_has_the_allowed_operations_when_a_client_asks_for_them() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    for version in 8..=10 {
        for asks in [false, true] {
            let request = metadata("t")
                .with_include_topic_authorized_operations(asks)
                .with_include_cluster_authorized_operations(asks);
            let found = client.call(version, &request).await;
            let (topic, cluster) =
                (found.topics[0].topic_authorized_operations, found.cluster_authorized_operations);
            let none = (i32::MIN, i32::MIN);
            // Kafka's numbers without an authorizer.
            assert_eq!((topic, cluster), if asks { (3_576, 8_096) } else { none });
        }
    }
}

#[tokio::test]
async fn the_shown_linger_is_the_topics_or_the_brokers() {
    let world =
        World::with_both(|_, write| write.linger = std::time::Duration::from_millis(40)).await;
    let mut client = world.client().await;
    let set = CreatableTopicConfig::default()
        .with_name(StrBytes::from_static_str("ottla.linger.ms"))
        .with_value(Some(StrBytes::from_static_str("7")));
    for (configs, shown) in [(vec![], ("40", 4)), (vec![set], ("7", 1))] {
        let name = format!("t{}", configs.len());
        let created = create_one(&mut client, topic(&name).with_configs(configs)).await;
        let configs = created.configs.unwrap();
        let linger = configs.iter().find(|config| &*config.name == "ottla.linger.ms").unwrap();
        assert_eq!((linger.value.as_deref().unwrap(), linger.config_source), shown);
        let other = configs.iter().find(|config| &*config.name == "retention.ms").unwrap();
        assert_eq!(other.config_source, 5);
    }
}

#[tokio::test]
async fn bad_topics_are_refused_with_their_own_code() {
    let world = World::start().await;
    let mut client = world.client().await;
    assert_eq!(create_one(&mut client, topic("t")).await.error_code, 0);
    assert_eq!(create_one(&mut client, topic("t")).await.error_code, 36);
    assert_eq!(create_one(&mut client, topic("a b")).await.error_code, 17);
    assert_eq!(create_one(&mut client, topic("p").with_num_partitions(0)).await.error_code, 37);
    let no_factor = topic("f").with_replication_factor(0);
    assert_eq!(create_one(&mut client, no_factor).await.error_code, 38);
    let config = CreatableTopicConfig::default()
        .with_name(StrBytes::from_static_str("retention.msec"))
        .with_value(Some(StrBytes::from_static_str("1")));
    let refused = create_one(&mut client, topic("c").with_configs(vec![config])).await;
    assert_eq!(refused.error_code, 40);
    assert!(refused.error_message.unwrap().contains("retention.ms"));
    let twice = CreateTopicsRequest::default().with_topics(vec![topic("x"), topic("x")]);
    let twice = client.call(7, &twice).await;
    assert_eq!((twice.topics.len(), twice.topics[0].error_code), (1, 42));
}

#[tokio::test]
async fn validate_only_creates_nothing() {
    let world = World::start().await;
    let mut client = world.client().await;
    let request =
        CreateTopicsRequest::default().with_topics(vec![topic("t")]).with_validate_only(true);
    assert_eq!(client.call(7, &request).await.topics[0].error_code, 0);
    let asked = metadata("t").with_allow_auto_topic_creation(false);
    assert_eq!(client.call(12, &asked).await.topics[0].error_code, 3);
}

#[tokio::test]
async fn validate_only_sees_what_creating_would_refuse() {
    let world = World::start().await;
    let mut client = world.client().await;
    assert_eq!(create_one(&mut client, topic("a.b")).await.error_code, 0);
    let request =
        CreateTopicsRequest::default().with_topics(vec![topic("a_b")]).with_validate_only(true);
    assert_eq!(client.call(7, &request).await.topics[0].error_code, 17, "the names collide");
}

#[tokio::test]
async fn the_controllers_cannot_be_described_here() {
    let world = World::start().await;
    let mut client = world.client().await;
    for (endpoints, error) in [(1, 0), (2, 114), (3, 115)] {
        let request = DescribeClusterRequest::default().with_endpoint_type(endpoints);
        assert_eq!(client.call(2, &request).await.error_code, error);
    }
}

#[tokio::test]
async fn metadata_creates_no_topic_when_that_is_off() {
    let world = World::with(|options| options.auto_create_topics = false).await;
    let mut client = world.client().await;
    assert_eq!(client.call(12, &metadata("t")).await.topics[0].error_code, 3);
    assert_eq!(client.call(12, &metadata("a b")).await.topics[0].error_code, 17);
}

#[tokio::test]
async fn one_request_creates_a_bounded_number_of_topics_and_the_next_one_the_rest() {
    let world = World::start().await;
    let mut client = world.client().await;
    let most = crate::limits::TOPICS_PER_REQUEST_MAX;
    let wanted = (0..most + 3)
        .map(|at| MetadataRequestTopic::default().with_name(Some(name(&format!("t{at}")))));
    let request = MetadataRequest::default()
        .with_topics(Some(wanted.collect()))
        .with_allow_auto_topic_creation(true);
    for made in [most, most + 3] {
        let answer = client.call(12, &request).await;
        let codes = answer.topics.iter().map(|topic| topic.error_code);
        let expected = (0..most + 3).map(|at| if at < made { 0 } else { 3 });
        assert!(codes.eq(expected), "not the first {made}");
    }
}

#[tokio::test]
async fn the_offsets_topic_is_read_and_not_changed() {
    const INVALID_TOPIC: i16 = 17;
    const NAME: &str = "__consumer_offsets";
    let world = World::start().await;
    let mut client = world.client().await;
    let shown = client.call(12, &metadata(NAME)).await.topics.remove(0);
    assert_eq!((shown.error_code, shown.is_internal, shown.partitions.len()), (0, true, 50));
    let empty = fetched(&mut client, NAME, 0).await;
    assert_eq!((empty.error_code, empty.high_watermark, empty.log_start_offset), (0, 0, 0));

    assert_eq!(create_one(&mut client, topic(NAME)).await.error_code, 36, "it exists");
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name(NAME)]);
    assert_eq!(client.call(5, &deletion).await.responses[0].error_code, INVALID_TOPIC);
    let written = produced(&mut client, NAME, batch(&["value"])).await;
    assert_eq!(written.error_code, INVALID_TOPIC);
}

/// The earliest (−2) or latest (−1) offsets of all partitions of the offsets topic.
async fn marks(client: &mut Client, timestamp: i64) -> Vec<i64> {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let partitions = (0..50).map(|index| partition.clone().with_partition_index(index));
    let topic = ListOffsetsTopic::default()
        .with_name(name("__consumer_offsets"))
        .with_partitions(partitions.collect());
    let request = ListOffsetsRequest::default().with_topics(vec![topic]);
    let partitions = client.call(7, &request).await.topics.remove(0).partitions;
    assert!(partitions.iter().all(|partition| partition.error_code == 0));
    partitions.iter().map(|partition| partition.offset).collect()
}

async fn commit(client: &mut Client, group: &str) {
    let topic = OffsetCommitRequestTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![OffsetCommitRequestPartition::default()]);
    let group = StrBytes::from_string(group.to_owned());
    let request =
        OffsetCommitRequest::default().with_group_id(group.into()).with_topics(vec![topic]);
    assert_eq!(client.call(8, &request).await.topics[0].partitions[0].error_code, 0);
}

#[tokio::test(start_paused = true)]
async fn the_offsets_topic_begins_at_its_oldest_record_and_serves_earlier_positions() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    // These groups have the partitions 0 to 9.
    for group in ["d", "e", "f", "g", "h", "i", "j", "k", "l", "m"] {
        commit(&mut client, group).await;
    }
    // A commit shows once the time of the log has passed it.
    world.control.pass_time(1_000);
    let starts = marks(&mut client, -2).await;
    let ends = marks(&mut client, -1).await;
    let counts: Vec<i64> = ends.iter().zip(&starts).map(|(end, start)| end - start).collect();
    assert_eq!(counts, [[1; 10], [0; 10], [0; 10], [0; 10], [0; 10]].concat());

    commit(&mut client, "d").await;
    world.control.pass_time(1_000);
    let start = marks(&mut client, -2).await[0];
    assert!(start > ends[0], "the first commit is superseded");
    for stored in [0, ends[0]] {
        let read = fetched(&mut client, "__consumer_offsets", stored).await;
        assert_eq!((read.error_code, read.log_start_offset), (0, start));
        assert!(!read.records.unwrap().is_empty(), "from {stored}");
    }

    let sarama = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("sarama"))
        .with_client_software_version(StrBytes::from_static_str("1.62.0"));
    let mut client = world.client().await;
    client.call(3, &sarama).await;
    assert_eq!(marks(&mut client, -2).await, [0; 50], "it would discard its position");
}

//! The topics and configs that a client sees and creates.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::*;
use ottla_model::AclOperation::{
    All, Alter, Create, Delete, Describe, DescribeConfigs, Read, Write,
};
use uuid::Uuid;

use super::{
    GuardedWorld, OFFSETS_TOPIC, TOPIC_DENIED, add, bits, denied, errors, on_cluster, on_topic,
    text,
};
use crate::tests::{fetched, metadata};

fn creation(name: &str) -> CreateTopicsRequest {
    let mut request = CreateTopicsRequest::default();
    let topic = add(&mut request.topics);
    (topic.name, topic.num_partitions, topic.replication_factor) = (text(name), 1, 1);
    request
}

#[tokio::test]
async fn lists_have_the_described_topics_with_the_callers_operations() {
    let mut guarded = GuardedWorld::start().await;
    for name in ["hidden", "other", "own"] {
        guarded.topic(name).await;
    }
    let hidden = [on_topic("hidden", Read), denied(on_topic("hidden", Describe))];
    guarded.set(&[&hidden[..], &[on_topic("own", Write)]].concat());
    let all = MetadataRequest::default()
        .with_topics(None)
        .with_include_topic_authorized_operations(true)
        .with_include_cluster_authorized_operations(true);
    let listed = guarded.client.call(10, &all).await;
    let shown = listed.topics.iter().map(|one| (one.name.clone(), one.topic_authorized_operations));
    let own = [(Some(text("own")), bits(&[Write, Describe]))];
    assert_eq!(shown.collect::<Vec<_>>(), own);
    assert_eq!(listed.cluster_authorized_operations, 0);

    let page = DescribeTopicPartitionsRequest::default().with_response_partition_limit(1);
    let page = guarded.client.call(0, &page).await;
    let shown = page.topics.iter().map(|one| (one.name.clone(), one.topic_authorized_operations));
    assert_eq!((shown.collect::<Vec<_>>(), page.next_cursor), (own.into(), None));

    assert_eq!(errors(&guarded.client.call(12, &metadata("hidden")).await), [TOPIC_DENIED].into());
    assert_eq!(fetched(&mut guarded.client, "hidden", 0).await.error_code, 0);
    assert_eq!(fetched(&mut guarded.client, OFFSETS_TOPIC, 0).await.error_code, TOPIC_DENIED);
    guarded.set(&[on_topic(OFFSETS_TOPIC, Read), on_cluster(Alter)]);
    assert_eq!(fetched(&mut guarded.client, OFFSETS_TOPIC, 0).await.error_code, 0);
    let cluster =
        DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    let cluster = guarded.client.call(1, &cluster).await;
    assert_eq!(cluster.cluster_authorized_operations, bits(&[Alter, Describe]));
}

#[tokio::test]
async fn a_topic_is_created_with_a_right_on_it_or_on_the_cluster() {
    let mut guarded = GuardedWorld::start().await;
    guarded.set(&[on_topic("*", Describe), on_topic("a", Create)]);
    assert_eq!(errors(&guarded.client.call(12, &metadata("a")).await), [].into());
    assert_eq!(errors(&guarded.client.call(12, &metadata("b")).await), [TOPIC_DENIED].into());
    let look = metadata("b").with_allow_auto_topic_creation(false);
    let unknown = Kafka::UnknownTopicOrPartition.code();
    assert_eq!(errors(&guarded.client.call(12, &look).await), [unknown].into());

    guarded.set(&[on_cluster(Create), on_topic("c", Describe), on_topic("e", DescribeConfigs)]);
    assert_eq!(errors(&guarded.client.call(12, &metadata("b")).await), [TOPIC_DENIED].into());
    assert_eq!(errors(&guarded.client.call(12, &metadata("c")).await), [].into());
    for (name, shown) in [("d", (TOPIC_DENIED, -1, true)), ("e", (0, 1, false))] {
        let created = guarded.client.call(7, &creation(name)).await.topics.remove(0);
        let lacks_configs = created.configs.unwrap_or_default().is_empty();
        assert_eq!((created.topic_config_error_code, created.num_partitions, lacks_configs), shown);
    }
    assert_eq!(errors(&guarded.client.call(4, &creation("f")).await), [].into());
    assert_eq!(guarded.topic_names().await, ["a", "c", "d", "e", "f"]);
}

#[tokio::test]
async fn a_collision_does_not_name_a_hidden_topic() {
    let mut guarded = GuardedWorld::start().await;
    guarded.topic("a.b").await;
    guarded.set(&[on_topic("a_b", All)]);
    for validate_only in [true, false] {
        let request = creation("a_b").with_validate_only(validate_only);
        let response = guarded.client.call(7, &request).await;
        assert!(!format!("{response:?}").contains("a.b"), "{response:?}");
    }
    assert_eq!(guarded.topic_names().await, ["a.b"]);
}

#[tokio::test]
async fn a_deletion_by_id_names_only_a_described_topic() {
    let mut guarded = GuardedWorld::start().await;
    let id = guarded.topic("t").await;
    let unknown = Kafka::UnknownTopicId.code();
    for (right, id, wanted) in [
        (on_topic("u", All), id, (TOPIC_DENIED, None)),
        (on_topic("u", All), Uuid::from_u128(77), (unknown, None)),
        (on_topic("t", Describe), id, (TOPIC_DENIED, Some(text("t")))),
        (on_cluster(Delete), id, (0, Some(text("t")))),
    ] {
        guarded.set(&[right]);
        let mut request = DeleteTopicsRequest::default();
        add(&mut request.topics).topic_id = id;
        let deleted = guarded.client.call(6, &request).await.responses.remove(0);
        assert_eq!((deleted.error_code, deleted.name), wanted);
    }
}

#[tokio::test]
async fn the_configs_of_a_broker_show_its_security() {
    let mut guarded = GuardedWorld::start().await;
    guarded.set(&[on_cluster(DescribeConfigs)]);
    let mut request = DescribeConfigsRequest::default();
    let broker = add(&mut request.resources);
    (broker.resource_type, broker.resource_name) = (4, text("1"));
    let configs = guarded.client.call(4, &request).await.results.remove(0).configs;
    for (name, value) in [
        ("super.users", "User:admin"),
        ("allow.everyone.if.no.acl.found", "false"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT"),
        ("sasl.enabled.mechanisms", ""),
        ("ssl.client.auth", "none"),
        ("connections.max.reauth.ms", "0"),
    ] {
        let config = configs.iter().find(|config| &*config.name == name).unwrap();
        assert_eq!((config.value.as_deref(), config.read_only), (Some(value), true), "{name}");
    }
    assert!(configs.iter().all(|config| !config.is_sensitive || config.value.is_none()));
}

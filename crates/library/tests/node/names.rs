//! A node whose listener is of a namespace. The broker's own tests send every version of every API.

use std::fmt::Debug;

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::*;

use ottla_client::context::ClientContext;
use ottla_client::groups::group_id;
use ottla_client::kafka::{KafkaClient, text};
use ottla_model::{BrokerId, HostPort};
use ottla_service::records::{
    AcknowledgeType, RecordProducer, RecordProducerOptions, ShareConsumer,
};
use ottla_service::{PartitionsOf, ServiceErrorKind};

use super::*;

/// The name of the namespace. No other text of a response has it.
const PREFIX: &str = "zq7";

/// In all names of `default`.
const OUTSIDE: &str = "outside";

/// Asserts that a response has these names, and no stored one.
#[track_caller]
fn assert_shows(response: impl Debug, names: &[&str]) {
    let text = format!("{response:?}");
    assert!(!text.contains(PREFIX) && !text.contains(OUTSIDE), "{text}");
    assert!(names.iter().all(|name| text.contains(name)), "{names:?} in {text}");
}

/// A topic with a record, a group with a member and an offset, and an open transaction.
async fn populate(
    service: &Service,
    caller: &Caller,
    word: &str,
) -> (GroupConsumer, RecordProducer) {
    let topic = format!("{word}-topic");
    create(service, caller, &topic, 1).await;
    let transactional_id = Some(format!("{word}-txn").as_str().into());
    let options = RecordProducerOptions { transactional_id, ..Default::default() };
    let mut producer = RecordProducer::start(service, caller.clone(), options).await.unwrap();
    producer.send(&topic, of_values(&["first"])).await.unwrap().remove(0).unwrap();
    producer.commit_transaction().await.unwrap();
    let group = format!("{word}-group");
    let mut consumer =
        GroupConsumer::new(service, caller.clone(), &group, &[&topic], Default::default());
    assert_eq!(consume(&mut consumer, 1).await[0].topic.as_str(), topic);
    consumer.commit().await.unwrap();
    producer.send(&topic, of_values(&["open"])).await.unwrap().remove(0).unwrap();
    (consumer, producer)
}

async fn check_configs(service: &Service, caller: &Caller, node: BrokerId) {
    let topic = |name| ConfigResource { kind: ResourceKind::TOPIC, name };
    create(service, caller, "_schemas", 1).await;
    let reader = service.read_configs(caller, vec![topic("_schemas")]).await;
    let configs = reader.describe(topic("_schemas")).unwrap();
    assert_shows(
        configs
            .iter()
            .find(|config| config.name == "ottla.write.class")
            .map(|config| &config.value),
        &["low-latency"],
    );

    let edit = ConfigEdit { name: "segment.ms", kind: EditKind::SET, value: Some("60000") };
    let change = (topic("__consumer_offsets"), vec![edit]);
    let changed = service.alter_configs(caller, vec![change], OtherConfigs::Kept, false).await;
    assert_eq!(changed[0].as_ref().unwrap_err().kind, ServiceErrorKind::InvalidTopic);
    let moved = PartitionsOf::new("__consumer_offsets", [(0, Some(vec![node]))]);
    let reassigned = service.reassign_partitions(caller, vec![moved], false).await;
    assert_eq!(reassigned, Err(ServiceErrorKind::ClusterDenied));
}

async fn check_dead_letters(service: &Service, caller: &Caller) {
    create(service, caller, "my-letters", 1).await;
    let configs = [
        ("share.auto.offset.reset", "earliest"),
        ("errors.deadletterqueue.topic.name", "my-letters"),
    ];
    configure_group(service, caller, "my-queue", &configs).await;
    let mut queue = ShareConsumer::new(service, caller.clone(), "my-queue", &["my-topic"]);
    let acquired = queue.poll(1, WITHIN).await.unwrap();
    queue.acknowledge(&[(&acquired[0], AcknowledgeType::Reject)]).await.unwrap();
    let mut letters =
        GroupConsumer::new(service, caller.clone(), "g", &["my-letters"], Default::default());
    assert_shows(consume(&mut letters, 1).await, &["my-topic", "my-queue"]);
}

async fn check_offsets_topic(service: &Service, caller: &Caller) {
    let topics = ["__consumer_offsets"];
    let mut consumer =
        GroupConsumer::new(service, caller.clone(), "monitor", &topics, Default::default());
    let mut keys = Vec::new();
    while !format!("{keys:?}").contains("my-topic") {
        keys.extend(consume(&mut consumer, 1).await.into_iter().map(|record| record.key));
    }
    keys.extend(consumer.poll(10 * POLL).await.unwrap().into_iter().map(|record| record.key));
    assert_shows(keys, &["my-group"]);
}

async fn check_lists(kafka: &mut KafkaClient) {
    let all_topics = MetadataRequest::default().with_topics(None);
    assert_shows(kafka.call(12, &all_topics).await.unwrap(), &["my-topic", "__consumer_offsets"]);
    assert_shows(
        kafka.call(0, &DescribeTopicPartitionsRequest::default()).await.unwrap(),
        &["my-topic"],
    );
    assert_shows(
        kafka.call(4, &DescribeLogDirsRequest::default().with_topics(None)).await.unwrap(),
        &["my-topic"],
    );
    assert_shows(
        kafka.call(5, &ListGroupsRequest::default()).await.unwrap(),
        &["my-group", "my-queue"],
    );
    assert_shows(kafka.call(0, &ListTransactionsRequest::default()).await.unwrap(), &["my-txn"]);
    assert_shows(
        kafka.call(1, &ListConfigResourcesRequest::default()).await.unwrap(),
        &["my-topic", "my-queue"],
    );
    let offsets =
        OffsetFetchRequest::default().with_group_id(group_id("my-group")).with_topics(None);
    assert_shows(kafka.call(7, &offsets).await.unwrap(), &["my-topic"]);
    let group = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group_id("my-group")]);
    assert_shows(kafka.call(0, &group).await.unwrap(), &["my-group", "my-topic"]);
    let transaction =
        DescribeTransactionsRequest::default().with_transactional_ids(vec![text("my-txn").into()]);
    assert_shows(kafka.call(0, &transaction).await.unwrap(), &["my-txn", "my-topic"]);
    let queue = DescribeConfigsResource::default()
        .with_resource_type(32)
        .with_resource_name(text("my-queue"));
    let configs =
        DescribeConfigsRequest::default().with_resources(vec![queue.with_configuration_keys(None)]);
    assert_shows(
        kafka.call(4, &configs.with_include_synonyms(true)).await.unwrap(),
        &["my-letters"],
    );
}

async fn check_default(service: &Service, caller: &Caller) {
    let topics = ["__consumer_offsets"];
    let mut consumer =
        GroupConsumer::new(service, caller.clone(), "monitor", &topics, Default::default());
    let mut keys = Vec::new();
    while !format!("{keys:?}").contains("outside-topic") {
        keys.extend(consume(&mut consumer, 1).await.into_iter().map(|record| record.key));
    }
    keys.extend(consumer.poll(10 * POLL).await.unwrap().into_iter().map(|record| record.key));
    let seen = format!("{keys:?} {:?}", service.list_topics(caller).await);
    assert!(!seen.contains(PREFIX) && !seen.contains("my-"), "{seen}");
}

#[tokio::test(flavor = "multi_thread")]
async fn in_a_namespace_everything_works_and_no_response_shows_its_prefix() {
    let mut options = options(&[]);
    options.broker.listeners[0].namespace = ottla_model::NamespaceName::new(PREFIX).ok();
    let node = start(&options).await;
    let service = node.service().unwrap();
    let root = caller(service, Principal::anonymous());
    let namespace = service.create_namespace(&root, PREFIX, Default::default()).await.unwrap().name;
    let own = caller(service, Principal::anonymous().within(&namespace));
    let context = ClientContext::new(Default::default(), Default::default(), |_| ());
    let local = |address: std::net::SocketAddr| HostPort::new("127.0.0.1", address.port());
    let checks = async {
        let _clients =
            [populate(service, &own, "my").await, populate(service, &root, OUTSIDE).await];
        check_default(service, &root).await;
        check_configs(service, &own, node.node_id()).await;
        check_dead_letters(service, &own).await;
        check_offsets_topic(service, &own).await;
        let broker = [local(node.kafka_address().unwrap())];
        check_lists(&mut KafkaClient::connect(&context, &broker).await.unwrap()).await;
    };
    timeout(WITHIN, Box::pin(checks)).await.unwrap();
    node.stop().await.unwrap();
}

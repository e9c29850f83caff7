//! A node whose resolver puts a prefix before every name. The broker's own tests send every version of every API.

use std::fmt::Debug;

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::*;
use ottla_client::admin::NodeClient;
use ottla_client::context::ClientContext;
use ottla_client::groups::group_id;
use ottla_client::kafka::{KafkaClient, text};
use ottla_model::{BrokerId, HostPort};
use ottla_service::records::{
    AcknowledgeType, RecordProducer, RecordProducerOptions, ShareConsumer,
};
use ottla_service::{PartitionsOf, ServiceErrorKind};
use ottla_test_kit::prefixed_names::{self, PREFIX, ROOT_USER};

use super::*;

/// In all names of the user without a prefix.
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
    let reassigned = service.reassign_partitions(caller, vec![moved], false).await.unwrap();
    assert_eq!(reassigned[0][0].as_ref().unwrap_err().kind, ServiceErrorKind::InvalidTopic);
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

async fn check_api(admin: &NodeClient) {
    let get =
        async |path: &str| admin.get::<serde_json::Value>(path).await.map(|json| json.to_string());
    // The leader observes in intervals.
    while !get("/v1/groups").await.is_ok_and(|groups| groups.contains("my-group")) {
        ottla_env::delay(POLL).await;
    }
    for (path, names) in [
        ("/v1/groups", &["my-group"][..]),
        ("/v1/group?group=my-group", &["my-topic"]),
        ("/v1/topics", &["my-topic"]),
        ("/v1/topic?topic=my-topic", &["my-topic"]),
        ("/v1/records?topic=my-topic", &[r#""scanned":1"#]),
        ("/v1/offset-reset?group=my-group&topic=my-topic&to=last&at=1", &[r#""to":2"#]),
        ("/v1/transactions", &["my-txn"]),
        ("/v1/findings", &[]),
        ("/v1/clients", &[]),
        ("/v1/nodes", &[]),
        ("/v1/storage", &[]),
        ("/v1/history", &[]),
        ("/v1/users", &[]),
        ("/v1/quotas", &[]),
    ] {
        let body = get(path).await.unwrap();
        assert_shows(format_args!("{body}"), names);
    }
    assert!(get("/v1/topic?topic=outside-topic").await.unwrap_err().is_not_found());
    assert!(get("/v1/diagnostics?address=any").await.unwrap_err().is_denied());
    assert!(get("/metrics/cluster").await.unwrap_err().is_denied());
    assert_shows(admin.metrics().await.unwrap(), &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn behind_a_prefix_everything_works_and_no_response_shows_it() {
    let mut options = options(&[]);
    options.security.names = prefixed_names::scopes();
    let node = start(&options).await;
    let service = node.service().unwrap();
    let own = caller(service, Principal::anonymous());
    let root = caller(service, Principal::user(ROOT_USER));
    let context = ClientContext::new(Default::default(), Default::default(), |_| ());
    let local = |address: std::net::SocketAddr| HostPort::new("127.0.0.1", address.port());
    let checks = async {
        let _clients =
            [populate(service, &own, "my").await, populate(service, &root, OUTSIDE).await];
        let stored = format!("{:?}", service.list_topics(&root).await);
        assert!(stored.contains(&format!("{PREFIX}my-topic")), "{stored}");
        check_configs(service, &own, node.node_id()).await;
        check_dead_letters(service, &own).await;
        check_offsets_topic(service, &own).await;
        let broker = [local(node.kafka_address().unwrap())];
        check_lists(&mut KafkaClient::connect(&context, &broker).await.unwrap()).await;
        check_api(&NodeClient::new(&context, local(node.admin_address().unwrap()))).await;
    };
    timeout(WITHIN, Box::pin(checks)).await.unwrap();
    node.stop().await.unwrap();
}

//! Defaults of topic configs that are set for all brokers while these run.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use ottla_service::EditKind;
use ottla_test_kit::APPEND_TIME;
use ottla_test_kit::batch::{gzipped, plain};

use super::*;
use crate::testing::{NOW, World, batch, batch_with};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;
const DECOMPRESSED_MAX: &str = "max.decompressed.message.bytes";

fn text(text: &str) -> StrBytes {
    StrBytes::from(text.to_owned())
}

/// Returns the error code.
async fn edit(client: &mut Client, kind: i8, name: &str, config: AlterableConfig) -> i16 {
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    client.call(1, &request).await.responses[0].error_code
}

fn change(operation: EditKind, config: &str, value: Option<&str>) -> AlterableConfig {
    AlterableConfig::default()
        .with_name(text(config))
        .with_config_operation(operation.0)
        .with_value(value.map(text))
}

async fn set(client: &mut Client, kind: i8, name: &str, config: &str, value: Option<&str>) {
    let operation = if value.is_some() { EditKind::SET } else { EditKind::DELETE };
    assert_eq!(edit(client, kind, name, change(operation, config, value)).await, 0);
}

/// The value of a topic's config, with its source.
async fn shown(client: &mut Client, config: &str) -> (String, i8) {
    shown_of(client, TOPIC, "t", config).await
}

async fn shown_of(client: &mut Client, kind: i8, name: &str, config: &str) -> (String, i8) {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_configuration_keys(Some(vec![text(config)]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let config = client.call(4, &request).await.results.remove(0).configs.remove(0);
    (config.value.unwrap().to_string(), config.config_source)
}

#[tokio::test]
async fn a_topic_follows_a_default_at_once_unless_it_has_a_config_of_its_own() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let code = async |client: &mut Client| {
        produced(client, "t", batch(&["more than ten bytes"])).await.error_code
    };
    assert_eq!(code(&mut client).await, 0);
    set(&mut client, BROKER, "", "message.max.bytes", Some("10")).await;
    assert_eq!(code(&mut client).await, Kafka::MessageTooLarge.code());
    assert_eq!(shown(&mut client, "max.message.bytes").await, ("10".to_owned(), 3));
    set(&mut client, TOPIC, "t", "max.message.bytes", Some("1000")).await;
    assert_eq!(code(&mut client).await, 0);
    assert_eq!(shown(&mut client, "max.message.bytes").await, ("1000".to_owned(), 1));
    set(&mut client, TOPIC, "t", "max.message.bytes", None).await;
    set(&mut client, BROKER, "", "message.max.bytes", None).await;
    assert_eq!(code(&mut client).await, 0);
    assert_eq!(shown(&mut client, "max.message.bytes").await, ("1048588".to_owned(), 5));
}

#[tokio::test]
async fn the_time_of_the_commit_can_be_the_default_of_records() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let from_the_future = batch_with(&["v"], NOW.0 + 86_400_000, |_| {});
    let refused = produced(&mut client, "t", from_the_future.clone()).await;
    assert_eq!(refused.error_code, Kafka::InvalidTimestamp.code());
    set(&mut client, BROKER, "", "log.message.timestamp.type", Some(" LogAppendTime ")).await;
    let stored = produced(&mut client, "t", from_the_future).await;
    assert_eq!((stored.error_code, stored.log_append_time_ms), (0, APPEND_TIME.0));
    let expected = ("LogAppendTime".to_owned(), 3);
    assert_eq!(shown(&mut client, "message.timestamp.type").await, expected);
}

#[tokio::test]
async fn the_limit_of_decompressed_bytes_holds_for_each_record_of_a_compressed_batch() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    // A record has seven bytes beside such a value.
    let fitting = (NOW.0, &[0; 991][..]);
    let long = (NOW.0, &[0; 992][..]);
    assert_eq!(produced(&mut client, "t", gzipped(&[long])).await.error_code, 0);
    set(&mut client, BROKER, "", DECOMPRESSED_MAX, Some("998")).await;
    let refused = produced(&mut client, "t", gzipped(&[fitting, long])).await;
    assert_eq!(refused.error_code, Kafka::InvalidRecord.code());
    assert!(refused.record_errors.iter().map(|error| error.batch_index).eq([1]), "{refused:?}");
    assert!(refused.error_message.unwrap().contains(DECOMPRESSED_MAX));
    for accepted in [gzipped(&[fitting, fitting]), plain(&[long])] {
        assert_eq!(produced(&mut client, "t", accepted).await.error_code, 0);
    }
    set(&mut client, TOPIC, "t", DECOMPRESSED_MAX, Some("999")).await;
    assert_eq!(produced(&mut client, "t", gzipped(&[long])).await.error_code, 0);
}

#[tokio::test]
async fn that_limit_is_refused_while_a_broker_could_ignore_it() {
    let world = World::at_feature_level(14).await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    for (kind, name) in [(TOPIC, "t"), (BROKER, "")] {
        let limit = change(EditKind::SET, DECOMPRESSED_MAX, Some("1000"));
        assert_eq!(edit(&mut client, kind, name, limit).await, Kafka::InvalidConfig.code());
    }
    set(&mut client, TOPIC, "t", DECOMPRESSED_MAX, Some("2147483639")).await;
    set(&mut client, TOPIC, "t", "remote.copy.lag.ms", Some("-1")).await;
    set(&mut client, TOPIC, "t", "remote.copy.lag.bytes", Some("7")).await;
}

#[tokio::test]
async fn words_are_added_to_and_removed_from_the_lists_of_every_resource() {
    let world = World::start().await;
    let mut client = world.client().await;
    for (kind, name, config, expected) in [
        (BROKER, "", "log.cleanup.policy", "delete,compact"),
        (BROKER, "1", "config.providers", "compact"),
        (CLIENT_METRICS, "all", "metrics", "compact"),
        (GROUP, "g", "streams.rack.aware.assignment.tags", "compact"),
    ] {
        let append = |words| change(EditKind::APPEND, config, Some(words));
        assert_eq!(edit(&mut client, kind, name, append("compact")).await, 0, "{config}");
        assert_eq!(shown_of(&mut client, kind, name, config).await.0, expected);
        assert_eq!(edit(&mut client, kind, name, append("delete")).await, 0, "{config}");
        let subtract = change(EditKind::SUBTRACT, config, Some("compact"));
        assert_eq!(edit(&mut client, kind, name, subtract).await, 0, "{config}");
        assert_eq!(shown_of(&mut client, kind, name, config).await.0, "delete");
    }
    for (config, refusal) in
        [("log.retention.ms", Kafka::InvalidConfig), ("ssl.cipher.suites", Kafka::InvalidRequest)]
    {
        let append = change(EditKind::APPEND, config, Some("1"));
        assert_eq!(edit(&mut client, BROKER, "1", append).await, refusal.code(), "{config}");
    }
}

#[tokio::test]
async fn simultaneous_additions_to_a_list_are_both_kept() {
    let world = World::start().await;
    let mut first = world.client().await;
    let mut second = world.client().await;
    for (kind, name, config) in [
        (BROKER, "1", "config.providers"),
        (CLIENT_METRICS, "all", "metrics"),
        (GROUP, "g", "streams.rack.aware.assignment.tags"),
    ] {
        let append = |word| change(EditKind::APPEND, config, Some(word));
        let codes = tokio::join!(
            edit(&mut first, kind, name, append("a")),
            edit(&mut second, kind, name, append("b"))
        );
        assert_eq!(codes, (0, 0), "{config}");
        let shown = shown_of(&mut first, kind, name, config).await.0;
        assert!(shown == "a,b" || shown == "b,a", "{config} is {shown}");
    }
}

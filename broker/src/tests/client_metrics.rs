//! Subscriptions to metrics of clients, and what the clients push.

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    DescribeConfigsRequest, GetTelemetrySubscriptionsRequest, IncrementalAlterConfigsRequest,
    ListConfigResourcesRequest, PushTelemetryRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_wire::apis::ApiKey;
use ottla_wire::otlp;

use crate::testing::{Client, World};

const OF_CLIENT_METRICS: i8 = 16;
const THROTTLED: i16 = 89;
const UNKNOWN_SUBSCRIPTION: i16 = 117;
const METRIC: &str = "org.apache.kafka.producer.record.queue.time.avg";

fn text(text: &str) -> StrBytes {
    StrBytes::from(text.to_owned())
}

/// Sets configs of the subscription `all`, and returns the error code.
async fn subscribe(client: &mut Client, configs: &[(&str, &str)]) -> i16 {
    change(client, "all", configs).await
}

async fn change(client: &mut Client, name: &str, configs: &[(&str, &str)]) -> i16 {
    let config = |(name, value): &(&str, &str)| {
        AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)))
    };
    let resource = AlterConfigsResource::default()
        .with_resource_type(OF_CLIENT_METRICS)
        .with_resource_name(text(name))
        .with_configs(configs.iter().map(config).collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    client.call(1, &request).await.responses[0].error_code
}

#[tokio::test]
async fn clients_push_what_an_operator_subscribes_to() {
    let world = World::start().await;
    let mut client = world.client().await;
    assert_eq!(subscribe(&mut client, &[("metrics", METRIC), ("interval.ms", "60000")]).await, 0);
    let request = GetTelemetrySubscriptionsRequest::default();
    let subscribed = client.call(0, &request).await;
    assert_eq!((subscribed.error_code, subscribed.push_interval_ms), (0, 60_000));
    assert_eq!(subscribed.requested_metrics, [text(METRIC)]);
    let request = request.with_client_instance_id(subscribed.client_instance_id);
    assert_eq!(client.call(0, &request).await.error_code, THROTTLED);

    let push = PushTelemetryRequest::default()
        .with_client_instance_id(subscribed.client_instance_id)
        .with_subscription_id(subscribed.subscription_id)
        .with_metrics(otlp::example(METRIC, 2.5, "1").into());
    assert_eq!(client.call(0, &push).await.error_code, 0);
    let shown = world.metrics.render();
    let labels = format!(r#"metric="{METRIC}",node_id="1"}} 2.5"#);
    assert!(shown.contains(&labels), "{shown}");
    assert!(shown.contains(r#"ottla_client_metric{client_id="test""#), "{shown}");

    let other = push.with_subscription_id(subscribed.subscription_id + 1).with_terminating(true);
    assert_eq!(client.call(0, &other).await.error_code, UNKNOWN_SUBSCRIPTION);
}

#[tokio::test]
async fn subscriptions_are_resources_with_configs() {
    let world = World::start().await;
    let mut client = world.client().await;
    assert_eq!(subscribe(&mut client, &[("metrics", "*")]).await, 0);
    assert_eq!(subscribe(&mut client, &[("interval.ms", "1")]).await, 42);
    assert_eq!(subscribe(&mut client, &[("match", "client_id=(")]).await, 40);
    assert_eq!(subscribe(&mut client, &[("retention.ms", "1")]).await, 42);
    for version in super::versions::versions(ApiKey::ListConfigResources) {
        let listed = client.call(version, &ListConfigResourcesRequest::default()).await;
        let names = listed.config_resources.iter();
        let names = names.filter(|one| one.resource_type == OF_CLIENT_METRICS);
        assert!(names.map(|one| &*one.resource_name).eq(["all"]), "v{version}");
    }
    let resource = DescribeConfigsResource::default()
        .with_resource_type(OF_CLIENT_METRICS)
        .with_resource_name(text("all"))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let described = client.call(4, &request).await.results.remove(0).configs;
    let values: Vec<_> =
        described.iter().map(|c| (&*c.name, c.value.as_deref().unwrap())).collect();
    assert_eq!(values, [("interval.ms", "300000"), ("match", ""), ("metrics", "*")]);
}

#[tokio::test]
async fn the_number_of_subscriptions_is_bounded() {
    const POLICY_VIOLATION: i16 = 44;
    let world = World::start().await;
    let mut client = world.client().await;
    for at in 0..crate::limits::SUBSCRIPTIONS_MAX {
        assert_eq!(change(&mut client, &at.to_string(), &[("metrics", "*")]).await, 0);
    }
    assert_eq!(change(&mut client, "more", &[("metrics", "*")]).await, POLICY_VIOLATION);
    assert_eq!(change(&mut client, "0", &[("metrics", "a.")]).await, 0, "a known one changes");
}

/// librdkafka logs a line for a new instance id unless the subscription id is 0. Java refuses a nil instance id.
#[tokio::test]
async fn a_client_without_a_subscription_gets_an_instance_id_and_the_subscription_id_0() {
    let world = World::start().await;
    let mut client = world.client().await;
    let response = client.call(0, &GetTelemetrySubscriptionsRequest::default()).await;
    assert_eq!((response.error_code, response.subscription_id), (0, 0));
    assert!(!response.client_instance_id.is_nil() && response.requested_metrics.is_empty());
}

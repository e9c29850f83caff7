//! The versions that came with Kafka 4.4, and the feature level from which they are listed.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::{ApiVersionsRequest, DeleteGroupsRequest, DescribeLogDirsRequest};
use ottla_test_kit::MemoryControl;
use ottla_wire::apis::ApiKey;
use ottla_wire::codec::{CLUSTER_ID, ERROR_MESSAGE, IS_CORDONED, NODE_ID};
use ottla_wire::messages::{CONTROLLER_ID_NOT_REGISTERED, UnregisterControllerRequest};

use super::create;
use super::logins::{client_of, secured, text};
use super::namespaces::namespace_with;
use crate::testing::{Client, World};

const REBOOTSTRAP: i16 = Kafka::RebootstrapRequired.code();

fn greeting() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(text("apache-kafka-java"))
        .with_client_software_version(text("4.4.0"))
}

/// The error code for a client that expects this cluster and this broker.
async fn greet(client: &mut Client, cluster: Option<&str>, broker: i32) -> i16 {
    let mut request = greeting();
    request.unknown_tagged_fields.extend(cluster.map(|id| CLUSTER_ID.with(text(id))));
    request.unknown_tagged_fields.extend([NODE_ID.with(broker)]);
    let response = client.call(5, &request).await;
    assert_eq!(response.api_keys.is_empty(), response.error_code != 0);
    response.error_code
}

#[tokio::test]
async fn a_client_starts_again_only_for_another_cluster_or_a_broker_that_is_gone() {
    let first = World::start().await;
    let second = first.join(2).await;
    let mut client = second.client().await;
    let cluster = create(&mut client, "t").await.cluster_id.unwrap();
    let own = Some(cluster.as_str());
    let spare_or_virtual = 1_012_345_678;
    for (cluster, broker, code) in [
        (None, -1, 0),
        (own, 2, 0),
        (own, 1, 0),
        (own, spare_or_virtual, 0),
        (own, 3, REBOOTSTRAP),
        (Some("another"), 2, REBOOTSTRAP),
        (Some("another"), spare_or_virtual, REBOOTSTRAP),
        (own, -1, Kafka::InvalidRequest.code()),
        (None, 2, Kafka::InvalidRequest.code()),
    ] {
        assert_eq!(greet(&mut client, cluster, broker).await, code, "{cluster:?} {broker}");
    }
}

#[tokio::test]
async fn the_cluster_id_is_that_of_the_namespace_and_is_not_compared_before_the_login() {
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    namespace_with(service, "red", "alice").await;
    let mut alice = client_of(&world, "alice").await;
    let of_red = create(&mut alice, "t").await.cluster_id.unwrap();
    assert_eq!(greet(&mut alice, Some(&of_red), 1).await, 0);
    assert_eq!(greet(&mut alice, Some(&service.cluster_id().to_string()), 1).await, REBOOTSTRAP);
    assert_eq!(greet(&mut world.client().await, Some(&of_red), 1).await, 0);
}

#[tokio::test]
async fn they_are_not_listed_while_brokers_of_an_earlier_release_may_run() {
    let newest = [
        (ApiKey::ApiVersions, Some(4), 5),
        (ApiKey::WriteTxnMarkers, Some(1), 2),
        (ApiKey::TxnOffsetCommit, Some(5), 6),
        (ApiKey::DescribeLogDirs, Some(4), 5),
        (ApiKey::DeleteGroups, Some(2), 3),
        (ApiKey::StreamsGroupHeartbeat, None, 1),
        (ApiKey::StreamsGroupDescribe, None, 1),
        (ApiKey::StreamsGroupTopologyDescriptionUpdate, None, 0),
        (ApiKey::UnregisterController, None, 0),
    ];
    for level in [14, 15] {
        let world = World::at_feature_level(level).await;
        let response = world.client().await.call(5, &greeting()).await;
        for (key, before, after) in newest {
            let listed = response.api_keys.iter().find(|api| api.api_key == key as i16);
            let expected = if level == 14 { before } else { Some(after) };
            assert_eq!(listed.map(|api| api.max_version), expected, "{key:?} at level {level}");
        }
        let mut features = response.finalized_features.iter();
        let streams = features.find(|feature| feature.name.as_str() == "streams.version");
        assert_eq!(streams.map(|feature| feature.max_version_level), (level == 15).then_some(1));
    }
}

#[tokio::test]
async fn no_controller_is_unregistered_and_a_member_gets_advice() {
    let world = World::start().await;
    let mut client = world.client().await;
    let member = client.call(0, &UnregisterControllerRequest { controller_id: 1 }).await;
    assert_eq!(member.error_code, Kafka::InvalidRequest.code());
    assert!(member.error_message.unwrap().contains("`ottla quorum remove`"));
    let stranger = client.call(0, &UnregisterControllerRequest { controller_id: 9 }).await;
    assert_eq!(stranger.error_code, CONTROLLER_ID_NOT_REGISTERED.code());
}

#[tokio::test]
async fn the_directory_is_not_cordoned_and_a_missing_group_needs_no_message() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let described = client.call(5, &DescribeLogDirsRequest::default().with_topics(None)).await;
    assert!(!described.results[0].topics.is_empty());
    assert_eq!(IS_CORDONED.get(&described.results[0].unknown_tagged_fields), 0);

    let request = DeleteGroupsRequest::default().with_groups_names(vec![text("g").into()]);
    let result = client.call(3, &request).await.results.remove(0);
    assert_eq!(result.error_code, Kafka::GroupIdNotFound.code());
    assert_eq!(ERROR_MESSAGE.get(&result.unknown_tagged_fields), None);
}

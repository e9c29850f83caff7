//! ACLs are created, listed and deleted.

use std::sync::Arc;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{
    CreateAclsRequest, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_authorizer::{Authorizer, AuthorizerOptions};
use ottla_model::{AclOperation, Principal, ResourceType};
use ottla_service::Caller;
use ottla_test_kit::{MemoryControl, TestNetwork};

use crate::limits::CHANGES_PER_REQUEST_MAX;
use crate::testing::{Client, World, caller};

const ANY: i8 = 1;
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;

/// A broker whose anonymous clients are super users.
async fn world(control: MemoryControl) -> World {
    World::assemble(control, ottla_object_io::memory(), |_, parts| {
        let super_users = [Principal::anonymous()].into();
        let options = AuthorizerOptions { super_users, ..AuthorizerOptions::default() };
        let tables = parts.security.store.subscribe();
        parts.security.authorizer =
            Some(Arc::new(Authorizer::new(options, tables, &parts.metrics)));
    })
    .await
}

/// Alice may read these topics.
fn acl(pattern: i8, name: &str) -> AclCreation {
    AclCreation::default()
        .with_resource_type(ResourceType::Topic.code())
        .with_resource_name(name.to_owned().into())
        .with_resource_pattern_type(pattern)
        .with_principal("User:alice".into())
        .with_host("*".into())
        .with_operation(AclOperation::Read.code())
        .with_permission_type(3)
}

fn filter(pattern: i8, name: Option<&'static str>) -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(ResourceType::Topic.code())
        .with_resource_name_filter(name.map(StrBytes::from))
        .with_pattern_type_filter(pattern)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

async fn create(client: &mut Client, acls: Vec<AclCreation>) -> Vec<i16> {
    let response = client.call(3, &CreateAclsRequest::default().with_creations(acls)).await;
    response.results.iter().map(|result| result.error_code).collect()
}

async fn delete(client: &mut Client, filters: Vec<DeleteAclsFilter>) -> DeleteAclsResponse {
    client.call(3, &DeleteAclsRequest::default().with_filters(filters)).await
}

/// The name of each selected resource, with the number of its ACLs.
async fn list(client: &mut Client, pattern: i8, name: Option<&'static str>) -> Vec<String> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(name.map(StrBytes::from))
        .with_pattern_type_filter(pattern)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let response = client.call(3, &request).await;
    assert_eq!(response.error_code, 0);
    response.resources.iter().map(|it| format!("{} {}", it.resource_name, it.acls.len())).collect()
}

#[tokio::test]
async fn acls_count_from_the_response_that_creates_them_to_the_one_that_deletes_them() {
    let world = world(MemoryControl::default()).await;
    let mut client = world.client().await;
    let alice = Caller { principal: Principal::user("alice"), ..caller() };
    let authorizer = world.broker.service().security().authorizer.clone().unwrap();
    let reads =
        || authorizer.allows(alice.requester(), AclOperation::Read, ResourceType::Topic, "orders");
    let of_bob = acl(LITERAL, "orders").with_principal("User:bob".into());
    let acls = [acl(LITERAL, "orders"), of_bob, acl(PREFIXED, "ord"), acl(LITERAL, "other")];
    assert!(!reads());
    assert_eq!(create(&mut client, [&acls[..], &acls[..1]].concat()).await, [0; 5]);
    assert!(reads());
    assert_eq!(list(&mut client, ANY, None).await, ["orders 2", "other 1", "ord 1"]);
    assert_eq!(list(&mut client, MATCH, Some("orders")).await, ["orders 2", "ord 1"]);
    assert!(list(&mut client, 99, None).await.is_empty());

    let filters =
        vec![filter(MATCH, Some("orders")), filter(99, None), filter(PREFIXED, Some("ord"))];
    let results = delete(&mut client, filters).await.filter_results;
    let results: Vec<_> =
        results.iter().map(|it| (it.error_code, it.matching_acls.len())).collect();
    assert_eq!(results, [(0, 3), (Kafka::InvalidRequest.code(), 0), (0, 1)]);
    assert!(!reads());
    assert_eq!(list(&mut client, ANY, None).await, ["other 1"]);
}

#[tokio::test]
async fn an_invalid_acl_fails_alone() {
    let world = world(MemoryControl::default()).await;
    let mut client = world.client().await;
    let good = || acl(LITERAL, "t");
    let acls = vec![
        acl(LITERAL, ""),
        acl(MATCH, "t"),
        acl(LITERAL, &"t".repeat(2_000)),
        good().with_resource_type(ResourceType::Cluster.code()),
        good().with_resource_type(ANY),
        good().with_principal("alice".into()),
        good().with_operation(ANY),
        good().with_permission_type(ANY),
        good().with_host("".into()),
        good().with_host("10.0.0.0/33".into()),
        good(),
        good().with_host("10.0.0.0/8".into()),
    ];
    let codes = create(&mut client, acls).await;
    assert_eq!(codes, [&[Kafka::InvalidRequest.code(); 10][..], &[0, 0]].concat());
    assert_eq!(list(&mut client, ANY, None).await, ["t 2"]);
}

#[tokio::test]
async fn a_network_is_refused_while_a_broker_could_ignore_it() {
    let world = world(MemoryControl::at_feature_level(14)).await;
    let acls = vec![acl(LITERAL, "t").with_host("10.0.0.0/8".into()), acl(LITERAL, "t")];
    let codes = create(&mut world.client().await, acls).await;
    assert_eq!(codes, [Kafka::UnsupportedVersion.code(), 0]);
}

#[tokio::test(start_paused = true)]
async fn a_request_with_too_many_changes_makes_none() {
    let _network = TestNetwork::default().enter();
    let world = world(MemoryControl::default()).await;
    let mut client = world.client().await;
    let mut acls: Vec<_> =
        (0..=CHANGES_PER_REQUEST_MAX).map(|at| acl(LITERAL, &at.to_string())).collect();
    assert_eq!(create(&mut client, acls.clone()).await[0], Kafka::PolicyViolation.code());
    assert!(list(&mut client, ANY, None).await.is_empty());
    assert_eq!(create(&mut client, acls.split_off(CHANGES_PER_REQUEST_MAX)).await, [0]);
    assert!(create(&mut client, acls).await.iter().all(|code| *code == 0));

    let refused = delete(&mut client, vec![filter(LITERAL, Some("0")), filter(ANY, None)]).await;
    assert_eq!(refused.filter_results[0].error_code, Kafka::InvalidRequest.code());
    assert_eq!(list(&mut client, LITERAL, Some("0")).await, ["0 1"]);
}

#[tokio::test]
async fn an_older_cluster_has_no_acls_and_names_the_remedy() {
    let world = world(MemoryControl::at_feature_level(9)).await;
    let mut client = world.client().await;
    let request = CreateAclsRequest::default().with_creations(vec![acl(LITERAL, "t")]);
    let refused = client.call(3, &request).await.results.remove(0);
    assert_eq!(refused.error_code, Kafka::UnsupportedVersion.code());
    assert!(refused.error_message.unwrap().contains("ottla cluster upgrade finalize"));
    assert!(list(&mut client, ANY, None).await.is_empty());
}

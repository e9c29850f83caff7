//! The ways into a namespace, the rights of its administrator, and its deletion.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::*;
use ottla_control_api::security::{NamespaceChange, NamespaceStep, SecurityChange};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, NamespaceName, PatternType, Principal,
    ResourceType, SaslMechanism, ScramMechanism,
};
use ottla_sasl::{ClientCredentials, Login, LoginSource};
use ottla_service::records::ShareConsumer;
use ottla_service::{Caller, CredentialChange, NewAlias, Service, ServiceErrorKind as Kind};
use ottla_test_kit::{MemoryControl, TestNetwork};

use super::logins::{add_user, client_of, log_in, secured, text};
use super::{create, fetch, fetched, metadata, produce, produced};
use crate::testing::{Client, World, batch, batch_with, caller};

fn root() -> Caller {
    Caller { principal: Principal::user("root"), ..caller() }
}

fn allow_all(kind: ResourceType, name: &str, user: &str) -> AclBinding {
    AclBinding {
        resource: AclResource { kind, pattern: PatternType::Literal, name: name.into() },
        principal: Principal::user(user),
        host: "*".into(),
        operation: AclOperation::All,
        permission: AclPermission::Allow,
    }
}

/// Creates a namespace whose users may do everything in it, with one user. Returns the operator within it.
pub(super) async fn namespace_with(service: &Service, namespace: &str, user: &str) -> Caller {
    service.create_namespace(&root(), namespace, BTreeMap::new()).await.unwrap();
    let visitor = service.enter_namespace(&root(), namespace).unwrap();
    let mechanism = ScramMechanism::Sha256;
    let keys = ottla_sasl::ScramKeys::of_password(mechanism, &format!("{user}'s"), b"salt", 4_096);
    let credential = ottla_control_api::security::ScramCredential {
        iterations: 4_096,
        salt: "salt".into(),
        stored_key: keys.stored_key.into(),
        server_key: keys.server_key.into(),
    };
    let change = CredentialChange { user: user.into(), mechanism, credential: Some(credential) };
    service.alter_users(&visitor, vec![Ok(change)]).await.unwrap().remove(0).unwrap();
    let acls = [
        allow_all(ResourceType::Cluster, AclResource::CLUSTER_NAME, "*"),
        allow_all(ResourceType::Topic, "*", "*"),
        allow_all(ResourceType::Group, "*", "*"),
        allow_all(ResourceType::TransactionalId, "*", "*"),
    ];
    let created = service.create_acls(&visitor, acls.map(Ok).into()).await.unwrap();
    assert!(created.iter().all(Result::is_ok));
    visitor
}

async fn logs_in(world: &World, mechanism: SaslMechanism, user: &str, password: &str) -> bool {
    let credentials = ClientCredentials::Password { user: user.into(), password: password.into() };
    log_in(&mut world.client().await, mechanism, &credentials).await.is_ok()
}

async fn users(client: &mut Client) -> Vec<String> {
    let listed = client.call(0, &DescribeUserScramCredentialsRequest::default()).await;
    listed.results.iter().map(|result| result.user.to_string()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_user_lands_in_its_namespace_under_a_name_that_nobody_else_has() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    namespace_with(service, "red", "alice").await;
    namespace_with(service, "blue", "bob").await;
    let mut alice = client_of(&world, "alice").await;
    let mut bob = client_of(&world, "bob").await;
    let mut operator = client_of(&world, "root").await;
    let of_red = create(&mut alice, "t").await;
    let of_blue = create(&mut bob, "t").await;
    assert_ne!(of_red.cluster_id, of_blue.cluster_id);
    assert_ne!(of_red.topics[0].topic_id, of_blue.topics[0].topic_id);
    produced(&mut alice, "t", batch(&["a"])).await;
    assert_eq!(fetched(&mut bob, "t", 0).await.high_watermark, 0);

    assert!(logs_in(&world, SaslMechanism::Plain, "alice", "alice's").await);
    for mechanism in [SaslMechanism::Plain, SaslMechanism::ScramSha256] {
        assert!(!logs_in(&world, mechanism, "~ottla~red~alice", "alice's").await);
    }
    assert_eq!(add_user(&mut alice, "carol").await, 0);
    assert_eq!(add_user(&mut bob, "carol").await, Kafka::PolicyViolation.code());
    assert_eq!(add_user(&mut operator, "carol").await, Kafka::PolicyViolation.code());
    assert_eq!(
        add_user(&mut operator, "~ottla~red~dave").await,
        Kafka::UnacceptableCredential.code()
    );
    assert_eq!(add_user(&mut alice, "root").await, Kafka::UnacceptableCredential.code());
    assert_eq!(users(&mut alice).await, ["alice", "carol"]);
    assert_eq!(users(&mut operator).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_listener_of_a_namespace_admits_only_its_users() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |options, _| {
        options.listeners[0].namespace = NamespaceName::new("red").ok();
    })
    .await;
    assert!(world.client().await.sees_the_end().await, "the namespace does not exist");
    namespace_with(world.broker.service(), "red", "alice").await;
    namespace_with(world.broker.service(), "blue", "bob").await;
    for (user, is_admitted) in [("alice", true), ("bob", false), ("root", false)] {
        let password = format!("{user}'s");
        assert_eq!(logs_in(&world, SaslMechanism::Plain, user, &password).await, is_admitted);
    }
}

#[tokio::test(start_paused = true)]
async fn no_acl_and_no_super_user_crosses_the_border_of_a_namespace() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    namespace_with(service, "red", "alice").await;
    service.create_namespace(&root(), "blue", BTreeMap::new()).await.unwrap();
    let mut prefixed = allow_all(ResourceType::Topic, "~", "*");
    prefixed.resource.pattern = PatternType::Prefixed;
    let acls = [
        prefixed,
        allow_all(ResourceType::Topic, "*", "*"),
        allow_all(ResourceType::Topic, "~ottla~blue~t", "*"),
    ];
    let created = service.create_acls(&root(), acls.map(Ok).into()).await.unwrap();
    assert_eq!(created.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, true, false]);
    let user = |stored| Caller { principal: Principal::user(stored), ..caller() };
    for topic in ["t", "__consumer_offsets"] {
        assert!(!service.permits(
            &user("~ottla~blue~root"),
            AclOperation::Read,
            ResourceType::Topic,
            topic
        ));
        assert!(service.permits(
            &user("~ottla~red~alice"),
            AclOperation::Read,
            ResourceType::Topic,
            topic
        ));
    }
    assert!(!service.permits(
        &user("eve"),
        AclOperation::Read,
        ResourceType::Group,
        "~ottla~red~g"
    ));

    let alice = user("~ottla~red~alice");
    assert_eq!(service.describe_acls(&alice, Some(&Default::default())).await.unwrap().len(), 4);
    assert_eq!(service.list_namespaces(&alice).await.unwrap().len(), 1);
    for refused in [
        service.enter_namespace(&alice, "blue").map(drop),
        service.enter_namespace(&alice, "default").map(drop),
        service.enter_namespace(&user("eve"), "red").map(drop),
        service.describe_namespace(&alice, "blue").await.map(drop),
        service.alter_namespace(&alice, "red", BTreeMap::new()).await.map(drop),
        service.delete_namespace(&alice, "red").await,
    ] {
        assert_eq!(refused.unwrap_err().kind, Kind::ClusterDenied);
    }
}

#[tokio::test(start_paused = true)]
async fn a_tag_moves_an_operator_for_one_request() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    service.create_namespace(&root(), "red", BTreeMap::new()).await.unwrap();
    let mut operator = Caller { client_id: "cli,ottla_namespace=red,x".into(), ..root() };
    service.follow_namespace_tag(&mut operator).unwrap();
    assert_eq!(operator.namespace().as_str(), "red");
    assert!(service.access(&operator).cluster(AclOperation::Alter).is_err());
    operator.client_id = "ottla_namespace=blue".into();
    assert!(service.follow_namespace_tag(&mut operator).is_err());
    operator.client_id = "cli".into();
    service.follow_namespace_tag(&mut operator).unwrap();
    assert_eq!(operator.principal, root().principal);
}

#[tokio::test(start_paused = true)]
async fn a_forged_producer_id_neither_joins_nor_ends_a_neighbours_transaction() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    namespace_with(world.broker.service(), "red", "alice").await;
    namespace_with(world.broker.service(), "blue", "bob").await;
    let mut alice = client_of(&world, "alice").await;
    let mut bob = client_of(&world, "bob").await;
    create(&mut alice, "t").await;
    create(&mut bob, "t").await;
    let id = || TransactionalId(text("x"));
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(id()))
        .with_transaction_timeout_ms(60_000);
    let victim = alice.call(5, &init).await;
    let records = batch_with(&["a"], 5_000, |bytes| {
        bytes[22] |= 0x10;
        bytes[43..51].copy_from_slice(&victim.producer_id.0.to_be_bytes());
        bytes[51..57].fill(0);
    });
    let write = produce("t", -1, &[(0, records)]).with_transactional_id(Some(id()));
    assert_eq!(alice.call(12, &write).await.responses[0].partition_responses[0].error_code, 0);

    let forged = init.with_producer_id(victim.producer_id).with_producer_epoch(0);
    assert_ne!(bob.call(5, &forged).await.producer_id, victim.producer_id);
    assert_ne!(bob.call(12, &write).await.responses[0].partition_responses[0].error_code, 0);
    let end =
        EndTxnRequest::default().with_transactional_id(id()).with_producer_id(victim.producer_id);
    assert_ne!(bob.call(5, &end).await.error_code, 0);
    let topic = write_txn_markers_request::WritableTxnMarkerTopic::default()
        .with_name(super::name("t"))
        .with_partition_indexes(vec![0]);
    let marker = write_txn_markers_request::WritableTxnMarker::default()
        .with_producer_id(victim.producer_id)
        .with_topics(vec![topic]);
    bob.call(1, &WriteTxnMarkersRequest::default().with_markers(vec![marker])).await;

    assert_eq!(alice.call(5, &end.with_committed(true)).await.error_code, 0);
    assert_eq!(fetched(&mut bob, "t", 0).await.high_watermark, 0);
}

#[tokio::test(start_paused = true)]
async fn a_deletion_ends_connections_and_a_namesake_inherits_nothing() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    let late = namespace_with(service, "red", "alice").await;
    let mut alice = client_of(&world, "alice").await;
    create(&mut alice, "t").await;
    let join = ottla_test_kit::share::requests::join("g", "m", "t");
    assert_eq!(alice.call(1, &join).await.error_code, 0);
    let before = service.describe_namespace(&root(), "red").await.unwrap();
    assert_eq!([&before.topics, &before.groups, &before.users], [&["t"], &["g"], &["alice"]]);

    service.delete_namespace(&root(), "red").await.unwrap();
    assert!(alice.sees_the_end().await);
    assert!(!logs_in(&world, SaslMechanism::Plain, "alice", "alice's").await);
    let acl = Ok(allow_all(ResourceType::Topic, "t", "alice"));
    assert!(service.create_acls(&late, vec![acl]).await.is_err());
    let again = service.delete_namespace(&root(), "red").await;
    assert_eq!(again.unwrap_err().kind, Kind::ResourceNotFound);
    assert!(service.delete_namespace(&root(), "default").await.is_err());

    let summary = service.create_namespace(&root(), "red", BTreeMap::new()).await.unwrap();
    assert_ne!(summary.cluster_id, before.summary.cluster_id);
    let after = service.describe_namespace(&root(), "red").await.unwrap();
    assert_eq!([after.topics.len(), after.groups.len(), after.users.len(), after.acls], [0; 4]);
    assert_eq!(service.context().groups.loaded(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_late_request_of_a_deleted_namespace_changes_nothing_in_its_namesake() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    let present_login = || {
        let red = NamespaceName::new("red").unwrap();
        let id = service.security().store.snapshot().unwrap().namespace(&red).unwrap().id;
        let login = Login::new(Principal::user("alice").within(&red), LoginSource::Certificate);
        let mut alice = caller();
        alice.log_in(Login { namespace_id: Some(id), ..login }.into());
        alice
    };
    namespace_with(service, "red", "alice").await;
    let mut earlier = present_login();
    service.delete_namespace(&root(), "red").await.unwrap();
    namespace_with(service, "red", "alice").await;

    let acl = || vec![Ok(allow_all(ResourceType::Topic, "t", "eve"))];
    assert!(service.create_acls(&earlier, acl()).await.is_err());
    assert!(service.follow_namespace_tag(&mut earlier).is_err());
    assert_eq!(service.describe_namespace(&root(), "red").await.unwrap().acls, 4);
    assert!(service.create_acls(&present_login(), acl()).await.unwrap()[0].is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_broker_finishes_a_deletion_that_was_interrupted() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    namespace_with(service, "red", "alice").await;
    let store = &service.security().store;
    let name = NamespaceName::new("red").unwrap();
    let id = store.snapshot().unwrap().namespace(&name).unwrap().id;
    let close = NamespaceChange { name, id, step: NamespaceStep::Close };
    store.change(vec![SecurityChange::ChangeNamespace(close.into())]).await.remove(0).unwrap();
    assert!(service.list_namespaces(&root()).await.unwrap()[1].is_deleting);
    ottla_env::delay(Duration::from_secs(60)).await;
    assert_eq!(service.list_namespaces(&root()).await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_group_of_default_may_begin_with_the_name_of_a_namespace() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    namespace_with(service, "red", "alice").await;
    let mut operator = client_of(&world, "root").await;
    create(&mut operator, "t").await;
    for group in ["~red~g", "red.g", "red/g", "red:g", "~ottla~g"] {
        let join = ottla_test_kit::share::requests::join(group, "m", "t");
        assert_eq!(operator.call(1, &join).await.error_code, 0, "{group}");
    }
    assert!(service.describe_namespace(&root(), "red").await.unwrap().groups.is_empty());
}

#[tokio::test(start_paused = true)]
async fn waiting_reads_get_no_record_from_after_the_end_of_a_shared_alias() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    let visitor = namespace_with(service, "red", "alice").await;
    let mut owner = client_of(&world, "root").await;
    create(&mut owner, "t").await;
    let shared = NewAlias { name: "feed", topic: "t", topic_namespace: Some("default") };
    service.create_alias(&visitor, shared).await.unwrap();
    let mut alice = client_of(&world, "alice").await;
    let mut queue = ShareConsumer::new(service, visitor.clone(), "g", &["feed"]);
    assert!(queue.poll(1, Duration::from_secs(10)).await.unwrap().is_empty());

    let waiting = alice.send(12, &fetch("feed", 0, 20_000)).await;
    let (acquired, _) = tokio::join!(queue.poll(1, Duration::from_secs(20)), async {
        ottla_env::delay(Duration::from_secs(1)).await;
        service.delete_alias(&visitor, "feed").await.unwrap();
        produced(&mut owner, "t", batch(&["later"])).await
    });
    assert!(acquired.unwrap_or_default().is_empty());
    let read = alice.receive::<FetchRequest>(12, waiting).await.responses.remove(0).partitions;
    assert_eq!(read[0].error_code, Kafka::UnknownTopicOrPartition.code());
    assert!(read[0].records.as_ref().is_none_or(|records| records.is_empty()));
}

#[tokio::test]
async fn a_delegation_token_is_of_its_owners_namespace() {
    use base64::prelude::{BASE64_STANDARD, Engine};
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    namespace_with(world.broker.service(), "red", "alice").await;
    let mut alice = client_of(&world, "alice").await;
    let request = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
    let token = alice.call(3, &request).await;
    assert_eq!([&*token.principal_name, &*token.token_requester_principal_name], ["alice"; 2]);
    let all = DescribeDelegationTokenRequest::default().with_owners(None);
    assert_eq!(&*alice.call(3, &all).await.tokens[0].principal_name, "alice");
    assert_eq!(client_of(&world, "root").await.call(3, &all).await.tokens, []);
    let credentials = ClientCredentials::DelegationToken {
        id: token.token_id.to_string(),
        hmac: BASE64_STANDARD.encode(&token.hmac),
    };
    let mut worker = world.client().await;
    log_in(&mut worker, SaslMechanism::ScramSha256, &credentials).await.unwrap();
    assert_eq!(users(&mut worker).await, ["alice"]);
}

#[tokio::test]
async fn below_the_feature_level_there_is_only_default() {
    let world = World::at_feature_level(14).await;
    let service = world.broker.service();
    let refused = service.create_namespace(&caller(), "red", BTreeMap::new()).await.unwrap_err();
    assert_eq!(refused.kind, Kind::Unsupported);
    assert!(service.list_namespaces(&caller()).await.unwrap()[0].name.is_default());
    let shown = world.client().await.call(12, &metadata("t")).await.cluster_id.unwrap();
    assert_eq!(shown.to_string(), service.cluster_id().to_string());
}

#[tokio::test(start_paused = true)]
async fn a_writer_that_may_no_longer_read_a_topic_does_not_renew_its_hold() {
    use ottla_service::owned::{OwnedChange, OwnedHold, OwnedOutcome, OwnedVersion, OwnerQuery};
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let service = world.broker.service();
    let mut operator = client_of(&world, "root").await;
    let id = create(&mut operator, "t").await.topics[0].topic_id;
    let allowed = allow_all(ResourceType::Topic, "t", "alice");
    let acls =
        vec![Ok(allowed.clone()), Ok(allow_all(ResourceType::TransactionalId, "*", "alice"))];
    service.create_acls(&root(), acls).await.unwrap();
    let alice = Caller { principal: Principal::user("alice"), ..caller() };
    let change = async |change: OwnedChange| {
        world.control.pass_time(1_000);
        let outcome = service.change_owned(&alice, "input", &change).await.unwrap();
        let OwnedOutcome::Applied(version) = outcome else { panic!("{outcome:?}") };
        let listed = service.list_owners(&alice, &OwnerQuery::default()).await.unwrap();
        (version, listed[0].changed)
    };
    let hold = OwnedHold { topic: ottla_model::TopicId(id.as_u128()), offsets: Vec::new() };
    let (version, begun) =
        change(OwnedChange::new("", OwnedVersion::NONE).holding(vec![hold])).await;
    let (version, renewed) = change(OwnedChange::new("", version).put("a", "1")).await;
    assert!(renewed > begun);

    let denied = AclBinding { permission: AclPermission::Deny, ..allowed };
    service.create_acls(&root(), vec![Ok(denied)]).await.unwrap();
    assert_eq!(change(OwnedChange::new("", version).put("a", "2")).await.1, renewed);
}

//! The private API for the documents of transactional ids: its rights, its scope, and its refusals.

use kafka_protocol::messages::ApiVersionsRequest;
use ottla_format::owned::*;
use ottla_model::AclOperation::{Alter, Describe, Read, Write};
use ottla_model::{Offset, TopicId};
use ottla_service::records::{NewRecord, RecordProducer, RecordProducerOptions};
use ottla_service::{NewAlias, ServiceErrorKind};
use ottla_test_kit::Fault;
use ottla_wire::owned::{OWNED_KEY, OWNED_SOFTWARE, OWNED_VERSION, OwnedRequest};

use super::*;

const INVALID_REQUEST: i16 = 42;
const UNSUPPORTED: i16 = 35;
const NOT_FOUND: i16 = 91;

async fn call(client: &mut Client, call: OwnedCall) -> Result<OwnedAnswer, i16> {
    let response = client.call(OWNED_VERSION, &OwnedRequest { call: call.encode() }).await;
    match response.error_code {
        0 => Ok(OwnedAnswer::decode(&response.answer).unwrap()),
        code => Err(code),
    }
}

fn first_change() -> OwnedChange {
    OwnedChange::new("source", OwnedVersion::NONE).put("position", "1")
}

fn change(change: OwnedChange) -> OwnedCall {
    OwnedCall::Change { id: "id".into(), nonce: 1, producer: None, change }
}

fn read() -> OwnedCall {
    OwnedCall::Read { id: "id".into(), prefix: String::new(), after: None }
}

fn holding(topic: TopicId) -> OwnedChange {
    first_change().holding(vec![OwnedHold { topic, offsets: vec![Offset(0)] }])
}

fn on_id(operation: AclOperation) -> AclBinding {
    allow(ResourceType::TransactionalId, "id", operation)
}

async fn listed(client: &mut Client) -> Vec<OwnerSummary> {
    let query = OwnerQuery { key: "position".into(), ..OwnerQuery::default() };
    match call(client, OwnedCall::List(query)).await {
        Ok(OwnedAnswer::Listed(owners)) => owners,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn each_call_needs_its_rights_in_its_namespace() {
    for namespace in ["default", "red"] {
        let mut guarded = GuardedWorld::within(NamespaceName::new(namespace).unwrap()).await;
        let held = change(holding(TopicId(guarded.topic("t").await.as_u128())));
        let wait = OwnedCall::AwaitArchive { id: "id".into(), version: OwnedVersion::NONE };
        let delete = OwnedCall::Delete("id".into());
        for (acls, sent, expected) in [
            (vec![on_id(Describe), on_topic("t", Read)], &held, Some(TRANSACTION_DENIED)),
            (vec![on_cluster(Alter), on_topic("t", Read)], &held, Some(TRANSACTION_DENIED)),
            (vec![on_id(Write), on_topic("t", Write)], &held, Some(TOPIC_DENIED)),
            (vec![on_id(Write), on_topic("t", Read)], &held, None),
            (vec![], &read(), Some(TRANSACTION_DENIED)),
            (vec![], &wait, Some(TRANSACTION_DENIED)),
            (vec![on_id(Describe)], &read(), None),
            (vec![on_id(Describe)], &wait, None),
            (vec![on_id(Describe)], &delete, Some(TRANSACTION_DENIED)),
        ] {
            guarded.set(&acls);
            assert_eq!(
                call(&mut guarded.client, sent.clone()).await.err(),
                expected,
                "{sent:?} with {acls:?}"
            );
        }
        let owner = listed(&mut guarded.client).await.remove(0);
        assert_eq!((&*owner.id, owner.value), ("id", Some("1".into())));
        assert!(owner.held_topics.is_empty(), "the caller may not describe the topic");
        guarded.set(&[]);
        assert_eq!(listed(&mut guarded.client).await, []);

        let service = guarded.world.broker.service();
        let of_default = service.read_owned(&admin(), "id", "").await.unwrap();
        assert_eq!(of_default.version.exists(), namespace == "default");
        let owners = service.list_owners(&admin(), &OwnerQuery::default()).await.unwrap();
        assert_eq!(owners.len(), usize::from(namespace == "default"));

        guarded.set(&[on_cluster(Alter), on_topic("t", Describe)]);
        assert_eq!(listed(&mut guarded.client).await[0].held_topics, ["t"]);
        assert_eq!(call(&mut guarded.client, delete.clone()).await, Ok(OwnedAnswer::Deleted));
        assert_eq!(call(&mut guarded.client, delete).await, Err(NOT_FOUND));
    }
}

#[tokio::test]
async fn a_hold_under_an_alias_needs_the_right_on_the_alias_and_holds_its_topic() {
    let mut guarded = GuardedWorld::start().await;
    guarded.topic("t").await;
    let service = guarded.world.broker.service().clone();
    let alias = NewAlias { name: "other", topic: "t", topic_namespace: None };
    let alias = service.create_alias(&admin(), alias).await.unwrap();
    guarded.set(&[on_id(Write), on_topic("other", Read)]);
    call(&mut guarded.client, change(holding(alias.id))).await.unwrap();
    assert_eq!(listed(&mut guarded.client).await[0].held_topics, ["other"]);
    let owners = service.list_owners(&admin(), &OwnerQuery::default()).await.unwrap();
    assert_eq!(owners[0].held_topics, ["t"]);

    let unknown = service.change_owned(&admin(), "another", &holding(TopicId(77))).await;
    assert_eq!(unknown.unwrap_err().kind, ServiceErrorKind::UnknownTopicId);
}

#[tokio::test]
async fn an_unreadable_call_and_a_lower_feature_level_are_refused_on_an_open_connection() {
    let world = World::at_feature_level(14).await;
    let mut client = world.client().await;
    let unreadable = client.call(OWNED_VERSION, &OwnedRequest { call: "\x09".into() }).await;
    assert_eq!(unreadable.error_code, INVALID_REQUEST);
    assert_eq!(call(&mut client, read()).await, Err(UNSUPPORTED));
    assert_eq!(call(&mut client, change(first_change())).await, Err(UNSUPPORTED));
    assert_eq!(listed(&mut client).await, []);
    for (software, is_listed) in [(OWNED_SOFTWARE, true), ("librdkafka", false)] {
        let greeting = ApiVersionsRequest::default().with_client_software_name(text(software));
        let response = client.call(3, &greeting.with_client_software_version(text("1"))).await;
        assert_eq!(response.api_keys.iter().any(|api| api.api_key == OWNED_KEY), is_listed);
    }
}

#[tokio::test]
async fn a_record_producer_commits_after_a_conflict_and_through_a_lost_reply() {
    let world = World::start().await;
    let service = world.broker.service();
    let options =
        RecordProducerOptions { transactional_id: Some("id".into()), ..Default::default() };
    let mut producer = RecordProducer::start(service, caller(), options).await.unwrap();
    let Ok(OwnedOutcome::Applied(first)) = producer.commit_with(&first_change()).await else {
        panic!("an empty transaction commits");
    };
    let record = NewRecord { partition: Some(0), ..NewRecord::default() };
    producer.send("t", vec![record.clone()]).await.unwrap().remove(0).unwrap();
    assert_eq!(producer.commit_with(&first_change()).await, Ok(OwnedOutcome::Conflict));

    world.control.fail_next(&[Fault::ReplyLost]);
    let second = OwnedChange::new("source", first).put("position", "2");
    let outcome = producer.commit_with(&second).await.unwrap();
    let read = service.read_owned(&caller(), "id", "").await.unwrap();
    assert_eq!(
        (outcome, read.get("position")),
        (OwnedOutcome::Applied(read.version), Some(&"2".into()))
    );
    let next = producer.send("t", vec![record]).await.unwrap().remove(0).unwrap();
    assert_eq!(next.offset, Offset(2), "one record and one marker precede it");
}

#[tokio::test]
async fn reads_and_lists_continue_over_their_pages() {
    let world = World::start().await;
    let service = world.broker.service();
    let keys = ["a/1", "a/2", "a/3", "a/4", "b"];
    let large = keys.iter().fold(first_change(), |change, key| change.put(key, vec![0; 600 << 10]));
    service.change_owned(&caller(), "id", &large).await.unwrap();
    let read = service.read_owned(&caller(), "id", "a/").await.unwrap();
    assert!(read.documents.iter().map(|entry| &*entry.key).eq(keys[..4].iter().copied()));

    for number in 0..1_001 {
        let change = OwnedChange::new("other", OwnedVersion::NONE).put("k", "");
        service.change_owned(&caller(), &format!("{number:04}"), &change).await.unwrap();
    }
    let mut query = OwnerQuery { kind: "other".into(), ..OwnerQuery::default() };
    for expected in [1_000, 1, 0] {
        let page = service.list_owners(&caller(), &query).await.unwrap();
        assert_eq!(page.len(), expected);
        query.after = page.last().map(|last| last.id.clone()).unwrap_or_default();
    }
}

#[tokio::test]
async fn a_version_from_before_a_restore_is_confirmed_only_if_it_is_the_present_one() {
    let world = World::start().await;
    let service = world.broker.service();
    let caller = caller();
    service.change_owned(&caller, "id", &first_change()).await.unwrap();
    let present = service.read_owned(&caller, "id", "").await.unwrap().version;
    let earlier = OwnedVersion { nonce: 1, ..present };
    for (version, is_kept) in [
        (earlier, true),
        (OwnedVersion { losses: 7, ..present }, true),
        (OwnedVersion { losses: 7, ..earlier }, false),
    ] {
        assert_eq!(service.await_owned_archive(&caller, "id", version).await, Ok(is_kept));
    }
}

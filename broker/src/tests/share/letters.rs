//! Dead letters.

use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::security::{SecurityChange, SecurityEntry};
use ottla_format::feature_level::GROUP_CONFIG_TABLE_FROM;
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
};
use ottla_service::{Caller, NewAlias};
use ottla_test_kit::MemoryControl;
use ottla_test_kit::keyed::{self, KeyedRecord};
use ottla_wire::batch::Compression;
use ottla_wire::batch::builder::BatchBuilder;
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{FetchedRecord, PlainBatch};

use super::*;
use crate::testing::caller;
use crate::tests::logins::{add_user, client_of, delete_user, secured};

const TOPIC: &str = "errors.deadletterqueue.topic.name";

async fn letters(client: &mut Client) -> Vec<KeyedRecord> {
    ottla_env::delay(Duration::from_secs(20)).await;
    let read = fetched(client, "failed", 0).await.records.unwrap_or_default();
    keyed::decode(&read, &mut 0).into_iter().map(|(_, letter)| letter).collect()
}

#[tokio::test(start_paused = true)]
async fn a_letter_has_its_origin_and_on_request_the_content_of_its_record() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    create(&mut a.client, "failed").await;
    assert_eq!(a.configure(TOPIC, "failed").await, 0);
    let headers = ["trace", "__dlq.errors.topic"]
        .map(|name| (name.to_owned(), Some("own".to_owned())))
        .to_vec();
    let record =
        KeyedRecord { time: 5_000, key: Some("k".into()), value: Some("v".into()), headers };
    produced(&mut a.client, "t", keyed::encode(&[record.clone(), record.clone()])).await;
    a.acquire(9).await;
    a.acknowledge(0..2, &[REJECT, RELEASE]).await;
    let bare = letters(&mut a.client).await.remove(0);
    assert_eq!((bare.key, bare.value, bare.headers.len()), (None, None, 6));

    a.configure("errors.deadletterqueue.copy.record.enable", "true").await;
    for count in 2..=5 {
        assert_eq!(a.acquire(9).await, [(1..2, count)]);
        a.acknowledge(1..2, &[RELEASE]).await;
    }
    let [_, copy] = <[_; 2]>::try_from(letters(&mut a.client).await).unwrap();
    let values: Vec<_> = copy.headers.into_iter().filter_map(|(_, value)| value).collect();
    assert_eq!(
        values,
        ["own", "t", "0", "1", "g", "5", "Offset delivery count exceeded the threshold."]
    );
    assert_eq!((copy.key, copy.value, a.progress().await), (record.key, record.value, (2, 0)));
}

/// Below the level of the table of group configs, letters have no owner.
#[tokio::test(start_paused = true)]
async fn a_letter_without_an_owner_has_the_names_of_its_groups_scope() {
    let _network = TestNetwork::default().enter();
    let control = MemoryControl::at_feature_level(GROUP_CONFIG_TABLE_FROM.0 - 1);
    let world = World::assemble(control, ottla_object_io::memory(), |_, _| {}).await;
    let mut a = Sharer::start(&world, "a").await;
    create(&mut a.client, "failed").await;
    assert_eq!(a.configure(TOPIC, "failed").await, 0);
    a.write(1).await;
    a.acquire(9).await;
    a.acknowledge(0..1, &[REJECT]).await;
    let headers = letters(&mut a.client).await.remove(0).headers;
    let values: Vec<_> = headers.into_iter().filter_map(|(_, value)| value).collect();
    assert_eq!(values[..4], ["t", "0", "0", "g"]);
}

#[tokio::test(start_paused = true)]
async fn without_its_topic_a_letter_waits() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    for unusable in ["failed", "__consumer_offsets"] {
        assert_eq!(a.configure(TOPIC, unusable).await, Kafka::InvalidConfig.code(), "{unusable}");
    }
    create(&mut a.client, "failed").await;
    a.configure(TOPIC, "failed").await;
    a.client
        .call(
            5,
            &DeleteTopicsRequest::default()
                .with_topic_names(vec![name("failed")])
                .with_timeout_ms(5_000),
        )
        .await;
    a.write(1).await;
    a.acquire(9).await;
    a.acknowledge(0..2, &[REJECT]).await;
    assert_eq!((a.acquire(9).await, a.progress().await), (vec![], (0, 2)));
    assert!(world.metrics.share().letter_failures.get() > 0);
    create(&mut a.client, "failed").await;
    assert_eq!((letters(&mut a.client).await.len(), a.progress().await), (2, (2, 0)));
}

#[tokio::test(start_paused = true)]
async fn letters_wait_while_their_owner_lacks_the_right_and_after_its_end() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let mut a = Sharer::start_on(client_of(&world, "root").await, "a").await;
    create(&mut a.client, "failed").await;
    add_user(&mut a.client, "alice").await;
    let [of_group, of_topic] =
        [(ResourceType::Group, "g"), (ResourceType::Topic, "failed")].map(|(kind, name)| {
            SecurityEntry::Acl(AclBinding {
                resource: AclResource { kind, pattern: PatternType::Literal, name: name.into() },
                principal: Principal::user("alice"),
                host: "*".into(),
                operation: AclOperation::All,
                permission: AclPermission::Allow,
            })
        });
    let service = world.broker.service();
    let change =
        async |change| assert!(service.security().store.change(vec![change]).await[0].is_ok());
    change(SecurityChange::Put(of_group)).await;
    change(SecurityChange::Put(of_topic.clone())).await;
    let configure = requests::configure(Some("g"), &[(TOPIC, "failed")]);
    let mut alice = client_of(&world, "alice").await;
    assert_eq!(alice.call(1, &configure).await.responses[0].error_code, 0);
    a.write(2).await;
    a.acquire(9).await;

    change(SecurityChange::Remove(of_topic.key())).await;
    a.acknowledge(0..1, &[REJECT]).await;
    assert_eq!(letters(&mut a.client).await.len(), 0);
    change(SecurityChange::Put(of_topic)).await;
    assert_eq!(letters(&mut a.client).await.len(), 1);

    let root = Caller { principal: Principal::user("root"), ..caller() };
    assert_eq!(
        service.revoke_user(&root, Principal::user("alice")).await.unwrap().letter_groups,
        1
    );
    a.acquire(9).await;
    a.acknowledge(1..2, &[REJECT]).await;
    assert_eq!(letters(&mut a.client).await.len(), 1);
    let mut alice = client_of(&world, "alice").await;
    assert_eq!(alice.call(1, &configure).await.responses[0].error_code, 0);
    assert_eq!(letters(&mut a.client).await.len(), 2);

    assert_eq!(delete_user(&mut a.client, "alice").await, 0);
    add_user(&mut a.client, "alice").await;
    a.acquire(9).await;
    a.acknowledge(2..3, &[REJECT]).await;
    assert_eq!(letters(&mut a.client).await.len(), 2);
    assert_eq!(a.configure(TOPIC, "failed").await, 0);
    assert_eq!(letters(&mut a.client).await.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn letters_wait_for_the_consent_of_a_topic_that_has_begun_to_validate() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let mut a = Sharer::start_on(client_of(&world, "root").await, "a").await;
    create(&mut a.client, "failed").await;
    add_user(&mut a.client, "alice").await;
    let service = world.broker.service();
    for (kind, name, operation) in [
        (ResourceType::Group, "g", AclOperation::All),
        (ResourceType::Topic, "failed", AclOperation::Write),
    ] {
        let entry = SecurityEntry::Acl(AclBinding {
            resource: AclResource { kind, pattern: PatternType::Literal, name: name.into() },
            principal: Principal::user("alice"),
            host: "*".into(),
            operation,
            permission: AclPermission::Allow,
        });
        assert!(service.security().store.change(vec![SecurityChange::Put(entry)]).await[0].is_ok());
    }
    let configure = requests::configure(Some("g"), &[(TOPIC, "failed")]);
    let mut alice = client_of(&world, "alice").await;
    assert_eq!(alice.call(1, &configure).await.responses[0].error_code, 0);
    a.write(1).await;
    a.acquire(9).await;

    let set_in_topic = async |client: &mut Client, config| {
        let mut configure = requests::configure(Some("failed"), &[config]);
        configure.resources[0].resource_type = 2;
        assert_eq!(client.call(1, &configure).await.responses[0].error_code, 0);
    };
    set_in_topic(&mut a.client, ("ottla.schema.validation", "id")).await;
    a.acknowledge(0..1, &[REJECT]).await;
    assert_eq!(letters(&mut a.client).await.len(), 0);
    set_in_topic(&mut a.client, ("errors.deadletterqueue.group.enable", "true")).await;
    assert_eq!(letters(&mut a.client).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_letter_names_the_alias_if_its_owner_may_describe_only_that() {
    let _network = TestNetwork::default().enter();
    let (world, _) = secured(MemoryControl::default(), |_, _| {}).await;
    let mut a = Sharer::start_on(client_of(&world, "root").await, "a").await;
    create(&mut a.client, "failed").await;
    add_user(&mut a.client, "alice").await;
    let service = world.broker.service();
    let root = Caller { principal: Principal::user("root"), ..caller() };
    let alias = NewAlias { name: "second", topic: "t", topic_namespace: None };
    service.create_alias(&root, alias).await.unwrap();
    for (kind, name) in [
        (ResourceType::Group, "g"),
        (ResourceType::Topic, "failed"),
        (ResourceType::Topic, "second"),
    ] {
        let right = SecurityChange::Put(SecurityEntry::Acl(AclBinding {
            resource: AclResource { kind, pattern: PatternType::Literal, name: name.into() },
            principal: Principal::user("alice"),
            host: "*".into(),
            operation: AclOperation::All,
            permission: AclPermission::Allow,
        }));
        assert!(service.security().store.change(vec![right]).await[0].is_ok());
    }
    let configure = requests::configure(Some("g"), &[(TOPIC, "failed")]);
    let mut alice = client_of(&world, "alice").await;
    assert_eq!(alice.call(1, &configure).await.responses[0].error_code, 0);
    a.write(1).await;
    a.acquire(9).await;
    a.acknowledge(0..1, &[REJECT]).await;
    let origin = letters(&mut a.client).await.remove(0).headers.remove(0);
    assert_eq!(origin, ("__dlq.errors.topic".to_owned(), Some("second".to_owned())));
}

/// Bytes that no codec shortens.
fn noise(length: usize) -> Vec<u8> {
    let random = ottla_env::Random::seeded(1);
    (0..length).map(|_| random.u64().to_le_bytes()[0]).collect()
}

/// A batch of one record with this many empty headers.
fn packed(value: &[u8], codec: Compression, headers: usize) -> Bytes {
    let mut builder = BatchBuilder::default();
    let headers = vec![(&b"h"[..], None); headers];
    builder.push(&FetchedRecord { value: Some(value), headers, ..Default::default() }, usize::MAX);
    let none = ottla_model::ProducerIdAndEpoch {
        id: ottla_model::ProducerId(-1),
        epoch: ottla_model::ProducerEpoch(-1),
    };
    builder.compressed(codec, 3).unwrap().finish(none, crate::testing::NOW)
}

/// Rejects the record of each batch, into a topic with this limit. Returns each letter's value and its omission.
async fn copies(
    batches: &[Bytes],
    limit: &str,
    deleted: i64,
) -> Vec<(Option<Vec<u8>>, Option<String>)> {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    create(&mut a.client, "failed").await;
    let mut limited = requests::configure(Some("failed"), &[("max.message.bytes", limit)]);
    limited.resources[0].resource_type = 2;
    assert_eq!(a.client.call(1, &limited).await.responses[0].error_code, 0);
    a.configure(TOPIC, "failed").await;
    a.configure("errors.deadletterqueue.copy.record.enable", "true").await;
    for batch in batches {
        assert_eq!(produced(&mut a.client, "t", batch.clone()).await.error_code, 0);
    }
    let end = batches.len() as i64;
    while a.acquire(99).await.last().is_none_or(|(offsets, _)| offsets.end < end) {}
    assert_eq!(a.acknowledge(0..end, &[REJECT]).await, 0);
    let partition = delete_records_request::DeleteRecordsPartition::default().with_offset(deleted);
    let topic = delete_records_request::DeleteRecordsTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![partition]);
    let trim = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000);
    a.client.call(2, &trim).await;
    ottla_env::delay(Duration::from_secs(20)).await;
    let mut found = Vec::new();
    while found.len() < batches.len() {
        let read = fetched(&mut a.client, "failed", found.len() as i64).await.records.unwrap();
        let length = 12 + u32::from_be_bytes(read[8..12].try_into().unwrap()) as usize;
        let plain = PlainBatch::new(&read[..length], &mut Scratch::default()).unwrap();
        for letter in plain.records().flatten() {
            let omitted =
                letter.headers.iter().find(|(name, _)| *name == b"__dlq.errors.content.omitted");
            let omitted = omitted.map(|(_, why)| String::from_utf8(why.unwrap().to_vec()).unwrap());
            found.push((letter.value.map(<[u8]>::to_vec), omitted));
        }
    }
    found
}

#[tokio::test(start_paused = true)]
async fn a_letter_keeps_every_record_that_its_topic_would_accept() {
    use Compression::{Gzip, Lz4, Snappy, Zstd};

    let long = b"line ".repeat(10_000);
    let full = noise(9_900);
    let mut batches = [Gzip, Snappy, Lz4, Zstd].map(|codec| packed(&long, codec, 0)).to_vec();
    batches.push(packed(&long, Compression::None, 0));
    batches.extend([Compression::None, Gzip].map(|codec| packed(&full, codec, 0)));
    assert!(batches[5..].iter().all(|batch| (9_950..=10_000).contains(&batch.len())));
    let found = copies(&batches, "10000", 0).await;
    let values = [&long, &long, &long, &long, &long, &full, &full];
    assert!(found.into_iter().eq(values.map(|value| (Some(value.clone()), None))));
}

#[tokio::test(start_paused = true)]
async fn a_header_says_what_a_letter_lacks() {
    let plain = |value: &[u8], headers| packed(value, Compression::None, headers);
    let batches =
        [plain(b"gone", 0), plain(&noise(20_000), 0), plain(b"v", 10_001), plain(b"v", 0)];
    let lacks = |why: &str| Some(why.to_owned());
    let value = || Some(b"v".to_vec());
    assert_eq!(
        copies(&batches, "10000", 1).await,
        [
            (None, lacks("deleted")),
            (None, lacks("too-large")),
            (value(), lacks("too-many-headers")),
            (value(), None)
        ]
    );
}

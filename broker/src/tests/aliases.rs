//! Topics under their aliases.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::*;
use ottla_groups::EmbeddedAssignment;
use ottla_service::records::{
    AcknowledgeType, GroupConsumer, NewRecord, RecordProducer, RecordProducerOptions, ShareConsumer,
};
use ottla_service::{NewAlias, PartitionsOf, ServiceErrorKind as Kind, TopicDeletion};
use ottla_test_kit::TestNetwork;
use ottla_test_kit::share::requests;
use ottla_wire::codec::TOPIC_ID;

use super::logins::text;
use super::{create, fetch, fetched, metadata, name, produce, produced};
use crate::testing::{Client, World, batch, batch_with, caller};

const POLL: Duration = Duration::from_millis(500);

fn alias<'a>(name: &'a str, topic: &'a str) -> NewAlias<'a> {
    NewAlias { name, topic, topic_namespace: None }
}

/// A broker whose topic `old`, with two partitions, has the alias `new`.
async fn renamed() -> (World, Client) {
    let world = World::with(|options| options.num_partitions = 2).await;
    let mut client = world.client().await;
    create(&mut client, "old").await;
    world.broker.service().create_alias(&caller(), alias("new", "old")).await.unwrap();
    (world, client)
}

async fn values(consumer: &mut GroupConsumer) -> Vec<Bytes> {
    let records = consumer.poll(POLL).await.unwrap();
    consumer.commit().await.unwrap();
    records.into_iter().filter_map(|record| record.value).collect()
}

#[tokio::test(start_paused = true)]
async fn an_alias_has_its_own_id_and_the_records_of_its_topic_and_is_not_listed_beside_it() {
    let _network = TestNetwork::default().enter();
    let (_world, mut client) = renamed().await;
    produced(&mut client, "old", batch(&["a"])).await;
    assert_eq!(produced(&mut client, "new", batch(&["b"])).await.base_offset, 1);
    assert_eq!(fetched(&mut client, "new", 0).await, fetched(&mut client, "old", 0).await);
    let id = client.call(12, &metadata("new")).await.topics[0].topic_id;
    assert_ne!(id, client.call(12, &metadata("old")).await.topics[0].topic_id);
    let mut by_id = fetch("", 0, 0);
    by_id.topics[0].topic_id = id;
    let read = client.call(13, &by_id).await.responses.remove(0);
    assert_eq!((read.topic_id, read.partitions[0].high_watermark), (id, 2));
    let all = client.call(12, &MetadataRequest::default().with_topics(None)).await;
    let listed: Vec<_> = all.topics.into_iter().filter_map(|topic| topic.name).collect();
    assert_eq!(listed, [name("__consumer_offsets"), name("old")]);
}

#[tokio::test(start_paused = true)]
async fn an_alias_needs_a_free_name_and_a_topic_and_is_deleted_alone() {
    let _network = TestNetwork::default().enter();
    let (world, mut client) = renamed().await;
    let service = world.broker.service();
    create(&mut client, "other").await;
    service.create_alias(&caller(), alias("new", "old")).await.unwrap();
    for (new, kind) in [
        (alias("new", "other"), Kind::DuplicateResource),
        (alias("other", "old"), Kind::DuplicateResource),
        (alias("third", "new"), Kind::InvalidRequest),
        (alias("third", "missing"), Kind::UnknownTopic),
        (alias("third", "__consumer_offsets"), Kind::InvalidRequest),
        (alias("~ottla~red~t", "old"), Kind::InvalidTopic),
    ] {
        assert_eq!(service.create_alias(&caller(), new).await.unwrap_err().kind, kind, "{new:?}");
    }
    assert!(service.delete_alias(&caller(), "old").await.is_err());
    for (topic, code) in [("old", Kafka::PolicyViolation.code()), ("new", 0), ("old", 0)] {
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![name(topic)]);
        assert_eq!(client.call(5, &delete).await.responses[0].error_code, code, "{topic}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_producer_that_changes_the_name_loses_no_batch() {
    let _network = TestNetwork::default().enter();
    let (_world, mut client) = renamed().await;
    let first_batch = |producer: ProducerId, epoch: i16, attributes: u8| {
        batch_with(&["v"], 5_000, |bytes| {
            bytes[22] |= attributes;
            bytes[43..51].copy_from_slice(&producer.0.to_be_bytes());
            bytes[51..53].copy_from_slice(&epoch.to_be_bytes());
            bytes[53..57].fill(0);
        })
    };
    let init = InitProducerIdRequest::default().with_transaction_timeout_ms(60_000);
    let idempotent = client.call(5, &init.clone().with_transactional_id(None)).await.producer_id;
    for (topic, offset) in [("old", 0), ("new", 1), ("new", 1), ("old", 0)] {
        let stored = produced(&mut client, topic, first_batch(idempotent, 0, 0)).await;
        assert_eq!((stored.error_code, stored.base_offset), (0, offset));
    }

    let mut both = produce("old", -1, &[(0, batch(&["a"]))]);
    both.topic_data.extend(produce("new", -1, &[(0, batch(&["b"]))]).topic_data);
    let stored = client.call(9, &both).await.responses;
    assert_eq!([0, 1].map(|topic| stored[topic].partition_responses[0].base_offset), [2, 3]);

    let id = TransactionalId(text("x"));
    let producer = client.call(5, &init.with_transactional_id(Some(id.clone()))).await.producer_id;
    for (topic, offset) in [("new", 4), ("old", 5), ("new", 4)] {
        let write = produce(topic, -1, &[(0, first_batch(producer, 0, 0x10))]);
        let stored = client.call(12, &write.with_transactional_id(Some(id.clone()))).await;
        let stored = &stored.responses[0].partition_responses[0];
        assert_eq!((stored.error_code, stored.base_offset), (0, offset));
    }
    assert_eq!(fetched(&mut client, "old", 0).await.last_stable_offset, 4);
    let abort = EndTxnRequest::default().with_transactional_id(id).with_producer_id(producer);
    assert_eq!(client.call(5, &abort).await.error_code, 0);
    let read = client.call(12, &fetch("new", 0, 0).with_isolation_level(1)).await;
    let aborted = &read.responses[0].partitions[0].aborted_transactions.as_ref().unwrap()[0];
    assert_eq!((aborted.producer_id, aborted.first_offset), (producer, 4));
}

#[tokio::test(start_paused = true)]
async fn a_consumer_group_moves_to_the_alias_and_reads_each_record_once() {
    let _network = TestNetwork::default().enter();
    let (world, mut client) = renamed().await;
    let service = world.broker.service();
    let member = |topic| GroupConsumer::new(service, caller(), "g", &[topic], Default::default());
    let mut members = vec![member("old")];
    let mut written = Vec::new();
    let mut read = Vec::new();
    let mut read_by_alias = 0;
    for round in 0..120 {
        match round {
            10 => members.push(member("new")),
            60 => {
                assert!(read_by_alias > 0, "both members have a partition");
                let deletion = vec![PartitionsOf::indexed("old", [0])];
                members.remove(0).close().await.unwrap();
                let kept = service.groups(&caller()).delete_offsets("g".into(), deletion).await;
                assert_eq!(kept.unwrap(), [[Err(Kind::TopicSubscribed)]]);
            }
            _ => {}
        }
        if round < 80 {
            written.push(Bytes::from(format!("{round:03}")));
            let records = batch(&[&format!("{round:03}")]);
            client.call(9, &produce("old", -1, &[(round % 2, records)])).await;
        }
        for (position, consumer) in members.iter_mut().enumerate() {
            let polled = values(consumer).await;
            read_by_alias += position * polled.len();
            read.extend(polled);
        }
    }
    read.sort();
    assert_eq!(read, written);
}

#[tokio::test(start_paused = true)]
async fn a_pattern_that_matches_both_names_assigns_the_topic_once() {
    let _network = TestNetwork::default().enter();
    let (_world, mut client) = renamed().await;
    for (pattern, shown) in [("old|new", "old"), ("n.*", "new")] {
        let join = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text(shown).into())
            .with_member_id(text("m"))
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_regex(Some(text(pattern)))
            .with_topic_partitions(Some(Vec::new()));
        let assigned = client.call(1, &join).await.assignment.unwrap().topic_partitions;
        let assigned: Vec<_> =
            assigned.into_iter().map(|topic| (topic.topic_id, topic.partitions)).collect();
        let id = client.call(12, &metadata(shown)).await.topics[0].topic_id;
        assert_eq!(assigned, [(id, vec![0, 1])]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_classic_leader_cannot_assign_a_partition_under_both_names() {
    let _network = TestNetwork::default().enter();
    let (_world, mut client) = renamed().await;
    let protocol = join_group_request::JoinGroupRequestProtocol::default().with_name(text("range"));
    let join = JoinGroupRequest::default()
        .with_group_id(text("g").into())
        .with_session_timeout_ms(30_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    let joined = client.call(0, &join).await;
    let both =
        EmbeddedAssignment::write(0, &[("old".into(), vec![0, 1]), ("new".into(), vec![0, 1])]);
    let assignment = sync_group_request::SyncGroupRequestAssignment::default()
        .with_member_id(joined.member_id.clone())
        .with_assignment(both);
    let sync = SyncGroupRequest::default()
        .with_group_id(join.group_id)
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id)
        .with_assignments(vec![assignment]);
    let assigned = EmbeddedAssignment::read(client.call(0, &sync).await.assignment).unwrap();
    assert_eq!(assigned.partitions, [("old".into(), vec![0]), ("new".into(), vec![1])]);
}

/// The first join of an instance of Kafka Streams.
fn streams_join(topics: &[&str]) -> JoinGroupRequest {
    let mut subscription = vec![0, 0, 0, 0, 0, topics.len() as u8];
    for topic in topics {
        subscription.extend([0, topic.len() as u8].into_iter().chain(topic.bytes()));
    }
    let protocol = join_group_request::JoinGroupRequestProtocol::default()
        .with_name(text("stream"))
        .with_metadata(subscription.into());
    JoinGroupRequest::default()
        .with_group_id(text("g").into())
        .with_session_timeout_ms(30_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

#[tokio::test(start_paused = true)]
async fn kafka_streams_uses_one_name_at_a_time() {
    let _network = TestNetwork::default().enter();
    let (_world, mut client) = renamed().await;
    let both = client.call(0, &streams_join(&["old", "new"])).await;
    assert_eq!(both.error_code, Kafka::InconsistentGroupProtocol.code());
    let old = client.call(0, &streams_join(&["old"])).await;
    assert_eq!(old.error_code, 0);
    let early = client.call(0, &streams_join(&["new"])).await;
    assert_eq!(early.error_code, Kafka::CoordinatorNotAvailable.code());
    let changed = streams_join(&["new"]).with_member_id(old.member_id.clone());
    assert_eq!(client.call(0, &changed).await.error_code, 0, "the only member changes its name");
    let late = client.call(0, &streams_join(&["old"])).await;
    assert_eq!(late.error_code, Kafka::CoordinatorNotAvailable.code());
    let leave =
        LeaveGroupRequest::default().with_group_id(changed.group_id).with_member_id(old.member_id);
    assert_eq!(client.call(0, &leave).await.error_code, 0);
    assert_eq!(client.call(0, &streams_join(&["old"])).await.error_code, 0);
}

#[tokio::test(start_paused = true)]
async fn another_namespace_only_reads_a_shared_topic_with_offsets_of_its_own() {
    let _network = TestNetwork::default().enter();
    let (world, mut client) = renamed().await;
    let service = world.broker.service();
    produced(&mut client, "old", batch(&["a"])).await;
    let red = service.create_namespace(&caller(), "red", Default::default()).await.unwrap().name;
    let mut tenant = caller();
    tenant.principal = tenant.principal.within(&red);
    let shared = NewAlias { name: "feed", topic: "old", topic_namespace: Some("default") };
    assert_eq!(service.create_alias(&tenant, shared).await.unwrap_err().kind, Kind::ClusterDenied);
    service
        .create_alias(&service.enter_namespace(&caller(), "red").unwrap(), shared)
        .await
        .unwrap();
    assert_eq!(service.list_aliases(&tenant).await.unwrap()[0].topic, None);
    assert_eq!(service.list_topics(&tenant).await[1].name.as_str(), "feed");

    let mut consumer =
        GroupConsumer::new(service, tenant.clone(), "g", &["feed"], Default::default());
    while values(&mut consumer).await.is_empty() {}
    assert_eq!(
        service.group_overview(&tenant, "g".into()).await.unwrap().offsets[0].0.as_str(),
        "feed"
    );
    assert!(service.group_overview(&caller(), "g".into()).await.is_err());
    let mut producer =
        RecordProducer::start(service, tenant.clone(), RecordProducerOptions::default())
            .await
            .unwrap();
    let sent = producer.send("feed", vec![NewRecord::default()]).await;
    assert_eq!(sent.and_then(|mut results| results.remove(0)).unwrap_err().kind, Kind::TopicDenied);
    let trim = vec![PartitionsOf::new("feed", [(0, None)])];
    assert_eq!(
        service.delete_records(&tenant, trim, Duration::ZERO).await,
        [[Err(Kind::TopicDenied)]]
    );
    let deletion = TopicDeletion { name: Some("feed"), id: ottla_model::TopicId::ZERO };
    assert!(service.delete_topics(&tenant, vec![deletion], Duration::ZERO).await[0].1.is_ok());
    assert_eq!(fetched(&mut client, "old", 0).await.high_watermark, 1);
}

#[tokio::test(start_paused = true)]
async fn a_share_group_has_one_position_under_both_names() {
    let _network = TestNetwork::default().enter();
    let (world, mut client) = renamed().await;
    let service = world.broker.service();
    assert_eq!(client.call(0, &requests::reset("g", "old", 0..2, 0)).await.error_code, 0);
    for (topic, value) in [("new", "a"), ("old", "b")] {
        produced(&mut client, "old", batch(&[value])).await;
        let mut queue = ShareConsumer::new(service, caller(), "g", &[topic]);
        let acquired = queue.poll(9, Duration::from_secs(60)).await.unwrap();
        assert_eq!(acquired.len(), 1);
        let shown = format!("{acquired:?}");
        assert!(shown.contains(topic) && shown.contains(&format!("b{value:?}")), "{shown}");
        queue.acknowledge(&[(&acquired[0], AcknowledgeType::Accept)]).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn offsets_by_id_return_under_the_id_of_the_request() {
    use offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    use offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};

    let _network = TestNetwork::default().enter();
    let (_world, mut client) = renamed().await;
    for (used, offset) in [("new", 3), ("old", 4)] {
        let id = client.call(12, &metadata(used)).await.topics[0].topic_id;
        let id_field = || [TOPIC_ID.with(id.as_u128().cast_signed())].into();
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default()
            .with_unknown_tagged_fields(id_field())
            .with_partitions(vec![partition]);
        let commit = OffsetCommitRequest::default()
            .with_group_id(GroupId(text("g")))
            .with_topics(vec![topic]);
        let committed = client.call(10, &commit).await.topics.remove(0);
        assert_eq!((committed.topic_id, committed.partitions[0].error_code), (id, 0), "{used}");

        let topic = OffsetFetchRequestTopics::default()
            .with_unknown_tagged_fields(id_field())
            .with_partition_indexes(vec![0]);
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(GroupId(text("g")))
            .with_topics(Some(vec![topic]));
        let response =
            client.call(10, &OffsetFetchRequest::default().with_groups(vec![group])).await;
        let read = &response.groups[0].topics[0];
        assert_eq!((read.topic_id, read.partitions[0].committed_offset), (id, offset), "{used}");
    }
}

//! Streams groups with restores, aliases, namespaces, links, transactions and the growth of topics.

use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, EndTxnRequest, GroupId, InitProducerIdRequest,
    OffsetFetchRequest, TransactionalId, TxnOffsetCommitRequest,
};
use ottla_control_api::MirrorConfigs;
use ottla_format::command::{CopiedGroup, MirrorChange};
use ottla_model::{
    AclOperation, NamespaceName, Offset, PartitionId, PartitionIndex, TopicId, TopicName,
};
use ottla_service::{NewAlias, NewPartitions, TopicChangeOptions};
use ottla_test_kit::share::requests;
use ottla_wire::codec::TOPIC_ID;

use super::*;
use crate::testing::batch;
use crate::tests::{create, produced};

const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;

/// Joins with the usual topology. Returns the response with all tasks.
async fn run(client: &mut Client) -> StreamsGroupHeartbeatResponse {
    let joined = client.call(0, &join(topology())).await;
    let assigned = next(client, &joined).await;
    assert_eq!(assigned.active_tasks, Some(all_tasks()), "{assigned:?}");
    assigned
}

async fn id_of(world: &World, topic: &str) -> TopicId {
    let topics = world.broker.service().list_topics(&caller()).await;
    topics.iter().find(|found| found.name.as_str() == topic).unwrap().id
}

/// The partitions in which the group has an offset, each with that.
async fn committed(client: &mut Client) -> Vec<(i32, i64)> {
    let request =
        OffsetFetchRequest::default().with_group_id(GroupId(text("app"))).with_topics(None);
    let topics = client.call(7, &request).await.topics;
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|offset| (offset.partition_index, offset.committed_offset)).collect()
}

/// Commits offset 7 in a partition of `in` for the member `m`, in a transaction. Returns the error code.
async fn commit(client: &mut Client, version: i16, epoch: i32, partition: i32) -> i16 {
    let id = TransactionalId(text("producer"));
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(id.clone()))
        .with_transaction_timeout_ms(10_000);
    let producer = client.call(5, &init).await;
    let topic_id = create(client, "in").await.topics[0].topic_id.as_u128().cast_signed();
    let offset = TxnOffsetCommitRequestPartition::default()
        .with_partition_index(partition)
        .with_committed_offset(7);
    let id_field = (version >= 6).then(|| TOPIC_ID.with(topic_id));
    let topic = TxnOffsetCommitRequestTopic::default()
        .with_name(name("in"))
        .with_partitions(vec![offset])
        .with_unknown_tagged_fields(id_field.into_iter().collect());
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(id.clone())
        .with_group_id(GroupId(text("app")))
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_member_id(text("m"))
        .with_generation_id_or_member_epoch(epoch)
        .with_topics(vec![topic]);
    let code = client.call(version, &request).await.topics[0].partitions[0].error_code;
    let end = EndTxnRequest::default()
        .with_transactional_id(id)
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_committed(true);
    // A careless producer commits its transaction after a refusal, too.
    client.call(5, &end).await;
    code
}

#[tokio::test(start_paused = true)]
async fn running_members_of_any_protocol_rejoin_a_group_that_is_gone() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut client = world.client().await;
    create_source(&mut client).await;
    let unknown = Kafka::UnknownMemberId.code();
    for epoch in [7, -1] {
        assert_eq!(client.call(1, &heartbeat(epoch)).await.error_code, unknown);
    }
    let consumer = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("app")))
        .with_member_id(text("m"))
        .with_member_epoch(7);
    assert_eq!(client.call(1, &consumer).await.error_code, unknown);
    let shared = requests::join("app", "m", "in");
    assert_eq!(client.call(1, &shared.clone().with_member_epoch(7)).await.error_code, unknown);
    run(&mut client).await;
    assert_eq!(client.call(1, &shared).await.error_code, Kafka::GroupIdNotFound.code());
}

#[tokio::test(start_paused = true)]
async fn a_transaction_with_an_earlier_epoch_commits_only_the_tasks_that_its_member_has_kept() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut client = world.client().await;
    create_source(&mut client).await;
    let earlier = run(&mut client).await.member_epoch;
    let other = StreamsGroupHeartbeatRequest {
        member_id: text("other"),
        process_id: Some(text("q")),
        ..join(topology())
    };
    assert_eq!(client.call(0, &other).await.error_code, 0);
    let kept = client.call(0, &heartbeat(earlier)).await.active_tasks;
    assert_eq!(kept.as_ref().unwrap()[0].partitions, [0]);
    let revoked = StreamsGroupHeartbeatRequest {
        active_tasks: kept,
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..heartbeat(earlier)
    };
    let present = client.call(0, &revoked).await.member_epoch;
    assert!(present > earlier);

    for (version, error) in [(5, Kafka::IllegalGeneration), (6, Kafka::StaleMemberEpoch)] {
        assert_eq!(commit(&mut client, version, earlier, 1).await, error.code());
        assert_eq!(commit(&mut client, version, present + 1, 0).await, error.code());
    }
    assert_eq!(committed(&mut client).await, []);
    assert_eq!(commit(&mut client, 6, earlier, 0).await, 0);
    assert_eq!(committed(&mut client).await, [(0, 7)]);
    client.call(0, &heartbeat(-1)).await;
    assert_eq!(commit(&mut client, 6, present, 0).await, Kafka::UnknownMemberId.code());
}

#[tokio::test(start_paused = true)]
async fn a_topology_reads_a_topic_by_its_alias_but_not_by_both_names() {
    let _network = TestNetwork::default().enter();
    let world = World::with(|options| options.num_partitions = 2).await;
    let mut client = world.client().await;
    create(&mut client, "old").await;
    let alias = NewAlias { name: "in", topic: "old", topic_namespace: None };
    world.broker.service().create_alias(&caller(), alias).await.unwrap();
    let epoch = run(&mut client).await.member_epoch;
    assert_eq!(commit(&mut client, 6, epoch, 1).await, 0);
    assert_eq!(committed(&mut client).await, [(1, 7)]);
    client.call(1, &heartbeat(-1)).await;

    let mut both = topology();
    both.subtopologies[1].source_topics.push(text("old"));
    let joined = client.call(1, &join(both)).await;
    let reason = status(&joined, INCORRECTLY_PARTITIONED_TOPICS);
    assert!(reason.contains("in and old are the same topic"), "{reason}");
    assert_eq!(joined.active_tasks, Some(Vec::new()));
    assert_eq!(describe(&mut client).await.error_message.as_deref(), Some(reason));
}

#[tokio::test(start_paused = true)]
async fn a_group_protects_its_source_from_growth_from_another_namespace_and_without_members() {
    let _network = TestNetwork::default().enter();
    let red = NamespaceName::new("red").unwrap();
    let world = World::with(|options| options.listeners[0].namespace = Some(red)).await;
    let service = world.broker.service();
    service.create_namespace(&caller(), "red", Default::default()).await.unwrap();
    let in_red = service.enter_namespace(&caller(), "red").unwrap();
    for topic in ["orders", "other"] {
        service.topic_to_write(&caller(), topic).await.unwrap();
    }
    let grown = vec![NewPartitions { name: "orders", count: 2, assignments: None }];
    service.add_partitions(&caller(), grown, TopicChangeOptions::default()).await;
    let alias = NewAlias { name: "in", topic: "orders", topic_namespace: Some("default") };
    service.create_alias(&in_red, alias).await.unwrap();
    let mut client = world.client().await;
    run(&mut client).await;
    let of_default = service.groups(&caller()).describe_streams(vec!["app".into()]).await.0;
    assert_eq!(of_default, [Err(ottla_groups::GroupError::GroupNotFound)]);
    client.call(1, &heartbeat(-1)).await;

    let orders = id_of(&world, "orders").await;
    let stopped = service.growth().streams_group_stopped_by(orders, 3, None).await.unwrap();
    assert!(stopped.as_ref().is_some_and(|group| group.as_str().ends_with("~red~app")));
    let other = id_of(&world, "other").await;
    assert_eq!(service.growth().streams_group_stopped_by(other, 3, None).await, Ok(None));

    let mut stateless = topology();
    stateless.subtopologies.truncate(1);
    stateless.subtopologies[0].repartition_sink_topics.clear();
    assert_eq!(client.call(1, &join(stateless)).await.error_code, 0);
    let again = service.growth().streams_group_stopped_by(orders, 3, stopped.as_ref()).await;
    assert_eq!(again, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn a_group_begins_at_the_offsets_of_a_link_and_leaves_its_mirrors_as_they_are() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut client = world.client().await;
    let mirrors = world.broker.service().mirrors(&caller(), AclOperation::Alter).unwrap();
    for topic in ["in", CHANGELOG] {
        let configs = [(MirrorConfigs::LINK.to_owned(), "east".to_owned())].into();
        mirrors.create(TopicName::new(topic).unwrap(), 2, configs).await.unwrap();
    }
    mirrors.topics().await.unwrap();
    let topic = id_of(&world, "in").await;
    let copy = |index| {
        let partition = PartitionId { topic, index: PartitionIndex(index) };
        let offsets = [(partition, (Offset(0), "".into()))].into();
        let groups = vec![CopiedGroup { group: "app".into(), offsets }];
        mirrors.change(MirrorChange::CopyOffsets { link: "east".into(), groups })
    };
    copy(0).await.unwrap();
    let epoch = run(&mut client).await.member_epoch;
    assert_eq!(committed(&mut client).await, [(0, 0)]);
    let written = produced(&mut client, CHANGELOG, batch(&["count"])).await;
    assert_eq!(written.error_code, Kafka::PolicyViolation.code());

    assert_eq!(commit(&mut client, 6, epoch, 0).await, 0);
    for index in 0..2 {
        copy(index).await.unwrap();
    }
    assert_eq!(committed(&mut client).await, [(0, 7), (1, 0)]);
    assert_eq!(commit(&mut client, 6, epoch, 1).await, 0);
    assert_eq!(describe(&mut client).await.group_state.as_str(), "Stable");
}

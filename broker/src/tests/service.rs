//! The service layer, without a socket.

use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::view::Change;
use ottla_format::command::CommittedOffset;
use ottla_model::{BrokerId, Offset};
use ottla_service::records::GroupConsumer;
use ottla_service::{
    CommitAuthor, FetchOptions, FetchOutcome, FollowedRefusals, GroupOffsetsRequest, NewTopic,
    OffsetTarget, PartitionsOf, PendingFetch, ProduceParams, ResponseSizes, Service,
    ServiceErrorKind, TopicChangeOptions, TopicKey, WantedPartition,
};
use ottla_storage::read::IsolationLevel;
use tokio::time::Instant;

use crate::testing::{World, batch, caller};

async fn create(service: &Service, name: &str) -> TopicKey<'static> {
    let topic = NewTopic {
        name,
        partitions: Some(1),
        replication_factor: None,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    let mut created =
        service.create_topics(&caller(), vec![topic], TopicChangeOptions::default()).await;
    TopicKey::Id(created.remove(0).1.unwrap().id)
}

/// Produces one batch to partition 0, and returns its base offset.
async fn produce(
    service: &Service,
    topic: TopicKey<'_>,
    batch: Bytes,
) -> Result<Offset, ServiceErrorKind> {
    let caller = caller();
    let params = ProduceParams {
        transactional_id: None,
        acks: -1,
        follows: FollowedRefusals::Partitions,
        timeout: Duration::from_secs(60),
        arrival: Instant::now(),
        allows_zstd: true,
        buffer_bytes: batch.len(),
        memory: Some(service.reserve_produce(&caller, batch.len()).await.unwrap()),
        topics: vec![PartitionsOf::new(topic, [(0, batch)])],
        adds_partitions: false,
    };
    let pending = service.produce(&caller, &service.open_channel(&caller), params).await;
    let (_, outcome) = pending.outcomes().await.remove(0).remove(0);
    outcome.map(|stored| stored.base_offset).map_err(|rejection| rejection.error.kind)
}

/// Begins a fetch of partition 0 that waits for a record.
fn fetch(service: &Service, topic: TopicKey<'_>, offset: i64) -> PendingFetch {
    let caller = caller();
    let wanted = WantedPartition { index: 0, offset, max_bytes: 1 << 20 };
    let options = FetchOptions {
        max_wait: Duration::from_secs(20),
        min_bytes: 1,
        max_bytes: 1 << 20,
        ..FetchOptions::default()
    };
    service.fetch(
        &caller,
        &mut service.open_channel(&caller),
        [(topic, wanted)].into_iter(),
        &options,
    )
}

async fn outcome(fetch: PendingFetch) -> FetchOutcome {
    fetch.records(|_, outcome| outcome).await.unwrap().topics.remove(0).partitions.remove(0)
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_repeats_its_fetch_during_a_stop_does_not_spin() {
    let _network = ottla_test_kit::TestNetwork::default().enter();
    let world = World::start().await;
    let service = world.broker.service().clone();
    let topic = create(&service, "t").await;
    let repeated = async {
        service.until_draining().await;
        let began = Instant::now();
        outcome(fetch(&service, topic, 0)).await;
        began.elapsed()
    };
    let (waited, _) = tokio::join!(repeated, world.broker.drain());
    assert!(!waited.is_zero() && waited < Duration::from_secs(1), "{waited:?}");
}

#[tokio::test]
async fn records_are_produced_and_fetched_without_a_socket() {
    let world = World::start().await;
    let service = world.broker.service();
    let by_id = create(service, "orders").await;
    let by_name = TopicKey::Name("orders");
    assert_eq!(produce(service, by_name, batch(&["a", "b"])).await, Ok(Offset(0)));

    let sent = batch(&["c"]);
    let waiting = outcome(fetch(service, by_name, 2));
    let (fetched, produced) = tokio::join!(waiting, produce(service, by_id, sent.clone()));
    assert_eq!(produced, Ok(Offset(2)));
    let FetchOutcome::Read { bounds, records } = fetched else { panic!("{fetched:?}") };
    assert_eq!((bounds.high_watermark, records.next_offset), (Offset(3), Some(Offset(3))));
    // The broker writes the base offset and the leader epoch, which end at byte 16.
    assert_eq!(records.pieces.concat()[16..], sent[16..]);

    let latest = Some(OffsetTarget::Latest);
    let requested = vec![PartitionsOf::new("orders", [(0, latest), (1, latest)])];
    let found =
        service.list_offsets(&caller(), requested, IsolationLevel::default(), Duration::MAX).await;
    assert_eq!(found, [[Ok(Some((Offset(3), None))), Err(ServiceErrorKind::UnknownTopic)]]);
    assert_eq!(world.metrics.kafka.connections_accepted.get(), 0);
}

#[tokio::test]
async fn the_rules_of_records_hold_without_a_handler() {
    let world = World::start().await;
    let service = world.broker.service();
    let topic = create(service, "orders").await;
    let (internal, unknown) = (TopicKey::Name("__consumer_offsets"), TopicKey::Name("nowhere"));
    assert_eq!(
        produce(service, internal, batch(&["v"])).await,
        Err(ServiceErrorKind::InvalidTopic)
    );
    assert_eq!(produce(service, unknown, batch(&["v"])).await, Err(ServiceErrorKind::UnknownTopic));
    let mut damaged = batch(&["v"]).to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    assert_eq!(produce(service, topic, damaged.into()).await, Err(ServiceErrorKind::Corrupt));

    let refused = outcome(fetch(service, unknown, 0)).await;
    assert!(
        matches!(refused, FetchOutcome::Refused(ServiceErrorKind::UnknownTopic)),
        "{refused:?}"
    );
    let failed = outcome(fetch(service, topic, 7)).await;
    assert!(
        matches!(failed, FetchOutcome::Failed(ServiceErrorKind::OffsetOutOfRange)),
        "{failed:?}"
    );
}

#[tokio::test]
async fn offsets_are_committed_and_read_without_a_socket() {
    let world = World::start().await;
    let (service, caller) = (world.broker.service(), caller());
    create(service, "orders").await;
    let groups = service.groups(&caller);
    let group = ottla_service::ClientName::from("g");
    let author = CommitAuthor {
        member_id: "".into(),
        instance_id: None,
        generation: -1,
        supports_group_id_not_found: true,
        transaction: None,
    };
    let offset = CommittedOffset { offset: Offset(5), leader_epoch: -1, metadata: "".into() };
    let offsets =
        ["orders", "nowhere"].map(|name| PartitionsOf::new(name.to_owned(), [(0, offset.clone())]));
    let committed = groups.commit_offsets(group.clone(), author, offsets.into()).await;
    assert_eq!(committed[0].partitions, [(0, Ok(()))]);
    assert_eq!(committed[1].partitions, [(0, Err(ServiceErrorKind::UnknownTopic))]);

    let all = GroupOffsetsRequest { group, member: None, topics: None, requires_stable: false };
    let (mut read, _memory) = groups.committed_offsets(vec![all], ResponseSizes::default()).await;
    let topics = read.remove(0).1.unwrap();
    let [orders] = topics.as_slice() else { panic!("{topics:?}") };
    assert_eq!((&*orders.topic, &*orders.partitions), ("orders", &[(0, Some(offset))][..]));
}

#[tokio::test]
async fn a_consumer_of_plain_records_names_a_coordinator_of_an_earlier_release() {
    let world = World::start().await;
    let service = world.broker.service();
    create(service, "orders").await;
    let earlier = ottla_test_kit::values::broker(2, "");
    let joined = world.control.publish_changes(vec![Change::Broker(earlier)]);
    service.context().view.reached(joined).await.unwrap();
    let caller = caller();
    let groups = service.groups(&caller);
    let coordinators = groups.real_coordinators();
    let is_there = |name: &String| {
        let coordinator = groups.route_to(&coordinators, &name.as_str().into());
        coordinator.unwrap().author.broker == BrokerId(2)
    };
    let group = (0..100).map(|number| format!("g{number}")).find(is_there).unwrap();

    let mut consumer =
        GroupConsumer::new(service, caller.clone(), &group, &["orders"], Default::default());
    let refusal = consumer.poll(Duration::from_secs(20)).await.unwrap_err();
    assert!(format!("{refusal:?}").contains("earlier release"), "{refusal:?}");
}

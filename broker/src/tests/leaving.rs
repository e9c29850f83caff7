//! Producers and consumers of a broker that is drained or stops, or whose partitions move to one that joins.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{ApiVersionsRequest, CreateTopicsRequest, ProduceResponse};
use ottla_control_api::view::Change;
use ottla_control_api::{BrokerInfo, BrokerSessions as _};
use ottla_env::delay;
use ottla_service::stop::StopPhase;
use ottla_test_kit::TestNetwork;
use ottla_test_kit::values::broker;
use tokio::time::{Instant, timeout};

use super::*;
use crate::limits;
use crate::testing::{NOW, World, batch, batch_with};

const PARTITIONS: i32 = 16;
const MOVED: i16 = 6;
const SOON: Duration = Duration::from_secs(60);
/// A change of the brokers affects only older connections, and paused time does not pass by itself.
const BEFORE_CHANGE: Duration = Duration::from_millis(1);
/// The versions of Produce that KafkaJS and kafka-go send.
const KAFKAJS: i16 = 7;
const KAFKA_GO: i16 = 8;

/// Creates the topic `t`.
async fn with_topic(world: World) -> World {
    with_replicas(world, 1).await
}

async fn with_replicas(world: World, factor: i16) -> World {
    let topic = CreatableTopic::default().with_name(name("t")).with_num_partitions(PARTITIONS);
    let topics = vec![topic.with_replication_factor(factor)];
    let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(60_000);
    assert_eq!(world.client().await.call(7, &request).await.topics[0].error_code, 0);
    world
}

/// A client that names its library.
pub async fn library(world: &World, name: &'static str) -> Client {
    let mut client = world.client().await;
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str(name))
        .with_client_software_version(StrBytes::from_static_str("1.0"));
    assert_eq!(client.call(3, &request).await.error_code, 0);
    client
}

fn to_all(acks: i16, batch: &Bytes) -> ProduceRequest {
    let partitions: Vec<_> = (0..PARTITIONS).map(|index| (index, batch.clone())).collect();
    produce("t", acks, &partitions).with_timeout_ms(60_000)
}

fn codes(response: &ProduceResponse) -> Vec<i16> {
    response.responses[0].partition_responses.iter().map(|one| one.error_code).collect()
}

/// A batch without a producer id, and with the epoch 0.
fn of_kafkajs() -> Bytes {
    batch_with(&["v"], NOW.0, |bytes| bytes[51..53].fill(0))
}

async fn publish(world: &World, change: Change) {
    delay(BEFORE_CHANGE).await;
    let applied = world.control.publish_changes(vec![change]);
    world.broker.service().context().view.reached(applied).await.unwrap();
}

/// Drains a broker as an operator does, and waits until it knows.
async fn drain(world: &World) {
    delay(BEFORE_CHANGE).await;
    let author = *world.broker.author().borrow();
    world.control.drain_broker(author).await.unwrap();
    world.broker.service().context().reader.reach_leader().await.unwrap();
}

async fn end_of_first_partition(world: &World) -> i64 {
    fetched(&mut world.client().await, "t", 0).await.high_watermark
}

#[tokio::test(start_paused = true)]
async fn a_drained_broker_stores_for_producers_that_do_not_follow_and_names_the_leader_to_others() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let other = world.join(2).await;
    let before = create(&mut world.client().await, "t").await.topics[0].partitions[0].leader_epoch;
    drain(&world).await;
    let (mut client, records) = (world.client().await, batch(&["v"]));
    client.send(11, &to_all(0, &records)).await;
    for version in [3, KAFKAJS, KAFKA_GO] {
        assert_eq!(codes(&client.call(version, &to_all(-1, &records)).await), [0; 16], "{version}");
    }
    assert_eq!(end_of_first_partition(&other).await, 4);

    let metadata = create(&mut other.client().await, "t").await;
    let epoch = metadata.topics[0].partitions[0].leader_epoch;
    assert!(epoch > before);
    let port = i32::from(other.broker.local_address().port());
    let refused = client.call(11, &to_all(-1, &records)).await;
    assert_eq!(codes(&refused), [MOVED; 16]);
    let leader = &refused.responses[0].partition_responses[0].current_leader;
    assert_eq!((leader.leader_id.0, leader.leader_epoch), (2, epoch));
    let nodes = refused.node_endpoints.iter().map(|node| (node.node_id.0, node.port));
    assert_eq!(nodes.collect::<Vec<_>>(), [(2, port)]);

    let mut by_id = fetch("", 0, 0);
    by_id.topics[0].topic_id = metadata.topics[0].topic_id;
    let refused = client.call(16, &by_id).await;
    let PartitionData { error_code, current_leader: leader, .. } =
        &refused.responses[0].partitions[0];
    assert_eq!((*error_code, leader.leader_id.0, leader.leader_epoch), (MOVED, 2, epoch));
    let nodes = refused.node_endpoints.iter().map(|node| (node.node_id.0, node.port));
    assert_eq!(nodes.collect::<Vec<_>>(), [(2, port)]);

    world.broker.service().context().placements.is_aside.send_replace(true);
    assert_eq!(codes(&client.call(KAFKAJS, &to_all(-1, &records)).await), [MOVED; 16]);
}

#[tokio::test(start_paused = true)]
async fn a_part_of_a_request_is_refused_only_to_a_library_that_resends_that_part() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let (mut java, mut unknown) =
        (library(&world, "apache-kafka-java").await, library(&world, "unknown").await);
    publish(&world, Change::Broker(broker(2, ""))).await;
    let request = to_all(-1, &batch(&["v"]));
    let sent = (java.send(11, &request).await, unknown.send(11, &request).await);

    let partitions = create(&mut world.client().await, "t").await.topics.remove(0).partitions;
    let expected = partitions.iter().map(|one| if one.leader_id.0 == 1 { 0 } else { MOVED });
    let expected: Vec<_> = expected.collect();
    assert!(expected.contains(&0) && expected.contains(&MOVED));
    assert_eq!(codes(&java.receive::<ProduceRequest>(11, sent.0).await), expected);
    assert_eq!(codes(&unknown.receive::<ProduceRequest>(11, sent.1).await), [0; 16]);
}

#[tokio::test(start_paused = true)]
async fn a_late_batch_that_java_has_renumbered_gets_a_retriable_error() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let fenced = Kafka::InvalidProducerEpoch.code();
    for (producer, name, expected) in [(7_i64, "apache-kafka-java", MOVED), (8, "kgo", fenced)] {
        let mut client = library(&world, name).await;
        for (epoch, sequence, code) in [(1_i16, 0_i32, 0), (0, 2, expected), (1, 1, 0)] {
            let batch = batch_with(&["v"], NOW.0, |bytes| {
                bytes[43..51].copy_from_slice(&producer.to_be_bytes());
                bytes[51..53].copy_from_slice(&epoch.to_be_bytes());
                bytes[53..57].copy_from_slice(&sequence.to_be_bytes());
            });
            let response = client.call(11, &to_all(-1, &batch)).await;
            assert_eq!(codes(&response), [code; 16], "{name} in epoch {epoch}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_join_a_producer_that_would_not_refresh_its_metadata_gets_no_hint() {
    let _network = TestNetwork::default().enter();
    for (name, hinted) in [("apache-kafka-java", 2), ("librdkafka", -1), ("kgo", -1)] {
        let world = with_topic(World::start().await).await;
        let mut client = library(&world, name).await;
        let request = to_all(-1, &batch(&["v"]));
        let hint = |response: ProduceResponse| {
            let mut partitions = response.responses[0].partition_responses.iter();
            partitions.find(|refused| refused.error_code == MOVED).unwrap().current_leader.leader_id
        };
        publish(&world, Change::Broker(broker(2, ""))).await;
        assert_eq!(hint(client.call(11, &request).await).0, hinted, "{name}");
        drain(&world).await;
        assert_eq!(hint(client.call(11, &request).await).0, 2, "{name} at a drained broker");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stopping_broker_stores_what_its_producers_will_not_repeat() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let other = world.join(2).await;
    let address = world.broker.local_address();
    let context = Arc::clone(world.broker.service().context());
    let (plain, marked) = (batch(&["v"]), of_kafkajs());
    // Each writes a partition of its own, and some of the last ones. The last value: its late request is stored.
    let producers = [
        (KAFKAJS, -1, &marked, 2, true),
        (KAFKAJS, -1, &marked, 0, false),
        (KAFKAJS, -1, &plain, 2, false),
        (KAFKA_GO, 0, &plain, 0, true),
    ];
    let mut clients = Vec::new();
    for (own, (version, acks, batch, more, _)) in (0..).zip(producers) {
        let indexes = [own].into_iter().chain(PARTITIONS - more..PARTITIONS);
        let partitions: Vec<_> = indexes.map(|index| (index, batch.clone())).collect();
        let request = produce("t", acks, &partitions).with_timeout_ms(60_000);
        let mut client = world.client().await;
        client.send(version, &request).await;
        if acks != 0 {
            client.receive_raw().await.unwrap();
        }
        clients.push((client, version, request));
    }
    // With all partitions of a topic, no other broker has a part of the `send`.
    let mut whole = world.client().await;
    whole.call(KAFKAJS, &to_all(-1, &marked)).await;
    clients.push((whole, KAFKAJS, to_all(-1, &marked)));
    // Overlapping requests are stored also when a slow machine has left no time for a pause.
    let (first, version, request) = &mut clients[0];
    let frames = [first.frame(*version, request), first.frame(*version, request)].concat();
    first.send_raw(&frames).await;
    for _ in 0..2 {
        first.receive_raw().await.unwrap();
    }

    let late = clients.into_iter().map(|(mut client, version, request)| {
        let stop = &context.stop;
        async move {
            assert_eq!(client.receive_raw().await, None);
            client.send(version, &request).await;
            assert!(ottla_env::net::connect(address).await.is_err(), "it could return");
            assert!(version == KAFKAJS || stop.has_reached(StopPhase::Parting), "too early");
        }
    });
    let stop = async { tokio::join!(world.broker.drain(), futures_util::future::join_all(late)) };
    timeout(SOON, stop).await.unwrap();
    for (own, (.., is_stored)) in (0..).zip(producers) {
        let mut request = fetch("t", 0, 0);
        request.topics[0].partitions[0].partition = own;
        let end =
            other.client().await.call(12, &request).await.responses[0].partitions[0].high_watermark;
        let acknowledged = if own == 0 { 4 } else { 2 };
        assert_eq!(end, acknowledged + i64::from(is_stored), "{own}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_rising_epoch_responses_are_held_after_the_hand_over() {
    let world = World::at_feature_level(8).await;
    publish(&world, Change::Broker(BrokerInfo { draining: true, ..broker(2, "") })).await;
    delay(limits::HAND_OVER_MAX).await;
    assert!(world.broker.service().may_another_say_farewell());
    delay(limits::FAREWELL_HOLD_WINDOW).await;
    assert!(!world.broker.service().may_another_say_farewell());
}

#[tokio::test(start_paused = true)]
async fn a_broker_holds_its_response_to_kafkajs_when_another_one_leaves() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let mut client = world.client().await;
    let context = world.broker.service().context();
    context.raise_leader_epoch(&world.broker.service().fence().author, Instant::now() + SOON).await;
    publish(&world, Change::Broker(broker(2, ""))).await;
    assert!(!world.broker.service().may_another_say_farewell());
    let began = Instant::now();
    publish(&world, Change::Broker(BrokerInfo { draining: true, ..broker(2, "") })).await;
    assert_eq!(codes(&client.call(KAFKAJS, &to_all(-1, &of_kafkajs())).await), [0; 16]);
    assert!(began.elapsed() >= limits::FAREWELL_HOLD);
    delay(limits::FAREWELL_HOLD_WINDOW).await;
    assert!(!world.broker.service().may_another_say_farewell());
}

#[tokio::test(start_paused = true)]
async fn the_clients_of_a_cut_off_broker_leave_and_return_by_rising_epochs() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let _other = world.join(2).await;
    let mut client = world.client().await;
    let mut epoch = async || create(&mut client, "t").await.topics[0].partitions[0].leader_epoch;
    let before = epoch().await;
    let cut_off = &world.broker.service().context().placements.cut_off;
    cut_off.set(Some([BrokerInfo { draining: true, ..broker(1, "") }, broker(2, "")].into()));
    let meanwhile = epoch().await;
    assert!(meanwhile > before);
    let refused = world.client().await.call(KAFKAJS, &to_all(-1, &of_kafkajs())).await;
    assert_eq!(codes(&refused), [Kafka::NotLeaderOrFollower.code(); 16], "it cannot store them");

    cut_off.set(None);
    let risen = async {
        while epoch().await <= meanwhile {
            delay(Duration::from_millis(10)).await;
        }
    };
    timeout(SOON, risen).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_consumer_that_ignores_a_broker_outside_the_replicas_gets_it_as_the_leader() {
    let _network = TestNetwork::default().enter();
    for factor in [1, 2] {
        let world = World::with(|options| options.az.0 = "a".to_owned()).await;
        let world = with_replicas(world, factor).await;
        world
            .broker
            .service()
            .context()
            .raise_leader_epoch(&world.broker.service().fence().author, Instant::now() + SOON)
            .await;
        publish(&world, Change::Broker(broker(2, "b"))).await;
        let mut java = library(&world, "apache-kafka-java").await;
        let topic = create(&mut java, "t").await.topics.remove(0);
        let here = topic.partitions.iter().find(|one| one.leader_id.0 == 1).unwrap();
        let mut request = fetch("", 0, 0).with_rack_id(StrBytes::from_static_str("b"));
        request.topics[0].topic_id = topic.topic_id;
        request.topics[0].partitions[0].partition = here.partition_index;
        let mut answers = Vec::new();
        for _ in 0..2 {
            let one = java.call(16, &request).await.responses.remove(0).partitions.remove(0);
            let leader = (one.current_leader.leader_id.0, one.current_leader.leader_epoch);
            answers.push((one.error_code, one.preferred_read_replica.0, leader));
        }
        let (preferred, better) = ((0, 2, (-1, -1)), (2, here.leader_epoch + 1));
        assert_eq!(answers, [preferred, if factor == 1 { (MOVED, -1, better) } else { preferred }]);
        let shown = create(&mut java, "t").await.topics.remove(0).partitions;
        assert!(shown.iter().all(|one| (one.leader_id.0, one.leader_epoch) == better));
    }
}

#[tokio::test(start_paused = true)]
async fn a_drained_broker_serves_a_consumer_that_does_not_follow_and_keeps_its_fetches_short() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let _other = world.join(2).await;
    let mut client = world.client().await;
    let mut request =
        fetch("", 0, 0).with_session_epoch(0).with_min_bytes(1).with_isolation_level(1);
    request.topics[0].topic_id = create(&mut client, "t").await.topics[0].topic_id;
    let request = request.with_max_wait_ms(60_000);
    drain(&world).await;
    let served = timeout(SOON / 2, client.call(17, &request)).await.unwrap();
    assert_eq!(served.responses[0].partitions[0].error_code, 0);
    let next = request.clone().with_session_id(served.session_id).with_session_epoch(1);
    let served = timeout(SOON / 2, client.call(17, &next)).await.unwrap();
    assert_eq!((served.error_code, served.responses.len()), (0, 0));
    let refused = library(&world, "kgo").await.call(17, &request).await;
    assert_eq!(refused.responses[0].partitions[0].error_code, MOVED);
}

#[tokio::test(start_paused = true)]
async fn a_drained_broker_stays_listed_for_a_consumer_that_needs_its_previous_coordinator() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let _other = world.join(2).await;
    drain(&world).await;
    for (name, listed) in [("platformatic-kafka", &[2, 1][..]), ("kgo", &[2])] {
        let metadata = create(&mut library(&world, name).await, "t").await;
        let brokers: Vec<_> = metadata.brokers.iter().map(|one| one.node_id.0).collect();
        assert_eq!((&brokers[..], metadata.controller_id.0), (listed, 2), "{name}");
        assert!(metadata.topics[0].partitions.iter().all(|one| one.leader_id.0 == 2), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_without_a_zone_is_not_refused_when_another_broker_leaves() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let (_staying, leaving) = (world.join(2).await, world.join(3).await);
    world.broker.service().context().reader.reach_leader().await.unwrap();
    let (mut client, records) = (library(&world, "kgo").await, batch(&["v"]));
    assert_eq!(codes(&client.call(11, &to_all(-1, &records)).await), [0; 16]);
    drain(&leaving).await;
    world.broker.service().context().reader.reach_leader().await.unwrap();
    assert_eq!(codes(&client.call(11, &to_all(-1, &records)).await), [0; 16]);
}

#[tokio::test(start_paused = true)]
async fn an_unnamed_producer_that_returns_after_a_refusal_is_served() {
    let _network = TestNetwork::default().enter();
    let world = with_topic(World::start().await).await;
    let _other = world.join(2).await;
    let (mut unnamed, mut named) = (world.client().await, library(&world, "kgo").await);
    let request = to_all(-1, &batch(&["v"]));
    drain(&world).await;
    assert_eq!(codes(&unnamed.call(11, &request).await), [MOVED; 16]);
    assert_eq!(codes(&named.call(11, &request).await), [MOVED; 16]);
    delay(limits::RETURNED_PRODUCER_TIME.start).await;
    assert_eq!(codes(&unnamed.call(11, &request).await), [0; 16]);
    assert_eq!(codes(&named.call(11, &request).await), [MOVED; 16]);
}

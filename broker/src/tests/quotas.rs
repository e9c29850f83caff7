//! Quotas on connections of a whole broker. With paused time, the connections are in memory.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::*;
use ottla_env::delay;
use ottla_service::security::quotas::limits::QUOTA_WAIT_MAX;
use ottla_test_kit::TestNetwork;
use tokio::time::{Instant, timeout};

use super::{create, fetch, fetched, metadata, name, produce};
use crate::request::text::kafka_text;
use crate::testing::{Client, World, batch};

const RATE: f64 = 100_000.0;
const RUN: Duration = Duration::from_secs(10);

/// Sets the default quota of a type of entities.
async fn set(client: &mut Client, entity: &str, key: &str, value: Option<f64>) {
    let entity = EntityData::default().with_entity_type(kafka_text(entity)).with_entity_name(None);
    let change = OpData::default()
        .with_key(kafka_text(key))
        .with_value(value.unwrap_or_default())
        .with_remove(value.is_none());
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![change]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    assert_eq!(client.call(1, &request).await.entries[0].error_code, 0);
}

/// A broker with the topic `t` and a default quota of users, and a client. The network is the present thread's.
async fn world_with(key: &str, value: f64) -> (World, Client) {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    set(&mut client, "user", key, Some(value)).await;
    (world, client)
}

fn record(bytes: usize) -> Bytes {
    batch(&[&"v".repeat(bytes)])
}

fn creation(topic: &str, partitions: i32) -> CreateTopicsRequest {
    let topic = CreatableTopic::default().with_name(name(topic)).with_num_partitions(partitions);
    CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(-1)])
}

#[tokio::test(start_paused = true)]
async fn producers_that_ignore_the_pause_or_get_no_response_are_held() {
    for (version, acks) in [(3, -1), (9, -1), (3, 0), (9, 0)] {
        let _network = TestNetwork::default().enter();
        let (world, mut observer) = world_with("producer_byte_rate", RATE).await;
        let request = produce("t", acks, &[(0, record(20_000))]);
        let floods = (0..3).map(async |_| {
            let (mut client, mut pauses) = (world.client().await, 0);
            let flood = async {
                loop {
                    match acks {
                        0 => _ = client.send(version, &request).await,
                        _ => pauses += client.call(version, &request).await.throttle_time_ms,
                    }
                }
            };
            timeout(RUN, flood).await.unwrap_err();
            assert_eq!(pauses > 0, acks != 0);
            client
        });
        let _open = futures_util::future::join_all(floods).await;
        let stored = fetched(&mut observer, "t", 0).await.high_watermark;
        assert!((45..=55).contains(&stored), "{stored} records with v{version}, acks={acks}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_consumer_of_large_fetches_gets_its_rate_and_all_that_was_read() {
    let _network = TestNetwork::default().enter();
    let (world, mut client) = world_with("consumer_byte_rate", RATE).await;
    for _ in 0..120 {
        client.call(9, &produce("t", -1, &[(0, record(10_000))])).await;
    }
    let (began, mut offset, mut pauses) = (Instant::now(), 0, 0);
    while offset < 100 {
        let request = fetch("t", offset, 5_000).with_min_bytes(1 << 20);
        let response = client.call(12, &request).await;
        let bytes = response.responses[0].partitions[0].records.as_ref().unwrap().len();
        assert!(bytes > 0, "a throttled fetch has records");
        offset += (bytes / 10_000) as i64;
        pauses += response.throttle_time_ms;
        delay(Duration::from_millis(response.throttle_time_ms as u64)).await;
    }
    let rate = offset as f64 * 10_000.0 / began.elapsed().as_secs_f64();
    assert!((0.9 * RATE..=1.1 * RATE).contains(&rate) && pauses > 0, "{rate}");
    assert!(world.metrics.security().throttles.with(["consumer_byte_rate"]).get() > 0);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_produce_holds_no_memory_and_follows_the_removal_of_its_quota() {
    let _network = TestNetwork::default().enter();
    let (world, mut admin) = world_with("producer_byte_rate", 100.0).await;
    let (mut client, request) = (world.client().await, produce("t", -1, &[(0, record(40_000))]));
    assert_eq!(client.call(9, &request).await.throttle_time_ms, 30_000);
    let id = client.send(9, &request).await;
    delay(RUN).await;
    assert_eq!(world.broker.service().context().writer().budget().used(), 0);
    assert_eq!(fetched(&mut admin, "t", 0).await.high_watermark, 1);
    set(&mut admin, "user", "producer_byte_rate", None).await;
    let response = timeout(Duration::from_secs(1), client.receive::<ProduceRequest>(9, id)).await;
    assert_eq!(response.unwrap().throttle_time_ms, 0);
}

#[tokio::test(start_paused = true)]
async fn a_produce_that_breaks_off_costs_only_the_bytes_that_arrived() {
    let _network = TestNetwork::default().enter();
    let (world, mut other) = world_with("producer_byte_rate", 10_000.0).await;
    let mut client = world.client().await;
    let frame = client.frame(9, &produce("t", -1, &[(0, record(900_000))]));
    client.send_raw(&frame[..1_000]).await;
    delay(Duration::from_secs(1)).await;
    let id = other.send(9, &produce("t", -1, &[(0, record(1))])).await;
    drop(client);
    timeout(RUN, other.receive::<ProduceRequest>(9, id)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_long_wait_closes_the_connection_unless_nobody_would_repeat_the_request() {
    for (version, acks, stored) in [(9, -1, 1), (9, 0, 2), (7, 0, 2)] {
        let _network = TestNetwork::default().enter();
        let (world, mut observer) = world_with("producer_byte_rate", 1_000.0).await;
        let mut client = world.client().await;
        client.call(9, &produce("t", -1, &[(0, record(40_000))])).await;
        client.send(version, &produce("t", acks, &[(0, record(1))])).await;
        let end = timeout(2 * QUOTA_WAIT_MAX, client.receive_raw()).await;
        assert_eq!(end.ok(), (acks != 0).then_some(None));
        delay(2 * QUOTA_WAIT_MAX).await;
        assert_eq!(fetched(&mut observer, "t", 0).await.high_watermark, stored);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_does_not_wait_for_a_quota() {
    let _network = TestNetwork::default().enter();
    let (world, mut client) = world_with("producer_byte_rate", 100.0).await;
    let request = produce("t", -1, &[(0, record(40_000))]);
    client.call(9, &request).await;
    client.send(9, &request).await;
    delay(Duration::from_secs(1)).await;
    timeout(Duration::from_secs(5), world.broker.drain()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn mutations_are_refused_for_versions_that_know_the_error_and_delayed_for_others() {
    let _network = TestNetwork::default().enter();
    let (_world, mut client) = world_with("controller_mutation_rate", 10.0).await;
    let exceeded = Kafka::ThrottlingQuotaExceeded.code();
    let checked = client.call(7, &creation("a", 100).with_validate_only(true)).await;
    assert_eq!((checked.topics[0].error_code, checked.throttle_time_ms), (0, 0));
    let created = client.call(7, &creation("a", 100)).await;
    assert_eq!(created.topics[0].error_code, 0);
    assert!((9_000..=10_000).contains(&created.throttle_time_ms), "{created:?}");

    let began = Instant::now();
    let refused = client.call(6, &creation("b", 1)).await;
    assert_eq!((refused.topics[0].error_code, refused.throttle_time_ms > 0), (exceeded, true));
    let grown = CreatePartitionsTopic::default().with_name(name("t")).with_count(51);
    let growth = CreatePartitionsRequest::default().with_topics(vec![grown.with_assignments(None)]);
    assert_eq!(client.call(3, &growth).await.results[0].error_code, exceeded);
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name("a")]);
    assert_eq!(client.call(5, &deletion).await.responses[0].error_code, exceeded);
    let automatic = client.call(12, &metadata("c")).await.topics[0].error_code;
    assert_eq!(automatic, Kafka::UnknownTopicOrPartition.code());

    assert_eq!(client.call(2, &growth).await.results[0].error_code, 0);
    assert_eq!(client.call(4, &deletion).await.responses[0].error_code, 0);
    assert_eq!(client.call(5, &creation("b", 1)).await.topics[0].error_code, 0);
    // 100 created, about 50 added and 100 deleted.
    assert!((23..=25).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn connections_beyond_the_rate_of_their_address_wait_or_are_closed() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    set(&mut world.client().await, "ip", "connection_creation_rate", Some(10.0)).await;
    let (address, began): (SocketAddr, _) = (world.broker.local_address(), Instant::now());
    let attempts = (0..50).map(async |_| {
        let mut client = Client::connect(address).await;
        client.send(0, &ApiVersionsRequest::default()).await;
        client.receive_raw().await.map(|_| began.elapsed())
    });
    let served: Vec<_> =
        futures_util::future::join_all(attempts).await.into_iter().flatten().collect();
    assert!((11..=14).contains(&served.len()), "{served:?}");
    assert!(served.iter().any(|waited| *waited >= Duration::from_millis(800)), "{served:?}");
}

#[tokio::test]
async fn the_time_of_requests_counts_for_their_percentage() {
    // Ten nanoseconds in each second: any request exceeds it.
    let (_world, mut client) = world_with("request_percentage", 1e-6).await;
    assert_eq!(client.call(12, &metadata("t")).await.throttle_time_ms, 1_000);
    // A request of a login outside of one is no exception.
    let began = Instant::now();
    client.call(1, &SaslHandshakeRequest::default()).await;
    assert!(began.elapsed() >= Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_share_consumer_that_ignores_the_pause_gets_its_rate() {
    let _network = TestNetwork::default().enter();
    let (world, mut client) = world_with("consumer_byte_rate", RATE).await;
    for _ in 0..120 {
        client.call(9, &produce("t", -1, &[(0, record(10_000))])).await;
    }
    let mut member = super::share::Sharer::start(&world, "a").await;
    let (began, mut end) = (Instant::now(), 0);
    while end < 100 {
        end = member.acquire(500).await[0].0.end;
    }
    let rate = end as f64 * 10_000.0 / began.elapsed().as_secs_f64();
    assert!((0.9 * RATE..=1.25 * RATE).contains(&rate), "{rate}");
}

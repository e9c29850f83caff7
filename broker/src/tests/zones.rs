//! Listeners, and clients in several zones.

use kafka_protocol::messages::{DescribeClusterRequest, FindCoordinatorRequest};
use ottla_control_api::view::Change;
use ottla_model::HostPort;
use ottla_service::BrokerOptions;
use ottla_test_kit::values::broker;

use super::*;
use crate::testing::{World, batch, listener};

/// Puts the broker into zone `a`, and clients on this machine into `clients`.
fn zones(clients: &str) -> impl FnOnce(&mut BrokerOptions) {
    let client_zones = format!("127.0.0.0/8={clients}").parse().unwrap();
    move |options| {
        options.az.0 = "a".to_owned();
        options.client_zones = client_zones;
    }
}

#[tokio::test]
async fn clients_see_the_addresses_of_the_listener_that_they_use() {
    let world = World::with(|options| {
        let mut outside = listener("OUTSIDE");
        outside.advertise = HostPort::new("broker.example", 19092);
        options.listeners.push(outside);
    });
    let world = world.await;
    let addresses = world.broker.local_addresses();
    for (address, host) in addresses.iter().zip(["127.0.0.1", "broker.example"]) {
        let mut client = Client::connect(*address).await;
        let metadata = create(&mut client, "t").await;
        assert_eq!((metadata.brokers.len(), &*metadata.brokers[0].host), (1, host));
        let cluster = client.call(0, &DescribeClusterRequest::default()).await;
        assert_eq!(&*cluster.brokers[0].host, host);
        let group = FindCoordinatorRequest::default().with_key(StrBytes::from_static_str("g"));
        assert_eq!(&*client.call(3, &group).await.host, host);
    }
}

#[tokio::test]
async fn a_library_that_forgets_its_bootstrap_address_sees_a_fallback_that_leads_nothing() {
    let fallback = Some(HostPort::new("service.example", 9092));
    let world = World::with(|options| options.listeners[0].fallback = fallback).await;
    for (name, listed) in [("apache-kafka-java", 2), ("librdkafka", 2), ("sarama", 1), ("kgo", 1)] {
        let mut client = super::leaving::library(&world, name).await;
        let metadata = create(&mut client, "t").await;
        assert_eq!(metadata.brokers.len(), listed, "{name}");
        assert!(metadata.brokers[1..].iter().all(|one| &*one.host == "service.example"));
        assert_eq!(metadata.topics[0].partitions[0].replica_nodes, [metadata.brokers[0].node_id]);
        assert_eq!(client.call(0, &DescribeClusterRequest::default()).await.brokers.len(), 1);
    }
}

#[tokio::test]
async fn the_leader_is_in_the_clients_zone_as_soon_as_that_has_a_broker() {
    let world = World::with(zones("b")).await;
    let mut client = world.client().await;
    let leader = |metadata: MetadataResponse| metadata.topics[0].partitions[0].leader_id.0;
    assert_eq!(leader(create(&mut client, "t").await), 1);
    let misplaced = &world.metrics.kafka.misplaced_requests;
    produced(&mut client, "t", batch(&["v"])).await;
    assert_eq!(misplaced.get(), 0, "no broker is nearer");

    let joined = world.control.publish_changes(vec![Change::Broker(broker(2, "b"))]);
    world.broker.service().context().view.reached(joined).await.unwrap();
    assert_eq!(leader(create(&mut client, "t").await), 2);
    produced(&mut client, "t", batch(&["v"])).await;
    assert_eq!(misplaced.get(), 1);
    let gone = world.control.publish_changes(vec![Change::BrokerGone(ottla_model::BrokerId(2))]);
    world.broker.service().context().view.reached(gone).await.unwrap();
    assert_eq!(leader(create(&mut client, "t").await), 1);
}

#[tokio::test]
async fn bytes_are_counted_by_the_locality_of_the_client() {
    for (clients, locality) in [("a", "same"), ("b", "cross")] {
        let world = World::with(zones(clients)).await;
        create(&mut world.client().await, "t").await;
        let kafka = &world.metrics.kafka;
        for counted in ["same", "cross", "unknown"] {
            let is_counted = kafka.received_bytes.with([counted]).get() > 0;
            assert_eq!(is_counted, counted == locality, "{counted} from {clients}");
            assert_eq!(kafka.sent_bytes.with([counted]).get() > 0, is_counted);
        }
    }
}

#[tokio::test]
async fn a_consumer_moves_to_its_own_zone_and_is_served_here_until_it_can() {
    let world = World::with(|options| options.az.0 = "a".to_owned()).await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    produced(&mut client, "t", batch(&["v"])).await;
    let joined = world.control.publish_changes(vec![Change::Broker(broker(2, "b"))]);
    world.broker.service().context().view.reached(joined).await.unwrap();

    let of_zone_b = fetch("t", 0, 0).with_rack_id(StrBytes::from_static_str("b"));
    let redirects = std::iter::repeat_n((2, -1), crate::limits::REDIRECTS_MAX as usize);
    for (preferred, high_watermark) in redirects.chain([(-1, 1), (-1, 1)]) {
        let response = client.call(12, &of_zone_b).await;
        let partition = &response.responses[0].partitions[0];
        assert_eq!((partition.error_code, partition.high_watermark), (0, high_watermark));
        assert_eq!(partition.preferred_read_replica.0, preferred);
        let records = partition.records.as_ref().map_or(0, |records| records.len());
        assert_eq!(records > 0, high_watermark == 1);
    }
    // Its metadata names the leader in its zone, too, now that its rack is known.
    let metadata = create(&mut client, "t").await;
    assert_eq!(metadata.topics[0].partitions[0].leader_id.0, 2);

    for rack in ["a", "nowhere"] {
        let fetch = fetch("t", 0, 0).with_rack_id(StrBytes::from_static_str(rack));
        let response = world.client().await.call(12, &fetch).await;
        assert_eq!(response.responses[0].partitions[0].preferred_read_replica.0, -1, "{rack}");
    }
}

//! A client beside many others that stall, wait or never read (F43, F44, F46, F66). In paused time, a request takes
//! time only when it waits for something.

use std::time::Duration;

use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{GroupId, HeartbeatRequest, JoinGroupRequest, ListOffsetsRequest};
use ottla_env::delay;
use ottla_test_kit::TestNetwork;
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::*;
use crate::testing::{World, batch};

/// Shorter than every time after which the broker closes a slow connection.
const AT_ONCE: Duration = Duration::from_secs(1);

/// Sends these bytes on a connection from each of the hosts of 127.0.0.0/24, and reads nothing. Returns when the broker
/// reads no more. The connections end with the result.
async fn crowd(
    network: &TestNetwork,
    world: &World,
    hosts: impl IntoIterator<Item = u8>,
    sent: Vec<u8>,
) -> JoinSet<()> {
    let sent = Bytes::from(sent);
    let mut senders = JoinSet::new();
    for host in hosts {
        let connecting =
            network.connect_from([127, 0, 0, host].into(), world.broker.local_address());
        let mut socket = connecting.await.unwrap();
        let sent = sent.clone();
        senders.spawn(async move {
            // The broker may close it meanwhile.
            let _ = socket.write_all(&sent).await;
            std::future::pending::<()>().await;
        });
    }
    delay(Duration::from_millis(10)).await;
    senders
}

/// The first `sent` bytes of a Produce frame that claims `length`.
fn begun_produce(length: u32, sent: usize) -> Vec<u8> {
    let mut bytes = length.to_be_bytes().to_vec();
    bytes.extend([0, 0, 0, 9, 0, 0, 0, 7, 0xff, 0xff, 0]);
    bytes.resize(4 + sent, 0);
    bytes
}

async fn assert_round_trip_at_once(client: &mut Client, value_bytes: usize) {
    let round_trip = async {
        create(client, "served").await;
        let stored = produced(client, "served", batch(&[&"v".repeat(value_bytes)])).await;
        assert_eq!(stored.error_code, 0);
        fetched(client, "served", stored.base_offset).await
    };
    let read = timeout(AT_ONCE, round_trip).await.expect("in time");
    assert!(read.records.is_some_and(|records| records.len() > value_bytes));
}

#[tokio::test(start_paused = true)]
async fn claims_of_long_frames_delay_no_producer() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let world = World::with(|options| options.edge.connections_rate = 0).await;
    let _own_address = crowd(&network, &world, [1; 300], begun_produce(90_000_000, 20_000)).await;
    let _other_addresses = crowd(&network, &world, 2..200, begun_produce(90_000_000, 1_000)).await;
    assert_round_trip_at_once(&mut world.client().await, 900_000).await;
}

#[tokio::test(start_paused = true)]
async fn a_full_produce_budget_delays_no_other_api() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let world = World::with_both(|_, write| write.budget_bytes = 8 << 20).await;
    let mut client = world.client().await;
    assert_round_trip_at_once(&mut client, 1_000).await;
    let _stalled = crowd(&network, &world, 2..10, begun_produce(4_000_000, 3_900_000)).await;
    assert!(world.broker.service().context().writer().budget().has_waiters());
    let others = async {
        create(&mut client, "served").await;
        client.call(4, &HeartbeatRequest::default().with_group_id(GroupId("g".into()))).await;
        fetched(&mut client, "served", 0).await
    };
    let read = timeout(AT_ONCE, others).await.expect("in time");
    assert!(read.records.is_some_and(|records| !records.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn unread_responses_behind_long_polls_delay_no_other_client() {
    for hosts in [vec![2; 18], (2..20).collect()] {
        let network = TestNetwork::default();
        let _network = network.enter();
        let world = World::with(|options| options.edge.responses_bytes = 8 << 20).await;
        let mut client = world.client().await;
        create(&mut client, "idle").await;
        let topics = (0..30).map(|number| {
            ListOffsetsTopic::default()
                .with_name(name(&format!("{number:032000}")))
                .with_partitions(vec![ListOffsetsPartition::default()])
        });
        let echo = ListOffsetsRequest::default().with_topics(topics.collect());
        let frames = [client.frame(12, &fetch("idle", 0, 300_000)), client.frame(1, &echo)];
        let _silent = crowd(&network, &world, hosts, frames.concat()).await;
        assert!(world.broker.service().context().budgets.responses.used() >= 900_000);
        assert_round_trip_at_once(&mut client, 10).await;
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_joins_and_fetches_delay_no_other_client() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let world = World::with(|options| {
        options.edge.connections_rate = 0;
        options.groups.initial_rebalance_delay = Duration::from_secs(300);
    })
    .await;
    let mut client = world.client().await;
    create(&mut client, "idle").await;
    let long_poll = client.frame(12, &fetch("idle", 0, 300_000));
    let mut waiting = vec![crowd(&network, &world, [1; 1_000], long_poll).await];
    let protocol = JoinGroupRequestProtocol::default()
        .with_name("range".into())
        .with_metadata(vec![7; 4_000_000].into());
    for host in 2..22 {
        let join = JoinGroupRequest::default()
            .with_group_id(GroupId(StrBytes::from(format!("waits-{host}"))))
            .with_session_timeout_ms(300_000)
            .with_rebalance_timeout_ms(600_000)
            .with_protocol_type("consumer".into())
            .with_protocols(vec![protocol.clone()]);
        waiting.push(crowd(&network, &world, [host], client.frame(2, &join)).await);
    }
    assert_eq!(world.broker.service().context().budgets.requests.used(), 0);
    assert_round_trip_at_once(&mut client, 100_000).await;
}

#[tokio::test(start_paused = true)]
async fn the_offsets_of_many_partitions_cost_the_leader_one_query() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let world = World::start().await;
    let mut client = world.client().await;
    let mut topics = Vec::new();
    for records in 0..20 {
        let topic = format!("wide-{records}");
        create(&mut client, &topic).await;
        for _ in 0..records {
            client.call(9, &produce(&topic, -1, &[(0, batch(&["v"]))])).await;
        }
        let latest =
            |index| ListOffsetsPartition::default().with_partition_index(index).with_timestamp(-1);
        let partitions = vec![latest(0), latest(1_000)];
        topics
            .push(ListOffsetsTopic::default().with_name(name(&topic)).with_partitions(partitions));
    }
    let before = world.control.extent_queries();
    let response = client.call(5, &ListOffsetsRequest::default().with_topics(topics)).await;
    assert_eq!(world.control.extent_queries() - before, 1);
    for (topic, records) in response.topics.iter().zip(0..) {
        let found: Vec<_> =
            topic.partitions.iter().map(|found| (found.error_code, found.offset)).collect();
        assert_eq!(found, [(0, records), (3, -1)]);
    }
}

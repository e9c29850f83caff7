//! A librdkafka producer fills its window with small batches for many partitions, and waits for objects.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    ApiVersionsRequest, CreateTopicsRequest, InitProducerIdRequest, MetadataRequest,
    MetadataResponse, ProduceRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_model::{
    BatchProducer, PartitionId, PartitionIndex, ProducerEpoch, ProducerId, Sequence, TopicId,
};

use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::client::{Client, ClientEvent, refused, topic_name};
use crate::nodes::connection::Connection;
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{ClientSet, UNTAGGED};
use crate::nodes::producer::{NEXT_PRODUCER, SHORT_LIVED_PRODUCERS, outcome};
use crate::nodes::world::World;
use crate::protocol::batch::{BatchIdentity, encode};
use crate::protocol::checker::{ProducerKind, Violation};

const WIDE_TOPIC: &str = "wide";
const PARTITIONS: i32 = 1_000;
const WINDOW: usize = 5;
/// Two brokers with 16 ids each.
const IDS: usize = 32;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "spare_ids_of_blocked_producer",
    layout: || small_cluster(3, ClientSet::Producers),
    run: World::block_producer,
    defect: Some((RuleDefect::SpareIdsNotShared, "P6")),
}];

async fn connect(broker: SocketAddr, client_id: &'static str) -> io::Result<Connection> {
    let mut connection = Connection::open(broker, client_id).await?;
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("librdkafka"))
        .with_client_software_version(StrBytes::from_static_str("2.12.1"));
    connection.call(3, &request).await?;
    Ok(connection)
}

/// The metadata on a new connection.
async fn metadata(
    broker: SocketAddr,
    client_id: &'static str,
    is_producer: bool,
) -> io::Result<MetadataResponse> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(WIDE_TOPIC)));
    let request = MetadataRequest::default()
        .with_topics(Some(vec![topic]))
        .with_allow_auto_topic_creation(is_producer);
    connect(broker, client_id).await?.call(12, &request).await
}

/// Sends the first batch of a producer for a partition. Returns the number of the send.
async fn send_batch(
    client: &Client,
    connection: &mut Connection,
    id: ProducerId,
    partition: PartitionId,
) -> io::Result<u64> {
    // The checkers expect no reader for the batches of this kind of producer.
    let producer = SHORT_LIVED_PRODUCERS[0] + NEXT_PRODUCER * (1 + id.0.unsigned_abs());
    let (send, time) = (client.next_send(), client.clock.now());
    let identity = BatchIdentity { partition, producer, number: 0, send, records: 1 };
    let header = BatchProducer { id, epoch: ProducerEpoch(0), base_sequence: Sequence(0) };
    let records = Some(encode(&identity, Some(header), time, 0));
    let data = PartitionProduceData::default().with_index(partition.index.0).with_records(records);
    let topic = TopicProduceData::default().with_name(topic_name(WIDE_TOPIC));
    let topics = vec![topic.with_partition_data(vec![data])];
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000);
    client.record(ClientEvent::Sent(identity, ProducerKind::Idempotent, time));
    connection.send(10, &request.with_topic_data(topics)).await?;
    Ok(send)
}

/// Keeps the window full until a batch is refused. Returns whether one is.
async fn produce_until_refused(client: Client, broker: SocketAddr) -> io::Result<bool> {
    let mut connection = connect(broker, UNTAGGED).await?;
    let topic = CreatableTopic::default().with_name(topic_name(WIDE_TOPIC));
    let topics = vec![topic.with_num_partitions(PARTITIONS).with_replication_factor(1)];
    let create = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(10_000);
    connection.call(7, &create).await?;
    let topic = TopicId(metadata(broker, "another", false).await?.topics[0].topic_id.as_u128());
    let init = InitProducerIdRequest::default().with_transactional_id(None);
    let id = ProducerId(connection.call(4, &init).await?.producer_id.0);
    let mut partitions = (0..PARTITIONS).map(|at| PartitionId { topic, index: PartitionIndex(at) });
    let (mut in_flight, mut is_refused) = (VecDeque::new(), false);
    loop {
        while !is_refused
            && in_flight.len() < WINDOW
            && let Some(partition) = partitions.next()
        {
            in_flight.push_back(send_batch(&client, &mut connection, id, partition).await?);
        }
        let Some(send) = in_flight.pop_front() else { return Ok(is_refused) };
        let response = connection.receive::<ProduceRequest>(10).await?;
        let result = &response.responses[0].partition_responses[0];
        client.record(ClientEvent::Responded(send, outcome(result.error_code, result.base_offset)));
        match result.error_code {
            0 => {}
            code if code == ResponseError::NotLeaderOrFollower.code() => is_refused = true,
            code => return Err(refused("produce", code)),
        }
    }
}

impl World {
    /// P6, also after the loss of the leader that knew the producer.
    fn block_producer(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.check_spare_ids()?;
        let leader = self.leader().ok_or("there is no leader")?;
        self.servers[leader].kill(false);
        self.start_all();
        self.until_nodes_run()?;
        self.until_all_progress(RETURN_MS_MAX)?;
        self.check_spare_ids()
    }

    fn check_spare_ids(&mut self) -> Result<(), Violation> {
        let brokers = [self.layout.first_broker(), self.layout.last_broker()];
        let [first, last] = brokers.map(|at| self.layout.servers[at].kafka_address());
        if !self.ask(|client| produce_until_refused(client, first))? {
            return Err("P6: a blocked producer is not refused".to_owned());
        }
        self.checker.count("P6");
        let shown = self.ask(|_| metadata(first, UNTAGGED, true))?;
        let at_last = self.ask(|_| metadata(last, UNTAGGED, true))?;
        let mut leaders = shown.topics[0].partitions.iter().map(|one| one.leader_id);
        let are_listed = leaders.all(|id| shown.brokers.iter().any(|one| one.node_id == id));
        if shown != at_last || shown.brokers.len() != IDS || !are_listed {
            let [here, there] = [shown, at_last].map(|response| response.brokers.len());
            return Err(format!("P6: a blocked producer sees {here} and {there} brokers"));
        }
        for (client_id, is_producer) in [(UNTAGGED, false), ("another", true)] {
            if self.ask(|_| metadata(first, client_id, is_producer))?.brokers.len() != 2 {
                return Err(format!("P6: {client_id} sees the spare ids of a blocked producer"));
            }
        }
        Ok(())
    }
}

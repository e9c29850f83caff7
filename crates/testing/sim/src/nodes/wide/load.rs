//! The load of a wide cluster. Each of two topics has a partition for each broker of a zone, and each partition has a
//! producer and a consumer in every zone. So each broker writes on both routes, and reads what other zones write.

use std::io;

use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::protocol::StrBytes;
use ottla_model::{Offset, PartitionIndex};

use crate::nodes::client::{Client, refused, topic_name};
use crate::nodes::fetch::{Positions, fetch};
use crate::nodes::leaders::connect_to_leaders;
use crate::nodes::producer::Producer;
use crate::nodes::reader::FIRST_READER;
use crate::nodes::world::World;
use crate::protocol::checker::ProducerKind;

/// The topic of the class `standard`.
pub(in crate::nodes) const STANDARD_TOPIC: &str = "standard";
/// The topics. Each is named after its write class.
pub(super) const TOPICS: [&str; 2] = [STANDARD_TOPIC, "bulk"];
/// The number of the first producer. The world's own producers have lower ones.
const FIRST_PRODUCER: usize = 100;
/// The numbers for the producers of each zone.
const ZONE_PRODUCERS: usize = 300;
/// The longest pause of a consumer after an error.
const RETRY_MS_MAX: u64 = 500;

/// Creates the topics.
pub(in crate::nodes) async fn create_topics(client: Client, partitions: usize) -> io::Result<()> {
    let mut connection = client.connect().await?;
    for name in TOPICS {
        let class = CreatableTopicConfig::default()
            .with_name(StrBytes::from_static_str("ottla.write.class"))
            .with_value(Some(StrBytes::from_static_str(name)));
        let topic = CreatableTopic::default()
            .with_name(topic_name(name))
            .with_configs(vec![class])
            .with_num_partitions(partitions as i32)
            .with_replication_factor(3);
        let request =
            CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
        let response = connection.call(7, &request).await?;
        if let Some(failed) = response.topics.iter().find(|topic| topic.error_code != 0) {
            return Err(refused("create topic", failed.error_code));
        }
        // All clients share its id from now on.
        client.topic(&mut connection, name).await?;
    }
    Ok(())
}

/// Starts the producers and consumers of all zones.
pub(super) fn start_clients(world: &mut World, partitions: usize) {
    for (at, zone) in world.zones.iter().enumerate() {
        let mut id = (FIRST_PRODUCER + at * ZONE_PRODUCERS) as u64;
        for topic in TOPICS {
            for index in 0..partitions as i32 {
                let partition = (topic, PartitionIndex(index));
                let producer =
                    Producer::new(zone.client.clone(), id, ProducerKind::Idempotent, partition);
                zone.process.spawn(producer.run());
                zone.process.spawn(PartitionConsumer::new(zone.client.clone(), topic, index).run());
                world.progress.expect_producer(id);
                id += 1;
            }
        }
    }
}

/// The longest wait for a response among the producers outside a zone.
pub(super) fn latency_ms_max_outside(world: &World, zone: usize) -> u64 {
    // The world keeps one figure for each ten producers.
    let is_outside = |tens: usize| {
        let number = (10 * tens).checked_sub(FIRST_PRODUCER);
        number.is_some_and(|number| number / ZONE_PRODUCERS != zone)
    };
    let outside = world.progress.latency_ms_max.iter().filter(|(tens, _)| is_outside(**tens));
    outside.map(|(_, ms)| *ms).max().unwrap_or_default()
}

/// A consumer of one partition, without a group. Its client id names its zone.
struct PartitionConsumer {
    client: Client,
    number: u64,
    topic: &'static str,
    position: Positions,
}

impl PartitionConsumer {
    fn new(client: Client, topic: &'static str, index: i32) -> Self {
        let number = FIRST_READER + client.next_send();
        Self { client, number, topic, position: Positions::from([(index, Offset(0))]) }
    }

    async fn run(mut self) {
        while self.serve_connection().await.is_err() {
            self.client.pause(RETRY_MS_MAX).await;
        }
    }

    async fn serve_connection(&mut self) -> io::Result<()> {
        let mut connection = self.client.connect().await?;
        let topic = self.client.topic(&mut connection, self.topic).await?;
        let partitions = self.position.keys().copied();
        let mut leaders = connect_to_leaders(&self.client, connection, topic, partitions).await?;
        while !self.client.may_consumers_stop() {
            fetch((&self.client, self.number), &mut leaders, topic, &mut self.position).await?;
        }
        Ok(())
    }
}

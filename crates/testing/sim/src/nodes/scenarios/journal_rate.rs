//! Producers that wait for each acknowledgement stage 500 MB/s at three controllers.
//!
//! Work and disks take no virtual time. So the run shows that no queue, window or budget of the route ends below that rate.
//! A simulated connection carries about 100 MB/s, which is why there are many brokers. The run needs several GiB of memory.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_control_api::InlineConfigs;
use ottla_control_plane::limits::SNAPSHOT_ENTRIES;
use ottla_test_kit::batch::of_values;
use tokio::time::{MissedTickBehavior, interval};
use uuid::Uuid;

use super::Scenario;
use crate::nodes::client::{Client, refused};
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::wide::{STANDARD_TOPIC, create_topics};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const BROKERS: usize = 18;
const PRODUCERS_PER_BROKER: usize = 6;

/// Each producer offers two such records at this interval. Together that is 540 MB/s.
const RECORD_BYTES: usize = 100_000;
const BATCH_INTERVAL: Duration = Duration::from_millis(40);

const PRODUCE_VERSION: i16 = 13;

/// Brokers recognise the producers, and the leader raises their grants, within this time.
const WARM_UP_MS_MAX: u64 = 20_000;

/// Four rounds of the archive.
const MEASURED_MS: u64 = 3_000;

const STAGED_BYTES_PER_MS_MIN: u64 = 500_000;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "staged_at_500_megabytes",
    layout,
    run: World::stage_at_rate,
    defect: None,
}];

/// Nodes with default settings.
fn layout() -> Layout {
    let mut layout = Layout::cluster_of((3, 0), BROKERS, 3);
    layout.has_one_history = false;
    layout.clients.iter_mut().for_each(|clients| clients.set = ClientSet::Producers);
    for server in &mut layout.servers {
        server.settings.retain(|(name, _)| name.starts_with("OTTLA__OBJECT_STORE__"));
        server.snapshot_entries = SNAPSHOT_ENTRIES as u32;
        server.view_lag.share = 0.0;
    }
    layout
}

impl World {
    fn stage_at_rate(&mut self) -> Result<(), Violation> {
        self.owner.expect_inline();
        self.begin()?;
        self.set_inline(true, InlineConfigs::RATE_MAX);
        self.set_config(InlineConfigs::CLUSTER_RATE, InlineConfigs::RATE_MAX);
        let creating = create_topics(self.client().clone(), PRODUCERS_PER_BROKER);
        self.zones[0].process.spawn(async move { creating.await.expect("nothing fails") });
        // Brokers follow configs within five seconds.
        self.pass(6_000)?;
        self.turns.ms = 1;
        for place in self.layout.servers.iter().filter(|place| !place.is_controller) {
            let zone = &self.zones[place.zone];
            for partition in 0..PRODUCERS_PER_BROKER as i32 {
                let producing = produce(zone.client.clone(), place.kafka_address(), partition);
                zone.process.spawn(async move { producing.await.expect("nothing fails") });
            }
        }
        let mut rates = Vec::new();
        while rates.last().is_none_or(|rate| *rate < STAGED_BYTES_PER_MS_MIN) {
            if rates.len() as u64 * 500 > WARM_UP_MS_MAX {
                return Err(format!("L4: the staged bytes per ms stay at {rates:?}"));
            }
            rates.push(self.staged_per_ms(500)?);
        }
        let rate = self.staged_per_ms(MEASURED_MS)?;
        let unstaged = self.total(|metrics| metrics.inline().unstaged_bytes.get());
        if rate < STAGED_BYTES_PER_MS_MIN || unstaged * 20 > rate * MEASURED_MS {
            return Err(format!(
                "L4: {rate} bytes per ms are staged, and {unstaged} in all are unstaged"
            ));
        }
        Ok(())
    }

    fn staged_per_ms(&mut self, ms: u64) -> Result<u64, Violation> {
        let before = self.staged_bytes();
        self.pass(ms)?;
        Ok((self.staged_bytes() - before) / ms)
    }
}

/// Sends one batch after the other.
async fn produce(client: Client, broker: SocketAddr, partition: i32) -> io::Result<()> {
    let mut connection = client.open(broker).await?;
    let topic = client.topic(&mut connection, STANDARD_TOPIC).await?;
    let value = vec![7; RECORD_BYTES];
    let records = of_values(&[&value, &value], 0);
    let data = PartitionProduceData::default().with_index(partition).with_records(Some(records));
    let topic = TopicProduceData::default()
        .with_topic_id(Uuid::from_u128(topic.0))
        .with_partition_data(vec![data]);
    let request = ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(10_000)
        .with_topic_data(vec![topic]);
    let mut ticks = interval(BATCH_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    client.pause(BATCH_INTERVAL.as_millis() as u64).await;
    loop {
        ticks.tick().await;
        let response = connection.call(PRODUCE_VERSION, &request).await?;
        let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        if let Some(code) = partitions.map(|partition| partition.error_code).find(|code| *code != 0)
        {
            return Err(refused("produce", code));
        }
    }
}

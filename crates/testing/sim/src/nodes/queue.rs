//! A share group as actors: a producer, and workers in all zones. [`ottla_test_kit::share`] has their promises.

use std::io;

use async_trait::async_trait;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    FetchRequest, FindCoordinatorRequest, ProduceRequest, ShareFetchRequest, ShareFetchResponse,
};
use ottla_model::TopicId;
use ottla_test_kit::keyed::{self, KeyedRecord};
use ottla_test_kit::share::requests::{self, SessionRequests};
use ottla_test_kit::share::{DeliveryHistory, QueueWorker, ShareLink, configuration};
use uuid::Uuid;

use super::client::{Client, PARTITIONS, topic_name};
use super::client_zone::ClientZone;
use super::connection::Connection;
use super::leaders::{LeaderConnection, address, connect_to_leaders};
use super::world::World;
use crate::protocol::checker::{QUEUE_TOPICS, Violation};

/// The topic, and its group.
const QUEUE: &str = QUEUE_TOPICS[0];
const LETTERS: &str = QUEUE_TOPICS[1];
const WORKERS: usize = 3;
/// Every record is finished after this time without faults.
const FINISHED_MS_MAX: u64 = 180_000;

#[derive(Clone, Copy, Debug)]
enum QueueRole {
    Producer,
    Worker,
    Auditor,
}

impl World {
    pub(super) fn start_queue(&mut self) {
        let worker = QueueWorker::new(self.client().random.clone(), self.clock.clone());
        self.spawn_queue(&worker, QueueRole::Producer, |one| one.client.may_producers_stop());
        self.operator.queue = Some(worker);
    }

    fn spawn_queue(
        &self,
        worker: &QueueWorker,
        first: QueueRole,
        is_over: fn(&QueueClient) -> bool,
    ) {
        let roles = [first].into_iter().chain([QueueRole::Worker; WORKERS]);
        for (role, ClientZone { process, client }) in roles.zip(self.zones.iter().cycle()) {
            process.spawn(
                QueueClient { client: client.clone(), worker: worker.clone(), is_over }.run(role),
            );
        }
    }

    /// Finishes all records after the producer has stopped, and checks the history.
    pub(super) fn audit_queue(&mut self) -> Result<(), Violation> {
        let Some(worker) = self.operator.queue.clone() else { return Ok(()) };
        self.check_queue()?;
        self.spawn_queue(&worker, QueueRole::Auditor, |one| {
            one.worker.history().letters().is_some()
        });
        self.within(FINISHED_MS_MAX, "the share group does not finish", |world| {
            worker.history().letters().is_some() && world.client().only_run(0).is_ok()
        })?;
        self.fault_counts.add("deliveries to a share group", worker.history().delivered());
        self.fault_counts.add("dead letters", worker.history().letters().unwrap_or(0));
        ["Q1", "Q2", "Q3", "Q4", "Q5"].into_iter().for_each(|promise| self.checker.count(promise));
        self.check_queue()
    }

    pub(super) fn check_queue(&self) -> Result<(), Violation> {
        let found: Vec<_> =
            self.operator.queue.iter().flat_map(|one| one.history().anomalies()).collect();
        if found.is_empty() { Ok(()) } else { Err(found.join("; ")) }
    }
}

struct QueueClient {
    client: Client,
    worker: QueueWorker,
    is_over: fn(&Self) -> bool,
}

struct SimulatedLink<'a>(&'a QueueClient, Connection);

#[async_trait]
impl ShareLink for SimulatedLink<'_> {
    async fn call(&mut self, request: ShareFetchRequest) -> io::Result<ShareFetchResponse> {
        self.1.call(1, &request).await
    }

    async fn rest(&mut self) -> bool {
        self.0.client.rest(100).await;
        !(self.0.is_over)(self.0)
    }
}

impl QueueClient {
    async fn run(self, role: QueueRole) {
        let (_running, mut is_configured) = (self.client.count(), false);
        while !(self.is_over)(&self) {
            let result = match role {
                _ if !is_configured => self.configure().await.map(|()| is_configured = true),
                QueueRole::Producer => self.produce().await,
                QueueRole::Worker => self.work().await,
                QueueRole::Auditor => self.audit().await,
            };
            if let Err(error) = result {
                self.client.trace.note(format_args!("{role:?} of the queue: {error}"));
            }
            self.client.pause(1_000).await;
        }
    }

    async fn configure(&self) -> io::Result<()> {
        let mut connection = self.client.connect().await?;
        let topic = self.client.topic(&mut connection, LETTERS).await?;
        for request in configuration(QUEUE, LETTERS) {
            self.client.check(
                "configure",
                topic,
                connection.call(1, &request).await?.responses[0].error_code,
            )?;
        }
        Ok(())
    }

    async fn leaders(&self, name: &'static str) -> io::Result<(TopicId, Vec<LeaderConnection>)> {
        let mut bootstrap = self.client.connect().await?;
        let topic = self.client.topic(&mut bootstrap, name).await?;
        Ok((topic, connect_to_leaders(&self.client, bootstrap, topic, 0..PARTITIONS).await?))
    }

    async fn produce(&self) -> io::Result<()> {
        let (client, (topic, mut leaders)) = (&self.client, self.leaders(QUEUE).await?);
        for turn in (0_usize..).take_while(|_| !client.may_producers_stop()) {
            let at = client.random.below(leaders.len() as u64) as usize;
            let LeaderConnection { connection, partitions } = &mut leaders[at];
            let (index, records) = (
                partitions[turn % partitions.len()],
                DeliveryHistory::draw(&client.random, client.clock.now().0),
            );
            let partition = PartitionProduceData::default()
                .with_index(index)
                .with_records(Some(keyed::encode(&records)));
            let data = TopicProduceData::default()
                .with_name(topic_name(QUEUE))
                .with_partition_data(vec![partition]);
            let request = ProduceRequest::default()
                .with_acks(-1)
                .with_timeout_ms(10_000)
                .with_topic_data(vec![data]);
            let response = &connection.call(9, &request).await?.responses[0].partition_responses[0];
            client.check("produce", topic, response.error_code)?;
            self.worker.history().stored(index, response.base_offset, records);
            client.rest(300).await;
        }
        Ok(())
    }

    /// Joins as a new member, and works at one leader. After an error, the membership expires.
    async fn work(&self) -> io::Result<()> {
        let (client, (topic, mut leaders)) = (&self.client, self.leaders(QUEUE).await?);
        let LeaderConnection { mut connection, partitions } =
            leaders.swap_remove(client.random.below(leaders.len() as u64) as usize);
        let found =
            connection.call(3, &FindCoordinatorRequest::default().with_key(QUEUE.into())).await?;
        client.check("find coordinator", topic, found.error_code)?;
        let (mut coordinator, member) =
            (client.open(address(&found.host, found.port)?).await?, client.next_send().to_string());
        let join = requests::join(QUEUE, &member, QUEUE);
        client.check("join", topic, coordinator.call(1, &join).await?.error_code)?;
        let session = SessionRequests {
            partitions,
            ..SessionRequests::new(QUEUE, &member, Uuid::from_u128(topic.0))
        };
        self.worker.work(SimulatedLink(self, connection), session).await?;
        coordinator.call(1, &join.with_member_epoch(-1)).await.map(drop)
    }

    async fn audit(&self) -> io::Result<()> {
        let described = self
            .client
            .connect()
            .await?
            .call(0, &requests::describe(QUEUE, QUEUE, 0..PARTITIONS))
            .await?;
        if !self.worker.history().is_finished(&described) {
            return Ok(());
        }
        let ((topic, leaders), mut letters) = (self.leaders(LETTERS).await?, Vec::new());
        for LeaderConnection { mut connection, partitions } in leaders {
            for index in partitions {
                letters.extend(self.read(&mut connection, topic, index).await?);
            }
        }
        self.worker.history().finish(letters);
        Ok(())
    }

    async fn read(
        &self,
        connection: &mut Connection,
        topic: TopicId,
        index: i32,
    ) -> io::Result<Vec<(i64, KeyedRecord)>> {
        let (mut position, mut read) = (0, Vec::new());
        loop {
            let partition = FetchPartition::default()
                .with_partition(index)
                .with_fetch_offset(position)
                .with_partition_max_bytes(1 << 20);
            let requested = FetchTopic::default()
                .with_topic_id(Uuid::from_u128(topic.0))
                .with_partitions(vec![partition]);
            let request = FetchRequest::default()
                .with_max_wait_ms(500)
                .with_min_bytes(1)
                .with_topics(vec![requested]);
            let response = connection.call(13, &request).await?;
            let found =
                &response.responses.first().ok_or(io::ErrorKind::InvalidData)?.partitions[0];
            self.client.check("fetch", topic, found.error_code)?;
            if found.preferred_read_replica.0 >= 0 {
                return Err(io::Error::other("turns to its own zone"));
            }
            if position == found.high_watermark {
                return Ok(read);
            }
            read.extend(keyed::decode(found.records.as_deref().unwrap_or_default(), &mut position));
        }
    }
}

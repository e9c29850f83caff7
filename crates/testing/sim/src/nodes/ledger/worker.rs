//! A transactional producer that takes the steps of the ledger.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, FindCoordinatorRequest,
    GroupId, InitProducerIdRequest, OffsetFetchRequest, ProduceRequest, ProducerId,
    TransactionalId, TxnOffsetCommitRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_env::delay;
use ottla_model::{BatchProducer, PartitionId, PartitionIndex, ProducerEpoch, Sequence, TopicId};

use super::history::Attempt;
use super::{LEDGER, Ledger};
use crate::nodes::client::{Client, PARTITIONS, refused, topic_name};
use crate::nodes::connection::{Connection, SHORT_TIMEOUT};
use crate::nodes::leaders::{LeaderConnection, address, connect_to_leaders};
use crate::nodes::lock;
use crate::protocol::batch::{BatchIdentity, encode};

/// The usual time-out of each transaction.
pub(super) const TIMEOUT_MS: i32 = 4_000;

/// See the module.
pub(super) struct Worker {
    pub client: Client,
    pub ledger: Ledger,
    pub number: u64,
    pub timeout_ms: i32,
}

/// One instance of a worker, until its first error.
struct Instance<'a> {
    worker: &'a Worker,
    /// Its transactional id and its group.
    name: StrBytes,
    topic: TopicId,
    /// The coordinator of its group.
    coordinator: Connection,
    /// The broker of its transactions, once it has left that coordinator.
    other: Option<Connection>,
    /// Its next transaction is aborted after this time.
    abort_after: Option<Duration>,
    leaders: Vec<LeaderConnection>,
    producer: (ProducerId, i16),
    sequence: i32,
}

fn check(what: &str, mut codes: impl Iterator<Item = i16>) -> io::Result<()> {
    codes.find(|code| *code != 0).map_or(Ok(()), |code| Err(refused(what, code)))
}

impl Worker {
    /// Takes steps until producers must stop. Its last transaction stays open.
    pub async fn run(self) {
        let _running = self.client.count();
        while !self.client.may_producers_stop() {
            if let Err(error) = self.work().await {
                self.client.trace.note(format_args!("worker {}: {error}", self.number));
                self.client.pause(500).await;
            }
        }
    }

    fn is_modern(&self) -> bool {
        self.number % 2 == 1
    }

    async fn work(&self) -> io::Result<()> {
        let Self { client, ledger, number: worker, .. } = self;
        let mut instance = Instance::start(self).await?;
        let mut step = instance.committed_step().await?;
        loop {
            client.until_busy().await;
            let attempt = Attempt {
                worker: *worker,
                step,
                began: client.clock.now().0,
                is_commit_sent: false,
                committed: None,
            };
            let number = {
                let mut history = lock(&ledger.0);
                history.attempts.push(attempt);
                history.attempts.len() - 1
            };
            instance.write(step, number).await?;
            if let Some(open_for) = instance.abort_after.take() {
                delay(open_for).await;
                instance.end(false).await?;
                continue;
            }
            instance.send_offset(step + 1).await?;
            if client.may_producers_stop() || client.random.chance(0.05) {
                // Its time-out or its next instance aborts it.
                client
                    .pause(if client.random.chance(0.3) { 2 * TIMEOUT_MS as u64 } else { 100 })
                    .await;
                return Ok(());
            }
            let commits = client.random.chance(0.75);
            lock(&ledger.0).attempts[number].is_commit_sent = commits;
            instance.end(commits).await?;
            client.trace.note(format_args!(
                "worker {worker}: attempt {number} at step {step} commits: {commits}"
            ));
            if commits {
                lock(&ledger.0).attempts[number].committed = Some(client.clock.now().0);
                step += 1;
            }
            if client.random.chance(0.3) && instance.abort_after.is_none() {
                step = instance.committed_step().await?;
            }
            client.rest(200).await;
        }
    }
}

impl<'a> Instance<'a> {
    async fn start(worker: &'a Worker) -> io::Result<Self> {
        let (client, name) =
            (&worker.client, StrBytes::from_string(format!("worker-{}", worker.number)));
        let mut bootstrap = client.connect().await?;
        let topic = client.topic(&mut bootstrap, LEDGER).await?;
        let found =
            bootstrap.call(3, &FindCoordinatorRequest::default().with_key(name.clone())).await?;
        check("find coordinator", [found.error_code].into_iter())?;
        let mut coordinator = client.open(address(&found.host, found.port)?).await?;
        let leaders = connect_to_leaders(client, bootstrap, topic, 0..PARTITIONS).await?;
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(name.clone())))
            .with_transaction_timeout_ms(worker.timeout_ms);
        let assigned = coordinator.call(4, &init).await?;
        check("init", [assigned.error_code].into_iter())?;
        let producer = (assigned.producer_id, assigned.producer_epoch);
        Ok(Self {
            worker,
            name,
            topic,
            coordinator,
            other: None,
            abort_after: None,
            leaders,
            producer,
            sequence: 0,
        })
    }

    fn id(&self) -> TransactionalId {
        TransactionalId(self.name.clone())
    }

    fn transactions(&mut self) -> &mut Connection {
        self.other.as_mut().unwrap_or(&mut self.coordinator)
    }

    async fn committed_step(&mut self) -> io::Result<u64> {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(topic_name(LEDGER))
            .with_partition_indexes(vec![0]);
        let request = OffsetFetchRequest::default()
            .with_group_id(GroupId(self.name.clone()))
            .with_topics(Some(vec![topic]))
            .with_require_stable(true);
        let response = self.coordinator.call(7, &request).await?;
        check("fetch offset", [response.error_code].into_iter())?;
        let found = response
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .next()
            .ok_or(io::ErrorKind::InvalidData)?;
        check("fetch offset", [found.error_code].into_iter())?;
        Ok(found.committed_offset.max(0) as u64)
    }

    fn batch(&self, index: i32, step: u64, attempt: usize) -> Bytes {
        let partition = PartitionId { topic: self.topic, index: PartitionIndex(index) };
        let identity = BatchIdentity {
            partition,
            producer: self.worker.number,
            number: step,
            send: attempt as u64,
            records: 1,
        };
        let (id, epoch) =
            (ottla_model::ProducerId(self.producer.0.0), ProducerEpoch(self.producer.1));
        let producer = BatchProducer { id, epoch, base_sequence: Sequence(self.sequence) };
        let mut bytes =
            encode(&identity, Some(producer), self.worker.client.clock.now(), 0).to_vec();
        // The attribute "transactional".
        bytes[22] |= 0x10;
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        bytes.into()
    }

    async fn write(&mut self, step: u64, attempt: usize) -> io::Result<()> {
        if !self.worker.is_modern() {
            let topic = AddPartitionsToTxnTopic::default()
                .with_name(topic_name(LEDGER))
                .with_partitions((0..PARTITIONS).collect());
            let request = AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(self.id())
                .with_v3_and_below_producer_id(self.producer.0)
                .with_v3_and_below_producer_epoch(self.producer.1)
                .with_v3_and_below_topics(vec![topic]);
            let topics = self.transactions().call(3, &request).await?.results_by_topic_v3_and_below;
            check(
                "add partitions",
                topics
                    .iter()
                    .flat_map(|topic| &topic.results_by_partition)
                    .map(|one| one.partition_error_code),
            )?;
        }
        let version = if self.worker.is_modern() { 12 } else { 11 };
        for at in 0..self.leaders.len() {
            let data = |index: &i32| {
                PartitionProduceData::default()
                    .with_index(*index)
                    .with_records(Some(self.batch(*index, step, attempt)))
            };
            let topic = TopicProduceData::default()
                .with_name(topic_name(LEDGER))
                .with_partition_data(self.leaders[at].partitions.iter().map(data).collect());
            let request = ProduceRequest::default()
                .with_transactional_id(Some(self.id()))
                .with_acks(-1)
                .with_timeout_ms(10_000)
                .with_topic_data(vec![topic]);
            self.leaders[at].connection.send(version, &request).await?;
        }
        for leader in &mut self.leaders {
            let topics = leader.connection.receive::<ProduceRequest>(version).await?.responses;
            check(
                "produce",
                topics
                    .iter()
                    .flat_map(|topic| &topic.partition_responses)
                    .map(|one| one.error_code),
            )?;
        }
        self.sequence += 1;
        Ok(())
    }

    async fn send_offset(&mut self, step: u64) -> io::Result<()> {
        let ((id, epoch), group) = (self.producer, GroupId(self.name.clone()));
        if !self.worker.is_modern() {
            let request = AddOffsetsToTxnRequest::default()
                .with_transactional_id(self.id())
                .with_producer_id(id)
                .with_producer_epoch(epoch)
                .with_group_id(group.clone());
            check(
                "add offsets",
                [self.transactions().call(3, &request).await?.error_code].into_iter(),
            )?;
        }
        let offset = TxnOffsetCommitRequestPartition::default().with_committed_offset(step as i64);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name(LEDGER))
            .with_partitions(vec![offset]);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(self.id())
            .with_group_id(group)
            .with_producer_id(id)
            .with_producer_epoch(epoch)
            .with_topics(vec![topic]);
        let topics = self.coordinator.call(self.version(), &request).await?.topics;
        check(
            "send offset",
            topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code),
        )
    }

    /// The version of TxnOffsetCommit and EndTxn.
    fn version(&self) -> i16 {
        if self.worker.is_modern() { 5 } else { 3 }
    }

    /// Gives up the request in flight, and turns to another broker for its transactions.
    async fn leave_broker(&mut self) -> io::Result<()> {
        let client = &self.worker.client;
        let silent = self.other.as_ref().unwrap_or(&self.coordinator).server;
        let given_up = match self.other.take() {
            Some(other) => other,
            None => std::mem::replace(&mut self.coordinator, client.open(silent).await?),
        };
        if let Some(left_open) = &mut lock(&self.worker.ledger.0).left_open {
            left_open.push(given_up);
        } else {
            drop(given_up);
        }
        let other = client.other_broker(silent);
        self.other = Some(client.open(other).await?);
        self.abort_after = lock(&self.worker.ledger.0).abort_after_retry.take();
        if self.abort_after.is_some() {
            let connection = client.open(other).await?;
            let partitions = (0..PARTITIONS).collect();
            self.leaders = vec![LeaderConnection { connection, partitions }];
        }
        Ok(())
    }

    async fn end(&mut self, commits: bool) -> io::Result<()> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.id())
            .with_producer_id(self.producer.0)
            .with_producer_epoch(self.producer.1)
            .with_committed(commits);
        let version = self.version();
        let impatient = self.transactions();
        let broker = impatient.server;
        let patience = std::mem::replace(&mut impatient.timeout, SHORT_TIMEOUT);
        lock(&self.worker.ledger.0).commit_sent_to = commits.then_some(broker);
        let response = match self.transactions().call(version, &request).await {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                self.leave_broker().await?;
                self.transactions().call(version, &request).await?
            }
            response => response?,
        };
        self.transactions().timeout = patience;
        check("end", [response.error_code].into_iter())?;
        if self.worker.is_modern() {
            (self.producer, self.sequence) = ((response.producer_id, response.producer_epoch), 0);
        }
        Ok(())
    }
}

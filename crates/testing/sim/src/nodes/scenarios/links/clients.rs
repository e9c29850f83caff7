//! The clients that move between the sites: idempotent producers, and exactly-once applications.
//!
//! They keep their state outside of any broker, so that each call can be at another site.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::anyhow;
use bytes::Bytes;
use futures_util::future::join_all;
use ottla_env::delay;
use ottla_model::{Offset, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Sequence};
use ottla_service::records::{CommittedOffset, NewRecord};
use ottla_service::{
    AddressedBatch, BatchWrite, CommitAuthor, CommitTransaction, GroupOffsetsRequest, PartitionsOf,
    ResponseSizes, Service, ServiceError, TopicKey, TransactionalProducer,
};
use ottla_wire::batch::packer::{BatchSender, PackedBatch};
use tokio::time::Instant;

use super::caller;
use super::sites::Sites;
use crate::protocol::checker::Violation;

/// The topic that the applications read.
pub const INPUT: &str = "input";
/// The topic in which they write one record for each input.
pub const OUTPUT: &str = "output";
/// The value of an output is this long, so that a link with a rate limit lags in that topic alone.
pub const OUTPUT_BYTES: usize = 4_096;
/// The inputs of one transaction.
pub const INPUTS_PER_TRANSACTION: i64 = 2;

/// A client that is still refused after this time is refused for good.
const PATIENCE: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const TRANSACTION_TIMEOUT_MS: i32 = 60_000;

/// A batch for the first partition of a topic.
#[derive(Clone)]
pub struct OutgoingBatch {
    pub topic: &'static str,
    pub records: Vec<NewRecord>,
    pub sender: BatchSender,
    pub transactional_id: Option<&'static str>,
}

/// A record that a broker has acknowledged.
#[derive(Debug)]
pub struct AcknowledgedRecord {
    pub topic: &'static str,
    pub offset: Offset,
    pub value: Bytes,
}

/// Idempotent producers that never change their ids or epochs, as long as they live.
#[derive(Default)]
pub struct SurvivingProducers {
    /// The next sequence of each producer in each topic.
    pub sequences: BTreeMap<ProducerId, BTreeMap<&'static str, Sequence>>,
}

/// One instance of an exactly-once application. Its name is its group and its transactional id.
pub struct Application {
    service: Service,
    name: &'static str,
    producer: ProducerIdAndEpoch,
}

impl OutgoingBatch {
    /// A batch of a producer without an id.
    pub fn plain(topic: &'static str, records: Vec<NewRecord>) -> Self {
        Self { topic, records, sender: BatchSender::Plain, transactional_id: None }
    }

    /// Repeats the batch after any error. Returns its first offset.
    pub async fn deliver(self, service: Service) -> anyhow::Result<Offset> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match Box::pin(self.send(&service)).await {
                Err(_) if Instant::now() < deadline => delay(RETRY_PAUSE).await,
                result => return result,
            }
        }
    }

    fn encode(&self, service: &Service) -> Bytes {
        let contents = self.records.iter().map(|record| record.content().at(service.now()));
        PackedBatch::of_first(contents, usize::MAX).stamp(self.sender)
    }

    async fn send(&self, service: &Service) -> anyhow::Result<Offset> {
        let caller = caller(service);
        let channel = service.open_channel(&caller);
        let topic = TopicKey::Name(self.topic);
        let write = BatchWrite {
            batches: vec![AddressedBatch { topic, partition: 0, bytes: self.encode(service) }],
            transactional_id: self.transactional_id,
            timeout: PATIENCE,
        };
        let pending = service.write_batches(&caller, &channel, write).await;
        let pending = pending.map_err(|error| anyhow!("{error:?}"))?;
        match pending.outcomes().await.remove(0).remove(0).1 {
            Ok(stored) => Ok(stored.base_offset),
            Err(rejection) => Err(rejection.error.into()),
        }
    }
}

impl SurvivingProducers {
    /// Starts a producer at each broker of a site.
    pub fn add(&mut self, sites: &mut Sites<'_>, site: [usize; 2]) -> Result<(), Violation> {
        for broker in site {
            let start =
                |service: Service| async move { service.new_producer_id(&caller(&service)).await };
            let id = sites.call(broker, start)?.map_err(|kind| format!("no id: {kind:?}"))?;
            if self.sequences.insert(id, BTreeMap::new()).is_some() {
                return Err(format!("K4: the producer id {} is issued twice", id.0));
            }
        }
        Ok(())
    }

    /// Each producer writes its next record to each topic.
    pub fn write(
        &mut self,
        sites: &mut Sites<'_>,
        broker: usize,
        topics: &[&'static str],
    ) -> Result<Vec<AcknowledgedRecord>, Violation> {
        let mut records = Vec::new();
        let mut batches = Vec::new();
        for (id, sequences) in &mut self.sequences {
            for topic in topics.iter().copied() {
                let next = sequences.entry(topic).or_insert(Sequence::ZERO);
                let value = Bytes::from(format!("sequence {} of producer {}", next.0, id.0));
                let record = NewRecord { value: Some(value.clone()), ..NewRecord::default() };
                let producer = ProducerIdAndEpoch { id: *id, epoch: ProducerEpoch(0) };
                let sender = BatchSender::Idempotent(producer, *next);
                batches.push(OutgoingBatch { sender, ..OutgoingBatch::plain(topic, vec![record]) });
                records.push(AcknowledgedRecord { topic, offset: Offset::ZERO, value });
                *next = next.plus(1);
            }
        }
        let deliver = |service: Service| {
            let deliveries: Vec<_> =
                batches.into_iter().map(|batch| batch.deliver(service.clone())).collect();
            join_all(deliveries)
        };
        for (record, delivered) in records.iter_mut().zip(sites.call(broker, deliver)?) {
            record.offset = delivered.map_err(|error| {
                format!("K4: {} refuses {:?} for good: {error}", record.topic, record.value)
            })?;
        }
        Ok(records)
    }
}

impl Application {
    /// Processes the inputs from the committed offset up to `end`. After an error, a new instance continues.
    pub async fn run(service: Service, name: &'static str, end: Offset) -> anyhow::Result<()> {
        let deadline = Instant::now() + 3 * PATIENCE;
        loop {
            match Box::pin(Self::run_instance(service.clone(), name, end)).await {
                Err(_) if Instant::now() < deadline => delay(RETRY_PAUSE).await,
                result => return result,
            }
        }
    }

    /// Leaves a transaction open, with its outputs and its offset.
    pub async fn crash(service: Service, name: &'static str) -> anyhow::Result<()> {
        let instance = Self::start(service, name).await?;
        Box::pin(instance.process_next()).await
    }

    /// A quarter of the transactions abort.
    async fn run_instance(service: Service, name: &'static str, end: Offset) -> anyhow::Result<()> {
        let mut instance = Self::start(service.clone(), name).await?;
        let caller = caller(&service);
        while committed_offset(service.clone(), name).await?.unwrap_or_default() < end {
            instance.process_next().await?;
            let commits = service.random().chance(0.75);
            let sender = TransactionalProducer { id: name, producer: instance.producer };
            let ended = service.end_transaction(&caller, sender, (commits, true)).await;
            instance.producer = ended.map_err(ServiceError::from)?;
        }
        Ok(())
    }

    async fn start(service: Service, name: &'static str) -> Result<Self, ServiceError> {
        let caller = caller(&service);
        let producer =
            service.init_transactions(&caller, name, TRANSACTION_TIMEOUT_MS, None).await?;
        Ok(Self { service, name, producer })
    }

    /// Adds the outputs of the next inputs to a transaction, and the offset behind those inputs.
    async fn process_next(&self) -> anyhow::Result<()> {
        let first = committed_offset(self.service.clone(), self.name).await?.unwrap_or_default();
        let offset = first.plus(INPUTS_PER_TRANSACTION);
        let mut records = Vec::new();
        for input in first.0..offset.0 {
            let key = Some(output_key(self.name, input));
            let value = Some(Bytes::from(vec![b'.'; OUTPUT_BYTES]));
            records.push(NewRecord { key, value, ..NewRecord::default() });
        }
        let sender = BatchSender::Transactional(self.producer, Sequence::ZERO);
        let transactional_id = Some(self.name);
        let batch = OutgoingBatch { topic: OUTPUT, records, sender, transactional_id };
        batch.send(&self.service).await?;
        let transaction =
            CommitTransaction { id: self.name.into(), producer: self.producer, adds_group: true };
        let author = CommitAuthor {
            member_id: "".into(),
            instance_id: None,
            generation: -1,
            supports_group_id_not_found: true,
            transaction: Some(transaction),
        };
        let committed = CommittedOffset { offset, leader_epoch: -1, metadata: "".into() };
        let offsets = vec![PartitionsOf::new(INPUT.to_owned(), [(0, committed)])];
        let caller = caller(&self.service);
        let groups = self.service.groups(&caller);
        let mut topics = groups.commit_offsets(self.name.into(), author, offsets).await;
        Ok(topics.remove(0).partitions.remove(0).1.map_err(ServiceError::from)?)
    }
}

/// The key of an application's output for the input at this offset.
pub fn output_key(application: &str, input: i64) -> Bytes {
    format!("{application}/{input}").into()
}

/// The offset of an application in its input.
pub async fn committed_offset(
    service: Service,
    application: &'static str,
) -> anyhow::Result<Option<Offset>> {
    let request = GroupOffsetsRequest {
        group: application.into(),
        member: None,
        topics: Some(vec![PartitionsOf::indexed(INPUT.to_owned(), [0])]),
        requires_stable: false,
    };
    let caller = caller(&service);
    let groups = service.groups(&caller);
    let (mut results, _) = groups.committed_offsets(vec![request], ResponseSizes::default()).await;
    let mut topics = results.remove(0).1.map_err(|failure| anyhow!("{:?}", failure.error))?;
    Ok(topics.remove(0).partitions.remove(0).1.map(|committed| committed.offset))
}

//! The place and the hour of a chore, and the steps that many chores share.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use ottla_model::{Offset, Principal, TopicId};
use ottla_node::Node;
use ottla_registry::Registry;
use ottla_service::records::{
    ConsumedRecord, GroupConsumer, GroupConsumerOptions, NewRecord, RecordProducer,
    RecordProducerOptions,
};
use ottla_service::{
    Caller, ConfigEdit, ConfigResource, EditKind, IsolationLevel, NewTopic, OtherConfigs,
    ResourceKind, Service, ServiceError, ServiceErrorKind, TopicChangeOptions, TopicDeletion,
};

use super::super::MINUTE_MS;
use super::super::journal::SoakJournal;
use super::wire::WireHistory;

/// The wait of one poll.
pub const POLL_WAIT: Duration = Duration::from_secs(5);

/// Kafka's longest time-out of a transaction. It counts replicated time, so the default would leave two seconds.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(900);

/// The error of a chore that no fault excuses.
#[derive(Debug)]
pub struct BrokenPromise(pub String);

impl fmt::Display for BrokenPromise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for BrokenPromise {}

/// Fails with a [`BrokenPromise`] unless it holds.
pub fn promise(holds: bool, violation: impl FnOnce() -> String) -> anyhow::Result<()> {
    if holds { Ok(()) } else { Err(BrokenPromise(violation()).into()) }
}

/// Accepts the error of a deletion that has happened before, or of something that was never created.
pub fn unless_missing<T>(result: Result<T, ServiceError>) -> Result<(), ServiceError> {
    use ServiceErrorKind::{ResourceNotFound, UnknownTopic};
    match result {
        Err(error) if !matches!(error.kind, ResourceNotFound | UnknownTopic) => Err(error),
        _ => Ok(()),
    }
}

/// The values that outlive the hours and the brokers.
pub struct ChoreMemory {
    /// The broker of the link's source.
    pub source: SocketAddr,
    pace: u64,
    /// The first hour whose things each chore has not deleted.
    pub uncleaned: Mutex<BTreeMap<&'static str, u64>>,
    /// `None` before the set-up.
    pub wire: Arc<Mutex<Option<WireHistory>>>,
}

impl ChoreMemory {
    pub fn new(source: SocketAddr, pace: u64) -> Self {
        Self { source, pace, uncleaned: Mutex::default(), wire: Arc::default() }
    }
}

/// One run of a chore, in the process of a broker.
#[derive(Clone)]
pub struct ChoreShift {
    pub service: Service,
    pub registry: Registry,
    /// A super user, with another client id in each hour.
    pub caller: Caller,
    /// The broker's plain listener.
    pub broker: SocketAddr,
    pub hour: u64,
    pub memory: Arc<ChoreMemory>,
    pub(super) journal: SoakJournal,
}

impl ChoreShift {
    /// `None` for a node without a broker.
    pub fn new(
        node: &Node,
        hour: u64,
        memory: &Arc<ChoreMemory>,
        journal: &SoakJournal,
    ) -> Option<Self> {
        let service = node.service()?.clone();
        let address = SocketAddr::from(([10, 9, (hour >> 8) as u8, hour as u8], 1));
        let caller = service.local_caller(Principal::anonymous(), address, &format!("c{hour:04}"));
        Some(Self {
            service,
            registry: node.registry()?.clone(),
            caller,
            broker: node.kafka_address()?,
            hour,
            memory: Arc::clone(memory),
            journal: journal.clone(),
        })
    }

    /// A name that no other hour has. All have the same length, so the state's bytes do not rise with them.
    pub fn name(&self, kind: &str) -> String {
        format!("{kind}-{:04}", self.hour)
    }

    /// The monotonic time in which minutes pass on the wall clock.
    pub fn minutes(&self, minutes: u64) -> Duration {
        Duration::from_millis(minutes * MINUTE_MS / self.memory.pace)
    }

    pub fn note(&self, chore: &'static str, outcome: anyhow::Result<()>) {
        match outcome {
            Ok(()) => self.journal.count_success(chore),
            Err(error) if error.is::<BrokenPromise>() => {
                self.journal.report(chore, error.to_string());
            }
            Err(error) => {
                tracing::warn!(chore, error = format!("{error:#}"), "a chore has failed");
                self.journal.count_failure(chore, format!("{error:#}"));
            }
        }
    }

    pub async fn create_topic(
        &self,
        name: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Result<(), ServiceError> {
        let topic = NewTopic {
            name,
            partitions: Some(partitions),
            replication_factor: None,
            assignments: Vec::new(),
            configs: configs.iter().map(|(name, value)| (*name, Some(*value))).collect(),
        };
        let options = TopicChangeOptions::default();
        let creation = self.service.create_topics(&self.caller, vec![topic], options);
        Box::pin(creation).await.remove(0).1.map(drop)
    }

    pub async fn delete_topic(&self, name: &str) -> Result<(), ServiceError> {
        let topic = TopicDeletion { name: Some(name), id: TopicId::ZERO };
        let deletion = self.service.delete_topics(&self.caller, vec![topic], Duration::ZERO);
        unless_missing(Box::pin(deletion).await.remove(0).1)
    }

    /// Sets a config, or deletes it.
    pub async fn configure(
        &self,
        kind: ResourceKind,
        resource: &str,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), ServiceError> {
        let edit_kind = if value.is_some() { EditKind::SET } else { EditKind::DELETE };
        let edits = vec![ConfigEdit { name, kind: edit_kind, value }];
        let changes = vec![(ConfigResource { kind, name: resource }, edits)];
        let change = self.service.alter_configs(&self.caller, changes, OtherConfigs::Kept, false);
        Box::pin(change).await.remove(0)
    }

    /// An idempotent producer, or a transactional one.
    pub async fn producer(&self, id: Option<&str>) -> Result<ChoreProducer, ServiceError> {
        let options = RecordProducerOptions {
            transactional_id: id.map(Into::into),
            transaction_timeout: TRANSACTION_TIMEOUT,
            ..RecordProducerOptions::default()
        };
        let start = RecordProducer::start(&self.service, self.caller.clone(), options);
        Ok(ChoreProducer(Box::pin(start).await?))
    }

    /// Writes a value with a new producer.
    pub async fn write(&self, topic: &str, value: &str) -> Result<Offset, ServiceError> {
        self.producer(None).await?.write(topic, value).await
    }

    /// A member of a consumer group that reads committed records.
    pub fn consumer(&self, group: &str, topic: &str) -> GroupConsumer {
        let isolation = IsolationLevel::ReadCommitted;
        let options = GroupConsumerOptions { isolation, ..GroupConsumerOptions::default() };
        GroupConsumer::new(&self.service, self.caller.clone(), group, &[topic], options)
    }

    /// Joins a group, reads up to a value, commits and leaves. Returns the records.
    pub async fn read(
        &self,
        group: &str,
        topic: &str,
        value: &str,
    ) -> Result<Vec<ConsumedRecord>, ServiceError> {
        let mut consumer = self.consumer(group, topic);
        let records = poll_until(&mut consumer, value).await?;
        Box::pin(consumer.commit()).await?;
        Box::pin(consumer.close()).await?;
        Ok(records)
    }
}

pub fn has_value(record: &ConsumedRecord, value: &str) -> bool {
    record.value.as_deref() == Some(value.as_bytes())
}

/// Polls until a record has this value. A lost record therefore fails its chore.
pub async fn poll_until(
    consumer: &mut GroupConsumer,
    value: &str,
) -> Result<Vec<ConsumedRecord>, ServiceError> {
    let mut records: Vec<ConsumedRecord> = Vec::new();
    while !records.iter().any(|record| has_value(record, value)) {
        records.extend(Box::pin(consumer.poll(POLL_WAIT)).await?);
    }
    Ok(records)
}

/// A producer of single records.
pub struct ChoreProducer(pub RecordProducer);

impl ChoreProducer {
    pub async fn write(&mut self, topic: &str, value: &str) -> Result<Offset, ServiceError> {
        let value = Some(Bytes::copy_from_slice(value.as_bytes()));
        self.send(topic, NewRecord { value, ..NewRecord::default() }).await
    }

    pub async fn send(&mut self, topic: &str, record: NewRecord) -> Result<Offset, ServiceError> {
        Ok(Box::pin(self.0.send(topic, vec![record])).await?.remove(0)?.offset)
    }
}

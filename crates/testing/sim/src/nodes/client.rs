//! The shared part of all clients: the brokers' addresses, the topics, and the events for the checker.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{CreateTopicsRequest, MetadataRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use ottla_env::{Clock, Random, delay};
use ottla_model::{Offset, PartitionId, PartitionIndex, TimestampMs, TopicId};
use ottla_storage::write::AppendResult;

use super::connection::Connection;
use super::layout::{ClientPlace, UNTAGGED};
use super::lock;
use super::trace::Trace;
use crate::protocol::batch::BatchIdentity;
use crate::protocol::checker::{ProducerKind, Violation};

/// The topic that exists from the begin to the end.
pub const TOPIC: &str = "records";
/// The topic that is deleted and created anew.
pub const SHORT_LIVED: &str = "short-lived";
/// The retention of [`TOPIC`] when its records expire.
pub const RETENTION_MS: i64 = 3_000;
/// The only group.
pub const GROUP: &str = "readers";
/// The partitions of each topic.
pub const PARTITIONS: i32 = 3;

/// Kafka's TOPIC_ALREADY_EXISTS.
const TOPIC_EXISTS: i16 = 36;
/// Kafka's UNKNOWN_TOPIC_ID.
pub const UNKNOWN_TOPIC_ID: i16 = 100;

/// An event at a client, for the checker.
#[derive(Debug)]
pub enum ClientEvent {
    /// A producer sends a batch with this timestamp.
    Sent(BatchIdentity, ProducerKind, TimestampMs),
    /// The producer learns the outcome of that send.
    Responded(u64, AppendResult),
    /// A response shows a consumer the end of a partition.
    SawEnd { reader: u64, partition: PartitionId, high_watermark: Offset },
    /// A consumer read a batch in this partition.
    Read { reader: u64, partition: PartitionId, offset: Offset, batch: BatchIdentity },
    /// A member of a group owns a partition in a generation, or with a member epoch.
    Owns { generation: i32, partition: PartitionIndex, member: u64 },
    /// A member of the group sends the next offset to commit.
    Commits(PartitionIndex, Offset),
    /// A client asks for the deletion of a partition's records before this offset.
    Trims(PartitionIndex, Offset),
    /// A commit of the group's next offset is acknowledged.
    Committed(PartitionIndex, Offset),
    /// A new owner asks for the committed offset.
    Resumes { partition: PartitionIndex, member: u64 },
    /// It has the committed offset; `None`: there is none.
    Resumed { partition: PartitionIndex, member: u64, committed: Option<Offset> },
}

/// Cheap to clone; clones belong to one world.
#[derive(Clone, Debug)]
pub struct Client {
    place: Arc<ClientPlace>,
    pub random: Random,
    pub clock: Clock,
    pub trace: Trace,
    events: Arc<Mutex<Vec<ClientEvent>>>,
    sends: Arc<AtomicU64>,
    topics: Arc<Mutex<BTreeMap<&'static str, TopicId>>>,
    /// The factor of all rests between requests.
    pace: Arc<AtomicU64>,
    /// See [`Client::set_idle`].
    is_idle: Arc<AtomicBool>,
    /// See [`Client::disconnect_producers`].
    are_producers_away: Arc<AtomicBool>,
    /// 0 at first, 1 when producers must stop, 2 when consumers must stop as well.
    end: Arc<AtomicU8>,
    /// Clients that are not done.
    running: Arc<AtomicU64>,
    /// See [`Client::expect_restored`].
    is_restored: Arc<AtomicBool>,
    /// See [`Client::expect_trims`].
    has_trims: Arc<AtomicBool>,
}

impl Client {
    pub fn new(place: ClientPlace, random: Random, clock: Clock, trace: Trace) -> Self {
        Self {
            place: Arc::new(place),
            random,
            clock,
            trace,
            events: Arc::default(),
            sends: Arc::default(),
            topics: Arc::default(),
            pace: Arc::new(AtomicU64::new(1)),
            is_idle: Arc::default(),
            are_producers_away: Arc::default(),
            end: Arc::default(),
            running: Arc::default(),
            is_restored: Arc::default(),
            has_trims: Arc::default(),
        }
    }

    /// The same clients at another place.
    pub fn at(&self, place: ClientPlace) -> Self {
        Self { place: Arc::new(place), ..self.clone() }
    }

    /// The same clients without a zone in their id. Their leaders are in all zones.
    pub fn without_zone(&self) -> Self {
        self.at(ClientPlace { client_id: UNTAGGED, ..(*self.place).clone() })
    }

    /// Connects to a bootstrap broker: usually to one in the same zone.
    pub async fn connect(&self) -> io::Result<Connection> {
        let ClientPlace { near, all, .. } = &*self.place;
        let brokers = if !near.is_empty() && self.random.chance(0.8) { near } else { all };
        let broker = brokers[self.random.below(brokers.len() as u64) as usize];
        self.open(broker).await
    }

    /// Connects to a broker.
    pub async fn open(&self, broker: SocketAddr) -> io::Result<Connection> {
        Connection::open(broker, self.place.client_id).await
    }

    /// Another broker than this one, if the clients know any.
    pub fn other_broker(&self, broker: SocketAddr) -> SocketAddr {
        self.place.all.iter().copied().find(|other| *other != broker).unwrap_or(broker)
    }

    /// Whether the clients know one broker only, and use it for all partitions.
    pub fn is_pinned(&self) -> bool {
        self.place.all.len() == 1
    }

    /// The time after which producers give up a batch.
    pub fn delivery_timeout(&self) -> Duration {
        self.place.delivery_timeout
    }

    /// Whether there are several brokers, and consumers that move between them.
    pub fn has_moves(&self) -> bool {
        self.place.has_moves
    }

    /// The control plane was restored from the bucket: the last records can have other offsets than before.
    pub fn expect_restored(&self) {
        self.is_restored.store(true, Ordering::SeqCst);
    }

    /// See [`Client::expect_restored`].
    pub fn is_restored(&self) -> bool {
        self.is_restored.load(Ordering::SeqCst)
    }

    /// A client deletes records of [`TOPIC`] from now on.
    pub fn expect_trims(&self) {
        self.has_trims.store(true, Ordering::SeqCst);
    }

    /// See [`Client::expect_trims`].
    pub fn has_trims(&self) -> bool {
        self.has_trims.load(Ordering::SeqCst)
    }

    /// Whether a consumer's next offset can be inside a batch.
    pub fn may_begin_inside(&self) -> bool {
        self.is_restored() || self.has_trims()
    }

    /// Whether the first records of [`TOPIC`] can be gone.
    pub fn loses_records(&self) -> bool {
        self.has_retention() || self.has_trims()
    }

    /// Whether records of [`TOPIC`] expire.
    pub fn has_retention(&self) -> bool {
        self.place.has_retention
    }

    /// Whether the batches of producers without idempotence have timestamps from long ago.
    pub fn has_old_timestamps(&self) -> bool {
        self.place.has_old_timestamps
    }

    /// Whether some batches are large, and some fetches small.
    pub fn has_large_batches(&self) -> bool {
        self.place.has_large_batches
    }

    /// Whether the group speaks the consumer protocol (KIP-848).
    pub fn has_consumer_protocol(&self) -> bool {
        self.place.has_consumer_protocol
    }

    /// Ends a consumer's connection after this share of its fetches, as if its broker had left.
    pub fn stay(&self, share: f64) -> io::Result<()> {
        match self.has_moves() && self.random.chance(share) {
            true => Err(io::Error::other("turns to another broker")),
            false => Ok(()),
        }
    }

    pub fn record(&self, event: ClientEvent) {
        self.trace.note(format_args!("{event:?}"));
        lock(&self.events).push(event);
    }

    /// Returns the events since the last call.
    pub fn take_events(&self) -> Vec<ClientEvent> {
        std::mem::take(&mut *lock(&self.events))
    }

    /// The number of a send; no two sends share one.
    pub fn next_send(&self) -> u64 {
        self.sends.fetch_add(1, Ordering::SeqCst)
    }

    /// Ends producers once everything that they sent is acknowledged.
    pub fn stop_producers(&self) {
        self.end.store(1, Ordering::SeqCst);
    }

    /// Ends consumers.
    pub fn stop_consumers(&self) {
        self.end.store(2, Ordering::SeqCst);
    }

    /// Consumers that start from now on read again.
    pub fn resume_consumers(&self) {
        self.stop_producers();
    }

    pub fn may_producers_stop(&self) -> bool {
        self.end.load(Ordering::SeqCst) >= 1
    }

    pub fn may_consumers_stop(&self) -> bool {
        self.end.load(Ordering::SeqCst) >= 2
    }

    /// Counts a client as running until the returned guard is dropped.
    pub fn count(&self) -> impl Drop + Send + use<> {
        self.running.fetch_add(1, Ordering::SeqCst);
        RunningGuard(self.running.clone())
    }

    /// Fails while more clients than this are running.
    pub fn only_run(&self, count: u64) -> Result<(), Violation> {
        match self.running.load(Ordering::SeqCst) {
            running if running <= count => Ok(()),
            running => Err(format!("{running} clients are not done")),
        }
    }

    /// Rests between requests take so many times as long from now on.
    pub fn set_pace(&self, factor: u64) {
        self.pace.store(factor, Ordering::SeqCst);
    }

    /// Idle producers create no topics and no batches.
    pub fn set_idle(&self, is_idle: bool) {
        self.is_idle.store(is_idle, Ordering::SeqCst);
        self.are_producers_away.store(false, Ordering::SeqCst);
    }

    /// Makes producers idle, and has them close their connections meanwhile.
    pub fn disconnect_producers(&self) {
        self.set_idle(true);
        self.are_producers_away.store(true, Ordering::SeqCst);
    }

    pub fn are_producers_away(&self) -> bool {
        self.are_producers_away.load(Ordering::SeqCst)
    }

    /// Waits while producers are idle.
    pub async fn until_busy(&self) {
        while self.is_idle.load(Ordering::SeqCst) {
            self.pause(200).await;
        }
    }

    /// A rest between requests, of up to `ms_max` at the usual pace.
    pub async fn rest(&self, ms_max: u64) {
        self.pause(ms_max * self.pace.load(Ordering::SeqCst)).await;
    }

    /// A pause of up to `ms_max`.
    pub async fn pause(&self, ms_max: u64) {
        delay(Duration::from_millis(1 + self.random.below(ms_max))).await;
    }

    /// Returns the topic with this name, and creates it when it is missing.
    pub async fn topic(
        &self,
        connection: &mut Connection,
        name: &'static str,
    ) -> io::Result<TopicId> {
        let known = lock(&self.topics).get(name).copied();
        if let Some(id) = known {
            return Ok(id);
        }
        let config = |(name, value): (&'static str, String)| {
            CreatableTopicConfig::default()
                .with_name(StrBytes::from_static_str(name))
                .with_value(Some(StrBytes::from_string(value)))
        };
        let configs = retention().into_iter().filter(|_| name == TOPIC && self.has_retention());
        let configs = configs.chain(super::table::configs(name));
        let topic = CreatableTopic::default()
            .with_name(topic_name(name))
            .with_configs(configs.map(config).collect())
            .with_num_partitions(PARTITIONS)
            .with_replication_factor(1);
        let request =
            CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
        let response = connection.call(7, &request).await?;
        let created = response.topics.first().ok_or(io::ErrorKind::InvalidData)?;
        let id = match created.error_code {
            0 => TopicId(created.topic_id.as_u128()),
            TOPIC_EXISTS => find_topic(connection, name).await?,
            code => return Err(refused("create topic", code)),
        };
        lock(&self.topics).insert(name, id);
        Ok(id)
    }

    /// Looks up the topic with this name again when it is needed next.
    pub fn forget_topic(&self, name: &'static str) {
        lock(&self.topics).remove(name);
    }

    /// Converts an error code about a topic. A deleted topic is forgotten, and its name is looked up
    /// again.
    pub fn check(&self, what: &str, topic: TopicId, code: i16) -> io::Result<()> {
        if code == UNKNOWN_TOPIC_ID {
            lock(&self.topics).retain(|_, id| *id != topic);
        }
        if code == 0 { Ok(()) } else { Err(refused(what, code)) }
    }
}

/// The configs of [`TOPIC`] when its records expire: not before the group has consumed them.
fn retention() -> [(&'static str, String); 3] {
    [
        ("retention.ms", RETENTION_MS.to_string()),
        ("ottla.retention.hold.groups", GROUP.to_owned()),
        ("ottla.retention.hold.max.ms", "864000000".to_owned()),
    ]
}

/// The error of a request with this error code.
pub fn refused(what: &str, code: i16) -> io::Error {
    io::Error::other(format!("{what}: error {code}"))
}

/// Finds a topic that exists already: another client created it, or the response was lost.
async fn find_topic(connection: &mut Connection, name: &'static str) -> io::Result<TopicId> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    // A topic that was deleted in the meantime would be created again, with one partition.
    let request = MetadataRequest::default()
        .with_topics(Some(vec![topic]))
        .with_allow_auto_topic_creation(false);
    let response = connection.call(12, &request).await?;
    let found = response.topics.first().filter(|topic| topic.error_code == 0);
    Ok(TopicId(found.ok_or(io::ErrorKind::NotFound)?.topic_id.as_u128()))
}

/// A topic's name, as messages have it.
pub fn topic_name(name: &'static str) -> TopicName {
    TopicName(StrBytes::from_static_str(name))
}

struct RunningGuard(Arc<AtomicU64>);

impl Drop for RunningGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

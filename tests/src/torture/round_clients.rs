//! The clients of a round, from their topics to their histories.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{GroupId, OffsetFetchRequest, OffsetFetchResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_env::delay;
use tokio::task::JoinHandle;

use super::librdkafka::{LibrdkafkaProducer, ProducerHistory};
use super::members::{Members, group_of};
use super::plan::Plan;
use super::recreated::{self, Incarnation};
use super::report::Counts;
use super::round_history::{RoundHistory, TopicHistory};
use super::silence::{ClientKind, WatchedClient};
use super::tail::TailReader;
use crate::history::ProducerKind;
use crate::history::groups::ObservedOffset;
use crate::history::reads::Poll;
use crate::load::{Load, LoadOptions};
use crate::progress::{Progress, StopOnDrop};
use crate::raw::{RawClient, next_broker, topic_name, version};
use crate::topic;

/// Partitions of the topic that librdkafka producers write to.
const LIBRARY_PARTITIONS: i32 = 4;
/// Kinds of the raw producers; each has a partition of its own in the other topic.
const RAW_KINDS: [ProducerKind; 6] = [
    ProducerKind::Idempotent,
    ProducerKind::Idempotent,
    ProducerKind::Once,
    ProducerKind::Once,
    ProducerKind::Retrying,
    ProducerKind::Retrying,
];
const RAW_OPTIONS: LoadOptions = LoadOptions {
    pace: Duration::from_millis(60),
    padding_max: 600,
    response_timeout: Duration::from_secs(120),
    finish_within: Duration::from_secs(90),
    // Without a quorum every attempt is refused at once. At this pace, these last as long as the response timeout.
    attempts_max: 1_500,
};
/// Delay of the second reader, which begins with records to catch up on.
const LATE_READER: Duration = Duration::from_secs(5);
/// NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE.
const ASK_ANOTHER: [i16; 3] = [16, 14, 15];
/// Requests for committed offsets, at most, a tenth of a second apart.
const TRIES: usize = 100;

/// The running clients of a round.
pub(super) struct RoundClients {
    raw_topic: String,
    library_topic: String,
    recreated_topic: String,
    raw: Load,
    library: Vec<JoinHandle<Result<ProducerHistory>>>,
    readers: Vec<(String, JoinHandle<Result<Vec<Poll>>>)>,
    members: Members,
    incarnations: JoinHandle<Result<Vec<Incarnation>>>,
    bootstrap: String,
    stop: StopOnDrop,
    written: StopOnDrop,
    /// Their progress.
    pub(super) watched: Vec<WatchedClient>,
}

async fn read_late(tail: TailReader, late: Duration) -> Result<Vec<Poll>> {
    delay(late).await;
    tail.read().await
}

fn start_raw_producers(bootstrap: &str, topic: &str, plan: &Plan) -> Load {
    let options = LoadOptions { pace: plan.intensity.pace(RAW_OPTIONS.pace), ..RAW_OPTIONS };
    Load::start_with(bootstrap, topic, &RAW_KINDS, plan.seed, options)
}

fn watch_raw_producers(raw: &Load) -> Vec<WatchedClient> {
    let watch = |(number, progress)| {
        WatchedClient::new(format!("raw producer {number}"), ClientKind::Plain, progress)
    };
    raw.progress().iter().enumerate().map(watch).collect()
}

fn start_library_producers(
    bootstrap: &str,
    topic: &str,
    plan: &Plan,
    stop: &StopOnDrop,
    mut watch: impl FnMut(String) -> Progress,
) -> Vec<JoinHandle<Result<ProducerHistory>>> {
    let kinds = [ProducerKind::Idempotent, ProducerKind::Idempotent, ProducerKind::Resending];
    let library = (0..).zip(kinds).zip(&plan.codecs).map(|((producer, kind), codec)| {
        let library = LibrdkafkaProducer {
            bootstrap: bootstrap.to_owned(),
            topic: topic.to_owned(),
            partitions: LIBRARY_PARTITIONS,
            producer,
            kind,
            codec,
            padding_max: plan.padding_max,
            intensity: plan.intensity,
            seed: plan.seed.wrapping_add(u64::from(producer)),
            stop: stop.flag(),
            progress: watch(format!("librdkafka producer {producer}")),
        };
        tokio::spawn(library.write())
    });
    library.collect()
}

impl RoundClients {
    /// Creates the topics and starts the clients.
    pub(super) async fn start(bootstrap: &str, number: u64, plan: &Plan) -> Result<Self> {
        let [raw_topic, library_topic, recreated_topic] =
            ["raw", "librdkafka", "created-again"].map(|name| format!("round-{number}-{name}"));
        let topics = [(&raw_topic, RAW_KINDS.len() as i32), (&library_topic, LIBRARY_PARTITIONS)];
        for (name, partitions) in topics {
            topic::create(bootstrap, name, partitions).await?;
        }
        let stop = StopOnDrop::default();
        let written = StopOnDrop::default();
        let raw = start_raw_producers(bootstrap, &raw_topic, plan);
        let mut watched = watch_raw_producers(&raw);
        let mut watch = |name: String| {
            let progress = Progress::default();
            watched.push(WatchedClient::new(name, ClientKind::Plain, &progress));
            progress
        };
        let library = start_library_producers(bootstrap, &library_topic, plan, &stop, &mut watch);
        let mut readers = Vec::new();
        for (name, partitions) in topics {
            for reader in 0..2 {
                let tail = TailReader {
                    bootstrap: bootstrap.to_owned(),
                    reader,
                    topic: name.clone(),
                    id: None,
                    partitions,
                    written: written.flag(),
                    deleted: Arc::default(),
                    progress: watch(format!("tail reader {}", readers.len())),
                };
                readers.push((name.clone(), tokio::spawn(read_late(tail, LATE_READER * reader))));
            }
        }
        let members = Members::start(bootstrap, &library_topic, plan);
        let incarnations = tokio::spawn(recreated::run(
            bootstrap.to_owned(),
            recreated_topic.clone(),
            plan.clone(),
            stop.flag(),
            watch("recreated topic".to_owned()),
        ));
        watched.push(WatchedClient::new("changing group", ClientKind::Group, members.progress()));
        let bootstrap = bootstrap.to_owned();
        Ok(Self {
            raw_topic,
            library_topic,
            recreated_topic,
            raw,
            library,
            readers,
            members,
            incarnations,
            bootstrap,
            stop,
            written,
            watched,
        })
    }

    /// Ends the clients after all faults, and reads all topics. Producers wait until everything is
    /// acknowledged, readers read to the end. Checks and counts the history.
    pub(super) async fn finish(
        self,
        counts: &mut Counts,
        anomalies: &mut Vec<String>,
    ) -> Result<RoundHistory> {
        drop(self.stop);
        let mut raw = TopicHistory { attempts: self.raw.stop().await?, ..TopicHistory::default() };
        let mut library = TopicHistory::default();
        for producer in self.library {
            let written = producer.await??;
            library.attempts.extend(written.history);
            anomalies.extend(written.complaints);
        }
        let incarnations = self.incarnations.await??;
        drop(self.written);
        let mut polls: BTreeMap<String, Vec<Poll>> = BTreeMap::new();
        for (topic, reader) in self.readers {
            polls.entry(topic).or_default().extend(reader.await??);
        }
        let mut client = RawClient::connect(&self.bootstrap).await?;
        let mut ends = BTreeMap::new();
        for partition in 0..LIBRARY_PARTITIONS {
            let end = topic::end(&mut client, &self.library_topic, partition).await?;
            ends.insert(partition, end);
        }
        library.group = Some(self.members.finish(&ends).await?);
        raw.polls = polls.remove(&self.raw_topic).unwrap_or_default();
        library.polls = polls.remove(&self.library_topic).unwrap_or_default();
        let partitions = [RAW_KINDS.len() as i32, LIBRARY_PARTITIONS];
        let mut topics = BTreeMap::new();
        for ((name, mut topic), partitions) in
            [(self.raw_topic, raw), (self.library_topic, library)].into_iter().zip(partitions)
        {
            topic.log = topic::read_all(&self.bootstrap, &name, partitions).await?;
            fetch_committed_offsets(&self.bootstrap, &name, partitions, &mut topic).await?;
            topics.insert(name, topic);
        }
        let recreated_log = recreated::read(&self.bootstrap, &self.recreated_topic).await?;
        let recreated_topic = self.recreated_topic;
        let history = RoundHistory { topics, incarnations, recreated_topic, recreated_log };
        anomalies.extend(history.anomalies());
        history.count(counts);
        Ok(history)
    }
}

/// Fetches the committed offsets of a topic's group from outside of it, as an operator's tool does.
async fn fetch_committed_offsets(
    bootstrap: &str,
    name: &str,
    partitions: i32,
    topic: &mut TopicHistory,
) -> Result<()> {
    let Some((group, _)) = &mut topic.group else { return Ok(()) };
    let asked = OffsetFetchRequestTopic::default()
        .with_name(topic_name(name))
        .with_partition_indexes((0..partitions).collect());
    let request = OffsetFetchRequest::default()
        .with_group_id(GroupId(StrBytes::from_string(group_of(name))))
        .with_topics(Some(vec![asked]));
    let mut bootstrap = bootstrap.to_owned();
    let mut response = OffsetFetchResponse::default().with_error_code(ASK_ANOTHER[0]);
    for _ in 0..TRIES {
        let mut client = RawClient::connect(&bootstrap).await?;
        response = client.call(version::OFFSET_FETCH, &request).await?;
        if !ASK_ANOTHER.contains(&response.error_code) {
            break;
        }
        next_broker(&mut bootstrap);
        delay(Duration::from_millis(100)).await;
    }
    ensure!(response.error_code == 0, "offset fetch: error {}", response.error_code);
    let offsets = response.topics.first().context("no topic in the response")?;
    // All members have ended, so this fetch is the last event.
    let (began, ended) = (u64::MAX - 1, u64::MAX);
    group.observed.extend(offsets.partitions.iter().map(|part| ObservedOffset {
        partition: part.partition_index,
        offset: part.committed_offset,
        began,
        ended,
    }));
    Ok(())
}

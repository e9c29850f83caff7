//! A topic that is deleted and created again under its name, while clients write and read it by id.
//!
//! A value carries the id of its topic, so that a record of one incarnation is a phantom in every
//! other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteTopicsRequest, MetadataRequest, ProduceRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_env::{Random, delay};
use tokio::time::Instant;
use uuid::Uuid;

use super::plan::Plan;
use super::tail::TailReader;
use crate::history::reads::{self, Poll};
use crate::history::{self, Attempt, AttemptOutcome, ProducerKind};
use crate::payload;
use crate::progress::Progress;
use crate::raw::{RawClient, topic_name, version};
use crate::topic::{self, PartitionContent};
use crate::wait::within;

const PARTITIONS: i32 = 2;
/// The first version of Produce that names topics by id.
const PRODUCE_BY_ID: i16 = 13;
/// The last version of DeleteTopics without ids: by name.
const DELETE_TOPICS: i16 = 4;
const PACE: Duration = Duration::from_millis(20);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for the creation or deletion of a topic, under any faults of the server.
const CHANGE_WITHIN: Duration = Duration::from_secs(120);
/// The lifetime of an incarnation, at least and at most.
const LIFETIME: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(8));
const TIMESTAMP: i64 = 1_700_000_000_000;
/// TOPIC_ALREADY_EXISTS.
const EXISTS: i16 = 36;
/// UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID.
const UNKNOWN_TOPIC: [i16; 2] = [3, 100];

/// One incarnation of the topic.
#[derive(Debug)]
pub struct Incarnation {
    /// The id of the topic.
    pub id: Uuid,
    /// Attempts of its producers.
    pub history: Vec<Attempt>,
    /// Polls of its readers.
    pub polls: Vec<Poll>,
}

/// Runs one incarnation after the other until `stop` is set. The last one is not deleted. `progress` counts
/// the reads.
pub async fn run(
    bootstrap: String,
    name: String,
    plan: Plan,
    stop: Arc<AtomicBool>,
    progress: Progress,
) -> Result<Vec<Incarnation>> {
    let random = Random::seeded(plan.seed);
    let pace = plan.intensity.pace(PACE);
    let mut incarnations = Vec::new();
    loop {
        let id = create(&bootstrap, &name).await?;
        let (written, deleted) =
            (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
        let writers: Vec<_> = (0..PARTITIONS)
            .map(|partition| {
                let (bootstrap, written, deleted) =
                    (bootstrap.clone(), written.clone(), deleted.clone());
                tokio::spawn(write(bootstrap, id, partition, pace, written, deleted))
            })
            .collect();
        let reader = TailReader {
            bootstrap: bootstrap.clone(),
            reader: 0,
            topic: name.clone(),
            id: Some(id),
            partitions: PARTITIONS,
            written: written.clone(),
            deleted: deleted.clone(),
            progress: progress.clone(),
        };
        let reader = tokio::spawn(reader.read());
        let until = Instant::now() + LIFETIME.0 + random.jitter(LIFETIME.1 - LIFETIME.0);
        while Instant::now() < until && !stop.load(Ordering::SeqCst) {
            delay(RETRY_PAUSE).await;
        }
        let last = stop.load(Ordering::SeqCst);
        if last {
            written.store(true, Ordering::SeqCst);
        } else {
            delete(&bootstrap, &name).await?;
            deleted.store(true, Ordering::SeqCst);
        }
        let mut history = Vec::new();
        for writer in writers {
            history.extend(within("the last write", CHANGE_WITHIN, writer).await???);
        }
        let polls = within("the last read", CHANGE_WITHIN, reader).await???;
        incarnations.push(Incarnation { id, history, polls });
        if last {
            return Ok(incarnations);
        }
    }
}

/// The anomalies in the incarnations of a topic. `log` is the present content of the last one.
pub fn anomalies(
    incarnations: &[Incarnation],
    log: &BTreeMap<i32, PartitionContent>,
) -> Vec<String> {
    let mut found = Vec::new();
    for (number, incarnation) in incarnations.iter().enumerate() {
        let log = (number + 1 == incarnations.len()).then_some(log);
        found.extend(reads::anomalies(&incarnation.polls, log));
        found.extend(reads::unexplained(&incarnation.polls, &incarnation.history));
        if let Some(log) = log {
            found.extend(history::anomalies(&incarnation.history, log));
        }
    }
    found
}

/// Reads the content under the topic's name.
pub async fn read(bootstrap: &str, name: &str) -> Result<BTreeMap<i32, PartitionContent>> {
    topic::read_all(bootstrap, name, PARTITIONS).await
}

async fn create(bootstrap: &str, name: &str) -> Result<Uuid> {
    let keep = CreatableTopicConfig::default()
        .with_name(StrBytes::from_static_str("retention.ms"))
        .with_value(Some(StrBytes::from_static_str("-1")));
    let asked = CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(PARTITIONS)
        .with_replication_factor(1)
        .with_configs(vec![keep]);
    let request = CreateTopicsRequest::default().with_topics(vec![asked]).with_timeout_ms(10_000);
    let begin = Instant::now();
    loop {
        ensure!(begin.elapsed() < CHANGE_WITHIN, "stuck: {name} cannot be created");
        let Ok(mut client) = connect(bootstrap).await else { continue };
        let Ok(response) = client.call(version::CREATE_TOPICS, &request).await else { continue };
        let topic = response.topics.first().context("no topic in the response")?;
        match topic.error_code {
            0 => return Ok(topic.topic_id),
            // An earlier attempt created it, and its response was lost.
            EXISTS => {
                if let Some(id) = id_of(&mut client, name).await {
                    return Ok(id);
                }
            }
            _ => delay(RETRY_PAUSE).await,
        }
    }
}

async fn id_of(client: &mut RawClient, name: &str) -> Option<Uuid> {
    let asked = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = MetadataRequest::default().with_topics(Some(vec![asked]));
    let response = client.call(version::METADATA, &request).await.ok()?;
    let topic = response.topics.first()?;
    (topic.error_code == 0).then_some(topic.topic_id)
}

/// Deletes a topic.
pub async fn delete(bootstrap: &str, name: &str) -> Result<()> {
    let request = DeleteTopicsRequest::default()
        .with_topic_names(vec![topic_name(name)])
        .with_timeout_ms(10_000);
    let begin = Instant::now();
    loop {
        ensure!(begin.elapsed() < CHANGE_WITHIN, "stuck: {name} cannot be deleted");
        let Ok(mut client) = connect(bootstrap).await else { continue };
        let Ok(response) = client.call(DELETE_TOPICS, &request).await else { continue };
        match response.responses.first().context("no topic in the response")?.error_code {
            0 => return Ok(()),
            // Deleted by an attempt whose response was lost.
            code if UNKNOWN_TOPIC.contains(&code) => return Ok(()),
            _ => delay(RETRY_PAUSE).await,
        }
    }
}

async fn connect(bootstrap: &str) -> Result<RawClient> {
    match RawClient::connect(bootstrap).await {
        Ok(client) => Ok(client.with_response_timeout(RESPONSE_TIMEOUT)),
        Err(error) => {
            delay(RETRY_PAUSE).await;
            Err(error)
        }
    }
}

/// Writes records to one partition, one at a time, never the same twice.
async fn write(
    bootstrap: String,
    id: Uuid,
    partition: i32,
    pace: Duration,
    written: Arc<AtomicBool>,
    deleted: Arc<AtomicBool>,
) -> Result<Vec<Attempt>> {
    let mut history = Vec::new();
    let mut client = None;
    let mut batch = 0;
    while !written.load(Ordering::SeqCst) {
        delay(pace).await;
        if client.is_none() {
            client = connect(&bootstrap).await.ok();
        }
        let Some(connected) = &mut client else { continue };
        // Loaded before the request: a refusal after the deletion is expected.
        let was_deleted = deleted.load(Ordering::SeqCst);
        let values = vec![payload::value(&format!("{id}/{partition}/{batch}"), 40)];
        let records = topic::batch(&values, TIMESTAMP, None)?;
        let data =
            PartitionProduceData::default().with_index(partition).with_records(Some(records));
        let data = TopicProduceData::default().with_topic_id(id).with_partition_data(vec![data]);
        let request = ProduceRequest::default()
            .with_transactional_id(None)
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![data]);
        let outcome = match connected.call(PRODUCE_BY_ID, &request).await {
            Err(_) => {
                client = None;
                AttemptOutcome::Unknown
            }
            Ok(response) => {
                let topic = response.responses.first().context("no topic in the response")?;
                let result = topic.partition_responses.first().context("no partition")?;
                match result.error_code {
                    0 => AttemptOutcome::Acknowledged(result.base_offset),
                    code => AttemptOutcome::Refused(code),
                }
            }
        };
        let values = vec![payload::id(&values[0]).to_owned()];
        let (producer, kind) = (partition as u32, ProducerKind::Once);
        history.push(Attempt { producer, kind, partition, batch, values, outcome });
        batch += 1;
        match outcome {
            AttemptOutcome::Refused(code) if was_deleted && UNKNOWN_TOPIC.contains(&code) => break,
            AttemptOutcome::Acknowledged(_) if was_deleted => {
                bail!("deleted-but-stored: {id} took a record after its deletion was acknowledged")
            }
            _ => {}
        }
    }
    Ok(history)
}

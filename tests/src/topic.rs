//! Topics and their content, by the raw client.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
    DescribeConfigsRequest, FetchRequest, IncrementalAlterConfigsRequest, ListOffsetsRequest,
    MetadataRequest, ProduceRequest,
};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use ottla_env::delay;
use tokio::time::Instant;

use crate::codecs;
use crate::raw::{RawClient, topic_name, version};
use crate::wait::SOON;

/// Bytes asked for by one fetch.
const FETCH_BYTES: i32 = 8 * 1024 * 1024;
/// Kafka's NOT_LEADER_OR_FOLLOWER, after which clients look for another broker. This one stays where it is.
const NOT_LEADER: i16 = 6;
/// A broker sends clients away for two seconds, when another one has begun to serve their partitions.
const SENT_AWAY_PAUSE: Duration = Duration::from_millis(200);
/// A broker whose other readers hold the memory for blocks this long responds without records. Clients ask again.
const BLOCKS_WAIT: Duration = Duration::from_secs(5);
/// `timeout_ms` of produce requests.
pub const PRODUCE_TIMEOUT_MS: i32 = 10_000;
/// `timeout_ms` of requests that create or delete.
const ADMIN_TIMEOUT_MS: i32 = SOON.as_millis() as i32;

/// Creates a topic without retention: the records of tests have fixed timestamps, long ago.
pub async fn create(bootstrap: &str, name: &str, partitions: i32) -> Result<()> {
    create_with(bootstrap, name, partitions, &[("retention.ms", "-1")]).await
}

/// The same with an `ottla.write.class`.
pub async fn create_in_class(
    bootstrap: &str,
    name: &str,
    partitions: i32,
    class: &'static str,
) -> Result<()> {
    let configs = [("retention.ms", "-1"), ("ottla.write.class", class)];
    create_with(bootstrap, name, partitions, &configs).await
}

/// Creates a topic with configs.
pub async fn create_with(
    bootstrap: &str,
    name: &str,
    partitions: i32,
    configs: &[(&'static str, &'static str)],
) -> Result<()> {
    let configs = configs
        .iter()
        .map(|(name, value)| {
            CreatableTopicConfig::default()
                .with_name(StrBytes::from_static_str(name))
                .with_value(Some(StrBytes::from_static_str(value)))
        })
        .collect();
    let topic = CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(partitions)
        // The server's default.
        .with_replication_factor(-1)
        .with_configs(configs);
    let request =
        CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(ADMIN_TIMEOUT_MS);
    let mut client = RawClient::connect(bootstrap).await?;
    let response = client.call(version::CREATE_TOPICS, &request).await?;
    let result = response.topics.first().context("no topic in the response")?;
    ensure!(result.error_code == 0, "create {name}: error {}", result.error_code);
    Ok(())
}

/// Keeps the records of all topics that have no retention of their own, whatever their timestamps.
pub async fn keep_records(bootstrap: &str) -> Result<()> {
    set_config(bootstrap, None, "log.retention.ms", "-1").await
}

/// Sets a config of a topic, or without one of all brokers.
pub async fn set_config(
    bootstrap: &str,
    topic: Option<&str>,
    name: &str,
    value: &str,
) -> Result<()> {
    const TOPIC: i8 = 2;
    const BROKER: i8 = 4;
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let config = AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(topic.map_or(BROKER, |_| TOPIC))
        .with_resource_name(text(topic.unwrap_or_default()))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let mut client = RawClient::connect(bootstrap).await?;
    let response = client.call(version::INCREMENTAL_ALTER_CONFIGS, &request).await?;
    let result = response.responses.first().context("no result in the response")?;
    ensure!(result.error_code == 0, "{name}={value}: {result:?}");
    Ok(())
}

/// Deletes a topic.
pub async fn delete(bootstrap: &str, name: &str) -> Result<()> {
    let request = DeleteTopicsRequest::default()
        .with_topic_names(vec![topic_name(name)])
        .with_timeout_ms(ADMIN_TIMEOUT_MS);
    let mut client = RawClient::connect(bootstrap).await?;
    let response = client.call(version::DELETE_TOPICS, &request).await?;
    let result = response.responses.first().context("no topic in the response")?;
    ensure!(result.error_code == 0, "delete {name}: error {}", result.error_code);
    Ok(())
}

/// Requests the metadata of all topics; returns the length of the response.
pub async fn all_metadata_bytes(client: &mut RawClient) -> Result<usize> {
    let frame = client.frame(version::METADATA, &MetadataRequest::default().with_topics(None))?;
    client.send_bytes(&frame).await?;
    Ok(client.receive_frame().await?.len())
}

/// The node id of a partition's leader, as a broker shows it to clients of its zone.
pub async fn leader(client: &mut RawClient, topic: &str, partition: i32) -> Result<i32> {
    let requested = MetadataRequestTopic::default().with_name(Some(topic_name(topic)));
    let request = MetadataRequest::default().with_topics(Some(vec![requested]));
    let response = client.call(version::METADATA, &request).await?;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let found = partitions.find(|found| found.partition_index == partition);
    let found = found.with_context(|| format!("no {topic}-{partition} in the response"))?;
    ensure!(found.error_code == 0, "leader of {topic}-{partition}: error {}", found.error_code);
    Ok(found.leader_id.0)
}

/// Requests all configs of topics, which must exist.
pub async fn describe_configs(client: &mut RawClient, topics: &[String]) -> Result<()> {
    /// The resource type of topics.
    const TOPIC: i8 = 2;
    let resources = topics.iter().map(|name| {
        DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(StrBytes::from_string(name.clone()))
            .with_configuration_keys(None)
    });
    let request = DescribeConfigsRequest::default().with_resources(resources.collect());
    let response = client.call(version::DESCRIBE_CONFIGS, &request).await?;
    ensure!(response.results.len() == topics.len(), "{} results", response.results.len());
    for topic in response.results {
        ensure!(topic.error_code == 0 && !topic.configs.is_empty(), "{topic:?}");
    }
    Ok(())
}

/// Producer id, epoch and sequence of an idempotent producer's batch.
#[derive(Clone, Copy, Debug)]
pub struct ProducerSequence {
    /// The producer id.
    pub producer_id: i64,
    /// Its epoch.
    pub epoch: i16,
    /// The sequence of the batch's first record.
    pub sequence: i32,
}

/// One uncompressed record batch of these values.
pub fn batch(values: &[String], timestamp: i64, from: Option<ProducerSequence>) -> Result<Bytes> {
    let records: Vec<Record> = values
        .iter()
        .enumerate()
        .map(|(index, value)| Record {
            transactional: false,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: -1,
            producer_id: from.map_or(-1, |from| from.producer_id),
            producer_epoch: from.map_or(-1, |from| from.epoch),
            timestamp_type: TimestampType::Creation,
            offset: index as i64,
            // The encoder makes one batch of consecutive records with the same distance between
            // offset and sequence.
            sequence: from.map_or(-1, |from| from.sequence).wrapping_add(index as i32),
            timestamp,
            key: None,
            value: Some(Bytes::from(value.clone())),
            headers: Default::default(),
        })
        .collect();
    let mut bytes = BytesMut::new();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut bytes, &records, &options)?;
    Ok(bytes.freeze())
}

/// The same batch as part of a transaction.
pub fn as_transactional(batch: &[u8]) -> Bytes {
    let mut bytes = batch.to_vec();
    bytes[22] |= 0x10;
    let checksum = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
    bytes.into()
}

/// A produce request of one batch for one partition, acks=all.
pub fn produce_request(topic: &str, partition: i32, batch: Bytes) -> ProduceRequest {
    let data = PartitionProduceData::default().with_index(partition).with_records(Some(batch));
    let topic =
        TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]);
    ProduceRequest::default()
        .with_transactional_id(None)
        .with_acks(-1)
        .with_timeout_ms(PRODUCE_TIMEOUT_MS)
        .with_topic_data(vec![topic])
}

/// Sends a request of [`produce_request`] on a new connection. Returns the error code and the base offset.
pub async fn produce_one(bootstrap: &str, request: &ProduceRequest) -> Result<(i16, i64)> {
    let response = RawClient::connect(bootstrap).await?.call(version::PRODUCE, request).await?;
    let partition = response.responses.first().and_then(|topic| topic.partition_responses.first());
    let partition = partition.context("no partition in the response")?;
    Ok((partition.error_code, partition.base_offset))
}

/// A fetch of one partition that does not wait.
pub fn fetch_request(topic: &str, partition: i32, offset: i64) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_partition(partition)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(FETCH_BYTES);
    let topic =
        FetchTopic::default().with_topic(topic_name(topic)).with_partitions(vec![partition]);
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(0)
        .with_min_bytes(0)
        .with_max_bytes(FETCH_BYTES)
        .with_session_epoch(-1)
        .with_topics(vec![topic])
}

/// Whether a last stable offset is below its log end.
pub async fn has_open_transaction(bootstrap: &str, topic: &str, partitions: i32) -> Result<bool> {
    let mut client = RawClient::connect(bootstrap).await?;
    for partition in 0..partitions {
        let end = end(&mut client, topic, partition).await?;
        let response = client.call(version::FETCH, &fetch_request(topic, partition, end)).await?;
        let found = response.responses.first().and_then(|topic| topic.partitions.first());
        if found.context("no partition in the response")?.last_stable_offset < end {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The log end of a partition.
pub async fn end(client: &mut RawClient, topic: &str, partition: i32) -> Result<i64> {
    /// Kafka's number for the latest offset.
    const LATEST: i64 = -1;
    bound(client, topic, partition, LATEST).await
}

/// The log start of a partition.
pub async fn log_start(client: &mut RawClient, topic: &str, partition: i32) -> Result<i64> {
    /// Kafka's number for the earliest offset.
    const EARLIEST: i64 = -2;
    bound(client, topic, partition, EARLIEST).await
}

async fn bound(client: &mut RawClient, topic: &str, partition: i32, which: i64) -> Result<i64> {
    let asked =
        ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(which);
    let asked =
        ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(vec![asked]);
    let request =
        ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![asked]);
    let response = client.call(version::LIST_OFFSETS, &request).await?;
    let found = response
        .topics
        .first()
        .and_then(|topic| topic.partitions.first())
        .context("no partition in the response")?;
    ensure!(
        found.error_code == 0,
        "list offsets of {topic}-{partition}: error {}",
        found.error_code
    );
    Ok(found.offset)
}

/// Deletes the records of partition 0 below an offset. Returns the first remaining offset, and the error code.
pub async fn delete_records(
    client: &mut RawClient,
    topic: &str,
    offset: i64,
) -> Result<(i64, i16)> {
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(offset);
    let topic =
        DeleteRecordsTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
    let request =
        DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(ADMIN_TIMEOUT_MS);
    let response = client.call(version::DELETE_RECORDS, &request).await?;
    let result = response.topics.first().and_then(|topic| topic.partitions.first());
    let result = result.context("no partition in the response")?;
    Ok((result.low_watermark, result.error_code))
}

/// The content of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionContent {
    /// The bytes of all record batches, as received.
    pub bytes: Vec<u8>,
    /// Offset, timestamp and value of each record.
    pub records: Vec<(i64, i64, String)>,
    /// The log end when reading began.
    pub end: i64,
}

/// Reads the first `partitions` partitions of a topic.
pub async fn read_all(
    bootstrap: &str,
    topic: &str,
    partitions: i32,
) -> Result<BTreeMap<i32, PartitionContent>> {
    let mut log = BTreeMap::new();
    for partition in 0..partitions {
        log.insert(partition, read(bootstrap, topic, partition).await?);
    }
    Ok(log)
}

/// Reads a partition from offset 0 to its end.
pub async fn read(bootstrap: &str, topic: &str, partition: i32) -> Result<PartitionContent> {
    read_from(bootstrap, topic, partition, 0).await
}

/// Reads a partition from an offset to its end.
pub async fn read_from(
    bootstrap: &str,
    topic: &str,
    partition: i32,
    start: i64,
) -> Result<PartitionContent> {
    let mut client = RawClient::connect(bootstrap).await?;
    let mut content = PartitionContent {
        end: end(&mut client, topic, partition).await?,
        ..PartitionContent::default()
    };
    let mut offset = start;
    let begin = Instant::now();
    while offset < content.end {
        let asked = Instant::now();
        let response =
            client.call(version::FETCH, &fetch_request(topic, partition, offset)).await?;
        ensure!(response.error_code == 0, "fetch: error {}", response.error_code);
        let part = response
            .responses
            .first()
            .and_then(|topic| topic.partitions.first())
            .context("no partition in the response")?;
        if part.error_code == NOT_LEADER && begin.elapsed() < SOON {
            delay(SENT_AWAY_PAUSE).await;
            continue;
        }
        ensure!(
            part.error_code == 0,
            "fetch {topic}-{partition}@{offset}: error {}",
            part.error_code
        );
        let mut bytes = whole_batches(part.records.clone().unwrap_or_default());
        let waited = asked.elapsed();
        if bytes.is_empty() && waited >= BLOCKS_WAIT && begin.elapsed() < 5 * SOON {
            continue;
        }
        ensure!(
            !bytes.is_empty(),
            "fetch {topic}-{partition}@{offset}: nothing below the log end, after {waited:?}"
        );
        content.bytes.extend_from_slice(&bytes);
        // Key compaction can remove the last records of a batch.
        let (last, _) = ottla_wire::batch::walk(&bytes).last().context("no batch")??;
        offset = last.base_offset + i64::from(last.last_offset_delta) + 1;
        for set in codecs::decode_all(&mut bytes)? {
            for record in set.records {
                let value = record.value.unwrap_or_default();
                let value = String::from_utf8_lossy(&value).into_owned();
                content.records.push((record.offset, record.timestamp, value));
            }
        }
    }
    Ok(content)
}

/// Drops a batch that was cut at the end of a response, as Kafka may do.
pub(crate) fn whole_batches(bytes: Bytes) -> Bytes {
    /// Base offset and length, which the length does not count.
    const PREFIX: usize = 12;
    let mut whole = 0;
    while let Some(length) = bytes.get(whole + 8..whole + PREFIX) {
        let length = u32::from_be_bytes([length[0], length[1], length[2], length[3]]) as usize;
        if whole + PREFIX + length > bytes.len() {
            break;
        }
        whole += PREFIX + length;
    }
    bytes.slice(..whole)
}

//! The applications of these tests: librdkafka writes, reads and commits as on any cluster. The calls block.

use std::collections::BTreeSet;
use std::ops::Range;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::protocol::StrBytes;
use ottla_tests::committed::client_config;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::SOON;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::message::{Header, Headers, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Message, Offset, TopicPartitionList};

const GROUP: &str = "billing";

/// All that a consumer sees of a record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObservedRecord {
    pub partition: i32,
    pub offset: i64,
    pub value: String,
    timestamp: Option<i64>,
    key: Option<Vec<u8>>,
    headers: Vec<(String, Option<Vec<u8>>)>,
}

/// The values `NAME-NUMBER`.
pub fn numbered(name: &str, numbers: Range<usize>) -> Vec<String> {
    numbers.map(|number| format!("{name}-{number}")).collect()
}

/// A new idempotent producer with further settings.
pub fn producer(bootstrap: &str, settings: &[(&str, &str)]) -> Result<BaseProducer> {
    let mut config = client_config(bootstrap);
    config.set("enable.idempotence", "true");
    for (name, value) in settings {
        config.set(*name, *value);
    }
    Ok(config.create()?)
}

/// A new producer that is ready for transactions, which outlast the faults of a test.
pub fn transactional(bootstrap: &str) -> Result<BaseProducer> {
    let settings = [("transactional.id", "shop"), ("transaction.timeout.ms", "600000")];
    let producer = producer(bootstrap, &settings)?;
    producer.init_transactions(SOON)?;
    Ok(producer)
}

/// Sends records with a key and a header, and waits for the responses.
pub fn send(producer: &BaseProducer, topic: &str, partition: i32, values: &[String]) -> Result<()> {
    for value in values {
        let headers = OwnedHeaders::new().insert(Header { key: "origin", value: Some(topic) });
        let record = BaseRecord::to(topic).partition(partition).key("key").payload(value);
        producer.send(record.headers(headers)).map_err(|(error, _)| error)?;
    }
    Ok(producer.flush(SOON)?)
}

/// The same with a new producer.
pub fn write(bootstrap: &str, topic: &str, partition: i32, values: &[String]) -> Result<()> {
    send(&producer(bootstrap, &[])?, topic, partition, values)
}

fn consumer(bootstrap: &str) -> Result<BaseConsumer> {
    let mut config = client_config(bootstrap);
    config.set("group.id", GROUP).set("enable.auto.commit", "false");
    config.set("enable.partition.eof", "true").set("fetch.wait.max.ms", "10");
    Ok(config.set("check.crcs", "true").set("isolation.level", "read_committed").create()?)
}

/// The committed records of a topic, by partition and offset.
pub fn read(bootstrap: &str, topic: &str) -> Result<Vec<ObservedRecord>> {
    let consumer = consumer(bootstrap)?;
    let metadata = consumer.fetch_metadata(Some(topic), SOON)?;
    let partitions = metadata.topics().iter().flat_map(|topic| topic.partitions());
    let mut unfinished: BTreeSet<i32> = partitions.map(|partition| partition.id()).collect();
    ensure!(!unfinished.is_empty(), "{bootstrap} has no topic {topic}");
    let mut assigned = TopicPartitionList::new();
    for partition in &unfinished {
        assigned.add_partition_offset(topic, *partition, Offset::Beginning)?;
    }
    consumer.assign(&assigned)?;
    let mut records = Vec::new();
    while !unfinished.is_empty() {
        match consumer.poll(SOON).with_context(|| format!("{topic} has no end"))? {
            Err(KafkaError::PartitionEOF(partition)) => drop(unfinished.remove(&partition)),
            polled => records.push(consumed(&polled?)),
        }
    }
    records.sort();
    Ok(records)
}

fn consumed(record: &impl Message) -> ObservedRecord {
    let headers = record.headers().into_iter().flat_map(Headers::iter);
    let headers = headers.map(|header| (header.key.to_owned(), header.value.map(<[u8]>::to_vec)));
    ObservedRecord {
        partition: record.partition(),
        offset: record.offset(),
        value: String::from_utf8_lossy(record.payload().unwrap_or_default()).into_owned(),
        timestamp: record.timestamp().to_millis(),
        key: record.key().map(<[u8]>::to_vec),
        headers: headers.collect(),
    }
}

/// The committed values of a topic, by partition and offset.
pub fn values(bootstrap: &str, topic: &str) -> Result<Vec<String>> {
    Ok(read(bootstrap, topic)?.into_iter().map(|record| record.value).collect())
}

/// Fails unless two clusters have the same records in a topic. Returns their values.
pub fn same_values(source: &str, mirror: &str, topic: &str) -> Result<Vec<String>> {
    let originals = read(source, topic)?;
    let copies = read(mirror, topic)?;
    let difference = originals.iter().zip(&copies).find(|(original, copy)| original != copy);
    ensure!(difference.is_none(), "{topic} differs: {difference:?}");
    ensure!(copies.len() == originals.len(), "{topic}: {} of {}", copies.len(), originals.len());
    Ok(copies.into_iter().map(|record| record.value).collect())
}

/// The names of a cluster's topics, without the internal ones.
pub fn topics(bootstrap: &str) -> Result<Vec<String>> {
    let metadata = consumer(bootstrap)?.fetch_metadata(None, SOON)?;
    let names = metadata.topics().iter().map(|topic| topic.name().to_owned());
    let mut names: Vec<String> = names.filter(|name| !name.starts_with("__")).collect();
    names.sort();
    Ok(names)
}

/// Commits an offset of partition 0 for the group of these tests.
pub fn commit(bootstrap: &str, topic: &str, offset: i64) -> Result<()> {
    let mut offsets = TopicPartitionList::new();
    offsets.add_partition_offset(topic, 0, Offset::Offset(offset))?;
    Ok(consumer(bootstrap)?.commit(&offsets, CommitMode::Sync)?)
}

/// That group's offset in partition 0.
pub fn committed(bootstrap: &str, topic: &str) -> Result<Option<i64>> {
    let mut wanted = TopicPartitionList::new();
    wanted.add_partition(topic, 0);
    let found = consumer(bootstrap)?.committed_offsets(wanted, SOON)?;
    let offset = found.find_partition(topic, 0).and_then(|partition| partition.offset().to_raw());
    Ok(offset.filter(|offset| *offset >= 0))
}

/// The effective `retention.ms` of a topic.
pub async fn retention_ms(bootstrap: &str, topic: &str) -> Result<i64> {
    /// The resource type of topics.
    const TOPIC: i8 = 2;
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configuration_keys(Some(vec!["retention.ms".into()]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let mut client = RawClient::connect(bootstrap).await?;
    let response = client.call(version::DESCRIBE_CONFIGS, &request).await?;
    let config = response.results.iter().flat_map(|result| &result.configs).next();
    let value = config.and_then(|config| config.value.as_ref());
    Ok(value.with_context(|| format!("no retention in {response:?}"))?.parse()?)
}

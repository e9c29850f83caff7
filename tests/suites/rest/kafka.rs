//! librdkafka on the other side.

use anyhow::{Context, Result};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::SOON;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::OwnedMessage;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};

fn config(server: &Ottla, settings: &[(&str, &str)]) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", server.bootstrap());
    for (name, value) in settings {
        config.set(*name, *value);
    }
    config
}

pub fn producer(server: &Ottla, settings: &[(&str, &str)]) -> Result<BaseProducer> {
    Ok(config(server, settings).create()?)
}

pub fn consumer(server: &Ottla, group: &str) -> Result<BaseConsumer> {
    Ok(config(server, &[("group.id", group), ("auto.offset.reset", "earliest")]).create()?)
}

/// Writes values to partition 0.
pub fn write(producer: &BaseProducer, topic: &str, values: &[&str]) -> Result<()> {
    for value in values {
        producer
            .send(BaseRecord::<(), _>::to(topic).partition(0).payload(*value))
            .map_err(|(error, _)| error)?;
    }
    Ok(producer.flush(SOON)?)
}

/// Writes the JSON values 1 and 4 in transactions that commit, and 2 and 3 between them in one that aborts. With their
/// markers, they have the offsets 0 to 6.
pub fn write_transactions(server: &Ottla, topic: &str) -> Result<()> {
    let producer = producer(server, &[("transactional.id", topic)])?;
    producer.init_transactions(SOON)?;
    for values in [&["1"][..], &["2", "3"], &["4"]] {
        producer.begin_transaction()?;
        write(&producer, topic, values)?;
        match values.len() {
            1 => producer.commit_transaction(SOON)?,
            _ => producer.abort_transaction(SOON)?,
        }
    }
    Ok(())
}

/// Reads the first records of the first partitions.
pub fn read(
    server: &Ottla,
    topic: &str,
    partitions: i32,
    count: usize,
) -> Result<Vec<OwnedMessage>> {
    let consumer = consumer(server, "reader")?;
    let mut assignment = TopicPartitionList::new();
    for index in 0..partitions {
        assignment.add_partition_offset(topic, index, Offset::Beginning)?;
    }
    consumer.assign(&assignment)?;
    (0..count).map(|_| next(&consumer)).collect()
}

/// The next record. A poll that handles a rebalance has none.
pub fn next(consumer: &BaseConsumer) -> Result<OwnedMessage> {
    Ok((0..3).find_map(|_| consumer.poll(SOON)).context("no record")??.detach())
}

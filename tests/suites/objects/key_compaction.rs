//! Key compaction beside Apache Kafka, and its result as every client reads it.

use ottla_env::Clock;
use ottla_test_kit::batch::changed;
use ottla_test_kit::key_history::KeyHistory;
use ottla_test_kit::keyed::{self, KeyedRecord};
use ottla_tests::kafka::Kafka;
use ottla_wire::batch::{BATCH_HEADER_BYTES, Compression, walk};
use ottla_wire::compress::compress;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::message::Headers;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};

use super::*;

const CODECS: [Compression; 5] = [
    Compression::None,
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
    Compression::Zstd,
];
const CONFIGS: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0")];

async fn write(bootstrap: &str, records: &[KeyedRecord], codec: Compression) -> Result<i64> {
    let plain = keyed::encode(records);
    let body = compress(codec, None, plain[BATCH_HEADER_BYTES..].to_vec())?;
    let batch = changed(&plain, |bytes| {
        bytes.truncate(BATCH_HEADER_BYTES);
        bytes.extend(body);
        bytes[22] |= codec as u8;
    });
    let (request, wait) = (topic::produce_request(TOPIC, 0, batch), Wait::new("a leader", SOON));
    loop {
        match topic::produce_one(bootstrap, &request).await? {
            (0, offset) => return Ok(offset),
            (code, _) => wait.pause().await.with_context(|| format!("error {code}"))?,
        }
    }
}

/// All records, as librdkafka reads them.
fn consume(bootstrap: &str, isolation: &str) -> Result<Vec<(i64, KeyedRecord)>> {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", bootstrap)
        .set("group.id", "reader")
        .set("enable.auto.commit", "false");
    config
        .set("isolation.level", isolation)
        .set("enable.partition.eof", "true")
        .set("check.crcs", "true");
    let consumer: BaseConsumer = config.set("fetch.wait.max.ms", "10").create()?;
    let (mut partitions, mut found) = (TopicPartitionList::new(), Vec::new());
    partitions.add_partition_offset(TOPIC, 0, Offset::Beginning)?;
    consumer.assign(&partitions)?;
    let string =
        |bytes: Option<&[u8]>| bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    loop {
        let one = match consumer.poll(SOON).context("the end is not reached")? {
            Err(KafkaError::PartitionEOF(_)) => return Ok(found),
            one => one?,
        };
        let headers = one
            .headers()
            .into_iter()
            .flat_map(Headers::iter)
            .map(|header| (header.key.to_owned(), string(header.value)))
            .collect();
        let time = one.timestamp().to_millis().context("no timestamp")?;
        found.push((
            one.offset(),
            KeyedRecord { time, key: string(one.key()), value: string(one.payload()), headers },
        ));
    }
}

/// Writes a history that ends with a committed, an aborted and a committed transaction. Reads meanwhile.
async fn write_history(
    bootstrap: &str,
    time: i64,
    adapt: fn(&mut KeyedRecord),
) -> Result<KeyHistory> {
    topic::create_with(bootstrap, TOPIC, 1, &CONFIGS).await?;
    let (random, mut history) = (Random::seeded(SEED), KeyHistory::default());
    for (at, codec) in (0..150).zip(CODECS.into_iter().cycle()) {
        let mut records = history.draw(&random, time + 20 * at);
        records.iter_mut().for_each(adapt);
        let offset = write(bootstrap, &records, codec).await?;
        history.sent(records, Some(offset));
        if at % 30 == 0 {
            history.check(&consume(bootstrap, "read_committed")?).map_err(anyhow::Error::msg)?;
        }
    }
    let producer: BaseProducer = ClientConfig::new()
        .set("bootstrap.servers", bootstrap)
        .set("transactional.id", "writer")
        .create()?;
    producer.init_transactions(2 * SOON)?;
    for (offset, (key, commits)) in
        (history.end()..).step_by(2).zip([("k9", true), ("k9", false), ("k10", true)])
    {
        producer.begin_transaction()?;
        producer
            .send(BaseRecord::to(TOPIC).key(key).payload("of a transaction").timestamp(time))
            .map_err(|(error, _)| error)?;
        producer.flush(SOON)?;
        if commits {
            producer.commit_transaction(SOON)?;
            let value = Some("of a transaction".to_owned());
            history.sent(
                vec![KeyedRecord { time, key: Some(key.to_owned()), value, headers: vec![] }],
                Some(offset),
            );
        } else {
            producer.abort_transaction(SOON)?;
        }
    }
    Ok(history)
}

/// Waits until the history has these records. Further writes roll Kafka's segments.
async fn until_left(
    bootstrap: &str,
    history: &KeyHistory,
    expected: &[(i64, KeyedRecord)],
) -> Result<()> {
    let wait = Wait::new("key compaction", 3 * SOON);
    for isolation in ["read_uncommitted", "read_committed"] {
        while let mut read = consume(bootstrap, isolation)?
            && {
                read.retain(|(offset, _)| *offset < history.end());
                read != expected
            }
        {
            let roll = KeyedRecord {
                time: Clock::system().now().0,
                key: Some("roll".into()),
                ..KeyedRecord::default()
            };
            write(bootstrap, &[roll], Compression::None).await?;
            delay(Duration::from_millis(200)).await;
            wait.pause()
                .await
                .with_context(|| format!("{} records instead of {}", read.len(), expected.len()))?;
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn kafka_and_ottla_keep_the_same_records_in_the_same_batches() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("objects-compaction-kafka")?;
    let kafka = Kafka::start_with(
        &scratch,
        "log.cleaner.backoff.ms=100\nlog.cleaner.dedupe.buffer.size=4000000\n",
    )
    .await?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    let (time, mut batches) = (Clock::system().now().0 - 60_000, Vec::new());
    for bootstrap in [server.bootstrap(), kafka.bootstrap()] {
        let history = write_history(&bootstrap, time, |_| ()).await?;
        until_left(&bootstrap, &history, &history.latest()).await.context(bootstrap.clone())?;
        let bytes = topic::read(&bootstrap, TOPIC, 0).await?.bytes;
        let headers = walk(&bytes)
            .map(|batch| batch.unwrap().0)
            .filter(|one| one.record_count > 0 && one.base_offset < history.end());
        batches.push(
            headers
                .map(|one| {
                    (one.base_offset, one.last_offset_delta, one.record_count, one.compression())
                })
                .collect::<Vec<_>>(),
        );
    }
    ensure!(batches[0] == batches[1], "{batches:?}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn every_client_reads_a_compacted_topic_in_its_new_codec() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "java", "go", "python");
    let scratch = Scratch::new("objects-compaction-clients")?;
    let mut server = hasty(&scratch)?;
    server.start().await?;
    let bootstrap = server.bootstrap();
    // Some clients keep headers in a map, or have no null values in them.
    let history =
        write_history(&bootstrap, Clock::system().now().0 - 60_000, |one| one.headers.clear())
            .await?;
    topic::set_config(&bootstrap, Some(TOPIC), "compression.type", "lz4").await?;
    topic::set_config(&bootstrap, Some(TOPIC), "delete.retention.ms", "0").await?;
    let value = Some("value".to_owned());
    let last = KeyedRecord { time: 1, key: Some("last".into()), value, headers: Vec::new() };
    let last_offset = write(&bootstrap, std::slice::from_ref(&last), Compression::None).await?;
    server.succeed(&format!("topic purge {TOPIC}")).await?;
    server.kill().await?;
    server.start().await?;

    let mut expected = history.latest();
    expected.retain(|(_, one)| one.value.is_some());
    expected.push((last_offset, last));
    ensure!(consume(&bootstrap, "read_committed")? == expected);
    let bytes = topic::read(&bootstrap, TOPIC, 0).await?.bytes;
    let mut headers = walk(&bytes)
        .map(|batch| batch.unwrap().0)
        .filter(|one| one.record_count > 0 && !one.is_control());
    ensure!(headers.all(|one| one.compression() == Ok(Compression::Lz4)));
    let printed =
        server.ask_as_client(&format!("topic consume {TOPIC} --exit --print-key")).await?;
    ensure!(printed.lines().count() == expected.len(), "{printed}");
    let read =
        Read { bootstrap: &bootstrap, topic: TOPIC, partitions: 1, count: expected.len() as u64 };
    let reference = Client::Java.consume(&read).await?;
    for client in
        Client::ALL.into_iter().filter(|client| ![Client::Kcat, Client::Java].contains(client))
    {
        ensure!(
            client.consume(&read).await.with_context(|| client.name())? == reference,
            "{} reads something else",
            client.name()
        );
    }
    server.succeed("fsck --deep").await?;
    scratch.done();
    Ok(())
}

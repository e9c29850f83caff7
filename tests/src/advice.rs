//! The settings that `docs/clients.md` recommends, as the drivers take them.

use std::time::Duration;

use anyhow::Result;

use crate::driver::Client;
use crate::raw::{RawClient, version};
use crate::topic;

/// The median latency of the store that the page assumes.
pub const STORE_LATENCY: Duration = Duration::from_millis(100);
/// The low rate: 200 records a second.
pub const LOW_RATE_PAUSE: Duration = Duration::from_millis(5);

/// A recommendation for the producer of a library.
#[derive(Clone, Copy, Debug)]
pub struct Advice {
    /// The library.
    pub client: Client,
    /// The whole cell of the page's table.
    pub text: &'static str,
    /// The settings for [`Client::load`]. `records` is the most records in one call, where the library makes no batches.
    pub settings: &'static str,
    /// The settings of an application that nobody has tuned.
    pub untuned: &'static str,
}

const fn advice(client: Client, text: &'static str, settings: &'static str) -> Advice {
    let makes_batches = !matches!(client, Client::Kafkajs | Client::Rskafka);
    Advice { client, text, settings, untuned: if makes_batches { "" } else { "records=100" } }
}

/// The rows of the page's table. The drivers of Sarama and kafka-go always wait for all acknowledgements.
pub const PRODUCERS: [Advice; 11] = [
    advice(
        Client::Java,
        "`batch.size=1000000`, `linger.ms=100`, `buffer.memory=134217728`",
        "batch.size=1000000 linger.ms=100 buffer.memory=134217728",
    ),
    advice(Client::Confluent, "`linger.ms=100`", "linger.ms=100"),
    advice(
        Client::Confluent,
        "`enable.idempotence=true`, `linger.ms=100`",
        "linger.ms=100 enable.idempotence=true",
    ),
    advice(
        Client::KafkaPython,
        "`batch_size=1000000`, `linger_ms=100`",
        "batch_size=1000000 linger_ms=100",
    ),
    advice(
        Client::Aiokafka,
        "`max_batch_size=1000000`, `linger_ms=100`, `enable_idempotence=True`",
        "max_batch_size=1000000 linger_ms=100 enable_idempotence=true",
    ),
    advice(Client::FranzGo, "nothing", ""),
    advice(
        Client::Sarama,
        "`Producer.Idempotent = true`, `Producer.RequiredAcks = WaitForAll`, `Net.MaxOpenRequests = 1`",
        "Producer.Idempotent=true Net.MaxOpenRequests=1",
    ),
    advice(
        Client::KafkaGo,
        "`BatchSize: 10000`, `BatchTimeout: 500*time.Millisecond`, `RequiredAcks: kafka.RequireAll`",
        "BatchSize=10000 BatchTimeout=500ms",
    ),
    advice(
        Client::Kafkajs,
        "1 MB of records per `send`, `idempotent: true`",
        "records=1000 idempotent=true",
    ),
    advice(
        Client::Platformatic,
        "`producer.asStream({ batchSize: 1000, highWaterMark: 1000 })` for 1 KiB records, `idempotent: true`",
        "batchSize=1000 highWaterMark=1000 idempotent=true",
    ),
    advice(Client::Rskafka, "1 MB of records per `produce`", "records=1000"),
];

/// The settings of the page's table for consumers, by the names of Java.
pub const CONSUMER: &str =
    "fetch.min.bytes=100000 max.partition.fetch.bytes=4194304 group.protocol=consumer";

/// The records in the last batch of a topic's first partition. 0 if a fetch that does not wait returns no batch.
pub async fn last_batch_records(client: &mut RawClient, name: &str) -> Result<i64> {
    let end = topic::end(client, name, 0).await?;
    let request = topic::fetch_request(name, 0, (end - 1).max(0)).with_max_bytes(1);
    let response = client.call(version::FETCH, &request).await?;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let base = partitions.find_map(|found| found.records.as_ref()?.first_chunk());
    Ok(base.map_or(0, |base| end - i64::from_be_bytes(*base)))
}

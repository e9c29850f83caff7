//! `ottla topic produce` and `consume`: records from and to the terminal.

use std::collections::BTreeMap;
use std::io::{BufRead, Read, stdin};
use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use bytes::{Bytes, BytesMut};
use clap::Args;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{BrokerId, FetchRequest, ProduceRequest};
use kafka_protocol::records::{
    Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use ottla_env::Clock;
use ottla_wire::batch;
use ottla_wire::decompress::{self, OutputLimits, Scratch};
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::cli::target::NodeAddress;
use crate::client::kafka::{KafkaClient, topic_name};
use crate::client::topics::{EARLIEST, LATEST, check, leaders, offsets};
use crate::exit::Failure;
use crate::output::{OutputFormat, print_bytes};

/// The versions of the requests, all with topics by name.
mod version {
    pub const PRODUCE: i16 = 9;
    pub const FETCH: i16 = 12;
}

/// The time that a record has to be stored, in milliseconds.
const PRODUCE_TIMEOUT_MS: i32 = 30_000;
/// The time that a line waits for others, so that lines of a file share requests.
const LINGER: Duration = Duration::from_millis(5);
/// Bytes of records in a request, unless one has more. Topics take batches of a megabyte.
const PRODUCE_BYTES: usize = 512 << 10;
/// Bytes of a record besides its key and value, at most.
const RECORD_FIELDS_BYTES: usize = 32;
/// Lines that wait for a request.
const WAITING_LINES: usize = 10_000;
/// The time that a broker waits for records, in milliseconds.
const FETCH_WAIT_MS: i32 = 1_000;
const FETCH_BYTES: i32 = 8 << 20;

/// What `ottla topic produce` writes.
#[derive(Clone, Debug, Args)]
pub struct ProduceArgs {
    /// Topic name.
    name: String,
    /// Partition to write to [default: key hash as in the Java client, or round-robin]
    #[arg(short, long)]
    partition: Option<i32>,
    /// Split each line into key and value at the first TEXT [default: no key]
    #[arg(short, long, value_name = "TEXT")]
    key_separator: Option<String>,
    #[command(flatten)]
    address: NodeAddress,
}

/// What `ottla topic consume` reads.
#[derive(Clone, Debug, Args)]
pub struct ConsumeArgs {
    /// Topic name.
    name: String,
    /// Partition to read [default: all]
    #[arg(short, long)]
    partition: Option<i32>,
    /// Start position: `start`, `end` or an offset.
    #[arg(long, default_value = "start", value_parser = position)]
    from: Position,
    /// Exit after this many records.
    #[arg(short = 'n', long, value_name = "RECORDS")]
    count: Option<u64>,
    /// Exit at the log end instead of waiting for new records.
    #[arg(short, long)]
    exit: bool,
    #[command(flatten)]
    address: NodeAddress,
    /// Output format: `table` prints raw values, `json` one object per record.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// Where a consumer begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Position {
    /// At the log start or log end, by the timestamp that stands for it.
    At(i64),
    Offset(i64),
}

fn position(text: &str) -> Result<Position, &'static str> {
    match text {
        "start" => Ok(Position::At(EARLIEST)),
        "end" => Ok(Position::At(LATEST)),
        offset => {
            let offset = offset.parse().ok().filter(|offset| *offset >= 0);
            offset.map(Position::Offset).ok_or("expected start, end or an offset")
        }
    }
}

/// A record for programs. Bytes that are not text are replaced by `�`; the other form keeps them.
#[derive(Debug, Serialize)]
struct JsonRecord {
    partition: i32,
    offset: i64,
    /// In milliseconds since 1970.
    timestamp: i64,
    key: Option<String>,
    value: Option<String>,
    headers: BTreeMap<String, Option<String>>,
}

/// Writes the lines of standard input, each as a record, up to its end.
pub async fn produce(args: &ProduceArgs) -> Result<(), Failure> {
    let mut client = args.address.announced_broker().await?;
    let partitions = leaders(&mut client, &args.name).await?.len();
    let mut lines = lines_of_stdin()?;
    let (mut stored, mut turn) = (0_usize, 0_usize);
    while let Some(first) = lines.recv().await {
        let mut bytes = first.len() + RECORD_FIELDS_BYTES;
        let mut waiting = vec![first];
        while bytes < PRODUCE_BYTES {
            let Ok(Some(line)) = timeout(LINGER, lines.recv()).await else { break };
            bytes += line.len() + RECORD_FIELDS_BYTES;
            waiting.push(line);
        }
        let mut records: BTreeMap<i32, Vec<(Option<Bytes>, Bytes)>> = BTreeMap::new();
        for line in &waiting {
            let (key, value) = split(line, args.key_separator.as_deref());
            let spread = key.as_deref().map_or(turn, |key| hash(key) as usize & 0x7fff_ffff);
            let partition = args.partition.unwrap_or((spread % partitions.max(1)) as i32);
            records.entry(partition).or_default().push((key, value));
        }
        turn += 1;
        store(&mut client, &args.name, &records).await.map_err(|failure| {
            Failure::new(format!(
                "{failure}\nthe first {stored} lines are stored; later lines may or may not be"
            ))
        })?;
        stored += waiting.len();
    }
    Ok(())
}

/// The lines of standard input, read by a thread, because a terminal may keep it waiting for ever.
fn lines_of_stdin() -> Result<mpsc::Receiver<Vec<u8>>, Failure> {
    let (sender, lines) = mpsc::channel(WAITING_LINES);
    let read = move || {
        for line in stdin().lock().split(b'\n') {
            let Ok(line) = line else { return };
            if sender.blocking_send(line).is_err() {
                return;
            }
        }
    };
    thread::Builder::new()
        .name("stdin".to_owned())
        .spawn(read)
        .context("cannot read standard input")?;
    Ok(lines)
}

/// Divides a line into key and value. A line without the separator is a value.
fn split(line: &[u8], separator: Option<&str>) -> (Option<Bytes>, Bytes) {
    let separator = separator.unwrap_or_default().as_bytes();
    let at = match separator {
        [] => None,
        _ => line.windows(separator.len()).position(|window| window == separator),
    };
    match at {
        None => (None, Bytes::copy_from_slice(line)),
        Some(at) => {
            let value = Bytes::copy_from_slice(&line[at + separator.len()..]);
            (Some(Bytes::copy_from_slice(&line[..at])), value)
        }
    }
}

/// The hash that chooses the partition of a key in Kafka's clients: MurmurHash2 with the seed of
/// `org.apache.kafka.common.utils.Utils.murmur2`.
fn hash(key: &[u8]) -> u32 {
    const MULTIPLIER: u32 = 0x5bd1_e995;
    let mut hash = 0x9747_b28c ^ key.len() as u32;
    let (words, rest) = key.as_chunks::<4>();
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(MULTIPLIER);
        let word = (word ^ (word >> 24)).wrapping_mul(MULTIPLIER);
        hash = hash.wrapping_mul(MULTIPLIER) ^ word;
    }
    if !rest.is_empty() {
        for (at, byte) in rest.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * at);
        }
        hash = hash.wrapping_mul(MULTIPLIER);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(MULTIPLIER);
    hash ^ (hash >> 15)
}

/// Stores keys and values in their partitions.
async fn store(
    client: &mut KafkaClient,
    name: &str,
    records: &BTreeMap<i32, Vec<(Option<Bytes>, Bytes)>>,
) -> Result<(), Failure> {
    let timestamp = Clock::system().now().0;
    let mut partitions = Vec::new();
    for (partition, records) in records {
        let records = records.iter().zip(0..).map(|((key, value), index)| Record {
            transactional: false,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: -1,
            producer_id: -1,
            producer_epoch: -1,
            timestamp_type: TimestampType::Creation,
            offset: index,
            // The encoder wants the same distance to the offset in all records of a batch.
            sequence: index as i32 - 1,
            timestamp,
            key: key.clone(),
            value: Some(value.clone()),
            headers: Default::default(),
        });
        let records: Vec<_> = records.collect();
        let mut batch = BytesMut::new();
        let options = RecordEncodeOptions { version: 2, compression: Compression::None };
        RecordBatchEncoder::encode(&mut batch, &records, &options)?;
        let data = PartitionProduceData::default().with_index(*partition);
        partitions.push(data.with_records(Some(batch.freeze())));
    }
    let topic =
        TopicProduceData::default().with_name(topic_name(name)).with_partition_data(partitions);
    let request = ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(PRODUCE_TIMEOUT_MS)
        .with_topic_data(vec![topic]);
    let response = client.call(version::PRODUCE, &request).await?;
    for partition in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
        check(name, partition.error_code, partition.error_message.as_deref())?;
    }
    Ok(())
}

/// Prints the records of a topic.
pub async fn consume(args: &ConsumeArgs) -> Result<(), Failure> {
    let mut client = args.address.broker().await?;
    let mut partitions = leaders(&mut client, &args.name).await?;
    partitions.retain(|partition, _| args.partition.is_none_or(|wanted| wanted == *partition));
    if partitions.is_empty() {
        return Err(Failure::new(format!(
            "topic {}: no such partition; see `ottla topic describe`",
            args.name
        )));
    }
    let mut positions = match args.from {
        Position::At(time) => offsets(&mut client, &args.name, partitions.keys(), time).await?,
        Position::Offset(offset) => {
            partitions.keys().map(|partition| (*partition, offset)).collect()
        }
    };
    let mut left = args.count.unwrap_or(u64::MAX);
    while left > 0 && !positions.is_empty() {
        let request = fetch_request(&args.name, &positions);
        let response = client.call(version::FETCH, &request).await?;
        check(&args.name, response.error_code, None)?;
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            check(&args.name, data.error_code, None)?;
            let partition = data.partition_index;
            let Some(position) = positions.get_mut(&partition) else { continue };
            for batch in batch::walk(&data.records.unwrap_or_default()) {
                let (header, bytes) = batch.context("a record batch is corrupt")?;
                let mut text = Vec::new();
                for record in read(bytes, header.is_control())? {
                    if record.offset >= *position && left > 0 {
                        write_record(&mut text, partition, &record, args.output)?;
                        left -= 1;
                    }
                }
                if !print_bytes(&text)? {
                    return Ok(());
                }
                *position = header.base_offset + i64::from(header.last_offset_delta) + 1;
            }
            if args.exit && *position >= data.high_watermark {
                positions.remove(&partition);
            }
        }
    }
    Ok(())
}

fn fetch_request(name: &str, positions: &BTreeMap<i32, i64>) -> FetchRequest {
    let partitions = positions.iter().map(|(partition, position)| {
        FetchPartition::default()
            .with_partition(*partition)
            .with_fetch_offset(*position)
            .with_partition_max_bytes(FETCH_BYTES)
    });
    let topic =
        FetchTopic::default().with_topic(topic_name(name)).with_partitions(partitions.collect());
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(FETCH_WAIT_MS)
        .with_min_bytes(1)
        .with_max_bytes(FETCH_BYTES)
        .with_isolation_level(1)
        .with_session_epoch(-1)
        .with_topics(vec![topic])
}

/// The records of a batch. Transaction markers are none.
fn read(batch: &[u8], is_control: bool) -> Result<Vec<Record>, Failure> {
    if is_control {
        return Ok(Vec::new());
    }
    // The decoder trusts the counts of a batch. The broker has checked them before it stored it.
    let mut batch = Bytes::copy_from_slice(batch);
    let set = RecordBatchDecoder::decode_with_custom_compression(&mut batch, Some(decompressed));
    Ok(set.context("a record batch is corrupt")?.records)
}

fn decompressed(body: &mut Bytes, codec: Compression) -> anyhow::Result<Bytes> {
    let codec = match codec {
        Compression::None => batch::Compression::None,
        Compression::Gzip => batch::Compression::Gzip,
        Compression::Snappy => batch::Compression::Snappy,
        Compression::Lz4 => batch::Compression::Lz4,
        Compression::Zstd => batch::Compression::Zstd,
    };
    let body = std::mem::take(body);
    let (mut scratch, mut plain) = (Scratch::default(), Vec::new());
    decompress::plain(codec, &body[..], OutputLimits::full(body.len()), &mut scratch)?
        .read_to_end(&mut plain)?;
    Ok(plain.into())
}

fn write_record(
    out: &mut Vec<u8>,
    partition: i32,
    record: &Record,
    output: OutputFormat,
) -> Result<(), Failure> {
    match output {
        OutputFormat::Table => out.extend_from_slice(record.value.as_deref().unwrap_or_default()),
        OutputFormat::Json => {
            let text = |bytes: &Option<Bytes>| {
                bytes.as_ref().map(|bytes| String::from_utf8_lossy(bytes).into_owned())
            };
            let headers =
                record.headers.iter().map(|(name, value)| (name.to_string(), text(value)));
            let record = JsonRecord {
                partition,
                offset: record.offset,
                timestamp: record.timestamp,
                key: text(&record.key),
                value: text(&record.value),
                headers: headers.collect(),
            };
            serde_json::to_writer(&mut *out, &record)
                .context("cannot encode the record as JSON")?;
        }
    }
    out.push(b'\n');
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those of Kafka's own test, `UtilsTest.testMurmur2`.
    #[test]
    fn keys_have_the_hash_of_other_clients() {
        for (key, expected) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(hash(key.as_bytes()) as i32, expected, "{key}");
        }
    }

    #[test]
    fn lines_are_divided_at_the_first_separator() {
        let parts = |line: &str, separator| {
            let (key, value) = split(line.as_bytes(), separator);
            let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
            (key.as_ref().map(text), text(&value))
        };
        assert_eq!(parts("a: b: c", Some(": ")), (Some("a".to_owned()), "b: c".to_owned()));
        assert_eq!(parts("a: b", None), (None, "a: b".to_owned()));
        assert_eq!(parts("abc", Some(": ")), (None, "abc".to_owned()));
    }
}

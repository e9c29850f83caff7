//! `ottla topic consume --decode`: keys and values as JSON, by the schemas that they name.
//!
//! A record that cannot be decoded is reported on standard error, and printed as it is.

use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use ottla_cli_kit::output::{print_error, printable};
use ottla_cli_kit::target::{NodeAddress, RegistryFlag};
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::limits::{
    CACHED_SCHEMA_BYTES_MAX, DECODE_WARNINGS_MAX, SCHEMA_FAILURE_REUSE, UNDECODED_BYTES_MAX,
};
use ottla_client::reader::TopicReader;
use ottla_client::registry::RegistryClient;
use ottla_schemas::framing::{self, RecordPart};
use ottla_schemas::{Schema, SchemaKey};
use ottla_wire::fetched::FetchedRecord;
use tokio::time::Instant;

/// The memory of a cache entry or of a copied record, beside its content.
const ENTRY_BYTES: usize = 256;

/// The flags that turn decoding on.
#[derive(Clone, Debug, Args)]
pub struct DecodeArgs {
    /// Print values, and keys that name a schema, as JSON. `--decode=key` or `--decode=value`
    /// chooses one of them.
    #[arg(
        long,
        value_name = "PARTS",
        value_enum,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "all",
        hide_possible_values = true,
        alias = "use-schema-registry"
    )]
    decode: Option<DecodedParts>,
    #[command(flatten)]
    registry: RegistryFlag,
}

impl DecodeArgs {
    /// Finds the registry. Without `--decode` it sends no request.
    pub async fn decoder(
        &self,
        address: &NodeAddress,
        topic: &str,
    ) -> Result<Option<TopicDecoder>, Failure> {
        let Some(parts) = self.decode else { return Ok(None) };
        Ok(Some(TopicDecoder {
            registry: self.registry.client(address).await?,
            topic: topic.to_owned(),
            parts,
            answers: BTreeMap::new(),
            answer_bytes: 0,
            warnings: 0,
        }))
    }
}

/// The parts of records that are decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DecodedParts {
    All,
    Key,
    Value,
}

/// The JSON of a key or value, or the reason why it has none. `None` if nobody has asked for it.
pub type DecodedText = Option<Result<String, String>>;

/// The outcome of decoding a record.
#[derive(Debug, Default)]
pub struct DecodedKeyValue {
    pub key: DecodedText,
    pub value: DecodedText,
}

/// The registry's answer about a schema.
struct SchemaAnswer {
    schema: Result<Schema, String>,
    received: Instant,
}

/// Decodes the records of one topic.
pub struct TopicDecoder {
    registry: RegistryClient,
    topic: String,
    parts: DecodedParts,
    /// By side too, since the subjects of keys and values can be in different contexts.
    answers: BTreeMap<(RecordPart, SchemaKey), SchemaAnswer>,
    answer_bytes: usize,
    warnings: usize,
}

/// Fetches once, and passes each record to `accept` until that returns `false`.
pub async fn poll_decoded(
    reader: &mut TopicReader,
    client: &mut ClusterClient,
    decoder: Option<&mut TopicDecoder>,
    mut accept: impl FnMut(i32, &FetchedRecord<'_>, &DecodedKeyValue) -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let Some(decoder) = decoder else {
        let plain = DecodedKeyValue::default();
        let polled = reader.poll(client, |partition, record| accept(partition, record, &plain));
        return polled.await.map(drop);
    };
    // The reader cannot wait for the registry, so the records are copied first.
    let mut copies = Vec::new();
    let mut bytes = 0;
    let polled = reader.poll(client, |partition, record| {
        let copy = CopiedRecord::new(partition, record);
        bytes += copy.memory_bytes();
        copies.push(copy);
        Ok(bytes < UNDECODED_BYTES_MAX)
    });
    let polled = polled.await;
    for copy in &copies {
        let record = copy.record();
        let decoded = decoder.decode(copy.partition, &record).await;
        if !accept(copy.partition, &record, &decoded)? {
            return Ok(());
        }
    }
    polled.map(drop)
}

impl TopicDecoder {
    async fn decode(&mut self, partition: i32, record: &FetchedRecord<'_>) -> DecodedKeyValue {
        let mut decoded = DecodedKeyValue::default();
        if self.parts != DecodedParts::Value {
            decoded.key = self.decode_side(RecordPart::Key, record).await;
        }
        if self.parts != DecodedParts::Key {
            decoded.value = self.decode_side(RecordPart::Value, record).await;
        }
        for (side, text) in [("key", &decoded.key), ("value", &decoded.value)] {
            if let Some(Err(reason)) = text {
                self.warn(&format!(
                    "topic {}, partition {partition}, offset {}: the {side} is not decoded: {reason}",
                    self.topic, record.offset
                ));
            }
        }
        decoded
    }

    async fn decode_side(&mut self, side: RecordPart, record: &FetchedRecord<'_>) -> DecodedText {
        let data = if side == RecordPart::Key { record.key } else { record.value }?;
        let header = record.headers.iter().rfind(|(name, _)| *name == side.schema_header());
        let header = header.and_then(|(_, value)| *value);
        let key = framing::key_of(data, header);
        // Keys are often plain text or numbers, and a small 64-bit number begins like the id 0.
        let is_plain = !matches!(key, Ok(SchemaKey::Guid(_) | SchemaKey::Id(1..)));
        if is_plain && side == RecordPart::Key && self.parts == DecodedParts::All {
            return None;
        }
        Some(match key {
            Ok(key) => self.schema(side, key).await.decode(data, header),
            Err(error) => Err(error.to_string()),
        })
    }

    async fn schema(&mut self, side: RecordPart, key: SchemaKey) -> &SchemaAnswer {
        let is_usable = |answer: &SchemaAnswer| {
            answer.schema.is_ok() || answer.received.elapsed() < SCHEMA_FAILURE_REUSE
        };
        if !self.answers.get(&(side, key)).is_some_and(is_usable) {
            let subject = side.subject(&self.topic);
            let schema = self.registry.parsed(key, Some(&subject)).await;
            let schema = schema.map_err(|failure| failure.to_string());
            let bytes =
                ENTRY_BYTES + schema.as_ref().map_or_else(String::len, Schema::memory_bytes);
            if self.answer_bytes + bytes > CACHED_SCHEMA_BYTES_MAX {
                self.answers.clear();
                self.answer_bytes = 0;
            }
            self.answer_bytes += bytes;
            self.answers.insert((side, key), SchemaAnswer { schema, received: Instant::now() });
        }
        &self.answers[&(side, key)]
    }

    fn warn(&mut self, text: &str) {
        if self.warnings < DECODE_WARNINGS_MAX {
            print_error(&format!("warning: {}", printable(text)));
        } else if self.warnings == DECODE_WARNINGS_MAX {
            print_error("warning: more records are not decoded; `-o json` has the reason of each");
        }
        self.warnings = self.warnings.saturating_add(1);
    }
}

impl SchemaAnswer {
    fn decode(&self, data: &[u8], header: Option<&[u8]>) -> Result<String, String> {
        let schema = self.schema.as_ref().map_err(String::clone)?;
        framing::decode(schema, data, header).map_err(|error| error.to_string())
    }
}

/// A record that outlives its batch.
struct CopiedRecord {
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<CopiedHeader>,
}

struct CopiedHeader {
    name: Vec<u8>,
    value: Option<Vec<u8>>,
}

impl CopiedRecord {
    fn new(partition: i32, record: &FetchedRecord<'_>) -> Self {
        let headers = record.headers.iter().map(|(name, value)| CopiedHeader {
            name: name.to_vec(),
            value: value.map(<[u8]>::to_vec),
        });
        Self {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            headers: headers.collect(),
        }
    }

    fn record(&self) -> FetchedRecord<'_> {
        let headers = self.headers.iter().map(|header| (&header.name[..], header.value.as_deref()));
        FetchedRecord {
            offset: self.offset,
            timestamp: self.timestamp,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: headers.collect(),
        }
    }

    fn memory_bytes(&self) -> usize {
        let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers = self.headers.iter();
        let headers = headers
            .map(|header| size_of::<CopiedHeader>() + header.name.len() + length(&header.value));
        ENTRY_BYTES + length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }
}

//! The schemas of a page of records, read with the rights of its user.
//!
//! A scan cannot wait for the registry. It stops at a record whose schema it lacks, and notes the schemas that the rest
//! of that batch names. The request reads those, and the scan continues in the batches that it has fetched.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_registry::{RegistryResult, TopicSchemas};
use ottla_schemas::framing::{self, RecordPart};
use ottla_schemas::{Schema, SchemaKey};
use ottla_wire::fetched::FetchedRecord;
use schemars::JsonSchema;
use serde::Serialize;

/// The schemas that one request reads. A record that names a further one begins the next page.
const PAGE_SCHEMAS_MAX: usize = 32;

/// A schema as a record names it. The side selects the subject, and so the context of an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NamedSchema {
    side: RecordPart,
    key: SchemaKey,
}

/// A key or value that names a schema.
struct FramedField<'a> {
    schema: NamedSchema,
    data: &'a [u8],
    header: Option<&'a [u8]>,
}

impl<'a> FramedField<'a> {
    fn of(record: &FetchedRecord<'a>, side: RecordPart) -> Option<Self> {
        let data = match side {
            RecordPart::Key => record.key?,
            RecordPart::Value => record.value?,
        };
        let header = record.headers.iter().rfind(|(name, _)| *name == side.schema_header());
        let header = header.and_then(|(_, value)| *value);
        // A small 64-bit number begins like the id 0.
        let key = framing::key_of(data, header).ok()?;
        let is_plain = matches!(key, SchemaKey::Id(..=0));
        (!is_plain).then_some(Self { schema: NamedSchema { side, key }, data, header })
    }
}

/// The schema of a key or value.
#[derive(Clone, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaOfRecord {
    id: i32,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    schema_type: &'static str,
    /// A subject that has it; the topic's own if possible.
    subject: Option<String>,
    /// Its version there.
    version: Option<i32>,
}

struct ReadSchema {
    description: SchemaOfRecord,
    parsed: Arc<Schema>,
}

/// A key or value after decoding.
pub(super) struct FieldDecoding {
    pub schema: Option<SchemaOfRecord>,
    /// The JSON, or the reason why there is none.
    pub json: Result<String, String>,
}

#[derive(Default)]
pub(super) struct PageSchemas {
    /// Each schema, or the reason why the user cannot have it.
    known: BTreeMap<NamedSchema, Result<ReadSchema, String>>,
    wanted: BTreeSet<NamedSchema>,
    is_full: bool,
}

impl PageSchemas {
    /// Whether all schemas of `record` are read. Otherwise they are noted, as far as the page has room.
    pub fn prepare(&mut self, record: &FetchedRecord<'_>) -> bool {
        let mut is_ready = true;
        for side in [RecordPart::Key, RecordPart::Value] {
            let Some(FramedField { schema, .. }) = FramedField::of(record, side) else { continue };
            if self.known.contains_key(&schema) {
                continue;
            }
            is_ready = false;
            if self.known.len() + self.wanted.len() < PAGE_SCHEMAS_MAX {
                self.wanted.insert(schema);
            } else if self.wanted.is_empty() {
                self.is_full = true;
            }
        }
        is_ready
    }

    /// Whether the scan waits for [`read_wanted`](Self::read_wanted).
    pub fn has_wanted(&self) -> bool {
        !self.wanted.is_empty()
    }

    /// Whether a record has named more schemas than a page reads.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Reads the noted schemas. A failure becomes the error of the records that need the schema.
    pub async fn read_wanted(&mut self, topic: &TopicSchemas<'_>) {
        while let Some(named) = self.wanted.pop_first() {
            let schema = read(topic, named).await;
            self.known.insert(named, schema.map_err(|error| error.message));
        }
    }

    /// Decodes one side of a prepared record. `None` if it names no schema.
    pub fn decode(&self, record: &FetchedRecord<'_>, side: RecordPart) -> Option<FieldDecoding> {
        let field = FramedField::of(record, side)?;
        Some(match self.known.get(&field.schema)? {
            Ok(schema) => FieldDecoding {
                schema: Some(schema.description.clone()),
                json: framing::decode(&schema.parsed, field.data, field.header)
                    .map_err(|error| error.to_string()),
            },
            Err(reason) => FieldDecoding { schema: None, json: Err(reason.clone()) },
        })
    }
}

async fn read(topic: &TopicSchemas<'_>, named: NamedSchema) -> RegistryResult<ReadSchema> {
    let registry = &topic.call;
    let subject = topic.subject(named.side);
    let found = registry.by_key(named.key, subject.as_ref()).await?;
    let used = registry.shown_use(&found, subject.as_ref()).filter(|_| !topic.is_shared);
    let description = SchemaOfRecord {
        id: found.id,
        schema_type: found.schema.format.name(),
        subject: used.map(|used| used.subject.to_string()),
        version: used.map(|used| used.version),
    };
    Ok(ReadSchema { description, parsed: registry.parsed(&found).await? })
}

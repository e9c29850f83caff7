//! The schemas of keys and values, from the registry and with the caller's rights there.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_http_server::{HttpError, HttpResult};
use ottla_registry::{
    LookUpOptions, NewSchema, RegisterOptions, RegistryCall, RegistryError, RegistryErrorKind,
    RegistryResult, SubjectName, SubjectVersion, VersionSelector, Visibility,
};
use ottla_schemas::framing::{self, RecordPart};
use ottla_schemas::{Schema, SchemaFormat, SchemaKey, WorkBudget};
use ottla_service::Caller;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::errors::{INVALID_SCHEMA, failure, unavailable};
use crate::formats::EmbeddedFormat;
use crate::state::RestBackend;

/// The way in which a request names a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemaSource {
    Id(i32),
    /// A version of the subject.
    Version(i32),
    /// The latest version of the subject.
    Latest,
    /// It is registered under the subject, unless that has it.
    Text(SchemaFormat, String),
}

/// The rule that gives a schema its subject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum WriteSubjectStrategy {
    /// TOPIC-key or TOPIC-value.
    #[default]
    #[serde(rename = "TOPIC_NAME")]
    Topic,
    /// The full name of the record or the message, or the title of a JSON Schema.
    #[serde(rename = "RECORD_NAME")]
    Record,
    /// The topic, a hyphen, and that name.
    #[serde(rename = "TOPIC_RECORD_NAME")]
    TopicAndRecord,
}

/// The schema that a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedSchema {
    pub source: SchemaSource,
    /// It replaces the strategy.
    pub subject: Option<String>,
    pub strategy: WriteSubjectStrategy,
    /// The format that the schema must have.
    pub format: Option<SchemaFormat>,
}

/// A registered schema by which records are written.
#[derive(Clone)]
pub struct WriterSchema {
    pub id: i32,
    pub subject: Arc<str>,
    /// `None` for an id that the subject does not have.
    pub version: Option<i32>,
    schema: Arc<Schema>,
}

impl WriterSchema {
    /// The format of its data.
    pub fn format(&self) -> EmbeddedFormat {
        EmbeddedFormat::of_schema(self.schema.format())
    }

    /// The bytes of a JSON value, behind the id of the schema.
    pub fn encode(&self, json: &[u8]) -> Result<Bytes, String> {
        let json = str::from_utf8(json).map_err(|error| error.to_string())?;
        let encoded = framing::encode_known_fields(&self.schema, self.id, json);
        encoded.map(Bytes::from).map_err(|error| error.to_string())
    }
}

/// Finds the schemas of a caller's writes to a topic.
pub struct WriterSchemas<'a> {
    backend: &'a RestBackend,
    caller: &'a Caller,
    topic: &'a str,
    /// The last results. Most records of a stream repeat a choice.
    recent: Vec<RecentChoice>,
}

struct RecentChoice {
    part: RecordPart,
    choice: WantedSchema,
    found: HttpResult<WriterSchema>,
}

impl<'a> WriterSchemas<'a> {
    /// The number of recent results: a few types of events, each with a key and a value.
    const RECENT_MAX: usize = 32;

    pub fn new(backend: &'a RestBackend, caller: &'a Caller, topic: &'a str) -> Self {
        Self { backend, caller, topic, recent: Vec::new() }
    }

    /// The schema of all keys or all values of a request in v2, if it names one.
    pub async fn of_batch(
        &self,
        part: RecordPart,
        source: Option<SchemaSource>,
        format: EmbeddedFormat,
    ) -> HttpResult<Option<WriterSchema>> {
        let Some(source) = source else { return Ok(None) };
        let format = format.schema_format();
        let choice =
            WantedSchema { source, subject: None, strategy: WriteSubjectStrategy::Topic, format };
        Box::pin(self.find(part, &choice)).await.map(Some)
    }

    /// The schema of one key or value.
    pub async fn of_record(
        &mut self,
        part: RecordPart,
        choice: &WantedSchema,
    ) -> HttpResult<WriterSchema> {
        let is_same = |recent: &&RecentChoice| recent.part == part && recent.choice == *choice;
        if let Some(recent) = self.recent.iter().find(is_same) {
            return recent.found.clone();
        }
        let found = Box::pin(self.find(part, choice)).await;
        self.recent.truncate(Self::RECENT_MAX - 1);
        self.recent.insert(0, RecentChoice { part, choice: choice.clone(), found: found.clone() });
        found
    }

    async fn find(&self, part: RecordPart, choice: &WantedSchema) -> HttpResult<WriterSchema> {
        let of_part = |error| of_registry(part, error);
        let registry = self.backend.registry.call(self.caller);
        let subject = self.subject(&registry, part, choice).await?;
        let numbered = |found: SubjectVersion| (found.id, Some(found.version), found.subject);
        let read = async |selector| registry.version(&subject, selector, Visibility::Live).await;
        let found = match &choice.source {
            SchemaSource::Id(id) => Ok((*id, None, subject.clone())),
            SchemaSource::Version(number) => {
                read(VersionSelector::Number(*number)).await.map(numbered)
            }
            SchemaSource::Latest => read(VersionSelector::Latest).await.map(numbered),
            SchemaSource::Text(format, text) => {
                register(&registry, &subject, NewSchema::new(*format, text)).await.map(numbered)
            }
        };
        let (id, version, subject) = found.map_err(of_part)?;
        let found = registry.by_key(SchemaKey::Id(id), Some(&subject)).await.map_err(of_part)?;
        let schema = registry.parsed(&found).await.map_err(of_part)?;
        if let Some(wanted) = choice.format.filter(|wanted| *wanted != schema.format()) {
            let reason =
                format!("schema {id} is {}, not {}", schema.format().name(), wanted.name());
            return Err(unusable(part, reason));
        }
        let used = found.uses.iter().find(|used| used.subject == subject);
        let version = version.or(used.map(|used| used.version));
        Ok(WriterSchema { id, subject: subject.to_string().into(), version, schema })
    }

    async fn subject(
        &self,
        registry: &RegistryCall<'_>,
        part: RecordPart,
        choice: &WantedSchema,
    ) -> HttpResult<SubjectName> {
        let of_part = |error| of_registry(part, error);
        if let Some(subject) = &choice.subject {
            return SubjectName::parse(subject).map_err(of_part);
        }
        let record_name = match (choice.strategy, &choice.source) {
            (WriteSubjectStrategy::Topic, _) => {
                return SubjectName::parse(&part.subject(self.topic)).map_err(of_part);
            }
            (_, SchemaSource::Id(id)) => {
                let found = registry.by_key(SchemaKey::Id(*id), None).await.map_err(of_part)?;
                registry.parsed(&found).await.map_err(of_part)?.record_name(&[0])
            }
            (_, SchemaSource::Text(format, text)) => {
                let format = *format;
                let text = text.clone();
                let parse = move || {
                    let schema = Schema::parse(format, &text, &[], &mut WorkBudget::for_schema());
                    schema.map(|schema| schema.record_name(&[0]))
                };
                let parsed = self.backend.convert(self.caller, None, parse).await;
                parsed.map_err(|error| unusable(part, error))?
            }
            _ => {
                return Err(unusable(part, "this subject_name_strategy needs schema_id or schema"));
            }
        };
        let name = record_name.ok_or_else(|| unusable(part, "it has no name for its subject"))?;
        let subject = match choice.strategy {
            WriteSubjectStrategy::TopicAndRecord => format!("{}-{name}", self.topic),
            _ => name,
        };
        SubjectName::parse(&subject).map_err(of_part)
    }
}

/// Registers a schema. A caller that may not, or a subject that is read-only, can still use a registered one.
async fn register(
    registry: &RegistryCall<'_>,
    subject: &SubjectName,
    schema: NewSchema,
) -> RegistryResult<SubjectVersion> {
    match Box::pin(registry.register(subject, schema.clone(), RegisterOptions::default())).await {
        Err(error)
            if matches!(
                error.kind,
                RegistryErrorKind::Denied | RegistryErrorKind::NotPermitted
            ) =>
        {
            let found = Box::pin(registry.look_up(subject, schema, LookUpOptions::default())).await;
            found.map_err(|_| error)
        }
        registered => registered,
    }
}

fn unusable(part: RecordPart, reason: impl std::fmt::Display) -> HttpError {
    failure(INVALID_SCHEMA, format!("cannot use the schema of the {}: {reason}", part.name()))
}

fn of_registry(part: RecordPart, error: RegistryError) -> HttpError {
    match error.kind {
        RegistryErrorKind::Unavailable => unavailable(error.message),
        RegistryErrorKind::Denied
        | RegistryErrorKind::Incompatible
        | RegistryErrorKind::Internal => error.into(),
        _ => unusable(part, error),
    }
}

/// The schema that a stored key or value names. Its topic gives the subject, and with that the context of an id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaOfPart<'a> {
    pub topic: &'a str,
    pub part: RecordPart,
    pub key: SchemaKey,
}

/// The schemas of the records in one page, or the reasons why they cannot be used, by topic.
#[derive(Default)]
pub struct ReaderSchemas(BTreeMap<(RecordPart, SchemaKey), BTreeMap<String, ReaderSchema>>);

type ReaderSchema = Result<Arc<Schema>, String>;

impl ReaderSchemas {
    /// Looks up a schema. Only an error that is not the record's fails this.
    pub async fn add(
        &mut self,
        backend: &RestBackend,
        caller: &Caller,
        named: SchemaOfPart<'_>,
    ) -> HttpResult<()> {
        let schemas = backend.registry.for_records(caller, named.topic);
        let subject = schemas.subject(named.part);
        let found = async {
            let found = schemas.call.by_key(named.key, subject.as_ref()).await?;
            schemas.call.parsed(&found).await
        };
        let schema = match Box::pin(found).await {
            Err(error) if error.is_retriable() => return Err(unavailable(error.message)),
            found => found.map_err(|error| error.message),
        };
        self.0.entry((named.part, named.key)).or_default().insert(named.topic.to_owned(), schema);
        Ok(())
    }

    /// The result of an earlier look-up.
    pub fn get(&self, named: SchemaOfPart<'_>) -> Option<&ReaderSchema> {
        self.0.get(&(named.part, named.key))?.get(named.topic)
    }
}

//! A row as a record, by the conventions of Debezium's outbox router.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use ottla_library::{Header, Record, SourcePosition, SourceRecord};
use ottla_model::{TopicName, quoted};

use crate::error::{OutboxError, OutboxResult};
use crate::limits::KNOWN_TOPICS_MAX;
use crate::options::RelayOptions;
use crate::position::RelayPosition;
use crate::postgres::{BINARY_TYPE, ColumnValues, SentColumn, escape_literal};

const ID_HEADER: &str = "id";
const TYPE_HEADER: &str = "type";

/// The header of a dead letter that says why it is one.
pub(crate) const ERROR_HEADER: &str = "ottla.error";

/// The memory of the allocations of a row, beside their content.
const ALLOCATIONS_BYTES: usize = 160;

/// The places of the configured columns in a row.
struct ColumnPlaces {
    key: usize,
    payload: usize,
    /// Each with the name of its header. The id is the first.
    headers: Vec<(Bytes, usize)>,
    topic: Vec<usize>,
}

/// Maps the rows of one version of the table.
pub(crate) struct RowMapper<'a> {
    options: &'a RelayOptions,
    columns: Vec<SentColumn>,
    /// The error names a missing column.
    places: Result<ColumnPlaces, String>,
    /// The topic of the present row.
    topic: String,
    known_topics: BTreeSet<Arc<str>>,
}

impl<'a> RowMapper<'a> {
    pub fn new(options: &'a RelayOptions, columns: Vec<SentColumn>) -> Self {
        let places = ColumnPlaces::find(options, &columns);
        let known_topics = BTreeSet::new();
        Self { options, columns, places, topic: String::new(), known_topics }
    }

    /// The record of a row, or its dead letter.
    ///
    /// # Errors
    /// When it cannot be produced, and there is no dead-letter topic.
    pub fn map(
        &mut self,
        values: &ColumnValues,
        position: SourcePosition,
    ) -> OutboxResult<SourceRecord> {
        if values.len() != self.columns.len() {
            return Err(OutboxError::malformed("number of values"));
        }
        let (record, topic) = match &self.places {
            Ok(places) => match self.unconvertible(places, values) {
                None => (self.record(places, values), self.route(values)),
                Some((original, reason)) => (self.record(places, &original), Err(reason)),
            },
            Err(reason) => (self.whole_row(values), Err(reason.clone())),
        };
        match topic {
            Ok(topic) => Ok(SourceRecord::new(position, topic, record)),
            Err(reason) => dead_letter(self.options, position, record, &reason),
        }
    }

    /// The text of a column.
    pub fn value_of<'v>(&self, values: &'v ColumnValues, name: &str) -> Option<&'v [u8]> {
        values.get(self.columns.iter().position(|column| column.name == name)?)?.as_deref()
    }

    /// These columns as a row of SQL's VALUES. `None` if one is missing.
    pub fn literals(&self, values: &ColumnValues, names: &[&str]) -> Option<String> {
        let literal = |name: &&str| self.value_of(values, name).map(literal_of);
        let literals: Vec<String> = names.iter().map(literal).collect::<Option<_>>()?;
        Some(format!("({})", literals.join(",")))
    }

    /// If a value of the record has no equivalent in UTF-8: the row with the database's bytes for such values, and the reason.
    fn unconvertible(
        &self,
        places: &ColumnPlaces,
        values: &ColumnValues,
    ) -> Option<(ColumnValues, String)> {
        let charset = self.options.database.charset()?;
        let original = |place: usize| charset.unconvertible(values[place].as_ref()?);
        let headers = places.headers.iter().map(|(_, place)| *place);
        let mut used = [places.key, places.payload].into_iter().chain(headers);
        let column = &self.columns[used.find(|place| original(*place).is_some())?].name;
        let row = (0..values.len()).map(|place| original(place).or_else(|| values[place].clone()));
        let encoding = &charset.name;
        let reason = format!("column {column} has a character of {encoding} that UTF-8 lacks");
        Some((row.collect(), reason))
    }

    fn record(&self, places: &ColumnPlaces, values: &ColumnValues) -> Record {
        let bytes = |place: usize| {
            let text = values[place].as_ref()?;
            let is_binary = self.columns[place].type_oid == BINARY_TYPE;
            Some(is_binary.then(|| of_hex(text)).flatten().unwrap_or_else(|| text.clone()))
        };
        let mut record = Record::default();
        record.key = bytes(places.key);
        record.value = bytes(places.payload);
        let headers = places.headers.iter().map(|(name, place)| (name.clone(), bytes(*place)));
        record.headers = headers.collect();
        record
    }

    /// All columns as a JSON object of texts.
    fn whole_row(&self, values: &ColumnValues) -> Record {
        let names = self.columns.iter().map(|column| &column.name);
        let texts = values.iter().map(|value| value.as_deref().map(String::from_utf8_lossy));
        let object: BTreeMap<_, _> = names.zip(texts).collect();
        let mut record = Record::new(serde_json::json!(object).to_string());
        let id = self.value_of(values, &self.options.columns.id).map(Bytes::copy_from_slice);
        record.headers.push((ID_HEADER.into(), id));
        record
    }

    fn route(&mut self, values: &ColumnValues) -> Result<Arc<str>, String> {
        let template = &self.options.topic;
        let places = &self.places.as_ref()?.topic;
        self.topic.clear();
        for (at, text) in template.texts.iter().enumerate() {
            self.topic.push_str(text);
            if let Some(place) = places.get(at) {
                let is_null =
                    || format!("column {}, which names its topic, is NULL", template.columns[at]);
                let value = values[*place].as_ref().ok_or_else(is_null)?;
                self.topic.push_str(&String::from_utf8_lossy(value));
            }
        }
        if let Some(known) = self.known_topics.get(self.topic.as_str()) {
            return Ok(Arc::clone(known));
        }
        TopicName::new(&self.topic)
            .map_err(|error| format!("topic {}: {error}", shown(self.topic.as_bytes())))?;
        if self.known_topics.len() >= KNOWN_TOPICS_MAX {
            self.known_topics.clear();
        }
        let topic: Arc<str> = self.topic.as_str().into();
        self.known_topics.insert(Arc::clone(&topic));
        Ok(topic)
    }
}

impl ColumnPlaces {
    fn find(options: &RelayOptions, columns: &[SentColumn]) -> Result<Self, String> {
        let place = |name: &str| {
            let found = columns.iter().position(|column| column.name == name);
            found.ok_or_else(|| format!("the table had no column {name} when it was inserted"))
        };
        let names = &options.columns;
        let mut headers = vec![(Bytes::from(ID_HEADER), place(&names.id)?)];
        let event_type = match &names.event_type {
            Some(name) => Some(place(name)?),
            None => place(TYPE_HEADER).ok(),
        };
        headers.extend(event_type.map(|place| (Bytes::from(TYPE_HEADER), place)));
        for further in &names.headers {
            // A column may be newer than a row.
            headers
                .extend(place(&further.column).ok().map(|at| (further.header.clone().into(), at)));
        }
        Ok(Self {
            key: place(&names.key)?,
            payload: place(&names.payload)?,
            headers,
            topic: options
                .topic
                .columns
                .iter()
                .map(|name| place(name))
                .collect::<Result<_, _>>()?,
        })
    }
}

/// The dead letter of a record that cannot be produced.
///
/// # Errors
/// When there is no dead-letter topic.
pub(crate) fn dead_letter(
    options: &RelayOptions,
    position: SourcePosition,
    record: Record,
    reason: &str,
) -> OutboxResult<SourceRecord> {
    let row = row_name(&record);
    let Some(topic) = options.dead_letter_topic.as_deref() else {
        let is_existing = RelayPosition::decode(&position).is_some_and(|at| at.existing.is_some());
        let change = match is_existing {
            true => "the row is older than the slot, so you may also correct or delete it",
            false => "the row is read from the WAL, so a change in the table has no effect",
        };
        return Err(OutboxError::fault(format!(
            "{row} cannot be produced: {reason}; all earlier rows are relayed. Remove the cause, or \
             pass --dead-letter-topic, and start again; {change}"
        )));
    };
    tracing::warn!("{row} goes to topic {topic}: {reason}");
    Ok(SourceRecord::new(position, topic, record.with_header(ERROR_HEADER, reason.to_owned())))
}

/// Whether a record is a dead letter, or a part of one.
pub(crate) fn is_dead_letter(options: &RelayOptions, record: &SourceRecord) -> bool {
    options.dead_letter_topic.as_deref() == Some(&*record.topic)
        && record.record.headers.iter().any(|(name, _)| name == ERROR_HEADER)
}

/// Names the row of a record in a message.
pub(crate) fn row_name(record: &Record) -> String {
    match record.headers.first() {
        Some((_, Some(id))) => format!("the row with id {}", shown(id)),
        _ => "a row without an id".to_owned(),
    }
}

/// A value as SQL. A database without an encoding may hold bytes that are no UTF-8.
fn literal_of(value: &[u8]) -> String {
    str::from_utf8(value).map(escape_literal).unwrap_or_else(|_| {
        let escapes: Vec<String> = value.iter().map(|byte| format!("\\x{byte:02x}")).collect();
        format!("E'{}'", escapes.concat())
    })
}

/// The beginning of a value, for a message.
fn shown(value: &[u8]) -> String {
    quoted(&String::from_utf8_lossy(&value[..value.len().min(300)])).to_string()
}

/// The memory of a row's record. It keeps the text of all columns.
pub(crate) fn memory_of(record: &SourceRecord, values: &ColumnValues) -> usize {
    let texts: usize = values.iter().flatten().map(Bytes::len).sum();
    let headers = record.record.headers.len() * size_of::<Header>();
    size_of::<SourceRecord>() + ALLOCATIONS_BYTES + headers + texts
}

/// Decodes the text of a `bytea`.
pub(crate) fn of_hex(text: &[u8]) -> Option<Bytes> {
    let digit = |byte: u8| char::from(byte).to_digit(16).map(|digit| digit as u8);
    let (pairs, _) = text.strip_prefix(b"\\x")?.as_chunks::<2>();
    let mut bytes = Vec::with_capacity(pairs.len());
    for [high, low] in pairs {
        bytes.push(digit(*high)? << 4 | digit(*low)?);
    }
    Some(bytes.into())
}

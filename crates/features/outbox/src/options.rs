//! The options of a relay.

use std::str::FromStr;
use std::time::Duration;

use ottla_model::TopicName;

use crate::error::{OutboxError, OutboxResult};
use crate::existing::extend_digest;
use crate::limits::{BATCH_BYTES_MAX, NAME_BYTES_MAX};
use crate::postgres::DatabaseAddress;

/// The table, its way into topics, and the names of the relay.
#[derive(Clone, Debug)]
pub struct RelayOptions {
    /// The database.
    pub database: DatabaseAddress,
    /// The table, as SQL spells it.
    pub table: String,
    /// The name of the source in Ottla.
    pub name: String,
    /// The replication slot. `None`: `ottla_<name>`.
    pub slot: Option<String>,
    /// The publication. `None`: `ottla_<name>`.
    pub publication: Option<String>,
    /// Revisions of the publication or the partitions, as an error names them, whose changes are accepted. Commas part them.
    pub accepted_publication: Option<String>,
    /// The topic of each row.
    pub topic: TopicTemplate,
    /// The columns of a record.
    pub columns: OutboxColumns,
    /// The fate of the rows that are older than the slot. `None`: they are relayed, unless the slot is adopted.
    pub existing_rows: Option<ExistingRows>,
    /// Whether a new source continues a slot that exists.
    pub adopts_slot: bool,
    /// Whether relayed rows are deleted.
    pub deletes: bool,
    /// Takes the rows that cannot be produced. `None`: such a row stops the relay.
    pub dead_letter_topic: Option<String>,
    /// The memory of the rows that wait for an append. As many are in flight meanwhile.
    pub batch_bytes: usize,
    /// The time for which the slot keeps the WAL of relayed rows.
    pub kept_wal_time: Duration,
    /// The time in which the database must answer at the start. Later outages have no bound.
    pub start_timeout: Duration,
}

/// The names of the columns that make a record.
#[derive(Clone, Debug)]
pub struct OutboxColumns {
    /// It becomes the header `id`.
    pub id: String,
    /// It becomes the key.
    pub key: String,
    /// It becomes the header `type`. `None`: the column `type`, if the table has it.
    pub event_type: Option<String>,
    /// It becomes the value.
    pub payload: String,
    /// Further headers.
    pub headers: Vec<HeaderColumn>,
}

/// A column that becomes a header: `COLUMN` or `COLUMN:HEADER`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeaderColumn {
    pub(crate) column: String,
    pub(crate) header: String,
}

impl FromStr for HeaderColumn {
    type Err = OutboxError;

    fn from_str(text: &str) -> OutboxResult<Self> {
        let (column, header) = text.split_once(':').unwrap_or((text, text));
        if column.is_empty() || header.is_empty() {
            return Err(OutboxError::usage("expected COLUMN or COLUMN:HEADER"));
        }
        Ok(Self { column: column.to_owned(), header: header.to_owned() })
    }
}

/// The fate of the rows that are in the table before the slot exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExistingRows {
    /// They are relayed before all others.
    Relay,
    /// The same, and all of them again if an interrupted first start cannot tell which ones are relayed.
    Repeat,
    /// They are neither relayed nor deleted.
    Skip,
}

/// A topic name in which `{column}` stands for a value of the row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicTemplate {
    /// The text before each column, and that after the last.
    pub(crate) texts: Vec<String>,
    pub(crate) columns: Vec<String>,
}

impl FromStr for TopicTemplate {
    type Err = OutboxError;

    fn from_str(text: &str) -> OutboxResult<Self> {
        let invalid = |reason: &dyn std::fmt::Display| {
            OutboxError::usage(format!(
                "--topic: {reason}; pass a name such as orders, or outbox.event.{{aggregatetype}}"
            ))
        };
        let mut template = Self { texts: Vec::new(), columns: Vec::new() };
        let mut rest = text;
        while let Some((before, inside)) = rest.split_once('{') {
            let (column, after) =
                inside.split_once('}').ok_or_else(|| invalid(&"a } is missing"))?;
            template.texts.push(before.to_owned());
            template.columns.push(column.to_owned());
            rest = after;
        }
        template.texts.push(rest.to_owned());
        TopicName::new(&template.texts.join("x")).map_err(|error| invalid(&error))?;
        Ok(template)
    }
}

impl TopicTemplate {
    /// A hash that tells it from other templates. It is stored.
    pub(crate) fn digest(&self) -> u64 {
        let parts = self.texts.iter().chain(&self.columns);
        parts.fold(0, |digest, part| extend_digest(digest, part.as_bytes()))
    }
}

impl RelayOptions {
    /// The topics whose names no row decides.
    pub fn fixed_topics(&self) -> impl Iterator<Item = &str> {
        let topic = self.topic.texts.first().filter(|_| self.topic.columns.is_empty());
        topic.into_iter().chain(&self.dead_letter_topic).map(String::as_str)
    }

    pub(crate) fn skips_existing(&self) -> bool {
        self.existing_rows == Some(ExistingRows::Skip)
    }

    pub(crate) fn accepts(&self, revision: &str) -> bool {
        let mut accepted = self.accepted_publication.iter().flat_map(|list| list.split(','));
        accepted.any(|accepted| accepted == revision)
    }

    pub(crate) fn slot(&self) -> String {
        self.slot.clone().unwrap_or_else(|| self.default_name())
    }

    pub(crate) fn publication(&self) -> String {
        self.publication.clone().unwrap_or_else(|| self.default_name())
    }

    fn default_name(&self) -> String {
        let legal = |letter: char| match letter.is_ascii_alphanumeric() {
            true => letter.to_ascii_lowercase(),
            false => '_',
        };
        "ottla_".chars().chain(self.name.chars()).map(legal).take(NAME_BYTES_MAX).collect()
    }

    pub(crate) fn check(&self) -> OutboxResult<()> {
        let has_length = |name: &str| (1..=NAME_BYTES_MAX).contains(&name.len());
        let is_legal = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
        let slot = self.slot();
        if self.name.is_empty() {
            return Err(OutboxError::usage("--name is empty"));
        }
        if !has_length(&slot) || !slot.bytes().all(is_legal) {
            return Err(OutboxError::usage("--slot takes 1 to 63 of a-z, 0-9 and _"));
        }
        if !has_length(&self.publication()) {
            return Err(OutboxError::usage("--publication takes 1 to 63 bytes"));
        }
        if !(1..=BATCH_BYTES_MAX).contains(&self.batch_bytes) {
            return Err(OutboxError::usage("--batch-size takes 1 byte to 64MiB"));
        }
        match self.dead_letter_topic.as_deref().map(TopicName::new) {
            Some(Err(error)) => Err(OutboxError::usage(format!("--dead-letter-topic: {error}"))),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
impl RelayOptions {
    /// The defaults of the command line.
    pub(crate) fn of_test() -> Self {
        Self {
            database: DatabaseAddress::parse("postgres://app@127.0.0.1/shop", &|_| None).unwrap(),
            table: "outbox".to_owned(),
            name: "outbox".to_owned(),
            slot: None,
            publication: None,
            accepted_publication: None,
            topic: "outbox.event.{aggregatetype}".parse().unwrap(),
            columns: OutboxColumns {
                id: "id".to_owned(),
                key: "aggregateid".to_owned(),
                event_type: None,
                payload: "payload".to_owned(),
                headers: Vec::new(),
            },
            existing_rows: None,
            adopts_slot: false,
            deletes: false,
            dead_letter_topic: None,
            batch_bytes: 1 << 20,
            kept_wal_time: Duration::ZERO,
            start_timeout: Duration::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_has_columns_between_legal_texts() {
        let template: TopicTemplate = "{Tenant Id}.events.{type}".parse().unwrap();
        assert_eq!(template.texts, ["", ".events.", ""]);
        assert_eq!(template.columns, ["Tenant Id", "type"]);
        for invalid in ["", "a b", "events.{type", "events}", "outbox.${routedByValue}"] {
            assert!(invalid.parse::<TopicTemplate>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn any_name_gives_a_legal_slot() {
        let options = RelayOptions { name: "Shop.é-1".repeat(20), ..RelayOptions::of_test() };
        assert!(options.slot().starts_with("ottla_shop___1shop"));
        options.check().unwrap();
        assert!(RelayOptions { slot: Some("a b".to_owned()), ..options }.check().is_err());
    }
}

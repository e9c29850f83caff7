//! The next rows of a relay that does not run, mapped as a start would map them. Nothing is consumed or appended.

use std::collections::BTreeMap;

use ottla_library::SourceRecord;

use crate::decoder::{DecodedRows, SlotDecoder};
use crate::error::OutboxResult;
use crate::existing::{ExistingScan, VisibleRows};
use crate::first_start::{BEGIN, ExistingReader};
use crate::history::peek;
use crate::limits::{KNOWN_TOPICS_MAX, QUERY_TIMEOUT, REHEARSAL_TIME_MAX, REHEARSED_ROWS_MAX};
use crate::mapping::row_name;
use crate::options::RelayOptions;
use crate::position::{CommitMark, ExistingProgress, Lsn, RelayPosition};
use crate::postgres::DatabaseConnection;
use crate::setup::DatabaseSetup;

/// The topics of the next rows.
pub type PendingTopics = BTreeMap<String, PendingTopic>;

/// The rows that a topic is most likely to refuse, by their names.
#[derive(Debug, Default)]
pub struct PendingTopic {
    /// The largest row.
    pub largest: String,
    /// The bytes of its key and value.
    pub largest_bytes: usize,
    /// The first row without a key.
    pub keyless: Option<String>,
}

/// One look at the next rows. Its connections are unusable afterwards.
pub(crate) struct RelayRehearsal<'a> {
    pub reader: ExistingReader<'a>,
    pub topics: PendingTopics,
}

impl RelayRehearsal<'_> {
    /// Maps a bounded number of rows, in a bounded time.
    ///
    /// # Errors
    /// When one of them would stop the relay, or an interrupted first start could not continue.
    pub async fn run(mut self, stored: Option<&RelayPosition>) -> OutboxResult<PendingTopics> {
        match Box::pin(self.map_rows(stored)).await {
            // The time is over, or a relay has started meanwhile.
            Err(error) if ["57014", "55006", "57P01"].contains(&error.sql_state()) => {}
            outcome => outcome?,
        }
        Ok(self.topics)
    }

    async fn map_rows(&mut self, stored: Option<&RelayPosition>) -> OutboxResult<()> {
        let limit = format!("SET statement_timeout = {}", REHEARSAL_TIME_MAX.as_millis());
        self.reader.queries.query(&limit).await?;
        self.reader.replication.query(&limit).await?;
        let ExistingReader { options, setup, .. } = self.reader;
        let is_adopted = stored.is_none() && options.adopts_slot;
        let mut start = stored.cloned().unwrap_or_default();
        let copies = start.mark < CommitMark::EXISTING && !is_adopted;
        if copies && !options.skips_existing() {
            Box::pin(self.map_existing(&start)).await?;
        }
        if let Some(slot) = &setup.slot {
            let relayed = start.mark;
            start.mark = CommitMark::before(slot.confirmed);
            start.existing = None;
            start.origin.table = setup.table.oid;
            map_slot(self.reader.queries, setup, options, relayed, start, &mut self.topics).await?;
        }
        Ok(())
    }

    async fn map_existing(&mut self, stored: &RelayPosition) -> OutboxResult<()> {
        self.reader.replication.query(BEGIN).await?;
        let mut progress = stored.existing.clone().unwrap_or_default();
        let visible = match stored.existing {
            Some(_) => Box::pin(self.reader.resume(&mut progress, stored.mark.rows)).await?,
            None => VisibleRows::Old,
        };
        // The error for a row depends on whether its position is among the old rows.
        let mark = CommitMark { lsn: Lsn(0), rows: 1 };
        let existing = Some(ExistingProgress::default());
        let position = RelayPosition { mark, existing, ..RelayPosition::default() }.encode();
        let mut scan =
            ExistingScan::new(self.reader.options, self.reader.setup, &visible, &progress);
        let limit = stored.mark.rows.saturating_add(REHEARSED_ROWS_MAX);
        self.reader.replication.send_query(&format!("{} LIMIT {limit}", scan.select(true))).await?;
        while let Some(row) = scan.next(self.reader.replication).await? {
            if !row.is_relayed {
                note(&mut self.topics, &scan.mapper.map(&row.values, position.clone())?);
            }
        }
        Ok(())
    }
}

/// Maps the rows of the slot, whose stream begins at `start`, behind the `relayed` ones.
async fn map_slot(
    queries: &mut DatabaseConnection,
    setup: &DatabaseSetup,
    options: &RelayOptions,
    relayed: CommitMark,
    start: RelayPosition,
    topics: &mut PendingTopics,
) -> OutboxResult<()> {
    let mut decoder = SlotDecoder::new(options, None, relayed, setup.table.partition_key());
    let mut rows = DecodedRows { end: start, ..DecodedRows::default() };
    let messages = peek(options, &format!("NULL, {REHEARSED_ROWS_MAX}"));
    queries.send_query(&format!("SELECT data FROM {messages}")).await?;
    while let Some(row) = queries.next_row(QUERY_TIMEOUT).await? {
        decoder.decode(queries.peeked_message(&row)?, &mut rows);
        rows.records.drain(..).for_each(|record| note(topics, &record));
        if let Some(fault) = rows.fault {
            return Err(fault);
        }
    }
    Ok(())
}

fn note(topics: &mut PendingTopics, row: &SourceRecord) {
    if topics.len() >= KNOWN_TOPICS_MAX && !topics.contains_key(&*row.topic) {
        return;
    }
    let record = &row.record;
    let topic = topics.entry(row.topic.to_string()).or_default();
    let bytes = record.key.iter().chain(&record.value).map(|part| part.len()).sum();
    if bytes > topic.largest_bytes {
        topic.largest_bytes = bytes;
        topic.largest = row_name(record);
    }
    if record.key.is_none() && topic.keyless.is_none() {
        topic.keyless = Some(row_name(record));
    }
}

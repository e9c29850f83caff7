//! The turns of one table. Each opens the table anew, so an idle one costs little memory, and a failure needs no repair.

mod append;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::TableRecord;
use ottla_control_api::topic_configs::{
    TABLE_LAG, TABLE_RETENTION, TABLE_SNAPSHOTS, TableMode, number,
};
use ottla_control_api::view::TopicInfo;
use ottla_format::command::{DocumentRange, DocumentRefusal};
use ottla_format::hold::RecordHold;
use ottla_iceberg_format::{
    IcebergError, IcebergErrorKind, IcebergResult, IcebergTable, MaintenanceMemory,
    MaintenanceTerms, RowExpiry,
};
use ottla_jobs::JobProgress;
use ottla_model::{Offset, TimestampMs};
use ottla_service::{DocumentCommitError, DocumentTransaction};
use ottla_storage::view::View;
use tokio::time::Instant;

use self::append::TableAppend;
use crate::folder::TableRole;
use crate::limits::{
    BACK_OFF, ERROR_SNAPSHOTS_MAX, IDLE_MAINTENANCE_INTERVAL, MERGE_BYTES, REASON_BYTES_MAX,
    SNAPSHOT_AGE_MS_MAX, TARGET_FILE_BYTES,
};
use crate::mirrored::SchemaWait;
use crate::node::{TableNode, TopicReadPath};
use crate::positions::TablePositions;
use crate::rejected::{ListedErrors, error_columns};
use crate::rows::{TIMESTAMP, first_columns};

/// The surroundings of one turn.
#[derive(Clone, Copy)]
pub struct TableTurn<'a> {
    pub node: &'a TableNode,
    pub source: &'a TopicReadPath,
    pub progress: &'a JobProgress,
}

/// All that a lane remembers of a table.
pub struct TableWriter {
    /// With the status that its document has.
    record: TableRecord,
    /// As of the last turn; `None` before the first.
    positions: Option<TablePositions>,
    /// The positions that its hold has.
    held: Option<TablePositions>,
    /// The time of the last look for new records.
    looked_at: Instant,
    /// The time of the next turn without new records.
    due: Instant,
    /// The pause after the last turn, if that has failed.
    back_off: Option<Duration>,
    /// Whether the next turn appends: a look has found records, or the last turn has left some.
    has_backlog: bool,
    schema_wait: SchemaWait,
    rows_maintenance: MaintenanceMemory,
    errors_maintenance: MaintenanceMemory,
}

/// The two tables of a topic, during a turn.
struct OpenTables {
    rows: IcebergTable,
    /// `None` until this turn needs it.
    errors: Option<IcebergTable>,
}

impl TableWriter {
    pub fn new(record: TableRecord) -> Self {
        Self {
            record,
            positions: None,
            held: None,
            looked_at: Instant::now(),
            due: Instant::now(),
            back_off: None,
            has_backlog: true,
            schema_wait: SchemaWait::default(),
            rows_maintenance: MaintenanceMemory::default(),
            errors_maintenance: MaintenanceMemory::default(),
        }
    }

    /// Looks for new records after three quarters of the lag. The rest is for their commit.
    pub async fn is_due(&mut self, node: &TableNode, view: &View) -> bool {
        let topic = view.topic_by_name(&self.record.name);
        let topic = topic.filter(|topic| TableMode::of(&topic.configs).is_some());
        let Some(topic) = topic.filter(|_| self.back_off.is_none()) else {
            return Instant::now() >= self.due;
        };
        let lag = Duration::from_millis(number(&topic.configs, TABLE_LAG).max(0).unsigned_abs());
        let positions = self.positions.as_ref().filter(|positions| positions.topic == topic.id);
        self.has_backlog |= positions.is_none();
        if let Some(positions) = positions.filter(|_| self.looked_at.elapsed() >= lag / 4 * 3) {
            let asked = Instant::now();
            let Ok(bounds) = node.bounds(topic.id).await else { return false };
            let nexts = positions.offsets.iter().copied().chain(std::iter::repeat(Offset::ZERO));
            self.has_backlog |=
                bounds.iter().zip(nexts).any(|(bounds, next)| next != bounds.last_stable);
            self.looked_at = asked;
        }
        self.has_backlog || Instant::now() >= self.due
    }

    pub async fn take_turn(&mut self, turn: TableTurn<'_>) {
        let mut record = self.record.clone();
        let result = Box::pin(self.work(turn, &mut record)).await;
        let pause = match &result {
            Ok(true) => Duration::ZERO,
            Ok(false) => IDLE_MAINTENANCE_INTERVAL.min(turn.node.parts.file_grace),
            Err(_) => self.back_off.map_or(BACK_OFF[0], |pause| (pause * 2).min(BACK_OFF[1])),
        };
        // A single failure is usually a rival's commit, or a request that the next turn repeats.
        let lasts = |error: &IcebergError| {
            self.back_off.is_some() || error.kind == IcebergErrorKind::Invalid
        };
        record.status.failure = match result.as_ref().err() {
            Some(error) if lasts(error) => {
                tracing::warn!(table = %record.name, %error, "cannot write a table; retrying");
                Some(
                    error.message[..error.message.floor_char_boundary(REASON_BYTES_MAX)].to_owned(),
                )
            }
            Some(_) => record.status.failure,
            None => None,
        };
        self.back_off = result.is_err().then_some(pause);
        self.due = Instant::now() + pause;
        if let Err(error) = self.report(turn.node, record).await {
            tracing::debug!(%error, "cannot store the status of a table");
            self.due = self.due.min(Instant::now() + BACK_OFF[0]);
        }
    }

    /// Appends the due records, and does one piece of maintenance. Returns whether more is due.
    async fn work(&mut self, turn: TableTurn<'_>, record: &mut TableRecord) -> IcebergResult<bool> {
        let topic = turn.source.view.topic_by_name(&record.name);
        let mode = topic.as_ref().and_then(|topic| TableMode::of(&topic.configs));
        let written = topic.clone().zip(mode);
        let losses = read_record(&mut turn.node.documents(), record).await?;
        let Some(mut tables) = OpenTables::open(turn.node, record, written.as_ref()).await? else {
            return Ok(false);
        };
        tables.append_errors(turn.node, record).await?;
        if let Some((topic, mode)) = written {
            self.positions = Some(TablePositions::of(&tables.rows, &topic)?);
            if self.has_backlog {
                let append = TableAppend { turn, record, topic: &topic, mode, losses };
                let appended = append.run(&mut tables, &mut self.schema_wait).await?;
                self.positions = Some(appended.positions);
                self.has_backlog = appended.has_backlog;
                if let Some(problems) = appended.problems {
                    record.status.problems = problems;
                }
                tables.append_errors(turn.node, record).await?;
            }
        }
        tables.note_totals(record);
        // The hold moves before the maintenance, which can take long.
        record.status.failure = None;
        self.report(turn.node, record.clone()).await?;
        let has_more = self.maintain(turn.node, &mut tables, topic.as_deref()).await?;
        tables.note_totals(record);
        Ok(has_more)
    }

    /// The table of a deleted topic keeps all its rows.
    async fn maintain(
        &mut self,
        node: &TableNode,
        tables: &mut OpenTables,
        topic: Option<&TopicInfo>,
    ) -> IcebergResult<bool> {
        let no_configs = BTreeMap::new();
        let configs = topic.map_or(&no_configs, |topic| &topic.configs);
        let retention_ms = Some(number(configs, TABLE_RETENTION)).filter(|ms| *ms >= 0);
        let expiry = |ms: i64| RowExpiry {
            column: TIMESTAMP.to_owned(),
            before_micros: node.parts.clock.now().0.saturating_sub(ms).saturating_mul(1_000),
        };
        // A count alone would keep the expired rows of a quiet table for ever.
        let age_ms = retention_ms.unwrap_or(i64::MAX).min(SNAPSHOT_AGE_MS_MAX);
        let since_ms = node.parts.clock.now().0.saturating_sub(age_ms);
        let current_since = |table: &IcebergTable| {
            let snapshots = table.loaded().metadata.snapshots.iter();
            1 + snapshots.filter(|snapshot| snapshot.timestamp_ms > since_ms).count()
        };
        let snapshots_max = number(configs, TABLE_SNAPSHOTS).max(1) as usize;
        let mut terms = MaintenanceTerms {
            snapshots_max: snapshots_max.min(current_since(&tables.rows)),
            expiry: retention_ms.map(expiry),
            file_grace: node.parts.file_grace,
            target_file_bytes: TARGET_FILE_BYTES,
            memory_bytes: MERGE_BYTES.at(node.parts.memory),
        };
        let mut has_more = tables.rows.maintain(&terms, &mut self.rows_maintenance).await?;
        if ListedErrors::of(&tables.rows)?.number > 0 {
            let errors = tables.errors(node, &self.record).await?;
            terms.snapshots_max = ERROR_SNAPSHOTS_MAX.min(current_since(errors));
            has_more |= errors.maintain(&terms, &mut self.errors_maintenance).await?;
        }
        Ok(has_more)
    }

    /// Stores the status and the hold, if they have changed.
    async fn report(&mut self, node: &TableNode, mut record: TableRecord) -> IcebergResult<()> {
        if let Some(positions) = &self.positions {
            record.topic = positions.topic;
            record.status.missed_records = positions.missed;
        }
        if record == self.record && self.held == self.positions {
            return Ok(());
        }
        let mut documents = node.documents();
        read_record(&mut documents, &record).await?;
        documents.write(record.key(), Some(record.encode()));
        if self.record.topic != record.topic {
            documents.write(RecordHold::key(self.record.topic, RecordHold::OF_TABLE), None);
        }
        if let Some(positions) = &self.positions {
            let hold = RecordHold { offsets: positions.offsets.clone(), until: None };
            documents
                .write(RecordHold::key(record.topic, RecordHold::OF_TABLE), Some(hold.encode()));
        }
        commit_documents(documents).await?;
        self.record = record;
        self.held.clone_from(&self.positions);
        Ok(())
    }
}

impl OpenTables {
    /// Creates the table of rows if a topic needs it.
    async fn open(
        node: &TableNode,
        record: &TableRecord,
        written: Option<&(Arc<TopicInfo>, TableMode)>,
    ) -> IcebergResult<Option<Self>> {
        let parts = || node.table_parts(record, TableRole::Rows);
        let rows = match (IcebergTable::open(parts()?).await?, written) {
            (Some(rows), _) => rows,
            (None, _) if record.status.committed_at.is_some() => {
                return Err(IcebergError::invalid(
                    "another program has removed the table: drop it here too, and set its mode again",
                ));
            }
            (None, Some((topic, mode))) => {
                let bounds = node.bounds(topic.id).await?;
                let offsets = bounds.iter().map(|bounds| bounds.log_start).collect();
                let properties =
                    TablePositions { topic: topic.id, offsets, missed: 0 }.properties();
                IcebergTable::create(parts()?, &first_columns(*mode), properties).await?
            }
            (None, None) => return Ok(None),
        };
        Ok(Some(Self { rows, errors: None }))
    }

    async fn errors(
        &mut self,
        node: &TableNode,
        record: &TableRecord,
    ) -> IcebergResult<&mut IcebergTable> {
        let parts = || node.table_parts(record, TableRole::Errors);
        let open = match self.errors.take() {
            None => IcebergTable::open(parts()?).await?,
            open => open,
        };
        let errors = match open {
            Some(errors) => errors,
            None => IcebergTable::create(parts()?, &error_columns(), BTreeMap::new()).await?,
        };
        let errors = self.errors.insert(errors);
        errors.keep_snapshots(ERROR_SNAPSHOTS_MAX);
        Ok(errors)
    }

    /// Gives the error table the files that the last commit of rows has listed.
    async fn append_errors(&mut self, node: &TableNode, record: &TableRecord) -> IcebergResult<()> {
        let listed = ListedErrors::of(&self.rows)?;
        if listed.files.is_empty() {
            return Ok(());
        }
        listed.append_to(self.errors(node, record).await?).await
    }

    fn note_totals(&self, record: &mut TableRecord) {
        let totals = self.rows.totals();
        let status = &mut record.status;
        status.rows = totals.rows;
        status.files = totals.files;
        status.bytes = totals.bytes;
        status.committed_at = totals.last_commit_ms.map(TimestampMs);
        status.error_rows =
            self.errors.as_ref().map(|errors| errors.totals().rows).or(status.error_rows);
    }
}

/// Fails unless a table still exists. Returns how often the cluster has given up the end of its log.
async fn read_record(
    documents: &mut DocumentTransaction<'_>,
    record: &TableRecord,
) -> IcebergResult<u32> {
    let found = documents.read(vec![DocumentRange::Key(record.key())]).await;
    let found = found.map_err(IcebergError::unavailable)?;
    let stored = found.iter().flatten().find_map(|entry| TableRecord::decode(&entry.value));
    match stored.is_some_and(|stored| stored.id == record.id) {
        true => Ok(documents.losses()),
        false => Err(IcebergError::conflict("the table is dropped")),
    }
}

pub async fn commit_documents(mut documents: DocumentTransaction<'_>) -> IcebergResult<()> {
    documents.commit().await.map(drop).map_err(|error| match error {
        DocumentCommitError::Refused(DocumentRefusal::Conflict) => {
            IcebergError::conflict("another node has changed the document of a table")
        }
        DocumentCommitError::Refused(DocumentRefusal::Full) => {
            IcebergError::invalid("the documents are full: delete unused schemas permanently")
        }
        DocumentCommitError::Failed(error) => IcebergError::unavailable(error),
    })
}

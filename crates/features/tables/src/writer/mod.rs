//! The turns of one table. Each opens the table anew, so an idle one costs little memory, and a failure needs no repair.
//!
//! A turn appends, stores the hold, and then does one piece of maintenance. If the append has used the time of the turn, the
//! maintenance gets the next turn instead. A table that may not read its topic is still maintained, so its rows expire.

mod append;
mod open;
mod report;
mod schedule;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::TableRecord;
use ottla_control_api::topic_configs::{TABLE_RETENTION, TABLE_SNAPSHOTS, TableMode, number};
use ottla_control_api::view::TopicInfo;
use ottla_format::hold::RecordHold;
use ottla_iceberg_format::{
    IcebergError, IcebergErrorKind, IcebergResult, IcebergTable, MaintenanceMemory,
    MaintenanceTerms, RowExpiry, TableFiles as _,
};
use ottla_jobs::{JobMemoryAccount, JobReservation};
use tokio::time::Instant;

use self::append::{AppendEnd, AppendedRows, TableAppend};
use self::open::OpenTables;
pub use self::report::commit_documents;
use self::report::count_restores;
use self::schedule::TurnSchedule;
use crate::folder::TableFolder;
use crate::limits::{
    APPEND_TIME_MAX, BACK_OFF, BUFFER_BYTES, DENIED_SCHEMA_PAUSE, ERROR_SNAPSHOTS_MAX, FETCH_BYTES,
    IDLE_MAINTENANCE_INTERVAL, MAINTENANCE_TIME_MAX, MERGE_BYTES, OVERDUE_TIME, PROBLEMS_MAX,
    REASON_BYTES_MAX, SCATTERED_PAUSE, SCATTERED_ROWS_PER_FILE, SNAPSHOT_AGE_MS_MAX,
    TARGET_FILE_BYTES, TURN_FILES, TURN_MEMORY_BYTES_MIN, TURN_TIME,
};
use crate::mirrored::SchemaWait;
use crate::node::{TableNode, TopicReadPath};
use crate::permit::Refusal;
use crate::positions::TablePositions;
use crate::rejected::ListedErrors;
use crate::rows::TIMESTAMP;
use crate::turns::within;
use crate::usage::TableUsage;

/// The surroundings of one turn.
#[derive(Clone, Copy)]
pub struct TableTurn<'a> {
    pub node: &'a TableNode,
    pub source: &'a TopicReadPath,
    /// The share of the table's namespace in the memory of the node's jobs.
    pub memory: &'a JobMemoryAccount,
}

impl TableTurn<'_> {
    /// Reserves this much memory, or less while other jobs need theirs.
    async fn reserve(self, wanted: usize) -> JobReservation {
        let soon = self.memory.portion().max(TURN_MEMORY_BYTES_MIN).min(wanted);
        let mut reservation = self.memory.reserve(soon).await;
        reservation.grow_up_to(wanted);
        reservation
    }
}

/// All that a lane remembers of a table.
pub struct TableWriter {
    /// With the status that its document has.
    record: TableRecord,
    /// As of the last turn; `None` before the first.
    positions: Option<TablePositions>,
    /// The missed offsets of those positions, with the ones that were deleted ahead of them.
    known_missed: u64,
    /// The hold of the last report; `None` before the first.
    held: Option<Option<RecordHold>>,
    usage: Arc<TableUsage>,
    schedule: TurnSchedule,
    /// The reason why it may not read its topic.
    denial: Option<String>,
    /// The reason why it may not read the schema of its next record.
    schema_denial: Option<String>,
    schema_wait: SchemaWait,
    rows_maintenance: MaintenanceMemory,
    errors_maintenance: MaintenanceMemory,
}

fn shortened(reason: &str) -> String {
    reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned()
}

impl TableWriter {
    pub fn new(record: TableRecord) -> Self {
        Self {
            usage: Arc::new(TableUsage::new(record.stored_bytes())),
            record,
            positions: None,
            known_missed: 0,
            held: None,
            schedule: TurnSchedule::default(),
            denial: None,
            schema_denial: None,
            schema_wait: SchemaWait::default(),
            rows_maintenance: MaintenanceMemory::default(),
            errors_maintenance: MaintenanceMemory::default(),
        }
    }

    pub fn record(&self) -> &TableRecord {
        &self.record
    }

    /// Takes the stored document. A broker changes it when it deletes the topic.
    pub fn notice(&mut self, stored: TableRecord) {
        if stored.status.deleted_topic != self.record.status.deleted_topic {
            self.record = stored;
            self.schedule.due = Instant::now();
        }
    }

    pub async fn take_turn(&mut self, turn: TableTurn<'_>) {
        let mut record = self.record.clone();
        let result = Box::pin(self.work(turn, &mut record)).await;
        let back_off = self.schedule.back_off;
        let pause = match &result {
            Ok(true) => Duration::ZERO,
            Ok(false) => IDLE_MAINTENANCE_INTERVAL.min(turn.node.parts.file_grace),
            Err(_) => back_off.map_or(BACK_OFF[0], |pause| (pause * 2).min(BACK_OFF[1])),
        };
        // A single failure is usually a rival's commit, or a request that the next turn repeats.
        let lasts =
            |error: &IcebergError| back_off.is_some() || error.kind == IcebergErrorKind::Invalid;
        record.status.failure = match result.as_ref().err() {
            Some(error) if lasts(error) => {
                tracing::warn!(table = %record.name, %error, "cannot write a table; retrying");
                Some(shortened(&error.message))
            }
            Some(_) => record.status.failure,
            None => self.refusal(),
        };
        self.schedule.back_off = result.is_err().then_some(pause);
        self.schedule.due = Instant::now() + pause;
        if let Err(error) = self.report(turn, record).await {
            tracing::debug!(%error, "cannot store the status of a table");
            self.schedule.due = self.schedule.due.min(Instant::now() + BACK_OFF[0]);
        }
    }

    fn refusal(&self) -> Option<String> {
        self.denial.as_deref().or(self.schema_denial.as_deref()).map(shortened)
    }

    /// Appends the due records, and does one piece of maintenance. Returns whether more is due.
    async fn work(&mut self, turn: TableTurn<'_>, record: &mut TableRecord) -> IcebergResult<bool> {
        let began = Instant::now();
        let topic = turn.source.view.topic_by_name(&record.name);
        let topic = topic.as_deref();
        let opened =
            within(APPEND_TIME_MAX, Box::pin(self.open_and_append(turn, record, topic))).await;
        if began.elapsed() >= OVERDUE_TIME {
            self.schedule.files_max = (self.schedule.files_max / 2).max(TURN_FILES.min);
        }
        let Some(mut tables) = opened? else { return Ok(false) };
        // The hold moves before the maintenance, which can take long.
        record.status.failure = self.refusal();
        self.report(turn, record.clone()).await?;
        *record = self.record.clone();
        let was_owed = std::mem::take(&mut self.schedule.owes_maintenance);
        if !was_owed && began.elapsed() >= TURN_TIME {
            self.schedule.owes_maintenance = true;
            return Ok(true);
        }
        let maintenance = Box::pin(self.maintain(turn, &mut tables, topic));
        let has_more = within(MAINTENANCE_TIME_MAX, maintenance).await?;
        tables.note_totals(record)?;
        Ok(has_more)
    }

    async fn open_and_append(
        &mut self,
        turn: TableTurn<'_>,
        record: &mut TableRecord,
        topic: Option<&TopicInfo>,
    ) -> IcebergResult<Option<OpenTables>> {
        let written = topic.and_then(|topic| Some((topic, TableMode::of(&topic.configs)?)));
        self.check_permit(turn.node, written.map(|(topic, _)| topic)).await?;
        let restores = count_restores(turn, record).await?;
        let Some(mut tables) = OpenTables::open(turn.node, record, &self.usage, written).await?
        else {
            return Ok(None);
        };
        tables.append_errors(turn.node, record).await?;
        tables.note_totals(record)?;
        let Some((topic, mode)) = written else {
            self.positions = TablePositions::stored(&tables.rows).ok();
            return Ok(Some(tables));
        };
        self.note_positions(TablePositions::of(&tables.rows, topic)?);
        let schedule = &self.schedule;
        let may_append = self.denial.is_none() && Instant::now() >= schedule.appends_from;
        if schedule.has_backlog && may_append && !schedule.owes_maintenance {
            let wanted = FETCH_BYTES + 2 * BUFFER_BYTES.at(turn.node.parts.memory);
            let mut memory = turn.reserve(wanted).await;
            let files_max = schedule.files_max;
            let append = TableAppend { turn, record, topic, mode, restores, files_max };
            let began = Instant::now();
            let appended = append.run(&mut tables, &mut self.schema_wait, &mut memory).await?;
            self.note_append(appended, began.elapsed(), record);
            tables.append_errors(turn.node, record).await?;
            tables.note_totals(record)?;
        }
        Ok(Some(tables))
    }

    async fn check_permit(
        &mut self,
        node: &TableNode,
        topic: Option<&TopicInfo>,
    ) -> IcebergResult<()> {
        let Some(topic) = topic else {
            self.denial = None;
            self.schema_denial = None;
            return Ok(());
        };
        let mut permit = node.permit(topic).await;
        if permit.is_err() && self.denial.is_none() {
            // The owner or its right may be newer than this node's copy of the users and ACLs.
            node.parts.authority.catch_up().await.map_err(IcebergError::unavailable)?;
            permit = node.permit(topic).await;
        }
        let denial = match permit {
            Ok(()) => None,
            Err(Refusal::Denied(reason)) => Some(reason),
            Err(Refusal::Unknown) => {
                return Err(IcebergError::unavailable("the ACLs are not loaded"));
            }
        };
        if let Some(reason) = denial.as_ref().filter(|_| denial != self.denial) {
            tracing::warn!(table = %self.record.name, "a table gets no rows: {reason}");
        }
        self.denial = denial;
        Ok(())
    }

    fn note_positions(&mut self, positions: TablePositions) {
        if self.positions.as_ref().is_none_or(|known| known.topic != positions.topic) {
            self.known_missed = 0;
        }
        self.positions = Some(positions);
    }

    /// Plans the next append by the end and the duration of this one.
    fn note_append(&mut self, appended: AppendedRows, took: Duration, record: &mut TableRecord) {
        let AppendedRows { positions, end, mut problems, rows, files } = appended;
        self.note_positions(positions);
        self.schema_denial = None;
        let schedule = &mut self.schedule;
        schedule.has_backlog = !matches!(end, AppendEnd::Complete | AppendEnd::AwaitsSchema);
        schedule.is_throttled = matches!(end, AppendEnd::Throttled(_));
        let mut pause = Duration::ZERO;
        match end {
            AppendEnd::Complete | AppendEnd::AwaitsSchema | AppendEnd::OutOfTime => {}
            AppendEnd::Throttled(rest) => pause = rest,
            AppendEnd::Denied(reason) => self.denial = Some(reason),
            AppendEnd::SchemaDenied(reason) => {
                self.schema_denial = Some(reason);
                pause = DENIED_SCHEMA_PAUSE;
            }
            AppendEnd::OutOfFiles => {
                if took < TURN_TIME / 2 {
                    schedule.files_max = (schedule.files_max * 2).min(TURN_FILES.max);
                }
                if rows < files as u64 * SCATTERED_ROWS_PER_FILE {
                    pause = SCATTERED_PAUSE;
                    let problem = "the table is slowed down, because its partitions have only a few rows each: use \
                                   fewer partitions in ottla.iceberg.partition.spec, such as bucket(16, key)";
                    problems.iter_mut().for_each(|problems| problems.insert(0, problem.to_owned()));
                }
            }
        }
        schedule.appends_from = Instant::now() + pause;
        if let Some(problems) = problems {
            record.status.problems =
                problems.iter().take(PROBLEMS_MAX).map(|problem| shortened(problem)).collect();
        }
    }

    /// The table of a deleted topic keeps all its rows.
    async fn maintain(
        &mut self,
        turn: TableTurn<'_>,
        tables: &mut OpenTables,
        topic: Option<&TopicInfo>,
    ) -> IcebergResult<bool> {
        let node = turn.node;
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
        let memory = turn.reserve(MERGE_BYTES.at(node.parts.memory)).await;
        let mut terms = MaintenanceTerms {
            snapshots_max: snapshots_max.min(current_since(&tables.rows)),
            expiry: retention_ms.map(expiry),
            file_grace: node.parts.file_grace,
            target_file_bytes: TARGET_FILE_BYTES,
            memory_bytes: memory.bytes(),
            step_time: TURN_TIME / 2,
        };
        let mut has_more = tables.rows.maintain(&terms, &mut self.rows_maintenance).await?;
        if ListedErrors::of(&tables.rows)?.number > 0 {
            let errors = tables.errors(node, &self.record).await?;
            terms.snapshots_max = ERROR_SNAPSHOTS_MAX.min(current_since(errors));
            has_more |= errors.maintain(&terms, &mut self.errors_maintenance).await?;
        }
        for (role, folder) in self.usage.unmeasured() {
            let files = TableFolder::new(&node.parts.store, &self.record, role, Some(&self.usage));
            files.list(folder).await?;
        }
        Ok(has_more)
    }
}

//! One commit of rows: from the table's offsets towards the last stable ones at its start.
//!
//! The commit can end after any record. It does so when it has used the time or the files of a turn, or when its owner may
//! not continue. The rows so far are committed in each case, so every turn makes progress.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::topic_configs::{
    TABLE_PARTITIONING, TABLE_SNAPSHOTS, TableMode, TableStart, number, text,
};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{PartitionCleanup, TableRecord};
use ottla_env::spawn_blocking;
use ottla_iceberg_format::{DataFile, IcebergError, IcebergResult};
use ottla_jobs::JobReservation;
use ottla_model::{LeaderEpoch, Offset, PartitionTerm};
use ottla_registry::{RegistryErrorKind, SchemaReader, schema_of_record};
use ottla_schemas::{Schema, SchemaKey};
use ottla_service::ActingOwner;
use ottla_service::security::quotas::QuotaTicket;
use ottla_storage::read::{FetchParams, FetchPartition, IsolationLevel, ReadError};
use tokio::time::{Instant, timeout};

use super::TableTurn;
use super::open::OpenTables;
use super::report::count_restores;
use crate::limits::{BACK_OFF, ERROR_FILES_MAX, FETCH_BYTES, QUOTA_WAIT_MAX, TURN_TIME};
use crate::mirrored::{SchemaContext, SchemaWait};
use crate::pending::PendingRecords;
use crate::permit::Refusal;
use crate::positions::TablePositions;
use crate::rejected::ListedErrors;
use crate::rows::{RowConverter, RowsPause};

pub struct TableAppend<'a> {
    pub turn: TableTurn<'a>,
    pub record: &'a TableRecord,
    pub topic: &'a TopicInfo,
    pub mode: TableMode,
    /// How often the cluster had given up the end of its log before the first read.
    pub restores: u32,
    /// The data files that it may write.
    pub files_max: usize,
}

pub struct AppendedRows {
    pub positions: TablePositions,
    pub end: AppendEnd,
    /// `None` without a commit.
    pub problems: Option<Vec<String>>,
    pub rows: u64,
    pub files: usize,
}

/// The reason why a commit has no further rows.
#[derive(Debug)]
pub enum AppendEnd {
    /// It has all records that the topic had at its start.
    Complete,
    /// A record of a mirror waits for its schema.
    AwaitsSchema,
    OutOfTime,
    OutOfFiles,
    /// The owner's quota allows the next read after this time.
    Throttled(Duration),
    /// The owner may no longer read the topic.
    Denied(String),
    /// The owner may not read the schema of the next record.
    SchemaDenied(String),
}

/// The state of a commit while it is being prepared.
struct PendingCommit<'a> {
    positions: TablePositions,
    /// The offset at which it ends in each partition.
    ends: Vec<Offset>,
    /// The offsets of each partition in which key compaction may have removed records ahead of the table.
    compacted: Vec<Range<Offset>>,
    context: SchemaContext<'a>,
    wait: &'a mut SchemaWait,
    row_files: Vec<DataFile>,
    error_files: Vec<DataFile>,
    deadline: Instant,
    /// The time that it may still wait for quotas.
    quota_wait: Duration,
    /// `None` while it continues.
    end: Option<AppendEnd>,
}

impl TableAppend<'_> {
    /// `memory` is divided among one read, the buffered rows, and their encoded files.
    pub async fn run(
        &self,
        tables: &mut OpenTables,
        wait: &mut SchemaWait,
        memory: &mut JobReservation,
    ) -> IcebergResult<AppendedRows> {
        let partitions = self.turn.node.partitions(self.topic.id).await?;
        let mut before = TablePositions::of(&tables.rows, self.topic)?;
        let count = before.offsets.len().max(self.topic.partitions as usize);
        before.offsets.resize(count, Offset::ZERO);
        before.note_compaction(&partitions);
        let mut positions = before.clone();
        let is_new_topic = TablePositions::stored(&tables.rows)?.topic != self.topic.id;
        if is_new_topic && TableStart::of(&self.topic.configs).is_some() {
            positions = TablePositions::first(self.topic, &partitions, before.missed);
            positions.offsets.resize(positions.offsets.len().max(count), Offset::ZERO);
        }
        let mut commit = self.begin(positions, &partitions, wait)?;
        let terms = PartitionTerm::parse_list(text(&self.topic.configs, TABLE_PARTITIONING));
        let batch = tables.rows.begin(&terms.map_err(IcebergError::invalid)?);
        let fetch_bytes = FETCH_BYTES.min(memory.bytes() / 3);
        let converter = RowConverter::new(self.mode, batch, (memory.bytes() - fetch_bytes) / 2);
        let converter = Box::new(converter.map_err(IcebergError::invalid)?);
        let converter = self.fill(converter, &mut commit, tables, (memory, fetch_bytes)).await?;
        let end = commit.end.take().unwrap_or(AppendEnd::Complete);
        if commit.positions == before {
            return Ok(AppendedRows { positions: before, end, problems: None, rows: 0, files: 0 });
        }
        let converter = self.upload(converter, tables, &mut commit).await?;
        let PendingCommit { positions, row_files, error_files, .. } = commit;
        let mut properties = positions.properties();
        let known_errors = self.record.status.error_rows.unwrap_or(0);
        ListedErrors::of(&tables.rows)?
            .followed_by(error_files, known_errors)
            .add_to(&mut properties);
        self.turn.node.confirm().await?;
        if count_restores(self.turn, self.record).await? != self.restores {
            return Err(IcebergError::conflict("the cluster was restored during the commit"));
        }
        let problems = Some(converter.batch.problems());
        let rows = converter.batch.rows();
        let files = row_files.len();
        tables.rows.keep_snapshots(number(&self.topic.configs, TABLE_SNAPSHOTS).max(1) as usize);
        tables.rows.append(converter.batch.finish(), row_files, properties).await?;
        Ok(AppendedRows { positions, end, problems, rows, files })
    }

    /// A commit that ends at the last stable offset of each partition, or at the earlier end of its schemas' context.
    fn begin<'a>(
        &'a self,
        positions: TablePositions,
        partitions: &[PartitionCleanup],
        wait: &'a mut SchemaWait,
    ) -> IcebergResult<PendingCommit<'a>> {
        if partitions.len() < positions.offsets.len() {
            return Err(IcebergError::conflict(
                "the topic is deleted, or has fewer partitions than its table",
            ));
        }
        let context = SchemaContext::of(self.topic, &positions.offsets);
        let mut ends = Vec::new();
        let mut compacted = Vec::new();
        for (index, (next, partition)) in positions.offsets.iter().zip(partitions).enumerate() {
            let bounds = partition.bounds;
            if *next > bounds.high_watermark {
                return Err(IcebergError::invalid(format!(
                    "partition {index} ends at offset {}, and the table has rows up to {next}: the cluster has lost \
                     records; drop the table, and set its mode again",
                    bounds.high_watermark
                )));
            }
            ends.push(context.end(index).unwrap_or(bounds.last_stable).min(bounds.last_stable));
            let earlier = positions.compacted_before.as_ref().and_then(|ends| ends.get(index));
            let from = earlier.copied().unwrap_or(Offset::ZERO);
            compacted.push(from..partition.clean_until.unwrap_or(from));
        }
        Ok(PendingCommit {
            positions,
            ends,
            compacted,
            context,
            wait,
            row_files: Vec::new(),
            error_files: Vec::new(),
            deadline: Instant::now() + TURN_TIME,
            quota_wait: QUOTA_WAIT_MAX,
            end: None,
        })
    }

    /// Reads and converts records until the commit has an end.
    async fn fill(
        &self,
        mut converter: Box<RowConverter>,
        commit: &mut PendingCommit<'_>,
        tables: &mut OpenTables,
        (memory, fetch_bytes): (&mut JobReservation, usize),
    ) -> IcebergResult<Box<RowConverter>> {
        let count = commit.ends.len();
        let reserved = memory.bytes();
        // A start by chance lets no partition starve the others.
        let mut first = self.turn.node.parts.random.below(count as u64) as usize;
        while commit.end.is_none() {
            let is_behind = |at: &usize| commit.positions.offsets[*at] < commit.ends[*at];
            let behind: Vec<usize> = (first..count).chain(0..first).filter(is_behind).collect();
            if behind.is_empty() {
                break;
            }
            if Instant::now() >= commit.deadline {
                commit.end = Some(AppendEnd::OutOfTime);
                break;
            }
            let Some((owner, ticket)) = self.admit(commit).await? else { break };
            let read = self.read(&behind, commit, fetch_bytes, ticket).await?;
            // The first batch of a read can have any size.
            let read_bytes: usize = read.iter().map(PendingRecords::bytes).sum();
            memory.resize(reserved + read_bytes.saturating_sub(fetch_bytes));
            for pending in read {
                if commit.end.is_some() {
                    break;
                }
                first = (pending.partition() + 1) % count;
                converter =
                    self.convert(converter, pending, commit, tables, owner.as_ref()).await?;
            }
        }
        Ok(converter)
    }

    /// Checks the owner's right, and waits for its quotas. `None` ends the commit.
    async fn admit(
        &self,
        commit: &mut PendingCommit<'_>,
    ) -> IcebergResult<Option<(Option<ActingOwner>, Option<QuotaTicket>)>> {
        let owner = match self.turn.node.owner(self.topic) {
            Ok(Some(owner)) => owner,
            Ok(None) => return Ok(Some((None, None))),
            Err(Refusal::Unknown) => {
                return Err(IcebergError::unavailable("the ACLs are not loaded"));
            }
            Err(Refusal::Denied(reason)) => {
                commit.end = Some(AppendEnd::Denied(reason));
                return Ok(None);
            }
        };
        let began = Instant::now();
        let admitted = match owner.read_pause() > commit.quota_wait {
            true => None,
            false => timeout(commit.quota_wait, owner.admit_read()).await.ok(),
        };
        commit.quota_wait = commit.quota_wait.saturating_sub(began.elapsed());
        if admitted.is_none() {
            // It returns in time to queue with the owner's other readers, which may never leave the quota idle.
            let pause = owner.read_pause().saturating_sub(QUOTA_WAIT_MAX / 2).max(BACK_OFF[0]);
            commit.end = Some(AppendEnd::Throttled(pause));
        }
        Ok(admitted.map(|ticket| (Some(owner), ticket)))
    }

    /// Reads the next records of some of these partitions, or skips deleted ones.
    async fn read(
        &self,
        behind: &[usize],
        commit: &mut PendingCommit<'_>,
        fetch_bytes: usize,
        ticket: Option<QuotaTicket>,
    ) -> IcebergResult<Vec<PendingRecords>> {
        let source = self.turn.source;
        let before = commit.positions.clone();
        let allowed = ticket.as_ref().and_then(QuotaTicket::fetch_bytes_max);
        let max_bytes = allowed.unwrap_or(fetch_bytes).clamp(1, fetch_bytes);
        let wanted = |index: &usize| FetchPartition {
            partition: before.partition(*index),
            offset: before.offsets[*index],
            max_bytes,
        };
        let fetched = source.reader.fetch(FetchParams {
            max_wait: Duration::ZERO,
            min_bytes: 0,
            max_bytes,
            isolation: IsolationLevel::ReadCommitted,
            record_epoch: LeaderEpoch(0),
            partitions: Arc::new(behind.iter().map(wanted).collect()),
            served_come_last: true,
            memory: None,
        });
        let fetched = fetched.await;
        if let Some(ticket) = ticket {
            ticket.charge_fetch(fetched.iter().map(|partition| partition.records.length).sum());
        }
        let mut pending = Vec::new();
        for (&index, fetched) in behind.iter().zip(fetched) {
            let unreadable =
                |reason: String| IcebergError::unavailable(format!("partition {index}: {reason}"));
            match fetched.error {
                Some(ReadError::OffsetOutOfRange) => {
                    let bounds = source.reader.bounds(before.partition(index)).await;
                    let log_start = bounds.map_err(IcebergError::unavailable)?.log_start;
                    commit.positions.skip_deleted(index, log_start, self.topic);
                }
                Some(error) => return Err(unreadable(error.to_string())),
                None if fetched.records.next_offset.is_none() => {}
                None => {
                    let compacted = commit.compacted[index].clone();
                    let next = before.offsets[index];
                    let records =
                        PendingRecords::new(index as i32, next, fetched.records, compacted);
                    pending.push(records.map_err(unreadable)?);
                }
            }
        }
        match pending.is_empty() && commit.positions == before {
            true => Err(IcebergError::unavailable("a read of the topic has returned no records")),
            false => Ok(pending),
        }
    }

    /// Converts the records of one partition, off the serving threads, and moves the commit's position behind them.
    async fn convert(
        &self,
        mut converter: Box<RowConverter>,
        mut pending: PendingRecords,
        commit: &mut PendingCommit<'_>,
        tables: &mut OpenTables,
        owner: Option<&ActingOwner>,
    ) -> IcebergResult<Box<RowConverter>> {
        let partition = pending.partition();
        let first = pending.next();
        if let Some(end) = commit.context.end(partition) {
            pending.end_at(end);
        }
        while commit.end.is_none() {
            converter.files_max = self.files_max.saturating_sub(commit.row_files.len());
            let convert = move || (converter.convert(&mut pending), converter, pending);
            let result;
            (result, converter, pending) =
                spawn_blocking(convert).await.map_err(IcebergError::unavailable)?;
            let is_late = pending.next() > first && Instant::now() >= commit.deadline;
            match result {
                Ok(()) => break,
                Err(RowsPause::OutOfFiles) => commit.end = Some(AppendEnd::OutOfFiles),
                Err(_) if is_late => commit.end = Some(AppendEnd::OutOfTime),
                // The last upload adds one more file of errors.
                Err(RowsPause::Full) if commit.error_files.len() + 1 >= ERROR_FILES_MAX => {
                    commit.end = Some(AppendEnd::OutOfTime);
                }
                Err(RowsPause::Full) => converter = self.upload(converter, tables, commit).await?,
                Err(RowsPause::NeedsSchema(key)) => {
                    let schema = self.schema(commit, key, owner, &pending).await?;
                    schema.into_iter().for_each(|schema| converter.add_schema(key, schema));
                }
            }
        }
        commit.positions.offsets[partition] = pending.next();
        commit.positions.missed = commit.positions.missed.saturating_add(pending.missed());
        Ok(converter)
    }

    /// The schema of the next record, or the reason that rejects its records. `None` ends the commit before that record.
    async fn schema(
        &self,
        commit: &mut PendingCommit<'_>,
        key: SchemaKey,
        owner: Option<&ActingOwner>,
        pending: &PendingRecords,
    ) -> IcebergResult<Option<Result<Schema, String>>> {
        use RegistryErrorKind::{Denied, InvalidSchema, UnknownSchema};
        let topic_names = owner.map(|owner| owner.names_of(self.topic)).unwrap_or_default();
        let reader =
            owner.map(|owner| SchemaReader { access: owner.access(), topic_names: &topic_names });
        let documents = self.turn.node.documents();
        let context = commit.context.of_ids(self.topic);
        let found = schema_of_record(documents, self.record.namespace(), context, key, reader);
        let partition = pending.partition();
        let offset = pending.next();
        match Box::pin(found).await {
            Ok(schema) => Ok(Some(Ok(schema))),
            Err(error) if matches!(error.kind, UnknownSchema | InvalidSchema) => {
                if commit.context.is_copied && commit.wait.delays(partition, offset, &commit.ends) {
                    commit.end = Some(AppendEnd::AwaitsSchema);
                    return Ok(None);
                }
                Ok(Some(Err(error.message)))
            }
            Err(error) if error.kind == Denied => {
                commit.end = Some(AppendEnd::SchemaDenied(format!(
                    "its owner {}, for the record at offset {offset} of partition {partition}: grant that right with \
                     `ottla acl create --subject`, or set ottla.iceberg.mode again as a user who has it",
                    error.message
                )));
                Ok(None)
            }
            Err(error) => Err(IcebergError::unavailable(format!("cannot read a schema: {error}"))),
        }
    }

    /// Writes the buffered rows as files.
    async fn upload(
        &self,
        mut converter: Box<RowConverter>,
        tables: &mut OpenTables,
        commit: &mut PendingCommit<'_>,
    ) -> IcebergResult<Box<RowConverter>> {
        let rejected = std::mem::take(&mut converter.rejected);
        let encode = move || (converter.batch.flush(), converter);
        let (encoded, converter) =
            spawn_blocking(encode).await.map_err(IcebergError::unavailable)?;
        commit.row_files.extend(tables.rows.upload(encoded?).await?);
        assert!(commit.row_files.len() <= self.files_max, "a turn is bounded in files");
        if !rejected.is_empty() {
            let errors = tables.errors(self.turn.node, self.record).await?;
            let batch = errors.begin(&[]);
            let encoded = spawn_blocking(move || rejected.encode(batch)).await;
            let encoded = encoded.map_err(IcebergError::unavailable)??;
            commit.error_files.extend(errors.upload(encoded).await?);
        }
        Ok(converter)
    }
}

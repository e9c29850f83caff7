//! One commit of rows: from the table's offsets towards the last stable ones at its start.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::TableRecord;
use ottla_control_api::topic_configs::{
    TABLE_PARTITIONING, TABLE_SNAPSHOTS, TableMode, number, text,
};
use ottla_control_api::view::TopicInfo;
use ottla_env::spawn_blocking;
use ottla_iceberg_format::{DataFile, IcebergError, IcebergResult};
use ottla_model::{LeaderEpoch, Offset, PartitionTerm};
use ottla_registry::{RegistryErrorKind, schema_of_record};
use ottla_schemas::{Schema, SchemaKey};
use ottla_storage::read::{FetchParams, FetchPartition, IsolationLevel, ReadError};
use tokio::time::Instant;

use super::{OpenTables, TableTurn, read_record};
use crate::limits::{BUFFER_BYTES, ERROR_FILES_MAX, FETCH_BYTES, TURN_TIME};
use crate::mirrored::{SchemaContext, SchemaWait};
use crate::positions::TablePositions;
use crate::rejected::ListedErrors;
use crate::rows::{PendingRecords, RowConverter, RowsPause};

pub struct TableAppend<'a> {
    pub turn: TableTurn<'a>,
    pub record: &'a TableRecord,
    pub topic: &'a TopicInfo,
    pub mode: TableMode,
    /// How often the cluster had given up the end of its log before the first read.
    pub losses: u32,
}

pub struct AppendedRows {
    pub positions: TablePositions,
    /// Whether it has left records for lack of time.
    pub has_backlog: bool,
    /// `None` without a commit.
    pub problems: Option<Vec<String>>,
}

/// The uploaded files of the commit.
#[derive(Default)]
struct UploadedFiles {
    rows: Vec<DataFile>,
    errors: Vec<DataFile>,
}

/// The look-up of the commit's schemas.
struct SchemaSearch<'a> {
    context: SchemaContext<'a>,
    wait: &'a mut SchemaWait,
    ends: &'a [Offset],
    /// Whether a record waits for its schema, which ends the commit.
    is_waiting: bool,
}

impl TableAppend<'_> {
    pub async fn run(
        &self,
        tables: &mut OpenTables,
        wait: &mut SchemaWait,
    ) -> IcebergResult<AppendedRows> {
        let mut positions = TablePositions::of(&tables.rows, self.topic)?;
        let partitions = positions.offsets.len().max(self.topic.partitions as usize);
        positions.offsets.resize(partitions, Offset::ZERO);
        let before = positions.clone();
        let context = SchemaContext::of(self.topic, &positions.offsets);
        let ends = self.ends(&positions, &context).await?;
        let mut search = SchemaSearch { context, wait, ends: &ends, is_waiting: false };
        let terms = PartitionTerm::parse_list(text(&self.topic.configs, TABLE_PARTITIONING));
        let batch = tables.rows.begin(&terms.map_err(IcebergError::invalid)?);
        let bytes_max = BUFFER_BYTES.at(self.turn.node.parts.memory);
        let converter = RowConverter::new(self.mode, batch, bytes_max);
        let mut converter = Box::new(converter.map_err(IcebergError::invalid)?);
        let mut files = UploadedFiles::default();
        let deadline = Instant::now() + TURN_TIME;
        // A start by chance lets no partition starve the others.
        let mut first = self.turn.node.parts.random.below(partitions as u64) as usize;
        let has_backlog = loop {
            let behind = (first..partitions).chain(0..first);
            let behind: Vec<usize> =
                behind.filter(|at| positions.offsets[*at] < ends[*at]).collect();
            if search.is_waiting {
                break false;
            }
            if behind.is_empty()
                || Instant::now() >= deadline
                || files.errors.len() >= ERROR_FILES_MAX
            {
                break !behind.is_empty();
            }
            for pending in self.read(&behind, &mut positions).await? {
                let index = pending.partition();
                (converter, positions.offsets[index]) =
                    self.convert(converter, pending, &mut search, tables, &mut files).await?;
                first = (index + 1) % partitions;
            }
        };
        if positions == before {
            return Ok(AppendedRows { positions, has_backlog, problems: None });
        }
        let converter = self.upload(converter, tables, &mut files).await?;
        let problems = Some(converter.batch.problems());
        let mut properties = positions.properties();
        ListedErrors::of(&tables.rows)?.followed_by(files.errors).add_to(&mut properties);
        self.turn.node.confirm().await?;
        if read_record(&mut self.turn.node.documents(), self.record).await? != self.losses {
            return Err(IcebergError::conflict("the cluster was restored during the commit"));
        }
        tables.rows.keep_snapshots(number(&self.topic.configs, TABLE_SNAPSHOTS).max(1) as usize);
        tables.rows.append(converter.batch.finish(), files.rows, properties).await?;
        Ok(AppendedRows { positions, has_backlog, problems })
    }

    /// The last stable offset of each partition, or the earlier end of the context.
    async fn ends(
        &self,
        positions: &TablePositions,
        context: &SchemaContext<'_>,
    ) -> IcebergResult<Vec<Offset>> {
        let mut ends = Vec::new();
        let all = self.turn.node.bounds(self.topic.id).await?;
        if all.len() < positions.offsets.len() {
            return Err(IcebergError::conflict(
                "the topic is deleted, or has fewer partitions than its table",
            ));
        }
        for (index, (next, bounds)) in positions.offsets.iter().zip(all).enumerate() {
            if *next > bounds.high_watermark {
                return Err(IcebergError::invalid(format!(
                    "partition {index} ends at offset {}, and the table has rows up to {next}: the cluster has lost \
                     records; drop the table, and set its mode again",
                    bounds.high_watermark
                )));
            }
            ends.push(context.end(index).unwrap_or(bounds.last_stable).min(bounds.last_stable));
        }
        Ok(ends)
    }

    /// Reads the next records of some of these partitions, or skips deleted ones.
    async fn read(
        &self,
        behind: &[usize],
        positions: &mut TablePositions,
    ) -> IcebergResult<Vec<PendingRecords>> {
        let source = self.turn.source;
        let before = positions.clone();
        let wanted = |index: &usize| FetchPartition {
            partition: before.partition(*index),
            offset: before.offsets[*index],
            max_bytes: FETCH_BYTES,
        };
        let fetched = source.reader.fetch(FetchParams {
            max_wait: Duration::ZERO,
            min_bytes: 0,
            max_bytes: FETCH_BYTES,
            isolation: IsolationLevel::ReadCommitted,
            record_epoch: LeaderEpoch(0),
            partitions: Arc::new(behind.iter().map(wanted).collect()),
            served_come_last: true,
            memory: None,
        });
        let mut pending = Vec::new();
        for (&index, fetched) in behind.iter().zip(fetched.await) {
            let unreadable =
                |reason: String| IcebergError::unavailable(format!("partition {index}: {reason}"));
            match fetched.error {
                Some(ReadError::OffsetOutOfRange) => {
                    let bounds = source.reader.bounds(before.partition(index)).await;
                    let log_start = bounds.map_err(IcebergError::unavailable)?.log_start;
                    positions.skip_deleted(index, log_start, self.topic);
                }
                Some(error) => return Err(unreadable(error.to_string())),
                None if fetched.records.next_offset.is_none() => {}
                None => {
                    let records =
                        PendingRecords::new(index as i32, before.offsets[index], fetched.records);
                    pending.push(records.map_err(unreadable)?);
                }
            }
        }
        self.turn.progress.note();
        match pending.is_empty() && *positions == before {
            true => Err(IcebergError::unavailable("a read of the topic has returned no records")),
            false => Ok(pending),
        }
    }

    /// Converts the records of one partition, off the serving threads. Returns the offset behind them.
    async fn convert(
        &self,
        mut converter: Box<RowConverter>,
        mut pending: PendingRecords,
        search: &mut SchemaSearch<'_>,
        tables: &mut OpenTables,
        files: &mut UploadedFiles,
    ) -> IcebergResult<(Box<RowConverter>, Offset)> {
        let partition = pending.partition();
        if let Some(end) = search.context.end(partition) {
            pending.end_at(end);
        }
        loop {
            let convert = move || (converter.convert(&mut pending), converter, pending);
            let result;
            (result, converter, pending) =
                spawn_blocking(convert).await.map_err(IcebergError::unavailable)?;
            self.turn.progress.note();
            match result {
                Ok(()) => return Ok((converter, pending.next)),
                Err(RowsPause::Full) => converter = self.upload(converter, tables, files).await?,
                Err(RowsPause::NeedsSchema(key)) => {
                    let schema = self.schema(&search.context, key).await?;
                    if schema.is_err()
                        && search.context.is_copied
                        && search.wait.delays(partition, pending.next, search.ends)
                    {
                        search.is_waiting = true;
                        return Ok((converter, pending.next));
                    }
                    converter.add_schema(key, schema);
                }
            }
        }
    }

    /// The inner error rejects the records of a schema. The outer one pauses the table.
    async fn schema(
        &self,
        context: &SchemaContext<'_>,
        key: SchemaKey,
    ) -> IcebergResult<Result<Schema, String>> {
        use RegistryErrorKind::{InvalidSchema, UnknownSchema};
        let documents = self.turn.node.documents();
        let context = context.of_ids(self.topic);
        match Box::pin(schema_of_record(documents, self.record.namespace(), context, key)).await {
            Ok(schema) => Ok(Ok(schema)),
            Err(error) if matches!(error.kind, UnknownSchema | InvalidSchema) => {
                Ok(Err(error.message))
            }
            Err(error) => Err(IcebergError::unavailable(format!("cannot read a schema: {error}"))),
        }
    }

    /// Writes the buffered rows as files.
    async fn upload(
        &self,
        mut converter: Box<RowConverter>,
        tables: &mut OpenTables,
        files: &mut UploadedFiles,
    ) -> IcebergResult<Box<RowConverter>> {
        let rejected = std::mem::take(&mut converter.rejected);
        let encode = move || (converter.batch.flush(), converter);
        let (encoded, converter) =
            spawn_blocking(encode).await.map_err(IcebergError::unavailable)?;
        files.rows.extend(tables.rows.upload(encoded?).await?);
        if !rejected.is_empty() {
            let errors = tables.errors(self.turn.node, self.record).await?;
            let batch = errors.begin(&[]);
            let encoded = spawn_blocking(move || rejected.encode(batch)).await;
            files.errors.extend(errors.upload(encoded.map_err(IcebergError::unavailable)??).await?);
        }
        self.turn.progress.note();
        Ok(converter)
    }
}

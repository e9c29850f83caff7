//! The first start: the slot, and the rows that are older than it.
//!
//! 1. A position announces the slot. A slot that is found after a crash here is created again, unless it has rows.
//! 2. The slot's snapshot shows exactly the rows that its stream lacks. They are relayed in a fixed order.
//! 3. The position moves to the beginning of the slot.
//!
//! The snapshot ends with its connection. After an interruption in step 2, the rows are read as they are then.

use ottla_library::Ottla;

use crate::barrier::StandbyBarrier;
use crate::decoder::DeletionKeys;
use crate::error::{OutboxError, OutboxResult};
use crate::existing::{ExistingScan, VisibleRows, condition_of, older_xid, slot_inserts};
use crate::limits::DELETE_ROWS_MAX;
use crate::mapping::memory_of;
use crate::options::{ExistingRows, RelayOptions};
use crate::position::{
    CommitMark, ExistingProgress, Lsn, RelayPosition, SlotSnapshot, TableOrigin,
};
use crate::postgres::{DatabaseConnection, escape_literal, text_of};
use crate::setup::{DatabaseSetup, TableFacts};
use crate::sink::{RelaySink, until_archived};

pub(crate) const BEGIN: &str = "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ";

const NEW_NAME: &str = "drop the slot and start under a new --name";

/// A relay that does not stream yet.
pub(crate) struct FirstStart<'a, 'b> {
    pub ottla: &'a Ottla,
    pub origin: TableOrigin,
    pub reader: ExistingReader<'a>,
    pub barrier: &'a StandbyBarrier,
    pub sink: &'a mut RelaySink<'b>,
}

/// The connections that read the old rows, and the slot beside them.
pub(crate) struct ExistingReader<'a> {
    pub options: &'a RelayOptions,
    pub setup: &'a DatabaseSetup,
    pub queries: &'a mut DatabaseConnection,
    /// It has the transaction in which the table is read.
    pub replication: &'a mut DatabaseConnection,
}

impl FirstStart<'_, '_> {
    /// Runs the remaining steps. Nobody may read the slot.
    pub async fn complete(mut self, stored: Option<RelayPosition>) -> OutboxResult<()> {
        let start = match (stored, &self.reader.setup.slot) {
            (None, Some(slot)) if self.reader.options.adopts_slot => {
                tracing::warn!("adopting the slot: rows before {} are not relayed", slot.confirmed);
                slot.confirmed
            }
            (Some(RelayPosition { mark, existing: Some(progress), .. }), _) => {
                self.reader.replication.query(BEGIN).await?;
                self.finish_existing(&progress, mark.rows, None).await?;
                progress.slot_start
            }
            (Some(_), Some(slot)) => Box::pin(self.continue_slot(slot.confirmed)).await?,
            _ => self.create_slot().await?,
        };
        let mark = CommitMark::before(start);
        self.barrier.pass(mark, self.sink).await?;
        self.sink.advance(&RelayPosition { mark, ..self.before_slot() }).await?;
        // A restore to step 1 would replace the slot.
        until_archived(self.ottla, self.reader.options, mark).await
    }

    fn before_slot(&self) -> RelayPosition {
        RelayPosition { origin: self.origin, ..RelayPosition::default() }
    }

    /// Continues with a slot that has served no row. A new one would lack the rows that were inserted and deleted since.
    async fn continue_slot(&mut self, slot_start: Lsn) -> OutboxResult<Lsn> {
        let ExistingReader { options, setup, .. } = self.reader;
        if options.skips_existing() {
            return Ok(slot_start);
        }
        self.reader.replication.query(BEGIN).await?;
        let present = self.reader.snapshot().await?;
        let inserts = slot_inserts(self.reader.queries, setup, options).await?;
        if inserts.is_none() {
            tracing::warn!("replacing the slot: rows that have left the table are not relayed");
        }
        let inserts = inserts.unwrap_or_default();
        let Some(oldest_xid) = inserts.oldest_xid else {
            self.reader.replication.query("ROLLBACK").await?;
            return self.create_slot().await;
        };
        // The slot's own snapshot is lost. Rows from this bound on count as updated old ones, unless the slot has their keys.
        let bound = present.open.into_iter().chain([present.bound]).fold(oldest_xid, older_xid);
        let snapshot = SlotSnapshot { bound, open: Vec::new() };
        let mut progress = ExistingProgress { slot_start, snapshot, ..Default::default() };
        self.reader.count("false").await?;
        let visible = VisibleRows::Changed(inserts.keys);
        let mut scan = ExistingScan::new(options, setup, &visible, &progress);
        self.reader.replication.send_query(&scan.select(false)).await?;
        let mut total = 0;
        while scan.next(self.reader.replication).await?.is_some() {
            total += 1;
        }
        progress.total = total;
        self.finish_existing(&progress, 0, Some(visible)).await?;
        Ok(slot_start)
    }

    async fn create_slot(&mut self) -> OutboxResult<Lsn> {
        let name = self.reader.options.slot();
        if self.sink.position()?.is_none() {
            self.sink.advance(&self.before_slot()).await?;
        } else {
            let drop_slot = format!(
                "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = {}",
                escape_literal(&name)
            );
            self.reader.replication.query(&drop_slot).await?;
        }
        tracing::info!("creating slot {name}, which waits for the database's open transactions");
        self.reader.replication.query(BEGIN).await?;
        let properties = match self.reader.setup.server.has_failover_slots() {
            true => "(SNAPSHOT 'use', FAILOVER true)",
            false => "USE_SNAPSHOT",
        };
        let create = format!("CREATE_REPLICATION_SLOT \"{name}\" LOGICAL pgoutput {properties}");
        let slot_start = text_of(&self.reader.replication.long_query(&create).await?, 1)?;
        let snapshot = self.reader.snapshot().await?;
        let is_skipped = self.reader.options.skips_existing();
        let total = if is_skipped { 0 } else { self.reader.count("true").await? };
        let progress =
            ExistingProgress { slot_start, total, cursors: Default::default(), snapshot };
        self.finish_existing(&progress, 0, Some(VisibleRows::Old)).await?;
        Ok(slot_start)
    }

    /// Relays the old rows behind the first `done`, and ends the open transaction. `visible` is `None` after an interruption.
    async fn finish_existing(
        &mut self,
        progress: &ExistingProgress,
        done: u64,
        visible: Option<VisibleRows>,
    ) -> OutboxResult<()> {
        // The snapshot of a slot shows commits that still wait for a standby.
        self.barrier.pass(CommitMark::before(progress.slot_start), self.sink).await?;
        let table = &self.reader.setup.table;
        let is_skipped = self.reader.options.skips_existing();
        let mut updated = DeletionKeys::default();
        if is_skipped && done < progress.total {
            let left = progress.total - done;
            tracing::warn!(
                "skipping the {left} rows that the interrupted first start has not relayed"
            );
        } else if is_skipped {
            tracing::warn!("skipping the rows of {} that are older than the slot", table.name);
        } else if progress.total > 0 && done < CommitMark::EXISTING.rows {
            let mut resumed = progress.clone();
            let visible = match visible {
                Some(visible) => visible,
                None => Box::pin(self.reader.resume(&mut resumed, done)).await?,
            };
            let left = progress.total.saturating_sub(done);
            tracing::info!("copying {left} rows that are older than the slot");
            updated = Box::pin(self.copy(&resumed, done, &visible)).await?;
        }
        self.reader.replication.query("COMMIT").await?;
        if self.reader.options.deletes && !is_skipped && progress.total > 0 {
            let mark = CommitMark::EXISTING;
            let existing = Some(progress.clone());
            self.sink.advance(&RelayPosition { mark, existing, ..self.before_slot() }).await?;
            until_archived(self.ottla, self.reader.options, mark).await?;
            for literals in updated.literals.chunks(DELETE_ROWS_MAX) {
                self.reader.replication.query(&table.delete(literals)).await?;
            }
            let condition = condition_of(&progress.snapshot);
            let delete = format!("DELETE FROM {} WHERE {condition}", table.own_rows());
            let deleted = self.reader.replication.long_query(&delete).await;
            deleted.map_err(|error| error.with_advice("--delete cannot delete relayed rows"))?;
        }
        Ok(())
    }

    /// Returns the keys of the updated rows, if rows are deleted.
    async fn copy(
        &mut self,
        stored: &ExistingProgress,
        done: u64,
        visible: &VisibleRows,
    ) -> OutboxResult<DeletionKeys> {
        let mut scan = ExistingScan::new(self.reader.options, self.reader.setup, visible, stored);
        self.reader.replication.send_query(&scan.select(true)).await?;
        let mut progress = stored.clone();
        let mut position = self.before_slot();
        position.mark.rows = done;
        let mut updated = DeletionKeys::default();
        let mut records = Vec::new();
        let mut bytes = 0;
        while let Some(row) = scan.next(self.reader.replication).await? {
            if row.is_updated
                && self.reader.options.deletes
                && let Some(key) = scan.mapper.literals(&row.values, &scan.identity)
            {
                updated.push(key);
            }
            if row.is_relayed {
                continue;
            }
            progress.cursors[row.group] = row.cursor;
            position.mark.rows += 1;
            position.existing = Some(progress.clone());
            let record = match scan.mapper.map(&row.values, position.encode()) {
                Ok(record) => record,
                Err(fault) => return self.sink.append(records).await.and(Err(fault)),
            };
            bytes += memory_of(&record, &row.values);
            records.push(record);
            if bytes >= self.reader.options.batch_bytes {
                self.sink.append(std::mem::take(&mut records)).await?;
                bytes = 0;
            }
        }
        self.sink.append(records).await?;
        if let deleted @ 1.. = stored.total.saturating_sub(position.mark.rows) {
            tracing::warn!("{deleted} rows that are older than the slot were deleted unrelayed");
        }
        Ok(updated)
    }
}

impl ExistingReader<'_> {
    /// Finds the changes since an interruption. If they hide which rows are relayed, it fails or resets the cursors.
    pub async fn resume(
        &mut self,
        progress: &mut ExistingProgress,
        done: u64,
    ) -> OutboxResult<VisibleRows> {
        let mut visible = VisibleRows::Unchanged;
        if self.count(&condition_of(&progress.snapshot)).await? != progress.total {
            let inserted = slot_inserts(self.queries, self.setup, self.options).await?;
            visible = VisibleRows::Changed(
                inserted.ok_or_else(|| self.changed(done, progress, NEW_NAME))?.keys,
            );
        }
        let scan = ExistingScan::new(self.options, self.setup, &visible, progress);
        if !scan.proves_cursors(self.replication, done).await? {
            if self.options.existing_rows != Some(ExistingRows::Repeat) {
                return Err(self.changed(done, progress, "pass --existing-rows repeat"));
            }
            tracing::warn!("repeating up to {done} rows that are older than the slot");
            progress.cursors = Default::default();
        }
        Ok(visible)
    }

    /// The first read of the table in the open transaction, which locks its columns until the end.
    async fn count(&mut self, filter: &str) -> OutboxResult<u64> {
        let sql = format!("SELECT count(*) FROM {} WHERE {filter}", self.setup.table.own_rows());
        let count = text_of(&self.replication.long_query(&sql).await?, 0)?;
        self.check_unaltered().await?;
        Ok(count)
    }

    /// A table that was rewritten after a snapshot looks empty in it. `pg_relation_filenode` ignores the snapshot.
    async fn check_unaltered(&mut self) -> OutboxResult<()> {
        let TableFacts { oid, name, columns, .. } = &self.setup.table;
        let sql = format!(
            "SELECT count(*) FROM pg_class WHERE relfilenode <> pg_relation_filenode(oid) \
             AND oid IN (SELECT '{oid}'::oid UNION SELECT relid::oid FROM pg_partition_tree('{oid}'))"
        );
        let rewritten: u64 = text_of(&self.replication.query(&sql).await?, 0)?;
        let present = DatabaseSetup::inspect(self.replication, self.options).await?;
        if rewritten > 0 || present.table.columns != *columns {
            return Err(OutboxError::transient(format!(
                "table {name} was altered during the first start"
            )));
        }
        Ok(())
    }

    /// The snapshot of the open transaction.
    async fn snapshot(&mut self) -> OutboxResult<SlotSnapshot> {
        let snapshot = self.replication.query("SELECT pg_current_snapshot()").await?;
        parse_snapshot(&text_of::<String>(&snapshot, 0)?)
            .ok_or_else(|| OutboxError::malformed("snapshot"))
    }

    fn changed(&self, done: u64, progress: &ExistingProgress, remedy: &str) -> OutboxError {
        OutboxError::fault(format!(
            "the first start was interrupted after {done} of the {} rows that are older than the slot, \
             and the changes of {} since hide which of them are relayed; {remedy} \
             to relay all of them again, or pass --existing-rows skip to omit the rest",
            progress.total, self.setup.table.name
        ))
    }
}

/// Reads `xmin:xmax:xip,…`. The `xmax` of a slot's snapshot may precede its `xmin`. A row has the low half of an id.
fn parse_snapshot(text: &str) -> Option<SlotSnapshot> {
    let mut parts = text.split(':');
    let xmin: u64 = parts.next()?.parse().ok()?;
    let xmax: u64 = parts.next()?.parse().ok()?;
    let open = parts.next()?.split_terminator(',');
    let open = open.map(|xid| xid.parse::<u64>().ok().map(|xid| xid as u32));
    Some(SlotSnapshot { bound: xmin.max(xmax) as u32, open: open.collect::<Option<_>>()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_has_the_ids_that_rows_have() {
        assert_eq!(parse_snapshot("9:7:"), Some(SlotSnapshot { bound: 9, open: vec![] }));
        let wrapped = parse_snapshot("4294967295:4294967301:4294967295,4294967300");
        assert_eq!(wrapped, Some(SlotSnapshot { bound: 5, open: vec![u32::MAX, 4] }));
    }
}

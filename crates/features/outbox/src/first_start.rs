//! The first start: the slot, and the rows that are older than it.
//!
//! 1. A position announces the slot. A slot that is found after a crash here has served no row, and is created again.
//! 2. The slot's snapshot shows exactly the rows that its stream lacks. They are relayed in a fixed order.
//! 3. The position moves to the beginning of the slot.
//!
//! The snapshot ends with its connection. After an interruption in step 2, the rows are read as they are then.

use ottla_library::Ottla;

use crate::decoder::DeletionKeys;
use crate::error::{OutboxError, OutboxResult};
use crate::existing::{ExistingScan, VisibleRows, condition_of, inserted_keys};
use crate::limits::DELETE_ROWS_MAX;
use crate::mapping::memory_of;
use crate::options::{ExistingRows, RelayOptions};
use crate::position::{
    CommitMark, ExistingProgress, Lsn, RelayPosition, SlotSnapshot, TableOrigin,
};
use crate::postgres::{DatabaseConnection, escape_literal, text_of};
use crate::setup::{DatabaseSetup, TableFacts};
use crate::sink::{RelaySink, until_archived};

const BEGIN: &str = "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ";

const NEW_NAME: &str = "drop the slot and start under a new --name";

/// A relay that does not stream yet.
pub(crate) struct FirstStart<'a, 'b> {
    pub ottla: &'a Ottla,
    pub options: &'a RelayOptions,
    pub setup: &'a DatabaseSetup,
    pub origin: TableOrigin,
    pub queries: &'a mut DatabaseConnection,
    pub replication: &'a mut DatabaseConnection,
    pub sink: &'a mut RelaySink<'b>,
}

impl FirstStart<'_, '_> {
    /// Runs the remaining steps. Nobody may read the slot.
    pub async fn complete(mut self, stored: Option<RelayPosition>) -> OutboxResult<()> {
        let start = match (stored, &self.setup.slot) {
            (None, Some(slot)) if self.options.adopts_slot => {
                tracing::warn!("adopting the slot: rows before {} are not relayed", slot.confirmed);
                slot.confirmed
            }
            (Some(RelayPosition { mark, existing: Some(progress), .. }), _) => {
                self.replication.query(BEGIN).await?;
                self.finish_existing(&progress, mark.rows).await?;
                progress.slot_start
            }
            _ => self.create_slot().await?,
        };
        let mark = CommitMark::before(start);
        self.sink.advance(&RelayPosition { mark, ..self.before_slot() }).await?;
        // A restore to step 1 would replace the slot.
        until_archived(self.ottla, self.options, mark).await
    }

    fn before_slot(&self) -> RelayPosition {
        RelayPosition { origin: self.origin, ..RelayPosition::default() }
    }

    async fn create_slot(&mut self) -> OutboxResult<Lsn> {
        let name = self.options.slot();
        if self.sink.position()?.is_none() {
            self.sink.advance(&self.before_slot()).await?;
        } else {
            let drop_slot = format!(
                "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = {}",
                escape_literal(&name)
            );
            self.replication.query(&drop_slot).await?;
        }
        tracing::info!("creating slot {name}, which waits for the database's open transactions");
        self.replication.query(BEGIN).await?;
        let create = format!("CREATE_REPLICATION_SLOT \"{name}\" LOGICAL pgoutput USE_SNAPSHOT");
        let slot_start = text_of(&self.replication.long_query(&create).await?, 1)?;
        let snapshot = self.replication.query("SELECT pg_current_snapshot()").await?;
        let snapshot = parse_snapshot(&text_of::<String>(&snapshot, 0)?);
        let snapshot = snapshot.ok_or_else(|| OutboxError::malformed("snapshot"))?;
        let total = match self.options.existing_rows {
            ExistingRows::Relay | ExistingRows::Repeat => self.count("true").await?,
            ExistingRows::Skip => 0,
        };
        let progress =
            ExistingProgress { slot_start, total, cursors: Default::default(), snapshot };
        self.finish_existing(&progress, 0).await?;
        Ok(slot_start)
    }

    /// Relays the old rows behind the first `done`, and ends the open transaction.
    async fn finish_existing(
        &mut self,
        progress: &ExistingProgress,
        done: u64,
    ) -> OutboxResult<()> {
        let table = &self.setup.table;
        let is_skipped = self.options.existing_rows == ExistingRows::Skip;
        let mut updated = DeletionKeys::default();
        if is_skipped {
            tracing::warn!("skipping the rows of {} that are older than the slot", table.name);
        } else if progress.total > 0 && done < CommitMark::EXISTING.rows {
            let mut resumed = progress.clone();
            let visible = match done {
                0 => VisibleRows::Old,
                _ => Box::pin(self.resume(&mut resumed, done)).await?,
            };
            let left = progress.total.saturating_sub(done);
            tracing::info!("copying {left} rows that are older than the slot");
            updated = Box::pin(self.copy(&resumed, done, &visible)).await?;
        }
        self.replication.query("COMMIT").await?;
        if self.options.deletes && !is_skipped && progress.total > 0 {
            let mark = CommitMark::EXISTING;
            let existing = Some(progress.clone());
            self.sink.advance(&RelayPosition { mark, existing, ..self.before_slot() }).await?;
            until_archived(self.ottla, self.options, mark).await?;
            for literals in updated.literals.chunks(DELETE_ROWS_MAX) {
                self.replication.query(&table.delete(literals)).await?;
            }
            let condition = condition_of(&progress.snapshot);
            let delete = format!("DELETE FROM {} WHERE {condition}", table.own_rows());
            let deleted = self.replication.long_query(&delete).await;
            deleted.map_err(|error| error.with_advice("--delete cannot delete relayed rows"))?;
        }
        Ok(())
    }

    /// Finds the changes since an interruption. If they hide which rows are relayed, it fails or resets the cursors.
    async fn resume(
        &mut self,
        progress: &mut ExistingProgress,
        done: u64,
    ) -> OutboxResult<VisibleRows> {
        let mut visible = VisibleRows::Unchanged;
        if self.count(&condition_of(&progress.snapshot)).await? != progress.total {
            let inserted = inserted_keys(self.queries, self.setup, self.options).await?;
            visible = VisibleRows::Changed(
                inserted.ok_or_else(|| self.changed(done, progress, NEW_NAME))?,
            );
        }
        let scan = ExistingScan::new(self.options, self.setup, &visible, progress);
        if !scan.proves_cursors(self.replication, done).await? {
            if self.options.existing_rows != ExistingRows::Repeat {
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

    /// Returns the keys of the updated rows, if rows are deleted.
    async fn copy(
        &mut self,
        stored: &ExistingProgress,
        done: u64,
        visible: &VisibleRows,
    ) -> OutboxResult<DeletionKeys> {
        let mut scan = ExistingScan::new(self.options, self.setup, visible, stored);
        self.replication.send_query(&scan.select(true)).await?;
        let mut progress = stored.clone();
        let mut position = self.before_slot();
        position.mark.rows = done;
        let mut updated = DeletionKeys::default();
        let mut records = Vec::new();
        let mut bytes = 0;
        while let Some(row) = scan.next(self.replication).await? {
            if row.is_updated
                && self.options.deletes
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
            if bytes >= self.options.batch_bytes {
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

//! The first start: the slot, and the rows that are older than it.
//!
//! 1. A position announces the slot. A slot that is found after a crash here has served no row, and is created again.
//! 2. The slot's snapshot shows exactly the rows that its stream lacks. They are relayed in a fixed order.
//! 3. The position moves to the beginning of the slot.
//!
//! The snapshot ends with its connection. After a crash in step 2, the `xmin` of each row says whether the snapshot had
//! it. The number of these rows, and a hash of the relayed ids, prove that nobody has changed them.

use ottla_library::Ottla;

use crate::error::{OutboxError, OutboxResult};
use crate::limits::LONG_QUERY_TIMEOUT;
use crate::mapping::{RowMapper, memory_of};
use crate::options::{ExistingRows, RelayOptions};
use crate::position::{
    CommitMark, ExistingProgress, Lsn, RelayPosition, SlotSnapshot, TableOrigin,
};
use crate::postgres::{DatabaseConnection, SentColumn, escape_identifier, escape_literal, text_of};
use crate::setup::DatabaseSetup;
use crate::sink::{RelaySink, until_archived};

const BEGIN: &str = "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ";

/// The types `bigint`, `smallint` and `integer`.
const INTEGER_TYPES: [u32; 3] = [20, 21, 23];

/// A relay that does not stream yet.
pub(crate) struct FirstStart<'a, 'b> {
    pub ottla: &'a Ottla,
    pub options: &'a RelayOptions,
    pub setup: &'a DatabaseSetup,
    pub origin: TableOrigin,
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
                let filter = condition_of(&progress.snapshot);
                self.finish_existing(&progress, mark.rows, &filter).await?;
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
            ExistingRows::Relay => self.count("true").await?,
            ExistingRows::Skip => 0,
        };
        let progress = ExistingProgress { slot_start, total, digest: 0, snapshot };
        self.finish_existing(&progress, 0, "true").await?;
        Ok(slot_start)
    }

    /// Relays the rows that match `filter`, after the first `done`, and ends the open transaction.
    async fn finish_existing(
        &mut self,
        progress: &ExistingProgress,
        done: u64,
        filter: &str,
    ) -> OutboxResult<()> {
        let table = &self.setup.table.name;
        let is_skipped = self.options.existing_rows == ExistingRows::Skip;
        if is_skipped {
            tracing::warn!("skipping the rows of {table} that are older than the slot");
        } else if done < progress.total {
            if done > 0 && self.count(filter).await? != progress.total {
                return Err(self.changed(done, progress));
            }
            tracing::info!("copying {} rows that are older than the slot", progress.total - done);
            self.copy(progress, done, filter).await?;
        }
        self.replication.query("COMMIT").await?;
        if self.options.deletes && !is_skipped && progress.total > 0 {
            let all = CommitMark { lsn: Lsn(0), rows: progress.total };
            until_archived(self.ottla, self.options, all).await?;
            let condition = condition_of(&progress.snapshot);
            self.replication.long_query(&format!("DELETE FROM {table} WHERE {condition}")).await?;
        }
        Ok(())
    }

    async fn count(&mut self, filter: &str) -> OutboxResult<u64> {
        let sql = format!("SELECT count(*) FROM {} WHERE {filter}", self.setup.table.name);
        text_of(&self.replication.long_query(&sql).await?, 0)
    }

    async fn copy(
        &mut self,
        stored: &ExistingProgress,
        done: u64,
        filter: &str,
    ) -> OutboxResult<()> {
        let columns = self.setup.table.columns.iter();
        let columns = columns
            .map(|column| SentColumn { name: column.name.clone(), type_oid: column.type_oid });
        let mut mapper =
            RowMapper::new(self.options, columns.collect(), &self.setup.server.binary_types);
        let select = self.select(filter);
        self.replication.send_query(&select).await?;
        let mut position = self.before_slot();
        let mut digest = 0;
        let mut records = Vec::new();
        let mut bytes = 0;
        while let Some(values) = self.replication.next_row(LONG_QUERY_TIMEOUT).await? {
            let id = mapper.value_of(&values, &self.options.columns.id);
            digest = extend_digest(digest, id.unwrap_or_default());
            position.mark.rows += 1;
            if position.mark.rows == done && digest != stored.digest {
                return Err(self.changed(done, stored));
            }
            if position.mark.rows <= done {
                continue;
            }
            position.existing = Some(ExistingProgress { digest, ..stored.clone() });
            let record = match mapper.map(&values, position.encode()) {
                Ok(record) => record,
                Err(fault) => return self.sink.append(&records).await.and(Err(fault)),
            };
            bytes += memory_of(&record, &values);
            records.push(record);
            if bytes >= self.options.batch_bytes {
                self.sink.append(&std::mem::take(&mut records)).await?;
                bytes = 0;
            }
        }
        self.sink.append(&records).await
    }

    /// The table no longer knows the order of commits. A sequence comes closest, and then the order of transaction ids.
    fn select(&self, filter: &str) -> String {
        let table = &self.setup.table;
        let id = table.columns.iter().find(|column| column.name == self.options.columns.id);
        let sequence = id.filter(|id| INTEGER_TYPES.contains(&id.type_oid));
        let first = sequence.map(|id| format!("{}, ", escape_identifier(&id.name)));
        let names: Vec<String> =
            table.columns.iter().map(|column| escape_identifier(&column.name)).collect();
        format!(
            "SELECT {} FROM {} WHERE {filter} ORDER BY {}age(xmin) DESC, cmin::text::bigint, tableoid, ctid",
            names.join(", "),
            table.name,
            first.unwrap_or_default()
        )
    }

    fn changed(&self, done: u64, progress: &ExistingProgress) -> OutboxError {
        OutboxError::fault(format!(
            "the first start was interrupted after {done} of the {} rows that are older than the slot, \
             and those rows of {} have changed since; pass --existing-rows skip to continue without \
             the rest, or drop the slot and start under a new --name to relay all of them again",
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

/// The SQL condition for the rows of a snapshot. A negative age is that of a frozen row, long ago.
fn condition_of(snapshot: &SlotSnapshot) -> String {
    let open: Vec<String> = snapshot.open.iter().map(u32::to_string).collect();
    format!(
        "(age(xmin) > age('{}'::xid) OR age(xmin) < 0) AND xmin <> ALL ('{{{}}}'::xid[])",
        snapshot.bound,
        open.join(",")
    )
}

/// The steps of FNV-1a, over an id and a separator.
fn extend_digest(digest: u64, id: &[u8]) -> u64 {
    let step = |digest: u64, byte: &u8| (digest ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    id.iter().chain(&[0xff]).fold(digest, step)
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

    #[test]
    fn the_digest_is_stable_and_tells_orders_apart() {
        let digest = |ids: &[&str]| ids.iter().fold(0, |sum, id| extend_digest(sum, id.as_bytes()));
        assert_eq!(digest(&[""]), 0xff00_0001_b14d);
        assert_ne!(digest(&["1", "23"]), digest(&["12", "3"]));
        assert_ne!(digest(&["1", "2"]), digest(&["2", "1"]));
    }
}

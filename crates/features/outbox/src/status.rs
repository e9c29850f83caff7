//! The checks of a start, and the progress of a relay. Nothing here changes a table or a slot, or fences a relay.

use ottla_env::Clock;
use ottla_library::Ottla;
use ottla_library::owned::WorkerReport;
use serde::Serialize;

use crate::error::OutboxResult;
use crate::first_start::ExistingReader;
use crate::history::{
    check_origin, check_replay, check_slot, check_timeline, read_origin, read_position,
};
use crate::limits::READY_SILENCE_MAX;
use crate::memo::RelayMemo;
use crate::options::RelayOptions;
use crate::partitions::check_partitions;
use crate::position::RelayPosition;
use crate::postgres::{
    ChosenServer, ConnectionPurpose, DatabaseAddress, DatabaseConnection, connect,
    connect_to_primary,
};
use crate::rehearsal::{PendingTopics, RelayRehearsal};
use crate::rivals::{check_new_name, check_own_slot};
use crate::setup::DatabaseSetup;
use crate::warnings::{standby_warnings, warnings_of};

/// The progress of a relay. The values of the slot are `None` before the first start.
#[derive(Clone, Debug, Serialize)]
pub struct RelayStatus {
    /// The source.
    pub name: String,
    /// The table, with its schema.
    pub table: String,
    /// The replication slot.
    pub slot: String,
    /// Whether a process reads the slot.
    pub active: bool,
    /// The LSN up to which Ottla has the rows.
    pub position: Option<String>,
    /// The rows that are older than the slot, and not yet relayed.
    pub existing_rows_left: u64,
    /// The WAL behind the position, of all tables.
    pub lag_bytes: Option<u64>,
    /// The WAL that the server keeps for the slot.
    pub retained_bytes: Option<u64>,
    /// The WAL that may still be written before `max_slot_wal_keep_size` invalidates the slot. `None` without that limit.
    pub room_bytes: Option<i64>,
    /// The risks of the set-up that do not stop a relay now, each with its remedy.
    pub warnings: Vec<String>,
}

/// A database whose own set-up has no fault.
pub struct CheckedDatabase<'a> {
    options: &'a RelayOptions,
    primary: DatabaseAddress,
    queries: DatabaseConnection,
    replication: DatabaseConnection,
    setup: DatabaseSetup,
}

impl<'a> CheckedDatabase<'a> {
    /// Checks the database alone.
    ///
    /// # Errors
    /// A line for each fault of its set-up.
    pub async fn open(options: &'a RelayOptions) -> OutboxResult<Self> {
        options.check()?;
        let ChosenServer { address: primary, mut queries, .. } =
            connect_to_primary(&options.database).await?;
        let inspected = DatabaseSetup::inspect(&mut queries, options).await;
        match (inspected, connect(&primary, ConnectionPurpose::Replication).await) {
            (Ok(setup), Ok(replication)) => {
                Ok(Self { options, primary, queries, replication, setup })
            }
            (Err(error), Ok(_)) | (Ok(_), Err(error)) => Err(error),
            (Err(faults), Err(refusal)) => Err(faults.followed_by(&refusal)),
        }
    }

    /// Reads the progress, and the topics of the next rows unless a relay runs.
    ///
    /// # Errors
    /// When a relay with these options would not start, or would stop at one of those rows.
    pub async fn status(mut self, ottla: &Ottla) -> OutboxResult<(RelayStatus, PendingTopics)> {
        let options = self.options;
        // The slot must be read before the position, which a running relay keeps ahead of it.
        let source = ottla.describe_source(&options.name).await?;
        let position = source.as_ref().and_then(|source| source.position.as_ref());
        let stored = read_position(position, options)?;
        let note = source.as_ref().map_or(&[][..], |source| &source.note);
        Box::pin(self.check_history(ottla, stored.as_ref(), RelayMemo::decode(note))).await?;

        let mut status = self.progress(stored.as_ref());
        status.warnings.extend(standby_warnings(&self.primary, &self.setup, options).await);
        let report = WorkerReport::decode(note).unwrap_or_default();
        if let Some(failure) = &report.failure {
            status.warnings.push(format!("the relay's last error was: {failure}"));
        }
        if status.active
            || self.setup.is_held_back()
            || (status.existing_rows_left > 0 && is_advancing(&report))
        {
            return Ok((status, PendingTopics::new()));
        }
        let reader = ExistingReader {
            options,
            setup: &self.setup,
            queries: &mut self.queries,
            replication: &mut self.replication,
        };
        let rehearsal = RelayRehearsal { reader, topics: PendingTopics::new() };
        Ok((status, Box::pin(rehearsal.run(stored.as_ref())).await?))
    }

    async fn check_history(
        &mut self,
        ottla: &Ottla,
        stored: Option<&RelayPosition>,
        memo: Option<RelayMemo>,
    ) -> OutboxResult<()> {
        let Self { options, queries, replication, setup, .. } = self;
        let origin = read_origin(replication, setup).await?;
        let Some(stored) = stored else {
            check_slot(None, setup, options)?;
            return check_new_name(ottla, setup, &origin, options).await;
        };
        check_origin(&stored.origin, &origin, options)?;
        check_timeline(replication, stored, &origin, options).await?;
        check_slot(Some(stored), setup, options)?;
        check_own_slot(stored, memo.as_ref(), setup, options)?;
        let memo = memo.filter(|_| !stored.is_before_slot());
        check_partitions(queries, &setup.table, memo.as_ref(), options).await?;
        // A relay that reads the slot has checked the replay at its own start.
        let Some(slot) =
            setup.slot.as_ref().filter(|slot| slot.reader.is_none() && !setup.is_held_back())
        else {
            return Ok(());
        };
        match check_replay(queries, stored, &origin, slot.confirmed, options).await {
            // A relay has started meanwhile. The error has left the connection unusable.
            Err(error) if ["55006", "57P01"].contains(&error.sql_state()) => {
                *queries = connect(&self.primary, ConnectionPurpose::Queries).await?;
                Ok(())
            }
            outcome => outcome,
        }
    }

    fn progress(&self, stored: Option<&RelayPosition>) -> RelayStatus {
        let Self { options, setup, .. } = self;
        let stored = stored.filter(|stored| !stored.is_before_slot());
        let position = stored.map(RelayPosition::needed_lsn);
        let left = stored.and_then(|stored| {
            Some(stored.existing.as_ref()?.total.saturating_sub(stored.mark.rows))
        });
        let slot = setup.slot.as_ref();
        let mut warnings = warnings_of(setup, options);
        if let Some(reader) = slot.and_then(|slot| slot.reader.filter(|_| !slot.is_read_by_relay)) {
            warnings.push(format!(
                "another program reads slot {} in server process {reader}; a relay waits until it stops",
                options.slot()
            ));
        }
        RelayStatus {
            name: options.name.clone(),
            table: setup.table.name.clone(),
            slot: options.slot(),
            active: slot.is_some_and(|slot| slot.reader.is_some()),
            position: position.map(|lsn| lsn.to_string()),
            existing_rows_left: left.unwrap_or(0),
            lag_bytes: position.map(|lsn| setup.server.wal_end.0.saturating_sub(lsn.0)),
            retained_bytes: setup.retained_bytes(),
            room_bytes: slot.and_then(|slot| slot.room_bytes),
            warnings,
        }
    }
}

/// Whether a relay has just stored rows. During its first start it does not read the slot.
fn is_advancing(report: &WorkerReport) -> bool {
    let silence_ms =
        report.progress_time.map(|time| Clock::system().now().0.saturating_sub(time.0));
    report.failure.is_none()
        && silence_ms.is_some_and(|silence_ms| silence_ms < READY_SILENCE_MAX.as_millis() as i64)
}

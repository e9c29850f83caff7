//! The checks of a start, and the progress of a relay. Nothing here changes the database or fences a relay.

use ottla_library::Ottla;
use serde::Serialize;

use crate::error::OutboxResult;
use crate::history::{
    check_origin, check_replay, check_slot, check_timeline, read_origin, read_position,
};
use crate::options::RelayOptions;
use crate::postgres::{ConnectionPurpose, connect};
use crate::setup::DatabaseSetup;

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
}

/// Checks the database alone.
///
/// # Errors
/// A line for each fault of its set-up.
pub async fn check_database(options: &RelayOptions) -> OutboxResult<()> {
    options.check()?;
    let mut queries = connect(&options.database, ConnectionPurpose::Queries).await?;
    let inspected = DatabaseSetup::inspect(&mut queries, options).await;
    match (inspected, connect(&options.database, ConnectionPurpose::Replication).await) {
        (Ok(_), Ok(_)) => Ok(()),
        (Err(error), Ok(_)) | (Ok(_), Err(error)) => Err(error),
        (Err(faults), Err(refusal)) => Err(faults.followed_by(&refusal)),
    }
}

/// Reads the WAL that a start would skip, unless a process reads the slot. A relay has done that at its own start.
///
/// # Errors
/// When it has other rows than Ottla, as after a restore of the database.
pub async fn check_skipped_rows(ottla: &Ottla, options: &RelayOptions) -> OutboxResult<()> {
    let mut queries = connect(&options.database, ConnectionPurpose::Queries).await?;
    let setup = DatabaseSetup::inspect(&mut queries, options).await?;
    let stored = read_position(ottla.source_position(&options.name).await?.as_ref(), options)?;
    let Some((stored, slot)) = stored.zip(setup.slot.filter(|slot| slot.reader.is_none())) else {
        return Ok(());
    };
    match check_replay(&mut queries, &stored, &stored.origin, slot.confirmed, options).await {
        // A relay has started meanwhile.
        Err(error) if ["55006", "57P01"].contains(&error.sql_state()) => Ok(()),
        outcome => outcome,
    }
}

/// Reads the progress.
///
/// # Errors
/// When a relay with these options would not start.
pub async fn relay_status(ottla: &Ottla, options: &RelayOptions) -> OutboxResult<RelayStatus> {
    options.check()?;
    let mut queries = connect(&options.database, ConnectionPurpose::Queries).await?;
    let setup = DatabaseSetup::inspect(&mut queries, options).await?;
    let stored = read_position(ottla.source_position(&options.name).await?.as_ref(), options)?;
    if let Some(stored) = &stored {
        let mut replication = connect(&options.database, ConnectionPurpose::Replication).await?;
        let origin = read_origin(&mut replication, &setup).await?;
        check_origin(&stored.origin, &origin, options)?;
        check_timeline(&mut replication, stored, &origin, options).await?;
    }
    check_slot(stored.as_ref(), &setup, options)?;
    let stored = stored.filter(|stored| !stored.is_before_slot());
    let position = stored.as_ref().map(|stored| stored.needed_lsn());
    let left =
        stored.and_then(|stored| Some(stored.existing?.total.saturating_sub(stored.mark.rows)));
    Ok(RelayStatus {
        name: options.name.clone(),
        slot: options.slot(),
        active: setup.slot.as_ref().is_some_and(|slot| slot.reader.is_some()),
        position: position.map(|lsn| lsn.to_string()),
        existing_rows_left: left.unwrap_or(0),
        lag_bytes: position.map(|lsn| setup.server.wal_end.0.saturating_sub(lsn.0)),
        retained_bytes: setup.retained_bytes(),
        room_bytes: setup.slot.as_ref().and_then(|slot| slot.room_bytes),
        table: setup.table.name,
    })
}

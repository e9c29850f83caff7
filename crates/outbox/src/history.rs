//! Whether the database continues the stored position without a gap.

use ottla_library::SourcePosition;

use crate::error::{OutboxError, OutboxResult};
use crate::options::{ExistingRows, RelayOptions};
use crate::position::{CommitMark, Lsn, RelayPosition, TableOrigin};
use crate::postgres::{DatabaseConnection, escape_identifier, escape_literal, text_of};
use crate::setup::{DatabaseSetup, START_AGAIN};

/// Reads the identity of the table through a replication connection.
pub(crate) async fn read_origin(
    replication: &mut DatabaseConnection,
    setup: &DatabaseSetup,
) -> OutboxResult<TableOrigin> {
    let identified = replication.query("IDENTIFY_SYSTEM").await?;
    let server = TableOrigin {
        system: text_of(&identified, 0)?,
        timeline: text_of(&identified, 1)?,
        ..TableOrigin::default()
    };
    Ok(origin_on(server, setup))
}

/// The identity of the table in a set-up of the same server.
pub(crate) fn origin_on(server: TableOrigin, setup: &DatabaseSetup) -> TableOrigin {
    TableOrigin {
        database: setup.server.database,
        table: setup.table.oid,
        membership: setup.publication.as_ref().map_or(0, |publication| publication.membership),
        started_us: setup.server.started_us,
        ..server
    }
}

/// Decodes the position of a source.
pub(crate) fn read_position(
    stored: Option<&SourcePosition>,
    options: &RelayOptions,
) -> OutboxResult<Option<RelayPosition>> {
    let foreign = || {
        OutboxError::fault(format!(
            "source {} belongs to another program, or to a later release; pass another --name",
            options.name
        ))
    };
    stored.map(|stored| RelayPosition::decode(stored).ok_or_else(foreign)).transpose()
}

/// Fails unless the position comes from this table.
pub(crate) fn check_origin(
    stored: &TableOrigin,
    present: &TableOrigin,
    options: &RelayOptions,
) -> OutboxResult<()> {
    let other = if stored.system != present.system {
        "another PostgreSQL server"
    } else if stored.database != present.database {
        "another database of this server"
    } else if stored.table != present.table {
        "another table, or one that was dropped"
    } else if stored.membership != present.membership {
        "another publication, or one that has lacked the table for a time"
    } else {
        return Ok(());
    };
    Err(OutboxError::fault(format!(
        "the position of source {} comes from {other}; correct the flags, or drop slot {} if nothing \
         else uses it, {START_AGAIN}",
        options.name,
        options.slot()
    )))
}

/// Fails unless the slot has all WAL behind the position, or can be created. The position must be read after the set-up.
pub(crate) fn check_slot(
    stored: Option<&RelayPosition>,
    setup: &DatabaseSetup,
    options: &RelayOptions,
) -> OutboxResult<()> {
    let name = &options.name;
    let slot_name = options.slot();
    let needed = stored.filter(|stored| !stored.is_before_slot()).map(RelayPosition::needed_lsn);
    let fault = match (needed, &setup.slot) {
        (None, Some(_)) if stored.is_none() && options.adopts_slot => return Ok(()),
        (None, Some(_)) if stored.is_none() => format!(
            "slot {slot_name} exists, but source {name} has no position: another cluster or program \
             uses the slot, or Ottla was restored; pass --adopt-slot to continue where the slot is, \
             or another --name for a new one"
        ),
        (None, _) if options.existing_rows == ExistingRows::Relay && !setup.table.may_select => {
            format!(
                "the first start reads the rows of the table; run: GRANT SELECT ON {} TO {}",
                setup.table.name, setup.server.user
            )
        }
        (Some(needed), None) => format!(
            "slot {slot_name} has vanished, and with it the rows after {needed}; pass the --slot \
             of source {name}, or accept the gap, {START_AGAIN}"
        ),
        (Some(needed), Some(slot)) if slot.confirmed > needed => format!(
            "slot {slot_name} is at {}, beyond the position {needed} of source {name}, so rows may be \
             missing: the slot was advanced or recreated, or Ottla was restored; drop the slot, \
             {START_AGAIN}",
            slot.confirmed
        ),
        _ => return Ok(()),
    };
    Err(OutboxError::fault(fault))
}

/// Fails unless the server's WAL contains the position. A promoted standby passes if it had all WAL up to there.
pub(crate) async fn check_timeline(
    replication: &mut DatabaseConnection,
    stored: &RelayPosition,
    present: &TableOrigin,
    options: &RelayOptions,
) -> OutboxResult<()> {
    let mut end = Some(text_of(&replication.query("IDENTIFY_SYSTEM").await?, 2)?);
    if present.timeline < stored.origin.timeline {
        end = None;
    } else if present.timeline > stored.origin.timeline {
        let file = replication.query(&format!("TIMELINE_HISTORY {}", present.timeline)).await?;
        end = end_of_timeline(&text_of::<String>(&file, 1)?, stored.origin.timeline);
    }
    match end.is_some_and(|end| end >= stored.needed_lsn()) {
        true => Ok(()),
        false => Err(diverged(stored, present, options)),
    }
}

/// The place at which a timeline was left, from lines of `timeline, LSN, reason`.
fn end_of_timeline(history: &str, timeline: u32) -> Option<Lsn> {
    history.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        let is_wanted = words.next()?.parse() == Ok(timeline);
        words.next().filter(|_| is_wanted)?.parse().ok()
    })
}

/// Fails unless the last transaction that the relay would skip is the last that it has relayed. Nobody may read the slot.
///
/// A server that starts on an older copy of its files keeps its timeline, and writes other rows at the same LSNs.
pub(crate) async fn check_replay(
    connection: &mut DatabaseConnection,
    stored: &RelayPosition,
    present: &TableOrigin,
    confirmed: Lsn,
    options: &RelayOptions,
) -> OutboxResult<()> {
    if stored.origin.started_us == present.started_us
        || stored.mark <= CommitMark::before(confirmed)
    {
        return Ok(());
    }
    let bound = Lsn(stored.mark.lsn.0.saturating_add(stored.mark.rows.min(1)));
    // 66 and 73 are the tags of Begin and Insert.
    let sql = format!(
        "SELECT coalesce(max(lsn), 0) FROM (
           SELECT max(('x' || encode(substr(data, 2, 8), 'hex'))::bit(64)::bigint)
             FILTER (WHERE get_byte(data, 0) = 66) AS lsn
           FROM pg_logical_slot_peek_binary_changes({}, '{bound}', NULL, 'proto_version', '1',
             'publication_names', {})
           GROUP BY xid::text
           HAVING bool_or(get_byte(data, 0) = 73 AND encode(substr(data, 2, 4), 'hex') = '{:08x}')
         ) commits WHERE lsn < {}",
        escape_literal(&options.slot()),
        escape_literal(&escape_identifier(&options.publication())),
        present.table,
        bound.0,
    );
    let found = Lsn(text_of(&connection.long_query(&sql).await?, 0)?);
    let expected = if stored.last_commit >= confirmed { stored.last_commit } else { Lsn(0) };
    if found == expected { Ok(()) } else { Err(diverged(stored, present, options)) }
}

fn diverged(stored: &RelayPosition, present: &TableOrigin, options: &RelayOptions) -> OutboxError {
    OutboxError::fault(format!(
        "the WAL of timeline {} does not contain the position {} of timeline {} that source {} has: \
         the database was restored, or a standby that lagged was promoted; drop slot {}, {START_AGAIN}",
        present.timeline,
        stored.needed_lsn(),
        stored.origin.timeline,
        options.name,
        options.slot()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_file_has_the_end_of_each_ancestor() {
        let file = "1\t0/3000158\tno recovery target specified\n\n3\t1/A0\tbefore 2027-01-02\n";
        let ends = [1, 2, 3].map(|timeline| end_of_timeline(file, timeline));
        assert_eq!(ends, [Some(Lsn(0x300_0158)), None, Some(Lsn(0x1_0000_00A0))]);
    }
}

//! Whether the database continues the stored position without a gap.

use ottla_library::SourcePosition;

use crate::error::{OutboxError, OutboxResult};
use crate::existing::extend_digest;
use crate::mapping::of_hex;
use crate::options::RelayOptions;
use crate::position::{CommitIdentity, CommitMark, Lsn, RelayPosition, TableOrigin};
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
        publication: setup
            .publication
            .as_ref()
            .map_or(0, |found| extend_digest(0, found.versions.as_bytes())),
        rewritten: setup.publication.as_ref().map_or(0, |found| found.rewritten),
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

/// Fails unless the position comes from this table, and its publication has not changed since.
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
    } else {
        return check_publication(stored, present, options);
    };
    Err(OutboxError::fault(format!(
        "the position of source {} comes from {other}; correct the flags, or give this relay its \
         own --name and slot",
        options.name
    )))
}

/// A slot judges each row by the publication as it was at the row's insert. The catalog does not say how it was.
fn check_publication(
    stored: &TableOrigin,
    present: &TableOrigin,
    options: &RelayOptions,
) -> OutboxResult<()> {
    let revision = extend_digest(present.publication, &present.rewritten.to_be_bytes());
    let revision = format!("{revision:016x}");
    let name = &options.name;
    let (change, harmless) = if stored.publication != present.publication {
        let publication = options.publication();
        let change =
            format!("publication {publication} was changed, or is not that of source {name}");
        (change, "it has published every insert of the table at all times")
    } else if is_later_rewrite(present.rewritten, stored.rewritten) {
        let change =
            format!("table {} or a partition of it was rewritten, as by SET LOGGED", options.table);
        (change, "no row was inserted while it was unlogged")
    } else {
        return Ok(());
    };
    if options.accepts(&revision) {
        return Ok(());
    }
    Err(OutboxError::fault(format!(
        "{change}, so rows may be missing from slot {}; if {harmless}, pass \
         --accept-publication={revision} to continue; otherwise {START_AGAIN}",
        options.slot()
    )))
}

/// Transaction ids wrap. An earlier one appears when the partition with the known one is dropped.
fn is_later_rewrite(present: u32, known: u32) -> bool {
    present != 0 && (known == 0 || present.wrapping_sub(known).cast_signed() > 0)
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
    let copies = !options.skips_existing() && stored.is_none_or(|stored| stored.mark.lsn == Lsn(0));
    let read_faults = setup.table.read_faults(&setup.server.user, "the first start");
    let fault = match (needed, &setup.slot) {
        (None, found) if stored.is_none() && options.adopts_slot => {
            return check_adoption(found.is_some(), options);
        }
        (None, Some(_)) if stored.is_none() => format!(
            "slot {slot_name} exists, but source {name} has no position: another cluster or program \
             uses the slot, the source was deleted, or Ottla was restored; pass --adopt-slot to continue where the slot is, \
             or another --name for a new one"
        ),
        _ if copies && !read_faults.is_empty() => read_faults.join("\n"),
        (Some(needed), None) => format!(
            "slot {slot_name} has vanished, and with it the rows after {needed}; pass the --slot \
             of source {name}, or accept the gap and start under a new --name"
        ),
        (Some(needed), Some(slot)) if slot.confirmed > needed => format!(
            "slot {slot_name} is at {}, beyond the position {needed} of source {name}, so rows may be \
             missing: the slot was advanced or recreated, or Ottla was restored; {START_AGAIN}",
            slot.confirmed
        ),
        _ => return Ok(()),
    };
    Err(OutboxError::fault(fault))
}

/// Fails if the first start with `--adopt-slot` would relay rows that the slot's former reader has, or omit wanted ones.
fn check_adoption(has_slot: bool, options: &RelayOptions) -> OutboxResult<()> {
    let slot = options.slot();
    if !has_slot {
        return Err(OutboxError::fault(format!(
            "there is no slot {slot} to adopt; correct --slot, or omit --adopt-slot to create it and \
             relay all rows that the table has"
        )));
    }
    if options.existing_rows.is_some() && !options.skips_existing() {
        return Err(OutboxError::usage(format!(
            "--adopt-slot relays no row from before slot {slot}, but --existing-rows asks for those \
             rows; omit one of the two"
        )));
    }
    Ok(())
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
/// A server that starts on an older copy of its files or its memory keeps its timeline, and writes other rows at the same
/// LSNs. If the last transaction is the known one, so is all WAL before it. The WAL behind it, which the position may have
/// passed while the table was idle, must have no row.
pub(crate) async fn check_replay(
    connection: &mut DatabaseConnection,
    stored: &RelayPosition,
    present: &TableOrigin,
    confirmed: Lsn,
    options: &RelayOptions,
) -> OutboxResult<()> {
    let mark = stored.mark.max(CommitMark::before(stored.needed_lsn()));
    if stored.is_before_slot() || mark <= CommitMark::before(confirmed) {
        return Ok(());
    }
    let bound = Lsn(mark.lsn.0.saturating_add(mark.rows.min(1)));
    // 66 and 73 are the tags of Begin and Insert. A Begin has the LSN first, so its bytes sort in commit order.
    let sql = format!(
        "SELECT decode(coalesce(max(head), repeat('0', 40)), 'hex') FROM (
           SELECT max(encode(substr(data, 2, 20), 'hex') COLLATE \"C\") FILTER (WHERE get_byte(data, 0) = 66) AS head
           FROM {} GROUP BY xid::text
           HAVING bool_or(get_byte(data, 0) = 73 AND encode(substr(data, 2, 4), 'hex') = '{:08x}')
         ) commits WHERE head < '{:016x}'",
        peek(options, &format!("'{bound}', NULL")),
        present.table,
        bound.0,
    );
    let head: String = text_of(&connection.long_query(&sql).await?, 0)?;
    let head = of_hex(head.as_bytes()).unwrap_or_default();
    let found =
        CommitIdentity::read(&mut &head[..]).map_err(|_| OutboxError::malformed("Begin"))?;
    let is_replayed = stored.last_commit.lsn >= confirmed;
    let expected = if is_replayed { stored.last_commit } else { CommitIdentity::default() };
    if found == expected { Ok(()) } else { Err(diverged(stored, present, options)) }
}

/// The call that lists the slot's messages, and consumes none. `bounds` are an LSN and a count, each of which may be NULL.
pub(crate) fn peek(options: &RelayOptions, bounds: &str) -> String {
    format!(
        "pg_logical_slot_peek_binary_changes({}, {bounds}, 'proto_version', '1', 'publication_names', {})",
        escape_literal(&options.slot()),
        escape_literal(&escape_identifier(&options.publication())),
    )
}

fn diverged(stored: &RelayPosition, present: &TableOrigin, options: &RelayOptions) -> OutboxError {
    OutboxError::fault(format!(
        "the WAL of timeline {} does not contain the position {} of timeline {} that source {} has: \
         the database was restored, or a standby that lagged was promoted, and slot {} would skip \
         rows; {START_AGAIN}",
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

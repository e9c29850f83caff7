//! The status that a relay stores in the note of its source, for `ottla job list` and `ottla doctor`.
//!
//! The counts of rows commit with those rows, so the stored report is their only truth.

use std::sync::Arc;

use ottla_env::{Clock, Random};
use ottla_library::owned::{ProgressUnit, WorkerReport};
use ottla_library::{OrderedSource, SourcePosition, SourceRecord};
use tokio::sync::watch;

use crate::mapping::is_dead_letter;
use crate::memo::RelayMemo;
use crate::options::RelayOptions;
use crate::position::{Lsn, RelayPosition, ends_row};

/// The knowledge of the database that the loops of a relay leave for its next report.
#[derive(Clone, Debug, Default)]
pub(crate) struct DatabaseSighting {
    /// `None` while the database does not answer.
    pub wal_end: Option<Lsn>,
    /// The error that has ended the last session, or the reason why this one waits.
    pub failure: Option<String>,
    /// `None` before the first inspection.
    pub memo: Option<RelayMemo>,
}

pub(crate) type SharedSighting = Arc<watch::Sender<DatabaseSighting>>;

/// Sets the note of the next append, which stores `records` and ends at `position`. Returns its report.
pub(crate) fn prepare_report(
    source: &mut OrderedSource,
    options: &RelayOptions,
    sighting: &DatabaseSighting,
    position: Option<&SourcePosition>,
    records: &[SourceRecord],
) -> WorkerReport {
    let mut report =
        WorkerReport::continuing(source.note(), source.epoch(), Random::system().u64());
    report.number = report.number.wrapping_add(1);
    report.failure.clone_from(&sighting.failure);
    for row in records.iter().filter(|record| ends_row(&record.position)) {
        let is_rejected = is_dead_letter(options, row);
        let count = if is_rejected { &mut report.rejected } else { &mut report.accepted };
        *count = count.saturating_add(1);
    }
    let position = position.and_then(RelayPosition::decode).unwrap_or_default();
    let now = Clock::system().now();
    match position.existing.as_ref().filter(|existing| position.mark.rows < existing.total) {
        Some(existing) => {
            report.unit = ProgressUnit::Records;
            report.end = Some(existing.total);
            report.advance(position.mark.rows, now);
        }
        None => {
            report.unit = ProgressUnit::Bytes;
            report.end = sighting.wal_end.filter(|_| !position.is_before_slot()).map(|lsn| lsn.0);
            report.advance(position.needed_lsn().0, now);
        }
    }
    // The rows of one large transaction have the same place in the WAL.
    if !records.is_empty() {
        report.progress_time = Some(now);
    }
    let memo = sighting.memo.as_ref().map(RelayMemo::encode).unwrap_or_default();
    let note = [&report.encode()[..], &memo].concat();
    source.set_note(note).expect("STORED_PARTITIONS_MAX keeps a note short enough");
    report
}

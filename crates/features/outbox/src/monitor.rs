//! The state of a running relay, for its probe and its metrics.

use std::fmt::Write;

use ottla_library::owned::{ProgressUnit, WorkerReport};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::limits::READY_SILENCE_MAX;
use crate::position::Lsn;
use crate::setup::DatabaseSetup;

/// The figures that a relay leaves while it runs. They contain no name and no text of an error.
#[derive(Debug, Default)]
pub struct RelayMonitor(watch::Sender<RelayFigures>);

#[derive(Debug, Default)]
struct RelayFigures {
    is_streaming: bool,
    is_held_back: bool,
    /// The end of the WAL at the last inspection.
    wal_end: Lsn,
    /// The last report that Ottla has stored, and when.
    stored: Option<(WorkerReport, Instant)>,
    retained_bytes: Option<u64>,
    room_bytes: Option<u64>,
    warnings: Vec<String>,
    failed_sessions: u64,
}

impl RelayMonitor {
    /// The reason why the relay passes no rows now; `None` if it does.
    pub fn obstacle(&self) -> Option<&'static str> {
        let figures = self.0.borrow();
        match &figures.stored {
            _ if !figures.is_streaming => Some("the relay does not stream; see its log"),
            _ if figures.is_held_back => {
                Some("a slot of synchronized_standby_slots has no standby, or one that lags")
            }
            Some((_, time)) if time.elapsed() > READY_SILENCE_MAX => {
                Some("the relay waits for Ottla")
            }
            Some((report, _)) if report.failure.is_some() => {
                Some("the relay waits for the database or its synchronous standby")
            }
            _ => None,
        }
    }

    /// The metrics in the text format of Prometheus. An unknown value has no series.
    pub fn metrics(&self) -> String {
        let is_ready = self.obstacle().is_none();
        let figures = self.0.borrow();
        let report = figures.stored.as_ref().map(|(report, _)| report);
        let left = |unit| {
            let report = report.filter(|report| report.unit == unit)?;
            Some(report.end?.saturating_sub(report.position))
        };
        let rows = report.map(|report| report.accepted);
        let letters = report.map(|report| report.rejected);
        let warnings = figures.warnings.len() as u64;
        let mut text = String::new();
        for (name, value, help) in [
            ("ready", Some(is_ready.into()), "1 while /readyz succeeds."),
            ("rows_total", rows, "Rows that the source has relayed."),
            ("dead_letters_total", letters, "Rows that went to the dead-letter topic."),
            ("lag_bytes", left(ProgressUnit::Bytes), "WAL of all tables behind the position."),
            ("existing_rows_left", left(ProgressUnit::Records), "Rows left of the first start."),
            ("retained_bytes", figures.retained_bytes, "WAL that the slot keeps."),
            ("room_bytes", figures.room_bytes, "WAL that may follow before the slot is lost."),
            ("warnings", Some(warnings), "Warnings about the primary's set-up."),
            ("failed_sessions_total", Some(figures.failed_sessions), "Sessions that have failed."),
        ] {
            let Some(value) = value else { continue };
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let name = format!("ottla_outbox_{name}");
            writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}")
                .expect("a String takes any text");
        }
        text
    }

    pub(crate) fn note_stream(&self) {
        self.0.send_modify(|figures| figures.is_streaming = true);
    }

    pub(crate) fn note_failure(&self) {
        self.0.send_modify(|figures| {
            figures.is_streaming = false;
            figures.failed_sessions += 1;
        });
    }

    pub(crate) fn note_report(&self, report: WorkerReport) {
        self.0.send_modify(|figures| figures.stored = Some((report, Instant::now())));
    }

    /// Also logs the warnings that are new.
    pub(crate) fn note_setup(&self, setup: &DatabaseSetup, warnings: Vec<String>) {
        self.0.send_modify(|figures| {
            for warning in warnings.iter().filter(|warning| !figures.warnings.contains(warning)) {
                tracing::warn!("{warning}");
            }
            figures.warnings = warnings;
            let earlier_end = std::mem::replace(&mut figures.wal_end, setup.server.wal_end);
            let is_behind =
                setup.server.replicas.synchronized_end.is_some_and(|end| end < earlier_end);
            figures.is_held_back = setup.is_held_back() || is_behind;
            figures.retained_bytes = setup.retained_bytes();
            let room_bytes = setup.slot.as_ref().and_then(|slot| slot.room_bytes);
            figures.room_bytes = room_bytes.map(|bytes| bytes.try_into().unwrap_or(0));
        });
    }
}

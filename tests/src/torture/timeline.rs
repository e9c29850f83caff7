//! The faults of a cluster over time: in a file beside the logs, and for the explanation of silences.

use std::fs::File;
use std::io::Write;

use anyhow::Result;
use ottla_env::Clock;
use tokio::time::Instant;

use crate::Scratch;

/// The faults at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PresentFaults {
    /// Those of controllers, brokers, the network and the store.
    pub(super) names: Vec<String>,
    /// Those of compactors, which most clients do not need.
    pub(super) of_compactors: Vec<String>,
    /// The reason why no cluster could serve under these faults.
    pub(super) outage: Option<&'static str>,
}

/// The faults from a moment until the next change.
#[derive(Clone, Debug)]
pub(super) struct FaultChange {
    pub(super) at: Instant,
    pub(super) faults: PresentFaults,
}

/// All changes so far, also in `faults.txt`.
pub(super) struct FaultTimeline {
    file: File,
    changes: Vec<FaultChange>,
}

impl FaultTimeline {
    /// Begins without a fault. The heading is the first line of the file.
    pub(super) fn create(scratch: &Scratch, heading: &str) -> Result<Self> {
        let mut file = File::create(scratch.path().join("faults.txt"))?;
        let at = Instant::now();
        writeln!(file, "{} {heading}", time_of_day(at))?;
        Ok(Self { file, changes: vec![FaultChange { at, faults: PresentFaults::default() }] })
    }

    /// Adds a change when these are other faults than before.
    pub(super) fn note(&mut self, faults: PresentFaults) -> Result<()> {
        if self.changes.last().is_some_and(|last| last.faults == faults) {
            return Ok(());
        }
        let at = Instant::now();
        let outage = faults.outage.map(|reason| format!("[{reason}] ")).unwrap_or_default();
        let names = [&faults.names[..], &faults.of_compactors[..]].concat().join("; ");
        let names = if names.is_empty() { "no fault" } else { &names };
        writeln!(self.file, "{} {outage}{names}", time_of_day(at))?;
        self.changes.push(FaultChange { at, faults });
        Ok(())
    }

    /// In their order.
    pub(super) fn changes(&self) -> &[FaultChange] {
        &self.changes
    }
}

/// A past moment as the nodes' logs write it.
pub(super) fn time_of_day(at: Instant) -> String {
    let ms = Clock::system().now().0 - at.elapsed().as_millis() as i64;
    let hours = ms / 3_600_000 % 24;
    let minutes = ms / 60_000 % 60;
    let seconds = ms / 1_000 % 60;
    format!("{hours:02}:{minutes:02}:{seconds:02}.{:03}", ms % 1_000)
}

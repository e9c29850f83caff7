//! Silences: times above [`SILENCE_MIN`] in which a client had no success.
//!
//! `watch` finds them, `explanation` compares each with the faults of its time, and [`SilenceTable`] sums them up.

mod explanation;
mod watch;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

pub use explanation::ExplainedSilence;
pub(super) use watch::SilenceWatch;

use crate::progress::Progress;

/// A longer time without a success needs an explanation.
pub const SILENCE_MIN: Duration = Duration::from_secs(15);

/// Clients by what they wait for after a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientKind {
    /// The start of nodes, an election, a broker's session, and librdkafka's back-off of up to 10 s.
    Plain,
    /// Also a time-out of its own, or the lock or transaction of a lost request: up to 30 s.
    Stateful,
    /// Also the session of a lost member: 45 s.
    Group,
    /// A job of a broker: also the lease of a lost worker, and a back-off of up to 30 s.
    BrokerJob,
    /// The same on a compactor.
    CompactorJob,
}

impl ClientKind {
    /// The time without any fault after which such a client must be served.
    fn served_within(self) -> Duration {
        Duration::from_secs(match self {
            Self::Plain => 30,
            Self::Stateful => 60,
            Self::Group => 75,
            Self::BrokerJob | Self::CompactorJob => 90,
        })
    }
}

/// A client whose silences count.
#[derive(Clone, Debug)]
pub(super) struct WatchedClient {
    name: String,
    kind: ClientKind,
    progress: Progress,
    /// The time after a success in which no other can follow. A silence begins after it.
    rest: Duration,
}

impl WatchedClient {
    pub(super) fn new(name: impl Into<String>, kind: ClientKind, progress: &Progress) -> Self {
        Self { name: name.into(), kind, progress: progress.clone(), rest: Duration::ZERO }
    }

    pub(super) fn with_rest(self, rest: Duration) -> Self {
        Self { rest, ..self }
    }
}

/// The time between two successes of a client.
#[derive(Clone, Debug)]
struct Silence {
    client: String,
    kind: ClientKind,
    begin: Instant,
    end: Instant,
    /// False if the wait for the second success was given up at `end`.
    is_over: bool,
    last_error: Option<String>,
}

/// The silences of a run, by client.
#[derive(Debug, Default)]
pub struct SilenceTable(BTreeMap<String, SilenceRow>);

#[derive(Debug, Default)]
struct SilenceRow {
    count: u64,
    failed: u64,
    longest: Duration,
    without_outage: Duration,
    without_fault: Duration,
    allowed: Duration,
}

impl SilenceTable {
    /// Adds those of a round.
    pub fn add(&mut self, silences: &[ExplainedSilence]) {
        for explained in silences {
            let row = self.0.entry(explained.silence.client.clone()).or_default();
            row.count += 1;
            row.failed += u64::from(explained.failure().is_some());
            row.longest = row.longest.max(explained.length());
            row.without_outage = row.without_outage.max(explained.without_outage.longest);
            row.without_fault = row.without_fault.max(explained.without_fault.longest);
            row.allowed = explained.silence.kind.served_within();
        }
    }
}

impl fmt::Display for SilenceTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let heading = format!("silences above {SILENCE_MIN:?}");
        writeln!(
            f,
            "{heading:<28} count  longest  without outage  without fault  allowed  failed"
        )?;
        for (client, row) in &self.0 {
            let SilenceRow { count, failed, longest, without_outage, without_fault, allowed } = row;
            writeln!(
                f,
                "{client:<28} {count:>5} {longest:>8.1?} {without_outage:>15.1?} {without_fault:>14.1?} \
                 {allowed:>8?} {failed:>7}"
            )?;
        }
        Ok(())
    }
}

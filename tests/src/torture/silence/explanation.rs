//! The rule for a silence.
//!
//! Some fault is present most of the time, so an overlap alone explains nothing. A silence has three kinds of time:
//!
//! | Time | May last |
//! | --- | --- |
//! | an *outage*: no quorum, no store, or no broker that reaches both the quorum and the clients | as long as it does |
//! | without any fault | the bound of the client's kind, at a stretch |
//! | without an outage | [`DETOURS`] longer: a client may wait at one faulty node after the other |
//!
//! A silence without any fault is explained only as the late effect of the last one before it.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::{ClientKind, Silence};
use crate::torture::cluster_faults::AWAY_MAX;
use crate::torture::cluster_network::COMPACTORS;
use crate::torture::timeline::{FaultChange, PresentFaults, time_of_day};

/// The time that faults of single nodes may add.
const DETOURS: Duration = AWAY_MAX.saturating_mul(3);

/// A silence with the faults of its time.
#[derive(Debug)]
pub struct ExplainedSilence {
    pub(super) silence: Silence,
    /// Each with its time within the silence.
    faults: Vec<(String, Range<Instant>)>,
    /// Their time by reason.
    outages: BTreeMap<&'static str, Duration>,
    pub(super) without_outage: Stretches,
    pub(super) without_fault: Stretches,
}

/// The unbroken times in which a condition held.
#[derive(Debug, Default)]
pub(super) struct Stretches {
    pub(super) longest: Duration,
    /// The one that lasts until the end.
    last: Duration,
}

impl Stretches {
    fn add(&mut self, holds: bool, time: Duration) {
        self.last = if holds { self.last + time } else { Duration::ZERO };
        self.longest = self.longest.max(self.last);
    }
}

impl ClientKind {
    /// The faults that can delay such a client.
    fn faults(self, present: &PresentFaults) -> Vec<String> {
        let of_compactors = present.of_compactors.iter().filter(|_| self == Self::CompactorJob);
        present.names.iter().chain(of_compactors).cloned().collect()
    }

    fn outage(self, present: &PresentFaults) -> Option<&'static str> {
        let lacks_worker = self == Self::CompactorJob && present.of_compactors.len() == COMPACTORS;
        present.outage.or(lacks_worker.then_some("no compactor"))
    }
}

impl ExplainedSilence {
    pub(super) fn new(silence: Silence, changes: &[FaultChange]) -> Self {
        let Silence { kind, begin, end, .. } = silence;
        let mut explained = Self {
            silence,
            faults: Vec::new(),
            outages: BTreeMap::new(),
            without_outage: Stretches::default(),
            without_fault: Stretches::default(),
        };
        let first = changes.partition_point(|change| change.at <= begin).saturating_sub(1);
        let until = |index: usize| changes.get(index + 1).map_or(end, |next| next.at.min(end));
        for (index, change) in changes.iter().enumerate().skip(first) {
            if change.at >= end {
                break;
            }
            explained.add(&change.faults, change.at.max(begin)..until(index));
        }
        let is_faulty = |change: &FaultChange| !kind.faults(&change.faults).is_empty();
        if explained.faults.is_empty()
            && let Some(last) = changes[..first].iter().rposition(is_faulty)
            && end - until(last) <= kind.served_within()
        {
            explained.without_fault = Stretches::default();
            explained.without_outage = Stretches::default();
            explained.add(&changes[last].faults, changes[last].at..until(last));
            explained.add(&PresentFaults::default(), until(last)..end);
        }
        explained
    }

    fn add(&mut self, present: &PresentFaults, time: Range<Instant>) {
        let length = time.end - time.start;
        let names = self.silence.kind.faults(present);
        let outage = self.silence.kind.outage(present);
        self.without_fault.add(names.is_empty(), length);
        self.without_outage.add(outage.is_none(), length);
        if let Some(reason) = outage {
            *self.outages.entry(reason).or_default() += length;
        }
        for name in names {
            let mut known = self.faults.iter_mut();
            match known.find(|(other, span)| *other == name && span.end == time.start) {
                Some((_, span)) => span.end = time.end,
                None => self.faults.push((name, time.clone())),
            }
        }
    }

    /// The time between the two successes.
    pub fn length(&self) -> Duration {
        self.silence.end - self.silence.begin
    }

    /// The name of its anomaly, if the faults do not explain it.
    pub fn failure(&self) -> Option<&'static str> {
        let allowed = self.silence.kind.served_within();
        if !self.silence.is_over {
            Some("no-return")
        } else if self.faults.is_empty() || self.without_outage.longest > allowed + DETOURS {
            Some("unexplained-silence")
        } else {
            (self.without_fault.longest > allowed).then_some("slow-return")
        }
    }

    /// One line, without the single faults.
    pub fn summary(&self) -> String {
        let Silence { client, begin, is_over, .. } = &self.silence;
        let outages = self.outages.iter().map(|(reason, time)| format!("{reason} {time:.1?}"));
        let outages = outages.reduce(|all, next| format!("{all}, {next}"));
        let end = if *is_over { "served" } else { "not served" };
        let after_outage = match outages {
            Some(outages) => {
                format!("{outages}; {end} {:.1?} after the last outage,", self.without_outage.last)
            }
            None => format!("no outage; {end}"),
        };
        let after_fault = match self.without_fault.last {
            Duration::ZERO => "while faults lasted".to_owned(),
            _ if self.faults.is_empty() => "without a fault".to_owned(),
            time => format!("{time:.1?} after the last fault"),
        };
        let length = self.length();
        format!("{client}: {length:.1?} from {}: {after_outage} {after_fault}", time_of_day(*begin))
    }
}

impl fmt::Display for ExplainedSilence {
    /// The summary, then a line for each fault with its seconds since the last success.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.failure().unwrap_or("explained"), self.summary())?;
        let begin = self.silence.begin;
        let second = |at: Instant| (at - begin).as_secs_f64() - (begin - at).as_secs_f64();
        for (name, span) in &self.faults {
            write!(f, "\n    {:>5.1} to {:>5.1}  {name}", second(span.start), second(span.end))?;
        }
        match &self.silence.last_error {
            Some(error) => write!(f, "\n    last error: {error}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALM: &str = "";
    const OUTAGE: &str = "store killed";
    const BROKER: &str = "broker-11 frozen";
    const COMPACTOR: &str = "compactor-31 frozen";

    /// A silence between these seconds, under faults that each last until the next one.
    fn explain(kind: ClientKind, seconds: Range<u64>, faults: &[(u64, &str)]) -> ExplainedSilence {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let change = |&(second, name): &(u64, &str)| {
            let mut faults = PresentFaults::default();
            match name {
                CALM => {}
                COMPACTOR => faults.of_compactors.push(name.to_owned()),
                _ => faults.names.push(name.to_owned()),
            }
            faults.outage = (name == OUTAGE).then_some("no store");
            FaultChange { at: at(second), faults }
        };
        let changes: Vec<_> = [(0, CALM)].iter().chain(faults).map(change).collect();
        let silence = Silence {
            client: "client".to_owned(),
            kind,
            begin: at(seconds.start),
            end: at(seconds.end),
            is_over: true,
            last_error: None,
        };
        ExplainedSilence::new(silence, &changes)
    }

    #[test]
    fn an_explanation_names_the_faults_and_the_time_of_the_return() {
        let faults = [(5, OUTAGE), (40, BROKER), (45, OUTAGE), (70, BROKER), (75, CALM)];
        let text = explain(ClientKind::Plain, 10..78, &faults).to_string();
        for part in [
            "explained: client: 68.0s from",
            "no store 55.0s; served 8.0s after the last outage, 3.0s after the last fault",
            "  0.0 to  30.0  store killed",
            " 60.0 to  65.0  broker-11 frozen",
        ] {
            assert!(text.contains(part), "no {part:?} in {text}");
        }
    }

    #[test]
    fn a_silence_that_its_faults_do_not_explain_fails() {
        let unexplained = Some("unexplained-silence");
        let slow = Some("slow-return");
        for (seconds, faults, failure) in [
            (10..26, &[][..], unexplained),
            (10..26, &[(5, COMPACTOR)], unexplained),
            (10..200, &[(5, OUTAGE), (170, CALM)], None),
            (10..201, &[(5, OUTAGE), (170, CALM)], slow),
            // A later fault does not excuse the time before it.
            (10..70, &[(5, OUTAGE), (20, CALM), (60, OUTAGE)], slow),
            (10..85, &[(5, BROKER)], None),
            (10..86, &[(5, BROKER)], unexplained),
            (10..30, &[(5, BROKER), (8, CALM)], None),
            (30..50, &[(5, BROKER), (8, CALM)], unexplained),
        ] {
            let explained = explain(ClientKind::Plain, seconds, faults);
            assert_eq!(explained.failure(), failure, "{explained}");
        }
        assert_eq!(explain(ClientKind::CompactorJob, 10..26, &[(5, COMPACTOR)]).failure(), None);
    }
}

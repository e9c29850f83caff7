//! The places in which deleted records have outlived `ottla.purge.deadline.ms`.

use std::time::Duration;

use ottla_control_api::{CallError, ControlPlane, PurgeBacklog, TypedCalls as _, queries};
use ottla_model::AppliedIndex;
use tokio::time::Instant;

/// The most time that compactors get to catch up with a backlog that appears at once, as after a downtime.
const CATCH_UP_MAX: Duration = Duration::from_secs(30 * 60);

/// The time that the archive gets beyond the deadline. An idle leader renews it by its ticks, and reports it late.
const ARCHIVE_SLACK: Duration = Duration::from_secs(120);

/// The ages of deleted records, followed from one survey to the next.
#[derive(Debug, Default)]
pub(super) struct ObservedPurge {
    pub backlog: PurgeBacklog,
    /// Whether the backlog has been late for long enough to report a part that exceeds the deadline.
    pub is_lasting: bool,
    /// The age of the archive's oldest entries, if it exceeds the deadline.
    pub archive_overdue: Option<Duration>,
    /// Since when the backlog exceeds three quarters of the deadline.
    late_since: Option<Instant>,
    /// An entry that the archive has to drop, and when it was the last one.
    archive_mark: Option<(AppliedIndex, Instant)>,
}

/// The entries of an archive that may hold records.
#[derive(Clone, Copy, Debug)]
pub(super) struct ArchivedEntries {
    pub first: AppliedIndex,
    /// The last one that is no tick.
    pub last: AppliedIndex,
}

impl ObservedPurge {
    /// Asks the leader, and continues this observation.
    pub async fn survey(&self, control: &dyn ControlPlane) -> Result<Self, CallError> {
        let backlog = control.ask(queries::purge_backlog()).await?;
        let first = control.ask(queries::purge_progress(AppliedIndex(0))).await?.archive_start;
        let last = control.ask(queries::condemned(0)).await?.applied;
        Ok(self.next(backlog, first.map(|first| ArchivedEntries { first, last }), Instant::now()))
    }

    pub fn next(
        &self,
        backlog: PurgeBacklog,
        archive: Option<ArchivedEntries>,
        now: Instant,
    ) -> Self {
        let deadline = Duration::from_millis(backlog.deadline_ms);
        let is_late = backlog.live_ms.max(backlog.condemned_ms) > backlog.deadline_ms / 4 * 3;
        let late_since = is_late.then(|| self.late_since.unwrap_or(now));
        let archive_mark = archive.and_then(|ArchivedEntries { first, last }| {
            let earlier = self.archive_mark.filter(|(entry, _)| first <= *entry);
            earlier.or((first <= last).then_some((last, now)))
        });
        let archive_age = archive_mark.map(|(_, at)| now - at);
        Self {
            backlog,
            is_lasting: late_since
                .is_some_and(|since| now - since >= CATCH_UP_MAX.min(deadline / 4)),
            archive_overdue: archive_age
                .filter(|age| *age > deadline.saturating_add(ARCHIVE_SLACK)),
            late_since,
            archive_mark,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Observation, checks, tests::options};
    use super::*;
    use crate::activity::NodeActivity;

    const HOUR_MS: u64 = 3_600_000;
    const NONE: PurgeBacklog =
        PurgeBacklog { deadline_ms: 24 * HOUR_MS, live_ms: 0, condemned_ms: 0 };

    /// Observes once an hour for two days. Returns the first hour with a finding, and its message.
    fn first_finding(
        at: impl Fn(u64) -> (PurgeBacklog, Option<ArchivedEntries>),
        activity: &NodeActivity,
    ) -> Option<(u64, String)> {
        let began = Instant::now();
        let mut seen = Observation::default();
        seen.activities.insert(1, activity.clone());
        (0..48).find_map(|hour| {
            let (backlog, archive) = at(hour);
            seen.time_ms = (hour * HOUR_MS).cast_signed();
            seen.purge =
                seen.purge.next(backlog, archive, began + Duration::from_millis(hour * HOUR_MS));
            let mut findings = checks::all(&seen, &options()).into_iter();
            Some((hour, findings.find(|finding| finding.id == "purge_overdue")?.message))
        })
    }

    #[test]
    fn each_place_is_reported_once_it_misses_the_deadline() {
        let idle = NodeActivity::default();
        let values = [("oldest_leftover".to_owned(), 1.0)].into();
        let stuck = Some(ArchivedEntries { first: AppliedIndex(3), last: AppliedIndex(9) });
        let live = |hour| (PurgeBacklog { live_ms: hour * HOUR_MS, ..NONE }, None);
        let condemned = |hour| (PurgeBacklog { condemned_ms: hour * HOUR_MS, ..NONE }, None);
        for (found, place) in [
            (first_finding(live, &idle), "live objects"),
            (first_finding(condemned, &idle), "condemned objects"),
            (first_finding(|_| (NONE, stuck), &idle), "the archive"),
            (first_finding(|_| (NONE, None), &NodeActivity { values, ..idle.clone() }), "foreign"),
        ] {
            let (hour, message) = found.expect(place);
            assert!(hour == 25 && message.contains(place), "{hour}: {message}");
        }
    }

    #[test]
    fn a_renewed_or_idle_archive_and_a_short_backlog_after_a_downtime_are_no_finding() {
        let entries = |first, last| {
            Some(ArchivedEntries { first: AppliedIndex(first), last: AppliedIndex(last) })
        };
        let idle = NodeActivity::default();
        let renewed = |hour: u64| (NONE, entries(hour.saturating_sub(16), hour));
        let after_downtime =
            |hour| (PurgeBacklog { live_ms: u64::from(hour == 5) * 99 * HOUR_MS, ..NONE }, None);
        assert_eq!(first_finding(renewed, &idle), None);
        assert_eq!(first_finding(|_| (NONE, entries(10, 9)), &idle), None);
        assert_eq!(first_finding(after_downtime, &idle), None);
    }
}

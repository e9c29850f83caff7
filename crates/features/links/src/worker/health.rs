//! The observations of a link's loops, and their way into its checkpoint.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_control_api::LinkHealth;
use ottla_env::delay;
use ottla_jobs::{JobError, JobRun};
use ottla_model::{GroupId, TimestampMs, TopicId, printable};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::lag::LagMeasure;
use super::{CopyPlan, LinkRun};
use crate::checkpoint::{LinkCheckpoint, LinkProgress, NameSample, SourceGap};
use crate::extras::ExtraKind;
use crate::limits::{HEALTH_INTERVAL, IDLE_HEALTH_INTERVAL, PROBLEM_BYTES_MAX, PROBLEMS_MAX};

/// The interval of the look for news, and for the end of the lease.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The subjects of problems. Each loop replaces its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProblemSubject {
    Records,
    Topics,
    Configs,
    Groups,
    Tombstones,
    Parts,
    Extras(ExtraKind),
}

/// The notes that the loops leave for each other, and for the checkpoint.
pub struct HealthBoard {
    notes: Mutex<BoardNotes>,
    /// The lost offsets in the stored checkpoint.
    stored_lost: watch::Sender<u64>,
}

struct BoardNotes {
    health: LinkHealth,
    /// Its `error` is that of the measurement of the lag.
    progress: LinkProgress,
    /// The first error of fetches that has lasted.
    fetch_error: Option<String>,
    /// The time since which an earlier worker's lag has waited, until the mirrors move.
    inherited_wait: Option<(Duration, Instant)>,
    problems: BTreeMap<ProblemSubject, Vec<String>>,
    /// The mirrors that the copier has given up, each with its reason.
    stops: BTreeMap<TopicId, String>,
    groups_ahead: NameSample,
}

impl HealthBoard {
    /// Continues from the checkpoint of an earlier worker, whose lag is the last that is known.
    pub fn new(earlier: LinkCheckpoint, random: u64) -> Self {
        let progress =
            earlier.progress.unwrap_or(LinkProgress { series: random, ..LinkProgress::default() });
        let stored_lost = watch::Sender::new(progress.lost);
        let notes = BoardNotes {
            inherited_wait: Some((Duration::from_millis(earlier.health.lag_ms), Instant::now())),
            health: LinkHealth { problems: Vec::new(), ..earlier.health },
            progress: LinkProgress { end: None, error: None, ..progress },
            fetch_error: None,
            problems: BTreeMap::new(),
            stops: BTreeMap::new(),
            groups_ahead: earlier.groups_ahead,
        };
        Self { notes: Mutex::new(notes), stored_lost }
    }

    pub fn set_contact(&self, contact: Result<TimestampMs, String>) {
        let health = &mut self.notes.lock().health;
        health.contact = *contact.as_ref().unwrap_or(&health.contact);
        // The reason changes with the broker that is asked first, and each change would be stored.
        health.source_error =
            contact.err().map(|new| health.source_error.take().unwrap_or(shortened(new)));
    }

    pub fn set_lag(&self, measure: LagMeasure, plan: &CopyPlan, now: TimestampMs) {
        let notes = &mut *self.notes.lock();
        let progress = &mut notes.progress;
        let has_moved = progress.position != measure.position;
        if has_moved {
            progress.moved = Some(now);
        }
        notes
            .inherited_wait
            .take_if(|(wait, _)| has_moved || measure.records == 0 || wait.is_zero());
        let inherited =
            notes.inherited_wait.map(|(wait, since)| wait.saturating_add(since.elapsed()));
        notes.health.lag_records = measure.records;
        notes.health.lag_ms = measure.waited.max(inherited.unwrap_or_default()).as_millis() as u64;
        let was_blind = progress.end.is_none() && progress.started_plan != 0;
        if plan.missing.len() > progress.orphans && (was_blind || measure.has_dropped_backlog) {
            progress.orphaned = Some(now);
        }
        progress.orphans = plan.missing.len();
        progress.position = measure.position;
        progress.end = Some(measure.end);
        progress.error = None;
        if !measure.has_unstarted_mirror {
            progress.started_plan = plan.hash();
        }
    }

    pub fn forget_lag(&self, reason: String) {
        let progress = &mut self.notes.lock().progress;
        progress.end = None;
        progress.error.get_or_insert(shortened(reason));
    }

    pub fn set_fetch_error(&self, error: Option<String>) {
        self.notes.lock().fetch_error = error.map(shortened);
    }

    /// Whether each empty mirror of a plan is known to have begun at offset 0 of its source. A higher log start is then a loss.
    pub fn has_started(&self, plan: u64) -> bool {
        self.notes.lock().progress.started_plan == plan
    }

    pub fn add_gap(&self, gap: SourceGap) {
        self.notes.lock().progress.add_gap(gap);
    }

    /// Waits until a checkpoint has all gaps. A mirror must not pass a gap before that, or a crash would hide the loss.
    pub async fn until_gaps_stored(&self) {
        let lost = self.notes.lock().progress.lost;
        drop(self.stored_lost.subscribe().wait_for(|stored| *stored >= lost).await);
    }

    pub fn set_problems(&self, subject: ProblemSubject, lines: impl IntoIterator<Item = String>) {
        let lines = lines.into_iter().take(PROBLEMS_MAX).map(shortened).collect();
        self.notes.lock().problems.insert(subject, lines);
    }

    pub fn set_groups_ahead<'a>(&self, groups: impl Iterator<Item = &'a GroupId>) {
        self.notes.lock().groups_ahead =
            NameSample::of(groups.map(|group| printable(group.as_str())));
    }

    pub fn stop(&self, topic: TopicId, reason: String) {
        self.notes.lock().stops.insert(topic, shortened(reason));
    }

    pub fn stop_of(&self, topic: TopicId) -> Option<String> {
        self.notes.lock().stops.get(&topic).cloned()
    }

    /// Forgets the stops of topics that are in no plan any more.
    pub fn retain_stops(&self, is_planned: impl Fn(TopicId) -> bool) {
        self.notes.lock().stops.retain(|topic, _| is_planned(*topic));
    }

    fn checkpoint(&self) -> LinkCheckpoint {
        let notes = self.notes.lock();
        let gaps = notes.progress.gaps.iter().map(SourceGap::line);
        let problems = gaps.chain(notes.problems.values().flatten().cloned()).take(PROBLEMS_MAX);
        let error = notes.fetch_error.clone().or_else(|| notes.progress.error.clone());
        LinkCheckpoint {
            health: LinkHealth { problems: problems.collect(), ..notes.health.clone() },
            progress: Some(LinkProgress { error, ..notes.progress.clone() }),
            groups_ahead: notes.groups_ahead.clone(),
        }
    }
}

/// The least time between two checkpoints.
fn interval_between(last: &LinkCheckpoint, next: &LinkCheckpoint) -> Duration {
    let urgent = |checkpoint: &LinkCheckpoint| {
        let lost = checkpoint.progress.as_ref().map(|progress| progress.lost);
        (
            checkpoint.error().map(str::to_owned),
            checkpoint.knows_lag(),
            lost,
            checkpoint.groups_ahead.count > 0,
        )
    };
    if urgent(last) != urgent(next) || last.health.problems != next.health.problems {
        Duration::ZERO
    } else if last.progress != next.progress || next.health.lag_records > 0 {
        HEALTH_INTERVAL
    } else {
        IDLE_HEALTH_INTERVAL
    }
}

fn shortened(mut line: String) -> String {
    line.truncate(line.floor_char_boundary(PROBLEM_BYTES_MAX));
    line
}

/// Stores checkpoints until the lease or the owner's right ends.
pub async fn report(shared: &LinkRun, run: &mut JobRun) -> JobError {
    let lease = run.lease();
    let mut stored: Option<(LinkCheckpoint, Instant)> = None;
    loop {
        delay(LOOK_INTERVAL).await;
        if run.lease() != lease {
            return JobError::LeaseOver;
        }
        if let Err(error) = shared.mirrors() {
            return error.into();
        }
        let next = shared.board.checkpoint();
        if stored.as_ref().is_none_or(|(last, at)| at.elapsed() >= interval_between(last, &next)) {
            match run.save(next.encode().into()).await {
                Ok(()) => {
                    let lost = next.progress.as_ref().map_or(0, |progress| progress.lost);
                    shared.board.stored_lost.send_replace(lost);
                    stored = Some((next, Instant::now()));
                }
                Err(JobError::LeaseOver) => return JobError::LeaseOver,
                Err(error) => tracing::debug!(%error, "cannot store the health of a link"),
            }
        }
    }
}

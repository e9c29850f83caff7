//! The observations of a link's loops, and their way into its checkpoint.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_control_api::LinkHealth;
use ottla_env::delay;
use ottla_jobs::{JobError, JobRun};
use ottla_model::{TimestampMs, TopicId};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::LinkRun;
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
    Extras(ExtraKind),
}

/// The notes that the loops leave for each other, and for the checkpoint.
pub struct HealthBoard(Mutex<BoardNotes>);

struct BoardNotes {
    health: LinkHealth,
    problems: BTreeMap<ProblemSubject, Vec<String>>,
    /// The mirrors that the copier has given up, each with its reason.
    stops: BTreeMap<TopicId, String>,
}

impl HealthBoard {
    /// Continues from the checkpoint of an earlier worker, whose lag is the last that is known.
    pub fn new(earlier: LinkHealth) -> Self {
        let health = LinkHealth { problems: Vec::new(), ..earlier };
        Self(Mutex::new(BoardNotes { health, problems: BTreeMap::new(), stops: BTreeMap::new() }))
    }

    pub fn set_contact(&self, contact: Result<TimestampMs, String>) {
        let health = &mut self.0.lock().health;
        health.contact = *contact.as_ref().unwrap_or(&health.contact);
        // The reason changes with the broker that is asked first, and each change would be stored.
        health.source_error =
            contact.err().map(|new| health.source_error.take().unwrap_or(shortened(new)));
    }

    pub fn set_lag(&self, records: u64, time: Duration) {
        let health = &mut self.0.lock().health;
        health.lag_records = records;
        health.lag_ms = time.as_millis() as u64;
    }

    pub fn set_problems(&self, subject: ProblemSubject, lines: impl IntoIterator<Item = String>) {
        let lines = lines.into_iter().take(PROBLEMS_MAX).map(shortened).collect();
        self.0.lock().problems.insert(subject, lines);
    }

    pub fn stop(&self, topic: TopicId, reason: String) {
        self.0.lock().stops.insert(topic, shortened(reason));
    }

    pub fn stop_of(&self, topic: TopicId) -> Option<String> {
        self.0.lock().stops.get(&topic).cloned()
    }

    /// Forgets the stops of topics that are in no plan any more.
    pub fn retain_stops(&self, is_planned: impl Fn(TopicId) -> bool) {
        self.0.lock().stops.retain(|topic, _| is_planned(*topic));
    }

    fn health(&self) -> LinkHealth {
        let notes = self.0.lock();
        let problems = notes.problems.values().flatten().take(PROBLEMS_MAX).cloned().collect();
        LinkHealth { problems, ..notes.health.clone() }
    }
}

fn shortened(mut line: String) -> String {
    line.truncate(line.floor_char_boundary(PROBLEM_BYTES_MAX));
    line
}

/// Stores checkpoints until the lease or the owner's right ends.
pub async fn report(shared: &LinkRun, run: &mut JobRun) -> JobError {
    let lease = run.lease();
    let mut stored: Option<(LinkHealth, Instant)> = None;
    loop {
        delay(LOOK_INTERVAL).await;
        if run.lease() != lease {
            return JobError::LeaseOver;
        }
        if let Err(error) = shared.mirrors() {
            return error.into();
        }
        let health = shared.board.health();
        let is_due = stored.as_ref().is_none_or(|(last, at)| {
            let interval = match () {
                () if last.source_error != health.source_error
                    || last.problems != health.problems =>
                {
                    Duration::ZERO
                }
                () if last.lag_records != health.lag_records => HEALTH_INTERVAL,
                () if health.lag_records > 0 => 6 * HEALTH_INTERVAL,
                () => IDLE_HEALTH_INTERVAL,
            };
            at.elapsed() >= interval
        });
        if is_due {
            match run.save(health.encode().into()).await {
                Ok(()) => stored = Some((health, Instant::now())),
                Err(JobError::LeaseOver) => return JobError::LeaseOver,
                Err(error) => tracing::debug!(%error, "cannot store the health of a link"),
            }
        }
    }
}

//! The status of all background jobs, by one rule.
//!
//! A feature only measures: it returns [`JobFacts`] for each of its jobs. The observer follows those facts over time, stores
//! the losses, and derives the state, the findings and the series. A stored job whose feature reports nothing is listed
//! too, with its lease and its failure, and with an unknown lag.
//!
//! | Module | Task |
//! | --- | --- |
//! | `facts` | the facts that a feature reports, and the rules of a kind |
//! | `stored` | the facts of any stored job, and of the built-in ones |
//! | `tracked` | one job over time, and its state |
//! | `ledger`, `ledger_store` | the stored count of a job's losses; the reads and writes of those documents |
//! | `figures`, `findings`, `series` | the results for `ottla job list`, for `ottla doctor` and for Prometheus |

mod facts;
mod figures;
mod findings;
mod ledger;
mod ledger_store;
mod series;
mod stored;
#[cfg(test)]
mod tests;
mod tracked;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::CallError;
use ottla_control_api::namespace_limits::NamespaceUsage;
use ottla_model::NamespaceName;

pub use self::facts::{InputEnd, JobActivity, JobCounts, JobFacts, JobGuard, JobRules};
pub use self::figures::{GuardedJob, JobFigures, JobLossFigures, JobProgressFigures, JobState};
pub use self::ledger::LossLedger;
use self::ledger_store::StoredLedgers;
use self::tracked::TrackedJob;
use super::{FeatureSurvey, ObservedFeature, ObserverOptions};

/// All jobs at one observation.
#[derive(Debug, Default)]
pub(super) struct ObservedJobs {
    /// By the key of the job's ledger.
    by_key: BTreeMap<String, TrackedJob>,
}

/// The surroundings in which jobs are followed from one observation to the next.
#[derive(Clone, Copy)]
pub(super) struct JobBasis<'a> {
    pub previous: &'a ObservedJobs,
    pub namespaces: &'a NamespaceUsage,
    pub options: &'a ObserverOptions,
    pub time_ms: i64,
}

impl JobBasis<'_> {
    /// The id of the namespace of a stored name; `None` if that namespace is deleted.
    fn namespace_id(self, stored_name: &str) -> Option<String> {
        let namespace = NamespaceName::of_stored(stored_name);
        match namespace.is_default() {
            true => Some(String::new()),
            false => Some(self.namespaces.get(namespace.as_str())?.id.to_string()),
        }
    }
}

impl ObservedJobs {
    /// Follows the jobs of all features, and stores their new losses.
    pub async fn survey(
        survey: FeatureSurvey<'_>,
        features: &[Arc<dyn ObservedFeature>],
        basis: JobBasis<'_>,
    ) -> Result<Self, CallError> {
        let mut facts: Vec<JobFacts> = features.iter().flat_map(|feature| feature.jobs()).collect();
        facts.extend(stored::unreported(survey, features).await?);
        facts.extend(stored::built_in(survey.control).await?);
        let stored = StoredLedgers::read(survey).await?;
        let jobs = Self::follow(facts, &stored.by_key, basis);
        stored.write_changes(survey.control, &jobs).await;
        Ok(jobs)
    }

    /// A deleted job stays for as long as it has an unacknowledged loss, and its namespace exists.
    fn follow(
        facts: Vec<JobFacts>,
        ledgers: &BTreeMap<String, LossLedger>,
        basis: JobBasis<'_>,
    ) -> Self {
        let mut by_key = BTreeMap::new();
        for facts in facts {
            let Some(namespace_id) = basis.namespace_id(&facts.stored_name) else { continue };
            let key = LossLedger::key(&facts.rules.kind, &facts.stored_name);
            let stored = ledgers.get(&key).filter(|ledger| ledger.namespace_id == namespace_id);
            let ledger = stored.cloned().unwrap_or_else(|| LossLedger::new(namespace_id));
            let earlier = basis.previous.by_key.get(&key);
            by_key.insert(key, TrackedJob::follow(facts, ledger, earlier, basis));
        }
        let gone = basis.previous.by_key.iter().filter(|(key, _)| !by_key.contains_key(*key));
        let last_ledgers: BTreeMap<String, LossLedger> = gone
            .filter_map(|(key, job)| {
                Some((key.clone(), job.last_ledger(ledgers.get(key), basis.time_ms)?))
            })
            .collect();
        for (key, ledger) in last_ledgers.iter().chain(ledgers) {
            if !by_key.contains_key(key)
                && ledger.has_unacknowledged_loss()
                && let Some(job) = TrackedJob::deleted(key, ledger, basis.time_ms)
                && basis.namespace_id(&job.facts.stored_name).as_ref() == Some(&ledger.namespace_id)
            {
                by_key.insert(key.clone(), job);
            }
        }
        Self { by_key }
    }

    pub fn figures(&self, facts: &JobFacts) -> Option<JobFigures> {
        self.by_key
            .get(&LossLedger::key(&facts.rules.kind, &facts.stored_name))
            .map(TrackedJob::figures)
    }

    /// The jobs from a key on, each with its key.
    pub fn from(&self, key: String) -> impl Iterator<Item = (&String, GuardedJob)> {
        self.by_key.range(key..).map(|(key, job)| (key, job.guarded(key)))
    }
}

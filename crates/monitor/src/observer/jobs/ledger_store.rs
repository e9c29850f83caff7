//! Reads the ledgers of all jobs, and writes those that an observation has changed.
//!
//! A write that fails loses nothing while the job exists: the next observation derives the same change again.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use ottla_control_api::{CallError, ControlPlane, TypedCalls as _, commands};
use ottla_format::command::{DocumentChange, DocumentCondition, DocumentWrite};
use ottla_model::{AppliedIndex, NamespaceName};
use tokio::time::timeout;

use super::{JobState, LossLedger, ObservedJobs};
use crate::limits::{
    DELETED_JOBS_MAX, LEDGER_COMMANDS_AT_ONCE, LEDGER_WRITE_TIME_MAX, LEDGER_WRITES_MAX,
};
use crate::observer::FeatureSurvey;

/// The documents as an observation has read them.
#[derive(Default)]
pub(super) struct StoredLedgers {
    pub by_key: BTreeMap<String, LossLedger>,
    revisions: BTreeMap<String, AppliedIndex>,
}

impl StoredLedgers {
    pub async fn read(survey: FeatureSurvey<'_>) -> Result<Self, CallError> {
        let mut stored = Self::default();
        for entry in survey.documents(vec![LossLedger::all()]).await?.into_iter().flatten() {
            let ledger = LossLedger::decode(&entry.value).unwrap_or_default();
            stored.by_key.insert(entry.key.to_string(), ledger);
            stored.revisions.insert(entry.key.to_string(), entry.revision);
        }
        Ok(stored)
    }

    /// Each namespace has its own command, so that one at a limit blocks no other.
    pub async fn write_changes(&self, control: &dyn ControlPlane, jobs: &ObservedJobs) {
        let write = |change| async move {
            let outcome = control.apply(commands::change_documents(change)).await;
            let reply = outcome.map(|applied| applied.reply);
            tracing::debug!(?reply, "wrote the losses of jobs");
        };
        let changes = stream::iter(self.changes(jobs).into_values());
        let writes = changes.for_each_concurrent(LEDGER_COMMANDS_AT_ONCE, write);
        if timeout(LEDGER_WRITE_TIME_MAX, writes).await.is_err() {
            tracing::debug!("the losses of jobs were not written in time");
        }
    }

    pub fn changes(&self, jobs: &ObservedJobs) -> BTreeMap<NamespaceName, DocumentChange> {
        let crowded = crowded_namespaces(jobs);
        let changed = jobs.by_key.iter().filter(|(key, job)| match self.by_key.get(*key) {
            Some(stored) => *stored != job.ledger,
            None => job.ledger.has_entries() && !crowded.contains(&namespace_of(key)),
        });
        let stored = changed.map(|(key, job)| (key, Some(job.ledger.encode())));
        let removed = self.by_key.keys().filter(|key| !jobs.by_key.contains_key(*key));
        let mut changes: BTreeMap<NamespaceName, DocumentChange> = BTreeMap::new();
        for (key, value) in removed.map(|key| (key, None)).chain(stored) {
            let change = changes.entry(namespace_of(key)).or_default();
            if change.writes.len() < LEDGER_WRITES_MAX {
                let revision = self.revisions.get(key);
                change.conditions.push(DocumentCondition {
                    range: LossLedger::at(key),
                    read_at: revision.copied().unwrap_or(AppliedIndex(0)),
                    count: usize::from(revision.is_some()),
                });
                change.writes.push(DocumentWrite { key: key.as_str().into(), value });
            }
        }
        changes
    }
}

fn namespace_of(key: &str) -> NamespaceName {
    NamespaceName::of_stored(LossLedger::parse_key(key).map_or("", |(_, stored_name)| stored_name))
}

/// The namespaces that get no further ledger until the losses of their deleted jobs are acknowledged.
fn crowded_namespaces(jobs: &ObservedJobs) -> BTreeSet<NamespaceName> {
    let mut counts: BTreeMap<NamespaceName, usize> = BTreeMap::new();
    for (key, _) in jobs.by_key.iter().filter(|(_, job)| job.state == JobState::Deleted) {
        *counts.entry(namespace_of(key)).or_default() += 1;
    }
    counts.retain(|_, count| *count >= DELETED_JOBS_MAX);
    counts.into_keys().collect()
}

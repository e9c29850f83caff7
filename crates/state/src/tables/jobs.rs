//! The stored jobs, by number.

use imbl::OrdMap;
use ottla_format::state::{JobEntry, StateKey, StateKeyKind, StateRecord};
use ottla_model::JobId;

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;

/// The definition, pause, checkpoint and failure of each stored job. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct JobEntries(OrdMap<JobId, JobEntry>);

impl JobEntries {
    /// All jobs, the oldest first.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (JobId, &JobEntry)> {
        self.0.iter().map(|(job, entry)| (*job, entry))
    }

    /// A job.
    pub fn get(&self, job: JobId) -> Option<&JobEntry> {
        self.0.get(&job)
    }

    /// Replaces a job. `None` removes it.
    pub(crate) fn set(&mut self, job: JobId, entry: Option<JobEntry>, tracker: &mut ChangeTracker) {
        if let Some(before) = self.0.remove(&job) {
            tracker.removed(StateKey::Job(job), &before);
            tracker.counts.text_bytes -= before.text_bytes() as u64;
        }
        if let Some(entry) = entry {
            tracker.added(StateKey::Job(job), &entry);
            tracker.counts.text_bytes += entry.text_bytes() as u64;
            self.0.insert(job, entry);
        }
    }
}

impl Table for JobEntries {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Job];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::Job(job, entry) = record else { return Err(FOREIGN_RECORD) };
        self.0.insert(job, entry);
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.iter().map(|(job, entry)| record(&StateKey::Job(job), entry))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        if let StateKey::Job(job) = key {
            write(put_or_remove(key, self.get(*job)));
        }
    }

    fn text_bytes(&self) -> u64 {
        self.0.values().map(|entry| entry.text_bytes() as u64).sum()
    }
}

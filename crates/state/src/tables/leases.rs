//! The last lease of each background job.
//!
//! A lease is over when its holder's broker epoch is. Nothing changes here then: whoever reads a
//! lease compares the holder with the table of brokers.
//!
//! A job that writes objects has a nonce in their names. Its last nonces are remembered beyond their
//! leases, so that the sweep can tell what no commit can name any more.

use imbl::OrdMap;
use ottla_format::state::{LeaseEntry, LeaseOutputs, StateKey, StateKeyKind, StateRecord};
use ottla_model::{BrokerAuthor, BrokerEpoch, BrokerId, JobId, JobOutput, LeaseEpoch, LeaseNonce};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::LEASE_NONCES_MAX;

/// The holder of a released lease whose nonces are still needed. No broker has this id.
const NOBODY: BrokerAuthor = BrokerAuthor { broker: BrokerId(-1), epoch: BrokerEpoch(0) };

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Leases(OrdMap<JobId, LeaseEntry>);

impl Leases {
    /// All leases, by job.
    pub fn iter(&self) -> impl Iterator<Item = (JobId, &LeaseEntry)> {
        self.0.iter().map(|(job, lease)| (*job, lease))
    }

    /// The last lease of a job, if it was not released.
    pub fn get(&self, job: JobId) -> Option<&LeaseEntry> {
        self.0.get(&job)
    }

    /// Grants a new lease of a job.
    pub(crate) fn grant(
        &mut self,
        job: JobId,
        (epoch, holder): (LeaseEpoch, BrokerAuthor),
        nonce: Option<LeaseNonce>,
        tracker: &mut ChangeTracker,
    ) {
        let outputs = nonce.map(|nonce| {
            let last = self.get(job).and_then(|lease| lease.outputs.as_ref());
            let earlier =
                last.into_iter().flat_map(|last| last.earlier.iter().chain([&last.nonce]));
            let mut earlier: Vec<LeaseNonce> = earlier.copied().collect();
            earlier.drain(..earlier.len().saturating_sub(LEASE_NONCES_MAX));
            LeaseOutputs { nonce, next: JobOutput(0), earlier }
        });
        self.set(job, Some(LeaseEntry { epoch, holder, outputs }), tracker);
    }

    /// Ends the lease of a job.
    pub(crate) fn release(&mut self, job: JobId, tracker: &mut ChangeTracker) {
        let outputs = self.get(job).filter(|lease| lease.outputs.is_some());
        let without_holder = outputs.map(|lease| LeaseEntry { holder: NOBODY, ..lease.clone() });
        self.set(job, without_holder, tracker);
    }

    /// Decides an output of a job, and with it all lower ones. Returns the nonce in its name; `None`
    /// when it was decided before.
    pub(crate) fn decide_output(
        &mut self,
        job: JobId,
        output: JobOutput,
        tracker: &mut ChangeTracker,
    ) -> Option<LeaseNonce> {
        let lease = self.get(job)?;
        let outputs = lease.outputs.as_ref().filter(|outputs| output >= outputs.next)?;
        let nonce = outputs.nonce;
        let next = JobOutput(output.0.saturating_add(1));
        let outputs = Some(LeaseOutputs { next, ..outputs.clone() });
        let lease = LeaseEntry { outputs, ..lease.clone() };
        self.set(job, Some(lease), tracker);
        Some(nonce)
    }

    /// Forgets the nonces of all jobs, and ends their leases.
    pub(crate) fn forget_outputs(&mut self, tracker: &mut ChangeTracker) {
        let writers = self.iter().filter(|(_, lease)| lease.outputs.is_some());
        let writers: Vec<JobId> = writers.map(|(job, _)| job).collect();
        writers.into_iter().for_each(|job| self.set(job, None, tracker));
    }

    /// Replaces the lease of a job. `None` removes it.
    pub(crate) fn set(
        &mut self,
        job: JobId,
        lease: Option<LeaseEntry>,
        tracker: &mut ChangeTracker,
    ) {
        if let Some(before) = self.0.remove(&job) {
            tracker.removed(StateKey::Lease(job), &before);
        }
        if let Some(lease) = lease {
            tracker.added(StateKey::Lease(job), &lease);
            self.0.insert(job, lease);
        }
    }
}

impl Table for Leases {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Lease];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::Lease(job, lease) = record else { return Err(FOREIGN_RECORD) };
        self.0.insert(job, lease);
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.iter().map(|(job, lease)| record(&StateKey::Lease(job), lease))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        if let StateKey::Lease(job) = key {
            write(put_or_remove(key, self.get(*job)));
        }
    }
}

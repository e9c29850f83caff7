//! The times of the sweep, which outlive the leader and the process that sweeps.
//!
//! * **Confirmations.** A condemned object stays for a delay. That counts from a confirmation by the leader:
//!   everybody can know by then that the object is condemned. A new leader continues from the last ones.
//! * **The hour.** The bucket shrinks by a share in an hour at most, whichever process sweeps.
//!
//! The record exists from the first confirmation on, which needs feature level 6. Without it a delete
//! leaves no trace here, as in earlier versions.

use ottla_format::state::{
    Confirmation, StateKey, StateKeyKind, StateRecord, SweepEntry, SweepHour,
};
use ottla_model::TimestampMs;

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::{CONFIRMATIONS_MAX, SWEEP_HOUR_MS};

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct SweepTimes(Option<SweepEntry>);

impl SweepTimes {
    /// The value of the record, if there is one.
    pub fn entry(&self) -> Option<&SweepEntry> {
        self.0.as_ref()
    }

    /// The confirmations that matter, the oldest first.
    pub fn confirmed(&self) -> &[Confirmation] {
        self.0.as_ref().map_or(&[], |entry| &entry.confirmed)
    }

    /// The hour that has not ended at `now`, if objects were deleted in it.
    pub fn hour(&self, now: TimestampMs) -> Option<SweepHour> {
        let hour = self.0.as_ref()?.hour;
        hour.filter(|hour| now.0.saturating_sub(hour.began.0) < SWEEP_HOUR_MS)
    }

    /// Begins the delay of objects that were condemned before a time. A repetition changes nothing.
    pub(crate) fn confirm(&mut self, before: TimestampMs, tracker: &mut ChangeTracker) {
        let at = tracker.counters.time;
        if self.confirmed().last().is_some_and(|last| last.before >= before) {
            return;
        }
        self.change(tracker, |entry| {
            entry.confirmed.push(Confirmation { before, at });
            let surplus = entry.confirmed.len().saturating_sub(CONFIRMATIONS_MAX);
            entry.confirmed.drain(..surplus);
        });
    }

    /// Objects are forgotten now. `bytes` counts those of all objects before, if an hour begins.
    pub(crate) fn deleted(&mut self, bytes: u64, tracker: &mut ChangeTracker) {
        let began = tracker.counters.time;
        if self.0.is_some() && self.hour(began).is_none() {
            let hour = SweepHour { began, bytes };
            self.change(tracker, |entry| entry.hour = Some(hour));
        }
    }

    fn change(&mut self, tracker: &mut ChangeTracker, change: impl FnOnce(&mut SweepEntry)) {
        if let Some(before) = &self.0 {
            tracker.removed(StateKey::Sweep, before);
        }
        let entry = self.0.get_or_insert_default();
        change(entry);
        tracker.added(StateKey::Sweep, entry);
    }
}

impl Table for SweepTimes {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Sweep];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::Sweep(entry) = record else { return Err(FOREIGN_RECORD) };
        self.0 = Some(entry);
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.entry().map(|entry| record(&StateKey::Sweep, entry)).into_iter()
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        write(put_or_remove(key, self.entry()));
    }
}

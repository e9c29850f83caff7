//! When and why brokers became absent, and the processes of broker ids that are forgotten.
//!
//! A forgotten id leaves the nonces of its processes here, so that the sweep still recognises their uncommitted
//! objects. The list is bounded. Up to the last epoch that it has dropped, the epoch alone decides, as it does
//! for the replaced processes of one id.

use std::sync::Arc;

use imbl::OrdMap;
use ottla_format::state::{
    BrokerEntry, DepartureEntry, ForgottenEntry, ReplacedProcess, StateKey, StateKeyKind,
    StateRecord,
};
use ottla_model::{BrokerEpoch, BrokerId, ProcessNonce};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::FORGOTTEN_NONCES_MAX;

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct DepartedBrokers {
    absent: OrdMap<BrokerId, DepartureEntry>,
    forgotten: Option<Arc<ForgottenEntry>>,
}

impl DepartedBrokers {
    /// The departure of an id whose newest epoch is fenced.
    pub fn get(&self, broker: BrokerId) -> Option<DepartureEntry> {
        self.absent.get(&broker).copied()
    }

    /// The processes of forgotten ids, if there are any.
    pub fn forgotten(&self) -> Option<&ForgottenEntry> {
        self.forgotten.as_deref()
    }

    /// Whether a process of a forgotten id had this epoch. The epoch alone decides only for an id that `is_unknown`.
    pub fn is_forgotten(&self, epoch: BrokerEpoch, nonce: ProcessNonce, is_unknown: bool) -> bool {
        let had_it = |process: &ReplacedProcess| process.nonce == nonce && epoch <= process.epoch;
        self.forgotten().is_some_and(|entry| {
            (is_unknown && epoch <= entry.dropped) || entry.processes.iter().any(had_it)
        })
    }

    /// Replaces the departure of an id. `None` removes it.
    pub(crate) fn set(
        &mut self,
        broker: BrokerId,
        departure: Option<DepartureEntry>,
        tracker: &mut ChangeTracker,
    ) {
        if let Some(before) = self.absent.remove(&broker) {
            tracker.removed(StateKey::Departure(broker), &before);
        }
        if let Some(departure) = departure {
            tracker.added(StateKey::Departure(broker), &departure);
            self.absent.insert(broker, departure);
        }
    }

    /// Keeps the processes of an id that is forgotten, and nothing else of it.
    pub(crate) fn forget(&mut self, id: BrokerId, last: &BrokerEntry, tracker: &mut ChangeTracker) {
        self.set(id, None, tracker);
        let none = ForgottenEntry { processes: Vec::new(), dropped: BrokerEpoch(0) };
        let mut entry = self.take_forgotten(tracker).unwrap_or(none);
        let nonces = last.replaced.iter().map(|process| process.nonce).chain([last.nonce]);
        entry.processes.extend(nonces.map(|nonce| ReplacedProcess { nonce, epoch: last.epoch }));
        let surplus = entry.processes.len().saturating_sub(FORGOTTEN_NONCES_MAX);
        let epochs = entry.processes.drain(..surplus).map(|process| process.epoch);
        entry.dropped = epochs.fold(entry.dropped.max(last.forgotten), BrokerEpoch::max);
        tracker.added(StateKey::Forgotten, &entry);
        self.forgotten = Some(entry.into());
    }

    /// Removes everything: a new history knows no process of the earlier ones.
    pub(crate) fn clear(&mut self, tracker: &mut ChangeTracker) {
        for (broker, departure) in std::mem::take(&mut self.absent) {
            tracker.removed(StateKey::Departure(broker), &departure);
        }
        self.take_forgotten(tracker);
    }

    fn take_forgotten(&mut self, tracker: &mut ChangeTracker) -> Option<ForgottenEntry> {
        let entry = Arc::unwrap_or_clone(self.forgotten.take()?);
        tracker.removed(StateKey::Forgotten, &entry);
        Some(entry)
    }
}

impl Table for DepartedBrokers {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Departure, StateKeyKind::Forgotten];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        match record {
            StateRecord::Departure(broker, departure) => {
                self.absent.insert(broker, departure);
            }
            StateRecord::Forgotten(entry) => self.forgotten = Some(entry.into()),
            _ => return Err(FOREIGN_RECORD),
        }
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        let absent = self.absent.iter().map(|(id, entry)| record(&StateKey::Departure(*id), entry));
        absent.chain(self.forgotten().map(|entry| record(&StateKey::Forgotten, entry)))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        write(match key {
            StateKey::Departure(broker) => put_or_remove(key, self.absent.get(broker)),
            _ => put_or_remove(key, self.forgotten()),
        });
    }
}

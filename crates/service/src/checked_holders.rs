//! The writers that may read all topics which their transactional id holds.
//!
//! A change that keeps the holds does not name them, so the check needs a query. Its result lasts until the ACLs change.

use std::collections::BTreeSet;

use ottla_model::{Principal, TransactionalId};
use parking_lot::Mutex;

use crate::limits::CHECKED_HOLDERS_MAX;

/// A user, and the id that it changes.
pub(crate) type HoldWriter = (Principal, TransactionalId);

/// The writers that have passed the check under the present ACLs.
#[derive(Default)]
pub(crate) struct CheckedHolders(Mutex<HoldersOfVersion>);

#[derive(Default)]
struct HoldersOfVersion {
    acls: u64,
    writers: BTreeSet<HoldWriter>,
}

impl CheckedHolders {
    /// Whether a writer has passed under this version of the ACLs.
    pub fn contains(&self, acls: u64, writer: &HoldWriter) -> bool {
        let checked = self.0.lock();
        checked.acls == acls && checked.writers.contains(writer)
    }

    /// Notes that it has.
    pub fn insert(&self, acls: u64, writer: HoldWriter) {
        let mut checked = self.0.lock();
        if checked.acls != acls || checked.writers.len() >= CHECKED_HOLDERS_MAX {
            *checked = HoldersOfVersion { acls, writers: BTreeSet::new() };
        }
        checked.writers.insert(writer);
    }
}

//! The writers that may read all topics which their transactional id holds.
//!
//! A change that keeps the holds does not name them, so the check needs a query. Its result lasts until the ACLs change,
//! and for [`CHECKED_HOLDERS_LIFE`] at most: another user may add a hold.

use std::collections::BTreeSet;

use ottla_model::{Principal, TransactionalId};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{CHECKED_HOLDERS_LIFE, CHECKED_HOLDERS_MAX};

/// A user, and the id that it changes.
pub(crate) type HoldWriter = (Principal, TransactionalId);

/// The writers that have passed the check under the present ACLs.
#[derive(Default)]
pub(crate) struct CheckedHolders(Mutex<HoldersOfVersion>);

#[derive(Default)]
struct HoldersOfVersion {
    acls: u64,
    /// The time of the first check.
    since: Option<Instant>,
    writers: BTreeSet<HoldWriter>,
}

impl HoldersOfVersion {
    fn is_current(&self, acls: u64) -> bool {
        self.acls == acls && self.since.is_some_and(|since| since.elapsed() < CHECKED_HOLDERS_LIFE)
    }
}

impl CheckedHolders {
    /// Whether a writer has passed under this version of the ACLs.
    pub fn contains(&self, acls: u64, writer: &HoldWriter) -> bool {
        let checked = self.0.lock();
        checked.is_current(acls) && checked.writers.contains(writer)
    }

    /// Notes that it has.
    pub fn insert(&self, acls: u64, writer: HoldWriter) {
        let mut checked = self.0.lock();
        if !checked.is_current(acls) || checked.writers.len() >= CHECKED_HOLDERS_MAX {
            *checked =
                HoldersOfVersion { acls, since: Some(Instant::now()), writers: BTreeSet::new() };
        }
        checked.writers.insert(writer);
    }
}

//! The snapshots that are in use, by their applied index.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::AppliedIndex;
use parking_lot::{Mutex, MutexGuard};

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct SnapshotPins(Arc<Mutex<BTreeMap<AppliedIndex, usize>>>);

/// Keeps a snapshot while it lives.
#[derive(Debug)]
pub struct SnapshotPin {
    pins: SnapshotPins,
    applied: AppliedIndex,
}

impl SnapshotPins {
    pub fn pin(&self, applied: AppliedIndex) -> SnapshotPin {
        *self.lock().entry(applied).or_default() += 1;
        SnapshotPin { pins: self.clone(), applied }
    }

    pub fn oldest(&self) -> Option<AppliedIndex> {
        self.lock().keys().next().copied()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<AppliedIndex, usize>> {
        self.0.lock()
    }
}

impl Drop for SnapshotPin {
    fn drop(&mut self) {
        let mut pins = self.pins.lock();
        if let Some(count) = pins.get_mut(&self.applied) {
            *count -= 1;
            if *count == 0 {
                pins.remove(&self.applied);
            }
        }
    }
}

//! The gate for the commit markers of an Ottla source, which the copier shares with the loop of the offsets.
//!
//! While the gate is closed, a marker is copied only together with all others of a [point](ottla_format::point), and with
//! that point's offsets and documents. All other records pass. So a failover finds whole transactions, and the positions
//! that belong to them.
//!
//! The gate opens when a point takes too long or too much memory, as in a first copy. The stored point then falls behind
//! the records, which repeats work after a failover. The gate closes again once the link keeps up.

use std::collections::BTreeMap;

use ottla_format::command::{CopiedGroup, DocumentWrite};
use ottla_model::{Offset, PartitionId};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use crate::limits::GATE_OPEN_MIN;

/// A point that the copier commits when the mirrors have reached it.
pub struct PointGoal {
    pub ends: BTreeMap<PartitionId, Offset>,
    pub groups: Vec<CopiedGroup>,
    /// The writes of each command. There is at least one list.
    pub documents: Vec<Vec<DocumentWrite>>,
    /// A time before the source has told the point.
    pub read_at: Instant,
    /// [`MarkerGate::passed`] at that time. `None` if the point is not of one state.
    pub passed: Option<u64>,
    /// Gets whether the point is exact. It is dropped if the point is not stored.
    pub stored: oneshot::Sender<bool>,
}

#[derive(Default)]
pub struct MarkerGate {
    state: Mutex<GateState>,
    has_goal: Notify,
}

#[derive(Default)]
struct GateState {
    opened_at: Option<Instant>,
    passed: u64,
    goal: Option<PointGoal>,
}

impl MarkerGate {
    pub fn is_open(&self) -> bool {
        self.state.lock().opened_at.is_some()
    }

    pub fn open(&self) {
        self.state.lock().opened_at.get_or_insert_with(Instant::now);
    }

    /// Closes it, unless it has only just opened.
    pub fn close(&self) {
        self.state.lock().opened_at.take_if(|at| at.elapsed() >= GATE_OPEN_MIN);
    }

    /// A number that grows whenever a marker is copied outside a point.
    pub fn passed(&self) -> u64 {
        self.state.lock().passed
    }

    pub fn note_passed(&self) {
        self.state.lock().passed += 1;
    }

    /// Gives the copier its next point, after the outcome of the last one.
    pub fn offer(&self, goal: PointGoal) {
        self.state.lock().goal = Some(goal);
        self.has_goal.notify_one();
    }

    pub async fn next_goal(&self) -> PointGoal {
        loop {
            if let Some(goal) = self.state.lock().goal.take() {
                return goal;
            }
            self.has_goal.notified().await;
        }
    }
}

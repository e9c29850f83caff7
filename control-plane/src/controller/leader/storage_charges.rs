//! The leader's part in `stored.bytes`: the tables and holds that namespaces are charged for, and the bound on those holds.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::{CallError, ChargesByNamespace};
use ottla_env::{delay, spawn_blocking};
use ottla_format::command::{CommandBody, DocumentChange};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::controller::proposer::Proposer;
use crate::limits::{NAMESPACE_COUNT_PAUSE_FACTOR, STORED_BYTES_AGE_MAX};
use crate::raft::StateMachine;
use crate::state::State;

/// The pause between two looks at the holds that namespaces have on the topics of others.
const FLOOR_INTERVAL: Duration = Duration::from_secs(2);

/// The last count of the charges. Every broker asks for them while a namespace is at its limit.
#[derive(Debug, Default)]
pub(crate) struct RecentCharges(Mutex<Option<CountedCharges>>);

#[derive(Debug)]
struct CountedCharges {
    charges: ChargesByNamespace,
    valid_until: Instant,
}

impl RecentCharges {
    /// The charges of these namespaces, or of all. A count that takes long runs at most a tenth of the time.
    pub async fn of(
        &self,
        state: State,
        wanted: Option<Vec<Arc<str>>>,
    ) -> Result<ChargesByNamespace, CallError> {
        let mut last = self.0.lock().await;
        let counted = match last.take().filter(|last| Instant::now() < last.valid_until) {
            Some(recent) => recent,
            None => {
                let began = Instant::now();
                let charges = spawn_blocking(move || state.storage_charges()).await;
                let charges = charges.map_err(|error| CallError::Unavailable(error.to_string()))?;
                let pause = began.elapsed() * NAMESPACE_COUNT_PAUSE_FACTOR;
                CountedCharges { charges, valid_until: began + pause.max(STORED_BYTES_AGE_MAX / 2) }
            }
        };
        let charges = &last.insert(counted).charges;
        let Some(wanted) = wanted else { return Ok(charges.clone()) };
        let found = wanted.into_iter().filter_map(|name| Some((charges.get(&name)?.clone(), name)));
        Ok(found.map(|(charges, name)| (name, charges)).collect())
    }
}

/// Releases the oldest records of holds that exceed their namespace's limit. Never returns.
pub(super) async fn limit_holds(machine: &StateMachine, proposer: &Proposer) {
    let mut pause = FLOOR_INTERVAL;
    loop {
        delay(pause).await;
        if !machine.with(State::may_need_floors) {
            continue;
        }
        let state = machine.state();
        let began = Instant::now();
        let Ok(changes) = spawn_blocking(move || state.floor_changes()).await else { continue };
        pause = FLOOR_INTERVAL.max(began.elapsed() * NAMESPACE_COUNT_PAUSE_FACTOR);
        for namespace in &changes.over_limit {
            tracing::warn!(
                %namespace,
                "the holds of a namespace on shared topics exceed its stored.bytes: releasing their oldest records"
            );
        }
        if !changes.writes.is_empty() {
            // Only the leader writes floors. After a failure, the next look finds them again.
            let change = DocumentChange { conditions: Vec::new(), writes: changes.writes };
            drop(proposer.propose(CommandBody::ChangeDocuments(change)).await);
        }
    }
}

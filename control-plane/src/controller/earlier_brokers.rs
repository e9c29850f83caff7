//! The check that brokers from before a term write to the leader's store.
//!
//! A broker proves its store once, against the leader of its start. Controllers that are restarted on a copy of the
//! bucket would archive there what the brokers upload elsewhere. So a leader looks for the first new upload of each
//! such broker, and commits nothing of a broker whose upload it lacks.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ottla_control_api::CallError;
use ottla_format::command::CommitObjects;
use ottla_model::{BrokerAuthor, BrokerId};
use ottla_object_io::{ReadCause, Store, StoreErrorKind, keys};
use tokio::time::{Instant, timeout_at};

use crate::state::State;

/// The brokers that are not checked yet; cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct EarlierBrokers(Arc<Mutex<BTreeSet<BrokerAuthor>>>);

impl EarlierBrokers {
    /// Those of a state. The broker of the leader's own node has its store.
    pub fn new(state: &State, own: BrokerId) -> Self {
        let others = state.unfenced_brokers().filter(|author| author.broker != own);
        Self(Arc::new(Mutex::new(others.collect())))
    }

    pub fn contains(&self, author: BrokerAuthor) -> bool {
        self.lock().contains(&author)
    }

    /// Checks the author of a commit. A store that fails or is slow refutes nothing, and the broker passes.
    pub async fn check(
        &self,
        (store, state): (&dyn Store, &State),
        commit: &CommitObjects,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let author = commit.author;
        let last = commit.objects.last().filter(|_| self.contains(author));
        // An object that is decided may be merged and deleted by now.
        let name = last.and_then(|last| state.undecided_upload(author, last.seq, last.attempt));
        let Some(name) = name else { return Ok(()) };
        let key = keys::object(state.cluster(), &name);
        let read = timeout_at(deadline, store.get_range(&key, 0..1, ReadCause::Inspect)).await;
        if matches!(read, Ok(Err(error)) if error.kind() == StoreErrorKind::NotFound) {
            let reason = format!(
                "the leader's object store lacks '{key}', which broker {} has uploaded: set \
                 object_store.url (--object-store) to the same store on all nodes",
                author.broker
            );
            tracing::error!("refusing a commit: {reason}");
            return Err(CallError::Unavailable(reason));
        }
        self.lock().remove(&author);
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<BrokerAuthor>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

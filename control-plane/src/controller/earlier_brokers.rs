//! The check that brokers from before a term write to the leader's store.
//!
//! A broker proves its store once, against the leader of its start. Controllers that are restarted on a copy of the
//! bucket would archive there what the brokers upload elsewhere. So a leader looks for the first new upload of each
//! such broker, and commits nothing of that broker until it has found one.
//!
//! A compactor counts as a broker, and a merged object as its upload.
//! A process that is fenced registers again without a proof. So the check goes by id, and includes fenced brokers.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ottla_control_api::CallError;
use ottla_format::command::{Command, CommandBody};
use ottla_model::{AppliedIndex, BrokerId, JobId, ObjectName};
use ottla_object_io::{Store, keys};
use tokio::time::timeout;

use super::later_objects::has_object;
use crate::archive::claims::hedged;
use crate::limits::CLAIM_HEDGE_AFTER;
use crate::state::State;

/// The brokers that are not checked yet; cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct EarlierBrokers(Arc<Mutex<BTreeSet<BrokerId>>>);

impl EarlierBrokers {
    /// Those of a state. The broker of the leader's own node has its store.
    pub fn new(state: &State, own: BrokerId) -> Self {
        let fenced = state.absent_brokers().into_iter().map(|absent| absent.author);
        let all = state.unfenced_brokers().chain(fenced).map(|author| author.broker);
        Self(Arc::new(Mutex::new(all.filter(|broker| *broker != own).collect())))
    }

    /// The broker that has uploaded the objects of a command, unless it is checked.
    pub fn unchecked(&self, state: &State, command: &CommandBody) -> Option<BrokerId> {
        let uploader = match command {
            CommandBody::CommitObjects(commit) => commit.author,
            CommandBody::CommitMerge(_) => state.lease(JobId::MERGE)?.holder,
            _ => return None,
        };
        self.lock().get(&uploader.broker).copied()
    }

    /// Checks the uploader of a commit. After a read that fails or takes longer than `patience`, the next commit
    /// repeats the check.
    pub async fn check(
        &self,
        (store, state): (&dyn Store, &State),
        command: &CommandBody,
        patience: Duration,
    ) -> Result<(), CallError> {
        let Some(broker) = self.unchecked(state, command) else { return Ok(()) };
        let Some(name) = new_upload(state, command) else { return Ok(()) };
        let key = keys::object(state.cluster(), &name);
        let read = timeout(patience, hedged(CLAIM_HEDGE_AFTER, || has_object(store, &key))).await;
        let unread = |cause: String| {
            format!("the leader cannot read '{key}', which broker {broker} has uploaded: {cause}")
        };
        let reason = match read {
            Ok(Ok(true)) => {
                self.lock().remove(&broker);
                return Ok(());
            }
            Ok(Ok(false)) => {
                let reason = format!(
                    "the leader's object store lacks '{key}', which broker {broker} has uploaded: \
                     set object_store.url (--object-store) to the same store on all nodes"
                );
                tracing::error!("refusing a commit: {reason}");
                reason
            }
            Ok(Err(error)) => unread(error.to_string()),
            Err(_) => unread("the object store has not answered".to_owned()),
        };
        Err(CallError::Unavailable(reason))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<BrokerId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An object that a command adds to the state. One that is decided may be merged and deleted by now.
fn new_upload(state: &State, command: &CommandBody) -> Option<ObjectName> {
    match command {
        CommandBody::CommitObjects(commit) => {
            let last = commit.objects.last()?;
            state.undecided_upload(commit.author, last.seq, last.attempt)
        }
        CommandBody::CommitMerge(_) => {
            // Only the state machine knows the nonce in the name, and whether the lease still counts.
            let known = state.objects().after(None).last().map(|(id, _)| id);
            let (mut trial, index) = (state.clone(), AppliedIndex(state.applied().0 + 1));
            trial.apply(index, &Command { time: state.time(), body: command.clone() });
            trial.objects().after(known).next().map(|(_, object)| object.name)
        }
        _ => None,
    }
}

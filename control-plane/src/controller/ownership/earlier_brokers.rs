//! The check that brokers from before a term write to the leader's store.
//!
//! A broker proves its store once, against the leader of its start. Controllers that are restarted on a copy of the
//! bucket would archive there what the brokers upload elsewhere. So a leader looks for the first new upload of each
//! such broker, and commits nothing of that broker until it has found one.
//!
//! A compactor counts as a broker, and a merged or moved object as its upload.
//! A process that is fenced registers again without a proof. So the check goes by id, and includes fenced brokers.
//!
//! A full store accepts no fresh claim, so a node that starts meanwhile proves less. All brokers are checked after that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::CallError;
use ottla_format::command::{Command, CommandBody};
use ottla_model::{AppliedIndex, BrokerId, JobId, ObjectName};
use ottla_object_io::{Store, keys};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::later_objects::has_object;
use crate::archive::claims::hedged;
use crate::limits::{CLAIM_HEDGE_AFTER, JOB_CHECK_WAIT_MAX};
use crate::state::State;

/// A set of brokers that may include those that have not registered yet.
#[derive(Debug)]
enum Unchecked {
    Only(BTreeSet<BrokerId>),
    AllBut(BTreeSet<BrokerId>),
}

impl Unchecked {
    fn contains(&self, broker: BrokerId) -> bool {
        match self {
            Self::Only(unchecked) => unchecked.contains(&broker),
            Self::AllBut(checked) => !checked.contains(&broker),
        }
    }

    fn remove(&mut self, broker: BrokerId) {
        match self {
            Self::Only(unchecked) => unchecked.remove(&broker),
            Self::AllBut(checked) => checked.insert(broker),
        };
    }
}

/// The brokers that are not checked yet; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct EarlierBrokers {
    brokers: Arc<Mutex<Unchecked>>,
    own: BrokerId,
    /// A read outlives its commit, whose sender may time out before a slow store answers. Each ends with its patience.
    reads: Arc<Mutex<JoinSet<()>>>,
}

impl EarlierBrokers {
    /// Those of a state. The broker of the leader's own node has its store.
    pub fn new(state: &State, own: BrokerId) -> Self {
        let fenced = state.absent_brokers().into_iter().map(|absent| absent.author);
        let all = state.unfenced_brokers().chain(fenced).map(|author| author.broker);
        let brokers = Unchecked::Only(all.filter(|broker| *broker != own).collect());
        Self { brokers: Arc::new(Mutex::new(brokers)), own, reads: Arc::default() }
    }

    /// Checks the next upload of every other broker, present or future.
    pub fn doubt_all(&self) {
        *self.brokers.lock() = Unchecked::AllBut([self.own].into());
    }

    /// The broker that has uploaded the objects of a command, unless it is checked.
    pub fn unchecked(&self, state: &State, command: &CommandBody) -> Option<BrokerId> {
        let uploader = match command {
            CommandBody::CommitObjects(commit) => commit.author,
            CommandBody::CommitUpload(upload) => upload.author,
            CommandBody::CommitMerge(_) => state.lease(JobId::MERGE)?.holder,
            CommandBody::CommitOutput(commit) | CommandBody::CommitIndex(commit) => {
                state.lease(commit.job)?.holder
            }
            CommandBody::CommitMove(_) => state.lease(JobId::MOVE)?.holder,
            _ => return None,
        };
        self.brokers.lock().contains(uploader.broker).then_some(uploader.broker)
    }

    /// Checks the uploader of a commit. After a read that fails or takes longer than `patience`, the next commit
    /// repeats the check. A job hardly waits for the read: the replies to its node's producers would queue behind its own.
    pub async fn check(
        &self,
        (store, state): (Arc<dyn Store>, &State),
        command: &CommandBody,
        patience: Duration,
    ) -> Result<(), CallError> {
        let Some(broker) = self.unchecked(state, command) else { return Ok(()) };
        let Some(name) = new_upload(state, command) else { return Ok(()) };
        let (key, brokers) = (keys::object(state.cluster(), &name), Arc::clone(&self.brokers));
        let (report, reported) = oneshot::channel();
        {
            let mut reads = self.reads.lock();
            while reads.try_join_next().is_some() {}
            reads.spawn(async move {
                let found = find_upload(&*store, &key, broker, patience).await;
                if found.is_ok() {
                    brokers.lock().remove(broker);
                }
                drop(report.send(found));
            });
        }
        let ended = |_| Err("the check of the object store has ended".to_owned());
        let found = match command {
            CommandBody::CommitObjects(_) => reported.await,
            _ => timeout(JOB_CHECK_WAIT_MAX, reported).await.unwrap_or_else(|_| {
                Ok(Err(format!("the leader is looking for an upload of broker {broker}")))
            }),
        };
        found.unwrap_or_else(ended).map_err(CallError::Unavailable)
    }
}

/// Fails with the reason unless the store has the broker's upload.
async fn find_upload(
    store: &dyn Store,
    key: &str,
    broker: BrokerId,
    patience: Duration,
) -> Result<(), String> {
    let unread = |cause: String| {
        format!("the leader cannot read '{key}', which broker {broker} has uploaded: {cause}")
    };
    match timeout(patience, hedged(CLAIM_HEDGE_AFTER, || has_object(store, key))).await {
        Ok(Ok(true)) => Ok(()),
        Ok(Ok(false)) => {
            let reason = format!(
                "the leader's object store lacks '{key}', which broker {broker} has uploaded: set \
                 object_store.url (--object-store) to the same store on all nodes"
            );
            tracing::error!("refusing a commit: {reason}");
            Err(reason)
        }
        Ok(Err(error)) => Err(unread(error.to_string())),
        Err(_) => Err(unread("the object store has not answered".to_owned())),
    }
}

/// An object that a command adds to the state. One that is decided may be merged and deleted by now.
fn new_upload(state: &State, command: &CommandBody) -> Option<ObjectName> {
    match command {
        CommandBody::CommitObjects(commit) => {
            let last = commit.objects.last()?;
            state.undecided_upload(commit.author, last.seq, last.attempt)
        }
        CommandBody::CommitMerge(_)
        | CommandBody::CommitOutput(_)
        | CommandBody::CommitIndex(_)
        | CommandBody::CommitUpload(_)
        | CommandBody::CommitMove(_) => {
            // Only the state machine knows the nonce in the name, and whether the lease still counts.
            let known = state.objects().last();
            let (mut trial, index) = (state.clone(), AppliedIndex(state.applied().0 + 1));
            trial.apply(index, &Command { time: state.time(), body: command.clone() });
            trial.objects().after(known).next().map(|(_, object)| object.name)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use ottla_format::command::CommitUpload;
    use ottla_model::{Attempt, BrokerAuthor, BrokerEpoch, ClusterId, ObjectSeq};

    use super::*;

    #[test]
    fn an_upload_of_staged_records_is_checked_like_any_other() {
        let state = State::new(ClusterId(1));
        let brokers = EarlierBrokers::new(&state, BrokerId(1));
        brokers.doubt_all();
        let upload = CommandBody::CommitUpload(CommitUpload {
            author: BrokerAuthor { broker: BrokerId(5), epoch: BrokerEpoch(1) },
            last_flush: ObjectSeq(0),
            attempt: Attempt(0),
            size: 100,
            batches: Vec::new(),
        });
        assert_eq!(brokers.unchecked(&state, &upload), Some(BrokerId(5)));
    }
}

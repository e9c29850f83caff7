//! Transactions on the documents of the replicated state, for crates above this layer.
//!
//! A transaction is optimistic. It remembers the ranges that it has read, and its commit applies only if they are
//! unchanged. After a conflict, the caller begins again. The crate that owns a key checks the rights on it.
//!
//! A transaction has the broker's registration of its beginning. So one that a pause or a restore has overtaken
//! commits nothing.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::{
    CallError, CallErrorKind, ControlPlane, DocumentRead, TypedCalls as _, commands,
    confirm_entry_archived, queries,
};
use ottla_env::{Random, compiled_once};
use ottla_format::command::{
    DocumentChange, DocumentCondition, DocumentRange, DocumentRefusal, DocumentWrite,
};
use ottla_format::feature_level::DOCUMENTS_FROM;
use ottla_format::state::DocumentEntry;
use ottla_model::{AppliedIndex, FeatureLevel};
use tokio::time::Instant;

use super::{Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::configs::topic::has_level;
use crate::late_requests::FencedControl;
use crate::late_requests::deadlines::{retry, timeout_at};
use crate::limits::DOCUMENT_CALL_TIME_MAX;

/// The reads and the pending writes of one attempt.
pub struct DocumentTransaction<'a> {
    control: &'a dyn ControlPlane,
    random: &'a Random,
    /// `None` on a node without a broker.
    broker: Option<TransactionBroker<'a>>,
    change: DocumentChange,
    losses: u32,
}

struct TransactionBroker<'a> {
    service: &'a Service,
    control: FencedControl,
}

/// Why a transaction has not committed.
#[derive(Debug)]
pub enum DocumentCommitError {
    /// The state machine has changed nothing.
    Refused(DocumentRefusal),
    /// After a time-out, the change may still apply.
    Failed(ServiceError),
}

impl Service {
    /// Begins a transaction. One that only reads needs no commit.
    pub fn documents(&self, caller: &Caller) -> DocumentTransaction<'_> {
        let broker = TransactionBroker { service: self, control: self.control_for(caller) };
        let unfenced = DocumentTransaction::of_job(&*self.context.control, &self.context.random);
        DocumentTransaction { broker: Some(broker), ..unfenced }
    }

    /// Whether the cluster has reached a feature level, such as one that a field of a document needs.
    pub async fn has_level(&self, level: FeatureLevel) -> Result<bool, ServiceError> {
        has_level(&self.context, level).await
    }

    /// Waits until a restore would keep a revision of a document.
    pub async fn confirm_revision(&self, revision: AppliedIndex) -> Result<(), ServiceError> {
        let context = &*self.context;
        let confirmed = confirm_entry_archived(&*context.control, &context.random, revision).await;
        confirmed.map_err(|late| ServiceError::new(Kind::TimedOut, late.to_string()))
    }
}

impl<'a> DocumentTransaction<'a> {
    /// Begins a transaction of a job, which needs no broker. Its conditions are its only fence.
    pub fn of_job(control: &'a dyn ControlPlane, random: &'a Random) -> Self {
        Self { control, random, broker: None, change: DocumentChange::default(), losses: 0 }
    }

    /// The documents of each range, as of this call or later. Pending writes are not among them.
    #[compiled_once]
    pub async fn read(
        &mut self,
        ranges: Vec<DocumentRange>,
    ) -> Result<Vec<Vec<DocumentEntry>>, ServiceError> {
        let mut found = vec![Vec::<DocumentEntry>::new(); ranges.len()];
        let mut read_at = None;
        let mut next = 0;
        if let Some(broker) = &self.broker
            && !has_level(&broker.service.context, DOCUMENTS_FROM).await?
        {
            next = ranges.len();
        }
        while next < ranges.len() {
            let read = |(range, so_far): (&DocumentRange, &Vec<DocumentEntry>)| DocumentRead {
                range: range.clone(),
                after: so_far.last().map(|entry| Arc::clone(&entry.key)),
            };
            let reads: Vec<_> = ranges.iter().zip(&found).skip(next).map(read).collect();
            let ask = || self.control.ask(queries::documents(reads.clone()));
            let page = repeat_call(self.random, ask).await?;
            read_at.get_or_insert(page.applied);
            self.losses = page.losses;
            let complete = page.found.len().saturating_sub(usize::from(page.is_cut));
            for (so_far, more) in found[next..].iter_mut().zip(page.found) {
                so_far.extend(more);
            }
            next += complete;
        }
        let read_at = read_at.unwrap_or(AppliedIndex(0));
        for (range, documents) in ranges.into_iter().zip(&found) {
            let count = documents.len();
            self.change.conditions.push(DocumentCondition { range, read_at, count });
        }
        Ok(found)
    }

    /// An applied index that the first read has seen.
    pub fn read_at(&self) -> AppliedIndex {
        self.change.conditions.first().map_or(AppliedIndex(0), |condition| condition.read_at)
    }

    /// How often the cluster had given up the end of its log at the last read. Such a loss may undo any write.
    pub fn losses(&self) -> u32 {
        self.losses
    }

    /// Adds a write. `None` removes the document.
    pub fn write(&mut self, key: Arc<str>, value: Option<Bytes>) {
        self.change.writes.push(DocumentWrite { key, value });
    }

    /// Applies the writes, and returns a revision that is at least theirs. It does not wait for the archive.
    pub async fn commit(&mut self) -> Result<AppliedIndex, DocumentCommitError> {
        let change = std::mem::take(&mut self.change);
        let propose = || async {
            let command = commands::change_documents(change.clone());
            let applied = match &self.broker {
                Some(broker) => broker.control.apply(command).await,
                None => self.control.apply(command).await,
            };
            match applied {
                // A repetition would be withdrawn too.
                Err(CallError::Withdrawn) => Ok(Err(CallError::Withdrawn.into())),
                applied => applied.map(Ok),
            }
        };
        let applied = repeat_call(self.random, propose)
            .await
            .flatten()
            .map_err(DocumentCommitError::Failed)?;
        applied.reply.map(|()| applied.index).map_err(DocumentCommitError::Refused)
    }
}

/// Repeats a call while the control plane has no leader.
pub(super) async fn repeat_call<T, F: Future<Output = Result<T, CallError>>>(
    random: &Random,
    call: impl FnMut() -> F,
) -> Result<T, ServiceError> {
    let deadline = Instant::now() + DOCUMENT_CALL_TIME_MAX;
    let repeated = retry(random, deadline, call);
    match timeout_at(deadline, repeated).await {
        Ok(Ok(reply)) => Ok(reply),
        Ok(Err(error @ CallError::OverLimit(_))) => Err(error.into()),
        Ok(Err(error)) if error.kind() == CallErrorKind::Unsupported => {
            let text = "this needs a higher feature level: run `ottla cluster upgrade finalize`";
            Err(ServiceError::fixed(Kind::Unsupported, text))
        }
        Ok(Err(error)) => Err(error.into()),
        Err(_) => Err(ServiceError::fixed(Kind::TimedOut, "no controller has answered in time")),
    }
}

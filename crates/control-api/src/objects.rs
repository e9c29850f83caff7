//! The commits of the write path.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_format::command::{
    AbandonObject, CommitInline, CommitObjects, CommitUpload, ObjectOutcome,
};
use ottla_model::{BrokerAuthor, ObjectSeq, PartitionId, ProducerId};

use crate::plane::one_each;
use crate::{
    AppliedCommand, CallError, CallFuture, ControlPlane, FlushStager, ProducerStatus,
    TypedCalls as _, commands, queries,
};

/// Decides what becomes of uploaded objects. Commands are handed over before their call returns,
/// in the order of the calls; the future is only the reply.
pub trait ObjectCommits: Send + Sync + 'static {
    /// Commits objects; one outcome per object, in order.
    fn commit_objects(&self, command: CommitObjects) -> CallFuture<Vec<ObjectOutcome>>;

    /// Abandons an object, unless it is committed already: the outcome says which.
    fn abandon_object(&self, command: AbandonObject) -> CallFuture<ObjectOutcome>;

    /// Commits an inline flush. [`ObjectOutcome::Abandoned`]: it is declined.
    fn commit_inline(&self, command: CommitInline) -> CallFuture<ObjectOutcome>;

    /// See [`ControlPlane::stager`].
    fn flush_stager(&self) -> Option<Arc<dyn FlushStager>>;

    /// Waits until the leader calls for the upload of a staged flush of this author, from the number `first` on. Returns
    /// the last flush that it calls for; `None` after a second without a call.
    fn await_upload_call(
        &self,
        author: BrokerAuthor,
        first: ObjectSeq,
    ) -> BoxFuture<'_, Result<Option<ObjectSeq>, CallError>>;

    /// Commits an upload of staged batches. It can be repeated.
    fn commit_upload(&self, command: CommitUpload) -> CallFuture<()>;

    /// Producers as their partitions remember them, in order; `None`: not at all.
    fn find_producers(
        &self,
        producers: Vec<(PartitionId, ProducerId)>,
    ) -> BoxFuture<'_, Result<Vec<Option<ProducerStatus>>, CallError>>;
}

impl<C: ControlPlane> ObjectCommits for C {
    fn commit_objects(&self, command: CommitObjects) -> CallFuture<Vec<ObjectOutcome>> {
        let objects = command.objects.len();
        let applied = self.apply(commands::commit_objects(command));
        Box::pin(async move { one_each(objects, applied.await?.reply) })
    }

    fn abandon_object(&self, command: AbandonObject) -> CallFuture<ObjectOutcome> {
        only_outcome(self.apply(commands::abandon_object(command)))
    }

    fn commit_inline(&self, command: CommitInline) -> CallFuture<ObjectOutcome> {
        only_outcome(self.apply(commands::commit_inline(command)))
    }

    fn flush_stager(&self) -> Option<Arc<dyn FlushStager>> {
        self.stager()
    }

    fn await_upload_call(
        &self,
        author: BrokerAuthor,
        first: ObjectSeq,
    ) -> BoxFuture<'_, Result<Option<ObjectSeq>, CallError>> {
        Box::pin(self.ask(queries::await_upload_call(author, first)))
    }

    fn commit_upload(&self, command: CommitUpload) -> CallFuture<()> {
        let applied = self.apply(commands::commit_upload(command));
        Box::pin(async move { applied.await.map(drop) })
    }

    fn find_producers(
        &self,
        producers: Vec<(PartitionId, ProducerId)>,
    ) -> BoxFuture<'_, Result<Vec<Option<ProducerStatus>>, CallError>> {
        let asked = producers.len();
        Box::pin(
            async move { one_each(asked, self.ask(queries::find_producers(producers)).await?) },
        )
    }
}

fn only_outcome(
    applied: impl Future<Output = Result<AppliedCommand<Vec<ObjectOutcome>>, CallError>>
    + Send
    + 'static,
) -> CallFuture<ObjectOutcome> {
    Box::pin(async move { Ok(one_each(1, applied.await?.reply)?.remove(0)) })
}

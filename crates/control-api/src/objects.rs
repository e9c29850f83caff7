//! The commits of the write path.

use futures_util::future::BoxFuture;
use ottla_format::command::{
    AbandonObject, CommandBody, CommandReply, CommitInline, CommitObjects, ObjectOutcome,
};
use ottla_model::{PartitionId, ProducerId};

use crate::{
    AppliedCommand, CallError, CallFuture, ControlPlane, ProducerStatus, Query, QueryResult,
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

    /// Producers as their partitions remember them, in order; `None`: not at all.
    fn find_producers(
        &self,
        producers: Vec<(PartitionId, ProducerId)>,
    ) -> BoxFuture<'_, Result<Vec<Option<ProducerStatus>>, CallError>>;
}

impl<C: ControlPlane> ObjectCommits for C {
    fn commit_objects(&self, command: CommitObjects) -> CallFuture<Vec<ObjectOutcome>> {
        let objects = command.objects.len();
        let proposed = self.propose(CommandBody::CommitObjects(command));
        Box::pin(async move {
            match proposed.await?.reply {
                CommandReply::ObjectOutcomes(outcomes) if outcomes.len() == objects => Ok(outcomes),
                other => Err(CallError::unexpected(&other)),
            }
        })
    }

    fn abandon_object(&self, command: AbandonObject) -> CallFuture<ObjectOutcome> {
        only_outcome(self.propose(CommandBody::AbandonObject(command)))
    }

    fn commit_inline(&self, command: CommitInline) -> CallFuture<ObjectOutcome> {
        only_outcome(self.propose(CommandBody::CommitInline(command)))
    }

    fn find_producers(
        &self,
        producers: Vec<(PartitionId, ProducerId)>,
    ) -> BoxFuture<'_, Result<Vec<Option<ProducerStatus>>, CallError>> {
        let asked = producers.len();
        Box::pin(async move {
            match self.query(Query::FindProducers(producers)).await? {
                QueryResult::Producers(found) if found.len() == asked => Ok(found),
                other => Err(CallError::unexpected(&other)),
            }
        })
    }
}

fn only_outcome(proposed: CallFuture<AppliedCommand>) -> CallFuture<ObjectOutcome> {
    Box::pin(async move {
        match proposed.await?.reply {
            CommandReply::ObjectOutcomes(mut outcomes) if outcomes.len() == 1 => {
                Ok(outcomes.remove(0))
            }
            other => Err(CallError::unexpected(&other)),
        }
    })
}

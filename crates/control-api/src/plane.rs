//! The transport: all that a client of the control plane needs, in this process or over a network.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use ottla_format::command::{CommandBody, CommandReply};
use ottla_format::feature_level::COMMAND_WINDOW_FROM;
use ottla_format::limits::COMMAND_WINDOW;
use ottla_format::wire_value::{ReplyKind, TypedRequest, wire_struct};
use ottla_model::{AppliedIndex, BrokerId, FeatureLevel};

use crate::watch::{Watch, WatchStart};
use crate::{
    BrokerSessions, CallError, EarlyReplyStream, ExtentQueries, FlushStager, GroupStore,
    HeldBatches, Inspection, JobLeases, JournalReceipt, MergeControl, MoveControl, ObjectCommits,
    OffsetsTopicQueries, ProducerIdAllocation, Query, QueryResult, ShareControl, Surveys,
    SweepControl, TopicCommands, TransactionControl,
};

/// The reply of a call in flight; its message was already handed over.
pub type CallFuture<T> = BoxFuture<'static, Result<T, CallError>>;

/// A command that the state machine has applied.
#[derive(Clone, Debug, PartialEq)]
pub struct AppliedCommand<R = CommandReply> {
    /// Its place in the log: a view that has reached it shows what the command changed.
    pub index: AppliedIndex,
    /// The reply of the state machine.
    pub reply: R,
}

wire_struct!(AppliedCommand { index, reply });

impl AppliedCommand {
    /// The same with the content of its reply.
    ///
    /// # Errors
    /// When the reply is not of the kind `K`.
    pub fn typed<K: ReplyKind<CommandReply>>(self) -> Result<AppliedCommand<K::Value>, CallError> {
        let reply = K::value(self.reply).map_err(|other| CallError::unexpected(&other))?;
        Ok(AppliedCommand { index: self.index, reply })
    }
}

/// The control plane as three messages. The traits by use are implemented over them, once.
#[async_trait]
pub trait ControlPlane:
    BrokerSessions
    + ObjectCommits
    + ExtentQueries
    + TopicCommands
    + ProducerIdAllocation
    + GroupStore
    + OffsetsTopicQueries
    + Inspection
    + JobLeases
    + MergeControl
    + MoveControl
    + ShareControl
    + Surveys
    + SweepControl
    + TransactionControl
{
    /// Proposes a command. It is handed over before this returns: see the crate's essay, "Order".
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand>;

    /// Asks the leader. The result includes every command that was replied to before this call.
    async fn query(&self, query: Query) -> Result<QueryResult, CallError>;

    /// Follows the state from `start` on: see [`crate::watch`].
    fn watch(&self, start: WatchStart) -> Box<dyn Watch>;

    /// The [early replies](crate::EarlyReply) to a broker from now on. Only a controller has any.
    fn early_replies(&self, _broker: BrokerId) -> Option<EarlyReplyStream> {
        None
    }

    /// A broker's way to the journals, if the controllers can have any. A wrapper passes it on.
    fn stager(&self) -> Option<Arc<dyn FlushStager>> {
        None
    }

    /// Writes batches to the journal. They are handed over before this returns. Only a controller has a journal.
    fn hold(&self, _batches: HeldBatches) -> CallFuture<JournalReceipt> {
        Box::pin(std::future::ready(Err(CallError::Internal("there is no journal".to_owned()))))
    }
}

/// The calls of a [`ControlPlane`], with the replies that their declarations name.
pub trait TypedCalls: ControlPlane {
    /// [`ControlPlane::propose`] for one of the [`commands`](crate::commands).
    fn apply<K: ReplyKind<CommandReply>>(
        &self,
        command: TypedRequest<CommandBody, K>,
    ) -> impl Future<Output = Result<AppliedCommand<K::Value>, CallError>> + Send + use<Self, K>
    {
        typed_reply::<K>(self.propose(command.request))
    }

    /// [`ControlPlane::query`] for one of the [`queries`](crate::queries).
    fn ask<K: ReplyKind<QueryResult>>(
        &self,
        query: TypedRequest<Query, K>,
    ) -> impl Future<Output = Result<K::Value, CallError>> + Send {
        typed_result::<K>(self.query(query.request))
    }
}

// These two are outside the trait, so that they are not compiled again for each implementation of the control plane.
async fn typed_reply<K: ReplyKind<CommandReply>>(
    proposed: CallFuture<AppliedCommand>,
) -> Result<AppliedCommand<K::Value>, CallError> {
    proposed.await?.typed::<K>()
}

async fn typed_result<K: ReplyKind<QueryResult>>(
    asked: futures_util::future::BoxFuture<'_, Result<QueryResult, CallError>>,
) -> Result<K::Value, CallError> {
    K::value(asked.await?).map_err(|other| CallError::unexpected(&other))
}

impl<C: ControlPlane + ?Sized> TypedCalls for C {}

/// The inline flushes that a broker may have in flight at a feature level, and its changes of deliveries.
pub fn command_window(level: FeatureLevel) -> usize {
    if level >= COMMAND_WINDOW_FROM { COMMAND_WINDOW } else { 1 }
}

/// Checks that a reply has one result for each of the `count` parts of its request.
pub(crate) fn one_each<T>(count: usize, results: Vec<T>) -> Result<Vec<T>, CallError> {
    match results.len() {
        found if found == count => Ok(results),
        found => Err(CallError::Internal(format!("a reply has {found} results for {count} parts"))),
    }
}

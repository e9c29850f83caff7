//! The transport: all that a client of the control plane needs, in this process or over a network.

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use ottla_format::command::{CommandBody, CommandReply};
use ottla_format::wire_value::wire_struct;
use ottla_model::AppliedIndex;

use crate::watch::{Watch, WatchStart};
use crate::{
    BrokerSessions, CallError, ExtentQueries, GroupStore, Inspection, JobLeases, MergeControl,
    MoveControl, ObjectCommits, OffsetsTopicQueries, ProducerIdAllocation, Query, QueryResult,
    ShareControl, Surveys, SweepControl, TopicCommands, TransactionControl,
};

/// The reply of a call in flight; its message was already handed over.
pub type CallFuture<T> = BoxFuture<'static, Result<T, CallError>>;

/// A command that the state machine has applied.
#[derive(Clone, Debug, PartialEq)]
pub struct AppliedCommand {
    /// Its place in the log: a view that has reached it shows what the command changed.
    pub index: AppliedIndex,
    /// The reply of the state machine.
    pub reply: CommandReply,
}

wire_struct!(AppliedCommand { index, reply });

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
}

//! No request that a client has given up acts later (I-LATE), and a client that still waits is served.
//!
//! A client that times out closes its connection and continues elsewhere. Its request may still be in a socket, behind
//! another request, or in a handler that repeats a command. So the test here runs before a request starts, and again
//! before each of its commands. A late request gets an error after which clients retry.
//!
//! | [`Stake`] | Late when the client has closed its connection |
//! | --- | --- |
//! | transaction | always |
//! | departure from a group | after a pause only |
//! | any other change | unless it closed right after sending |
//!
//! A pause of this process makes no request late by itself. It does so only if the request's own time-out has passed, or
//! if the client's close may still be hidden ([`PausedWait`]).
//!
//! A pause that this process does not see, such as a suspended machine, ends its session. Each command therefore carries the
//! broker epoch under which its request was read, and the connections from before a lost session are closed unread.
//!
//! The write path has the rules for batches, and the leader those for commands that are delayed on their way to it.
//!
//! | File | Task |
//! | --- | --- |
//! | `pauses` | finds the pauses of this process |
//! | `backlog` | reads ahead after a pause, to find a close behind a full socket |
//! | `seen_entries` | keeps a request that has waited from the next transaction |
//! | `deadlines` | gives a handler time again that a pause has taken |
//! | `refusals` | notices that the broker refuses most requests |

mod backlog;
pub(crate) mod deadlines;
pub mod limits;
mod pauses;
mod refusals;
mod seen_entries;

use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, AuthorSource, CallError, CallFuture, ControlPlane, Query, QueryResult,
};
use ottla_env::{compiled_once, delay};
use ottla_format::command::{CommandBody, CommandReply, EnvelopeSender, NamespaceIdentity};
use ottla_format::feature_level::ENVELOPES_FROM;
use ottla_model::{BrokerAuthor, FeatureLevel};
use ottla_storage::write::has_given_up;
use tokio::sync::watch;

pub use crate::caller::PausedWait;
use crate::caller::{RequestOrigin, Stake};

pub use backlog::{Backlog, PausedConnection};
pub use pauses::{Pause, Pauses};
pub use refusals::{ChangeOutcome, RefusalMeter};
pub(crate) use seen_entries::SeenEntries;

/// The facts about a broker that make requests late.
#[derive(Clone, Debug)]
pub struct RequestFence {
    /// Its registration.
    pub author: AuthorSource,
    /// The number of sessions that it has lost. It rises before `author` changes.
    pub lost_sessions: watch::Receiver<u64>,
    /// The pauses of its process.
    pub pauses: Pauses,
}

impl RequestFence {
    /// Waits until the broker has lost more sessions than `known`.
    #[compiled_once]
    pub async fn until_session_lost(&self, known: u64) {
        if self.lost_sessions.clone().wait_for(|lost| *lost > known).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Whether the client may have given up a request. See the module's table.
pub fn is_late(request: &RequestOrigin) -> bool {
    let sent = request.paused.map_or(request.found, |wait| wait.since.min(request.found));
    let is_given_up = has_given_up(&request.peer_close, sent);
    let is_left = match request.stake {
        Stake::Transaction => request.peer_close.noted_at().is_some(),
        Stake::Departure => request.paused.is_some() && is_given_up,
        Stake::None | Stake::Records | Stake::Group | Stake::Share | Stake::Change => is_given_up,
    };
    is_left || request.paused.is_some_and(|wait| wait.may_be_over)
}

/// The control plane for commands that have no author of their own.
#[derive(Clone)]
pub(crate) struct FencedControl {
    inner: Arc<dyn ControlPlane>,
    /// `None` while the cluster's feature level has no envelopes.
    sender: Option<EnvelopeSender>,
    /// `None`: the commands are the broker's own.
    request: Option<(RequestOrigin, Pauses)>,
}

impl FencedControl {
    /// For the commands of a broker epoch.
    pub fn new(inner: Arc<dyn ControlPlane>, author: BrokerAuthor, level: FeatureLevel) -> Self {
        Self { inner, sender: (level >= ENVELOPES_FROM).then(|| author.into()), request: None }
    }

    /// Changes nothing once a later namespace has the name of this one.
    pub fn within(self, namespace: Option<NamespaceIdentity>) -> Self {
        Self { sender: self.sender.map(|sender| EnvelopeSender { namespace, ..sender }), ..self }
    }

    /// Proposes nothing once this request is late.
    pub fn for_request(self, request: RequestOrigin, pauses: Pauses) -> Self {
        Self { request: Some((request, pauses)), ..self }
    }

    fn propose_unless_late(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        if self.request.as_ref().is_some_and(|(request, _)| is_late(request)) {
            return Box::pin(std::future::ready(Err(CallError::Withdrawn)));
        }
        let Some(sender) = self.sender.clone() else { return self.inner.propose(command) };
        let applied = self.inner.propose(command.authored_by(sender));
        Box::pin(async move {
            let applied = applied.await?;
            match applied.reply {
                CommandReply::AuthorFenced => Err(CallError::Withdrawn),
                _ => Ok(applied),
            }
        })
    }
}

#[async_trait]
impl ControlPlane for FencedControl {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        if !self.request.as_ref().is_some_and(|(_, pauses)| pauses.has_just_ended()) {
            return self.propose_unless_late(command);
        }
        let control = self.clone();
        Box::pin(async move {
            delay(limits::CLOSES_NOTICED_WITHIN).await;
            control.propose_unless_late(command).await
        })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        self.inner.query(query).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.inner.watch(start)
    }

    fn stager(&self) -> Option<Arc<dyn ottla_control_api::FlushStager>> {
        self.inner.stager()
    }
}

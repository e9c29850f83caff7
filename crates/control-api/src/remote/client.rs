//! The calling side.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_env::{Clock, Random, VitalTasks};
use ottla_format::command::{Command, CommandBody};
use ottla_model::HostPort;
use ottla_rpc::{MESSAGE_BYTES_MAX, Method, Peers};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout};

use super::controllers::KnownControllers;
use super::delay::SenderClock;
use super::early_replies::EarlyReplyReader;
use super::failed_controllers::FailedControllers;
use super::lag::LagGuard;
use super::leader::{ControllerRoute, LeaderGuess};
use super::limits::{
    COMMAND_BYTES_MIN, COMMANDS_BYTES_MAX, NEAR_QUERY_TIMEOUT, QUERY_ATTEMPT_TIMEOUT,
    QUERY_TIMEOUT, RENEWAL_HEDGE_AFTER, STREAM_IDLE_MAX,
};
use super::proposals::{PendingProposal, propose_to};
use super::sent_batches::SentBatches;
use super::stager::Stager;
use super::watch::{LocalWatch, RemoteWatch};
use crate::codec::{TransportMessage, decode_result};
use crate::watch::{Watch, WatchStart};
use crate::{
    AppliedCommand, BackOff, CallError, CallFuture, CommandKey, ControlPlane, FlushStager, Query,
    QueryResult,
};

/// The controller in this process.
#[derive(Clone)]
pub struct LocalController {
    /// Its address for other nodes: followers name it when it leads.
    pub address: HostPort,
    /// The way to it without a socket.
    pub plane: Arc<dyn ControlPlane>,
}

/// How a [`ClusterControlPlane`] reaches its controllers.
#[derive(Clone)]
pub struct ControlPlaneClients {
    /// The controllers of the first contact, and those that are found later.
    pub controllers: KnownControllers,
    /// The one in this process.
    pub local: Option<LocalController>,
    /// The way to the others.
    pub peers: Peers,
    /// For pauses, and the controller whose state is watched.
    pub random: Random,
    /// The tasks of streams.
    pub tasks: VitalTasks,
}

/// The control plane of a cluster. See the module's essay.
pub struct ClusterControlPlane {
    clients: ControlPlaneClients,
    leader: Arc<LeaderGuess>,
    proposals: Mutex<Option<CommandStream>>,
    /// The bound on all commands, in bytes.
    room: Arc<Semaphore>,
    clock: SenderClock,
    sent: SentBatches,
    early: Option<EarlyReplyReader>,
}

/// The stream of commands to a controller.
struct CommandStream {
    controller: HostPort,
    queue: mpsc::UnboundedSender<PendingProposal>,
    last_used: Instant,
}

impl ClusterControlPlane {
    /// Connects when the first call is made.
    ///
    /// # Panics
    /// Without any controller.
    pub fn new(clients: ControlPlaneClients) -> Self {
        let local = clients.local.as_ref().map(|local| local.address.clone());
        let leader = Arc::new(LeaderGuess::new(local, clients.controllers.clone()));
        let room = Arc::new(Semaphore::new(COMMANDS_BYTES_MAX));
        Self {
            clients,
            leader,
            proposals: Mutex::default(),
            room,
            clock: SenderClock::start(),
            sent: SentBatches::default(),
            early: None,
        }
    }

    /// The same for a broker, which also takes [early replies](crate::EarlyReply). `clock` is its wall clock.
    #[must_use]
    pub fn with_early_replies(self, clock: Clock) -> Self {
        Self { early: Some(EarlyReplyReader::new(self.clients.clone(), clock)), ..self }
    }

    /// The controller that is taken for the leader.
    pub(super) fn leader(&self) -> ControllerRoute {
        self.leader.present()
    }

    /// Proposes to the controller in this process.
    fn propose_local(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let reply = self.local().propose(command);
        let leader = self.leader.clone();
        Box::pin(async move {
            reply.await.map_err(|error| match error {
                // Without a reply it may be a leader that the others have left behind.
                CallError::NotLeader { .. } | CallError::OutcomeUnknown(_) => {
                    leader.was_wrong(&ControllerRoute::Local, &error);
                    error
                }
                other => other,
            })
        })
    }

    fn propose_remote(
        &self,
        controller: HostPort,
        command: CommandBody,
    ) -> Result<oneshot::Receiver<Result<AppliedCommand, CallError>>, CallError> {
        let mut encoded = Vec::new();
        Command { time: self.clock.stamp(), body: command }.encode(&mut encoded);
        if encoded.len() > MESSAGE_BYTES_MAX {
            return Err(CallError::Internal(format!(
                "a command of {} bytes is too large",
                encoded.len()
            )));
        }
        let bytes = encoded.len().max(COMMAND_BYTES_MIN) as u32;
        let room = self.room.clone().try_acquire_many_owned(bytes).map_err(|_| {
            CallError::Unavailable("too many commands are queued for the control plane".to_owned())
        })?;
        let (result, received) = oneshot::channel();
        let proposal = PendingProposal { command: encoded.into(), result, _room: room };
        let mut present = self.proposals.lock();
        let now = Instant::now();
        let usable = present.as_mut().filter(|stream| {
            stream.controller == controller && now < stream.last_used + STREAM_IDLE_MAX
        });
        let proposal = match usable {
            Some(stream) => match stream.queue.send(proposal) {
                Ok(()) => {
                    stream.last_used = now;
                    return Ok(received);
                }
                // The stream broke: the command was not sent.
                Err(returned) => returned.0,
            },
            None => proposal,
        };
        // Bounded by the permits of its commands. An older stream ends when all its commands have a reply.
        let (queue, pending) = mpsc::unbounded_channel();
        let _ = queue.send(proposal);
        let (peers, leader) = (self.clients.peers.clone(), self.leader.clone());
        let sending = propose_to(controller.clone(), peers, leader, self.clock, pending);
        drop(self.clients.tasks.spawn("the stream of commands to a controller", sending));
        *present = Some(CommandStream { controller, queue, last_used: now });
        Ok(received)
    }

    /// Asks one controller. The error is that of a call that was not handled, or any other.
    async fn ask(
        &self,
        controller: &ControllerRoute,
        query: &Query,
        encoded: &Bytes,
    ) -> Result<QueryResult, CallError> {
        let address = match controller {
            ControllerRoute::Local => return self.local().query(query.clone()).await,
            ControllerRoute::Remote(address) => address,
        };
        let peers = &self.clients.peers;
        let reply = peers.call(address, Method::Query, encoded.clone(), QUERY_ATTEMPT_TIMEOUT);
        let result = decode_result(&reply.await?).unwrap_or_else(|error| {
            Err(CallError::Internal(format!("the result is damaged: {error}")))
        });
        if matches!(result, Err(CallError::NotLeader { .. })) {
            // The leader's name may lead to a follower.
            peers.doubt(address);
        }
        result
    }

    /// The result of the controller in this process or zone, for a query that any controller answers.
    async fn ask_near(&self, query: &Query, encoded: &Bytes) -> Option<QueryResult> {
        let is_for_any = match query {
            Query::LocateExtents(locate) => locate.applied.is_some(),
            _ => matches!(query, Query::AppliedInlineExtents { .. }),
        };
        if !is_for_any {
            return None;
        }
        let near = match self.clients.local {
            Some(_) => ControllerRoute::Local,
            None => ControllerRoute::Remote(self.clients.controllers.near().first()?.clone()),
        };
        timeout(NEAR_QUERY_TIMEOUT, self.ask(&near, query, encoded)).await.ok()?.ok()
    }

    /// Renews a session at the other controllers while `asked` hangs, until one of them leads. Followers name a leader
    /// that is cut off until its successor is elected, and each attempt there takes seconds: the session would be
    /// overdue by then. `None`: the query is no renewal, or there is no other controller.
    async fn hedge_renewal(
        &self,
        asked: &ControllerRoute,
        query: &Query,
        encoded: &Bytes,
    ) -> Option<QueryResult> {
        if !matches!(query, Query::RenewSession(_)) {
            return None;
        }
        let mut renewals = FuturesUnordered::new();
        for other in self.leader.others(asked) {
            renewals.push(async move {
                loop {
                    ottla_env::delay(RENEWAL_HEDGE_AFTER).await;
                    if let Ok(result) = self.ask(&other, query, encoded).await {
                        self.leader.found(other);
                        return result;
                    }
                }
            });
        }
        renewals.next().await
    }

    fn local(&self) -> &dyn ControlPlane {
        let local = self.clients.local.as_ref();
        &*local.expect("only a client with a local controller has a route to it").plane
    }
}

#[async_trait]
impl ControlPlane for ClusterControlPlane {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        if let CommandBody::CommitInline(flush) = command.content() {
            self.sent.add(flush);
        }
        let early = self.early.as_ref().zip(CommandKey::of(&command));
        let early = early.and_then(|(reader, key)| reader.await_reply(key));
        let controller = match self.leader.present() {
            ControllerRoute::Local => return self.propose_local(command),
            ControllerRoute::Remote(controller) => controller,
        };
        let handed_over = self.propose_remote(controller, command);
        Box::pin(async move {
            let of_leader = handed_over?;
            let of_follower = async { early?.received().await };
            tokio::select! {
                biased;
                reply = of_leader => reply.unwrap_or_else(|_| {
                    Err(CallError::OutcomeUnknown("the stream of commands was dropped".to_owned()))
                }),
                Some(applied) = of_follower => Ok(applied),
            }
        })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        let deadline = Instant::now() + QUERY_TIMEOUT;
        let encoded = Bytes::from(query.encode());
        if let Some(result) = self.ask_near(&query, &encoded).await {
            return Ok(result);
        }
        let mut back_off = BackOff::new(self.clients.random.clone());
        let (mut attempts, mut failures) = (0, FailedControllers::default());
        loop {
            let controller = self.leader.present();
            let answer = tokio::select! {
                biased;
                answer = self.ask(&controller, &query, &encoded) => answer,
                Some(result) = self.hedge_renewal(&controller, &query, &encoded) => Ok(result),
            };
            let error = match answer {
                Err(CallError::ShuttingDown) => {
                    CallError::Unavailable("the controller is shutting down".to_owned())
                }
                Err(error) => error,
                Ok(result) => {
                    if let QueryResult::Session(Ok(session)) = &result {
                        self.clients.controllers.learn(&session.controllers);
                    }
                    // A node that is only a controller has no session.
                    if let QueryResult::Quorum(status) = &result {
                        let members = status.members.iter().map(|one| one.address.clone());
                        self.clients.controllers.learn(&members.collect::<Vec<_>>());
                    }
                    return Ok(result);
                }
            };
            let was_handled = !matches!(
                error,
                CallError::NotLeader { .. }
                    | CallError::Unavailable(_)
                    | CallError::OutcomeUnknown(_)
            );
            if was_handled {
                return Err(error);
            }
            self.leader.was_wrong(&controller, &error);
            failures.add(&controller, &error);
            attempts += 1;
            let has_asked_all = attempts % self.leader.candidates() == 0;
            let pause = if has_asked_all { back_off.next_pause() } else { Default::default() };
            if Instant::now() + pause >= deadline {
                return Err(failures.explain(&error));
            }
            if has_asked_all {
                ottla_env::delay(pause).await;
            }
        }
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        let clients = self.clients.clone();
        let remote = RemoteWatch::new(clients.clone(), self.sent.clone(), start);
        match &self.clients.local {
            Some(local) => {
                let watch = LocalWatch::new(local.plane.clone(), remote);
                Box::new(LagGuard::new(watch, clients))
            }
            None => Box::new(LagGuard::new(remote, clients)),
        }
    }

    fn stager(&self) -> Option<Arc<dyn FlushStager>> {
        Some(Arc::new(Stager::new(self.clients.clone(), self.sent.clone())))
    }
}

impl fmt::Debug for ClusterControlPlane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterControlPlane").field("leader", &self.leader).finish_non_exhaustive()
    }
}

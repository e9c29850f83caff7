//! The session of a node: a registration that is renewed until the node leaves.
//!
//! [`registration`] has the calls, their contract, and the reasons that end a process. The task here repeats
//! them: it renews the session until the registration is fenced, and then registers again. A broker has a
//! [`SessionWriter`] for each registration. A node without clients has a [`JobSession`] and no writer.
//!
//! # When fenced
//!
//! The order keeps outcomes true and the batches of a producer in sequence:
//!
//! 1. The control plane refuses the commits of the old registration. Nothing more is acknowledged under it.
//! 2. The connections read nothing more, and the node registers again.
//! 3. The old writer ends, and answers the batches that it holds.
//! 4. The new writer starts.
//! 5. The other parts of the broker see the new registration, and then requests reach the new writer.
//!
//! A writer that gives up its objects leads to the same steps: the node first ends the old registration itself. Its
//! connections stay if it has held its session until then.
//!
//! | File | Task |
//! | --- | --- |
//! | `aside` | a broker without the store leaves the metadata, and returns |
//! | `overdue` | the effects of an overdue session |
//! | `job` | the session of a node without clients |
//! | `writer` | the writer of the present registration, and the start of its successor |

mod aside;
mod job;
mod overdue;
mod writer;

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::{AuthorSource, BrokerSessions, Registration, retry};
use ottla_env::{Random, StoppableTask, compiled_once};
use ottla_format::command::RegisterBroker;
use ottla_model::BrokerAuthor;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout};

use crate::late_requests::{Pauses, RequestFence};
use crate::limits;
use crate::registration::{self, RegisterError};

pub(crate) use aside::AsideWatch;
pub use job::JobSession;
pub(crate) use overdue::OverdueEffects;
pub(crate) use writer::SessionWriter;

/// Why a running broker, or a node without clients, ended by itself.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BrokerEnd {
    /// It lost its registration and gets no other.
    #[error(transparent)]
    Register(#[from] RegisterError),
    /// The writer's task has panicked: no Produce would be answered.
    #[error("the write path failed with an internal error; see the log above")]
    Writer,
    /// Another task has panicked.
    #[error("{0} failed; see the log above")]
    Task(&'static str),
}

/// A session and the task that holds it. Dropping it stops the task, and the session ends when its time is over;
/// [`HeldSession::leave`] is the orderly way.
pub(crate) struct HeldSession {
    sessions: Arc<dyn BrokerSessions>,
    /// The present registration.
    pub author: AuthorSource,
    task: StoppableTask,
    end: watch::Receiver<Option<BrokerEnd>>,
}

impl HeldSession {
    /// Waits until the session has ended by itself.
    #[compiled_once]
    pub async fn ended(&self) -> BrokerEnd {
        let mut end = self.end.clone();
        let told = async {
            match end.wait_for(Option::is_some).await.map(|end| end.clone()) {
                Ok(Some(end)) => end,
                // Without a reason, the task ends only when it is stopped, or by a panic.
                _ => pending().await,
            }
        };
        tokio::select! {
            biased;
            end = told => end,
            task = self.task.failed() => BrokerEnd::Task(task),
        }
    }

    /// Stops the task, and the writer with it. Then ends the registration at once.
    #[compiled_once]
    pub async fn leave(self) {
        self.task.stop().await;
        let author = self.author.author();
        if timeout(limits::LEAVE_MAX, self.sessions.fence_broker(author)).await.is_err() {
            tracing::debug!("could not notify the control plane that this node leaves");
        }
    }
}

/// The parts of the session's task.
pub(crate) struct SessionHolder {
    sessions: Arc<dyn BrokerSessions>,
    random: Random,
    request: RegisterBroker,
    registration: Registration,
    author: watch::Sender<BrokerAuthor>,
    renewed: watch::Sender<Instant>,
    lost_sessions: watch::Sender<u64>,
}

impl SessionHolder {
    /// A holder for the session that begins with `registration`, the reply to `request`.
    pub fn new(
        sessions: Arc<dyn BrokerSessions>,
        random: Random,
        request: RegisterBroker,
        registration: Registration,
    ) -> Self {
        let author = watch::Sender::new(registration.author);
        let renewed = watch::Sender::new(Instant::now());
        Self {
            sessions,
            random,
            request,
            registration,
            author,
            renewed,
            lost_sessions: watch::Sender::new(0),
        }
    }

    /// The present registration.
    pub fn author(&self) -> AuthorSource {
        AuthorSource::new(self.author.subscribe())
    }

    /// The fence of a broker's requests.
    pub fn request_fence(&self, pauses: Pauses) -> RequestFence {
        let lost_sessions = self.lost_sessions.subscribe();
        RequestFence { author: self.author(), lost_sessions, pauses }
    }

    /// The time of the last renewal. Its sender is gone when the task has ended.
    pub fn renewed(&self) -> watch::Receiver<Instant> {
        self.renewed.subscribe()
    }

    /// Starts the task. Only a node that serves clients has a writer.
    pub fn start(self, writer: Option<SessionWriter>) -> HeldSession {
        let (sessions, author) = (self.sessions.clone(), self.author());
        let (end_sender, end) = watch::channel(None);
        let run = |stopped| self.run(writer, stopped, end_sender);
        let task = StoppableTask::start("the session", run);
        HeldSession { sessions, author, task, end }
    }

    /// Holds the session. Continues after each fencing with another registration and another writer.
    async fn run(
        mut self,
        mut writer: Option<SessionWriter>,
        mut stopped: oneshot::Receiver<()>,
        end: watch::Sender<Option<BrokerEnd>>,
    ) {
        loop {
            let next = tokio::select! {
                biased;
                // Also when the sender was dropped.
                _ = &mut stopped => break,
                next = self.next_registration(writer.as_ref()) => next,
            };
            self.registration = match next {
                Ok(registration) => registration,
                Err(reason) => {
                    end.send_replace(Some(reason));
                    break;
                }
            };
            self.renewed.send_replace(Instant::now());
            // The order is that of the module's essay. A stop waits for it.
            let author = self.registration.author;
            if let Some(fenced) = writer.take() {
                writer = Some(fenced.start_successor(author).await);
            }
            self.author.send_replace(author);
            if let Some(writer) = &writer {
                writer.accept_requests();
            }
        }
        if let Some(writer) = writer {
            writer.stop().await;
        }
    }

    /// Renews the session until it is fenced, and registers again.
    async fn next_registration(
        &self,
        writer: Option<&SessionWriter>,
    ) -> Result<Registration, BrokerEnd> {
        let (sessions, last) = (&*self.sessions, &self.registration);
        let mut writer_died = false;
        let fenced_at_commit = async {
            match writer {
                // Nobody stops a writer but this task.
                Some(writer) => writer_died = !writer.fenced().await,
                None => pending().await,
            }
        };
        let view = writer.map(SessionWriter::view);
        registration::hold_session(sessions, last, view, &self.renewed, fenced_at_commit).await;
        if writer_died {
            return Err(BrokerEnd::Writer);
        }
        let has_given_up = writer.is_some_and(SessionWriter::has_given_up);
        let is_overdue = self.renewed.borrow().elapsed() >= Duration::from_millis(last.session_ms);
        if is_overdue || !has_given_up {
            self.lost_sessions.send_modify(|lost| *lost += 1);
        }
        if has_given_up {
            // Until this is applied, a registration would return the same epoch to a writer that begins anew.
            let ended = retry(&self.random, None, || sessions.fence_broker(last.author)).await;
            ended.map_err(RegisterError::Call)?;
        }
        tracing::warn!(author = ?last.author, "this broker is fenced; registering again");
        let (random, request) = (&self.random, &self.request);
        let registered = match writer {
            Some(writer) => {
                let known = (last.author, writer.view().applied());
                registration::register_again(sessions, random, request, known).await
            }
            // Without a view, it has seen nothing that the control plane could lack.
            None => registration::register(sessions, random, request).await,
        };
        registered.map_err(BrokerEnd::Register)
    }
}

//! A control plane behind a bad network: messages are delayed, lost before or after they take effect,
//! delivered twice, or held back until they are released, long after their caller has given up.
//! Callers must come out right whatever it does. Only commands that survive it are ever held: those
//! about objects and those about groups. The others may rely on their order.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult};
use ottla_env::Random;
use ottla_format::command::CommandBody;
use parking_lot::Mutex;

/// How often each fault happens: shares from 0.0 to 1.0, drawn for each call.
#[derive(Clone, Copy, Debug, Default)]
pub struct CallFaults {
    /// The message is lost before it arrives: unavailable, no effect.
    pub lost_request: f64,
    /// The reply is lost: unknown outcome, full effect.
    pub lost_reply: f64,
    /// The message arrives twice; the second reply is returned.
    pub doubled: f64,
    /// A command about an object or a group is held back: unknown outcome, and the effect comes with
    /// [`FaultyControlPlane::release`].
    pub held: f64,
    /// The reply is late by up to this.
    pub delay_max: Duration,
}

impl CallFaults {
    /// There is no leader: every call is unavailable, none has an effect.
    pub const NO_LEADER: Self = Self {
        lost_request: 1.0,
        lost_reply: 0.0,
        doubled: 0.0,
        held: 0.0,
        delay_max: Duration::ZERO,
    };
}

/// See the module.
pub struct FaultyControlPlane {
    inner: Arc<dyn ControlPlane>,
    random: Random,
    faults: Mutex<CallFaults>,
    /// In the order of the calls.
    held: Mutex<Vec<CommandBody>>,
}

/// The faults of one call.
#[derive(Clone, Copy)]
struct DrawnFaults {
    lost_request: bool,
    lost_reply: bool,
    doubled: bool,
    held: bool,
    delay: Duration,
}

impl FaultyControlPlane {
    /// Puts a bad network before `inner`.
    pub fn new(inner: Arc<dyn ControlPlane>, random: Random, faults: CallFaults) -> Arc<Self> {
        Arc::new(Self { inner, random, faults: Mutex::new(faults), held: Mutex::default() })
    }

    /// Delivers the held commands, one after the other, and returns their number. Nobody reads the
    /// replies.
    pub async fn release(&self) -> usize {
        let held = std::mem::take(&mut *self.held.lock());
        let count = held.len();
        for command in held {
            let _ = self.inner.propose(command).await;
        }
        count
    }

    /// The faults of all calls from now on.
    pub fn set_faults(&self, faults: CallFaults) {
        *self.faults.lock() = faults;
    }

    fn draw(&self) -> DrawnFaults {
        let faults = *self.faults.lock();
        let micros = u64::try_from(faults.delay_max.as_micros()).unwrap_or(u64::MAX);
        DrawnFaults {
            lost_request: self.random.chance(faults.lost_request),
            lost_reply: self.random.chance(faults.lost_reply),
            doubled: self.random.chance(faults.doubled),
            held: self.random.chance(faults.held),
            delay: Duration::from_micros(self.random.below(micros.saturating_add(1))),
        }
    }
}

#[async_trait]
impl ControlPlane for FaultyControlPlane {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let faults = self.draw();
        if faults.lost_request {
            return Box::pin(async { Err(lost_request()) });
        }
        let may_be_held = matches!(
            command,
            CommandBody::CommitObjects(_)
                | CommandBody::AbandonObject(_)
                | CommandBody::CommitInline(_)
                | CommandBody::TakeGroup(_)
                | CommandBody::CommitOffsets(_)
                | CommandBody::PutGroup(_)
        );
        if faults.held && may_be_held {
            self.held.lock().push(command);
            let held = Err(CallError::OutcomeUnknown("the command is held".to_owned()));
            return Box::pin(deliver(faults, held));
        }
        let first = faults.doubled.then(|| self.inner.propose(command.clone()));
        let second = self.inner.propose(command);
        Box::pin(async move {
            if let Some(first) = first {
                let _ = first.await;
            }
            deliver(faults, second.await).await
        })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        let faults = self.draw();
        if faults.lost_request {
            return Err(lost_request());
        }
        deliver(faults, self.inner.query(query).await).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.inner.watch(start)
    }
}

async fn deliver<T>(faults: DrawnFaults, reply: Result<T, CallError>) -> Result<T, CallError> {
    if !faults.delay.is_zero() {
        ottla_env::delay(faults.delay).await;
    }
    if faults.lost_reply {
        return Err(CallError::OutcomeUnknown("the reply was lost".to_owned()));
    }
    reply
}

fn lost_request() -> CallError {
    CallError::Unavailable("the request was lost".to_owned())
}

//! The one way into the log: a task that stamps commands with replicated time and gives them to Raft,
//! in the order in which they were handed over and without waiting for replies. Pending commands share
//! an append and a sync: Raft appends everything that it finds in its queue at once.
//!
//! Handing over never waits. So the commands of a caller that makes one call after the other are in the
//! log in that order, if they get there at all.
//!
//! The task belongs to a term of this node as the leader. Raft refuses its commands in every other term: they
//! carry a time that only their own term's clock vouches for.
//!
//! A command that needs a higher feature level than the state has is refused here. The state of a leader
//! may be a moment behind its log; its level is then too low at worst, and never too high.
//!
//! So is a command that a full bucket would have to store, if the bucket is the only log.
//!
//! A client's command may wait at the leader, as for a lease. After [`COMMAND_HELD_MAX`] it is refused instead of
//! proposed: only its broker knows whether the client still waits, and repeats it then.
//!
//! A step to a confirmed time of day precedes the next command. The first records after a gap in time wait a moment for it.
//!
//! We decided against merging pending commits into one command. They share the append and the sync
//! anyway; an entry of its own for each keeps their replies and frontiers apart.

use std::sync::Arc;

use openraft::errors::{ClientWriteError, Fatal, ForwardToLeader};
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::CommittedLeaderIdOf;
use ottla_control_api::{AppliedCommand, CallError};
use ottla_format::command::{Command, CommandBody, EnvelopeSender};
use ottla_format::feature_level::FeatureLevel;
use ottla_model::{AppliedIndex, TimestampMs};
use ottla_telemetry::Metrics;
use parking_lot::Mutex;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

use super::bucket_control::BucketOptions;
use super::parts::ControllerParts;
use super::replicated_clock::ReplicatedClock;
use super::staging_control::StagingControl;
use crate::archive::bucket_log::{BUCKET_FULL, BucketLog, EntryDurability};
use crate::limits::{
    CALL_DEADLINE, COMMAND_BYTES_MAX, COMMAND_HELD_MAX, PROPOSALS_WAITING, VERDICT_WAIT_MAX,
};
use crate::raft::{EncodedCommand, MemberAddress, OnReply, Raft, StateMachine, TypeConfig};

struct PendingCommand {
    body: CommandBody,
    /// See [`Proposer::for_command`].
    deadline: Option<Instant>,
    /// Its caller may be gone; then nobody reads the result.
    result: oneshot::Sender<Result<AppliedCommand, CallError>>,
}

/// The reason for the end of a term, once it has ended.
pub(super) type TermEnd = watch::Receiver<Option<CallError>>;

/// Hands commands over; cheap to clone.
#[derive(Clone, Debug)]
pub struct Proposer {
    queue: mpsc::Sender<PendingCommand>,
    ended: TermEnd,
    metrics: Arc<Metrics>,
    /// See [`Proposer::for_command`].
    envelope: Option<EnvelopeSender>,
    deadline: Option<Instant>,
}

impl Proposer {
    /// Starts the task for the term of `leader`, this node.
    pub(super) fn start(
        parts: &ControllerParts,
        leader: CommittedLeaderIdOf<TypeConfig>,
        clock: Arc<Mutex<ReplicatedClock>>,
        ended: TermEnd,
    ) -> (Self, JoinHandle<()>) {
        let ControllerParts { raft, machine, metrics, vital, .. } = parts;
        let (queue, pending) = mpsc::channel(PROPOSALS_WAITING);
        let proposing = Proposing {
            raft: raft.clone(),
            machine: machine.clone(),
            leader,
            clock,
            bucket: parts.bucket.options.subscribe(),
            bucket_log: parts.archive.bucket_log.clone(),
            staging: parts.staging.clone(),
            level: FeatureLevel::NONE,
        };
        let task = vital.spawn("the proposer", proposing.run(pending, ended.clone()));
        (Self { queue, ended, metrics: metrics.clone(), envelope: None, deadline: None }, task)
    }

    /// Opens the envelope of a command that arrives now, so that the leader's rules see its content. The returned
    /// proposer is for that content alone: it restores the envelope, and refuses a client's command that was held.
    pub(super) fn for_command(&self, command: CommandBody) -> (Self, CommandBody) {
        let (envelope, content) = command.open();
        let is_for_client = match &content {
            CommandBody::CommitObjects(commit) => {
                commit.objects.iter().any(|object| !object.batches.is_empty())
            }
            CommandBody::CommitInline(flush) => !flush.batches.is_empty(),
            CommandBody::EndTransaction(_) | CommandBody::ChangeOwned(_) => true,
            _ => envelope.is_some(),
        };
        let deadline = is_for_client.then(|| Instant::now() + COMMAND_HELD_MAX);
        (Self { envelope, deadline, ..self.clone() }, content)
    }

    /// Hands a command over, now; the future is only its result.
    pub fn propose(
        &self,
        body: CommandBody,
    ) -> impl Future<Output = Result<AppliedCommand, CallError>> + Send + 'static {
        let began = Instant::now();
        let (sender, result) = oneshot::channel();
        let body = match self.envelope.clone() {
            Some(sender) => body.authored_by(sender),
            None => body,
        };
        let pending = PendingCommand { body, deadline: self.deadline, result: sender };
        let handed_over = self.hand_over(pending);
        let (ended, metrics) = (self.ended.clone(), self.metrics.clone());
        async move {
            handed_over?;
            let applied = match timeout_at(began + CALL_DEADLINE, result).await {
                Ok(Ok(result)) => result?,
                Ok(Err(_)) if *ended.borrow() == Some(CallError::ShuttingDown) => {
                    return Err(CallError::ShuttingDown);
                }
                Ok(Err(_)) => {
                    let reason = "this controller stopped while the call was in flight";
                    return Err(CallError::OutcomeUnknown(reason.to_owned()));
                }
                Err(_) => {
                    let reason = format!("timed out after {} s", CALL_DEADLINE.as_secs());
                    return Err(CallError::OutcomeUnknown(reason));
                }
            };
            metrics.raft.proposal_seconds.time(began.elapsed());
            Ok(applied)
        }
    }

    fn hand_over(&self, pending: PendingCommand) -> Result<(), CallError> {
        // The state machine refuses long texts, too: here they do not become a part of the log.
        pending.body.check_texts().map_err(|error| CallError::Internal(error.to_string()))?;
        self.queue.try_send(pending).map_err(|error| match error {
            TrySendError::Full(_) => {
                CallError::Unavailable("too many calls are pending".to_owned())
            }
            TrySendError::Closed(_) => {
                self.ended.borrow().clone().unwrap_or(CallError::ShuttingDown)
            }
        })
    }
}

/// This node does not lead; names the node that does, if it is known.
pub(super) fn not_leader(forward: ForwardToLeader<TypeConfig>) -> CallError {
    let member = forward.leader_node.and_then(|node| node.addr.parse::<MemberAddress>().ok());
    CallError::NotLeader { leader: member.map(|member| member.address.to_string()) }
}

fn call_result(written: ClientWriteResult<TypeConfig>) -> Result<AppliedCommand, CallError> {
    match written {
        Ok(response) => {
            let index = AppliedIndex(response.log_id.index);
            let reply = response.data.ok_or_else(|| {
                CallError::Internal("a command was applied without a reply".to_owned())
            })?;
            Ok(AppliedCommand { index, reply })
        }
        // Refused before it was appended.
        Err(ClientWriteError::ForwardToLeader(forward)) => Err(not_leader(forward)),
        Err(error @ ClientWriteError::LogEntryDiscarded(_)) => {
            Err(CallError::OutcomeUnknown(error.to_string()))
        }
        Err(error) => Err(CallError::Internal(error.to_string())),
    }
}

/// Refuses a command that a cluster of this level must not have in its log.
fn check_level(body: &CommandBody, level: FeatureLevel) -> Result<(), CallError> {
    let needed = body.needed_level();
    if needed <= level {
        return Ok(());
    }
    Err(CallError::FeatureLevel { needed: needed.0, level: level.0 })
}

/// The task.
struct Proposing {
    raft: Raft,
    machine: StateMachine,
    leader: CommittedLeaderIdOf<TypeConfig>,
    clock: Arc<Mutex<ReplicatedClock>>,
    bucket: watch::Receiver<Option<BucketOptions>>,
    bucket_log: Option<BucketLog>,
    staging: StagingControl,
    /// A level never falls: the state is read, under its lock, only when this one is too low.
    level: FeatureLevel,
}

impl Proposing {
    async fn run(mut self, mut queue: mpsc::Receiver<PendingCommand>, mut ended: TermEnd) {
        loop {
            let next = tokio::select! {
                biased;
                reason = ended.wait_for(Option::is_some) => {
                    let reason = reason.ok().and_then(|reason| reason.clone());
                    return refuse_rest(queue, &reason.unwrap_or(CallError::ShuttingDown));
                }
                next = queue.recv() => next,
            };
            let Some(pending) = next else { return };
            if let Err(fatal) = self.propose(pending).await {
                tracing::error!(%fatal, "this controller has stopped and accepts no more commands");
                return;
            }
        }
    }

    /// Waits a moment for the witnesses of a gap in time, unless records have got a time from within it.
    async fn await_verdict(&self) {
        let mut open = {
            let mut clock = self.clock.lock();
            clock.observe(Instant::now());
            if !clock.gaps.is_worth_waiting() {
                return;
            }
            clock.gaps.subscribe()
        };
        if self.bucket.borrow().as_ref().is_some_and(|bucket| bucket.clock.is_some()) {
            drop(timeout(VERDICT_WAIT_MAX, open.wait_for(Option::is_none)).await);
        }
    }

    /// The time of the next command. A step to a confirmed time of day is proposed first.
    async fn stamp(&self, has_records: bool) -> Result<TimestampMs, Fatal<TypeConfig>> {
        if has_records {
            self.await_verdict().await;
        }
        let (time, step) = {
            let mut clock = self.clock.lock();
            let time = clock.observe(Instant::now());
            if has_records {
                clock.gaps.note_stamp();
            }
            (time, clock.take_step(|| self.machine.with(|state| state.feature_level())))
        };
        if let Some(body) = step {
            let command = EncodedCommand::new(Command { time, body });
            self.raft.write(command).with_leader(self.leader).responder(OnReply::new(drop)).await?;
        }
        Ok(time)
    }

    async fn propose(&mut self, pending: PendingCommand) -> Result<(), Fatal<TypeConfig>> {
        let PendingCommand { mut body, deadline, result } = pending;
        let has_records =
            matches!(body, CommandBody::CommitObjects(_) | CommandBody::CommitInline(_));
        let time = self.stamp(has_records).await?;
        if deadline.is_some_and(|deadline| Instant::now() > deadline) {
            let reason = "the command has waited too long at the leader".to_owned();
            let _ = result.send(Err(CallError::Unavailable(reason)));
            return Ok(());
        }
        if self.bucket_log.as_ref().is_some_and(BucketLog::is_full)
            && EntryDurability::of(&body) == EntryDurability::Required
        {
            let _ = result.send(Err(CallError::Unavailable(BUCKET_FULL.to_owned())));
            return Ok(());
        }
        if body.needed_level() > self.level {
            self.level = self.machine.with(|state| state.feature_level());
        }
        if let Err(error) = check_level(&body, self.level) {
            let _ = result.send(Err(error));
            return Ok(());
        }
        if let CommandBody::CommitInline(flush) = &mut body
            && flush.staged_batches() > 0
            && !self.staging.admits(&flush.holders)
        {
            // Only the state machine can decline: an earlier send of the flush may be stored.
            flush.batches.clear();
        }
        let command = EncodedCommand::new(Command { time, body });
        if command.encoded_bytes() > COMMAND_BYTES_MAX {
            let reason = format!("a command of {} bytes is too large", command.encoded_bytes());
            let _ = result.send(Err(CallError::Internal(reason)));
            return Ok(());
        }
        let on_reply = OnReply::new(move |written| {
            let _ = result.send(call_result(written));
        });
        self.raft.write(command).with_leader(self.leader).responder(on_reply).await
    }
}

/// Answers the commands that were handed over and not proposed.
fn refuse_rest(mut queue: mpsc::Receiver<PendingCommand>, reason: &CallError) {
    queue.close();
    while let Ok(PendingCommand { result, .. }) = queue.try_recv() {
        let _ = result.send(Err(reason.clone()));
    }
}

#[cfg(test)]
mod tests {
    use openraft::impls::BasicNode;

    use super::*;

    #[test]
    fn a_command_above_the_states_feature_level_is_not_proposed() {
        let none = FeatureLevel::NONE;
        let refused = CallError::FeatureLevel { needed: 1, level: 0 };
        assert_eq!(check_level(&CommandBody::Tick, none), Err(refused));
        assert_eq!(check_level(&CommandBody::Tick, FeatureLevel(1)), Ok(()));
        let raise = CommandBody::RaiseFeatureLevel { to: FeatureLevel(1) };
        assert_eq!(check_level(&raise, none), Ok(()), "the command that sets the first level");
    }

    #[test]
    fn a_node_that_does_not_lead_names_the_leader_if_it_is_known() {
        let address = "node-2.example:9093";
        let node = BasicNode { addr: format!("2@{address}") };
        let known = call_result(Err(ForwardToLeader::new(2, node).into())).unwrap_err();
        assert_eq!(known, CallError::NotLeader { leader: Some(address.to_owned()) });
        let unknown = call_result(Err(ForwardToLeader::empty().into())).unwrap_err();
        assert_eq!(unknown, CallError::NotLeader { leader: None });
    }
}

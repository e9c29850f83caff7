//! The network: calls to the control plane with their replies, and late uploads.

use bytes::Bytes;
use ottla_control_api::CallError;
use ottla_format::command::{CommandBody, CommandReply, ObjectOutcome};
use ottla_model::ObjectName;
use ottla_object_io::keys;
use ottla_storage::write::step_writer::{CommandId, ObjectCommand};

use crate::protocol::Defect;
use crate::protocol::broker::half;
use crate::protocol::control_plane::CLUSTER;
use crate::protocol::world::{World, lock};

/// Everything in flight that its sender may have given up.
#[derive(Debug, Default)]
pub(crate) struct Network {
    pub calls: Vec<ControlCall>,
    pub late_uploads: Vec<LateUpload>,
}

/// A broker's call to the control plane. It stays until it is neither in the network nor has a
/// caller.
#[derive(Debug)]
pub(crate) struct ControlCall {
    broker: usize,
    generation: u64,
    id: CommandId,
    command: ObjectCommand,
    /// It can be delivered, for the first time or once more.
    in_network: bool,
    is_delivered: bool,
    /// The reply in flight.
    reply: Option<Vec<ObjectOutcome>>,
    /// The caller still waits for the reply.
    has_caller: bool,
}

/// An upload that was given up and may still arrive.
#[derive(Debug)]
pub(crate) struct LateUpload {
    pub key: String,
    pub bytes: Bytes,
}

impl Network {
    pub(crate) fn is_empty(&self) -> bool {
        self.calls.is_empty() && self.late_uploads.is_empty()
    }
}

impl ControlCall {
    pub(crate) fn new(
        broker: usize,
        generation: u64,
        id: CommandId,
        command: ObjectCommand,
    ) -> Self {
        Self {
            broker,
            generation,
            id,
            command,
            in_network: true,
            is_delivered: false,
            reply: None,
            has_caller: true,
        }
    }
}

fn unknown() -> CallError {
    CallError::OutcomeUnknown("fault".to_owned())
}

impl World {
    /// One step of one call.
    pub(crate) fn call(&mut self) {
        if self.network.calls.is_empty() {
            return;
        }
        let at = self.below(self.network.calls.len());
        let ControlCall { in_network, is_delivered, has_caller, .. } = self.network.calls[at];
        let has_reply = self.network.calls[at].reply.is_some();
        if has_caller && self.random.chance(self.faults.timeout) {
            self.visit("call timed out");
            self.end_call(at, Err(unknown()));
        } else if in_network && (!has_reply || self.random.chance(0.5)) {
            if self.random.chance(self.faults.lost_request) {
                self.visit("call lost");
                self.network.calls[at].in_network = false;
                // The caller may learn at once that it was not delivered.
                if has_caller && !is_delivered && self.random.chance(0.5) {
                    self.end_call(at, Err(CallError::Unavailable("fault".to_owned())));
                }
            } else {
                self.deliver(at);
            }
        } else if has_caller {
            let reply = self.network.calls[at].reply.take();
            let lost = self.random.chance(self.faults.lost_reply);
            match reply {
                Some(outcomes) if !lost => self.end_call(at, Ok(outcomes)),
                Some(_) => {
                    self.visit("reply lost");
                    self.end_call(at, Err(unknown()));
                }
                // The call was lost, and times out.
                None => self.end_call(at, Err(unknown())),
            }
        }
        if !self.network.calls[at].in_network && !self.network.calls[at].has_caller {
            self.network.calls.swap_remove(at);
        }
    }

    fn deliver(&mut self, at: usize) {
        let again = self.network.calls[at].is_delivered;
        let body = match self.network.calls[at].command.clone() {
            ObjectCommand::Commit(commit) => CommandBody::CommitObjects(commit),
            ObjectCommand::Abandon(abandon) => CommandBody::AbandonObject(abandon),
        };
        let CommandReply::ObjectOutcomes(outcomes) = lock(&self.control_plane).apply(body) else {
            return;
        };
        self.visit(match (again, self.network.calls[at].has_caller) {
            (false, true) => "call applied",
            (false, false) => "late call applied",
            (true, _) => "call applied again",
        });
        self.visit(match outcomes.first() {
            Some(ObjectOutcome::Committed(_)) => "outcome committed",
            Some(ObjectOutcome::Abandoned) => "outcome abandoned",
            Some(ObjectOutcome::NotYet { .. }) => "outcome not yet",
            Some(ObjectOutcome::Fenced) => "outcome fenced",
            Some(ObjectOutcome::BelowFrontier) => "outcome below the frontier",
            None => "no outcome",
        });
        self.note(|| format!("applied: {outcomes:?}"));
        let doubled = self.random.chance(self.faults.doubled);
        let call = &mut self.network.calls[at];
        call.is_delivered = true;
        call.in_network = doubled;
        call.reply = Some(outcomes);
    }

    /// The caller gets the reply, or an error instead.
    fn end_call(&mut self, at: usize, mut reply: Result<Vec<ObjectOutcome>, CallError>) {
        let now = self.now();
        let call = &mut self.network.calls[at];
        call.has_caller = false;
        let (broker, generation, id) = (call.broker, call.generation, call.id);
        let objects = match &call.command {
            ObjectCommand::Commit(commit) => commit.objects.clone(),
            ObjectCommand::Abandon(_) => Vec::new(),
        };
        if self.brokers[broker].generation != generation || self.brokers[broker].writer.is_none() {
            return;
        }
        if matches!(reply, Err(CallError::OutcomeUnknown(_))) && !objects.is_empty() {
            match self.defect {
                Some(Defect::DeletedOnUnknown) => {
                    let (author, nonce) = (self.brokers[broker].author, self.brokers[broker].nonce);
                    for object in &objects {
                        let (seq, attempt) = (object.seq, object.attempt);
                        let name = ObjectName::wal(author, nonce, seq, attempt);
                        lock(&self.bucket).delete(&keys::object(CLUSTER, &name));
                    }
                }
                Some(Defect::UnknownCommitAbandoned) => {
                    reply = Ok(vec![ObjectOutcome::Abandoned; objects.len()]);
                }
                _ => {}
            }
        }
        self.note(|| format!("broker {} gets {reply:?}", broker + 1));
        let leaves_successors = self.defect == Some(Defect::SuccessorsStay);
        let broker = &mut self.brokers[broker];
        let Some(writer) = &mut broker.writer else { return };
        let effects = if leaves_successors {
            writer.apply_reply_without_successors(id, reply, now)
        } else {
            writer.apply_reply(id, reply, now)
        };
        broker.is_fenced |= effects.fenced;
        if effects.abandoned > 0 {
            self.visit("object abandoned");
        }
    }

    /// A late upload arrives, whole or in part, or never.
    pub(crate) fn late_upload(&mut self) {
        if self.network.late_uploads.is_empty() {
            return;
        }
        let at = self.below(self.network.late_uploads.len());
        let LateUpload { key, bytes } = self.network.late_uploads.swap_remove(at);
        self.note(|| format!("{key} arrives late, perhaps"));
        match self.random.below(4) {
            0 => {}
            1 => {
                self.visit("late attempt arrived in part");
                lock(&self.bucket).put(&key, half(&bytes));
            }
            _ => {
                self.visit("late attempt arrived");
                lock(&self.bucket).put(&key, bytes);
            }
        }
    }
}

//! A broker process: the steps of its writer, its uploads, crashes and restarts.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_format::command::{
    BatchOutcome, CommandBody, CommandReply, ObjectOutcome, RegisterBroker,
};
use ottla_format::feature_level::NEWEST;
use ottla_model::{
    Attempt, BrokerAuthor, BrokerEpoch, BrokerId, BrokerProfile, FeatureLevel, ObjectName,
    ObjectSeq, Offset, ProcessNonce,
};
use ottla_object_io::keys;
use ottla_storage::write::step_writer::{ObjectCommand, SealedObject, StepWriter};

use crate::protocol::Defect;
use crate::protocol::control_plane::CLUSTER;
use crate::protocol::network::{ControlCall, LateUpload};
use crate::protocol::world::{World, lock};

/// Buffers are full after two or three batches.
const BUFFER_BYTES: usize = 320;
/// Attempts of an upload, and the concurrent ones of them.
const ATTEMPTS_MAX: u32 = 6;
const ATTEMPTS_AT_ONCE: usize = 3;

#[derive(Debug)]
pub(crate) struct Upload {
    object: SealedObject,
    attempts: u32,
    running: Vec<Attempt>,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct BrokerProcess {
    pub id: BrokerId,
    pub nonce: ProcessNonce,
    pub author: BrokerAuthor,
    /// `None`: the process is down.
    pub writer: Option<StepWriter>,
    /// Counts the writers of all brokers: a reply belongs to one of them.
    pub generation: u64,
    /// It knows that its broker epoch is over.
    pub is_fenced: bool,
    pub uploads: Vec<Upload>,
    /// The sends that were appended since the last seal.
    pub open: Vec<u64>,
    /// The sends in each object.
    pub sealed: BTreeMap<ObjectSeq, Vec<u64>>,
    /// For [`Defect::SequenceBeforeWrite`]: the highest batch number by partition and producer.
    pub seen: BTreeMap<(i32, u64), u64>,
}

impl BrokerProcess {
    pub(crate) fn down(id: BrokerId) -> Self {
        Self {
            id,
            nonce: ProcessNonce(0),
            author: BrokerAuthor { broker: id, epoch: BrokerEpoch(0) },
            writer: None,
            generation: 0,
            is_fenced: false,
            uploads: Vec::new(),
            open: Vec::new(),
            sealed: BTreeMap::new(),
            seen: BTreeMap::new(),
        }
    }

    pub(crate) fn is_at_rest(&self) -> bool {
        let idle = |writer: &StepWriter| writer.undecided() == 0 && !writer.has_buffered();
        !self.is_fenced && self.writer.as_ref().is_some_and(idle)
    }
}

/// The first half of some bytes.
pub(crate) fn half(bytes: &Bytes) -> Bytes {
    bytes.slice(..bytes.len() / 2)
}

impl World {
    /// A process that is down starts; one whose broker epoch is over registers again.
    pub(crate) fn restart(&mut self, at: usize) {
        let down = self.brokers[at].writer.is_none();
        if !down && !self.brokers[at].is_fenced {
            return;
        }
        if down {
            self.brokers[at].nonce = ProcessNonce(self.random.u64());
        }
        let BrokerProcess { id, nonce, .. } = self.brokers[at];
        // New producers are told apart only where processes say which feature level they know.
        let is_level_known = self.defect != Some(Defect::NewProducersUnknown);
        let feature_level = if is_level_known { NEWEST } else { FeatureLevel::NONE };
        let profile = BrokerProfile { feature_level, ..BrokerProfile::default() }.into();
        let register = RegisterBroker { broker: id, nonce, profile };
        let mut reply =
            lock(&self.control_plane).apply(CommandBody::RegisterBroker(register.clone()));
        if self.random.chance(self.faults.doubled) {
            reply = lock(&self.control_plane).apply(CommandBody::RegisterBroker(register));
        }
        let CommandReply::Registered(Ok(epoch)) = reply else { return };
        let author = BrokerAuthor { broker: id, epoch };
        self.visit(if down { "start" } else { "registration under a new epoch" });
        self.note(|| format!("broker {id} registers, epoch {epoch}"));
        self.give_up_uploads(at);
        let now = self.now();
        self.next_generation += 1;
        let forgets_failures = self.defect == Some(Defect::FailuresForgotten);
        let broker = &mut self.brokers[at];
        broker.writer = Some(match broker.writer.take() {
            Some(writer) if !forgets_failures => writer.into_successor(author, now),
            _ => StepWriter::first(CLUSTER, author, nonce, BUFFER_BYTES),
        });
        broker.author = author;
        broker.generation = self.next_generation;
        broker.is_fenced = false;
        broker.open.clear();
        broker.sealed.clear();
        if down {
            broker.seen.clear();
        }
    }

    /// Ends the running uploads. Their attempts may still arrive.
    fn give_up_uploads(&mut self, at: usize) {
        for upload in std::mem::take(&mut self.brokers[at].uploads) {
            for attempt in upload.running {
                self.add_late_upload(at, &upload.object, attempt);
            }
        }
    }

    fn add_late_upload(&mut self, at: usize, object: &SealedObject, attempt: Attempt) {
        let key = self.key(at, object.seq, attempt);
        let bytes = Bytes::from(object.payload.chunks.concat());
        self.network.late_uploads.push(LateUpload { key, bytes });
    }

    fn key(&self, at: usize, seq: ObjectSeq, attempt: Attempt) -> String {
        let shared = self.defect == Some(Defect::SharedKey);
        let attempt = if shared { Attempt(0) } else { attempt };
        let BrokerProcess { author, nonce, .. } = self.brokers[at];
        keys::object(CLUSTER, &ObjectName::wal(author, nonce, seq, attempt))
    }

    pub(crate) fn crash(&mut self, at: usize) {
        if self.brokers[at].writer.is_none() {
            return;
        }
        self.visit("crash");
        self.note(|| format!("broker {} crashes", at + 1));
        self.brokers[at].writer = None;
        self.brokers[at].is_fenced = false;
        self.give_up_uploads(at);
        self.disconnect_all(at);
    }

    /// The broker's session ends. The broker does not know it yet.
    pub(crate) fn fence(&mut self, at: usize) {
        let author = self.brokers[at].author;
        if !lock(&self.control_plane).state.is_fenced(author) {
            self.visit("fence");
            self.note(|| format!("{author:?} is fenced"));
            lock(&self.control_plane).apply(CommandBody::FenceBroker(author));
        } else if self.brokers[at].writer.is_some() {
            self.brokers[at].is_fenced = true;
        }
    }

    pub(crate) fn seal(&mut self, at: usize) {
        let broker = &mut self.brokers[at];
        let Some(object) = broker.writer.as_mut().and_then(StepWriter::seal) else { return };
        let sends = std::mem::take(&mut broker.open);
        broker.sealed.insert(object.seq, sends);
        let (seq, bytes) = (object.seq, object.payload.length);
        broker.uploads.push(Upload { object, attempts: 0, running: Vec::new() });
        self.visit("seal");
        self.note(|| format!("broker {} seals {seq}, {bytes} bytes", at + 1));
    }

    /// One step of one upload.
    pub(crate) fn upload(&mut self, at: usize) {
        if self.brokers[at].uploads.is_empty() {
            return;
        }
        let which = self.below(self.brokers[at].uploads.len());
        let upload = &self.brokers[at].uploads[which];
        let (attempts, running) = (upload.attempts, upload.running.len());
        if running == 0 && attempts >= ATTEMPTS_MAX {
            return self.upload_ended(at, which, None);
        }
        let another = running < ATTEMPTS_AT_ONCE && attempts < ATTEMPTS_MAX;
        if running == 0 || (another && self.random.chance(0.15)) {
            self.brokers[at].uploads[which].running.push(Attempt(attempts));
            self.brokers[at].uploads[which].attempts += 1;
            self.visit(if attempts == 0 { "first attempt" } else { "another attempt" });
            if self.defect == Some(Defect::CommitBeforeUpload) {
                self.upload_ended(at, which, Some(Attempt(attempts)));
            }
            return;
        }
        if self.random.chance(self.faults.upload_given_up) {
            self.visit("upload given up");
            return self.upload_ended(at, which, None);
        }
        let one = self.below(running);
        let attempt = self.brokers[at].uploads[which].running.swap_remove(one);
        let object = self.brokers[at].uploads[which].object.clone();
        let key = self.key(at, object.seq, attempt);
        let bytes = Bytes::from(object.payload.chunks.concat());
        if self.random.chance(self.faults.upload_failed) {
            self.visit("attempt stored nothing");
        } else if self.random.chance(self.faults.upload_truncated) {
            self.visit("attempt stored half");
            lock(&self.bucket).put(&key, half(&bytes));
            if self.defect == Some(Defect::TruncatedUploadAccepted) {
                self.upload_ended(at, which, Some(attempt));
            }
        } else if self.random.chance(self.faults.upload_unknown) {
            self.visit("attempt without a response");
            self.network.late_uploads.push(LateUpload { key, bytes });
        } else {
            self.visit("attempt verified");
            lock(&self.bucket).put(&key, bytes);
            self.upload_ended(at, which, Some(attempt));
        }
    }

    fn upload_ended(&mut self, at: usize, which: usize, verified: Option<Attempt>) {
        let upload = self.brokers[at].uploads.swap_remove(which);
        for attempt in &upload.running {
            if Some(*attempt) != verified || self.defect == Some(Defect::CommitBeforeUpload) {
                self.add_late_upload(at, &upload.object, *attempt);
            }
        }
        let seq = upload.object.seq;
        self.note(|| format!("broker {}: upload of {seq} ends with {verified:?}", at + 1));
        let shared = self.defect == Some(Defect::SharedKey);
        let named = if shared { verified.map(|_| Attempt(0)) } else { verified };
        let now = self.now();
        let broker = &mut self.brokers[at];
        if let Some(writer) = &mut broker.writer {
            writer.upload_ended(&upload.object, named, now);
        }
        if self.defect == Some(Defect::AckBeforeCommit) && verified.is_some() {
            let sends = self.brokers[at].sealed.remove(&seq).unwrap_or_default();
            let base_offset = Offset(self.checker.stored() as i64);
            let log_start = Offset(0);
            let outcome = BatchOutcome::Appended { base_offset, append_time: None, log_start };
            self.force_outcome(&sends, Ok(outcome));
        }
    }

    /// Hands over the next commit or abandon.
    pub(crate) fn hand_over(&mut self, at: usize) {
        let now = self.now();
        let broker = &mut self.brokers[at];
        let Some(writer) = broker.writer.as_mut().filter(|_| !broker.is_fenced) else { return };
        let Some((id, command)) = writer.next_command(now) else { return };
        let skips_abandon = self.defect == Some(Defect::AbandonNotReplicated);
        if skips_abandon && matches!(command, ObjectCommand::Abandon(_)) {
            writer.apply_reply(id, Ok(vec![ObjectOutcome::Abandoned]), now);
            return;
        }
        let generation = broker.generation;
        self.visit(match command {
            ObjectCommand::Commit(_) => "commit handed over",
            ObjectCommand::Abandon(_) => "abandon handed over",
        });
        self.note(|| format!("broker {} hands over {command:?}", at + 1));
        self.network.calls.push(ControlCall::new(at, generation, id, command));
    }
}

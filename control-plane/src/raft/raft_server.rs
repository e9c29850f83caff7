//! Answers the other controllers.
//!
//! The server exists before its controller is open: at a first start the controllers ask each other who
//! they are before any of them has a cluster (`crate::controller::founding`). Until Raft runs, every other
//! request gets an error that says so, and is repeated by its sender.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use openraft::errors::Fatal;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use ottla_format::codec::DecodeError;
use ottla_format::raft_entry::LogId;
use ottla_model::AppliedIndex;
use ottla_rpc::{MessageStream, PeerNode, RaftService, ReplyStream, RpcError};
use parking_lot::Mutex;

use super::append_receiver::receive_appends;
use super::messages::append::{AppendReply, AppendsOpening};
use super::messages::election::{Candidacy, TransferAccepted};
use super::messages::introduction::{Introduction, IntroductionRequest};
use super::messages::quorum::QuorumRequest;
use super::messages::snapshot::SnapshotChunk;
use super::messages::{MessageBody, decode_request, encode_reply};
use super::types::{TypeConfig, log_id, raft_vote};
use super::{LoanReceiver, QuorumService, Raft, SnapshotReceiver, StateMachine};
use crate::raft_log::RaftLog;

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct RaftServer(Arc<Mutex<ServerStage>>);

/// The requests that the server can answer.
#[derive(Clone, Debug, Default)]
enum ServerStage {
    /// Nothing: before the identity is known, and after the stop.
    #[default]
    Closed,
    /// Who this controller is.
    Introduced(Introduction),
    /// Everything.
    Running(Arc<RunningRaft>),
}

/// The parts that requests go to.
#[derive(Debug)]
pub(crate) struct RunningRaft {
    pub introduction: Introduction,
    pub raft: Raft,
    pub machine: StateMachine,
    pub log: RaftLog,
    pub snapshots: SnapshotReceiver,
    pub quorum: QuorumService,
    pub loans: LoanReceiver,
    /// An entry that the cluster is known to have had. No controller with a shorter log gets a vote.
    pub height: AppliedIndex,
}

impl RunningRaft {
    /// The body of a request to this Raft node.
    pub(super) fn decode<B: MessageBody>(&self, request: &[u8]) -> Result<B, RpcError> {
        let (addressee, body) = decode_request(request).map_err(undecodable)?;
        let own = self.introduction.raft_id;
        if addressee != own {
            return Err(RpcError::Refused(format!(
                "this is Raft node {own}, but the request is for Raft node {addressee}, whose data \
                 directory is gone"
            )));
        }
        Ok(body)
    }

    /// Ends this controller when the leader has another entry in the place of one that is applied here. Raft takes
    /// applied entries for the same everywhere, and would go on with a state that no other controller has.
    pub(super) fn check_history(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<(), RpcError> {
        // Raft refuses a former leader, whose last entries nobody else has.
        let LeaderId { term, node_id } = request.vote.leader_id;
        if self.log.vote().is_some_and(|own| (own.term, own.candidate) > (term, node_id)) {
            return Ok(());
        }
        let applied = self.machine.with(|state| state.applied().0);
        // Terms never fall in a log. This entry may be older than what is kept of it.
        let last_term = || self.machine.position().last.map_or(0, |last| last.term);
        let is_other = |theirs: LogId| match self.log.id(theirs.index) {
            Some(own) => own != theirs,
            None => theirs.term > last_term(),
        };
        let sent =
            request.prev_log_id.iter().chain(request.entries.iter().map(|entry| &entry.log_id));
        let mut theirs = sent.map(log_id).filter(|id| id.index <= applied);
        if !theirs.any(is_other) {
            return Ok(());
        }
        let reason = "the cluster has other entries than this controller has applied: its files are from a time that \
                      an operator has given up. Start it with an empty data directory";
        self.log.give_up(reason);
        Err(RpcError::Refused(reason.to_owned()))
    }

    /// Refuses a candidate that would write other entries in the place of those that it lacks.
    fn check_log_of(&self, candidate: &VoteRequest<TypeConfig>) -> Result<(), RpcError> {
        let last = candidate.last_log_id.as_ref().map_or(0, |id| id.index);
        let height = self.height.0;
        if last >= height {
            return Ok(());
        }
        Err(RpcError::Refused(format!(
            "the candidate's log ends at entry {last}, but the object store has seen entry {height}"
        )))
    }
}

impl RaftServer {
    /// Says who this controller is, from now on.
    pub(crate) fn introduce(&self, introduction: Introduction) {
        self.set(ServerStage::Introduced(introduction));
    }

    /// Answers everything from now on.
    pub(crate) fn run(&self, running: RunningRaft) {
        self.set(ServerStage::Running(Arc::new(running)));
    }

    /// Answers nothing any more.
    pub(crate) fn close(&self) {
        self.set(ServerStage::Closed);
    }

    fn set(&self, stage: ServerStage) {
        *self.0.lock() = stage;
    }

    fn stage(&self) -> ServerStage {
        self.0.lock().clone()
    }

    fn running(&self) -> Result<Arc<RunningRaft>, RpcError> {
        match self.stage() {
            ServerStage::Running(running) => Ok(running),
            ServerStage::Introduced(_) | ServerStage::Closed => Err(not_running()),
        }
    }

    /// The running Raft node and a request to it.
    fn accept<B: MessageBody>(&self, request: &[u8]) -> Result<(Arc<RunningRaft>, B), RpcError> {
        let running = self.running()?;
        let body = running.decode(request)?;
        Ok((running, body))
    }
}

pub(super) fn not_running() -> RpcError {
    RpcError::Unreachable("the controller is not running".to_owned())
}

fn undecodable(error: DecodeError) -> RpcError {
    RpcError::Refused(format!("cannot decode the request: {error}"))
}

fn stopped(fatal: Fatal<TypeConfig>) -> RpcError {
    RpcError::OutcomeUnknown(fatal.to_string())
}

#[async_trait]
impl RaftService for RaftServer {
    async fn bootstrap(&self, _peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        let (_, IntroductionRequest) = decode_request(&request).map_err(undecodable)?;
        let introduction = match self.stage() {
            ServerStage::Closed => return Err(not_running()),
            ServerStage::Introduced(introduction) => introduction,
            ServerStage::Running(running) => {
                let RunningRaft { introduction, machine, log, .. } = &*running;
                let has_log = machine.position().last.is_some() || log.ends().1.is_some();
                Introduction { has_log, ..*introduction }
            }
        };
        Ok(encode_reply(&introduction))
    }

    async fn append_entries(&self, _peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        let (running, request) = self.accept::<AppendEntriesRequest<TypeConfig>>(&request)?;
        running.check_history(&request)?;
        match running.raft.append_entries(request).await {
            Ok(result) => Ok(encode_reply(&AppendReply::from(result))),
            Err(error) => Err(RpcError::OutcomeUnknown(error.to_string())),
        }
    }

    async fn appends(
        &self,
        _peer: &PeerNode,
        opening: Bytes,
        appends: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        let (running, AppendsOpening) = self.accept(&opening)?;
        Ok(receive_appends(Arc::downgrade(&running), &running.raft, appends).await)
    }

    async fn vote(&self, _peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        let (running, candidacy) = self.accept::<Candidacy>(&request)?;
        let request = candidacy.request(running.log.vote().as_ref().map(raft_vote));
        running.check_log_of(&request)?;
        let reply = match candidacy.is_pre_vote {
            true => running.raft.pre_vote(request).await,
            false => running.raft.vote(request).await,
        };
        match reply {
            Ok(reply) => Ok(encode_reply(&reply)),
            Err(error) => Err(RpcError::OutcomeUnknown(error.to_string())),
        }
    }

    async fn snapshot_chunk(&self, _peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        let (running, chunk) = self.accept::<SnapshotChunk>(&request)?;
        let RunningRaft { raft, machine, snapshots, .. } = &*running;
        Ok(encode_reply(&snapshots.receive(raft, machine, chunk).await?))
    }

    async fn transfer_leader(&self, _peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        let (running, request) = self.accept::<TransferLeaderRequest<TypeConfig>>(&request)?;
        running.loans.successor.note(*request.to_node_id());
        let accepted = running.raft.handle_transfer_leader(request).await.map_err(stopped)?;
        if let Err(reason) = &accepted {
            tracing::info!(%reason, "this controller declined a leadership transfer");
        }
        Ok(encode_reply(&TransferAccepted(accepted.is_ok())))
    }

    async fn hand_over(&self, _peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        let (running, step) = self.accept(&request)?;
        running.loans.successor.note(running.introduction.raft_id);
        Ok(encode_reply(&running.loans.receive(step)))
    }

    async fn quorum(&self, _peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        let running = self.running()?;
        // For whoever leads, not for one Raft node.
        let (_, request) = decode_request::<QuorumRequest>(&request).map_err(undecodable)?;
        Ok(encode_reply(&running.quorum.answer(request).await))
    }
}

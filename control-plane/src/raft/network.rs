//! openraft's network: its requests as calls to the other controllers.
//!
//! # Deadlines
//!
//! openraft gives an append the time of one heartbeat. That is right for heartbeats and too short for
//! entries, which a follower acknowledges after its sync: a disk that takes longer would be sent the same
//! entries again and again. So an append with entries may take [`APPEND_DEADLINE`]. Each follower has a
//! task of its own in openraft: one that hangs delays no other, nor a commit. On a [stream](super::append_sender), the
//! deadline counts from the reply before.
//!
//! # Addresses
//!
//! The membership has the address that each member had last. Only a leader can change it, so it is of no use
//! when a majority moved while the cluster was down. A member is therefore also looked for at the address that
//! the settings name for its node: the two take turns as long as calls fail. Each call names the node, so
//! that no connection stays with another one that has answered at its address.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use futures_util::future::BoxFuture;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::impls::BasicNode;
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use ottla_format::codec::DecodeError;
use ottla_model::{BrokerId, HostPort};
use ottla_rpc::{Method, Peers, RpcError, RpcStream, StreamMethod};

use super::SyncNotices;
use super::append_sender::{AppendResponses, send_appends};
use super::messages::append::{AppendRange, AppendReply, AppendsOpening};
use super::messages::election::{Candidacy, TransferAccepted};
use super::messages::{MessageBody, decode_reply, encode_request};
use super::snapshot_sender::send_snapshot;
use super::state_machine_store::SnapshotFile;
use super::types::TypeConfig;
use crate::limits::APPEND_DEADLINE;
use ottla_model::MemberAddress;

/// Makes the connections to the other members.
#[derive(Clone, Debug, Default)]
pub struct ControllerNetwork {
    /// `None` for a controller that is its own cluster: every other one is unreachable.
    peers: Option<Peers>,
    /// The addresses of controllers in the settings.
    listed: BTreeMap<BrokerId, HostPort>,
    /// Failed calls by Raft id. openraft makes new connections for each election.
    failed: BTreeMap<u64, Arc<AtomicUsize>>,
    notices: SyncNotices,
}

impl ControllerNetwork {
    /// A network with these addresses in the settings.
    pub fn new(
        peers: Option<Peers>,
        listed: BTreeMap<BrokerId, HostPort>,
        notices: SyncNotices,
    ) -> Self {
        Self { peers, listed, failed: BTreeMap::new(), notices }
    }
}

impl RaftNetworkFactory<TypeConfig> for ControllerNetwork {
    type Network = MemberConnection;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> MemberConnection {
        let member = node.addr.parse::<MemberAddress>().ok();
        let listed = member.as_ref().and_then(|member| self.listed.get(&member.node?)).cloned();
        let node = member.as_ref().and_then(|member| member.node);
        let expecting =
            |peers: &Peers| node.map_or_else(|| peers.clone(), |id| peers.expecting(id));
        let known = member.map(|member| member.address);
        let listed = listed.filter(|listed| known.as_ref() != Some(listed));
        MemberConnection {
            peers: self.peers.as_ref().map(expecting),
            raft_id: target,
            addresses: known.into_iter().chain(listed).collect(),
            failed: self.failed.entry(target).or_default().clone(),
            notices: self.notices.clone(),
        }
    }
}

/// The connection to one member.
#[derive(Clone, Debug)]
pub struct MemberConnection {
    peers: Option<Peers>,
    /// The addressee: at its address may be another one by now.
    pub(super) raft_id: u64,
    /// Where it may be: at most two, and none when the membership has no address for it.
    addresses: Vec<HostPort>,
    /// The number of failed calls, which chooses the address.
    failed: Arc<AtomicUsize>,
    pub(super) notices: SyncNotices,
}

impl MemberConnection {
    pub(super) async fn call<R: MessageBody>(
        &self,
        method: Method,
        request: &impl MessageBody,
        within: Duration,
    ) -> Result<R, RPCError<TypeConfig>> {
        let (peers, address) = self.route()?;
        let request = encode_request(self.raft_id, request);
        self.result(peers.call(address, method, request, within).await)
    }

    /// Sends one append, and waits for its reply.
    pub(super) async fn append(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
        option: &RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let is_heartbeat = request.entries.is_empty();
        let within = if is_heartbeat { option.hard_ttl() } else { APPEND_DEADLINE };
        let (peers, address) = self.route()?;
        let encoded = encode_request(self.raft_id, request);
        let reply = peers.call(address, Method::AppendEntries, encoded, within).await;
        self.append_result(reply, Some(AppendRange::of(request)))
    }

    /// Opens a stream of appends. `None`: the member refuses it, as earlier releases do.
    pub(super) async fn open_appends(&self) -> Result<Option<RpcStream>, RPCError<TypeConfig>> {
        let (peers, address) = self.route()?;
        let opening = encode_request(self.raft_id, &AppendsOpening);
        match peers.open(address, StreamMethod::Appends, opening, APPEND_DEADLINE).await {
            Ok(stream) => Ok(Some(stream)),
            Err(RpcError::Refused(_)) => Ok(None),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// The result of the append with this range. `None`: no append is in flight.
    pub(super) fn append_result(
        &self,
        reply: Result<Bytes, RpcError>,
        range: Option<AppendRange>,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let reply: AppendReply = self.result(reply)?;
        let impossible = || RPCError::Unreachable(unreachable("its reply fits no append"));
        range.and_then(|range| reply.result(range)).ok_or_else(impossible)
    }

    /// The address whose turn it is.
    fn route(&self) -> Result<(&Peers, &HostPort), RPCError<TypeConfig>> {
        let turn = self.failed.load(Ordering::Relaxed) % self.addresses.len().max(1);
        self.peers.as_ref().zip(self.addresses.get(turn)).ok_or_else(|| {
            let reason = format!("no known address for Raft node {}", self.raft_id);
            RPCError::Unreachable(unreachable(reason))
        })
    }

    fn result<R: MessageBody>(
        &self,
        reply: Result<Bytes, RpcError>,
    ) -> Result<R, RPCError<TypeConfig>> {
        let damaged = |error: DecodeError| RpcError::Refused(error.to_string());
        let decoded = reply.and_then(|reply| decode_reply(&reply).map_err(damaged));
        decoded.map_err(|error| self.failure(error))
    }

    /// Counts a failed call.
    fn failure(&self, error: RpcError) -> RPCError<TypeConfig> {
        self.failed.fetch_add(1, Ordering::Relaxed);
        match error {
            // openraft repeats it at once.
            RpcError::OutcomeUnknown(_) => RPCError::Network(NetworkError::new(&error)),
            _ => RPCError::Unreachable(unreachable(error)),
        }
    }
}

/// openraft pauses before it repeats a request that ended with this.
pub(super) fn unreachable(reason: impl ToString) -> Unreachable<TypeConfig> {
    Unreachable::from_string(reason)
}

impl RaftNetworkV2<TypeConfig> for MemberConnection {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        self.append(&request, &option).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<AppendResponses<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(std::future::ready(Ok(send_appends(self, Box::pin(input), option))))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let candidacy = Candidacy::from(request);
        self.call(Method::Vote, &candidacy, option.hard_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let candidacy = Candidacy { is_pre_vote: true, ..Candidacy::from(request) };
        self.call(Method::Vote, &candidacy, option.hard_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = send_snapshot(self, vote, snapshot.snapshot) => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.call(Method::TransferLeader, &request, option.hard_ttl()).await? {
            TransferAccepted(true) => Ok(Ok(())),
            TransferAccepted(false) => {
                Err(RPCError::Unreachable(unreachable("its log is not complete")))
            }
        }
    }
}

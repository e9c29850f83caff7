//! A follower's end of a stream of appends.
//!
//! Appends go to Raft as they arrive, so those that arrive during a sync share the next one. Each gets its reply in order.
//!
//! A [notice](super::sync_notices) says how far the leader has synced. Raft's replies say how far this node has synced
//! the same leader's log. The lower of the two is committed, and Raft learns that from an append without entries, as it
//! would from the leader. Raft refuses that append too once this node has voted for a later leader.

use std::collections::VecDeque;
use std::sync::Weak;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use openraft::errors::Fatal;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use ottla_env::Random;
use ottla_format::raft_entry::LogId;
use ottla_rpc::{MessageStream, ReplyStream, RpcError};
use tokio::sync::mpsc;

use super::messages::append::{AppendReply, StreamedAppend};
use super::messages::encode_reply;
use super::raft_server::{RunningRaft, not_running};
use super::types::{TypeConfig, log_id, raft_log_id, vote_of};
use super::{Raft, with_seed};
use crate::limits::APPENDS_IN_FLIGHT_MAX;

/// The leader's appends in flight, and as many commits.
const PENDING_MAX: usize = 2 * APPENDS_IN_FLIGHT_MAX;

/// Answers the messages of a stream until they end, or an append fails.
pub(super) async fn receive_appends(
    running: Weak<RunningRaft>,
    raft: &Raft,
    messages: MessageStream,
) -> ReplyStream {
    let (to_raft, mut appends) = mpsc::channel(PENDING_MAX);
    let appends = stream::poll_fn(move |context| appends.poll_recv(context));
    // openraft starts a task, which needs a seed and draws nothing.
    let results =
        with_seed(&Random::seeded(0), async { raft.stream_append(appends).boxed() }).await;
    let receiver = AppendReceiver {
        running,
        messages: Some(messages),
        to_raft,
        results,
        pending: VecDeque::new(),
        leader_synced: None,
        own_synced: None,
        committed: None,
    };
    let replies = stream::unfold(Some(receiver), |receiver| async move {
        let mut receiver = receiver?;
        let reply = receiver.next_reply().await.transpose()?;
        let goes_on = reply == Ok(AppendReply::Success);
        Some((reply.map(|reply| encode_reply(&reply)), goes_on.then_some(receiver)))
    });
    replies.boxed()
}

/// The sender of an append.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AppendOrigin {
    Leader,
    /// It only commits, and nobody gets its reply.
    Notice,
}

struct AppendReceiver {
    /// A stream that stays open does not keep the files of a controller that has stopped.
    running: Weak<RunningRaft>,
    /// `None` after their end.
    messages: Option<MessageStream>,
    to_raft: mpsc::Sender<AppendEntriesRequest<TypeConfig>>,
    results: BoxStream<'static, Result<AppendResult<TypeConfig>, Fatal<TypeConfig>>>,
    /// The appends that Raft has not answered.
    pending: VecDeque<AppendOrigin>,
    leader_synced: Option<LogId>,
    own_synced: Option<LogId>,
    /// Raft has been told that this entry is committed.
    committed: Option<LogId>,
}

impl AppendReceiver {
    /// The reply to the leader's next append. `None`: there is no further one.
    async fn next_reply(&mut self) -> Result<Option<AppendReply>, RpcError> {
        loop {
            self.commit_synced()?;
            let has_room = self.pending.len() < PENDING_MAX;
            let message = async { Some(self.messages.as_mut().filter(|_| has_room)?.next().await) };
            tokio::select! {
                biased;
                result = self.results.next(), if !self.pending.is_empty() => {
                    if let Some(reply) = self.note_result(result)? {
                        self.commit_synced()?;
                        return Ok(Some(reply));
                    }
                }
                Some(message) = message => match message {
                    Some(message) => self.accept(&message)?,
                    None => self.messages = None,
                },
                else => return Ok(None),
            }
        }
    }

    fn accept(&mut self, message: &Bytes) -> Result<(), RpcError> {
        let running = self.running.upgrade().ok_or_else(not_running)?;
        match running.decode(message)? {
            StreamedAppend::Request(request) => {
                running.check_history(&request)?;
                let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
                let commit = request.leader_commit.min(last);
                self.committed = self.committed.max(commit.as_ref().map(log_id));
                self.hand_to_raft(request, AppendOrigin::Leader)
            }
            StreamedAppend::Notice(notice) => {
                running.machine.early_replies().note_notice(notice);
                self.leader_synced = Some(notice.synced);
                Ok(())
            }
        }
    }

    /// Returns the reply if the append was the leader's.
    fn note_result(
        &mut self,
        result: Option<Result<AppendResult<TypeConfig>, Fatal<TypeConfig>>>,
    ) -> Result<Option<AppendReply>, RpcError> {
        let result = result.ok_or_else(not_running)?;
        let result = result.map_err(|fatal| RpcError::OutcomeUnknown(fatal.to_string()))?;
        let origin = self.pending.pop_front();
        match &result {
            Ok(matching) => self.own_synced = self.own_synced.max(matching.as_ref().map(log_id)),
            Err(_) if origin == Some(AppendOrigin::Notice) => {
                return Err(RpcError::OutcomeUnknown("it follows a later leader".to_owned()));
            }
            // The stream ends, and commits nothing more.
            Err(_) => self.leader_synced = None,
        }
        Ok((origin == Some(AppendOrigin::Leader)).then(|| result.into()))
    }

    /// Commits the entries that both the leader and this node have synced.
    fn commit_synced(&mut self) -> Result<(), RpcError> {
        let Some(leader) = self.leader_synced else { return Ok(()) };
        let both = self.own_synced.min(Some(leader)).filter(|id| Some(*id) > self.committed);
        // An entry of an earlier term is not committed by counting its copies.
        let of_term = both.filter(|id| (id.term, id.node) == (leader.term, leader.node));
        let Some(id) = of_term.filter(|_| self.pending.len() < PENDING_MAX) else { return Ok(()) };
        self.committed = Some(id);
        let commit = AppendEntriesRequest {
            vote: vote_of(id.term, id.node, true),
            prev_log_id: Some(raft_log_id(id)),
            entries: Vec::new(),
            leader_commit: Some(raft_log_id(id)),
        };
        self.hand_to_raft(commit, AppendOrigin::Notice)
    }

    fn hand_to_raft(
        &mut self,
        append: AppendEntriesRequest<TypeConfig>,
        origin: AppendOrigin,
    ) -> Result<(), RpcError> {
        // The channel has room for all pending appends, so it is closed.
        self.to_raft.try_send(append).map_err(|_| not_running())?;
        self.pending.push_back(origin);
        Ok(())
    }
}

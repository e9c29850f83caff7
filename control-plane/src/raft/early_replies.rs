//! A follower's [early replies](ottla_control_api::EarlyReply): those to the commands that a notice of the leader covers.
//!
//! The reply comes from the apply of the entry, so the entry is committed. The notice adds the leader's lease, and says
//! that the leader's queries wait for the entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use ottla_control_api::{AppliedCommand, CommandKey, EarlyReply, EarlyReplyStream};
use ottla_format::command::{CommandBody, CommandReply};
use ottla_format::raft_entry::LogId;
use ottla_model::{AppliedIndex, BrokerId};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::messages::append::SyncNotice;
use crate::limits::EARLY_REPLIES_WAITING;

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct EarlyReplies(Arc<Mutex<ReplyReaders>>);

#[derive(Debug, Default)]
struct ReplyReaders {
    /// The last one of the leader.
    notice: Option<SyncNotice>,
    /// The newest reader of each broker id.
    readers: BTreeMap<BrokerId, mpsc::Sender<EarlyReply>>,
}

impl EarlyReplies {
    /// The replies to a broker from now on. Those that find its queue full are dropped.
    pub fn open(&self, broker: BrokerId) -> EarlyReplyStream {
        let (sender, mut replies) = mpsc::channel(EARLY_REPLIES_WAITING);
        let mut state = self.0.lock();
        state.readers.retain(|_, reader| !reader.is_closed());
        state.readers.insert(broker, sender);
        stream::poll_fn(move |context| replies.poll_recv(context)).boxed()
    }

    /// Ends all streams.
    pub(super) fn close(&self) {
        self.0.lock().readers.clear();
    }

    pub(super) fn note_notice(&self, notice: SyncNotice) {
        self.0.lock().notice = Some(notice);
    }

    /// Passes on the reply to an applied command, if its broker reads here.
    pub(super) fn offer(&self, id: LogId, command: &CommandBody, reply: &CommandReply) {
        let Some(key) = CommandKey::of(command) else { return };
        let state = self.0.lock();
        let covers = |notice: &SyncNotice| {
            (notice.synced.term, notice.synced.node) == (id.term, id.node) && id <= notice.synced
        };
        let Some(notice) = state.notice.filter(covers) else { return };
        let Some(reader) = state.readers.get(&key.author.broker) else { return };
        let applied = AppliedCommand { index: AppliedIndex(id.index), reply: reply.clone() };
        let lease_ms = u64::try_from(notice.lease.as_millis()).unwrap_or(u64::MAX);
        // The leader replies too.
        let _ = reader.try_send(EarlyReply { key, applied, lease_ms });
    }
}

//! The leader's part of an early commit: it decides which of its syncs a follower may count.
//!
//! An entry of the leader's own term is committed once a majority has synced it. With three voters, the leader and one
//! follower are a majority. So the leader tells each follower how far it has synced, and the follower commits as much of
//! that as it has synced itself. `docs/adr/2027-01-05-a-follower-replies-first.md` has the safety argument.
//!
//! # Rules
//!
//! 1. A notice names an entry of the leader's term that is durable on the leader.
//! 2. No notice is sent while a *barrier* is not applied. A barrier is any entry but a command of the data path. So the
//!    applied membership is the latest one, and no broker sees a topic or a setting that the leader lacks.
//! 3. The leader and the follower are voters of that membership, and a majority of it.
//! 4. A client may have the reply to every entry in a notice. So the leader answers no query, and releases no claim of
//!    the bucket, before it has applied that entry itself.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_format::command::CommandKind;
use ottla_format::raft_entry::{LogId, Membership};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::StateMachine;
use super::messages::append::SyncNotice;
use crate::raft_log::LogEntry;

/// Returns the rest of a term's lease of the bucket.
pub(crate) type LeaseLeft = Box<dyn Fn() -> Duration + Send>;

/// See the module. Cheap to clone.
#[derive(Clone, Default)]
pub struct SyncNotices {
    /// The last entry of a leader that its log has made durable.
    synced: watch::Sender<Option<LogId>>,
    state: Arc<Mutex<NoticeState>>,
}

#[derive(Default)]
struct NoticeState {
    /// `None` outside a term of this node.
    term: Option<NoticeTerm>,
    /// The last barrier in the log.
    barrier: Option<LogId>,
    /// The last entry in any notice.
    announced: Option<LogId>,
}

struct NoticeTerm {
    /// The term and the Raft id of this node.
    leader: (u64, u64),
    machine: StateMachine,
    lease_left: LeaseLeft,
}

impl SyncNotices {
    /// Permits notices in a term.
    pub(crate) fn begin_term(
        &self,
        leader: (u64, u64),
        machine: StateMachine,
        lease_left: LeaseLeft,
    ) {
        self.state.lock().term = Some(NoticeTerm { leader, machine, lease_left });
    }

    /// Permits no further notice.
    pub(crate) fn end_term(&self) {
        self.state.lock().term = None;
    }

    /// Notes entries before they are written.
    pub(super) fn note_appended(&self, entries: &[LogEntry]) {
        if let Some(barrier) = entries.iter().rfind(|entry| is_barrier(entry)) {
            self.state.lock().barrier = Some(barrier.entry.id);
        }
    }

    /// Notes that an entry is durable.
    pub(super) fn note_synced(&self, id: LogId) {
        self.synced.send_replace(Some(id));
    }

    /// Follows the last durable entry.
    pub(super) fn synced(&self) -> watch::Receiver<Option<LogId>> {
        self.synced.subscribe()
    }

    /// The notice for a follower about a durable entry, if the rules permit one. It counts as sent.
    pub(super) fn announce(&self, synced: LogId, follower: u64) -> Option<SyncNotice> {
        let mut state = self.state.lock();
        let NoticeState { term, barrier, announced } = &mut *state;
        let term = term.as_ref().filter(|term| term.leader == (synced.term, synced.node))?;
        let is_permitted = term.machine.with_position(|applied| {
            applied.last >= *barrier && is_majority(&applied.membership, [synced.node, follower])
        });
        if !is_permitted {
            return None;
        }
        // Before the lease is read. The keeper of the claim ends the lease first, and reads this afterwards.
        *announced = Some(synced).max(*announced);
        Some(SyncNotice { synced, lease: (term.lease_left)() })
    }

    /// The last entry that a follower may have committed before this node.
    pub(crate) fn announced(&self) -> Option<LogId> {
        self.state.lock().announced
    }
}

impl fmt::Debug for SyncNotices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SyncNotices").finish_non_exhaustive()
    }
}

/// Only the proposer of a command has it decoded. So each entry of another leader is a barrier too.
fn is_barrier(entry: &LogEntry) -> bool {
    let kind = entry.command.as_ref().map(|command| command.body.content().kind());
    !matches!(
        kind,
        Some(
            CommandKind::CommitInline
                | CommandKind::CommitObjects
                | CommandKind::CommitMove
                | CommandKind::CommitUpload
                | CommandKind::UnstageBatches
                | CommandKind::ChangeDeliveries
                | CommandKind::CommitOffsets
                | CommandKind::AddToTransaction
                | CommandKind::CommitPendingOffsets
                | CommandKind::EndTransaction
                | CommandKind::Tick
        )
    )
}

/// Whether two nodes are a majority of the voters, outside a change of them.
fn is_majority(membership: &Membership, nodes: [u64; 2]) -> bool {
    let [voters] = &membership.voters[..] else { return false };
    voters.len() < 2 * nodes.len() && nodes.iter().all(|node| voters.contains(node))
}

#[cfg(test)]
mod tests {
    use ottla_format::command::{Command, CommandBody};
    use ottla_format::raft_entry::{AppliedPosition, Entry, EntryContent};
    use ottla_model::{ClusterId, TimestampMs};

    use super::*;
    use crate::state::State;

    const LEASE: Duration = Duration::from_secs(3);

    fn id(index: u64) -> LogId {
        LogId { term: 2, node: 1, index }
    }

    fn entry(index: u64, body: Option<CommandBody>) -> LogEntry {
        let command = body.map(|body| Arc::new(Command { time: TimestampMs(0), body }));
        LogEntry { entry: Entry { id: id(index), payload: EntryContent::Blank }, command }
    }

    /// Node 1 leads in term 2, and has applied ten entries.
    fn leader_of(voters: &[&[u64]]) -> SyncNotices {
        let voters = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let membership = Membership { voters, ..Membership::default() };
        let position = AppliedPosition { last: Some(id(10)), membership, ..Default::default() };
        let notices = SyncNotices::default();
        let machine = StateMachine::new(State::new(ClusterId(1)), position);
        notices.begin_term((2, 1), machine, Box::new(|| LEASE));
        notices
    }

    #[test]
    fn only_a_voter_that_makes_a_majority_gets_a_notice() {
        let cases: [(&[&[u64]], bool); 7] = [
            (&[&[1, 2]], true),
            (&[&[1, 2, 3]], true),
            (&[&[1, 3, 4]], false),
            (&[&[2, 3, 4]], false),
            (&[&[1, 2, 3, 4]], false),
            (&[&[1, 2, 3, 4, 5]], false),
            (&[&[1, 2, 3], &[1, 2, 4]], false),
        ];
        for (voters, is_sent) in cases {
            let notices = leader_of(voters);
            let expected = SyncNotice { synced: id(11), lease: LEASE };
            assert_eq!(notices.announce(id(11), 2), is_sent.then_some(expected), "{voters:?}");
            assert_eq!(notices.announced(), is_sent.then_some(id(11)));
        }
    }

    #[test]
    fn no_notice_passes_a_barrier_or_the_end_of_its_term() {
        let notices = leader_of(&[&[1, 2, 3]]);
        notices.note_appended(&[entry(10, None), entry(11, Some(CommandBody::Tick))]);
        assert!(notices.announce(id(11), 2).is_some());
        assert_eq!(notices.announce(LogId { term: 1, ..id(11) }, 2), None);
        for barrier in [None, Some(CommandBody::AcceptLoss)] {
            let notices = leader_of(&[&[1, 2, 3]]);
            notices.note_appended(&[entry(11, barrier), entry(12, Some(CommandBody::Tick))]);
            assert_eq!(notices.announce(id(12), 2), None);
        }
        notices.end_term();
        assert_eq!(notices.announce(id(11), 2), None);
    }
}

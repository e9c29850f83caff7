//! The faults of the next calls.

use std::collections::VecDeque;

use ottla_control_api::{CallError, Query};
use ottla_format::command::CommandBody;
use tokio::sync::oneshot;

use super::MemoryControl;

/// The fault of one command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It has no effect, and the caller knows.
    Unavailable,
    /// It takes effect, and the caller does not know.
    ReplyLost,
    /// It has no effect, and the caller does not know.
    CommandLost,
    /// It panics, in the task that proposes it.
    Panic,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Script {
    is_unavailable: bool,
    pub is_archive_behind: bool,
    faults: VecDeque<Fault>,
    next_renewal_hangs: bool,
    extent_queries_hang: bool,
    /// While replies to commits are held, each waits for the end of one of these.
    held_commits: Option<Vec<oneshot::Sender<()>>>,
}

impl Script {
    pub fn check_available(&self) -> Result<(), CallError> {
        if self.is_unavailable {
            return Err(CallError::Unavailable("fault".to_owned()));
        }
        Ok(())
    }

    /// Removes the next fault from the script, unless the command is spared.
    pub fn fault_of(&mut self, command: &CommandBody) -> Option<Fault> {
        match command.content() {
            CommandBody::RegisterBroker(_)
            | CommandBody::DrainBroker(_)
            | CommandBody::FenceBroker(_) => None,
            _ => self.faults.pop_front(),
        }
    }

    /// The end of the wait for the command's reply; `None` when it is not held.
    pub fn hold_reply(&mut self, command: &CommandBody) -> Option<oneshot::Receiver<()>> {
        let is_commit = matches!(command, CommandBody::CommitObjects(_));
        let held = self.held_commits.as_mut().filter(|_| is_commit)?;
        let (sender, receiver) = oneshot::channel();
        held.push(sender);
        Some(receiver)
    }

    /// Whether the query is never answered.
    pub fn hangs(&mut self, query: &Query) -> bool {
        match query {
            Query::RenewSession(_) => std::mem::take(&mut self.next_renewal_hangs),
            Query::FindExtents(_)
            | Query::LocateExtents(_)
            | Query::FindTimestamp(..)
            | Query::PartitionBounds(_) => self.extent_queries_hang,
            _ => false,
        }
    }
}

/// Scripted faults.
impl MemoryControl {
    /// While it is unavailable, every call fails without an effect.
    pub fn set_unavailable(&self, is_unavailable: bool) {
        self.script().is_unavailable = is_unavailable;
    }

    /// While the archive is behind, commands take effect, and none is confirmed as archived.
    pub fn set_archive_behind(&self, is_behind: bool) {
        self.script().is_archive_behind = is_behind;
    }

    /// The faults of the next commands, in order. Registrations and sessions are spared: a broker makes
    /// those by itself, at any time.
    pub fn fail_next(&self, faults: &[Fault]) {
        self.script().faults.extend(faults);
    }

    /// Commits of objects get no reply until [`MemoryControl::release_commits`].
    pub fn hold_commits(&self) {
        self.script().held_commits = Some(Vec::new());
    }

    /// Replies to the held commits, and to all later ones at once.
    pub fn release_commits(&self) {
        self.script().held_commits = None;
    }

    /// Queries about partitions that come while they hang are never answered.
    pub fn hang_extent_queries(&self, hang: bool) {
        self.script().extent_queries_hang = hang;
    }

    /// The next renewal of the session is never answered.
    pub fn hang_next_renewal(&self) {
        self.script().next_renewal_hangs = true;
    }

    /// Whether that renewal has arrived.
    #[must_use]
    pub fn renewal_hangs(&self) -> bool {
        !self.script().next_renewal_hangs
    }
}

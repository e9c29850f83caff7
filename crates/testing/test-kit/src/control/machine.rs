//! The state machine with its watches. One lock covers both, so events have the order of the log.

use std::collections::BTreeMap;

use ottla_control_api::AppliedCommand;
use ottla_control_api::view::Change;
use ottla_format::command::{Command, CommandBody};
use ottla_model::{AppliedIndex, ClusterId, Offset, PartitionId, TimestampMs};
use ottla_state::State;
use ottla_state::merge_plan::MergeScheduler;

use super::APPEND_TIME;
use super::watch::Watcher;

/// See the module.
#[derive(Debug)]
pub(super) struct Machine {
    pub state: State,
    pub merges: MergeScheduler,
    pub job_hosts: ottla_control_api::JobHostRoster,
    /// The time of the next commands.
    pub time: TimestampMs,
    /// The last stable offsets of planted partitions. The state has no field for them.
    pub last_stable: BTreeMap<PartitionId, Offset>,
    /// The open watches, by their numbers.
    pub watchers: BTreeMap<usize, Watcher>,
    pub watches_opened: usize,
    pub security_watches_opened: usize,
}

impl Machine {
    pub fn new() -> Self {
        Self {
            state: State::new(ClusterId(1)),
            merges: MergeScheduler::default(),
            job_hosts: Default::default(),
            time: APPEND_TIME,
            last_stable: BTreeMap::new(),
            watchers: BTreeMap::new(),
            watches_opened: 0,
            security_watches_opened: 0,
        }
    }

    /// Applies a command as the next entry, and publishes its changes.
    pub fn apply(&mut self, body: CommandBody) -> AppliedCommand {
        let index = self.next_index();
        let applied = self.state.apply(index, &Command { time: self.time, body });
        self.send_changes(index, &applied.changes);
        AppliedCommand { index, reply: applied.reply }
    }

    /// Publishes changes as those of the next entry, which has no command.
    pub fn publish(&mut self, changes: &[Change]) -> AppliedIndex {
        let index = self.skip_entry();
        self.send_changes(index, changes);
        index
    }

    /// Applies an entry without a command, and returns its index.
    pub fn skip_entry(&mut self) -> AppliedIndex {
        let index = self.next_index();
        self.state.skip_to(index);
        index
    }

    fn next_index(&self) -> AppliedIndex {
        AppliedIndex(self.state.applied().0 + 1)
    }

    fn send_changes(&mut self, applied: AppliedIndex, changes: &[Change]) {
        self.watchers.retain(|_, watcher| watcher.send_changes(applied, changes));
    }
}

//! The planted defect `DelayFromProposal`, and the event that shows it.
//!
//! The time in a command is that of its proposal. A delay that counts from there is too short by the time for which the
//! command has waited for a majority. So the other controllers stand still for some seconds, and commands wait in the
//! leader's log. The leader's clock is far ahead meanwhile: replicated time passes at twice real speed, and the delay
//! ends as early as it can.

use std::sync::{Arc, Mutex};

use ottla_control_api::{CondemnedPage, QueryResult};
use ottla_control_plane::state::State;
use ottla_model::TimestampMs;
use ottla_node::Node;

use super::lock;
use super::world::World;

/// `sweep.condemned_delay` of all nodes.
const CONDEMNED_DELAY_MS: i64 = 20_000;

/// The time at which the other controllers stop. The bucket has objects of a topic by then that is deleted soon.
const STOP_AT_MS: u64 = 10_000;
/// How long commands wait: no session of a broker ends meanwhile, and a pass of the sweep follows early enough.
const WAIT_MS: u64 = 9_000;
/// The time between the returns of two controllers. The first one receives the leader's log. Two at once could elect a
/// leader without its last commands.
const BETWEEN_RETURNS_MS: u64 = 3_000;
/// How far the leader's clock is ahead.
const CLOCK_AHEAD_MS: i64 = 3_600_000;

/// The newest state of the control plane in this run.
static NEWEST_STATE: Mutex<Option<State>> = Mutex::new(None);

/// The condemned objects that are due when their delay counts from the time in the command.
pub fn due_since_proposal(found: QueryResult, max: usize) -> QueryResult {
    let QueryResult::Condemned(page) = found else { return found };
    let Some(state) = lock(&NEWEST_STATE).clone() else { return QueryResult::Condemned(page) };
    let until = TimestampMs(state.time().0 - CONDEMNED_DELAY_MS);
    QueryResult::Condemned(CondemnedPage { due: state.condemned(until, max).due, ..page })
}

impl World {
    /// Shows the state to the defect in each turn, and lets commands wait once.
    pub(super) fn show_delay_from_proposal(&mut self, controllers: &[Arc<Node>]) {
        let states = controllers.iter().map(|node| node.controller().state());
        if let Some(newest) = states.max_by_key(State::applied) {
            *lock(&NEWEST_STATE) = Some(newest);
        }
        if self.now_ms == STOP_AT_MS {
            self.let_commands_wait();
        }
    }

    fn let_commands_wait(&mut self) {
        let Some(leader) = self.leader() else { return };
        self.servers[leader].clock.clock.advance(CLOCK_AHEAD_MS);
        let mut until_ms = self.now_ms + WAIT_MS;
        for (at, server) in self.servers.iter_mut().enumerate() {
            if at != leader && server.is_controller() && server.is_up() {
                server.frozen_until_ms = until_ms;
                until_ms += BETWEEN_RETURNS_MS;
            }
        }
    }
}

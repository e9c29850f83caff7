//! The operator's use of the inline route: its switch, its budget and the class of the lasting topic change under load.

use ottla_control_api::InlineConfigs;
use ottla_control_api::topic_configs::{WRITE_CLASS, WriteClass};
use ottla_control_plane::state::State;
use ottla_format::command::{ChangeEntityConfigs, ChangeTopicConfigs, CommandBody, EntityKind};

use super::client::TOPIC;
use super::world::{SECOND_MS, World};

/// Mean seconds between two changes.
const CHANGE_SECONDS: u64 = 6;
/// Budgets of a broker: one that bursts of producers exceed, and one that they do not.
const RATES: [u64; 2] = [2_000, InlineConfigs::DEFAULT.broker_rate];

impl World {
    /// Draws the change of this second, in a run that uses the route.
    pub(super) fn draw_inline_change(&mut self) {
        let Some(random) = self.operator.inline.clone() else { return };
        // A loss of all disks may cost inline records, which the checkers do not allow for.
        if Some(self.now_ms / SECOND_MS) <= self.faults.all_disks.max(self.faults.more.all_disks) {
            return;
        }
        match random.below(2 * CHANGE_SECONDS) {
            0 => self.set_inline(random.chance(0.85), RATES[random.below(2) as usize]),
            1 => {
                use WriteClass::{Bulk, LowLatency, Standard};
                self.set_class([Standard, LowLatency, LowLatency, Bulk][random.below(4) as usize]);
            }
            _ => {}
        }
    }

    /// Sets the switch and the budget, if a leader applies the command.
    pub(super) fn set_inline(&mut self, is_enabled: bool, rate: u64) {
        self.owner.expect_inline();
        let changes = [
            (InlineConfigs::ENABLE.to_owned(), Some(is_enabled.to_string())),
            (InlineConfigs::BROKER_RATE.to_owned(), Some(rate.to_string())),
        ];
        let entity = [(EntityKind::Broker, None)].into();
        let change = ChangeEntityConfigs::new(entity, changes.into());
        self.propose_at_leader(CommandBody::ChangeEntityConfigs(change));
    }

    fn set_class(&self, class: WriteClass) {
        let topics = self.leaders_state().map(|state| state.view([]).topics).unwrap_or_default();
        let Some(topic) = topics.iter().find(|topic| topic.name.as_str() == TOPIC) else { return };
        self.propose_at_leader(CommandBody::ChangeTopicConfigs(ChangeTopicConfigs {
            topic: topic.id,
            changes: [(WRITE_CLASS.to_owned(), Some(class.name().to_owned()))].into(),
            expected: Default::default(),
        }));
    }

    /// The leader's state, if there is a leader.
    pub(super) fn leaders_state(&self) -> Option<State> {
        Some(self.servers[self.leader()?].state()?.state())
    }

    /// Sets a config of all brokers, if a leader applies the command.
    pub(super) fn set_config(&self, name: &str, value: impl ToString) {
        let changes = [(name.to_owned(), Some(value.to_string()))].into();
        let change = ChangeEntityConfigs::new([(EntityKind::Broker, None)].into(), changes);
        self.propose_at_leader(CommandBody::ChangeEntityConfigs(change));
    }

    pub(super) fn propose_at_leader(&self, command: CommandBody) {
        let Some(leader) = self.leader().map(|at| &self.servers[at]) else { return };
        let Some(control) = leader.controller().map(|node| node.controller().api()) else { return };
        leader.spawn(async move { drop(control.propose(command).await) });
    }
}

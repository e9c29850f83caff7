//! Names lead to the wrong node, two processes have one id, settings differ, or the clocks are stepped.

use ottla_control_api::Absence;
use ottla_format::command::{CommandBody, PartitionTrim};

use super::outages::steady;
use super::steps::{HARM_MS, lone_node, small_cluster};
use super::{RuleDefect, Scenario};
use crate::nodes::client_zone::MEMBERS;
use crate::nodes::consumer::Member;
use crate::nodes::fault_events::Repair;
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The time for which the names are wrong.
const STALE_MS: u64 = 5_000;
/// From right names to progress: an election, a lease, and a request that times out.
const RIGHT_NAMES_MS_MAX: u64 = 25_000;
/// In this time the sessions of members end, and the leader looks for offsets that have expired.
const GROUP_PAUSE_MS: u64 = 30_000;
/// The cluster forgets an automatic id ten seconds after its broker has left.
const FORGOTTEN_MS: u64 = 15_000;
/// A broker with an automatic id renews within this time of a new broker, which is sooner than its next periodic renewal.
const RENEWED_MS: u64 = 500;
/// A step of the clocks: longer than the default retention.
const STEP_MS: i64 = 30 * 86_400_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "swapped_names",
        layout: || small_cluster(3, ClientSet::Producers),
        run: World::swap_names,
        defect: Some((RuleDefect::NameNotResolvedAgain, "L4")),
    },
    Scenario {
        name: "second_process_with_id",
        layout: || small_cluster(1, ClientSet::Producers),
        run: World::start_second_process,
        defect: Some((RuleDefect::HolderNotAsked, "L5")),
    },
    Scenario {
        name: "automatic_ids",
        layout: automatic_ids,
        run: World::start_with_automatic_ids,
        defect: Some((RuleDefect::AutomaticIdFixed, "L5")),
    },
    Scenario {
        name: "death_after_a_join",
        layout: || steady(automatic_ids()),
        run: World::kill_after_join,
        defect: None,
    },
    Scenario {
        name: "forgotten_id",
        layout: automatic_ids,
        run: World::forget_automatic_id,
        defect: Some((RuleDefect::DepartureLost, "L5")),
    },
    Scenario {
        name: "other_offsets_retention",
        layout: forgetful_controller,
        run: World::pause_group,
        defect: Some((RuleDefect::RetentionNotDeclared, "G1")),
    },
    Scenario {
        name: "clock_step",
        layout: lone_node,
        run: World::step_clocks,
        defect: Some((RuleDefect::StepAgesRecords, "I-OWNER")),
    },
];

fn automatic_ids() -> Layout {
    let mut layout = small_cluster(1, ClientSet::Producers);
    layout.servers[1..].iter_mut().for_each(|broker| broker.set_flag("node-id", "auto"));
    layout
}

/// The controller would keep the offsets of an empty group for a second, and the brokers for a week.
fn forgetful_controller() -> Layout {
    let mut layout = small_cluster(1, ClientSet::Group);
    layout.servers[0].set(("OTTLA__KAFKA__OFFSETS_RETENTION", "1s"));
    layout
}

impl World {
    /// All controllers restart, and each one's name leads to the next one at first.
    fn swap_names(&mut self) -> Result<(), Violation> {
        if self.has(RuleDefect::NameNotResolvedAgain) {
            self.shared.network.keep_answers();
        }
        self.begin()?;
        for at in 0..self.layout.first_broker() {
            let next = self.servers[self.layout.other_controller(at)].address();
            self.servers[at].kill(false);
            self.shared.network.mislead(self.servers[at].address(), Some(next));
        }
        self.start_all();
        self.pass(STALE_MS)?;
        self.repair(Repair::CorrectNames);
        self.until_all_progress(RIGHT_NAMES_MS_MAX)?;
        self.end()
    }

    /// L5: a healthy broker keeps its registration, however often the second process starts.
    fn start_second_process(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let broker = self.layout.last_broker();
        let before = self.registration(broker);
        let twin = self.start_twin(broker);
        if self.has(RuleDefect::HolderNotAsked) {
            self.cut_between(broker, &[self.operator.strays[twin].place.address]);
        }
        self.within(HARM_MS, "the second process still starts", |world| {
            world.operator.strays[twin].refusals >= 2 || world.registration(broker) != before
        })?;
        self.checker.count("L5");
        match self.registration(broker) {
            now if now == before => self.end(),
            now => Err(format!("L5: {before:?} is healthy, and is replaced by {now:?}")),
        }
    }

    /// L5: brokers with the same settings are all registered, and one that restarts leaves no id behind.
    fn start_with_automatic_ids(&mut self) -> Result<(), Violation> {
        // The second broker starts when the first one serves, and has the first one's settings.
        let second = self.layout.last_broker();
        self.servers[second].is_wanted = false;
        self.begin()?;
        let mut place = self.layout.servers[second].clone();
        let ids = self.registered_ids();
        if self.has(RuleDefect::AutomaticIdFixed) {
            place.set_flag("node-id", ids[0]);
        }
        let stray = self.add_stray(place);
        self.until_stray_is_decided(stray)?;
        self.servers[self.layout.first_broker()].kill(false);
        self.begin()?;
        self.checker.count("L5");
        match self.registered_ids() {
            now if now.len() == 2 && now.contains(&ids[0]) => self.end(),
            now => Err(format!(
                "L5: two brokers run, the first one as {ids:?}, and {now:?} are registered"
            )),
        }
    }

    /// L5: a broker that has joined just before another one dies is not its replacement.
    fn kill_after_join(&mut self) -> Result<(), Violation> {
        let first = self.layout.first_broker();
        let second = self.layout.last_broker();
        self.servers[second].is_wanted = false;
        self.start_all();
        self.until_nodes_run()?;
        self.start_again(second);
        self.until_nodes_run()?;
        self.pass(RENEWED_MS)?;
        self.servers[first].is_wanted = false;
        self.servers[first].kill(false);
        let absent = self.until_found("the end of a session", |world| {
            world.leaders_state()?.absent_brokers().pop()
        })?;
        match absent.reason {
            Absence::Vanished => Ok(()),
            other => Err(format!("L5: a killed broker counts as {other:?}")),
        }
    }

    /// L5: the id of a broker that has left is forgotten. Its records stay, and the broker can return.
    fn forget_automatic_id(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let leaving = self.layout.last_broker();
        self.shut_down(leaving)?;
        self.pass(FORGOTTEN_MS)?;
        self.checker.count("L5");
        let node = self.servers[0].controller().ok_or("the controller has ended")?;
        let (absent, registered) =
            (node.controller().state().absent_brokers(), self.registered_ids());
        drop(node);
        if !absent.is_empty() || registered.len() != 1 {
            return Err(format!(
                "L5: one broker runs, {registered:?} are registered, and {absent:?} are absent"
            ));
        }
        self.start_again(leaving);
        self.until_nodes_run()?;
        self.end()
    }

    /// The ids that the first controller has as registered.
    fn registered_ids(&self) -> Vec<i32> {
        let state = self.servers[0].controller().map(|node| node.controller().state());
        state
            .iter()
            .flat_map(|state| state.unfenced_brokers())
            .map(|author| author.broker.0)
            .collect()
    }

    /// The group is empty for some time. Its next member must find the committed offsets.
    fn pause_group(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.client().stop_consumers();
        self.pass(GROUP_PAUSE_MS)?;
        self.client().resume_consumers();
        self.zones[0].process.spawn(Member::new(self.client().clone(), MEMBERS).run());
        let resumed = self.checker.evaluations("G1");
        self.within(HARM_MS, "no member has resumed", |world| {
            world.checker.evaluations("G1") > resumed
        })
    }

    /// All clocks were a month behind. They are corrected, and later the operator accepts the step.
    fn step_clocks(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.clock.advance(STEP_MS);
        self.servers[0].clock.clock.advance(STEP_MS);
        self.pass(STALE_MS)?;
        self.shut_down(0)?;
        self.servers[0].accept_clock_step(self.clock.now());
        self.start_again(0);
        self.until_nodes_run()?;
        if self.has(RuleDefect::StepAgesRecords) {
            self.expire_all_records();
        }
        self.pass(HARM_MS)?;
        let node = self.servers[0].controller().ok_or("the node has ended")?;
        let behind_ms = self.clock.now().0 - node.controller().state().append_time().0;
        drop(node);
        if behind_ms > STEP_MS / 2 {
            return Err("the step is not applied".to_owned());
        }
        self.end()
    }

    /// Proposes the trims of a retention that counts the step.
    fn expire_all_records(&self) {
        let node = self.servers[0].controller().expect("it runs");
        let (state, control) = (node.controller().state(), node.controller().api());
        let trims = state.all_offsets().map(|shown| PartitionTrim {
            partition: shown.partition,
            log_start: shown.bounds.high_watermark,
        });
        let trim = CommandBody::TrimPartitions(trims.collect());
        self.servers[0].spawn(async move { drop(control.propose(trim).await) });
    }
}

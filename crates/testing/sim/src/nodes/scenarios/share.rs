//! Workers in three zones share a queue while brokers and controllers die. See [`crate::nodes::queue`].

use std::sync::atomic::Ordering;

use ottla_control_api::{AppliedCommand, CallFuture, ControlPlane};
use ottla_format::command::{
    AcknowledgeType, ChangeDeliveries, CommandBody, CommandReply, ShareOperation,
};

use super::rule_defect::HAS_FAULT_BEGUN;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The deliveries before and after each fault.
const DELIVERIES: u64 = 200;

/// A planted defect between a broker and its control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareDefect {
    /// A release finishes its record.
    ReleaseFinishes,
    /// Some acknowledgements are confirmed and not stored.
    AcknowledgementLost,
    /// Acquired records stay available.
    LockNotKept,
    /// The third delivery has the count of the first.
    CountForgotten,
    /// The first batch of dead letters is stored without its producer, so its repetition is stored too.
    LettersNotFenced,
}

const fn scenario(
    name: &'static str,
    run: fn(&mut World) -> Result<(), Violation>,
    defect: ShareDefect,
    promise: &'static str,
) -> Scenario {
    Scenario { name, layout, run, defect: Some((RuleDefect::Share(defect), promise)) }
}

pub(super) const SCENARIOS: &[Scenario] = &[
    scenario(
        "released_records",
        |world| world.share(World::kill_broker),
        ShareDefect::ReleaseFinishes,
        "Q1",
    ),
    scenario(
        "accepted_records",
        |world| world.share(World::lose_power),
        ShareDefect::AcknowledgementLost,
        "Q2",
    ),
    scenario(
        "record_locks",
        |world| world.share(World::kill_leader),
        ShareDefect::LockNotKept,
        "Q3",
    ),
    scenario(
        "delivery_counts",
        |world| world.share(World::lose_power),
        ShareDefect::CountForgotten,
        "Q4",
    ),
    scenario(
        "dead_letters",
        |world| world.share(World::kill_leader),
        ShareDefect::LettersNotFenced,
        "Q5",
    ),
];

fn layout() -> Layout {
    let mut layout = Layout::cluster_of((3, 0), 3, 3);
    layout.clients.iter_mut().for_each(|place| place.set = ClientSet::Producers);
    layout
}

impl World {
    fn share(&mut self, fault: fn(&mut Self)) -> Result<(), Violation> {
        self.begin()?;
        self.start_queue();
        self.until_more_deliveries()?;
        fault(self);
        self.until_more_deliveries()?;
        self.client().stop_producers();
        self.within(RETURN_MS_MAX, "workers have not stopped", |world| {
            world.client().only_run(0).is_ok()
        })?;
        self.audit_queue()
    }

    fn until_more_deliveries(&mut self) -> Result<(), Violation> {
        let worker = self.operator.queue.clone().expect("the queue has started");
        let wanted = worker.history().delivered() + DELIVERIES;
        self.within(2 * RETURN_MS_MAX, "records are not delivered", |_| {
            worker.history().delivered() >= wanted
        })?;
        self.check_queue()
    }
}

impl ShareDefect {
    pub(super) fn propose(
        self,
        control: &dyn ControlPlane,
        mut command: CommandBody,
    ) -> CallFuture<AppliedCommand> {
        let mut is_first_plan = false;
        if let CommandBody::ChangeDeliveries(change) = &mut command {
            self.change_command(change);
            is_first_plan = change
                .operations
                .iter()
                .any(|(_, one)| matches!(one, ShareOperation::PlanLetters { .. }))
                && !HAS_FAULT_BEGUN.swap(true, Ordering::SeqCst);
        }
        let applied = control.propose(command);
        Box::pin(async move {
            let mut applied = applied.await?;
            let CommandReply::DeliveriesChanged(Ok(results)) = &mut applied.reply else {
                return Ok(applied);
            };
            for outcome in results.iter_mut().flatten() {
                if self == Self::CountForgotten {
                    let ranges = outcome.acquired.iter_mut().flat_map(|(_, ranges)| ranges);
                    ranges.filter(|(_, count)| *count == 3).for_each(|(_, count)| *count = 1);
                } else if self == Self::LettersNotFenced && is_first_plan {
                    outcome.producer.iter_mut().for_each(|producer| producer.id.0 = -1);
                }
            }
            Ok(applied)
        })
    }

    fn change_command(self, change: &mut ChangeDeliveries) {
        let mut added = Vec::new();
        for (group, operation) in &mut change.operations {
            let ShareOperation::Exchange(exchange) = operation else { continue };
            match self {
                Self::ReleaseFinishes => {
                    let all = exchange.acknowledgements.iter_mut().flat_map(|(_, all)| all);
                    all.filter(|one| one.1 == AcknowledgeType::Release)
                        .for_each(|one| one.1 = AcknowledgeType::Accept);
                }
                Self::AcknowledgementLost if change.sequence.is_multiple_of(5) => {
                    exchange.acknowledgements.clear()
                }
                Self::LockNotKept => {
                    added.push((
                        group.clone(),
                        ShareOperation::Close { member: exchange.member.clone(), connection: None },
                    ));
                }
                _ => {}
            }
        }
        change.operations.extend(added);
    }
}

//! Workers run transactions while brokers and controllers die. See [`crate::nodes::ledger`].

use ottla_control_api::InlineConfigs;

use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// Workers commit so many transactions before and after each fault.
const COMMITS: u64 = 20;

const fn scenario(
    name: &'static str,
    run: fn(&mut World) -> Result<(), Violation>,
    defect: (RuleDefect, &'static str),
) -> Scenario {
    Scenario { name, layout, run, defect: Some(defect) }
}

pub(super) const SCENARIOS: &[Scenario] = &[
    scenario(
        "aborts_at_the_tail",
        |world| world.transact(2, true, |_| ()),
        (RuleDefect::AbortNotShown, "T1"),
    ),
    scenario(
        "aborts_after_merges",
        |world| world.transact(4, false, World::lose_power),
        (RuleDefect::AbortsNotMerged, "T1"),
    ),
    scenario(
        "offsets_of_aborts",
        |world| world.transact(2, false, World::kill_broker),
        (RuleDefect::OffsetsAppliedEarly, "T2"),
    ),
    scenario(
        "offsets_of_commits",
        |world| world.transact(2, true, World::kill_broker),
        (RuleDefect::OffsetsDropped, "T2"),
    ),
    scenario(
        "delayed_end",
        |world| world.transact(2, true, World::kill_leader),
        (RuleDefect::DelayedEndApplied, "T1"),
    ),
    scenario(
        "abandoned_transactions",
        |world| world.transact(2, false, World::kill_leader),
        (RuleDefect::TimeOutIgnored, "T3"),
    ),
    scenario(
        "order_of_transactions",
        |world| world.transact(1, true, World::lose_power),
        (RuleDefect::MoveSwapsTransactions, "I-ORDER"),
    ),
    Scenario {
        name: "restore_of_transactions",
        layout,
        run: |world| world.transact(4, false, World::lose_all_disks),
        defect: None,
    },
];

fn layout() -> Layout {
    small_cluster(3, ClientSet::Producers)
}

impl World {
    fn transact(
        &mut self,
        workers: u64,
        is_inline: bool,
        fault: fn(&mut Self),
    ) -> Result<(), Violation> {
        self.begin()?;
        if is_inline {
            self.set_inline(true, InlineConfigs::DEFAULT.broker_rate);
        }
        self.start_ledger(workers);
        self.until_more_commits()?;
        self.until_more_commits()?;
        fault(self);
        self.until_more_commits()?;
        self.client().stop_producers();
        self.within(RETURN_MS_MAX, "workers have not stopped", |world| {
            world.client().only_run(0).is_ok()
        })?;
        // The next leader aborts what they have left open.
        self.kill_leader();
        self.audit_ledger()
    }

    fn until_more_commits(&mut self) -> Result<(), Violation> {
        let wanted = self.committed_transactions() + COMMITS;
        self.within(2 * RETURN_MS_MAX, "transactions do not commit", |world| {
            world.committed_transactions() >= wanted
        })
    }
}

//! Records take the inline route beside objects, while controllers lose their power, their archive or their disks.

use std::sync::atomic::Ordering;

use ottla_control_api::InlineConfigs;

use super::steps::{HARM_MS, small_cluster};
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{ClientSet, INLINE_IN_NEW_CLUSTER, Layout};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// Brokers have read the configs after this time, and producers have written.
const SWITCHED_MS: u64 = 12_000;
/// Inline records are in an object after this time: two moves, and a slow PUT.
const MOVED_MS: u64 = 5_000;
/// The stated bounds on the lag of the archive, each with the time of a last response.
const INLINE_LAG_MS: u64 = 2_000 + 500;
const UNARCHIVED_MS: u64 = 10_000 + 500;
/// Producers end their bursts, and the archive has those after this time.
const ARCHIVED_MS: u64 = 5_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "order_across_routes",
        layout: mixed_sizes,
        run: World::alternate_routes,
        defect: Some((RuleDefect::InlineSequenceNotChecked, "I-ORDER")),
    },
    Scenario {
        name: "early_replies",
        layout: in_three_zones,
        run: World::lose_leaders_behind_early_replies,
        defect: None,
    },
    Scenario {
        name: "inline_under_power_loss",
        layout: mixed_sizes,
        run: World::lose_power_with_inline_records,
        defect: Some((RuleDefect::MoveDoublesBatch, "I-ONE")),
    },
    Scenario {
        name: "inline_turned_off",
        layout: mixed_sizes,
        run: World::turn_inline_off,
        defect: Some((RuleDefect::DeclineNotReplicated, "I-IDEM")),
    },
    Scenario {
        name: "inline_without_archive",
        layout: mixed_sizes,
        run: World::fail_archive_of_inline_records,
        defect: Some((RuleDefect::ArchiveFailureHidden, "I-ACK")),
    },
    Scenario {
        name: "restore_of_inline_records",
        layout: without_compactor,
        run: World::restore_inline_records,
        defect: None,
    },
    Scenario {
        name: "inline_in_new_cluster",
        layout: founded_with_route,
        run: World::keep_switch_of_new_cluster,
        defect: None,
    },
];

/// Producers have large batches among their small ones.
fn mixed_sizes() -> Layout {
    let mut layout = small_cluster(3, ClientSet::Producers);
    layout.clients[0].has_large_batches = true;
    layout
}

/// A broker and its producers in each zone.
fn in_three_zones() -> Layout {
    let mut layout = Layout::cluster_of((3, 0), 3, 3);
    layout.clients.iter_mut().for_each(|clients| clients.set = ClientSet::Producers);
    layout
}

fn founded_with_route() -> Layout {
    let mut layout = mixed_sizes();
    layout.servers.iter_mut().for_each(|server| server.set((INLINE_IN_NEW_CLUSTER, "true")));
    layout
}

/// Nothing moves inline records.
fn without_compactor() -> Layout {
    let mut layout = mixed_sizes();
    let brokers = layout.servers.iter_mut().filter(|server| !server.is_controller);
    brokers.for_each(|broker| broker.set_flag("roles", "broker"));
    layout
}

impl World {
    pub(super) fn flushes(&self, outcome: &str) -> u64 {
        self.total(|metrics| metrics.inline().flushes.with([outcome]).get())
    }

    fn inline_bytes(&self) -> u64 {
        self.leaders_state().map_or(0, |state| state.size().inline_bytes)
    }

    /// Turns the route on, and runs until a further flush is committed.
    pub(super) fn until_inline(&mut self) -> Result<(), Violation> {
        self.set_inline(true, InlineConfigs::DEFAULT.broker_rate);
        let before = self.flushes("committed");
        self.within(RETURN_MS_MAX, "no inline flush is committed", |world| {
            world.flushes("committed") > before
        })
    }

    /// Producers stop, and every acknowledged batch can be read and is in an object.
    pub(super) fn end_with_move(&mut self) -> Result<(), Violation> {
        self.end()?;
        self.within(RETURN_MS_MAX, "producers have not stopped", |world| {
            world.client().only_run(1).is_ok()
        })?;
        self.pass(MOVED_MS)?;
        self.owner.all_are_moved()?;
        match self.inline_bytes() {
            0 => Ok(()),
            bytes => Err(format!("I-BOUND: {bytes} bytes are still inline")),
        }
    }

    /// I-ORDER: without a fault, no batch arrives at the state machine before its predecessor. Kafka's clients would
    /// fail for good.
    fn alternate_routes(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.until_inline()?;
        let refused = |world: &Self| world.total(|all| all.produce.batches.with(["refused"]).get());
        let (before, until_ms) = (refused(self), self.now_ms + 2 * HARM_MS);
        while self.now_ms < until_ms {
            self.turn()?;
            if refused(self) > before {
                return Err("I-ORDER: a batch is refused while nothing fails".to_owned());
            }
        }
        self.end_with_move()
    }

    /// I-ACK: brokers take the replies of their zones' followers, and leaders lose their power just afterwards.
    fn lose_leaders_behind_early_replies(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let early = |world: &Self| world.total(|all| all.rpc.early_replies.get());
        for _ in 0..3 {
            self.until_inline()?;
            let before = early(self);
            self.within(RETURN_MS_MAX, "no follower replies first", |world| early(world) > before)?;
            self.kill_leader();
            self.until_all_progress(RETURN_MS_MAX)?;
        }
        self.end_with_move()
    }

    /// Acknowledged records that are in no object outlast the loss of power on all controllers.
    fn lose_power_with_inline_records(&mut self) -> Result<(), Violation> {
        self.begin()?;
        for _ in 0..2 {
            self.until_inline()?;
            self.pass(SWITCHED_MS)?;
            self.within(HARM_MS, "no record is inline", |world| {
                world.owner.all_are_moved().is_err()
            })?;
            let controllers = self.servers.iter_mut().filter(|server| server.is_controller());
            controllers.for_each(|controller| controller.kill(true));
            self.start_all();
            self.until_all_progress(RETURN_MS_MAX)?;
        }
        self.end_with_move()
    }

    /// Brokers learn of the switch seconds after the state machine. Their flushes meanwhile go into objects.
    fn turn_inline_off(&mut self) -> Result<(), Violation> {
        self.begin()?;
        for _ in 0..10 {
            self.until_inline()?;
            self.set_inline(false, InlineConfigs::DEFAULT.broker_rate);
            self.pass(SWITCHED_MS / 2)?;
            if self.flushes("declined") > 0 {
                return self.end_with_move();
            }
        }
        Err("L3: no flush is declined".to_owned())
    }

    /// I-ACK: inline flushes, and then all acknowledgements, stop at their bounds while the archive alone fails.
    fn fail_archive_of_inline_records(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.until_inline()?;
        self.pass(SWITCHED_MS)?;
        // The archive lacks the flush that has just been committed, unless it was being shipped.
        self.until_inline()?;
        self.shared.is_archive_failing.store(true, Ordering::SeqCst);
        let archived = self.flushes("committed");
        self.pass(INLINE_LAG_MS)?;
        let flushes = self.flushes("committed");
        self.pass(UNARCHIVED_MS - INLINE_LAG_MS)?;
        let acknowledged = self.owner.acknowledged();
        self.pass(HARM_MS)?;
        if self.flushes("committed") > flushes {
            return Err("I-ACK: inline flushes are committed without an archive".to_owned());
        }
        if flushes > archived && self.owner.acknowledged() > acknowledged {
            return Err("I-ACK: objects follow inline records that the archive lacks".to_owned());
        }
        self.set_inline(false, InlineConfigs::DEFAULT.broker_rate);
        self.until_all_progress(RETURN_MS_MAX)?;
        self.shared.is_archive_failing.store(false, Ordering::SeqCst);
        self.until_inline()?;
        self.end_with_move()
    }

    /// A new cluster has the route. No later leader turns it on again.
    fn keep_switch_of_new_cluster(&mut self) -> Result<(), Violation> {
        self.owner.expect_inline();
        self.begin()?;
        self.within(HARM_MS, "no inline flush is committed", |world| {
            world.flushes("committed") > 0
        })?;
        self.set_inline(false, InlineConfigs::DEFAULT.broker_rate);
        self.pass(SWITCHED_MS)?;
        let controllers = self.servers.iter_mut().filter(|server| server.is_controller());
        controllers.for_each(|controller| controller.kill(false));
        self.start_all();
        self.until_all_progress(RETURN_MS_MAX)?;
        if self.leaders_state().is_none_or(|state| state.is_inline_enabled()) {
            return Err("I-ACK: a later leader has turned the inline route on".to_owned());
        }
        self.end_with_move()
    }

    /// D7: the archive alone has these records.
    fn restore_inline_records(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.until_inline()?;
        self.pass(SWITCHED_MS)?;
        self.client().set_idle(true);
        self.pass(ARCHIVED_MS)?;
        let bytes = self.inline_bytes();
        self.lose_all_disks();
        self.within(RETURN_MS_MAX, "the inline records are not restored", |world| {
            world.operator.restore.is_none() && world.inline_bytes() == bytes && bytes > 0
        })?;
        self.client().set_idle(false);
        self.end()
    }
}

//! An operator restores while the old cluster lives or is frozen, or just after a topic was created.

use super::steps::{HARM_MS, IDLE_MS, lone_node};
use super::{RuleDefect, Scenario};
use crate::nodes::disaster::Restore;
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{Layout, ServerPlace};
use crate::nodes::lock;
use crate::nodes::store::KeySet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The speed of a restore's clock when it does not await the lease.
const HASTE: u64 = 100;
/// In this time a node that has started writes its first archive.
const FIRST_ARCHIVE_MS: u64 = 2_000;
const ARCHIVE_INTERVAL: &str = "OTTLA__CONTROLLER__ARCHIVE_INTERVAL";

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "restore_beside_idle_node",
        layout: lone_node,
        run: World::restore_beside_idle_node,
        defect: Some((RuleDefect::ControllersNotAsked, "L4")),
    },
    Scenario {
        name: "restore_beside_unreachable_node",
        layout: slow_archive,
        run: World::restore_beside_unreachable_node,
        defect: Some((RuleDefect::LeaseNotAwaited, "I-OWNER")),
    },
    Scenario {
        name: "restore_beside_frozen_node",
        layout: slow_archive,
        run: World::restore_beside_frozen_node,
        defect: Some((RuleDefect::ProofNotRepeated, "I-OWNER")),
    },
    Scenario {
        name: "restore_of_new_topic",
        layout: slow_archive,
        run: World::restore_new_topic,
        defect: Some((RuleDefect::TopicNotArchived, "I-OWNER")),
    },
    Scenario {
        name: "restore_without_topic",
        layout: slow_archive,
        run: World::restore_without_topic,
        defect: Some((RuleDefect::UnplacedRecordsDeleted, "I-OWNER")),
    },
];

/// A node whose regular writes to the archive protect nothing.
fn slow_archive() -> Layout {
    let mut layout = lone_node();
    layout.servers[0].set((ARCHIVE_INTERVAL, "10s"));
    layout
}

impl World {
    /// Runs `ottla controller restore` on a new machine. Returns its stray, which starts next, or the refusal.
    fn restore_at(&mut self, place: ServerPlace) -> Result<Result<usize, String>, Violation> {
        let stray = self.add_stray(place);
        self.operator.strays[stray].server.is_wanted = false;
        let began_ms = self.now_ms;
        let Restore { process, outcome } =
            self.operator.strays[stray].server.start_restore(began_ms);
        let speed = if self.has(RuleDefect::LeaseNotAwaited) { HASTE } else { 1 };
        while self.now_ms < began_ms + RETURN_MS_MAX {
            self.turn()?;
            process.run_turn(speed * self.turns.ms, began_ms + speed * (self.now_ms - began_ms));
            if let Some(outcome) = lock(&outcome).take() {
                self.shared.trace.note(format_args!("restore: {outcome:?}"));
                self.operator.strays[stray].server.is_wanted = outcome.is_ok();
                return Ok(outcome.map(|()| stray));
            }
        }
        Err(format!("L3: a restore has not ended after {RETURN_MS_MAX} ms"))
    }

    /// Restores in another namespace, and runs until that node serves.
    fn restore_elsewhere(&mut self) -> Result<usize, Violation> {
        let mut place = self.elsewhere(0);
        // The sweep waits for the archive.
        place.set((ARCHIVE_INTERVAL, "1s"));
        let restored = self.restore_at(place)?;
        let restored = restored.map_err(|error| format!("the restore is refused: {error}"))?;
        self.until_stray_serves(restored)?;
        Ok(restored)
    }

    fn until_stray_serves(&mut self, stray: usize) -> Result<(), Violation> {
        self.within(RETURN_MS_MAX, "the restored node has not started", |world| {
            world.operator.strays[stray].has_served
        })
    }

    /// The bucket does not show that an idle cluster lives. Its controller does.
    fn restore_beside_idle_node(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.client().disconnect_producers();
        self.pass(IDLE_MS)?;
        let place = self.beside(0);
        if self.has(RuleDefect::ControllersNotAsked) {
            self.cut_between(0, &[place.address]);
        }
        // The original shows whether it was refused.
        let _outcome = self.restore_at(place)?;
        self.client().set_idle(false);
        self.until_all_progress(HARM_MS)?;
        self.end()
    }

    /// The network does not show that the cluster lives. Its lease in the bucket does, which it has just renewed.
    fn restore_beside_unreachable_node(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let newest_proof = |world: &Self| {
            let bucket = lock(&world.shared.bucket);
            bucket.objects.keys().rfind(|key| key.contains("/height/")).cloned()
        };
        let before = newest_proof(self);
        self.within(RETURN_MS_MAX, "no lease is renewed", |world| newest_proof(world) != before)?;
        let Ok(restored) = self.restore_at(self.elsewhere(0))? else { return self.end() };
        self.pass(HARM_MS)?;
        self.read_from_stray(restored)?;
        Err("a restore has ended a cluster that acknowledges records".to_owned())
    }

    /// The old node wakes when the restored one serves, with requests of its clients in its sockets.
    fn restore_beside_frozen_node(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.servers[0].frozen_until_ms = u64::MAX;
        if self.has(RuleDefect::ProofNotRepeated) {
            let machine = self.servers[0].address();
            self.shared.diversions.divert(machine, KeySet::Control, self.copy_bucket());
        }
        let restored = self.restore_elsewhere()?;
        self.add_producer_of_stray(restored);
        self.servers[0].frozen_until_ms = 0;
        self.pass(HARM_MS)?;
        self.read_from_stray(restored)
    }

    fn restore_new_topic(&mut self) -> Result<(), Violation> {
        self.lose_disk_after_first_record(self.has(RuleDefect::TopicNotArchived))?;
        let restored = self.restore_elsewhere()?;
        self.read_from_stray(restored)
    }

    /// Nobody can read the records of a topic that the archive lacks. They must stay in the bucket.
    fn restore_without_topic(&mut self) -> Result<(), Violation> {
        self.lose_disk_after_first_record(true)?;
        self.restore_elsewhere()?;
        self.pass(HARM_MS)
    }

    /// Lets clients create their topic, and ends the node for good with the first acknowledgement. `loses_topic`: the
    /// archive loses its log from before the topic on.
    fn lose_disk_after_first_record(&mut self, loses_topic: bool) -> Result<(), Violation> {
        self.client().set_idle(true);
        self.start_all();
        self.until_nodes_run()?;
        self.pass(FIRST_ARCHIVE_MS)?;
        let before = self.copy_bucket();
        self.client().set_idle(false);
        self.within(RETURN_MS_MAX, "nothing is acknowledged", |world| {
            world.owner.acknowledged() > 0
        })?;
        self.servers[0].is_wanted = false;
        self.servers[0].kill(true);
        if loses_topic {
            let is_kept = |key: &str| !key.contains("/archive/") || before.get(key).is_some();
            lock(&self.shared.bucket).objects.retain(|key, _| is_kept(key));
        }
        Ok(())
    }
}

//! Half-broken brokers, wrong names and an operator's mistakes, drawn among the random faults of a cluster.
//!
//! A mistake after which another control plane may own the bucket ends the history that the checkers follow. Those are
//! only in the directed `scenarios`.

use ottla_object_io::faults::FaultRates;

use super::fault_events::Repair;
use super::lock;
use super::names::{HOME, machine};
use super::store::KeySet;
use super::world::World;
use crate::protocol::bucket::Bucket;

/// The longest time for which a broker is half broken: longer than the bound of L4.
const HALF_BROKEN_MS_MAX: u64 = 180_000;
/// The longest time with wrong names.
const WRONG_NAMES_MS_MAX: u64 = 20_000;
/// The longest life of a stray.
const STRAY_MS_MAX: u64 = 40_000;
/// No stray starts this late before the last fault. The session of one that has served ends before L1 counts.
const LAST_STRAY_MS: u64 = STRAY_MS_MAX + 15_000;

/// The ways in which one node can lose the store.
#[derive(Clone, Copy, Debug)]
pub enum StoreLoss {
    /// Its credentials are refused.
    Denied,
    /// Its requests get no response.
    Unreachable,
}

impl World {
    /// Draws the mistake of this second, with `left_ms` until the last fault.
    pub(super) fn draw_mistakes(&mut self, left_ms: u64) {
        let Some(seconds) = self.faults.more.mistake else { return };
        if self.random.below(seconds) != 0 {
            return;
        }
        let first = self.layout.first_broker();
        let broker = first + self.random.below((self.servers.len() - first) as u64) as usize;
        match self.random.below(9) {
            kind @ (0 | 1) => {
                self.lose_store(broker, [StoreLoss::Denied, StoreLoss::Unreachable][kind as usize]);
                self.repair_within(HALF_BROKEN_MS_MAX, Repair::EndOutage);
            }
            2 => {
                self.lose_controllers(broker);
                self.repair_within(HALF_BROKEN_MS_MAX, Repair::HealNetwork);
            }
            3 | 4 => self.draw_wrong_names(),
            _ if left_ms < LAST_STRAY_MS || !self.operator.strays.is_empty() => {}
            kind => {
                match kind {
                    5 => drop(self.start_twin(broker)),
                    6 => drop(self.start_with_other_bucket(KeySet::All, Bucket::default())),
                    7 => {
                        let copy = lock(&self.shared.bucket).copy();
                        self.start_with_other_bucket(KeySet::All, copy);
                    }
                    _ => self.start_older_clone(),
                }
                self.repair_within(STRAY_MS_MAX, Repair::EndStrays);
            }
        }
    }

    /// One node loses the store, until the end of an outage.
    pub(super) fn lose_store(&mut self, at: usize, loss: StoreLoss) {
        self.count_fault("store lost for one node");
        self.servers[at].store.set_rates(match loss {
            StoreLoss::Denied => FaultRates { denied: 1.0, ..self.faults.store },
            StoreLoss::Unreachable => FaultRates { silent: 1.0, ..self.faults.store },
        });
        self.progress.without_store.insert(at);
    }

    /// A broker loses its way to the controllers, and still reaches clients and other brokers.
    pub(super) fn lose_controllers(&mut self, broker: usize) {
        self.count_fault("broker without controllers");
        let controllers = self.layout.servers.iter().filter(|place| place.is_controller);
        self.cut_between(broker, &controllers.map(|place| place.address).collect::<Vec<_>>());
    }

    /// Lets some names lead to another node, to a machine without one, or nowhere. Their nodes restart, as pods do
    /// that move, so that callers resolve the names.
    fn draw_wrong_names(&mut self) {
        self.count_fault("wrong names");
        let (random, nodes) = (self.random.clone(), self.servers.len());
        for at in (0..nodes).filter(|_| random.chance(0.4)) {
            let other = self.servers[random.below(nodes as u64) as usize].address();
            let answers = [Some(other), Some(other), Some(machine(HOME, 9, 9)), None];
            let answer = answers[random.below(answers.len() as u64) as usize];
            self.shared.network.mislead(self.servers[at].address(), answer);
            if self.servers[at].is_up() {
                self.servers[at].kill(false);
                self.repair_within(2_000, Repair::Start(at));
            }
        }
        self.repair_within(WRONG_NAMES_MS_MAX, Repair::CorrectNames);
    }
}

//! The loss of all controllers' disks. An operator stops what is left, rebuilds one controller from the
//! bucket, and starts all nodes again.
//!
//! The restored cluster has every acknowledged record of its topics, each producer's in order. Other changes of
//! the last second can be lost, and records of several brokers can be in another order than before:
//! see [`NodeChecker::expect_restored`](super::node_checker::NodeChecker::expect_restored).

use std::sync::{Arc, Mutex};

use super::fault_events::Repair;
use super::lock;
use super::process::Process;
use super::world::World;

/// A run of `ottla controller restore`.
pub struct Restore {
    pub process: Process,
    /// `None` while it runs.
    pub outcome: Arc<Mutex<Option<Result<(), String>>>>,
}

/// The events that show the order of a restore: the kill of a broker and the loss of all disks, and the time before the
/// loss that the archive lacks.
const BROKER_KILLED_AT_MS: u64 = 10_000;
const DISKS_LOST_AT_MS: u64 = 15_000;
const MISSING_ARCHIVE_MS: i64 = 8_000;

/// The controller that is rebuilt.
const REBUILT: usize = 0;

fn is_of_archive(key: &str) -> bool {
    key.contains("/archive/")
}

impl World {
    /// Stops all nodes, and begins a restore. Nothing else starts a node before its end.
    pub(super) fn lose_all_disks(&mut self) {
        if !lock(&self.shared.bucket).objects.keys().any(|key| is_of_archive(key)) {
            // The cluster is new, or the store has failed since it was: a restore would refuse, and say so.
            return;
        }
        self.count_fault("loss of all disks");
        self.expect_loss_in_ledger();
        self.servers
            .iter_mut()
            .filter(|server| server.is_up())
            .for_each(|server| server.kill(true));
        self.end_strays();
        // Old responses arrive now, or never: the checker compares the next ones with the restored history.
        self.repair(Repair::HealNetwork);
        for server in &mut self.servers {
            server.replace_disk();
            self.checker.forget_disk(server.address());
        }
        self.operator.restore = Some(self.servers[REBUILT].start_restore(self.now_ms));
    }

    /// Lets producers change their broker in a time that the archive lacks. Only they show the order between the objects
    /// of brokers, and in the second that an archive usually lacks there are few of them.
    pub(super) fn show_order_of_restore(&mut self) {
        if self.now_ms == BROKER_KILLED_AT_MS {
            self.servers[self.layout.first_broker()].kill(false);
        } else if self.now_ms == DISKS_LOST_AT_MS {
            self.lose_all_disks();
            let mut bucket = lock(&self.shared.bucket);
            let until_ms = bucket.now_ms - MISSING_ARCHIVE_MS;
            bucket
                .objects
                .retain(|key, (_, written_ms)| !is_of_archive(key) || *written_ms < until_ms);
        }
    }

    /// Runs the restore's turn, if there is one. It is repeated until it succeeds.
    pub(super) fn restore_disks(&mut self) {
        let Some(Restore { process, outcome }) = &self.operator.restore else { return };
        process.run_turn(self.turns.ms, self.now_ms);
        let Some(outcome) = lock(outcome).take() else { return };
        self.operator.restore = None;
        match outcome {
            Ok(()) => {
                self.shared.trace.note(format_args!("restored"));
                self.checker.expect_restored();
                self.client().expect_restored();
                self.start_all();
                // The rebuilt controller votes alone.
                self.change_members();
            }
            Err(error) => {
                self.count_fault("restore repeated");
                self.shared.trace.note(format_args!("restore: {error}"));
                self.operator.error = Some(error);
                self.servers[REBUILT].replace_disk();
                self.operator.restore = Some(self.servers[REBUILT].start_restore(self.now_ms));
            }
        }
    }
}

//! Transactions as actors: workers write the ledger, and an auditor reads its committed records.
//!
//! A worker takes numbered steps, each in one transaction: a record in every partition of the ledger, and the next step as
//! its group's offset. It commits, aborts or abandons the transaction, and after any error it resumes from that offset.
//! An end without a response is repeated at another broker, and the worker continues there.
//! Exactly once means that each partition shows each step once ([`history`]).

mod auditor;
mod history;
mod worker;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::client_zone::ClientZone;
use super::lock;
use super::world::World;
use crate::protocol::checker::Violation;
use auditor::Auditor;
use history::History;
use worker::Worker;

/// The topic of the workers.
const LEDGER: &str = "ledger";
/// T3: an abandoned transaction is aborted in this time without faults: its time-out at half of real speed, and an
/// election.
const ABORTED_MS_MAX: u64 = 2 * worker::TIMEOUT_MS as u64 + 20_000;
/// A loss of all disks costs the commits of this time at most: the bound on the archive's lag under two leaders.
const LOSS_MS_MAX: i64 = 25_000;

/// The history that workers and auditors share.
#[derive(Clone, Debug, Default)]
pub struct Ledger(Arc<Mutex<History>>);

impl World {
    /// Starts workers, spread over the zones, and an auditor. Workers with odd numbers follow KIP-890.
    pub(super) fn start_ledger(&mut self, workers: u64) {
        self.start_ledger_with_timeout(workers, worker::TIMEOUT_MS);
    }

    /// The same with another time-out of transactions.
    pub(super) fn start_ledger_with_timeout(&mut self, workers: u64, timeout_ms: i32) {
        let ledger = self.operator.ledger.insert(Ledger::default());
        for (number, ClientZone { process, client }) in (0..workers).zip(self.zones.iter().cycle())
        {
            process.spawn(
                Worker { client: client.clone(), ledger: ledger.clone(), number, timeout_ms }.run(),
            );
        }
        let ClientZone { process, client } = &self.zones[self.zones.len() - 1];
        process.spawn(Auditor::new(client.clone(), ledger.clone()).run());
    }

    /// Workers do not close the connections of the requests that they give up.
    pub(super) fn keep_connections_open(&self) {
        if let Some(ledger) = &self.operator.ledger {
            lock(&ledger.0).left_open = Some(Vec::new());
        }
    }

    /// The transaction that follows a repeated end stays open for this long, and is aborted.
    pub(super) fn abort_after_retry(&self, open_for: Duration) {
        if let Some(ledger) = &self.operator.ledger {
            lock(&ledger.0).abort_after_retry = Some(open_for);
        }
    }

    /// The broker to which a worker has sent a commit since the last call.
    pub(super) fn take_commit_in_flight(&self) -> Option<SocketAddr> {
        lock(&self.operator.ledger.as_ref()?.0).commit_sent_to.take()
    }

    /// Fails when an auditor has found a broken promise.
    pub(super) fn check_ledger(&self) -> Result<(), Violation> {
        let found =
            self.operator.ledger.as_ref().and_then(|ledger| lock(&ledger.0).violation.clone());
        found.map_or(Ok(()), Err)
    }

    /// All disks are lost now.
    pub(super) fn expect_loss_in_ledger(&self) {
        if let Some(ledger) = &self.operator.ledger {
            let now = self.clock.now().0;
            lock(&ledger.0).expect_loss(now - LOSS_MS_MAX..=now);
        }
    }

    /// Reads the whole ledger after its workers have stopped.
    pub(super) fn audit_ledger(&mut self) -> Result<(), Violation> {
        let Some(ledger) = self.operator.ledger.clone() else { return Ok(()) };
        let ClientZone { process, client } = &self.zones[0];
        process.spawn(Auditor::new(client.clone(), ledger.clone()).run_to_end());
        let deadline_ms = self.now_ms + ABORTED_MS_MAX;
        while !lock(&ledger.0).is_audited {
            if self.now_ms > deadline_ms {
                return Err(format!("T3: a transaction is still open after {ABORTED_MS_MAX} ms"));
            }
            self.turn()?;
        }
        let (committed, all) = lock(&ledger.0).counts();
        self.fault_counts.add("transactions committed", committed);
        self.fault_counts.add("transactions not committed", all - committed);
        ["T1", "T2", "T3"].into_iter().for_each(|promise| self.checker.count(promise));
        self.check_ledger()
    }

    /// The number of acknowledged commits.
    pub(super) fn committed_transactions(&self) -> u64 {
        self.operator.ledger.as_ref().map_or(0, |ledger| lock(&ledger.0).counts().0)
    }
}

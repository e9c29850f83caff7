//! Addresses at which another node answers than the expected one: their lines in the log, and their fault.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::{BrokerId, HostPort};
use ottla_telemetry::{FaultKind, Metrics};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::WRONG_NODE_REPORTED;

/// Who has answered in place of an expected node.
#[derive(Clone, Copy, Debug)]
struct WrongAnswer {
    found: BrokerId,
    at: Instant,
    /// A call needed the expected node. Otherwise only the list of controllers names it, and may be outdated.
    is_fault: bool,
}

type WrongAnswers = BTreeMap<(HostPort, BrokerId), WrongAnswer>;

/// See the module. An entry lasts until the expected node answers, or for [`WRONG_NODE_REPORTED`].
#[derive(Debug)]
pub(crate) struct WrongNodes {
    metrics: Arc<Metrics>,
    answers: Mutex<WrongAnswers>,
}

impl WrongNodes {
    pub fn new(metrics: Arc<Metrics>) -> Self {
        Self { metrics, answers: Mutex::default() }
    }

    /// Records who has answered at the address of `expected`. Logs only a change.
    pub fn answered(
        &self,
        address: &HostPort,
        expected: BrokerId,
        found: BrokerId,
        is_fault: bool,
    ) {
        let mut answers = self.answers.lock();
        let key = (address.clone(), expected);
        let before = answers.remove(&key);
        if found != expected {
            if before.is_none_or(|before| before.found != found) {
                tracing::warn!(
                    %address, expected = expected.0, found = found.0,
                    "another node answers at the address of a peer; resolving its name again. If \
                     this lasts, check DNS and node.controllers"
                );
            }
            let is_fault = is_fault || before.is_some_and(|before| before.is_fault);
            answers.insert(key, WrongAnswer { found, at: Instant::now(), is_fault });
        } else if before.is_some() {
            tracing::info!(%address, node = expected.0, "the expected node answers again");
        } else {
            return;
        }
        self.report(&answers);
    }

    /// Forgets the addresses that nobody has tried for a while.
    pub fn forget_old(&self) {
        let mut answers = self.answers.lock();
        answers.retain(|_, answer| answer.at.elapsed() < WRONG_NODE_REPORTED);
        self.report(&answers);
    }

    fn report(&self, answers: &WrongAnswers) {
        let faults = &self.metrics.faults;
        match answers.iter().find(|(_, answer)| answer.is_fault) {
            Some(((address, expected), WrongAnswer { found, .. })) => faults.begin(
                FaultKind::WrongNode,
                format_args!("node {found} answers at {address} in place of node {expected}"),
            ),
            None => faults.end(FaultKind::WrongNode),
        }
    }
}

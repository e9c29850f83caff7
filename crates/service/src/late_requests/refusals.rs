//! Notices that a broker refuses most changes, whatever the reason.
//!
//! A *refusal* is an error that asks the client to try again, such as a time-out. Only changes count: a broker that
//! stores nothing still answers many fetches. A window of time is bad if most changes in it were refused, and most
//! clients had more refusals than successes. So a single client cannot make a broker look broken to the others.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_env::delay;
use ottla_model::ClientKey;
use ottla_telemetry::{FaultKind, Faults};
use parking_lot::Mutex;

use super::limits::{BAD_WINDOWS_MIN, METERED_CLIENTS_MAX, REFUSAL_WINDOW};

/// The answer to a request that changes something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeOutcome {
    /// A success, or an error of the request itself.
    Decided,
    /// The client has to try again.
    Refused,
}

/// See the module.
#[derive(Debug, Default)]
pub struct RefusalMeter(Mutex<Windows>);

#[derive(Debug, Default)]
struct Windows {
    /// The outcomes of the present window. Further clients share [`ClientKey::NONE`].
    of_clients: BTreeMap<ClientKey, RefusalCounts>,
    /// The outcomes of all time.
    total: RefusalCounts,
    /// The bad windows in a row.
    bad: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct RefusalCounts {
    all: u64,
    refused: u64,
}

impl RefusalCounts {
    fn add(&mut self, outcome: ChangeOutcome) {
        self.all += 1;
        self.refused += u64::from(outcome == ChangeOutcome::Refused);
    }

    fn since(self, earlier: Self) -> Self {
        Self { all: self.all - earlier.all, refused: self.refused - earlier.refused }
    }

    fn are_mostly_refused(self) -> bool {
        2 * self.refused > self.all
    }
}

impl RefusalMeter {
    /// Counts one response.
    pub fn note(&self, client: ClientKey, outcome: ChangeOutcome) {
        let Windows { of_clients, total, .. } = &mut *self.0.lock();
        let has_room = of_clients.len() < METERED_CLIENTS_MAX || of_clients.contains_key(&client);
        of_clients.entry(if has_room { client } else { ClientKey::NONE }).or_default().add(outcome);
        total.add(outcome);
    }

    /// Whether the last window was bad.
    pub(crate) fn is_refusing(&self) -> bool {
        self.0.lock().bad > 0
    }

    /// Whether the refusals have lasted longer than those of an election.
    pub(crate) fn is_lasting(&self) -> bool {
        self.0.lock().bad >= BAD_WINDOWS_MIN
    }

    /// Whether most changes of the coming time are refused.
    pub(crate) async fn continue_for(&self, time: Duration) -> bool {
        let before = self.0.lock().total;
        delay(time).await;
        self.0.lock().total.since(before).are_mostly_refused()
    }

    /// Ends each window, and reports lasting refusals. Never returns.
    pub(crate) async fn report_to(&self, faults: &Faults) {
        loop {
            let before = self.0.lock().total;
            delay(REFUSAL_WINDOW).await;
            let RefusalCounts { all, refused } = self.end_window(before);
            if !self.is_lasting() {
                faults.end(FaultKind::RefusesRequests);
                continue;
            }
            let detail = format_args!("{refused} of its last {all} changes got a retriable error");
            faults.begin(FaultKind::RefusesRequests, detail);
        }
    }

    fn end_window(&self, before: RefusalCounts) -> RefusalCounts {
        let mut windows = self.0.lock();
        let counts = windows.total.since(before);
        let clients = std::mem::take(&mut windows.of_clients);
        let refused_clients = clients.values().filter(|own| own.are_mostly_refused()).count();
        let is_bad = counts.are_mostly_refused() && 2 * refused_clients > clients.len();
        windows.bad = if is_bad { windows.bad.saturating_add(1) } else { 0 };
        counts
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::ChangeOutcome::{Decided, Refused};
    use super::*;

    /// Whether a window is bad in which each client has had a number of one outcome.
    fn is_bad(clients: &[(u32, ChangeOutcome)]) -> bool {
        let meter = RefusalMeter::default();
        for (address, (count, outcome)) in (1..).zip(clients) {
            let client = ClientKey::of_address(Ipv4Addr::from_bits(address).into());
            (0..*count).for_each(|_| meter.note(client, *outcome));
        }
        assert!(meter.0.lock().of_clients.len() <= METERED_CLIENTS_MAX + 1);
        meter.end_window(RefusalCounts::default());
        meter.is_refusing()
    }

    #[test]
    fn a_window_is_bad_only_for_most_changes_of_most_clients() {
        assert!(!is_bad(&[]));
        assert!(is_bad(&[(1, Refused)]));
        assert!(is_bad(&[(5, Refused), (5, Refused), (9, Decided)]));
        assert!(!is_bad(&[(5, Refused), (5, Refused), (10, Decided)]));
        assert!(!is_bad(&[(1_000, Refused), (1, Decided)]), "one client makes no fault");
        assert!(is_bad(&[(1, Refused); 3 * METERED_CLIENTS_MAX]));
    }
}

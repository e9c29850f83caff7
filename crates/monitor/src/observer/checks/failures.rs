//! Checks of the errors and throttles that clients keep getting.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ottla_model::printable;

use crate::client_failure::ClientFailure;
use crate::health::Finding;
use crate::observer::Observation;

pub(super) fn failing_clients(seen: &Observation) -> Vec<Finding> {
    by_client(seen, "client_failing", |failure| {
        !failure.is_throttle() && !failure.is_of_dead_letters() && !failure.is_of_unready_group()
    })
}

pub(super) fn throttled_clients(seen: &Observation) -> Vec<Finding> {
    by_client(seen, "client_throttled", ClientFailure::is_throttle)
}

/// The failures of all brokers.
pub(super) fn failures(seen: &Observation) -> impl Iterator<Item = &ClientFailure> {
    seen.activities.values().flat_map(|activity| &activity.failures)
}

/// A finding for each user and cause, so that a hundred instances of one application do not hide another one.
fn by_client(seen: &Observation, id: &str, is_wanted: fn(&ClientFailure) -> bool) -> Vec<Finding> {
    let mut alike: BTreeMap<[&str; 4], Vec<&ClientFailure>> = BTreeMap::new();
    for failure in failures(seen).filter(|failure| is_wanted(failure)) {
        // A client with a name is one application. The names of instances often end with a number or an id.
        let application = failure.client_id.split(|one: char| one.is_ascii_digit()).next();
        let key = [&failure.cause, &failure.user, application.unwrap_or_default(), &failure.error];
        alike.entry(key).or_default().push(failure);
    }
    let mut alike: Vec<_> = alike.into_values().collect();
    alike.sort_by_key(|failures| Reverse(failures.iter().map(|one| one.seconds).max()));
    alike.iter().map(|failures| finding(id, failures)).collect()
}

fn finding(id: &str, failures: &[&ClientFailure]) -> Finding {
    let first = failures[0];
    let is_alone = failures.iter().all(|failure| failure.client() == first.client());
    let others = if is_alone { "" } else { ", like others" };
    let message = format!("{}{others}: {}", first.client(), first.cause);
    let evidence = failures.iter().map(|failure| {
        let ClientFailure { broker, count, seconds, detail, .. } = failure;
        let client = if is_alone { String::new() } else { format!("{}: ", failure.client()) };
        let colon = if detail.is_empty() { "" } else { ": " };
        format!(
            "{client}{}, {count} times in {seconds} s at broker {broker}{colon}{}",
            failure.summary(),
            printable(detail)
        )
    });
    Finding::new(id, None, message, &first.remedy)
        .with_evidence(evidence)
        .with_command(first.command())
}

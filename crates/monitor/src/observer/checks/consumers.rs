//! Checks of groups and transactions.

use std::cmp::Reverse;

use ottla_model::{quoted, shell_word};

use crate::health::Finding;
use crate::limits::FINDINGS_PER_ID_MAX;
use crate::observer::groups::ObservedGroup;
use crate::observer::{Observation, ObserverOptions, seconds_since};

pub(super) fn stuck_transactions(seen: &Observation, options: &ObserverOptions) -> Vec<Finding> {
    let aged = seen
        .transactions
        .iter()
        .map(|open| (seconds_since(Some(open.started.0), seen.time_ms), open));
    let mut stuck: Vec<_> =
        aged.filter(|(age, _)| age.unsigned_abs() >= options.transaction_time.as_secs()).collect();
    stuck.sort_by_key(|(age, _)| Reverse(*age));
    let found = stuck.into_iter().take(FINDINGS_PER_ID_MAX).map(|(age, open)| {
        let id = open.id.as_str();
        let message = format!("the transaction of {} has been open for {age} s", quoted(id));
        let left = (i64::from(open.timeout_ms) / 1_000 - age).max(0);
        let evidence =
            format!("read_committed consumers of its partitions wait for up to {left} s more");
        let remedy =
            "restart its producer, or abort the transaction; a Flink sink loses aborted records";
        Finding::new("transaction_stuck", None, message, remedy)
            .with_evidence([evidence])
            .with_command(command("txn abort", id, "txn list --open"))
            .naming_transactional_id(Some(id))
    });
    found.collect()
}

pub(super) fn stalled_groups(seen: &Observation) -> Vec<Finding> {
    let worst_lag = |group: &ObservedGroup| {
        group.figures.topics.iter().filter(|one| one.is_stalled).map(|one| one.lag).max()
    };
    let mut stalled: Vec<_> =
        seen.groups.by_id.values().filter_map(|group| Some((worst_lag(group)?, group))).collect();
    stalled.sort_by_key(|(lag, group)| Reverse((group.figures.members > 0, *lag)));
    stalled.into_iter().take(FINDINGS_PER_ID_MAX).map(|(_, group)| stalled_group(group)).collect()
}

fn stalled_group(group: &ObservedGroup) -> Finding {
    let evidence = group.topics().flat_map(|(lag, offsets)| {
        offsets.iter().filter_map(|one| {
            let (seconds, at) = (one.stalled_seconds?, one.surveyed);
            Some(format!(
                "topic {}, partition {}: at offset {} for {seconds} s, {} records behind",
                lag.topic,
                at.partition.index.0,
                at.committed.0,
                at.lag()
            ))
        })
    });
    let (problem, remedy) = match group.figures.members {
        0 => ("has no members while records arrive", "start its consumers, or delete the group"),
        _ => (
            "commits no offsets while records wait",
            "restart its consumers, or skip the record at which they fail",
        ),
    };
    let id = &group.figures.id;
    Finding::new("group_stalled", None, format!("group {} {problem}", quoted(id)), remedy)
        .with_evidence(evidence)
        .with_command(command("group lag", id, "group list"))
}

/// A command about a name that a client has chosen: one word, and never a flag. `listing` stands in for a name that
/// no quoting keeps whole in all shells.
fn command(words: &str, name: &str, listing: &str) -> String {
    match shell_word(name) {
        Some(word) => {
            format!("ottla {words} {}{word}", if name.starts_with('-') { "-- " } else { "" })
        }
        None => format!("ottla {listing}"),
    }
}

//! Checks of the activity of one node.

use crate::activity::NodeActivity;
use crate::health::Finding;
use crate::observer::Observation;

/// The usage of the metadata's memory from which producers are slowed.
const STATE_USAGE_MAX: f64 = 0.8;

/// The share of retried requests that a healthy store stays below.
const RETRY_SHARE_MAX: f64 = 0.1;

/// Fewer events in one activity prove nothing.
const EVENTS_MIN: u64 = 10;

/// The median of an fsync. Every commit waits for one.
const FSYNC_SECONDS_MAX: f64 = 0.25;

/// A loss of staged records is reported for a day.
const LOSS_REPORTED_SECONDS: f64 = 86_400.0;

pub(super) fn each(
    seen: &Observation,
    check: fn(i32, &NodeActivity) -> Option<Finding>,
) -> Vec<Finding> {
    seen.activities.iter().filter_map(|(node, activity)| check(*node, activity)).collect()
}

pub(super) fn metadata_memory(node: i32, activity: &NodeActivity) -> Option<Finding> {
    let usage = activity.value("state_usage");
    (usage >= STATE_USAGE_MAX).then(|| {
        let message =
            format!("the metadata takes {:.0} % of its memory on controller {node}", usage * 100.0);
        Finding::new(
            "metadata_memory",
            Some(node),
            message,
            "add compactors, or give the controllers more memory",
        )
    })
}

pub(super) fn moves(_: i32, activity: &NodeActivity) -> Option<Finding> {
    let seconds = activity.value("inline_backlog");
    (seconds >= 60.0).then(|| {
        let message = format!(
            "inline records and markers have waited {seconds:.0} s for their move into objects"
        );
        let remedy =
            "start a node with the role compactor, or restore its access to the object store";
        Finding::new("moves_behind", None, message, remedy)
    })
}

pub(super) fn failing_journal(node: i32, activity: &NodeActivity) -> Option<Finding> {
    (activity.value("journal_failing") > 0.0).then(|| {
        let message = format!("the journal of controller {node} takes no records, so the inline records of its zone cross more zones");
        let remedy = "keep more than 1 GiB free on its disk; its log names the error";
        Finding::new("journal_failing", Some(node), message, remedy)
    })
}

pub(super) fn lost_staged_records(seen: &Observation) -> Vec<Finding> {
    let check = |(node, activity): (&i32, &NodeActivity)| {
        let age = seen.time_ms as f64 / 1e3 - activity.values.get("staged_loss")?;
        (age < LOSS_REPORTED_SECONDS).then(|| {
            let message = format!("controller {node} has found acknowledged records in no journal, {:.0} s ago; their offsets are empty", age.max(0.0));
            let remedy = "search its log for \"an acknowledged batch is lost\", and produce those records again";
            Finding::new("staged_records_lost", Some(*node), message, remedy)
        })
    };
    seen.activities.iter().filter_map(check).collect()
}

pub(super) fn canary(node: i32, activity: &NodeActivity) -> Option<Finding> {
    let failures = activity.value("canary_failures");
    (failures >= 2.0).then(|| {
        let message = format!("the canary of broker {node} has failed {failures} times in a row");
        Finding::new(
            "canary_failing",
            Some(node),
            message,
            "fix the other findings, or read this broker's log",
        )
    })
}

pub(super) fn store_errors(node: i32, activity: &NodeActivity) -> Option<Finding> {
    let requests: f64 = ["store.put", "store.get", "store.list", "store.delete"]
        .map(|key| activity.value(key))
        .iter()
        .sum();
    let retries = activity.value("store_retries");
    (retries * activity.seconds >= EVENTS_MIN as f64 && retries > requests * RETRY_SHARE_MAX).then(
        || {
            let message = format!(
                "node {node} retries {retries:.1} of {requests:.1} requests per second to the store"
            );
            Finding::new(
                "store_errors",
                Some(node),
                message,
                "check the store's request limits and its status",
            )
        },
    )
}

pub(super) fn slow_disk(node: i32, activity: &NodeActivity) -> Option<Finding> {
    let median =
        activity.latencies.get("fsync").filter(|all| all.count() >= EVENTS_MIN)?.quantile(0.5)?;
    (median > FSYNC_SECONDS_MAX).then(|| {
        let message = format!("an fsync takes {:.0} ms on controller {node}", median * 1_000.0);
        Finding::new("disk_slow", Some(node), message, "give it a faster volume, or one of its own")
    })
}

pub(super) fn unreadable_objects(node: i32, activity: &NodeActivity) -> Option<Finding> {
    let count = activity.value("skipped_objects");
    (count > 0.0).then(|| {
        let message = format!("compactor {node} skips objects that it could not read: {count}");
        Finding::new(
            "objects_unreadable",
            Some(node),
            message,
            "find them, and put them back from a copy",
        )
    })
}

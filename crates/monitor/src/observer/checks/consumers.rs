//! Checks of groups and transactions.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ottla_model::{printable, quoted};

use super::failures::failures;
use crate::activity::MemberChanges;
use crate::client_failure::ClientFailure;
use crate::health::Finding;
use crate::limits::FINDINGS_PER_ID_MAX;
use crate::observer::commands::command;
use crate::observer::groups::ObservedGroup;
use crate::observer::{LagPoint, Observation, ObserverOptions, seconds_since};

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
            .with_evidence([evidence].into_iter().chain(waiting_groups(seen)))
            .with_command(command("txn abort", id, "txn list --open"))
            .naming_transactional_id(Some(id))
    });
    found.collect()
}

/// A line for each running group that has read all records before an open transaction.
fn waiting_groups(seen: &Observation) -> impl Iterator<Item = String> {
    let running = seen.groups.by_id.values().filter(|group| group.figures.members > 0);
    running.filter_map(|group| {
        let (lag, offset) = group.topics().find_map(|(lag, offsets)| {
            Some((lag, offsets.iter().find(|offset| offset.is_behind_transaction)?))
        })?;
        Some(format!(
            "group {} waits for an open transaction in topic {}, partition {}",
            quoted(&group.figures.id),
            lag.topic,
            offset.surveyed.partition.index.0
        ))
    })
}

/// Streams groups whose members keep getting a status instead of tasks.
pub(super) fn unready_groups(seen: &Observation) -> Vec<Finding> {
    let found = unready_by_group(seen).into_iter().map(|(id, failure)| {
        let message = format!("streams group {} runs no task: {}", quoted(id), failure.cause);
        let evidence = format!("for {} s: {}", failure.seconds, printable(&failure.detail));
        Finding::new("streams_group_not_ready", None, message, &failure.remedy)
            .with_evidence([evidence])
            .with_command(command("group describe", id, "group list"))
    });
    found.take(FINDINGS_PER_ID_MAX).collect()
}

/// The failure of one member for each such group.
fn unready_by_group(seen: &Observation) -> BTreeMap<&str, &ClientFailure> {
    let unready = failures(seen).filter(|failure| failure.is_of_unready_group());
    unready.map(|failure| (failure.resource.as_str(), failure)).collect()
}

pub(super) fn unstable_groups(seen: &Observation) -> Vec<Finding> {
    let is_ignored = |id: &str| seen.groups.by_id.get(id).is_some_and(|group| group.is_ignored);
    let reported = seen.activities.values().flat_map(|activity| &activity.unstable_groups);
    let mut unstable: Vec<_> = reported.filter(|changes| !is_ignored(&changes.group)).collect();
    unstable.sort_by_key(|changes| Reverse(changes.rebalances));
    unstable.into_iter().map(unstable_group).collect()
}

fn unstable_group(changes: &MemberChanges) -> Finding {
    let MemberChanges { group, rebalances, joined, left, evicted, seconds, .. } = changes;
    let (problem, remedy) = if evicted > left {
        (
            "keeps losing members that time out",
            "find out why they crash or stand still, or raise session.timeout.ms",
        )
    } else if *left > 0 {
        (
            "keeps rebalancing, because members leave and join",
            "unless this is a rolling update, stop their restarts; if they poll too seldom, lower \
             max.poll.records or raise max.poll.interval.ms",
        )
    } else {
        ("keeps rebalancing", "give all members the same, stable subscription")
    };
    let evidence = format!(
        "{rebalances} rebalances in {seconds} s: {joined} members joined, {left} left, {evicted} timed out"
    );
    Finding::new("group_unstable", None, format!("group {} {problem}", quoted(group)), remedy)
        .with_evidence([evidence])
        .with_command(command("group describe", group, "group list"))
}

pub(super) fn overtaken_groups(seen: &Observation) -> Vec<Finding> {
    let watched = seen.groups.by_id.values().filter(|group| !group.is_ignored);
    let found = watched.filter_map(|group| {
        let offset = group.loss?.offset;
        let topic = seen.topics.names.get(&offset.partition.topic)?;
        let id = &group.figures.id;
        let message = format!("records were deleted before group {} committed them", quoted(id));
        let evidence = format!(
            "topic {topic}, partition {}: it was at offset {} when the log began at {}",
            offset.partition.index.0, offset.committed.0, offset.bounds.log_start.0
        );
        let remedy = "lengthen the topic's retention, and start or add consumers; deleted records \
                      do not return";
        Some(
            Finding::new("group_loses_records", None, message, remedy)
                .with_evidence([evidence])
                .with_command(command("group lag", id, "group list")),
        )
    });
    found.take(FINDINGS_PER_ID_MAX).collect()
}

/// Groups that commit, and whose lag grows all the same.
pub(super) fn slow_groups(seen: &Observation, options: &ObserverOptions) -> Vec<Finding> {
    let is_running = |group: &&ObservedGroup| {
        let is_held = group.topics().any(|(lag, offsets)| {
            lag.is_stalled || offsets.iter().any(|offset| offset.is_behind_transaction)
        });
        group.figures.members > 0 && !group.is_ignored && !is_held
    };
    let period_ms = i64::try_from(options.stall_time.as_millis()).unwrap_or(i64::MAX).max(1);
    let found = seen.groups.by_id.values().filter(is_running).filter_map(|group| {
        let (first, last) = lasting_growth(group, period_ms)?;
        let id = &group.figures.id;
        let message = format!("group {} reads more slowly than records arrive", quoted(id));
        let growth = format!(
            "its lag has grown from {} to {} records in {} s; the oldest is {} s old",
            first.lag,
            last.lag,
            (last.time - first.time) / 1_000,
            last.lag_seconds
        );
        let offsets = group.topics().flat_map(|(lag, all)| all.iter().map(move |one| (lag, one)));
        let (lag, worst) = offsets.max_by_key(|(_, offset)| offset.lag())?;
        let index = worst.surveyed.partition.index.0;
        let place = format!("topic {}, partition {index}: {} of them", lag.topic, worst.lag());
        let remedy = "speed up its consumers, or add some; a partition has only one of them";
        Some(
            Finding::new("group_falling_behind", None, message, remedy)
                .with_evidence([growth, place])
                .with_command(command("group lag", id, "group list")),
        )
    });
    found.take(FINDINGS_PER_ID_MAX).collect()
}

/// The first and the last point of three periods, if the least lag of each is higher than that of the one before. The
/// least is compared, because lag rises between any two commits.
fn lasting_growth(group: &ObservedGroup, period_ms: i64) -> Option<(LagPoint, LagPoint)> {
    let last = *group.history.back()?;
    let lowest = |periods_ago: i64| {
        let points = group.history.iter();
        let within = points.filter(|point| (last.time - point.time) / period_ms == periods_ago);
        within.min_by_key(|point| point.lag).copied()
    };
    let [oldest, middle, latest] = [lowest(2)?, lowest(1)?, lowest(0)?];
    let has_grown = oldest.lag < middle.lag && middle.lag < latest.lag;
    let is_late = latest.lag_seconds > oldest.lag_seconds
        && latest.lag_seconds.saturating_mul(1_000) >= period_ms;
    (has_grown && is_late).then_some((oldest, last))
}

pub(super) fn hot_partitions(seen: &Observation, options: &ObserverOptions) -> Vec<Finding> {
    let found = seen.topics.hot_partitions.iter().filter_map(|(topic, hot)| {
        let seconds = seconds_since(Some(hot.since_ms), seen.time_ms);
        let message = format!(
            "partition {} of topic {topic} gets {:.0} % of its records",
            hot.index,
            hot.share * 100.0
        );
        let evidence = format!("{:.0} records per second, for {seconds} s", hot.records_per_second);
        let remedy = "give its producers keys that vary more, or no fixed partition; records with \
                      different keys have no order";
        (seconds.unsigned_abs() >= options.stall_time.as_secs()).then(|| {
            Finding::new("hot_partition", None, message, remedy)
                .with_evidence([evidence])
                .with_command(command("topic describe", topic, "topic list"))
        })
    });
    found.take(FINDINGS_PER_ID_MAX).collect()
}

pub(super) fn stalled_groups(seen: &Observation) -> Vec<Finding> {
    let worst_lag = |group: &ObservedGroup| {
        group.figures.topics.iter().filter(|one| one.is_stalled).map(|one| one.lag).max()
    };
    let mut stalled: Vec<_> =
        seen.groups.by_id.values().filter_map(|group| Some((worst_lag(group)?, group))).collect();
    // A restart of its members does not help a group that is not ready.
    let unready = unready_by_group(seen);
    stalled.retain(|(_, group)| !unready.contains_key(group.figures.id.as_str()));
    stalled.sort_by_key(|(lag, group)| Reverse((group.figures.members > 0, *lag)));
    stalled
        .into_iter()
        .take(FINDINGS_PER_ID_MAX)
        .map(|(_, group)| stalled_group(seen, group))
        .collect()
}

/// Groups that commit in some partitions of a topic, and never in another one that gets records.
pub(super) fn groups_with_unread_partitions(seen: &Observation) -> Vec<Finding> {
    let is_stalled = |group: &ObservedGroup| group.figures.topics.iter().any(|one| one.is_stalled);
    let found = seen.groups.by_id.values().filter(|group| !is_stalled(group)).filter_map(|group| {
        let waiting = group.unread.iter().filter_map(|one| {
            Some(format!(
                "topic {}, partition {}: records have arrived for {} s",
                seen.topics.names.get(&one.partition.topic)?,
                one.partition.index.0,
                one.stalled_seconds?
            ))
        });
        let evidence: Vec<String> = waiting.collect();
        let id = &group.figures.id;
        let message = format!("group {} has never committed in a partition", quoted(id));
        let remedy = "assign the partition to a consumer, and start at its earliest offset";
        (!evidence.is_empty()).then(|| {
            Finding::new("group_stalled", None, message, remedy)
                .with_evidence(evidence)
                .with_command(command("group lag", id, "group list"))
        })
    });
    found.take(FINDINGS_PER_ID_MAX).collect()
}

fn stalled_group(seen: &Observation, group: &ObservedGroup) -> Finding {
    let id = &group.figures.id;
    let of_letters = failures(seen).filter(|one| one.is_of_dead_letters() && one.resource == *id);
    let reasons = of_letters.map(|failure| printable(&failure.detail).to_string()).take(1);
    let mut offsets = group.topics().flat_map(|(_, offsets)| offsets);
    let has_dead_records = offsets.any(|one| one.has_dead_records && one.stalled_seconds.is_some());
    let evidence = group.topics().flat_map(|(lag, offsets)| {
        offsets.iter().filter_map(|one| {
            let (seconds, at) = (one.stalled_seconds?, one.surveyed);
            Some(format!(
                "topic {}, partition {}: at offset {} for {seconds} s, {} records behind",
                lag.topic,
                at.partition.index.0,
                at.committed.0,
                one.lag()
            ))
        })
    });
    let (problem, remedy) = match group.figures.members {
        _ if has_dead_records => (
            "cannot write its dead letters, and waits for them",
            "repair its dead-letter topic, or the rights and quotas of the letters' owner; the \
             group then continues by itself",
        ),
        0 => (
            "has no members while records arrive",
            "start its consumers, or delete the group, which forgets its offsets",
        ),
        _ if group.is_shared == Some(true) => (
            "does not finish its oldest records",
            "restart the consumers that hold them; a reset of its offsets would deliver accepted \
             records again",
        ),
        _ => (
            "commits no offsets while records wait",
            "restart its consumers, or skip the record at which they fail, which they then never process",
        ),
    };
    Finding::new("group_stalled", None, format!("group {} {problem}", quoted(id)), remedy)
        .with_evidence(reasons.chain(evidence))
        .with_command(command("group lag", id, "group list"))
}

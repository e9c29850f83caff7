//! Checks of links. A paused link has no findings, and neither has one whose topics are switched.

use ottla_model::printable;
use ottla_monitor::health::Finding;
use ottla_monitor::observer::seconds_since;

use super::{LinkJobState, ObservedLink, ObservedLinks};
use crate::limits::{LINK_LAG_MAX, LINK_UNASSIGNED_MAX};

pub(super) fn all(links: &ObservedLinks, now_ms: i64) -> Vec<Finding> {
    let mut found = Vec::new();
    for check in [failing, stopped, deleted, incomplete, lagging] {
        let watched = links.by_name.iter().filter(|(_, link)| link.job != LinkJobState::Paused);
        found.extend(watched.filter_map(|(name, link)| check(name, link, now_ms)));
    }
    found
}

fn failing(name: &str, link: &ObservedLink, now_ms: i64) -> Option<Finding> {
    let seconds = seconds_since(link.down_since_ms, now_ms).unsigned_abs();
    let is_unassigned =
        link.job == LinkJobState::Unassigned && seconds >= LINK_UNASSIGNED_MAX.as_secs();
    let unassigned = is_unassigned.then(|| format!("no broker has run it for {seconds} s"));
    let reason = link.error().map(printable).or(unassigned)?;
    let remedy = "repair the access to its source, or fail over if the source is lost";
    let finding = about("link_failing", name, "copies nothing", remedy);
    Some(finding.with_evidence([reason]))
}

fn stopped(name: &str, link: &ObservedLink, _: i64) -> Option<Finding> {
    let problem = match link.stopped.len() {
        _ if link.job == LinkJobState::Deleted => return None,
        0 => return None,
        1 => format!("has stopped copying topic {}", link.stopped.keys().next()?),
        count => format!("has stopped copying {count} topics"),
    };
    let remedy = "fail such a topic over to keep its records, or delete it here to copy it again";
    let evidence =
        link.stopped.iter().map(|(topic, reason)| format!("topic {topic}: {}", printable(reason)));
    Some(about("link_topic_stopped", name, &problem, remedy).with_evidence(evidence))
}

fn deleted(name: &str, link: &ObservedLink, now_ms: i64) -> Option<Finding> {
    // A link that is replaced is missing for a moment, so one observation proves nothing.
    if link.job != LinkJobState::Deleted || link.down_since_ms? == now_ms {
        return None;
    }
    let message = format!("link {name} is deleted, and its topics are still read-only");
    let remedy = "create the link again, fail its topics over, or delete them";
    let evidence = link.mirrors.iter().map(|topic| format!("topic {topic}"));
    Some(Finding::new("link_deleted", None, message, remedy).with_evidence(evidence))
}

fn lagging(name: &str, link: &ObservedLink, _: i64) -> Option<Finding> {
    let seconds = link.health.lag_ms / 1_000;
    if seconds < LINK_LAG_MAX.as_secs() || link.error().is_some() {
        return None;
    }
    let remedy = "unless this is its first copy, raise its rate, or divide its topics among links";
    let evidence = format!(
        "{} records are not copied, and the oldest has waited for {seconds} s",
        link.health.lag_records
    );
    Some(about("link_lagging", name, "is behind its source", remedy).with_evidence([evidence]))
}

fn incomplete(name: &str, link: &ObservedLink, _: i64) -> Option<Finding> {
    let problems = &link.health.problems;
    let remedy = "resolve each problem, or exclude its subject from the link";
    (!problems.is_empty()).then(|| {
        about("link_incomplete", name, "cannot copy all that it should", remedy)
            .with_evidence(problems.iter().map(|line| printable(line)))
    })
}

/// The name of a link needs no quoting, but may look like a flag.
fn about(id: &str, name: &str, problem: &str, remedy: &str) -> Finding {
    let dashes = if name.starts_with('-') { "-- " } else { "" };
    Finding::new(id, None, format!("link {name} {problem}"), remedy)
        .with_command(format!("ottla link status {dashes}{name}"))
}

#[cfg(test)]
mod tests {
    use ottla_control_api::LinkHealth;

    use super::*;

    /// The ids of the findings of two observations, of which the second is so many seconds later.
    fn ids(link: impl Fn() -> ObservedLink, seconds: i64) -> Vec<String> {
        let mut seen = ObservedLinks::default();
        for time_ms in [1_000, 1_000 + seconds * 1_000] {
            let by_name = [("east".to_owned(), link())].into();
            let mut links = ObservedLinks { by_name, ..Default::default() };
            links.follow(&seen, time_ms);
            seen = links;
        }
        all(&seen, 1_000 + seconds * 1_000).into_iter().map(|finding| finding.id).collect()
    }

    fn link(job: LinkJobState) -> ObservedLink {
        ObservedLink { job, mirrors: vec!["t".into()], ..Default::default() }
    }

    #[test]
    fn a_link_is_unhealthy_while_it_should_copy_and_does_not() {
        let troubled = |job| ObservedLink {
            health: LinkHealth {
                source_error: Some("refused".into()),
                problems: vec!["a conflict".into()],
                ..LinkHealth::default()
            },
            stopped: [("t".to_owned(), "recreated".to_owned())].into(),
            ..link(job)
        };
        let expected = ["link_failing", "link_topic_stopped", "link_incomplete"];
        assert_eq!(ids(|| troubled(LinkJobState::Running), 10), expected);
        assert_eq!(ids(|| troubled(LinkJobState::Paused), 600), [""; 0]);
        assert_eq!(ids(|| link(LinkJobState::Running), 3_600), [""; 0]);
        assert_eq!(ids(|| link(LinkJobState::Unassigned), 10), [""; 0]);
        assert_eq!(ids(|| link(LinkJobState::Unassigned), 600), ["link_failing"]);
        assert_eq!(ids(|| link(LinkJobState::Deleted), 0), [""; 0]);
        assert_eq!(ids(|| link(LinkJobState::Deleted), 10), ["link_deleted"]);
        let health = || LinkHealth { lag_records: 5, lag_ms: 600_000, ..LinkHealth::default() };
        let behind = || ObservedLink { health: health(), ..link(LinkJobState::Running) };
        assert_eq!(ids(behind, 10), ["link_lagging"]);
    }
}

//! The checks of links beyond those of every job. A paused link has no findings, and neither has one whose topics are switched.

use ottla_model::printable;
use ottla_monitor::health::Finding;
use ottla_monitor::observer::suggested_command;

use super::{LinkJobState, ObservedLink, ObservedLinks};

pub(super) fn all(links: &ObservedLinks, now_ms: i64) -> Vec<Finding> {
    let mut found = Vec::new();
    for check in [stopped, deleted, incomplete] {
        let watched = links.by_name.iter().filter(|(_, link)| link.job != LinkJobState::Paused);
        found.extend(watched.filter_map(|(name, link)| check(name, link, now_ms)));
    }
    found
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

fn incomplete(name: &str, link: &ObservedLink, _: i64) -> Option<Finding> {
    let problems: Vec<&String> = link.problems().collect();
    let remedy = "resolve each problem, or exclude its subject from the link";
    (!problems.is_empty()).then(|| {
        about("link_incomplete", name, "cannot copy all that it should", remedy)
            .with_evidence(problems.iter().map(|line| printable(line)))
    })
}

fn about(id: &str, name: &str, problem: &str, remedy: &str) -> Finding {
    Finding::new(id, None, format!("link {name} {problem}"), remedy)
        .with_command(suggested_command("link status", name, "link list"))
}

#[cfg(test)]
mod tests {
    use ottla_control_api::LinkHealth;

    use super::*;
    use crate::checkpoint::LinkCheckpoint;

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
    fn a_link_is_unhealthy_while_a_topic_should_follow_and_does_not() {
        let health = || LinkHealth { problems: vec!["a conflict".into()], ..LinkHealth::default() };
        let troubled = |job| ObservedLink {
            checkpoint: LinkCheckpoint { health: health(), ..LinkCheckpoint::default() },
            stopped: [("t".to_owned(), "recreated".to_owned())].into(),
            ..link(job)
        };
        let expected = ["link_topic_stopped", "link_incomplete"];
        assert_eq!(ids(|| troubled(LinkJobState::Running), 10), expected);
        assert_eq!(ids(|| troubled(LinkJobState::Paused), 600), [""; 0]);
        assert_eq!(ids(|| link(LinkJobState::Running), 3_600), [""; 0]);
        assert_eq!(ids(|| link(LinkJobState::Deleted), 0), [""; 0]);
        assert_eq!(ids(|| link(LinkJobState::Deleted), 10), ["link_deleted"]);
    }
}

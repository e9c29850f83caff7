//! The names under which earlier releases logged. A filter that was written for them selects the same lines.

/// The earlier and the present beginning of a target.
const MOVED: [(&str, &str); 16] = [
    ("ottla_broker", "ottla_service"),
    ("ottla_broker::group", "ottla_groups"),
    ("ottla_control_plane::archive", "ottla_archive"),
    ("ottla_control_plane::snapshot", "ottla_archive::snapshot"),
    ("ottla_control_plane::controller", "ottla_control_plane::controller::leader"),
    ("ottla_control_plane::controller", "ottla_control_plane::controller::ownership"),
    ("ottla_control_plane::controller", "ottla_control_plane::controller::start"),
    ("ottla::server::job_leases", "ottla_jobs"),
    ("ottla::cli::outbox", "ottla_outbox::cli"),
    ("ottla::output", "ottla_cli_kit::output"),
    ("ottla::run::signals", "ottla_cli_kit::signals"),
    ("ottla_events", "ottla_metrics_topic"),
    ("ottla_format_1", "ottla_legacy_format"),
    ("ottla_http", "ottla_admin"),
    ("ottla_iceberg", "ottla_iceberg_format"),
    ("ottla_policies", "ottla_growth"),
];

/// The filter with a directive for the present name of each moved target. Its own directives come last, and win.
pub(super) fn with_moved_targets(filter: &str) -> String {
    let mut directives: Vec<(&str, &str)> = filter
        .split(',')
        .map(|directive| directive.split_at(directive.find(['=', '[']).unwrap_or(directive.len())))
        .filter(|(target, rest)| target.starts_with("ottla") && !rest.starts_with('['))
        .collect();
    // Of two that lead to the same name, the more specific one wins.
    directives.sort_by_key(|(target, _)| target.len());
    let mut added = String::new();
    for (target, level) in directives {
        for (earlier, present) in MOVED {
            let is_above = earlier.starts_with(target) && !present.starts_with(target);
            if let Some(below) = target.strip_prefix(earlier).or(is_above.then_some("")) {
                added.push_str(&format!("{present}{below}{level},"));
            }
        }
    }
    added + filter
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_of_an_earlier_release_selects_the_moved_modules() {
        assert_eq!(with_moved_targets("warn,ottla=info"), "warn,ottla=info");
        let filter = with_moved_targets("ottla_broker::group::task=trace,ottla_broker=off");
        let directives: Vec<&str> = filter.split(',').collect();
        for wanted in ["ottla_service=off", "ottla_groups=off", "ottla_groups::task=trace"] {
            assert!(directives.contains(&wanted), "{filter}");
        }
    }
}

//! The reports of links, for people. Their texts come from the source, so each line is made printable.

use ottla_cli_kit::output::{counted, human_bytes, printable, table};
use ottla_config::ByteSize;
use serde::Serialize;

use crate::reports::{
    LinkPlan, LinkStatus, LinkSummary, PlannedAction, PlannedTopic, SwitchReport, VerifyStep,
};

/// One line.
pub fn line(text: impl AsRef<str>) -> String {
    format!("{}\n", printable(text.as_ref()))
}

/// A heading with its indented items; nothing without items.
pub fn section<T: AsRef<str>>(heading: &str, items: impl IntoIterator<Item = T>) -> String {
    let items: String = items.into_iter().map(|item| format!("  {}", line(item))).collect();
    if items.is_empty() { items } else { format!("{heading}:\n{items}") }
}

/// The word that JSON has for a state or an action.
fn word(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().to_owned()
}

fn headed<const COLUMNS: usize>(
    heads: [&str; COLUMNS],
    rows: impl Iterator<Item = [String; COLUMNS]>,
) -> String {
    table(&[heads.map(str::to_owned)].into_iter().chain(rows).collect::<Vec<_>>())
}

/// The table of a plan's topics.
pub fn planned_topics(plan: &LinkPlan) -> String {
    let row = |topic: &PlannedTopic| {
        let skipped = topic.reason.clone().filter(|_| topic.action == PlannedAction::Skip);
        [
            topic.name.clone(),
            word(topic.action),
            topic.partitions.to_string(),
            topic.records.to_string(),
            topic.bytes.map_or("-".to_owned(), human_bytes),
            skipped.unwrap_or_default(),
        ]
    };
    let heads = ["TOPIC", "ACTION", ">PARTITIONS", ">RECORDS", ">SIZE", "NOTE"];
    headed(heads, plan.topics.iter().map(row))
}

/// The sums of a plan, and all that needs attention.
pub fn plan_summary(plan: &LinkPlan) -> String {
    use PlannedAction::{Conflict, Continue, Create, Reverse};
    let with = |actions: &'static [PlannedAction]| {
        plan.topics.iter().filter(move |topic| actions.contains(&topic.action))
    };
    let copied = || with(&[Create, Continue, Reverse]);
    let records = copied().map(|topic| topic.records).fold(0, u64::saturating_add);
    let bytes = copied().try_fold(0, |sum: u64, topic| Some(sum.saturating_add(topic.bytes?)));
    let sums = format!(
        "source {}: {} with up to {}{}, and the offsets of {}",
        plan.source_cluster,
        counted(copied().count(), "topic"),
        counted(records, "record"),
        bytes.map(|bytes| format!(" in {}", human_bytes(bytes))).unwrap_or_default(),
        counted(plan.groups, "group"),
    );
    let conflicts = with(&[Conflict]).map(|topic| match topic.reason.as_deref() {
        Some(reason) if reason.starts_with("topic ") => reason.to_owned(),
        reason => format!("topic {}: {}", topic.name, reason.unwrap_or_default()),
    });
    let unsupported = copied()
        .filter(|topic| !topic.unsupported_configs.is_empty())
        .map(|topic| format!("topic {}: {}", topic.name, topic.unsupported_configs.join(", ")));
    [
        line(sums),
        section("Conflicts, which are not copied", conflicts),
        section("Records that only this cluster has", plan.topics.iter().flat_map(surplus)),
        section("Unsupported configs", unsupported),
        section("Warnings", &plan.warnings),
        section("Not copied", &plan.not_copied),
    ]
    .concat()
}

fn surplus(topic: &PlannedTopic) -> impl Iterator<Item = String> {
    topic.surplus.iter().map(|range| {
        let place = match &topic.saved_in {
            Some(saved) => format!("saved in topic {saved}"),
            None => "a reversal moves them to another topic".to_owned(),
        };
        let last = range.end.saturating_sub(1);
        format!(
            "topic {}, partition {}, offsets {} to {last}: {place}",
            topic.name, range.partition, range.start
        )
    })
}

/// The table of links, and their errors.
pub fn list(links: &[LinkSummary]) -> String {
    let row = |link: &LinkSummary| {
        [
            link.name.clone(),
            word(link.state),
            link.settings.source.join(","),
            link.mirrored_topics.to_string(),
            if link.is_lag_known { link.lag_records.to_string() } else { "unknown".to_owned() },
            if link.is_lag_known { format!("{:.1}", link.lag_seconds) } else { "-".to_owned() },
            link.problems.len().to_string(),
        ]
    };
    let heads = ["LINK", "STATE", "SOURCE", ">TOPICS", ">LAG", ">LAG-SECONDS", ">PROBLEMS"];
    let errors =
        links.iter().filter_map(|link| Some(format!("{}: {}", link.name, link.error.as_ref()?)));
    headed(heads, links.iter().map(row)) + &section("Errors", errors)
}

/// A link with its topics.
pub fn status(status: &LinkStatus) -> String {
    let LinkStatus { link, is_current, topics, .. } = status;
    let node = match &link.nodes[..] {
        [] | [_] => link.node.map(|node| format!(" on node {node}")).unwrap_or_default(),
        nodes => {
            format!(" on nodes {}", nodes.iter().map(i32::to_string).collect::<Vec<_>>().join(", "))
        }
    };
    let rate = link.settings.rate.map(|rate| format!(", at most {}/s", ByteSize(rate)));
    let source = link.settings.source.join(",");
    let measured = format!("{}, {:.1} s", counted(link.lag_records, "record"), link.lag_seconds);
    let lag = match link.is_lag_known {
        _ if !is_current && link.mirrored_topics > 0 => {
            format!("lag: unknown; {measured} at the last report; the source has not answered now")
        }
        false if *is_current => {
            format!("lag: unknown; {measured} in the topics that the source shows")
        }
        false => "lag: unknown".to_owned(),
        true => format!("lag: {measured}"),
    };
    let rows = topics.iter().map(|topic| {
        let lag = topic.lag_records.map_or("-".to_owned(), |lag| lag.to_string());
        [topic.name.clone(), word(topic.state), topic.partitions.to_string(), lag]
    });
    [
        line(format!("link {}: {}{node}", link.name, word(link.state))),
        line(format!(
            "source: {source} (cluster {}){}",
            link.source_cluster,
            rate.unwrap_or_default()
        )),
        line(lag),
        link.error.iter().map(|error| line(format!("error: {error}"))).collect(),
        "\n".to_owned(),
        headed(["TOPIC", "STATE", ">PARTITIONS", ">LAG"], rows),
        section("Problems", &link.problems),
    ]
    .concat()
}

/// The result of a promotion or a failover.
pub fn switch(report: &SwitchReport) -> String {
    let switched = match report.switched.is_empty() {
        true => line("no mirror was left to switch"),
        false => section("Writable now", &report.switched),
    };
    let aborted = match report.aborted_transactions {
        0 => String::new(),
        count => {
            line(format!("aborted {}, counted by partition", counted(count, "open transaction")))
        }
    };
    let earlier = match report.switched_earlier.len() {
        0 => String::new(),
        count => line(format!("{} had been switched before", counted(count, "topic"))),
    };
    [switched, earlier, aborted, section("May be missing", &report.may_be_missing)].concat()
}

/// The result of a verification.
pub fn verification(sum: &VerifyStep) -> String {
    let uncompared = [
        (sum.uncompared_records, "of the source: not copied yet, undecided, or deleted here"),
        (sum.compacted_records, "of compacted topics that only one side still has"),
    ];
    let uncompared = uncompared.into_iter().filter(|(count, _)| *count > 0);
    let uncompared = uncompared.map(|(count, why)| format!("{} {why}", counted(count, "record")));
    let equal = counted(sum.equal_records, "record");
    [
        line(format!("{equal} equal, {} different", sum.different_records)),
        section("First differences", &sum.differences),
        section("Not compared", uncompared),
    ]
    .concat()
}

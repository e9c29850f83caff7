//! `ottla group list` and `describe`.

use std::collections::BTreeSet;

use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::output::{
    OutputFormat, print, print_json, print_json_with, print_rows, printable,
};
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::groups::{
    DescribedMember, GroupRow, GroupWithMembers, describe_group, list_groups, missing_group,
};
use ottla_client::streams_groups::{NOT_READY, SubtopologyTopics, missing_topics};
use serde::Serialize;

/// A group for programs. Only a streams group has the further keys.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct GroupHeading<'a> {
    #[serde(flatten)]
    row: &'a GroupRow,
    #[serde(skip_serializing_if = "Option::is_none")]
    topology: Option<&'a [SubtopologyTopics]>,
    /// Set while the group is not ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing_topics: Option<&'a BTreeSet<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_ready_reason: Option<&'a str>,
}

/// Prints all groups.
pub async fn list(NodeArgs { address, output }: &NodeArgs) -> Result<(), Failure> {
    let groups = list_groups(&mut ClusterClient::open(address.broker().await?).await?).await?;
    match output {
        OutputFormat::Json => print_json("Group", &groups),
        OutputFormat::Table => print_groups(groups),
    }
}

/// Prints one group with its members.
pub async fn describe(group: &str, NodeArgs { address, output }: &NodeArgs) -> Result<(), Failure> {
    let mut client = ClusterClient::open(address.broker().await?).await?;
    let GroupWithMembers { row, members, topology, not_ready_reason } =
        describe_group(&mut client, group).await?.ok_or_else(|| missing_group(group))?;
    let missing = match &topology {
        Some(topology) if row.state == NOT_READY => {
            Some(missing_topics(&mut client, topology).await?)
        }
        _ => None,
    };
    if *output == OutputFormat::Json {
        let heading = GroupHeading {
            row: &row,
            topology: topology.as_deref(),
            missing_topics: missing.as_ref(),
            not_ready_reason: not_ready_reason.as_deref(),
        };
        return print_json_with("Member", &members, "group", &heading);
    }
    print_groups(vec![row])?;
    print("\n")?;
    if let Some(missing) = missing {
        print(&not_ready_text(not_ready_reason.as_deref(), missing))?;
    }
    match topology {
        Some(topology) => print_tasks(topology, members),
        None => print_partitions(members),
    }
}

/// The coordinator's reason, and all missing topics. Only the brokers of members know why a creation fails, and report
/// that as a finding.
fn not_ready_text(reason: Option<&str>, missing: BTreeSet<String>) -> String {
    let reason = printable(reason.unwrap_or("Its broker gives no reason."));
    if missing.is_empty() {
        return format!("{reason}\nNo task runs.\n\n");
    }
    let topics = Vec::from_iter(missing).join(", ");
    format!(
        "{reason}\nNo task runs, and none of these topics exist: {}; see `ottla doctor`.\n\n",
        printable(&topics)
    )
}

fn print_partitions(members: Vec<DescribedMember>) -> Result<(), Failure> {
    let row = |DescribedMember { member, client, host, partitions, .. }| {
        let of_topic = |(topic, partitions): (String, Vec<i32>)| {
            let numbers: Vec<String> = partitions.iter().map(i32::to_string).collect();
            format!("{topic}:{}", numbers.join(","))
        };
        let partitions: Vec<String> = partitions.into_iter().map(of_topic).collect();
        [member, client, host, partitions.join(" ")]
    };
    print_rows(["MEMBER", "CLIENT", "HOST", "PARTITIONS"], members.into_iter().map(row))
}

fn print_tasks(
    topology: Vec<SubtopologyTopics>,
    members: Vec<DescribedMember>,
) -> Result<(), Failure> {
    let cell = |names: Vec<String>| if names.is_empty() { "-".to_owned() } else { names.join(",") };
    let subtopology_row = |part: SubtopologyTopics| {
        let inputs = cell([part.source_topics, part.repartition_source_topics].concat());
        [part.id, inputs, cell(part.repartition_sink_topics), cell(part.changelog_topics)]
    };
    let heads = ["SUBTOPOLOGY", "SOURCES", "REPARTITIONS TO", "CHANGELOGS"];
    print_rows(heads, topology.into_iter().map(subtopology_row))?;
    print("\n")?;
    let member_row = |DescribedMember { member, client, host, tasks, .. }| {
        let tasks = tasks.unwrap_or_default();
        [member, client, host, cell(tasks.active), cell(tasks.standby), cell(tasks.warmup)]
    };
    let heads = ["MEMBER", "CLIENT", "HOST", "ACTIVE", "STANDBY", "WARM-UP"];
    print_rows(heads, members.into_iter().map(member_row))
}

fn print_groups(groups: Vec<GroupRow>) -> Result<(), Failure> {
    let row = |GroupRow { group, state, protocol_type, coordinator, group_protocol }| {
        [group, state, protocol_type, coordinator.to_string(), group_protocol]
    };
    print_rows(["GROUP", "STATE", "TYPE", ">COORDINATOR", "PROTOCOL"], groups.into_iter().map(row))
}

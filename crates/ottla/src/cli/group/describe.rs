//! `ottla group list` and `describe`.

use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::groups::{DescribedMember, GroupRow, describe_group, list_groups, missing_group};

use crate::cli::args::NodeArgs;
use crate::output::{OutputFormat, print, print_json, print_json_with, print_rows};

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
    let described =
        describe_group(&mut client, group).await?.ok_or_else(|| missing_group(group))?;
    if *output == OutputFormat::Json {
        return print_json_with("Member", &described.members, "group", &described.row);
    }
    print_groups(vec![described.row])?;
    print("\n")?;
    let row = |DescribedMember { member, client, host, partitions, .. }| {
        let of_topic = |(topic, partitions): (String, Vec<i32>)| {
            let numbers: Vec<String> = partitions.iter().map(i32::to_string).collect();
            format!("{topic}:{}", numbers.join(","))
        };
        let partitions: Vec<String> = partitions.into_iter().map(of_topic).collect();
        [member, client, host, partitions.join(" ")]
    };
    print_rows(["MEMBER", "CLIENT", "HOST", "PARTITIONS"], described.members.into_iter().map(row))
}

fn print_groups(groups: Vec<GroupRow>) -> Result<(), Failure> {
    let row = |GroupRow { group, state, protocol_type, coordinator, group_protocol }| {
        [group, state, protocol_type, coordinator.to_string(), group_protocol]
    };
    print_rows(["GROUP", "STATE", "TYPE", ">COORDINATOR", "PROTOCOL"], groups.into_iter().map(row))
}

//! `ottla group`: the consumer groups of a running cluster, over the Kafka protocol.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};
use clap::Subcommand;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::consumer_protocol_assignment::ConsumerProtocolAssignment;
use kafka_protocol::messages::describe_groups_response::DescribedGroupMember;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, FindCoordinatorRequest, GroupId,
    ListGroupsRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::{Decodable, StrBytes};
use serde::Serialize;

use crate::cli::args::NodeArgs;
use crate::cli::examples::Examples;
use crate::cli::target::NodeAddress;
use crate::client::kafka::{KafkaClient, error_text, host_port};
use crate::client::topics::{LATEST, offsets};
use crate::exit::{Failure, NOT_FOUND};
use crate::output::{OutputFormat, print_json, print_rows};
use crate::runtime::block_on;

/// The examples in the help of `ottla group`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla group", &["ottla group list", "ottla group lag billing"]),
    ("ottla group list", &["ottla group list", "ottla group list -o json --admin 10.0.0.1:9094"]),
    (
        "ottla group describe",
        &["ottla group describe billing", "ottla group describe billing -o json"],
    ),
    (
        "ottla group lag",
        &["ottla group lag billing", "ottla group lag billing -o json --bootstrap 10.0.0.1:9092"],
    ),
];

/// The versions of the requests.
mod version {
    pub const CONSUMER_GROUP_DESCRIBE: i16 = 0;
    pub const DESCRIBE_GROUPS: i16 = 5;
    pub const FIND_COORDINATOR: i16 = 3;
    pub const LIST_GROUPS: i16 = 4;
    pub const OFFSET_FETCH: i16 = 8;
}

/// The protocol type of groups whose members share partitions.
const CONSUMER: &str = "consumer";
/// Kafka's state of a group that does not exist.
const DEAD: &str = "Dead";

/// The commands about consumer groups.
#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// List all consumer groups.
    List {
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Show a group's members and their assigned partitions.
    Describe {
        /// Group id.
        group: String,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Show a group's committed offset and lag for each partition.
    Lag {
        /// Group id.
        group: String,
        #[command(flatten)]
        node: NodeArgs,
    },
}

/// A group in a list.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct GroupRow {
    group: String,
    state: String,
    protocol_type: String,
    /// The broker that the group's members speak to.
    coordinator: i32,
}

/// A member of a described group.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct DescribedMember {
    member: String,
    client: String,
    host: String,
    /// Its partitions by topic; empty for groups that share something else.
    partitions: BTreeMap<String, Vec<i32>>,
}

/// A partition with a committed offset.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PartitionLag {
    topic: String,
    partition: i32,
    committed: i64,
    log_end: i64,
    lag: i64,
}

/// Runs a command about groups.
pub fn run_group(command: &GroupCommand) -> Result<(), Failure> {
    match command {
        GroupCommand::List { node: NodeArgs { address, output } } => {
            let groups = block_on(list(address))?;
            if *output == OutputFormat::Json {
                return print_json("Group", &groups);
            }
            let row = |group: &GroupRow| {
                let GroupRow { group, state, protocol_type, coordinator } = group;
                [group.clone(), state.clone(), protocol_type.clone(), coordinator.to_string()]
            };
            print_rows(["GROUP", "STATE", "TYPE", ">COORDINATOR"], groups.iter().map(row))
        }
        GroupCommand::Describe { group, node: NodeArgs { address, output } } => {
            let members = block_on(describe(address, group))?;
            if *output == OutputFormat::Json {
                return print_json("Member", &members);
            }
            let row = |member: &DescribedMember| {
                let DescribedMember { member, client, host, partitions } = member;
                let of_topic = |(topic, partitions): (&String, &Vec<i32>)| {
                    let numbers: Vec<String> = partitions.iter().map(i32::to_string).collect();
                    format!("{topic}:{}", numbers.join(","))
                };
                let partitions: Vec<String> = partitions.iter().map(of_topic).collect();
                [member.clone(), client.clone(), host.clone(), partitions.join(" ")]
            };
            print_rows(["MEMBER", "CLIENT", "HOST", "PARTITIONS"], members.iter().map(row))
        }
        GroupCommand::Lag { group, node: NodeArgs { address, output } } => {
            let partitions = block_on(lag(address, group))?;
            if *output == OutputFormat::Json {
                return print_json("PartitionLag", &partitions);
            }
            let row = |one: &PartitionLag| {
                let numbers = [one.partition.into(), one.committed, one.log_end, one.lag];
                let [partition, committed, log_end, lag] = numbers.map(|number| number.to_string());
                [one.topic.clone(), partition, committed, log_end, lag]
            };
            let heads = ["TOPIC", ">PARTITION", ">COMMITTED", ">LOG-END", ">LAG"];
            print_rows(heads, partitions.iter().map(row))
        }
    }
}

/// Asks every broker for the groups that it coordinates.
async fn list(address: &NodeAddress) -> Result<Vec<GroupRow>, Failure> {
    let metadata = address.broker().await?.brokers().await;
    let mut listed = Vec::new();
    for broker in metadata?.brokers {
        let mut client = connect(&broker.host, broker.port).await?;
        let groups = client.call(version::LIST_GROUPS, &ListGroupsRequest::default()).await?;
        if let Some(text) = error_text(groups.error_code, None) {
            return Err(Failure::new(format!("broker {}: {text}", broker.node_id.0)));
        }
        listed.extend(groups.groups.into_iter().map(|group| GroupRow {
            group: group.group_id.to_string(),
            state: group.group_state.to_string(),
            protocol_type: group.protocol_type.to_string(),
            coordinator: broker.node_id.0,
        }));
    }
    listed.sort_by(|one, other| one.group.cmp(&other.group));
    Ok(listed)
}

async fn describe(address: &NodeAddress, group: &str) -> Result<Vec<DescribedMember>, Failure> {
    let key = StrBytes::from_string(group.to_owned());
    let request = FindCoordinatorRequest::default().with_key(key.clone());
    let found = address.broker().await?.call(version::FIND_COORDINATOR, &request).await?;
    check(group, found.error_code, found.error_message.as_deref())?;

    let mut coordinator = connect(&found.host, found.port).await?;
    let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(key.clone())]);
    let described = coordinator.call(version::DESCRIBE_GROUPS, &request).await;
    let mut members = Vec::new();
    for described in described?.groups {
        check(group, described.error_code, None)?;
        if &*described.group_state == DEAD {
            return describe_consumers(&mut coordinator, group, key).await;
        }
        let is_consumer = &*described.protocol_type == CONSUMER;
        let member = |member: DescribedGroupMember| DescribedMember {
            partitions: match is_consumer {
                true => partitions(member.member_assignment),
                false => BTreeMap::new(),
            },
            member: member.member_id.to_string(),
            client: member.client_id.to_string(),
            host: member.client_host.to_string(),
        };
        members.extend(described.members.into_iter().map(member));
    }
    Ok(members)
}

/// The members of a group that speaks the consumer protocol (KIP-848).
async fn describe_consumers(
    coordinator: &mut KafkaClient,
    group: &str,
    key: StrBytes,
) -> Result<Vec<DescribedMember>, Failure> {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![GroupId(key)]);
    let described = coordinator.call(version::CONSUMER_GROUP_DESCRIBE, &request).await;
    let mut members = Vec::new();
    for described in described?.groups {
        if described.error_code == ResponseError::GroupIdNotFound.code() {
            return Err(not_found(group));
        }
        check(group, described.error_code, described.error_message.as_deref())?;
        members.extend(described.members.into_iter().map(|member| {
            let topics = member.assignment.topic_partitions.into_iter();
            DescribedMember {
                partitions: topics.map(|t| (t.topic_name.to_string(), t.partitions)).collect(),
                member: member.member_id.to_string(),
                client: member.client_id.to_string(),
                host: member.client_host.to_string(),
            }
        }));
    }
    Ok(members)
}

/// The partitions in a consumer's assignment. Other clients may have assigned something else: that has
/// none.
fn partitions(mut assignment: Bytes) -> BTreeMap<String, Vec<i32>> {
    let Ok(version) = assignment.try_get_i16() else { return BTreeMap::new() };
    // Later versions only add fields at the end.
    let version = version.clamp(0, 3);
    let Ok(assigned) = ConsumerProtocolAssignment::decode(&mut assignment, version) else {
        return BTreeMap::new();
    };
    let by_topic = assigned.assigned_partitions.into_iter();
    by_topic.map(|of_topic| (of_topic.topic.to_string(), of_topic.partitions)).collect()
}

async fn lag(address: &NodeAddress, group: &str) -> Result<Vec<PartitionLag>, Failure> {
    let mut client = address.broker().await?;
    let wanted = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(StrBytes::from_string(group.to_owned())))
        .with_topics(None);
    let request = OffsetFetchRequest::default().with_groups(vec![wanted]);
    let fetched = client.call(version::OFFSET_FETCH, &request).await?;
    let mut lags = Vec::new();
    for fetched in fetched.groups {
        check(group, fetched.error_code, None)?;
        for topic in fetched.topics {
            let numbers = topic.partitions.iter().map(|partition| &partition.partition_index);
            let log_ends = offsets(&mut client, &topic.name, numbers, LATEST).await?;
            lags.extend(topic.partitions.iter().map(|partition| {
                let committed = partition.committed_offset;
                let log_end =
                    log_ends.get(&partition.partition_index).copied().unwrap_or(committed);
                PartitionLag {
                    topic: topic.name.to_string(),
                    partition: partition.partition_index,
                    committed,
                    log_end,
                    lag: (log_end - committed).max(0),
                }
            }));
        }
    }
    if lags.is_empty() {
        return Err(
            Failure::new(format!("group {group} has no committed offsets")).with_code(NOT_FOUND)
        );
    }
    Ok(lags)
}

async fn connect(host: &str, port: i32) -> Result<KafkaClient, Failure> {
    KafkaClient::connect(&[host_port(host, port)?]).await
}

/// Fails when the code is that of an error.
fn check(group: &str, code: i16, message: Option<&str>) -> Result<(), Failure> {
    match error_text(code, message) {
        None => Ok(()),
        Some(text) => Err(Failure::new(format!("group {group}: {text}"))),
    }
}

fn not_found(group: &str) -> Failure {
    Failure::new(format!("group {group} does not exist")).with_code(NOT_FOUND)
}

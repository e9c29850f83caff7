//! Questions about groups, for all group protocols and for many groups at once.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{
    ApiVersionsRequest, DescribeGroupsRequest, FindCoordinatorRequest, GroupId, ListGroupsRequest,
    MetadataRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};
use ottla_model::{HostPort, NamespaceName, counted, printable, shell_word};
use serde::Serialize;

use crate::cluster::{ClusterClient, broker_addresses, is_transient, refusal};
use crate::failure::{Failure, FailureKind};
use crate::group_descriptions::try_describe;
use crate::kafka::{host_port, topic_name};
use crate::limits::REQUEST_GROUPS_MAX;
use crate::limits::{PROBE_PAUSE, PROBE_ROUNDS, PROBED_GROUPS_MAX, PROBED_GROUPS_PER_BROKER};
use crate::share_groups::{deliveries, deliveries_in};
use crate::streams_groups::{MemberTaskIds, SubtopologyTopics};
use crate::topics::{METADATA_VERSION, NamedPartition};

/// The versions of the requests.
mod version {
    pub const FIND_COORDINATOR: i16 = 4;
    pub const LIST_GROUPS: i16 = 5;
    pub const OFFSET_FETCH: i16 = 8;
}

/// The protocol type of groups whose members share partitions, and the name of the protocol of KIP-848.
pub const CONSUMER: &str = "consumer";

/// Kafka's code for a group that does not exist.
pub const UNKNOWN_GROUP: i16 = ResponseError::GroupIdNotFound.code();

/// A group without its members.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupRow {
    /// Its id.
    pub group: String,
    /// Kafka's name of its state.
    pub state: String,
    /// Such as `consumer` or `connect`.
    pub protocol_type: String,
    /// The broker that the group's members speak to.
    pub coordinator: i32,
    /// `classic`, `consumer`, `share` or `streams`.
    pub group_protocol: String,
}

/// A member of a described group.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DescribedMember {
    /// Its member id.
    pub member: String,
    /// Its client id.
    pub client: String,
    /// Its address.
    pub host: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// Its partitions by topic; empty for groups that share something else.
    pub partitions: BTreeMap<String, Vec<i32>>,
    /// Only in a streams group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tasks: Option<MemberTaskIds>,
}

/// A group with its members.
#[derive(Debug)]
pub struct GroupWithMembers {
    /// The group.
    pub row: GroupRow,
    /// Its present members.
    pub members: Vec<DescribedMember>,
    /// Only of a streams group.
    pub topology: Option<Vec<SubtopologyTopics>>,
    /// The reason why a streams group runs no task. Kafka's brokers do not tell it.
    pub not_ready_reason: Option<String>,
}

/// The groups of one coordinator, by its id and address.
type GroupsByCoordinator = BTreeMap<(i32, HostPort), Vec<String>>;

/// The result of one attempt: the inner failure is transient, the outer one final.
pub(super) type GroupAttempt<T> = Result<Result<T, Failure>, Failure>;

/// A group id as messages hold it.
pub fn group_id(group: &str) -> GroupId {
    GroupId(StrBytes::from_string(group.to_owned()))
}

/// A command about a group, as a shell reads it. An id that no quoting keeps whole in all shells is left out.
pub fn group_command(verb: &str, group: &str) -> String {
    let flag = if group.starts_with('-') { "--group=" } else { "" };
    format!("ottla group {verb} {flag}{}", shell_word(group).as_deref().unwrap_or("GROUP"))
}

/// The failure for a group that does not exist.
pub fn missing_group(group: &str) -> Failure {
    let reason = format!("group {} does not exist; see `ottla group list`", printable(group));
    Failure::new(reason).with_kind(FailureKind::NotFound)
}

/// A broker's refusal of a group.
pub fn group_refusal(group: &str, code: i16) -> Failure {
    match code {
        UNKNOWN_GROUP => missing_group(group),
        _ if code == ResponseError::InvalidGroupId.code() && NamespaceName::is_reserved(group) => {
            let remedy = "the name is reserved; if an earlier release has stored it, run `ottla cluster upgrade finalize`";
            refusal(format_args!("group {group}"), code, Some(remedy))
        }
        _ => refusal(format_args!("group {group}"), code, None),
    }
}

pub(super) fn attempt(group: &str, code: i16) -> GroupAttempt<()> {
    match code {
        0 => Ok(Ok(())),
        _ if is_transient(code) => Ok(Err(group_refusal(group, code))),
        _ => Err(group_refusal(group, code)),
    }
}

/// All groups, sorted. Each broker lists those that it coordinates.
pub async fn list_groups(client: &mut ClusterClient) -> Result<Vec<GroupRow>, Failure> {
    let mut retries = client.retries();
    loop {
        match try_list(client).await? {
            Ok(groups) => return Ok(groups),
            Err(failure) => retries.pause(failure).await?,
        }
    }
}

async fn try_list(client: &mut ClusterClient) -> GroupAttempt<Vec<GroupRow>> {
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    let metadata = client.read(METADATA_VERSION, &request).await?;
    // Two brokers can list a group that is moving.
    let mut listed = BTreeMap::new();
    for (id, address) in broker_addresses(&metadata) {
        let request = ListGroupsRequest::default();
        let response = match client.call_at(&address, version::LIST_GROUPS, &request).await {
            Ok(response) => response,
            Err(failure) => return Ok(Err(failure)),
        };
        if response.error_code != 0 {
            let failure = refusal(format_args!("broker {id}"), response.error_code, None);
            return if is_transient(response.error_code) { Ok(Err(failure)) } else { Err(failure) };
        }
        for group in response.groups {
            let row = GroupRow {
                group: group.group_id.to_string(),
                state: group.group_state.to_string(),
                protocol_type: group.protocol_type.to_string(),
                coordinator: id,
                group_protocol: group.group_type.to_ascii_lowercase(),
            };
            listed.insert(row.group.clone(), row);
        }
    }
    Ok(Ok(listed.into_values().collect()))
}

/// The address of a group's coordinator.
pub async fn coordinator(client: &mut ClusterClient, group: &str) -> Result<HostPort, Failure> {
    let found = coordinators(client, &[group.to_owned()]).await?.into_keys().next();
    found.map(|(_, address)| address).ok_or_else(|| missing_group(group))
}

/// Checks that the address of each broker leads to that broker, with a group that it coordinates. Returns the brokers
/// that fail, each with its reason. The groups begin with `prefix`, and are only described.
pub async fn probe_coordinators(
    client: &mut ClusterClient,
    prefix: &str,
    brokers: usize,
) -> Result<BTreeMap<i32, Failure>, Failure> {
    let count = (PROBED_GROUPS_PER_BROKER * brokers).min(PROBED_GROUPS_MAX);
    let groups: Vec<String> = (0..count).map(|number| format!("{prefix}-{number}")).collect();
    let mut failed = BTreeMap::new();
    // A group that is just moving is refused, too.
    for _ in 0..PROBE_ROUNDS {
        failed.clear();
        for ((broker, address), names) in coordinators(client, &groups).await? {
            let request = DescribeGroupsRequest::default().with_groups(vec![group_id(&names[0])]);
            let described = client.call_at(&address, 0, &request).await;
            let code = described.map(|response| response.groups.first().map(|one| one.error_code));
            let failure = match code {
                Ok(None | Some(0)) => continue,
                Ok(Some(code)) if code == ResponseError::NotCoordinator.code() => {
                    Failure::new(format!(
                        "another broker answers at {address}, so groups of this one cannot work; \
                         give it an address of its own in kafka.advertise"
                    ))
                }
                Ok(Some(code)) => group_refusal(&names[0], code),
                Err(failure) => return Ok([(broker, failure)].into()),
            };
            failed.insert(broker, failure);
        }
        if failed.is_empty() {
            break;
        }
        ottla_env::delay(PROBE_PAUSE).await;
    }
    Ok(failed)
}

async fn coordinators(
    client: &mut ClusterClient,
    groups: &[String],
) -> Result<GroupsByCoordinator, Failure> {
    let keys = groups.iter().map(|group| group_id(group).0);
    let request = FindCoordinatorRequest::default().with_coordinator_keys(keys.collect());
    let mut retries = client.retries();
    'attempts: loop {
        let mut found = GroupsByCoordinator::new();
        for one in client.read(version::FIND_COORDINATOR, &request).await?.coordinators {
            if let Err(failure) = attempt(&one.key, one.error_code)? {
                retries.pause(failure).await?;
                continue 'attempts;
            }
            let coordinator = (one.node_id.0, host_port(&one.host, one.port)?);
            found.entry(coordinator).or_default().push(one.key.to_string());
        }
        return Ok(found);
    }
}

/// Describes one group; `None` if it does not exist.
pub async fn describe_group(
    client: &mut ClusterClient,
    group: &str,
) -> Result<Option<GroupWithMembers>, Failure> {
    let mut described = BTreeMap::new();
    describe_groups(client, &[group.to_owned()], &mut described).await?;
    Ok(described.into_values().next())
}

/// Adds those of the groups that exist to `described`, which keeps its part after a failure.
pub async fn describe_groups(
    client: &mut ClusterClient,
    groups: &[String],
    described: &mut BTreeMap<String, GroupWithMembers>,
) -> Result<(), Failure> {
    for chunk in groups.chunks(REQUEST_GROUPS_MAX) {
        let mut pending = chunk.to_vec();
        let mut retries = client.retries();
        loop {
            let mut reason = None;
            for (coordinator, groups) in coordinators(client, &pending).await? {
                reason =
                    reason.or(try_describe(client, &coordinator, &groups, described).await?.err());
            }
            let Some(failure) = reason else { break };
            retries.pause(failure).await?;
            pending.retain(|group| !described.contains_key(group));
        }
    }
    Ok(())
}

/// Whether the cluster serves this version of a request. Otherwise the request would close the connection.
pub(super) async fn serves<R: Request>(
    client: &mut ClusterClient,
    version: i16,
) -> Result<bool, Failure> {
    let apis = client.read(0, &ApiVersionsRequest::default()).await?.api_keys;
    Ok(apis.iter().any(|api| api.api_key == R::KEY && api.max_version >= version))
}

/// The committed offsets of groups. Any broker has them. A group that does not exist has none.
pub async fn committed_offsets(
    client: &mut ClusterClient,
    groups: &[String],
) -> Result<BTreeMap<String, BTreeMap<NamedPartition, i64>>, Failure> {
    fetch_offsets(client, groups, None).await
}

/// The same in some topics; `None` stands for all.
async fn fetch_offsets(
    client: &mut ClusterClient,
    groups: &[String],
    topics: Option<Vec<OffsetFetchRequestTopics>>,
) -> Result<BTreeMap<String, BTreeMap<NamedPartition, i64>>, Failure> {
    let mut committed = BTreeMap::new();
    for chunk in groups.chunks(REQUEST_GROUPS_MAX) {
        let mut pending = chunk.to_vec();
        let mut retries = client.retries();
        loop {
            let wanted = pending.iter().map(|group| {
                OffsetFetchRequestGroup::default()
                    .with_group_id(group_id(group))
                    .with_topics(topics.clone())
            });
            let request = OffsetFetchRequest::default().with_groups(wanted.collect());
            let mut reason = None;
            for group in client.read(version::OFFSET_FETCH, &request).await?.groups {
                if let Err(failure) = attempt(&group.group_id, group.error_code)? {
                    reason = Some(failure);
                    continue;
                }
                let offsets = group.topics.iter().flat_map(|topic| {
                    let partitions = topic.partitions.iter();
                    partitions.map(|one| {
                        ((topic.name.to_string(), one.partition_index), one.committed_offset)
                    })
                });
                committed.insert(group.group_id.to_string(), offsets.collect());
            }
            let Some(failure) = reason else { break };
            retries.pause(failure).await?;
            pending.retain(|group| !committed.contains_key(group));
        }
    }
    Ok(committed)
}

/// The committed offsets of one group, or the start offsets of a share group.
pub async fn positions(
    client: &mut ClusterClient,
    group: &str,
    is_shared: bool,
) -> Result<BTreeMap<NamedPartition, i64>, Failure> {
    Ok(match is_shared {
        true => deliveries(client, group)
            .await?
            .into_iter()
            .map(|(place, one)| (place, one.start))
            .collect(),
        false => committed_offsets(client, &[group.to_owned()])
            .await?
            .into_values()
            .next()
            .unwrap_or_default(),
    })
}

/// The same in partitions of one topic, under any of its names.
pub async fn positions_in(
    client: &mut ClusterClient,
    group: &str,
    is_shared: bool,
    topic: &str,
    partitions: &BTreeSet<i32>,
) -> Result<BTreeMap<NamedPartition, i64>, Failure> {
    let partitions: Vec<i32> = partitions.iter().copied().collect();
    if is_shared {
        let found = deliveries_in(client, group, topic, partitions).await?;
        return Ok(found.into_iter().map(|(place, figures)| (place, figures.start)).collect());
    }
    let wanted = OffsetFetchRequestTopics::default()
        .with_name(topic_name(topic))
        .with_partition_indexes(partitions);
    let found = fetch_offsets(client, &[group.to_owned()], Some(vec![wanted])).await?;
    Ok(found.into_values().flatten().filter(|(_, offset)| *offset >= 0).collect())
}

/// Fails for a group with members, which would overwrite a change.
pub fn check_inactive(group: &GroupWithMembers) -> Result<(), Failure> {
    match group.members.len() {
        0 => Ok(()),
        count => Err(active_group(&group.row.group, &counted(count, "member"))),
    }
}

/// The refusal of a change of a group with members.
pub fn active_group(group: &str, members: &str) -> Failure {
    Failure::new(format!(
        "group {} is active, with {members}; stop its consumers first, and see `{}`",
        printable(group),
        group_command("describe", group)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggested_command_keeps_any_group_id_one_argument() {
        assert_eq!(group_command("lag", "billing"), "ottla group lag billing");
        assert_eq!(group_command("lag", "a; rm b"), "ottla group lag 'a; rm b'");
        assert_eq!(
            group_command("lag", "a'\n\x1b"),
            r#"ottla group lag "$(printf 'a\047\012\033')""#
        );
        assert_eq!(group_command("lag", "a\n"), "ottla group lag GROUP");
        assert!(group_command("lag", "--yes").starts_with("ottla group lag --group="));
    }
}

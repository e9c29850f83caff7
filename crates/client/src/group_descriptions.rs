//! Descriptions of groups from their coordinator. A group's protocol is unknown, so the request of each is tried in turn.

use std::collections::BTreeMap;

use bytes::Buf;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest,
    consumer_group_describe_response, describe_groups_response,
};
use ottla_model::HostPort;
use ottla_wire::messages::StreamsGroupDescribeRequest;

use crate::cluster::ClusterClient;
use crate::failure::Failure;
use crate::groups::{
    CONSUMER, DescribedMember, GroupAttempt, GroupRow, GroupWithMembers, UNKNOWN_GROUP, attempt,
    group_id, serves,
};
use crate::share_groups::{has_share_groups, shared};
use crate::streams_groups::streams;

/// The versions of the requests.
mod version {
    pub const CONSUMER_GROUP_DESCRIBE: i16 = 0;
    pub const DESCRIBE_GROUPS: i16 = 5;
    pub const SHARE_GROUP_DESCRIBE: i16 = 1;
    pub const STREAMS_GROUP_DESCRIBE: i16 = 0;
}

const CLASSIC: &str = "classic";
/// Kafka's state of a group that does not exist.
const DEAD: &str = "Dead";

/// A protocol with its own request for descriptions, to which the groups of all others are unknown.
#[derive(Clone, Copy)]
enum DescribedProtocol {
    Classic,
    Consumer,
    Share,
    Streams,
}

impl DescribedProtocol {
    const ALL: [Self; 4] = [Self::Classic, Self::Consumer, Self::Share, Self::Streams];

    async fn is_served(self, client: &mut ClusterClient) -> Result<bool, Failure> {
        match self {
            Self::Classic | Self::Consumer => Ok(true),
            Self::Share => has_share_groups(client).await,
            Self::Streams => {
                serves::<StreamsGroupDescribeRequest>(client, version::STREAMS_GROUP_DESCRIBE).await
            }
        }
    }

    /// The error code and the description of each group.
    async fn describe(
        self,
        client: &mut ClusterClient,
        (id, address): &(i32, HostPort),
        groups: &[String],
    ) -> Result<Vec<(i16, GroupWithMembers)>, Failure> {
        let ids = groups.iter().map(|group| group_id(group));
        Ok(match self {
            Self::Classic => {
                let request = DescribeGroupsRequest::default().with_groups(ids.collect());
                let response = client.call_at(address, version::DESCRIBE_GROUPS, &request).await?;
                let answers = response.groups.into_iter().map(|group| {
                    let is_unknown = group.error_code == 0 && &*group.group_state == DEAD;
                    (if is_unknown { UNKNOWN_GROUP } else { group.error_code }, classic(*id, group))
                });
                answers.collect()
            }
            Self::Consumer => {
                let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids.collect());
                let call = client.call_at(address, version::CONSUMER_GROUP_DESCRIBE, &request);
                let groups = call.await?.groups.into_iter();
                groups.map(|group| (group.error_code, consumer(*id, group))).collect()
            }
            Self::Share => {
                let request = ShareGroupDescribeRequest::default().with_group_ids(ids.collect());
                let call = client.call_at(address, version::SHARE_GROUP_DESCRIBE, &request);
                let groups = call.await?.groups.into_iter();
                groups.map(|group| (group.error_code, shared(*id, group))).collect()
            }
            Self::Streams => {
                let group_ids = ids.map(|group| group.0).collect();
                let request = StreamsGroupDescribeRequest { group_ids, ..Default::default() };
                let call = client.call_at(address, version::STREAMS_GROUP_DESCRIBE, &request);
                let groups = call.await?.groups.into_iter();
                groups.map(|group| (group.error_code, streams(*id, group))).collect()
            }
        })
    }
}

/// Adds those of the groups that exist to `described`.
pub(super) async fn try_describe(
    client: &mut ClusterClient,
    coordinator: &(i32, HostPort),
    groups: &[String],
    described: &mut BTreeMap<String, GroupWithMembers>,
) -> GroupAttempt<()> {
    let mut outcome = Ok(());
    let mut unknown = groups.to_vec();
    for protocol in DescribedProtocol::ALL {
        if unknown.is_empty() || !protocol.is_served(client).await? {
            continue;
        }
        let answers = match protocol.describe(client, coordinator, &unknown).await {
            Ok(answers) => answers,
            Err(failure) => return Ok(Err(failure)),
        };
        unknown.clear();
        for (code, group) in answers {
            let name = group.row.group.clone();
            if code == UNKNOWN_GROUP {
                unknown.push(name);
                continue;
            }
            match attempt(&name, code)? {
                Ok(()) => drop(described.insert(name, group)),
                Err(failure) => outcome = Err(failure),
            }
        }
    }
    Ok(outcome)
}

fn classic(coordinator: i32, group: describe_groups_response::DescribedGroup) -> GroupWithMembers {
    let is_consumer = &*group.protocol_type == CONSUMER;
    let members = group.members.into_iter().map(|member| DescribedMember {
        member: member.member_id.to_string(),
        client: member.client_id.to_string(),
        host: member.client_host.to_string(),
        instance: member.group_instance_id.map(|id| id.to_string()),
        partitions: assigned(&member.member_assignment).filter(|_| is_consumer).unwrap_or_default(),
        tasks: None,
    });
    let row = GroupRow {
        group: group.group_id.to_string(),
        state: group.group_state.to_string(),
        protocol_type: group.protocol_type.to_string(),
        coordinator,
        group_protocol: CLASSIC.to_owned(),
    };
    GroupWithMembers { row, members: members.collect(), topology: None, not_ready_reason: None }
}

fn consumer(
    coordinator: i32,
    group: consumer_group_describe_response::DescribedGroup,
) -> GroupWithMembers {
    let members = group.members.into_iter().map(|member| {
        let topics = member.assignment.topic_partitions.into_iter();
        DescribedMember {
            member: member.member_id.to_string(),
            client: member.client_id.to_string(),
            host: member.client_host.to_string(),
            instance: member.instance_id.map(|id| id.to_string()),
            partitions: topics
                .map(|topic| (topic.topic_name.to_string(), topic.partitions))
                .collect(),
            tasks: None,
        }
    });
    let row = GroupRow {
        group: group.group_id.to_string(),
        state: group.group_state.to_string(),
        protocol_type: CONSUMER.to_owned(),
        coordinator,
        group_protocol: CONSUMER.to_owned(),
    };
    GroupWithMembers { row, members: members.collect(), topology: None, not_ready_reason: None }
}

/// The partitions in a `ConsumerProtocolAssignment`, which every version begins with. A client wrote these bytes, so no
/// count in them reserves memory.
fn assigned(mut bytes: &[u8]) -> Option<BTreeMap<String, Vec<i32>>> {
    let _version = bytes.try_get_i16().ok()?;
    let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for _ in 0..bytes.try_get_i32().ok()? {
        let length = usize::try_from(bytes.try_get_i16().ok()?).ok()?;
        let name = String::from_utf8_lossy(bytes.split_off(..length)?);
        let partitions = topics.entry(name.into_owned()).or_default();
        for _ in 0..bytes.try_get_i32().ok()? {
            partitions.push(bytes.try_get_i32().ok()?);
        }
    }
    Some(topics)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assignment_is_read_whole_or_not_at_all() {
        let bytes = b"\0\x03\0\0\0\x01\0\x01t\0\0\0\x02\0\0\0\x04\0\0\0\x07";
        assert_eq!(assigned(bytes), Some([("t".to_owned(), vec![4, 7])].into()));
        for length in 0..bytes.len() {
            assert_eq!(assigned(&bytes[..length]), None, "{length}");
        }
        assert_eq!(assigned(b"\0\0\x7f\xff\xff\xff"), None);
    }
}

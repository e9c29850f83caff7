//! The groups of the source, and their committed offsets. Many groups share a round trip, and all brokers are asked at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    DescribeShareGroupOffsetsRequest, FindCoordinatorRequest, ListGroupsRequest, OffsetFetchRequest,
};
use ottla_client::groups::group_id;
use ottla_client::kafka::text;
use ottla_model::{Offset, printable};

use super::{SourceCluster, SourceConnection, check_source_code};
use crate::error::{LinkError, LinkResult};
use crate::limits::GROUPS_PER_REQUEST;

/// The first version of OffsetFetch that takes several groups.
const WITH_MANY_GROUPS: i16 = 8;

/// A group of the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceGroup {
    pub id: String,
    /// The offsets of a share group are its start offsets.
    pub is_share: bool,
    /// Each offset with its metadata, by topic and partition.
    pub offsets: BTreeMap<String, BTreeMap<i32, (Offset, Arc<str>)>>,
    /// Whether an open transaction has offsets of it.
    pub is_unstable: bool,
    /// The error of the last request for its offsets.
    error_code: i16,
    /// The broker to ask for them.
    broker: i32,
}

/// One partition in a response.
struct FetchedOffset<'a> {
    index: i32,
    offset: i64,
    metadata: Option<&'a str>,
    error_code: i16,
}

impl SourceGroup {
    /// Whether the link lacks the right to read its offsets.
    pub fn is_denied(&self) -> bool {
        self.error_code == ResponseError::GroupAuthorizationFailed.code()
    }

    /// Whether the source has no API for its offsets.
    pub fn is_unsupported(&self) -> bool {
        self.error_code == ResponseError::UnsupportedVersion.code()
    }

    fn subject(&self) -> String {
        format!("group {:.255}", printable(&self.id))
    }

    fn add(&mut self, topic: &str, fetched: FetchedOffset<'_>) {
        if fetched.error_code == ResponseError::UnstableOffsetCommit.code() {
            self.is_unstable = true;
        } else if fetched.error_code == 0 && fetched.offset >= 0 {
            let offset = (Offset(fetched.offset), fetched.metadata.unwrap_or_default().into());
            self.offsets.entry(topic.to_owned()).or_default().insert(fetched.index, offset);
        }
    }
}

impl SourceCluster {
    /// All groups that the link may describe, without their offsets.
    pub async fn list_groups(&mut self) -> LinkResult<Vec<SourceGroup>> {
        if !self.link.settings.copies_groups() {
            return Ok(Vec::new());
        }
        let brokers = self.brokers.keys().map(|broker| (*broker, *broker)).collect();
        let listed = self.at_brokers(brokers, list).await?.into_iter().flatten();
        let by_id: BTreeMap<String, SourceGroup> =
            listed.map(|group| (group.id.clone(), group)).collect();
        Ok(by_id.into_values().collect())
    }

    /// The groups that the link selects, with their offsets.
    pub async fn groups(&mut self) -> LinkResult<Vec<SourceGroup>> {
        let mut groups = self.list_groups().await?;
        groups.retain(|group| self.link.groups.has(&group.id));
        let mut groups = self.with_offsets(groups).await?;
        let has_moved =
            |group: &mut SourceGroup| group.error_code == ResponseError::NotCoordinator.code();
        let mut moved: Vec<SourceGroup> = groups.extract_if(.., has_moved).collect();
        self.find_coordinators(&mut moved).await?;
        groups.extend(self.with_offsets(moved).await?);
        groups.sort_by(|a, b| a.id.cmp(&b.id));
        for group in &groups {
            let is_deleted = group.error_code == ResponseError::GroupIdNotFound.code();
            if !(is_deleted || group.is_denied() || group.is_unsupported()) {
                check_source_code(group.subject(), group.error_code)?;
            }
        }
        Ok(groups)
    }

    /// Whether the source tells the start offsets of share groups, as Kafka does from 4.1 on.
    pub async fn has_share_offsets(&mut self) -> LinkResult<bool> {
        let connection = self.take(None).await?;
        let is_offered = connection.version::<DescribeShareGroupOffsetsRequest>(0..=1).is_ok();
        self.give_back(connection);
        Ok(is_offered)
    }

    async fn with_offsets(&mut self, groups: Vec<SourceGroup>) -> LinkResult<Vec<SourceGroup>> {
        let mut by_broker: BTreeMap<i32, Vec<SourceGroup>> = BTreeMap::new();
        for group in groups {
            by_broker.entry(group.broker).or_default().push(group);
        }
        let read = self.at_brokers(by_broker.into_iter().collect(), read_offsets).await?;
        Ok(read.into_iter().flatten().collect())
    }

    async fn find_coordinators(&mut self, groups: &mut [SourceGroup]) -> LinkResult<()> {
        for page in groups.chunks_mut(GROUPS_PER_REQUEST) {
            let request =
                |group: &SourceGroup| FindCoordinatorRequest::default().with_key(text(&group.id));
            let requests: Vec<_> = page.iter().map(request).collect();
            let mut connection = self.take(None).await?;
            let responses = connection.call_all(1..=3, &requests).await?;
            self.give_back(connection);
            for (group, found) in page.iter_mut().zip(responses) {
                check_source_code(group.subject(), found.error_code)?;
                group.broker = found.node_id.0;
            }
        }
        Ok(())
    }
}

async fn list(
    mut connection: SourceConnection,
    broker: i32,
) -> LinkResult<(SourceConnection, Vec<SourceGroup>)> {
    let response = connection.call(2..=4, &ListGroupsRequest::default()).await?;
    check_source_code("cannot list the groups", response.error_code)?;
    let groups = response.groups.iter().map(|group| SourceGroup {
        id: group.group_id.to_string(),
        is_share: group.protocol_type.as_str() == "share",
        broker,
        ..SourceGroup::default()
    });
    Ok((connection, groups.collect()))
}

async fn read_offsets(
    mut connection: SourceConnection,
    mut groups: Vec<SourceGroup>,
) -> LinkResult<(SourceConnection, Vec<SourceGroup>)> {
    let mut share: Vec<SourceGroup> = groups.extract_if(.., |group| group.is_share).collect();
    for page in share.chunks_mut(GROUPS_PER_REQUEST) {
        connection.read_share_starts(page).await?;
    }
    for page in groups.chunks_mut(GROUPS_PER_REQUEST) {
        connection.read_committed(page, true).await?;
    }
    // The first response has left out the partitions with offsets in an open transaction.
    let mut unstable: Vec<SourceGroup> = groups.extract_if(.., |group| group.is_unstable).collect();
    for page in unstable.chunks_mut(GROUPS_PER_REQUEST) {
        connection.read_committed(page, false).await?;
    }
    groups.append(&mut unstable);
    groups.append(&mut share);
    Ok((connection, groups))
}

impl SourceConnection {
    async fn read_committed(
        &mut self,
        groups: &mut [SourceGroup],
        is_stable: bool,
    ) -> LinkResult<()> {
        let request = OffsetFetchRequest::default().with_require_stable(is_stable);
        if self.version::<OffsetFetchRequest>(7..=WITH_MANY_GROUPS)? < WITH_MANY_GROUPS {
            return self.read_committed_singly(groups, request).await;
        }
        let wanted = groups.iter().map(|group| {
            OffsetFetchRequestGroup::default().with_group_id(group_id(&group.id)).with_topics(None)
        });
        let request = request.with_groups(wanted.collect());
        let response = self.call(WITH_MANY_GROUPS..=WITH_MANY_GROUPS, &request).await?;
        for group in groups {
            let found = response.groups.iter().find(|found| found.group_id.as_str() == group.id);
            let found = found.ok_or_else(|| lacking(group))?;
            group.error_code = found.error_code;
            for topic in &found.topics {
                for partition in &topic.partitions {
                    let fetched = FetchedOffset {
                        index: partition.partition_index,
                        offset: partition.committed_offset,
                        metadata: partition.metadata.as_deref(),
                        error_code: partition.error_code,
                    };
                    group.add(&topic.name, fetched);
                }
            }
        }
        Ok(())
    }

    /// Kafka 2.8 needs a request for each group.
    async fn read_committed_singly(
        &mut self,
        groups: &mut [SourceGroup],
        request: OffsetFetchRequest,
    ) -> LinkResult<()> {
        let single = |group: &SourceGroup| {
            request.clone().with_group_id(group_id(&group.id)).with_topics(None)
        };
        let requests: Vec<_> = groups.iter().map(single).collect();
        let responses = self.call_all(7..=7, &requests).await?;
        for (group, response) in groups.iter_mut().zip(responses) {
            group.error_code = response.error_code;
            for topic in &response.topics {
                for partition in &topic.partitions {
                    let fetched = FetchedOffset {
                        index: partition.partition_index,
                        offset: partition.committed_offset,
                        metadata: partition.metadata.as_deref(),
                        error_code: partition.error_code,
                    };
                    group.add(&topic.name, fetched);
                }
            }
        }
        Ok(())
    }

    async fn read_share_starts(&mut self, groups: &mut [SourceGroup]) -> LinkResult<()> {
        if self.version::<DescribeShareGroupOffsetsRequest>(0..=1).is_err() {
            groups
                .iter_mut()
                .for_each(|group| group.error_code = ResponseError::UnsupportedVersion.code());
            return Ok(());
        }
        let wanted = groups.iter().map(|group| {
            DescribeShareGroupOffsetsRequestGroup::default()
                .with_group_id(group_id(&group.id))
                .with_topics(None)
        });
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(wanted.collect());
        let response = self.call(0..=1, &request).await?;
        for group in groups {
            let found = response.groups.iter().find(|found| found.group_id.as_str() == group.id);
            let found = found.ok_or_else(|| lacking(group))?;
            group.error_code = found.error_code;
            for topic in &found.topics {
                for partition in &topic.partitions {
                    let fetched = FetchedOffset {
                        index: partition.partition_index,
                        offset: partition.start_offset,
                        metadata: None,
                        error_code: partition.error_code,
                    };
                    group.add(&topic.topic_name, fetched);
                }
            }
        }
        Ok(())
    }
}

fn lacking(group: &SourceGroup) -> LinkError {
    LinkError::of_source(format!("a response lacks {}", group.subject()))
}

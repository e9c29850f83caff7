//! The groups of the source, and their committed offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{FindCoordinatorRequest, ListGroupsRequest, OffsetFetchRequest};
use ottla_client::groups::group_id;
use ottla_client::kafka::text;
use ottla_model::{Offset, printable};

use super::{SourceCluster, check_source_code};
use crate::error::LinkResult;

/// A group of the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceGroup {
    pub id: String,
    /// A share group has no offsets that a link could read.
    pub is_share: bool,
    /// Each offset with its metadata, by topic and partition.
    pub offsets: BTreeMap<String, BTreeMap<i32, (Offset, Arc<str>)>>,
    /// Whether an open transaction has offsets of it.
    pub is_unstable: bool,
    /// Whether the link lacks the right to read its offsets.
    pub is_denied: bool,
}

impl SourceCluster {
    /// The groups that the link selects and may describe, without their offsets. Each has the broker that lists it.
    pub async fn list_groups(&mut self) -> LinkResult<Vec<(SourceGroup, i32)>> {
        if !self.link.settings.copies_groups() {
            return Ok(Vec::new());
        }
        let mut listed = BTreeMap::new();
        for broker in self.brokers.clone().into_keys() {
            let response = self.call(Some(broker), 2..=4, &ListGroupsRequest::default()).await?;
            check_source_code("cannot list the groups", response.error_code)?;
            for group in response.groups.iter().filter(|one| self.link.groups.has(&one.group_id)) {
                let id = group.group_id.to_string();
                let is_share = group.protocol_type.as_str() == "share";
                listed.insert(
                    id.clone(),
                    (SourceGroup { id, is_share, ..Default::default() }, broker),
                );
            }
        }
        Ok(listed.into_values().collect())
    }

    /// The same with their offsets.
    pub async fn groups(&mut self) -> LinkResult<Vec<SourceGroup>> {
        let mut groups = Vec::new();
        for (mut group, broker) in self.list_groups().await? {
            if !group.is_share {
                self.read_offsets(&mut group, broker).await?;
            }
            groups.push(group);
        }
        Ok(groups)
    }

    async fn read_offsets(&mut self, group: &mut SourceGroup, broker: i32) -> LinkResult<()> {
        let subject = format!("group {:.255}", printable(&group.id));
        let request =
            OffsetFetchRequest::default().with_group_id(group_id(&group.id)).with_topics(None);
        let stable = request.clone().with_require_stable(true);
        let mut broker = broker;
        let mut response = self.call(Some(broker), 7..=7, &stable).await?;
        if response.error_code == ResponseError::NotCoordinator.code() {
            let find = FindCoordinatorRequest::default().with_key(text(&group.id));
            let found = self.call(None, 1..=3, &find).await?;
            check_source_code(&subject, found.error_code)?;
            broker = found.node_id.0;
            response = self.call(Some(broker), 7..=7, &stable).await?;
        }
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        group.is_unstable =
            partitions.any(|one| one.error_code == ResponseError::UnstableOffsetCommit.code());
        if group.is_unstable {
            response = self.call(Some(broker), 7..=7, &request).await?;
        }
        // It was deleted meanwhile, or the link may list it and not describe it.
        let hidden = [ResponseError::GroupIdNotFound, ResponseError::GroupAuthorizationFailed];
        group.is_denied = response.error_code == hidden[1].code();
        if !hidden.iter().any(|error| error.code() == response.error_code) {
            check_source_code(&subject, response.error_code)?;
        }
        for topic in response.topics {
            let committed = topic
                .partitions
                .iter()
                .filter(|one| one.error_code == 0 && one.committed_offset >= 0);
            let offsets = committed.map(|one| {
                let metadata = Arc::from(one.metadata.as_deref().unwrap_or_default());
                (one.partition_index, (Offset(one.committed_offset), metadata))
            });
            group.offsets.insert(topic.name.to_string(), offsets.collect());
        }
        Ok(())
    }
}

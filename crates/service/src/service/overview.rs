//! Groups, partitions and transactions as the control plane stores them.
//!
//! Kafka's requests ask each coordinator. These operations work at any broker, with the same rights.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use ottla_control_api::names::ClientTopic;
use ottla_control_api::{PartitionBounds, ShareProgress, SurveyedOffset, TransactionSummary};
use ottla_env::compiled_once;
use ottla_format::command::{ConsumerAssignment, GroupKind, GroupMember};
use ottla_groups::{CONSUMER, EmbeddedAssignment, GroupError};
use ottla_model::{ClientName, Principal, ResourceType, TimestampMs};

use super::transactions::described_summary;
use super::{
    AclOperation, Caller, GroupService, Service, ServiceError, ServiceErrorKind as Kind, TopicKey,
    is_internal,
};
use crate::options::LISTENER_DEFAULT;

/// A group after its last rebalance, with the topics that the caller may describe.
#[derive(Clone, Debug)]
pub struct GroupOverview {
    /// `classic`, `consumer`, `share` or `streams`.
    pub protocol: &'static str,
    /// The number of its rebalances, or its epoch.
    pub generation: i32,
    /// In the order of their ids.
    pub members: Vec<MemberOverview>,
    /// Its committed offsets.
    pub offsets: Vec<(ClientName, SurveyedOffset)>,
    /// The progress of a share group, by partition. Its start offsets are also among `offsets`.
    pub deliveries: Vec<ShareProgress>,
    /// Whether it has offsets in further topics.
    pub has_hidden_topics: bool,
    /// The time of this overview.
    pub time: TimestampMs,
}

/// A member of a group.
#[derive(Clone, Debug)]
pub struct MemberOverview {
    /// Its stored form.
    pub member: GroupMember,
    /// Its partitions by topic. In a Streams group, these are the inputs of its active tasks.
    pub assignment: BTreeMap<String, Vec<i32>>,
}

impl Service {
    /// A caller in this process. It sees the brokers as a client of the first listener does.
    pub fn local_caller(
        &self,
        principal: Principal,
        address: SocketAddr,
        client_id: &str,
    ) -> Caller {
        let first = self.context.options.listeners.first();
        let listener = first.map_or(LISTENER_DEFAULT, |listener| &listener.name);
        Caller {
            principal,
            client_id: client_id.into(),
            needs_forwarding: true,
            ..Caller::new(listener.into(), address)
        }
    }

    /// Whether the caller has a right, for the filter of a list. A denial is not audited.
    pub fn permits(
        &self,
        caller: &Caller,
        operation: AclOperation,
        kind: ResourceType,
        name: &str,
    ) -> bool {
        self.access(caller).permits(operation, kind, name)
    }

    /// A filter for the observer's figures, which have stored names. It accepts the topics that the caller may describe
    /// under any name, or only the one with this name.
    pub async fn observed_topic_filter(
        &self,
        caller: &Caller,
        name: Option<&str>,
    ) -> impl Fn(&str) -> bool + Send + Sync + use<> {
        let topics = match name {
            Some(name) => Vec::from_iter(self.groups(caller).described_topic(TopicKey::Name(name))),
            None => self.list_topics(caller).await,
        };
        let stored: BTreeSet<String> =
            topics.iter().map(|topic| topic.stored_name().as_str().to_owned()).collect();
        move |observed: &str| stored.contains(observed)
    }

    /// A topic, with the offsets and the stored bytes of each partition.
    #[compiled_once]
    pub async fn topic_overview(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<(ClientTopic, Vec<(PartitionBounds, u64)>), ServiceError> {
        let found = self.describe_topics(caller, vec![TopicKey::Name(name)], false).await.pop();
        let topic = found.expect("a name has a result")?;
        if is_internal(&topic) && !ottla_control_api::ClusterTopic::has_id(topic.id) {
            let mut partitions = Vec::new();
            for index in 0..topic.partitions {
                let bounds = self.context.reader.bounds(super::partition_of(&topic, index)?).await;
                partitions.push((bounds.map_err(|_| Kind::TimedOut)?, 0));
            }
            return Ok((topic, partitions));
        }
        let surveyed = self.context.control.survey_topics(topic.id, 1).await?.pop();
        let surveyed = surveyed.filter(|one| one.id == topic.id).ok_or(Kind::UnknownTopic)?;
        Ok((topic, surveyed.partitions))
    }

    /// The members and the offsets of a group.
    #[compiled_once]
    pub async fn group_overview(
        &self,
        caller: &Caller,
        group: ClientName,
    ) -> Result<GroupOverview, ServiceError> {
        let (control, groups) = (&self.context.control, self.groups(caller));
        let group =
            self.resolver(caller).group(AclOperation::Describe, group).map_err(Kind::Group)?;
        let surveyed =
            control.survey_groups(group.clone(), 1).await?.pop().filter(|one| one.id == group);
        let found = surveyed.zip(control.group(&group).await?);
        let (surveyed, stored) = found.ok_or(Kind::Group(GroupError::GroupNotFound))?;
        let mut offsets = Vec::new();
        for run in
            surveyed.offsets.chunk_by(|one, next| one.partition.topic == next.partition.topic)
        {
            if let Some(topic) = groups.described_topic(TopicKey::Id(run[0].partition.topic)) {
                offsets.extend(run.iter().map(|offset| (topic.name.clone(), *offset)));
            }
        }
        let is_shared = stored.kind == GroupKind::Share;
        let deliveries = if is_shared { self.share_progress(&group).await? } else { Vec::new() };
        let are_consumers = stored.kind != GroupKind::Classic
            || stored.metadata.as_ref().is_some_and(|one| &*one.protocol_type == CONSUMER);
        let generation = stored.metadata.as_ref().map_or(0, |metadata| metadata.generation);
        let members =
            stored.metadata.into_iter().flat_map(|metadata| metadata.members).map(|member| {
                let assignment = are_consumers.then(|| assignment_of(groups, stored.kind, &member));
                MemberOverview { member, assignment: assignment.flatten().unwrap_or_default() }
            });
        Ok(GroupOverview {
            protocol: stored.kind.name(),
            generation,
            deliveries,
            members: members.collect(),
            time: self.context.clock.now(),
            has_hidden_topics: offsets.len() < surveyed.offsets.len(),
            offsets,
        })
    }

    /// The open transactions that the caller may describe, among the first page of all.
    pub async fn open_transactions(
        &self,
        caller: &Caller,
    ) -> Result<Vec<TransactionSummary<ClientName>>, ServiceError> {
        let open = self.context.control.transactions(None, true).await?;
        Ok(open
            .into_iter()
            .filter_map(|open| described_summary(self.access(caller), open))
            .collect())
    }
}

/// `None` if the group's leader has sent bytes that are no assignment.
fn assignment_of(
    groups: GroupService<'_>,
    kind: GroupKind,
    member: &GroupMember,
) -> Option<BTreeMap<String, Vec<i32>>> {
    let mut found: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    let mut add = |key: TopicKey<'_>, indexes: &[i32]| {
        if let Some(topic) = groups.described_topic(key) {
            found.entry(topic.name.to_string()).or_default().extend(indexes);
        }
    };
    match kind {
        GroupKind::Classic => {
            for (name, indexes) in EmbeddedAssignment::read(member.assignment.clone())?.partitions {
                add(TopicKey::Name(&name), &indexes);
            }
        }
        GroupKind::Consumer | GroupKind::Share | GroupKind::Streams => {
            for partition in ConsumerAssignment::decode(&member.assignment).ok()?.assigned {
                add(TopicKey::Id(partition.topic), &[partition.index.0]);
            }
        }
    }
    Some(found)
}

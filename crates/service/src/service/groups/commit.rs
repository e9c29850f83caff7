//! The commit and the deletion of a group's offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_authorizer::AuditEntry;
use ottla_control_api::names::ClientTopic;
use ottla_env::compiled_once;
use ottla_format::command::{CommittedOffset, OffsetsTransaction};
use ottla_groups::limits::{OFFSET_COMMIT_BYTES_MAX, OFFSET_METADATA_LENGTH_MAX};
use ottla_groups::{GroupDeletion, GroupError, OffsetCommit};
use ottla_model::{ClientName, GroupId, PartitionId, ProducerIdAndEpoch, ResourceType};

use super::GroupService;
use crate::service::resolver::transactional_id;
use crate::service::{
    AclOperation, PartitionsOf, ServiceErrorKind as Kind, TopicKey, partition_of,
};

/// Memory of a topic in a commit or in its result, without its name: a shared string and a list.
pub(super) const TOPIC_BYTES: usize = size_of::<(bytes::Bytes, Vec<i32>)>();

/// The sender of a commit.
#[derive(Clone, Debug)]
pub struct CommitAuthor {
    /// Its member id; empty for a client without membership.
    pub member_id: Arc<str>,
    /// The instance id of a static member.
    pub instance_id: Option<Arc<str>>,
    /// Its generation or member epoch; −1 without membership.
    pub generation: i32,
    /// Whether the caller understands [`GroupError::GroupNotFound`].
    pub supports_group_id_not_found: bool,
    /// The transaction with which the offsets take effect; `None`: at once.
    pub transaction: Option<CommitTransaction>,
}

/// The transaction of a commit.
#[derive(Clone, Debug)]
pub struct CommitTransaction {
    /// Its transactional id.
    pub id: ClientName,
    /// Its producer.
    pub producer: ProducerIdAndEpoch,
    /// Whether the commit adds the group to the transaction (KIP-890).
    pub adds_group: bool,
}

/// The offset to store for one partition, or the error of the partition.
type PartitionCommit = Result<(PartitionId, CommittedOffset), Kind>;

impl GroupService<'_> {
    /// Stores offsets. Returns the request with a result in the place of each offset. A partition that does not
    /// exist, or whose metadata is too long, fails alone.
    #[compiled_once]
    pub async fn commit_offsets(
        self,
        group: ClientName,
        author: CommitAuthor,
        requested: Vec<PartitionsOf<String, CommittedOffset>>,
    ) -> Vec<PartitionsOf<String, Result<(), Kind>>> {
        let stored =
            author.transaction.as_ref().map(|CommitTransaction { id, producer, adds_group }| {
                let id = transactional_id(self.access(), AclOperation::Write, id.as_str())?;
                Ok(Box::new(OffsetsTransaction {
                    id,
                    producer: *producer,
                    adds_group: *adds_group,
                }))
            });
        let transaction = match stored.transpose() {
            Ok(transaction) => transaction,
            Err(kind) => return map_partitions(requested, |_| Err(kind)),
        };
        let response_bytes = response_bytes(&requested);
        let group = match self.resolver.group(AclOperation::Read, group) {
            Ok(_) if response_bytes > OFFSET_COMMIT_BYTES_MAX => Err(GroupError::CommitTooLarge),
            group => group,
        };
        let group = match group {
            Ok(group) => group,
            Err(error) => return map_partitions(requested, |_| Err(Kind::Group(error))),
        };
        self.resolver
            .catch_up(self.resolver.lacks_partitions(AclOperation::Read, &requested))
            .await;
        let checked: Vec<_> = requested.into_iter().map(|named| self.check_commit(named)).collect();
        let accepted = checked.iter().flat_map(|topic| &topic.partitions);
        let offsets: BTreeMap<_, _> = accepted.flat_map(|(_, commit)| commit).cloned().collect();
        let missing = if offsets.is_empty() {
            Ok(Vec::new())
        } else {
            let entry = self.audit_reset(&group, &author, &checked);
            let commit = OffsetCommit {
                member_id: author.member_id,
                instance_id: author.instance_id,
                generation: author.generation,
                supports_group_id_not_found: author.supports_group_id_not_found,
                offsets,
                transaction,
                response_bytes,
                client: self.caller().key(),
            };
            let committed = self.coordinator().commit_offsets(&group, commit).await;
            entry.finish(&committed);
            committed
        };
        let missing = missing.map(BTreeSet::from_iter).map_err(Kind::Group);
        map_partitions(checked, |commit| match (commit?, &missing) {
            (_, Err(kind)) => Err(*kind),
            ((id, _), Ok(missing)) if missing.contains(&id) => Err(Kind::UnknownTopic),
            (_, Ok(_)) => Ok(()),
        })
    }

    /// Begins the audit of a commit that may be an operator's reset.
    fn audit_reset(
        self,
        group: &GroupId,
        author: &CommitAuthor,
        checked: &[PartitionsOf<String, PartitionCommit>],
    ) -> AuditEntry {
        let is_candidate =
            author.generation < 0 && author.transaction.is_none() && self.access().is_audited();
        let service = self.service.filter(|_| is_candidate);
        if !service.is_some_and(|service| service.recent.commits.is_notable(self.caller(), group)) {
            return AuditEntry::disabled();
        }
        let listed = checked.iter().map(|topic| {
            let accepted = topic.partitions.iter().flat_map(|(_, commit)| commit);
            let offsets: Vec<_> =
                accepted.map(|(id, to)| format!("{}:{}", id.index.0, to.offset.0)).collect();
            (&topic.topic, Some(offsets.join(",")))
        });
        let entry =
            self.access().of_stored().audit("OffsetCommit", ResourceType::Group, group.as_str());
        entry.with_configs("offsets", listed)
    }

    fn check_commit(
        self,
        named: PartitionsOf<String, CommittedOffset>,
    ) -> PartitionsOf<String, PartitionCommit> {
        let topic = self.resolver.topic(AclOperation::Read, TopicKey::Name(&named.topic));
        let check = |index, offset: CommittedOffset| {
            let partition = partition_of(topic.as_ref().map_err(|kind| *kind)?, index)?;
            // Counted as Kafka does, in UTF-16 units.
            if offset.metadata.encode_utf16().count() > OFFSET_METADATA_LENGTH_MAX {
                return Err(Kind::OffsetMetadataTooLarge);
            }
            Ok((partition, offset))
        };
        let partitions = named.partitions.into_iter();
        PartitionsOf::new(
            named.topic,
            partitions.map(|(index, offset)| (index, check(index, offset))),
        )
    }

    /// Deletes committed offsets. Those of topics that a member subscribes to stay. A partition without an offset is
    /// no error.
    #[compiled_once]
    pub async fn delete_offsets(
        self,
        group: ClientName,
        requested: Vec<PartitionsOf<&str, ()>>,
    ) -> Result<Vec<Vec<Result<(), Kind>>>, GroupError> {
        let group = self.resolver.group(AclOperation::Delete, group)?;
        let topics = self.resolver.find_topics(AclOperation::Read, &requested).await;
        let scope = self.access().scope();
        let name_in_group = |topic: &ClientTopic| scope.subscribed_name(topic.stored_name());
        let mut existing: BTreeMap<ClientName, BTreeSet<PartitionId>> = BTreeMap::new();
        for (named, topic) in requested.iter().zip(&topics) {
            let Ok(topic) = topic else { continue };
            let partitions = named.indexes().filter_map(|index| partition_of(topic, index).ok());
            existing.entry(name_in_group(topic)).or_default().extend(partitions);
        }
        let entry =
            self.access().of_stored().audit("OffsetDelete", ResourceType::Group, group.as_str());
        let entry = entry.with_configs("partitions", existing.iter().map(listed_partitions));
        let deleted = existing
            .into_iter()
            .map(|(topic, partitions)| (topic, partitions.into_iter().collect()));
        let deletion = GroupDeletion::Offsets(deleted.collect());
        let kept = self.coordinator().delete(&group, deletion).await;
        let names: Vec<_> = kept.iter().flatten().map(ClientName::as_str).collect();
        entry.with("kept", names.join(",")).finish(&kept);
        // The coordinator names a kept topic as its members do, which may be by an alias.
        let kept = kept?;
        let named = kept.iter().map(|name| TopicKey::Name(name.as_str()));
        let resolver = self.resolver.granted();
        let kept_ids: BTreeSet<_> = named
            .flat_map(|key| resolver.topic(AclOperation::Read, key))
            .map(|topic| topic.id)
            .collect();
        let results = requested.iter().zip(topics).map(|(named, topic)| {
            let is_kept = topic.as_ref().is_ok_and(|topic| kept_ids.contains(&topic.id));
            let result = |index| {
                partition_of(topic.as_ref().map_err(|kind| *kind)?, index)?;
                if is_kept { Err(Kind::TopicSubscribed) } else { Ok(()) }
            };
            named.indexes().map(result).collect()
        });
        let mut results: Vec<Vec<_>> = results.collect();
        if let Some(service) = self.service {
            service.confirm_changes(results.iter_mut().flatten().collect(), None).await;
        }
        Ok(results)
    }
}

/// The name of a topic with the indexes of its partitions, for the audit log.
fn listed_partitions<'a>(
    (topic, partitions): (&'a ClientName, &BTreeSet<PartitionId>),
) -> (&'a str, Option<String>) {
    let indexes: Vec<_> = partitions.iter().map(|one| one.index.0.to_string()).collect();
    (topic.as_str(), Some(indexes.join(",")))
}

/// Memory for the result of a commit, until the offsets are stored.
fn response_bytes(requested: &[PartitionsOf<String, CommittedOffset>]) -> usize {
    let of_topic = |named: &PartitionsOf<String, CommittedOffset>| {
        let partitions = named.partitions.iter();
        let partitions = partitions
            .map(|(_, offset)| size_of::<(i32, PartitionCommit)>() + offset.metadata.len());
        TOPIC_BYTES + named.topic.len() + partitions.sum::<usize>()
    };
    requested.iter().map(of_topic).sum()
}

/// The same topics and partitions, with another value for each partition.
pub(super) fn map_partitions<P, Q>(
    topics: Vec<PartitionsOf<String, P>>,
    map: impl Fn(P) -> Q,
) -> Vec<PartitionsOf<String, Q>> {
    let of_topic = |named: PartitionsOf<String, P>| {
        PartitionsOf::new(
            named.topic,
            named.partitions.into_iter().map(|(index, value)| (index, map(value))),
        )
    };
    topics.into_iter().map(of_topic).collect()
}

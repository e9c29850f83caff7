//! The read of committed offsets.
//!
//! A committed offset is never reported as missing (G1). The error is [`GroupError::Loading`] when the offsets cannot be
//! read in time, have no memory, or belong to a topic that this broker does not know yet.

use std::collections::BTreeMap;

use ottla_control_api::topic_configs::GrowthPolicy;
use ottla_env::compiled_once;
use ottla_format::command::CommittedOffset;
use ottla_groups::limits::LOAD_WAIT;
use ottla_groups::{ConsumerEpoch, GroupError};
use ottla_model::{ClientName, GroupId, LeaderEpoch, PartitionId, PartitionIndex, TopicId};
use ottla_storage::budget::Reservation;
use tokio::time::Instant;

use super::GroupService;
use super::commit::TOPIC_BYTES;
use super::task_offsets::task_topic_of;
use crate::late_requests::deadlines::timeout_at;
use crate::service::{
    AclOperation, PartitionsOf, ResponseSizes, ServiceErrorKind as Kind, TopicKey,
};

/// The offsets that a caller asks of one group.
#[derive(Clone, Debug)]
pub struct GroupOffsetsRequest {
    /// The group.
    pub group: ClientName,
    /// The sender, if it is a member of a consumer group. Its epoch is checked first, which only the coordinator can.
    pub member: Option<ConsumerEpoch>,
    /// The partitions; `None`: all that have an offset, of the topics that the caller may describe.
    pub topics: Option<Vec<PartitionsOf<String, ()>>>,
    /// Whether an offset that an open transaction may replace is withheld (KIP-447).
    pub requires_stable: bool,
}

/// The offsets of one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicOffsets {
    /// Its name.
    pub topic: String,
    /// Its partitions in the order of the request; `None` for one without an offset.
    pub partitions: Vec<(i32, Option<CommittedOffset>)>,
    /// The caller may not describe the topic, and sees no offset.
    pub is_denied: bool,
    /// The partitions whose offsets are withheld, ascending.
    pub unstable: Vec<i32>,
}

/// The offsets of one group, or its error.
pub type GroupOffsetsResult = Result<Vec<TopicOffsets>, GroupOffsetsFailure>;

/// The error of a group.
#[derive(Clone, Debug)]
pub struct GroupOffsetsFailure {
    /// The error.
    pub error: GroupError,
    /// The partitions that were requested.
    pub requested: Vec<PartitionsOf<String, ()>>,
}

impl GroupService<'_> {
    /// Reads the offsets of groups from the control plane, with one deadline for all. Any broker can. Returns the
    /// result of each group, and the memory of a response with these `sizes`.
    #[compiled_once]
    pub async fn committed_offsets(
        self,
        requested: Vec<GroupOffsetsRequest>,
        sizes: ResponseSizes,
    ) -> (Vec<(ClientName, GroupOffsetsResult)>, Option<Reservation>) {
        let mut memory = self.reserve(requested_bytes(&requested, sizes));
        let deadline = Instant::now() + LOAD_WAIT;
        let mut results = Vec::with_capacity(requested.len());
        for GroupOffsetsRequest { group: named, member, topics, requires_stable } in requested {
            let fetched = match (self.readable_group(named.clone(), member).await, &mut memory) {
                (Ok(group), Some(memory)) => {
                    // A short request may name many groups, and each may have many offsets.
                    let before = memory.bytes();
                    let fetched = self
                        .read_offsets((&group, requires_stable), topics, memory, deadline)
                        .await;
                    let fetched =
                        fetched.and_then(|fetched| with_memory(fetched, sizes, memory, before));
                    if fetched.is_err() {
                        memory.resize(before);
                    }
                    fetched
                }
                (group, _) => {
                    let error = group.err().unwrap_or(GroupError::Loading);
                    Err(GroupOffsetsFailure { error, requested: topics.unwrap_or_default() })
                }
            };
            results.push((named, fetched));
        }
        (results, memory)
    }

    async fn readable_group(
        self,
        group: ClientName,
        member: Option<ConsumerEpoch>,
    ) -> Result<GroupId, GroupError> {
        let group = self.resolver.group(AclOperation::Describe, group)?;
        if let Some(member) = member {
            self.coordinator().check_consumer(&group, member).await?;
        }
        Ok(group)
    }

    /// Reads the requested offsets of a group, and adds them to `memory`.
    async fn read_offsets(
        self,
        (group, requires_stable): (&GroupId, bool),
        requested: Option<Vec<PartitionsOf<String, ()>>>,
        memory: &mut Reservation,
        deadline: Instant,
    ) -> GroupOffsetsResult {
        let resolve = |named: &PartitionsOf<String, ()>| {
            let topic = self.resolver.topic(AclOperation::Describe, TopicKey::Name(&named.topic));
            topic.map(|topic| topic.id)
        };
        let ids: Vec<_> = requested.iter().flatten().map(resolve).collect();
        // An unknown name may belong to a topic that the view lacks and that has an offset. All offsets tell.
        let has_unknown = ids.contains(&Err(Kind::UnknownTopic));
        let known = requested.as_ref().filter(|_| !has_unknown);
        let partitions = known.map(|requested| known_partitions(requested, &ids));
        let tasks = task_topic_of(group).and_then(|(topic, pipeline)| {
            let position = requested.iter().flatten().position(|named| named.topic == topic)?;
            Some((pipeline, ids[position].ok()?))
        });
        let read = async {
            // First: a transaction that commits between the two reads must not leave the old offset as stable.
            let pending = match requires_stable {
                true => self.coordinator.pending_offsets(group, deadline).await?,
                false => Vec::new(),
            };
            let mut offsets =
                self.coordinator.fetch_offsets(group, partitions, memory, deadline).await?;
            if offsets.values().any(is_start) {
                let raised = timeout_at(deadline, Box::pin(self.raise_starts(&mut offsets))).await;
                raised.unwrap_or(Err(GroupError::Loading))?;
            }
            if let Some((pipeline, topic)) = &tasks {
                let begun = Box::pin(self.begin_at_first_tasks(pipeline, *topic, &mut offsets));
                timeout_at(deadline, begun).await.unwrap_or(Err(GroupError::Loading))?;
            }
            Ok((pending, offsets))
        };
        let (pending, offsets) = match read.await {
            Ok(read) => read,
            Err(error) => {
                return Err(GroupOffsetsFailure {
                    error,
                    requested: requested.unwrap_or_default(),
                });
            }
        };
        let loading =
            |requested| Err(GroupOffsetsFailure { error: GroupError::Loading, requested });
        let is_behind =
            || offsets.keys().chain(&pending).any(|id| self.resolver.is_behind(id.topic));
        let Some(requested) = requested else {
            return if is_behind() {
                loading(Vec::new())
            } else {
                Ok(self.by_topic(offsets, &pending))
            };
        };
        if has_unknown && is_behind() {
            return loading(requested);
        }
        let fetched = requested.into_iter().zip(ids);
        Ok(fetched.map(|(named, id)| topic_offsets(named, id, &offsets, &pending)).collect())
    }

    /// Raises the offsets that a growth has committed to their log starts. Retention may have passed them, and a
    /// consumer that is out of range may continue at the end.
    async fn raise_starts(
        self,
        offsets: &mut BTreeMap<PartitionId, CommittedOffset>,
    ) -> Result<(), GroupError> {
        let Some(service) = self.service else { return Ok(()) };
        let mut surveyed = None;
        let mut partitions = Vec::new();
        for (id, committed) in offsets.iter_mut().filter(|(_, committed)| is_start(committed)) {
            if surveyed.replace(id.topic) != Some(id.topic) {
                let found = service.growth().partitions(id.topic).await;
                partitions = found.map_err(|_| GroupError::Loading)?;
            }
            if let Some((bounds, _)) = partitions.get(id.index.0 as usize) {
                committed.offset = committed.offset.max(bounds.log_start);
            }
            committed.leader_epoch = LeaderEpoch::NONE.0;
        }
        Ok(())
    }

    fn by_topic(
        self,
        offsets: BTreeMap<PartitionId, CommittedOffset>,
        pending: &[PartitionId],
    ) -> Vec<TopicOffsets> {
        let mut by_topic: BTreeMap<TopicId, Vec<(i32, Option<CommittedOffset>)>> = BTreeMap::new();
        for (id, offset) in offsets {
            by_topic.entry(id.topic).or_default().push((id.index.0, Some(offset)));
        }
        let fetched = |(id, partitions)| {
            let topic = self.described_topic(TopicKey::Id(id))?;
            Some(TopicOffsets {
                topic: topic.name.as_str().to_owned(),
                partitions,
                is_denied: false,
                unstable: indexes_in(pending, id),
            })
        };
        by_topic.into_iter().filter_map(fetched).collect()
    }
}

/// The offsets of the requested partitions of one topic.
fn topic_offsets(
    named: PartitionsOf<String, ()>,
    id: Result<TopicId, Kind>,
    offsets: &BTreeMap<PartitionId, CommittedOffset>,
    pending: &[PartitionId],
) -> TopicOffsets {
    let find = |index| {
        offsets.get(&PartitionId { topic: id.ok()?, index: PartitionIndex(index) }).cloned()
    };
    let partitions = named.indexes().map(|index| (index, find(index))).collect();
    let is_denied = id == Err(Kind::TopicDenied);
    let unstable = id.map_or(Vec::new(), |topic| indexes_in(pending, topic));
    TopicOffsets { topic: named.topic, partitions, is_denied, unstable }
}

/// Whether a growth has committed an offset, and no consumer.
fn is_start(committed: &CommittedOffset) -> bool {
    committed.leader_epoch == GrowthPolicy::START_EPOCH
}

/// The indexes of one topic among ascending partitions.
fn indexes_in(partitions: &[PartitionId], topic: TopicId) -> Vec<i32> {
    let from = partitions.iter().skip(partitions.partition_point(|id| id.topic < topic));
    from.take_while(|id| id.topic == topic).map(|id| id.index.0).collect()
}

/// The requested partitions of the topics that have an id.
fn known_partitions(
    requested: &[PartitionsOf<String, ()>],
    ids: &[Result<TopicId, Kind>],
) -> Vec<PartitionId> {
    let mut known = Vec::new();
    for (named, id) in requested.iter().zip(ids) {
        let Ok(topic) = *id else { continue };
        known.extend(
            named.indexes().map(|index| PartitionId { topic, index: PartitionIndex(index) }),
        );
    }
    known
}

/// Memory of the requested topics while offsets are read.
fn requested_bytes(requested: &[GroupOffsetsRequest], sizes: ResponseSizes) -> usize {
    let of_topic = |named: &PartitionsOf<String, ()>| {
        TOPIC_BYTES + named.topic.len() + named.partitions.len() * size_of::<i32>()
    };
    let of_group = |GroupOffsetsRequest { group, topics, .. }: &GroupOffsetsRequest| {
        let topics = topics.iter().flatten().map(of_topic);
        sizes.fixed + group.as_str().len() + topics.sum::<usize>()
    };
    requested.iter().map(of_group).sum()
}

/// Grows the memory of a group's offsets, which began at `before`, to that of their response. This may have more:
/// topics, and partitions without an offset.
fn with_memory(
    fetched: Vec<TopicOffsets>,
    sizes: ResponseSizes,
    memory: &mut Reservation,
    before: usize,
) -> GroupOffsetsResult {
    let of_offset = |(_, offset): &(i32, Option<CommittedOffset>)| {
        sizes.partition + offset.as_ref().map_or(0, |offset| offset.metadata.len())
    };
    let of_topic = |named: &TopicOffsets| {
        sizes.topic + named.topic.len() + named.partitions.iter().map(of_offset).sum::<usize>()
    };
    let bytes: usize = fetched.iter().map(of_topic).sum();
    if memory.try_grow((before + bytes).saturating_sub(memory.bytes())) {
        Ok(fetched)
    } else {
        let requested = fetched.into_iter().map(|TopicOffsets { topic, partitions, .. }| {
            PartitionsOf::indexed(topic, partitions.into_iter().map(|(index, _)| index))
        });
        Err(GroupOffsetsFailure { error: GroupError::Loading, requested: requested.collect() })
    }
}

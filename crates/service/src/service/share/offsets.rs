//! The start offsets of share groups: the first ones, their descriptions, resets and deletions.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::{
    CallError, SHARE_PAGE, ShareConfigs, ShareProgress, TimestampQuery, TypedCalls as _, queries,
};
use ottla_env::compiled_once;
use ottla_format::command::{ShareOperation, ShareRefusal};
use ottla_groups::GroupError;
use ottla_model::{ClientName, GroupId, Offset, PartitionId, ResourceType, TimestampMs, TopicId};
use ottla_storage::budget::Reservation;
use tokio::time::Instant;

use crate::configs::share::OffsetReset;
use crate::late_requests::deadlines::retry;
use crate::limits::{CHANGE_WAIT_MAX, SHARE_ADMISSION_TIME_MAX};
use crate::service::{
    AclOperation, Caller, IsolationLevel, PartitionsOf, Service, ServiceError,
    ServiceErrorKind as Kind, partition_of,
};
use crate::share::LocalPartition;

/// The memory of a described partition, here and in a response.
const DESCRIBED_BYTES: usize = 1_024;

/// Clients of all these operations retry after it.
const UNAVAILABLE: Kind = Kind::Group(GroupError::NotAvailable);

/// The name of a topic, its id or its error, and the progress in each partition that has a start offset.
pub type ShareTopicProgress = PartitionsOf<(String, Result<TopicId, Kind>), Option<ShareProgress>>;

/// The id of a topic, which is 0 when it is unknown or denied, with its results.
type ChangedTopic<R> = (TopicId, R);

impl Service {
    /// Queries stale cursors, and sets missing start offsets. Returns the partitions for which that has failed.
    pub(super) async fn refresh_cursors(
        &self,
        caller: &Caller,
        group: &GroupId,
        partitions: &[Arc<LocalPartition>],
    ) -> Vec<(PartitionId, ServiceError)> {
        let (stale, mut errors): (Vec<_>, _) =
            (partitions.iter().filter(|one| one.is_stale()).collect(), Vec::new());
        for page in stale.chunks(SHARE_PAGE) {
            match Box::pin(self.refresh_page(caller, group, page)).await {
                Ok(refused) => {
                    errors.extend(refused.into_iter().map(|(id, refusal)| (id, refusal.into())))
                }
                Err(kind) => errors.extend(page.iter().map(|one| (one.id, kind.into()))),
            }
        }
        errors
    }

    /// Its errors are those after which a consumer refreshes its metadata. Most others would end it.
    async fn refresh_page(
        &self,
        caller: &Caller,
        group: &GroupId,
        page: &[&Arc<LocalPartition>],
    ) -> Result<Vec<(PartitionId, ShareRefusal)>, Kind> {
        let (context, deadline) = (&*self.context, Instant::now() + CHANGE_WAIT_MAX);
        let mut ids: Vec<_> = page.iter().map(|one| one.id).collect();
        let found = retry(&context.random, deadline, || {
            context.control.share_cursors(group.clone(), ids.clone())
        })
        .await;
        let found = found.map_err(|_| Kind::WrongBroker)?.ok_or(Kind::UnknownTopic)?;
        ids.clear();
        for (partition, cursor) in page.iter().zip(found.cursors) {
            partition.set_cursor(found.applied, cursor);
            ids.extend(cursor.is_none().then_some(partition.id));
        }
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        // From the leader: the config may have been set a moment ago, and a start at the end skips records for ever.
        let configs = self.current_configs().await.map_err(|_| Kind::WrongBroker)?;
        let reset =
            configs.of_group(group).text(ShareConfigs::OFFSET_RESET).and_then(OffsetReset::parse);
        if self.admit_share_start(group, ids.clone()).await.is_err() {
            return Ok(ids.into_iter().map(|id| (id, ShareRefusal::Full)).collect());
        }
        let mut starts = Vec::new();
        for id in ids {
            starts.push((
                id,
                self.first_start(caller, id, reset.unwrap_or(OffsetReset::Latest)).await?,
            ));
            // The next attempt continues with the others.
            if Instant::now() > deadline {
                break;
            }
        }
        let started = self
            .share
            .operate(group, ShareOperation::Start(starts))
            .await
            .map_err(|_| Kind::WrongBroker)?;
        Ok(started.map_err(|_| Kind::UnknownTopic)?.refused)
    }

    /// Checks that the group's namespace has room for the group and for its state in these partitions.
    async fn admit_share_start(
        &self,
        group: &GroupId,
        partitions: Vec<PartitionId>,
    ) -> Result<(), ServiceError> {
        if partitions.is_empty() {
            return Ok(());
        }
        let ask = || {
            self.context.control.ask(queries::admit_share_start(group.clone(), partitions.clone()))
        };
        match retry(self.random(), Instant::now() + SHARE_ADMISSION_TIME_MAX, ask).await {
            Err(refusal @ CallError::OverLimit(_)) => Err(refusal.into()),
            // An earlier leader does not know the query. Without any leader, the start itself fails.
            Ok(_) | Err(_) => Ok(()),
        }
    }

    async fn first_start(
        &self,
        caller: &Caller,
        id: PartitionId,
        reset: OffsetReset,
    ) -> Result<Offset, Kind> {
        let since = match reset {
            OffsetReset::Earliest => return Ok(Offset::ZERO),
            OffsetReset::Latest => return Ok(Offset(i64::MAX)),
            OffsetReset::AgeMs(ms) => {
                TimestampMs(self.context.clock.now().0.saturating_sub(ms).max(0))
            }
        };
        let reader = &self.context.reader;
        let end = reader.bounds(id).await.map_err(|_| Kind::WrongBroker)?.high_watermark;
        let found = reader.offset_at(
            caller.key(),
            id,
            TimestampQuery::AtOrAfter(since),
            IsolationLevel::ReadUncommitted,
        );
        Ok(Box::pin(found).await.map_err(|_| Kind::Storage)?.map_or(end, |(offset, _)| offset))
    }

    /// The progress in all partitions, in their order.
    pub(in crate::service) async fn share_progress(
        &self,
        group: &GroupId,
    ) -> Result<Vec<ShareProgress>, Kind> {
        let (context, deadline) = (&*self.context, Instant::now() + CHANGE_WAIT_MAX);
        let mut all = Vec::<ShareProgress>::new();
        loop {
            let (before, after) = (all.len(), all.last().map(|last| last.partition));
            let page = retry(&context.random, deadline, || {
                context.control.share_progress(group.clone(), after)
            });
            all.extend(page.await.map_err(|_| UNAVAILABLE)?);
            if all.len() < before + SHARE_PAGE {
                return Ok(all);
            }
        }
    }

    /// The progress in these partitions, or in all that the caller may describe. `memory` grows with it.
    #[compiled_once]
    pub async fn describe_share_offsets(
        &self,
        caller: &Caller,
        group: ClientName,
        requested: Option<Vec<PartitionsOf<&str, ()>>>,
        memory: &mut Reservation,
    ) -> Result<Vec<ShareTopicProgress>, ServiceError> {
        let (resolver, operation) = (self.resolver(caller), AclOperation::Describe);
        let all = self.share_progress(&self.share_group(caller, operation, group).await?).await?;
        let count = requested
            .as_ref()
            .map_or(all.len(), |named| named.iter().map(|one| one.partitions.len()).sum());
        if !memory.try_grow(count * DESCRIBED_BYTES) {
            return Err(UNAVAILABLE.into());
        }
        let Some(requested) = requested else {
            resolver.catch_up(all.iter().any(|one| resolver.is_behind(one.partition.topic))).await;
            let topics = all
                .chunk_by(|one, next| one.partition.topic == next.partition.topic)
                .filter_map(|same| {
                    let topic =
                        resolver.quiet().under_any_name(operation, same[0].partition.topic).ok()?;
                    let partitions = same.iter().map(|one| (one.partition.index.0, Some(*one)));
                    Some(PartitionsOf::new(
                        (topic.name.to_string(), Ok(topic.client_id())),
                        partitions,
                    ))
                });
            return Ok(topics.collect());
        };
        let topics =
            resolver.find_topics(operation, &requested).await.into_iter().zip(requested).map(
                |(topic, named)| {
                    let find = |index| {
                        let id = partition_of(topic.as_ref().ok()?, index).ok()?;
                        all.binary_search_by_key(&id, |one| one.partition).ok().map(|at| all[at])
                    };
                    let id = topic.clone().map(|topic| topic.client_id());
                    PartitionsOf::new(
                        (named.topic.to_owned(), id),
                        named.indexes().map(|index| (index, find(index))),
                    )
                },
            );
        Ok(topics.collect())
    }

    /// Sets start offsets of a group without members, which need not exist. Their delivery counts begin again.
    #[compiled_once]
    pub async fn alter_share_offsets(
        &self,
        caller: &Caller,
        group: ClientName,
        requested: &[PartitionsOf<&str, i64>],
    ) -> Result<Vec<ChangedTopic<Vec<Result<(), Kind>>>>, ServiceError> {
        let group = self.share_group(caller, AclOperation::Read, group).await?;
        let topics = self.resolver(caller).find_topics(AclOperation::Read, requested).await;
        let resolve = |at: usize, index: i32| partition_of(&*topics[at].clone()?, index);
        let mut starts = BTreeMap::new();
        for (at, named) in requested.iter().enumerate() {
            for &(index, start) in &named.partitions {
                starts.extend(
                    resolve(at, index).map(|id| (id, (start >= 0).then_some(Offset(start)))),
                );
            }
        }
        let refused =
            self.reset_starts(caller, ("AlterShareGroupOffsets", &group), &starts).await?;
        let result = |id| match refused.get(&id) {
            Some(refusal) if starts[&id].is_some() => Err(ServiceError::from(*refusal).kind),
            _ => Ok(()),
        };
        let results = requested.iter().enumerate().map(|(at, named)| {
            let id = topics[at].as_ref().map_or(TopicId(0), |topic| topic.client_id());
            (id, named.indexes().map(|index| resolve(at, index).and_then(result)).collect())
        });
        Ok(results.collect())
    }

    /// Deletes the start offsets of a group without members in these topics.
    #[compiled_once]
    pub async fn delete_share_offsets(
        &self,
        caller: &Caller,
        group: ClientName,
        requested: &[PartitionsOf<&str, ()>],
    ) -> Result<Vec<ChangedTopic<Result<(), ServiceError>>>, ServiceError> {
        let group = self.share_group(caller, AclOperation::Delete, group).await?;
        let topics = self.resolver(caller).find_topics(AclOperation::Read, requested).await;
        let mut has_offsets: BTreeMap<_, _> =
            topics.iter().flatten().map(|topic| (topic.id, false)).collect();
        let mut starts = BTreeMap::new();
        for ShareProgress { partition, .. } in self.share_progress(&group).await? {
            if let Some(has_any) = has_offsets.get_mut(&partition.topic) {
                *has_any = true;
                starts.insert(partition, None);
            }
        }
        self.reset_starts(caller, ("DeleteShareGroupOffsets", &group), &starts).await?;
        let results = topics.into_iter().map(|topic| match topic {
            Ok(topic) if has_offsets[&topic.id] => (topic.client_id(), Ok(())),
            Ok(_) => (
                TopicId(0),
                Err(ServiceError::fixed(
                    Kind::UnknownTopic,
                    "The group has no offsets in this topic.",
                )),
            ),
            Err(kind) => (TopicId(0), Err(ServiceError::explained(kind))),
        });
        Ok(results.collect())
    }

    /// Stores start offsets that a link has copied. Without `replaces`, only partitions without a start offset get one.
    pub(in crate::service) async fn copy_share_starts(
        &self,
        group: &GroupId,
        starts: Vec<(PartitionId, Offset)>,
        replaces: bool,
    ) -> Result<(), ServiceError> {
        self.admit_share_start(group, starts.iter().map(|(id, _)| *id).collect()).await?;
        let operation = match replaces {
            true => ShareOperation::Reset(
                starts.into_iter().map(|(id, start)| (id, Some(start))).collect(),
            ),
            false => ShareOperation::Start(starts),
        };
        let outcome = self.share.operate(group, operation).await.map_err(|_| UNAVAILABLE)??;
        self.context.groups.release(group);
        outcome.refused.into_iter().next().map_or(Ok(()), |(_, refusal)| Err(refusal.into()))
    }

    async fn reset_starts(
        &self,
        caller: &Caller,
        (action, group): (&'static str, &GroupId),
        starts: &BTreeMap<PartitionId, Option<Offset>>,
    ) -> Result<BTreeMap<PartitionId, ShareRefusal>, ServiceError> {
        if group.as_str().is_empty() {
            return Err(Kind::Group(GroupError::InvalidGroupId).into());
        }
        let set = starts.iter().filter_map(|(id, start)| start.map(|_| *id));
        self.admit_share_start(group, set.collect()).await?;
        let entry =
            self.access(caller).of_stored().audit(action, ResourceType::Group, group.as_str());
        let reset = ShareOperation::Reset(starts.iter().map(|(id, start)| (*id, *start)).collect());
        let result = match self.share.operate(group, reset).await {
            Ok(result) => result.map_err(ServiceError::from),
            Err(_) => Err(UNAVAILABLE.into()),
        };
        entry.finish(&result);
        let refused = result?.refused;
        self.context.groups.release(group);
        self.confirmed(Ok(refused.into_iter().collect())).await
    }
}

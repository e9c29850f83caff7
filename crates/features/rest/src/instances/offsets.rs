//! The positions of an instance, and its commits.

use std::collections::BTreeMap;

use ottla_control_api::TimestampQuery;
use ottla_groups::GroupError;
use ottla_http_server::{HttpError, HttpResult};
use ottla_model::{ClientName, Offset, PartitionId, TimestampMs};
use ottla_service::records::{CommittedOffset, GroupMembership, is_transient};
use ottla_service::{
    CommitAuthor, GroupOffsetsRequest, OffsetTarget, PartitionsOf, ResponseSizes,
    ServiceErrorKind as Kind, TopicOffsets,
};
use tokio::time::Instant;

use super::commands::{InstanceReply, NamedOffsetV2, OffsetListV2, PartitionListV2, PositionsV2};
use super::consumer::{InstanceConsumer, InstancePartition, of_group};
use crate::errors::{ILLEGAL_STATE, UNKNOWN_PARTITION, UNPROCESSABLE, failure, of_topic, quoted};
use crate::json_text::BoundedList;
use crate::limits::{HEARTBEAT_INTERVAL, RETRY_PAUSE, RETRY_TIME};
use crate::metadata::find_offsets;

/// Values by the name of a topic and the index of a partition.
type ByTopic<T> = BTreeMap<String, BTreeMap<i32, T>>;

fn by_topic<'a, T>(values: impl Iterator<Item = (&'a str, i32, T)>) -> ByTopic<T> {
    let mut topics = ByTopic::new();
    for (topic, index, value) in values {
        topics.entry(topic.to_owned()).or_default().insert(index, value);
    }
    topics
}

fn listed<T: Clone>(topics: &ByTopic<T>) -> Vec<PartitionsOf<String, T>> {
    topics.iter().map(|(topic, values)| PartitionsOf::new(topic.clone(), values.clone())).collect()
}

/// The refusal of an offset in a commit.
struct CommitFailure {
    topic: String,
    index: i32,
    kind: Kind,
}

impl From<CommitFailure> for HttpError {
    fn from(CommitFailure { topic, index, kind }: CommitFailure) -> Self {
        match kind {
            Kind::UnknownTopic => failure(
                UNKNOWN_PARTITION,
                format!("partition {index} of {} does not exist", quoted(&topic)),
            ),
            Kind::OffsetMetadataTooLarge => {
                failure(UNPROCESSABLE, "the metadata of an offset is too long")
            }
            Kind::TopicDenied => of_topic(&topic, kind),
            _ => of_group(kind),
        }
    }
}

impl InstanceConsumer {
    /// Its partitions that pass a test.
    pub fn partitions_where(
        &self,
        is_wanted: impl Fn(&InstancePartition) -> bool,
    ) -> Vec<PartitionId> {
        self.partitions.iter().filter(|(_, own)| is_wanted(own)).map(|(id, _)| *id).collect()
    }

    /// Looks up offsets in its partitions.
    async fn look_up(
        &self,
        wanted: BTreeMap<PartitionId, OffsetTarget>,
    ) -> HttpResult<Vec<(PartitionId, Offset)>> {
        let wanted: Vec<_> = wanted.into_iter().collect();
        let of_topics: Vec<_> =
            wanted.chunk_by(|left, right| left.0.topic == right.0.topic).collect();
        let mut found = Vec::with_capacity(wanted.len());
        for of_topic in of_topics {
            let topic = self.partitions[&of_topic[0].0].topic.as_str();
            let targets: Vec<_> =
                of_topic.iter().map(|(id, target)| (id.index.0, *target)).collect();
            let finding = find_offsets(
                &self.backend.service,
                &self.caller,
                topic,
                &targets,
                self.settings.isolation,
            );
            let offsets = Box::pin(finding).await?;
            found.extend(of_topic.iter().map(|(id, _)| *id).zip(offsets));
        }
        Ok(found)
    }

    fn set_positions(&mut self, positions: Vec<(PartitionId, Offset)>) {
        for (id, offset) in positions {
            self.partitions.entry(id).and_modify(|own| own.position = Some(offset));
        }
    }

    /// Notes the ends of new partitions, so that the first poll returns the records that were written since.
    pub async fn note_first_ends(&mut self) -> HttpResult<()> {
        let Some(latest @ OffsetTarget::Latest) = self.settings.reset else { return Ok(()) };
        let new = self.partitions_where(|own| own.position.is_none() && own.first_end.is_none());
        for (id, end) in self.look_up(new.into_iter().map(|id| (id, latest)).collect()).await? {
            self.partitions.entry(id).and_modify(|own| own.first_end = Some(end));
        }
        Ok(())
    }

    /// Gives new partitions their positions. One whose offset an open transaction may replace waits.
    pub async fn find_positions(&mut self) -> HttpResult<()> {
        let new = self.partitions_where(|own| own.position.is_none());
        if new.is_empty() {
            return Ok(());
        }
        let ids =
            by_topic(new.iter().map(|id| (self.partitions[id].topic.as_str(), id.index.0, *id)));
        let wanted = ids
            .iter()
            .map(|(topic, ids)| PartitionsOf::indexed(topic.clone(), ids.keys().copied()));
        let wanted = wanted.collect();
        let mut without_offset = Vec::new();
        for topic in self.read_committed(wanted, true).await? {
            for (index, committed) in topic.partitions {
                let id = ids.get(&topic.topic).and_then(|ids| ids.get(&index));
                let Some(id) = id.filter(|_| !topic.unstable.contains(&index)) else { continue };
                let Some(own) = self.partitions.get_mut(id) else { continue };
                own.committed =
                    committed.map(|committed| committed.offset).filter(|offset| offset.0 >= 0);
                own.position = own.committed.or(own.first_end);
                without_offset.extend(own.position.is_none().then_some(*id));
            }
        }
        self.reset(without_offset).await
    }

    /// Moves the positions of its partitions by `auto.offset.reset`.
    pub async fn reset(&mut self, partitions: Vec<PartitionId>) -> HttpResult<()> {
        let Some(first) = partitions.first() else { return Ok(()) };
        let Some(target) = self.settings.reset else {
            let message = format!(
                "topic {}, partition {}: there is no valid offset, and auto.offset.reset is none; POST a position",
                self.partitions[first].topic, first.index
            );
            return Err(failure(ILLEGAL_STATE, message));
        };
        let found = self.look_up(partitions.into_iter().map(|id| (id, target)).collect()).await?;
        self.set_positions(found);
        Ok(())
    }

    async fn read_committed(
        &self,
        topics: Vec<PartitionsOf<String, ()>>,
        requires_stable: bool,
    ) -> HttpResult<Vec<TopicOffsets>> {
        let group = self.key.group.as_str().into();
        let request =
            GroupOffsetsRequest { group, member: None, topics: Some(topics), requires_stable };
        let groups = self.backend.service.groups(&self.caller);
        let (mut results, _) =
            Box::pin(groups.committed_offsets(vec![request], ResponseSizes::default())).await;
        let (_, topics) = results.pop().expect("a group has a result");
        let topics = topics.map_err(|failure| of_group(Kind::Group(failure.error)))?;
        match topics.iter().find(|topic| topic.is_denied) {
            Some(denied) => Err(of_topic(&denied.topic, Kind::TopicDenied)),
            None => Ok(topics),
        }
    }

    pub async fn committed(&mut self, named: PartitionListV2) -> HttpResult<InstanceReply> {
        let wanted = by_topic(
            named.partitions.0.iter().map(|named| (named.topic.as_str(), named.partition, ())),
        );
        let mut offsets = Vec::new();
        for TopicOffsets { topic, partitions, .. } in
            self.read_committed(listed(&wanted), false).await?
        {
            for (partition, committed) in partitions {
                offsets.extend(committed.map(|committed| NamedOffsetV2 {
                    topic: topic.clone(),
                    partition,
                    offset: committed.offset.0,
                    metadata: Some(committed.metadata.to_string()),
                }));
            }
        }
        Ok(InstanceReply::json(&OffsetListV2 { offsets: BoundedList(offsets) }))
    }

    /// Finds its partitions by their names.
    fn own_partitions(&self) -> impl Fn(&str, i32) -> HttpResult<PartitionId> + use<> {
        let ids: BTreeMap<(ClientName, i32), PartitionId> = self
            .partitions
            .iter()
            .map(|(id, own)| ((own.topic.clone(), id.index.0), *id))
            .collect();
        move |topic, index| {
            ids.get(&(topic.into(), index)).copied().ok_or_else(|| {
                failure(
                    ILLEGAL_STATE,
                    format!(
                        "partition {index} of {} is not assigned to the instance",
                        quoted(topic)
                    ),
                )
            })
        }
    }

    pub async fn seek(&mut self, wanted: PositionsV2) -> HttpResult<()> {
        self.keep_up().await?;
        let id_of = self.own_partitions();
        let mut positions = Vec::new();
        for NamedOffsetV2 { topic, partition, offset, .. } in &wanted.offsets.0 {
            if *offset < 0 {
                return Err(failure(UNPROCESSABLE, "an offset is not negative"));
            }
            positions.push((id_of(topic, *partition)?, Offset(*offset)));
        }
        let mut times = BTreeMap::new();
        for named in &wanted.timestamps.0 {
            let ms =
                named.timestamp.milliseconds().map_err(|reason| failure(UNPROCESSABLE, reason))?;
            let target = OffsetTarget::Timestamp(TimestampQuery::AtOrAfter(TimestampMs(ms)));
            times.insert(id_of(&named.topic, named.partition)?, target);
        }
        positions.extend(self.look_up(times).await?);
        self.set_positions(positions);
        Ok(())
    }

    /// Moves the named partitions, or all if none is named.
    pub async fn seek_to(
        &mut self,
        named: PartitionListV2,
        target: OffsetTarget,
    ) -> HttpResult<()> {
        self.keep_up().await?;
        let id_of = self.own_partitions();
        let ids: HttpResult<Vec<PartitionId>> = match named.partitions.0.is_empty() {
            true => Ok(self.partitions.keys().copied().collect()),
            false => named
                .partitions
                .0
                .iter()
                .map(|named| id_of(&named.topic, named.partition))
                .collect(),
        };
        let wanted = ids?.into_iter().map(|id| (id, target)).collect();
        let found = self.look_up(wanted).await?;
        self.set_positions(found);
        Ok(())
    }

    /// Stores the named offsets plus one, or else its positions.
    pub async fn commit(&mut self, named: Option<OffsetListV2>) -> HttpResult<InstanceReply> {
        let stored = named.as_ref().map(|named| behind_named(&named.offsets.0)).transpose()?;
        let give_up = Instant::now() + RETRY_TIME;
        loop {
            if let Some(named) = &named {
                self.check_named_topics(&named.offsets.0).await?;
            }
            let offsets = match &stored {
                Some(offsets) => offsets.clone(),
                None => self.offsets_to_store(|own| own.position).await,
            };
            match self.store(&offsets).await {
                Ok(()) => return Ok(InstanceReply::json(&[(); 0])),
                Err(failure) if passes(failure.kind) && Instant::now() < give_up => {}
                Err(failure) => return Err(failure.into()),
            }
            ottla_env::delay(RETRY_PAUSE).await;
            self.subscription.iter_mut().for_each(|subscription| subscription.member.hurry());
            self.keep_up().await?;
        }
    }

    /// Stores the confirmed positions that have changed, if the instance commits automatically. After a failure, records
    /// may be delivered again.
    pub async fn commit_automatically(&mut self) {
        if !self.settings.commits_automatically || Instant::now() < self.next_commit {
            return;
        }
        let changed = |own: &InstancePartition| {
            own.confirmed_position().filter(|position| Some(*position) != own.committed)
        };
        let offsets = self.offsets_to_store(changed).await;
        if let Err(CommitFailure { kind, .. }) = self.store(&offsets).await {
            tracing::debug!(group = self.key.group, ?kind, "a consumer instance cannot commit");
            self.next_commit = Instant::now() + HEARTBEAT_INTERVAL;
        }
    }

    /// The same, also right after a failure.
    pub async fn commit_before_revocation(&mut self) {
        self.next_commit = Instant::now();
        self.commit_automatically().await;
    }

    /// The chosen offsets in existing topics. They are to be stored at once, while their names have the same topics.
    async fn offsets_to_store(
        &mut self,
        offset_of: impl Fn(&InstancePartition) -> Option<Offset>,
    ) -> ByTopic<CommittedOffset> {
        self.follow_topics().await;
        let wanted = self.partitions.iter().filter(|(_, own)| !own.is_deleted);
        by_topic(wanted.filter_map(|(id, own)| {
            let offset =
                CommittedOffset { offset: offset_of(own)?, leader_epoch: -1, metadata: "".into() };
            Some((own.topic.as_str(), id.index.0, offset))
        }))
    }

    /// Tries a commit once.
    async fn store(&mut self, offsets: &ByTopic<CommittedOffset>) -> Result<(), CommitFailure> {
        if offsets.is_empty() {
            return Ok(());
        }
        let member = self.subscription.as_ref().map(|subscription| &subscription.member);
        let author = member.map_or_else(without_membership, GroupMembership::commit_author);
        let groups = self.backend.service.groups(&self.caller);
        let results = Box::pin(groups.commit_offsets(
            self.key.group.as_str().into(),
            author,
            listed(offsets),
        ))
        .await;
        for PartitionsOf { topic, partitions } in results {
            if let Some((index, Err(kind))) =
                partitions.into_iter().find(|(_, result)| result.is_err())
            {
                return Err(CommitFailure { topic, index, kind });
            }
        }
        for (id, own) in &mut self.partitions {
            if let Some(stored) =
                offsets.get(own.topic.as_str()).and_then(|stored| stored.get(&id.index.0))
            {
                own.committed = Some(stored.offset);
                own.unconfirmed.note_commit(stored.offset, own.position);
            }
        }
        Ok(())
    }
}

fn without_membership() -> CommitAuthor {
    CommitAuthor {
        member_id: "".into(),
        instance_id: None,
        generation: -1,
        supports_group_id_not_found: true,
        transaction: None,
    }
}

/// Whether a commit can succeed after a heartbeat.
fn passes(kind: Kind) -> bool {
    is_transient(kind) || kind == Kind::Group(GroupError::StaleMemberEpoch)
}

/// The offsets behind those that a client names.
fn behind_named(named: &[NamedOffsetV2]) -> HttpResult<ByTopic<CommittedOffset>> {
    if named.iter().any(|named| !(-1..i64::MAX).contains(&named.offset)) {
        return Err(failure(
            UNPROCESSABLE,
            "an offset in a commit is that of a record, or -1 for none",
        ));
    }
    Ok(by_topic(named.iter().map(|named| {
        let metadata = named.metadata.as_deref().unwrap_or_default().into();
        let offset =
            CommittedOffset { offset: Offset(named.offset + 1), leader_epoch: -1, metadata };
        (named.topic.as_str(), named.partition, offset)
    })))
}

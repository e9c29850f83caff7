//! A member of a consumer group.
//!
//! Its partitions change only within a poll. So the records of one poll are its own until the next, if that begins
//! within the group's session timeout. Otherwise the group fences it, and refuses its commit. The commit also
//! fails if a later poll has given up the partition of uncommitted records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_format::command::{CommittedOffset, GroupKind};
use ottla_groups::GroupError;
use ottla_model::{Offset, PartitionId};
use tokio::time::Instant;

use super::ConsumedRecord;
use super::member::LocalMember;
use super::record::{DECODED_BYTES, DecodedRecords, POLL_BYTES, PartitionBatches};
use super::retry::{RETRY_PAUSE, is_transient, repeated};
use crate::limits::REQUEST_WAIT_MAX;
use crate::service::{
    BatchRead, Caller, ClientChannel, CommitAuthor, CommitTransaction, GroupOffsetsRequest,
    IsolationLevel, OffsetTarget, PartitionsOf, ResponseSizes, Service, ServiceError,
    ServiceErrorKind as Kind, TopicKey, WantedPartition,
};

/// The position in a partition without a committed offset, or with one that the partition no longer has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartPosition {
    /// The log start.
    #[default]
    Earliest,
    /// The end.
    Latest,
}

/// The settings of a [`GroupConsumer`].
#[derive(Clone, Copy, Debug, Default)]
pub struct GroupConsumerOptions {
    /// As Kafka's `auto.offset.reset`.
    pub start: StartPosition,
    /// The records that it sees.
    pub isolation: IsolationLevel,
}

/// Reads the partitions that its group assigns to it. It commits only when it is told to.
pub struct GroupConsumer {
    member: LocalMember,
    channel: ClientChannel,
    options: GroupConsumerOptions,
    /// The next offset of each assigned partition, as far as it is known.
    positions: BTreeMap<PartitionId, Offset>,
    /// The positions of its resets. A rewind returns there in a partition without a committed offset.
    starts: BTreeMap<PartitionId, Offset>,
    /// The partitions of the records that it has returned since its last commit.
    uncommitted: BTreeSet<PartitionId>,
    /// Whether one of those has gone to another member.
    has_lost_records: bool,
    /// The number of fetches. Each begins with another partition, so that a busy one starves none.
    fetches: usize,
}

impl GroupConsumer {
    /// A consumer of topics. It joins the group with its first poll.
    pub fn new(
        service: &Service,
        caller: Caller,
        group: &str,
        topics: &[&str],
        options: GroupConsumerOptions,
    ) -> Self {
        let channel = service.open_channel(&caller);
        let member = LocalMember::new(service, caller, GroupKind::Consumer, group, topics);
        Self {
            member,
            channel,
            options,
            positions: BTreeMap::new(),
            starts: BTreeMap::new(),
            uncommitted: BTreeSet::new(),
            has_lost_records: false,
            fetches: 0,
        }
    }

    /// Returns the next records, or none after `wait`. A poll that fails or is cancelled skips no record.
    ///
    /// # Errors
    /// Without a right, or for a damaged batch.
    pub async fn poll(&mut self, wait: Duration) -> Result<Vec<ConsumedRecord>, ServiceError> {
        let deadline = Instant::now() + wait;
        loop {
            let records = match self.poll_once(deadline).await {
                Err(error) if is_transient(error.kind) => {
                    ottla_env::delay(RETRY_PAUSE).await;
                    Vec::new()
                }
                polled => polled?,
            };
            if !records.is_empty() || Instant::now() >= deadline {
                return Ok(records);
            }
        }
    }

    /// Commits the positions behind the records that it has returned.
    ///
    /// # Errors
    /// When the group has fenced it, or it has lost the partition of such a record. Another member gets those again.
    pub async fn commit(&mut self) -> Result<(), ServiceError> {
        let caller = self.member.caller.clone();
        self.commit_as(&caller, None).await?;
        let checked = self.check_lost_records();
        self.has_lost_records = false;
        checked
    }

    /// Continues from the committed offsets.
    pub fn rewind(&mut self) {
        self.positions.clear();
        self.uncommitted.clear();
        self.has_lost_records = false;
    }

    /// Leaves the group, without a commit.
    ///
    /// # Errors
    /// When the coordinator does not answer. Its partitions then wait for the end of its session.
    pub async fn close(mut self) -> Result<(), ServiceError> {
        self.member.leave().await
    }

    pub(super) fn has_positions(&mut self) -> bool {
        self.drop_revoked();
        !self.positions.is_empty()
    }

    pub(super) fn check_lost_records(&mut self) -> Result<(), ServiceError> {
        self.drop_revoked();
        let message = "a partition with uncommitted records has gone to another member; commit after each poll";
        match self.has_lost_records {
            true => Err(ServiceError::fixed(Kind::Group(GroupError::RebalanceInProgress), message)),
            false => Ok(()),
        }
    }

    pub(super) async fn commit_as(
        &mut self,
        caller: &Caller,
        transaction: Option<CommitTransaction>,
    ) -> Result<(), ServiceError> {
        self.drop_revoked();
        let LocalMember { service, group, identity, .. } = &self.member;
        let offsets = self.own_positions().map(|(partition, offset)| {
            (partition, CommittedOffset { offset, leader_epoch: -1, metadata: "".into() })
        });
        let offsets = self.by_topic(offsets);
        let author = CommitAuthor {
            member_id: identity.member_id.clone(),
            instance_id: None,
            generation: identity.epoch,
            supports_group_id_not_found: true,
            transaction,
        };
        let commit = || async {
            let groups = service.groups(caller);
            let results =
                groups.commit_offsets(group.clone(), author.clone(), offsets.clone()).await;
            results
                .into_iter()
                .flat_map(|topic| topic.partitions)
                .try_for_each(|(_, result)| result)
        };
        repeated(commit).await?;
        self.uncommitted.clear();
        Ok(())
    }

    fn own_positions(&self) -> impl Iterator<Item = (PartitionId, Offset)> {
        self.positions.iter().map(|(partition, offset)| (*partition, *offset))
    }

    /// Forgets the partitions that it no longer has.
    fn drop_revoked(&mut self) {
        let is_assigned = |partition: &PartitionId| self.member.assigned.contains_key(partition);
        self.has_lost_records |= !self.uncommitted.iter().all(is_assigned);
        self.uncommitted.retain(is_assigned);
        self.positions.retain(|partition, _| is_assigned(partition));
        self.starts.retain(|partition, _| is_assigned(partition));
    }

    /// Groups assigned partitions, which ascend, under the names of their topics.
    fn by_topic<P>(
        &self,
        partitions: impl Iterator<Item = (PartitionId, P)>,
    ) -> Vec<PartitionsOf<String, P>> {
        let mut topics: Vec<PartitionsOf<String, P>> = Vec::new();
        for (partition, value) in partitions {
            let name = self.member.assigned[&partition].as_str();
            match topics.last_mut().filter(|last| last.topic == name) {
                Some(last) => last.partitions.push((partition.index.0, value)),
                None => {
                    topics.push(PartitionsOf::new(name.to_owned(), [(partition.index.0, value)]))
                }
            }
        }
        topics
    }

    async fn poll_once(&mut self, deadline: Instant) -> Result<Vec<ConsumedRecord>, ServiceError> {
        // Before the heartbeat, too: a cancelled poll may have lost a partition that now returns.
        self.drop_revoked();
        self.member.keep_up().await?;
        self.drop_revoked();
        self.read_committed_offsets().await?;
        let mut until = deadline.min(self.member.next_heartbeat);
        if self.positions.len() < self.member.assigned.len() {
            until = until.min(Instant::now() + RETRY_PAUSE);
        }
        let wait = until.saturating_duration_since(Instant::now());
        if self.positions.is_empty() {
            ottla_env::delay(wait).await;
            return Ok(Vec::new());
        }
        let fetched = self.fetch(wait).await?;
        let LocalMember { service, caller, .. } = &self.member;
        let positions = self.positions.clone();
        let (records, positions) =
            service.work_for(caller, move || decode(fetched, positions)).await?;
        self.positions = positions;
        self.uncommitted.extend(records.iter().map(|record| record.partition));
        Ok(records)
    }

    /// Gives new partitions their positions. One whose offset an open transaction may replace waits.
    async fn read_committed_offsets(&mut self) -> Result<(), ServiceError> {
        let assigned = self.member.assigned.keys().copied();
        let new: Vec<PartitionId> =
            assigned.filter(|id| !self.positions.contains_key(id)).collect();
        if new.is_empty() {
            return Ok(());
        }
        let request = GroupOffsetsRequest {
            group: self.member.group.clone(),
            member: None,
            topics: Some(self.by_topic(new.iter().map(|partition| (*partition, ())))),
            requires_stable: true,
        };
        let groups = self.member.service.groups(&self.member.caller);
        let (mut results, _) =
            groups.committed_offsets(vec![request], ResponseSizes::default()).await;
        let (_, topics) = results.pop().expect("a group has a result");
        let mut new = new.into_iter();
        for topic in topics.map_err(|failure| Kind::Group(failure.error))? {
            for ((index, committed), partition) in topic.partitions.into_iter().zip(&mut new) {
                match committed {
                    _ if topic.is_denied => return Err(ServiceError::explained(Kind::TopicDenied)),
                    _ if topic.unstable.contains(&index) => {}
                    Some(committed) => drop(self.positions.insert(partition, committed.offset)),
                    None => match self.starts.get(&partition) {
                        Some(start) => drop(self.positions.insert(partition, *start)),
                        None => self.reset(partition).await?,
                    },
                }
            }
        }
        Ok(())
    }

    async fn reset(&mut self, partition: PartitionId) -> Result<(), ServiceError> {
        let LocalMember { service, caller, assigned, .. } = &self.member;
        let target = match self.options.start {
            StartPosition::Earliest => OffsetTarget::Earliest,
            StartPosition::Latest => OffsetTarget::Latest,
        };
        let wanted =
            PartitionsOf::new(assigned[&partition].as_str(), [(partition.index.0, Some(target))]);
        let found =
            service.list_offsets(caller, vec![wanted], self.options.isolation, REQUEST_WAIT_MAX);
        match found.await.concat().pop() {
            Some(Ok(Some((offset, _)))) => {
                self.positions.insert(partition, offset);
                self.starts.insert(partition, offset);
            }
            // The next assignment lacks a deleted topic.
            Some(Err(kind)) if kind != Kind::UnknownTopic => {
                return Err(ServiceError::explained(kind));
            }
            _ => {}
        }
        Ok(())
    }

    async fn fetch(&mut self, max_wait: Duration) -> Result<Vec<PartitionBatches>, ServiceError> {
        let mut order: Vec<(PartitionId, Offset)> = self.own_positions().collect();
        self.fetches = (self.fetches + 1) % order.len();
        order.rotate_left(self.fetches);
        let wanted = order.iter().map(|(partition, offset)| {
            let max_bytes = POLL_BYTES as i32;
            let wanted = WantedPartition { index: partition.index.0, offset: offset.0, max_bytes };
            (TopicKey::Id(partition.topic), wanted)
        });
        let read = BatchRead {
            partitions: wanted.collect(),
            max_wait,
            max_bytes: POLL_BYTES,
            isolation: self.options.isolation,
        };
        let result = self.member.service.read_batches(&self.member.caller, &mut self.channel, read);
        let result = result.await.map_err(|_| Kind::TimedOut)?;
        let mut fetched = Vec::new();
        let mut pause = result.pause.min(max_wait);
        for ((partition, _), read) in order.into_iter().zip(result.partitions) {
            match read {
                Ok(read) if read.records.length > 0 => {
                    let topic = self.member.assigned[&partition].clone();
                    fetched.push(PartitionBatches {
                        topic,
                        partition,
                        batches: read.records.joined(),
                    });
                }
                Ok(_) => {}
                Err(Kind::OffsetOutOfRange) => self.reset(partition).await?,
                Err(kind)
                    if !is_transient(kind)
                        && !matches!(kind, Kind::UnknownTopic | Kind::UnknownTopicId) =>
                {
                    return Err(ServiceError::explained(kind));
                }
                _ => pause = pause.max(RETRY_PAUSE),
            }
        }
        if fetched.is_empty() && !pause.is_zero() {
            ottla_env::delay(pause).await;
        }
        Ok(fetched)
    }
}

/// The records from the positions on, and the positions behind them.
fn decode(
    fetched: Vec<PartitionBatches>,
    mut positions: BTreeMap<PartitionId, Offset>,
) -> Result<(Vec<ConsumedRecord>, BTreeMap<PartitionId, Offset>), ServiceError> {
    let mut decoded = DecodedRecords::default();
    for source in fetched {
        let position = positions.get_mut(&source.partition).expect("it was fetched from there");
        for batch in source.walk() {
            if decoded.bytes >= DECODED_BYTES {
                break;
            }
            let batch = batch?;
            if batch.is_visible() {
                decoded.add(&source, batch.bytes, |offset| offset >= *position)?;
            }
            *position = Offset(batch.end()).max(*position);
        }
    }
    Ok((decoded.records, positions))
}

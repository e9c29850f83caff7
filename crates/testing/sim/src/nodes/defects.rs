//! Planted defects: plausible mistakes, inserted between the parts of the node. A simulation that does
//! not find them proves nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use ottla_control_api::topic_configs::HOLD_GROUPS;
use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, ExtentPage, Query, QueryResult,
};
use ottla_env::Random;
use ottla_format::command::{
    AcquireLease, BatchOutcome, BatchRefusal, CommandBody, CommandReply, CommitMerge, LeaseRefusal,
    ObjectOutcome,
};
use ottla_model::{
    AppliedIndex, BrokerAuthor, GroupId, JobId, LeaseEpoch, LeaseNonce, ObjectSeq, Offset,
    PartitionId, ProducerId, TopicId, TopicName,
};

use super::client::RETENTION_MS;
use super::life_events::LifeEvent;
use super::lock;
use super::runs::Machines;
use super::waiting_commands::due_since_proposal;

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// An upload that stored half of the object counts as verified.
    TruncatedUploadAccepted,
    /// Uploads are acknowledged before they are stored, and some never are.
    UploadAcknowledgedEarly,
    /// A rule of the bucket deletes objects that are in use.
    ObjectsExpire,
    /// Producers receive "stored" without a command in the log.
    CommitNotProposed,
    /// Producers of one object receive each other's outcomes.
    OutcomesSwapped,
    /// A commit without a reply counts as abandoned.
    UnknownCommitAbandoned,
    /// The response for a stored batch says that it is out of order.
    StoredAnsweredAsRefused,
    /// Producers receive the offset after their batch.
    OffsetOfNextBatch,
    /// A group's offsets are acknowledged and not stored.
    OffsetsNotStored,
    /// The disk reports a sync without effect, and a power loss reverts it to the last start.
    SyncWithoutEffect,
    /// The disk reports a sync before its end.
    SyncReportedEarly,
    /// Batches for a deleted topic are committed to the one that has its name now.
    TopicByName,
    /// A commit that is repeated counts as abandoned.
    RepeatedCommitAbandoned,
    /// The bucket keeps some objects that the sweep deletes.
    DeleteWithoutEffect,
    /// A coordinator loads a group from a controller that is behind.
    GroupReadFromFollower,
    /// A reader asks a controller that is behind for offsets that its broker does not know yet.
    ExtentsReadFromFollower,
    /// A new leader assigns producer ids that an earlier one has assigned.
    ProducerIdsAssignedTwice,
    /// Brokers do not hear that a topic was deleted.
    DeletionNotShown,
    /// Objects without references are deleted while brokers may still read from them.
    CondemnedTooShortly,
    /// A merge that stored half of its object is committed.
    TruncatedMergeAccepted,
    /// A process merges although another one holds the lease.
    LeaseNotChecked,
    /// The state does not check again, when a merge is committed, whether its lease is still current.
    MergeNotCheckedAgain,
    /// Records expire before the groups that hold them have consumed them.
    HoldIgnored,
    /// A restore commits the last objects in a wrong order.
    RestoredOutOfOrder,
    /// Records expire after half of their retention.
    RetentionHalved,
    /// The committed offsets of a group are one too high once its coordinator has moved.
    OffsetsTooHighAfterMove,
    /// The delay of condemned objects counts from the time in the command: see `waiting_commands`.
    DelayFromProposal,
    /// A deposed leader hands the end of a session to its successor.
    FenceForwarded,
    /// A snapshot is removed for newer ones while it is sent.
    SnapshotNotPinned,
}

impl Defect {
    /// The defects that a world of these machines must find.
    pub fn of(machines: Machines) -> &'static [Self] {
        match machines {
            Machines::One => &Self::OF_A_NODE,
            Machines::Cluster => &Self::OF_A_CLUSTER,
        }
    }

    /// The event that shows it, when random faults do not.
    pub fn event(self) -> Option<LifeEvent> {
        match self {
            Self::FenceForwarded => Some(LifeEvent::LateFence),
            Self::SnapshotNotPinned => Some(LifeEvent::SnapshotOutdated),
            _ => None,
        }
    }

    /// Those of several nodes, and some that several nodes could hide.
    const OF_A_CLUSTER: [Self; 19] = [
        Self::GroupReadFromFollower,
        Self::ExtentsReadFromFollower,
        Self::ProducerIdsAssignedTwice,
        Self::DeletionNotShown,
        Self::UploadAcknowledgedEarly,
        Self::UnknownCommitAbandoned,
        Self::OffsetsNotStored,
        Self::CommitNotProposed,
        Self::ObjectsExpire,
        Self::CondemnedTooShortly,
        Self::TruncatedMergeAccepted,
        Self::LeaseNotChecked,
        Self::HoldIgnored,
        Self::RestoredOutOfOrder,
        Self::MergeNotCheckedAgain,
        Self::OffsetsTooHighAfterMove,
        Self::DelayFromProposal,
        Self::FenceForwarded,
        Self::SnapshotNotPinned,
    ];

    const OF_A_NODE: [Self; 15] = [
        Self::TruncatedUploadAccepted,
        Self::UploadAcknowledgedEarly,
        Self::ObjectsExpire,
        Self::CommitNotProposed,
        Self::OutcomesSwapped,
        Self::UnknownCommitAbandoned,
        Self::StoredAnsweredAsRefused,
        Self::OffsetOfNextBatch,
        Self::OffsetsNotStored,
        Self::SyncWithoutEffect,
        Self::SyncReportedEarly,
        Self::TopicByName,
        Self::RepeatedCommitAbandoned,
        Self::DeleteWithoutEffect,
        Self::RetentionHalved,
    ];
}

/// The first result of a query for each group, at any broker of this run.
static FIRST_GROUPS: Mutex<BTreeMap<GroupId, QueryResult>> = Mutex::new(BTreeMap::new());

/// The same for the extents of each partition.
static FIRST_EXTENTS: Mutex<BTreeMap<PartitionId, ExtentPage>> = Mutex::new(BTreeMap::new());

/// The first block of producer ids of this run.
static FIRST_PRODUCER_IDS: Mutex<Option<ProducerId>> = Mutex::new(None);

/// The newest lease of the merge.
static MERGE_LEASE: Mutex<Option<LeaseEpoch>> = Mutex::new(None);

/// The coordinators that the group has had.
static COORDINATORS: Mutex<BTreeSet<BrokerAuthor>> = Mutex::new(BTreeSet::new());

/// A control plane behind a defect.
pub struct DefectiveControlPlane {
    inner: Arc<dyn ControlPlane>,
    defect: Defect,
    random: Random,
    /// The names of all topics that were ever created, in the order of their creation.
    topics: Arc<Mutex<Vec<(TopicId, TopicName)>>>,
    /// The objects of earlier commits.
    committed: Mutex<BTreeSet<(BrokerAuthor, ObjectSeq)>>,
    /// The registration that has last asked for the merge's lease.
    merge_author: Mutex<Option<BrokerAuthor>>,
}

fn reply(reply: CommandReply) -> CallFuture<AppliedCommand> {
    Box::pin(async { Ok(AppliedCommand { index: AppliedIndex(0), reply }) })
}

impl DefectiveControlPlane {
    pub fn wrap(inner: Arc<dyn ControlPlane>, defect: Defect, random: Random) -> Arc<Self> {
        let (topics, committed, merge_author) = Default::default();
        Arc::new(Self { inner, defect, random, topics, committed, merge_author })
    }

    /// Commits a merge whose lease has ended meanwhile, as if the state did not notice. The lease is replaced here: random
    /// faults seldom do that while nobody else merges the same objects.
    fn commit_after_end_of_lease(&self, mut merge: CommitMerge) -> CallFuture<AppliedCommand> {
        let author = lock(&self.merge_author).expect("a merge has a lease");
        let nonce = Some(LeaseNonce(self.random.u64()));
        let acquire = CommandBody::AcquireLease(AcquireLease { author, job: JobId::MERGE, nonce });
        let inner = self.inner.clone();
        Box::pin(async move {
            if let CommandReply::LeaseGranted(Ok(newer)) = inner.propose(acquire).await?.reply {
                merge.lease = newer;
            }
            inner.propose(CommandBody::CommitMerge(merge)).await
        })
    }

    /// A command as the defect changes it.
    fn command_with_defect(&self, command: CommandBody) -> CommandBody {
        let mut commit = match command {
            CommandBody::CommitObjects(commit) => commit,
            CommandBody::CreateTopic(mut create) if self.defect == Defect::HoldIgnored => {
                create.configs.remove(HOLD_GROUPS);
                return CommandBody::CreateTopic(create);
            }
            CommandBody::CreateTopic(mut create) if self.defect == Defect::RetentionHalved => {
                if let Some(ms) = create.configs.get_mut("retention.ms") {
                    *ms = (RETENTION_MS / 2).to_string();
                }
                return CommandBody::CreateTopic(create);
            }
            CommandBody::TakeGroup(take) => {
                lock(&COORDINATORS).insert(take.author);
                return CommandBody::TakeGroup(take);
            }
            CommandBody::AcquireLease(acquire) if acquire.job == JobId::MERGE => {
                *lock(&self.merge_author) = Some(acquire.author);
                return CommandBody::AcquireLease(acquire);
            }
            _ => return command,
        };
        if self.defect == Defect::TopicByName {
            let topics = lock(&self.topics);
            let batches = commit.objects.iter_mut().flat_map(|object| &mut object.batches);
            for partition in batches.map(|batch| &mut batch.partition) {
                let name =
                    topics.iter().find(|(id, _)| *id == partition.topic).map(|(_, name)| name);
                let newest = topics.iter().rfind(|(_, other)| Some(other) == name);
                partition.topic = newest.map_or(partition.topic, |(id, _)| *id);
            }
        }
        CommandBody::CommitObjects(commit)
    }

    /// The reply to a command that the defect does not propose.
    fn reply_without_proposal(&self, command: &CommandBody) -> Option<CommandReply> {
        match (self.defect, command) {
            (Defect::CommitNotProposed, CommandBody::CommitObjects(commit)) => {
                let stored = BatchOutcome::Appended {
                    base_offset: Offset(0),
                    append_time: None,
                    log_start: Offset(0),
                };
                let object =
                    |batches: usize| ObjectOutcome::Committed(vec![stored; batches].into());
                let outcomes = commit.objects.iter().map(|commit| object(commit.batches.len()));
                self.random.chance(0.05).then(|| CommandReply::ObjectOutcomes(outcomes.collect()))
            }
            (Defect::RepeatedCommitAbandoned, CommandBody::CommitObjects(commit)) => {
                let mut committed = lock(&self.committed);
                let is_new = |seq: ObjectSeq| committed.insert((commit.author, seq));
                let new = commit.objects.iter().map(|object| object.seq).map(is_new);
                let is_repeated = new.filter(|is_new| !is_new).count() == commit.objects.len();
                let abandoned = vec![ObjectOutcome::Abandoned; commit.objects.len()];
                is_repeated.then_some(CommandReply::ObjectOutcomes(abandoned))
            }
            (Defect::OffsetsNotStored, CommandBody::CommitOffsets(_)) => {
                self.random.chance(0.3).then(|| CommandReply::OffsetsCommitted(Ok(Vec::new())))
            }
            _ => None,
        }
    }
}

/// A batch's outcome as the defect changes it.
fn batch_with_defect(outcome: BatchOutcome, defect: Defect) -> BatchOutcome {
    let BatchOutcome::Appended { base_offset, append_time, log_start } = outcome else {
        return outcome;
    };
    match defect {
        Defect::OffsetOfNextBatch => {
            BatchOutcome::Appended { base_offset: base_offset.plus(1), append_time, log_start }
        }
        Defect::StoredAnsweredAsRefused => BatchOutcome::Refused(BatchRefusal::OutOfOrderSequence),
        _ => outcome,
    }
}

/// The committed offsets of the group, one too high when it has had several coordinators.
fn offsets_after_move(found: QueryResult) -> QueryResult {
    let QueryResult::GroupOffsets(mut offsets) = found else { return found };
    if lock(&COORDINATORS).len() > 1 {
        offsets.values_mut().for_each(|committed| committed.offset = committed.offset.plus(1));
    }
    QueryResult::GroupOffsets(offsets)
}

/// The reply to a request for the merge's lease as the defect changes it.
fn lease_with_defect(reply: CommandReply, defect: Defect) -> CommandReply {
    let CommandReply::LeaseGranted(lease) = reply else { return reply };
    let mut newest = lock(&MERGE_LEASE);
    *newest = lease.ok().or(*newest);
    match defect {
        Defect::LeaseNotChecked => CommandReply::LeaseGranted(newest.ok_or(LeaseRefusal::Fenced)),
        _ => CommandReply::LeaseGranted(lease),
    }
}

fn reply_with_defect(reply: CommandReply, defect: Defect) -> CommandReply {
    if let (Defect::ProducerIdsAssignedTwice, CommandReply::ProducerIds(Ok(block))) =
        (defect, &reply)
    {
        let first = *lock(&FIRST_PRODUCER_IDS).get_or_insert(*block);
        return CommandReply::ProducerIds(Ok(first));
    }
    let CommandReply::ObjectOutcomes(outcomes) = reply else { return reply };
    let changed = outcomes.into_iter().map(|outcome| {
        let ObjectOutcome::Committed(batches) = outcome else { return outcome };
        let mut batches: Vec<_> =
            batches.iter().map(|batch| batch_with_defect(*batch, defect)).collect();
        if defect == Defect::OutcomesSwapped {
            batches.reverse();
        }
        ObjectOutcome::Committed(batches.into())
    });
    CommandReply::ObjectOutcomes(changed.collect())
}

#[async_trait]
impl ControlPlane for DefectiveControlPlane {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let (author, command) = command.open();
        if let Some(alone) = self.reply_without_proposal(&command) {
            return reply(alone);
        }
        if let (Defect::MergeNotCheckedAgain, CommandBody::CommitMerge(merge)) =
            (self.defect, &command)
        {
            return self.commit_after_end_of_lease(merge.clone());
        }
        let objects = match &command {
            CommandBody::CommitObjects(commit) => commit.objects.len(),
            _ => 0,
        };
        let created = match &command {
            CommandBody::CreateTopic(create) => Some((create.id, create.name.clone())),
            _ => None,
        };
        let is_lease =
            matches!(&command, CommandBody::AcquireLease(lease) if lease.job == JobId::MERGE);
        let topics = self.topics.clone();
        let command = self.command_with_defect(command);
        let proposed = self.inner.propose(match author {
            Some(author) => command.authored_by(author),
            None => command,
        });
        let defect = self.defect;
        Box::pin(async move {
            let proposed = proposed.await;
            if let Ok(AppliedCommand { reply: CommandReply::TopicCreated(Ok(())), .. }) = &proposed
            {
                lock(&topics).extend(created);
            }
            match proposed {
                Err(_) if defect == Defect::UnknownCommitAbandoned && objects > 0 => {
                    reply(CommandReply::ObjectOutcomes(vec![ObjectOutcome::Abandoned; objects]))
                        .await
                }
                Ok(AppliedCommand { index, reply }) if is_lease => {
                    Ok(AppliedCommand { index, reply: lease_with_defect(reply, defect) })
                }
                applied => applied.map(|AppliedCommand { index, reply }| AppliedCommand {
                    index,
                    reply: reply_with_defect(reply, defect),
                }),
            }
        })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        match (self.defect, query) {
            (Defect::GroupReadFromFollower, Query::GroupMetadata(group)) => {
                let found = self.inner.query(Query::GroupMetadata(group.clone())).await?;
                Ok(lock(&FIRST_GROUPS).entry(group).or_insert(found).clone())
            }
            (Defect::ExtentsReadFromFollower, Query::LocateExtents(locate)) => {
                let mut found = self.inner.query(Query::LocateExtents(locate.clone())).await?;
                if let QueryResult::ExtentPages(located) = &mut found {
                    let mut first = lock(&FIRST_EXTENTS);
                    for (find, page) in locate.finds.iter().zip(&mut located.pages) {
                        *page = first.entry(find.partition).or_insert(page.clone()).clone();
                    }
                }
                Ok(found)
            }
            (Defect::OffsetsTooHighAfterMove, query @ Query::GroupOffsets { .. }) => {
                Ok(offsets_after_move(self.inner.query(query).await?))
            }
            (Defect::DelayFromProposal, Query::Condemned { max }) => {
                let found = self.inner.query(Query::Condemned { max }).await?;
                Ok(due_since_proposal(found, max))
            }
            (Defect::LeaseNotChecked, Query::Lease(JobId::MERGE)) => Ok(QueryResult::Lease(None)),
            (_, query) => self.inner.query(query).await,
        }
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        let watch = self.inner.watch(start);
        match self.defect {
            Defect::DeletionNotShown => {
                Box::new(WatchWithout(watch, |change| matches!(change, Change::TopicDeleted(_))))
            }
            _ => watch,
        }
    }
}

/// A watch that hides some changes.
pub struct WatchWithout(pub Box<dyn Watch>, pub fn(&Change) -> bool);

#[async_trait]
impl Watch for WatchWithout {
    async fn next(&mut self) -> Option<WatchEvent> {
        let event = self.0.next().await?;
        let WatchEvent::Changes { applied, changes } = event else { return Some(event) };
        let changes = changes.iter().filter(|change| !self.1(change)).cloned().collect();
        Some(WatchEvent::Changes { applied, changes })
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.0.change_interest(change);
    }
}

//! The planted defects of the scenarios. Each takes one rule away, between the parts of a node.
//!
//! A node that does not look at the bucket is one that has a private copy of the keys without records
//! (`store::Diversions`). The scenario plants those defects itself, at the moment of the mistake. Others are in the
//! network, or in [`BrokenRule`].

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, DocumentPage, ObjectStanding, Query,
    QueryResult,
};
use ottla_format::command::{
    ChangeEntityConfigs, CommandBody, CommandReply, DocumentChange, JobUpdate, ObjectOutcome,
    SecurityChange,
};
use ottla_model::{AppliedIndex, Offset};
use tokio::time::timeout;

use super::links::{self, SwitchDefect};
use super::share::ShareDefect;
use super::zone_cache::EarlierBrokersWatch;
use super::{appends, classes, merges, transaction_defects};
use crate::nodes::defects::WatchWithout;
use crate::nodes::lock;
use crate::nodes::wide::RereadingWatch;

/// The time after which a broker assumes the leader's reply.
const REPLY_ASSUMED: Duration = Duration::from_millis(500);

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleDefect {
    /// A start does not notice that the bucket has a newer history.
    NewerHistoryNotNoticed,
    /// A start does not notice that the bucket is older than the data directory.
    OlderBucketNotNoticed,
    /// A start takes a bucket without a marker for an empty one.
    ObjectsNotNoticed,
    /// A controller keeps a series of the cluster after its term.
    SeriesKept,
    /// A broker reports an error that its client no longer gets.
    EndedErrorKept,
    /// Each renewal of a session writes a log entry.
    RenewalLogged,
    /// A control plane trusts its last proof for good.
    ProofNotRepeated,
    /// A broker does not prove that its store is the cluster's.
    StoreNotProved,
    /// The sweep does not notice that live objects are missing from its listing.
    MissingObjectsNotNoticed,
    /// A restore does not ask the controllers whether they live.
    ControllersNotAsked,
    /// A restore waits for a hundredth of the lease.
    LeaseNotAwaited,
    /// Records are acknowledged before their topic is in the archive.
    TopicNotArchived,
    /// The sweep deletes the records that a restore could not place.
    UnplacedRecordsDeleted,
    /// The cluster does not hear that a broker steps aside.
    StepAsideLost,
    /// A broker that has stepped aside keeps its leases.
    LeaseKept,
    /// A broker takes a renewal without a reply for granted.
    SessionAssumed,
    /// A leader without the store stays the leader.
    LeadershipKept,
    /// A broker whose commits kept failing accepts batches before one has passed.
    CommitsAssumed,
    /// A broker stays with a controller that has fallen behind.
    WatchNotLeft,
    /// A broker shows its view to a consumer that comes from another broker.
    ViewNotAwaited,
    /// A broker that cannot reach the leader changes a topic by its own view.
    CatchUpGivenUp,
    /// A process does not resolve a name again.
    NameNotResolvedAgain,
    /// A starting broker does not ask the holder of its id.
    HolderNotAsked,
    /// All automatic ids are the same.
    AutomaticIdFixed,
    /// The cluster does not hear that a broker leaves.
    DepartureLost,
    /// The controller does not hear how long a broker keeps committed offsets.
    RetentionNotDeclared,
    /// The ages of records grow by a step of the clock.
    StepAgesRecords,
    /// A broker gives a client without a zone the leaders of its own zone.
    OwnZoneAssumed,
    /// Brokers do not hear that the leader epoch has risen.
    EpochNotShown,
    /// Brokers do not hear of brokers that are absent.
    AbsentBrokersNotShown,
    /// Retention looks at timestamps alone.
    GraceIgnored,
    /// A deleted offset leaves no record in the offsets topic.
    TombstonesLost,
    /// Nodes do not hear that an ACL or a user was deleted.
    RevocationNotShown,
    /// A starting node gets empty tables of users and ACLs.
    StoredRightsNotShown,
    /// A change is confirmed before the archive has it.
    ArchiveNotAwaited,
    /// Brokers behind a load balancer show themselves, and forward nothing.
    BalancerIgnored,
    /// Inline batches are stored without the check of their sequence, so their producer's objects do not follow them.
    InlineSequenceNotChecked,
    /// A flush is declined without a command in the log, and an earlier send of it is stored.
    DeclineNotReplicated,
    /// A move writes a batch twice, in place of its successor.
    MoveDoublesBatch,
    /// A leader does not notice that its writes to the archive fail.
    ArchiveFailureHidden,
    /// A reference is committed before a second zone has its bytes.
    ReceiptsAssumed,
    /// Journals free batches that are not uploaded.
    JournalFreedEarly,
    /// The archive lacks the commits of the last uploads, so a restore ends before confirmed records.
    RestoreForgetsUploads,
    /// A restore gives staged extents the bytes of other batches.
    RestoreInventsRecords,
    /// Only the connection that has seen a blocked producer knows of its spare ids.
    SpareIdsNotShared,
    /// Brokers do not hear which transactions are aborted.
    AbortNotShown,
    /// A merge takes aborted transactions for committed ones.
    AbortsNotMerged,
    /// The offsets of a transaction apply before its commit.
    OffsetsAppliedEarly,
    /// The offsets of a transaction never apply.
    OffsetsDropped,
    /// The delayed copy of a commit ends the next transaction in its middle.
    DelayedEndApplied,
    /// An abandoned transaction stays open.
    TimeOutIgnored,
    /// A move swaps the records of two transactions.
    MoveSwapsTransactions,
    /// The ranges of a pass leave a partition out.
    PartitionNotPlanned,
    /// The planner does not hear which objects a compactor cannot read.
    UnreadableObjectPlanned,
    /// The extents of a merge are free again before its commits.
    ClaimsReleasedEarly,
    /// Key compaction reports records as clean whose keys it has not read.
    DirtyKeysSkipped,
    /// No object is rewritten for its dead records.
    PurgeNotAssigned,
    /// The extents of an index object refer to the lists of their neighbours.
    ListsExchanged,
    /// A node does not notice that it was paused.
    PauseNotNoticed,
    /// A broker does not notice that a client has closed its connection.
    CloseNotNoticed,
    /// The commands of a broker's clients do not carry its epoch.
    EpochNotCarried,
    /// A node takes a full store for one that throttles.
    FullStoreNotRecognised,
    /// A controller that stops does not wait for the archive.
    StopCutShort,
    /// A leader hands over without its lease.
    LeaseNotLent,
    /// The leader does not hear that producers are connected.
    ProducersNotReported,
    /// The store's clock confirms no downtime.
    DowntimeNotConfirmed,
    /// A leader takes its own clock for the store's.
    OwnClockTrusted,
    /// Documents are written although those that were read have changed.
    ConditionsIgnored,
    /// A list config is written although it has changed since it was read.
    ExpectedConfigsIgnored,
    /// The registry does not hear that the end of the log was given up.
    LossesNotShown,
    /// The append of a link's stale worker is placed at the present end, under the present lease.
    StaleCopierAccepted,
    /// A mirror remembers the producers of its copied batches.
    CopiedProducersRemembered,
    /// A commit of a table does not advance its offsets.
    TableOffsetsLate,
    /// A commit of retried error rows does not store how many are done.
    RetryPositionLost,
    /// A job's checkpoint is stored without its content.
    CheckpointEmptied,
    /// A move writes an event twice, in place of its successor.
    MoveDoublesEvent,
    /// The commit of a transition does not name the class of its object.
    ClassNotRecorded,
    /// The position of a source is stored before its records are committed.
    PositionStoredApart,
    /// The commit of a step output lacks the count of its records.
    StepCountLost,
    /// A database ends a commit before its synchronous standby has the WAL.
    StandbyNotAwaited,
    /// The commit of a pipeline lacks its positions, so the next engine lets a second result count.
    ResultCountedTwice,
    /// A stored pipeline lacks one condition of a stage.
    TaskIssuedEarly,
    /// A broker asks the leader for all brokers whenever one of them changes.
    BrokersReadAtEachChange,
    /// A broker asks the others of its zone for whole blocks.
    WholeBlocksRequested,
    /// A rule of share groups is missing.
    Share(ShareDefect),
    /// A rule of the switches between two sites is missing.
    Switch(SwitchDefect),
}

/// Whether the scenario's fault has begun. Some defects would break the cluster before it, in another way.
pub static HAS_FAULT_BEGUN: AtomicBool = AtomicBool::new(false);

/// A control plane behind the defect of a scenario.
pub struct BrokenRule {
    inner: Arc<dyn ControlPlane>,
    defect: RuleDefect,
    /// The last result of a renewal.
    session: Mutex<Option<QueryResult>>,
}

impl BrokenRule {
    pub fn wrap(inner: Arc<dyn ControlPlane>, defect: RuleDefect) -> Arc<Self> {
        Arc::new(Self { inner, defect, session: Mutex::default() })
    }

    async fn renew_or_assume(&self, renewal: Query) -> Result<QueryResult, CallError> {
        let last = lock(&self.session).clone();
        let renewed = self.inner.query(renewal);
        let session = match last {
            Some(last) => {
                timeout(REPLY_ASSUMED, renewed).await.ok().and_then(Result::ok).unwrap_or(last)
            }
            None => renewed.await?,
        };
        *lock(&self.session) = Some(session.clone());
        Ok(session)
    }

    /// Every view has reached index 0.
    async fn applied_or_zero(&self) -> QueryResult {
        let applied = timeout(REPLY_ASSUMED, self.inner.query(Query::Applied)).await;
        applied.ok().and_then(Result::ok).unwrap_or(QueryResult::Applied(AppliedIndex(0)))
    }
}

/// Turns foreign objects into orphans.
fn without_foreign(found: QueryResult) -> QueryResult {
    let QueryResult::Standings(mut standings) = found else { return found };
    let foreign = standings.iter_mut().filter(|standing| **standing == ObjectStanding::Foreign);
    foreign.for_each(|standing| *standing = ObjectStanding::Orphan);
    QueryResult::Standings(standings)
}

/// Gives an inline extent the bytes of its predecessor, where both have as many records.
fn with_doubled_batch(found: QueryResult) -> QueryResult {
    let QueryResult::InlineExtents(mut page) = found else { return found };
    let records = |at: usize| page.extents[at].last_offset.0 - page.extents[at].base_offset.0;
    if let Some(at) = (1..page.extents.len()).find(|at| records(at - 1) == records(*at)) {
        page.extents[at].bytes = page.extents[at - 1].bytes.clone();
    }
    QueryResult::InlineExtents(page)
}

fn without_losses(found: QueryResult) -> QueryResult {
    let QueryResult::Documents(page) = found else { return found };
    QueryResult::Documents(DocumentPage { losses: 0, ..page })
}

/// Empties the offsets topic.
fn without_records(found: QueryResult) -> QueryResult {
    let QueryResult::OffsetsTopic(mut page) = found else { return found };
    page.ends.fill(Offset::ZERO);
    page.records.iter_mut().for_each(Vec::clear);
    QueryResult::OffsetsTopic(page)
}

#[async_trait]
impl ControlPlane for BrokenRule {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        match (self.defect, command.content()) {
            (RuleDefect::StepAsideLost, CommandBody::StepAside(_))
            | (RuleDefect::LeaseKept, CommandBody::ReleaseLease(_))
            | (RuleDefect::DepartureLost, CommandBody::FenceBroker(_))
            | (RuleDefect::RetentionNotDeclared, CommandBody::DeclareOffsetsRetention { .. }) => {
                let done = AppliedCommand { index: AppliedIndex(0), reply: CommandReply::Done };
                Box::pin(std::future::ready(Ok(done)))
            }
            (RuleDefect::CommitsAssumed, CommandBody::CommitObjects(commit))
                if commit.objects.is_empty() =>
            {
                let reply = CommandReply::ObjectOutcomes(Vec::new());
                Box::pin(std::future::ready(Ok(AppliedCommand { index: AppliedIndex(0), reply })))
            }
            (RuleDefect::InlineSequenceNotChecked, CommandBody::CommitInline(flush)) => {
                let mut flush = flush.clone();
                flush.batches.iter_mut().for_each(|batch| batch.producer = None);
                self.inner.propose(CommandBody::CommitInline(flush))
            }
            (RuleDefect::DeclineNotReplicated, CommandBody::CommitInline(_)) => {
                let applied = self.inner.propose(command);
                let reply = CommandReply::ObjectOutcomes(vec![ObjectOutcome::Abandoned]);
                Box::pin(async move { Ok(AppliedCommand { reply, ..applied.await? }) })
            }
            (
                RuleDefect::StaleCopierAccepted,
                CommandBody::AppendCopies(_) | CommandBody::CopyPoint(_),
            ) => links::append_despite_fence(Arc::clone(&self.inner), command),
            (RuleDefect::CopiedProducersRemembered, CommandBody::CommitObjects(commit)) => {
                links::commit_as_duplicates(&*self.inner, commit.clone())
            }
            (RuleDefect::ConditionsIgnored, CommandBody::ChangeDocuments(change)) => {
                let change = DocumentChange { conditions: Vec::new(), ..change.clone() };
                self.inner.propose(CommandBody::ChangeDocuments(change))
            }
            (RuleDefect::ExpectedConfigsIgnored, CommandBody::ChangeEntityConfigs(change)) => {
                let blind = ChangeEntityConfigs::new(change.entity.clone(), change.changes.clone());
                self.inner.propose(CommandBody::ChangeEntityConfigs(blind))
            }
            (RuleDefect::CheckpointEmptied, CommandBody::ReportJob(report)) => {
                let mut report = report.clone();
                if let JobUpdate::Checkpoint(checkpoint) = &mut report.update {
                    checkpoint.bytes.clear();
                }
                self.inner.propose(CommandBody::ReportJob(report))
            }
            (
                RuleDefect::ClassNotRecorded,
                commit @ (CommandBody::CommitMerge(_) | CommandBody::CommitOutput(_)),
            ) => self.inner.propose(classes::without_class(commit.clone())),
            (RuleDefect::ListsExchanged, CommandBody::CommitIndex(commit)) => {
                self.inner.propose(merges::with_lists_exchanged(commit.clone()))
            }
            (RuleDefect::PositionStoredApart, CommandBody::ChangeOwned(change)) => {
                Box::pin(appends::commit_apart(Arc::clone(&self.inner), change.clone()))
            }
            (
                RuleDefect::ResultCountedTwice | RuleDefect::TaskIssuedEarly,
                CommandBody::ChangeOwned(change),
            ) => super::pipelines::propose(&*self.inner, self.defect, change.clone()),
            (RuleDefect::StepCountLost, CommandBody::ChangeOwned(change)) => {
                self.inner.propose(super::step_engines::without_counts(change.clone()))
            }
            (RuleDefect::EpochNotCarried, _) => self.inner.propose(command.open().1),
            (RuleDefect::Share(defect), _) => defect.propose(&*self.inner, command),
            (RuleDefect::Switch(defect), _) => defect.propose(&self.inner, command),
            _ => transaction_defects::propose(&self.inner, self.defect, command),
        }
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        match (self.defect, query) {
            (RuleDefect::ViewNotAwaited, Query::Applied) => {
                Ok(QueryResult::Applied(AppliedIndex(0)))
            }
            (RuleDefect::CatchUpGivenUp, Query::Applied) => Ok(self.applied_or_zero().await),
            (RuleDefect::ArchiveNotAwaited, Query::Archived(_)) => Ok(QueryResult::Archived(None)),
            (RuleDefect::SpareIdsNotShared, Query::TopicSpareIds { are_needed, .. }) => {
                Ok(QueryResult::SpareIds(are_needed))
            }
            (RuleDefect::ProducersNotReported, Query::ReportProducers(_)) => {
                Err(CallError::Unavailable("the report is lost".to_owned()))
            }
            (RuleDefect::SessionAssumed, renewal @ Query::RenewSession(_)) => {
                self.renew_or_assume(renewal).await
            }
            (RuleDefect::RenewalLogged, Query::RenewSession(author)) => {
                self.inner.propose(CommandBody::UndrainBroker(author)).await?;
                self.inner.query(Query::RenewSession(author)).await
            }
            (RuleDefect::MissingObjectsNotNoticed, Query::Objects { .. })
                if HAS_FAULT_BEGUN.load(Ordering::SeqCst) =>
            {
                Ok(QueryResult::Objects(Vec::new()))
            }
            (RuleDefect::UnplacedRecordsDeleted, query @ Query::Standings(_)) => {
                self.inner.query(query).await.map(without_foreign)
            }
            (RuleDefect::TombstonesLost, query @ Query::OffsetsTopic(_))
                if HAS_FAULT_BEGUN.load(Ordering::SeqCst) =>
            {
                self.inner.query(query).await.map(without_records)
            }
            (RuleDefect::MoveDoublesBatch, query @ Query::AppliedInlineExtents { .. }) => {
                self.inner.query(query).await.map(with_doubled_batch)
            }
            (RuleDefect::MoveDoublesEvent, query @ Query::AppliedInlineExtents { .. })
                if HAS_FAULT_BEGUN.load(Ordering::SeqCst) =>
            {
                self.inner.query(query).await.map(with_doubled_batch)
            }
            (RuleDefect::MoveSwapsTransactions, query @ Query::AppliedInlineExtents { .. }) => {
                self.inner.query(query).await.map(transaction_defects::with_swapped_transactions)
            }
            (RuleDefect::AbortsNotMerged, query @ Query::AssignMerge(_)) => {
                self.inner.query(query).await.map(transaction_defects::without_aborts)
            }
            (RuleDefect::PartitionNotPlanned, query @ Query::AssignMerge(_)) => {
                self.inner.query(query).await.map(merges::without_first_partition)
            }
            (RuleDefect::UnreadableObjectPlanned, Query::AssignMerge(mut request)) => {
                request.objects.except.clear();
                self.inner.query(Query::AssignMerge(request)).await
            }
            (RuleDefect::ClaimsReleasedEarly, Query::AssignMerge(mut request)) => {
                request.unfinished = 0;
                self.inner.query(Query::AssignMerge(request)).await
            }
            (RuleDefect::LossesNotShown, query) => {
                self.inner.query(query).await.map(without_losses)
            }
            (RuleDefect::DirtyKeysSkipped, query) => {
                self.inner.query(query).await.map(merges::without_dirty_keys)
            }
            (RuleDefect::PurgeNotAssigned, query) => {
                self.inner.query(query).await.map(merges::without_purges)
            }
            (_, query) => self.inner.query(query).await,
        }
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        let watch = self.inner.watch(start);
        match self.defect {
            RuleDefect::WatchNotLeft => Box::new(FaithfulWatch(watch)),
            RuleDefect::EpochNotShown => {
                Box::new(WatchWithout(watch, |change| matches!(change, Change::LeaderEpoch(_))))
            }
            RuleDefect::AbsentBrokersNotShown => Box::new(WatchWithout(watch, |change| {
                matches!(change, Change::AbsentBrokers(_) | Change::BrokerAbsent(_))
            })),
            RuleDefect::RevocationNotShown => Box::new(WatchWithout(
                watch,
                |change| matches!(change, Change::Security(change) if matches!(**change, SecurityChange::Remove(_))),
            )),
            RuleDefect::AbortNotShown => {
                Box::new(WatchWithout(watch, |change| matches!(change, Change::Aborted { .. })))
            }
            RuleDefect::StoredRightsNotShown => Box::new(EmptyTablesWatch(watch)),
            RuleDefect::WholeBlocksRequested => Box::new(EarlierBrokersWatch(watch)),
            RuleDefect::BrokersReadAtEachChange => {
                Box::new(RereadingWatch::new(watch, Arc::clone(&self.inner)))
            }
            _ => watch,
        }
    }
}

/// A watch that shows nothing more once its controller has fallen behind.
struct FaithfulWatch(Box<dyn Watch>);

#[async_trait]
impl Watch for FaithfulWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        if HAS_FAULT_BEGUN.load(Ordering::SeqCst) {
            std::future::pending::<()>().await;
        }
        self.0.next().await
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.0.change_interest(change);
    }
}

/// A watch that shows the changes of the security tables, and nothing that they had before.
struct EmptyTablesWatch(Box<dyn Watch>);

#[async_trait]
impl Watch for EmptyTablesWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        let mut event = self.0.next().await?;
        if let WatchEvent::Security(piece) = &mut event {
            piece.entries = Default::default();
        }
        Some(event)
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.0.change_interest(change);
    }
}

//! The control plane for the other parts of this process: the transport over this node's Raft.
//!
//! Every controller follows the state and serves watches. Commands and queries need the leader: elsewhere they
//! get [`CallError::NotLeader`] with its address.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use openraft::ReadPolicy;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use ottla_control_api::namespace_limits::{MetadataReport, NamespaceUsage};
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, AssignMerge, CallError, CallFuture, CondemnedPage, ControlPlane,
    EarlyReplyStream, HeldBatches, JobHostReport, JobHosts, JournalReceipt, KnownObject,
    OffsetsTopicPage, OffsetsTopicRead, PurgeProgress, Query, QueryResult, Session,
};
use ottla_env::{delay, spawn_blocking};
use ottla_format::command::{CommandBody, Fenced};
use ottla_model::{
    AppliedIndex, BrokerAuthor, BrokerEpoch, BrokerId, ClusterId, ObjectId, ObjectName, TimestampMs,
};
use ottla_rpc::Peers;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::held_commands::HeldCommands;
use super::leader::leader_term::LeaderTerm;
use super::leader::leadership::ControllerRole;
use super::ownership::lease_loan::lend_lease;
use super::parts::ControllerParts;
use super::proposer::not_leader;
use super::staged_reads::WatchWithBytes;
use super::staging_calls::is_about_staging;
use super::staging_control::{StagingControl, StagingPause};
use crate::flush_journal::JournalReader;
use crate::limits::{APPLIED_WAIT_MAX, CALL_DEADLINE, NEXT_MILLISECOND};
use crate::raft::messages::quorum::{QuorumReply, QuorumRequest};
use crate::raft::{
    HandsOver, MemberAddress, NamedSuccessor, Raft, StateMachine, SyncNotices, ask_leader,
    member_addresses, quorum_status,
};
use crate::state::State;
use crate::state::queries::is_scan;

/// See the module.
#[derive(Clone, Debug)]
pub struct LocalControlPlane {
    cluster: ClusterId,
    pub(super) raft: Raft,
    pub(super) machine: StateMachine,
    pub(super) role: watch::Receiver<ControllerRole>,
    pub(super) peers: Option<Peers>,
    notices: SyncNotices,
    successor: NamedSuccessor,
    held: HeldCommands,
    pub(super) journals: JournalReader,
    pub(super) staging: StagingControl,
}

#[async_trait]
impl ControlPlane for LocalControlPlane {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        self.held.propose(self, command)
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        Ok(match query {
            Query::RenewSession(author) => QueryResult::Session(self.renew(author).await?),
            Query::OffsetsTopic(reads) => {
                QueryResult::OffsetsTopic(self.offsets_topic(reads.into()).await?)
            }
            Query::Condemned { max } => QueryResult::Condemned(self.condemned(max).await?),
            Query::ReportMissing(object) => QueryResult::Applied(self.report_missing(object)?),
            Query::TakeMissingObjects => QueryResult::Objects(self.take_missing().await?),
            Query::OldOffsets { groups, after, age_ms } => {
                let clocks = self.term()?.clock().observations();
                let age_ms = self.machine.with(|state| state.offsets_age_ms(age_ms, &clocks));
                self.answer_from_state(Query::OldOffsets { groups, after, age_ms }).await?
            }
            Query::Standings(names) => self.standings(names).await?,
            Query::TrimsBehindLost(_) => self.trims_behind_lost(query).await?,
            Query::ProveStore => QueryResult::StoreProof(self.term()?.gate.fresh_claim().await?),
            Query::SpareIds { client, are_needed } => {
                QueryResult::SpareIds(self.term()?.has_spare_ids(&[client], are_needed))
            }
            Query::TopicSpareIds { keys, are_needed } => {
                QueryResult::SpareIds(self.term()?.has_spare_ids(&keys, are_needed))
            }
            Query::ReportProducers(broker) => {
                let term = self.term()?;
                term.gate.expect_commits();
                QueryResult::InlineRate(term.inline.grant(broker, term.gate.lag().lag()))
            }
            Query::ReportNamespaces(report) => {
                QueryResult::NamespaceGrants(self.term()?.namespaces.grant(report).await?)
            }
            Query::ReportJobHost(report) => QueryResult::JobHosts(self.job_hosts(report)?),
            Query::NamespaceUsage => QueryResult::NamespaceUsage(self.namespace_usage().await?),
            Query::MetadataReport => QueryResult::MetadataReport(self.metadata_report().await?),
            Query::AdmitShareStart(group, partitions) => {
                self.term()?.namespaces.bounds.admit_share_start(&group, &partitions).await?;
                QueryResult::Applied(self.machine.with(State::applied))
            }
            Query::AppliedInlineExtents { applied, after } => QueryResult::InlineExtents(
                self.state_with(applied).await?.inline_extents(after, u64::MAX),
            ),
            Query::LocateExtents(_) | Query::FindExtents(_) | Query::FindTimestamp(..) => {
                self.extents_with_bytes(&query).await?
            }
            Query::AwaitArchive => {
                let (term, applied) = (self.term()?, self.machine.last_non_tick());
                term.gate.lag().until_archived(applied).await;
                QueryResult::Applied(applied)
            }
            Query::Archived(entry) => QueryResult::Archived(self.missing_in_archive(entry).await?),
            Query::ArchivedUpTo(wanted) => {
                QueryResult::Applied(self.term()?.gate.archived_up_to(wanted))
            }
            Query::AssignMerge(request) => self.assign_merge(request).await?,
            Query::StorageCharges(wanted) => {
                let state = self.current_state().await?;
                QueryResult::StorageCharges(
                    self.term()?.namespaces.charges.of(state, wanted).await?,
                )
            }
            Query::MergeOverview => {
                let state = self.current_state().await?;
                QueryResult::MergeOverview(self.term()?.merges.lock().await.overview(&state))
            }
            Query::PurgeProgress(start) => {
                QueryResult::PurgeProgress(self.purge_progress(start).await?)
            }
            Query::Quorum => self.quorum().await?,
            query if is_about_staging(&query) => self.answer_about_staging(query).await?,
            query => self.answer_from_state(query).await?,
        })
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        let journal = self.journals.journal.clone();
        Box::new(WatchWithBytes { inner: self.machine.watch(start), journal })
    }

    fn hold(&self, batches: HeldBatches) -> CallFuture<JournalReceipt> {
        self.journals.journal.hold(batches)
    }

    fn early_replies(&self, broker: BrokerId) -> Option<EarlyReplyStream> {
        Some(self.machine.early_replies().open(broker))
    }
}

#[async_trait]
impl HandsOver for LocalControlPlane {
    /// Lends the successor the lease of the bucket, and sends brokers to it.
    async fn prepare_hand_over(&self, successor: u64) {
        if let (Ok(term), Some(peers)) = (self.term(), &self.peers)
            && lend_lease(&self.raft, peers, &term.gate, successor).await.is_some()
        {
            tracing::debug!(successor, "lent the lease of the object store");
        }
        self.successor.note(successor);
    }

    async fn prepare_voter_change(&self, leaving: BTreeSet<u64>) -> Result<Box<dyn Send>, String> {
        let pause: StagingPause =
            self.end_staging(leaving).await.map_err(|error| error.to_string())?;
        Ok(Box::new(pause))
    }
}

impl LocalControlPlane {
    pub(super) fn new(
        parts: &ControllerParts,
        role: watch::Receiver<ControllerRole>,
        peers: Option<Peers>,
    ) -> Self {
        let cluster = parts.machine.with(State::cluster);
        Self {
            cluster,
            raft: parts.raft.clone(),
            machine: parts.machine.clone(),
            role,
            peers,
            notices: parts.notices.clone(),
            successor: parts.loans.successor.clone(),
            held: HeldCommands::new(parts),
            journals: parts.journals.clone(),
            staging: parts.staging.clone(),
        }
    }

    /// Proposes a command in the present term.
    pub(super) fn propose_now(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        match self.term() {
            Ok(term) => {
                let (proposer, command) = term.proposer.for_command(command);
                if term.namespaces.bounds.applies_to(&command) {
                    return term.namespaces.bounds.propose(proposer, command);
                }
                let propose = |command| term.gate.propose(&proposer, command);
                term.pressure.admit(command, |command| term.inline.admit(command, propose))
            }
            Err(error) => Box::pin(std::future::ready(Err(error))),
        }
    }

    /// The term in which this node leads.
    pub(super) fn term(&self) -> Result<Arc<LeaderTerm>, CallError> {
        match &*self.role.borrow() {
            ControllerRole::Leading(term) => Ok(term.clone()),
            ControllerRole::Stopping => Err(CallError::ShuttingDown),
            ControllerRole::Elected(_) => {
                let reason = "this controller was elected, and its term has not begun";
                Err(CallError::Unavailable(reason.to_owned()))
            }
            ControllerRole::Following => {
                let leader = self.named_successor().or_else(|| self.leader());
                Err(CallError::NotLeader { leader: leader.map(|one| one.address.to_string()) })
            }
        }
    }

    /// The leader, if it is known.
    pub(super) fn leader(&self) -> Option<MemberAddress> {
        let metrics = self.raft.server_metrics();
        let server = metrics.borrow_watched();
        let node = server.membership_config.membership().get_node(&server.current_leader?)?;
        node.addr.parse().ok()
    }

    /// The other node to which a hand-over is under way. It holds commands until it leads.
    fn named_successor(&self) -> Option<MemberAddress> {
        let successor = self.successor.present().filter(|id| id != self.raft.node_id())?;
        let metrics = self.raft.server_metrics();
        let server = metrics.borrow_watched();
        server.membership_config.membership().get_node(&successor)?.addr.parse().ok()
    }

    /// The last entry that was committed before this call, as the leader says. `None`: no leader answers.
    pub(super) async fn read_index(&self) -> Option<AppliedIndex> {
        if let Ok(state) = self.current_state().await {
            return Some(state.applied());
        }
        let leader = self.leader()?.address;
        let reply = ask_leader(self.peers.as_ref()?, [leader], &QuorumRequest::ReadIndex).await;
        match reply {
            Ok(QuorumReply::ReadIndex(index)) => Some(AppliedIndex(index)),
            Ok(_) | Err(_) => None,
        }
    }

    /// A copy of the state that includes every command that any controller replied to before this call.
    pub(super) async fn current_state(&self) -> Result<State, CallError> {
        let announced = self.notices.announced();
        let confirmed = async {
            let confirmed = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
            if confirmed.is_ok() {
                self.machine.until_reached(announced).await;
            }
            confirmed
        };
        let Ok(confirmed) = timeout(CALL_DEADLINE, confirmed).await else {
            let reason = "leadership could not be confirmed in time";
            return Err(CallError::Unavailable(reason.to_owned()));
        };
        match confirmed {
            Ok(_) => Ok(self.machine.state()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(not_leader(forward))
            }
            Err(RaftError::Fatal(_))
                if matches!(&*self.role.borrow(), ControllerRole::Stopping) =>
            {
                Err(CallError::ShuttingDown)
            }
            // Raft's own text is a dump of its membership.
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(CallError::Unavailable("the leader reaches no majority".to_owned()))
            }
            Err(error) => Err(CallError::Unavailable(error.to_string())),
        }
    }

    /// A copy of this node's state once it has an entry, whether it leads or not.
    pub(super) async fn state_with(&self, entry: AppliedIndex) -> Result<State, CallError> {
        let mut applied = self.machine.applied();
        if timeout(APPLIED_WAIT_MAX, applied.wait_for(|applied| *applied >= entry)).await.is_err() {
            return self.current_state().await;
        }
        Ok(self.machine.state())
    }

    async fn answer_from_state(&self, query: Query) -> Result<QueryResult, CallError> {
        let result = if is_scan(&query) {
            self.scan(move |state| state.answer(&query)).await?
        } else {
            self.current_state().await?.answer(&query)
        };
        result.ok_or_else(|| CallError::Internal("the leader does not serve this query".to_owned()))
    }

    async fn renew(&self, author: BrokerAuthor) -> Result<Result<Session, Fenced>, CallError> {
        let term = self.term()?;
        let renew = || {
            let next_epoch = self.machine.with(|state| state.next_broker_epoch());
            let mut sessions = term.sessions.lock();
            sessions.note_epoch(BrokerEpoch(next_epoch.0.saturating_sub(1)));
            sessions.renew(author, Instant::now());
            sessions.period()
        };
        // The broker lives, whether a majority can be reached now or not. Otherwise a leader that was cut
        // off would fence all brokers when the others are back.
        renew();
        if self.current_state().await?.is_fenced(author) {
            return Ok(Err(Fenced));
        }
        let session_ms = u64::try_from(renew().as_millis()).unwrap_or(u64::MAX);
        Ok(Ok(Session {
            cluster: self.cluster,
            session_ms,
            controllers: member_addresses(&self.raft),
        }))
    }

    /// The entry, or else the last command so far, unless the archive has it after a short wait.
    async fn missing_in_archive(
        &self,
        entry: Option<AppliedIndex>,
    ) -> Result<Option<AppliedIndex>, CallError> {
        // A deposed leader lacks the caller's command.
        self.current_state().await?;
        // An earlier leader can name a tick, which alone is never archived.
        let last = self.machine.last_non_tick();
        let entry = entry.map_or(last, |entry| entry.min(last));
        let is_archived = self.term()?.confirmations.is_archived(entry).await;
        Ok((!is_archived).then_some(entry))
    }

    async fn assign_merge(&self, request: AssignMerge) -> Result<QueryResult, CallError> {
        self.current_state().await?;
        let term = self.term()?;
        let mut scheduler = Arc::clone(&term.merges).lock_owned().await;
        // After the lock: the state has the commits of all claims that are released.
        let state = self.machine.state();
        let now = term.clock().observe(Instant::now());
        let clocks = term.clock().observations();
        let assigned =
            spawn_blocking(move || scheduler.assign(&state, &request, (&clocks, now))).await;
        assigned
            .map(QueryResult::MergeAssignment)
            .map_err(|error| CallError::Unavailable(error.to_string()))
    }

    /// Only a leader knows how far the others are.
    async fn quorum(&self) -> Result<QueryResult, CallError> {
        self.current_state().await?;
        Ok(QueryResult::Quorum(quorum_status(&self.raft)))
    }

    async fn purge_progress(&self, start: AppliedIndex) -> Result<PurgeProgress, CallError> {
        let state = self.current_state().await?;
        Ok(PurgeProgress {
            time: state.time(),
            oldest_condemned: state.objects().condemned().get_min().map(|(at, _)| *at),
            archive_start: self.term()?.gate.renew_archive(start.min(state.applied())),
        })
    }

    async fn namespace_usage(&self) -> Result<NamespaceUsage, CallError> {
        let state = self.current_state().await?;
        self.term()?.namespaces.usage(state).await
    }

    /// The result is only a hint, so leadership is not confirmed for it.
    fn job_hosts(&self, report: JobHostReport) -> Result<JobHosts, CallError> {
        let term = self.term()?;
        let state = self.machine.state();
        let available = state.available_authors();
        let hosts = term.job_hosts.lock().report(report, &available, Instant::now());
        Ok(JobHosts { hosts, holders: state.job_holders() })
    }

    async fn metadata_report(&self) -> Result<MetadataReport, CallError> {
        let state = self.current_state().await?;
        self.term()?.namespaces.report(state).await
    }

    fn report_missing(&self, object: ObjectId) -> Result<AppliedIndex, CallError> {
        self.term()?.report_missing(object);
        Ok(self.machine.with(|state| state.applied()))
    }

    async fn take_missing(&self) -> Result<Vec<KnownObject>, CallError> {
        let state = self.current_state().await?;
        Ok(self.term()?.take_missing_objects(&state))
    }

    async fn condemned(&self, max: usize) -> Result<CondemnedPage, CallError> {
        // Before the state, so that it is not beyond it.
        let applied = self.machine.last_non_tick();
        let state = self.current_state().await?;
        let until = self.term()?.condemned_until().unwrap_or(TimestampMs(i64::MIN));
        let page = CondemnedPage { applied, ..state.condemned(until, max) };
        if !page.due.is_empty() {
            self.term()?.gate.until_confirmed().await?;
        }
        Ok(page)
    }

    async fn standings(&self, names: Vec<ObjectName>) -> Result<QueryResult, CallError> {
        let judged = self.scan(move |state| (state.standings(&names), names));
        let (mut standings, names) = judged.await?;
        self.term()?.gate.judge(&names, &mut standings).await?;
        Ok(QueryResult::Standings(standings))
    }

    /// Objects also look lost in a bucket that was put back.
    async fn trims_behind_lost(&self, query: Query) -> Result<QueryResult, CallError> {
        let result = self.answer_from_state(query).await?;
        if matches!(&result, QueryResult::Trims(trims) if !trims.is_empty()) {
            self.term()?.gate.until_proven().await?;
        }
        Ok(result)
    }

    /// A page of the offsets topic. The last commits show once time in the log is past them, and the log of an
    /// idle cluster waits for seconds: a tick moves it on.
    async fn offsets_topic(
        &self,
        reads: Arc<[OffsetsTopicRead]>,
    ) -> Result<OffsetsTopicPage, CallError> {
        let again = Arc::clone(&reads);
        let page = self.scan(move |state| state.offsets_topic(&reads)).await?;
        if !page.is_behind {
            return Ok(page);
        }
        delay(NEXT_MILLISECOND).await;
        if self.propose(CommandBody::Tick).await.is_err() {
            return Ok(page);
        }
        self.scan(move |state| state.offsets_topic(&again)).await
    }

    /// Walks over much of a copy of the state, off the threads that serve.
    async fn scan<T: Send + 'static>(
        &self,
        scan: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, CallError> {
        let state = self.current_state().await?;
        spawn_blocking(move || scan(&state))
            .await
            .map_err(|error| CallError::Internal(error.to_string()))
    }
}

#[cfg(test)]
impl LocalControlPlane {
    /// The same, with a role that the test controls.
    pub(super) fn with_role(&self, role: watch::Receiver<ControllerRole>) -> Self {
        Self { role, ..self.clone() }
    }
}

//! The transport: commands and queries, applied at once.

use async_trait::async_trait;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, MemberRole, MemberStatus, Query,
    QueryResult, QuorumStatus, Session,
};
use ottla_format::command::{CommandBody, Fenced};
use ottla_model::{BrokerId, HostPort};
use ottla_state::State;

use super::watch::MemoryWatch;
use super::{Fault, MemoryControl};

/// Short, so that a broker renews its session while a test runs.
const SESSION_MS: u64 = 300;

#[async_trait]
impl ControlPlane for MemoryControl {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let held = self.script().hold_reply(&command);
        let applied = self.apply(command);
        Box::pin(async move {
            match held {
                // An error is the end of the wait: nobody sends.
                Some(held) => drop(held.await),
                // A real reply is never there at once.
                None => tokio::task::yield_now().await,
            }
            applied
        })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        self.history().record_query(&query);
        if self.script().hangs(&query) {
            std::future::pending::<()>().await;
        }
        tokio::task::yield_now().await;
        self.script().check_available()?;
        if matches!(query, Query::Archived(_)) {
            let is_behind = self.script().is_archive_behind;
            return Ok(QueryResult::Archived(is_behind.then(|| self.machine().state.applied())));
        }
        let machine = &mut *self.machine();
        if let Query::AssignMerge(request) = &query {
            let assigned =
                machine.merges.assign(&machine.state, request, (&Default::default(), machine.time));
            return Ok(QueryResult::MergeAssignment(assigned));
        }
        if let Query::ReportJobHost(report) = query {
            let available = machine.state.available_authors();
            let hosts = machine.job_hosts.report(report, &available, tokio::time::Instant::now());
            let holders = machine.state.job_holders();
            return Ok(QueryResult::JobHosts(ottla_control_api::JobHosts { hosts, holders }));
        }
        match machine.state.answer(&query) {
            Some(result) => Ok(machine.with_last_stable(&query, result)),
            None => answer_as_leader(&machine.state, &query),
        }
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        Box::new(MemoryWatch::open(self, start))
    }
}

impl MemoryControl {
    /// Applies a command before it returns, with the fault that the script has for it.
    ///
    /// # Errors
    /// That fault, or a feature level that is too low for the command.
    pub fn apply(&self, command: CommandBody) -> Result<AppliedCommand, CallError> {
        self.history().record_arrival(&command);
        self.script().check_available()?;
        let (needed, level) = (command.needed_level(), self.machine().state.feature_level());
        if needed > level {
            return Err(CallError::FeatureLevel { needed: needed.0, level: level.0 });
        }
        let apply = || {
            let mut machine = self.machine();
            let applied = machine.apply(command.clone());
            self.history().record_reply(&command, &applied.reply);
            applied
        };
        let fault = self.script().fault_of(&command);
        match fault {
            None => Ok(apply()),
            Some(Fault::Unavailable) => Err(CallError::Unavailable("fault".to_owned())),
            Some(Fault::CommandLost) => Err(CallError::OutcomeUnknown("fault".to_owned())),
            Some(Fault::Panic) => panic!("as the test wants it"),
            Some(Fault::ReplyLost) => {
                apply();
                Err(CallError::OutcomeUnknown("fault".to_owned()))
            }
        }
    }
}

/// Answers the queries of brokers that need more than the state.
fn answer_as_leader(state: &State, query: &Query) -> Result<QueryResult, CallError> {
    match query {
        Query::RenewSession(author) if state.is_fenced(*author) => {
            Ok(QueryResult::Session(Err(Fenced)))
        }
        Query::RenewSession(_) => {
            let (cluster, session_ms) = (state.cluster(), SESSION_MS);
            Ok(QueryResult::Session(Ok(Session { cluster, session_ms, controllers: Vec::new() })))
        }
        Query::ReportMissing(_) | Query::AwaitArchive => Ok(QueryResult::Applied(state.applied())),
        Query::SpareIds { are_needed, .. } | Query::TopicSpareIds { are_needed, .. } => {
            Ok(QueryResult::SpareIds(*are_needed))
        }
        Query::ReportProducers(_) => Ok(QueryResult::InlineRate(
            state.inline_configs().rate_among(state.living_brokers().count()),
        )),
        Query::Quorum => Ok(QueryResult::Quorum(quorum(state.applied().0))),
        _ => Err(CallError::Internal(format!("only a controller answers {query:?}"))),
    }
}

/// One controller, which leads.
fn quorum(applied: u64) -> QuorumStatus {
    let leader = MemberStatus {
        raft_id: 7,
        node: Some(BrokerId(1)),
        address: HostPort::new("localhost", 9093),
        role: MemberRole::Leader,
        last_entry: Some(applied),
        silent_ms: Some(0),
    };
    QuorumStatus { term: 1, committed: applied, last_entry: applied, members: vec![leader] }
}

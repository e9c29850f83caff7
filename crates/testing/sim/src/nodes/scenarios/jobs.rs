//! A stored job moves to another node when its worker hangs, and when its node dies.

use ottla_control_api::{HeldLease, JobStatus, TypedCalls as _, commands};
use ottla_format::command::{CommandBody, CommandReply, JobCheckpoint, JobUpdate, ReportJob};
use ottla_format::wire_value::{ReplyKind, TypedRequest};
use ottla_jobs::JobKind;
use ottla_model::JobId;
use ottla_node::{Feature, JobSurroundings};
use ottla_test_kit::counting_job::{self, count_of};
use tokio::sync::oneshot;

use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The count at which the job hangs.
const HANGS_AT: u64 = 10;

/// The time in which a job has to continue elsewhere: a session, an election and the job's own bound, with a reserve.
const MOVE_MS_MAX: u64 = 30_000;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "stored_job",
    layout: || small_cluster(3, ClientSet::Producers),
    run: World::move_stored_job,
    defect: Some((RuleDefect::LeaseKept, "J1")),
}];

#[derive(Debug)]
struct CountingFeature;

impl Feature for CountingFeature {
    fn job(&self, _: &JobSurroundings) -> Option<JobKind> {
        Some(counting_job::kind())
    }
}

impl World {
    fn move_stored_job(&mut self) -> Result<(), Violation> {
        for server in &mut self.servers {
            server.add_feature(CountingFeature);
            server.add_job_kind(counting_job::kind().name());
        }
        self.begin()?;
        let created =
            self.apply_at_leader(commands::change_job(counting_job::creation(HANGS_AT)))?;
        let job = created.map_err(|refusal| format!("the job is refused: {refusal:?}"))?;
        let hung = self.until_counted(job, HANGS_AT, None)?;
        let second = self.until_counted(job, HANGS_AT + 5, Some(hung))?;
        let holder =
            self.servers.iter().position(|server| server.node_id() == second.holder.broker);
        self.servers[holder.expect("a server has the lease")].kill(true);
        self.until_counted(job, HANGS_AT + 20, Some(second))?;
        self.begin()?;
        for old in [hung, second] {
            let update =
                JobUpdate::Checkpoint(JobCheckpoint { revision: u64::MAX, bytes: "0".into() });
            let late = commands::report_job(ReportJob { job, lease: old.epoch, update });
            if self.apply_at_leader(late)?.is_ok() {
                return Err(format!("J2: a checkpoint under the old lease {old:?} is stored"));
            }
        }
        self.end()
    }

    /// J1: runs until the job has reached a count on another node than that of `old`. Returns its lease.
    fn until_counted(
        &mut self,
        job: JobId,
        count: u64,
        old: Option<HeldLease>,
    ) -> Result<HeldLease, Violation> {
        let deadline_ms = self.now_ms + MOVE_MS_MAX;
        while self.now_ms < deadline_ms {
            let state = self.leader().and_then(|leader| self.servers[leader].state());
            if let Some(JobStatus { entry, lease: Some(lease) }) =
                state.and_then(|state| state.with(|state| state.job_status(job)))
                && count_of(&entry.checkpoint.bytes) >= count
                && old.is_none_or(|old| old.holder.broker != lease.holder.broker)
            {
                return Ok(lease);
            }
            self.turn()?;
        }
        Err(format!("J1: the job has not counted to {count} after the lease {old:?}"))
    }

    pub(super) fn apply_at_leader<
        K: ReplyKind<CommandReply, Value: Send + 'static> + Send + 'static,
    >(
        &mut self,
        command: TypedRequest<CommandBody, K>,
    ) -> Result<K::Value, Violation> {
        let leader = self.until_found("a leader", Self::leader)?;
        let node = self.servers[leader].controller().ok_or("the leader does not run")?;
        let control = node.controller().api();
        drop(node);
        let (reply, mut replied) = oneshot::channel();
        self.servers[leader].spawn(async move { drop(reply.send(control.apply(command).await)) });
        loop {
            self.turn()?;
            if let Ok(applied) = replied.try_recv() {
                return Ok(applied
                    .map_err(|error| format!("a command has failed: {error}"))?
                    .reply);
            }
        }
    }
}
